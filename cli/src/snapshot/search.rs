//! Scans each part of a log in turn, and names the damage between the messages.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::Duration;

use cairnlog::bindings::{self, BorrowedMessage, Call, ReadInto, Source, Taken};
use cairnlog::{MessageView, PhysicalOffset, RecordView, Scan};

use super::queue::QueueFiles;
use super::{Part, Snapshot, Wanted};
use crate::failure::{Failure, Outcome};
use crate::rocketmq::was_opened_last_by_broker;
use crate::sys::interrupt;

/// After so many bytes of messages that fail its test, a search returns [`Found::Nothing`].
const TESTED_BYTES: usize = 256 << 10;

pub(crate) enum Found {
    Message(MessageView),
    /// Damage or missing files, where a wanted message can have been.
    Damage(String),
    /// Damage after the last intact record. A writer may still complete or remove it.
    DamageAtEnd(String),
    /// The search has moved on without a message. This lets its caller stop in time.
    Nothing,
}

/// An iterator over the wanted messages. It fails after Ctrl-C.
pub(crate) struct Search<'a> {
    wanted: &'a Wanted<'a>,
    test: Box<dyn Fn(&RecordView<'_>) -> bool + 'a>,
    /// What is left to do. The first step is the present one.
    steps: VecDeque<Step<'a>>,
    /// That of the last [`Step::Scan`] that has begun.
    scan: Option<Scan>,
    is_scanning: bool,
    /// Whether it jumps through the files of a queue that a scan does not use.
    jumps: bool,
    /// Whether its last jump was so long that it tries another one after the next message.
    has_jumped_far: bool,
}

enum Step<'a> {
    Return(Found),
    /// A range that begins at 0 also has the files that are lost before the oldest one.
    Scan(&'a Part, Range<u64>),
}

impl<'a> Search<'a> {
    pub(crate) fn new(log: &'a Snapshot, wanted: &'a Wanted<'a>) -> Result<Self, Failure> {
        let mut steps = steps_in_log_order(log, wanted)?;
        if wanted.reverse {
            steps.reverse();
        }
        let test = Box::new(wanted.test());
        let jumps = wanted.is_light_queue()
            || wanted.queue().is_some() && was_opened_last_by_broker(&log.dir);
        let steps = steps.into();
        Ok(Self {
            wanted,
            test,
            steps,
            scan: None,
            is_scanning: false,
            jumps,
            has_jumped_far: false,
        })
    }

    /// The physical offset at which the search continues. `None` if it has read nothing.
    pub(crate) fn offset(&self) -> Option<u64> {
        self.scan.as_ref().map(|scan| scan.offset().get())
    }

    fn find_next(&mut self) -> Result<Option<Found>, Failure> {
        interrupt::check()?;
        loop {
            if let Some(Step::Scan(part, range)) = self.steps.front() {
                if let Some(found) = self.scan_on(part, range.clone())? {
                    return Ok(Some(found));
                }
            } else if let Some(Step::Return(found)) = self.steps.pop_front() {
                return Ok(Some(found));
            } else {
                return Ok(None);
            }
        }
    }

    /// Continues the present step. `None` if another step is next.
    fn scan_on(&mut self, part: &'a Part, range: Range<u64>) -> Result<Option<Found>, Failure> {
        if !self.is_scanning {
            self.begin_scan(part, &range)?;
        }
        let Some(scan) = &mut self.scan else { return Ok(None) };
        let found = next_match(scan, &*self.test)?;
        let damage = scan.take_damage();
        match found {
            Some(Found::Nothing) if self.jumps => self.jump(part, range)?,
            Some(Found::Message(_)) if self.has_jumped_far => self.jump(part, range)?,
            Some(_) => {}
            None => {
                self.steps.pop_front();
                self.is_scanning = false;
            }
        }
        if damage.is_empty() {
            return Ok(found);
        }
        let damage = damage.iter().map(|error| Found::Damage(error.to_string()));
        damage.chain(found).rev().for_each(|found| self.steps.push_front(Step::Return(found)));
        Ok(None)
    }

    fn begin_scan(&mut self, part: &Part, range: &Range<u64>) -> Outcome {
        let [start, end] = [range.start, range.end].map(PhysicalOffset::new);
        let (from, until) = if self.wanted.reverse { (end, start) } else { (start, end) };
        let options = self.wanted.scan_options().from_offset(from).until(until);
        self.scan = Some(part.reader.scan_with(&options)?.keeping_damage());
        self.is_scanning = true;
        Ok(())
    }

    /// Continues at the next message of the wanted queue, if its files show where that is.
    fn jump(&mut self, part: &'a Part, range: Range<u64>) -> Outcome {
        self.has_jumped_far = false;
        let scan = self.scan.as_ref().filter(|scan| !scan.is_in_pack());
        let Some(at) = scan.map(|scan| scan.offset().get()) else { return Ok(()) };
        let rest = match QueueFiles::gap_around(part, self.wanted, at) {
            Some(gap) if self.wanted.reverse && gap.start < at => {
                range.start..gap.start.max(range.start)
            }
            Some(gap) if !self.wanted.reverse && gap.end > at => gap.end.min(range.end)..range.end,
            _ => return Ok(()),
        };
        let target = if self.wanted.reverse { rest.end } else { rest.start };
        self.has_jumped_far = at.abs_diff(target) >= TESTED_BYTES as u64;
        self.begin_scan(part, &rest)
    }
}

impl Iterator for Search<'_> {
    type Item = Result<Found, Failure>;

    fn next(&mut self) -> Option<Self::Item> {
        self.find_next().transpose()
    }
}

/// The next message of a scan that passes a test, or [`Found::Nothing`]. `None` at its end.
fn next_match(
    scan: &mut Scan,
    test: &dyn Fn(&RecordView<'_>) -> bool,
) -> cairnlog::Result<Option<Found>> {
    let mut found = None;
    let mut take = |message: BorrowedMessage<'_>| {
        found = test(&message.record()).then(|| message.to_view());
        if found.is_none() { Taken::Yes } else { Taken::AsLast }
    };
    let mut call = Call::new(Duration::ZERO);
    match scan.step(&mut call, TESTED_BYTES, ReadInto::Function(&mut take))? {
        bindings::Step::Read { .. } | bindings::Step::Pause => {}
        bindings::Step::Wait(wait) => wait.block()?,
        bindings::Step::TimedOut | bindings::Step::End => return Ok(None),
    }
    Ok(Some(found.map_or(Found::Nothing, Found::Message)))
}

/// The physical offsets between which the wanted messages are. `None` for the oldest message.
fn limits(log: &Snapshot, wanted: &Wanted<'_>) -> (Option<u64>, u64) {
    let queue = || QueueFiles::open(log.whole()?, wanted);
    let start = wanted.from_queue_offset.filter(|it| *it > 0).and_then(|it| queue()?.start_of(it));
    let end = wanted.until_queue_offset.and_then(|it| queue()?.end_of(it));
    let until = wanted.until_offset.into_iter().chain(end).min();
    (wanted.from_offset.max(start), until.unwrap_or(u64::MAX))
}

fn steps_in_log_order<'a>(
    log: &'a Snapshot,
    wanted: &Wanted<'_>,
) -> Result<Vec<Step<'a>>, Failure> {
    let (mut from, until) = limits(log, wanted);
    let mut steps = Vec::new();
    for (number, part) in log.parts.iter().enumerate() {
        let first = part.files.start;
        if let Some(missing) = from.filter(|from| *from < first.min(until)) {
            let dir = log.dir.display();
            let text =
                format!("{dir}: the log has no files for physical offsets {missing} to {first}");
            steps.push(Step::Return(Found::Damage(text)));
        }
        // A scan reports lost oldest files, but none can begin before the files that are left.
        if from.is_none() && until < first {
            let lost = part.log.check_beginning().err().filter(|it| it.offset() < Some(until));
            steps.extend(lost.map(|error| Step::Return(Found::Damage(error.to_string()))));
        }
        let end = part.end(wanted.durable)?;
        let range = from.map_or(0, |from| from.max(first))..end.min(until);
        if range.start.max(first) <= range.end && !wanted.has_crossed_times() {
            steps.push(Step::Scan(part, range));
        }
        if until > end && end == part.end {
            let damage = part.damage_at_end.iter().map(ToString::to_string);
            if number + 1 == log.parts.len() {
                steps.extend(damage.map(Found::DamageAtEnd).map(Step::Return));
            } else if from < Some(part.files.end) {
                steps.extend(damage.map(Found::Damage).map(Step::Return));
            }
        }
        from = from.max(Some(part.files.end));
    }
    Ok(steps)
}
