//! Presets: defaults for one kind of use.

use std::fmt;

use super::settings::RETENTION_RULE;
use super::{RetentionRule, Role, StoreOptions, WhenFull};

/// The defaults of a store and its consumers. The store remembers its preset.
///
/// An option that you set keeps its value. To set one to the value that it has without a preset,
/// such as `shared` to `false`, use [`StoreOptions::set`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preset {
    /// Those of a log.
    None,
    /// Those of a job queue: the store is shared, has small files, and deletes finished jobs.
    Jobs,
}

impl fmt::Display for Preset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "none",
            Self::Jobs => "jobs",
        })
    }
}

impl StoreOptions {
    /// The preset that the program has chosen. Without one, that of the store counts.
    #[doc(hidden)]
    pub fn chosen_preset(&self) -> Option<Preset> {
        (self.preset != Preset::None || self.named.has("preset")).then_some(self.preset)
    }

    /// Whether the program leaves it to the preset whether the store is shared. A store with a role
    /// cannot be shared.
    #[doc(hidden)]
    pub fn preset_may_share(&self) -> bool {
        !self.named.has("shared") && self.role == Role::None
    }

    /// Whether the store frees its log of finished jobs, so that it can take further ones.
    #[doc(hidden)]
    pub fn refuses_until_finished(&self) -> bool {
        self.when_full == WhenFull::Refuse && self.consume_queue_enable
    }

    /// Whether the store has no queues, and frees its log behind the names of its scans.
    #[doc(hidden)]
    pub fn deletes_behind_followers(&self) -> bool {
        self.retention_enable && self.when_full == WhenFull::Refuse && !self.consume_queue_enable
    }

    /// Whether finished messages stay until the limit or the disk needs their room. That is so if
    /// the store has the rule `jobs`, and no program has asked for it.
    #[doc(hidden)]
    pub fn deletes_only_for_room(&self) -> bool {
        self.retention_rule == RetentionRule::Jobs
            && self.preset != Preset::Jobs
            && self.named.has_default(RETENTION_RULE)
    }

    /// Sets the rule `jobs` without naming it.
    #[doc(hidden)]
    pub fn imply_rule_jobs(&mut self) {
        self.retention_rule = RetentionRule::Jobs;
        self.named.add_default(RETENTION_RULE);
    }

    /// Gives the defaults of the preset and of `when_full` to each option that the program has not
    /// chosen. The size of log files depends on other options, and is chosen when the store is
    /// created.
    #[doc(hidden)]
    pub fn apply_preset(&mut self) {
        let plain = Self::default();
        macro_rules! defaults {
            ($($field:ident = $value:expr;)+) => {$(
                if self.$field == plain.$field && !self.named.has(stringify!($field)) {
                    self.$field = $value;
                }
            )+};
        }
        let has_jobs = self.preset == Preset::Jobs || self.refuses_until_finished();
        if has_jobs || self.deletes_behind_followers() {
            defaults! { clean_resource_interval_ms = 1000; }
        }
        if !has_jobs {
            return;
        }
        defaults! { retention_enable = true; }
        if self.retention_rule == plain.retention_rule && !self.named.has(RETENTION_RULE) {
            self.imply_rule_jobs();
        }
        if self.preset != Preset::Jobs {
            return;
        }
        defaults! {
            delete_file_batch_max = 100;
            delete_commit_log_files_interval_ms = 10;
            reserve_ahead_bytes = 1 << 20;
            // A file of a queue or of the index goes only as a whole, like a log file.
            consume_queue_file_size_bytes = 600_000;
            batch_consume_queue_file_size_bytes = 1_380_000;
            max_hash_slot_num = 25_000;
            max_index_num = 100_000;
        }
    }
}
