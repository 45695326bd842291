//! Processes with different protocols refuse each other.

use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::channel;

use super::{open, options};
use crate::shared::transport::Frame;
use crate::tests::PATIENCE;
use crate::{Status, Store};

/// The oldest and the newest protocol of a process, and its version.
type Greeting = ((u32, u32), &'static str);

const OTHERS: [Greeting; 2] = [((6, 10), "0.6.0"), ((99, 99), "9.0.0")];

fn send(socket: &mut UnixStream, frame: &Frame) {
    socket.write_all(&(frame.fields().len() as u32).to_le_bytes()).unwrap();
    socket.write_all(frame.fields()).unwrap();
}

/// The path of a socket must be short.
fn short_directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/tmp").unwrap()
}

#[test]
fn a_refused_client_learns_the_version_of_the_leader_and_loses_its_connection() {
    let directory = short_directory();
    let _leader = open(directory.path(), &[]);
    for greeting in OTHERS {
        let mut socket = UnixStream::connect(directory.path().join("socket")).unwrap();
        socket.set_read_timeout(Some(PATIENCE)).unwrap();
        send(&mut socket, &Frame::of(&(0u8, greeting)));
        let mut answer = Vec::new();
        socket.read_to_end(&mut answer).unwrap();
        let own: Greeting = ((11, 11), env!("CARGO_PKG_VERSION"));
        assert_eq!(&answer[4..], Frame::of(&Ok(own)).fields());
    }
}

/// Answers the greeting of a client. Returns what the client sends after that.
fn greet(mut socket: UnixStream, greeting: Greeting) -> Vec<u8> {
    let mut length = [0; 4];
    socket.read_exact(&mut length).unwrap();
    socket.read_exact(&mut vec![0; u32::from_le_bytes(length) as usize]).unwrap();
    send(&mut socket, &Frame::of(&Ok(greeting)));
    let mut more = Vec::new();
    socket.read_to_end(&mut more).unwrap();
    more
}

#[test]
fn a_leader_with_another_protocol_is_named_and_waited_for() {
    OTHERS.into_iter().for_each(meet_leader);
}

fn meet_leader(greeting: Greeting) {
    let directory = short_directory();
    let path = directory.path();
    // Its lock is that of an exclusive store.
    let other = Store::open(path, &options().with(|it| it.shared = false)).unwrap();
    let listener = UnixListener::bind(path.join("socket")).unwrap();
    let (refusals, refused) = channel();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            for socket in listener.incoming().take(3) {
                refusals.send(greet(socket.unwrap(), greeting)).unwrap();
            }
        });
        let error = Store::open(path, &options()).unwrap_err();
        assert_eq!(error.status(), Status::StoreLocked);
        let said = error.to_string();
        let leader = format!("process {}", std::process::id());
        for named in [&leader, env!("CARGO_PKG_VERSION"), greeting.1] {
            assert!(said.contains(named), "{said}");
        }
        let patient = options().with(|it| it.lock_timeout_ms = PATIENCE.as_millis() as u64);
        let opening = scope.spawn(move || Store::open(path, &patient));
        assert_eq!(refused.iter().collect::<Vec<_>>(), [b""; 3]);
        other.close().unwrap();
        assert!(opening.join().unwrap().unwrap().is_written_here());
    });
}
