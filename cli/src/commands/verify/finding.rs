//! The findings of `verify`. Each is printed as a line of text or as a JSON object.

use std::path::Path;

use cairnlog::Error;
use serde::Serialize;

use crate::failure::Outcome;
use crate::output::Output;

/// Something in the store that is wrong.
#[derive(Debug, Serialize)]
pub(crate) struct Finding {
    kind: &'static str,
    what: String,
    file: Option<String>,
    offset: Option<u64>,
    expected: Option<String>,
    found: Option<String>,
    /// Whether `offset` is a physical offset. Otherwise it is a position in the file.
    #[serde(skip)]
    is_physical: bool,
}

impl Finding {
    pub(crate) fn new(kind: &'static str, what: &str) -> Self {
        Self {
            kind,
            what: what.to_owned(),
            file: None,
            offset: None,
            expected: None,
            found: None,
            is_physical: false,
        }
    }

    /// A finding for damage that the engine reports. Its text already names the file and the
    /// values.
    pub(crate) fn of_error(kind: &'static str, error: &Error) -> Self {
        Self {
            file: error.path().map(|path| path.display().to_string()),
            offset: error.offset(),
            ..Self::new(kind, &error.to_string())
        }
    }

    pub(crate) fn path(mut self, path: &Path) -> Self {
        self.file = Some(path.display().to_string());
        self
    }

    /// Sets the position in the file, in bytes.
    pub(crate) fn offset(mut self, offset: u64) -> Self {
        self.offset = Some(offset);
        self
    }

    /// Sets the position in the log.
    pub(crate) fn physical_offset(mut self, offset: u64) -> Self {
        self.is_physical = true;
        self.offset(offset)
    }

    /// Sets the expected and the found value.
    pub(crate) fn differs(mut self, expected: impl ToString, found: impl ToString) -> Self {
        self.expected = Some(expected.to_string());
        self.found = Some(found.to_string());
        self
    }

    fn text(&self) -> String {
        let mut text = String::new();
        // The engine's own texts begin with the file and are complete.
        let complete = self.file.as_ref().is_some_and(|file| self.what.starts_with(file.as_str()));
        if !complete && let Some(file) = self.file.as_ref() {
            text.push_str(&format!("{file}: "));
        }
        text.push_str(&self.what);
        if !complete && let Some(offset) = self.offset {
            let unit = if self.is_physical { "physical offset" } else { "byte" };
            text.push_str(&format!(" at {unit} {offset}"));
        }
        if let (Some(expected), Some(found)) = (&self.expected, &self.found) {
            text.push_str(&format!(": expected {expected}, found {found}"));
        }
        text
    }
}

/// Prints and counts findings.
pub(crate) struct Findings {
    json: bool,
    output: Output,
    count: u64,
}

impl Findings {
    pub(crate) fn new(json: bool, output: Output) -> Self {
        Self { json, output, count: 0 }
    }

    pub(crate) fn add(&mut self, finding: Finding) -> Outcome {
        self.count += 1;
        self.output.summary(self.json, &finding, finding.text())
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    pub(crate) fn into_output(self) -> Output {
        self.output
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_names_file_offset_expected_and_found() {
        let finding = Finding::new("unit", "the unit is wrong")
            .path(Path::new("q/0"))
            .offset(20)
            .differs(1, 2);
        assert_eq!(finding.text(), "q/0: the unit is wrong at byte 20: expected 1, found 2");
        let finding = Finding::new("queue_offset", "wrong").physical_offset(7);
        assert_eq!(finding.text(), "wrong at physical offset 7");
        let error = Error::new(cairnlog::Status::Corruption, "bad magic")
            .at_path("commitlog/0")
            .at_offset(7)
            .expected("a", "b");
        assert_eq!(Finding::of_error("record", &error).text(), error.to_string());
    }
}
