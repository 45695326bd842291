//! The unique keys that RocketMQ's clients give to their messages.

use std::net::{IpAddr, SocketAddr};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU16, Ordering};

use crate::sys::local_time::local_time;
use crate::sys::steady_ms;

/// A new key: 16 bytes in hex, or 28 with an IPv6 address. These are the address, the process, when
/// it made its first key, the milliseconds since the month began, and a counter. RocketMQ's tools
/// read the time from it.
pub(crate) fn unique_key(host: SocketAddr, now_ms: i64) -> String {
    static FIRST: OnceLock<u64> = OnceLock::new();
    static COUNT: AtomicU16 = AtomicU16::new(0);
    let first = *FIRST.get_or_init(|| steady_ms().unwrap_or(now_ms.unsigned_abs())) as u32;
    let count = COUNT.fetch_add(1, Ordering::Relaxed);
    let seconds = local_time(now_ms.div_euclid(1000))
        .map_or(0, |now| ((now.day - 1) * 24 + now.hour) * 3600 + now.minute * 60 + now.second);
    // A month has less than 2^32 milliseconds.
    let since = (i64::from(seconds) * 1000 + now_ms.rem_euclid(1000)) as u32;
    let process = std::process::id() as u16;
    let address = match host.ip() {
        IpAddr::V4(ip) => format!("{:08X}", ip.to_bits()),
        IpAddr::V6(ip) => format!("{:032X}", ip.to_bits()),
    };
    format!("{address}{process:04X}{first:08X}{since:08X}{count:04X}")
}
