//! Processes that make one call after the other.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cairnlog_log::internals::{Appends, Caller};

use super::open;
use crate::backend::Backend;
use crate::backend::Submission::Messages;
use crate::opening::Environment;
use crate::shared::{Opener, SharedHandle};
use crate::tests::eventually;
use crate::{FlushMode, Message, ReadRequest};

/// The frames go through the mailbox or the socket, as their length and the scheduler decide.
#[test]
fn each_append_of_a_busy_client_is_stored_once_also_if_the_leader_closes() {
    let directory = tempfile::tempdir().unwrap();
    let [leader, client] = [(); 2].map(|()| open(directory.path(), &[]));
    let body = |number: usize| {
        vec![number as u8; if number.is_multiple_of(97) { 70_000 } else { 1 + number }]
    };
    std::thread::scope(|scope| {
        for number in 0..2000 {
            let placed = client.append(&Message::new("t", &body(number))).unwrap();
            assert_eq!(placed.queue_offset.get(), number as u64);
            if number == 1000 {
                scope.spawn(|| leader.close().unwrap());
            }
        }
    });
    for number in 0..2000 {
        let read = client.read(&ReadRequest::new("t", 0, number as i64).max_messages(1)).unwrap();
        assert!(read.messages()[0].body() == body(number), "{number}");
    }
}

#[test]
fn the_leader_shares_the_syncs_of_clients_only_while_they_append() {
    let directory = tempfile::tempdir().unwrap();
    let options = super::patient_options().with(|it| it.flush_mode = FlushMode::Sync);
    let environment = Environment::of_this_machine();
    let handle = SharedHandle::open(directory.path(), &options, Opener::Program, environment)
        .unwrap()
        .unwrap();
    let leader = handle.of_this_process();
    let client = open(directory.path(), &[("flush_mode", "sync")]);
    let service = leader.election().service().unwrap();
    let message = Message::new("t", b"job");
    let append_here = || {
        let one = Messages(Appends::one(&message));
        let mut results = Vec::new();
        let (pending, appended) = service.append_own(one, Caller::WaitsHere, &mut results);
        appended.and(pending.wait()).unwrap();
        assert!(service.engine.writer.log.files().durable().get() >= results[0].end_offset().get());
    };
    assert!(!service.gathers(Caller::WaitsHere));
    client.append(&message).unwrap();
    assert!(service.gathers(Caller::WaitsHere) && !service.gathers(Caller::WaitsLater));
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                client.append(&message).unwrap();
            }
        });
        (0..100).for_each(|_| append_here());
        is_over.store(true, Ordering::Relaxed);
    });
    eventually("the leader syncs for itself", || {
        append_here();
        !service.gathers(Caller::WaitsHere)
    });
    client.close().unwrap();
    leader.close(Duration::ZERO).unwrap();
}
