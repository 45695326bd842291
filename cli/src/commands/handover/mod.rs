//! `handover`: prepares a store for a broker of RocketMQ.
//!
//! The configuration has three sources: what the store's files show (`survey`, `contents`), the
//! options of the store (`options`), and the command line (`identity`). Each writes settings and
//! warnings into a `Plan`, which begins with the `broker.conf` that the store already has.
//!
//! The command prints all differences and warnings before it changes the store.

mod cluster;
mod contents;
mod identity;
mod options;
mod plan;
mod spreading;
mod steps;
mod survey;
mod survey_of_log;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use cairnlog::{Role, Store, StoreOptions};

use self::plan::Plan;
use self::survey::{Files, Survey};
use crate::arguments::Handover;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::plural::counted_as;
use crate::rocketmq::RETRY_TOPIC_PREFIX;
use crate::{broker, conf, open};

const CONF: &str = "broker.conf";
/// Where RocketMQ 5.4 and later keep their own state of delayed messages. Stale state would deliver
/// messages again.
const ROCKSDB: &str = "rocksdbstore";

pub(crate) fn run(command: &Handover, conf: conf::Conf<'_>) -> Outcome {
    let (given, other_names) = conf::options_and_other_names(conf, &command.dir)?;
    identity::check(command)?;
    let root = broker::path_text(&command.dir)?;
    let dir = Path::new(&root);
    let options = Store::options_in_effect(dir, &given)?;
    let earlier = Plan::begin(&dir.join(CONF))?;
    let paths = options::Paths::new(&root, &options)?;
    // The command neither waits for slaves nor copies from a master.
    let mut alone = options.clone();
    alone.role = Role::None;

    let decide = |mut plan: Plan, survey: &Survey| {
        identity::decide(&mut plan, command, &options, survey);
        plan.require("storePathRootDir", &root);
        options::decide(&mut plan, &options, &paths, survey);
        contents::decide(&mut plan, survey);
        plan
    };
    let mut survey = take_survey(command, dir, &given, &alone)?;
    let mut plan = decide(earlier, &survey);
    let own_file = dir.join(CONF).canonicalize().ok();
    if let Some(other) =
        conf.file.filter(|it| own_file.is_none() || it.canonicalize().ok() != own_file)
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
    output.line(counted_as(
        open,
        "transaction is open. The broker asks its producer.",
        "transactions are open. The broker asks their producers.",
    ))?;
    plan.print_differences(&mut output)?;
    cluster::print(&mut output, &plan, &options, &survey.features)?;
    steps::print(&mut output, &survey.differences)?;
    if conf.file.is_none() {
        output.line("If your program sets options, such as flush_mode, pass them with --conf.")?;
    }
    // The warnings and the handover also matter if no process reads the output.
    let flushed = output.flush();
    plan.warnings().iter().for_each(|warning| report(&format!("warning: {warning}")));
    if command.check {
        output.line("The broker needs this configuration:")?;
        output.text(&String::from_utf8_lossy(&plan.to_bytes()))?;
    } else {
        complete_store(dir, &alone)?;
        // That can have created the first file of the index or of the timer.
        survey.files = Files::read(dir, &alone)?;
        let plan = decide(Plan::begin(&dir.join(CONF))?, &survey);
        write_files(&mut output, dir, &plan, &survey)?;
        output.line("Start the name server and the broker with RocketMQ's own commands:")?;
        output.line("  mqnamesrv")?;
        broker::print_start(&mut output, "mqbroker", &root, CONF, paths.are_ascii)?;
    }
    flushed.and(output.flush())
}

/// A store of the log alone gets queues here, unless the command only checks. `given` are the
/// options without the settings of the store.
fn take_survey(
    command: &Handover,
    dir: &Path,
    given: &StoreOptions,
    in_effect: &StoreOptions,
) -> Result<Survey, Failure> {
    let mut given = open::without_work(given);
    given.role = Role::None;
    let mut store = CommandStore::open(dir, &given, open::alone)?;
    if command.check && store.is_log_alone() {
        return survey_of_log::take(&store, in_effect);
    }
    store.need_queues()?;
    Survey::take(&store, in_effect)
}

/// Completes what a broker and its clients read in the store.
fn complete_store(dir: &Path, options: &StoreOptions) -> Outcome {
    // The timer must pass what it had delivered before a crash, and what a master has delivered.
    let store = open::alone(dir, options)?;
    complete_groups(&store)?;
    store.close()?;
    // A delivery after the export would make it stale.
    let store = open::alone(dir, &open::without_work(options))?;
    store.export_for_cluster()?;
    Ok(store.close()?)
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
    let groups = survey.settings.groups.as_bytes();
    broker::write(dir, &dir.join("config/subscriptionGroup.json"), groups)?;
    spreading::write(dir, &survey.in_first_queue)?;
    plan.print_changes(output)?;
    broker::write_and_keep(output, dir, &dir.join(CONF), &plan.to_bytes())?;
    let rocksdb = dir.join(ROCKSDB);
    if rocksdb.exists() {
        let aside = broker::free_name(&rocksdb);
        fs::rename(&rocksdb, &aside).map_err(|error| Failure::write(rocksdb.display(), &error))?;
        let aside = broker::file_name(&aside);
        output.line(format!("{ROCKSDB} is now {aside}: it would deliver messages again."))?;
    }
    Ok(())
}
