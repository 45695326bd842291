//! Progress bars. They are on stderr, and only if it is a terminal.

use std::io::{self, IsTerminal};
use std::sync::LazyLock;

use cairnlog::{RecoveryPhase, RecoveryProgress, StoreOptions};
use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use parking_lot::Mutex;

/// All progress bars. Lines can be printed between them.
static BARS: LazyLock<MultiProgress> =
    LazyLock::new(|| MultiProgress::with_draw_target(ProgressDrawTarget::stderr_with_hz(10)));

/// A progress bar for this number of bytes. If the number is not known, the bar shows only a count.
pub(crate) fn bytes(total: Option<u64>, what: &'static str) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::hidden()).with_message(what);
    let bar = if io::stderr().is_terminal() { BARS.add(bar) } else { bar };
    let template = match total {
        Some(_) => "{msg} {wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta}",
        None => "{msg} {spinner} {bytes} {bytes_per_sec}",
    };
    match ProgressStyle::with_template(template) {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

/// Hides the progress bars while `print` runs.
pub(crate) fn without<R>(print: impl FnOnce() -> R) -> R {
    if io::stderr().is_terminal() { BARS.suspend(print) } else { print() }
}

/// A bar that is never shown.
pub(crate) fn none() -> ProgressBar {
    ProgressBar::hidden()
}

/// Shows a progress bar if opening a store with these options takes a while.
pub(crate) fn of_recovery(options: &mut StoreOptions) {
    if !io::stderr().is_terminal() {
        return;
    }
    let shown: Mutex<Option<ProgressBar>> = Mutex::new(None);
    options.on_recovery_progress(move |progress| {
        let mut shown = shown.lock();
        if !progress.is_complete() {
            let begin = || bytes(Some(progress.bytes_total), doing(progress));
            shown.get_or_insert_with(begin).set_position(progress.bytes_done);
        } else if let Some(bar) = shown.take() {
            bar.finish_and_clear();
        }
    });
}

fn doing(progress: RecoveryProgress) -> &'static str {
    match progress.phase {
        RecoveryPhase::Log => "checking the log",
        RecoveryPhase::Queues => "building queues and index",
        _ => "opening",
    }
}
