//! Decides which source a consumer asks next. This does no I/O.
//!
//! A POP goes to a source that may have messages: the next in turn, of those with the highest
//! priority. A source that has returned none is skipped for the rest of the *sweep*, which ends
//! when a POP finds messages or all such sources have had their turn. So no delay of the network
//! keeps a consumer from its lowest priority.
//!
//! An empty source gets no POP. A *watch* is a notification that waits at the broker for its next
//! message. If no watch covers a source, as after a long job, the next poll first sends a *probe*:
//! a notification that does not wait. All probes together take one round trip.

use std::time::{Duration, Instant};

use super::leases::Handle;
use super::sources::{ALL_QUEUES, LOOK_EVERY, Source};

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
    /// Whether it has returned nothing in this sweep.
    has_had_turn: bool,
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
            && !self.has_had_turn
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

    fn turn(&self, index: usize, begin: Instant) -> Turn {
        Turn { source: self.source.clone(), index, begin, hints: self.hints }
    }
}

/// A request to a source that has begun.
#[derive(Debug)]
pub(super) struct Turn {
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
pub(super) struct Turns {
    /// None is ever removed, so an index stays valid.
    all: Vec<Tracked>,
    next: usize,
    /// How long the last probe took.
    round_trip: Duration,
    verified_at: Option<Instant>,
}

impl Turns {
    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Stops using each source until it is added again.
    pub(super) fn drop_all(&mut self) {
        self.all.iter_mut().for_each(|it| it.is_wanted = false);
    }

    pub(super) fn add(&mut self, source: Source) {
        if let Some(known) = self.all.iter_mut().find(|it| it.source.is_same(&source)) {
            known.source = source;
            known.is_wanted = true;
            return;
        }
        self.all.push(Tracked {
            source,
            is_wanted: true,
            state: State::Unknown,
            is_watched: false,
            has_had_turn: false,
            hints: 0,
            pops_in_flight: 0,
            rest: 0,
            popped_at: None,
            not_before: None,
            misses: 0,
        });
    }

    /// Chooses the source for a POP of `count` messages.
    pub(super) fn begin_pop(&mut self, count: usize, now: Instant) -> Option<Turn> {
        if !self.all.iter().any(|it| it.is_open(now) && it.pops_in_flight == 0) {
            self.begin_sweep();
        }
        let candidates = self.all.iter().filter(|it| it.is_open(now) || it.state == State::Probing);
        let index = match candidates.map(|it| it.source.priority).max() {
            Some(highest) => self.next_in_turn(highest, now)?,
            None => self.next_to_verify(now)?,
        };
        self.next = index + 1;
        let chosen = self.all.get_mut(index)?;
        chosen.pops_in_flight += 1;
        chosen.rest = chosen.rest.saturating_sub(count);
        chosen.popped_at = Some(now);
        Some(chosen.turn(index, now))
    }

    fn begin_sweep(&mut self) {
        self.all.iter_mut().for_each(|it| it.has_had_turn = false);
    }

    fn next_in_turn(&self, priority: i32, now: Instant) -> Option<usize> {
        let is_free =
            |it: &Tracked| it.pops_in_flight == 0 || it.overlap_at().is_some_and(|at| at <= now);
        let in_turn = self.all.iter().enumerate().cycle().skip(self.next).take(self.all.len());
        let mut open = in_turn.filter(|(_, it)| it.source.priority == priority && it.is_open(now));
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

    pub(super) fn end_pop(&mut self, turn: &Turn, popped: Popped) {
        let Some(it) = self.all.get_mut(turn.index) else { return };
        let now = Instant::now();
        it.pops_in_flight -= 1;
        it.rest = 0;
        it.state = State::Ready;
        match popped {
            Popped::Messages { rest } => {
                it.rest = rest.saturating_sub(it.pops_in_flight);
                it.forget_misses();
                return self.begin_sweep();
            }
            // This consumer was in its own way.
            Popped::NoneYet if it.pops_in_flight > 0 => return,
            Popped::Nothing if it.hints == turn.hints => it.state = State::Empty(now),
            _ => {}
        }
        it.has_had_turn = true;
        it.misses = it.misses.saturating_add(1);
        it.not_before = match popped {
            Popped::Failed => Some(now + LOOK_EVERY),
            _ if it.misses == 1 => None,
            // A broker can notify again and again of messages that POP does not return.
            _ => Some(now + Duration::from_micros(250) * ((1 << it.misses.min(7)) - 1)),
        };
    }

    /// Chooses the sources about which the consumer knows less than a probe would tell.
    pub(super) fn begin_probes(&mut self, now: Instant) -> Vec<Turn> {
        let valid_for = self.round_trip.min(LOOK_EVERY) + WAKE_WITHIN;
        let mut turns = Vec::new();
        for (index, it) in self.all.iter_mut().enumerate().filter(|(_, it)| it.is_reachable()) {
            if it.state == State::Unknown || it.watch_at().is_some_and(|at| at + valid_for < now) {
                it.state = State::Probing;
                turns.push(it.turn(index, now));
            }
        }
        turns
    }

    pub(super) fn end_probe(&mut self, turn: &Turn, is_empty: bool) {
        self.round_trip = turn.begin.elapsed();
        let Some(it) = self.all.get_mut(turn.index) else { return };
        it.forget_misses();
        if !is_empty {
            it.make_ready();
        } else if it.state == State::Probing {
            it.state = State::Empty(Instant::now());
        }
    }

    /// Chooses the sources that need a watch.
    pub(super) fn begin_watches(&mut self, now: Instant) -> Vec<Turn> {
        let mut turns = Vec::new();
        for (index, it) in self.all.iter_mut().enumerate().filter(|(_, it)| it.is_reachable()) {
            if it.watch_at().is_some_and(|at| at <= now) {
                it.is_watched = true;
                turns.push(it.turn(index, now));
            }
        }
        turns
    }

    pub(super) fn end_watch(&mut self, turn: &Turn, is_empty: bool) {
        let Some(it) = self.all.get_mut(turn.index) else { return };
        let now = Instant::now();
        let again_at = turn.begin + WATCH_EVERY;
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
        times.flatten().filter(|at| *at > now).fold(now + LOOK_EVERY, Instant::min)
    }
}
