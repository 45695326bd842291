//! The calls of a shared store that its writer answers for all processes.

use super::visitors::{Finish, Joined, MemberEpoch};
use crate::delivery::group::{ConsumerOptions, GroupProgress, NextOffset, Receipt};
use crate::delivery::transaction::{CountedCheck, TransactionAnswer};
use crate::retention::RemovedFiles;
use crate::runtime::error::Result;
use crate::sharing::{Fields, Frame, Positions, Wire, malformed};
use crate::store::Store;
use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};

/// Declares [`Calls`], with methods that have the names of those of [`Store`]. Each has a number in
/// the frames.
macro_rules! calls {
    ($($number:literal $name:ident($($argument:ident: $type:ty),*) -> $result:ty;)*) => {
        /// The calls that the writer answers.
        pub(in crate::store) trait Calls {
            /// Calls `here` if this process is the writer, or sends the request to the one that is.
            /// If the writer goes, asks the next one, so this must be a call that can be repeated.
            fn ask<T: for<'a> Wire<'a>>(
                &self,
                here: impl Fn(&Store) -> Result<T>,
                request: Frame,
            ) -> Result<T>;
            $(
            fn $name(&self, $($argument: $type),*) -> Result<$result> {
                let number: u8 = $number;
                let mut request = Frame::new();
                request.put(&number);
                $(request.put(&$argument);)*
                self.ask(|store| store.$name($(Clone::clone(&$argument)),*), request)
            }
            )*
        }

        /// Answers a call of another process. Fails if it is malformed.
        pub(super) fn answer(store: &Store, number: u8, mut fields: Fields<'_>) -> Result<Frame> {
            let mut frame = Frame::new();
            match number {
                $($number => {
                    $(let $argument: $type = fields.take()?;)*
                    fields.end()?;
                    frame.put(&store.$name($($argument),*));
                })*
                _ => return Err(malformed()),
            }
            Ok(frame)
        }
    };
}

calls! {
    10 positions_now() -> Positions;
    11 flush_now() -> Positions;
    12 dispatch_now() -> Positions;
    13 next_offset_now(topic: &str, queue_id: i32) -> QueueOffset;
    14 create_topic(topic: &str, queue_count: u32) -> ();
    15 groups() -> Vec<String>;
    16 group_progress(group: &str) -> Vec<GroupProgress>;
    17 consumer_offset(group: &str, topic: &str, queue_id: i32) -> Option<QueueOffset>;
    18 commit_offset(group: &str, topic: &str, queue_id: i32, offset: QueueOffset) -> ();
    19 retry_dead_letters(group: &str) -> u64;
    20 delete_group(group: &str) -> bool;
    21 persist_offsets() -> ();
    22 remove_expired() -> RemovedFiles;
    23 remove_consumed() -> RemovedFiles;
    24 remove_before(offset: PhysicalOffset) -> RemovedFiles;
    25 open_transactions() -> Vec<PhysicalOffset>;
    26 commit_transaction(half: PhysicalOffset) -> AppendResult;
    27 rollback_transaction(half: PhysicalOffset) -> ();
    28 next_check() -> Option<CountedCheck>;
    29 take_answer(half: PhysicalOffset, times: u32, answer: Option<TransactionAnswer>) -> ();
    30 join_for(names: ((u64, u32), MemberEpoch), group: &str, options: ConsumerOptions, listens: bool,
        held: Vec<Receipt>, next: Vec<NextOffset>) -> Option<Joined>;
    31 poll_for(visit: MemberEpoch, done: Vec<Receipt>, max_messages: u64, wait_ms: u64)
        -> Option<Vec<Receipt>>;
    32 finish_for(visit: MemberEpoch, messages: Vec<Receipt>, finish: Finish) -> Option<Vec<bool>>;
    33 assigned_for(id: u64) -> Option<Vec<(String, i32)>>;
    34 seek_for(id: u64, topic: &str, queue_id: i32, offset: QueueOffset) -> Option<bool>;
    35 stop_polls_for(id: u64) -> ();
    36 leave_for(id: u64) -> ();
    37 delays_now(topic: Option<&str>, key: Option<&str>, limit: u64) -> (u64, Vec<(i64, u64)>);
    38 cancel(topic: &str, key: &str) -> u64;
    39 extend_for(visit: MemberEpoch, message: Receipt, time_ms: u64) -> Option<bool>;
    40 create_priority_topic(topic: &str, priorities: u32) -> ();
    41 every_for(schedule: &str, key: &str, message: &[u8]) -> AppendResult;
    42 note_errors_for(id: u64, errors: Vec<(PhysicalOffset, String)>) -> ();
}

impl Store {
    fn positions_now(&self) -> Result<Positions> {
        Ok(self.own()?.positions())
    }

    /// Syncs the log, and returns how far it is then.
    fn flush_now(&self) -> Result<Positions> {
        self.flush()?;
        self.positions_now()
    }

    /// Dispatches everything that may be dispatched, and returns how far the log is then.
    fn dispatch_now(&self) -> Result<Positions> {
        self.own()?.dispatching()?.dispatcher.refresh();
        self.positions_now()
    }

    fn next_offset_now(&self, topic: &str, queue_id: i32) -> Result<QueueOffset> {
        Ok(self.next_queue_offset(topic, queue_id))
    }
}
