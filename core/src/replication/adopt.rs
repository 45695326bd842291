//! The options that a slave takes over from its master, and how far the master has deleted its log.

use std::ops::Range;

use serde_json::Value;

use super::own_log::ask_log;
use crate::options::{Preset, RetentionRule, StoreOptions, WhenFull};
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
        Ok(answer) => String::from_utf8_lossy_owned(answer),
        Err(error) if own_file_bytes.is_none() && !options.segment_size_is_set => {
            return Err(error.advise(
                "a new slave must know the size of its master's log files. If the master runs, its \
                 log says whether replication_peers has refused this slave",
            ));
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
    adopt_retention(&mut options, &find)?;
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

/// The lines of a master's configuration that [`adopt_retention`] reads.
pub(super) fn retention_for_slave(master: &StoreOptions) -> String {
    let rule = master.retention_rule;
    let (head, names): (_, &[_]) = match (master.preset, rule) {
        (Preset::Jobs, _) => ("preset=jobs\n", &StoreOptions::ADOPTED),
        _ if master.deletes_only_for_room() => ("when_full=refuse\n", &[]),
        (Preset::None, RetentionRule::Jobs) => {
            ("", &["keep_unconsumed_hours", "keep_dead_letters_hours"])
        }
        (Preset::None, RetentionRule::Age) => return String::new(),
    };
    // The slave gets an age and a size only as far as they delete files of the master.
    let mut told = master.clone();
    told.file_reserved_time_hours = match rule {
        RetentionRule::Age => master.max_age_hours().unwrap_or(StoreOptions::MAX_HOURS),
        RetentionRule::Jobs => StoreOptions::UNNAMED_HOURS,
    };
    if rule == RetentionRule::Jobs || master.when_full == WhenFull::Refuse {
        told.max_total_bytes = 0;
    }
    let mut settings = told.settings();
    settings.retain(|name, _| names.contains(&name.as_str()));
    let lines: Vec<_> = settings.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
    format!("{head}retention_rule={rule}\n{}", lines.concat())
}

/// Keeps a slave from deleting what its master keeps, also after its promotion. `find` returns an
/// option of the master.
fn adopt_retention(
    options: &mut StoreOptions,
    find: &dyn Fn(&str) -> Option<String>,
) -> Result<()> {
    match find("retention_rule").as_deref() {
        None => {}
        Some("jobs") if options.retention_rule == RetentionRule::Jobs => {}
        Some("jobs") if find("when_full").is_some() => options.imply_rule_jobs(),
        Some(rule) => options.set("retention_rule", rule)?,
    }
    // An age and a size are one rule, so a slave that names one of them takes neither.
    let limits = ["file_reserved_time_hours", "max_total_bytes"];
    let has_limit = limits.iter().any(|name| options.is_named(name));
    let takes_preset = options.chosen_preset() != Some(Preset::None);
    for name in StoreOptions::ADOPTED {
        let is_own = options.is_named(name)
            || has_limit && limits.contains(&name)
            || !takes_preset && name == "retention_enable";
        find(name).filter(|_| !is_own).map_or(Ok(()), |value| options.set_setting(name, &value))?;
    }
    if let Some(preset) = find("preset")
        && options.chosen_preset().is_none()
    {
        options.set("preset", &preset)?;
        options.apply_preset();
    }
    Ok(())
}

/// Where the log of the master of a slave with these options begins and ends.
pub(crate) fn ask_log_of_master(options: &StoreOptions) -> Result<Range<u64>> {
    ask_log(&info_address(options)?)
}
