//! Records as JSON objects. Names and types are those in the manifests of the fixtures.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::SocketAddr;

use cairnlog::{PropertyIter, RecordView};
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::failure::report;
use crate::message_json::push_host;

/// A record, field by field.
#[derive(Debug, Serialize)]
pub(crate) struct RecordJson<'a> {
    physical_offset: u64,
    total_size: u32,
    magic: i32,
    queue_id: i32,
    flag: i32,
    queue_offset: u64,
    sys_flag: i32,
    born_timestamp: i64,
    born_host: String,
    store_timestamp: i64,
    store_host: String,
    reconsume_times: i32,
    prepared_transaction_offset: i64,
    body_length: usize,
    body_crc32: u32,
    body_sha256: String,
    topic: Cow<'a, str>,
    properties: BTreeMap<Cow<'a, str>, Cow<'a, str>>,
    properties_raw_hex: String,
}

impl<'a> RecordJson<'a> {
    pub(crate) fn new(record: &RecordView<'a>) -> Self {
        Self {
            physical_offset: record.physical_offset().get(),
            total_size: record.size_bytes(),
            magic: record.magic(),
            queue_id: record.queue_id(),
            flag: record.flag(),
            queue_offset: record.queue_offset().get(),
            sys_flag: record.sys_flag(),
            born_timestamp: record.born_timestamp_ms(),
            born_host: host(record.born_host()),
            store_timestamp: record.store_timestamp_ms(),
            store_host: host(record.store_host()),
            reconsume_times: record.reconsume_times(),
            prepared_transaction_offset: record.prepared_transaction_offset(),
            body_length: record.body().len(),
            body_crc32: record.body_crc(),
            body_sha256: hex(&Sha256::digest(record.body())),
            topic: record.topic(),
            properties: properties(record),
            properties_raw_hex: hex(record.properties_raw()),
        }
    }
}

/// The body in a row of a list, or why it cannot be decompressed.
#[derive(Debug, Serialize)]
pub(crate) struct ListedBody<'a> {
    body: Option<Cow<'a, str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body_error: Option<String>,
    /// A pack has this in place of a body.
    #[serde(skip_serializing_if = "Option::is_none")]
    packed_messages: Option<usize>,
}

impl<'a> ListedBody<'a> {
    /// Also reports the error, because a table has no column for it.
    pub(crate) fn of(record: &RecordView<'a>) -> Self {
        let empty = Self { body: None, body_error: None, packed_messages: record.packed_count() };
        if empty.packed_messages.is_some() {
            return empty;
        }
        match record.text().map_err(|error| error.to_string()) {
            Ok(text) => Self { body: Some(text), ..empty },
            Err(error) => {
                report(&error);
                Self { body_error: Some(error), ..empty }
            }
        }
    }
}

/// The names and values of the properties. If a name occurs twice, the last value counts.
fn properties<'a>(record: &RecordView<'a>) -> BTreeMap<Cow<'a, str>, Cow<'a, str>> {
    PropertyIter::new(record.own_properties_raw())
        .map(|(name, value)| (String::from_utf8_lossy(name), String::from_utf8_lossy(value)))
        .collect()
}

fn host(address: SocketAddr) -> String {
    let mut text = Vec::new();
    push_host(&mut text, address);
    String::from_utf8_lossy_owned(text)
}

/// Lower-case hex.
fn hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        // Writing to a String does not fail.
        let _ = write!(text, "{byte:02x}");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_look_as_java_prints_them() {
        let cases = [
            ("192.168.1.10:50123", "192.168.1.10:50123"),
            ("[2001:db8::a:1]:40001", "[2001:db8:0:0:0:0:a:1]:40001"),
            ("[::]:0", "[0:0:0:0:0:0:0:0]:0"),
            ("[::ffff:10.0.0.1]:9", "10.0.0.1:9"),
        ];
        for (address, expected) in cases {
            assert_eq!(host(address.parse().unwrap()), expected);
        }
    }

    #[test]
    fn hex_is_lower_case() {
        assert_eq!(hex(&[0, 0xAB, 0x7F]), "00ab7f");
    }
}
