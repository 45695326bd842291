//! Compares the keys of a message with a wanted one. The key index has two kinds under the same
//! hash: the message's own id, which is its unique key, and its other keys.

use cairnlog_log::MessageView;

use crate::files::codec::RecordView;
use crate::files::codec::properties::PROPERTY_UNIQUE_KEY;
use crate::indexes::index::KeyQuery;
use crate::runtime::error::Result;

/// Which keys of a message count.
#[derive(Debug, Clone, Copy)]
pub(crate) enum KeyKind {
    Any,
    /// Those of the stored record, and none of a message in a pack.
    OfRecord,
    OwnId,
    /// The keys of a message that has no id of its own.
    InPlaceOfId,
}

impl KeyKind {
    /// Finds the message that an id names. Traces and replies have the id of another message as a
    /// key, so a message's own id comes first. `find` gives the newest stored record.
    pub(crate) fn find_id(
        id: &str,
        find: impl Fn(Self) -> Result<Vec<MessageView>>,
    ) -> Result<Option<MessageView>> {
        let messages = |kind: Self| kind.messages_in(find(kind)?, id, usize::MAX);
        // All messages of a pack have its id.
        match messages(Self::OwnId)?.into_iter().next() {
            None => Ok(messages(Self::InPlaceOfId)?.pop()),
            found => Ok(found),
        }
    }

    /// The last messages that a key selects in the stored records that it has found.
    pub(crate) fn messages_in(
        self,
        mut records: Vec<MessageView>,
        key: &str,
        max_messages: usize,
    ) -> Result<Vec<MessageView>> {
        if !records.iter().any(|stored| stored.record().is_pack()) {
            return Ok(records);
        }
        let mut newest_first = Vec::new();
        while newest_first.len() < max_messages
            && let Some(stored) = records.pop()
        {
            match self.packed(&stored.record(), key, max_messages - newest_first.len())? {
                Some(packed) => newest_first.extend(packed.into_iter().rev()),
                None => newest_first.push(stored),
            }
        }
        newest_first.reverse();
        Ok(newest_first)
    }

    /// `None` if the record is itself the message.
    fn packed(
        self,
        stored: &RecordView<'_>,
        key: &str,
        max_messages: usize,
    ) -> Result<Option<Vec<MessageView>>> {
        let mut packed = MessageView::packed_with_key(stored, key, max_messages)?;
        packed.iter_mut().for_each(|all| all.retain(|it| self.counts_in(&it.record(), key)));
        Ok(packed)
    }

    /// Whether a key that finds a message is of this kind.
    fn counts_in(self, message: &RecordView<'_>, key: &str) -> bool {
        let own_id = || message.properties().find(PROPERTY_UNIQUE_KEY);
        match self {
            Self::Any => true,
            Self::OfRecord => message.has_own_key(key),
            Self::OwnId => own_id() == Some(key.as_bytes()),
            Self::InPlaceOfId => own_id().is_none(),
        }
    }
}

/// Whether a stored record has this topic and key, and may have been stored in this time. The key
/// index also has prepared records, which are no messages.
pub(super) fn has_key(record: &RecordView<'_>, query: &KeyQuery<'_>, kind: KeyKind) -> bool {
    let packed = || match kind {
        KeyKind::Any | KeyKind::OfRecord => None,
        KeyKind::OwnId | KeyKind::InPlaceOfId => kind.packed(record, query.key, usize::MAX).ok()?,
    };
    record.is_queued()
        && record.may_be_stored_within(query.begin_ms, query.end_ms, query.now_ms)
        && record.topic() == query.topic
        && record.is_found_by(query.key)
        && packed().map_or_else(|| kind.counts_in(record, query.key), |found| !found.is_empty())
}
