//! The numbers that all languages share: statuses, the outcomes of reads, and the phases of
//! opening.
//!
//! A number never changes and is never used again. After a change, run `make generated`.

/// Declares an enum. Each entry has its text for all languages, its number, and its name in other
/// languages.
macro_rules! numbers {
    ($(#[$about:meta])* $type:ident {
        $($(#[doc = $doc:literal])+ $variant:ident = $number:literal, $name:literal;)+
    }) => {
        $(#[$about])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[non_exhaustive]
        #[repr(i32)]
        pub enum $type {
            $($(#[doc = $doc])+ $variant = $number,)+
        }

        impl $type {
            /// All values, in ascending order of their numbers.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)+];

            /// The number, which is the same in every language and version.
            #[must_use]
            pub const fn code(self) -> i32 {
                self as i32
            }

            /// The name in capitals, as in C, Python and Java.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)+
                }
            }

            /// The name with a zero byte at its end, for C.
            #[doc(hidden)]
            #[must_use]
            pub const fn c_name(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!($name, "\0"),)+
                }
            }

            /// The text, for the lists that `make generated` writes.
            #[doc(hidden)]
            #[must_use]
            pub const fn text(self) -> &'static str {
                match self {
                    $(Self::$variant => concat!($($doc),+),)+
                }
            }

            /// The value with this number, if there is one.
            #[must_use]
            pub const fn from_code(code: i32) -> Option<Self> {
                match code {
                    $($number => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    };
}

numbers! {
    /// The result of a call: zero for success, else one number for each kind of failure.
    ///
    /// The numbers are grouped by what to do. They never change, and later versions can add new
    /// ones.
    ///
    /// | Numbers | Meaning |
    /// |---|---|
    /// | 1 to 99 | The call is wrong: correct its arguments. |
    /// | 100 to 199 | The store refuses the call in its present state. |
    /// | 200 to 299 | The machine refuses it, for example because the disk is full. |
    /// | 300 to 399 | Files of the store are damaged. |
    /// | 900 | cairnlog has a bug. |
    Status {
        /// Success.
        Ok = 0, "OK";

        /// An argument is outside its limits, or an option does not exist.
        InvalidArgument = 1, "INVALID_ARGUMENT";
        /// The topic is empty.
        TopicEmpty = 2, "TOPIC_EMPTY";
        /// The topic has more than 255 bytes.
        TopicTooLong = 3, "TOPIC_TOO_LONG";
        /// The topic contains something other than ASCII letters, digits, `%`, `-`, `_` and `|`.
        TopicIllegal = 4, "TOPIC_ILLEGAL";
        /// The body is empty.
        BodyEmpty = 5, "BODY_EMPTY";
        /// The body is larger than `max_message_size_bytes`.
        BodyTooLarge = 6, "BODY_TOO_LARGE";
        /// The encoded properties have more than 32767 bytes.
        PropertiesTooLarge = 7, "PROPERTIES_TOO_LARGE";
        /// A property's name or value is empty, or contains a separator byte (0x01, 0x02) that it
        /// must not contain.
        PropertiesIllegal = 8, "PROPERTIES_ILLEGAL";
        /// The record or the batch does not fit into one log file.
        MessageTooLarge = 9, "MESSAGE_TOO_LARGE";
        /// The queue id is negative.
        QueueIdIllegal = 10, "QUEUE_ID_ILLEGAL";
        /// The batch is not encoded correctly, or the topic does not take this kind of message or
        /// batch.
        BatchIllegal = 11, "BATCH_ILLEGAL";
        /// The physical offset is outside the readable part of the log, or the queue offset is
        /// after the end of the queue.
        OffsetOutOfRange = 12, "OFFSET_OUT_OF_RANGE";
        /// No record begins at this physical offset.
        NotARecord = 13, "NOT_A_RECORD";
        /// There is no store in this directory.
        StoreNotFound = 14, "STORE_NOT_FOUND";
        /// The filter expression is wrong, or it uses something that filters do not support.
        FilterIllegal = 15, "FILTER_ILLEGAL";
        /// The group name is empty, has more than 255 bytes, or contains an illegal character.
        GroupIllegal = 16, "GROUP_ILLEGAL";
        /// No open transaction has its half message at this physical offset.
        NoSuchTransaction = 17, "NO_SUCH_TRANSACTION";

        /// The store is closed.
        StoreClosed = 100, "STORE_CLOSED";
        /// This process or another one has the store open for writing.
        StoreLocked = 101, "STORE_LOCKED";
        /// A write or a sync failed. The store refuses writes until it is opened again.
        Fenced = 102, "FENCED";
        /// The store could not get space for the message in time, or it can create no more log
        /// files.
        NotWriteable = 103, "NOT_WRITEABLE";
        /// Another append has held the append lock for longer than `page_cache_busy_timeout_ms`.
        /// Try again.
        PageCacheBusy = 104, "PAGE_CACHE_BUSY";
        /// The message is in the log, but its sync did not finish within `sync_flush_timeout_ms`,
        /// so it may not be durable yet. The error has its position. Do not append it again.
        FlushTimeout = 105, "FLUSH_TIMEOUT";
        /// The time ran out before the event that the call waits for.
        WaitTimeout = 106, "WAIT_TIMEOUT";
        /// The call came from a child of `fork()`. Only the process that opened the store can use
        /// it.
        Forked = 107, "FORKED";
        /// All transient pool buffers are in use, and `fast_fail_if_no_buffer` is set.
        PoolExhausted = 108, "POOL_EXHAUSTED";
        /// The store is open for reading only.
        ReadOnly = 109, "READ_ONLY";
        /// A queue file or an index file cannot be written, so consumers do not get new messages.
        /// The error has the cause. The store tries again every second.
        DispatchBlocked = 110, "DISPATCH_BLOCKED";
        /// The disk is fuller than `disk_space_warning_ratio`, has no room to finish more jobs, or
        /// the log has reached its limit and `when_full` is `refuse`. The store refuses appends
        /// until there is room.
        DiskUsageHigh = 111, "DISK_USAGE_HIGH";
        /// The message is in the log, but too few slaves had it within `replica_timeout_ms`. The
        /// error has its position. Do not append it again.
        ReplicaTimeout = 112, "REPLICA_TIMEOUT";
        /// Too few slaves are connected, or they lack too much of the log. Nothing was stored.
        NotEnoughReplicas = 113, "NOT_ENOUGH_REPLICAS";
        /// The program has interrupted the poll. The consumer can poll again.
        Interrupted = 114, "INTERRUPTED";
        /// A cluster lacks this call, or the store has the format of a later version. Nothing was
        /// changed.
        Unsupported = 115, "UNSUPPORTED";
        /// The answer of a broker was lost. The message may or may not be stored.
        OutcomeUnknown = 116, "OUTCOME_UNKNOWN";
        /// A broker or all name servers were down or busy for `cluster_timeout_ms`. An append has
        /// stored nothing.
        BrokerUnavailable = 117, "BROKER_UNAVAILABLE";
        /// A broker has refused the request. The text has its reason.
        BrokerRefused = 118, "BROKER_REFUSED";
        /// A conditional append would have got another queue offset than it names. Nothing was
        /// stored. The offset of the error is the next queue offset of the queue.
        Conflict = 119, "CONFLICT";
        /// The job has no result, because it is a dead letter. The text has its last error.
        JobDead = 120, "JOB_DEAD";
        /// The job has no result, because it was cancelled, replaced, purged or deleted.
        JobCancelled = 121, "JOB_CANCELLED";
        /// The job has no result, because its TTL ended before a worker took it.
        JobExpired = 122, "JOB_EXPIRED";
        /// The store has neither the job nor a result of it. It never had the job, retention has
        /// deleted it, or the time to keep its result is over.
        JobUnknown = 123, "JOB_UNKNOWN";

        /// A system call failed. The error has the operating system's error number.
        Io = 200, "IO";
        /// The disk or the quota is full. Nothing was stored. Appends work again when there is
        /// room.
        DiskFull = 201, "DISK_FULL";
        /// The operating system denies access to a file or directory.
        PermissionDenied = 202, "PERMISSION_DENIED";
        /// There is not enough memory, not enough that can be locked, or no thread.
        OutOfMemory = 203, "OUT_OF_MEMORY";
        /// The process or the machine has no free file descriptor. Calls work again when there is
        /// one.
        TooManyOpenFiles = 204, "TOO_MANY_OPEN_FILES";
        /// The file system is mounted read-only.
        ReadOnlyFileSystem = 205, "READ_ONLY_FILE_SYSTEM";
        /// A file would become larger than the process (`RLIMIT_FSIZE`) or the file system allows.
        FileTooLarge = 206, "FILE_TOO_LARGE";
        /// A file or directory of the store does not exist: something removed it.
        PathNotFound = 207, "PATH_NOT_FOUND";

        /// Data is damaged: a record, a queue or a file in `config/`.
        Corruption = 300, "CORRUPTION";
        /// A file or directory in the store's directory does not belong to a store.
        ForeignFile = 301, "FOREIGN_FILE";
        /// A file has a size that it cannot have in a store.
        WrongFileSize = 302, "WRONG_FILE_SIZE";
        /// A file of the log is missing.
        MissingFile = 303, "MISSING_FILE";

        /// A bug of cairnlog. Please report it.
        Internal = 900, "INTERNAL";
    }
}

numbers! {
    /// The outcome of a read. The numbers below 100 are those of RocketMQ's `GetMessageStatus`.
    ReadOutcome {
        /// The batch has at least one message.
        Found = 0, "FOUND";
        /// The filter wants none of the messages that were read, or no message has the key or the
        /// id. Continue at the batch's next offset.
        NoMatchedMessage = 1, "NO_MATCHED_MESSAGE";
        /// Retention has removed these messages. Continue at the batch's next offset.
        MessageWasRemoving = 2, "MESSAGE_WAS_REMOVING";
        /// The queue has no file for this queue offset. Continue at the batch's next offset. In a
        /// reader beside the writer that can be the same queue offset: then the log still has these
        /// messages, and the writer is about to build the file again. Wait for it.
        OffsetFoundNull = 3, "OFFSET_FOUND_NULL";
        /// The queue offset is after the end of the queue. The next offset is the end.
        OffsetOverflowBadly = 4, "OFFSET_OVERFLOW_BADLY";
        /// The queue offset is the end of the queue. The next message will be there. A tail or a
        /// consumer whose time runs out gives this, too.
        OffsetOverflowOne = 5, "OFFSET_OVERFLOW_ONE";
        /// The queue offset is before the first message of the queue, which is the next offset.
        OffsetTooSmall = 6, "OFFSET_TOO_SMALL";
        /// There is no such queue.
        NoMatchedLogicQueue = 7, "NO_MATCHED_LOGIC_QUEUE";
        /// The queue has never had a message.
        NoMessageInQueue = 8, "NO_MESSAGE_IN_QUEUE";
        /// A read of the log found no message, because the physical offset is the end of the log.
        EndOfLog = 100, "END_OF_LOG";
    }
}

numbers! {
    /// A phase of opening a store.
    RecoveryPhase {
        /// Finds the end of the log, and checks every record on the way.
        Log = 0, "LOG";
        /// Writes records to the consume queues and to the key index.
        Queues = 1, "QUEUES";
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_ascend_and_map_back() {
        assert!(Status::ALL.windows(2).all(|pair| pair[0].code() < pair[1].code()));
        for &status in Status::ALL {
            assert_eq!(Status::from_code(status.code()), Some(status));
        }
        assert_eq!(Status::from_code(899), None);
    }
}
