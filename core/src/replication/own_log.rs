//! The log of a slave, to which it copies that of its master.

use std::ops::Range;
use std::sync::Arc;

use cairnlog_log::internals::{Caller, count_in_queue};
use serde_json::Value;

use super::incoming::{Piece, for_each_record};
use crate::delivery::dispatch::Dispatcher;
use crate::files::mapped::MappedFileQueue;
use crate::protocol::remoting::{Request, ask, info_address};
use crate::runtime::error::Result;
use crate::types::status::Status;
use crate::writer::Writer;

/// Why retention may not help a slave with a full disk.
const FULL_DISK: &str = "if this lasts, a delayed message or an open transaction waits in the \
                         oldest log file, so retention keeps it: give the slave more space";

#[derive(Debug, Clone)]
pub(crate) struct OwnLog {
    pub(crate) writer: Arc<Writer>,
    pub(crate) dispatcher: Arc<Dispatcher>,
}

impl OwnLog {
    pub(crate) fn files(&self) -> &Arc<MappedFileQueue> {
        self.writer.log.files()
    }

    /// The first physical offset that the master has. Only an empty store asks.
    pub(crate) fn find_beginning(&self) -> Result<u64> {
        let first = ask_log(&info_address(&self.writer.options)?).map_or_else(
            |error| {
                let what = "the copy begins at 0, where the master's log may not begin";
                tracing::warn!(%error, "{what}");
                0
            },
            |log| log.start,
        );
        self.begin_at(first).map(|()| first)
    }

    /// Lets an empty log begin at a physical offset.
    pub(super) fn begin_at(&self, first: u64) -> Result<()> {
        if first > self.writer.log.files().published() {
            self.dispatcher.begin_at(first);
            self.writer.log.begin_copy_at(first)?;
        }
        Ok(())
    }

    /// Appends a piece of the master's log at its physical offsets.
    pub(crate) fn append_copy(&self, range: Range<u64>, piece: &Piece<'_>) -> Result<()> {
        let mut newest_ms = 0;
        let mut records = 0;
        if let Piece::Records(bytes) = piece {
            for_each_record(bytes, range.start, |record| {
                newest_ms = record.store_timestamp_ms();
                records += 1;
                count_in_queue(&record, &self.writer.topics);
            });
            self.writer.topics.check_directories()?;
        }
        let written = self.writer.log.write_copy(piece.bytes(), range.clone(), newest_ms);
        written.map_err(|error| match error.status() {
            Status::DiskFull if self.writer.options.retention_enable => error.advise(FULL_DISK),
            _ => error,
        })?;
        self.writer.metrics.appended(records, range.end - range.start);
        Ok(())
    }

    /// Syncs what was appended.
    pub(crate) fn sync(&self) -> Result<()> {
        self.writer.log.pending_flush(Caller::WaitsHere)?.wait()
    }
}

/// Where the log of a master begins and ends. 0 stands for what it does not say.
pub(crate) fn ask_log(master: &str) -> Result<Range<u64>> {
    let state = ask(master, Request::State, &Value::Null)?;
    let state: Value = serde_json::from_slice(&state).unwrap_or_default();
    let offset = |name| state["table"][name].as_str().and_then(|it| it.parse().ok()).unwrap_or(0);
    Ok(offset("commitLogMinOffset")..offset("commitLogMaxOffset"))
}
