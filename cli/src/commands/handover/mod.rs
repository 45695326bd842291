//! `handover`: prepares a store for a broker of RocketMQ.
//!
//! The configuration has three sources: what the store's files show (`survey`, `contents`), the
//! options of the store (`options`), and the command line (`identity`). Each writes settings and
//! warnings into a `Plan`, which begins with the `broker.conf` that the store already has.

mod cluster;
mod contents;
mod identity;
mod options;
mod plan;
mod spreading;
mod survey;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use cairnlog::{Role, Store, StoreOptions};

use self::plan::Plan;
use self::survey::Survey;
use crate::arguments::Handover;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::rocketmq::RETRY_TOPIC_PREFIX;
use crate::{broker, conf, open};

const CONF: &str = "broker.conf";
/// Where RocketMQ 5.4 and later keep their own state of delayed messages. Stale state would deliver
/// messages again.
const ROCKSDB: &str = "rocksdbstore";

/// `conf` is the file of `--conf`.
pub(crate) fn run(command: &Handover, conf: Option<&Path>) -> Outcome {
    let (given, other_names) = conf::options_and_other_names(conf, &command.dir)?;
    identity::check(command)?;
    let root = broker::path_text(&command.dir)?;
    let dir = Path::new(&root);
    let options = Store::options_in_effect(dir, &given)?;
    let mut plan = Plan::begin(&dir.join(CONF))?;
    let paths = options::Paths::new(&root, &options)?;

    let survey = survey(command, dir, &options)?;
    identity::decide(&mut plan, command, &options, &survey);
    plan.require("storePathRootDir", &root);
    options::decide(&mut plan, &options, &paths, &survey);
    contents::decide(&mut plan, &survey);
    let own_file = dir.join(CONF).canonicalize().ok();
    if let Some(other) = conf.filter(|it| own_file.is_none() || it.canonicalize().ok() != own_file)
    {
        let text = format!(
            "the broker gets these settings of {} only if you copy them to its {CONF}",
            other.display()
        );
        plan.warn_of(&text, other_names.iter().filter(|name| *name != "storePathRootDir"));
    }

    let mut output = Output::new();
    let Survey { waiting, open_transactions: open, .. } = survey;
    output.line(format!("{waiting} delayed messages wait. RocketMQ 4 knows only delay levels."))?;
    output.line(format!("{open} transactions are open. The broker asks their producers."))?;
    plan.print_differences(&mut output)?;
    cluster::print(&mut output, &plan, &options, &survey.features)?;
    if conf.is_none() {
        output.line("If your program sets options, such as flush_mode, pass them with --conf.")?;
    }
    if command.check {
        output.line("The broker needs this configuration:")?;
        output.text(&String::from_utf8_lossy(&plan.to_bytes()))?;
    } else {
        write_files(&mut output, dir, &plan, &survey)?;
        output.line("Start the name server and the broker with RocketMQ's own commands:")?;
        output.line("  mqnamesrv")?;
        broker::print_start(&mut output, "mqbroker", (&root, CONF), paths.are_ascii)?;
    }
    // The warnings also matter if no process reads the output.
    let flushed = output.flush();
    plan.warnings().iter().for_each(|warning| report(&format!("warning: {warning}")));
    flushed
}

/// Opens the store, completes what a broker reads in it, and closes it.
fn survey(command: &Handover, dir: &Path, options: &StoreOptions) -> Result<Survey, Failure> {
    let mut options = options.clone();
    // The command neither waits for slaves nor copies from a master.
    options.role = Role::None;
    // The timer must pass what it had delivered before a crash, and what a master has delivered.
    let store = match command.check {
        true => open::alone(dir, &open::without_work(&options))?,
        false => open::alone(dir, &options)?,
    };
    if !command.check {
        complete_groups(&store)?;
    }
    Survey::take(store, &options)
}

/// Gives each group its retry topic, and an offset in each queue that it consumes. Without an
/// offset, a consumer of RocketMQ can begin at the end of the queue.
fn complete_groups(store: &Store) -> Outcome {
    let known: BTreeSet<String> = store.topics()?.into_iter().collect();
    for group in store.groups()? {
        for queue in store.group_progress(&group)? {
            if store.consumer_offset(&group, &queue.topic, queue.queue_id)?.is_none() {
                store.commit_offset(&group, &queue.topic, queue.queue_id, queue.committed)?;
            }
        }
        let retry_topic = format!("{RETRY_TOPIC_PREFIX}{group}");
        if !known.contains(&retry_topic) {
            store.create_topic(&retry_topic, 1)?;
        }
    }
    Ok(())
}

fn write_files(output: &mut Output, dir: &Path, plan: &Plan, survey: &Survey) -> Outcome {
    // This text has all that the file had before.
    broker::write(&dir.join("config/subscriptionGroup.json"), survey.settings.groups.as_bytes())?;
    spreading::write(dir, &survey.in_first_queue)?;
    plan.print_changes(output)?;
    broker::write_and_keep(output, &dir.join(CONF), &plan.to_bytes())?;
    let rocksdb = dir.join(ROCKSDB);
    if rocksdb.exists() {
        let aside = broker::free_name(&rocksdb);
        fs::rename(&rocksdb, &aside).map_err(|error| Failure::write(rocksdb.display(), &error))?;
        let aside = broker::file_name(&aside);
        output.line(format!("{ROCKSDB} is now {aside}: it would deliver messages again."))?;
    }
    Ok(())
}
