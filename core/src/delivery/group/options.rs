//! The options of a consumer in one table, with the default, unit and limits of each.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use cairnlog_log::internals::check_topic;

use super::rules::order::ConsumeOrder;
use super::rules::rate::Rate;
use crate::collections::OrderedSet;
use crate::filter::Filter;
use crate::options::OptionInfo;
use crate::options::choices::choices;
use crate::options::values::{self as value, Parsed};
use crate::runtime::error::{Error, Result};
use crate::state::consumer_offsets::check_group;
use crate::types::names::group_of_failed;
use crate::types::status::Status;

/// The longest pause of an orderly queue, and the longest delay of a retry.
pub(super) const MAX_PAUSE_MS: u64 = 100 * 365 * 24 * 3600 * 1000;
/// The limit of `prefetch`. The state of so many messages fits into one word.
pub(crate) const MAX_PREFETCH: usize = 32;
/// The `max_crashes` of a concurrent consumer that names none.
const USUAL_CRASHES: usize = 5;
/// The `consume_timeout_ms` of a consumer that names none.
const USUAL_TIMEOUT_MS: u64 = 900_000;

/// Where a group begins with the queues of a topic. This is decided once, when its first consumer
/// joins. The group begins with the first message of each queue that is created later.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StartFrom {
    /// With the first message in the queue, and the log says how many the group gets. A group that
    /// takes the place of another one gets none that this has finished. A broadcasting consumer
    /// begins as with [`Self::Last`].
    Auto,
    /// With the first message in the queue, whoever has finished it.
    First,
    /// With the first message after the consumer joined. A new group skips all messages that are
    /// already there, and the log says how many.
    Last,
    /// With the first message stored at or after this time, in milliseconds since the Unix epoch. A
    /// time that can only be in seconds is refused.
    Timestamp(i64),
}

/// Which consumers of a group get a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeMode {
    /// One of them. The store keeps the group's queue offsets.
    Clustering,
    /// All of them. The store keeps no queue offsets, so each consumer begins where
    /// [`ConsumerOptions::start_from`] says. To resume at an offset that the program kept, call
    /// [`Consumer::seek`](crate::Consumer::seek). A message that cannot be processed is dropped.
    Broadcasting,
}

/// Each entry has the text for all languages, the field with its type and default, the function
/// that reads it from text, and its limits in words and as a check. After a change, run
/// `make generated`.
macro_rules! consumer_options {
    ($($(#[doc = $doc:literal])+ $field:ident: $type:ty = $default:expr, $parse:expr
       $(, $limits:literal if $is_within:expr)?;)+) => {
        /// The options of a consumer. Joining a group checks the limits.
        ///
        /// In a store with [`Preset::Jobs`](crate::Preset::Jobs), a field that has its default gets
        /// that of the preset, unless [`ConsumerOptions::set`] has named it.
        ///
        /// ```
        /// use cairnlog::ConsumerOptions;
        ///
        /// let mut options = ConsumerOptions::of_topic("orders");
        /// options.max_in_flight = 8;
        /// options.set("retry_delays", "30s,5m,1h")?;
        /// # Ok::<(), cairnlog::Error>(())
        /// ```
        #[derive(Debug, Clone)]
        #[non_exhaustive]
        pub struct ConsumerOptions {
            /// The topics, and a filter for each. At least one. Consumers of a group can subscribe
            /// to different topics, and with different filters: each message goes to one that wants
            /// it.
            pub subscriptions: BTreeMap<String, Filter>,
            $(
                $(#[doc = $doc])+
                #[doc = concat!("\n\nDefault `", stringify!($default), "`" $(, "; ", $limits)?,
                    ".")]
                pub $field: $type,
            )+
            /// The options that were set by name.
            pub(crate) named: OrderedSet<&'static str>,
        }

        impl Default for ConsumerOptions {
            fn default() -> Self {
                let (subscriptions, named) = Default::default();
                Self { subscriptions, $($field: $default,)+ named }
            }
        }

        impl ConsumerOptions {
            /// Describes every option except `subscriptions`, for the bindings and for the lists
            /// that `make generated` writes.
            #[doc(hidden)]
            #[must_use]
            pub fn table() -> Vec<OptionInfo> {
                let rows = [$((
                    stringify!($type),
                    [$($doc.trim()),+].join(" "),
                    concat!($($limits)?),
                )),+];
                let options = Self::default().texts().into_iter().zip(rows);
                options
                    .map(|((name, default), (kind, text, limits))| {
                        describe(name, &default, kind, text, limits)
                    })
                    .collect()
            }

            /// Returns the name and the value of every option except `subscriptions`. [`Self::set`]
            /// reads each value back exactly, also one that is outside its limits.
            pub(crate) fn texts(&self) -> Vec<(&'static str, String)> {
                vec![$((stringify!($field), self.$field.text())),+]
            }

            fn assign(&mut self, name: &str, text: &str) -> Option<Parsed<()>> {
                match name {
                    $(stringify!($field) => {
                        let parse: fn(&str) -> Parsed<$type> = $parse;
                        Some(parse(text).map(|parsed| {
                            self.$field = parsed;
                            self.named.insert(stringify!($field));
                        }))
                    })+
                    _ => None,
                }
            }

            fn check_limits_of_table(&self) -> Result<()> {
                $($(
                    let is_within: fn(&$type) -> bool = $is_within;
                    if !is_within(&self.$field) {
                        return Err(out_of_limits(stringify!($field), $limits, self.$field.text()));
                    }
                )?)+
                Ok(())
            }
        }
    };
}

consumer_options! {
    /// Which consumers of the group get a message: one of them (`clustering`), or all
    /// (`broadcasting`). With `broadcasting` the store keeps no queue offsets, and does not retry.
    ///
    /// With `broadcasting`, the preset `jobs` changes no default of the consumer.
    mode: ConsumeMode = ConsumeMode::Clustering, value::choice;
    /// Whether the consumer gets several messages of one queue at the same time. With `orderly` it
    /// gets more only when the previous ones are acknowledged.
    ///
    /// An orderly queue counts the failed attempts of a message through a restart, a kill and a
    /// failover. `seek`, `commit_offset` and `delete_group` reset the count. The backoff before a
    /// retry lasts through a failover while its consumer lives.
    order: ConsumeOrder = ConsumeOrder::Concurrent, value::choice;
    /// Where the group begins with a topic that it never consumed. `auto` is the first message, and
    /// for a broadcasting consumer the end. `last` skips all messages that are already there. Later
    /// queues of the topic begin with their first message.
    ///
    /// With `auto`, a group in a job queue continues where the last group has left the topic: it
    /// gets no finished jobs. Name `first` to replay all that the log still has.
    start_from: StartFrom = StartFrom::Auto, start_from;
    /// The name of the group whose place this one takes. For each topic that is new to this group,
    /// the other one leaves the topic, and this one begins with its unfinished jobs.
    ///
    /// Joining fails while the other group has a consumer for such a topic. Its retries are ready
    /// at once, with all their attempts. Its dead letters stay with it, and this group gets those
    /// that you retry. This group also inherits its filters. If it has never had the topic,
    /// `start_from` decides, so the option can stay in your program.
    ///
    /// The other group also leaves a topic that both have. The jobs that one of them has finished
    /// then end for both. Joining only logs a warning while the other group has a consumer, or if
    /// the store cannot tell which jobs the groups have skipped.
    ///
    /// If this group has replaced the other one before, it does so again only if it has finished no
    /// job that was appended since the other one returned. Otherwise, and in doubt, both stay, with
    /// a warning.
    ///
    /// A cluster refuses the option. So do broadcasting consumers, and those of retry and
    /// dead-letter topics.
    replaces: String = String::new(), value::text;
    /// The name of a group whose work this one continues. For each topic that is new to this group,
    /// it begins with the unfinished jobs of the other one, which keeps the topic and all its jobs.
    ///
    /// This group gets the ready and running jobs of the other one, and inherits its filters. It
    /// gets the retries at once, with all their attempts. It gets no finished jobs and no dead
    /// letters. Both groups get each later job, so the store keeps these until you delete the other
    /// group. If that does not have the topic, `start_from` decides.
    ///
    /// If you retry an earlier dead letter of the other group, this one gets it, too. While that
    /// group has no consumers, its jobs hold no unique key and delay no series. The same is true of
    /// this group's jobs while only the other one has consumers, as after a rollback. If the other
    /// group retries a job just as this one begins, this one can get the job twice.
    ///
    /// A cluster refuses the option. You cannot use it with `replaces`, with broadcasting, or for
    /// retry and dead-letter topics.
    continues: String = String::new(), value::text;
    /// Lets the consumer read all queues of its topics, so that it never idles while a message is
    /// ready. Otherwise the consumers of a group divide the queues. The preset `jobs` turns it on.
    ///
    /// Consumers always read all queues of a topic with priorities.
    ///
    /// If the queues are divided, a stalled consumer loses its queues to the others with the same
    /// filter, and gets its share back at its next poll or `seek`. It is stalled if it has done
    /// nothing for its visibility timeout, and has had each unacknowledged message for so long. The
    /// store then logs a warning with the id of its process.
    ///
    /// A consumer is not stalled while it polls, waits in a poll, or acknowledges, retries, gives
    /// back or extends messages, nor before an extension ends. One that waits in an event loop that
    /// hangs loses its queues at most two timeouts after a message arrives.
    ///
    /// A consumer keeps its queues, even if its process is stopped, in three cases: it is an
    /// `orderly` listener during a call, its `consume_timeout_ms` is 0, or it is the only one in
    /// its group with its filter.
    competing: bool = false, value::switch;
    /// Messages wait for each filter that their group has had. The group forgets the one with this
    /// text, as the log names it, for the consumer's topics.
    ///
    /// The group then skips the messages that no other filter wants. No later filter gets those
    /// that the forgotten one matches, unless they are appended later. Their retries go to any
    /// worker of the topic.
    ///
    /// While the group has a filter that no consumer has, the store logs a warning. Other jobs pass
    /// the waiting ones, however many these are.
    forget_filter: String = String::new(), value::text;
    /// How many messages one poll returns at most, whatever the program asks for. 0 means no limit.
    /// The preset `jobs` chooses 1, except for listeners.
    max_per_poll: usize = 0, value::count;
    /// How many messages a fast consumer that polls for one at a time prefetches from the leader of
    /// a shared store. They stay ready for others until it starts them. 0 means none. The preset
    /// `jobs` chooses 32.
    ///
    /// Asking the leader takes longer than a very short job. So a consumer prefetches while its
    /// jobs take less than 0.25 ms. This works on Linux, also without the preset. Nothing is
    /// prefetched from a topic with several priorities, in an orderly group, with a limit for jobs
    /// in flight or a rate, or while a job waits for its redelivery.
    ///
    /// Until the consumer starts a prefetched job, the job can be cancelled, its visibility timeout
    /// has not begun, and `max_crashes` does not count for it. Other consumers get it when they
    /// find no other job, and at the latest 15 ms after the prefetch.
    ///
    /// An acknowledgement reaches the leader up to 15 ms later, or before the leader counts jobs or
    /// tells their state. Until then, the job keeps its unique key for other processes.
    ///
    /// If the leader is killed, a job that was only prefetched can be marked as a redelivery. If
    /// the consumer is killed with it, the first crash of the running job may not count.
    prefetch: usize = 0, value::count, "at most 32" if |&count| count <= MAX_PREFETCH;
    /// How many unacknowledged messages of one queue the consumer can have.
    max_in_hand: usize = 1000, value::count, "at least 1" if |&max| max >= 1;
    /// How many unacknowledged messages the consumer can have in all its queues together. The
    /// threads of a listener share this limit. 0 means no limit.
    max_in_flight: usize = 0, value::count;
    /// The consumer's rate limit, in messages in any second. It gets the others later. 0 means no
    /// limit.
    max_per_second: usize = 0, value::count;
    /// How many unacknowledged messages all consumers of the group can have together, in all
    /// processes. The lowest limit of the present consumers counts. 0 means no limit.
    group_max_in_flight: usize = 0, value::count;
    /// How many jobs with the same first key the group runs at once, in all processes together.
    /// Jobs without a key have no limit. The lowest limit of the present consumers counts. 0 means
    /// no limit.
    ///
    /// Other jobs pass those that wait for their key, except in an orderly queue. Within one queue,
    /// the undelayed jobs of a key start in the order of their appends. A waiting job counts as
    /// ready, and takes 8 to 16 bytes of memory. A new job waits until the group has read the jobs
    /// before it. It reads each one once, and again after a failover, a pause, or a change of its
    /// filters or limits.
    ///
    /// A job frees its place when its attempt ends. This includes the death of its worker and the
    /// end of its visibility timeout, also if the call of a listener still hangs.
    ///
    /// A cluster refuses the option.
    key_max_in_flight: usize = 0, value::count;
    /// Like `key_max_in_flight`, for single topics, as in `mails=2,texts=1`. The jobs of such a
    /// topic have only this limit, and count only among themselves.
    topic_key_max_in_flight: String = String::new(), value::text,
        "topics with limits of at least 1" if |text| limits_by_topic(text).is_some();
    /// The rate limit of the whole group, in messages per sliding window, as in `10/m` or `5/30s`.
    /// The lowest rate of the present consumers counts. Empty means no limit.
    ///
    /// Retries and redeliveries count, too. The group remembers its recent deliveries after a
    /// restart or a kill. If the clock is set, the topic is deleted or the queues are rebuilt
    /// before that, this one window can end early or late.
    group_rate: Option<Rate> = None, Rate::parse, "at least 1 in 1 ms to 100 years" if is_rate;
    /// The visibility timeout: after it, an unacknowledged message is redelivered, and an inactive
    /// consumer loses its queues. For a listener this is a failed attempt; `orderly` listeners are
    /// exempt. 0 means no limit. Unless you name it, a job that is being worked on keeps its lease.
    ///
    /// A job is being worked on while the call of its listener runs, or until its consumer polls
    /// again. After 15 minutes, a warning names it. The jobs of earlier polls time out 15 minutes
    /// after their delivery. So do all jobs of a consumer that names `auto_extend=false` or
    /// `interrupt_on_timeout`, that has called `extend`, or whose process is stopped for so long.
    /// An empty text names no timeout.
    ///
    /// The redelivery happens at the next poll of a consumer that has the queue. `competing` says
    /// when a consumer counts as stalled.
    ///
    /// If a call of a listener outlasts the timeout, a warning names its job, and the call keeps
    /// its thread. An idle thread gets the retry. But a job never gets a third thread of this
    /// listener, nor the last one that does not hang. Its attempt then waits, and can time out.
    consume_timeout_ms: u64 = ConsumerOptions::UNNAMED_TIMEOUT_MS, timeout_ms;
    /// Extends the visibility timeout of the consumer's messages for as long as its process runs.
    ///
    /// If you name `false`, a job also times out while it is being worked on. In Rust, name it with
    /// `set`, or assign `consume_timeout_ms`.
    auto_extend: bool = false, value::switch;
    /// After how many crashes or timeouts a message becomes a dead letter. Both the death of the
    /// process that has it and the end of its visibility timeout count. 0 means no limit. An
    /// `orderly` or broadcasting consumer has a limit only if you name one.
    ///
    /// Neither is a failed attempt, so `reconsume_times` stays. Only the timeout of a listener is a
    /// failed attempt instead. The message becomes a dead letter when a consumer would get it the
    /// next time, with the reason in the property `CAIRN_ERROR`.
    ///
    /// It is a crash if the process is killed, or ends without closing its consumer or store. It is
    /// also one if a panic drops the consumer in Rust. In Python, it is one if an error ends the
    /// program or the `with` block of the consumer or store, and after `SIGTERM` without a handler.
    ///
    /// It is no crash if the program closes its consumer or store, or gives the message back, or if
    /// another process dies, even the leader. Nor is it one if Python ends after Ctrl-C, `sys.exit`
    /// or its last line, or Java after `System.exit` or `SIGTERM`.
    ///
    /// A kill after `stop` or `close` of a listener is no crash either, except on a cluster. Such
    /// kills have their own limit, which is 5 times as large. It also counts each time that a
    /// consumer closes while it has the message, because an error of the job can be the cause.
    /// After 10 such ends, the message runs alone. On a cluster, only the consumer's oldest message
    /// counts. To close without a count, give the messages back first.
    ///
    /// After a count of two, the message runs alone in its process, so that other messages are not
    /// blamed for its crashes. With a limit of 2, this begins after one. Only consumers of this
    /// store that have `max_crashes` take part. One that waits for 5 seconds because of this logs a
    /// warning.
    ///
    /// If you poll messages ahead of their work, call `set_started`, so that no crash counts for
    /// them before their work begins.
    max_crashes: usize = ConsumerOptions::UNNAMED_CRASHES, value::count, "0, or 2 to 10000"
        if |&max| matches!(max, 0 | 2..=10_000 | ConsumerOptions::UNNAMED_CRASHES);
    /// How many retries a message gets before it goes to the dead-letter topic, `%DLQ%` followed by
    /// the group's name. -1 means 16, and with `orderly` no limit.
    ///
    /// Retries with a delay of your own count, too. A retry has the body, flag and properties of
    /// the job, and waits in the group's retry topic, `%RETRY%` followed by the group's name. With
    /// the preset `jobs`, each topic has its own queue there, up to 256 in a group. Messages of an
    /// inner batch are retried one by one.
    ///
    /// Another group can consume the dead-letter topic. It also gets dead letters that were retried
    /// or deleted since, and so does a scan.
    max_reconsume_times: i32 = -1, value::signed, "-1 or more" if |&times| times >= -1;
    /// The backoff: one delay for each retry, at most 100 years. The last one also counts for all
    /// later retries. An `orderly` queue pauses that long. Without any, RocketMQ's delays apply (10
    /// seconds to 2 hours), or `suspend_queue_ms`.
    ///
    /// RocketMQ's delays are the levels 3 to 18 of the store's option `message_delay_level`.
    retry_delays: Vec<Duration> = Vec::new(), value::durations;
    /// Jitter: lengthens each backoff delay by a random amount, at most by this percentage.
    ///
    /// A delay that the program gives to one retry gets no jitter.
    retry_jitter_per_cent: usize = 0, jitter, "at most 100" if |&part| part <= 100;
    /// The backoff of an `orderly` queue before a retry, if there are no `retry_delays`.
    suspend_queue_ms: u64 = 1000, value::ms, "at most 100 years" if |&ms| ms <= MAX_PAUSE_MS;
    /// For how long the store keeps the results that this consumer stores.
    ///
    /// A result stays for this time also if retention deletes its log file. Only a broker deletes
    /// it with the file.
    result_ttl_ms: u64 = 86_400_000, value::ms,
        "1 ms to 100 years" if |ms| (1..=MAX_PAUSE_MS).contains(ms);
}

impl ConsumerOptions {
    /// The value of `consume_timeout_ms` until you name one.
    // A program may mean "never" by `u64::MAX`.
    pub const UNNAMED_TIMEOUT_MS: u64 = u64::MAX - 1;
    /// The value of `max_crashes` until you name one. The limit is then 5, except for an orderly or
    /// broadcasting consumer.
    pub const UNNAMED_CRASHES: usize = usize::MAX - 1;

    /// Creates options for all messages of one topic.
    #[must_use]
    pub fn of_topic(topic: &str) -> Self {
        Self::default().subscribe(topic, Filter::all())
    }

    /// Adds a topic with its filter. Replaces the filter of a topic that is already there.
    #[must_use]
    pub fn subscribe(mut self, topic: &str, filter: Filter) -> Self {
        self.subscriptions.insert(topic.to_owned(), filter);
        self
    }

    /// Sets an option by the name of its field, from text. Joining a group checks the limits. For
    /// `subscriptions`, call [`Self::subscribe`].
    ///
    /// - Counts and times have the units of [`StoreOptions::set`](crate::StoreOptions::set), as in
    ///   `4K` and `30s`.
    /// - `mode` and `order` take the names of [`ConsumeMode`] and [`ConsumeOrder`].
    /// - `start_from` is `auto`, `first`, `last`, or a time in milliseconds since the Unix epoch.
    /// - `retry_delays` is a list of times with units, separated by commas: `30s,5m,1h`. The unit
    ///   `ns` works there, too. An empty text is an empty list.
    /// - `group_rate` is a count and a time: `10/m`, `100/h`, `5/30s`.
    ///
    /// Units and modes can be in any case.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: there is no such option, or it cannot have this value. The
    ///   options stay as they were.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let value = value.trim();
        let Some(assigned) = self.assign(name, value) else {
            let names: Vec<_> = self.texts().into_iter().map(|(name, _)| name).collect();
            let what = "a consumer has no option that can be set by this name";
            return Err(Error::new(Status::InvalidArgument, what)
                .expected(format!("one of {}", names.join(", ")), format!("{name:?}")));
        };
        assigned.map_err(|expected| {
            Error::new(Status::InvalidArgument, format!("option {name} cannot have this value"))
                .expected(expected, format!("{value:?}"))
        })
    }

    pub(super) fn key_limits_by_topic(&self) -> Vec<(String, usize)> {
        limits_by_topic(&self.topic_key_max_in_flight).unwrap_or_default()
    }

    /// `start_from`, with the place that [`StartFrom::Auto`] stands for.
    #[doc(hidden)]
    #[must_use]
    pub fn start(&self) -> StartFrom {
        match (self.start_from, self.mode) {
            (StartFrom::Auto, ConsumeMode::Clustering) => StartFrom::First,
            (StartFrom::Auto, ConsumeMode::Broadcasting) => StartFrom::Last,
            (named, _) => named,
        }
    }

    /// Gives the options that the program has not chosen the defaults of the preset `jobs`.
    pub(crate) fn with_job_defaults(mut self, is_listener: bool) -> Self {
        if self.mode == ConsumeMode::Broadcasting {
            return self;
        }
        let is_free = |name| !self.named.contains(name);
        self.competing |= is_free("competing");
        if self.max_per_poll == 0 && !is_listener && is_free("max_per_poll") {
            self.max_per_poll = 1;
        }
        if self.prefetch == 0 && is_free("prefetch") {
            self.prefetch = MAX_PREFETCH;
        }
        self
    }

    /// The visibility timeout. Zero means no limit.
    pub(crate) fn timeout(&self) -> Duration {
        Duration::from_millis(match self.consume_timeout_ms {
            Self::UNNAMED_TIMEOUT_MS => USUAL_TIMEOUT_MS,
            named_ms => named_ms,
        })
    }

    /// Whether a job has no visibility timeout while it is being worked on.
    pub(crate) fn keeps_leases(&self) -> bool {
        self.consume_timeout_ms == Self::UNNAMED_TIMEOUT_MS
            && !self.auto_extend
            && !self.named.contains("auto_extend")
            && self.mode == ConsumeMode::Clustering
    }

    /// Lets jobs time out also while they are being worked on, unless `auto_extend` is set.
    #[doc(hidden)]
    pub fn name_timeout(&mut self) {
        if self.consume_timeout_ms == Self::UNNAMED_TIMEOUT_MS {
            self.consume_timeout_ms = USUAL_TIMEOUT_MS;
        }
    }

    /// The limit of crashes. `None` if they are not counted. An orderly group counts them also
    /// without a limit, so that it can name the message that blocks it.
    pub(crate) fn crash_limit(&self) -> Option<usize> {
        match (self.max_crashes, self.mode, self.order) {
            (0, ..) | (Self::UNNAMED_CRASHES, ConsumeMode::Broadcasting, _) => None,
            (Self::UNNAMED_CRASHES, _, ConsumeOrder::Orderly) => Some(usize::MAX),
            (Self::UNNAMED_CRASHES, ..) => Some(USUAL_CRASHES),
            (named, ..) => Some(named),
        }
    }

    /// The visibility timeout of a listener. An orderly one has none, because a redelivery would
    /// break the order. With broadcasting there is no other member that could get the message.
    pub(crate) fn timeout_of_listener(&self) -> Option<Duration> {
        let is_plain =
            (self.mode, self.order) == (ConsumeMode::Clustering, ConsumeOrder::Concurrent);
        Some(self.timeout()).filter(|it| is_plain && !it.is_zero())
    }

    /// How many messages a poll returns at most that asks for so many.
    pub(crate) fn per_poll(&self, asked: usize) -> usize {
        if self.max_per_poll == 0 { asked } else { asked.min(self.max_per_poll) }
    }

    pub(crate) fn check(&self) -> Result<()> {
        if self.subscriptions.is_empty() {
            let what = "a consumer subscribes to at least one topic";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        self.check_limits()?;
        if !self.replaces.is_empty() && !self.continues.is_empty() {
            let what = "a consumer can have the option replaces or continues, but not both";
            return Err(Error::new(Status::InvalidArgument, what));
        }
        let others = [("replaces", &self.replaces), ("continues", &self.continues)];
        for (name, other) in others.into_iter().filter(|(_, other)| !other.is_empty()) {
            check_group(other)?;
            let reads_failed = self.subscriptions.keys().any(|it| group_of_failed(it).is_some());
            if self.mode == ConsumeMode::Broadcasting || reads_failed {
                let what = format!(
                    "option {name} is not for broadcasting, or for topics of retries and dead \
                     letters"
                );
                return Err(Error::new(Status::InvalidArgument, what));
            }
        }
        self.subscriptions.keys().try_for_each(|topic| check_topic(topic))
    }

    /// Checks the limits of every option except `subscriptions`.
    #[doc(hidden)]
    pub fn check_limits(&self) -> Result<()> {
        self.check_limits_of_table()?;
        match self.retry_delays.iter().max() {
            Some(delay) if *delay > Duration::from_millis(MAX_PAUSE_MS) => {
                let seconds = format!("{} seconds", delay.as_secs());
                Err(out_of_limits("retry_delays", "at most 100 years", seconds))
            }
            _ => Ok(()),
        }
    }
}

#[expect(clippy::ref_option, reason = "the table passes each field by reference")]
fn is_rate(rate: &Option<Rate>) -> bool {
    let periods = Duration::from_millis(1)..=Duration::from_millis(MAX_PAUSE_MS);
    rate.is_none_or(|rate| rate.count >= 1 && periods.contains(&rate.period))
}

/// Reads a list such as `mails=2,texts=1`.
fn limits_by_topic(text: &str) -> Option<Vec<(String, usize)>> {
    let limit = |item: &str| {
        let (topic, max) = item.split_once('=')?;
        check_topic(topic.trim()).ok()?;
        Some((topic.trim().to_owned(), value::count(max.trim()).ok().filter(|max| *max > 0)?))
    };
    text.split(',').filter(|item| !item.trim().is_empty()).map(limit).collect()
}

fn timeout_ms(text: &str) -> Parsed<u64> {
    if text.is_empty() { Ok(ConsumerOptions::UNNAMED_TIMEOUT_MS) } else { value::ms(text) }
}

fn jitter(text: &str) -> Parsed<usize> {
    value::count(text.trim_suffix('%').trim_end())
}

fn out_of_limits(name: &str, limits: &str, found: String) -> Error {
    Error::new(Status::InvalidArgument, format!("option {name} is out of its limits"))
        .expected(limits, found)
}

/// Describes an option from its name and default, and its type, text and limits in the table.
fn describe(
    name: &'static str,
    default: &str,
    kind: &'static str,
    text: String,
    limits: &str,
) -> OptionInfo {
    // The limits of a mode are its values. Its parser names them when it refuses a text.
    let is_mode = limits.is_empty() && kind.starts_with(char::is_uppercase);
    let refused = ConsumerOptions::default().assign(name, "").and_then(Parsed::err);
    let limits = if is_mode { refused.unwrap_or_default() } else { limits.to_owned() };
    let default = match name {
        "consume_timeout_ms" => value::show(name, &USUAL_TIMEOUT_MS),
        "max_crashes" => value::show(name, &USUAL_CRASHES),
        _ => value::show(name, &format_args!("{default}")),
    };
    OptionInfo { name, rocketmq: "", kind, text, default, limits }
}

choices! {
    ConsumeMode { Clustering = "clustering", Broadcasting = "broadcasting" }
    ConsumeOrder { Concurrent = "concurrent", Orderly = "orderly" }
}

fn start_from(text: &str) -> Parsed<StartFrom> {
    match text.to_ascii_lowercase().as_str() {
        "auto" => Ok(StartFrom::Auto),
        "first" => Ok(StartFrom::First),
        "last" => Ok(StartFrom::Last),
        time => time.parse().map(StartFrom::Timestamp).map_err(|_| {
            "auto, first, last or a time in milliseconds since the Unix epoch".to_owned()
        }),
    }
}

/// The type of an option.
trait Value: Debug {
    /// Returns the text that the option's parser reads as this value.
    fn text(&self) -> String {
        format!("{self:?}").to_ascii_lowercase()
    }
}

impl Value for bool {}
impl Value for i32 {}
impl Value for u64 {}
impl Value for usize {}
impl Value for ConsumeMode {}
impl Value for ConsumeOrder {}

impl Value for String {
    fn text(&self) -> String {
        self.clone()
    }
}

impl Value for StartFrom {
    fn text(&self) -> String {
        match self {
            Self::Auto => "auto".to_owned(),
            Self::First => "first".to_owned(),
            Self::Last => "last".to_owned(),
            Self::Timestamp(time_ms) => time_ms.to_string(),
        }
    }
}

impl Value for Vec<Duration> {
    fn text(&self) -> String {
        let text = |time: &Duration| match u64::try_from(time.as_millis()) {
            Ok(ms) if Duration::from_millis(ms) == *time => format!("{ms}ms"),
            _ => format!("{}ns", time.as_nanos()),
        };
        self.iter().map(text).collect::<Vec<_>>().join(",")
    }
}

impl Value for Option<Rate> {
    fn text(&self) -> String {
        self.map(|rate| format!("{}/{}", rate.count, vec![rate.period].text())).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(name: &str, value: &str) -> String {
        let mut options = ConsumerOptions::default();
        let error = options.set(name, value).unwrap_err();
        assert_eq!(error.status(), Status::InvalidArgument);
        assert_eq!(options.texts(), ConsumerOptions::default().texts());
        error.to_string()
    }

    #[test]
    fn texts_are_read_back_exactly() {
        let ms = Duration::from_millis;
        let ns = Duration::from_nanos;
        let least = ConsumerOptions {
            start_from: StartFrom::Timestamp(i64::MIN),
            max_in_hand: 0,
            consume_timeout_ms: 0,
            max_reconsume_times: i32::MIN,
            retry_delays: vec![Duration::ZERO],
            suspend_queue_ms: 0,
            ..ConsumerOptions::default()
        };
        let max = ConsumerOptions {
            mode: ConsumeMode::Broadcasting,
            order: ConsumeOrder::Orderly,
            start_from: StartFrom::Timestamp(i64::MAX),
            max_in_hand: usize::MAX,
            max_in_flight: usize::MAX - 1,
            max_per_second: usize::MAX - 2,
            consume_timeout_ms: u64::MAX,
            max_reconsume_times: i32::MAX,
            retry_delays: vec![ns(1), ns(1_000_001), ms(1500), ms(u64::MAX), Duration::MAX],
            suspend_queue_ms: u64::MAX - 1,
            group_rate: Some(Rate::new(usize::MAX, ns(1_000_001))),
            competing: true,
            ..ConsumerOptions::default()
        };
        let first = ConsumerOptions { start_from: StartFrom::First, ..ConsumerOptions::default() };
        let all = [ConsumerOptions::default(), least, max, first];
        for sent in &all {
            // No value of the receiver may remain.
            for mut received in all.clone() {
                for (name, text) in sent.texts() {
                    received.set(name, &text).unwrap();
                }
                received.named.clear();
                assert_eq!(format!("{received:?}"), format!("{sent:?}"));
            }
        }
    }

    #[test]
    fn values_have_the_units_of_store_options() {
        let mut options = ConsumerOptions::default();
        for (name, text) in [
            ("order", " ORDERLY "),
            ("max_in_hand", "4K"),
            ("max_reconsume_times", "1_000"),
            ("consume_timeout_ms", "2 min"),
            ("retry_delays", "500ms, 30 s,1H"),
        ] {
            options.set(name, text).unwrap();
        }
        assert_eq!(options.order, ConsumeOrder::Orderly);
        assert_eq!((options.max_in_hand, options.max_reconsume_times), (4096, 1000));
        assert_eq!(options.consume_timeout_ms, 120_000);
        assert_eq!(options.retry_delays, [500, 30_000, 3_600_000].map(Duration::from_millis));
    }

    #[test]
    fn wrong_names_and_values_are_refused() {
        assert_eq!(
            refusal("order", "fifo"),
            "option order cannot have this value: expected concurrent or orderly, found \"fifo\""
        );
        for name in ["maxInHand", "subscriptions", ""] {
            let text = refusal(name, "1");
            assert!(text.contains("max_in_hand") && text.ends_with(&format!("{name:?}")), "{text}");
        }
        for (name, values) in [
            ("start_from", ["", "1.5", "9223372036854775808"]),
            ("max_in_flight", ["", "-1", "18446744073709551616"]),
            ("max_reconsume_times", ["many", "2147483648", "-2147483649"]),
            ("consume_timeout_ms", ["soon", "-1", "1ns"]),
            ("retry_delays", ["30", "1s,,2s", "18446744073709551616000000000ns"]),
        ] {
            for value in values {
                assert!(refusal(name, value).starts_with(&format!("option {name} cannot")));
            }
        }
    }

    #[test]
    fn joining_checks_the_limits() {
        for (name, within, outside, end) in [
            ("max_in_hand", "1", "0", "at least 1, found 0"),
            ("max_crashes", "2", "1", "0, or 2 to 10000, found 1"),
            ("group_rate", "1/d", "0/s", "at least 1 in 1 ms to 100 years, found 0/1000ms"),
            ("retry_jitter_per_cent", "100%", "101", "at most 100, found 101"),
            ("max_reconsume_times", "-1", "-2", "-1 or more, found -2"),
            ("suspend_queue_ms", "36500d", "36501d", "at most 100 years, found 3153686400000"),
            ("retry_delays", "36500d", "36501d,1s", "at most 100 years, found 3153686400 seconds"),
        ] {
            let mut options = ConsumerOptions::of_topic("orders");
            options.set(name, within).unwrap();
            options.check().unwrap();
            options.set(name, outside).unwrap();
            let expected = format!("option {name} is out of its limits: expected {end}");
            assert_eq!(options.check().unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn every_default_of_the_table_can_be_set() {
        let mut options = ConsumerOptions::default();
        for option in ConsumerOptions::table() {
            options.set(option.name, &option.default).unwrap();
        }
        let mut usual = ConsumerOptions { max_crashes: 5, ..ConsumerOptions::default() };
        usual.name_timeout();
        assert_eq!(options.texts(), usual.texts());
    }
}
