//! Writes the results of the core in the formats that Java reads.

use std::net::IpAddr;

use cairnlog::{AppendResult, Metrics, Status};

use crate::wire::Writer;

/// The size of one append result.
pub(crate) const APPEND_RESULT_BYTES: usize = 64;

/// The length of an address (4 or 16), and its bytes, filled up with zeros.
#[inline]
fn padded(address: IpAddr) -> (i32, [u8; 16]) {
    match address {
        IpAddr::V4(ip) => {
            let [a, b, c, d] = ip.octets();
            (4, [a, b, c, d, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0])
        }
        IpAddr::V6(ip) => (16, ip.octets()),
    }
}

/// Writes an append result to its place.
#[inline]
pub(crate) fn put_append_result(bytes: &mut [u8; APPEND_RESULT_BYTES], result: &AppendResult) {
    let (address_length, address) = padded(result.store_host.ip());
    let port = result.store_host.port();
    let size = i32::try_from(result.size_bytes).unwrap_or(i32::MAX);
    let count = i32::try_from(result.message_count).unwrap_or(i32::MAX);
    bytes[..8].copy_from_slice(&result.physical_offset.to_i64().to_le_bytes());
    bytes[8..16].copy_from_slice(&result.queue_offset.to_i64().to_le_bytes());
    bytes[16..24].copy_from_slice(&result.store_timestamp_ms.to_le_bytes());
    bytes[24..28].copy_from_slice(&size.to_le_bytes());
    bytes[28..32].copy_from_slice(&result.queue_id.to_le_bytes());
    bytes[32..36].copy_from_slice(&count.to_le_bytes());
    bytes[36..40].copy_from_slice(&i32::to_le_bytes(address_length));
    bytes[40..44].copy_from_slice(&i32::from(port).to_le_bytes());
    bytes[44..60].copy_from_slice(&address);
    bytes[60..].copy_from_slice(&i32::from(result.is_repeated).to_le_bytes());
}

/// Writes an append result.
pub(crate) fn write_append_result(writer: &mut Writer, result: &AppendResult) {
    let mut bytes = [0; APPEND_RESULT_BYTES];
    put_append_result(&mut bytes, result);
    writer.raw(&bytes);
}

/// Writes what a store has measured, and the text for Prometheus with an empty label.
pub(crate) fn write_metrics(writer: &mut Writer, metrics: &Metrics) {
    writer.u64(metrics.messages).u64(metrics.bytes).u64(metrics.refused).u64(metrics.skipped_bytes);
    writer.flag(metrics.fenced.is_some());
    writer.list(&metrics.follower_lag_bytes, |writer, (name, lag)| _ = writer.text(name).u64(*lag));
    for histogram in metrics.histograms() {
        let used: Vec<_> = histogram.buckets().filter(|(_, count)| *count > 0).collect();
        writer.u64(histogram.sum()).u64(histogram.max()).count(used.len());
        for (max, count) in used {
            writer.u64(max).u64(count);
        }
    }
    writer.text(&metrics.to_prometheus(""));
}

/// Writes the number and name of each status.
pub(crate) fn write_statuses(writer: &mut Writer) {
    writer.count(Status::ALL.len());
    for status in Status::ALL {
        writer.i32(status.code()).text(status.name());
    }
}

#[cfg(test)]
mod tests {
    use cairnlog::{PhysicalOffset, QueueOffset};

    use super::*;

    #[test]
    fn an_append_result_has_its_fixed_size() {
        for host in ["10.0.0.1:10911", "[2001:db8::1]:1"] {
            let mut writer = Writer::default();
            let result = AppendResult {
                physical_offset: PhysicalOffset::new(1 << 40),
                size_bytes: 100,
                queue_offset: QueueOffset::new(7),
                queue_id: 3,
                message_count: 2,
                store_timestamp_ms: 1,
                store_host: host.parse().unwrap(),
                is_repeated: false,
            };
            write_append_result(&mut writer, &result);
            assert_eq!(writer.as_slice().len(), APPEND_RESULT_BYTES);
        }
    }
}
