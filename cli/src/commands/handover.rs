//! `handover`: prepares a store for a broker of RocketMQ.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use cairnlog::{DelayQuery, QueueKind, StoreOptions};

use crate::arguments::Handover;
use crate::failure::{Failure, Outcome, cannot_read};
use crate::formats::consume_queue::ConsumeQueues;
use crate::formats::index::{self, IndexFile};
use crate::open;
use crate::output::Output;

/// Where RocketMQ 5.4 and later keep notes about delayed messages that go on by themselves.
const ROCKSDB: &str = "rocksdbstore";

pub(crate) fn run(command: &Handover, options: &StoreOptions) -> Outcome {
    let dir = &std::path::absolute(&command.dir)
        .map_err(|error| Failure::write(command.dir.display(), &error))?;
    // The timer must pass what it had delivered before a crash, and what a master has delivered.
    let store = match command.check {
        true => open::alone(dir, &open::without_work(options))?,
        false => open::alone(dir, options)?,
    };
    let retries = store.groups()?.into_iter().map(|group| format!("%RETRY%{group}"));
    let known: BTreeSet<String> = store.topics()?.into_iter().collect();
    let settings = store.settings_for_broker()?;
    let waiting = store.delays(&DelayQuery { limit: 0, ..DelayQuery::default() })?.count;
    let open = store.open_transactions()?.len();
    if !command.check {
        for topic in retries.filter(|topic| !known.contains(topic)) {
            store.create_topic(&topic, 1)?;
        }
    }
    // From now on, the files say what a broker needs to know.
    store.close()?;

    let configuration = configuration(command, dir, options, &settings.configuration)?;
    let mut output = Output::new();
    output.line(format!("{waiting} delayed messages wait. RocketMQ 4 knows only delay levels."))?;
    output.line(format!("{open} transactions are open. The broker asks their producers."))?;
    if command.check {
        output.line("The broker needs this configuration:")?;
        output.line(configuration.trim_end())?;
        return output.flush();
    }
    let conf = dir.join("broker.conf");
    write(&dir.join("config/subscriptionGroup.json"), &settings.groups)?;
    write(&conf, &configuration)?;
    if let Some(aside) = set_aside(&dir.join(ROCKSDB))? {
        output.line(format!("{ROCKSDB} is now {aside}: it would deliver messages again."))?;
    }
    output.line("Start the name server and the broker with RocketMQ's own commands:")?;
    output.line("  mqnamesrv")?;
    output.line(format!("  mqbroker -c {}", conf.display()))?;
    output.flush()
}

/// The `broker.conf`, with the sizes that the files of the store have.
fn configuration(
    command: &Handover,
    dir: &Path,
    options: &StoreOptions,
    settings: &str,
) -> Result<String, Failure> {
    let name = command.name.clone().unwrap_or_else(|| {
        // Each store of a cluster needs a name of its own.
        dir.file_name().unwrap_or_default().to_string_lossy().into_owned()
    });
    let log = options.commit_log_paths.first().cloned().unwrap_or_else(|| dir.join("commitlog"));
    let mut lines = vec![
        "brokerClusterName=DefaultCluster".to_owned(),
        format!("brokerName={name}"),
        "brokerId=0".to_owned(),
        format!("brokerIP1={}", command.address.ip()),
        format!("listenPort={}", command.address.port()),
        format!("namesrvAddr={}", command.namesrv),
        format!("storePathRootDir={}", dir.display()),
        format!("storePathCommitLog={}", log.display()),
        settings.trim_end().to_owned(),
    ];
    let queues = ConsumeQueues::open(dir).map_err(cannot_read(dir))?.queues;
    let size_of = |kind| {
        let files = queues.iter().filter(|queue| queue.kind == kind).flat_map(|queue| &queue.files);
        files.map(|file| file.size).next()
    };
    let sizes = [
        ("mappedFileSizeConsumeQueue", size_of(QueueKind::Simple)),
        ("mapperFileSizeBatchConsumeQueue", size_of(QueueKind::Batch)),
    ];
    lines.extend(sizes.iter().filter_map(|(name, size)| Some(format!("{name}={}", (*size)?))));
    let (files, _) = index::files(dir).map_err(cannot_read(dir))?;
    if let Some(path) = files.first()
        && let Some(geometry) = IndexFile::open(path, None).map_err(cannot_read(path))?.geometry
    {
        lines.push(format!("maxHashSlotNum={}", geometry.slots));
        lines.push(format!("maxIndexNum={}", geometry.items));
    }
    if !options.retention_enable {
        lines.push(
            "# A broker deletes older files. These are ten years, because this store kept all."
                .to_owned(),
        );
        lines.push("fileReservedTime=87600".to_owned());
    }
    Ok(lines.join("\n") + "\n")
}

/// Writes a file in one step.
fn write(path: &Path, text: &str) -> Outcome {
    let mut new = path.as_os_str().to_owned();
    new.push(".tmp");
    let done = fs::write(&new, text).and_then(|()| fs::rename(&new, path));
    done.map_err(|error| Failure::write(path.display(), &error))
}

/// Gives a directory another name, if it exists. Returns the new one.
fn set_aside(path: &Path) -> Result<Option<String>, Failure> {
    if !path.exists() {
        return Ok(None);
    }
    let names = (1..).map(|number| format!("{ROCKSDB}.{number}"));
    let free = names.into_iter().find(|name| !path.with_file_name(name).exists());
    let name = free.unwrap_or_default();
    fs::rename(path, path.with_file_name(&name))
        .map_err(|error| Failure::write(path.display(), &error))?;
    Ok(Some(name))
}
