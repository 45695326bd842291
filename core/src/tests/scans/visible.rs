//! Compares each way to read with one list of the messages that a program must see, in seeded
//! stores with delays, transactions, compression, retention and deleted topics.

use std::time::Duration;

use cairnlog_log::Log;

use super::{open_reader, scene};
use crate::tests::scene::{OpenShared, Random, Scene, eventually, wait_for_queues};
use crate::{
    Compression, DelayQuery, Filter, Message, MessageView, PhysicalOffset, QueueOffset,
    ReadRequest, ReadableStore, Result, ScanOptions, Store, TimeBoundary, Transaction,
};

/// The last two look like topics of the store, by their prefix and by their length.
const TOPICS: [&str; 3] = ["orders", "rmq_sys_x", "orders-of-each-customer"];
const QUEUES: [i32; 2] = [0, 1];
const KEYS: [&str; 2] = ["ada", "bob"];
const START: PhysicalOffset = PhysicalOffset::new(0);
const HOUR: Duration = Duration::from_hours(1);

/// A message as its program has appended it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Sent {
    number: i32,
    topic: &'static str,
    queue_id: i32,
    key: &'static str,
}

impl Sent {
    fn body(&self) -> Vec<u8> {
        self.number.to_string().repeat(200).into_bytes()
    }
}

struct World {
    random: Random,
    scene: Scene,
    count: i32,
    visible: Vec<Sent>,
    delayed: Vec<Sent>,
    open: Vec<(Sent, Transaction)>,
    /// The topics and the ids of the messages whose topics were deleted.
    deleted: Vec<(&'static str, String)>,
}

impl World {
    fn new() -> Self {
        Self {
            random: Random::seeded(),
            scene: scene(),
            count: 0,
            visible: Vec::new(),
            delayed: Vec::new(),
            open: Vec::new(),
            deleted: Vec::new(),
        }
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.random.below(all.len() as u64) as usize]
    }

    /// With `has_jobs`, some messages are delayed, cancelled, or in a transaction.
    fn append(&mut self, store: &Store, count: usize, has_jobs: bool) {
        for _ in 0..count {
            self.count += 1;
            let topic = self.pick(&TOPICS);
            let queue_id = self.pick(&QUEUES);
            let key = self.pick(&KEYS);
            let sent = Sent { number: self.count, topic, queue_id, key };
            let body = sent.body();
            let own_key = format!("own-{}", sent.number);
            let keys = [key, &own_key];
            let price = format!("{}.5", sent.number % 10);
            let properties = [("price", &*price)];
            let message = Message { flag: sent.number, ..Message::new(topic, &body) }
                .queue_id(queue_id)
                .keys(&keys)
                .properties(&properties)
                .compression(self.pick(&[Compression::None, Compression::Lz4, Compression::Zstd]));
            match self.random.below(12) {
                kind @ (0 | 1) if has_jobs => {
                    let delayed = [message.delay(HOUR), message.delay_level(18)];
                    store.append(&delayed[kind as usize]).unwrap();
                    self.delayed.push(sent);
                }
                2 if has_jobs => {
                    store.append(&message.delay(HOUR)).unwrap();
                    assert_eq!(store.cancel(topic, &own_key).unwrap(), 1);
                }
                3 | 4 if has_jobs => {
                    self.open.push((sent, store.begin_transaction(&message).unwrap()));
                }
                _ => {
                    store.append(&message).unwrap();
                    self.visible.push(sent);
                }
            }
        }
    }

    /// Ends all transactions, and lets all delayed messages become due.
    fn settle(&mut self, store: &Store) {
        for (sent, transaction) in std::mem::take(&mut self.open) {
            if self.random.below(2) == 0 {
                transaction.rollback().unwrap();
            } else {
                transaction.commit().unwrap();
                self.visible.push(sent);
            }
        }
        wait_for_queues(store);
        self.scene.clock.advance_wall_and_steady(3 * 3_600_000);
        let all = DelayQuery { topic: None, key: None, limit: 0 };
        eventually("all messages are delivered", || {
            store.deliver_due();
            store.delays(&all).unwrap().count == 0
        });
        self.visible.append(&mut self.delayed);
    }

    fn delete_topic(&mut self, store: &Store) {
        let topic = self.pick(&[TOPICS[0], TOPICS[2]]);
        let scan = store.scan_with(&ScanOptions::new().topic(topic)).unwrap();
        self.deleted.extend(scan.map(|message| (topic, message.unwrap().offset_message_id())));
        assert!(store.delete_topic(topic).unwrap());
        self.visible.retain(|sent| sent.topic != topic);
        self.delayed.retain(|sent| sent.topic != topic);
    }

    fn remove_oldest_file(&mut self, store: &Store) {
        let end = PhysicalOffset::new(store.min_offset().get() + store.segment_size_bytes());
        let records = store.scan_records(store.min_offset()).unwrap().map(Result::unwrap);
        let removed = records.take_while(|record| record.physical_offset() < end);
        let removed = removed.filter(|record| TOPICS.contains(&&*record.topic()));
        let numbers: Vec<_> = removed.map(|record| record.flag()).collect();
        store.flush().unwrap();
        wait_for_queues(store);
        store.remove_before(end).unwrap();
        assert_eq!(store.min_offset(), end);
        self.visible.retain(|sent| !numbers.contains(&sent.number));
    }

    /// Checks that these are the wanted messages of the list, once each, in the order of the log.
    #[track_caller]
    fn compare(
        &self,
        what: &str,
        found: impl IntoIterator<Item = Result<MessageView>>,
        is_wanted: impl Fn(&Sent) -> bool,
    ) {
        let mut found: Vec<_> = found.into_iter().map(Result::unwrap).collect();
        assert!(found.is_sorted_by_key(MessageView::physical_offset), "{what}");
        found.sort_by_key(MessageView::flag);
        let mut wanted: Vec<_> = self.visible.iter().filter(|sent| is_wanted(sent)).collect();
        wanted.sort();
        let numbers: Vec<_> = found.iter().map(MessageView::flag).collect();
        assert_eq!(numbers, Vec::from_iter(wanted.iter().map(|sent| sent.number)), "{what}");
        // To decompress each body for each way would take most of the test's time.
        for (message, sent) in found.iter().zip(wanted).step_by(8) {
            assert_eq!((&*message.topic(), message.body()), (sent.topic, &*sent.body()), "{what}");
        }
    }

    fn check_scans(&self, store: &ReadableStore, role: &str) {
        let scan = |what: &str, options: ScanOptions<'_>, is_wanted: &dyn Fn(&Sent) -> bool| {
            let what = format!("{role}: scan {what}");
            self.compare(&what, store.scan_with(&options).unwrap(), is_wanted);
            let backwards: Vec<_> = store.scan_with(&options.reverse(true)).unwrap().collect();
            self.compare(&format!("{what} in reverse"), backwards.into_iter().rev(), is_wanted);
        };
        let all = ScanOptions::new;
        scan("of all", all(), &|_| true);
        scan("that unpacks", all().unpack(true), &|_| true);
        scan("by time", all().from_time(1), &|_| true);
        scan("by key", all().key(KEYS[0]), &|sent| sent.key == KEYS[0]);
        scan("by price", all().filter(cheap()), &is_cheap);
        for topic in TOPICS {
            scan(topic, all().topic(topic), &|sent| sent.topic == topic);
            let has_both = |sent: &Sent| (sent.topic, sent.key) == (topic, KEYS[1]);
            scan("by topic and key", all().topic(topic).key(KEYS[1]), &has_both);
        }
        let mut plain = store.scan(store.min_offset()).unwrap();
        self.compare(role, &mut plain, |_| true);
        assert_eq!(plain.offset(), store.max_offset(), "{role}");
    }

    fn check_queue(&self, store: &ReadableStore, role: &str, topic: &str, queue_id: i32) {
        let what = format!("{role}: queue {queue_id} of {topic}");
        let is_in_it = |sent: &Sent| (sent.topic, sent.queue_id) == (topic, queue_id);
        let request = ReadRequest::new(topic, queue_id, 0).max_messages(7);
        self.compare(&what, pages(store, request.clone()), is_in_it);
        let of_cheap = pages(store, request.filter(cheap()));
        self.compare(&what, of_cheap, |sent| is_in_it(sent) && is_cheap(sent));
        let tail = store.tail(topic, queue_id, QueueOffset::new(0), Filter::all()).unwrap();
        self.compare(&what, tail, is_in_it);
        let range = store.queue_range(topic, queue_id).unwrap().unwrap();
        let count = self.visible.iter().filter(|sent| is_in_it(sent)).count() as u64;
        assert_eq!(range.end.get() - range.start.get(), count, "{what}");
        let at = |time_ms| store.offset_at_time(topic, queue_id, time_ms, TimeBoundary::Lower);
        assert_eq!(at(0).unwrap().zip(at(i64::MAX).unwrap()), Some((range.start, range.end)));
    }

    fn check(&self, store: &ReadableStore, role: &str) {
        for topic in TOPICS {
            QUEUES.into_iter().for_each(|queue_id| self.check_queue(store, role, topic, queue_id));
            let tail = store.follow(topic, START, Filter::all()).unwrap();
            self.compare(&format!("{role}: tail of {topic}"), tail, |sent| sent.topic == topic);
            let by_key = store.query_key(topic, KEYS[0], 0, i64::MAX, usize::MAX).unwrap();
            let has_both = |sent: &Sent| (sent.topic, sent.key) == (topic, KEYS[0]);
            self.compare(&format!("{role}: key in {topic}"), by_key.into_iter().map(Ok), has_both);
        }
        self.compare(role, store.tail_log(&ScanOptions::new()).unwrap(), |_| true);
        for (topic, id) in &self.deleted {
            assert!(store.find_by_message_id(topic, id).unwrap().is_none(), "{role}: {id}");
        }
        self.check_scans(store, role);
    }
}

fn cheap() -> Filter {
    Filter::sql("price < 3").unwrap()
}

fn is_cheap(sent: &Sent) -> bool {
    sent.number % 10 < 3
}

/// Reads until a page says that the queue ends there.
fn pages(store: &ReadableStore, mut request: ReadRequest<'_>) -> Vec<Result<MessageView>> {
    let mut found = Vec::new();
    loop {
        let page = store.read(&request).unwrap();
        assert!(page.messages().len() <= request.max_messages);
        found.extend(page.messages().iter().cloned().map(Ok));
        if page.next_offset() >= page.max_offset().to_i64() {
            return found;
        }
        assert!(page.next_offset() > request.offset, "{page:?}");
        request.offset = page.next_offset();
    }
}

#[test]
fn each_way_to_read_has_the_visible_messages() {
    let mut world = World::new();
    let store = world.scene.open().unwrap();
    let reader = open_reader(&world.scene);
    let check_both = |world: &World| {
        world.check(&reader, "reader");
        world.check(&store, "writer");
    };
    for round in 0..3 {
        world.append(&store, 200, true);
        check_both(&world);
        world.delete_topic(&store);
        check_both(&world);
        world.append(&store, 100, true);
        world.settle(&store);
        check_both(&world);
        if round > 0 {
            world.remove_oldest_file(&store);
            eventually("the reader has lost the file", || {
                reader.min_offset() == store.min_offset()
            });
            check_both(&world);
        }
    }
    world.append(&store, 50, false);
    // A copy is the store of one moment only while the dispatcher has nothing to write.
    wait_for_queues(&store);
    world.check(&open_reader(&world.scene.copy()), "reader after a kill");
    store.close().unwrap();
    let small = Log::open_reader(world.scene.path(), &world.scene.options).unwrap();
    world.compare("reader of the log alone", small.scan_from(START).unwrap(), |_| true);

    let leader = world.scene.open_shared();
    let client = world.scene.open_shared();
    for deleting in [&leader, &client] {
        world.append(&client, 60, false);
        world.check(&client, "client");
        world.delete_topic(deleting);
        world.check(&client, "client");
        world.append(&leader, 30, false);
        world.check(&leader, "leader");
    }
    drop((client, leader));

    world.scene.options.consume_queue_enable = false;
    let store = world.scene.open().unwrap();
    for _ in 0..2 {
        world.append(&store, 150, false);
        world.check_scans(&store, "writer without queues");
        world.check(&reader, "reader beside a writer without queues");
    }
    store.close().unwrap();
    world.scene.options.consume_queue_enable = true;
    world.check(&open_reader(&world.scene), "reader of stale queues");
    world.check(&world.scene.open().unwrap(), "writer with queues again");
}

#[test]
fn a_reader_finds_and_awaits_queues_that_are_only_in_the_log() {
    let mut scene = scene();
    let store = scene.open().unwrap();
    store.append(&Message::new("orders", b"20 pears")).unwrap();
    store.close().unwrap();
    let reader = open_reader(&scene);
    scene.options.consume_queue_enable = false;
    let store = scene.open().unwrap();
    let first = QueueOffset::new(0);
    assert!(!reader.wait_message("mails", 3, first, Duration::ZERO).unwrap());
    let mut tail = reader.tail("mails", 3, first, Filter::all()).unwrap();
    store.append(&Message::new("mails", b"welcome").queue_id(3)).unwrap();
    assert!(reader.wait_message("mails", 3, first, crate::tests::PATIENCE).unwrap());
    assert_eq!(tail.next().unwrap().unwrap().body(), b"welcome");
    assert_eq!(reader.topics().unwrap(), ["mails", "orders"]);
    assert_eq!(reader.queues_of("mails").unwrap(), [3]);
    let last = reader.offset_at_time("mails", 3, i64::MAX, TimeBoundary::Upper).unwrap();
    assert_eq!(last, Some(first));
}

#[test]
fn a_scan_that_has_begun_leaves_out_a_topic_that_is_deleted_meanwhile() {
    let scene = scene();
    let store = scene.open().unwrap();
    store.append(&Message::new("customer", b"of Ada")).unwrap();
    let scan = store.scan(START).unwrap();
    store.delete_topic("customer").unwrap();
    store.append(&Message::new("customer", b"of Bob")).unwrap();
    assert_eq!(Vec::from_iter(scan.map(|it| it.unwrap().body().to_vec())), [b"of Bob"]);
    let records = store.read_log(START, 9, usize::MAX).unwrap();
    assert_eq!(records.messages().first().unwrap().body(), b"of Ada");
}
