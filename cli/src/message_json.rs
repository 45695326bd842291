//! A message as `append --format jsonl` reads it, with its position in the store.
//!
//! `cat --json` prints millions of these. So they are written field by field, and a usual message
//! needs no allocation.

use std::borrow::Cow;
use std::net::{IpAddr, SocketAddr};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairnlog::{PROPERTY_KEYS, PROPERTY_TAGS, PROPERTY_WAIT, PropertyIter, RecordView};
use serde::Serialize;
use serde_json::Value;

/// The name and the value of a property.
type Property<'a> = (Cow<'a, str>, Cow<'a, str>);

#[derive(Debug)]
pub(crate) struct MessageJson<'a> {
    record: RecordView<'a>,
    body: &'a [u8],
    /// The body, unless it is written in Base64.
    text: Option<&'a str>,
    sys_flag: i32,
    tags: Option<Cow<'a, str>>,
    /// Those that are no field of their own, sorted by name.
    properties: Vec<Property<'a>>,
    wait_store_ok: bool,
    /// `append` skips such a record, so that a copy does not bring a deleted topic back.
    pub(crate) topic_deleted: bool,
}

/// The value of a field.
#[derive(Clone, Copy)]
pub(crate) enum Field<'a> {
    Unsigned(u64),
    Signed(i64),
    Bool(bool),
    Text(&'a str),
    Base64(&'a [u8]),
    Host(SocketAddr),
    KeysOf(&'a RecordView<'a>),
    Properties(&'a [Property<'a>]),
}

impl<'a> MessageJson<'a> {
    /// The copy of a record, with its stored body. A compressed one is never text.
    pub(crate) fn stored(record: &RecordView<'a>) -> Self {
        let text = str::from_utf8(record.body()).ok().filter(|_| !record.is_compressed());
        Self { sys_flag: record.sys_flag(), ..Self::new(record, record.body(), text) }
    }

    /// The message with the body that was appended, which is `content`.
    pub(crate) fn appended(record: &RecordView<'a>, content: &'a [u8]) -> Self {
        Self::new(record, content, str::from_utf8(content).ok())
    }

    /// If the name of a property occurs twice, the last value counts.
    fn new(record: &RecordView<'a>, body: &'a [u8], text: Option<&'a str>) -> Self {
        let mut tags = None;
        let mut wait = None;
        let mut properties = Vec::new();
        for (name, value) in PropertyIter::new(record.own_properties_raw()) {
            if name == PROPERTY_TAGS.as_bytes() {
                tags = Some(lossy(value));
            } else if name == PROPERTY_WAIT.as_bytes() {
                wait = Some(value);
            } else if name != PROPERTY_KEYS.as_bytes() {
                properties.push((lossy(name), lossy(value)));
            }
        }
        // Values other than "true" are left out, because the field `wait_store_ok` says the same.
        if wait == Some(b"true") {
            properties.push((PROPERTY_WAIT.into(), "true".into()));
        }
        properties.reverse();
        properties.sort_by(|(one, _), (other, _)| one.cmp(other));
        properties.dedup_by(|(one, _), (other, _)| one == other);
        Self {
            record: *record,
            body,
            text,
            sys_flag: record.sys_flag_of_content(),
            tags,
            properties,
            wait_store_ok: wait.is_none_or(|wait| wait.eq_ignore_ascii_case(b"true")),
            topic_deleted: false,
        }
    }

    /// Calls `see` with the name and the value of each field that the message has.
    #[inline(always)]
    pub(crate) fn for_each_field(&self, mut see: impl FnMut(&'static str, Field<'_>)) {
        let record = &self.record;
        see("physical_offset", Field::Unsigned(record.physical_offset().get()));
        see("topic", Field::Text(&lossy(record.topic_bytes())));
        see("queue_id", Field::Signed(record.queue_id().into()));
        see("queue_offset", Field::Unsigned(record.queue_offset().get()));
        match self.text {
            Some(text) => see("body", Field::Text(text)),
            None => see("body_base64", Field::Base64(self.body)),
        }
        if let Some(tags) = &self.tags {
            see("tags", Field::Text(tags));
        }
        see("keys", Field::KeysOf(record));
        see("properties", Field::Properties(&self.properties));
        see("flag", Field::Signed(record.flag().into()));
        see("sys_flag", Field::Signed(self.sys_flag.into()));
        see("born_timestamp", Field::Signed(record.born_timestamp_ms()));
        see("born_host", Field::Host(record.born_host()));
        see("store_timestamp", Field::Signed(record.store_timestamp_ms()));
        see("reconsume_times", Field::Signed(record.reconsume_times().into()));
        see("prepared_transaction_offset", Field::Signed(record.prepared_transaction_offset()));
        see("wait_store_ok", Field::Bool(self.wait_store_ok));
        if self.topic_deleted {
            see("topic_deleted", Field::Bool(true));
        }
    }

    /// Appends the JSON object.
    pub(crate) fn push_to(&self, json: &mut Vec<u8>) {
        let mut before = b'{';
        self.for_each_field(
            #[inline(always)]
            |name, field| {
                json.extend_from_slice(&[before, b'"']);
                json.extend_from_slice(name.as_bytes());
                json.extend_from_slice(b"\":");
                field.push_json(json);
                before = b',';
            },
        );
        json.push(b'}');
    }

    pub(crate) fn to_value(&self) -> Value {
        let mut json = Vec::new();
        self.push_to(&mut json);
        serde_json::from_slice(&json).unwrap_or_default()
    }
}

impl Field<'_> {
    #[inline(always)]
    fn push_json(self, json: &mut Vec<u8>) {
        match self {
            Self::Unsigned(number) => push_value(json, number),
            Self::Signed(number) => push_value(json, number),
            Self::Bool(value) => push_value(json, value),
            Self::Text(text) => push_value(json, text),
            Self::Base64(bytes) => push_value(json, STANDARD.encode(bytes)),
            Self::Host(address) => {
                json.push(b'"');
                push_host(json, address);
                json.push(b'"');
            }
            Self::KeysOf(record) => {
                json.push(b'[');
                push_joined(json, b',', record.key_bytes(), |json, key| {
                    push_value(json, lossy(key));
                });
                json.push(b']');
            }
            Self::Properties(properties) => {
                json.push(b'{');
                push_joined(json, b',', properties.iter(), |json, (name, value)| {
                    push_value(json, name);
                    json.push(b':');
                    push_value(json, value);
                });
                json.push(b'}');
            }
        }
    }

    /// Appends the value without quotes and escapes. Keys have spaces between them, and properties
    /// are a JSON object.
    pub(crate) fn push_text(self, line: &mut Vec<u8>) {
        match self {
            Self::Text(text) => line.extend_from_slice(text.as_bytes()),
            Self::Base64(bytes) => line.extend_from_slice(STANDARD.encode(bytes).as_bytes()),
            Self::Host(address) => push_host(line, address),
            Self::KeysOf(record) => push_joined(line, b' ', record.key_bytes(), |line, key| {
                line.extend_from_slice(lossy(key).as_bytes());
            }),
            Self::Unsigned(_) | Self::Signed(_) | Self::Bool(_) | Self::Properties(_) => {
                self.push_json(line);
            }
        }
    }
}

/// Appends a text or a number.
#[inline]
fn push_value(json: &mut Vec<u8>, value: impl Serialize) {
    // Neither these values nor a vector can fail.
    let _ = serde_json::to_writer(json, &value);
}

/// Like `String::from_utf8_lossy`, and faster if the bytes are UTF-8.
fn lossy(bytes: &[u8]) -> Cow<'_, str> {
    str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

fn push_joined<T>(
    line: &mut Vec<u8>,
    separator: u8,
    items: impl Iterator<Item = T>,
    push: impl Fn(&mut Vec<u8>, T),
) {
    for (index, item) in items.enumerate() {
        if index > 0 {
            line.push(separator);
        }
        push(line, item);
    }
}

/// Appends `address:port` as Java prints it. An IPv6 address is in brackets and has all eight
/// groups. An IPv4 address that is mapped into IPv6 is printed as IPv4.
pub(crate) fn push_host(line: &mut Vec<u8>, address: SocketAddr) {
    match address.ip().to_canonical() {
        IpAddr::V4(ip) => {
            push_joined(line, b'.', ip.octets().into_iter(), push_value);
        }
        IpAddr::V6(ip) => {
            let groups = ip.segments().map(|group| format!("{group:x}"));
            line.extend_from_slice(format!("[{}]", groups.join(":")).as_bytes());
        }
    }
    line.push(b':');
    push_value(line, address.port());
}

#[cfg(test)]
mod tests {
    use cairnlog::bindings::CopiedRecord;
    use serde_json::json;

    use super::*;

    /// A record as a broker can have stored it. All numbers in its head are 0.
    fn record(body: &[u8], topic: &[u8], properties: &[u8]) -> CopiedRecord {
        let mut bytes = vec![0; 84];
        bytes[4..8].copy_from_slice(&0xDAA3_20A7_u32.to_be_bytes());
        bytes.extend((body.len() as u32).to_be_bytes().iter().chain(body));
        bytes.extend([topic.len() as u8].iter().chain(topic));
        bytes.extend((properties.len() as u16).to_be_bytes().iter().chain(properties));
        let size = bytes.len() as u32;
        bytes[..4].copy_from_slice(&size.to_be_bytes());
        CopiedRecord::new(&bytes).unwrap()
    }

    fn line_of(record: &CopiedRecord) -> String {
        let mut json = Vec::new();
        MessageJson::stored(&record.record()).push_to(&mut json);
        String::from_utf8(json).unwrap()
    }

    #[test]
    fn the_fields_have_their_order_and_the_last_value_of_a_property_counts() {
        let properties = b"z\x011\x02TAGS\x01old\x02a\"\x01\xff\x02z\x012\x02KEYS\x01k\xff  l\x02\
            TAGS\x01new\n\x02WAIT\x01true\x02";
        let expected = concat!(
            r#"{"physical_offset":0,"topic":"t?","queue_id":0,"queue_offset":0,"body":"\"a\"","#,
            r#""tags":"new\n","keys":["k?","l"],"properties":{"WAIT":"true","a\"":"?","z":"2"},"#,
            r#""flag":0,"sys_flag":0,"born_timestamp":0,"born_host":"0.0.0.0:0","#,
            r#""store_timestamp":0,"reconsume_times":0,"prepared_transaction_offset":0,"#,
            r#""wait_store_ok":true}"#,
        );
        let line = line_of(&record(b"\"a\"", b"t\xff", properties));
        assert_eq!(line, expected.replace('?', "\u{fffd}"));
    }

    #[test]
    fn other_values_of_wait_are_only_a_field() {
        for (wait, expected) in [("TRUE", true), ("false", false), ("yes", false)] {
            let record = record(b"\xff", b"t", format!("WAIT\x01{wait}\x02").as_bytes());
            let value = MessageJson::stored(&record.record()).to_value();
            assert_eq!(value["wait_store_ok"], expected);
            assert_eq!((&value["properties"], &value["keys"]), (&json!({}), &json!([])));
            assert_eq!((value.get("body"), &value["body_base64"]), (None, &json!("/w==")));
        }
    }
}
