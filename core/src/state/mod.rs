//! The JSON files in a store's `config/` directory: the offsets of consumer groups, the topics, and
//! how far delayed messages were delivered. cairnlog and RocketMQ use the same files.
//!
//! - A file is always replaced as a whole. So the file or its `.bak` has complete content at every
//!   moment, old or new. RocketMQ does not guarantee this when it writes (R11).
//! - cairnlog keeps fields that it does not know, and writes them back.
//! - cairnlog writes a file only when its content changed, or when the file was removed.
//! - What must be durable at once can be saved without writing the whole file: as a line in a file
//!   beside it (`.new`), until the next write.
//! - What groups acknowledge between two writes survives the end of the process in `live.rs`.
//! - If a file is damaged, its `.bak` is used, and the log has a warning. The next write keeps the
//!   damaged file under another name. Without a good `.bak`, the store does not open.

pub(crate) mod consumer_offsets;
pub(crate) mod delay_offsets;
mod live;
mod offset_set;
mod timer_check;
mod topics;

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use cairnlog_log::internals::read_checkpoint;
use serde_json::{Map, Value};

use crate::files::clock::{Clock, SystemClock};
use crate::files::config::file::{self, StateFile};
use crate::files::config::{NOTES, json};
use crate::runtime::error::{Error, OrFail, Result};
use crate::sys::disk::{Disk, OsDisk};
use crate::sys::sync::{Mutex, RwLock};
use crate::types::names::CONFIG_DIRECTORY;
use crate::types::status::Status;

pub use consumer_offsets::ConsumerOffsets;
pub use delay_offsets::DelayOffsets;
pub(crate) use json::parse as parse_json;
pub(crate) use live::{Counts, LivePosition, LogEnd, PendingRetry, Slot};
use live::{LivePositions, RecoveredPosition};
pub(crate) use offset_set::OffsetSet;
pub(crate) use timer_check::{Delivered, TimerCheck, TimerExport};
pub(crate) use topics::RetryQueue;
pub use topics::{TopicConfig, Topics};

const DATA_VERSION: &str = "dataVersion";
/// In cairnlog's own field: the end of the log for which the offsets were stored. If it is after
/// the end of the log, the file was copied later than the log.
const LOG_END: &str = "logEnd";
/// How often a reader loads a file at most, if the writer replaces it meanwhile.
const MAX_LOADS: usize = 8;

/// The content of one state file, as far as cairnlog knows its fields.
trait Content: Clone + Default {
    /// The file's name.
    const FILE: &'static str;

    /// The name of the file in this directory that has the content. RocketMQ may use another than
    /// [`Self::FILE`].
    fn file(_disk: &dyn Disk, _config: &Path) -> &'static str {
        Self::FILE
    }

    /// Takes the known fields out of the file's fields. The error says what is wrong with them.
    fn decode(fields: &mut Map<String, Value>) -> std::result::Result<Self, String>;

    /// Adds the known fields to the file's fields.
    fn encode(&self, fields: &mut Map<String, Value>);

    /// Takes in an addition that was saved after the file ([`State::save_addition`]). The file may
    /// have it already.
    fn add(&mut self, _addition: Self) {}

    /// Takes in what groups have acknowledged since the file was written.
    fn merge_recovered(&mut self, _recovered: RecoveredPosition) {}

    /// Takes in only what is done and the crashes, from a position that can be older than the file.
    fn merge_acknowledged(&mut self, _recovered: RecoveredPosition) {}
}

/// The functions that all three files have.
macro_rules! file_functions {
    ($Type:ident) => {
        impl $Type {
            /// Reads the file of a store without opening the store. Empty if there is no such file.
            /// Does not show later changes.
            ///
            /// # Errors
            ///
            /// - [`crate::Status::Corruption`]: the file is damaged and has no good `.bak`.
            /// - [`crate::Status::Io`], [`crate::Status::PermissionDenied`]: the file cannot be
            ///   read.
            pub fn read(
                store_path: impl AsRef<std::path::Path>,
            ) -> crate::runtime::error::Result<Self> {
                State::load_present(store_path.as_ref(), crate::sys::boot_id()).map(Self)
            }

            /// Loads the file while a store is opened. The errors are those of [`Self::read`].
            pub(crate) fn load(
                disk: std::sync::Arc<dyn crate::sys::disk::Disk>,
                store_path: &std::path::Path,
            ) -> crate::runtime::error::Result<Self> {
                State::load(disk, store_path).map(Self)
            }

            /// The damage of the file, if its older copy (`.bak`) was read instead.
            #[must_use]
            pub fn damage(&self) -> Option<&crate::runtime::error::Error> {
                self.0.damage.as_ref()
            }

            /// The whole content, as the file has it.
            pub(crate) fn to_json(&self) -> crate::runtime::error::Result<Vec<u8>> {
                self.0.to_json()
            }

            /// Writes and syncs the file if the content changed since the last write, or if the
            /// file was removed. Returns whether it did. Other threads can read and change the
            /// content in the meantime. After an error, the next call tries again.
            pub(crate) fn persist(&self) -> crate::runtime::error::Result<bool> {
                self.0.persist_after(|| Ok(()))
            }
        }
    };
}
use file_functions;

/// The content of a state file in memory, and the file itself.
#[derive(Debug)]
struct State<T> {
    /// The error for which an older copy was loaded instead of the file.
    damage: Option<Error>,
    /// Whether there was neither the file nor an older copy.
    was_missing: bool,
    current: RwLock<Current<T>>,
    /// Locked while the file is written, so that only one thread writes it. Lock it before
    /// `current`.
    stored: Mutex<Stored>,
}

#[derive(Debug)]
struct Current<T> {
    content: T,
    /// The number of changes since the content was loaded.
    changes: u64,
    /// The number of these changes that are in the file.
    persisted: u64,
}

#[derive(Debug)]
struct Stored {
    file: StateFile,
    /// The fields that cairnlog does not know, as they were last loaded or written.
    other: Map<String, Value>,
    /// What happened since the last write, if the store is open and this file has its groups.
    live: Option<Arc<LivePositions>>,
}

impl Stored {
    fn write(&mut self, fields: Map<String, Value>) -> Result<()> {
        let Self { file, live, .. } = self;
        let synced = live.as_ref().map_or(Ok(()), |live| live.sync_if_gone_back());
        synced.or_fail("cannot sync the live positions of", &file.path)?;
        file.write(fields, |mark| live.iter().for_each(|live| live.begin_write(mark)))?;
        live.iter().for_each(|live| live.end_write(file.mark));
        Ok(())
    }

    /// What groups have acknowledged after the content that was read, if the process that wrote it
    /// is open or was killed. `None` if that belongs to another content.
    fn recovered(&self, boot_id: u64) -> Result<Option<Vec<live::RecoveredPosition>>> {
        let recovered =
            live::recover_positions(&*self.file.disk, &self.file.path, self.file.mark, boot_id);
        recovered.or_fail("cannot read", &self.file.path)
    }

    /// See [`live::read_attendance`].
    fn attendance(&self) -> Result<HashMap<u64, bool>> {
        live::read_attendance(&*self.file.disk, &self.file.path)
            .or_fail("cannot read", &self.file.path)
    }

    /// From now on, keeps what groups acknowledge after each write. `None` if that is impossible.
    fn start_live(&mut self, boot_id: u64, log_end: LogEnd) -> Option<Arc<LivePositions>> {
        let StateFile { disk, path, mark, .. } = &self.file;
        self.live = LivePositions::start(disk, path, *mark, boot_id, log_end)
            .inspect_err(|error| {
                let what = "if the process is killed, groups get messages again";
                tracing::warn!(%error, path = %self.file.path.display(), "{what}");
            })
            .ok();
        self.live.clone()
    }
}

impl<T: Content> State<T> {
    /// Loads the file, or its `.bak` if the file is missing, empty or damaged. The content is empty
    /// if neither exists.
    fn load(disk: Arc<dyn Disk>, store_path: &Path) -> Result<Self> {
        let config = store_path.join(CONFIG_DIRECTORY);
        let path = config.join(T::file(&*disk, &config));
        // This comes first: another process may write the file now, and then remove the additions.
        let additions = file::additions(&*disk, &path, |mut fields| T::decode(&mut fields))?;
        let (file, loaded) = StateFile::load(disk, path, |mut fields| {
            let content = T::decode(&mut fields)?;
            Ok((content, fields))
        })?;
        let was_missing = loaded.is_none();
        let (mut content, other): (T, _) = loaded.unwrap_or_default();
        let changes = additions.len() as u64;
        additions.into_iter().for_each(|addition| content.add(addition));
        Ok(Self {
            damage: file.damage().cloned(),
            was_missing,
            current: RwLock::new(Current { content, changes, persisted: 0 }),
            stored: Mutex::new(Stored { file, other, live: None }),
        })
    }

    /// Loads the file with its live positions, while another process may write both.
    fn load_present(store_path: &Path, boot_id: Option<u64>) -> Result<Self> {
        let boot_id = boot_id_of_positions(store_path, boot_id);
        let mut loads = 1;
        loop {
            let state = Self::load(Arc::new(OsDisk), store_path)?;
            if state.take_left(boot_id)?
                || loads == MAX_LOADS
                || !state.stored.lock().file.is_replaced()
            {
                return Ok(state);
            }
            loads += 1;
        }
    }

    /// Takes in what groups have acknowledged since the file was written, by a process that was
    /// killed or has the store open. Not after a reboot. Returns false if the live positions belong
    /// to another content of the file.
    fn take_left(&self, boot_id: Option<u64>) -> Result<bool> {
        let Some(boot_id) = boot_id else { return Ok(true) };
        let Some(recovered) = self.stored.lock().recovered(boot_id)? else { return Ok(false) };
        self.change(|content| {
            let has_any = !recovered.is_empty();
            recovered.into_iter().for_each(|recovered| content.merge_recovered(recovered));
            has_any
        });
        Ok(true)
    }

    /// Takes in the acknowledgements that hold in a log with this end, whatever the disk has lost.
    fn take_sealed(&self, boot_id: u64, log_end: u64) -> Result<()> {
        let mut recovered = self.stored.lock().recovered(boot_id)?.unwrap_or_default();
        recovered.retain(|position| position.sealed_at <= log_end);
        self.change(|content| {
            let has_any = !recovered.is_empty();
            recovered.into_iter().for_each(|recovered| content.merge_acknowledged(recovered));
            has_any
        });
        Ok(())
    }

    fn read<R>(&self, look: impl FnOnce(&T) -> R) -> R {
        look(&self.current.read().content)
    }

    /// Calls `change` with the content. `change` returns whether it changed anything, and so does
    /// this.
    fn change(&self, change: impl FnOnce(&mut T) -> bool) -> bool {
        let mut current = self.current.write();
        let changed = change(&mut current.content);
        current.changes += u64::from(changed);
        changed
    }

    fn to_json(&self) -> Result<Vec<u8>> {
        let mut fields = self.stored.lock().other.clone();
        self.read(T::clone).encode(&mut fields);
        json::encode(fields).map_err(|error| Error::new(Status::Internal, error))
    }

    /// Takes over the content that another store has.
    fn replace(&self, text: &[u8]) -> Result<()> {
        let decoded = json::parse(text).and_then(|fields| {
            let mut fields = fields.unwrap_or_default();
            Ok((T::decode(&mut fields)?, fields))
        });
        let (content, other) = decoded.map_err(|error| Error::new(Status::Corruption, error))?;
        let mut stored = self.stored.lock();
        let mut current = self.current.write();
        current.content = content;
        stored.other = other;
        current.changes += 1;
        Ok(())
    }

    /// Whether there are changes that are not in the file yet.
    fn is_dirty(&self) -> bool {
        let current = self.current.read();
        current.changes != current.persisted
    }

    /// Saves a part of the content durably without writing the whole file.
    fn save_addition(&self, part: impl FnOnce(&T) -> T) -> Result<()> {
        let mut stored = self.stored.lock();
        let mut fields = Map::new();
        self.read(part).encode(&mut fields);
        stored.file.add(fields)
    }

    /// Writes the file if the content changed since the last write, or if the file was removed.
    /// Returns whether it did. The next call writes the changes that were made in the meantime.
    /// After an error, it writes all changes.
    ///
    /// Calls `before` after copying the content and before writing it. If `before` fails, nothing
    /// is written.
    fn persist_after(&self, before: impl FnOnce() -> Result<()>) -> Result<bool> {
        let mut stored = self.stored.lock();
        if !self.is_dirty() && !stored.file.is_lost() {
            return Ok(false);
        }
        self.write(&mut stored, &|_| false, before).map(|()| true)
    }

    /// Writes the file with a change, and makes the change in memory only if that succeeds.
    fn change_durably(
        &self,
        change: &dyn Fn(&mut T) -> bool,
        before: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        // After an error the file can have the change, so it must be written again.
        self.write(&mut self.stored.lock(), change, before)
            .inspect_err(|_| self.current.write().changes += 1)
    }

    fn write(
        &self,
        stored: &mut Stored,
        change: &dyn Fn(&mut T) -> bool,
        before: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let current = self.current.read();
        let mut content = current.content.clone();
        let changes = current.changes;
        drop(current);
        change(&mut content);
        before()?;
        let mut fields = stored.other.clone();
        content.encode(&mut fields);
        let version = next_version(fields.get(DATA_VERSION), SystemClock.wall_ms());
        fields.insert(DATA_VERSION.to_owned(), version.clone());
        stored.write(fields)?;
        stored.other.insert(DATA_VERSION.to_owned(), version);
        let mut current = self.current.write();
        change(&mut current.content);
        current.persisted = changes;
        Ok(())
    }
}

/// The content of a file in `config/`, as JSON that RocketMQ may have written.
pub(crate) fn parse(text: &[u8]) -> Option<Value> {
    json::parse(text).ok().flatten().map(Value::Object)
}

/// The version that the next content of a file gets. Its counter is one higher.
fn next_version(version: Option<&Value>, now_ms: i64) -> Value {
    let mut fields = version.and_then(Value::as_object).cloned().unwrap_or_default();
    let counter = fields.get("counter").and_then(Value::as_i64).unwrap_or(0);
    fields.insert("counter".to_owned(), counter.wrapping_add(1).into());
    fields.entry("stateVersion").or_insert_with(|| 0.into());
    fields.insert("timestamp".to_owned(), now_ms.into());
    Value::Object(fields)
}

/// The kinds of state files, for fuzz targets.
#[cfg(feature = "fuzzing")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StateKind {
    /// `config/consumerOffset.json`.
    ConsumerOffsets,
    /// `config/delayOffset.json`.
    DelayOffsets,
    /// `config/topics.json`.
    Topics,
}

/// Reads a state file from bytes, and returns what a write would store. `None` if the file is
/// blank.
///
/// # Errors
///
/// The text says what is wrong with the bytes.
#[cfg(feature = "fuzzing")]
pub fn state_round_trip(
    kind: StateKind,
    bytes: &[u8],
) -> std::result::Result<Option<Vec<u8>>, String> {
    fn round_trip<T: Content>(bytes: &[u8]) -> std::result::Result<Option<Vec<u8>>, String> {
        let Some(mut fields) = json::parse(bytes)? else {
            return Ok(None);
        };
        T::decode(&mut fields)?.encode(&mut fields);
        json::encode(fields).map(Some)
    }
    match kind {
        StateKind::ConsumerOffsets => round_trip::<consumer_offsets::OffsetTable>(bytes),
        StateKind::DelayOffsets => round_trip::<delay_offsets::LevelTable>(bytes),
        StateKind::Topics => round_trip::<topics::TopicConfigTable>(bytes),
    }
}

/// The boot id of the live positions of a store, if only their seals prove them.
pub(crate) fn boot_id_of_seals(store_path: &Path, boot_id: Option<u64>) -> Option<u64> {
    let notes = read_checkpoint(&OsDisk, store_path).ok()??.notes.filter(|it| !it.copied)?;
    (boot_id_of_positions(store_path, boot_id) != Some(notes.boot_id)).then_some(notes.boot_id)
}

/// The boot id with which another process than the writer looks for live positions. They are lost
/// with the page cache, so this is `None` after the store's disk was mounted again.
pub(crate) fn boot_id_of_positions(store_path: &Path, boot_id: Option<u64>) -> Option<u64> {
    let known = read_checkpoint(&OsDisk, store_path).unwrap_or_default();
    boot_id.filter(|_| !known.is_some_and(|known| known.is_remounted(&OsDisk, store_path)))
}
