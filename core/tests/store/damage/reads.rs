//! The ways to read, and what each must answer.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;
use std::time::{Duration, Instant};

use cairnlog::{
    ConsumerOptions, DelayQuery, DelayedMessages, Filter, MessageView, OnDamage, PhysicalOffset,
    QueueOffset, ReadRequest, ReadableStore, Result, ScanOptions, StartFrom, Store, StoreReader,
};

use super::harm::{Harm, Kind};
use super::scene::{Original, QUEUES, Scene};
use crate::common::LONG;

const SHORT: Duration = Duration::from_millis(20);
const INDEX_ENTRY_BYTES: u64 = 20;

/// The right answers of a store that has got a harm.
#[derive(Clone)]
pub(super) struct Expected<'a> {
    scene: &'a Scene,
    harm: &'a Harm,
    /// The messages that no read may leave out without an error.
    required: Vec<&'a Original>,
    /// The keys of the records in this part of the log need not be found.
    unindexed: Range<u64>,
    /// Whether a scan from the beginning must fail.
    reports_loss: bool,
    name: String,
}

impl fmt::Display for Expected<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl<'a> Expected<'a> {
    pub(super) fn new(scene: &'a Scene, harm: &'a Harm, name: String) -> Self {
        let mut required: Vec<_> = scene.originals.iter().collect();
        if let Some(harmed) = harm.log_range() {
            // Only a scan from the beginning needs the oldest file.
            if harm.loses_oldest_file() {
                required.retain(|it| it.range.start >= harmed.end);
            }
            // After the durable offset, the kill may have torn the last record or batch.
            let is_torn = |it: &&Original| {
                it.range.start >= scene.durable
                    && it.range.end > harmed.start
                    && it.range.start < harmed.end
            };
            if let Some(first) = scene.originals.iter().find(is_torn) {
                required.retain(|it| it.range.start < first.batch_start);
            }
        }
        Self {
            scene,
            harm,
            required,
            unindexed: 0..0,
            reports_loss: harm.loses_oldest_file(),
            name,
        }
    }

    /// A backup builds its newest index file again, and warns of the damage.
    pub(super) fn without_harmed_keys(self) -> Self {
        Self { unindexed: self.harm.log_range().unwrap_or_default(), ..self }
    }

    /// A slave begins where its master does.
    pub(super) fn of_slave(&self) -> Self {
        Self { reports_loss: false, ..self.clone() }
    }

    /// `None` if the call has failed, which it may only for damage.
    #[track_caller]
    pub(super) fn answer<T>(&self, call: &str, answer: Result<T>) -> Option<T> {
        if let Err(error) = &answer {
            assert!((300..400).contains(&error.status().code()), "{self}: {call}: {error}");
        }
        answer.ok()
    }

    /// Checks that the messages were appended so, and that no required one is missing.
    #[track_caller]
    fn compare(
        &self,
        call: &str,
        is_asked: impl Fn(&Original) -> bool,
        answer: Result<Vec<MessageView>>,
    ) {
        let Some(found) = self.answer(call, answer) else { return };
        let mut offsets = BTreeSet::new();
        for message in found {
            let at = message.physical_offset().get();
            let original = self.scene.originals.iter().find(|it| it.range.contains(&at));
            let is_right = original.is_some_and(|it| {
                let packed = it.unpacked.get((at - it.range.start) as usize);
                is_asked(it) && [Some(&it.bytes), packed].contains(&Some(&message.bytes().to_vec()))
            });
            assert!(is_right && offsets.insert(at), "{self}: {call} has a wrong message at {at}");
        }
        let asked = self.required.iter().filter(|it| is_asked(it));
        let missing: Vec<_> =
            asked.map(|it| it.range.start).filter(|at| !offsets.contains(at)).collect();
        assert!(missing.is_empty(), "{self}: {call} lacks the messages at {missing:?}");
    }

    /// Reads with `next` until it has the required messages. It must not wait for ever.
    #[track_caller]
    fn follow(
        &self,
        call: &str,
        is_asked: impl Fn(&Original) -> bool,
        mut next: impl FnMut() -> Result<Option<MessageView>>,
    ) {
        let last: BTreeSet<_> =
            self.required.iter().filter(|it| is_asked(it)).map(|it| it.range.start).collect();
        let deadline = Instant::now() + LONG;
        let mut read = || {
            let mut found = Vec::new();
            let mut missing = last.clone();
            while !missing.is_empty() && Instant::now() < deadline {
                if let Some(message) = next()? {
                    missing.remove(&message.physical_offset().get());
                    found.push(message);
                }
            }
            Ok(found)
        };
        self.compare(call, is_asked, read());
    }

    pub(super) fn check_reader(mut self, reader: &StoreReader) {
        self.check_reads_of_log(reader);
        let mut of_tail = self.clone();
        if self.harm.is_in("metrics") {
            // The limit for tails looks as if the writer was killed before it had synced the rest.
            of_tail.required.retain(|it| it.range.start < self.scene.durable);
        }
        of_tail.check_tail_of_topic(reader);
        if !self.scene.options.consume_queue_enable {
            return;
        }
        self.check_look_ups(reader);
        self.check_delays(reader.delays(&DelayQuery::default()));
        if self.harm.is_in("consumequeue") {
            // The queues look as if the writer was killed before it had dispatched the rest.
            self.required.retain(|it| it.range.start < self.scene.dispatched);
        }
        self.check_queues(reader);
    }

    pub(super) fn check_writer(&self, store: &Store, group: &str) {
        self.check_log(store);
        for (topic, queue_id) in QUEUES {
            let of_queue = |it: &&&Original| it.topic == topic && it.queue_id == queue_id;
            let least = self.required.iter().filter(of_queue).count() as u64;
            let next = store.next_queue_offset(topic, queue_id).get();
            assert!(next >= least, "{self}: {topic} {queue_id} gives the offset {next} again");
        }
        if !self.scene.options.consume_queue_enable {
            return;
        }
        let dispatched = store.wait_dispatched(store.max_offset(), LONG);
        assert_ne!(self.answer("wait_dispatched", dispatched), Some(false), "{self}");
        self.check_queues(store);
        self.check_look_ups(store);
        self.check_delays(store.delays(&DelayQuery::default()));
        let mut options = ConsumerOptions::of_topic("orders");
        options.start_from = StartFrom::First;
        if let Some(consumer) = self.answer("consumer", store.consumer(group, options)) {
            let next = || {
                let delivery = consumer.poll(1, SHORT)?.pop();
                Ok(delivery
                    .inspect(|it| _ = consumer.acknowledge(it))
                    .map(|it| it.message().clone()))
            };
            self.follow("poll", |it| it.topic == "orders", next);
        }
    }

    pub(super) fn check_log(&self, store: &ReadableStore) {
        self.check_reads_of_log(store);
        self.check_tail_of_topic(store);
    }

    fn check_tail_of_topic(&self, store: &ReadableStore) {
        let tail = store.follow("pears", PhysicalOffset::new(0), Filter::default());
        if let Some(mut tail) = self.answer("follow", tail) {
            self.follow("follow", |it| it.topic == "pears", || tail.next_timeout(SHORT));
        }
    }

    fn check_reads_of_log(&self, store: &ReadableStore) {
        let first = store.min_offset();
        if self.reports_loss {
            for options in [ScanOptions::new(), ScanOptions::new().reverse(true)] {
                let found = store.scan_with(&options).and_then(Iterator::collect::<Result<Vec<_>>>);
                assert!(self.answer("scan_with", found).is_none(), "{self}: the log is shorter");
            }
        }
        self.compare("scan", Original::is_message, store.scan(first).and_then(Iterator::collect));
        let pears = |it: &Original| it.topic == "pears";
        let of_topic = store.scan_with(&ScanOptions::new().topic("pears").from_offset(first));
        self.compare("scan of a topic", pears, of_topic.and_then(Iterator::collect));
        for options in [ScanOptions::new().reverse(true), ScanOptions::new().topic("pears")] {
            let is_asked = |it: &Original| {
                it.is_message() && options.topic.is_none_or(|topic| it.topic == topic)
            };
            let found = store.scan_with(&options).and_then(Iterator::collect);
            self.compare("scan_with", is_asked, found);
            self.check_skipping_scan(store, &options.clone().on_damage(OnDamage::Skip), is_asked);
        }
        self.check_unpacking_scan(store);
        self.compare("read_log", |_| true, read_log(store));
        for original in &self.required {
            let found = store.read_at(PhysicalOffset::new(original.range.start));
            self.compare("read_at", |it| it.range == original.range, found.map(|it| vec![it]));
        }
        if matches!(self.harm.kind, Kind::FlipBit(_)) {
            self.check_has_intact_messages(store);
        }
    }

    /// A record gives all of its messages, or is in a skipped range.
    fn check_unpacking_scan(&self, store: &ReadableStore) {
        let options = ScanOptions::new().unpack(true).on_damage(OnDamage::Skip);
        let Some(mut scan) = self.answer("unpack", store.scan_with(&options)) else { return };
        let found: Result<Vec<_>> = scan.by_ref().collect();
        let Some(found) = self.answer("unpack", found) else { return };
        for original in self.required.iter().filter(|it| it.is_message()) {
            let start = PhysicalOffset::new(original.range.start);
            let own =
                found.iter().filter(|it| original.range.contains(&it.physical_offset().get()));
            let records: Vec<_> = own.map(MessageView::bytes).collect();
            let is_skipped = scan.skipped().iter().any(|range| range.contains(&start));
            let is_right =
                if is_skipped { records.is_empty() } else { records == original.unpacked };
            assert!(is_right, "{self}: the record at {start} has wrong messages");
        }
    }

    /// Each message is returned or in a skipped range, and these have only harmed ones.
    fn check_skipping_scan(
        &self,
        store: &ReadableStore,
        options: &ScanOptions<'_>,
        is_asked: impl Fn(&Original) -> bool,
    ) {
        let Some(mut scan) = self.answer("skip", store.scan_with(options)) else { return };
        let found = scan.by_ref().collect();
        let is_skipped = |it: &Original| {
            scan.skipped().iter().any(|range| range.contains(&PhysicalOffset::new(it.range.start)))
        };
        self.compare("skip", |it| is_asked(it) && !is_skipped(it), found);
        let harmed = self.harm.log_range().unwrap_or_default();
        for Original { range, .. } in self.required.iter().filter(|it| is_skipped(it)) {
            let is_harmed = range.start < harmed.end && harmed.start < range.end;
            assert!(is_harmed, "{self}: a scan skips the intact message at {range:?}");
        }
    }

    /// Damage fails only the calls that need the damaged records.
    pub(super) fn check_has_intact_messages(&self, store: &ReadableStore) {
        let harmed = self.harm.log_range().unwrap_or_default();
        let is_intact =
            |it: &&&Original| it.range.end <= harmed.start || it.range.start >= harmed.end;
        for original in self.required.iter().filter(is_intact) {
            let found = store.read_at(PhysicalOffset::new(original.range.start));
            found.unwrap_or_else(|error| panic!("{self}: an intact message is lost: {error}"));
        }
    }

    fn check_queues(&self, store: &ReadableStore) {
        for (topic, queue_id) in QUEUES {
            let of_queue = |it: &Original| it.topic == topic && it.queue_id == queue_id;
            self.compare("read", of_queue, read_queue(store, topic, queue_id));
            let tail = store.tail(topic, queue_id, QueueOffset::new(0), Filter::default());
            if let Some(mut tail) = self.answer("tail", tail) {
                self.follow("tail", of_queue, || tail.next_timeout(SHORT));
            }
            if self.required.iter().any(|it| of_queue(it)) {
                let ids = self.answer("queues_of", store.queues_of(topic));
                assert!(ids.is_none_or(|ids| ids.contains(&queue_id)), "{self}: queues_of");
            }
        }
    }

    fn check_look_ups(&self, store: &ReadableStore) {
        // The index has no checksums. A changed slot, time or link looks like that of another key.
        let is_unnoticed = self.harm.is_in("index")
            && matches!(self.harm.kind, Kind::FlipBit(_) | Kind::Zero(..INDEX_ENTRY_BYTES));
        for original in self.required.iter().filter(|it| !it.key.is_empty()) {
            let is_it = |it: &Original| it.range == original.range;
            let found = store.query_key(&original.topic, &original.key, 0, i64::MAX, 9);
            let Range { start, end } = original.range;
            let may_lack = is_unnoticed || start < self.unindexed.end && self.unindexed.start < end;
            if !(may_lack && found.as_ref().is_ok_and(Vec::is_empty)) {
                self.compare("query_key", is_it, found);
            }
            let found = store.find_by_message_id(&original.topic, &original.id);
            self.compare("find_by_message_id", is_it, found.map(Vec::from_iter));
        }
    }

    fn check_delays(&self, answer: Result<DelayedMessages>) {
        let is_delayed = |it: &Original| it.key.is_empty();
        if let Some(found) = self.answer("delays", answer) {
            let harmed = self.harm.log_range().unwrap_or_default();
            let is_intact = |it: &Original| it.range.end <= harmed.start || harmed.is_empty();
            let least = self.required.iter().filter(|it| is_delayed(it) && is_intact(it)).count();
            assert!((least as u64..=1).contains(&found.count), "{self}: {} delays", found.count);
        }
    }
}

fn read_log(store: &ReadableStore) -> Result<Vec<MessageView>> {
    let mut found = Vec::new();
    let mut from = store.min_offset();
    loop {
        let batch = store.read_log(from, 7, usize::MAX)?;
        if batch.messages().is_empty() {
            return Ok(found);
        }
        from = batch.next_offset();
        found.extend(batch.into_messages());
    }
}

fn read_queue(store: &ReadableStore, topic: &str, queue_id: i32) -> Result<Vec<MessageView>> {
    let mut found = Vec::new();
    let mut from = 0;
    loop {
        let batch = store.read(&ReadRequest::new(topic, queue_id, from).max_messages(5))?;
        if batch.next_offset() <= from {
            return Ok(found);
        }
        from = batch.next_offset();
        found.extend(batch.into_messages());
    }
}
