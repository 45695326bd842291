//! Which member of a group can get which message, and how far the group has come.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cairnlog::{ConsumeOrder, Consumer, ConsumerOptions, Delivery, StartFrom};

use crate::model::{QueueName, Record};
use crate::operations::{TOPICS, Wanted};

pub(crate) const MAX_IN_HAND: usize = 6;

/// The topics and the filter of a member.
#[derive(Debug, Clone, Copy)]
struct Subscription {
    topics: &'static [&'static str],
    wanted: Wanted,
}

impl Subscription {
    fn has(&self, topic: &str) -> bool {
        self.topics.contains(&topic)
    }
}

/// The expected state of a group.
pub(crate) struct GroupModel {
    pub(crate) name: &'static str,
    /// Each member has one of these.
    subscriptions: Vec<Subscription>,
    order: ConsumeOrder,
    /// The number of retries of a message.
    pub(crate) failed_attempts: i32,
    /// Whether the visibility timeout of a message is over as soon as the next poll begins.
    pub(crate) times_out: bool,
    pub(crate) members: Vec<Member>,
    pub(crate) joined: u64,
    /// The subscriptions of all members since the group last had none. Messages also wait for
    /// members that have left.
    waited_for: BTreeSet<usize>,
    /// All topics that the group ever had.
    begun: BTreeSet<String>,
    pub(crate) queues: BTreeMap<QueueName, Progress>,
    /// What [`GroupModel::finished`] returned when the store last wrote the offsets.
    pub(crate) persisted: BTreeMap<QueueName, BTreeSet<u64>>,
    /// What [`GroupModel::failed`] returned at that time.
    pub(crate) persisted_failed: Failed,
    /// The messages that have got a retry or a dead letter since then: the queue, the last queue
    /// offset, and the end of the log before the copy.
    pub(crate) sent_back: Vec<(QueueName, u64, u64)>,
}

/// The messages of each orderly queue that have failed and are not done.
#[derive(Debug, Clone, Default)]
pub(crate) struct Failed(BTreeMap<QueueName, BTreeMap<u64, Open>>);

pub(crate) struct Member {
    pub(crate) id: u64,
    pub(crate) subscription: usize,
    pub(crate) consumer: Consumer,
    /// Each delivery has the epoch of its queue at that time.
    pub(crate) unacknowledged: Vec<(u32, Delivery)>,
}

impl GroupModel {
    /// The number of kinds of groups.
    pub(crate) const KINDS: usize = 8;

    pub(crate) fn new(number: usize) -> Self {
        let concurrent = ConsumeOrder::Concurrent;
        let orderly = ConsumeOrder::Orderly;
        let of = |topics, wanted| Subscription { topics, wanted };
        let all = || vec![of(&TOPICS[..2], Wanted::All)];
        // Each subscription wants some messages that the other does not want. Neither of them wants
        // some others.
        let mixed = || {
            vec![of(&TOPICS[..2], Wanted::Tags("Aa || new")), of(&TOPICS[1..], Wanted::Above(2))]
        };
        let (name, subscriptions, order, failed_attempts) = match number {
            0 => ("every", all(), concurrent, 2),
            1 => ("tagged", vec![of(&TOPICS[1..], Wanted::Tags("Aa || old"))], orderly, 1),
            2 => ("chosen", vec![of(&TOPICS, Wanted::Above(2))], concurrent, 1),
            3 => ("strict", all(), orderly, 0),
            4 => ("mixed", mixed(), concurrent, 1),
            5 => ("mixed-strict", mixed(), orderly, 2),
            6 => ("slow", all(), concurrent, 1),
            _ => ("slow-strict", all(), orderly, 1),
        };
        Self {
            name,
            subscriptions,
            order,
            failed_attempts,
            times_out: number >= 6,
            members: Vec::new(),
            joined: 0,
            waited_for: BTreeSet::new(),
            begun: BTreeSet::new(),
            queues: BTreeMap::new(),
            persisted: BTreeMap::new(),
            persisted_failed: Failed::default(),
            sent_back: Vec::new(),
        }
    }

    /// Returns the subscription that a random number selects.
    pub(crate) fn subscription(&self, which: usize) -> usize {
        which % self.subscriptions.len()
    }

    pub(crate) fn options(&self, subscription: usize) -> ConsumerOptions {
        let Subscription { topics, wanted } = self.subscriptions[subscription];
        let mut options = ConsumerOptions::default();
        for topic in topics {
            options = options.subscribe(topic, wanted.filter());
        }
        options.order = self.order;
        options.start_from = StartFrom::First;
        options.max_in_hand = MAX_IN_HAND;
        options.max_reconsume_times = self.failed_attempts;
        options.max_crashes = 0;
        options.suspend_queue_ms = 0;
        options.consume_timeout_ms = if self.times_out { 1 } else { 0 };
        options
    }

    pub(crate) fn retry_topic(&self) -> String {
        format!("%RETRY%{}", self.name)
    }

    pub(crate) fn is_orderly(&self) -> bool {
        self.order == ConsumeOrder::Orderly
    }

    pub(crate) fn subscribes(&self, subscription: usize, topic: &str) -> bool {
        self.subscriptions[subscription].has(topic) || topic == self.retry_topic()
    }

    /// Whether the group ever had a topic.
    pub(crate) fn has_begun(&self, topic: &str) -> bool {
        self.begun.contains(topic)
    }

    /// A new offset of such a group can make the store write the offsets.
    pub(crate) fn has_filters(&self) -> bool {
        self.subscriptions.iter().any(|it| !it.wanted.filter().is_all())
    }

    /// The subscriptions that join for a moment when a group with several begins, so that it never
    /// gets a new filter. The engine has its own model of that.
    pub(crate) fn filters_to_announce(&mut self) -> Range<usize> {
        let count = self.subscriptions.len();
        let all = 0..if self.begun.is_empty() && count > 1 { count } else { 0 };
        for subscription in all.clone() {
            self.begin(subscription);
        }
        all
    }

    /// Adds the topics of a member that joins. Returns whether one of them is new to the group.
    pub(crate) fn begin(&mut self, subscription: usize) -> bool {
        let topics = self.subscriptions[subscription].topics;
        let known = self.begun.len();
        self.begun.extend(topics.iter().map(|topic| (*topic).to_owned()));
        self.begun.insert(self.retry_topic());
        self.begun.len() > known
    }

    /// Notes the messages that no member wanted before this member joined. The group may have
    /// skipped them.
    pub(crate) fn wait_for(&mut self, subscription: usize, records: &[Record]) {
        if self.waited_for.contains(&subscription) {
            return;
        }
        let unwanted: Vec<_> = records.iter().filter(|record| self.is_unwanted(record)).collect();
        for record in unwanted {
            let progress = self.queues.entry(record.queue.clone()).or_default();
            progress.unwanted.insert(record.last());
        }
        self.waited_for.insert(subscription);
    }

    /// The messages after the offsets that the group need not get again.
    pub(crate) fn finished(&self, records: &[Record]) -> BTreeMap<QueueName, BTreeSet<u64>> {
        let queues = self.queues.iter();
        let mut finished: BTreeMap<_, _> =
            queues.map(|(queue, at)| (queue.clone(), &at.done | &at.unwanted)).collect();
        for record in records.iter().filter(|record| self.is_unwanted(record)) {
            finished.entry(record.queue.clone()).or_default().insert(record.last());
        }
        finished
    }

    /// The failed attempts that the group keeps when it has no members.
    pub(crate) fn failed(&self) -> Failed {
        let of = |at: &Progress| {
            let failed = at.open.iter().filter(|(_, open)| open.failed_attempts > 0);
            failed
                .map(|(last, open)| (*last, Open { holder: None, is_late: false, ..*open }))
                .collect()
        };
        Failed(self.queues.iter().map(|(queue, at)| (queue.clone(), of(at))).collect())
    }

    /// Resumes from offsets, as the store does when the last member has left. Each is the range
    /// from there to the end of the queue. The group may skip the messages there that are finished.
    pub(crate) fn go_on_from(
        &mut self,
        offsets: BTreeMap<QueueName, Range<u64>>,
        mut finished: BTreeMap<QueueName, BTreeSet<u64>>,
        mut failed: Failed,
    ) {
        self.waited_for.clear();
        let progress = |(queue, left): (QueueName, Range<u64>)| {
            let mut progress = Progress::at(left.start, 0);
            progress.unwanted = finished.remove(&queue).unwrap_or_default();
            progress.unwanted.retain(|message| left.contains(message));
            progress.open = failed.0.remove(&queue).unwrap_or_default();
            progress.open.retain(|message, _| left.contains(message));
            (queue, progress)
        };
        self.queues = offsets.into_iter().map(progress).collect();
    }

    /// Whether a member reads the queue and no filter accepts this message.
    fn is_unwanted(&self, record: &Record) -> bool {
        let topic = &record.queue.0;
        let is_read = self.members.iter().any(|member| self.subscribes(member.subscription, topic));
        let mut waited_for = self.waited_for.iter();
        is_read
            && !waited_for.any(|subscription| self.wants(*subscription, record))
            && *topic != self.retry_topic()
    }

    /// Whether the filter of this subscription accepts a message. One of the members whose filter
    /// does must get it.
    pub(crate) fn wants(&self, subscription: usize, record: &Record) -> bool {
        let Subscription { wanted, .. } = self.subscriptions[subscription];
        let is_retry = record.queue.0 == self.retry_topic();
        let topic = if is_retry { record.first_topic() } else { &record.queue.0 };
        self.subscriptions[subscription].has(topic) && wanted.wants(record)
    }

    /// Whether a message can go to a member with this subscription. If no filter accepts a retry,
    /// it goes to members that subscribe to its first topic.
    pub(crate) fn is_for(&self, subscription: usize, record: &Record) -> bool {
        let is_retry = record.queue.0 == self.retry_topic();
        self.wants(subscription, record)
            || is_retry
                && self.subscriptions[subscription].has(record.first_topic())
                && !self.members.iter().any(|member| self.wants(member.subscription, record))
    }

    /// Whether the group can continue without this message.
    pub(crate) fn can_skip(&self, progress: &Progress, record: &Record) -> bool {
        progress.unwanted.contains(&record.last()) || self.is_unwanted(record)
    }

    /// The smallest offset that the group can have, given the messages of a queue that are done.
    pub(crate) fn least_offset<'r>(
        &self,
        progress: &Progress,
        records: impl Iterator<Item = &'r Record>,
    ) -> u64 {
        // With several filters, a message that no member wants waits until each member has seen it.
        let skips = self.subscriptions.len() == 1;
        let mut least = progress.committed;
        for record in records.filter(|record| record.last() >= progress.committed) {
            if progress.done.contains(&record.last()) && (skips || record.queue_offset <= least) {
                least = record.next();
            } else if !skips || !self.can_skip(progress, record) {
                break;
            }
        }
        let open = progress.open.range(progress.committed..).next();
        open.map_or(least, |(_, open)| least.min(open.start))
    }
}

/// The progress of a group in one queue. The maps use the last queue offset of each record, because
/// a program can set an offset within an inner batch. The group then gets the whole batch.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The offset of the group at the last check.
    pub(crate) committed: u64,
    /// Messages from `committed` on that are done.
    done: BTreeSet<u64>,
    /// Messages that were delivered and are not done.
    open: BTreeMap<u64, Open>,
    /// Messages that the group may skip, because at some time no member wanted them, or because an
    /// earlier member was done with them.
    unwanted: BTreeSet<u64>,
    /// Increases when the program sets the offset. Earlier deliveries then do not count.
    pub(crate) epoch: u32,
}

#[derive(Debug, Clone, Default)]
struct Open {
    start: u64,
    holder: Option<u64>,
    /// How often the message failed in an orderly queue.
    failed_attempts: i32,
    /// Its visibility timeout is over. It is redelivered when a member next reads the queue.
    is_late: bool,
}

impl Progress {
    pub(crate) fn at(committed: u64, epoch: u32) -> Self {
        Self { committed, epoch, ..Self::default() }
    }

    /// Whether a member that reads the queue can get this message.
    pub(crate) fn is_free(&self, record: &Record) -> bool {
        let is_held = |open: &Open| open.holder.is_some() && !open.is_late;
        record.last() >= self.committed
            && !self.done.contains(&record.last())
            && !self.open.get(&record.last()).is_some_and(is_held)
    }

    /// Counts the unacknowledged messages of a member, or of all members.
    pub(crate) fn count_held(&self, member: Option<u64>) -> usize {
        let held = self.open.values().filter(|open| open.holder.is_some() && !open.is_late);
        held.filter(|open| member.is_none_or(|member| open.holder == Some(member))).count()
    }

    pub(crate) fn failed_attempts(&self, record: &Record) -> i32 {
        self.open.get(&record.last()).map_or(0, |open| open.failed_attempts)
    }

    pub(crate) fn hand_out(&mut self, record: &Record, member: u64) {
        let open = self.open.entry(record.last()).or_default();
        (open.start, open.holder, open.is_late) = (record.queue_offset, Some(member), false);
    }

    /// Whether a member holds an unacknowledged message. Returns `None` if its visibility timeout
    /// is over, because the answer then depends on whether a member has read the queue since.
    pub(crate) fn holds(&self, member: u64, record: &Record, epoch: u32) -> Option<bool> {
        let open = self.open.get(&record.last()).filter(|_| epoch == self.epoch);
        let is_held = open.is_some_and(|open| open.holder == Some(member));
        (!is_held || !open.is_some_and(|open| open.is_late)).then_some(is_held)
    }

    pub(crate) fn finish(&mut self, record: &Record) {
        self.open.remove(&record.last());
        self.done.insert(record.last());
    }

    /// Notes that a message failed in an orderly queue. The member also loses its later
    /// unacknowledged messages.
    pub(crate) fn fail(&mut self, record: &Record, member: u64) {
        for open in self.open.range_mut(record.last()..).map(|(_, open)| open) {
            open.holder = open.holder.filter(|holder| *holder != member);
        }
        self.open.entry(record.last()).or_default().failed_attempts += 1;
    }

    /// Releases the unacknowledged messages of a member.
    pub(crate) fn leave(&mut self, member: u64) {
        for open in self.open.values_mut() {
            open.holder = open.holder.filter(|holder| *holder != member);
        }
    }

    /// Ends the visibility timeout of all unacknowledged messages.
    pub(crate) fn time_out(&mut self) {
        self.open.values_mut().for_each(|open| open.is_late = open.holder.is_some());
    }

    /// A member has read the queue. This releases all messages whose visibility timeout is over.
    pub(crate) fn expire(&mut self) {
        for open in self.open.values_mut().filter(|open| open.is_late) {
            open.holder = None;
            open.is_late = false;
        }
    }

    /// The first unacknowledged message. The offset must not pass it. If its visibility timeout is
    /// over, the member may no longer hold it, and retention may have removed it.
    pub(crate) fn first_held(&self) -> Option<u64> {
        let mut open = self.open.range(self.committed..);
        let is_held = |open: &Open| open.holder.is_some() && !open.is_late;
        open.find(|(_, open)| is_held(open)).map(|(offset, _)| *offset)
    }

    /// Moves the offset and forgets the messages before it. Delivered messages can still be
    /// acknowledged.
    pub(crate) fn advance(&mut self, committed: u64) {
        self.committed = committed;
        self.done = self.done.split_off(&committed);
        self.unwanted = self.unwanted.split_off(&committed);
        self.open.retain(|last, open| *last >= committed || open.holder.is_some());
    }

    /// The program stores an offset. The group goes back to it, or skips messages that no member
    /// holds. It forgets all failed attempts.
    pub(crate) fn store(&mut self, offset: u64) {
        self.open.values_mut().for_each(|open| open.failed_attempts = 0);
        if offset < self.committed {
            *self = Self::at(offset, self.epoch + 1);
        } else {
            self.advance(offset);
        }
    }
}
