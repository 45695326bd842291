//! How far other machines have copied the log.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::runtime::error::{Error, Result};
use crate::runtime::service::Signal;
use crate::runtime::watermark::ReadOnlyWatermark;
use crate::sys::sync::{Mutex, MutexGuard};
use crate::types::status::Status;

/// If the log is this far ahead of the copies, an append would not be copied in time.
const MAX_BEHIND_BYTES: u64 = 256 << 20;

/// For how long a slave that has disconnected is expected back.
const EXPECTED_FOR: Duration = Duration::from_hours(1);

/// The slaves that are connected to this store.
#[derive(Debug, Default)]
pub struct ReplicaAcks {
    /// How many slaves must have a message before its append is acknowledged.
    needed: AtomicUsize,
    slaves: Mutex<Slaves>,
    /// How many slaves have reported where their log ends.
    ready: AtomicUsize,
    /// The needed number of slaves has everything below this position.
    copied: ReadOnlyWatermark,
    /// Why no append waits for slaves any more.
    end: OnceLock<Error>,
}

#[derive(Debug, Default)]
struct Slaves {
    next_number: u64,
    connected: Vec<Slave>,
    /// For each slave that has disconnected: when, and where its log ended.
    absent: Vec<(Instant, u64)>,
}

#[derive(Debug)]
struct Slave {
    number: u64,
    /// `None` before its first report.
    end: Option<u64>,
    /// Wakes the thread that sends to it.
    sender: Arc<Signal>,
}

impl ReplicaAcks {
    pub fn new(needed: usize) -> Self {
        Self { needed: needed.into(), ..Self::default() }
    }

    /// Changes the number of slaves that appends wait for. It must not become smaller.
    pub fn need(&self, needed: usize) {
        let slaves = self.slaves.lock();
        self.needed.store(needed, Ordering::Relaxed);
        self.count(slaves);
    }

    #[inline]
    fn needed(&self) -> usize {
        self.needed.load(Ordering::Relaxed)
    }

    /// Whether appends wait for slaves.
    pub fn are_needed(&self) -> bool {
        self.needed() > 0
    }

    /// The position below which the needed number of slaves has everything. It never moves back,
    /// also if a slave disconnects.
    pub fn copied(&self) -> &ReadOnlyWatermark {
        &self.copied
    }

    /// Ends all waits for slaves with this error. Later calls change nothing.
    pub fn close(&self, why: &Error) {
        self.end.get_or_init(|| why.clone());
        self.copied.writable().close();
    }

    /// The error of [`ReplicaAcks::close`].
    pub fn end(&self) -> Option<Error> {
        self.end.get().cloned()
    }

    /// Adds a slave, and returns its number.
    pub fn add(&self, sender: Arc<Signal>) -> u64 {
        let mut slaves = self.slaves.lock();
        slaves.next_number += 1;
        let number = slaves.next_number;
        slaves.connected.push(Slave { number, end: None, sender });
        number
    }

    /// Records that a slave has everything below `end`.
    pub fn report(&self, number: u64, end: u64) {
        let mut slaves = self.slaves.lock();
        let Slaves { connected, absent, .. } = &mut *slaves;
        if let Some(slave) = connected.iter_mut().find(|slave| slave.number == number)
            && slave.end.replace(end).is_none()
        {
            // Slaves have no names. The absent one with the nearest end counts as this one.
            let nearest = absent.iter().enumerate().min_by_key(|(_, left)| left.1.abs_diff(end));
            if let Some((index, _)) = nearest {
                absent.swap_remove(index);
            }
        }
        self.count(slaves);
    }

    /// Finds out how many slaves are ready, and what enough of them have.
    fn count(&self, slaves: MutexGuard<'_, Slaves>) {
        let mut ends: Vec<u64> = slaves.connected.iter().filter_map(|slave| slave.end).collect();
        self.ready.store(ends.len(), Ordering::Release);
        drop(slaves);
        ends.sort_unstable();
        ends.reverse();
        if let Some(end) = self.needed().checked_sub(1).and_then(|last| ends.get(last)) {
            self.copied.writable().advance(*end);
        }
    }

    /// Removes a slave that has disconnected.
    pub fn remove(&self, number: u64) {
        let mut slaves = self.slaves.lock();
        let left = slaves.connected.extract_if(.., |slave| slave.number == number).last();
        slaves.absent.extend(left.and_then(|slave| slave.end).map(|end| (Instant::now(), end)));
        let ready = slaves.connected.iter().filter(|slave| slave.end.is_some()).count();
        self.ready.store(ready, Ordering::Release);
    }

    /// Whether a slave will ask for a part of this range of the log next. A slave that has
    /// disconnected counts for some time.
    pub fn is_wanted(&self, range: &Range<u64>) -> bool {
        let mut slaves = self.slaves.lock();
        slaves.absent.retain(|(since, _)| since.elapsed() < EXPECTED_FOR);
        let connected = slaves.connected.iter().filter_map(|slave| slave.end);
        connected.chain(slaves.absent.iter().map(|(_, end)| *end)).any(|end| range.contains(&end))
    }

    /// Wakes all threads that send to slaves, because an append waits for them.
    pub fn hurry(&self) {
        for slave in &self.slaves.lock().connected {
            slave.sender.wakeup();
        }
    }

    /// Fails if an append could not be acknowledged now, because there are not enough slaves, or
    /// because they are far behind.
    #[inline]
    pub fn check(&self, log_end: u64) -> Result<()> {
        if !self.are_needed() {
            return Ok(());
        }
        let ready = self.ready.load(Ordering::Acquire);
        let behind = log_end.saturating_sub(self.copied.get());
        if ready >= self.needed() && behind <= MAX_BEHIND_BYTES {
            return Ok(());
        }
        Err(self.too_few(ready, behind))
    }

    #[cold]
    fn too_few(&self, ready: usize, behind: u64) -> Error {
        let error = if ready < self.needed() {
            Error::new(Status::NotEnoughReplicas, "there are not enough machines").expected(
                format!("{} with this one (in_sync_replicas)", self.needed() + 1),
                ready + 1,
            )
        } else {
            Error::new(Status::NotEnoughReplicas, "the slaves lack too much of the log")
                .expected(format!("at most {MAX_BEHIND_BYTES} bytes"), behind)
        };
        error.advise("nothing was stored: append again when the slaves are there")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_position_is_that_of_the_slowest_slave_that_is_needed() {
        let copies = ReplicaAcks::new(2);
        let sender = || Arc::<Signal>::default();
        let [one, two, three] = [(); 3].map(|()| copies.add(sender()));
        copies.report(one, 100);
        assert_eq!(copies.copied().get(), 0);
        assert_eq!(copies.check(100).unwrap_err().status(), Status::NotEnoughReplicas);
        copies.report(two, 70);
        copies.check(100).unwrap();
        assert_eq!(copies.copied().get(), 70);
        copies.report(three, 90);
        assert_eq!(copies.copied().get(), 90);
        copies.remove(one);
        copies.report(three, 95);
        assert_eq!(copies.copied().get(), 90, "it moved back");
        copies.remove(two);
        assert_eq!(copies.check(100).unwrap_err().status(), Status::NotEnoughReplicas);
        assert!(copies.check(u64::MAX).is_err());
        ReplicaAcks::new(0).check(u64::MAX).unwrap();
    }
}
