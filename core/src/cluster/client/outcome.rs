//! What an answer says about a message that was sent. Each append is judged here: those of the
//! program, retries, dead letters, runs of a series, and the ends of transactions.

use super::{Answer, code};
use crate::runtime::error::{Error, Result};
use crate::types::offset::{AppendResult, decode_offset_message_id};
use crate::types::status::Status;

/// Remarks of a `SYSTEM_ERROR` that come before the write, for a reason that can pass.
const TRANSIENT: [&str; 4] = [
    "in-sync replicas not enough",
    "create mapped file failed",
    "os page cache busy",
    "timer message is under flow control",
];

const MISSING_QUEUE: &str = "the queue does not exist";

#[derive(Debug)]
pub(in crate::cluster) enum Outcome {
    /// The master has the message. The error says that its sync or its slave is late.
    Stored(Answer, Option<Error>),
    /// With [`Status::BrokerUnavailable`], the same request may succeed later.
    NotStored(Error),
    /// Not stored, because the broker does not have the topic or the queue.
    NoQueue(Error),
    /// Not stored, because the messages of a batch are too large together.
    TooLarge(Error),
    /// The error has [`Status::OutcomeUnknown`], unless the program has ended the wait.
    Unknown(Error),
}

impl Outcome {
    pub(in crate::cluster) fn of(answer: Result<Answer>) -> Self {
        let answer = match answer {
            Ok(answer) => answer,
            Err(error)
                if matches!(error.status(), Status::OutcomeUnknown | Status::Interrupted) =>
            {
                return Self::Unknown(error);
            }
            Err(error) => return Self::NotStored(error),
        };
        let late = |status, what| Some(Error::new(status, format!("{}: {what}", answer.from)));
        let late = match answer.code() {
            code::SUCCESS => None,
            code::FLUSH_DISK_TIMEOUT => late(Status::FlushTimeout, "the broker's sync is late"),
            code::SLAVE_NOT_AVAILABLE => late(Status::NotEnoughReplicas, "the broker has no slave"),
            code::FLUSH_SLAVE_TIMEOUT => late(Status::ReplicaTimeout, "the broker's slave is late"),
            _ => return Self::of_refusal(&answer),
        };
        if !has_ascending_positions(&answer) {
            let what = format!("{}: the batch is larger than a log file", answer.from);
            return Self::TooLarge(Error::new(Status::BrokerRefused, what));
        }
        Self::Stored(answer, late)
    }

    fn of_refusal(answer: &Answer) -> Self {
        let error = answer.refusal();
        let remark = answer.remark().to_lowercase();
        match answer.code() {
            _ if answer.lacks_queue() => Self::NoQueue(missing_queue(error)),
            code::SYSTEM_ERROR if TRANSIENT.iter().any(|it| remark.starts_with(it)) => {
                Self::NotStored(error.with_status(Status::BrokerUnavailable))
            }
            code::SYSTEM_ERROR if remark.contains("size exceeded") => Self::TooLarge(error),
            // This can be an exception after the write.
            code::SYSTEM_ERROR if !remark.contains("timer message") => {
                Self::Unknown(error.with_status(Status::OutcomeUnknown))
            }
            _ => Self::NotStored(error),
        }
    }
}

/// The error for a message whose broker does not have its topic or its queue.
pub(in crate::cluster) fn missing_queue(detail: impl std::fmt::Display) -> Error {
    Error::new(Status::BrokerRefused, format!("{MISSING_QUEUE}: {detail}"))
}

pub(in crate::cluster) fn is_of_missing_queue(error: &Error) -> bool {
    error.to_string().contains(MISSING_QUEUE)
}

/// A broker reports success for a batch that fits into no log file, although it has stored nothing.
/// The messages beyond the end of the file then have the position 0.
fn has_ascending_positions(answer: &Answer) -> bool {
    let ids = answer.text("msgId").split(',').filter_map(decode_offset_message_id);
    ids.map(|(_, offset)| offset).is_sorted_by(|one, next| one < next)
}

/// The result of an append that cairnlog makes for itself. It must not be repeated if the master
/// has the message, so a late sync or a late slave is no failure.
pub(in crate::cluster) fn once_stored(appended: Result<AppendResult>) -> Result<AppendResult> {
    appended.or_else(|error| error.appended().ok_or(error))
}
