//! `options`: all options of a store, as a file for `--conf`.

use cairnlog::StoreOptions;

use crate::failure::Outcome;
use crate::output::Output;

/// Runs the command.
pub(crate) fn run() -> Outcome {
    let mut output = Output::new();
    for option in StoreOptions::table() {
        output.line(format_args!("# {}", option.paragraphs()[0]))?;
        for (what, text) in [("Limits", &*option.limits), ("RocketMQ's name", option.rocketmq)] {
            if !text.is_empty() {
                output.line(format_args!("# {what}: {text}"))?;
            }
        }
        output.line(format_args!("#{}={}\n", option.name, option.default))?;
    }
    output.flush()
}
