//! Collects the warnings and errors that the engine logs.

use std::sync::OnceLock;
use std::sync::mpsc::channel;

use tracing::{Dispatch, Level};

use crate::runtime::diagnostics::{Diagnostic, DiagnosticSubscriber};

/// Calls `work`, and also returns what it has logged on this thread: the message of each event, and
/// its fields as `name=value`. A space follows each of them.
pub(crate) fn warnings_of<T>(work: impl FnOnce() -> T) -> (T, Vec<String>) {
    let (sender, warnings) = channel();
    let result = on_warning(move |warning| sender.send(format!("{warning} ")).unwrap(), work);
    (result, warnings.try_iter().collect())
}

/// Runs `work`, and calls `warned` for each warning of this thread.
pub(super) fn on_warning<T>(
    warned: impl Fn(Diagnostic) + Send + Sync + 'static,
    work: impl FnOnce() -> T,
) -> T {
    // While there is only one subscriber, `tracing` asks that of the thread which first comes to a
    // warning. If this is the thread of another test, it turns the warning off for all.
    static SECOND: OnceLock<Dispatch> = OnceLock::new();
    SECOND.get_or_init(|| Dispatch::new(DiagnosticSubscriber::new(|_| false, drop)));
    let subscriber = DiagnosticSubscriber::new(|event| *event.level() <= Level::WARN, warned);
    tracing::subscriber::with_default(subscriber, work)
}
