//! Clock steps, and appends that take long.

use super::fault_disk::{Call, Hits};
use super::scene::{SEGMENT, Scene, fill};
use crate::files::clock::Clock;
use crate::{FlushMode, Message, Status};

/// Recovery and searches by time need store times that never decrease along the log. The born time
/// is that of the clock.
#[test]
fn timestamps_do_not_go_back_with_the_wall_clock() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    let append = |store: &crate::Store| {
        let placed = store.append(&Message::new("t", b"b")).unwrap();
        let view = store.read_at(placed.physical_offset).unwrap();
        assert_eq!(view.store_timestamp_ms(), placed.store_timestamp_ms);
        assert_eq!(view.born_timestamp_ms(), scene.clock.wall_ms());
        placed.store_timestamp_ms
    };
    let first = append(&store);
    assert_eq!(first, 1_700_000_000_000);
    scene.clock.set_wall_by(-86_400_000);
    assert_eq!(append(&store), first);
    store.close().unwrap();
    drop(store);
    // This also holds after a restart, because the time of the newest record counts.
    let store = scene.open().unwrap();
    assert_eq!(append(&store), first);
    scene.clock.advance_wall_and_steady(86_400_001);
    assert_eq!(append(&store), first + 1);
}

/// If an append keeps the lock for more than `page_cache_busy_timeout_ms` while another one waits
/// for it, the store refuses further appends. They work again when the lock is free. The test of
/// F10 is in `append_lock.rs`.
#[test]
fn others_are_refused_while_an_append_holds_the_lock_for_long() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    // The first append has the lock and waits for its file.
    let gate = scene.disk.hold(Call::Create, "commitlog", Hits::First);
    std::thread::scope(|scope| {
        let holder = scope.spawn(|| store.append(&Message::new("t", b"slow")));
        gate.wait_for_call();
        let waiter = scope.spawn(|| store.append(&Message::new("t", b"waits")));
        while !store.lock_is_asked_for() {
            std::thread::yield_now();
        }
        scene.clock.advance_monotonic(1001);
        let error = store.append(&Message::new("t", b"next")).unwrap_err();
        assert_eq!(error.status(), Status::PageCacheBusy);
        assert_eq!(error.appended(), None);
        assert!(error.to_string().contains("1001 ms"), "{error}");
        gate.open();
        holder.join().unwrap().unwrap();
        waiter.join().unwrap().unwrap();
    });
    let placed = store.append(&Message::new("t", b"next")).unwrap();
    assert_eq!(placed.queue_offset.get(), 2);
    assert_eq!(store.stats().refused, 1);
}

/// If the monotonic clock stands still, the lock must seem neither free nor busy.
#[test]
fn a_clock_that_stands_still_refuses_nobody() {
    let scene = Scene::new(FlushMode::Async);
    let store = scene.open().unwrap();
    fill(&store, 20, 20_000);
    assert!(store.max_offset().get() > 6 * SEGMENT);
    assert_eq!(store.stats().append_latency_counts[0], 20);
}
