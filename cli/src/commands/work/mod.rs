//! `work`: runs a command for each job, as a listener of a consumer group.

mod error_output;
mod forwarder;
mod idle;
mod result_output;

use std::ffi::OsString;
use std::io;
use std::path::Path;
use std::process::{Command, ExitStatus};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};
use std::{env, fs};

use cairnlog::{ConsumeStatus, ConsumerOptions, Delivery, PushOptions, Store, StoreOptions};
use jiff::SignedDuration;
use parking_lot::Mutex;

use self::error_output::ErrorOutput;
use self::forwarder::Forwarder;
use self::idle::Idle;
use self::result_output::ResultOutput;
use super::first_message::wait_for_queues;
use crate::arguments::Work;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome};
use crate::sys::process::{self, Guard, Running};
use crate::sys::{interrupt, pipe};
use crate::{names, open};

/// How often to check for a signal, and for the end of a command whose error output stays open.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The first pause between the end of the error output and a check for the end of the command.
const FIRST_PAUSE: Duration = Duration::from_micros(50);
/// How often to ask whether `cancel_job` has cancelled a running job.
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a command has between SIGTERM and SIGKILL.
const KILL_AFTER: Duration = Duration::from_secs(5);
/// With `--snooze`, a command asks for that with this exit status. It is `EX_TEMPFAIL`.
const SNOOZE_STATUS: i32 = 75;

pub(crate) fn run(command: &Work, options: &StoreOptions) -> Outcome {
    let mut defaults = ConsumerOptions::default();
    defaults.set("auto_extend", "true")?;
    let consumer_options = command.member.options(defaults)?;
    if command.result && Store::is_cluster(&command.member.dir) {
        return Err(Failure::Usage("wrong usage: a cluster stores no results".to_owned()));
    }
    let open = if command.preset.is_given() { open::joined } else { open::existing };
    let mut store = CommandStore::open(&command.member.dir, options, open)?;
    let worked = work(command, &mut store, consumer_options);
    let closed = store.close();
    worked.and_then(|()| Ok(closed?))
}

/// Fails if the program of a worker does not exist.
fn find_program(command: &Work) -> Outcome {
    let Some(program) = command.command.first().map(Path::new) else { return Ok(()) };
    let found = match env::var_os("PATH").filter(|_| program.components().count() == 1) {
        Some(directories) => env::split_paths(&directories)
            .map(|directory| fs::metadata(directory.join(program)))
            .reduce(|found, next| found.or(next)),
        None => (program.components().count() > 1).then(|| fs::metadata(program)),
    };
    match found {
        Some(Err(error)) => {
            Err(Failure::failed(format!("cannot run {}", program.display()), error))
        }
        _ => Ok(()),
    }
}

fn work(command: &Work, store: &mut CommandStore, mut options: ConsumerOptions) -> Outcome {
    let member = &command.member;
    let patience = command.idle.unwrap_or(Duration::MAX);
    let check = || Ok(interrupt::check()?);
    match wait_for_queues(store, member, &mut options, patience, &check, &|| find_program(command))
    {
        Ok(true) => {}
        // A signal is the usual end of a worker.
        Ok(false) | Err(Failure::Interrupted) => return Ok(()),
        Err(failure) => return Err(failure),
    }
    if !command.preset.is_given() && !Store::is_cluster(&member.dir) {
        for topic in &member.topics {
            names::check_topic(&member.dir, store.search().options, topic, None)?;
        }
    }
    let worker = Arc::new(Worker {
        command: command.command.clone(),
        group: member.group.clone(),
        time_limit: command.time_limit,
        grace: command.grace,
        stores_results: command.result,
        snooze: command.snooze,
        is_limited: options.max_per_second > 0
            || options.group_max_in_flight > 0
            || options.key_max_in_flight > 0
            || !options.topic_key_max_in_flight.is_empty()
            || options.group_rate.is_some(),
        output: Forwarder::start()?,
        guards: Mutex::default(),
        last_job: Mutex::new(Instant::now()),
        stopped: OnceLock::new(),
        failure: OnceLock::new(),
    });
    let listened = listen(command, store, options, &worker);
    // A message about this failure would block, too.
    if worker.output.finish() { listened } else { Err(Failure::Damage) }
}

fn listen(
    command: &Work,
    store: &Store,
    options: ConsumerOptions,
    worker: &Arc<Worker>,
) -> Outcome {
    let member = &command.member;
    for topic in &member.topics {
        if store.backlog(&member.group, topic).is_ok_and(|jobs| jobs.paused) {
            worker.output.report(&format!("topic {topic} is paused for group {}", member.group));
        }
    }
    let own = Arc::clone(worker);
    let listener =
        move |jobs: &[Delivery]| jobs.first().map_or(ConsumeStatus::Success, |it| own.consume(it));
    let push = PushOptions { threads: command.parallel.into(), max_batch: 1 };
    let consumer = store.push_consumer(&member.group, options, push, Arc::new(listener))?;
    *worker.last_job.lock() = Instant::now();
    let mut idle = command.idle.map(Idle::new);
    let is_over = |idle: &mut Idle| idle.is_over(store, &member.topics, &consumer, worker);
    while !worker.is_stopping() && !idle.as_mut().is_some_and(is_over) {
        if consumer.state().stopped {
            return Err(Failure::Failed("the store gives the worker no more jobs".to_owned()));
        }
        worker.output.report_dropped();
        thread::sleep(POLL_INTERVAL);
    }
    consumer.stop();
    if interrupt::interrupted() {
        worker.stopped.get_or_init(Instant::now);
        if let running @ 1.. = consumer.state().busy_threads {
            let text = format!("waiting for running commands: {running}");
            worker.output.report(&format!("{text}; a second signal kills them"));
        }
    }
    consumer.close();
    if let Some(damage) = consumer.damage()
        && !interrupt::interrupted()
    {
        return Err(damage.into());
    }
    worker.failure.get().map_or(Ok(()), |why| Err(Failure::Failed(why.clone())))
}

/// What the threads of the listener share.
struct Worker {
    command: Vec<OsString>,
    group: String,
    time_limit: Option<Duration>,
    grace: Option<Duration>,
    stores_results: bool,
    snooze: Option<Duration>,
    /// Whether a limit can keep ready jobs from the worker for a time.
    is_limited: bool,
    output: Forwarder,
    /// Those that have no command now.
    guards: Mutex<Vec<Guard>>,
    /// When the worker has last had a job, or else has joined its group.
    last_job: Mutex<Instant>,
    /// When the worker got its signal.
    stopped: OnceLock<Instant>,
    /// Why the worker stops and fails.
    failure: OnceLock<String>,
}

/// Why the worker ends a command.
#[derive(Clone, Copy)]
enum Ending {
    TimeLimit(Duration),
    Cancelled,
    Stop,
}

impl Worker {
    fn is_stopping(&self) -> bool {
        interrupt::interrupted() || self.failure.get().is_some()
    }

    /// The commands write to the standard output of the worker. If one fails while that is closed,
    /// the next ones are likely to fail, too, through no fault of their jobs.
    fn stop_for_closed_output(&self) {
        // Ctrl-C also ends the reader of a pipe.
        if !interrupt::interrupted() {
            let why = "the worker stops, because a command has failed while its standard output is \
                       closed";
            self.failure.get_or_init(|| why.to_owned());
        }
    }

    fn consume(&self, job: &Delivery) -> ConsumeStatus {
        if self.is_stopping() {
            // Otherwise the thread would get the job again and again, until the listener stops.
            thread::sleep(POLL_INTERVAL);
            return ConsumeStatus::GiveBack;
        }
        let mut errors = ErrorOutput::new(&self.output);
        let mut result = None;
        let ended = job.message().unpack().map(|messages| {
            let mut ended = Ok((ExitStatus::default(), None));
            for (index, message) in (0..).zip(messages) {
                let id = job.id_of_item(index);
                ended = self.execute(job, &id, message.body(), &mut errors, &mut result);
                if !matches!(ended, Ok((status, None)) if status.success()) {
                    break;
                }
            }
            ended
        });
        *self.last_job.lock() = Instant::now();
        let why = match ended {
            Err(error) => error.to_string(),
            Ok(Err(error)) => {
                let program = self.command.first().map(|it| it.to_string_lossy());
                let why = format!("cannot run {}: {error}", program.unwrap_or_default());
                self.failure.get_or_init(|| why);
                return ConsumeStatus::GiveBack;
            }
            // A command can answer SIGTERM with the status 0, although its work is not done.
            Ok(Ok((_, Some(Ending::Stop)))) => return ConsumeStatus::GiveBack,
            Ok(Ok((_, Some(Ending::Cancelled)))) => {
                let id = job.id();
                self.output.report(&format!("job {id} was cancelled, so its command was ended"));
                return ConsumeStatus::Success;
            }
            Ok(Ok((status, None))) if status.success() => {
                match result.map_or(Ok(()), |it| it.store(job)) {
                    Ok(()) => return ConsumeStatus::Success,
                    Err(error) => format!("its result cannot be stored: {error}"),
                }
            }
            Ok(Ok((status, None)))
                if status.code() == Some(SNOOZE_STATUS) && self.snooze.is_some() =>
            {
                match job.snooze(self.snooze.unwrap_or_default()) {
                    Ok(_) => return ConsumeStatus::Success,
                    Err(error) => format!("it cannot be snoozed: {error}"),
                }
            }
            Ok(Ok((status, None))) if process::was_stopped(status) && self.stops_soon() => {
                return ConsumeStatus::GiveBack;
            }
            Ok(Ok(_)) if !self.stores_results && pipe::is_stdout_closed() => {
                self.stop_for_closed_output();
                return ConsumeStatus::GiveBack;
            }
            Ok(Ok((_, Some(Ending::TimeLimit(limit))))) => {
                let limit = SignedDuration::try_from(limit).unwrap_or_default();
                format!("the time limit of {limit:#} has passed")
            }
            Ok(Ok((status, None))) => {
                status.code().map_or(status.to_string(), |code| format!("exit status {code}"))
            }
        };
        let attempt = attempt(job);
        let id = job.id();
        self.output.report(&format!("attempt {attempt} of job {id} has failed: {why}"));
        let (error, longer) = errors.describe(&why);
        job.note_exception(&[error], &longer);
        ConsumeStatus::RetryLater
    }

    /// A service manager sends its signal to the commands, too, and they can be faster.
    fn stops_soon(&self) -> bool {
        thread::sleep(POLL_INTERVAL * 5);
        self.is_stopping()
    }

    /// With `--result`, sets `result`.
    fn execute(
        &self,
        job: &Delivery,
        id: &str,
        body: &[u8],
        errors: &mut ErrorOutput<'_>,
        result: &mut Option<ResultOutput>,
    ) -> io::Result<(ExitStatus, Option<Ending>)> {
        let (program, arguments) = self.command.split_first().ok_or(io::ErrorKind::NotFound)?;
        let mut command = Command::new(program);
        command.args(arguments).envs([
            ("CAIRNLOG_JOB_ID", id.to_owned()),
            ("CAIRNLOG_TOPIC", job.topic()),
            ("CAIRNLOG_GROUP", self.group.clone()),
            ("CAIRNLOG_ATTEMPT", attempt(job).to_string()),
        ]);
        if self.stores_results {
            *result = Some(ResultOutput::of(&mut command)?);
        }
        let kept = self.guards.lock().pop().and_then(|mut guard| guard.is_alive().then_some(guard));
        let mut guard = kept.map_or_else(Guard::start, Ok)?;
        let mut running = guard.run(command, body)?;
        let ending = self.watch(job, &mut running, errors, result.as_ref());
        let status = running.finish()?;
        errors.take_rest(&mut running);
        drop(running);
        self.guards.lock().push(guard);
        Ok((status, ending))
    }

    /// Returns when a command has exited and its result is complete, or when it must be killed.
    fn watch(
        &self,
        job: &Delivery,
        running: &mut Running<'_>,
        errors: &mut ErrorOutput<'_>,
        result: Option<&ResultOutput>,
    ) -> Option<Ending> {
        let begun = Instant::now();
        let mut pause = FIRST_PAUSE;
        let mut asked = begun;
        let mut ending = None::<(Ending, Instant)>;
        // A shell ends at once with SIGTERM, but its children need their time, too.
        while ending.map_or(
            !running.has_exited() || result.is_some_and(ResultOutput::is_open),
            |(_, since)| {
                since.elapsed() < KILL_AFTER && (!running.has_exited() || running.has_errors_open())
            },
        ) {
            if ending.is_none()
                && let Some(why) = self.reason_to_end(job, begun, &mut asked)
            {
                running.terminate();
                ending = Some((why, Instant::now()));
            }
            if errors.take(running, POLL_INTERVAL).is_none() {
                thread::sleep(pause);
                pause = POLL_INTERVAL.min(pause * 2);
            }
        }
        ending.map(|(why, _)| why)
    }

    fn reason_to_end(&self, job: &Delivery, begun: Instant, asked: &mut Instant) -> Option<Ending> {
        if let Some(limit) = self.time_limit.filter(|limit| begun.elapsed() >= *limit) {
            return Some(Ending::TimeLimit(limit));
        }
        if self.stopped.get().zip(self.grace).is_some_and(|(since, it)| since.elapsed() >= it) {
            return Some(Ending::Stop);
        }
        if asked.elapsed() < CANCEL_POLL_INTERVAL {
            return None;
        }
        *asked = Instant::now();
        job.must_stop().then_some(Ending::Cancelled)
    }
}

/// From 1 on.
fn attempt(job: &Delivery) -> i64 {
    i64::from(job.reconsume_times()) + 1
}
