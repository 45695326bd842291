//! Store options from a `broker.conf` of RocketMQ, with the meaning that they have for a broker.

use std::collections::HashMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::properties_file::{self, Property};
use crate::collections::Sort;
use crate::options::{StoreOptions, nearest_name};
use crate::runtime::error::{Error, Result};
use crate::runtime::paths;
use crate::types::status::Status;

/// The store of the `broker.conf` from which options were read, and the log that it names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Origin {
    file: Option<PathBuf>,
    store: PathBuf,
    /// The directories of the log, including those that are only read.
    log: Vec<PathBuf>,
}

impl StoreOptions {
    /// Reads the options from the text of a `broker.conf` of RocketMQ. Options that are not in it
    /// keep their defaults.
    ///
    /// The text is read as a broker reads it. It is a Java properties file: lines with
    /// `name=value`; `#` and `!` begin comments. Where a broker changes a number to the nearest
    /// possible one, this call does the same. It logs such changes and misspelt names as warnings.
    ///
    /// The call also returns the names that are not options of a store, in order. They are mostly
    /// settings of the broker.
    ///
    /// If the text has `storePathRootDir` and says where the log is, the options are for this store
    /// only: another directory cannot be opened with them.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: an option has an impossible value. The text of the error
    ///   begins with the line.
    pub fn from_properties(text: &str) -> Result<(Self, Vec<String>)> {
        read(text, None, Purpose::Writing)
    }

    /// Reads the options from a `broker.conf` as [`StoreOptions::from_properties`] does. The file
    /// is in UTF-8, or in UTF-16 with a byte-order mark, and has at most 1 MiB. A setting that is
    /// not UTF-8 is an error. A comment can have any bytes but zero.
    ///
    /// A broker also runs with values that it cannot read, such as `maxMessageSize=4*1024`. It then
    /// has the default, and so has this call. It logs a warning. But such a value is an error if it
    /// decides about deleting or syncing, as `fileReservedTime=48 # hours` does. So is an empty
    /// value for such an option, and its name in another case.
    ///
    /// # Errors
    ///
    /// - Those of [`StoreOptions::from_properties`]; they name the file.
    /// - [`Status::PathNotFound`], [`Status::PermissionDenied`], [`Status::Io`]: the file cannot be
    ///   read.
    pub fn from_file(path: impl AsRef<Path>) -> Result<(Self, Vec<String>)> {
        read_file(path.as_ref(), Purpose::Writing)
    }

    /// Like [`StoreOptions::from_file`], for a caller that only reads the store. Each value that a
    /// broker cannot read is only a warning.
    #[doc(hidden)]
    pub fn from_file_for_reading(path: &Path) -> Result<(Self, Vec<String>)> {
        read_file(path, Purpose::Reading)
    }

    /// Checks that the options do not lead from this store to the log of another one. It logs a
    /// warning if they name a log elsewhere, and the store's directory has log files, too.
    ///
    /// # Errors
    ///
    /// - [`Status::InvalidArgument`]: the options come from the `broker.conf` of another store.
    /// - [`Status::Io`]: the path, or a part of it, is a file.
    pub fn check_store(&self, store: &Path) -> Result<()> {
        paths::check_is_directory(store)?;
        // Without this check, the error would name a file inside this one.
        if let Some(file) = store.ancestors().find(|path| path.exists()).filter(|it| !it.is_dir()) {
            let source = crate::sys::errors::not_a_directory();
            return Err(Error::io("cannot open the store", source).at_path(file));
        }
        self.check_origin(store)?;
        let own = store.join("commitlog");
        if let Some(first) = self.commit_log_paths.first()
            && fs::read_dir(&own).is_ok_and(|mut files| files.next().is_some())
            && !self.log_paths().contains(&paths::real(&own))
        {
            let first = first.display();
            let own = own.display();
            tracing::warn!(
                "the options name the log {first}, so the log files in {own} are not used"
            );
        }
        Ok(())
    }

    fn log_paths(&self) -> Vec<PathBuf> {
        let paths = self.commit_log_paths.iter().chain(&self.read_only_commit_log_paths);
        paths.map(|path| paths::real(path)).collect()
    }

    fn check_origin(&self, store: &Path) -> Result<()> {
        let Some(origin) = &self.origin else { return Ok(()) };
        let own = paths::real(store);
        let log = self.log_paths();
        // The options are allowed if the caller has set other log directories since then.
        if origin.log != log
            || own == paths::real(&origin.store)
            || log.iter().all(|path| path.starts_with(&own))
        {
            return Ok(());
        }
        let log = log.first().map(|path| path.display().to_string()).unwrap_or_default();
        let what = format!(
            "the options are for the store {}, whose log is {log}, not for {}",
            origin.store.display(),
            store.display(),
        );
        let error = Error::new(Status::InvalidArgument, what)
            .advise("if the store was copied or moved, remove storePathCommitLog from them");
        Err(match &origin.file {
            Some(file) => error.at_path(file),
            None => error,
        })
    }
}

/// What the caller does with the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Reading,
    Writing,
}

/// The options that decide about deleting or syncing, by RocketMQ's names.
const DECISIVE: [&str; 22] = [
    "cleanFileForciblyEnable",
    "cleanResourceInterval",
    "commitCommitLogLeastPages",
    "commitCommitLogThoroughInterval",
    "commitIntervalCommitLog",
    "deleteCommitLogFilesInterval",
    "deleteFileBatchMax",
    "deleteWhen",
    "diskMaxUsedSpaceRatio",
    "diskSpaceCleanForciblyRatio",
    "fileReservedTime",
    "flushCommitLogLeastPages",
    "flushCommitLogThoroughInterval",
    "flushCommitLogTimed",
    "flushConsumerOffsetInterval",
    "flushDelayOffsetInterval",
    "flushDiskType",
    "flushIntervalCommitLog",
    "flushIntervalConsumeQueue",
    "inSyncReplicas",
    "transactionCheckMax",
    "wakeFlushWhenPutMessage",
];

/// The options that decide about deleting or syncing, and have no name in RocketMQ.
const OWN_DECISIVE: [&str; 8] = [
    "keep_dead_letters_hours",
    "keep_unconsumed_hours",
    "max_total_bytes",
    "preset",
    "retention_enable",
    "retention_rule",
    "role",
    "when_full",
];

/// Why a line does not set the option for deleting or syncing that it seems to set.
fn void_decision(name: &str, value: &str) -> Option<String> {
    let ours = DECISIVE.into_iter().filter_map(our_name).chain(OWN_DECISIVE);
    let meant = DECISIVE.into_iter().chain(ours).find(|it| it.eq_ignore_ascii_case(name))?;
    let what = "decides about deleting or syncing";
    if meant != name {
        return Some(format!("there is no option {name}, and {meant} {what}: correct the name"));
    }
    (DECISIVE.contains(&name) && value.trim().is_empty())
        .then(|| format!("{name} is empty, and {what}: give it a value, or remove the line"))
}

fn read_file(path: &Path, purpose: Purpose) -> Result<(StoreOptions, Vec<String>)> {
    properties_file::read(path)
        .map_err(|source| Error::io("cannot read the options", source))
        .and_then(|text| read(&text, Some(path), purpose))
        .map_err(|error| error.at_path(path))
}

fn read(text: &str, file: Option<&Path>, purpose: Purpose) -> Result<(StoreOptions, Vec<String>)> {
    let mut properties = properties_file::parse(text)?;
    let last: HashMap<_, _> = properties.iter().map(|it| (it.name.clone(), it.line)).collect();
    properties.retain(|it| last.get(&it.name) == Some(&it.line));
    // This switch comes last, because for a broker it overrides the other one.
    properties.order_by(|it| it.name == "useABSLock");
    let warn = |line: usize, text: String| match file {
        Some(file) => tracing::warn!("{}: line {line}: {text}", file.display()),
        None => tracing::warn!("line {line}: {text}"),
    };
    if properties.is_empty() {
        warn(1, "there are no options here, so all have their defaults".to_owned());
    }
    let mut options = StoreOptions { any_segment_size: true, ..StoreOptions::default() };
    let mut unknown = Vec::new();
    let mut store = None;
    // The error that the options read so far give, with the line that caused it. A later line can
    // fix it: a slave needs a master, for example.
    let mut wrong: Option<(String, Error)> = None;
    for property in properties {
        let Property { line, name, value, .. } = &property;
        if let Some(why) = void_decision(name, value) {
            if purpose == Purpose::Writing {
                return Err(Error::new(Status::InvalidArgument, format!("line {line}: {why}")));
            }
            if StoreOptions::is_name(name) {
                warn(*line, why);
            }
        }
        if StoreOptions::is_name(name) {
            let at_line = |error: Error| {
                let text = as_written(&error.to_string(), name);
                Error::new(error.status(), format!("line {line}: {text}"))
            };
            let must_be_read = purpose == Purpose::Writing && DECISIVE.contains(&name.as_str());
            match set(&mut options, name, value).map_err(at_line)? {
                // A program may not show warnings. It gets an error, as from `set`.
                Some(remark) if remark.is_unread && file.is_none() => {
                    options.set(name, value).map_err(at_line)?;
                }
                Some(remark) if remark.is_unread && must_be_read => {
                    return Err(at_line(unreadable(name, value)));
                }
                Some(remark) => warn(*line, format!("{name}={value} {}", remark.text)),
                None => {}
            }
            wrong = match (options.validate(), wrong) {
                (Ok(()), _) => None,
                (Err(error), Some(before)) if before.0 == error.to_string() => Some(before),
                (Err(error), _) => Some((error.to_string(), at_line(error))),
            };
            continue;
        }
        if name == "storePathRootDir" {
            store = Some(PathBuf::from(value.trim())).filter(|store| store != Path::new(""));
        } else if name == "listenPort" {
            // The port where a broker serves clients. Its name only resembles `haListenPort`.
        } else if let Some(near) = nearest_name(name) {
            warn(*line, format!("there is no option {name}; do you mean {near}?"));
        } else if name.contains('_') {
            // RocketMQ's names have no underscore, so this should be a name of cairnlog.
            warn(*line, format!("there is no option {name}"));
        }
        unknown.push(property.name);
    }
    if let Some((_, error)) = wrong {
        return Err(error);
    }
    let log = options.log_paths();
    options.origin = store.map(|store| Origin { file: file.map(Path::to_owned), store, log });
    Ok((options, unknown))
}

fn unreadable(name: &str, value: &str) -> Error {
    let what = format!("{name}={value} cannot be read, and decides about deleting or syncing");
    let advice =
        if value.contains('#') { "a comment needs a line of its own" } else { "correct the value" };
    Error::new(Status::InvalidArgument, format!("{what}: {advice}"))
}

/// The name that cairnlog has for an option of RocketMQ.
fn our_name(rocketmq: &str) -> Option<&'static str> {
    StoreOptions::NAMES.iter().find(|(_, theirs)| *theirs == rocketmq).map(|(ours, _)| *ours)
}

/// The text of an error with the name of an option as the file has it.
fn as_written(text: &str, name: &str) -> String {
    match our_name(name) {
        Some(ours) => text
            .replace(&format!("option {ours} ({name})"), &format!("option {name}"))
            .replace(&format!("option {ours}"), &format!("option {name}")),
        None => text.to_owned(),
    }
}

/// Says how a broker uses a value that means something else to a person.
struct Remark {
    text: String,
    /// Whether a broker cannot read the value, or a part of it.
    is_unread: bool,
}

impl Remark {
    fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), is_unread: false }
    }

    fn unread(text: String) -> Self {
        Self { text, is_unread: true }
    }

    /// For a value in place of which a broker uses its default.
    fn default_of(name: &str, why: &str) -> Self {
        let option = StoreOptions::table().into_iter().find(|option| option.rocketmq == name);
        let default = option.map(|option| option.default).unwrap_or_default();
        Self::unread(format!("counts as the default, {default}: {why}"))
    }
}

/// Sets an option. Under one of RocketMQ's names it gets the value that a broker would use. Returns
/// a remark if that differs from the text.
fn set(options: &mut StoreOptions, name: &str, text: &str) -> Result<Option<Remark>> {
    let value = text.trim();
    if StoreOptions::NAMES.iter().any(|(ours, _)| *ours == name) {
        return options.set(name, value).map(|()| None);
    }
    let takes = |value| StoreOptions::default().set(name, value).is_ok();
    let mut remark = if name == "deleteWhen" {
        set_hours(options, value)?
    } else if takes("x") {
        options.set(name, value)?;
        value.contains(" #").then(|| Remark::new("has no comment: all of it is the value"))
    } else if takes("false") {
        let is_switch = options.set(name, value).is_ok();
        if !is_switch {
            options.set(name, "false")?;
        }
        let text = "counts as false: to a broker, only true is true".to_owned();
        (!is_switch).then(|| Remark { text, is_unread: DECISIVE.contains(&name) })
    } else if takes("1") {
        set_number(options, name, value)?
    } else {
        let is_set = options.set(name, value).is_ok();
        match value {
            "" | "ASYNC_FLUSH" | "SYNC_FLUSH" => None,
            _ if is_set => Some(Remark::new(
                "is ignored by a broker, which knows only ASYNC_FLUSH and SYNC_FLUSH",
            )),
            _ => {
                let why = "a broker knows only ASYNC_FLUSH and SYNC_FLUSH";
                Some(Remark::default_of(name, why))
            }
        }
    };
    match &mut remark {
        Some(remark) if value.contains('#') => {
            remark.text.push_str("; a comment needs a line of its own");
        }
        None if text.ends_with(char::is_whitespace) && (takes("false") || takes("1")) => {
            remark = Some(Remark::new("has a blank at its end, so a broker may ignore it"));
        }
        _ => {}
    }
    Ok(remark)
}

/// Sets `deleteWhen`. A broker reads one hour after the other, and stops at the first that is not a
/// number. It accepts the hour 24, which never comes.
fn set_hours(options: &mut StoreOptions, value: &str) -> Result<Option<Remark>> {
    let hours = || value.split(';').map(str::trim);
    let read = hours().map_while(|hour| hour.parse::<u32>().ok().or(hour.is_empty().then_some(24)));
    let count = read.clone().count();
    let possible: Vec<_> =
        hours().zip(read).filter(|(_, hour)| *hour < 24).map(|(hour, _)| hour).collect();
    let value = possible.join(";");
    options.set("deleteWhen", &value)?;
    let remark = || match &*value {
        "" => "names no hour that a broker can read, so no file is deleted for its age".to_owned(),
        value => format!("counts as {value}: a broker reads no further"),
    };
    Ok((count < hours().count()).then(|| Remark::unread(remark())))
}

/// Options with numbers of 64 bits. A broker has 32 bits for all others.
const LONG_NUMBERS: [&str; 4] = [
    "flushDelayOffsetInterval",
    "osPageCacheBusyTimeOutMills",
    "transactionCheckInterval",
    "transactionTimeOut",
];

/// Sets an option that is a number to a broker. Where a broker would read another number than a
/// person, this is a broker's, except that units count.
fn set_number(options: &mut StoreOptions, name: &str, value: &str) -> Result<Option<Remark>> {
    let number = value.parse::<i64>().ok();
    let is_too_large = number.is_some_and(|number| i32::try_from(number).is_err())
        && !LONG_NUMBERS.contains(&name);
    let mut remark = None;
    if value == "0" && options.clone().set(name, value).is_err() {
        options.set(name, "1")?;
        remark = Some(Remark::new("counts as 1"));
    } else if is_too_large || options.set(name, value).is_err() {
        let why = match number {
            Some(_) => "the number is not possible",
            None => "a broker reads only digits",
        };
        return Ok((!value.is_empty()).then(|| Remark::default_of(name, why)));
    } else if number.is_none() {
        remark = Some(Remark::new("is ignored by a broker, which reads only digits"));
    }
    let limited = StoreOptions::LIMITED.iter().find(|limited| Some(limited.name) == our_name(name));
    if let Some(limited) = limited {
        let found = (limited.get)(options);
        let possible = found.clamp(*limited.limits.start(), *limited.limits.end());
        if possible != found {
            (limited.set)(options, possible);
            remark = Some(Remark::new(format!("counts as {possible}")));
        }
    }
    Ok(remark)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::{AppendLockKind, FlushMode};

    #[test]
    fn reads_a_broker_conf() {
        let text = "# a broker\nbrokerName = a\nflushDiskType=SYNC_FLUSH\n\
                    mappedFileSizeCommitLog=67108864\nuseReentrantLockWhenPutMessage=false\n";
        let (options, unknown) = StoreOptions::from_properties(text).unwrap();
        assert_eq!(options.flush_mode, FlushMode::Sync);
        assert_eq!(options.segment_size_bytes, 64 << 20);
        assert_eq!(options.append_lock, AppendLockKind::Spin);
        assert_eq!(unknown, ["brokerName"]);
    }

    #[test]
    fn values_mean_what_they_mean_to_a_broker() {
        let read = |text: &str| StoreOptions::from_properties(text).unwrap().0;
        assert!(read("retention_enable=TRUE").retention_enable);
        assert!(!read("messageIndexEnable=yes").message_index_enable);
        assert_eq!(read("diskMaxUsedSpaceRatio=98").disk_max_used_space_ratio, 95);
        assert_eq!(read("diskMaxUsedSpaceRatio=5").disk_max_used_space_ratio, 10);
        assert_eq!(read("fileReservedTime=99999999").file_reserved_time_hours, 8_760_000);
        assert_eq!(read("flushIntervalCommitLog=0").flush_interval_ms, 1);
        assert_eq!(read("deleteWhen=04;24").delete_when, "04");
        assert_eq!(read("mappedFileSizeCommitLog=1000000").segment_size_bytes, 1_000_000);
        assert_eq!(read("fileReservedTime=x\nfileReservedTime=1").file_reserved_time_hours, 1);
        for text in ["useABSLock=TRUE\nuseReentrantLockWhenPutMessage=true", "useABSLock=true"] {
            assert_eq!(read(text).append_lock, AppendLockKind::Adaptive);
        }
    }

    /// The expected values are those of the class `MessageStoreConfig` of RocketMQ 5.5.0.
    #[test]
    fn a_value_that_a_broker_cannot_read_leaves_the_default() {
        let default = StoreOptions::default();
        let file = tempfile::NamedTempFile::new().unwrap();
        let read = |text: &str| {
            fs::write(&file, text).unwrap();
            StoreOptions::from_file_for_reading(file.path()).unwrap().0
        };
        for line in [
            "fileReservedTime=48 # hours",
            "fileReservedTime=48.0",
            "fileReservedTime=\"48\"",
            "fileReservedTime=3000000000",
            "flushDiskType=SYNC_FLUSH # wait",
            "diskSpaceWarningLevelRatio=0.90",
            "mappedFileSizeCommitLog=1024*1024*1024",
            "mappedFileSizeCommitLog=4294967296",
            "transientStorePoolEnable=true # fast",
        ] {
            let expected = StoreOptions { any_segment_size: true, ..default.clone() };
            assert_eq!(read(line), expected, "{line}");
        }
        assert_eq!(
            read("osPageCacheBusyTimeOutMills=3000000000").page_cache_busy_timeout_ms,
            3_000_000_000
        );
        for (value, hours) in
            [("04 # at night", ""), ("04,16", ""), ("", ""), ("3;16 # twice", "3"), ("3;24", "3")]
        {
            assert_eq!(read(&format!("deleteWhen={value}")).delete_when, hours, "{value}");
        }
    }

    #[test]
    fn a_writer_gets_no_default_for_a_value_that_decides_about_deleting_or_syncing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for name in DECISIVE {
            assert!(our_name(name).is_some(), "{name}");
            let line = format!("{name}=720 # 30 days");
            fs::write(&file, &line).unwrap();
            let error = StoreOptions::from_file(&file).unwrap_err();
            assert_eq!(error.status(), Status::InvalidArgument);
            assert!(error.to_string().contains(&format!("line 1: {line} cannot")), "{error}");
            StoreOptions::from_properties(&line).unwrap_err();
            StoreOptions::from_file_for_reading(file.path()).unwrap();
        }
        fs::write(&file, "maxMessageSize=4*1024").unwrap();
        StoreOptions::from_file(&file).unwrap();
    }

    #[test]
    fn a_writer_skips_no_line_that_seems_to_decide_about_deleting_or_syncing() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let names = DECISIVE.into_iter().chain(OWN_DECISIVE).chain(["flush_mode"]);
        let misspelt = names.map(|name| {
            assert!(StoreOptions::is_name(name), "{name}");
            (format!("{}=1", name.to_uppercase()), name)
        });
        for (line, name) in misspelt.chain(DECISIVE.map(|name| (format!("{name}= "), name))) {
            fs::write(&file, &line).unwrap();
            let error = StoreOptions::from_file(&file).unwrap_err().to_string();
            assert!(error.contains("line 1: ") && error.contains(name), "{error}");
            StoreOptions::from_properties(&line).unwrap_err();
            StoreOptions::from_file_for_reading(file.path()).unwrap();
        }
        StoreOptions::from_properties("delete_when=\nmaxMessageSize=\nMaxMessageSize=1").unwrap();
    }

    #[test]
    fn an_option_can_need_a_later_line() {
        let text = "role=slave\nha_master_address=127.0.0.1:10912";
        assert_eq!(StoreOptions::from_properties(text).unwrap().0.role, crate::Role::Slave);
    }

    #[test]
    fn a_wrong_value_is_reported_with_its_line() {
        for (text, line, part) in [
            ("\n\nfileReservedTime=-1", 3, "fileReservedTime"),
            ("a=b\\\n\nflushDiskType=SOMETIMES", 3, "async or sync"),
            ("disk_max_used_space_ratio=98", 1, "10 to 95"),
            ("deleteWhen=noon", 1, "option deleteWhen is out"),
            ("delete_when=noon", 1, "delete_when"),
            ("segment_size_bytes=64M # small", 1, "segment_size_bytes"),
            ("storePathCommitLog=~/log", 1, "storePathCommitLog"),
            ("readOnlyCommitLogStorePaths=\"/log\"", 1, "quotation marks"),
            ("mappedFileSizeCommitLog=2000000000", 1, "option mappedFileSizeCommitLog is out"),
            ("a=b\nmessageDelayLevel=1x\nb=c", 2, "option messageDelayLevel cannot"),
            ("role=slave\nfileReservedTime=1", 1, "a slave needs"),
            ("a=\\u1", 1, "hexadecimal"),
        ] {
            let error = StoreOptions::from_properties(text).unwrap_err();
            let status = error.status();
            let error = error.to_string();
            assert_eq!(status, Status::InvalidArgument);
            assert!(
                error.starts_with(&format!("line {line}: ")) && error.contains(part),
                "{error}"
            );
        }
    }

    #[test]
    fn options_of_one_store_do_not_open_another() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::create_dir_all(path("store/commitlog")).unwrap();
        fs::create_dir(path("copy")).unwrap();
        std::os::unix::fs::symlink(path("store"), path("link")).unwrap();
        let root = format!("storePathRootDir={}\n", path("store").display());
        let log = |store: &str| {
            format!("storePathCommitLog={}\n", path(store).join("commitlog").display())
        };
        let check = |text: &str, store: &str| {
            StoreOptions::from_properties(text).unwrap().0.check_store(&path(store))
        };
        let error = check(&format!("{root}{}", log("store")), "copy").unwrap_err().to_string();
        assert!(error.contains("/store,") && error.contains("/copy"), "{error}");
        check(&format!("{root}{}", log("elsewhere")), "new").unwrap_err();
        check(&format!("{root}readOnlyCommitLogStorePaths=/old"), "copy").unwrap_err();
        for store in ["store", "link", "copy/../store"] {
            check(&format!("{root}{}", log("store")), store).unwrap();
        }
        check(&log("store"), "copy").unwrap();
        check(&root, "copy").unwrap();
        check(&format!("{root}{}", log("copy")), "copy").unwrap();
        let (mut options, _) =
            StoreOptions::from_properties(&format!("{root}{}", log("store"))).unwrap();
        options.commit_log_paths = vec![path("mine")];
        options.check_store(&path("copy")).unwrap();
    }
}
