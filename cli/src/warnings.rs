//! Prints the engine's warnings on standard error.

use cairnlog::bindings::{Diagnostic, DiagnosticSubscriber};
use parking_lot::Mutex;
use tracing::{Level, Metadata};

use crate::failure;

/// From now on, prints what the engine logs as a warning or an error. If the command itself reports
/// the same as a module of the engine, `left_out` names that module.
pub(crate) fn show(left_out: Option<&'static str>) {
    let is_wanted = move |event: &Metadata<'_>| {
        *event.level() <= Level::WARN && Some(event.target()) != left_out
    };
    // The engine may repeat some work, but its warning is printed once.
    let last_text = Mutex::new(String::new());
    let print = move |diagnostic| {
        let text = text_of(diagnostic);
        let mut last_text = last_text.lock();
        if *last_text != text {
            failure::report(&text);
            *last_text = text;
        }
    };
    DiagnosticSubscriber::new(is_wanted, print).install();
}

/// Returns `message (name value, name value): cause`.
fn text_of(Diagnostic { message, fields, .. }: Diagnostic) -> String {
    let mut cause = String::new();
    let mut others = Vec::new();
    for (name, value) in fields {
        match name {
            "error" | "cause" => cause = format!(": {value}"),
            _ => others.push(format!("{name} {value}")),
        }
    }
    if others.is_empty() {
        return format!("{message}{cause}");
    }
    format!("{message} ({}){cause}", others.join(", "))
}
