//! How old a log file is.

use std::time::UNIX_EPOCH;

use cairnlog_log::internals::{LogItem, Records, find_at};

use crate::files::clock::ClockSteps;
use crate::files::codec::record::CrcCheck;
use crate::files::mapped::{MappedFile, MappedFileQueue};

/// Decides which messages and files are old.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ages<'a> {
    pub(super) log: &'a MappedFileQueue,
    pub(super) clock_steps: &'a ClockSteps,
    /// The age from which on a message or file is old.
    pub(super) old_ms: i64,
}

/// The newest store time in the oldest file. It is kept because every round needs it.
#[derive(Debug, Default)]
pub(super) struct NewestTime {
    /// Where the file starts, and the store time of its newest message.
    known: Option<(u64, Option<i64>)>,
}

impl NewestTime {
    /// Whether all messages of a file are old. `next` is the file after it.
    ///
    /// The first messages of both files usually decide this. Otherwise all records of the file are
    /// read, once, unless `stop` returns true.
    ///
    /// The time of the last modification decides if the file's messages cannot be read, or if their
    /// store times are in the future. If that time is unknown, too, the file is not old.
    pub(super) fn is_old(
        &mut self,
        ages: &Ages<'_>,
        [file, next]: [&MappedFile; 2],
        stop: impl Fn() -> bool,
    ) -> bool {
        let log = ages.log;
        let first = first_time(log, file).map(|first| ages.is_old(first, file.start()));
        if first == Some(Some(false)) {
            return false;
        }
        let next = || ages.is_old(first_time(log, next)?, next.start());
        if first.is_some() && next() == Some(true) {
            return true;
        }
        let newest = match self.known {
            _ if first == Some(None) => None,
            Some((start, newest)) if start == file.start() => newest,
            _ => {
                let newest = newest_time(log, file, &stop);
                if stop() {
                    return false;
                }
                self.known = Some((file.start(), newest));
                newest
            }
        };
        let newest = newest.and_then(|newest| ages.is_old(newest, file.end() - 1));
        newest.unwrap_or_else(|| ages.was_modified_long_ago(file))
    }
}

impl Ages<'_> {
    /// Whether the message at a physical offset is old. `None` if its store time is in the future.
    fn is_old(&self, stored_ms: i64, offset: u64) -> Option<bool> {
        let age_ms = self.clock_steps.age_ms(offset, stored_ms);
        (age_ms >= 0).then_some(age_ms >= self.old_ms)
    }

    /// Whether a file, or one after it, was last modified long ago. Modification times in the
    /// future do not count.
    fn was_modified_long_ago(&self, file: &MappedFile) -> bool {
        let files = self.log.files();
        let written = files
            .iter()
            .filter(|other| (file.start()..self.log.published()).contains(&other.start()));
        let modified = written.filter_map(|other| modified_ms(self.log, other));
        let mut ages = modified.map(|modified| self.clock_steps.age_ms(file.end() - 1, modified));
        ages.find(|age_ms| *age_ms >= 0).is_some_and(|age_ms| age_ms >= self.old_ms)
    }
}

/// The store time of the first message of a file.
fn first_time(log: &MappedFileQueue, file: &MappedFile) -> Option<i64> {
    find_at(log, file.start()).map(|first| first.store_timestamp_ms())
}

/// The store time of the newest message of a finished file. `None` if a record cannot be read.
fn newest_time(log: &MappedFileQueue, file: &MappedFile, stop: impl Fn() -> bool) -> Option<i64> {
    let mut records = Records::new(log, file.start()..file.end(), CrcCheck::Skip).until_damage();
    let mut newest = None;
    while !stop()
        && let Ok(Some(item)) = records.visit(|record| record.store_timestamp_ms())
    {
        if let LogItem::Record(stored_ms) = item {
            newest = newest.max(Some(stored_ms));
        }
    }
    newest.filter(|_| records.offset() == file.end())
}

fn modified_ms(log: &MappedFileQueue, file: &MappedFile) -> Option<i64> {
    let modified = log.disk().modified(file.path()).ok()?;
    i64::try_from(modified.duration_since(UNIX_EPOCH).ok()?.as_millis()).ok()
}
