//! This version meets the protocol of version 0.0.3.

use std::io::{Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::channel;

use super::{open, options};
use crate::runtime::error::Error;
use crate::shared::transport::Frame;
use crate::tests::PATIENCE;
use crate::{Status, Store};

fn check_names_both(said: &str) {
    let leader = format!("process {}", std::process::id());
    for named in [&leader, env!("CARGO_PKG_VERSION"), "0.0.3"] {
        assert!(said.contains(named), "{said}");
    }
}

/// The path of a socket must be short.
fn short_directory() -> tempfile::TempDir {
    tempfile::tempdir_in("/tmp").unwrap()
}

#[test]
fn a_refused_client_learns_both_versions_and_loses_its_connection() {
    let directory = short_directory();
    let _leader = open(directory.path(), &[]);
    let mut socket = UnixStream::connect(directory.path().join("socket")).unwrap();
    socket.set_read_timeout(Some(PATIENCE)).unwrap();
    // The length, the number of the greeting, and protocol 5.
    socket.write_all(&[5, 0, 0, 0, 0, 5, 0, 0, 0]).unwrap();
    let mut answer = Vec::new();
    socket.read_to_end(&mut answer).unwrap();
    check_names_both(&String::from_utf8_lossy(&answer));
}

/// Refuses a greeting as version 0.0.3 does, which leaves the connection open. Returns what the
/// client sends after that.
fn refuse(mut socket: UnixStream) -> Vec<u8> {
    let mut length = [0; 4];
    socket.read_exact(&mut length).unwrap();
    socket.read_exact(&mut vec![0; u32::from_le_bytes(length) as usize]).unwrap();
    let mut answer = Frame::new();
    answer.put(&Err::<(), _>(Error::new(Status::StoreLocked, "another version of cairnlog")));
    socket.write_all(&(answer.fields().len() as u32).to_le_bytes()).unwrap();
    socket.write_all(answer.fields()).unwrap();
    let mut more = Vec::new();
    socket.read_to_end(&mut more).unwrap();
    more
}

#[test]
fn an_old_leader_is_named_and_waited_for() {
    let directory = short_directory();
    let path = directory.path();
    // Its lock is that of an exclusive store.
    let old = Store::open(path, &options().with(|it| it.shared = false)).unwrap();
    let listener = UnixListener::bind(path.join("socket")).unwrap();
    let (refusals, refused) = channel();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            for socket in listener.incoming().take(3) {
                refusals.send(refuse(socket.unwrap())).unwrap();
            }
        });
        let error = Store::open(path, &options()).unwrap_err();
        assert_eq!(error.status(), Status::StoreLocked);
        check_names_both(&error.to_string());
        let patient = options().with(|it| it.lock_timeout_ms = PATIENCE.as_millis() as u64);
        let opening = scope.spawn(move || Store::open(path, &patient));
        assert_eq!(refused.iter().collect::<Vec<_>>(), [b""; 3]);
        old.close().unwrap();
        assert!(opening.join().unwrap().unwrap().is_written_here());
    });
}
