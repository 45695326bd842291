//! What a name selects. A name has one position, so with another selection, its scan would miss the
//! messages that it has passed as unwanted.

use std::fmt;

use crate::filter::Filter;

/// With the longest topic, this still fits into a slot.
const MAX_TEXT_BYTES: usize = 180;
const ELLIPSIS: &str = "...";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NameSelection {
    /// Empty for all topics.
    topic: String,
    /// The other conditions, perhaps shortened, and the CRC-32 of their whole text.
    conditions: String,
    hash: u32,
}

/// The options of a scan that a name remembers.
pub(crate) struct Selected<'a> {
    /// It has at most 255 bytes.
    pub(crate) topic: Option<&'a str>,
    pub(crate) queue_id: Option<i32>,
    pub(crate) key: Option<&'a str>,
    pub(crate) filter: Option<&'a Filter>,
    /// What the caller of the scan tests itself.
    pub(crate) tested_later: &'a str,
}

impl NameSelection {
    pub(crate) fn of(selected: &Selected<'_>) -> Self {
        let filter = selected.filter.filter(|filter| !filter.is_all());
        let parts = [
            Some(selected.tested_later.to_owned()).filter(|text| !text.is_empty()),
            selected.queue_id.map(|id| format!("queue={id}")),
            selected.key.map(|key| format!("key={key}")),
            filter.map(|filter| format!("filter={}", filter.canonical_text())),
        ];
        let mut conditions = parts.into_iter().flatten().collect::<Vec<_>>().join(" ");
        let hash = crc32fast::hash(conditions.as_bytes());
        if conditions.len() > MAX_TEXT_BYTES {
            conditions.truncate(conditions.floor_char_boundary(MAX_TEXT_BYTES - ELLIPSIS.len()));
            conditions.push_str(ELLIPSIS);
        }
        Self { topic: selected.topic.unwrap_or_default().to_owned(), conditions, hash }
    }

    pub(super) fn topic(&self) -> Option<&str> {
        Some(&*self.topic).filter(|topic| !topic.is_empty())
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(&self.hash.to_be_bytes());
        for text in [&self.topic, &self.conditions] {
            bytes.push(text.len() as u8);
            bytes.extend_from_slice(text.as_bytes());
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let (hash, mut rest) = bytes.split_first_chunk()?;
        let mut text = || {
            let length = usize::from(*rest.split_off_first()?);
            str::from_utf8(rest.split_off(..length)?).ok().map(str::to_owned)
        };
        let selection =
            Self { topic: text()?, conditions: text()?, hash: u32::from_be_bytes(*hash) };
        (selection.conditions.len() <= MAX_TEXT_BYTES).then_some(selection)
    }
}

impl fmt::Display for NameSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.topic(), &*self.conditions) {
            (None, "") => f.write_str("*"),
            (None, conditions) => f.write_str(conditions),
            (Some(topic), "") => write!(f, "topic={topic}"),
            (Some(topic), conditions) => write!(f, "topic={topic} {conditions}"),
        }
    }
}
