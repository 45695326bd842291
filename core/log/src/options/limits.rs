//! Checks that the options of a store are within their limits, and fit together.

use std::fmt;
use std::net::IpAddr;

use super::ages::is_unnamed_age;
use super::{Preset, RetentionRule, Role, SEGMENT_SIZE_UNIT_BYTES, StoreOptions, delete_hours};
use crate::files::mapped::{MAX_SEGMENT_SIZE_BYTES, MIN_SEGMENT_SIZE_BYTES};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// The default of `replication_peers`.
pub(super) const READERS: &str = "readers";

impl StoreOptions {
    /// Checks the limits of the options. Opening a store does this, too.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: an option is outside its limits.
    pub fn validate(&self) -> Result<()> {
        let size = self.segment_size_bytes;
        let expected = if self.any_segment_size {
            "64 KiB to 1 GiB"
        } else {
            "a multiple of 4096 from 64 KiB to 1 GiB"
        };
        check(
            (MIN_SEGMENT_SIZE_BYTES..=MAX_SEGMENT_SIZE_BYTES).contains(&size)
                && (self.any_segment_size || size.is_multiple_of(SEGMENT_SIZE_UNIT_BYTES)),
            "segment_size_bytes",
            expected,
            size,
        )?;
        for limited in Self::LIMITED {
            let value = (limited.get)(self);
            let expected = limited.text(|number| number.to_string());
            let is_possible =
                limited.limits.contains(&value) || is_unnamed_age(limited.name, value);
            check(is_possible, limited.name, expected, value)?;
        }
        // Two buffers are needed, because the next file takes its buffer before the current one
        // returns its own.
        check(
            self.transient_store_pool_size >= 2
                || !(self.transient_store_pool_enable && self.fast_fail_if_no_buffer),
            "transient_store_pool_size",
            "2 to 64 with fast_fail_if_no_buffer",
            self.transient_store_pool_size as u64,
        )?;
        if self.consume_queue_enable && self.message_index_enable {
            let slots = self.max_hash_slot_num.into();
            let entries = self.max_index_num.into();
            let limit = i32::MAX as u64;
            check((1..=limit).contains(&slots), "max_hash_slot_num", "1 to 2147483647", slots)?;
            check((2..=limit).contains(&entries), "max_index_num", "2 to 2147483647", entries)?;
        }
        if (self.retention_rule == RetentionRule::Jobs || self.preset == Preset::Jobs)
            && !self.consume_queue_enable
        {
            let what = "the retention rule and the preset `jobs` need consume_queue_enable";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        let deletes_by_age = self.retention_enable && self.retention_rule == RetentionRule::Age;
        if self.refuses_until_finished() && deletes_by_age && self.named.has("retention_rule") {
            let what = "when_full=refuse deletes nothing that is unfinished, so with retention it \
                        needs retention_rule=jobs";
            return Err(Error::new(Status::InvalidArgument, what)
                .advise("to delete the oldest messages instead, set when_full=delete"));
        }
        self.delays()?;
        delete_hours(&self.delete_when)?;
        self.listen_address()?;
        self.replication_peers()?;
        let slave = &self.stock_slave_address;
        let has_port = slave.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
        check(slave.is_empty() || has_port, "stock_slave_address", "a host and a port", slave)?;
        if self.role == Role::Slave {
            let lacks_master = self.ha_master_address.is_empty() && self.master_address.is_empty();
            let what = match (lacks_master, self.consume_queue_enable) {
                (true, _) => "a slave needs the option ha_master_address or master_address",
                (false, false) => "a slave needs the option consume_queue_enable",
                (false, true) => return Ok(()),
            };
            return Err(Error::new(Status::InvalidArgument, what));
        }
        Ok(())
    }

    /// The address on which a master listens for slaves.
    #[doc(hidden)]
    pub fn listen_address(&self) -> Result<IpAddr> {
        ip_address("ha_listen_address", &self.ha_listen_address)
    }

    /// The addresses that may connect to a master. `None` if the readers of the store may.
    #[doc(hidden)]
    pub fn replication_peers(&self) -> Result<Option<Vec<IpAddr>>> {
        if self.replication_peers.trim() == READERS {
            return Ok(None);
        }
        let peers = self.replication_peers.split(',').map(str::trim).filter(|it| !it.is_empty());
        peers.map(|peer| ip_address("replication_peers", peer)).collect::<Result<_>>().map(Some)
    }
}

fn ip_address(name: &str, text: &str) -> Result<IpAddr> {
    text.parse().map_err(|_| {
        Error::new(Status::InvalidArgument, format!("option {name} cannot have this value"))
            .expected("an IP address, as in 127.0.0.1", format!("{text:?}"))
    })
}

/// Fails unless a value is within its limits.
fn check(
    ok: bool,
    name: &str,
    expected: impl fmt::Display,
    found: impl fmt::Display,
) -> Result<()> {
    if ok {
        return Ok(());
    }
    let theirs =
        StoreOptions::NAMES.iter().find(|(ours, theirs)| *ours == name && !theirs.is_empty());
    let theirs = theirs.map(|(_, theirs)| format!(" ({theirs})")).unwrap_or_default();
    let what = format!("option {name}{theirs} is out of its limits");
    Err(Error::new(Status::InvalidArgument, what).expected(expected, found))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refuses_unknown_names_and_impossible_values() {
        let mut options = StoreOptions::default();
        assert_eq!(options.set("nope", "1").unwrap_err().status(), Status::InvalidArgument);
        assert_eq!(
            options.set("flush_mode", "maybe").unwrap_err().to_string(),
            "option flush_mode cannot have this value: expected async or sync, found \"maybe\""
        );
        options.segment_size_bytes = 65_537;
        assert_eq!(options.validate().unwrap_err().status(), Status::InvalidArgument);
        options.set("segment_size_bytes", "64K").unwrap();
        options.validate().unwrap();
    }

    #[test]
    fn limits_of_the_index_are_those_of_opening() {
        for (name, wrong) in [
            ("max_index_num", ["1", "2147483648"]),
            ("max_hash_slot_num", ["2147483648", "4294967295"]),
        ] {
            for value in wrong {
                let mut options = StoreOptions::default();
                options.set(name, value).unwrap();
                assert!(options.validate().unwrap_err().to_string().contains(name));
                options.message_index_enable = false;
                options.validate().unwrap();
            }
        }
    }

    #[test]
    fn every_default_can_be_set_by_both_names() {
        for option in StoreOptions::table() {
            for name in [option.name, option.rocketmq].iter().filter(|name| !name.is_empty()) {
                let mut options = StoreOptions::shown_defaults();
                options.set(name, &option.default).unwrap();
                options.segment_size_is_set = false;
                assert_eq!(options, StoreOptions::shown_defaults(), "{name}");
            }
        }
    }
}
