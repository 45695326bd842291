//! A master and a slave that are connected by a pair of sockets in this process.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use tempfile::TempDir;

use super::following::MasterState;
use super::incoming::{Incoming, Piece};
use super::master::Senders;
use super::slave::{Copied, Copier, Ended};
use crate::delivery::delay::take_timer_state;
use crate::files::clock::{Clock, SystemClock};
use crate::protocol::link::{Link, MAX_FRAME_BYTES, receive_report, send_frame, send_report};
use crate::runtime::service::{ServiceThread, Signal};
use crate::sys::disk::{Disk, OsDisk};
use crate::tests::PATIENCE;
use crate::tests::eventually;
use crate::{
    ConsumerOptions, FlushMode, Message, QueueOffset, ReadRequest, Role, Status, Store,
    StoreOptions,
};

const SEGMENT: u64 = 64 * 1024;

/// By default, SIGPIPE ends a program without a word.
#[test]
#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: /proc")]
fn a_closed_connection_raises_no_signal() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    stream.shutdown(Shutdown::Write).unwrap();
    let (sender, raised) = mpsc::channel();
    let send = move |_: &Signal| {
        for body in [&[][..], &[0; 100], &[0; 100_000]] {
            let error = Link::send(&stream, b"head", body).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::BrokenPipe);
        }
        // A thread of the store blocks the signal, so it would be pending here.
        let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
        let pending = status.lines().find_map(|line| line.strip_prefix("SigPnd:"));
        sender.send(u64::from_str_radix(pending.unwrap().trim(), 16).unwrap()).unwrap();
    };
    let thread = ServiceThread::start("test", Arc::default(), send, |_| {}).unwrap();
    assert_eq!(raised.recv().unwrap() & 1 << (libc::SIGPIPE - 1), 0);
    thread.stop_and_join();
}

fn options(role: Role) -> StoreOptions {
    let mut options = StoreOptions::default();
    options.set("segment_size_bytes", "64K").unwrap();
    options.flush_mode = FlushMode::Sync;
    options.role = role;
    options.replica_timeout_ms = 60_000;
    options.sync_flush_timeout_ms = 60_000;
    options.page_cache_busy_timeout_ms = 60_000;
    // No name of a host has this port, so the slave's own thread connects to nothing.
    options.ha_master_address = "test:none".to_owned();
    options.master_address = "test:none".to_owned();
    options
}

/// A slave that a test brings forward step by step, without a connection.
pub(crate) struct ManualSlave {
    pub(crate) store: Store,
    following: MasterState,
}

impl ManualSlave {
    pub(crate) fn new(store: Store, master: &Store) -> crate::Result<Self> {
        store.own_log().begin_at(master.master_parts().log.min_offset())?;
        Ok(Self { store, following: MasterState::default() })
    }

    /// Copies the whole records before a physical offset.
    pub(crate) fn copy(&self, master: &Store, end: u64) -> crate::Result<()> {
        let log = master.master_parts().log;
        let own = self.store.own_log();
        let mut incoming = Incoming::new(own.files().published(), log.file_size_bytes(), None);
        while let Some(pin) = log.pin(incoming.end()).filter(|_| incoming.end() < end) {
            let length = pin.bytes().len().min((end - incoming.end()) as usize);
            incoming.buffer().extend_from_slice(&pin.bytes()[..length]);
        }
        while let Some((range, piece)) = incoming.take(u64::MAX)? {
            own.append_copy(range, &piece)?;
        }
        self.following.take_positions(self.store.replication_parts())
    }

    /// Asks the master for its topics, groups and positions.
    pub(crate) fn follow(&self, master: &Store) -> crate::Result<()> {
        let ask = |request| Ok(master.replication_parts().answer(request)?.unwrap());
        let ask_end = || Ok(master.master_parts().log.committed().get());
        self.following.take_answers(self.store.replication_parts(), ask, ask_end)
    }
}

struct Machine {
    store: Store,
    // Dropped after the store, which may be creating a file.
    directory: TempDir,
}

impl Machine {
    fn new(role: Role) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path(), &options(role)).unwrap();
        Self { store, directory }
    }

    fn reopen(mut self, role: Role) -> Self {
        self.store.close().unwrap();
        self.store = Store::open(self.directory.path(), &options(role)).unwrap();
        self
    }

    fn append(&self, count: usize) {
        for number in 0..count {
            let body = vec![number as u8; 700 + number % 50];
            self.store.append(&Message::new("orders", &body)).unwrap();
        }
    }

    /// All log files up to the end of the log.
    fn log(&self) -> Vec<u8> {
        let end = self.store.max_offset().get();
        let mut bytes = Vec::new();
        for start in (0..end).step_by(SEGMENT as usize) {
            let path = self.directory.path().join(format!("commitlog/{start:020}"));
            bytes.extend(std::fs::read(path).unwrap());
        }
        bytes.truncate(end as usize);
        bytes
    }
}

/// Connects a slave to a master while `act` runs. Then waits until the slave has the whole log, or
/// its copying has ended, and returns how it ended.
fn connected(master: &Machine, slave: &Machine, copier: &Copier, act: impl FnOnce()) -> Copied {
    let (one, other) = UnixStream::pair().unwrap();
    let senders = Senders::new(master.store.master_parts());
    std::thread::scope(|scope| {
        scope.spawn(|| senders.serve(Arc::new(one), None));
        let copying = scope.spawn(|| copier.copy(&slave.store.own_log(), || Ok(Arc::new(other))));
        act();
        let deadline = Instant::now() + PATIENCE;
        while !copying.is_finished() && slave.store.durable_offset() != master.store.max_offset() {
            assert!(Instant::now() < deadline, "the slave has {:?}", slave.store);
            std::thread::sleep(Duration::from_millis(1));
        }
        senders.finish(Duration::ZERO);
        copying.join().unwrap()
    })
}

#[test]
fn a_slave_has_the_same_bytes_and_builds_its_own_queues() {
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    master.append(200);
    connected(&master, &slave, &Copier::new(), || master.append(100)).unwrap();
    assert!(master.log() == slave.log());
    let slave = slave.reopen(Role::Slave);
    connected(&master, &slave, &Copier::new(), || master.append(100)).unwrap();
    assert!(master.log() == slave.log());
    let end = slave.store.max_offset();
    assert!(slave.store.wait_dispatched(end, PATIENCE).unwrap());
    let last = ReadRequest::new("orders", 0, 399);
    assert_eq!(slave.store.read(&last).unwrap().messages().len(), 1);
    assert_eq!(slave.store.next_queue_offset("orders", 0).get(), 400);
    let refused = slave.store.append(&Message::new("orders", b"mine")).unwrap_err();
    assert_eq!(refused.status(), Status::ReadOnly);
}

/// A connection can break before the slave has synced its last records.
#[test]
fn a_slave_goes_on_after_records_that_it_has_not_synced() {
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    for count in [5, 3] {
        let from = master.store.max_offset().get();
        master.append(count);
        let log = master.log();
        let piece = Piece::Records(&log[from as usize..]);
        slave.store.own_log().append_copy(from..log.len() as u64, &piece).unwrap();
        master.append(count);
        connected(&master, &slave, &Copier::new(), || ()).unwrap();
        assert!(master.log() == slave.log());
    }
}

#[test]
fn old_damage_in_its_newest_file_does_not_stop_a_slave() {
    use std::os::unix::fs::FileExt;
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    master.append(10);
    connected(&master, &slave, &Copier::new(), || ()).unwrap();
    let slave = slave.reopen(Role::Slave);
    let path = slave.directory.path().join(format!("commitlog/{:020}", 0));
    std::fs::File::options().write(true).open(path).unwrap().write_all_at(b"?", 4).unwrap();
    master.append(10);
    connected(&master, &slave, &Copier::new(), || ()).unwrap();
    assert_eq!(slave.store.max_offset(), master.store.max_offset());
}

#[test]
fn a_log_that_differs_is_not_mixed_with_that_of_the_master() {
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    master.append(150);
    connected(&master, &slave, &Copier::new(), || ()).unwrap();
    let common = master.store.max_offset();
    // Both continue by themselves, over the ends of two files.
    let slave = slave.reopen(Role::None);
    slave.append(200);
    master.append(300);
    let slave = slave.reopen(Role::Slave);
    let before = slave.log();
    let copier = Copier::new();
    for _ in 0..4 {
        let Err(Ended::Differs) = connected(&master, &slave, &copier, || ()) else { break };
    }
    let Err(Ended::ForGood(error)) = connected(&master, &slave, &copier, || ()) else {
        panic!("the slave has not seen that its log differs")
    };
    assert_eq!(error.offset(), Some(common.get()), "{error}");
    assert!(error.to_string().contains("message 150 of orders/0"), "{error}");
    assert!(slave.log() == before);
}

#[test]
fn a_slave_that_is_ahead_of_its_master_says_so() {
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::None);
    master.append(3);
    slave.append(90);
    let slave = slave.reopen(Role::Slave);
    let Err(Ended::ForGood(error)) = connected(&master, &slave, &Copier::new(), || ()) else {
        panic!("it copied")
    };
    let ends = [&slave, &master].map(|machine| machine.store.max_offset().to_string());
    assert!(ends.iter().all(|end| error.to_string().contains(end)), "{error} lacks {ends:?}");
}

/// A broker sends them while its disk is slow, or if it limits the speed.
#[test]
fn empty_frames_are_no_end_of_the_masters_log() {
    let slave = Machine::new(Role::None);
    slave.append(90);
    let slave = slave.reopen(Role::Slave);
    let log = slave.log();
    let copier = Copier::new();
    let own_log = slave.store.own_log();
    let (broker, other) = UnixStream::pair().unwrap();
    std::thread::scope(|scope| {
        let copying = scope.spawn(|| copier.copy(&own_log, || Ok(Arc::new(other))));
        let begin = receive_report(&broker).unwrap().unwrap();
        // While the slave compares, it says again where it began, so that the broker stays.
        assert_eq!(receive_report(&broker).unwrap(), Some(begin));
        send_frame(&broker, begin, &[]).unwrap();
        send_frame(&broker, begin, &log[begin as usize..]).unwrap();
        while receive_report(&broker).unwrap() != Some(log.len() as u64) {}
        drop(broker);
        copying.join().unwrap().unwrap();
    });

    let (broker, other) = UnixStream::pair().unwrap();
    std::thread::scope(|scope| {
        let copying = scope.spawn(|| copier.copy(&own_log, || Ok(Arc::new(other))));
        let begin = receive_report(&broker).unwrap().unwrap();
        while !copying.is_finished() {
            let _ = send_frame(&broker, begin, &[]);
        }
        let Err(Ended::ForGood(error)) = copying.join().unwrap() else { panic!("it goes on") };
        assert!(error.to_string().contains("longer"), "{error}");
    });
}

/// A slave cannot append them again, as a master does before it removes their file.
#[test]
fn retention_of_a_slave_keeps_what_waits() {
    let mut delayed = Message::new("reminders", b"call Ada");
    delayed.delay_level = 18;
    let half = Message::new("orders", b"20 pears");
    for waits in 0..3 {
        let master = Machine::new(Role::None);
        let slave = Machine::new(Role::Slave);
        match waits {
            0 => master.append(1),
            1 => drop(master.store.append(&delayed).unwrap()),
            _ => drop(master.store.begin_transaction(&half).unwrap()),
        }
        master.append(300);
        connected(&master, &slave, &Copier::new(), || ()).unwrap();
        let end = slave.store.max_offset();
        assert!(slave.store.wait_dispatched(end, PATIENCE).unwrap());
        let removed = slave.store.remove_before(end).unwrap();
        assert_eq!(removed.files > 0, waits == 0, "{waits}: {removed:?}");
    }
}

/// A slave that is far behind does not know how far the timer of its master is.
#[test]
fn retention_of_a_slave_removes_what_was_delivered_or_cancelled() {
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    let reminder = Message::new("reminders", b"call Ada");
    master.store.append(&reminder.delay(Duration::from_millis(20))).unwrap();
    master.store.append(&reminder.keys(&["later"]).delay(Duration::from_secs(3600))).unwrap();
    let first = QueueOffset::new(0);
    assert!(master.store.wait_message("reminders", 0, first, PATIENCE).unwrap());
    assert_eq!(master.store.cancel("reminders", "later").unwrap(), 1);
    master.append(300);
    connected(&master, &slave, &Copier::new(), || ()).unwrap();
    let end = slave.store.max_offset();
    assert!(slave.store.wait_dispatched(end, PATIENCE).unwrap());
    assert!(slave.store.remove_before(end).unwrap().files > 0);
}

#[test]
fn a_promoted_slave_has_the_transactions_that_its_master_left_open() {
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    let begin = |body| master.store.begin_transaction(&Message::new("orders", body)).unwrap();
    let ended = begin(b"20 pears");
    let open = begin(b"3 plums");
    connected(&master, &slave, &Copier::new(), || ()).unwrap();
    let slave = slave.reopen(Role::Slave);
    ended.commit().unwrap();
    master.store.flush().unwrap();
    connected(&master, &slave, &Copier::new(), || ()).unwrap();
    slave.store.promote().unwrap();
    assert_eq!(slave.store.open_transactions().unwrap(), [open.half().physical_offset]);
}

/// The log does not show what a broker has delivered in another form.
#[test]
fn a_promoted_slave_goes_on_where_the_timer_of_its_master_was() {
    let mut master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    master.store.close().unwrap();
    let quiet = options(Role::None).with(|it| it.schedule_enable = false);
    master.store = Store::open(master.directory.path(), &quiet).unwrap();
    let now_ms = SystemClock.wall_ms();
    for (body, due_ms) in [("done", now_ms - 60_000), ("waits", now_ms + 1000)] {
        let due = due_ms.to_string();
        let properties = [
            ("REAL_TOPIC", "reminders"),
            ("REAL_QID", "0"),
            ("UNIQ_KEY", body),
            ("TIMER_OUT_MS", &due),
        ];
        let mut message = Message::new("rmq_sys_wheel_timer", body.as_bytes());
        message.properties = &properties;
        master.store.append(&message).unwrap();
    }
    connected(&master, &slave, &Copier::new(), || ()).unwrap();
    // The master has delivered what was due by now, of two messages.
    let told = [now_ms, 0, 2, 2, 0, 0, 0].map(i64::to_be_bytes).concat();
    let disk: Arc<dyn Disk> = Arc::new(OsDisk);
    take_timer_state(&*disk, slave.directory.path(), &told).unwrap();
    slave.store.promote().unwrap();
    let first = QueueOffset::new(0);
    assert!(slave.store.wait_message("reminders", 0, first, PATIENCE).unwrap());
    let delivered = slave.store.read(&ReadRequest::new("reminders", 0, 0)).unwrap();
    let bodies: Vec<_> = delivered.messages().iter().map(|message| message.body()).collect();
    assert_eq!(bodies, [b"waits"]);
}

#[test]
fn a_slave_takes_no_position_that_its_log_does_not_justify() {
    // What a group gets from the promoted slave, by its failed attempts.
    for (catches_up, expected) in [(false, 0), (true, 1)] {
        let master = Machine::new(Role::None);
        let slave = Machine::new(Role::Slave);
        let join =
            |store: &Store| store.consumer("g", ConsumerOptions::of_topic("orders")).unwrap();
        let consumer = join(&master.store);
        master.append(1);
        let copier = Copier::new();
        connected(&master, &slave, &copier, || ()).unwrap();
        assert!(consumer.poll(1, PATIENCE).unwrap()[0].retry_after(Duration::ZERO).unwrap());
        let following = MasterState::default();
        let parts = slave.store.replication_parts();
        let ask = |request| Ok(master.store.replication_parts().answer(request)?.unwrap());
        following.take_answers(parts, ask, || Ok(master.store.max_offset().get())).unwrap();
        if catches_up {
            connected(&master, &slave, &copier, || ()).unwrap();
        }
        following.take_positions(parts).unwrap();
        slave.store.promote().unwrap();
        let consumer = join(&slave.store);
        let polls = std::iter::repeat_with(|| consumer.poll(9, Duration::ZERO).unwrap());
        let found = polls.take_while(|found| !found.is_empty()).flatten();
        assert_eq!(found.map(|it| it.reconsume_times()).collect::<Vec<_>>(), [expected]);
    }
}

#[test]
fn a_slave_becomes_a_sync_master_at_once_or_later() {
    let message = Message::new("orders", b"20 pears");
    for is_async_first in [false, true] {
        let slave = Machine::new(Role::Slave);
        let store = &slave.store;
        assert_eq!(store.promote_to(Role::Slave).unwrap_err().status(), Status::InvalidArgument);
        if is_async_first {
            store.promote().unwrap();
            store.append(&message).unwrap();
        }
        store.promote_to(Role::SyncMaster).unwrap();
        assert_eq!(store.replication_status().role, Role::SyncMaster);
        assert_eq!(store.append(&message).unwrap_err().status(), Status::NotEnoughReplicas);
        assert_eq!(store.promote().unwrap_err().status(), Status::InvalidArgument);
    }
    let master = Machine::new(Role::AsyncMaster);
    assert!(master.store.promote_to(Role::SyncMaster).is_err(), "it was never a slave");
}

#[test]
fn an_append_that_waits_for_slaves_fails_without_them() {
    let mut master = Machine::new(Role::SyncMaster);
    let message = Message::new("orders", b"20 pears");
    let refused = master.store.append(&message).unwrap_err();
    assert_eq!(refused.status(), Status::NotEnoughReplicas);
    assert_eq!(master.store.max_offset().get(), 0);
    let mut unwaited = message;
    unwaited.wait_store_ok = false;
    let mut placed = Vec::new();
    let refused = master.store.append_many(&[unwaited, message], &mut placed).unwrap_err();
    assert_eq!((refused.status(), placed.len()), (Status::NotEnoughReplicas, 1));
    assert_eq!(master.store.max_offset(), placed[0].end_offset());

    let slave = Machine::new(Role::Slave);
    connected(&master, &slave, &Copier::new(), || {
        // The slave has said what it has when the unwaited message is there.
        while slave.store.max_offset() != master.store.max_offset() {
            std::thread::yield_now();
        }
        for mode in 0..3 {
            let placed = match mode {
                0 => master.store.append(&message).unwrap(),
                1 => master.store.append_async(&message).unwrap().wait().unwrap(),
                _ => {
                    let (placed, pending) = master.store.begin_append(&message).unwrap();
                    pending.wait().unwrap();
                    placed
                }
            };
            assert!(slave.store.durable_offset() >= placed.end_offset(), "{mode}");
        }
    })
    .unwrap();

    master.store.close().unwrap();
    let impatient = options(Role::SyncMaster).with(|it| it.replica_timeout_ms = 50);
    master.store = Store::open(master.directory.path(), &impatient).unwrap();
    // This slave reports its end, and then nothing more.
    let (silent, other) = UnixStream::pair().unwrap();
    let senders = Senders::new(master.store.master_parts());
    let end = master.store.max_offset().get();
    std::thread::scope(|scope| {
        scope.spawn(|| senders.serve(Arc::new(other), None));
        send_report(&silent, end).unwrap();
        let (begun, pending) = loop {
            match master.store.begin_append(&message) {
                Err(error) if error.status() == Status::NotEnoughReplicas => {}
                other => break other.unwrap(),
            }
        };
        // Otherwise a slow sync would time out first.
        eventually("the master has synced", || master.store.durable_offset() == begun.end_offset());
        let late = pending.wait().unwrap_err();
        assert_eq!(late.status(), Status::ReplicaTimeout);
        let placed = late.appended().unwrap();
        assert_eq!(placed.physical_offset.get(), end);
        assert_eq!(master.store.durable_offset(), placed.end_offset());
        let wait = |limit| master.store.wait_durable(placed.end_offset(), limit);
        assert_eq!(wait(Duration::ZERO).unwrap_err().status(), Status::WaitTimeout);
        send_report(&silent, placed.end_offset().get()).unwrap();
        wait(PATIENCE).unwrap();
        senders.finish(Duration::ZERO);
    });
}

#[test]
fn a_slave_that_reports_more_than_it_got_is_disconnected() {
    let master = Machine::new(Role::SyncMaster);
    let mut message = Message::new("orders", b"20 pears");
    message.wait_store_ok = false;
    master.store.append(&message).unwrap();
    let end = master.store.max_offset().get();
    let (slave, other) = UnixStream::pair().unwrap();
    let senders = Senders::new(master.store.master_parts());
    send_report(&slave, end).unwrap();
    send_report(&slave, end + 1_000_000).unwrap();
    senders.serve(Arc::new(other), None);
    assert_eq!(master.store.master_parts().copies.copied().get(), end);
}

#[test]
fn a_slave_that_reads_nothing_does_not_hold_up_appends() {
    let master = Machine::new(Role::AsyncMaster);
    let (mut slave, other) = UnixStream::pair().unwrap();
    let senders = Senders::new(master.store.master_parts());
    std::thread::scope(|scope| {
        scope.spawn(|| senders.serve(Arc::new(other), None));
        send_report(&slave, 1).unwrap();
        // The socket takes only a part of this.
        let messages = [Message::new("orders", &[7; 60_000]); 200];
        master.store.append_many(&messages, &mut Vec::new()).unwrap();
        slave.read_exact(&mut [0; 12]).unwrap();
        master.append(3);
        senders.finish(Duration::ZERO);
    });
}

#[test]
fn a_malformed_frame_ends_only_its_connection() {
    let master = Machine::new(Role::None);
    let slave = Machine::new(Role::Slave);
    let copier = Copier::new();
    let frames =
        [(1, -1), (1, i32::MAX), (1, MAX_FRAME_BYTES as i32 + 1), (0, 8), (2, 8), (-1, 8), (1, 8)];
    for (offset, size) in frames {
        let (mut sender, other) = UnixStream::pair().unwrap();
        let offset_bytes = i64::to_be_bytes(offset);
        let size_bytes = i32::to_be_bytes(size);
        // The body is no record.
        sender.write_all(&[&offset_bytes[..], &size_bytes, &[1; 8]].concat()).unwrap();
        let copied = copier.copy(&slave.store.own_log(), || Ok(Arc::new(other)));
        let Err(Ended::Broken(error)) = copied else { panic!("{offset} {size}: {copied:?}") };
        assert_eq!(error.status(), Status::Corruption, "{offset} {size}: {error}");
    }
    assert_eq!(slave.store.max_offset().get(), 0);
    master.append(20);
    connected(&master, &slave, &copier, || ()).unwrap();
    assert!(slave.log() == master.log());
}
