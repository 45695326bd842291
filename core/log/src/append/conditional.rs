//! Conditional appends, which must get the queue offset that their caller names.

use super::Appender;
use crate::commit_log::Publish;
use crate::files::codec::inherited::own_properties;
use crate::files::codec::record::{NewRecord, sys_flag};
use crate::runtime::error::{Error, Result};
use crate::types::message::{Due, Message};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

impl Appender {
    /// Writes a message if it gets this queue offset, without waiting for its sync.
    pub fn write_if(&self, message: &Message<'_>, queue_offset: u64) -> Result<AppendResult> {
        let own = Message { properties: &own_properties(message)?, ..*message };
        // Such a message gets its queue offset only later.
        if message.due != Due::Now
            || self.builder.level(&own, message.topic)? > 0
            || message.sys_flag & sys_flag::TRANSACTION_TYPE != sys_flag::TRANSACTION_NONE
        {
            let what = "a conditional append can have no delay and no transaction";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        self.check_has_queue(message)?;
        let (topic, queue_id) = self.queue_of(message)?;
        let builder = self.builder.for_queue_offset(queue_offset);
        self.write_possible_job(&builder, message, topic, queue_id)
    }

    /// Like [`Appender::write_records`], if the first record gets this queue offset.
    pub(super) fn write_records_if(
        &self,
        new_records: &[NewRecord<'_>],
        (topic, queue_id): (&str, i32),
        count: u32,
        queue_offset: u64,
    ) -> Result<AppendResult> {
        self.tracking_waiting_jobs(topic, || {
            let mut locked = self.commit_log.lock()?;
            // An append that is refused leaves no queue.
            let next = self.topics.find(topic, queue_id).map_or(0, |queue| queue.next_offset());
            if next != queue_offset {
                let what = format!(
                    "the next message of queue {queue_id} of {topic} is not at queue offset \
                     {queue_offset}, but"
                );
                return Err(Error::new(Status::Conflict, what).at_offset(next));
            }
            let queue = self.by_name(topic, queue_id);
            locked.find_queue_and_write(new_records, queue, count, Publish::AtOnce)
        })
    }
}
