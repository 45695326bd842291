//! Consumer groups: the messages that their members get, acknowledge and give back.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairnlog::{Delivery, QueueOffset, Status};

use crate::model::{QueueName, Record};
use crate::operations::{QUEUES, Queue, TOPICS};
use crate::pair::Pair;
use crate::progress::{MAX_IN_HAND, Member, Progress};

/// The offsets of all groups, by group and queue.
pub(crate) type Offsets = BTreeMap<(String, QueueName), u64>;

const NO_TIME: Duration = Duration::ZERO;
const MAX_MEMBERS: usize = 3;
/// A group without members. The application commits its offsets.
const PULL: &str = "pull";

/// A member's decision about an unacknowledged message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Acknowledged,
    Failed,
    Kept,
}

fn queue_of(delivery: &Delivery) -> QueueName {
    (delivery.message().topic().into_owned(), delivery.message().queue_id())
}

impl Pair {
    /// Returns the offsets of all groups. It leaves out offset 0, which means the same as no
    /// offset.
    pub(crate) fn collect_offsets(&self) -> Offsets {
        let queues = (0..TOPICS.len()).flat_map(|topic| (0..QUEUES).map(move |id| (topic, id)));
        let queues: Vec<_> =
            queues.map(|(topic, queue_id)| Queue { topic, queue_id }.full_name()).collect();
        let mut offsets = Offsets::new();
        for name in self.groups.iter().map(|group| group.name).chain([PULL]) {
            for queue in queues.iter().cloned().chain([(format!("%RETRY%{name}"), 0)]) {
                let found = self.store.consumer_offset(name, &queue.0, queue.1).unwrap();
                offsets.extend(found.map(|offset| ((name.to_owned(), queue), offset.get())));
            }
        }
        offsets.retain(|_, offset| *offset > 0);
        offsets
    }

    /// Notes what the store has written about its groups.
    pub(crate) fn note_persisted(&mut self) {
        self.persisted = self.collect_offsets();
        for group in &mut self.groups {
            group.persisted = group.finished(&self.model.records);
            group.persisted_failed = group.failed();
            group.sent_back.clear();
        }
    }

    /// After a crash, a group can be past the messages whose copies have survived.
    pub(crate) fn note_ended_originals(&mut self) {
        let log_end = self.store.recovery_report().end_offset.get();
        for group in &mut self.groups {
            for (queue, last, _) in group.sent_back.drain(..).filter(|it| it.2 < log_end) {
                group.persisted.entry(queue).or_default().insert(last);
            }
        }
        for ((name, queue), offset) in self.collect_offsets() {
            let Some(group) = self.groups.iter().find(|group| group.name == name) else { continue };
            let Some(finished) = group.persisted.get(&queue) else { continue };
            let known = self.persisted.entry((name, queue.clone())).or_default();
            let mut passed =
                self.model.records.iter().filter(|it| it.queue == queue).map(Record::last);
            if passed.all(|last| !(*known..offset).contains(&last) || finished.contains(&last)) {
                *known = offset.max(*known);
            }
        }
    }

    pub(crate) fn join(&mut self, number: usize, which: usize) {
        if self.groups[number].members.len() == MAX_MEMBERS {
            return;
        }
        let subscription = self.groups[number].subscription(which);
        let others = self.groups[number].filters_to_announce();
        let begins = self.groups[number].begin(subscription) || !others.is_empty();
        if begins {
            // A new group syncs the log and writes its start offsets at once.
            self.deliver_first();
        }
        let end = self.store.max_offset();
        let group = &mut self.groups[number];
        for other in others {
            drop(self.store.consumer(group.name, group.options(other)).unwrap());
        }
        group.wait_for(subscription, &self.model.records);
        let consumer = self.store.consumer(group.name, group.options(subscription)).unwrap();
        group.members.push(Member {
            id: group.joined,
            subscription,
            consumer,
            unacknowledged: Vec::new(),
        });
        group.joined += 1;
        if begins {
            assert!(
                self.store.durable_offset() >= end,
                "a committed offset is after a message that is not durable"
            );
            self.note_persisted();
            self.settle(Vec::new());
        }
        self.check_offsets(number);
    }

    /// Lets a member leave. The others get its unacknowledged messages. After the last member has
    /// left, the group continues from its offsets.
    pub(crate) fn leave(&mut self, number: usize, which: usize) {
        let group = &mut self.groups[number];
        if group.members.is_empty() {
            return;
        }
        let which = which % group.members.len();
        group.members[which].consumer.close();
        let id = group.members[which].id;
        group.queues.values_mut().for_each(|progress| progress.leave(id));
        self.check_offsets(number);
        let group = &mut self.groups[number];
        let finished = group.finished(&self.model.records);
        group.members.remove(which);
        if group.members.is_empty() {
            let queues = group.queues.iter();
            let left = queues.map(|(queue, at)| (queue.clone(), at.committed..u64::MAX));
            group.go_on_from(left.collect(), finished, group.failed());
        }
    }

    pub(crate) fn leave_all(&mut self) {
        self.groups.iter_mut().for_each(|group| group.members.clear());
    }

    /// After the store was opened, groups continue from the stored offsets.
    pub(crate) fn go_on_from_offsets(&mut self) {
        for group in &mut self.groups {
            let finished = group.persisted.clone();
            // Offset 0 is not among the stored ones, but messages after it may be done.
            let mut begins: BTreeMap<_, _> = finished.keys().map(|queue| (queue, 0)).collect();
            let own = self.persisted.iter().filter(|((name, _), _)| name == group.name);
            begins.extend(own.map(|((_, queue), offset)| (queue, *offset)));
            let left = begins.into_iter();
            let left = left.map(|(queue, next)| (queue.clone(), next..self.model.next(queue)));
            group.go_on_from(left.collect(), finished, group.persisted_failed.clone());
        }
    }

    /// Polls as one of the members, and then decides about its unacknowledged messages.
    pub(crate) fn poll(&mut self, number: usize, which: usize, max: usize, fates: u32) {
        if self.groups[number].members.is_empty() {
            self.join(number, which);
        }
        let group = &mut self.groups[number];
        if group.times_out {
            std::thread::sleep(Duration::from_millis(2));
            group.queues.values_mut().for_each(Progress::time_out);
        }
        let which = which % group.members.len();
        let found = group.members[which].consumer.poll(max, NO_TIME).unwrap();
        self.check_assignment(number, which);
        if found.is_empty() {
            self.check_nothing_for(number, which);
        } else {
            self.hand_out(number, which, max, found);
        }
        self.check_offsets(number);
        self.decide(number, which, fates);
    }

    /// Checks that a member gets the first free messages of one of its queues that it wants.
    fn hand_out(&mut self, number: usize, which: usize, max: usize, found: Vec<Delivery>) {
        let limit = self.limit();
        let group = &mut self.groups[number];
        let queue = queue_of(&found[0]);
        let mut progress = group.queues.remove(&queue).unwrap_or_default();
        progress.expire();
        let member = &group.members[which];
        let id = member.id;
        let subscription = member.subscription;
        assert!(member.consumer.assigned().contains(&queue), "{queue:?} is not assigned");
        assert!(!group.is_orderly() || progress.count_held(None) == 0, "{queue:?} is not in order");
        let room = MAX_IN_HAND - progress.count_held(Some(id));
        let mut messages = 0;
        let mut taken = Vec::new();
        let mut free = self
            .model
            .of_queue(&queue, limit)
            .filter(|record| progress.is_free(record) && group.is_for(subscription, record));
        for delivery in &found {
            let offset = delivery.message().queue_offset().get();
            let record = free.find(|record| {
                let must_come =
                    group.wants(subscription, record) && !group.can_skip(&progress, record);
                record.queue_offset == offset || must_come
            });
            let record = record.unwrap_or_else(|| panic!("{offset} of {queue:?} is not free"));
            record.assert_is(delivery.message());
            let failed_attempts = record.attempts + progress.failed_attempts(record);
            assert_eq!(delivery.reconsume_times(), failed_attempts, "{record:?}");
            assert_eq!(delivery.topic(), record.first_topic());
            messages += record.messages;
            assert!(messages <= room.min(max) as u64 || found.len() == 1);
            taken.push(record);
        }
        drop(free);
        taken.into_iter().for_each(|record| progress.hand_out(record, id));
        // An earlier delivery of the same message no longer counts.
        let at = |delivery: &Delivery| delivery.message().physical_offset();
        let earlier = group.members[which].unacknowledged.iter_mut();
        let earlier = earlier.filter(|(_, old)| found.iter().any(|new| at(new) == at(old)));
        earlier.for_each(|(epoch, _)| *epoch = u32::MAX);
        let found = found.into_iter().map(|delivery| (progress.epoch, delivery));
        group.members[which].unacknowledged.extend(found);
        group.queues.insert(queue, progress);
    }

    /// Checks that there is no message for a member that got none.
    fn check_nothing_for(&mut self, number: usize, which: usize) {
        let limit = self.limit();
        let group = &mut self.groups[number];
        let id = group.members[which].id;
        let subscription = group.members[which].subscription;
        for queue in group.members[which].consumer.assigned() {
            group.queues.entry(queue.clone()).or_default().expire();
            let progress = &group.queues[&queue];
            let is_full = progress.count_held(Some(id)) >= MAX_IN_HAND;
            if is_full || group.is_orderly() && progress.count_held(None) > 0 {
                continue;
            }
            let next = self.model.of_queue(&queue, limit).find(|record| {
                progress.is_free(record)
                    && group.wants(subscription, record)
                    && !group.can_skip(progress, record)
            });
            assert_eq!(next, None, "{} was not given it: {progress:?}", group.name);
        }
    }

    /// Checks that members with the same subscription divide the queues among them. Their numbers
    /// of queues differ by at most one. If the group times out, all members are stalled except the
    /// one that has just polled.
    fn check_assignment(&self, number: usize, polled: usize) {
        let group = &self.groups[number];
        let mut by_subscription: BTreeMap<usize, Vec<Vec<QueueName>>> = BTreeMap::new();
        for (which, member) in group.members.iter().enumerate() {
            if group.times_out && which != polled {
                assert_eq!(member.consumer.assigned(), [], "it is stalled");
                continue;
            }
            let assigned = by_subscription.entry(member.subscription).or_default();
            assigned.push(member.consumer.assigned());
        }
        for (subscription, assigned) in by_subscription {
            let all: BTreeSet<_> = assigned.iter().flatten().cloned().collect();
            assert_eq!(all.len(), assigned.iter().map(Vec::len).sum::<usize>(), "one each");
            for queue in self.model.queues(self.limit()) {
                let is_read = group.subscribes(subscription, &queue.0);
                assert_eq!(is_read, all.contains(&queue), "{queue:?}");
            }
            for topic in all.iter().map(|queue| &queue.0) {
                let counts = assigned
                    .iter()
                    .map(|queues| queues.iter().filter(|queue| queue.0 == *topic).count());
                let least = counts.clone().min().unwrap();
                let max = counts.max().unwrap();
                assert!(max - least <= 1, "{assigned:?}");
            }
        }
    }

    /// Acknowledges, gives back or keeps the unacknowledged messages of a member.
    fn decide(&mut self, number: usize, which: usize, fates: u32) {
        let unacknowledged = std::mem::take(&mut self.groups[number].members[which].unacknowledged);
        for (position, (epoch, delivery)) in unacknowledged.into_iter().enumerate() {
            let fate = match fates >> (position * 2 % 32) & 3 {
                0 | 1 => Fate::Acknowledged,
                2 => Fate::Failed,
                _ => Fate::Kept,
            };
            let record = self.model.find(delivery.message()).clone();
            let group = &mut self.groups[number];
            let member = &mut group.members[which];
            let progress = group.queues.entry(record.queue.clone()).or_default();
            let held = progress.holds(member.id, &record, epoch);
            let was_held = match fate {
                Fate::Kept => {
                    member.unacknowledged.push((epoch, delivery));
                    continue;
                }
                Fate::Acknowledged => member.consumer.acknowledge(&delivery),
                Fate::Failed => member.consumer.retry_later(&delivery).unwrap(),
            };
            assert!(held.is_none_or(|held| held == was_held), "{record:?}: {held:?}");
            if was_held && fate == Fate::Failed {
                self.failed(number, which, &record, delivery.reconsume_times());
            } else if was_held {
                progress.finish(&record);
            }
            self.check_offsets(number);
        }
    }

    /// Adds the retry or the dead letter of a message that was given back after some attempts.
    fn failed(&mut self, number: usize, which: usize, record: &Record, failed_attempts: i32) {
        let group = &mut self.groups[number];
        let is_last = failed_attempts >= group.failed_attempts;
        let is_orderly = group.is_orderly();
        let progress = group.queues.entry(record.queue.clone()).or_default();
        if is_orderly {
            progress.fail(record, group.members[which].id);
            if !is_last {
                return;
            }
        }
        progress.finish(record);
        let log_end = self.model.records.last().map_or(0, |last| last.end);
        group.sent_back.push((record.queue.clone(), record.last(), log_end));
        let topic = format!("{}{}", if is_last { "%DLQ%" } else { "%RETRY%" }, group.name);
        let send = |content| {
            let mut sent = Record::new(&topic, 0, content);
            sent.attempts = record.attempts + 1;
            sent.retried_from = Some(record.first_topic().to_owned());
            if is_last { sent } else { sent.delayed(3 + record.attempts.cast_unsigned()) }
        };
        let sent: Vec<_> = record.contents().into_iter().map(send).collect();
        if sent.len() > 1 {
            // While several copies are in a buffer, the model cannot tell where each one ends.
            self.flush();
        }
        self.settle(sent);
    }

    /// Checks that the offset of a group is that of the first message that is not done.
    pub(crate) fn check_offsets(&mut self, number: usize) {
        let limit = self.limit();
        let group = &mut self.groups[number];
        for queue in self.model.queues(limit) {
            if !group.has_begun(&queue.0) {
                continue;
            }
            let found = self.store.consumer_offset(group.name, &queue.0, queue.1).unwrap();
            let found = found.map_or(0, QueueOffset::get);
            let mut progress = group.queues.remove(&queue).unwrap_or_default();
            let what = format!("{} has {found} of {queue:?}: {progress:?}", group.name);
            assert!(found >= progress.committed, "it went back: {what}");
            assert!(progress.first_held().is_none_or(|first| found <= first), "in hand: {what}");
            let records = || self.model.of_queue(&queue, limit);
            let lost = records().find(|record| {
                record.last() < found
                    && progress.is_free(record)
                    && !group.can_skip(&progress, record)
            });
            assert_eq!(lost, None, "{what}");
            assert!(found >= group.least_offset(&progress, records()), "it is done: {what}");
            progress.advance(found);
            group.queues.insert(queue, progress);
        }
    }

    /// Commits an offset for a group with members, or for the group that never has any.
    pub(crate) fn commit_offset(&mut self, number: Option<usize>, queue: Queue, at: usize) {
        let name = number.map_or(PULL, |number| self.groups[number].name);
        let topic = queue.name();
        let queue_id = queue.queue_id;
        let end = self.model.next(&(topic.to_owned(), queue_id));
        let beyond = QueueOffset::new(end + 1);
        let error = self.store.commit_offset(name, topic, queue_id, beyond).unwrap_err();
        assert_eq!(error.status(), Status::OffsetOutOfRange);
        let offset = QueueOffset::new(at as u64 % (end + 1));
        let saves = number.is_some_and(|number| self.groups[number].has_filters());
        if saves {
            self.deliver_first();
        }
        self.store.commit_offset(name, topic, queue_id, offset).unwrap();
        let found = self.store.consumer_offset(name, topic, queue_id).unwrap().unwrap();
        // A group with members also passes the messages there that are done.
        let has_members = number.is_some_and(|number| !self.groups[number].members.is_empty());
        assert!(found == offset || has_members && found > offset, "{found} in place of {offset}");
        if let Some(number) = number {
            let queues = &mut self.groups[number].queues;
            queues.entry((topic.to_owned(), queue_id)).or_default().store(offset.get());
            self.check_offsets(number);
        }
        if saves {
            self.persist();
        }
    }

    /// Lets a member continue at another queue offset.
    pub(crate) fn seek(&mut self, number: usize, which: usize, queue: Queue, at: usize) {
        let Some(which) = which.checked_rem(self.groups[number].members.len()) else { return };
        let saves = self.groups[number].has_filters();
        if saves {
            self.deliver_first();
        }
        let group = &mut self.groups[number];
        let consumer = &group.members[which].consumer;
        let name = queue.full_name();
        let seek = |offset| consumer.seek(&name.0, name.1, QueueOffset::new(offset));
        let end = self.model.next(&name);
        assert!(!seek(end + 1), "there is nothing");
        let offset = at as u64 % (end + 1);
        // A stalled member gets its queues back when it seeks.
        let has_moved = seek(offset);
        let is_assigned = consumer.assigned().contains(&name);
        assert_eq!(has_moved, is_assigned);
        if is_assigned {
            let progress = group.queues.entry(name).or_default();
            *progress = Progress::at(offset, progress.epoch + 1);
        }
        self.check_offsets(number);
        if saves {
            self.persist();
        }
    }

    pub(crate) fn persist(&mut self) {
        // The store syncs the log before it writes offsets.
        self.deliver_first();
        match self.groups.iter().find_map(|group| group.members.first()) {
            Some(member) => member.consumer.commit().unwrap(),
            None => self.store.persist_offsets().unwrap(),
        }
        self.note_persisted();
    }
}
