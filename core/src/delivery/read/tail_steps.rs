//! The [step](Source::step) of a tail, whether it reads one queue or all of a topic.

use std::collections::VecDeque;

use cairnlog_log::MessageView;
#[cfg(doc)]
use cairnlog_log::bindings::Source;
use cairnlog_log::bindings::{ReadInto, Taken};

use crate::runtime::error::{Error, Result};
use crate::runtime::step::{Call, ReadEnd, Step};

/// Reads queues, and keeps their messages until a step gives them to a sink.
pub(super) trait QueueReader: ReadEnd {
    /// The buffer whose first message is the next one. `None` if a read must come first.
    fn next_buffer(&mut self) -> Option<&mut VecDeque<MessageView>>;

    /// Reads a limited number of messages. Returns whether it has seen all that were appended.
    fn read_on(&mut self) -> Result<bool>;

    /// Whether the last read has reached the end that it knew.
    fn is_at_end(&self) -> bool;

    /// Logs once that it waits until a writer has built a lost queue.
    fn warn_of_lost_queue(&mut self, error: &Error);
}

/// After [`Step::Read`], the reader has a [next buffer](QueueReader::next_buffer).
pub(super) fn advance(reader: &mut dyn QueueReader, call: &mut Call) -> Result<Step> {
    let read = if reader.next_buffer().is_some() { Ok(false) } else { reader.read_on() };
    if read.is_ok() && reader.next_buffer().is_some() {
        return Ok(Step::Read { is_at_end: false });
    }
    match read {
        _ if call.is_further() => Ok(Step::TimedOut),
        Ok(false) => Ok(Step::Pause),
        Ok(true) => call.at_end(reader),
        Err(_) if reader.is_closed() => call.at_end(reader),
        Err(error) if error.is_of_lost_queue() && call.has_time() => {
            reader.warn_of_lost_queue(&error);
            Ok(call.wait_for(reader.arrival()?))
        }
        Err(error) => Err(error),
    }
}

pub(super) fn step<R: QueueReader>(
    reader: &mut R,
    call: &mut Call,
    window_bytes: usize,
    mut sink: ReadInto<'_>,
) -> Result<Step> {
    sink.clear();
    match advance(reader, call)? {
        Step::Read { .. } => {}
        other => return Ok(other),
    }
    // A buffer would keep the files of the messages that nobody has asked for yet.
    let may_read_on = !matches!(sink, ReadInto::Buffer { .. });
    // Without a further read, the messages are at hand, and a window would save nothing.
    let mut bytes_left = if may_read_on { window_bytes } else { usize::MAX };
    loop {
        let Some(buffer) = reader.next_buffer() else {
            if may_read_on && matches!(advance(reader, &mut Call::further()), Ok(Step::Read { .. }))
            {
                continue;
            }
            return Ok(Step::Read { is_at_end: reader.is_at_end() });
        };
        let size_bytes = buffer.front().map_or(0, MessageView::size_bytes);
        bytes_left = bytes_left.saturating_sub(size_bytes as usize);
        if sink.move_from(buffer) != Some(Taken::Yes) || bytes_left == 0 {
            let is_at_end = reader.next_buffer().is_none() && reader.is_at_end();
            return Ok(Step::Read { is_at_end });
        }
    }
}
