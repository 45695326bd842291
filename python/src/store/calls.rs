//! The methods of a store that take texts and numbers.
//!
//! `make generated` writes this file from tools/bindings/table.py.

use std::sync::Arc;

use cairnlog::{JobSet, PhysicalOffset};
use pyo3::prelude::*;

use super::{ReadableStore, Store};
use crate::errors::{OrRaise, exception};
use crate::job_state::JobState;
use crate::results::{
    Backlog, FollowerInfo, GroupProgress, JobInfo, JobPage, RemovedFiles, SeriesInfo, StoreStats,
    WorkerInfo,
};
use crate::{blocking, read};

#[pymethods(crate = "crate::argument")]
impl ReadableStore {
    /// Lists the topics that have had messages, sorted by name.
    ///
    /// Raises InvalidArgumentError if the store has no queues.
    fn topics(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        blocking::run(py, || self.opened.topics()).or_raise(py)
    }

    /// Lists the queues of a topic that have had messages, in ascending order.
    ///
    /// Raises InvalidArgumentError if the store has no queues.
    fn queues_of(&self, py: Python<'_>, topic: &str) -> PyResult<Vec<i32>> {
        blocking::run(py, || self.opened.queues_of(topic)).or_raise(py)
    }

    /// Counts the jobs of a topic that a group has in each state. A retry counts for the topic to
    /// which the job was first appended. A group that has had no consumer yet counts from the first
    /// message, and this call does not create it.
    ///
    /// A job that changes its state during the call can count twice, but it is never missed. The
    /// call reads the group's retries and dead letters, and for a new group the retries of the
    /// others. Its time does not depend on the number of ready jobs.
    fn backlog(&self, py: Python<'_>, group: &str, topic: &str) -> PyResult<Backlog> {
        let result = blocking::run(py, || self.opened.backlog(group, topic)).or_raise(py)?;
        Ok(Backlog::from(&result))
    }

    /// Lists jobs that a group has in a topic. Scheduled jobs are in the order of their times, and
    /// include the next run of each series. Retrying ones have failed, and the ready ones of them
    /// come before the scheduled ones. Others are in the order of the log. A job that changes
    /// meanwhile can be in two pages.
    ///
    /// The time of the call does not depend on the number of jobs. So a page ends early, and can be
    /// empty, when it has passed 10,000 jobs of other topics. It also ends after 8 MiB.
    ///
    ///   state: ready, running, scheduled, retrying or dead
    ///   cursor: that of the page before, or None for the first page; default None
    ///   limit: how many jobs to return at most, from 1 to 10,000; default 100
    ///
    /// Raises InvalidArgumentError if the limit is outside its limits, or the cursor is none.
    #[pyo3(signature = (group, topic, state, cursor=None, limit=100))]
    fn job_page(
        &self,
        py: Python<'_>,
        group: &str,
        topic: &str,
        state: &str,
        cursor: Option<&str>,
        limit: u32,
    ) -> PyResult<JobPage> {
        let state = state.parse::<JobSet>().or_raise(py)?;
        let result = blocking::run(py, || self.opened.job_page(group, topic, state, cursor, limit))
            .or_raise(py)?;
        Ok(JobPage::from(&result))
    }

    /// Lists only those jobs that have a key among their keys. Otherwise this is `job_page`. A page
    /// also ends when it has passed 10,000 jobs with other keys.
    ///
    ///   state: ready, running, scheduled, retrying or dead
    ///   key: one key, without spaces
    ///   cursor: that of the page before, or None for the first page; default None
    ///   limit: how many jobs to return at most, from 1 to 10,000; default 100
    ///
    /// Raises InvalidArgumentError if the key, the limit or the cursor is wrong.
    #[expect(clippy::too_many_arguments, reason = "they are those in Python")]
    #[pyo3(signature = (group, topic, state, key, cursor=None, limit=100))]
    fn job_page_with_key(
        &self,
        py: Python<'_>,
        group: &str,
        topic: &str,
        state: &str,
        key: &str,
        cursor: Option<&str>,
        limit: u32,
    ) -> PyResult<JobPage> {
        let state = state.parse::<JobSet>().or_raise(py)?;
        let result = blocking::run(py, || {
            self.opened.job_page_with_key(group, topic, state, key, cursor, limit)
        })
        .or_raise(py)?;
        Ok(JobPage::from(&result))
    }

    /// Looks up a job in a group, with its errors, and with the process that runs it.
    ///
    /// An orderly job has no retry that could store its errors. So until it is dead, only the
    /// process that writes the store has them.
    ///
    ///   id: the id of the job, from the result of its append or from a delivery
    ///
    /// Returns the job, or None if its state is unknown. Raises InvalidArgumentError if the id is
    /// malformed.
    fn job(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<Option<JobInfo>> {
        let result = blocking::run(py, || self.opened.job(group, id)).or_raise(py)?;
        Ok(result.as_ref().map(JobInfo::from))
    }

    /// Lists the recurring jobs, sorted by topic and key.
    ///
    ///   topic: one topic, or None for all; default None
    #[pyo3(signature = (topic=None))]
    fn series(&self, py: Python<'_>, topic: Option<&str>) -> PyResult<Vec<SeriesInfo>> {
        let result = blocking::run(py, || self.opened.series(topic)).or_raise(py)?;
        Ok(result.iter().map(SeriesInfo::from).collect())
    }

    /// Lists the present consumers and listeners of a group in all processes, sorted by process.
    ///
    /// Readers and the web page have only the files, which do not tell which process runs which
    /// job.
    fn workers(&self, py: Python<'_>, group: &str) -> PyResult<Vec<WorkerInfo>> {
        let result = blocking::run(py, || self.opened.workers(group)).or_raise(py)?;
        Ok(result.iter().map(WorkerInfo::from).collect())
    }

    /// Lists the names under which programs scan the log, sorted by name, each with its selection,
    /// position and lag.
    fn followers(&self, py: Python<'_>) -> PyResult<Vec<FollowerInfo>> {
        let result = blocking::run(py, || self.opened.followers()).or_raise(py)?;
        Ok(result.iter().map(FollowerInfo::from).collect())
    }

    /// Deletes a name, so that it no longer keeps log files.
    ///
    ///   name: the name of a scan
    ///
    /// Returns whether there was such a name. Raises LockedError if a scan holds the name.
    fn delete_follower(&self, py: Python<'_>, name: &str) -> PyResult<bool> {
        blocking::run(py, || self.opened.delete_follower(name)).or_raise(py)
    }
}

#[pymethods(crate = "crate::argument")]
impl Store {
    /// Looks up the end of a queue.
    ///
    /// Returns the queue offset of the next message that is appended to it; 0 for an unknown queue.
    fn next_queue_offset(&self, py: Python<'_>, topic: &str, queue_id: i32) -> PyResult<u64> {
        self.check_open(py)?;
        let result = blocking::run(py, || self.engine.next_queue_offset(topic, queue_id))?;
        Ok(result.get())
    }

    /// Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones, retries
    /// and dead letters. Their unique keys are free again. Running jobs finish, but are not
    /// retried.
    ///
    /// Reads that belong to no group return the messages until retention deletes them.
    fn purge_topic(&self, py: Python<'_>, topic: &str) -> PyResult<()> {
        blocking::run(py, || self.engine.purge_topic(topic)).or_raise(py)
    }

    /// Purges a topic, and forgets it with its number of queues, its priorities, its pauses and the
    /// progress of its groups. A later append creates it again.
    ///
    /// Returns whether there was such a topic.
    fn delete_topic(&self, py: Python<'_>, topic: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.delete_topic(topic)).or_raise(py)
    }

    /// Looks up the state of a job in a group.
    ///
    /// Any id of the job works: that of its append or of a delivery, and the message id of a retry
    /// or a dead letter. The state is unknown once retention has deleted the job.
    ///
    ///   id: the id of the job, from the result of its append or from a delivery
    ///
    /// Raises InvalidArgumentError if the id is malformed.
    fn job_state(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<JobState> {
        let result = blocking::run(py, || self.engine.job_state(group, id)).or_raise(py)?;
        Ok(JobState(result))
    }

    /// Lets a group get no more jobs, until `resume`. Its consumers stay, and their running jobs
    /// finish. The pause holds in all processes, and is durable when this returns.
    ///
    /// Scheduled jobs, retries and the runs of series still become ready, and TTLs still pass.
    ///
    /// Jobs that a worker has prefetched still run, and appends continue. Deleting the group ends
    /// the pause. If the group has had no consumer, the call logs a warning.
    ///
    ///   topic: one topic, or None for all; default None
    #[pyo3(signature = (group, topic=None))]
    fn pause(&self, py: Python<'_>, group: &str, topic: Option<&str>) -> PyResult<()> {
        blocking::run(py, || self.engine.pause(group, topic)).or_raise(py)
    }

    /// Ends the pause of one topic, or all pauses of a group. Without one, does nothing.
    ///
    ///   topic: one topic, or None for all; default None
    ///
    /// Raises InvalidArgumentError if a topic is named, but the whole group is paused.
    #[pyo3(signature = (group, topic=None))]
    fn resume(&self, py: Python<'_>, group: &str, topic: Option<&str>) -> PyResult<()> {
        blocking::run(py, || self.engine.resume(group, topic)).or_raise(py)
    }

    /// Makes a scheduled job or a waiting retry ready now. A job that has not run yet becomes ready
    /// in all groups of its topic. For the next run of a series, this is `run_series_now`.
    ///
    ///   id: the id of the job, from the result of its append or from a delivery
    ///
    /// Returns whether the job was waiting in this group.
    fn run_now(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.run_now(group, id)).or_raise(py)
    }

    /// Delivers one extra run of a series now. Its next run keeps its time.
    ///
    ///   key: the key of the series
    ///
    /// Returns whether there is such a series. Raises InvalidArgumentError if the runs must not
    /// overlap, and the last one is unfinished.
    fn run_series_now(&self, py: Python<'_>, topic: &str, key: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.run_series_now(topic, key)).or_raise(py)
    }

    /// Cancels the next run of a series, which continues with the run after it.
    ///
    ///   id: the id of the next run, as the list of series has it
    ///
    /// Returns whether a run with this id was waiting. Raises InvalidArgumentError if the id is
    /// malformed.
    fn skip_run(&self, py: Python<'_>, id: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.skip_run(id)).or_raise(py)
    }

    /// Makes jobs ready that a group has waiting in a topic. The next poll finds them.
    ///
    /// Dead letters get their full number of retries. Retrying jobs skip the rest of their backoff.
    /// Scheduled jobs are these, and also those with a delay or a time, which become ready in all
    /// groups. Series keep their times.
    ///
    ///   state: dead, retrying or scheduled
    ///
    /// Returns how many there were. Raises InvalidArgumentError if jobs in this state do not wait.
    fn retry_jobs(&self, py: Python<'_>, group: &str, topic: &str, state: &str) -> PyResult<u64> {
        let state = state.parse::<JobSet>().or_raise(py)?;
        let group = group.to_owned();
        let topic = topic.to_owned();
        let engine = Arc::clone(&self.engine);
        blocking::run_on_thread(py, move || engine.retry_jobs(&group, &topic, state))?.or_raise(py)
    }

    /// Makes only those waiting jobs ready that have a key among their keys, such as the dead
    /// letters of one customer. Otherwise this is `retry_jobs`.
    ///
    ///   state: dead, retrying or scheduled
    ///   key: one key, without spaces
    ///
    /// Returns how many there were. Raises InvalidArgumentError if the key or the state is wrong.
    fn retry_jobs_with_key(
        &self,
        py: Python<'_>,
        group: &str,
        topic: &str,
        state: &str,
        key: &str,
    ) -> PyResult<u64> {
        let state = state.parse::<JobSet>().or_raise(py)?;
        let group = group.to_owned();
        let topic = topic.to_owned();
        let key = key.to_owned();
        let engine = Arc::clone(&self.engine);
        blocking::run_on_thread(py, move || {
            engine.retry_jobs_with_key(&group, &topic, state, &key)
        })?
        .or_raise(py)
    }

    /// Deletes some of the jobs that a group has in a topic, durably. Series stay, and other groups
    /// keep their jobs.
    ///
    /// A scheduled job is cancelled. Any other one counts as finished, so a unique key with a time
    /// limit still counts.
    ///
    ///   state: ready, scheduled, retrying or dead
    ///
    /// Returns how many there were. Raises InvalidArgumentError if the state is running; or it is
    /// ready, and the group has never consumed the topic; or it is scheduled, and another group
    /// has.
    fn delete_jobs(&self, py: Python<'_>, group: &str, topic: &str, state: &str) -> PyResult<u64> {
        let state = state.parse::<JobSet>().or_raise(py)?;
        let group = group.to_owned();
        let topic = topic.to_owned();
        let engine = Arc::clone(&self.engine);
        blocking::run_on_thread(py, move || engine.delete_jobs(&group, &topic, state))?.or_raise(py)
    }

    /// Deletes only those jobs that have a key among their keys. Otherwise this is `delete_jobs`.
    /// The call reads each job in the state.
    ///
    ///   state: ready, scheduled, retrying or dead
    ///   key: one key, without spaces
    ///
    /// Returns how many there were. Raises InvalidArgumentError if the key or the state is wrong.
    fn delete_jobs_with_key(
        &self,
        py: Python<'_>,
        group: &str,
        topic: &str,
        state: &str,
        key: &str,
    ) -> PyResult<u64> {
        let state = state.parse::<JobSet>().or_raise(py)?;
        let group = group.to_owned();
        let topic = topic.to_owned();
        let key = key.to_owned();
        let engine = Arc::clone(&self.engine);
        blocking::run_on_thread(py, move || {
            engine.delete_jobs_with_key(&group, &topic, state, &key)
        })?
        .or_raise(py)
    }

    /// Cancels a job in all groups, also if it is running. Nothing interrupts its worker, which can
    /// ask its delivery whether it is cancelled. The job is neither retried nor redelivered. It
    /// ends as cancelled, and its unique key is free when the attempt has ended.
    ///
    /// If the job is the next run of a series, the series ends. `skip_run` lets it continue.
    ///
    ///   id: the id of the job, from the result of its append or from a delivery
    ///
    /// Returns whether the job was unfinished. Raises InvalidArgumentError if the id is malformed.
    fn cancel_job(&self, py: Python<'_>, id: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.cancel_job(id)).or_raise(py)
    }

    /// Retries the dead letters of a group, each with its full number of retries. Other groups do
    /// not get them.
    ///
    /// A dead letter stays while an unfinished job has its unique key. So does the run of a series
    /// without overlap, while another run is unfinished. The store then logs a warning.
    ///
    /// Returns how many there were since the last call.
    fn retry_dead_letters(&self, py: Python<'_>, group: &str) -> PyResult<u64> {
        blocking::run(py, || self.engine.retry_dead_letters(group)).or_raise(py)
    }

    /// Retries one dead letter of a group, with its full number of retries.
    ///
    ///   id: the id of the job, from the result of its append or from a delivery
    ///
    /// Returns whether the group had such a dead letter. Raises InvalidArgumentError if an
    /// unfinished job has its unique key.
    fn retry_dead_letter(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.retry_dead_letter(group, id)).or_raise(py)
    }

    /// Deletes one dead letter of a group.
    ///
    ///   id: the id of the job, from the result of its append or from a delivery
    ///
    /// Returns whether the group had such a dead letter.
    fn delete_dead_letter(&self, py: Python<'_>, group: &str, id: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.delete_dead_letter(group, id)).or_raise(py)
    }

    /// Lists the groups that have an offset, sorted by name.
    ///
    /// Raises InvalidArgumentError if the store has no queues.
    fn groups(&self, py: Python<'_>) -> PyResult<Vec<String>> {
        blocking::run(py, || self.engine.groups()).or_raise(py)
    }

    /// Lists the progress of a group in each queue for which it has an offset. An unknown group has
    /// none.
    ///
    /// The lag counts the messages from the oldest unacknowledged one on, also if some of them are
    /// finished. The group's retry topic has a lag, too, which includes the scheduled retries.
    fn group_progress(&self, py: Python<'_>, group: &str) -> PyResult<Vec<GroupProgress>> {
        let result = blocking::run(py, || self.engine.group_progress(group)).or_raise(py)?;
        Ok(result.iter().map(GroupProgress::from).collect())
    }

    /// Looks up where a group resumes in a queue.
    ///
    /// Returns the queue offset, or None if the group has none.
    fn consumer_offset(
        &self,
        py: Python<'_>,
        group: &str,
        topic: &str,
        queue_id: i32,
    ) -> PyResult<Option<u64>> {
        let result = blocking::run(py, || self.engine.consumer_offset(group, topic, queue_id))
            .or_raise(py)?;
        Ok(result.map(|offset| offset.get()))
    }

    /// Sets the queue offset at which a group resumes. Use it if your program reads queues itself.
    /// If the offset is before that of the group, the messages from there on are redelivered to its
    /// consumers.
    ///
    /// The offset is durable within `flush_consumer_offset_interval_ms`, or after
    /// `persist_offsets`.
    ///
    /// Jobs that retention has moved count as the beginning of their queue. A group that begins
    /// there or goes back there gets those that another group has not finished, and a later offset
    /// skips them. If the queue is empty, 0 is its beginning, and `cairnlog groups --reset-to last`
    /// skips them.
    ///
    ///   offset: the queue offset, at least 0
    ///
    /// Raises OffsetError if the offset is after the end of the queue.
    fn commit_offset(
        &self,
        py: Python<'_>,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: u64,
    ) -> PyResult<()> {
        let offset = read::queue_offset(py, offset)?;
        blocking::run(py, || self.engine.commit_offset(group, topic, queue_id, offset)).or_raise(py)
    }

    /// Makes the offsets of all groups and the list of topics durable now.
    fn persist_offsets(&self, py: Python<'_>) -> PyResult<()> {
        blocking::run(py, || self.engine.persist_offsets()).or_raise(py)
    }

    /// Forgets a group. If a group with this name joins later, it is new. An unknown group is no
    /// error.
    ///
    /// Its dead letters stay. In a job queue, its unfinished jobs wait for the next group, unless
    /// another group of their topic has got them. In other stores, its retries are deleted.
    ///
    /// Returns whether there was such a group. Raises InvalidArgumentError if the group has
    /// consumers.
    fn delete_group(&self, py: Python<'_>, group: &str) -> PyResult<bool> {
        blocking::run(py, || self.engine.delete_group(group)).or_raise(py)
    }

    /// Takes a topic away from a group. The group forgets its positions, filters and pause there,
    /// and loses its retries of the topic. Its dead letters stay. For a later consumer of the
    /// group, the topic is new.
    ///
    /// In a job queue, its unfinished jobs wait for the next group, unless another group of the
    /// topic has got them.
    ///
    /// Returns whether the group had the topic. Raises InvalidArgumentError if a consumer of the
    /// group subscribes to the topic.
    fn unsubscribe(&self, py: Python<'_>, group: &str, topic: &str) -> PyResult<bool> {
        let group = group.to_owned();
        let topic = topic.to_owned();
        let engine = Arc::clone(&self.engine);
        blocking::run_on_thread(py, move || engine.unsubscribe(&group, &topic))?.or_raise(py)
    }

    /// Rolls a transaction back: consumers never get its message.
    ///
    ///   half_offset: the physical offset of its half message
    ///
    /// Raises TransactionError if no open transaction has its half message there.
    fn rollback_transaction(&self, py: Python<'_>, half_offset: u64) -> PyResult<()> {
        let half_offset = PhysicalOffset::new(half_offset);
        blocking::run(py, || self.engine.rollback_transaction(half_offset)).or_raise(py)
    }

    /// Lists the physical offsets of the half messages of all open transactions, oldest first.
    fn open_transactions(&self, py: Python<'_>) -> PyResult<Vec<u64>> {
        let result = blocking::run(py, || self.engine.open_transactions()).or_raise(py)?;
        Ok(result.into_iter().map(|one| one.get()).collect())
    }

    /// Deletes log files that are older than `file_reserved_time_hours`, and the oldest ones while
    /// the log is larger than `max_total_bytes`. It does this at any hour, also without
    /// `retention_enable`. The queues then begin later.
    ///
    /// An age applies if you have named one. With `retention_enable` and without a size, it is 72
    /// hours by default. The call fails if the options have no rule at all.
    ///
    /// First syncs the log. Only whole files are deleted, the oldest first. The newest file stays,
    /// and so do files with messages that are not yet dispatched. Messages that you have read stay
    /// valid. If a file cannot be deleted, the call fails, and this file and all after it stay.
    ///
    /// With the `retention_rule` `jobs`, which the preset `jobs` chooses, age and size do not
    /// count. The call then deletes the files whose jobs are finished, and moves the messages that
    /// are still needed. If only `when_full` has chosen that rule, it does so only if their room is
    /// needed.
    ///
    /// The documentation of the option `retention_rule` says how messages move. With that rule, a
    /// log that is larger than `max_total_bytes` loses no job. A master keeps the files that a
    /// slave has not copied, for up to an hour after the slave has disconnected. A slave deletes a
    /// file after its master has.
    fn remove_expired(&self, py: Python<'_>) -> PyResult<RemovedFiles> {
        let engine = Arc::clone(&self.engine);
        let result = blocking::run_on_thread(py, move || engine.remove_expired())?.or_raise(py)?;
        Ok(RemovedFiles::from(&result))
    }

    /// Deletes the log files whose messages all groups have consumed. A file stays if it has a
    /// message of a topic that no group consumes. Otherwise like `remove_expired`.
    fn remove_consumed(&self, py: Python<'_>) -> PyResult<RemovedFiles> {
        let engine = Arc::clone(&self.engine);
        let result = blocking::run_on_thread(py, move || engine.remove_consumed())?.or_raise(py)?;
        Ok(RemovedFiles::from(&result))
    }

    /// Deletes the log files that end at or before a physical offset. Otherwise like
    /// `remove_expired`.
    ///
    /// This call also deletes unfinished jobs, whatever the retention rule is.
    ///
    ///   offset: a physical offset
    ///
    /// Raises OffsetError if the offset is after the end of the log.
    fn remove_before(&self, py: Python<'_>, offset: u64) -> PyResult<RemovedFiles> {
        let offset = PhysicalOffset::new(offset);
        let engine = Arc::clone(&self.engine);
        let result =
            blocking::run_on_thread(py, move || engine.remove_before(offset))?.or_raise(py)?;
        Ok(RemovedFiles::from(&result))
    }

    /// Takes the statistics of the store since it was opened.
    fn stats(&self, py: Python<'_>) -> PyResult<StoreStats> {
        self.check_open(py)?;
        let result = blocking::run(py, || self.engine.stats())?;
        Ok(StoreStats::from(&result))
    }

    /// Tells how far the log is dispatched, so that consumers and look-ups by key find it.
    ///
    /// Returns a physical offset; in a store without queues, the beginning of the log.
    #[getter]
    fn dispatched_offset(&self, py: Python<'_>) -> PyResult<u64> {
        self.check_open(py)?;
        let result = blocking::run(py, || self.engine.dispatched_offset())?;
        Ok(result.get())
    }

    /// Tells why new messages do not get into the queues or the key index. No message is lost: the
    /// store tries again every second.
    ///
    /// Returns an error with the status `DISPATCH_BLOCKED`, or None if they do.
    #[getter]
    fn dispatch_error(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        self.check_open(py)?;
        let result = blocking::run(py, || self.engine.dispatch_error())?;
        Ok(result.map(|error| exception(py, &error).into_value(py).into_any()))
    }

    /// Tells why the store is fenced: it then refuses writes until it is opened again. A shared
    /// store opens itself again, so it is fenced only for a moment.
    ///
    /// Returns the failure of a write or a sync, or None if the store is not fenced.
    #[getter]
    fn failure(&self, py: Python<'_>) -> PyResult<Option<Py<PyAny>>> {
        self.check_open(py)?;
        let result = blocking::run(py, || self.engine.failure())?;
        Ok(result.map(|error| exception(py, &error).into_value(py).into_any()))
    }
}
