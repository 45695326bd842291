//! The subscriber of `tracing` with which the bindings and the tool get the engine's diagnostics.

use std::fmt::{self, Debug, Display};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};

/// The name of the warning about a job that has ended its worker before, and is about to run again.
/// A binding that logs on another thread must let the job wait until this warning is logged.
pub const CRASHING_JOB: &str = "crashing job";

/// An event of the engine. It is displayed as one line: `message name=value name="text"`.
#[derive(Debug)]
pub struct Diagnostic {
    pub level: Level,
    /// The module that has reported it.
    pub target: &'static str,
    /// The place in the source code, unless the event has a name such as [`CRASHING_JOB`].
    pub name: &'static str,
    pub message: String,
    pub fields: Vec<(&'static str, FieldValue)>,
}

/// The value of a field. `Debug` puts a text in quotation marks, and `Display` does not.
pub enum FieldValue {
    Text(String),
    Formatted(String),
}

impl Debug for FieldValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => Debug::fmt(text, f),
            Self::Formatted(value) => f.write_str(value),
        }
    }
}

impl Display for FieldValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Text(value) | Self::Formatted(value)) = self;
        f.write_str(value)
    }
}

impl Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.fields.iter().try_for_each(|(name, value)| write!(f, " {name}={value:?}"))
    }
}

impl Visit for Diagnostic {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.fields.push((field.name(), FieldValue::Text(value.to_owned())));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        let value = format!("{value:?}");
        match field.name() {
            "message" => self.message = value,
            name => self.fields.push((name, FieldValue::Formatted(value))),
        }
    }
}

/// Passes events to a function, on the thread that reports them. The engine has no spans.
pub struct DiagnosticSubscriber {
    is_wanted: Box<dyn Fn(&Metadata<'_>) -> bool + Send + Sync>,
    receive: Box<dyn Fn(Diagnostic) + Send + Sync>,
}

impl DiagnosticSubscriber {
    /// Each event asks `is_wanted` again, so its answer can change at any time.
    pub fn new(
        is_wanted: impl Fn(&Metadata<'_>) -> bool + Send + Sync + 'static,
        receive: impl Fn(Diagnostic) + Send + Sync + 'static,
    ) -> Self {
        Self { is_wanted: Box::new(is_wanted), receive: Box::new(receive) }
    }

    /// Makes this the subscriber of all threads, unless there is one already. A library for another
    /// language has its own copy of `tracing`, so it gets no events of other Rust code.
    pub fn install(self) {
        let _ = tracing::subscriber::set_global_default(self);
    }
}

impl Subscriber for DiagnosticSubscriber {
    fn register_callsite(&self, _: &'static Metadata<'static>) -> Interest {
        Interest::sometimes()
    }

    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && (self.is_wanted)(metadata)
    }

    fn event(&self, event: &Event<'_>) {
        let metadata = event.metadata();
        let mut diagnostic = Diagnostic {
            level: *metadata.level(),
            target: metadata.target(),
            name: metadata.name(),
            message: String::new(),
            fields: Vec::new(),
        };
        event.record(&mut diagnostic);
        (self.receive)(diagnostic);
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use super::*;

    #[test]
    fn a_wanted_event_arrives_with_its_name_and_its_fields() {
        let (sender, events) = channel();
        let subscriber = DiagnosticSubscriber::new(
            |event| *event.level() <= Level::WARN,
            move |event| sender.send(event).unwrap(),
        );
        tracing::subscriber::with_default(subscriber, || {
            tracing::info!("not wanted");
            let topic = r#"a "b""#;
            tracing::warn!(name: CRASHING_JOB, topic, count = 2, path = %"c", "it is {}", 1);
        });
        let [event] = &events.try_iter().collect::<Vec<_>>()[..] else { panic!("not one event") };
        assert_eq!((event.level, event.name), (Level::WARN, CRASHING_JOB));
        assert_eq!(event.to_string(), r#"it is 1 topic="a \"b\"" count=2 path=c"#);
        assert_eq!(event.fields[0].1.to_string(), r#"a "b""#);
    }
}
