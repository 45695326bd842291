//! The ages at which a store deletes. One that no program has named applies only under some rules.

use super::{RetentionRule, StoreOptions, WhenFull};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

const FILE_HOURS: u64 = 72;
const WAITING_HOURS: u64 = 720;

fn named(hours: u64) -> Option<u64> {
    (hours != StoreOptions::UNNAMED_HOURS).then_some(hours)
}

impl StoreOptions {
    /// The value of `file_reserved_time_hours`, `keep_unconsumed_hours` and
    /// `keep_dead_letters_hours` until you name one. Their descriptions say which age applies then.
    // A program may mean "never" by `u64::MAX`, so that must stay an error.
    pub const UNNAMED_HOURS: u64 = u64::MAX - 1;

    /// The most hours that one of these options can have, which is 1,000 years.
    #[doc(hidden)]
    pub const MAX_HOURS: u64 = 8_760_000;

    /// The age at which log files and open transactions expire. `None` if they never do.
    #[doc(hidden)]
    pub fn max_age_hours(&self) -> Option<u64> {
        let has_only_retention = self.retention_enable
            && self.retention_rule == RetentionRule::Age
            && self.when_full == WhenFull::Delete
            && self.max_total_bytes == 0;
        named(self.file_reserved_time_hours).or(has_only_retention.then_some(FILE_HOURS))
    }

    /// The age at which jobs without a group expire under the rule `jobs`.
    #[doc(hidden)]
    pub fn max_unconsumed_hours(&self) -> Option<u64> {
        named(self.keep_unconsumed_hours)
    }

    /// The age at which broadcasts, and results without a TTL, expire under the rule `jobs`.
    #[doc(hidden)]
    pub fn max_result_hours(&self) -> Option<u64> {
        self.max_unconsumed_hours().or(self.max_waiting_hours(self.keep_results_hours))
    }

    /// The age at which dead letters expire under the rule `jobs`.
    #[doc(hidden)]
    pub fn max_dead_letter_hours(&self) -> Option<u64> {
        self.max_waiting_hours(self.keep_dead_letters_hours)
    }

    fn max_waiting_hours(&self, hours: u64) -> Option<u64> {
        named(hours).or((!self.deletes_only_for_room()).then_some(WAITING_HOURS))
    }

    /// Fails unless the options say which files have expired.
    #[doc(hidden)]
    pub fn check_has_rule(&self) -> Result<()> {
        if self.max_age_hours().is_some()
            || self.max_total_bytes > 0
            || self.retention_rule == RetentionRule::Jobs
            || self.when_full == WhenFull::Refuse
        {
            return Ok(());
        }
        Err(Error::new(Status::InvalidArgument, "no rule says which log files to delete")
            .advise("name the option file_reserved_time_hours or max_total_bytes"))
    }

    /// The defaults as people read them: with the ages that apply under most rules.
    #[doc(hidden)]
    pub fn shown_defaults() -> Self {
        Self {
            file_reserved_time_hours: FILE_HOURS,
            keep_unconsumed_hours: Self::MAX_HOURS,
            keep_dead_letters_hours: WAITING_HOURS,
            ..Self::default()
        }
    }
}

/// Whether an option is an age that nobody has named.
pub(super) fn is_unnamed_age(name: &str, value: u64) -> bool {
    name.ends_with("_hours") && named(value).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(text: &str) -> StoreOptions {
        let (mut options, _) = StoreOptions::from_properties(&text.replace(' ', "\n")).unwrap();
        options.apply_preset();
        options
    }

    #[test]
    fn an_age_applies_only_if_it_is_named_or_retention_has_no_other_rule() {
        for (text, hours, has_rule) in [
            ("", None, false),
            ("retention_rule=age clean_file_forcibly_enable=true", None, false),
            ("retention_enable=true", Some(72), true),
            ("preset=jobs retention_rule=age", Some(72), true),
            ("retention_enable=true max_total_bytes=1G", None, true),
            ("max_total_bytes=1G", None, true),
            ("max_total_bytes=1G fileReservedTime=72", Some(72), true),
            ("preset=jobs", None, true),
            ("when_full=refuse retention_enable=true", None, true),
            ("when_full=refuse consume_queue_enable=false", None, true),
        ] {
            let options = with(text);
            assert_eq!(options.max_age_hours(), hours, "{text}");
            assert_eq!(options.check_has_rule().is_ok(), has_rule, "{text}");
        }
    }

    #[test]
    fn a_field_names_each_age_that_it_can_have() {
        for (text, hours) in [("max_total_bytes=1G", 72), ("retention_enable=true", 8_760_000)] {
            let options = with(text).with(|it| it.file_reserved_time_hours = hours);
            assert_eq!(options.max_age_hours(), Some(hours));
        }
        with("").with(|it| it.file_reserved_time_hours = u64::MAX).validate().unwrap_err();
        let refusing = with("when_full=refuse").with(|it| it.keep_dead_letters_hours = 720);
        assert_eq!(refusing.max_dead_letter_hours(), Some(720));
        assert_eq!(refusing.max_unconsumed_hours(), None);
        assert_eq!(refusing.max_result_hours(), None);
        let preset = with("preset=jobs when_full=refuse");
        assert_eq!((preset.max_unconsumed_hours(), preset.max_result_hours()), (None, Some(720)));
    }
}
