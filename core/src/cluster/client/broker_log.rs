//! How far a broker has written, dispatched and synced its log.

use std::time::Duration;

use serde_json::Value;

use super::{Call, Client, ConnectionId, Peer};
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;

/// By default, a broker with `ASYNC_FLUSH` syncs at least every 10 seconds.
pub(in crate::cluster) const SYNC_WITHIN: Duration = Duration::from_secs(15);

/// Physical offsets. The broker may be further, but is never behind them.
#[derive(Debug, Clone, Copy)]
pub(in crate::cluster) struct BrokerLog {
    pub(in crate::cluster) end: u64,
    pub(in crate::cluster) dispatched: u64,
    pub(in crate::cluster) synced: u64,
    pub(in crate::cluster) connection: ConnectionId,
}

impl BrokerLog {
    /// The pause between two questions of a thread that waits for the broker.
    pub(in crate::cluster) const ASK_EVERY: Duration = Duration::from_millis(250);

    /// This costs the broker tens of milliseconds, because it also counts its whole timer.
    pub(in crate::cluster) fn of(client: &Client, broker: &Peer) -> Result<Self> {
        let answer = client.call(broker, &Call::new(Request::State))?.accepted()?;
        let state = Value::Object(answer.json()?);
        let bytes = |name| {
            state["table"][name].as_str().and_then(max_bytes).ok_or_else(|| answer.malformed(name))
        };
        // The broker reads its end before the other two.
        let end = bytes("commitLogMaxOffset")?;
        Ok(Self {
            end,
            dispatched: end.saturating_sub(bytes("dispatchBehindBytes")?),
            synced: end.saturating_sub(bytes("remainHowManyDataToFlush")?),
            connection: answer.connection,
        })
    }
}

/// The most bytes that a text such as `17`, `17 B` or `1.5 KiB` can stand for.
fn max_bytes(text: &str) -> Option<u64> {
    let (number, unit) = text.split_once(' ').unwrap_or((text, "B"));
    let power = ["B", "KiB", "MiB", "GiB", "TiB"].iter().position(|known| *known == unit)?;
    if power == 0 {
        return Some(number.parse::<i64>().ok()?.max(0).cast_unsigned());
    }
    // It has one decimal, after the separator of the broker's locale.
    let tenths: u64 = number.replace(['.', ','], "").parse().ok()?;
    Some(tenths.saturating_add(1).saturating_mul(1 << (10 * power)) / 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rounded_size_counts_as_its_largest_value() {
        let texts = ["17", "-3", "0 B", "1.5 KiB", "1,5 KiB", "2.0 MiB", "much"];
        let expected = [17, 0, 0, 1638, 1638, 2_202_009].map(Some);
        assert_eq!(texts.map(max_bytes), [&expected[..], &[None]].concat()[..]);
    }
}
