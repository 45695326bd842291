//! Writes stores for the compatibility tests, and prints what they must contain.
//!
//! `write SCENARIO DIR` creates a store, and `continue DIR` appends to an existing one. `dump DIR`
//! reads a store without opening it. Its log is in `commitlog`, or in the given LOG_DIRs. The
//! output has one JSON object per line. An acknowledged message has the fields of a fixture's
//! manifest, and a blank is `{"blank":true,...}`. `survey` opens damaged stores; see [`survey`].
//!
//! `probe DIR` obeys commands from the standard input, for tests in which system calls fail; see
//! [`probe`]. `worker DIR` does so in a shared store, and consumes from it; see [`worker`].
//!
//! The output does not come from the engine. It follows from the request and from a model of the
//! format in this program. If the engine acknowledges something else, the process fails. With
//! `--kill N` the process kills itself after N acknowledged messages, without closing the store.

mod dump;
mod expected;
mod message;
mod probe;
mod scenarios;
mod survey;
mod worker;
mod writer;

use std::error::Error;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

use cairnlog::Store;

use scenarios::Scenario;
use writer::Writer;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// The arguments of the program.
const USAGE: &str = "write SCENARIO DIR [--kill N] | continue DIR [--kill N] | \
                     dump DIR [LOG_DIR...] | probe DIR [OPTION=VALUE...] | \
                     worker DIR | survey | list";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match run(&words) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            // If this fails, there is no other place to report the error.
            let _ = writeln!(std::io::stderr(), "cairnlog-test-writer: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(words: &[&str]) -> Outcome<()> {
    match words {
        ["list"] => list(),
        ["survey"] => survey::survey(),
        ["dump", directory, log_directories @ ..] => {
            dump::dump(Path::new(directory), log_directories)
        }
        ["probe", directory, options @ ..] => probe::run(Path::new(directory), options),
        ["worker", directory] => worker::run(Path::new(directory)),
        ["write", name, directory] => write(name, Path::new(directory), None),
        ["write", name, directory, "--kill", count] => {
            write(name, Path::new(directory), Some(count.parse()?))
        }
        ["continue", directory] => go_on(Path::new(directory), None),
        ["continue", directory, "--kill", count] => {
            go_on(Path::new(directory), Some(count.parse()?))
        }
        _ => Err(USAGE.into()),
    }
}

fn list() -> Outcome<()> {
    for scenario in Scenario::ALL {
        writeln!(std::io::stdout(), "{}", scenario.name)?;
    }
    Ok(())
}

fn write(name: &str, directory: &Path, kill_after: Option<usize>) -> Outcome<()> {
    let scenario = Scenario::ALL
        .iter()
        .find(|scenario| scenario.name == name)
        .ok_or_else(|| format!("there is no scenario {name}"))?;
    let mut options = scenarios::small_files();
    (scenario.configure)(&mut options, directory);
    if kill_after.is_some() {
        // A kill during a commit leaves a torn tail, for which no output could be right. So only
        // the appending thread commits. `make crash` kills stores that commit in the background.
        options.wake_commit_when_append = false;
        options.commit_interval_ms = 3_600_000;
    }
    let mut writer = Writer::new(Store::open(directory, &options)?, &options, kill_after);
    (scenario.write)(&mut writer)?;
    writer.close()
}

/// Appends various messages to an existing store, which RocketMQ may have written.
fn go_on(directory: &Path, kill_after: Option<usize>) -> Outcome<()> {
    // These sizes apply only to new files. An existing store keeps its own.
    let options = scenarios::small_files();
    let mut writer = Writer::new(Store::open(directory, &options)?, &options, kill_after);
    scenarios::continue_mix(&mut writer)?;
    writer.close()
}
