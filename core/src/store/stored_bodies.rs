//! Compresses messages in the process of their caller, before they go to a leader or a broker, and
//! refuses oversized ones before they are copied. The log does that itself for the appends that
//! reach it directly.

use std::ops::Range;

use cairnlog_log::Pending;
use cairnlog_log::bindings::Input;
use cairnlog_log::internals::{Appends, Caller, MAX_CONTENT_BYTES, StoredBody};

use super::Store;
use super::kind::Kind;
use crate::files::codec::batch::check_uncompressed;
use crate::options::StoreOptions;
use crate::runtime::error::Result;
use crate::types::message::Message;
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// A smaller body is left to the leader, because its copy takes little memory.
const LARGE_BODY_BYTES: usize = 8 << 20;

fn needs_step(message: &Message<'_>) -> bool {
    StoredBody::is_needed(message) || message.body.len() > LARGE_BODY_BYTES
}

impl Kind {
    /// The store's `max_message_size_bytes`, as far as it matters for so many bytes.
    fn size_limit_for(&self, bytes: usize) -> Result<u32> {
        let readable = self.backend().readable();
        match (self, readable.options().map(|options| options.max_message_size_bytes)) {
            // Only the broker knows its limit.
            (Self::Cluster(_), _) | (_, None) => Ok(u32::MAX),
            // Another process can have raised the limit since.
            (Self::Shared(_), Some(known)) if bytes > known as usize => {
                let options = Store::options_in_effect(readable.path(), &StoreOptions::default())?;
                Ok(options.max_message_size_bytes)
            }
            (_, Some(known)) => Ok(known),
        }
    }

    pub(super) fn check_growth(&self, input: Input, bytes: Range<usize>) -> Result<()> {
        let end = bytes.end;
        input.check_growth(bytes, || match (self, input) {
            (Self::Cluster(handle), Input::Batch) => Ok(handle.max_message_size_bytes()),
            // The body may still be compressed.
            (Self::Cluster(_), Input::Body) => Ok(MAX_CONTENT_BYTES as u32),
            _ => self.size_limit_for(end),
        })
    }

    /// Checks a body that its program has compressed. The size of its content is not known before.
    fn compressed_body<'m>(&self, message: &Message<'m>) -> Result<StoredBody<'m>> {
        if let Self::Cluster(handle) = self {
            return StoredBody::of(message, handle.max_message_size_bytes());
        }
        match StoredBody::of(message, self.size_limit_for(0)?) {
            Err(error) if error.status() == Status::BodyTooLarge => {
                StoredBody::of(message, self.size_limit_for(usize::MAX)?)
            }
            checked => checked,
        }
    }

    fn stored_body<'m>(&self, message: &Message<'m>) -> Result<StoredBody<'m>> {
        let stored = if message.is_compressed() {
            self.compressed_body(message)?
        } else {
            StoredBody::of(message, self.size_limit_for(message.body.len())?)?
        };
        self.check_growth(Input::Body, 0..stored.message().body.len()).map(|()| stored)
    }

    /// Calls `append` with the message as the log gets it.
    pub(super) fn with_stored_body<T>(
        &self,
        message: &Message<'_>,
        append: impl FnOnce(&Message<'_>) -> Result<T>,
    ) -> Result<T> {
        if needs_step(message) {
            append(&self.stored_body(message)?.message())
        } else {
            append(message)
        }
    }

    /// Appends messages up to the first that fails, and adds their positions to `results`.
    pub(super) fn append_all(
        &self,
        appends: Appends<'_>,
        caller: Caller,
        results: &mut Vec<AppendResult>,
    ) -> (Pending, Result<()>) {
        let mut append = |appends: Appends<'_>| self.backend().append(appends, caller, results);
        let refused = |error| (Pending::done(), Err(error));
        match appends {
            _ if matches!(self, Self::Exclusive(_)) => append(appends),
            Appends::Each(messages) if !messages.iter().any(needs_step) => append(appends),
            Appends::Each(messages) => {
                let mut stored = Vec::new();
                let add = |message| self.stored_body(message).map(|body| stored.push(body));
                let checked = messages.iter().try_for_each(add);
                let messages: Vec<_> = stored.iter().map(StoredBody::message).collect();
                let (pending, appended) = append(Appends::Each(&messages));
                (pending, appended.and(checked))
            }
            Appends::At(message, offset) => self
                .with_stored_body(message, |message| Ok(append(Appends::At(message, offset))))
                .unwrap_or_else(refused),
            Appends::Batch(batch, _) | Appends::InnerBatch(batch) => {
                let checked = check_uncompressed(&batch.shared)
                    .and_then(|()| self.check_growth(Input::Batch, 0..batch.items.len()));
                checked.map_or_else(refused, |()| append(appends))
            }
        }
    }
}
