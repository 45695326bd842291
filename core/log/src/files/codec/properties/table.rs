//! The table of all properties that the store or a broker adds to a message, or acts on.
//!
//! Each copy or comparison of messages takes the names that it leaves out from this table, with
//! [`properties_that_are`]. A property without a row belongs to the program: each copy keeps it,
//! and each comparison counts it. A test fails for a property of the store that has no row.

use self::Handling::{
    ChangedByBrokerDelivery, ChangedByDelivery, ComparedInSeries, NotAppended, NotDelivered,
    NotForwarded, NotInNextRun, NotInherited, NotInheritedFromJob, NotMoved, NotRetried,
    NotRetriedOnBroker, NotReturned, NotSentToBroker, OfTheTimer,
};
use crate::files::codec::properties as name;

/// How a copy or a comparison treats a property. A copy that leaves one out may set it anew.
#[derive(Debug, Clone, Copy)]
pub enum Handling {
    /// It belongs to one wait in the timer. No new message, retry or moved message keeps it.
    OfTheTimer,
    /// `RecordView::properties` leaves it out, because it would act on a message that got it.
    NotForwarded,
    /// No append stores it, not even that of a record from another store. It names a position in
    /// one store, or concerns only the call that has it.
    NotAppended,
    /// A new message does not get it from the message whose properties a program has copied.
    NotInherited,
    /// Like [`NotInherited`], but only if that message is a job. Otherwise the program has set it.
    NotInheritedFromJob,
    /// The delivery of a scheduled job leaves it out.
    NotDelivered,
    /// The next run of a series leaves it out.
    NotInNextRun,
    /// A copy in a retry or dead-letter topic leaves it out, because it tells how the original was
    /// stored. With the original's offsets in light queues, a rebuild would list the copy there.
    NotRetried,
    /// A copy on a cluster leaves it out, too. Otherwise a broker would list the copy in the light
    /// queues of its original, because it does not know the retry topics of cairnlog.
    NotRetriedOnBroker,
    /// A copy that retention appends to the first topic of a message leaves it out.
    NotMoved,
    /// A job gets it on its way to a retry topic, and loses it when it returns to its first topic.
    NotReturned,
    /// The client of a cluster does not send it, because a broker sets it or acts on it.
    NotSentToBroker,
    /// It can differ after a broker has delivered a message with a delay level.
    ChangedByBrokerDelivery,
    /// It can differ after a broker or any version of cairnlog has delivered a delayed message.
    ChangedByDelivery,
    /// The waiting run of a series has it only if the program has set it. So another value replaces
    /// the series. No other property in the table does that.
    ComparedInSeries,
}

const TABLE: &[(&str, &[Handling])] = &[
    // The fields of a message.
    (name::PROPERTY_TAGS, &[]),
    (name::PROPERTY_KEYS, &[]),
    (name::PROPERTY_UNIQUE_KEY, &[NotInheritedFromJob]),
    (name::PROPERTY_PRIORITY, &[]),
    (name::PROPERTY_OWN_PRIORITY, &[NotInherited, NotRetried]),
    (name::PROPERTY_WAIT, &[NotForwarded, NotRetried, ChangedByBrokerDelivery, ChangedByDelivery]),
    (name::PROPERTY_EXPIRES, &[NotInherited, NotRetried]),
    (name::PROPERTY_UNIQUE, &[OfTheTimer]),
    (name::PROPERTY_RULE, &[]),
    (name::PROPERTY_PACK, &[ComparedInSeries]),
    (name::PROPERTY_PACK_HAS, &[]),
    // How one record is stored.
    (name::PROPERTY_RECORD_CRC, &[NotRetried]),
    (name::PROPERTY_INNER_NUM, &[NotRetried, NotMoved, ComparedInSeries]),
    (name::PROPERTY_INNER_BASE, &[NotRetried, NotMoved, ComparedInSeries]),
    (name::PROPERTY_LIGHT_QUEUES, &[NotRetriedOnBroker, ComparedInSeries]),
    ("__LITE_TOPIC", &[NotRetriedOnBroker, ComparedInSeries]),
    (name::PROPERTY_LIGHT_QUEUE_OFFSETS, &[NotForwarded, NotRetried, NotMoved]),
    (
        name::PROPERTY_SENDER,
        &[NotForwarded, NotRetried, NotMoved, NotSentToBroker, ChangedByBrokerDelivery],
    ),
    // Delays and series.
    (
        name::PROPERTY_DELAY,
        &[
            NotForwarded,
            NotRetried,
            NotReturned,
            NotSentToBroker,
            ChangedByDelivery,
            ComparedInSeries,
        ],
    ),
    (
        name::PROPERTY_REAL_TOPIC,
        &[NotInheritedFromJob, NotRetried, NotReturned, NotSentToBroker, ChangedByDelivery],
    ),
    (
        name::PROPERTY_REAL_QUEUE_ID,
        &[NotInheritedFromJob, NotRetried, NotReturned, NotSentToBroker, ChangedByDelivery],
    ),
    (
        name::PROPERTY_OWN_DELAY,
        &[OfTheTimer, NotDelivered, ChangedByBrokerDelivery, ChangedByDelivery],
    ),
    (
        name::PROPERTY_BEGIN,
        &[NotAppended, NotDelivered, ChangedByBrokerDelivery, ChangedByDelivery],
    ),
    (name::PROPERTY_EARLIER_BOOT, &[NotAppended, NotDelivered, NotInNextRun, ChangedByDelivery]),
    (name::PROPERTY_JOB, &[OfTheTimer, NotAppended, NotInNextRun]),
    (name::PROPERTY_CALLER_KEY, &[OfTheTimer, NotDelivered]),
    (name::PROPERTY_ENDS, &[OfTheTimer, NotAppended, NotDelivered]),
    (name::PROPERTY_EVERY, &[OfTheTimer]),
    // RocketMQ's timer.
    (name::PROPERTY_DELIVER_MS, &[OfTheTimer, NotSentToBroker]),
    (name::PROPERTY_DUE, &[OfTheTimer, NotSentToBroker]),
    (name::PROPERTY_ROLLED, &[OfTheTimer, NotInNextRun, NotSentToBroker]),
    (name::PROPERTY_CANCELS, &[OfTheTimer, NotSentToBroker]),
    (name::PROPERTY_TIMER_DELAY_MS, &[OfTheTimer, NotSentToBroker]),
    (name::PROPERTY_TIMER_DELAY_SEC, &[OfTheTimer, NotSentToBroker]),
    ("TIMER_DELAY_LEVEL", &[NotSentToBroker]),
    (name::PROPERTY_ENQUEUED, &[NotSentToBroker]),
    ("TIMER_ROLL_LABEL", &[NotSentToBroker]),
    (name::PROPERTY_DEQUEUED, &[NotSentToBroker]),
    // Retries and dead letters.
    (name::PROPERTY_RETRY_TOPIC, &[NotReturned, ComparedInSeries]),
    (name::PROPERTY_ORIGIN_MESSAGE_ID, &[NotReturned, ComparedInSeries]),
    (name::PROPERTY_ERROR, &[NotRetried, NotReturned, ComparedInSeries]),
    (name::PROPERTY_ERRORS, &[NotForwarded, NotInherited, NotReturned]),
    (name::PROPERTY_TTL_END, &[NotInherited, NotReturned]),
    (name::PROPERTY_SNOOZES, &[NotInherited, NotReturned]),
    (name::PROPERTY_ITEM, &[NotInherited]),
    // Messages that retention has moved.
    (name::PROPERTY_MOVED, &[NotAppended, NotRetried]),
    (name::PROPERTY_FIRST_OFFSET, &[NotAppended, NotRetried]),
    (name::PROPERTY_MOVED_SPAN, &[NotAppended, NotRetried]),
    (name::PROPERTY_REPLACES, &[NotAppended, NotRetried, NotReturned]),
    (name::PROPERTY_DELIVERED, &[NotRetried, NotReturned, ComparedInSeries]),
    (name::PROPERTY_STORED, &[ComparedInSeries]),
    // Notes for the job table.
    (name::PROPERTY_CONTROL_KIND, &[NotAppended]),
    (name::PROPERTY_STOPS, &[]),
    (name::PROPERTY_DELETES, &[]),
    (name::PROPERTY_RUNNING, &[]),
    // Outboxes, and the results of jobs.
    (name::PROPERTY_OUTBOX, &[NotAppended]),
    (name::PROPERTY_OUTBOX_ID, &[NotInherited]),
    (name::PROPERTY_TOPIC_PRIORITIES, &[NotInherited]),
    (name::PROPERTY_FINISHES, &[NotAppended]),
    (name::PROPERTY_RESULT, &[ComparedInSeries]),
    // Transactions.
    (name::PROPERTY_TRANSACTION_PREPARED, &[NotRetried, NotSentToBroker, ComparedInSeries]),
    (name::PROPERTY_TRANSACTION_ID, &[ComparedInSeries]),
    (name::PROPERTY_TRANSACTION_CHECK_TIMES, &[ComparedInSeries]),
    (name::PROPERTY_TRANSACTION_PREPARED_QUEUE_OFFSET, &[ComparedInSeries]),
    (name::PROPERTY_CHECK_IMMUNITY_TIME, &[ComparedInSeries]),
    (name::PROPERTY_PRODUCER_GROUP, &[NotSentToBroker, ComparedInSeries]),
    // Clusters.
    (name::PROPERTY_ATTEMPTS, &[NotSentToBroker, ComparedInSeries]),
    (name::PROPERTY_CLOSES, &[ComparedInSeries]),
    (name::PROPERTY_SUBSCRIBED, &[NotSentToBroker, ComparedInSeries]),
    (name::PROPERTY_POP_HANDLE, &[NotSentToBroker, ComparedInSeries]),
    (name::PROPERTY_FIRST_POP_TIME, &[NotRetried, NotSentToBroker, ComparedInSeries]),
    (name::PROPERTY_ORIGIN_GROUP, &[NotSentToBroker, ComparedInSeries]),
    (name::PROPERTY_CLUSTER, &[NotSentToBroker, ComparedInSeries]),
    ("MSG_REGION", &[NotSentToBroker, ComparedInSeries]),
    ("TRACE_ON", &[NotSentToBroker, ComparedInSeries]),
];

/// An array with the names of the properties that have a [`Handling`]. The compiler builds it, so
/// that a search reads only these names.
#[doc(hidden)]
#[macro_export]
macro_rules! properties_that_are {
    ($handling:ident) => {{
        use $crate::files::codec::properties::table::Handling;
        const NAMES: [&str; Handling::$handling.count()] = Handling::$handling.names();
        NAMES
    }};
}
pub use properties_that_are;

impl Handling {
    const fn is_in(self, mut row: &[Self]) -> bool {
        while let [first, rest @ ..] = row {
            if *first as u8 == self as u8 {
                return true;
            }
            row = rest;
        }
        false
    }

    pub const fn count(self) -> usize {
        let mut count = 0;
        let mut rows = TABLE;
        while let [(_, row), rest @ ..] = rows {
            count += self.is_in(row) as usize;
            rows = rest;
        }
        count
    }

    /// `COUNT` must be the result of [`Handling::count`].
    pub const fn names<const COUNT: usize>(self) -> [&'static str; COUNT] {
        let mut names = [""; COUNT];
        let mut count = 0;
        let mut rows = TABLE;
        while let [(name, row), rest @ ..] = rows {
            if self.is_in(row) {
                names[count] = name;
                count += 1;
            }
            rows = rest;
        }
        names
    }
}

/// Whether another value of this property makes the message of a series another one.
pub fn is_compared_in_series(name: &[u8]) -> bool {
    let row = TABLE.iter().find(|(known, _)| known.as_bytes() == name);
    row.is_none_or(|(_, row)| ComparedInSeries.is_in(row))
}

/// Whether a property can differ between the record in which a message waits and its delivery.
#[doc(hidden)]
#[must_use]
pub fn is_changed_by_delivery(name: &str) -> bool {
    // Each version of RocketMQ's timer has its own properties.
    let is_of_broker_timer = name.starts_with("TIMER_") && name != name::PROPERTY_DUE;
    is_of_broker_timer || properties_that_are!(ChangedByDelivery).contains(&name)
}

// Miri cannot read the source files.
#[cfg(not(miri))]
#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    fn read(path: &Path) -> String {
        std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
    }

    /// The Rust source below a directory, without its tests.
    fn source(directory: &Path) -> String {
        let mut text = String::new();
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.file_stem().unwrap().to_str().unwrap().ends_with("tests") {
                continue;
            }
            if path.is_dir() {
                text += &source(&path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                text += read(&path).split("\nmod tests {").next().unwrap();
            }
        }
        text
    }

    /// The values of the constants `PROPERTY_...`, and all texts that begin with `CAIRN_`.
    fn property_names(source: &str) -> BTreeSet<&str> {
        let constants = source.split("const PROPERTY_").skip(1).filter_map(|rest| {
            let (definition, _) = rest.split_once(';')?;
            definition.split('"').nth(1)
        });
        let texts = source.match_indices("\"CAIRN_").filter_map(|(at, _)| {
            source[at + 1..].split(|it: char| !it.is_ascii_alphanumeric() && it != '_').next()
        });
        constants.chain(texts.filter(|text| *text != "CAIRN_")).collect()
    }

    #[test]
    fn each_property_of_the_engine_has_one_row() {
        let package = Path::new(env!("CARGO_MANIFEST_DIR"));
        let source = source(&package.join("src")) + &source(&package.join("../src"));
        let names = property_names(&source);
        assert!(names.contains("CAIRN_EARLIER_BOOT") && names.contains("RETRY_TOPIC"));
        for name in names {
            let rows = TABLE.iter().filter(|(known, _)| *known == name).count();
            assert_eq!(rows, 1, "the table needs one row for {name}");
        }
    }

    /// Java decodes properties without the engine. Its views show the sender.
    #[test]
    fn java_leaves_out_the_properties_that_are_not_forwarded() {
        let java = read(Path::new("../../java/src/main/java/io/cairnlog/MessageView.java"));
        let (_, list) = java.split_once("NOT_FORWARDED =").unwrap();
        let (list, _) = list.split_once(';').unwrap();
        let mut names: BTreeSet<_> = list.split('"').skip(1).step_by(2).collect();
        names.insert(name::PROPERTY_SENDER);
        assert_eq!(names, properties_that_are!(NotForwarded).into());
    }
}
