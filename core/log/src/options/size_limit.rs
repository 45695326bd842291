//! The size limit of the log: the files that fit into it, and whether it can hold.

use std::path::Path;

use crate::files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
use crate::options::{Preset, RetentionRule, StoreOptions, WhenFull};
use crate::runtime::error::{Error, Result, needs_engine};
use crate::types::status::Status;

/// The number of log files that fit into the `max_total_bytes` of a new store. Large messages need
/// larger files, and then there are fewer.
const FILES_WITHIN_LIMIT: u64 = 8;
/// The fewest log files within a limit that can hold. The newest file is never deleted, and a job
/// moves only if that frees two files.
const LEAST_FILES: u64 = 2;
/// The size of a log file with the preset `jobs`, unless large messages need more.
const JOB_FILE_BYTES: u64 = 16 << 20;

/// The size of the log files of a new store, in bytes.
///
/// Only whole files are removed, and never the newest. With files of 1 GiB, a small
/// `max_total_bytes` would have no effect.
pub fn new_file_bytes(options: &StoreOptions) -> u64 {
    let size = options.segment_size_bytes;
    let max = options.max_total_bytes;
    let is_chosen = options.segment_size_is_set || size != MAX_SEGMENT_SIZE_BYTES;
    if is_chosen {
        return size;
    }
    let largest_message = u64::from(options.max_message_size_bytes);
    let size = match options.preset {
        Preset::None => size,
        Preset::Jobs => (largest_message * 4).next_power_of_two().clamp(JOB_FILE_BYTES, size),
    };
    if max == 0 {
        return size;
    }
    // All messages of a batch must fit into one file. In the log they need more space than in the
    // batch.
    let largest_batch = largest_message * 8;
    let wanted = (max / FILES_WITHIN_LIMIT).max(largest_batch).max(MIN_SEGMENT_SIZE_BYTES);
    wanted.checked_next_power_of_two().map_or(size, |wanted| wanted.min(size))
}

/// The size of the log above which appends are refused. 0 if they never are.
pub fn max_log_bytes(options: &StoreOptions, file_bytes: u64) -> u64 {
    match (options.when_full, options.max_total_bytes) {
        (WhenFull::Delete, _) | (_, 0) => 0,
        (WhenFull::Refuse, max) => max.max(LEAST_FILES * file_bytes),
    }
}

/// The size of the log above which finished messages go, if they go only for room. The rest of the
/// limit takes the appends that come meanwhile.
pub fn max_history_bytes(max_total_bytes: u64, file_bytes: u64) -> u64 {
    let max = max_total_bytes.max(LEAST_FILES * file_bytes);
    max - (2 * file_bytes).clamp(max / 8, max / 4)
}

/// Fails unless a log without the engine stays within `max_total_bytes`. `file_bytes` is the size
/// of its files, if it has any.
pub(crate) fn check_limit_of_log(options: &StoreOptions, file_bytes: Option<u64>) -> Result<()> {
    let max = options.max_total_bytes;
    if max == 0 {
        return Ok(());
    }
    if options.when_full == WhenFull::Delete {
        return Err(needs_engine("max_total_bytes without when_full=refuse"));
    }
    let least = LEAST_FILES * file_bytes.unwrap_or_else(|| new_file_bytes(options));
    if max < least {
        let what = "max_total_bytes cannot hold, because the log can always have two files";
        return Err(Error::new(Status::InvalidArgument, what)
            .expected(format!("at least {least}"), max)
            .advise("raise it, or create the store with a smaller segment_size_bytes"));
    }
    Ok(())
}

/// Warns if the log of a store will not stay within `max_total_bytes`.
pub fn warn_of_limit(store_path: &Path, options: &StoreOptions, file_bytes: u64) {
    let path = store_path.display();
    let max_total_bytes = options.max_total_bytes;
    let refuses = options.when_full == WhenFull::Refuse;
    // The rule `jobs` alone warns when the log is larger.
    let only_warns = options.retention_rule == RetentionRule::Jobs && !refuses;
    if max_total_bytes == 0 || options.is_maintenance || only_warns {
        return;
    }
    if !options.retention_enable && !refuses {
        let what = "max_total_bytes limits nothing without retention: set retention_enable=true to \
                    delete the oldest messages, or when_full=refuse to keep them";
        tracing::warn!(%path, max_total_bytes, "{what}");
    }
    if LEAST_FILES * file_bytes > max_total_bytes {
        let what = "the log files are too large for max_total_bytes, because only whole files are \
                    deleted: create the store with a segment_size_bytes of an eighth of the limit";
        tracing::warn!(%path, max_total_bytes, segment_size_bytes = file_bytes, "{what}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_log_gets_small_files() {
        let size = |options: &StoreOptions| new_file_bytes(options) >> 20;
        let mut options = StoreOptions::default();
        assert_eq!(size(&options), 1024);
        for (total_mib, expected) in
            [(1, 32), (300, 64), (1024, 128), (8000, 1024), (1 << 40, 1024)]
        {
            options.max_total_bytes = total_mib << 20;
            assert_eq!(size(&options), expected, "{total_mib}");
        }
        options.max_total_bytes = 1 << 20;
        options.max_message_size_bytes = u32::MAX;
        assert_eq!(size(&options), 1024);
        options.segment_size_bytes = 512 << 20;
        assert_eq!(size(&options), 512);
        let mut options = StoreOptions { max_total_bytes: 1 << 20, ..StoreOptions::default() };
        options.set("segment_size_bytes", "1G").unwrap();
        assert_eq!(size(&options), 1024);
    }

    #[test]
    fn a_job_queue_gets_small_files_that_hold_its_largest_message() {
        let mut options = StoreOptions { preset: Preset::Jobs, ..StoreOptions::default() };
        for (message_bytes, file_mib) in [(1, 16), (4 << 20, 16), (20 << 20, 128), (1 << 30, 1024)]
        {
            options.max_message_size_bytes = message_bytes;
            assert_eq!(new_file_bytes(&options) >> 20, file_mib, "{message_bytes}");
        }
    }
}
