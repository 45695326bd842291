//! Messages with a debounce key, or with a key that is unique until their job is finished. The
//! caller has checked the message, and [has the job table](Writer::with_job_table_and_time).

use cairnlog_log::internals::RecordWriter;

use super::{Extras, Writer};
use crate::jobs::{Rule, Table};
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::AppendResult;

impl Writer {
    /// Writes a message in place of the job that waits with its key.
    pub(super) fn debounce(
        &self,
        records: &RecordWriter<'_>,
        table: &Table,
        message: &Message<'_>,
        key: &str,
        now_ms: i64,
    ) -> Result<AppendResult> {
        let earlier = table.with_debounce_key(message.topic, key)?;
        // One record ends the old job and begins the new one, so that a crash leaves one of them.
        let replaces = earlier.last().map(|job| job.offset);
        let extras = Extras { schedule: None, rule: Some(Rule::Debounce), replaces };
        let appended = self.write_at(records, message, now_ms, extras)?;
        let marked =
            earlier.into_iter().try_for_each(|job| self.write_cancellation(table, job, None));
        marked.map(|()| appended).map_err(|error| error.with_appended(appended))
    }

    /// Writes a message unless an unfinished job holds its key.
    pub(super) fn write_unless_held(
        &self,
        records: &RecordWriter<'_>,
        table: &mut Table,
        message: &Message<'_>,
        key: &str,
        now_ms: i64,
    ) -> Result<AppendResult> {
        let jobs = self.jobs()?;
        let rule = Rule::UntilFinished;
        if let Some(first) = jobs.holder(table, message.topic, rule, key.as_bytes())? {
            return Ok(first);
        }
        let extras = Extras { rule: Some(rule), ..Extras::default() };
        let appended = self.write_at(records, message, now_ms, extras)?;
        let recorded = self.keep_file_in_rebuilds(table, appended, now_ms);
        recorded.map(|()| appended).map_err(|error| error.with_appended(appended))
    }
}
