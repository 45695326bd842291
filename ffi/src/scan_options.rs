//! The options of a scan, and of a cursor over the whole log.

use engine::{OnDamage, Result, Scan, ScanOptions, Status};

use crate::arguments::{invalid, physical_offset};
use crate::bookmark::bookmark_of;
use crate::filter::cairn_filter;
use crate::open_struct::{self, OpenStruct};
use crate::store::cairn_store;
use crate::text::cairn_str;

/// What a scan does when it meets damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i32)]
pub enum cairn_on_damage {
    /// It gives `CAIRN_STATUS_CORRUPTION`, and stays there.
    Fail = 0,
    /// It continues with the next intact record, and verifies all CRCs for that. It reports the
    /// damaged range, logs a warning, and counts the range in the metrics. A batch beside the range
    /// can be incomplete. A file that is missing or cannot be read is still an error.
    Skip = 1,
}

/// Which messages a scan returns, and in which order. With its initial value it returns all, from
/// the oldest one on. The pointers are needed only during the call that takes the options.
#[derive(Debug, Clone, Copy)]
#[repr(C)]
pub struct cairn_scan_options {
    /// Set by `CAIRN_SCAN_OPTIONS_INIT`.
    pub struct_size: u32,
    /// A `cairn_on_damage`.
    pub on_damage: i32,
    /// The physical offset at which the scan begins, such as a `cairn_cursor_offset`. Forwards,
    /// NULL and 0 mean the oldest message. A reverse scan returns the messages before this offset,
    /// and NULL means the end of the log.
    pub from_offset: *const i64,
    /// The physical offset at which the scan ends for good, or NULL. Forwards, it returns the
    /// messages that begin before this offset. A reverse scan returns those that begin at or after
    /// it.
    pub until: *const i64,
    /// Only messages of this topic, from all its queues. Empty for all topics.
    pub topic: cairn_str,
    /// A filter, or NULL for all messages.
    pub filter: *const cairn_filter,
    /// If this is not 0, the newest message comes first. Such a scan cannot wait. Without `until`,
    /// it ends at the oldest message that the log still has.
    pub reverse: u32,
    /// If this is not 0, the scan ends where the log is synced, in each flush mode. It asks the
    /// writer for no sync. If no writer lives, it syncs the files itself.
    pub durable: u32,
    /// A scan returns the messages of a pack or an inner batch one by one in any case, unless
    /// `whole_packs` is set. If this is not 0, each record also comes without its compression, and
    /// so does each message of a pack that has fewer bytes than messages. Version 0.6 can have
    /// stored such a pack. Its messages share one physical offset, so a scan that continues there
    /// repeats them.
    pub unpack: u32,
    /// Must be 0.
    pub reserved: u32,
    /// Only messages whose store time is this one or later, in milliseconds since the Unix epoch.
    /// It is the earlier limit in a reverse scan, too. NULL for no limit.
    pub from_time: *const i64,
    /// Only messages whose store time is this one or earlier, in the same unit. NULL for no limit.
    /// A scan that waits ends for good once the newest message of the log is later, unless RocketMQ
    /// writes the log.
    pub until_time: *const i64,
    /// Only messages with this key, or with this unique key. It has no space. Empty for all
    /// messages.
    pub key: cairn_str,
    /// The name under which the store keeps the position of a cursor, which `cairn_cursor_commit`
    /// saves. It has 1 to 127 letters, digits, `%`, `-`, `_` and `|`. Empty for none.
    ///
    /// The cursor begins at the saved position, and with a new name at the oldest message. A
    /// `from_offset` that is not NULL replaces the position at once, and so does a bookmark.
    /// Without these, the call gives `CAIRN_STATUS_INVALID_ARGUMENT` if the name has had another
    /// topic, key or filter.
    ///
    /// The cursor returns only durable messages, and cannot be a reverse one. It holds the name
    /// until it is freed or its store is closed. Meanwhile, others get `CAIRN_STATUS_STORE_LOCKED`.
    pub name: cairn_str,
    /// If this is not 0, the scan returns each pack or inner batch as one message, and cannot begin
    /// inside one. `unpack` must then be 0.
    pub whole_packs: u32,
    /// Must be 0.
    pub reserved_2: u32,
    /// The text of the `cairn_bookmark` at which the scan begins. Empty for none. The scan cannot
    /// be a reverse one, or have another `from_offset` than 0.
    pub bookmark: cairn_str,
    /// The physical offset at which a new name begins, such as the end of the log, or NULL. It does
    /// not move a name that has a position. Without a name, it counts if the scan has neither a
    /// bookmark nor a `from_offset`.
    pub initial_offset: *const i64,
}

// SAFETY: the struct has only numbers and raw pointers, without padding.
unsafe impl OpenStruct for cairn_scan_options {
    const MIN_SIZE: usize = std::mem::offset_of!(cairn_scan_options, from_offset);
}

/// Begins a scan, which may have a name if its caller `can_commit`. The caller is inside the fence
/// of the store.
///
/// # Safety
///
/// - `options` is null, or readable as its `struct_size` says.
/// - Each of its pointers is null or valid.
pub(crate) unsafe fn open_scan(
    store: &cairn_store,
    options: *const cairn_scan_options,
    can_commit: bool,
) -> Result<Scan> {
    // SAFETY: the caller gives the same guarantee.
    let given = unsafe { open_struct::read(options, "options") }?;
    // SAFETY: the caller guarantees that this is readable for its length.
    let topic = unsafe { given.topic.text("topic", Status::TopicIllegal) }?;
    // SAFETY: the caller guarantees that this is null or live.
    let filter = unsafe { given.filter.as_ref() };
    // SAFETY: the caller guarantees that this is null or readable.
    let from_offset = unsafe { given.from_offset.as_ref() };
    // SAFETY: the caller guarantees that this is null or readable.
    let until = unsafe { given.until.as_ref() };
    // SAFETY: the caller guarantees that this is null or readable.
    let from_time = unsafe { given.from_time.as_ref() };
    // SAFETY: the caller guarantees that this is null or readable.
    let until_time = unsafe { given.until_time.as_ref() };
    // SAFETY: the caller guarantees that this is readable for its length.
    let key = unsafe { given.key.text("key", Status::InvalidArgument) }?;
    // SAFETY: the caller guarantees that this is readable for its length.
    let name = unsafe { given.name.text("name", Status::InvalidArgument) }?;
    // SAFETY: the caller guarantees that this is readable for its length.
    let bookmark = unsafe { given.bookmark.text("bookmark", Status::InvalidArgument) }?;
    // SAFETY: the caller guarantees that this is null or readable.
    let initial = unsafe { given.initial_offset.as_ref() };

    if !name.is_empty() && !can_commit {
        return Err(invalid("only a cursor can have a name, because a callback cannot commit")
            .advise("use cairn_cursor_open_with"));
    }
    if given.reserved != 0 {
        return Err(invalid("options.reserved is not zero").expected(0, given.reserved));
    }
    if given.reserved_2 != 0 {
        return Err(invalid("options.reserved_2 is not zero").expected(0, given.reserved_2));
    }
    let mut options = ScanOptions::new().reverse(given.reverse != 0).durable(given.durable != 0);
    match (given.unpack != 0, given.whole_packs != 0) {
        (true, true) => return Err(invalid("options.unpack and options.whole_packs are both set")),
        (false, false) => {}
        (unpack, _) => options = options.unpack(unpack),
    }
    options.topic = Some(topic).filter(|topic| !topic.is_empty());
    options.key = Some(key).filter(|key| !key.is_empty());
    options.name = Some(name).filter(|name| !name.is_empty());
    options.from_time = from_time.copied();
    options.until_time = until_time.copied();
    options.filter = filter.map(|filter| cairn_filter::engine_filter(Some(filter)));
    options.from_offset = from_offset.map(|it| physical_offset(*it, "from_offset")).transpose()?;
    options.bookmark = bookmark_of(bookmark)?;
    options.initial_offset =
        initial.map(|it| physical_offset(*it, "initial_offset")).transpose()?;
    options.until = until.map(|it| physical_offset(*it, "until")).transpose()?;
    options.on_damage = match given.on_damage {
        known if known == cairn_on_damage::Fail as i32 => OnDamage::Fail,
        known if known == cairn_on_damage::Skip as i32 => OnDamage::Skip,
        other => return Err(invalid("on_damage is no cairn_on_damage").expected("0 or 1", other)),
    };
    store.opened.scan_with(&options)
}
