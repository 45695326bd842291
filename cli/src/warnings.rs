//! Prints the engine's warnings on standard error.

use std::fmt::{self, Debug, Display};

use parking_lot::Mutex;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::failure;

/// From now on, prints what the engine logs as a warning or an error. If the command itself reports
/// the same as a module of the engine, `left_out` names that module.
pub(crate) fn show(left_out: Option<&'static str>) {
    // This fails only if there is another subscriber, and the tool has none.
    let _ = tracing::subscriber::set_global_default(Warnings { last: Mutex::default(), left_out });
}

struct Warnings {
    /// The last text that was printed. The engine may repeat some work, but its warning is printed
    /// once.
    last: Mutex<String>,
    left_out: Option<&'static str>,
}

impl Subscriber for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event()
            && *metadata.level() <= Level::WARN
            && Some(metadata.target()) != self.left_out
    }

    fn event(&self, event: &Event<'_>) {
        let mut text = Text::default();
        event.record(&mut text);
        let text = text.to_string();
        let mut last = self.last.lock();
        if *last != text {
            failure::report(&text);
            *last = text;
        }
    }

    // The engine has no spans.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

/// The message of an event, its cause, and its other fields.
#[derive(Default)]
struct Text {
    message: String,
    cause: String,
    fields: Vec<String>,
}

impl Visit for Text {
    fn record_str(&mut self, field: &Field, value: &str) {
        // This prints the text without quotation marks.
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        match field.name() {
            "message" => self.message = format!("{value:?}"),
            "error" | "cause" => self.cause = format!(": {value:?}"),
            name => self.fields.push(format!("{name} {value:?}")),
        }
    }
}

impl Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        if !self.fields.is_empty() {
            write!(f, " ({})", self.fields.join(", "))?;
        }
        f.write_str(&self.cause)
    }
}
