//! Masters and slaves as programs open them, over the loopback interface.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::{Duration, Instant};

use cairnlog::{
    DelayOffsets, Message, QueueOffset, Role, Status, Store, StoreOptions, Topics, backup,
};
use tempfile::TempDir;

use crate::common::{LONG, files, patient_options};
use crate::roles::TestStore;

in_each_role!(the_configuration_of_a_broker_opens_no_port,);

fn wait(what: &str, is_so: impl Fn() -> bool) {
    let deadline = Instant::now() + LONG;
    while !is_so() {
        assert!(Instant::now() < deadline, "{what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Opens a master on two free ports. Returns the address on which it sends its log.
pub(crate) fn open_master(directory: &TempDir, mut options: StoreOptions) -> (Store, String) {
    options.role = Role::AsyncMaster;
    loop {
        // Another program can take the port, or have the one before.
        let free = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        options.ha_listen_port = free.port().into();
        match Store::open(directory.path(), &options) {
            Err(error) if error.to_string().contains("cannot listen") => {}
            opened => return (opened.unwrap(), free.to_string()),
        }
    }
}

fn small() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 64 * 1024;
    // Messages of the first level are due at once, those of the second never during a test.
    options.message_delay_level = "0s 10d".to_owned();
    options
}

pub(crate) fn slave_of(address: &str) -> StoreOptions {
    let mut options = patient_options();
    options.role = Role::Slave;
    options.ha_master_address = address.to_owned();
    options
}

fn append(store: &Store, count: usize) {
    for _ in 0..count {
        store.append(&Message::new("orders", &[7; 900])).unwrap();
    }
}

#[test]
fn topics_and_offsets_follow() {
    let one = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let (master, address) = open_master(&one, small());
    append(&master, 5);
    // The log has neither of them.
    master.create_topic("returns", 11).unwrap();
    master.commit_offset("billing", "orders", 0, QueueOffset::new(3)).unwrap();
    master.append(&Message::new("orders", b"soon").delay_level(1)).unwrap();
    master.append(&Message::new("orders", b"late").delay_level(2)).unwrap();
    let delivered = |directory: &TempDir| {
        let offsets = DelayOffsets::read(directory.path()).unwrap();
        offsets.get(1) == Some(QueueOffset::new(1))
    };
    wait("the master delivers nothing", || delivered(&one));

    let slave = Store::open(other.path(), &slave_of(&address)).unwrap();
    let followed = || slave.consumer_offset("billing", "orders", 0).unwrap();
    wait("the offset does not follow", || followed() == Some(QueueOffset::new(3)));
    wait("the delays do not follow", || delivered(&other));
    wait("the log does not follow", || slave.max_offset() == master.max_offset());
    slave.close().unwrap();
    let topics = Topics::read(other.path()).unwrap();
    assert_eq!(topics.get("returns").map(|topic| topic.read_queue_nums), Some(11));
    master.close().unwrap();
}

#[test]
fn a_slave_can_begin_with_a_copy() {
    let one = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let (master, address) = open_master(&one, small());
    append(&master, 200);
    let copied = backup(one.path(), other.path(), &small()).unwrap().end_offset;
    append(&master, 200);
    let slave = Store::open(other.path(), &slave_of(&address)).unwrap();
    assert!(slave.max_offset() >= copied);
    wait("the log does not follow", || slave.max_offset() == master.max_offset());
    slave.close().unwrap();
    master.close().unwrap();
    let logs = [&one, &other].map(|directory| files(&directory.path().join("commitlog")));
    assert!(logs[0] == logs[1]);
}

fn the_configuration_of_a_broker_opens_no_port() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let conf = format!(
        "brokerRole=SYNC_MASTER\nbrokerId=0\nhaListenPort={port}\ninSyncReplicas=2\n\
         haMasterAddress=127.0.0.1:{port}\nslaveTimeout=1\n"
    );
    let (mut options, _) = StoreOptions::from_properties(&conf).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let store = TestStore::open(directory.path(), &options).unwrap();
    append(&store, 1);
    assert_eq!(store.replication_status().role, Role::None);
    store.close().unwrap();
    // With a role, the same options do.
    options.role = Role::AsyncMaster;
    let refused = Store::open(directory.path(), &options).unwrap_err();
    assert_eq!(refused.status(), Status::Io, "{refused}");
}

/// A peer that is not in `replication_peers` gets nothing, not even an answer.
#[test]
fn only_known_peers_may_connect() {
    let directory = tempfile::tempdir().unwrap();
    for (peers, is_known) in [("127.0.0.1", true), ("127.0.0.2, 10.0.0.2", false)] {
        let mut options = small();
        options.replication_peers = peers.to_owned();
        let (master, address) = open_master(&directory, options);
        append(&master, 1);
        let mut slave = TcpStream::connect(&address).unwrap();
        // The master may have closed the connection already.
        let _ = slave.write_all(&1u64.to_be_bytes());
        let got = slave.read(&mut [0; 12]).unwrap_or(0);
        assert_eq!(got > 0, is_known, "{peers}");
        drop(slave);
        master.close().unwrap();
    }
}

/// The log alone does not say how much of it is still to come.
#[test]
fn a_slave_knows_how_much_it_lacks() {
    let one = tempfile::tempdir().unwrap();
    let other = tempfile::tempdir().unwrap();
    let (master, address) = open_master(&one, small());
    append(&master, 100);
    let port: u16 = address.rsplit_once(':').unwrap().1.parse().unwrap();
    // It takes the slave's connection and sends nothing.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut options = slave_of(&silent.local_addr().unwrap().to_string());
    options.master_address = format!("127.0.0.1:{}", port - 1);
    let slave = Store::open(other.path(), &options).unwrap();
    let end = master.max_offset();
    wait("the slave does not know the end", || {
        let status = slave.replication_status();
        status.peers.first().is_some_and(|peer| (peer.end, peer.lag_bytes) == (end, end.get()))
    });
    slave.close().unwrap();
    master.close().unwrap();
}
