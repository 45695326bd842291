//! The options that a shared store keeps for all its processes, and other options of sharing.

use std::net::SocketAddr;
use std::sync::Arc;

use super::ages::is_unnamed_age;
use super::{RetentionRule, StoreOptions};
use crate::collections::{OrderedMap, OrderedSet};
use crate::runtime::error::Result;
use crate::runtime::progress::Callback;
use crate::types::offset::host::UNNAMED_HOST;

pub(super) const RETENTION_RULE: &str = "retention_rule";
pub(super) const KEEP_UNCONSUMED: &str = "keep_unconsumed_hours";
/// The setting of [`StoreOptions::keep_results_hours`], which is no option.
pub(super) const KEEP_RESULTS: &str = "keep_results_hours";

/// Names of options, and their values as text.
pub type Settings = OrderedMap<String, String>;

/// The options that were set by name. They do not make options with equal values differ.
#[derive(Debug, Clone, Default)]
pub(crate) struct Named {
    all: OrderedSet<&'static str>,
    /// Those that were set to their defaults, and that no program has named.
    defaults: OrderedSet<&'static str>,
}

impl Named {
    pub(super) fn add(&mut self, name: &'static str) {
        self.all.insert(name);
        self.defaults.remove(name);
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.all.contains(name)
    }

    pub(super) fn add_default(&mut self, name: &'static str) {
        self.defaults.insert(name);
    }

    pub(super) fn has_default(&self, name: &str) -> bool {
        self.defaults.contains(name)
    }
}

impl PartialEq for Named {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

macro_rules! settings {
    ($($field:ident)+) => {
        const NAMES: &[&str] = &[$(stringify!($field)),+];

        impl StoreOptions {
            /// The values of all settings.
            #[doc(hidden)]
            pub fn settings(&self) -> Settings {
                Settings::from([$((stringify!($field).to_owned(), self.$field.to_string())),+])
            }
        }
    };
}

settings! {
    preset max_message_size_bytes append_record_crc append_batch_mark store_host
    consume_queue_enable consume_queue_file_size_bytes batch_consume_queue_file_size_bytes
    message_index_enable max_hash_slot_num max_index_num
    message_delay_level dedup_window_ms
    transaction_timeout_ms transaction_check_max transaction_check_interval_ms
    retention_rule keep_unconsumed_hours keep_results_hours keep_dead_letters_hours
    retention_enable file_reserved_time_hours delete_when max_total_bytes when_full
    delete_file_batch_max delete_commit_log_files_interval_ms clean_resource_interval_ms
    clean_file_forcibly_enable disk_max_used_space_ratio disk_space_clean_forcibly_ratio
    disk_space_warning_ratio
}

/// The text of an option, whose first paragraph also says whether it is a setting.
pub(super) fn with_setting_remark(name: &str, text: &str) -> String {
    let is_recorded = NAMES.contains(&name) && name != "preset";
    let note = if is_recorded { " A shared store keeps it." } else { "" };
    let (summary, rest) = text.split_at(text.find("  ").unwrap_or(text.len()));
    format!("{summary}{note}{rest}")
}

impl StoreOptions {
    /// The settings that the program has chosen: those set by name, and those that differ from
    /// their default.
    #[doc(hidden)]
    pub fn named_settings(&self) -> Settings {
        let defaults = Self::default().settings();
        let mut named = self.settings();
        named.retain(|name, value| self.named.has(name) || defaults.get(name) != Some(value));
        named.retain(|name, value| !value.parse().is_ok_and(|hours| is_unnamed_age(name, hours)));
        named.remove(KEEP_RESULTS);
        if self.deletes_only_for_room() {
            named.remove(RETENTION_RULE);
        }
        named
    }

    /// Whether a program has set this option by name.
    #[doc(hidden)]
    pub fn is_named(&self, name: &str) -> bool {
        self.named.has(name) && !self.named.has_default(name)
    }

    /// The settings that a slave takes from its master with the preset, unless it names them.
    #[doc(hidden)]
    pub const ADOPTED: [&str; 8] = [
        "retention_enable",
        KEEP_UNCONSUMED,
        KEEP_RESULTS,
        "keep_dead_letters_hours",
        "file_reserved_time_hours",
        "max_total_bytes",
        "delete_when",
        "disk_max_used_space_ratio",
    ];

    /// Lets only those of [`Self::ADOPTED`] count as named that are among a slave's own settings.
    #[doc(hidden)]
    pub fn leave_to_master(&mut self, own: &Settings) {
        for name in Self::ADOPTED {
            if own.contains_key(name) { self.named.add(name) } else { self.named.add_default(name) }
        }
    }

    /// The store host, if the program has chosen it.
    #[doc(hidden)]
    pub fn named_store_host(&self) -> Option<SocketAddr> {
        Some(self.store_host).filter(|host| *host != UNNAMED_HOST)
    }

    /// Like [`Self::with_settings`], but all other settings get their defaults.
    #[doc(hidden)]
    pub fn with_only_settings(&self, settings: &Settings) -> Result<Self> {
        let all = Self::default().with_settings(settings)?.settings();
        let mut options = self.with_settings(&all)?;
        options
            .named
            .defaults
            .extend(NAMES.iter().copied().filter(|it| !settings.contains_key(*it)));
        Ok(options)
    }

    /// These options with other settings, and with the defaults of their preset. Ignores names that
    /// only later versions know.
    #[doc(hidden)]
    pub fn with_settings(&self, settings: &Settings) -> Result<Self> {
        let mut options = self.clone();
        for (name, value) in settings.iter().filter(|(name, _)| NAMES.contains(&name.as_str())) {
            options.set_setting(name, value)?;
        }
        options.apply_preset();
        options.validate()?;
        Ok(options)
    }

    /// Like [`Self::set`], for one of [`Self::settings`].
    #[doc(hidden)]
    pub fn set_setting(&mut self, name: &str, value: &str) -> Result<()> {
        if name != KEEP_RESULTS {
            return self.set(name, value);
        }
        let mut stored = Self::default();
        stored.set(KEEP_UNCONSUMED, value)?;
        self.keep_results_hours = stored.keep_unconsumed_hours;
        Ok(())
    }

    /// For a command that does one thing to a store. It changes no setting of a shared store. While
    /// it is alone there, the store neither delivers delayed messages nor deletes old files.
    #[doc(hidden)]
    pub fn for_maintenance(&mut self) {
        self.is_maintenance = true;
    }

    /// Whether recovery cuts the log at the first damage that it meets, also in the durable part.
    #[doc(hidden)]
    pub fn cuts_at_old_damage(&self) -> bool {
        self.damage_policy == super::DamagePolicy::Truncate && !self.accepts_old_damage
    }

    /// Whether the reserve begins small. A job queue needs its room to get free.
    pub(crate) fn has_growing_reserve(&self) -> bool {
        !self.is_named("reserve_ahead_bytes")
            && self.reserve_ahead_bytes == Self::default().reserve_ahead_bytes
            && self.retention_rule != RetentionRule::Jobs
            && !self.warm_mapped_file_enable
    }

    /// Whether an operator has asked for a repair, with `cairnlog recover --truncate`.
    pub(crate) fn is_repair(&self) -> bool {
        self.damage_policy == super::DamagePolicy::Truncate && self.accepts_old_damage
    }

    /// Lets a program end calls that wait for a stalled leader, for example after Ctrl-C. Such a
    /// call asks `goes_on` ten times a second, on its own thread. So do threads of the store.
    #[doc(hidden)]
    pub fn wait_for_leader_while(&mut self, goes_on: impl Fn() -> bool + Send + Sync + 'static) {
        self.leader_wait = Callback(Some(Arc::new(goes_on)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_setting_is_read_as_it_was_written() {
        let defaults = StoreOptions::default();
        assert!(defaults.named_settings().is_empty());
        let read = defaults.with_settings(&defaults.settings()).unwrap();
        assert_eq!(read, defaults);
        // No release could read an unnamed age.
        let ages = NAMES.iter().filter(|name| name.ends_with("_hours")).count();
        assert_eq!(read.named_settings().len(), NAMES.len() - ages);
    }

    #[test]
    fn a_setting_is_named_by_its_value_or_by_either_name() {
        let mut options = StoreOptions { dedup_window_ms: 5, ..StoreOptions::default() };
        options.set("fileReservedTime", "72").unwrap();
        options.set("flush_mode", "sync").unwrap();
        let named: Vec<_> = options.named_settings().into_keys().collect();
        assert_eq!(named, ["dedup_window_ms", "file_reserved_time_hours"]);
    }
}
