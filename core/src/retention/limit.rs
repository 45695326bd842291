//! What the size limit of the log means for queues, index and jobs.

use crate::files::codec::QueueKind;
use crate::options::StoreOptions;

/// A file of the index has one entry for so many bytes of the limit. With its slots, it then takes
/// about an eighth of it.
const LIMIT_BYTES_PER_KEY: u64 = 160;

/// A file of a queue has one unit for so many bytes of the limit. Each queue keeps its last file.
const LIMIT_BYTES_PER_UNIT: u64 = 2048;

/// Smaller files of queues and index would save less than their creation costs.
const LEAST_ENTRIES: u64 = 1000;

/// These options, with files of queues and index that fit `max_total_bytes`, unless the program has
/// chosen their size. Such a file goes only as a whole, like a log file.
pub(crate) fn fit_to_limit(options: &StoreOptions) -> StoreOptions {
    let mut fitted = options.clone();
    let max = options.max_total_bytes;
    if max == 0 {
        return fitted;
    }
    let mut defaults = StoreOptions::default().with(|it| it.preset = options.preset);
    defaults.apply_preset();
    macro_rules! at_most {
        ($($field:ident = $max:expr;)+) => {$(
            if options.$field == defaults.$field && !options.is_named(stringify!($field)) {
                fitted.$field = options.$field.min($max);
            }
        )+};
    }
    let units = (max / LIMIT_BYTES_PER_UNIT).max(LEAST_ENTRIES);
    let keys = u32::try_from((max / LIMIT_BYTES_PER_KEY).max(LEAST_ENTRIES)).unwrap_or(u32::MAX);
    at_most! {
        consume_queue_file_size_bytes = units * QueueKind::Simple.unit_bytes();
        batch_consume_queue_file_size_bytes = units * QueueKind::Batch.unit_bytes();
        max_index_num = keys;
        max_hash_slot_num = keys.max(fitted.max_index_num) / 4;
    }
    fitted
}
