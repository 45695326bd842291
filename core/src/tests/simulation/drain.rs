//! Work drains: on a disk that is completely full, workers finish the backlog, and that frees it.

use std::time::Duration;

use super::appends::reader_of_fillers;
use super::audit::{auditor, find_in};
use super::dead_letters::reader_of_dead_letters;
use super::failure::{Checked, ensure};
use super::found::Found;
use super::model::State;
use super::plan::FILLER_TOPIC;
use super::plan::GROUPS;
use super::retention::max_bytes;
use super::run::Run;
use crate::tests::scene::SEGMENT;
use crate::{Message, PROPERTY_FINISHES, Status};

/// How often workers and retention take turns.
const TURNS: usize = 4;

/// The result of a call that may lack space.
fn if_room<T>(result: crate::Result<T>) -> Checked<Option<T>> {
    match result {
        Err(error) if [Status::DiskFull, Status::DispatchBlocked].contains(&error.status()) => {
            Ok(None)
        }
        result => Ok(Some(result?)),
    }
}

impl Run {
    /// Checks this in a copy of the store.
    pub(super) fn drain(&mut self) -> Checked {
        if !self.setup.keeps_jobs() {
            return Ok(());
        }
        self.machine.make_copy();
        let (copy, disk) = self.machine.reopen_copy()?;
        let workers: Vec<_> =
            (0..GROUPS.len()).map(|it| auditor(&copy, it)).collect::<Checked<_>>()?;
        let mut readers = vec![reader_of_fillers(&copy)?];
        readers.extend(self.model.has_alerts.then(|| reader_of_dead_letters(&copy)).transpose()?);
        for _ in 0..9 {
            copy.append(&Message::new(FILLER_TOPIC, &vec![b' '; SEGMENT as usize / 3 - 1000]))?;
        }
        copy.flush().and(copy.dispatch_all())?;
        copy.cleaner().round(|| false)?;
        disk.fill_completely();
        let result = Message::new(FILLER_TOPIC, &[b' '; 300]);
        while if_room(copy.append(&result.properties(&[(PROPERTY_FINISHES, "true")])))?.is_some() {}

        let mut found = Vec::new();
        for _ in 0..TURNS {
            if_room(copy.dispatch_all())?;
            for (group, worker) in workers.iter().chain(&readers).enumerate() {
                while let Some(job) =
                    if_room(worker.poll(1, Duration::ZERO))?.and_then(|mut it| it.pop())
                {
                    found.extend(
                        (group < GROUPS.len()).then(|| Found::of(group, &job, State::Ready)),
                    );
                    ensure!(worker.acknowledge(&job), "an acknowledgement fails", "on a full disk");
                }
            }
            if_room(copy.remove_expired())?;
            // A queue pauses after an error.
            self.pass(1000);
        }
        let waits = |state| matches!(state, State::Scheduled | State::Dead);
        let kept = copy.max_offset().get() - copy.min_offset().get();
        let max = max_bytes(&self.model, |attempt| waits(attempt.state));
        ensure!(kept <= max, "a full disk stays full", "{kept} bytes, and not {max}");
        drop((workers, readers));
        copy.close()?;

        let left = find_in(&self.machine.reopen_copy()?.0)?;
        let ready = left.iter().find(|found| found.state == State::Ready);
        ensure!(ready.is_none(), "a backlog does not drain", "{ready:?}");
        found.extend(left);
        self.compare_found("a full disk", found, Self::may_delete).map(drop)
    }
}
