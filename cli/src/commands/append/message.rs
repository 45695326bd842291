//! Turns an input line into a message.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cairnlog::{ANY_QUEUE, Compression, Due, Message};
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use serde_json::error::Category;

use super::fields::{self, Field, MAX_FIELD_BYTES, Oversized};
use crate::arguments::{Append, Format, Unique, parse_delay, parse_deliver_at, parse_expires};

/// The values that all messages of a command share.
#[derive(Debug, Clone)]
pub(crate) struct Shared {
    topic: Option<String>,
    tag: Option<String>,
    keys: Vec<String>,
    queue: Option<i32>,
    queues: Option<u32>,
    key_separator: Option<String>,
    delay_level: u32,
    due: Due,
    unique_key: Option<String>,
    unique: Option<Unique>,
    debounce_key: Option<String>,
    no_overlap: bool,
    expires: Option<Duration>,
    priority: u32,
    wait_store_ok: bool,
    compression: Compression,
}

impl Shared {
    pub(crate) fn new(command: &Append) -> Self {
        Self {
            topic: command.topic.clone(),
            tag: command.tag.clone(),
            keys: command.keys.clone(),
            queue: command.queue,
            queues: command.queues,
            key_separator: command.key_separator.clone(),
            delay_level: command.delay_level,
            due: command.delay.or(command.deliver_at).unwrap_or_default(),
            unique_key: command.unique_key.clone(),
            unique: command.unique,
            debounce_key: command.debounce_key.clone(),
            no_overlap: command.no_overlap,
            expires: command.expires,
            priority: command.priority,
            wait_store_ok: !command.no_wait,
            compression: command.compression.unwrap_or_default(),
        }
    }

    /// The topic, empty if the command line has none.
    pub(crate) fn topic(&self) -> &str {
        self.topic.as_deref().unwrap_or_default()
    }

    /// The keys in the form that `Message::keys` takes.
    pub(crate) fn keys(&self) -> Vec<&str> {
        self.keys.iter().map(String::as_str).collect()
    }

    /// Whether each line has a key.
    pub(crate) fn has_own_keys(&self) -> bool {
        self.key_separator.is_some()
    }

    /// The key that names the series of the message with this index.
    pub(crate) fn series_key<'m>(
        &self,
        message: &Message<'m>,
        format: Format,
        ordinal: u64,
    ) -> Result<&'m str, &'static str> {
        let key = message.keys.first().ok_or("--every needs a key (--keys KEY)")?;
        if ordinal > 0 && format == Format::Lines && !self.has_own_keys() {
            return Err("--every takes only one message for each key");
        }
        Ok(key)
    }

    /// The queue of the message with this index.
    pub(crate) fn queue(&self, ordinal: u64) -> i32 {
        let round_robin =
            |count: u32| i32::try_from(ordinal % u64::from(count)).unwrap_or_default();
        self.queues.map(round_robin).or(self.queue).unwrap_or(ANY_QUEUE)
    }

    /// Calls `append` with the message for a line of `--format lines`.
    pub(crate) fn with_line<T>(
        &self,
        ordinal: u64,
        line: &[u8],
        append: impl FnOnce(&Message<'_>) -> T,
    ) -> Result<T, String> {
        let mut keys = self.keys();
        let mut body = line;
        if let Some(separator) = &self.key_separator {
            let no_key = || format!("there is no {separator:?} after a key");
            let end = memchr::memmem::find(line, separator.as_bytes()).ok_or_else(no_key)?;
            let key = std::str::from_utf8(&line[..end]).map_err(|_| "the key is not UTF-8")?;
            keys.insert(0, key);
            body = &line[end + separator.len()..];
        }
        let mut message = Message::new(self.topic(), body)
            .queue_id(self.queue(ordinal))
            .keys(&keys)
            .delay_level(self.delay_level)
            .wait_store_ok(self.wait_store_ok);
        message.tag = self.tag.as_deref();
        message.due = self.due;
        message.expires = self.expires;
        message.priority = self.priority;
        Ok(append(&self.with_flags(message, None, None)))
    }

    /// Adds the compression, and a unique key or a debounce key. Either key replaces both of the
    /// command line.
    fn with_flags<'a>(
        &'a self,
        message: Message<'a>,
        unique_key: Option<&'a str>,
        debounce_key: Option<&'a str>,
    ) -> Message<'a> {
        let keys = match (unique_key, debounce_key) {
            (None, None) => (self.unique_key.as_deref(), self.debounce_key.as_deref()),
            own => own,
        };
        let message = message.compression(self.compression);
        let message = if self.no_overlap { message.no_overlap() } else { message };
        match (keys, self.unique) {
            ((_, Some(key)), _) => message.debounce(key),
            ((Some(key), _), Some(Unique::UntilFinished)) => message.unique_until_finished(key),
            ((Some(key), _), _) => message.unique_key(key),
            ((None, None), _) => message,
        }
    }
}

/// An object of `--format jsonl`. The last three fields are the position and the store time of a
/// message that `cat --json` printed. Their values are ignored, because the append sets new ones.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct JsonMessage<'a> {
    #[serde(borrow)]
    topic: Option<Cow<'a, str>>,
    queue_id: Option<i32>,
    #[serde(borrow)]
    body: Option<Cow<'a, str>>,
    #[serde(borrow)]
    body_base64: Option<Cow<'a, str>>,
    tags: Option<String>,
    keys: Option<Vec<String>>,
    #[serde(default)]
    properties: BTreeMap<String, String>,
    #[serde(default)]
    flag: i32,
    #[serde(default)]
    sys_flag: i32,
    born_timestamp: Option<i64>,
    born_host: Option<SocketAddr>,
    #[serde(default)]
    reconsume_times: i32,
    #[serde(default)]
    prepared_transaction_offset: i64,
    delay_level: Option<u32>,
    #[serde(default, deserialize_with = "delay")]
    delay: Option<Due>,
    #[serde(default, deserialize_with = "deliver_at")]
    deliver_at: Option<Due>,
    unique_key: Option<String>,
    debounce_key: Option<String>,
    #[serde(default, deserialize_with = "expires")]
    expires: Option<Duration>,
    priority: Option<u32>,
    wait_store_ok: Option<bool>,
    physical_offset: Option<IgnoredAny>,
    #[serde(rename = "queue_offset")]
    _queue_offset: Option<IgnoredAny>,
    #[serde(rename = "store_timestamp")]
    _store_timestamp: Option<IgnoredAny>,
}

impl JsonMessage<'_> {
    pub(crate) fn parse(line: &[u8]) -> Result<JsonMessage<'_>, String> {
        // If files were joined, a line in the middle can begin with a byte-order mark.
        let line = line.trim_prefix(b"\xEF\xBB\xBF");
        let refused = |why| format!("this is not a message object: {why}");
        fields::check_sizes(line).map_err(|why| refused(cause_of_size(line, &why)))?;
        let message: JsonMessage<'_> =
            serde_json::from_slice(line).map_err(|error| refused(cause(line, &error)))?;
        let has_level = message.delay_level.is_some_and(|level| level > 0);
        let delays = [has_level, message.delay.is_some(), message.deliver_at.is_some()];
        if delays.into_iter().filter(|is_given| *is_given).count() > 1 {
            let names = "delay, deliver_at and delay_level";
            return Err(format!("an object can have only one of {names}"));
        }
        if message.unique_key.is_some() && message.debounce_key.is_some() {
            return Err("an object can have unique_key or debounce_key, but not both".to_owned());
        }
        match (&message.body, &message.body_base64) {
            (Some(_), Some(_)) => {
                Err("an object can have body or body_base64, but not both".to_owned())
            }
            (None, None) => Err("body or body_base64 is missing".to_owned()),
            _ => Ok(message),
        }
    }

    /// Converts a time of ten digits from seconds to milliseconds, because people and some programs
    /// write seconds. A line of `cat --json` has a physical offset. Its time is not converted.
    fn milliseconds(&self, time: i64) -> i64 {
        let is_seconds = (1_000_000_000..10_000_000_000).contains(&time);
        if is_seconds && self.physical_offset.is_none() { time * 1000 } else { time }
    }

    /// The delay level and the time of the delivery. Any kind of delay in the object replaces the
    /// one of the command line.
    fn delays(&self, shared: &Shared) -> (u32, Due) {
        match (self.delay_level, self.delay.or(self.deliver_at)) {
            (None, None) => (shared.delay_level, shared.due),
            (level, due) => (level.unwrap_or(0), due.unwrap_or_default()),
        }
    }

    /// Builds the message and passes it to `append`. Values that the object does not have come from
    /// the command line.
    pub(crate) fn with_message<R>(
        &self,
        shared: &Shared,
        ordinal: u64,
        append: impl FnOnce(&Message<'_>) -> R,
    ) -> Result<R, String> {
        let decoded;
        let body = match (&self.body, &self.body_base64) {
            (_, Some(text)) => {
                decoded = STANDARD
                    .decode(text.as_bytes())
                    .map_err(|_| "body_base64 is not base64".to_owned())?;
                decoded.as_slice()
            }
            (Some(text), None) => text.as_bytes(),
            (None, None) => &[],
        };
        let topic = self
            .topic
            .as_deref()
            .or(shared.topic.as_deref())
            .ok_or("the object has no topic, and there is no -t TOPIC")?;
        let keys: Vec<&str> = match &self.keys {
            Some(keys) => keys.iter().map(String::as_str).collect(),
            None => shared.keys(),
        };
        let properties: Vec<(&str, &str)> =
            self.properties.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let (delay_level, due) = self.delays(shared);
        let mut message = Message::new(topic, body)
            .queue_id(self.queue_id.unwrap_or_else(|| shared.queue(ordinal)))
            .keys(&keys)
            .properties(&properties)
            .delay_level(delay_level)
            .wait_store_ok(self.wait_store_ok.unwrap_or(true) && shared.wait_store_ok);
        message.tag = self.tags.as_deref().or(shared.tag.as_deref());
        message.due = due;
        message.expires = self.expires.or(shared.expires);
        message.priority = self.priority.unwrap_or(shared.priority);
        message.flag = self.flag;
        message.sys_flag = self.sys_flag;
        message.born_host = self.born_host;
        message.reconsume_times = self.reconsume_times;
        message.prepared_transaction_offset = self.prepared_transaction_offset;
        message.born_timestamp_ms = self.born_timestamp.map(|time| self.milliseconds(time));
        let unique_key = self.unique_key.as_deref();
        let debounce_key = self.debounce_key.as_deref();
        Ok(append(&shared.with_flags(message, unique_key, debounce_key)))
    }
}

fn delay<'a, D: Deserializer<'a>>(given: D) -> Result<Option<Due>, D::Error> {
    typed(given, parse_delay)
}

fn deliver_at<'a, D: Deserializer<'a>>(given: D) -> Result<Option<Due>, D::Error> {
    typed(given, parse_deliver_at)
}

fn expires<'a, D: Deserializer<'a>>(given: D) -> Result<Option<Duration>, D::Error> {
    typed(given, parse_expires)
}

/// Reads a text or a number as the option of the command line with the same name.
fn typed<'a, D: Deserializer<'a>, T>(
    given: D,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Result<Option<T>, D::Error> {
    let text = match Value::deserialize(given)? {
        Value::Null => return Ok(None),
        Value::String(text) => text,
        other => other.to_string(),
    };
    parse(&text).map(Some).map_err(D::Error::custom)
}

const ARRAY: &str =
    "it begins an array, but each line must be one object (jq -c '.[]' writes them so)";

fn is_array(line: &[u8]) -> bool {
    line.trim_ascii_start().starts_with(b"[")
}

/// Why a long line is refused before it is parsed.
fn cause_of_size(line: &[u8], why: &Oversized<'_>) -> String {
    let limit = |found| format!("expected at most {MAX_FIELD_BYTES} bytes, found {found}");
    match why {
        Oversized::Malformed(error) => cause(line, error),
        Oversized::NoObject if is_array(line) => ARRAY.to_owned(),
        Oversized::NoObject => "it is a single value, but each line must be one object".to_owned(),
        Oversized::Name(bytes) => format!("the name of a field is too long: {}", limit(*bytes)),
        // The parser refuses an unknown name before it reads the value.
        Oversized::Value(field) => match error_of(field, 0) {
            Some(text) if text.starts_with("unknown field") => text,
            _ => format!("the field {:?} is too long: {}", field.name(), limit(field.value.len())),
        },
    }
}

/// Why a line is not a message object. The error itself always names line 1, so only its column is
/// used.
fn cause(line: &[u8], error: &serde_json::Error) -> String {
    if std::str::from_utf8(line).is_err() {
        return "it is not UTF-8: save the file as UTF-8".to_owned();
    }
    match error.classify() {
        _ if is_array(line) => ARRAY.to_owned(),
        Category::Eof => {
            "it does not end here, but each line must be one object (jq -c . writes them so)"
                .to_owned()
        }
        _ => {
            let (before, rest) = line.split_at(error.column().saturating_sub(1).min(line.len()));
            let column = String::from_utf8_lossy(before).chars().count() + 1;
            let text = match rest {
                [b'{', ..] if is_after_end(error) => {
                    "a second object begins, but each line must be one object (jq -c . writes them \
                     so)"
                    .to_owned()
                }
                _ if is_after_end(error) => "the line goes on after the object".to_owned(),
                _ => in_plain_words(error),
            };
            match wrong_field(line, &text) {
                Some(field) => format!("{text} in column {column}, in the field {field:?}"),
                None => format!("{text} in column {column}"),
            }
        }
    }
}

/// Whether more text follows a complete object.
fn is_after_end(error: &serde_json::Error) -> bool {
    error.to_string().starts_with("trailing characters")
}

/// The text of an error without its position, and without words of programming languages.
fn in_plain_words(error: &serde_json::Error) -> String {
    let mut text = error.to_string();
    let location = format!(" at line {} column {}", error.line(), error.column());
    text.truncate(text.trim_suffix(&location).len());
    if text == "key must be a string" {
        return "expected a name in double quotes".to_owned();
    }
    for (type_name, words) in [
        ("a sequence", "a list"),
        ("a map", "an object"),
        ("a boolean", "true or false"),
        ("i32", "a whole number from -2147483648 to 2147483647"),
        ("u32", "a whole number from 0 to 4294967295"),
        ("i64", "a whole number"),
        ("struct JsonMessage", "an object"),
        ("socket address", "an address and a port, as in \"10.0.0.1:4711\""),
    ] {
        if let Some(start) = text.strip_suffix(&format!("expected {type_name}")) {
            text = format!("{start}expected {words}");
        }
    }
    shortened(text)
}

/// Leaves out the middle of a text that quotes a long value. Its end says what was expected.
fn shortened(text: String) -> String {
    const BEGIN_CHARS: usize = 100;
    const END_CHARS: usize = 500;
    let begin = text.char_indices().nth(BEGIN_CHARS);
    match (begin, text.char_indices().nth_back(END_CHARS)) {
        (Some((begin, _)), Some((end, _))) if begin < end => {
            format!("{}...{}", &text[..begin], &text[end..])
        }
        _ => text,
    }
}

/// The field of an object whose value alone gives the same error, unless the error names it.
fn wrong_field(line: &[u8], text: &str) -> Option<String> {
    let is_wrong = |field: &Field<'_>| error_of(field, MAX_FIELD_BYTES).as_deref() == Some(text);
    let mut fields = fields::of(line).filter(|field| field.name_bytes() <= MAX_FIELD_BYTES);
    let name = fields.find(is_wrong)?.name();
    let is_named = text.starts_with("unknown field") || text.contains(&format!("`{name}`"));
    (!is_named).then_some(name)
}

/// The error of an object that has only this field. Reads at most so many bytes of the value.
fn error_of(field: &Field<'_>, max_value_bytes: usize) -> Option<String> {
    let error = serde_json::from_slice::<JsonMessage<'_>>(&field.alone(max_value_bytes)).err()?;
    error.is_data().then(|| in_plain_words(&error))
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    fn shared() -> Shared {
        Shared {
            compression: Compression::None,
            topic: Some("T".to_owned()),
            tag: Some("t".to_owned()),
            keys: vec!["k".to_owned()],
            queue: None,
            queues: Some(3),
            key_separator: None,
            delay_level: 2,
            due: Due::Now,
            unique_key: None,
            unique: None,
            debounce_key: None,
            no_overlap: false,
            expires: None,
            priority: 0,
            wait_store_ok: true,
        }
    }

    #[test]
    fn an_object_overrides_the_command_line() {
        let line = br#"{"topic":"A","queue_id":7,"body":"x\ny","tags":"b","keys":["1","2"],
            "properties":{"p":"v"},"flag":-1,"born_timestamp":5,"delay_level":0,
            "wait_store_ok":false}"#;
        let message = JsonMessage::parse(line).unwrap();
        message
            .with_message(&shared(), 4, |message| {
                assert_eq!((message.topic, message.queue_id), ("A", 7));
                assert_eq!(message.body, b"x\ny");
                assert_eq!((message.tag, message.keys), (Some("b"), &["1", "2"][..]));
                assert_eq!(message.properties, [("p", "v")]);
                assert_eq!((message.flag, message.born_timestamp_ms), (-1, Some(5)));
                assert_eq!(message.delay_level, 0);
                assert!(!message.wait_store_ok);
            })
            .unwrap();
    }

    #[test]
    fn what_an_object_leaves_open_comes_from_the_command_line() {
        let message = JsonMessage::parse(br#"{"body_base64":"AP8="}"#).unwrap();
        message
            .with_message(&shared(), 4, |message| {
                assert_eq!((message.topic, message.queue_id), ("T", 1));
                assert_eq!(message.body, [0, 255]);
                assert_eq!((message.tag, message.keys), (Some("t"), &["k"][..]));
                assert_eq!(message.delay_level, 2);
                assert!(message.wait_store_ok);
            })
            .unwrap();
    }

    #[test]
    fn an_object_can_have_a_delay_or_a_time() {
        let minute = Due::After(Duration::from_secs(60));
        let shared = Shared { delay_level: 0, due: minute, ..shared() };
        let at = |ms| (0, Due::At(UNIX_EPOCH + Duration::from_millis(ms)));
        for (line, expected) in [
            (r#"{"body":"x"}"#, (0, minute)),
            (r#"{"body":"x","delay":null}"#, (0, minute)),
            (r#"{"body":"x","delay":0}"#, (0, Due::After(Duration::ZERO))),
            (r#"{"body":"x","delay":1.5}"#, (0, Due::After(Duration::from_millis(1500)))),
            (r#"{"body":"x","delay":"2m"}"#, (0, Due::After(Duration::from_secs(120)))),
            (r#"{"body":"x","delay_level":3}"#, (3, Due::Now)),
            (r#"{"body":"x","delay_level":0,"delay":"60s"}"#, (0, minute)),
            (r#"{"body":"x","deliver_at":"2026-12-18T12:00Z"}"#, at(1_797_595_200_000)),
            (r#"{"body":"x","deliver_at":1797595200}"#, at(1_797_595_200_000)),
            (r#"{"body":"x","deliver_at":1797595200123}"#, at(1_797_595_200_123)),
        ] {
            let message = JsonMessage::parse(line.as_bytes()).unwrap();
            let found = message.with_message(&shared, 0, |found| (found.delay_level, found.due));
            assert_eq!(found, Ok(expected), "{line}");
        }
    }

    #[test]
    fn seconds_are_no_milliseconds() {
        for (line, expected) in [
            (&br#"{"body":"x","born_timestamp":1797937282}"#[..], 1_797_937_282_000),
            (br#"{"body":"x","born_timestamp":1797937282123}"#, 1_797_937_282_123),
            (br#"{"body":"x","born_timestamp":1797937282,"physical_offset":0}"#, 1_797_937_282),
        ] {
            let message = JsonMessage::parse(line).unwrap();
            let born = message.with_message(&shared(), 0, |message| message.born_timestamp_ms);
            assert_eq!(born, Ok(Some(expected)));
        }
    }

    #[test]
    fn nonsense_is_refused_with_a_reason() {
        for (line, part) in [
            (&br#"{"body":"x","nope":1}"#[..], "nope"),
            (br#"{"body":"x","body_base64":"eA=="}"#, "not both"),
            (br#"{"topic":"x"}"#, "missing"),
            (br#"["x"]"#, "not a message object"),
            (br#"{"body":"x","delay":"soon"}"#, "90s"),
            (br#"{"body":"x","delay":[1]}"#, "in the field \"delay\""),
            (br#"{"body":"x","deliver_at":5}"#, "in the field \"deliver_at\""),
            (br#"{"body":"x","delay":1,"delay_level":1}"#, "only one of delay, deliver_at"),
        ] {
            let error = JsonMessage::parse(line).unwrap_err();
            assert!(error.contains(part), "{error}");
        }
        let message = JsonMessage::parse(br#"{"body_base64":"?"}"#).unwrap();
        assert!(message.with_message(&shared(), 0, |_| ()).is_err());
    }
}
