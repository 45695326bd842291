//! Several processes that append to one store, and go at any time.

use std::collections::{HashMap, HashSet};
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{
    ANY_QUEUE, ConsumeMode, ConsumeStatus, ConsumerOffsets, ConsumerOptions, Delivery, FlushMode,
    Message, PROPERTY_ERROR, PhysicalOffset, PushOptions, QueueOffset, ReadRequest, Role,
    StartFrom, Status, Store, StoreOptions,
};
use rustix::process::{Pid, WaitOptions, waitpid};
use rustix::time::{ClockId, Timespec, clock_gettime};

use crate::common::{LONG, patient_options};

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.shared = true;
    // A process can stall after it has taken the lock, and before it listens.
    options.lock_timeout_ms = LONG.as_millis() as u64;
    options.flush_mode = FlushMode::Sync;
    options.segment_size_bytes = 1 << 24;
    options
}

#[test]
fn a_second_process_appends_through_the_first() {
    let directory = tempfile::tempdir().unwrap();
    let one = Store::open(directory.path(), &options()).unwrap();
    let two = Store::open(directory.path(), &options()).unwrap();
    let first = one.append(&Message::new("t", b"one")).unwrap();
    let second = two.append(&Message::new("t", b"two")).unwrap();
    assert_eq!(second.physical_offset, first.end_offset());
    for store in [&one, &two] {
        let bodies: Vec<_> = store
            .scan(PhysicalOffset::new(0))
            .unwrap()
            .map(|message| message.unwrap().body().to_vec())
            .collect();
        assert_eq!(bodies, [b"one", b"two"]);
        assert_eq!(store.next_queue_offset("t", 0).get(), 2);
        assert!(store.durable_offset() >= second.end_offset());
    }
    one.close().unwrap();
    let third = two.append(&Message::new("t", b"three")).unwrap();
    assert_eq!(third.queue_offset.get(), 2);
    two.close().unwrap();
    let error = two.append(&Message::new("t", b"four")).unwrap_err();
    assert_eq!(error.status(), Status::StoreClosed);
}

#[test]
fn the_panic_of_a_listener_in_another_process_gets_into_the_dead_letter() {
    let directory = tempfile::tempdir().unwrap();
    let one = Store::open(directory.path(), &options()).unwrap();
    let two = Store::open(directory.path(), &options()).unwrap();
    one.append(&Message::new("t", b"one")).unwrap();
    let mut wanted = ConsumerOptions::of_topic("t");
    wanted.start_from = StartFrom::First;
    wanted.max_reconsume_times = 0;
    let fail = |_: &[Delivery]| -> ConsumeStatus { panic!("no such card") };
    let consumer = two.push_consumer("g", wanted, PushOptions::default(), Arc::new(fail)).unwrap();
    assert!(one.wait_message("%DLQ%g", 0, QueueOffset::new(0), LONG).unwrap());
    let dead = one.read(&ReadRequest::new("%DLQ%g", 0, 0)).unwrap();
    assert_eq!(dead.messages()[0].property(PROPERTY_ERROR).unwrap(), "no such card");
    let seen = || ConsumerOffsets::read(directory.path()).unwrap().processes("g", "t", 0);
    // The file of the offsets must not change between the two reads of a call.
    one.persist_offsets().unwrap();
    assert_eq!(seen(), [std::process::id()]);
    consumer.close();
    one.persist_offsets().unwrap();
    assert!(seen().is_empty());
}

/// What a member process has heard from the store: the position of each message.
type Acknowledged = Arc<Mutex<Vec<(String, u64)>>>;

/// The variable with the store for a process that a test starts.
const STORE: &str = "CAIRNLOG_SHARED_STORE";

/// Appends messages until it is killed, and says what is acknowledged.
fn append_until_killed(path: &Path) {
    let store = Store::open(path, &options()).unwrap();
    let id = std::process::id();
    let mut out = std::io::stdout().lock();
    for number in 0..u64::MAX {
        let body = format!("{id} {number}");
        let placed = store.append(&Message::new("t", body.as_bytes())).unwrap();
        // One write, so that a kill leaves whole lines.
        let line = format!("ack {body} {}\n", placed.physical_offset);
        out.write_all(line.as_bytes()).unwrap();
        out.flush().unwrap();
    }
}

/// Consumes messages until it is killed, and says which ones it begins and ends.
fn consume_until_killed(path: &Path) {
    work_until_killed(path, ConsumerOptions::of_topic("t"), Duration::from_millis(1));
}

fn work_until_killed(path: &Path, mut wanted: ConsumerOptions, work: Duration) {
    let store = Store::open(path, &options()).unwrap();
    wanted.start_from = StartFrom::First;
    let consumer = store.consumer("g", wanted).unwrap();
    let id = std::process::id();
    let mut out = std::io::stdout().lock();
    // Lines of different processes can overtake each other, so each has its time.
    let mut say = |what: &str, body: &str| {
        let Timespec { tv_sec, tv_nsec } = clock_gettime(ClockId::Monotonic);
        let line = format!("ack {tv_sec:012}.{tv_nsec:09} {id} {what} {body}\n");
        out.write_all(line.as_bytes()).unwrap();
        out.flush().unwrap();
    };
    loop {
        for delivery in consumer.poll(8, Duration::from_secs(1)).unwrap() {
            let body = delivery.message().text().unwrap();
            say("begins", &body);
            thread::sleep(work);
            assert!(consumer.acknowledge(&delivery), "{body}");
            say("ends", &body);
        }
    }
}

/// A process that a test has started. It is killed when this is dropped.
struct Member {
    child: Child,
    reader: Option<thread::JoinHandle<()>>,
}

impl Member {
    /// Returns when all threads of the process have stopped.
    fn stop(&self) {
        self.signal("-STOP");
        let changed = waitpid(Some(Pid::from_child(&self.child)), WaitOptions::UNTRACED).unwrap();
        assert!(changed.is_some_and(|(_, status)| status.stopped()));
    }

    fn signal(&self, name: &str) {
        let id = self.child.id().to_string();
        assert!(Command::new("kill").args([name, &id]).status().unwrap().success());
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        let read = self.reader.take().map(thread::JoinHandle::join);
        assert!(thread::panicking() || read.is_some_and(|read| read.is_ok()));
    }
}

/// Starts a process that runs the first part of a test, and collects what it says.
fn start(path: &Path, acknowledged: &Acknowledged) -> Member {
    start_in("killed_processes_lose_and_repeat_nothing", path, acknowledged)
}

fn start_in(test: &str, path: &Path, acknowledged: &Acknowledged) -> Member {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--exact", &format!("shared::{test}"), "--nocapture", "--include-ignored"]);
    command.env(STORE, path).stdout(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let acknowledged = Arc::clone(acknowledged);
    let reader = thread::spawn(move || {
        for line in lines.map_while(Result::ok) {
            let Some((_, line)) = line.split_once("ack ") else { continue };
            let (body, offset) = line.rsplit_once(' ').unwrap();
            acknowledged.lock().unwrap().push((body.to_owned(), offset.parse().unwrap()));
        }
    });
    Member { child, reader: Some(reader) }
}

/// Whichever process dies, also the one that writes, the others continue. Each acknowledged message
/// is in the log once, and those of one process are in their order.
#[test]
#[ignore = "slow: it kills many processes"]
fn killed_processes_lose_and_repeat_nothing() {
    if let Some(path) = std::env::var_os(STORE) {
        return append_until_killed(Path::new(&path));
    }
    let directory = tempfile::tempdir().unwrap();
    let acknowledged = Acknowledged::default();
    let kills: usize = std::env::var("CAIRNLOG_KILLS").map_or(40, |kills| kills.parse().unwrap());
    let mut members: Vec<_> = (0..4).map(|_| start(directory.path(), &acknowledged)).collect();
    for number in 0..kills {
        let before = acknowledged.lock().unwrap().len();
        let begin = Instant::now();
        while acknowledged.lock().unwrap().len() < before + 50 {
            thread::sleep(Duration::from_millis(1));
            assert!(begin.elapsed() < LONG, "nobody appends any more");
        }
        members[number % 4] = start(directory.path(), &acknowledged);
    }
    drop(members);
    let store = Store::open(directory.path(), &options()).unwrap();
    let mut found = HashMap::new();
    let mut last = HashMap::new();
    for message in store.scan(PhysicalOffset::new(0)).unwrap() {
        let message = message.unwrap();
        let body = message.text().unwrap().into_owned();
        let (id, number) = body.split_once(' ').unwrap();
        let number: i64 = number.parse().unwrap();
        let before = last.insert(id.to_owned(), number).unwrap_or(-1);
        assert_eq!(number, before + 1, "of process {id}");
        found.insert(body, message.physical_offset().get());
    }
    let acknowledged = acknowledged.lock().unwrap();
    assert!(acknowledged.len() > 50 * kills);
    for (body, offset) in &*acknowledged {
        assert_eq!(found.get(body), Some(offset), "{body}");
    }
}

#[test]
fn groups_go_on_in_another_process() {
    let directory = tempfile::tempdir().unwrap();
    let one = Store::open(directory.path(), &options()).unwrap();
    let two = Store::open(directory.path(), &options()).unwrap();
    one.create_topic("t", 4).unwrap();
    for number in 0..40 {
        let body = format!("{number}");
        two.append(&Message::new("t", body.as_bytes()).queue_id(ANY_QUEUE)).unwrap();
    }
    let mut wanted = ConsumerOptions::of_topic("t");
    wanted.start_from = StartFrom::First;
    let first = one.consumer("g", wanted.clone()).unwrap();
    let second = two.consumer("g", wanted).unwrap();
    assert_eq!(first.assigned().len(), 2);
    assert_eq!(second.assigned().len(), 2);
    let mut seen = Vec::new();
    let mut held = Vec::new();
    for consumer in [&first, &second] {
        let found = consumer.poll(5, LONG).unwrap();
        assert_eq!(found.len(), 5);
        for (at, delivery) in found.into_iter().enumerate() {
            seen.push(delivery.message().text().unwrap().into_owned());
            // The others are still unacknowledged at the failover.
            if at < 2 {
                assert!(consumer.acknowledge(&delivery));
            } else if std::ptr::eq(consumer, &second) {
                held.push(delivery);
            }
        }
    }
    one.close().unwrap();
    assert!(held.iter().all(|delivery| second.acknowledge(delivery)));
    let begin = Instant::now();
    while seen.len() < 43 && begin.elapsed() < LONG {
        for delivery in second.poll(32, Duration::from_secs(1)).unwrap() {
            seen.push(delivery.message().text().unwrap().into_owned());
            assert!(second.acknowledge(&delivery));
        }
    }
    // Only the unacknowledged messages of the closed store were redelivered.
    assert_eq!(seen.len(), 43);
    seen.sort();
    seen.dedup();
    assert_eq!(seen.len(), 40);
    assert_eq!(two.group_progress("g").unwrap().iter().map(|queue| queue.lag()).sum::<u64>(), 0);
    two.close().unwrap();
}

/// With broadcasting, the store does not know how far a consumer is.
#[test]
fn a_broadcasting_consumer_goes_on_with_the_next_leader() {
    let directory = tempfile::tempdir().unwrap();
    let [one, two, three] = [(); 3].map(|()| Store::open(directory.path(), &options()).unwrap());
    let append = |body: &[u8], queue_id| {
        three.append(&Message::new("t", body).queue_id(queue_id)).unwrap();
    };
    let mut wanted = ConsumerOptions::of_topic("t");
    wanted.mode = ConsumeMode::Broadcasting;
    append(b"before", 0);
    append(b"before", 1);
    let consumer = three.consumer("g", wanted).unwrap();
    let next = |count: usize| {
        let mut found = Vec::new();
        while found.len() < count {
            let more = consumer.poll(count - found.len(), LONG).unwrap();
            assert!(!more.is_empty(), "{} of {count} came", found.len());
            found.extend(more);
        }
        found
    };
    let bodies = |found: &[Delivery]| {
        let mut bodies: Vec<_> =
            found.iter().map(|one| one.message().text().unwrap().into_owned()).collect();
        bodies.sort();
        bodies
    };
    for body in [b"a", b"b", b"c"] {
        append(body, 0);
    }
    let held = next(2);
    assert_eq!(bodies(&held), ["a", "b"]);
    assert!(consumer.acknowledge(&held[0]));
    // The consumer has had nothing of this queue yet.
    append(b"d", 1);
    one.close().unwrap();
    let rest = next(2);
    assert_eq!(bodies(&rest), ["c", "d"]);
    assert!(consumer.acknowledge(&held[1]), "still in hand");
    assert!(!consumer.acknowledge(&held[0]), "was done");
    assert!(rest.iter().all(|one| consumer.acknowledge(one)));
    assert!(consumer.seek("t", 0, QueueOffset::new(2)));
    two.close().unwrap();
    assert_eq!(bodies(&next(2)), ["b", "c"]);
    assert!(consumer.poll(1, Duration::from_millis(1)).unwrap().is_empty());
    three.close().unwrap();
}

/// A consumer waits for messages while the leader closes the store. It does not get the
/// unacknowledged messages of another one.
#[test]
fn a_leader_that_closes_takes_nothing_out_of_hand() {
    let directory = tempfile::tempdir().unwrap();
    let [one, two, three] = [(); 3].map(|()| Store::open(directory.path(), &options()).unwrap());
    one.append(&Message::new("t", b"a")).unwrap();
    let mut wanted = ConsumerOptions::of_topic("t");
    wanted.start_from = StartFrom::First;
    let busy = two.consumer("g", wanted.clone()).unwrap();
    let held = busy.poll(1, LONG).unwrap();
    let idle = three.consumer("g", wanted).unwrap();
    thread::scope(|scope| {
        let polled = scope.spawn(|| idle.poll(1, Duration::from_secs(1)).unwrap());
        thread::sleep(Duration::from_millis(200));
        one.close().unwrap();
        assert!(polled.join().unwrap().is_empty());
    });
    assert!(busy.acknowledge(&held[0]));
    two.close().unwrap();
    three.close().unwrap();
}

/// The leader goes while a listener is being stopped that still works on a message.
#[test]
fn a_stopped_listener_ends_its_work_with_the_next_leader() {
    let directory = tempfile::tempdir().unwrap();
    let [one, two] = [(); 2].map(|()| Store::open(directory.path(), &options()).unwrap());
    one.append(&Message::new("t", b"a")).unwrap();
    let mut wanted = ConsumerOptions::of_topic("t");
    wanted.start_from = StartFrom::First;
    let (begins, begun) = channel();
    let (ends, end) = channel();
    let end = Mutex::new(end);
    let work = move |_: &[Delivery]| {
        begins.send(()).unwrap();
        end.lock().unwrap().recv().unwrap();
        ConsumeStatus::Success
    };
    let listener = two.push_consumer("g", wanted, PushOptions::default(), Arc::new(work)).unwrap();
    begun.recv().unwrap();
    thread::scope(|scope| {
        scope.spawn(|| listener.close());
        while !listener.consumer().is_closed() {
            thread::sleep(Duration::from_millis(1));
        }
        one.close().unwrap();
        ends.send(()).unwrap();
    });
    assert!(two.group_progress("g").unwrap().iter().all(|queue| queue.lag() == 0));
    two.close().unwrap();
}

/// Sends a frame, and reads the answer.
fn exchange(socket: &mut UnixStream, frame: &[u8]) {
    socket.write_all(frame).unwrap();
    let mut length = [0; 4];
    socket.read_exact(&mut length).unwrap();
    let mut answer = vec![0; u32::from_le_bytes(length) as usize];
    socket.read_exact(&mut answer).unwrap();
    assert_eq!(answer[0], 1, "it is no error");
}

/// The frame of an append that waits for its sync, to a topic with this name.
fn durable_append(topic: &[u8]) -> Vec<u8> {
    let mut frame = vec![0; 4];
    // The number of the request, a session, the number of the message, and when to answer.
    frame.extend([1]);
    frame.extend([0; 16]);
    frame.extend([1]);
    // One message: its topic, queue and body.
    frame.extend([0, 1, 0, 0, 0]);
    frame.extend((topic.len() as u32).to_le_bytes());
    frame.extend(topic);
    frame.extend([0; 4]);
    frame.extend([1, 0, 0, 0, b'x']);
    // It has nothing else.
    frame.push(0);
    let length = (frame.len() - 4) as u32;
    frame[..4].copy_from_slice(&length.to_le_bytes());
    frame
}

/// Whatever another program sends to the socket, or does not read, harms only its own connection.
#[test]
fn nonsense_harms_nobody_else() {
    // The path of a socket must be short.
    let directory = tempfile::tempdir_in("/tmp").unwrap();
    let one = Store::open(directory.path(), &options()).unwrap();
    let two = Store::open(directory.path(), &options()).unwrap();
    let connect = || UnixStream::connect(directory.path().join("socket")).unwrap();
    // The oldest and the newest protocol, and a version without a name.
    let hello = [13, 0, 0, 0, 0, 11, 0, 0, 0, 11, 0, 0, 0, 0, 0, 0, 0];
    let positions = [1, 0, 0, 0, 10];
    // After this one, the connection has only appends that wait for their sync.
    let gather = |socket: &mut UnixStream| {
        socket.write_all(&[1, 0, 0, 0, 4]).unwrap();
        socket.read_exact(&mut [0]).unwrap();
    };
    let mut open = Vec::new();
    for frame in [
        &b"GET / HTTP/1.1\r\n\r\n"[..],
        &[0, 0, 0, 0],
        &[255; 64],
        &[2, 0, 0, 0, 200, 1],
        // The length says more than there is.
        &[255, 255, 0, 0, 1],
        // An append of four billion messages.
        &[30, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 255, 255, 255, 255],
    ] {
        for is_gathered in [false, true] {
            let mut socket = connect();
            exchange(&mut socket, &hello);
            if is_gathered {
                gather(&mut socket);
            }
            socket.write_all(frame).unwrap();
            open.push(socket);
        }
    }
    // These ask and read no answer, until the leader has no room for more.
    for frame in [&positions[..], &durable_append(b"deaf")] {
        let mut deaf = connect();
        exchange(&mut deaf, &hello);
        if frame != positions {
            gather(&mut deaf);
            exchange(&mut deaf, frame);
        }
        deaf.set_nonblocking(true).unwrap();
        let begin = Instant::now();
        while begin.elapsed() < Duration::from_millis(300) {
            match deaf.write_all(frame) {
                Err(error) if error.kind() != ErrorKind::WouldBlock => break,
                Err(_) => thread::sleep(Duration::from_millis(1)),
                Ok(()) => {}
            }
        }
        open.push(deaf);
    }
    for number in 0..20 {
        let placed = two.append(&Message::new("t", b"good")).unwrap();
        assert_eq!(placed.queue_offset.get(), number);
    }
    drop(open);
    two.close().unwrap();
    one.close().unwrap();
}

/// There is no failover while the leader's process is alive.
#[test]
fn a_stopped_leader_is_waited_for() {
    let directory = tempfile::tempdir().unwrap();
    let acknowledged = Acknowledged::default();
    let leader = start(directory.path(), &acknowledged);
    while acknowledged.lock().unwrap().is_empty() {
        thread::sleep(Duration::from_millis(1));
    }
    let store = Store::open(directory.path(), &options()).unwrap();
    leader.stop();
    let appended = thread::scope(|scope| {
        let append = scope.spawn(|| store.append(&Message::new("t", b"patient")));
        thread::sleep(Duration::from_secs(2));
        assert!(!append.is_finished());
        leader.signal("-CONT");
        append.join().unwrap()
    });
    assert!(appended.is_ok());
    drop(leader);
    store.append(&Message::new("t", b"next")).unwrap();
    store.close().unwrap();
}

#[test]
fn many_processes_open_a_new_store_at_once() {
    let directory = tempfile::tempdir().unwrap();
    let acknowledged = Acknowledged::default();
    let members: Vec<_> = (0..20).map(|_| start(directory.path(), &acknowledged)).collect();
    let begin = Instant::now();
    let count = || {
        let acknowledged = acknowledged.lock().unwrap();
        let ids: HashSet<_> =
            acknowledged.iter().filter_map(|(body, _)| Some(body.split_once(' ')?.0)).collect();
        ids.len()
    };
    while count() < members.len() {
        assert!(begin.elapsed() < LONG, "only {} processes append", count());
        thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_store_is_shared_only_if_all_want_it() {
    let directory = tempfile::tempdir().unwrap();
    let mut shared = options();
    shared.lock_timeout_ms = 0;
    let mut alone = shared.clone();
    alone.shared = false;
    for (first, second) in [(&alone, &shared), (&shared, &alone)] {
        let store = Store::open(directory.path(), first).unwrap();
        let error = Store::open(directory.path(), second).unwrap_err();
        assert_eq!(error.status(), Status::StoreLocked);
        store.close().unwrap();
    }
    let mut copied = options();
    copied.role = Role::AsyncMaster;
    let error = Store::open(directory.path(), &copied).unwrap_err();
    assert_eq!(error.status(), Status::InvalidArgument);
}

#[test]
fn a_transaction_ends_with_the_next_leader() {
    let directory = tempfile::tempdir().unwrap();
    let one = Store::open(directory.path(), &options()).unwrap();
    let two = Store::open(directory.path(), &options()).unwrap();
    let [first, second] =
        [b"one", b"two"].map(|body| two.begin_transaction(&Message::new("t", body)).unwrap());
    assert_eq!(two.open_transactions().unwrap(), [first.half_offset(), second.half_offset()]);
    first.commit().unwrap();
    one.close().unwrap();
    assert_eq!(first.commit().unwrap_err().status(), Status::NoSuchTransaction);
    second.rollback().unwrap();
    assert_eq!(two.next_queue_offset("t", 0).get(), 1);
    assert!(two.open_transactions().unwrap().is_empty());
    two.close().unwrap();
}

/// Whichever consumer dies, each message is done once. Only the unacknowledged messages of a dead
/// process are redelivered.
#[test]
#[ignore = "slow: it kills many processes"]
fn killed_consumers_leave_their_messages_to_others() {
    if let Some(path) = std::env::var_os(STORE) {
        return consume_until_killed(Path::new(&path));
    }
    const TEST: &str = "killed_consumers_leave_their_messages_to_others";
    let directory = tempfile::tempdir().unwrap();
    let store = open_with_messages(directory.path(), 3000);
    // The consumers continue without the process that has written so far.
    let said = Acknowledged::default();
    let mut members: Vec<_> = (0..4).map(|_| start_in(TEST, directory.path(), &said)).collect();
    let mut dead = HashSet::new();
    wait_for_more(&said, 100, 1000);
    store.close().unwrap();
    for number in 0..12 {
        // Each kill can hide the end of one message.
        wait_for_more(&said, 150, 3000 - number);
        let new = start_in(TEST, directory.path(), &said);
        dead.insert(std::mem::replace(&mut members[number % 4], new).child.id().to_string());
    }
    wait_until_done(directory.path());
    drop(members);
    check_holders(&said, 3000, &dead);
}

/// Workers with quick jobs prefetch them. Whichever dies, no job is lost, and only one that a dead
/// worker had begun begins again.
#[test]
#[ignore = "slow: it kills many processes"]
fn killed_workers_leave_their_prefetched_jobs_to_others() {
    if let Some(path) = std::env::var_os(STORE) {
        let mut wanted = ConsumerOptions::of_topic("t");
        wanted.competing = true;
        wanted.max_per_poll = 1;
        wanted.prefetch = 32;
        return work_until_killed(Path::new(&path), wanted, Duration::ZERO);
    }
    const TEST: &str = "killed_workers_leave_their_prefetched_jobs_to_others";
    const JOBS: usize = 40_000;
    let directory = tempfile::tempdir().unwrap();
    open_with_messages(directory.path(), JOBS).close().unwrap();
    let said = Acknowledged::default();
    let mut dead = HashSet::new();
    let mut members: Vec<_> = (0..3).map(|_| start_in(TEST, directory.path(), &said)).collect();
    for number in 0..12 {
        wait_for_more(&said, 1500, JOBS - number);
        let new = start_in(TEST, directory.path(), &said);
        dead.insert(std::mem::replace(&mut members[number % 3], new).child.id().to_string());
    }
    wait_until_done(directory.path());
    drop(members);
    let mut said = said.lock().unwrap();
    said.sort();
    let mut holders = HashMap::new();
    for (what, number) in said.iter().filter(|(what, _)| what.ends_with("begins")) {
        let earlier = holders.insert(*number, what.split(' ').nth(1).unwrap());
        assert!(earlier.is_none_or(|id| dead.contains(id)), "{number} began in {earlier:?}");
    }
    assert_eq!(holders.len(), JOBS);
}

/// A consumer whose process gets no processor for a while joins late with the next leader. Until
/// then, no other consumer gets its unacknowledged messages.
#[test]
fn a_late_consumer_keeps_its_messages() {
    if let Some(path) = std::env::var_os(STORE) {
        return consume_until_killed(Path::new(&path));
    }
    const TEST: &str = "a_late_consumer_keeps_its_messages";
    let directory = tempfile::tempdir().unwrap();
    let store = open_with_messages(directory.path(), 2000);
    let said = Acknowledged::default();
    let members = [(); 2].map(|()| start_in(TEST, directory.path(), &said));
    wait_for_more(&said, 100, 1000);
    members[0].stop();
    store.close().unwrap();
    thread::sleep(Duration::from_secs(1));
    members[0].signal("-CONT");
    wait_until_done(directory.path());
    drop(members);
    check_holders(&said, 2000, &HashSet::new());
}

/// A leader that comes and goes before a late consumer has connected thinks that it was alone.
#[test]
fn a_late_consumer_keeps_its_messages_after_a_leader_that_it_never_met() {
    const TEST: &str = "a_late_consumer_keeps_its_messages";
    let directory = tempfile::tempdir().unwrap();
    let store = open_with_messages(directory.path(), 1000);
    let said = Acknowledged::default();
    let late = start_in(TEST, directory.path(), &said);
    wait_for_more(&said, 100, 1000);
    late.stop();
    store.close().unwrap();
    Store::open(directory.path(), &options()).unwrap().close().unwrap();
    let store = Store::open(directory.path(), &options()).unwrap();
    let consumer = store.consumer("g", ConsumerOptions::of_topic("t")).unwrap();
    assert!(consumer.poll(1, Duration::from_millis(200)).unwrap().is_empty());
    consumer.close();
    late.signal("-CONT");
    wait_until_done(directory.path());
    drop(late);
    check_holders(&said, 1000, &HashSet::new());
}

fn open_with_messages(path: &Path, count: usize) -> Store {
    let store = Store::open(path, &options()).unwrap();
    store.create_topic("t", 8).unwrap();
    let bodies: Vec<_> = (0..count).map(|number| number.to_string()).collect();
    let messages: Vec<_> =
        bodies.iter().map(|body| Message::new("t", body.as_bytes()).queue_id(ANY_QUEUE)).collect();
    store.append_many(&messages, &mut Vec::new()).unwrap();
    store
}

/// Waits until consumers have done so many more messages, or `max` altogether.
fn wait_for_more(said: &Acknowledged, count: usize, max: usize) {
    let ends = || said.lock().unwrap().iter().filter(|(what, _)| what.ends_with("ends")).count();
    let begin = Instant::now();
    let enough = max.min(ends() + count);
    while ends() < enough {
        assert!(begin.elapsed() < LONG, "{} are done", ends());
        thread::sleep(Duration::from_millis(1));
    }
}

fn wait_until_done(path: &Path) {
    let store = Store::open(path, &options()).unwrap();
    let begin = Instant::now();
    while store.group_progress("g").unwrap().iter().any(|queue| queue.lag() > 0) {
        assert!(begin.elapsed() < LONG);
        thread::sleep(Duration::from_millis(10));
    }
}

/// Each message was done once. Only the unacknowledged messages of a dead process were redelivered,
/// and none that it had acknowledged.
fn check_holders(said: &Acknowledged, count: usize, dead: &HashSet<String>) {
    let mut said = said.lock().unwrap();
    said.sort();
    let mut holders: HashMap<u64, Vec<&str>> = HashMap::new();
    let mut done = HashSet::new();
    for (what, number) in &*said {
        let (_time, what) = what.split_once(' ').unwrap();
        let (id, state) = what.split_once(' ').unwrap();
        let holders = holders.entry(*number).or_default();
        if state == "begins" {
            assert!(!done.contains(number), "{number} was done, and came again");
            holders.push(id);
        } else {
            done.insert(*number);
            assert_eq!(holders.last(), Some(&id), "{number} ends where it did not begin last");
        }
    }
    assert_eq!(holders.len(), count);
    for (number, holders) in holders {
        let earlier = &holders[..holders.len() - 1];
        assert!(earlier.iter().all(|id| dead.contains(*id)), "{number}: {holders:?}, {dead:?}");
    }
}
