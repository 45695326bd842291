//! Presets: defaults for one kind of use.

use super::values::Parsed;

/// The defaults with which a store begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Preset {
    /// Those of a log.
    None,
    /// Those of a job queue.
    Jobs,
}

pub(super) fn preset(text: &str) -> Parsed<Preset> {
    match text.to_ascii_lowercase().as_str() {
        "none" => Ok(Preset::None),
        "jobs" => Ok(Preset::Jobs),
        _ => Err("none or jobs".to_owned()),
    }
}
