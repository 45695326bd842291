//! The options of a scan.

use crate::filter::Filter;
use crate::types::offset::PhysicalOffset;

/// What a scan does when it meets damage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnDamage {
    /// It fails with [`Status::Corruption`](crate::Status::Corruption), and stays there.
    #[default]
    Fail,
    /// It continues with the next intact record, and verifies all CRCs for that. It lists the
    /// damaged range in [`Scan::skipped`](crate::Scan::skipped), logs a warning, and counts the
    /// range in [`Metrics::skipped_bytes`](crate::Metrics::skipped_bytes). A batch beside the range
    /// can be incomplete. A file that is missing or cannot be read is still an error.
    Skip,
}

/// Which messages a scan returns, and in which order. By default it returns all, from the oldest
/// one on.
///
/// ```
/// use cairnlog_log::{Log, Message, ScanOptions, StoreOptions};
///
/// # let directory = tempfile::tempdir()?;
/// # let log = Log::open(directory.path(), &StoreOptions::default())?;
/// log.append(&Message::new("orders", b"20 pears"))?;
/// log.append(&Message::new("orders", b"3 plums"))?;
/// let mut newest_first = log.scan_with(&ScanOptions::new().topic("orders").reverse(true))?;
/// assert_eq!(newest_first.next().transpose()?.unwrap().body(), b"3 plums");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
#[must_use]
pub struct ScanOptions<'a> {
    /// The physical offset at which the scan begins, such as the [`offset`](crate::Scan::offset) of
    /// an earlier one. Forwards, `None` and 0 mean the oldest message. A reverse scan returns the
    /// messages before this offset, and `None` means the end of the log.
    pub from_offset: Option<PhysicalOffset>,
    /// The physical offset at which the scan ends for good. Forwards, it returns the messages that
    /// begin before this offset. A reverse scan returns those that begin at or after it.
    pub until: Option<PhysicalOffset>,
    /// Only messages of this topic, from all its queues.
    pub topic: Option<&'a str>,
    /// Only messages that match.
    pub filter: Option<Filter>,
    /// Only messages with this key, or with this unique key.
    pub key: Option<&'a str>,
    /// Only messages whose store time is this one or later, in milliseconds since the Unix epoch.
    /// It is the earlier limit in a reverse scan, too.
    pub from_time: Option<i64>,
    /// Only messages whose store time is this one or earlier, in milliseconds since the Unix epoch.
    pub until_time: Option<i64>,
    /// Only messages in this queue of the topic.
    #[doc(hidden)]
    pub queue_id: Option<i32>,
    /// Whether the newest message comes first. Such a scan cannot wait. Without `until`, it ends at
    /// the oldest message that the log still has.
    pub reverse: bool,
    /// Whether the scan ends where the log is synced, in each flush mode. It starts no sync.
    pub durable: bool,
    /// What the scan does when it meets damage.
    pub on_damage: OnDamage,
    /// Whether the scan returns the messages of a pack or an inner batch one by one, and each body
    /// without its compression. The filter then tests each message.
    ///
    /// Until the last message of a pack, the scan's offset stays before the pack. So a scan that
    /// begins there repeats a half-read pack, and loses nothing. A pack that cannot be taken apart
    /// is damage.
    pub unpack: bool,
}

impl<'a> ScanOptions<'a> {
    /// The defaults.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets [`from_offset`](#structfield.from_offset).
    pub fn from_offset(self, offset: PhysicalOffset) -> Self {
        Self { from_offset: Some(offset), ..self }
    }

    /// Sets [`until`](#structfield.until).
    pub fn until(self, offset: PhysicalOffset) -> Self {
        Self { until: Some(offset), ..self }
    }

    /// Sets [`topic`](#structfield.topic).
    pub fn topic(self, topic: &'a str) -> Self {
        Self { topic: Some(topic), ..self }
    }

    /// Sets [`filter`](#structfield.filter).
    pub fn filter(self, filter: Filter) -> Self {
        Self { filter: Some(filter), ..self }
    }

    /// Sets [`key`](#structfield.key).
    pub fn key(self, key: &'a str) -> Self {
        Self { key: Some(key), ..self }
    }

    /// Sets [`from_time`](#structfield.from_time).
    pub fn from_time(self, timestamp_ms: i64) -> Self {
        Self { from_time: Some(timestamp_ms), ..self }
    }

    /// Sets [`until_time`](#structfield.until_time).
    pub fn until_time(self, timestamp_ms: i64) -> Self {
        Self { until_time: Some(timestamp_ms), ..self }
    }

    /// Sets [`reverse`](#structfield.reverse).
    pub fn reverse(self, reverse: bool) -> Self {
        Self { reverse, ..self }
    }

    /// Sets [`durable`](#structfield.durable).
    pub fn durable(self, durable: bool) -> Self {
        Self { durable, ..self }
    }

    /// Sets [`on_damage`](#structfield.on_damage).
    pub fn on_damage(self, on_damage: OnDamage) -> Self {
        Self { on_damage, ..self }
    }

    /// Sets [`unpack`](#structfield.unpack).
    pub fn unpack(self, unpack: bool) -> Self {
        Self { unpack, ..self }
    }
}
