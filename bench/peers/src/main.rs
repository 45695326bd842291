//! Measures another store with the work of `cairnlog bench`, and prints the same JSON object.
//!
//! There is one appending thread for each waiting client. In sync mode, an append is durable before
//! the next one of its thread starts. Each store does this in its own way, also if threads share a
//! sync.

mod driver;
mod peers;

use std::error::Error;
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Parser, ValueEnum};

/// The result of a function that can fail in any way.
type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// Measures appends to another store.
#[derive(Debug, Parser)]
struct Arguments {
    /// The store to measure.
    #[arg(long, value_enum)]
    peer: peers::Name,
    /// When an append is acknowledged: at once, or when it is durable.
    #[arg(long, value_enum, default_value = "async")]
    mode: Mode,
    /// Size of a body in bytes.
    #[arg(long, default_value = "1024", value_parser = clap::value_parser!(u32).range(8..))]
    size: u32,
    /// Threads that append.
    #[arg(long, default_value = "1", value_parser = clap::value_parser!(u32).range(1..=1024))]
    threads: u32,
    /// Appends in flight per thread. These stores support only one.
    #[arg(long, default_value = "1", value_parser = clap::value_parser!(u32).range(1..=1))]
    inflight: u32,
    /// How long to append, in seconds.
    #[arg(long, default_value = "1")]
    seconds: f64,
    /// Append in bursts of so many bytes, with pauses that are not measured.
    #[arg(long)]
    burst: Option<u64>,
    /// Print JSON. This is the only format.
    #[arg(long)]
    json: bool,
    /// The directory for the store. It gets a new subdirectory, which is removed afterwards.
    directory: PathBuf,
}

/// See [`Arguments::mode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Mode {
    Async,
    Sync,
}

fn main() -> ExitCode {
    match driver::run(&Arguments::parse()).and_then(|report| print(&report)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If stderr is closed, there is no other place to report the error.
            let _ = writeln!(io::stderr(), "peer-bench: {error}");
            ExitCode::FAILURE
        }
    }
}

fn print(report: &driver::Report) -> Result<()> {
    Ok(writeln!(io::stdout(), "{}", serde_json::to_string(report)?)?)
}
