//! A store whose program has chosen to keep no queues. The small library could not open it again if
//! it had some.
//!
//! Each opening of the tool takes its options from [`options_for`], and so builds none. A command
//! that has found work for queues asks its [`CommandStore`](crate::command_store::CommandStore) for
//! them. If `--conf` names `consume_queue_enable`, it alone decides.

use std::path::Path;

use cairnlog::{Preset, RetentionRule, Role, Store, StoreOptions};

use crate::failure::report;

/// Whether the tool keeps a store without queues.
pub(crate) fn is_kept(store: &Path, options: &StoreOptions) -> cairnlog::Result<bool> {
    let is_decided = options.is_named("consume_queue_enable") || Store::is_cluster(store);
    Ok(!is_decided && Store::is_log_alone(store)?)
}

/// Whether only the tool keeps a store without queues, and no setting of a program that shares it.
pub(crate) fn is_kept_by_tool(store: &Path, options: &StoreOptions) -> cairnlog::Result<bool> {
    Ok(is_kept(store, options)? && Store::options_in_effect(store, options)?.consume_queue_enable)
}

/// Whether no store without queues can have these options.
pub(crate) fn need_queues(in_effect: &StoreOptions) -> bool {
    in_effect.preset == Preset::Jobs
        || in_effect.retention_rule == RetentionRule::Jobs
        || in_effect.role == Role::Slave
}

/// The options with which the tool opens a store. A program that joins still gets the queues.
pub(crate) fn options_for(store: &Path, given: &StoreOptions) -> cairnlog::Result<StoreOptions> {
    let mut options = given.clone();
    if !is_kept_by_tool(store, given)? {
        return Ok(options);
    }
    options.keeps_log_alone = true;
    if need_queues(&Store::options_in_effect(store, given)?) {
        // The command does no work with these options before it has built the queues.
        options.set("preset", "none")?;
        options.set("retention_rule", "age")?;
        options.set("when_full", "delete")?;
        options.role = Role::None;
        options.for_maintenance();
    }
    Ok(options)
}

/// Tells the user that a command has built the queues, and the way back.
pub(crate) fn report_queues(store: &Path, options: &StoreOptions) {
    let way_back = if options.preset == Preset::Jobs {
        "a store with the preset jobs has no way back"
    } else {
        "to go back, delete consumequeue/, batchconsumequeue/ and index/ in the closed store"
    };
    report(&format!(
        "{}: the store had no queues, and this command has built them, so cairnlog-lite cannot \
         write to it; {way_back}",
        store.display()
    ));
}
