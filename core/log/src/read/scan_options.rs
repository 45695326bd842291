//! The options of a scan.

use std::sync::Arc;

use crate::commit_log::{Bookmark, Positions, SavePosition, Scan, Unpack, check_key, check_topic};
use crate::files::clock::Clock;
use crate::filter::{Filter, Selection};
use crate::followers::{NameSelection, Selected};
use crate::runtime::error::{Error, Result};
use crate::types::offset::PhysicalOffset;
use crate::types::status::Status;

/// What a scan does when it meets damage. It meets all damage in which a wanted message can be, and
/// can jump over other damage.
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
#[derive(Debug, Clone)]
#[non_exhaustive]
#[must_use]
pub struct ScanOptions<'a> {
    /// The physical offset at which the scan begins, such as the [`offset`](crate::Scan::offset) of
    /// an earlier one. Forwards, `None` and 0 mean the oldest message. A reverse scan returns the
    /// messages before this offset, and `None` means the end of the log.
    pub from_offset: Option<PhysicalOffset>,
    /// The [bookmark](crate::Scan::bookmark) at which the scan begins. The scan fails with
    /// [`Status::Corruption`] if the log before it is no longer the same, and with
    /// [`Status::OffsetOutOfRange`] if retention has removed messages after it. It cannot be a
    /// reverse one, or have another `from_offset` than 0.
    pub bookmark: Option<Bookmark>,
    /// The physical offset at which a new name begins, such as the end of the log. It does not move
    /// a name that has a position. Without a name, it counts if the scan has neither a bookmark nor
    /// a `from_offset`.
    pub initial_offset: Option<PhysicalOffset>,
    /// The physical offset at which the scan ends for good. Forwards, it returns the messages that
    /// begin before this offset. A reverse scan returns those that begin at or after it.
    pub until: Option<PhysicalOffset>,
    /// Only messages of this topic, from all its queues. It can also be a topic of the store, such
    /// as that of a group's dead letters.
    pub topic: Option<&'a str>,
    /// Only messages that match.
    pub filter: Option<Filter>,
    /// Only messages that have this key among their keys, or as their unique key. It is not empty,
    /// and has no space. A key of a pack that none of its messages has selects all of them.
    ///
    /// In a `Store`, a scan with a topic also finds a job whose message retention has deleted, as
    /// `query_key` does. It returns the newest record of the job, at the place of that record.
    pub key: Option<&'a str>,
    /// Only messages whose store time is this one or later, in milliseconds since the Unix epoch.
    /// It is the earlier limit in a reverse scan, too.
    pub from_time: Option<i64>,
    /// Only messages whose store time is this one or earlier, in milliseconds since the Unix epoch.
    /// It is the later limit in a reverse scan, too.
    ///
    /// A scan that waits ends for good once the newest message of the log is later. It does not
    /// while RocketMQ writes the log, because its store times can fall.
    pub until_time: Option<i64>,
    /// Only messages in this queue of the topic.
    #[doc(hidden)]
    pub queue_id: Option<i32>,
    /// Whether the scan also returns the records that are no messages for a program, and the
    /// messages of deleted topics.
    #[doc(hidden)]
    pub all_records: bool,
    /// Whether the newest message comes first. Such a scan cannot wait. Without `until`, it ends at
    /// the oldest message that the log still has.
    pub reverse: bool,
    /// Whether the scan ends where the log is synced, in each flush mode. It asks the writer for no
    /// sync. If no writer lives, it syncs the files itself, and fails if that sync does.
    pub durable: bool,
    /// What the scan does when it meets damage.
    pub on_damage: OnDamage,
    /// Whether the scan returns the messages of a pack or an inner batch one by one, which is the
    /// default. A pack that cannot be taken apart is then damage. Otherwise it returns whole packs,
    /// and cannot begin inside one.
    pub unpack: bool,
    /// Whether the program has asked for that by name.
    is_unpack_named: bool,
    /// The name under which the store keeps the position of the scan, which
    /// [`commit`](crate::Scan::commit) saves. It has 1 to 127 letters, digits, `%`, `-`, `_` and
    /// `|`.
    ///
    /// The scan begins at the saved position, and with a new name at the oldest message. A
    /// `from_offset` or a bookmark replaces the position at once. Without one, the scan fails with
    /// [`Status::InvalidArgument`] if the name has had another topic, key or filter.
    ///
    /// The scan returns only durable messages. It holds the name until it is dropped or its store
    /// is closed, and cannot be a reverse one.
    pub name: Option<&'a str>,
    /// Describes what the caller tests of each message itself, so that a name can remember it.
    #[doc(hidden)]
    pub tested_later: String,
    /// Whether another scan will [continue](Self::continuing) this one before it is read. It then
    /// need not search for the jobs with its key.
    #[doc(hidden)]
    pub is_only_opened: bool,
    /// These are from the scan that it continues.
    pub(super) held_name: Option<Arc<dyn SavePosition>>,
    pub(super) positions: Option<Arc<Positions>>,
    pub(super) began_at: Option<PhysicalOffset>,
}

impl Default for ScanOptions<'_> {
    fn default() -> Self {
        Self {
            from_offset: None,
            bookmark: None,
            initial_offset: None,
            until: None,
            topic: None,
            filter: None,
            key: None,
            from_time: None,
            until_time: None,
            queue_id: None,
            all_records: false,
            reverse: false,
            durable: false,
            on_damage: OnDamage::default(),
            unpack: true,
            is_unpack_named: false,
            name: None,
            tested_later: String::new(),
            is_only_opened: false,
            held_name: None,
            positions: None,
            began_at: None,
        }
    }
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

    /// Sets [`bookmark`](#structfield.bookmark).
    pub fn bookmark(self, bookmark: Bookmark) -> Self {
        Self { bookmark: Some(bookmark), ..self }
    }

    /// Sets [`initial_offset`](#structfield.initial_offset).
    pub fn initial_offset(self, offset: PhysicalOffset) -> Self {
        Self { initial_offset: Some(offset), ..self }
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
    ///
    /// With true, each record also comes without its compression, and so does each message of a
    /// pack that has fewer bytes than messages. Version 0.6 can have stored such a pack. Its
    /// messages share one physical offset, so a scan that continues there repeats them.
    pub fn unpack(self, unpack: bool) -> Self {
        Self { unpack, is_unpack_named: true, ..self }
    }

    pub(super) fn unpacked(&self) -> Unpack {
        match (self.unpack, self.is_unpack_named) {
            (false, _) => Unpack::Nothing,
            (true, false) => Unpack::Packs,
            (true, true) => Unpack::All,
        }
    }

    /// For a scan of the records as they are stored.
    #[doc(hidden)]
    pub fn all_records(self) -> Self {
        Self { all_records: true, unpack: false, ..self }
    }

    /// Sets [`name`](#structfield.name).
    pub fn name(self, name: &'a str) -> Self {
        Self { name: Some(name), ..self }
    }

    /// For a scan that continues one with these options at an offset. If that still exists, they
    /// share its name and its present time.
    #[doc(hidden)]
    pub fn continuing(self, scan: Option<&Scan>, offset: PhysicalOffset) -> Self {
        let began_at = Some(self.first_offset().unwrap_or_default());
        let positions = scan.map(|scan| Arc::clone(scan.positions()));
        let options = Self { began_at, positions, is_only_opened: false, ..self };
        match scan.and_then(Scan::held_name) {
            Some(name) => options.holding(Arc::clone(name), offset),
            None => options.only_from(offset),
        }
    }

    pub(super) fn holding(self, name: Arc<dyn SavePosition>, offset: PhysicalOffset) -> Self {
        Self { name: None, held_name: Some(name), ..self }.only_from(offset).durable(true)
    }

    fn only_from(self, offset: PhysicalOffset) -> Self {
        Self { bookmark: None, initial_offset: None, ..self }.from_offset(offset)
    }

    /// The offset that the program has given, in either form.
    pub(super) fn given_offset(&self) -> Option<PhysicalOffset> {
        self.bookmark.as_ref().map(Bookmark::offset).or(self.from_offset)
    }

    /// The offset at which the scan begins, unless its name has a position.
    pub(super) fn first_offset(&self) -> Option<PhysicalOffset> {
        self.given_offset().or(self.initial_offset)
    }

    pub(super) fn name_selection(&self) -> NameSelection {
        let Self { topic, queue_id, key, ref filter, ref tested_later, .. } = *self;
        NameSelection::of(&Selected { topic, queue_id, key, filter: filter.as_ref(), tested_later })
    }

    pub(super) fn check_start(&self) -> Result<()> {
        let what = match self.bookmark {
            Some(_) if self.reverse => return Err(Scan::refusal_of_bookmark()),
            Some(_) if self.from_offset.is_some_and(|from| from.get() > 0) => {
                "a scan begins at a bookmark or at an offset, and has got both"
            }
            None if self.reverse && self.initial_offset.is_some() => {
                "a reverse scan cannot have an initial offset"
            }
            _ => return Ok(()),
        };
        Err(Error::new(Status::InvalidArgument, what))
    }

    /// Refuses a topic, a key or times that have no meaning.
    pub(super) fn check(&self, clock: &dyn Clock) -> Result<()> {
        self.check_start()?;
        self.topic.map_or(Ok(()), check_topic)?;
        self.key.map_or(Ok(()), check_key)?;
        self.from_time.map_or(Ok(()), |time| clock.check_not_seconds(time, "from_time"))?;
        self.until_time.map_or(Ok(()), |time| clock.check_not_seconds(time, "until_time"))?;
        match self.from_time.zip(self.until_time) {
            Some((from, until)) if self.reverse && from > until => {
                let what = "from_time is the earlier limit, also in a reverse scan";
                Err(Error::new(Status::InvalidArgument, what)
                    .expected(format!("a from_time of at most {until}"), from))
            }
            _ => Ok(()),
        }
    }
}

impl Selection {
    pub fn of(options: &ScanOptions<'_>) -> Self {
        let earliest_ms = options.from_time.unwrap_or(i64::MIN);
        Self {
            topic: options.topic.map(str::to_owned),
            queue_id: options.queue_id,
            filter: options.filter.clone(),
            key: options.key.map(str::to_owned),
            store_times: earliest_ms..=options.until_time.unwrap_or(i64::MAX),
            time_limit: None,
            unpacks: options.unpack,
            stand_ins: Vec::new(),
            all_records: options.all_records,
        }
    }
}
