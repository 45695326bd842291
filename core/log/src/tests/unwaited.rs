//! Appends to a synchronous store that do not wait for a sync. Once they are acknowledged, they
//! survive a kill.

use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use super::scene::{Scene, bodies};
use crate::test_hooks::PATIENCE;
use crate::test_hooks::fault_disk::{Call, Hits};
use crate::{Completion, CompletionSink, FlushMode, Message};

/// Keeps all completions.
#[derive(Default)]
struct Told {
    completions: Mutex<Vec<Completion>>,
    came: Condvar,
}

impl CompletionSink for Told {
    fn complete(&self, group: Vec<Completion>) {
        self.completions.lock().unwrap().extend(group);
        self.came.notify_all();
    }
}

impl Told {
    /// Waits for the first completion.
    fn first(&self, patience: Duration) -> Option<Completion> {
        let completions = self.completions.lock().unwrap();
        let waited = self.came.wait_timeout_while(completions, patience, |told| told.is_empty());
        waited.unwrap().0.first().cloned()
    }
}

fn scenes() -> [Scene; 2] {
    [Scene::new(FlushMode::Sync), Scene::with_pool(FlushMode::Sync, 2)]
}

fn unwaited() -> Message<'static> {
    Message::new("t", b"goes").wait_store_ok(false)
}

/// The record must be in the page cache before its completion is reported. Otherwise a program that
/// is killed in between has acknowledged a message that is lost.
#[test]
fn a_completion_does_not_come_before_the_record_is_committed() {
    for scene in scenes() {
        let log = scene.open().unwrap();
        let told = Arc::new(Told::default());
        let sink: Arc<dyn CompletionSink> = told.clone();
        let gate = scene.disk.hold(Call::WriteAt, "commitlog", Hits::First);
        std::thread::scope(|scope| {
            let append = scope.spawn(|| log.append_to_sink(&unwaited(), &sink, 7));
            gate.wait_for_call();
            assert!(told.first(Duration::from_millis(50)).is_none(), "it is not committed");
            assert_eq!(log.committed_offset().get(), 0);
            gate.open();
            let placed = append.join().unwrap().unwrap();
            let completion = told.first(PATIENCE).unwrap();
            assert_eq!((completion.token, completion.result.unwrap()), (7, placed));
        });
        assert_eq!(bodies(&scene.copy().open().unwrap()), [b"goes"]);
        log.close().unwrap();
    }
}
