//! Appends the results of jobs. `log/jobs/results.rs` says how they are found and kept.

use cairnlog_log::internals::{Finish, Limits, RAISE_SIZE};

use super::Writer;
use crate::files::codec::properties::{PROPERTY_UNIQUE, PROPERTY_UNIQUE_KEY};
use crate::jobs::Table;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::names::RESULT_TOPIC;
use crate::types::offset::AppendResult;
use crate::types::status::Status;

impl Writer {
    /// Fails if the store cannot take a result of this size now.
    pub(crate) fn check_result(&self, result: &[u8]) -> Result<()> {
        self.log.check_writable(&Message::new(RESULT_TOPIC, result))?;
        let max = self.options.max_message_size_bytes;
        if result.len() as u64 > u64::from(max) {
            return Err(Error::new(Status::BodyTooLarge, "the result is too large")
                .expected(format!("at most {max} bytes"), result.len())
                .advise(RAISE_SIZE));
        }
        Ok(())
    }

    /// Stores the result of a job under each of its keys, unless an earlier one is still kept.
    /// Returns the last record with the result that counts. The caller
    /// [has the job table](Self::with_job_table_and_time), and then calls
    /// [`Self::wait_for_result`].
    pub(crate) fn write_result_once(
        &self,
        table: &Table,
        keys: &[String],
        result: &[u8],
        (now_ms, ttl_ms): (i64, i64),
    ) -> Result<Option<AppendResult>> {
        let mut earlier = None;
        let mut missing = Vec::new();
        for key in keys {
            match table.result(key)?.as_ref().and_then(|found| found.kept_at(now_ms)) {
                Some(record) => earlier = Some(record.clone()),
                None => missing.push(key),
            }
        }
        // A crash can have come between the records of one result.
        let result = earlier.as_ref().map_or(result, |earlier| earlier.record().body());
        let mut last = earlier.as_ref().map(|earlier| earlier.record().append_result());
        for key in missing {
            let limits = Limits::OfOutcome(result.len() as u64);
            last = Some(self.write_result(key, result, (now_ms, ttl_ms), limits)?);
        }
        Ok(last)
    }

    /// Writes the record of a result, which is kept from a time on for so many milliseconds. It
    /// survives the process when this returns.
    pub(crate) fn write_result(
        &self,
        key: &str,
        result: &[u8],
        (since_ms, ttl_ms): (i64, i64),
        limits: Limits<'_>,
    ) -> Result<AppendResult> {
        let times = format!("{since_ms}+{ttl_ms}");
        let properties = [(PROPERTY_UNIQUE_KEY, key), (PROPERTY_UNIQUE, &*times)];
        let message = Message::new(RESULT_TOPIC, result).properties(&properties);
        self.log.append_internal(limits, Finish::Commit, |records| {
            self.track_job_record(|| records.write_message(&message, RESULT_TOPIC, 0))
        })
    }

    /// Waits until the record of a result is as safe as an append.
    pub(crate) fn wait_for_result(&self, appended: AppendResult) -> Result<()> {
        self.log.acknowledge_now(appended, &Message::new(RESULT_TOPIC, b"")).map(drop)
    }
}
