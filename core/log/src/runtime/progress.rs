//! Reports how far the opening of a store is, to the caller and to the diagnostics.
//!
//! All of this runs on the thread that opens the store, which holds no lock. If a listener panics,
//! it is not called again, and opening continues without it.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::runtime::service::catch_panic;
use crate::types::status::RecoveryPhase;

/// The shortest time between two calls of the listener.
const TELL_EVERY: Duration = Duration::from_millis(100);
/// The time between two lines in the diagnostics.
const TRACE_EVERY: Duration = Duration::from_secs(1);

/// The progress of opening a store; see
/// [`StoreOptions::on_recovery_progress`](crate::StoreOptions::on_recovery_progress).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct RecoveryProgress {
    /// The present phase.
    pub phase: RecoveryPhase,
    /// The bytes of the log that this phase has done. Never falls within a phase.
    pub bytes_done: u64,
    /// The bytes of the log that this phase has to do, at least `bytes_done`. The phase
    /// [`RecoveryPhase::Log`] first counts the free space of the last file, so its last call can
    /// have a smaller total.
    pub bytes_total: u64,
}

impl RecoveryProgress {
    /// Whether this is the last call of its phase.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.bytes_done == self.bytes_total
    }
}

/// A function of the caller that opening calls, if there is one.
pub struct Callback<F: ?Sized>(pub Option<Arc<F>>);

/// The listener for the progress.
pub(crate) type RecoveryListener = Callback<dyn Fn(RecoveryProgress) + Send + Sync>;

impl RecoveryListener {
    pub fn new(listen: impl Fn(RecoveryProgress) + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(listen)))
    }
}

impl<F: ?Sized> Clone for Callback<F> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<F: ?Sized> Default for Callback<F> {
    fn default() -> Self {
        Self(None)
    }
}

impl<F: ?Sized> fmt::Debug for Callback<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_some() { "Some(..)" } else { "None" })
    }
}

impl<F: ?Sized> PartialEq for Callback<F> {
    fn eq(&self, other: &Self) -> bool {
        match (&self.0, &other.0) {
            (None, None) => true,
            (Some(one), Some(two)) => Arc::ptr_eq(one, two),
            _ => false,
        }
    }
}

/// Reports the progress of one opening.
#[derive(Debug)]
pub struct Reporter {
    listener: RecoveryListener,
    phase: RecoveryPhase,
    done: u64,
    total: u64,
    told: Instant,
    traced: Instant,
}

impl Reporter {
    pub fn new(listener: &RecoveryListener) -> Self {
        let now = Instant::now();
        let listener = listener.clone();
        Self { listener, phase: RecoveryPhase::Log, done: 0, total: 0, told: now, traced: now }
    }

    /// Begins a phase with this many bytes.
    pub fn begin(&mut self, phase: RecoveryPhase, total: u64) {
        self.phase = phase;
        self.done = 0;
        self.total = total;
    }

    /// Sets how many bytes are done. This is cheap and can be called often.
    pub fn advance(&mut self, done: u64) {
        self.done = done.clamp(self.done, self.total.max(self.done));
        let now = Instant::now();
        if now.duration_since(self.traced) >= TRACE_EVERY {
            self.traced = now;
            let phase = self.phase.name();
            let bytes_done = self.done;
            let bytes_total = self.total;
            tracing::info!(phase, bytes_done, bytes_total, "recovering");
        }
        // [`Self::end`] makes the last call of the phase.
        if self.done < self.total && now.duration_since(self.told) >= TELL_EVERY {
            self.told = now;
            self.tell();
        }
    }

    /// Ends a phase. `total` is the number of bytes that it had in the end.
    pub fn end(&mut self, total: u64) {
        self.done = total;
        self.total = total;
        self.tell();
    }

    fn tell(&mut self) {
        let Some(listener) = &self.listener.0 else {
            return;
        };
        let phase = self.phase;
        let bytes_done = self.done;
        let bytes_total = self.total;
        let progress = RecoveryProgress { phase, bytes_done, bytes_total };
        if let Err(message) = catch_panic(|| listener(progress)) {
            tracing::error!(message, "a recovery listener panicked");
            self.listener = RecoveryListener::default();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_listener_is_told_ten_times_a_second_and_at_the_end() {
        let (sender, told) = mpsc::channel();
        let listener = RecoveryListener::new(move |progress| sender.send(progress).unwrap());
        let started = Instant::now();
        let mut reporter = Reporter::new(&listener);
        reporter.begin(RecoveryPhase::Log, 1000);
        for done in 0..=1000 {
            reporter.advance(done);
            std::thread::sleep(Duration::from_micros(300));
        }
        let max = started.elapsed().as_millis() / TELL_EVERY.as_millis();
        reporter.end(990);
        let told: Vec<_> = told.try_iter().collect();
        let (last, before) = told.split_last().unwrap();
        assert!((1..=max as usize).contains(&before.len()), "{} calls", before.len());
        assert!(before.iter().all(|told| !told.is_complete() && told.bytes_total == 1000));
        assert!(before.is_sorted_by_key(|told| told.bytes_done));
        assert_eq!((last.bytes_done, last.bytes_total), (990, 990));
    }

    /// This holds even if dropping the value of the panic panics, too.
    #[test]
    fn a_listener_that_panics_is_not_called_again() {
        struct Carried {
            _held: Arc<()>,
        }
        impl Drop for Carried {
            fn drop(&mut self) {
                panic!("a listener's own fault");
            }
        }
        let (sender, told) = mpsc::channel();
        let held = Arc::new(());
        let carried = Arc::clone(&held);
        let listener = RecoveryListener::new(move |progress: RecoveryProgress| {
            sender.send(progress.phase).unwrap();
            std::panic::panic_any(Carried { _held: Arc::clone(&carried) });
        });
        let mut reporter = Reporter::new(&listener);
        for phase in RecoveryPhase::ALL {
            reporter.begin(*phase, 10);
            reporter.end(10);
        }
        assert_eq!(told.try_iter().collect::<Vec<_>>(), [RecoveryPhase::Log]);
        drop(listener);
        drop(reporter);
        assert_eq!(Arc::strong_count(&held), 1, "what the panic carried is left");
    }
}
