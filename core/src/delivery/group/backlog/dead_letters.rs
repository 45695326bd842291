//! Finds, retries and deletes the dead letters of a group.
//!
//! A dead letter counts until the group has marked it as done in its dead-letter topic, or until
//! its topic is purged. Retention can move it to the end of its queue at any time: it appends a
//! copy, and marks the original as done. So a caller that retries or deletes dead letters keeps
//! retention from moving them. It saves the offsets afterwards.

use cairnlog_log::MessageView;
use cairnlog_log::internals::read_at;

use super::{Contents, JobSource, Positions, without};
use crate::collections::OrderedSet;
use crate::delivery::group::registry::groups::Groups;
use crate::delivery::group::retries::retry::Retry;
use crate::delivery::group::rules::position::MessageState;
use crate::delivery::group::rules::record::{first_id, first_topic, was_there};
use crate::job_types::row_id::RowId;
use crate::jobs::{Identity, JobProperties};
use crate::options::RetentionRule;
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::check_group;
use crate::types::names::DEAD_LETTER_TOPIC_PREFIX;
use crate::types::status::Status;
use crate::writer::Writer;

/// The length of the shortest message id.
const ID_DIGITS: usize = 32;

/// The dead letters that a call means.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Which<'a> {
    All,
    /// Those whose jobs were first appended to a topic.
    Of(&'a str),
    /// Those of a topic whose jobs have a key.
    WithKey {
        topic: &'a str,
        key: &'a str,
    },
    /// Those of the job that has a record with this id.
    Id(&'a str),
}

/// The group that gets a retried letter, and the further ones. Those have continued or replaced the
/// group after the job had died, so they have never had it.
type Recipients = (String, Vec<String>);

/// The dead letters of one group.
pub(crate) struct DeadLetters<'a> {
    source: JobSource<'a>,
    group: &'a str,
    topic: String,
    before: u64,
}

impl<'a> DeadLetters<'a> {
    pub(crate) fn new(source: JobSource<'a>, group: &'a str) -> Result<Self> {
        check_group(group)?;
        Ok(Self {
            source,
            group,
            topic: format!("{DEAD_LETTER_TOPIC_PREFIX}{group}"),
            before: u64::MAX,
        })
    }

    /// Lets calls leave out the jobs that have died since the log ended at a physical offset.
    pub(crate) fn before(self, log_end: u64) -> Self {
        Self { before: log_end, ..self }
    }

    /// Calls `visit` with each record that is not done, and with whether it was purged. Returns how
    /// many records the topic ever had.
    fn for_each(
        &self,
        positions: &dyn Positions,
        visit: &mut dyn FnMut(&MessageView, bool) -> Result<()>,
    ) -> Result<u64> {
        let mut contents = Contents::read(self.source, Some(vec![self.topic.clone()]))?;
        let done = |(id, _)| (id, positions.consumed(self.group, &self.topic, id).done);
        let done: Vec<_> = contents.ranges(&self.topic).map(done).collect();
        // A dead letter that was moved before its position was read has its copy in the log now.
        contents.catch_up()?;
        for (queue_id, range) in contents.ranges(&self.topic) {
            let done = done.iter().find(|(id, _)| *id == queue_id).map_or(&[][..], |it| &it.1);
            let letters = contents.messages(&self.topic, queue_id, without([range], done));
            self.source.for_each(letters, visit)?;
        }
        Ok(contents.ranges(&self.topic).map(|(_, range)| range.end).sum())
    }

    /// The dead letters in the order of their queue, each with its job's id and first topic.
    pub(crate) fn list(
        &self,
        positions: &dyn Positions,
    ) -> Result<Vec<(String, String, MessageView)>> {
        let mut letters = Vec::new();
        self.for_each(positions, &mut |letter, is_purged| {
            if !is_purged {
                let topic = first_topic(self.group, &self.topic, letter);
                letters.push((first_id(&self.topic, letter), topic, letter.clone()));
            }
            Ok(())
        })?;
        Ok(letters)
    }

    /// A number that grows by one with each dead letter that is retried or deleted.
    pub(crate) fn passed(&self, groups: &Groups) -> Result<u64> {
        let mut left = 0;
        let all = self.for_each(&groups, &mut |_, is_purged| {
            left += u64::from(!is_purged);
            Ok(())
        })?;
        Ok(all.saturating_sub(left))
    }

    pub(crate) fn count(&self, groups: &Groups, which: Which<'_>) -> Result<u64> {
        let is_meant = self.matcher(which)?;
        let mut count = 0;
        self.for_each(&groups, &mut |letter, is_purged| {
            count += u64::from(!is_purged && is_meant(letter));
            Ok(())
        })?;
        Ok(count)
    }

    /// Retries dead letters, and returns their number. One whose unique key an unfinished job has
    /// stays. If no group has the place of this one, `leave` must let the job wait for the next
    /// group. It gets each such letter with the topic of its job.
    pub(crate) fn retry(
        &self,
        groups: &Groups,
        writer: &Writer,
        which: Which<'_>,
        leave: impl FnOnce(&[(String, MessageView)]) -> Result<()>,
    ) -> Result<u64> {
        let jobs = self.source.jobs;
        let mut staying = OrderedSet::new();
        let mut without_group = Vec::new();
        let mut retry = |letter: &MessageView| {
            let topic = first_topic(self.group, &self.topic, letter);
            match self.recipients(groups, writer, &topic, letter) {
                Some(recipients) => self.end(groups, letter, Some((writer, &recipients))),
                None => {
                    without_group.push((topic, letter.clone()));
                    Ok(false)
                }
            }
        };
        if !matches!(which, Which::Id(_)) {
            self.check_room(groups, writer, which)?;
        }
        let mut count = self.remove(groups, which, |letter| {
            let record = letter.record();
            if !JobProperties::of(&record).is_exclusive() {
                return retry(letter);
            }
            // The table stays locked, so that no append takes the key in between.
            jobs.with(|table| {
                if jobs.has_rival(table, &record)? {
                    staying.insert(first_id(&self.topic, letter));
                    return Ok(false);
                }
                retry(letter)
            })
        })?;
        if !without_group.is_empty() {
            // After a crash in between, the letters are still dead.
            leave(&without_group)?;
            for (_, letter) in &without_group {
                count += u64::from(self.end(groups, letter, None)?);
            }
        }
        if !staying.is_empty() && matches!(which, Which::Id(_)) && count == 0 {
            let what = "an unfinished job has the unique key of this dead letter";
            return Err(Error::new(Status::InvalidArgument, what)
                .advise("retry it when that job is finished, or delete it"));
        }
        if let Some(id) = staying.first() {
            let what = "dead letters stay, because unfinished jobs have their unique keys";
            tracing::warn!(group = self.group, dead_letters = staying.len(), id, "{what}");
        }
        Ok(count)
    }

    /// Fails unless the disk has room for the retries of all these dead letters.
    fn check_room(&self, groups: &Groups, writer: &Writer, which: Which<'_>) -> Result<()> {
        let is_meant = self.matcher(which)?;
        let mut count = 0;
        let mut bytes = 0;
        self.for_each(&groups, &mut |letter, is_purged| {
            if !is_purged && is_meant(letter) {
                count += 1;
                bytes += u64::from(letter.record().size_bytes());
            }
            Ok(())
        })?;
        writer.check_room(count, bytes)?;
        // Log files have unused ends.
        if count > 1 { writer.space.check_outcomes(bytes + bytes / 4) } else { Ok(()) }
    }

    /// Deletes dead letters, and returns their number.
    pub(crate) fn delete(&self, groups: &Groups, which: Which<'_>) -> Result<u64> {
        self.remove(groups, which, |letter| self.end(groups, letter, None))
    }

    /// Deletes the dead letters of a topic whose jobs are also dead in another group.
    pub(crate) fn delete_shared(&self, groups: &Groups, other: &Self, topic: &str) -> Result<()> {
        // The messages of an inner batch share their id.
        let name_of = |letter: &MessageView| (Identity::of(&letter.record()).id, letter.body_crc());
        let mut names = OrderedSet::new();
        other.for_each(&groups, &mut |letter, is_purged| {
            names.extend((!is_purged).then(|| name_of(letter)));
            Ok(())
        })?;
        let end = |letter: &MessageView| {
            Ok(names.remove(&name_of(letter)) && self.end(groups, letter, None)?)
        };
        self.remove(groups, Which::Of(topic), end).map(drop)
    }

    /// Calls `end` with each dead letter that is meant. Returns how many it has ended.
    fn remove(
        &self,
        groups: &Groups,
        which: Which<'_>,
        mut end: impl FnMut(&MessageView) -> Result<bool>,
    ) -> Result<u64> {
        let is_meant = self.matcher(which)?;
        let mut count = 0;
        self.for_each(&groups, &mut |letter, is_purged| {
            if !is_meant(letter) {
                return Ok(());
            }
            if is_purged {
                return self.end(groups, letter, None).map(drop);
            }
            count += u64::from(end(letter)?);
            Ok(())
        })?;
        Ok(count)
    }

    /// Marks a dead letter as done. With recipients, appends its retries. Returns false if it is
    /// done already, or a consumer of the group has it.
    fn end(
        &self,
        groups: &Groups,
        letter: &MessageView,
        retries: Option<(&Writer, &Recipients)>,
    ) -> Result<bool> {
        let queue_id = letter.queue_id();
        let offset = letter.queue_offset().get();
        let files = self.source.queues.find(&self.topic, queue_id);
        let first = files.map_or(0, |files| files.range().start);
        groups.with_queue(self.group, &self.topic, queue_id, |queue| {
            match (queue.state(offset), retries) {
                (MessageState::Done | MessageState::Running, _) => return Ok(false),
                (MessageState::Ready, None) => queue.finish(offset..offset + 1),
                (MessageState::Ready, Some((writer, (group, others)))) => {
                    // This checks the CRC. Otherwise the copy of a damaged body would get a CRC
                    // that fits.
                    let letter = read_at(self.source.log, letter.physical_offset())?;
                    // After a crash in between, the letter is still dead.
                    others.iter().try_for_each(|group| Retry { group }.revive(writer, &letter))?;
                    queue.replace(writer, offset, |_| Retry { group }.revive(writer, &letter))?;
                }
            }
            // The group's offset must also pass the letters that retention has deleted.
            if queue.next() < first {
                queue.finish(0..first);
            }
            Ok(true)
        })
    }

    /// `None` if the job must wait for the next group of its topic.
    fn recipients(
        &self,
        groups: &Groups,
        writer: &Writer,
        topic: &str,
        letter: &MessageView,
    ) -> Option<Recipients> {
        let offsets = &groups.offsets;
        let mut continuers = offsets.continuers(self.group, topic);
        let Some(owner) = offsets.present_name(self.group, topic) else {
            let waits = writer.options.retention_rule == RetentionRule::Jobs
                && offsets.has_left(self.group, topic);
            let owner = continuers.pop().or_else(|| (!waits).then(|| self.group.to_owned()))?;
            return Some((owner, continuers));
        };
        let has_left = owner != self.group;
        let began_later = |group: &str| {
            has_left && !offsets.has_continued(group, topic, self.group)
                || offsets.start(group, topic).is_some_and(|start| was_there(letter, start.log_end))
        };
        // After a rollback, a group and its successor both get each job.
        let mut others = OrderedSet::from_iter(continuers);
        others.extend(offsets.continuers(&owner, topic));
        others.extend(offsets.successor(&owner, topic));
        others.retain(|group| *group != owner && began_later(group));
        Some((owner, others.into_iter().collect()))
    }

    fn matcher(&self, which: Which<'_>) -> Result<impl Fn(&MessageView) -> bool> {
        let mut job_ids = OrderedSet::new();
        if let Which::Id(id) = which {
            check_id(id)?;
            let records = self.source.jobs.with(|table| table.records_with(id))?;
            // A job with a delay level can have two ids.
            job_ids.extend(records.iter().map(|it| Identity::of(&it.record()).id));
        }
        Ok(move |letter: &MessageView| match which {
            _ if !was_there(letter, self.before) => false,
            Which::All => true,
            Which::Of(topic) => first_topic(self.group, &self.topic, letter) == topic,
            Which::WithKey { topic, key } => {
                first_topic(self.group, &self.topic, letter) == topic
                    && letter.record().has_key(key)
            }
            Which::Id(id) => {
                first_id(&self.topic, letter).eq_ignore_ascii_case(id)
                    || job_ids.contains(&Identity::of(&letter.record()).id)
            }
        })
    }
}

/// Also accepts the ids of RocketMQ's clients, which the dead letters of a broker can have.
fn check_id(id: &str) -> Result<()> {
    let is_row = RowId::parse(id.as_bytes()).is_some();
    if is_row || id.len() >= ID_DIGITS && id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(());
    }
    Err(Error::new(Status::InvalidArgument, "this is no id of a job")
        .expected(format!("at least {ID_DIGITS} hexadecimal digits"), format!("{id:?}")))
}
