//! The unique keys that RocketMQ's clients give to their messages.

use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, Ordering};

use crate::sys::local_time::local_time;
use crate::sys::{ProcessLocal, steady_ms};

/// Makes keys of 16 bytes in hex, or 28 with an IPv6 address. These are the address, the process,
/// when it first opened a store, the milliseconds since the month began, and a counter. RocketMQ's
/// tools read the time from a key.
#[derive(Debug)]
pub(crate) struct KeyGenerator {
    /// The first three of these parts.
    prefix: String,
}

impl KeyGenerator {
    pub(crate) fn new(host: SocketAddr, now_ms: i64) -> Self {
        static FIRST: ProcessLocal<OnceLock<u64>> = ProcessLocal::new();
        let first =
            *FIRST.get().get_or_init(|| steady_ms().unwrap_or(now_ms.unsigned_abs())) as u32;
        let process = std::process::id() as u16;
        let address = match host.ip() {
            IpAddr::V4(ip) => format!("{:08X}", ip.to_bits()),
            IpAddr::V6(ip) => format!("{:032X}", ip.to_bits()),
        };
        Self { prefix: format!("{address}{process:04X}{first:08X}") }
    }

    /// For one of many machines, whose addresses may be the same, as in containers.
    pub(crate) fn random() -> Self {
        let random = || u128::from(RandomState::new().hash_one(std::process::id()));
        Self { prefix: format!("{:020X}", (random() << 64 | random()) >> 48) }
    }

    pub(crate) fn next(&self, now_ms: i64) -> String {
        static COUNT: AtomicU16 = AtomicU16::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        let seconds = local_time(now_ms.div_euclid(1000))
            .map_or(0, |now| ((now.day - 1) * 24 + now.hour) * 3600 + now.minute * 60 + now.second);
        // A month has less than 2^32 milliseconds.
        let since = (i64::from(seconds) * 1000 + now_ms.rem_euclid(1000)) as u32;
        let rest = u64::from(since) << 16 | u64::from(count);
        let digit = |at: u32| char::from(b"0123456789ABCDEF"[(rest >> (4 * at) & 15) as usize]);
        let mut key = String::with_capacity(self.prefix.len() + 12);
        key.push_str(&self.prefix);
        key.extend((0..12).rev().map(digit));
        key
    }
}
