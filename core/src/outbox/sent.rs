//! The rows that a relay has sent to a cluster, and has not deleted yet. A broker can take 10
//! seconds to sync a job, and only the deletion of its row has to wait for that.

use std::sync::Arc;
use std::time::Instant;

use crate::backend::{Progress, SentRow, is_of_row};
use crate::collections::OrderedMap;
use crate::runtime::error::Error;
use crate::runtime::watermark::Watermark;
use crate::sys::Origin;
use crate::sys::sync::{Mutex, MutexGuard};

/// Each statement that reads the table names these rows. With more of them, a relay waits.
pub(super) const MAX_ROWS: usize = 5000;

#[derive(Debug)]
struct Row {
    id: String,
    sent: Arc<SentRow>,
    /// Whether a pass has counted it as relayed.
    is_counted: bool,
}

#[derive(Debug)]
struct Rows {
    by_seq: OrderedMap<i64, Row>,
    changed: Arc<Watermark>,
    origin: Origin,
}

impl Default for Rows {
    fn default() -> Self {
        Self { by_seq: OrderedMap::new(), changed: Arc::default(), origin: Origin::here() }
    }
}

/// What has become of the rows.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The ids of the rows that can be deleted.
    pub(super) safe: Vec<String>,
    /// The `seq` and the error of each row that is wrong.
    pub(super) refused: Vec<(i64, String)>,
    /// The `seq` of all these rows.
    pub(super) ended: Vec<i64>,
    /// The number of rows that a broker has stored since the last outcome.
    pub(super) relayed: u64,
    /// Whether rows must be read again, because no broker has their jobs.
    pub(super) are_released: bool,
    /// Why the first of those has failed.
    pub(super) failure: Option<Error>,
    /// The other rows.
    pub(super) waiting: Waiting,
}

/// The rows that wait for their brokers.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    /// Whether one has no answer yet.
    pub(super) for_answer: bool,
    /// The number of those that wait for their sync, for a slave, or for a broker that is away.
    pub(super) for_sync: usize,
    /// Of those, the one that is overdue last: when it is, and why it waits.
    last: Option<(Instant, Error)>,
}

impl Waiting {
    fn add(&mut self, progress: &Progress) {
        match progress {
            Progress::Sending => self.for_answer = true,
            Progress::InDoubt { overdue_at, cause } | Progress::Stored { overdue_at, cause } => {
                self.for_sync += 1;
                if self.last.as_ref().is_none_or(|(at, _)| at < overdue_at) {
                    self.last = Some((*overdue_at, cause.clone()));
                }
            }
            Progress::Safe | Progress::Failed(_) | Progress::Cancelled => {}
        }
    }

    /// Whether no further rows may be sent.
    pub(super) fn is_full(&self) -> bool {
        self.for_sync >= MAX_ROWS
    }

    /// Why the newest row waits.
    pub(super) fn cause(&self) -> Option<&Error> {
        self.last.as_ref().map(|(_, cause)| cause)
    }

    /// Why the rows wait, if all of them are overdue.
    pub(super) fn overdue(self) -> Option<Error> {
        let last = self.last.filter(|(at, _)| !self.for_answer && *at <= Instant::now());
        last.map(|(_, cause)| cause)
    }
}

#[derive(Debug, Default)]
pub(super) struct SentRows(Mutex<Rows>);

impl SentRows {
    fn lock(&self) -> MutexGuard<'_, Rows> {
        let mut rows = self.0.lock();
        if rows.origin.is_parent() {
            // A forked child leaves these to its parent.
            *rows = Rows::default();
        }
        rows
    }

    pub(super) fn add(&self, seq: i64, id: &[u8]) -> Arc<SentRow> {
        let mut rows = self.lock();
        let sent = SentRow::new(&rows.changed);
        let id = String::from_utf8_lossy(id).into_owned();
        rows.by_seq.insert(seq, Row { id, sent: Arc::clone(&sent), is_counted: false });
        sent
    }

    pub(super) fn forget(&self, seqs: &[i64]) {
        let mut rows = self.lock();
        seqs.iter().for_each(|seq| drop(rows.by_seq.remove(seq)));
    }

    pub(super) fn seqs(&self) -> Vec<i64> {
        self.lock().by_seq.keys().copied().collect()
    }

    /// The brokers at which a further row could pass one of these.
    pub(super) fn doubted_brokers(&self) -> Vec<String> {
        self.lock().by_seq.values().filter_map(|row| row.sent.doubted_broker()).collect()
    }

    /// Whether further rows may be sent. They must not pass a row that is to be sent again.
    pub(super) fn has_room(&self) -> bool {
        let rows = self.lock();
        let is_in_the_way = |progress: &Progress| {
            matches!(progress, Progress::Sending | Progress::Failed(_) | Progress::Cancelled)
        };
        rows.by_seq.len() < MAX_ROWS
            && !rows.by_seq.values().any(|it| it.sent.with_progress(is_in_the_way))
    }

    /// Waits until `is_done`, or until the deadline.
    pub(super) fn wait(&self, deadline: Instant, is_done: &dyn Fn(&Waiting) -> bool) {
        let changed = Arc::clone(&self.lock().changed);
        loop {
            let seen = changed.get();
            let mut waiting = Waiting::default();
            self.lock()
                .by_seq
                .values()
                .for_each(|row| row.sent.with_progress(|it| waiting.add(it)));
            if is_done(&waiting) || !changed.wait_past(seen, Some(deadline)) {
                return;
            }
        }
    }

    /// Releases the rows that must be read again. The caller must forget the ended ones after it
    /// has changed the table.
    pub(super) fn take_outcome(&self) -> Outcome {
        let mut outcome = Outcome::default();
        self.lock().by_seq.retain(|seq, row| {
            let progress = row.sent.with_progress(Progress::clone);
            outcome.waiting.add(&progress);
            if matches!(progress, Progress::Stored { .. } | Progress::Safe) {
                outcome.relayed += u64::from(!std::mem::replace(&mut row.is_counted, true));
            }
            match progress {
                Progress::Sending | Progress::InDoubt { .. } | Progress::Stored { .. } => {
                    return true;
                }
                Progress::Safe => outcome.safe.push(row.id.clone()),
                Progress::Failed(error) if is_of_row(&error) => {
                    outcome.refused.push((*seq, error.to_string()));
                }
                Progress::Failed(error) => {
                    outcome.failure.get_or_insert(error);
                    outcome.are_released = true;
                    return false;
                }
                Progress::Cancelled => {
                    outcome.are_released = true;
                    return false;
                }
            }
            outcome.ended.push(*seq);
            true
        });
        outcome
    }
}
