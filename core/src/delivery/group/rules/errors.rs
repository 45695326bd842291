//! The errors of a job's last attempts. Each retry and dead letter has them all in a property, so
//! they outlast the earlier records of the job.

use cairnlog_log::MessageView;

use crate::files::codec::properties::{
    NAME_VALUE_SEPARATOR, PROPERTY_ERROR, PROPERTY_ERRORS, PROPERTY_SEPARATOR,
};
use crate::job_types::jobs::JobError;

/// The most bytes that are kept of the newest error, of its traceback, and of an earlier error.
pub(in crate::delivery::group) const MAX_ERROR_BYTES: usize = 1024;
const MAX_TRACEBACK_BYTES: usize = 2048;
const MAX_EARLIER_BYTES: usize = 256;
const MAX_KEPT: usize = 5;
/// The most bytes that the errors of a job take together.
pub(in crate::delivery::group) const MAX_ERRORS_BYTES: u64 =
    (2 * MAX_ERROR_BYTES + MAX_TRACEBACK_BYTES + MAX_KEPT * MAX_EARLIER_BYTES) as u64;
/// The most bytes that are kept of an error on a disk that is nearly full.
pub(in crate::delivery::group) const SHORT_ERROR_BYTES: usize = 64;
const LEFT_OUT: &str = "\n...\n";

/// What a program has said about an attempt that fails. Both texts can be empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Reason {
    pub(crate) text: String,
    pub(crate) traceback: String,
}

impl Reason {
    /// Keeps the beginning of a long text, and both ends of a long traceback.
    pub(crate) fn new(text: &str, traceback: &str) -> Self {
        let illegal = [0, NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR].map(char::from);
        let text = text[..text.floor_char_boundary(MAX_ERROR_BYTES)].replace(illegal, " ");
        if traceback.len() <= MAX_TRACEBACK_BYTES {
            return Self { text, traceback: traceback.to_owned() };
        }
        let half = (MAX_TRACEBACK_BYTES - LEFT_OUT.len()) / 2;
        let first = &traceback[..traceback.floor_char_boundary(half)];
        let last = &traceback[traceback.ceil_char_boundary(traceback.len() - half)..];
        // Whole lines, unless one fills its half.
        let first = first.rsplit_once('\n').map_or(first, |(lines, _)| lines);
        let last = last.trim_end().split_once('\n').map_or(last, |(_, lines)| lines);
        Self { text, traceback: [first, LEFT_OUT, last].concat() }
    }

    /// The error of an attempt after so many failed ones.
    pub(crate) fn into_error(self, failed_before: i32, time_ms: i64) -> JobError {
        let attempt = u32::try_from(failed_before).unwrap_or(0) + 1;
        let traceback = Some(self.traceback).filter(|it| !it.is_empty());
        JobError { attempt, time_ms, text: self.text, traceback }
    }
}

/// The errors in a retry or a dead letter, the oldest first.
#[must_use]
pub fn errors_of(message: &MessageView) -> Vec<JobError> {
    let kept = message
        .property(PROPERTY_ERRORS)
        .and_then(|text| serde_json::from_slice(text.as_bytes()).ok());
    let kept: Vec<_> = kept.unwrap_or_default();
    let error =
        |(attempt, time_ms, text, traceback)| JobError { attempt, time_ms, text, traceback };
    let mut errors: Vec<_> = kept.into_iter().map(error).collect();
    // Version 0.1.0 writes only the newest text, and so does a copy that has no room for more.
    let newest = message.property(PROPERTY_ERROR);
    if let Some(text) = newest.filter(|text| errors.last().is_none_or(|last| last.text != *text)) {
        let before = message.reconsume_times();
        let time_ms = message.store_timestamp_ms();
        add(&mut errors, Reason::new(&text, "").into_error(before.saturating_sub(1), time_ms));
    }
    errors
}

/// Adds the newest error, unless it has no text, and shortens the earlier ones.
pub(in crate::delivery::group) fn add(errors: &mut Vec<JobError>, newest: JobError) {
    if newest.text.is_empty() {
        return;
    }
    errors.drain(..errors.len().saturating_sub(MAX_KEPT - 1));
    for JobError { text, traceback, .. } in &mut *errors {
        text.truncate(text.floor_char_boundary(MAX_EARLIER_BYTES));
        *traceback = None;
    }
    errors.push(newest);
}

/// The value of the property. `None` without errors.
pub(in crate::delivery::group) fn encode(errors: &[JobError]) -> Option<String> {
    let rows = errors.iter().map(|it| (it.attempt, it.time_ms, &it.text, &it.traceback));
    if errors.is_empty() { None } else { serde_json::to_string(&rows.collect::<Vec<_>>()).ok() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_traceback_keeps_whole_lines_at_both_ends() {
        let lines: String = (0..1000).map(|number| format!("fr\u{e4}me {number}\n")).collect();
        let kept = Reason::new("why", &lines).traceback;
        assert!((2000..=MAX_TRACEBACK_BYTES).contains(&kept.len()), "{}", kept.len());
        assert!(kept.starts_with("fr\u{e4}me 0\n") && kept.ends_with("\nfr\u{e4}me 999"), "{kept}");
        assert!(kept.lines().all(|line| line == "..." || lines.contains(&format!("{line}\n"))));
        assert!(Reason::new("why", &"\u{e4}".repeat(5000)).traceback.len() <= MAX_TRACEBACK_BYTES);
    }
}
