//! Waits until messages are durable, or in their queues.

use std::time::Duration;

use cairnlog_log::Pending;
use cairnlog_log::internals::{Caller, check_within, not_durable_in_time};

use super::Shared;
use crate::backend::{Positions, Waiting};
use crate::delivery::read::WaitFuture;
use crate::runtime::error::{Error, Result};
use crate::shared::election::is_of_resignation;
use crate::shared::leader::calls::Calls;
use crate::shared::transport::{Limit, milliseconds};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// How long one request waits. A leader that resigns waits for its end.
const LONGEST_WAIT: Duration = Duration::from_millis(50);

impl Shared {
    /// Begins a wait in the engine, if this process leads. Such a wait ends well when it resigns.
    fn in_engine(
        &self,
        begin: impl FnOnce(&dyn Waiting) -> Result<Pending>,
    ) -> Option<Result<Pending>> {
        let begun = begin(self.election().service()?.engine());
        Some(begun).filter(|begun| !begun.as_ref().is_err_and(is_of_resignation))
    }

    /// Like [`Waiting::begin_wait_durable`]. Also returns the error that names a stalled leader.
    fn pending_and_stall(
        &self,
        end: PhysicalOffset,
        caller: Caller,
    ) -> Result<(Pending, Option<Error>)> {
        self.check_open()?;
        if let Some(begun) = self.in_engine(|engine| engine.begin_wait_durable(end, caller)) {
            return Ok((begun?, None));
        }
        let (positions, stall) = match self.view.positions(Limit::now()) {
            Err(error) if error.status() == Status::WaitTimeout => {
                let end = self.view.reader.max_offset();
                (Positions { end, ..self.view.known_positions() }, Some(error))
            }
            positions => (positions?, None),
        };
        if end <= positions.durable {
            return Ok((Pending::done(), None));
        }
        check_within(end, positions.end.get())?;
        Ok((self.ask_for_sync(caller)?, stall))
    }

    fn ask_for_sync(&self, caller: Caller) -> Result<Pending> {
        match caller {
            Caller::WaitsHere => self.view.flush_with(&[], Limit::NONE).map(|()| Pending::done()),
            Caller::WaitsLater => self.syncs.pending(None),
        }
    }
}

impl Waiting for Shared {
    fn positions(&self) -> Positions {
        if let Some(engine) = self.own_engine() {
            return engine.positions();
        }
        let asked = self.check_open().and_then(|()| self.view.positions(Limit::NONE));
        asked.unwrap_or_else(|_| self.view.known_positions())
    }

    fn begin_flush(&self, caller: Caller) -> Result<Pending> {
        self.check_open()?;
        // What this process has sent to an earlier leader must be checked.
        let is_plain = self.view.unsynced().is_none();
        let begun = is_plain.then(|| self.in_engine(|engine| engine.begin_flush(caller))).flatten();
        begun.unwrap_or_else(|| self.ask_for_sync(caller))
    }

    fn wait_durable(&self, end: PhysicalOffset, timeout: Duration) -> Result<()> {
        let limit = Limit::after(timeout);
        let (pending, stall) = self.pending_and_stall(end, Caller::with_timeout(timeout))?;
        let late = || stall.map_or_else(|| not_durable_in_time(end), |it| it.at_offset(end.get()));
        pending.wait_for(limit.left()).unwrap_or_else(|| Err(late()))
    }

    fn begin_wait_durable(&self, end: PhysicalOffset, caller: Caller) -> Result<Pending> {
        self.pending_and_stall(end, caller).map(|(pending, _)| pending)
    }

    fn dispatch_error(&self) -> Option<Error> {
        // Without a leader, nothing is dispatched either.
        let asked = self.ask().ok()?.dispatch_error();
        asked.unwrap_or_else(|error| Some(error.with_status(Status::DispatchBlocked)))
    }

    fn wait_dispatched(&self, end: PhysicalOffset, timeout: Duration) -> Result<bool> {
        let limit = Limit::after(timeout);
        self.check_open()?;
        loop {
            let wait = limit.left().min(LONGEST_WAIT);
            let ask = self.election().ask_within(limit.asking_to_wait(wait));
            match ask.wait_dispatched(end, milliseconds(wait)) {
                Ok(true) => return Ok(true),
                Err(error) if error.status() == Status::WaitTimeout && limit.is_over() => {
                    return Ok(false);
                }
                _ if self.check_open().is_err() => return Ok(false),
                Ok(false) if !limit.is_over() => {}
                other => return other,
            }
        }
    }

    fn wait_dispatched_async(&self, end: PhysicalOffset) -> Result<WaitFuture> {
        // This also fails in a store without queues.
        self.view.reader.reading_now()?;
        self.view.wait_dispatched_async(end.get())
    }
}
