//! The position of a cursor or a tail, as a text that a program can save anywhere.

use std::ffi::c_char;

use engine::{Bookmark, Result};

/// The position of a cursor or a tail, which you can save anywhere, such as in your database. One
/// that begins there gives `CAIRN_STATUS_CORRUPTION` if the log before it is no longer the same, as
/// after a restore or a power failure. It needs no initial value, and later versions add no fields.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_bookmark {
    /// ASCII text, which ends with a NUL byte.
    pub text: [c_char; 64],
}

impl From<Bookmark> for cairn_bookmark {
    fn from(bookmark: Bookmark) -> Self {
        let mut text = [0; 64];
        let [room @ .., _nul] = &mut text;
        room.iter_mut()
            .zip(bookmark.to_string().bytes())
            .for_each(|(to, byte)| *to = byte as c_char);
        Self { text }
    }
}

/// `None` for the empty text.
pub(crate) fn bookmark_of(text: &str) -> Result<Option<Bookmark>> {
    (!text.is_empty()).then(|| text.parse()).transpose()
}

/// Follows a topic from a bookmark on, or from its oldest message if the text is empty.
#[cfg(not(cairnlog_lite))]
pub(crate) fn follow_from(
    store: &engine::ReadableStore,
    topic: &str,
    bookmark: &str,
    filter: engine::Filter,
) -> Result<engine::Scan> {
    match bookmark_of(bookmark)? {
        Some(bookmark) => store.follow_from(topic, bookmark, filter),
        None => store.follow(topic, engine::PhysicalOffset::default(), filter),
    }
}
