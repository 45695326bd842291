//! What an answer says about a message that was sent. Each append is judged here: those of the
//! program, retries, dead letters, runs of a series, and the ends of transactions.

use super::{Answer, code};
use crate::runtime::error::{Error, Result};
use crate::types::offset::AppendResult;
use crate::types::status::Status;

/// Remarks of a `SYSTEM_ERROR` that come before the write, for a reason that can pass.
const TRANSIENT: [&str; 4] = [
    "in-sync replicas not enough",
    "create mapped file failed",
    "os page cache busy",
    "timer message is under flow control",
];

#[derive(Debug)]
pub(in crate::cluster) enum Outcome {
    /// The master has the message. The error says that its sync or its slave is late.
    Stored(Answer, Option<Error>),
    /// With [`Status::BrokerUnavailable`], the same request may succeed later.
    NotStored(Error),
    /// Not stored, because the broker does not have the topic or the queue.
    NoQueue(Error),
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
        Self::Stored(answer, late)
    }

    fn of_refusal(answer: &Answer) -> Self {
        let error = answer.refusal();
        let remark = answer.remark().to_lowercase();
        match answer.code() {
            _ if answer.lacks_queue() => Self::NoQueue(error),
            code::SYSTEM_ERROR if TRANSIENT.iter().any(|it| remark.starts_with(it)) => {
                Self::NotStored(error.with_status(Status::BrokerUnavailable))
            }
            // This can be an exception after the write.
            code::SYSTEM_ERROR if !remark.contains("timer message") => {
                Self::Unknown(error.with_status(Status::OutcomeUnknown))
            }
            _ => Self::NotStored(error),
        }
    }
}

/// The result of an append that cairnlog makes for itself. It must not be repeated if the master
/// has the message, so a late sync or a late slave is no failure.
pub(in crate::cluster) fn once_stored(appended: Result<AppendResult>) -> Result<AppendResult> {
    appended.or_else(|error| error.appended().ok_or(error))
}
