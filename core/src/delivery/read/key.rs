//! Compares the keys of a message with a wanted one. The key index has two kinds under the same
//! hash: the message's own id, which is its unique key, and its other keys.

use crate::files::codec::RecordView;
use crate::files::codec::properties::PROPERTY_UNIQUE_KEY;
use crate::indexes::index::KeyQuery;
use crate::runtime::error::Result;

/// Which keys of a message count.
#[derive(Debug, Clone, Copy)]
pub(crate) enum KeyKind {
    Any,
    OwnId,
    /// The keys of a message that has no id of its own.
    InPlaceOfId,
}

impl KeyKind {
    /// Finds the message that an id names. Traces and replies have the id of another message as a
    /// key, so a message's own id comes first.
    pub(crate) fn find_id<T>(find: impl Fn(Self) -> Result<Vec<T>>) -> Result<Option<T>> {
        match find(Self::OwnId)?.pop() {
            None => Ok(find(Self::InPlaceOfId)?.pop()),
            found => Ok(found),
        }
    }
}

/// Whether a message has this topic and key, and may have been stored in this time. The key index
/// also has prepared records, which are no messages.
pub(super) fn has_key(record: &RecordView<'_>, query: &KeyQuery<'_>, kind: KeyKind) -> bool {
    let own_id = || record.properties().find(PROPERTY_UNIQUE_KEY);
    record.is_queued()
        && record.may_be_stored_within(query.begin_ms, query.end_ms, query.now_ms)
        && record.topic() == query.topic
        && match kind {
            KeyKind::Any => record.is_found_by(query.key),
            KeyKind::OwnId => own_id() == Some(query.key.as_bytes()),
            KeyKind::InPlaceOfId => own_id().is_none() && record.has_key(query.key),
        }
}
