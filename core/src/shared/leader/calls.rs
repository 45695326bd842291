//! The calls that the leader answers for all processes.
//!
//! If the leader closes or dies before it has answered, the client cannot know whether it has done
//! the work. So each call says what happens then:
//!
//! - `repeated`: the next leader is asked. Doing the work twice must change nothing.
//! - `looked_up`: the caller gets [`Outcome::Lost`], and must find out what was done.
//!
//! A call on many jobs is completed by one that names the end of the log at which it `began`. So it
//! leaves alone what has happened since.

use cairnlog_log::RemovedFiles;

use super::job_calls::DelayedOffsets;
use super::members::{Found, Joined, Joining, MemberEpoch, Polling};
use super::service::Service;
use crate::backend::{
    Appending, Consuming, Controlling, Listing, Maintaining, OutboxRow, Positions, Relayed,
    Relaying, ResultLookup, Steering, Transacting,
};
use crate::delivery::group::backlog::{Located, LocatedPage};
use crate::delivery::group::{Failure, GroupProgress, Reason, Receipt};
use crate::delivery::transaction::{CountedCheck, TransactionAnswer};
use crate::engine::Change;
use crate::job_types::jobs::{GroupBacklog, JobQuery, JobState, SeriesInfo, WorkerInfo};
use crate::runtime::error::{Error, Result};
use crate::shared::transport::{Fields, Frame, MessageBytes, Sender, Wire, malformed};
use crate::types::offset::{AppendResult, PhysicalOffset, QueueOffset};
use crate::types::stats::StoreStats;

/// The numbers of the requests that are no calls. 0, 4 and 5 belong to the transport.
pub(crate) const APPEND: u8 = 1;
/// Makes a connection the keepalive connection of its client.
pub(crate) const ATTACH: u8 = 2;
/// A call follows, which gets no answer.
pub(crate) const NOTICE: u8 = 3;
/// Asks for the memory in which a consumer gets [offers](crate::shared::offer).
pub(crate) const OFFERS: u8 = 6;

/// What became of a call that is not simply repeated.
pub(crate) enum Outcome<T> {
    Answered(T),
    /// Its leader has gone, and there is another one. The work may be done, or a part of it.
    Lost,
}

/// Repeats a call until a leader answers.
pub(crate) fn until_answered<T>(call: impl Fn() -> Result<Outcome<T>>) -> Result<T> {
    loop {
        if let Outcome::Answered(answer) = call()? {
            return Ok(answer);
        }
    }
}

macro_rules! answer_of {
    (repeated $result:ty) => { $result };
    (looked_up $result:ty) => { Outcome<$result> };
}

/// Each line has what a failover means, the number in the frames, and the method that does the
/// work.
macro_rules! calls {
    ($($failover:ident $number:literal $part:ident.$name:ident($($argument:ident: $type:ty),*)
        -> $result:ty;)*) => {
        pub(crate) trait Calls {
            /// Calls `local` if this process leads, and else sends the request.
            fn looked_up<T: for<'a> Wire<'a>>(
                &self,
                local: &dyn Fn(&Service) -> Result<T>,
                request: &dyn Fn(&mut Frame),
            ) -> Result<Outcome<T>>;

            fn repeated<T: for<'a> Wire<'a>>(
                &self,
                local: &dyn Fn(&Service) -> Result<T>,
                request: &dyn Fn(&mut Frame),
            ) -> Result<T> {
                until_answered(|| self.looked_up(local, request))
            }
            $(
            fn $name(&self, $($argument: $type),*) -> Result<answer_of!($failover $result)> {
                let local = |to: &Service| to.$part().$name($(Clone::clone(&$argument)),*);
                self.$failover(&local, &|request: &mut Frame| {
                    request.put(&(Call::$name as u8));
                    $(request.put(&$argument);)*
                })
            }
            )*
        }

        /// The numbers of the calls.
        #[expect(non_camel_case_types, reason = "they have the names of their methods")]
        pub(crate) enum Call {
            $($name = $number,)*
        }

        /// Answers a call of a client. Fails if it is malformed.
        pub(crate) fn answer(service: &Service, mut fields: Fields<'_>) -> Result<Frame> {
            let mut frame = Frame::new();
            match fields.take::<u8>()? {
                $($number => {
                    $(let $argument: $type = fields.take()?;)*
                    fields.end()?;
                    frame.put(&service.$part().$name($($argument),*));
                })*
                _ => return Err(malformed()),
            }
            Ok(frame)
        }
    };
}

calls! {
    repeated 10 log.positions() -> Positions;
    repeated 11 log.flush() -> Positions;
    repeated 12 log.dispatch(appended: u64) -> (Positions, bool);
    repeated 13 log.wait_dispatched(end: PhysicalOffset, wait_ms: u64) -> bool;
    repeated 14 log.dispatch_error() -> Option<Error>;
    repeated 15 log.stats() -> StoreStats;
    repeated 16 log.next_queue_offset(topic: &str, queue_id: i32) -> QueueOffset;
    repeated 17 engine.create_topic(topic: &str, queue_count: u32) -> ();
    repeated 18 without_offers.create_priority_topic(topic: &str, priorities: u32) -> ();
    repeated 19 log.blocked_at(topic: &str, queue_id: i32, offset: u64) -> Option<Error>;

    repeated 20 engine.groups() -> Vec<String>;
    repeated 21 without_offers.group_progress(group: &str) -> Vec<GroupProgress>;
    repeated 22 without_offers.consumer_offset(group: &str, topic: &str, queue_id: i32)
        -> Option<QueueOffset>;
    repeated 23 without_offers.commit_offset(group: &str, topic: &str, queue_id: i32,
        offset: QueueOffset) -> ();
    repeated 24 engine.persist_offsets() -> ();
    repeated 25 engine.dead_letters_passed(group: &str) -> u64;
    repeated 26 engine.has_dead_letter(group: &str, id: &str) -> bool;
    looked_up 27 without_offers.change_dead_letters(group: &str, id: Option<&str>, change: Change,
        began: u64) -> u64;
    repeated 28 jobs.has_group(group: &str) -> bool;
    looked_up 29 engine.delete_group(group: &str) -> bool;

    repeated 30 members.join(member: MemberEpoch, joining: Joining) -> Option<Joined>;
    repeated 31 members.poll(member: MemberEpoch, polling: Polling) -> Option<Found>;
    repeated 32 members.acknowledge(member: MemberEpoch, receipts: Vec<Receipt>) -> Option<bool>;
    repeated 33 members.acknowledge_with_result(member: MemberEpoch, receipt: Receipt,
        ids: Vec<String>, result: &[u8]) -> Option<bool>;
    repeated 34 members.release(member: MemberEpoch, receipts: Vec<Receipt>) -> Option<bool>;
    looked_up 35 members.retry(member: MemberEpoch, failed: Vec<(Receipt, Reason)>,
        failure: Option<Failure>) -> Option<bool>;
    looked_up 36 members.snooze(member: MemberEpoch, receipt: Receipt, delay_ms: u64)
        -> Option<bool>;
    repeated 37 members.extend(member: MemberEpoch, receipt: Receipt, time_ms: u64) -> Option<bool>;
    looked_up 38 members.set_started(member: MemberEpoch, receipt: Receipt, is_started: bool)
        -> Option<bool>;
    repeated 39 members.assigned(member: MemberEpoch) -> Option<Vec<(String, i32)>>;
    repeated 40 members.seek(member: MemberEpoch, topic: &str, queue_id: i32, offset: QueueOffset)
        -> Option<bool>;
    repeated 41 members.interrupt(member: MemberEpoch) -> ();
    repeated 42 members.stop(member: MemberEpoch, is_explicit: bool, ends_polls: bool) -> ();
    repeated 43 members.abandon(member: MemberEpoch) -> Option<()>;
    repeated 44 members.leave(member: MemberEpoch) -> ();

    repeated 50 engine.open_transactions() -> Vec<PhysicalOffset>;
    looked_up 51 engine.commit_transaction(half: PhysicalOffset) -> AppendResult;
    looked_up 52 engine.rollback_transaction(half: PhysicalOffset) -> ();
    repeated 53 engine.next_check() -> Option<CountedCheck>;
    repeated 54 engine.take_answer(half: PhysicalOffset, times: u32,
        answer: Option<TransactionAnswer>) -> ();

    repeated 60 log.min_offset() -> PhysicalOffset;
    looked_up 61 engine.remove_expired() -> RemovedFiles;
    looked_up 62 engine.remove_consumed() -> RemovedFiles;
    looked_up 63 without_offers.remove_before(offset: PhysicalOffset) -> RemovedFiles;

    repeated 70 settled.backlogs(group: Option<&str>, topic: Option<&str>) -> Vec<GroupBacklog>;
    repeated 71 jobs.delays(topic: Option<&str>, key: Option<&str>, limit: u64)
        -> DelayedOffsets;
    repeated 72 settled.locate_jobs(jobs: JobQuery<'_>, cursor: Option<&str>, limit: u32)
        -> LocatedPage;
    repeated 73 settled.locate_job(group: &str, id: &str) -> Option<Located>;
    repeated 74 settled.job_state(group: &str, id: &str) -> JobState;
    repeated 75 engine.series(topic: Option<&str>) -> Vec<SeriesInfo>;
    repeated 76 settled.workers(group: &str) -> Vec<WorkerInfo>;
    repeated 77 engine.must_stop(record: PhysicalOffset, job: u64) -> bool;
    repeated 78 engine.is_revoked(record: PhysicalOffset, job: u64) -> bool;
    repeated 79 engine.result_of(group: &str, id: &str) -> ResultLookup;
    repeated 80 jobs.endings(count: u64, wait_ms: u64) -> (u64, Vec<u64>);

    looked_up 90 jobs.every(schedule: &str, key: &str, message: MessageBytes) -> AppendResult;
    looked_up 91 jobs.cancel(sender: Sender, topic: &str, key: &str, also_ready: bool,
        began: u64) -> u64;
    looked_up 92 jobs.cancel_job(sender: Sender, id: &str) -> u64;
    looked_up 93 jobs.purge(topic: &str, began: Option<u64>) -> ();
    repeated 94 engine.has_topic(topic: &str) -> bool;
    looked_up 95 settled.delete(topic: &str, began: Option<u64>) -> bool;

    repeated 100 without_offers.pause(group: &str, topic: Option<&str>) -> ();
    repeated 101 engine.resume(group: &str, topic: Option<&str>) -> ();
    looked_up 102 jobs.run_now(sender: Sender, group: &str, id: &str) -> bool;
    looked_up 103 jobs.run_series_now(sender: Sender, topic: &str, key: &str) -> bool;
    looked_up 104 jobs.skip_run(sender: Sender, id: &str) -> bool;
    looked_up 105 settled.change_jobs(jobs: JobQuery<'_>, change: Change, began: u64) -> u64;
    repeated 106 engine.consumes(group: &str, topic: &str) -> bool;
    looked_up 107 settled.unsubscribe(group: &str, topic: &str) -> bool;
    repeated 108 engine.has_filter(group: &str, topic: &str, filter: &str) -> bool;
    looked_up 109 settled.forget_filter(group: &str, topic: &str, filter: &str) -> bool;
    repeated 110 settled.count_changes(jobs: JobQuery<'_>, change: Change, began: u64) -> u64;

    repeated 120 jobs.check_job(message: MessageBytes) -> i64;
    repeated 121 engine.add_outbox() -> String;
    repeated 122 engine.has_outbox(outbox: &str) -> bool;
    repeated 123 engine.awaits_priorities(topic: &str) -> bool;
    repeated 124 engine.outbox_mark(outbox: &str) -> u64;
    repeated 125 engine.append_rows(outbox: &str, mark: u64, rows: Vec<OutboxRow<'_>>) -> Relayed;
    repeated 126 engine.confirm_rows(outbox: &str, relayed: Relayed) -> ();

    repeated 140 log.sync_for_tails() -> Positions;
}
