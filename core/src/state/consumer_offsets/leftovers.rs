//! The groups that have left a topic, and their *leftovers*: what they pass on to the next group.

use std::ops::Range;

use serde_json::{Map, Value, json};

use super::{ConsumerOffsets, DeliveryState, OffsetTable, Passed};
use crate::collections::{OrderedMap, OrderedSet, json_object};
use crate::runtime::error::Result;
use crate::state::OffsetSet;
use crate::types::names::group_of_failed;

const LEFTOVERS: &str = "leftovers";
/// A topic remembers this many departures, and all further ones whose jobs still wait.
const MAX_DEPARTURES: usize = 32;

/// The leftovers in one queue. A message can be neither finished nor waiting: it is newer, or
/// another group has it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Leftovers {
    /// The next group does not get these messages.
    pub(crate) finished: OffsetSet,
    /// The store keeps these messages for the next group, also beside other groups.
    pub(crate) waiting: OffsetSet,
    /// These were delivered. So the next group gets them as redeliveries, and they do not expire.
    pub(crate) taken: OffsetSet,
}

impl Leftovers {
    fn sets_mut(&mut self) -> [&mut OffsetSet; 3] {
        [&mut self.finished, &mut self.waiting, &mut self.taken]
    }

    /// The first position of the next group in a queue with these offsets.
    pub(crate) fn into_position(self, queue: Range<u64>) -> (u64, DeliveryState) {
        let Self { finished: mut done, mut taken, .. } = self;
        let next = OffsetSet::from(queue.clone()).difference(&done).first().unwrap_or(queue.end);
        done.remove(0..next);
        taken.remove(0..next);
        (next, DeliveryState { done, delivered: taken.end(), taken, ..DeliveryState::default() })
    }
}

/// The moment at which a group has begun again with a topic that it had left.
#[derive(Debug, Clone, Default)]
pub(crate) struct Return {
    pub(crate) log_end: u64,
    /// The next queue offsets of the topic, by queue id.
    pub(crate) queue_ends: OrderedMap<i32, u64>,
    /// Whether its successor has begun to replace it again, and to end the jobs it has finished.
    pub(crate) is_merging: bool,
}

impl Return {
    fn decode(fields: &Value) -> Option<Self> {
        let (log_end, queue_ends, is_merging) = serde_json::from_value(fields.clone()).ok()?;
        Some(Self { log_end, queue_ends, is_merging })
    }

    fn encode(&self) -> Value {
        json!([self.log_end, self.queue_ends, self.is_merging])
    }
}

/// A group that has left a topic.
#[derive(Debug, Clone, Default)]
pub(crate) struct Departure {
    pub(crate) group: String,
    /// The filters that it has had, as text.
    pub(crate) filters: OrderedSet<String>,
    /// What a group needs that inherits these filters.
    pub(crate) passed: Option<Passed>,
    /// The group that has first replaced it.
    pub(crate) successor: Option<String>,
    /// The group that has taken over the topic after it, without replacing it by name.
    pub(crate) heir: Option<String>,
    /// The other groups that have replaced it, also at its earlier departures.
    pub(crate) further_successors: OrderedSet<String>,
    /// `None` if it has not returned since, or if a version before 0.5.0 has written the file.
    pub(crate) returned: Option<Return>,
    pub(crate) queues: OrderedMap<i32, Leftovers>,
}

impl Departure {
    pub(crate) fn has_waiting(&self) -> bool {
        self.queues.values().any(|queue| !queue.waiting.is_empty())
    }

    /// Whether this group has ever replaced it.
    pub(crate) fn was_replaced_by(&self, group: &str) -> bool {
        self.successor.as_deref() == Some(group) || self.further_successors.contains(group)
    }

    fn decode(fields: &Value) -> Option<Self> {
        let names = |names: &Value| serde_json::from_value(names.clone()).ok();
        let queue = |(queue_id, sets): (&String, &Value)| {
            let set = |index: usize| OffsetSet::from_text(sets.get(index)?.as_str()?);
            let leftovers = Leftovers { finished: set(0)?, waiting: set(1)?, taken: set(2)? };
            Some((queue_id.parse().ok()?, leftovers))
        };
        Some(Self {
            group: fields.get("group")?.as_str()?.to_owned(),
            filters: serde_json::from_value(fields.get("filters")?.clone()).ok()?,
            passed: fields.get("passed").and_then(Passed::decode),
            successor: fields.get("successor").and_then(Value::as_str).map(str::to_owned),
            heir: fields.get("heir").and_then(Value::as_str).map(str::to_owned),
            further_successors: fields.get("furtherSuccessors").and_then(names).unwrap_or_default(),
            returned: fields.get("returned").and_then(Return::decode),
            queues: fields.get("queues")?.as_object()?.iter().filter_map(queue).collect(),
        })
    }

    fn encode(&self) -> Value {
        let queue = |(queue_id, it): (&i32, &Leftovers)| {
            let sets = [&it.finished, &it.waiting, &it.taken].map(OffsetSet::to_text);
            (queue_id.to_string(), Value::from(sets))
        };
        json!({
            "group": self.group,
            "filters": self.filters,
            "passed": self.passed.as_ref().map(Passed::encode),
            "successor": self.successor,
            "heir": self.heir,
            "furtherSuccessors": self.further_successors,
            "returned": self.returned.as_ref().map(Return::encode),
            "queues": json_object(self.queues.iter().map(queue)),
        })
    }
}

/// A topic that a group leaves. Only a job queue, a replacement or a dead letter records the
/// departure.
pub(crate) type LeftTopic = (String, Option<Departure>);

/// The departures of each topic, the oldest first.
#[derive(Debug, Clone, Default)]
pub(super) struct LeftoverTable(OrderedMap<String, Vec<Departure>>);

impl LeftoverTable {
    pub(super) fn decode(notes: &Value) -> Self {
        let mut table = Self::default();
        for (topic, all) in notes.get(LEFTOVERS).and_then(Value::as_object).into_iter().flatten() {
            let departures = all.as_array().into_iter().flatten().filter_map(Departure::decode);
            table.0.insert(topic.clone(), departures.collect());
        }
        table
    }

    pub(super) fn encode(&self, notes: &mut Map<String, Value>) {
        if !self.0.is_empty() {
            let list = |all: &[Departure]| all.iter().map(Departure::encode).collect::<Value>();
            let topics = self.0.iter().map(|(topic, all)| (topic.clone(), list(all)));
            notes.insert(LEFTOVERS.to_owned(), json_object(topics));
        }
    }

    /// Forgets the messages after the end of their queue. Returns whether there were any.
    pub(super) fn fit(&mut self, end: &dyn Fn(&str, i32) -> u64) -> bool {
        let mut has_changed = false;
        for (topic, departures) in &mut self.0 {
            for (queue_id, leftovers) in departures.iter_mut().flat_map(|it| &mut it.queues) {
                let end = end(topic, *queue_id);
                for set in leftovers.sets_mut() {
                    has_changed |= set.end() > end;
                    set.keep_within(0..end);
                }
            }
        }
        has_changed
    }

    fn of(&self, topic: &str) -> &[Departure] {
        self.0.get(topic).map_or(&[], Vec::as_slice)
    }

    fn of_mut(&mut self, topic: &str) -> impl Iterator<Item = &mut Departure> {
        self.0.get_mut(topic).into_iter().flatten()
    }

    fn add(&mut self, topic: &str, mut departure: Departure) {
        let all = self.0.entry(topic.to_owned()).or_default();
        if let Some(earlier) = all.iter().find(|earlier| earlier.group == departure.group) {
            let successors = earlier.further_successors.iter().chain(&earlier.successor);
            departure.further_successors.extend(successors.cloned());
        }
        all.retain(|earlier| earlier.group != departure.group);
        if all.len() >= MAX_DEPARTURES
            && let Some(oldest) = all.iter().position(|it| !it.has_waiting())
        {
            all.remove(oldest);
        }
        all.push(departure);
    }

    /// The messages in a part of a queue that any departure has left waiting.
    fn waiting(&self, topic: &str, queue_id: i32, within: &Range<u64>) -> OffsetSet {
        let queues = self.of(topic).iter().filter_map(|it| it.queues.get(&queue_id));
        queues.flat_map(|it| it.waiting.runs_in(within.clone())).collect()
    }
}

impl ConsumerOffsets {
    pub(crate) fn has_departures(&self, topic: &str) -> bool {
        self.0.read(|table| !table.leftovers.of(topic).is_empty())
    }

    pub(crate) fn has_left(&self, group: &str, topic: &str) -> bool {
        self.0.read(|table| table.leftovers.of(topic).iter().any(|it| it.group == group))
    }

    /// Whether a group has left a topic, and no group has replaced it.
    pub(crate) fn lacks_successor(&self, group: &str, topic: &str) -> bool {
        self.0.read(|table| {
            table.leftovers.of(topic).iter().any(|it| it.group == group && it.successor.is_none())
        })
    }

    /// Whether two groups have left a topic, and this one after the other.
    pub(crate) fn has_left_after(&self, group: &str, other: &str, topic: &str) -> bool {
        self.0.read(|table| {
            let later = table.leftovers.of(topic).iter().skip_while(|it| it.group != other);
            later.skip(1).any(|it| it.group == group)
        })
    }

    /// How a group has last left a topic.
    pub(crate) fn departure(&self, group: &str, topic: &str) -> Option<Departure> {
        self.0.read(|table| table.leftovers.of(topic).iter().find(|it| it.group == group).cloned())
    }

    pub(crate) fn add_departure(&self, topic: &str, departure: Departure) {
        self.0.change(|table| {
            table.leftovers.add(topic, departure);
            true
        });
    }

    /// Removes a group from topics, pauses them for it, and adds its departures, if all that can be
    /// saved. Calls `before` as [`Self::persist_after`] does.
    pub(crate) fn save_leaving(
        &self,
        group: &str,
        topics: &[LeftTopic],
        before: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let change = |table: &mut OffsetTable| {
            for (topic, departure) in topics {
                table.remove_topic(group, topic);
                table.pause(group, Some(topic));
                if let Some(departure) = departure {
                    table.leftovers.add(topic, departure.clone());
                }
            }
            true
        };
        self.0.change_durably(&change, before)
    }

    pub(crate) fn forget_leftovers(&self, topic: &str) {
        self.0.change(|table| table.leftovers.0.remove(topic).is_some());
    }

    /// Records that a group replaces one that has left a topic. The first one is its successor.
    pub(crate) fn set_successor(&self, group: &str, topic: &str, successor: &str) {
        self.0.change(|table| {
            let departure = table.leftovers.of_mut(topic).find(|it| it.group == group);
            let Some(departure) = departure else { return false };
            if departure.successor.get_or_insert_with(|| successor.to_owned()) != successor {
                departure.further_successors.insert(successor.to_owned());
            }
            true
        });
    }

    /// Does nothing unless the group has left the topic before.
    pub(crate) fn remember_return(&self, group: &str, topic: &str, returned: Return) {
        self.0.change(|table| {
            let departure = table.leftovers.of_mut(topic).find(|it| it.group == group);
            departure.map(|it| it.returned = Some(returned)).is_some()
        });
    }

    /// Records that a new group takes over from one that has left a topic, or from all. Leaves out
    /// those whose place another group has.
    pub(crate) fn set_heir(&self, group: Option<&str>, topic: &str, heir: &str) {
        let mut left = self.left(topic);
        left.retain(|name| {
            group.is_none_or(|it| it == name) && self.present_name(name, topic).is_none()
        });
        self.0.change(|table| {
            let meant = table.leftovers.of_mut(topic).filter(|it| left.contains(&it.group));
            meant.for_each(|departure| departure.heir = Some(heir.to_owned()));
            !left.is_empty()
        });
    }

    /// The group that now has the place of this one in a topic. Most groups have their own place.
    pub(crate) fn present_name(&self, group: &str, topic: &str) -> Option<String> {
        self.first_present(group, topic, |it| it.successor.as_ref().or(it.heir.as_ref()))
    }

    /// The groups that have left a topic, and whose place this one has now.
    pub(crate) fn former_names(&self, group: &str, topic: &str) -> Vec<String> {
        let mut left = self.left(topic);
        left.retain(|name| {
            name != group && self.present_name(name, topic).is_some_and(|it| it == group)
        });
        left
    }

    fn left(&self, topic: &str) -> Vec<String> {
        self.0.read(|table| table.leftovers.of(topic).iter().map(|it| it.group.clone()).collect())
    }

    /// The group that has a topic because it has replaced this one, also by way of further groups.
    pub(crate) fn successor(&self, group: &str, topic: &str) -> Option<String> {
        let first = self.0.read(|table| {
            table.leftovers.of(topic).iter().find(|it| it.group == group)?.successor.clone()
        })?;
        self.first_present(&first, topic, |it| it.successor.as_ref()).filter(|name| name != group)
    }

    fn first_present(
        &self,
        group: &str,
        topic: &str,
        next: fn(&Departure) -> Option<&String>,
    ) -> Option<String> {
        let next_name = |name: &String| {
            self.0.read(|table| {
                next(table.leftovers.of(topic).iter().find(|it| it.group == *name)?).cloned()
            })
        };
        // Groups can have replaced each other in a circle.
        let mut names =
            std::iter::successors(Some(group.to_owned()), next_name).take(MAX_DEPARTURES);
        names.find(|name| self.consumes(name, topic))
    }

    /// Changes what a group has left in a queue, and keeps its place among the departures.
    pub(crate) fn change_leftovers(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
        change: impl FnOnce(&mut Leftovers),
    ) {
        self.0.change(|table| {
            let departure = table.leftovers.of_mut(topic).find(|it| it.group == group);
            departure.map(|it| change(it.queues.entry(queue_id).or_default())).is_some()
        });
    }

    /// Whether a group has left jobs of a topic that still wait.
    pub(crate) fn has_waiting_leftovers(&self, topic: &str) -> bool {
        self.0.read(|table| table.leftovers.of(topic).iter().any(Departure::has_waiting))
    }

    /// The departure after which a group with the default start would continue. That is the last
    /// one if the topic has no group. Otherwise it is the group's own or that of its successor, or
    /// the last whose jobs wait. `None` for an additional group.
    pub(crate) fn predecessor(&self, group: &str, topic: &str) -> Option<Departure> {
        if !self.has_departures(topic) || self.consumes(group, topic) {
            return None;
        }
        if group_of_failed(topic).is_some() {
            return self.departure(group, topic);
        }
        let has_groups = self.has_consumers(topic);
        self.0.read(|table| {
            let all = table.leftovers.of(topic);
            let mut own = None;
            for later in if has_groups { all } else { &[] } {
                let name = own.map_or(Some(group), |it: &Departure| it.successor.as_deref());
                own = if name == Some(&later.group) { Some(later) } else { own };
            }
            let mut found =
                own.or_else(|| all.iter().rfind(|it| !has_groups || it.has_waiting()))?.clone();
            for (queue_id, queue) in &mut found.queues {
                let waiting = table.leftovers.waiting(topic, *queue_id, &(0..u64::MAX));
                queue.finished = queue.finished.difference(&waiting);
            }
            Some(found)
        })
    }

    /// The messages of a queue that a group would not get if it began now. `None` if it has begun,
    /// or would get all.
    pub(crate) fn finished_before_start(
        &self,
        group: &str,
        topic: &str,
        queue_id: i32,
    ) -> Option<OffsetSet> {
        Some(self.predecessor(group, topic)?.queues.remove(&queue_id)?.finished)
    }

    /// The messages in a part of a queue that wait for the next group.
    pub(crate) fn waiting_for_group(
        &self,
        topic: &str,
        queue_id: i32,
        within: Range<u64>,
    ) -> OffsetSet {
        let has_groups = self.has_consumers(topic);
        self.0.read(|table| {
            let waiting = table.leftovers.waiting(topic, queue_id, &within);
            if has_groups {
                return waiting;
            }
            let last = table.leftovers.of(topic).last().and_then(|it| it.queues.get(&queue_id));
            let finished = last.iter().flat_map(|it| it.finished.runs_in(within.clone())).collect();
            OffsetSet::from(within).difference(&finished).union(&waiting)
        })
    }

    /// The messages of a queue that groups have taken before they left.
    pub(crate) fn taken_leftovers(&self, topic: &str, queue_id: i32) -> OffsetSet {
        self.0.read(|table| {
            let queues = table.leftovers.of(topic).iter().filter_map(|it| it.queues.get(&queue_id));
            queues.flat_map(|it| it.taken.runs()).collect()
        })
    }

    /// Gives the copy of a message the place of its original in all leftovers.
    pub(crate) fn move_leftover(
        &self,
        topic: &str,
        queue_id: i32,
        original: Range<u64>,
        copy: Range<u64>,
    ) {
        self.0.change(|table| {
            let mut has_changed = false;
            for queue in table.leftovers.of_mut(topic).filter_map(|it| it.queues.get_mut(&queue_id))
            {
                for set in queue.sets_mut() {
                    if set.contains(original.end.saturating_sub(1)) {
                        set.insert(copy.clone());
                        has_changed = true;
                    }
                }
                queue.waiting.remove(original.clone());
                queue.taken.remove(original.clone());
            }
            has_changed
        });
    }

    /// Ends the wait of messages that one group has left, or any. Returns whether some waited.
    pub(crate) fn end_wait(
        &self,
        left_by: Option<&str>,
        topic: &str,
        queue_id: i32,
        offsets: &OffsetSet,
    ) -> bool {
        self.0.change(|table| {
            let mut has_changed = false;
            let meant = table
                .leftovers
                .of_mut(topic)
                .filter(|it| left_by.is_none_or(|group| group == it.group));
            for queue in meant.filter_map(|it| it.queues.get_mut(&queue_id)) {
                let rest = queue.waiting.difference(offsets);
                has_changed |= rest != queue.waiting;
                queue.waiting = rest;
            }
            has_changed
        })
    }
}
