//! Keeps a store without queues for an opening that has no need of them.

use std::path::Path;

use cairnlog_log::internals::is_log_alone;

use crate::options::StoreOptions;

/// Whether these options ask to leave a store without queues, and it has none now.
pub(crate) fn stays_log_alone(store: &Path, options: &StoreOptions) -> bool {
    options.keeps_log_alone && matches!(is_log_alone(store), Ok(true))
}

/// The options with the queues off, if the store [stays without them](stays_log_alone).
pub(crate) fn fit_to_log_alone(store: &Path, mut options: StoreOptions) -> StoreOptions {
    options.consume_queue_enable &= !stays_log_alone(store, &options);
    options
}
