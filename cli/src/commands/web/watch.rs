//! Threads that read the store periodically: for the charts, and for what would take too long in a
//! request.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{DelayQuery, LogReader, Metrics, PhysicalOffset};
use jiff::Timestamp;
use serde_json::json;

use super::ranges::Ranges;
use super::site::{Group, GroupQueue, Site, Survey, text_of};
use crate::commands::group_jobs::{self, Counts};
use crate::commands::group_row::GroupRow;
use crate::commands::groups;
use crate::commands::stats::SecondRow;
use crate::failure::Outcome;
use crate::queues::Queues;
use crate::rocketmq::DEAD_LETTER_TOPIC_PREFIX;
use crate::snapshot::{Found, Search, Wanted};
use crate::{open, threads};

/// How far back the lines go.
const HISTORY_SECONDS: usize = 300;
/// Work rests this many times as long as it took, so that a large store costs no more of a core.
const REST: u32 = 10;
/// A longer log is read in pieces that are spread evenly, and have this many bytes together.
const SURVEYED_BYTES: u64 = 64 << 20;
const PIECES: u64 = 256;
const MAX_TOPICS: usize = 10;
const MAX_DAMAGE: usize = 5;

pub(super) fn start(site: &Arc<Site>) -> Outcome {
    let mut before = None;
    repeat(site, "the speed", 1, move |site| second(site, &mut before))?;
    let mut read = Instant::now();
    let mut ranges = Ranges::default();
    repeat(site, "the groups", 1, move |site| {
        all_groups(site, &mut read, &mut ranges).inspect_err(|_| site.seen().groups = None)
    })?;
    repeat(site, "the retries", 1, |site| {
        let log = open::log(&site.dir, &site.options)?;
        let retries = log.as_ref().map(LogReader::waiting_retries).transpose()?;
        site.seen().retries = retries.unwrap_or_default();
        let closed = if site.condition()?.is_open { None } else { log };
        let query = DelayQuery { topic: None, key: None, limit: 1 };
        let delayed = closed.map(|log| log.delays(&query)).transpose()?;
        site.seen().first_due_ms = delayed.and_then(|it| Some(it.first.first()?.deliver_at_ms));
        Ok(())
    })?;
    repeat(site, "the counts of jobs", 1, Site::count_jobs)?;
    repeat(site, "the log", 5, |site| survey(site).inspect_err(|_| site.seen().survey = None))
}

fn repeat(
    site: &Arc<Site>,
    what: &'static str,
    seconds: u64,
    mut work: impl FnMut(&Site) -> Outcome + Send + 'static,
) -> Outcome {
    let site = Arc::clone(site);
    threads::start(move || {
        let mut took = Duration::ZERO;
        loop {
            let begun = Instant::now();
            match work(&site) {
                Ok(()) => site.seen().failures.remove(what),
                Err(failure) => site.seen().failures.insert(what, text_of(failure)),
            };
            // After one long look, such as the first, the page must not stay old for minutes.
            let before = std::mem::replace(&mut took, begun.elapsed());
            thread::sleep(Duration::from_secs(seconds).max(took.min(before) * REST));
        }
    })?;
    Ok(())
}

/// What the last look at the speed has found.
type Look = (Instant, Option<Metrics>, PhysicalOffset);

fn second(site: &Site, before: &mut Option<Look>) -> Outcome {
    let condition = site.condition()?;
    // A broker has no metrics. Its messages are counted in the log.
    let of_broker = (condition.is_open && condition.metrics.is_none()).then(|| site.queues());
    let of_broker = of_broker.transpose()?;
    let end = of_broker.as_ref().map(|queues| queues.reader.max_offset()).unwrap_or_default();
    let now = (Instant::now(), condition.metrics.clone(), end);
    let Some((then, metrics, from)) = before.replace(now) else { return Ok(()) };
    let seconds = then.elapsed().as_secs_f64();
    let last = condition.metrics.zip(metrics).map(|(now, before)| now.since(&before));
    let mut row = SecondRow::new(&last.unwrap_or_default());
    if from.get() > 0
        && let Some(queues) = of_broker
    {
        let new = queues.reader.scan_records(from)?.map_while(Result::ok);
        row.messages = new.take_while(|message| message.physical_offset() < end).count() as u64;
    }
    let mut seen = site.seen();
    let time = Timestamp::now().as_millisecond();
    let consumed = seen.consumed_per_second;
    seen.seconds
        .push_back(json!({ "time": time, "seconds": seconds, "consumed": consumed, "stats": row }));
    if seen.seconds.len() > HISTORY_SECONDS {
        seen.seconds.pop_front();
    }
    Ok(())
}

fn all_groups(site: &Site, read: &mut Instant, ranges: &mut Ranges) -> Outcome {
    let seconds = std::mem::replace(read, Instant::now()).elapsed().as_secs_f64();
    let offsets = crate::open::offsets(&site.dir)?;
    let queues = site.queues()?;
    ranges.begin_refresh(&queues);
    let retries = site.seen().retries.clone();
    let backlogs = site.seen().backlogs.clone();
    let mut sums = HashMap::<_, Counts>::new();
    for row in backlogs.iter().flat_map(|rows| rows.iter()) {
        sums.entry(row.group.as_deref()).or_default().include(row.counts);
    }
    let before = site.seen().groups.clone().unwrap_or_default();
    let now = Timestamp::now().as_millisecond();
    let mut consumed = 0;
    let mut all = BTreeMap::new();
    for name in group_jobs::names(&offsets, &queues)? {
        let known = before.get(&name);
        let earlier = known.into_iter().flat_map(|group| &group.queues);
        let earlier: HashMap<_, _> =
            earlier.map(|queue| ((&*queue.row.topic, queue.row.queue_id), queue)).collect();
        let dead_letter_topic = format!("{DEAD_LETTER_TOPIC_PREFIX}{name}");
        let mut own = Vec::new();
        for row in groups::rows(&offsets, &retries, &name, |topic| ranges.of(&queues, topic))? {
            if row.topic != dead_letter_topic {
                let earlier = earlier.get(&(&*row.topic, row.queue_id)).copied();
                let from = earlier.map_or(u64::MAX, |earlier| earlier.row.next_consumed);
                consumed += row.next_consumed.saturating_sub(from);
                let still = earlier.filter(|was| from == row.next_consumed && was.oldest.is_some());
                let processes = offsets.processes(&name, &row.topic, row.queue_id);
                let ahead = offsets.taken_ahead(&name, &row.topic, row.queue_id);
                let taken = row.next_consumed.saturating_add(ahead);
                let was_still =
                    earlier.filter(|was| was.taken == taken).and_then(|was| was.still_since);
                let still_since = (row.next_offset > Some(taken)).then(|| was_still.unwrap_or(now));
                let overdue = offsets.overdue(&name, &row.topic, row.queue_id);
                let longest_run = offsets.longest_run(&name, &row.topic, row.queue_id);
                let (oldest, damage) = match still {
                    Some(was) if ranges.is_kept(&row.topic) => (was.oldest, None),
                    _ => oldest(&queues, &row),
                };
                own.push(GroupQueue {
                    row,
                    processes,
                    oldest,
                    damage,
                    taken,
                    still_since,
                    overdue,
                    longest_run,
                });
            }
        }
        own.sort_by_key(|queue| Reverse(queue.row.lag));
        let counts =
            backlogs.as_ref().map(|_| sums.get(&Some(&*name)).copied().unwrap_or_default());
        let mut history = known.map(|group| group.history.clone()).unwrap_or_default();
        if let Some(unfinished) = counts.map(Counts::unfinished)
            && history.back().is_none_or(|(_, last)| *last != unfinished)
        {
            history.push_back((now, unfinished));
        }
        // The first entry has the number at the beginning of the line.
        while history.get(1).is_some_and(|(time, _)| now - time > HISTORY_SECONDS as i64 * 1000) {
            history.pop_front();
        }
        let oldest = own.iter().filter_map(|queue| Some(queue.oldest?.0)).min();
        let group = Group { group: name.clone(), counts, oldest, history, queues: own };
        all.insert(name, group);
    }
    let mut seen = site.seen();
    seen.groups = Some(Arc::new(all));
    seen.consumed_per_second = consumed as f64 / seconds;
    Ok(())
}

/// The store time and the physical offset of the oldest message that waits, or why it cannot be
/// read.
fn oldest(queues: &Queues, row: &GroupRow) -> (Option<(i64, u64)>, Option<String>) {
    let next = row.next_consumed.max(row.first_offset.unwrap_or(0));
    let read =
        row.lag.filter(|lag| *lag > 0).map(|_| queues.message(&row.topic, row.queue_id, next));
    match read.unwrap_or(Ok(None)) {
        Ok(found) => (found.map(|at| (at.store_timestamp_ms(), at.physical_offset().get())), None),
        Err(error) => (None, Some(error.to_string())),
    }
}

fn survey(site: &Site) -> Outcome {
    let mut found = Survey::default();
    let mut topics = HashMap::<String, u64>::new();
    let log = site.log()?;
    found.log_bytes = log.ranges().map(|range| range.end.saturating_sub(range.start)).sum();
    let is_whole = found.log_bytes <= SURVEYED_BYTES;
    let (step, length) = if is_whole {
        (SURVEYED_BYTES, SURVEYED_BYTES)
    } else {
        (found.log_bytes / PIECES, SURVEYED_BYTES / PIECES)
    };
    for range in log.ranges() {
        // The pieces are counted from the end, so that the newest messages are in one.
        for end in (range.start..=range.end).rev().step_by(step as usize) {
            let start = end.saturating_sub(length).max(range.start);
            let wanted = Wanted {
                from_offset: Some(log.border_from(start)?),
                // A record that is damaged can be where the log seems to end.
                until_offset: Some(log.border_from(end + 1)?),
                ..Wanted::default()
            };
            for item in Search::new(&log, &wanted)? {
                match item? {
                    Found::Message(message) => {
                        let record = message.record();
                        found.newest_ms = found.newest_ms.max(record.store_timestamp_ms());
                        let bytes = topics.entry(record.topic().into_owned()).or_default();
                        *bytes += u64::from(record.size_bytes());
                    }
                    Found::Damage(damage) | Found::DamageAtEnd(damage) => {
                        found.damage.push(damage);
                        found.damage.truncate(MAX_DAMAGE);
                    }
                    Found::Nothing => {}
                }
            }
        }
    }
    found.read_bytes = if is_whole { found.log_bytes } else { topics.values().sum() };
    let scale = found.log_bytes as f64 / found.read_bytes.max(1) as f64;
    let scaled = |(topic, bytes)| (topic, (bytes as f64 * scale) as u64);
    found.topics = topics.into_iter().map(scaled).collect();
    found.topics.sort_by(|one, other| other.1.cmp(&one.1).then_with(|| one.0.cmp(&other.0)));
    found.topics.truncate(MAX_TOPICS);
    site.seen().survey = Some(found);
    Ok(())
}
