//! The arguments of `doctor`.

use std::path::PathBuf;

use clap::Args;

use super::values::parse_milliseconds;

#[derive(Debug, Args)]
pub(crate) struct Doctor {
    /// A directory on the disk to check; it may be a store that is in use
    ///
    /// It must exist, have 128 MiB free, and not be inside a store.
    pub(crate) dir: PathBuf,
    /// A step that takes longer counts as a hang; a bare number is milliseconds
    #[arg(long, value_name = "DURATION", default_value = "20s", value_parser = parse_timeout)]
    pub(crate) timeout: u64,
    /// Print the report as a JSON object
    #[arg(long)]
    pub(crate) json: bool,
    /// Run as a child process of the command; not for users
    #[arg(long, hide = true)]
    pub(crate) child: bool,
}

fn parse_timeout(text: &str) -> Result<u64, String> {
    match parse_milliseconds(text)? {
        0 => Err("expected more than 0".to_owned()),
        timeout_ms => Ok(timeout_ms),
    }
}
