//! The report, as text or as one JSON object. It has no path, user name or host name, so that a
//! user can publish it.

use std::path::Path;

use serde::Serialize;

use super::checks::{Check, Checked, Finding};
use super::units::size;
use crate::failure::{Failure, Outcome};
use crate::output::Output;
use crate::sys::machine::{self, Volume};

const NOT_TESTED: &str =
    "This command cannot test power failures. It cannot see whether the disk keeps synced data.";

/// The header of the report.
#[derive(Debug, Serialize)]
pub(super) struct Machine {
    version: &'static str,
    system: String,
    release: String,
    processor: String,
    cores: usize,
    page_size_bytes: u64,
    /// `None` if there is no limit.
    descriptor_limit: Option<u64>,
    file_system: String,
    free_bytes: u64,
}

impl Machine {
    pub(super) fn describe(volume: &Volume) -> Self {
        let kernel = machine::kernel();
        Self {
            version: env!("CARGO_PKG_VERSION"),
            system: kernel.name,
            release: kernel.release,
            processor: kernel.processor,
            cores: std::thread::available_parallelism().map_or(1, usize::from),
            page_size_bytes: machine::page_size_bytes(),
            descriptor_limit: machine::descriptor_limit(),
            file_system: volume.file_system.clone(),
            free_bytes: volume.free_bytes,
        }
    }

    fn print(&self, output: &mut Output) -> Outcome {
        let limit = self.descriptor_limit.map_or("none".to_owned(), |limit| limit.to_string());
        let lines = [
            ("cairnlog:", self.version.to_owned()),
            ("system:", format!("{} {}", self.system, self.release)),
            ("processor:", format!("{}, {} cores", self.processor, self.cores)),
            ("page size:", size(self.page_size_bytes)),
            ("descriptor limit:", limit),
            ("file system:", format!("{}, {} free", self.file_system, size(self.free_bytes))),
        ];
        lines.iter().try_for_each(|(name, value)| output.line(format!("{name:18}{value}")))?;
        output.line("")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Ok,
    Warning,
    Failed,
}

/// The result of one check.
#[derive(Debug, Serialize)]
pub(super) struct Line {
    name: &'static str,
    result: Verdict,
    /// What was measured, or the cause of the failure.
    detail: String,
    /// What a warning or a failure means for a user.
    meaning: Option<&'static str>,
}

impl Line {
    pub(super) fn new(check: &Check, checked: Checked, scratch: &Path) -> Self {
        let (result, detail, meaning) = match checked {
            Ok(Finding::Ok(detail)) => (Verdict::Ok, detail, None),
            Ok(Finding::Warning(detail, meaning)) => (Verdict::Warning, detail, Some(meaning)),
            Err(cause) => (Verdict::Failed, cause, Some(check.consequence)),
        };
        // Errors of the engine have paths, which can contain the name of a user.
        let detail = detail.replace(&*scratch.to_string_lossy(), "SCRATCH").replace('\n', " ");
        Self { name: check.name, result, detail, meaning }
    }

    fn print(&self, output: &mut Output) -> Outcome {
        let result = match self.result {
            Verdict::Ok => "ok",
            Verdict::Warning => "warning",
            Verdict::Failed => "FAILED",
        };
        output.line(format!("{result:9}{:19}{}", self.name, self.detail))?;
        self.meaning.map_or(Ok(()), |meaning| output.line(format!("{:28}{meaning}", "")))
    }
}

/// Prints text after each check, or JSON at the end.
#[derive(Serialize)]
pub(super) struct Report {
    #[serde(flatten)]
    machine: Machine,
    checks: Vec<Line>,
    not_tested: &'static str,
    #[serde(skip)]
    json: bool,
}

impl Report {
    pub(super) fn begin(machine: Machine, json: bool) -> Result<Self, Failure> {
        if !json {
            print(|output| machine.print(output))?;
        }
        Ok(Self { machine, checks: Vec::new(), not_tested: NOT_TESTED, json })
    }

    pub(super) fn add(&mut self, line: Line) -> Outcome {
        if !self.json {
            print(|output| line.print(output))?;
        }
        self.checks.push(line);
        Ok(())
    }

    /// Returns the number of failed checks.
    pub(super) fn finish(self) -> Result<usize, Failure> {
        let [ok, warnings, failed] = [Verdict::Ok, Verdict::Warning, Verdict::Failed]
            .map(|result| self.checks.iter().filter(|line| line.result == result).count());
        let text = format!("\n{ok} ok, {warnings} with a warning, {failed} failed\n{NOT_TESTED}");
        print(|output| output.summary(self.json, &self, text))?;
        Ok(failed)
    }
}

fn print(write: impl FnOnce(&mut Output) -> Outcome) -> Outcome {
    let mut output = Output::new();
    write(&mut output).and_then(|()| output.flush())
}
