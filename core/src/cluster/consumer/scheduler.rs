//! Decides which source a consumer asks next. This does no I/O.
//!
//! A POP goes to a source that may have messages: the next by round robin, of those with the
//! highest priority. A source that has returned none is skipped for the rest of the *sweep*, which
//! ends when a POP finds messages or all such sources were asked. So no delay of the network keeps
//! a consumer from its lowest priority.
//!
//! An empty source gets no POP. A *watch* is a notification that waits at the broker for its next
//! message. If no watch covers a source, as after a long job, the next poll first sends a *probe*:
//! a notification that does not wait. All probes together take one round trip.
//!
//! A broker tells only one watch of a message, and that can belong to a member that has become
//! busy. Short watches of all priorities would flood the broker. So these watches are long, and a
//! frequent *scan* covers them: one probe for all queues of a topic.

use std::time::{Duration, Instant};

use super::leases::Handle;
use super::sources::{ALL_QUEUES, CHECK_INTERVAL, Source};

/// The least time between two POPs of a source that are in flight together. A broker returns
/// nothing for a POP that arrives while it serves another one for that queue.
const OVERLAP_AFTER: Duration = Duration::from_micros(500);
/// The least time between two watches that find nothing, because some brokers do not wait.
const WATCH_EVERY: Duration = Duration::from_millis(30);
/// The time that a thread may need to wake up and renew a watch.
const WAKE_WITHIN: Duration = Duration::from_millis(2);
/// So often, an idle consumer sends a POP to one of its empty sources. If a broker has lost the end
/// of a queue, only a POP corrects the group's offset. Until then, notifications miss new messages.
const VERIFY_EVERY: Duration = Duration::from_secs(1);
/// How long a broker waits with a watch. Its own retries do not end this wait.
const WATCH_FOR: Duration = Duration::from_secs(1);
/// Each source adds so much to the watches that scans cover, and to the time between vain probes.
const TIME_PER_SOURCE: Duration = Duration::from_millis(25);
const SCAN_EVERY: Duration = Duration::from_millis(700);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Unknown,
    Probing,
    /// It may have messages.
    Ready,
    /// It has none. Unless it has a watch, it needs one at this time.
    Empty(Instant),
}

#[derive(Debug)]
struct Tracked {
    source: Source,
    /// False while the routes do not have it.
    is_wanted: bool,
    state: State,
    is_watched: bool,
    /// The index of its topic among the scanned ones.
    topic: Option<usize>,
    /// Whether it has returned nothing in this sweep.
    was_asked: bool,
    /// Counts the hints of new messages. A POP that began before a hint does not disprove it.
    hints: u64,
    pops_in_flight: usize,
    /// About how many messages it has beside those that these POPs will take.
    rest: usize,
    popped_at: Option<Instant>,
    not_before: Option<Instant>,
    /// How many POPs in a row have found nothing.
    misses: u32,
}

impl Tracked {
    fn is_reachable(&self) -> bool {
        self.is_wanted && !self.source.broker.is_down()
    }

    /// Whether it takes part in the rest of this sweep.
    fn is_open(&self, now: Instant) -> bool {
        self.state == State::Ready
            && self.is_reachable()
            && !self.was_asked
            && self.not_before.is_none_or(|at| at <= now)
    }

    /// When another POP may join those in flight.
    fn overlap_at(&self) -> Option<Instant> {
        if self.rest > 0 { self.popped_at.map(|at| at + OVERLAP_AFTER) } else { None }
    }

    fn watch_at(&self) -> Option<Instant> {
        match self.state {
            State::Empty(at) if !self.is_watched => Some(at),
            _ => None,
        }
    }

    fn make_ready(&mut self) {
        self.state = State::Ready;
        self.hints += 1;
    }

    fn forget_misses(&mut self) {
        self.misses = 0;
        self.not_before = None;
    }

    fn request(&self, index: usize, begin: Instant) -> SourceRequest {
        SourceRequest { source: self.source.clone(), index, begin, hints: self.hints }
    }
}

/// The sources of one topic on one broker.
#[derive(Debug)]
struct ScannedTopic {
    all_queues: Source,
    sources: Vec<usize>,
    /// `None` while a scan is in flight.
    scan_at: Option<Instant>,
    /// When a scan has last caused probes, unless a scan or a POP has explained that since. The
    /// messages can be in the retry queues of other members.
    doubted_at: Option<Instant>,
}

impl ScannedTopic {
    /// For a single source, a short watch costs no more.
    fn needs_scans(&self) -> bool {
        self.sources.len() > 1
    }
}

/// A request to a source that has begun.
#[derive(Debug)]
pub(super) struct SourceRequest {
    pub(super) source: Source,
    index: usize,
    begin: Instant,
    hints: u64,
}

/// The result of a POP.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Popped {
    /// The source has `rest` further ones.
    Messages {
        rest: usize,
    },
    /// There are messages, but another consumer was taking some, or the filter has skipped some.
    NoneYet,
    Nothing,
    Failed,
}

#[derive(Debug, Default)]
pub(super) struct Scheduler {
    /// None is ever removed, so an index stays valid.
    all: Vec<Tracked>,
    topics: Vec<ScannedTopic>,
    next: usize,
    /// How long the last probe took.
    round_trip: Duration,
    verified_at: Option<Instant>,
}

impl Scheduler {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Stops using each source until it is added again.
    pub(super) fn drop_all(&mut self) {
        self.all.iter_mut().for_each(|it| it.is_wanted = false);
    }

    pub(super) fn add(&mut self, source: Source, is_scanned: bool) {
        if let Some(known) = self.all.iter_mut().find(|it| it.source.is_same(&source)) {
            known.source = source;
            known.is_wanted = true;
            return;
        }
        let topic = is_scanned.then(|| self.add_to_topic(&source, self.all.len()));
        self.all.push(Tracked {
            source,
            is_wanted: true,
            state: State::Unknown,
            is_watched: false,
            topic,
            was_asked: false,
            hints: 0,
            pops_in_flight: 0,
            rest: 0,
            popped_at: None,
            not_before: None,
            misses: 0,
        });
    }

    /// Returns the index of the topic.
    fn add_to_topic(&mut self, source: &Source, index: usize) -> usize {
        let all_queues = Source { queue_id: ALL_QUEUES, ..source.clone() };
        let mut topics = self.topics.iter_mut().enumerate();
        if let Some((at, topic)) = topics.find(|(_, it)| it.all_queues.is_same(&all_queues)) {
            topic.sources.push(index);
            return at;
        }
        let scan_at = Some(Instant::now() + SCAN_EVERY);
        let sources = vec![index];
        self.topics.push(ScannedTopic { all_queues, sources, scan_at, doubted_at: None });
        self.topics.len() - 1
    }

    /// Chooses the source for a POP of `count` messages.
    pub(super) fn begin_pop(&mut self, count: usize, now: Instant) -> Option<SourceRequest> {
        if !self.all.iter().any(|it| it.is_open(now) && it.pops_in_flight == 0) {
            self.begin_sweep();
        }
        let candidates = self.all.iter().filter(|it| it.is_open(now) || it.state == State::Probing);
        let index = match candidates.map(|it| it.source.priority).max() {
            Some(highest) => self.next_by_round_robin(highest, now)?,
            None => self.next_to_verify(now)?,
        };
        self.next = index + 1;
        let chosen = self.all.get_mut(index)?;
        chosen.pops_in_flight += 1;
        chosen.rest = chosen.rest.saturating_sub(count);
        chosen.popped_at = Some(now);
        Some(chosen.request(index, now))
    }

    fn begin_sweep(&mut self) {
        self.all.iter_mut().for_each(|it| it.was_asked = false);
    }

    fn next_by_round_robin(&self, priority: i32, now: Instant) -> Option<usize> {
        let is_free =
            |it: &Tracked| it.pops_in_flight == 0 || it.overlap_at().is_some_and(|at| at <= now);
        let rotated = self.all.iter().enumerate().cycle().skip(self.next).take(self.all.len());
        let mut open = rotated.filter(|(_, it)| it.source.priority == priority && it.is_open(now));
        open.find(|(_, it)| is_free(it)).map(|(index, _)| index)
    }

    fn next_to_verify(&mut self, now: Instant) -> Option<usize> {
        if now < *self.verified_at.get_or_insert(now) + VERIFY_EVERY {
            return None;
        }
        self.verified_at = Some(now);
        let is_idle = |it: &Tracked| matches!(it.state, State::Empty(_)) && it.pops_in_flight == 0;
        let idle = self.all.iter().enumerate().filter(|(_, it)| it.is_reachable() && is_idle(it));
        idle.min_by_key(|(_, it)| it.popped_at).map(|(index, _)| index)
    }

    pub(super) fn end_pop(&mut self, request: &SourceRequest, popped: Popped) {
        let Some(it) = self.all.get_mut(request.index) else { return };
        let now = Instant::now();
        it.pops_in_flight -= 1;
        it.rest = 0;
        it.state = State::Ready;
        match popped {
            Popped::Messages { rest } => {
                it.rest = rest.saturating_sub(it.pops_in_flight);
                it.forget_misses();
                if let Some(topic) = it.topic.and_then(|index| self.topics.get_mut(index)) {
                    topic.doubted_at = None;
                }
                return self.begin_sweep();
            }
            // This consumer was in its own way.
            Popped::NoneYet if it.pops_in_flight > 0 => return,
            Popped::Nothing if it.hints == request.hints => it.state = State::Empty(now),
            _ => {}
        }
        it.was_asked = true;
        it.misses = it.misses.saturating_add(1);
        it.not_before = match popped {
            Popped::Failed => Some(now + CHECK_INTERVAL),
            _ if it.misses == 1 => None,
            // A broker can notify again and again of messages that POP does not return.
            _ => Some(now + Duration::from_micros(250) * ((1 << it.misses.min(7)) - 1)),
        };
    }

    /// Chooses the sources about which the consumer knows less than a probe would tell.
    pub(super) fn begin_probes(&mut self, now: Instant) -> Vec<SourceRequest> {
        let valid_for = self.round_trip.min(CHECK_INTERVAL) + WAKE_WITHIN;
        let mut requests = Vec::new();
        for (index, it) in self.all.iter_mut().enumerate().filter(|(_, it)| it.is_reachable()) {
            if it.state == State::Unknown || it.watch_at().is_some_and(|at| at + valid_for < now) {
                it.state = State::Probing;
                requests.push(it.request(index, now));
            }
        }
        requests
    }

    pub(super) fn end_probe(&mut self, request: &SourceRequest, is_empty: bool) {
        self.round_trip = request.begin.elapsed();
        let Some(it) = self.all.get_mut(request.index) else { return };
        it.forget_misses();
        if !is_empty {
            it.make_ready();
        } else if it.state == State::Probing {
            it.state = State::Empty(Instant::now());
        }
    }

    /// Chooses the sources that need a watch, and how long each may wait.
    pub(super) fn begin_watches(&mut self, now: Instant) -> Vec<(SourceRequest, Duration)> {
        let long = time_for(self.all.len()).max(WATCH_FOR);
        let mut requests = Vec::new();
        for (index, it) in self.all.iter_mut().enumerate().filter(|(_, it)| it.is_reachable()) {
            if it.watch_at().is_some_and(|at| at <= now) {
                it.is_watched = true;
                let topic = it.topic.and_then(|index| self.topics.get(index));
                let is_covered = topic.is_some_and(ScannedTopic::needs_scans);
                requests.push((it.request(index, now), if is_covered { long } else { WATCH_FOR }));
            }
        }
        requests
    }

    pub(super) fn end_watch(&mut self, request: &SourceRequest, is_empty: bool) {
        let Some(it) = self.all.get_mut(request.index) else { return };
        let now = Instant::now();
        let again_at = request.begin + WATCH_EVERY;
        it.is_watched = false;
        if is_empty || again_at < now {
            it.forget_misses();
        }
        if !is_empty {
            it.make_ready();
        } else if let State::Empty(at) = &mut it.state {
            *at = again_at.max(now);
        }
    }

    /// Chooses the topics whose scan is due. It tells nothing unless all sources seem empty.
    pub(super) fn begin_scans(&mut self, now: Instant) -> Vec<SourceRequest> {
        let mut requests = Vec::new();
        for (index, topic) in self.topics.iter_mut().enumerate() {
            let sources = topic.sources.iter().filter_map(|index| self.all.get(*index));
            let mut reachable = sources.filter(|it| it.is_reachable()).peekable();
            if topic.needs_scans()
                && topic.scan_at.is_some_and(|at| at <= now)
                && reachable.peek().is_some()
                && reachable.all(|it| matches!(it.state, State::Empty(_)))
            {
                topic.scan_at = None;
                requests.push(SourceRequest {
                    source: topic.all_queues.clone(),
                    index,
                    begin: now,
                    hints: 0,
                });
            }
        }
        requests
    }

    /// If the topic has messages, the next poll probes its sources.
    pub(super) fn end_scan(&mut self, request: &SourceRequest, is_empty: bool) {
        let Some(topic) = self.topics.get_mut(request.index) else { return };
        topic.scan_at = Some(request.begin + SCAN_EVERY);
        if is_empty {
            topic.doubted_at = None;
        } else if topic.doubted_at.is_none_or(|at| at.elapsed() >= time_for(topic.sources.len())) {
            topic.doubted_at = Some(request.begin);
            for it in self.all.iter_mut().filter(|it| it.topic == Some(request.index)) {
                if matches!(it.state, State::Empty(_)) && it.pops_in_flight == 0 {
                    it.state = State::Unknown;
                }
            }
        }
    }

    pub(super) fn is_popping(&self) -> bool {
        self.all.iter().any(|it| it.pops_in_flight > 0)
    }

    /// Lets the next poll ask about each source, whatever the brokers have said so far.
    pub(super) fn doubt_all(&mut self) {
        self.begin_sweep();
        for it in &mut self.all {
            it.not_before = None;
            match it.state {
                State::Empty(_) | State::Unknown if it.pops_in_flight == 0 => {
                    it.state = State::Unknown;
                }
                _ => it.make_ready(),
            }
        }
    }

    /// Call this when the broker knows that the message of an orderly queue has ended.
    pub(super) fn free_queue_of(&mut self, handle: &Handle) {
        let has_it = |source: &Source| {
            [ALL_QUEUES, handle.queue_id].contains(&source.queue_id)
                && source.topic == handle.topic
                && source.broker.name == handle.broker.name
        };
        for it in self.all.iter_mut().filter(|it| has_it(&it.source)) {
            it.make_ready();
            it.forget_misses();
        }
    }

    /// When there is something to ask, unless an answer arrives before.
    pub(super) fn next_at(&self, now: Instant) -> Instant {
        let times = self.all.iter().flat_map(|it| [it.not_before, it.overlap_at(), it.watch_at()]);
        let times = times.chain(self.topics.iter().map(|it| it.scan_at));
        times.flatten().filter(|at| *at > now).fold(now + CHECK_INTERVAL, Instant::min)
    }
}

fn time_for(sources: usize) -> Duration {
    TIME_PER_SOURCE.saturating_mul(u32::try_from(sources).unwrap_or(u32::MAX))
}
