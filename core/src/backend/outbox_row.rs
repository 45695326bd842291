//! A job as a row of an outbox. `docs/internals/formats.md` specifies the columns and the options.

use std::time::{Duration, UNIX_EPOCH};

use cairnlog_log::ANY_QUEUE;
use serde_json::{Map, Value, json};

use crate::collections::{json_fields, json_object};
use crate::files::clock::{Clock, SystemClock};
use crate::files::codec::inherited::own_properties;
use crate::files::codec::properties::{
    PROPERTY_EXPIRES, PROPERTY_OUTBOX_ID, PROPERTY_TOPIC_PRIORITIES,
};
use crate::job_types::row_id::RowId;
use crate::jobs::Rule;
use crate::runtime::error::{Error, Result};
use crate::types::message::{Compression, Due, Message, milliseconds};
use crate::types::status::Status;

/// The columns of a row. Any program can have written them.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OutboxRow<'a> {
    pub(crate) id: &'a [u8],
    pub(crate) topic: &'a [u8],
    pub(crate) body: &'a [u8],
    pub(crate) options: &'a [u8],
}

/// What a relay must do with the table.
#[derive(Debug, Clone, Default)]
pub(crate) struct Relayed {
    /// The ids of the rows to delete.
    pub(crate) done: Vec<String>,
    /// The indexes of the rows that are wrong, each with its error.
    pub(crate) refused: Vec<(u32, String)>,
    /// The number of rows that this call has relayed.
    pub(crate) count: u32,
    /// Why the other rows must wait.
    pub(crate) failure: Option<Error>,
}

impl Relayed {
    /// Records the error of a row. Returns whether it concerns only this row.
    pub(crate) fn set_error(&mut self, index: usize, error: Error) -> bool {
        let is_of_message = is_of_row(&error);
        if is_of_message {
            self.refused.push((index as u32, error.to_string()));
        } else {
            self.failure = Some(error);
        }
        is_of_message
    }

    /// The error of a store that does not know an outbox.
    pub(crate) fn of_another_store() -> Error {
        Error::new(Status::InvalidArgument, "the outbox belongs to another store").advise(
            "to give it to this one, stop its relays, and delete the row of the table whose name \
             ends with _store",
        )
    }
}

/// Whether an error concerns only one row, so that another try would not help.
pub(crate) fn is_of_row(error: &Error) -> bool {
    (Status::InvalidArgument..=Status::BatchIllegal).contains(&error.status())
        || [Status::Unsupported, Status::BrokerRefused].contains(&error.status())
}

/// The number of priorities that the topic of a new row must get on a cluster.
pub(crate) fn topic_priorities_of<'m>(message: &Message<'m>) -> Option<&'m str> {
    let value = |name| message.properties.iter().find(|it| it.0 == name).map(|it| it.1);
    // An older relay leaves this property in the job, from which a program can have copied it.
    value(PROPERTY_TOPIC_PRIORITIES).filter(|_| value(PROPERTY_OUTBOX_ID).is_none())
}

/// The column `options` for a message that was checked at `now_ms`. Its level waits for `level_ms`.
pub(crate) fn encode_options(message: &Message<'_>, now_ms: i64, level_ms: i64) -> Result<String> {
    let is_copy = message.born_timestamp_ms.is_some()
        || message.born_host.is_some()
        || message.sys_flag != 0
        || message.compression != Compression::None
        || (message.reconsume_times, message.prepared_transaction_offset) != (0, 0);
    if is_copy {
        let what = "a job of an outbox cannot have compression, sys_flag, born_timestamp_ms, \
                    born_host, reconsume_times or prepared_transaction_offset";
        return Err(Error::new(Status::InvalidArgument, what));
    }
    let due_ms = message.due.at_ms(now_ms).max(now_ms).saturating_add(level_ms);
    let properties = own_properties(message)?.into_iter();
    let for_relay = topic_priorities_of(message).map(|count| (PROPERTY_TOPIC_PRIORITIES, count));
    let properties = properties.chain(for_relay);
    let properties = json_fields(properties.map(|(name, it)| (name.to_owned(), json!(it))));
    let key = match Rule::of_key(message) {
        Some(Rule::Debounce) => "debounce_key",
        Some(_) => "unique_until_finished",
        None => "unique_key",
    };
    let options = [
        ("queue_id", (message.queue_id != ANY_QUEUE).then(|| json!(message.queue_id))),
        ("tag", message.tag.map(Value::from)),
        ("keys", (!message.keys.is_empty()).then(|| json!(message.keys))),
        ("properties", (!properties.is_empty()).then(|| properties.into())),
        ("flag", (message.flag != 0).then(|| json!(message.flag))),
        ("deliver_at_ms", (due_ms > now_ms).then(|| json!(due_ms))),
        ("expires_at_ms", message.expires.map(|it| json!(due_ms.saturating_add(milliseconds(it))))),
        ("priority", (message.priority > 0).then(|| json!(message.priority))),
        (key, message.unique_key.map(Value::from)),
    ];
    let given = options.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    Ok(json_object(given).to_string())
}

/// A row whose columns are well-formed.
#[derive(Debug)]
pub(crate) struct RowJob<'a> {
    pub(crate) id: RowId,
    pub(crate) id_text: &'a str,
    message: Message<'a>,
    options: Map<String, Value>,
}

fn wrong(name: &str, expected: &str, found: impl std::fmt::Display) -> Error {
    let found: String = found.to_string().chars().take(100).collect();
    Error::new(Status::InvalidArgument, format!("{name} is wrong")).expected(expected, found)
}

impl<'a> OutboxRow<'a> {
    pub(crate) fn decode(self) -> Result<RowJob<'a>> {
        let shown = |bytes| format!("{:?}", String::from_utf8_lossy(bytes));
        let text =
            |name, bytes| str::from_utf8(bytes).map_err(|_| wrong(name, "UTF-8", shown(bytes)));
        // The store gives an id back in lower case, and the database must find it so.
        let id =
            if self.id.iter().any(u8::is_ascii_uppercase) { None } else { RowId::parse(self.id) };
        let id =
            id.ok_or_else(|| wrong("id", "a UUID in lower case, with dashes", shown(self.id)))?;
        let options = serde_json::from_slice(self.options)
            .map_err(|_| wrong("options", "a JSON object", shown(self.options)))?;
        let message = Message::new(text("topic", self.topic)?, self.body).queue_id(ANY_QUEUE);
        Ok(RowJob { id, id_text: text("id", self.id)?, message, options })
    }
}

impl<'a> RowJob<'a> {
    pub(crate) fn topic(&self) -> &'a str {
        self.message.topic
    }

    /// The topic, if the job has a priority above the lowest one.
    pub(crate) fn priority_topic(&self) -> Option<&'a str> {
        (self.options.get("priority")?.as_u64()? > 0).then_some(self.message.topic)
    }

    /// The number of priorities that a relay to a cluster must give to the topic.
    pub(crate) fn topic_priorities(&self) -> Option<u32> {
        self.options.get("properties")?.get(PROPERTY_TOPIC_PRIORITIES)?.as_str()?.parse().ok()
    }

    /// The topic and the debounce key, if the job has one.
    pub(crate) fn debounce_key(&self) -> Option<(&str, &str)> {
        Some((self.message.topic, self.options.get("debounce_key")?.as_str()?))
    }

    /// Calls `append` with the message. It has the id of the row, and these further properties.
    pub(crate) fn with_message<T>(
        &self,
        more: &[(&str, &str)],
        append: impl FnOnce(&Message<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut message = self.message;
        let mut keys = Vec::new();
        let mut pairs = Vec::new();
        let mut expiry = None;
        for (name, value) in self.options.iter().filter(|(_, value)| !value.is_null()) {
            let option = Given { name, value };
            let has_key = message.unique_key.is_some();
            match &**name {
                "queue_id" => message.queue_id = option.number()?,
                "tag" => message.tag = Some(option.text()?),
                "keys" => keys = option.texts()?,
                "properties" => pairs = option.pairs()?,
                "flag" => message.flag = option.number()?,
                "deliver_at_ms" => {
                    let since = Duration::from_millis(option.number()?);
                    message.due = Due::At(UNIX_EPOCH + since);
                }
                "expires_at_ms" => expiry = Some(option.time_ms()?.to_string()),
                "priority" => message.priority = option.number()?,
                "unique_key" | "unique_until_finished" | "debounce_key" if has_key => {
                    return Err(wrong("options", "at most one unique key or debounce key", name));
                }
                "unique_key" => message = message.unique_key(option.text()?),
                "unique_until_finished" => message = message.unique_until_finished(option.text()?),
                "debounce_key" => message = message.debounce(option.text()?),
                _ => return Err(wrong("options", "the names in the manual", name)),
            }
        }
        let mut properties = own_properties(&message.properties(&pairs))?;
        properties.extend(expiry.as_deref().map(|end| (PROPERTY_EXPIRES, end)));
        properties.push((PROPERTY_OUTBOX_ID, self.id_text));
        properties.extend(more);
        append(&message.keys(&keys).properties(&properties))
    }
}

/// One option of a row.
struct Given<'v> {
    name: &'v str,
    value: &'v Value,
}

impl<'v> Given<'v> {
    fn or_wrong<T>(&self, expected: &str, found: Option<T>) -> Result<T> {
        found.ok_or_else(|| wrong(self.name, expected, self.value))
    }

    fn number<T: TryFrom<i64>>(&self) -> Result<T> {
        let number = self.value.as_i64().and_then(|number| number.try_into().ok());
        self.or_wrong("a whole number within its limits", number)
    }

    /// A time in seconds would be long past, so that nobody would get the job.
    fn time_ms(&self) -> Result<i64> {
        self.number().and_then(|ms| SystemClock.check_not_seconds(ms, self.name).map(|()| ms))
    }

    fn text(&self) -> Result<&'v str> {
        self.or_wrong("a string", self.value.as_str())
    }

    fn texts(&self) -> Result<Vec<&'v str>> {
        let all = self.value.as_array().and_then(|all| all.iter().map(Value::as_str).collect());
        self.or_wrong("an array of strings", all)
    }

    fn pairs(&self) -> Result<Vec<(&'v str, &'v str)>> {
        let pair = |(name, value): (&'v String, &'v Value)| Some((&**name, value.as_str()?));
        let all = self.value.as_object().and_then(|all| all.iter().map(pair).collect());
        self.or_wrong("an object of strings", all)
    }
}
