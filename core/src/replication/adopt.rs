//! The options that a slave takes over from its master, and how far the master has deleted its log.

use std::ops::Range;

use serde_json::Value;

use super::own_log::ask_log;
use crate::options::StoreOptions;
use crate::protocol::remoting::{Request, ask, host_and_port, info_address};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// Completes the options of a slave with those that it must share with its master. If the master
/// cannot be asked, they stay as they are.
pub(crate) fn adopt_options(
    options: &StoreOptions,
    own_file_bytes: Option<u64>,
) -> Result<StoreOptions> {
    let mut options = options.clone();
    let answer = match ask(&info_address(&options)?, Request::Configuration, &Value::Null) {
        Ok(answer) => String::from_utf8_lossy(&answer).into_owned(),
        Err(error) if own_file_bytes.is_none() && !options.segment_size_is_set => {
            return Err(error.advise("a new slave must know the size of its master's log files"));
        }
        Err(error) => {
            tracing::warn!(%error, "the master does not say which options it has");
            String::new()
        }
    };
    let find = |name: &str| {
        let mut lines = answer.lines().filter_map(|line| line.split_once('='));
        lines.find(|(found, _)| *found == name).map(|(_, value)| value.to_owned())
    };
    for name in ["mappedFileSizeCommitLog", "messageDelayLevel"] {
        find(name).map_or(Ok(()), |value| options.set(name, &value))?;
    }
    // Otherwise the slave could delete jobs by their age, which its master still needs.
    if let Some(rule) = find("retention_rule") {
        options.set("retention_rule", &rule)?;
    }
    if let Some(preset) = find("preset")
        && options.chosen_preset().is_none()
    {
        options.set("preset", &preset)?;
        options.apply_preset();
    }
    options.any_segment_size = true;
    if let Some(own) =
        own_file_bytes.filter(|own| !answer.is_empty() && *own != options.segment_size_bytes)
    {
        let what = "the log files of this slave have another size than those of its master";
        return Err(
            Error::new(Status::WrongFileSize, what).expected(options.segment_size_bytes, own)
        );
    }
    if options.ha_master_address.is_empty() {
        let (host, port) = host_and_port(&options.master_address)?;
        let port = find("haListenPort").unwrap_or_else(|| (port + 1).to_string());
        options.ha_master_address = format!("{host}:{port}");
    }
    Ok(options)
}

/// Where the log of the master of a slave with these options begins and ends.
pub(crate) fn ask_log_of_master(options: &StoreOptions) -> Result<Range<u64>> {
    ask_log(&info_address(options)?)
}
