//! Measures reading, key queries, tails and groups.
//!
//! Each figure has a baseline: the speed of the machine without a store, measured in the same
//! round. Machines are shared, so only the ratio of the two can be compared. The program prints one
//! JSON object per figure.
#![deny(unsafe_code)]

mod amounts;
mod floor;
mod groups;
mod keys;
mod latency;
mod reading;
mod report;
mod scene;
mod syncing_tail;
mod tail;

use std::error::Error;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Parser;

use amounts::Amounts;
use report::Report;

/// The result of a function that can fail in any way.
type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// Measures reading, key queries, tails and groups, each with its baseline.
#[derive(Debug, Parser)]
struct Arguments {
    /// The directory for the stores. They are removed afterwards.
    #[arg(long, default_value = "target/bench")]
    directory: PathBuf,
    /// Measure smaller amounts. This takes a minute.
    #[arg(long)]
    quick: bool,
    /// Only check that everything runs. This takes a second, and the figures mean nothing.
    #[arg(long, conflicts_with = "quick")]
    smoke: bool,
    /// Measure only the parts whose names begin with this text: read, keys, tail, syncing-tail,
    /// groups.
    #[arg(long)]
    only: Option<String>,
}

/// A part that is measured in rounds.
trait Case {
    /// Measures one round: baselines and figures in turn.
    fn round(&mut self, report: &mut Report) -> Result<()>;
}

/// Prepares a part in its own directory.
type Prepare = fn(&Path, Amounts) -> Result<Box<dyn Case>>;

const CASES: [(&str, Prepare); 5] = [
    ("read", reading::prepare),
    ("keys", keys::prepare),
    ("tail", tail::prepare),
    ("syncing-tail", syncing_tail::prepare),
    ("groups", groups::prepare),
];

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stderr is closed, there is no other place to report the error.
            let _ = writeln!(io::stderr(), "cairnlog-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<()> {
    let amounts = match (arguments.smoke, arguments.quick) {
        (true, _) => amounts::SMOKE,
        (_, true) => amounts::QUICK,
        _ => amounts::FULL,
    };
    let path = arguments.directory.join(format!("cairnlog-bench-{}", std::process::id()));
    fs::create_dir_all(&path)?;
    let measured = measure(arguments, &path, amounts);
    let removed = fs::remove_dir_all(&path);
    measured?.print(&mut io::stdout().lock())?;
    Ok(removed?)
}

/// Prepares all parts, then measures round by round.
fn measure(arguments: &Arguments, path: &Path, amounts: Amounts) -> Result<Report> {
    let mut cases = Vec::new();
    for (name, prepare) in CASES {
        if arguments.only.as_ref().is_none_or(|only| name.starts_with(only.as_str())) {
            let path = path.join(name);
            fs::create_dir(&path)?;
            cases.push(prepare(&path, amounts)?);
        }
    }
    let mut report = Report::default();
    for _ in 0..amounts.rounds {
        for case in &mut cases {
            case.round(&mut report)?;
        }
    }
    Ok(report)
}
