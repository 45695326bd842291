//! Makes and settles the [offers](crate::shared::offer) to the consumers of clients.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use crate::delivery::group::{LocalConsumer, Member, Receipt};
use crate::files::clock::Clock;
use crate::runtime::periodic::Period;
use crate::runtime::pool::Service;
use crate::runtime::service::Signal;
use crate::shared::offer::{LIFETIME, Offer, OfferWord};
use crate::sys::SharedMemory;
use crate::sys::sync::Mutex;

/// The offers of one leader.
#[derive(Debug)]
pub(super) struct Offers {
    clock: Arc<dyn Clock>,
    prefetchers: Mutex<Vec<Weak<Prefetcher>>>,
    /// The number of offers that are not settled.
    open: AtomicUsize,
    /// The number of living [`Pause`]s.
    pauses: AtomicUsize,
    /// Settles old offers. It sleeps while there are none.
    service: OnceLock<Option<Service>>,
    signal: Arc<Signal>,
}

/// A member that can get offers.
#[derive(Debug)]
pub(super) struct Prefetcher {
    member: Arc<LocalConsumer>,
    word: OfferWord,
    /// Locked until the group knows of each change.
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Of the last offer.
    number: u64,
    /// Its messages and its time, until it is settled.
    open: Option<(Vec<Receipt>, Instant)>,
}

/// No message is prefetched until this is dropped.
#[derive(Debug)]
pub(super) struct Pause<'o>(&'o Offers);

impl Drop for Pause<'_> {
    fn drop(&mut self) {
        self.0.pauses.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Offers {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        let prefetchers = Default::default();
        let open = Default::default();
        let pauses = Default::default();
        let (service, signal) = Default::default();
        Arc::new(Self { clock, prefetchers, open, pauses, service, signal })
    }

    /// Lets a member get offers. `None` if the system cannot share memory.
    pub(super) fn add(
        &self,
        member: &Arc<LocalConsumer>,
    ) -> Option<(Arc<Prefetcher>, SharedMemory)> {
        let (word, memory) = OfferWord::new().ok()?;
        let member = Arc::clone(member);
        let state = Mutex::default();
        let prefetcher = Arc::new(Prefetcher { member, word, state });
        let mut all = self.prefetchers.lock();
        all.retain(|known| known.strong_count() > 0);
        all.push(Arc::downgrade(&prefetcher));
        Some((prefetcher, memory))
    }

    /// Offers up to `count` messages, if there are any that can be prefetched.
    pub(super) fn make(self: &Arc<Self>, to: &Prefetcher, count: usize) -> Option<Offer> {
        let mut state = to.state.lock();
        if state.open.is_some() || self.pauses.load(Ordering::SeqCst) > 0 {
            return None;
        }
        let receipts = Some(to.member.prefetch(count)).filter(|found| !found.is_empty())?;
        state.number = to.word.open(state.number);
        state.open = Some((receipts.clone(), self.clock.now()));
        self.open.fetch_add(1, Ordering::SeqCst);
        let offer = Offer { number: state.number, receipts };
        drop(state);
        if self.wake_service() {
            return Some(offer);
        }
        self.settle(to);
        None
    }

    /// Returns false if the service cannot be started.
    fn wake_service(self: &Arc<Self>) -> bool {
        let start = || {
            let offers = Arc::downgrade(self);
            let work = move || Ok(offers.upgrade().is_some_and(|it| it.settle_old()));
            let signal = Arc::clone(&self.signal);
            let failure = "offers cannot be settled";
            Period { signal, interval: LIFETIME / 2, rest_per_work: 0, failure }.start(work).ok()
        };
        self.signal.wakeup();
        self.service.get_or_init(start).is_some()
    }

    /// Returns whether offers are left.
    fn settle_old(&self) -> bool {
        let now = self.clock.now();
        self.all().for_each(|one| self.settle_if(&one, |since| since + LIFETIME <= now));
        self.are_open()
    }

    pub(super) fn are_open(&self) -> bool {
        self.open.load(Ordering::SeqCst) > 0
    }

    pub(super) fn settle(&self, of: &Prefetcher) {
        self.settle_if(of, |_| true);
    }

    pub(super) fn settle_group(&self, group: &str) {
        if self.are_open() {
            self.all().filter(|one| one.member.group() == group).for_each(|one| self.settle(&one));
        }
    }

    /// Settles all offers.
    pub(super) fn pause(&self) -> Pause<'_> {
        self.pauses.fetch_add(1, Ordering::SeqCst);
        self.all().for_each(|one| self.settle(&one));
        Pause(self)
    }

    /// Settles all offers, and makes no more.
    pub(super) fn close(&self) {
        std::mem::forget(self.pause());
        self.signal.stop();
        if let Some(service) = self.service.get_or_init(|| None) {
            service.stop_and_join();
        }
    }

    fn all(&self) -> impl Iterator<Item = Arc<Prefetcher>> {
        self.prefetchers.lock().iter().filter_map(Weak::upgrade).collect::<Vec<_>>().into_iter()
    }

    fn settle_if(&self, of: &Prefetcher, is_due: impl Fn(Instant) -> bool) {
        let mut state = of.state.lock();
        if let Some((receipts, _)) = state.open.take_if(|(_, since)| is_due(*since)) {
            of.member.settle(&receipts, of.word.close());
            self.open.fetch_sub(1, Ordering::SeqCst);
        }
    }
}
