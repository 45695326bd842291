//! Keeps the messages that were read before the program has asked for them. Neither the position
//! nor a commit covers these.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use super::message_view::MessageView;
use super::{Bookmark, ReadInto, Scan, Source, Taken, check_was_read};
use crate::runtime::error::Result;
use crate::runtime::step::{Call, Step};
use crate::types::offset::PhysicalOffset;

/// The window of [`ReadAhead::fill`] grows with each read. So a program that stops early has paid
/// for little more than it has got.
const FIRST_WINDOW_BYTES: usize = 4 << 10;
const MAX_WINDOW_BYTES: usize = 1 << 20;
/// The most messages that it reads ahead.
const MAX_MESSAGES: usize = 512;
/// The least window and the most messages if the caller pays for a change of threads.
const LONG_WINDOW_BYTES: usize = 64 << 10;
const MAX_LONG_MESSAGES: usize = 8192;

/// A scan or a tail, and the messages that it has given and the program has not got.
#[derive(Debug)]
pub struct ReadAhead<S: ?Sized = dyn Source> {
    ahead: VecDeque<MessageView>,
    window_bytes: usize,
    /// Whether the last step has reached the end.
    is_at_end: bool,
    /// Replace it only by one with the same position.
    pub source: S,
}

impl<S: Source> ReadAhead<S> {
    /// Continues a source.
    pub fn new(source: S) -> Self {
        Self { ahead: VecDeque::new(), window_bytes: FIRST_WINDOW_BYTES, is_at_end: false, source }
    }
}

impl<S: Source + ?Sized> ReadAhead<S> {
    /// Like [`Source::step`], but begins with the messages that were read ahead. If there are
    /// some, a call for further messages takes only these.
    #[inline]
    pub fn step(
        &mut self,
        call: &mut Call,
        window_bytes: usize,
        mut sink: ReadInto<'_>,
    ) -> Result<Step> {
        if self.ahead.is_empty() {
            let step = self.source.step(call, window_bytes, sink);
            return self.after(step);
        }
        sink.clear();
        let mut taken = Some(Taken::Yes);
        while taken == Some(Taken::Yes) {
            taken = sink.move_from(&mut self.ahead);
        }
        // Another step would replace the views.
        if taken.is_none() && !call.is_further() && matches!(sink, ReadInto::Function(_)) {
            let further = self.source.step(&mut Call::further(), window_bytes, sink);
            self.is_at_end = matches!(further, Ok(Step::Read { is_at_end: true }));
        }
        Ok(Step::Read { is_at_end: self.is_at_end && self.ahead.is_empty() })
    }

    /// Takes a step for [`Self::take`], unless there is a message already. After [`Step::Read`],
    /// it has the `wanted` number, or all that are near. A `long` step reads further ahead.
    pub fn fill(&mut self, call: &mut Call, wanted: usize, is_long: bool) -> Result<Step> {
        if self.ahead.is_empty() {
            let (least_window, max) =
                if is_long { (LONG_WINDOW_BYTES, MAX_LONG_MESSAGES) } else { (0, MAX_MESSAGES) };
            let window_bytes = self.window_bytes.max(least_window);
            let sink = ReadInto::Buffer { buffer: &mut self.ahead, max };
            let step = self.source.step(call, window_bytes, sink);
            match self.after(step)? {
                Step::Read { is_at_end: true } => {}
                Step::Read { .. } => {
                    let growth = if is_long { 4 } else { 2 };
                    self.window_bytes = MAX_WINDOW_BYTES.min(growth * window_bytes);
                }
                other => return Ok(other),
            }
        }
        while self.ahead.len() < wanted {
            let sink = ReadInto::Buffer { buffer: &mut self.ahead, max: wanted };
            match self.source.step(&mut Call::further(), MAX_WINDOW_BYTES, sink) {
                Ok(Step::Read { is_at_end }) => self.is_at_end = is_at_end,
                _ => break,
            }
        }
        Ok(Step::Read { is_at_end: self.is_at_end })
    }

    #[inline]
    fn after(&mut self, step: Result<Step>) -> Result<Step> {
        self.is_at_end = match step {
            Ok(Step::Read { is_at_end }) => is_at_end,
            Ok(Step::Pause) | Err(_) => false,
            Ok(Step::Wait(_) | Step::TimedOut | Step::End) => true,
        };
        step
    }

    /// Whether a short [`Self::fill`] would read only messages that have come since the last step,
    /// and so are in memory.
    #[must_use]
    pub fn is_caught_up(&self, wanted: usize) -> bool {
        self.is_at_end && wanted <= MAX_MESSAGES
    }

    /// The number of messages that were read ahead.
    #[must_use]
    #[inline]
    pub fn count(&self) -> usize {
        self.ahead.len()
    }

    /// Returns the next message that was read ahead.
    #[inline]
    pub fn take(&mut self) -> Option<MessageView> {
        self.ahead.pop_front()
    }

    /// Takes back the last message that it has given.
    pub fn put_back(&mut self, message: MessageView) {
        self.ahead.push_front(message);
    }

    /// The position after the messages that it has given.
    #[must_use]
    pub fn position(&self) -> u64 {
        let ahead = self.ahead.front().map(|next| self.source.resume_before(next));
        ahead.unwrap_or_else(|| self.source.resume_at())
    }

    /// See [`Scan::skipped`].
    #[must_use]
    pub fn skipped(&self) -> &[Range<PhysicalOffset>] {
        self.source.as_scan().map_or(&[], Scan::skipped)
    }

    /// Returns what commits the position, or an earlier offset. That waits for a sync, and needs no
    /// lock of this value.
    pub fn prepare_commit(
        &self,
        offset: Option<PhysicalOffset>,
    ) -> Result<impl FnOnce() -> Result<()> + Send + use<S>> {
        let (name, positions) = Scan::name_of(self.source.as_scan())?;
        let name = Arc::clone(name);
        let positions = Arc::clone(positions);
        let offset = self.or_position(offset)?;
        Ok(move || name.commit(&positions, offset))
    }

    /// The bookmark of the position, or of an earlier offset.
    pub fn bookmark(&self, offset: Option<PhysicalOffset>) -> Result<Bookmark> {
        let scan = Scan::with_bookmarks(self.source.as_scan())?;
        scan.bookmark_at(self.or_position(offset)?)
    }

    fn or_position(&self, offset: Option<PhysicalOffset>) -> Result<PhysicalOffset> {
        let position = PhysicalOffset::new(self.position());
        offset.map_or(Ok(position), |offset| check_was_read(offset, position).map(|()| offset))
    }

    /// Lets another scan have the name, even if a scan that continues this one still exists.
    pub fn release_name(&self) {
        self.source.as_scan().and_then(Scan::held_name).iter().for_each(|name| name.release());
    }
}
