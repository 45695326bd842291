//! The arguments of the commands for consumer groups and their topics.

use std::path::PathBuf;

use cairnlog::{ConsumerOptions, StartFrom};
use clap::Args;

use super::values::{ResetTo, parse_from, parse_milliseconds, parse_reset};
use super::{FilterArguments, LockTimeout, MessageShape};
use crate::failure::Failure;

// The arguments of a member of a consumer group.
#[derive(Debug, Args)]
pub(crate) struct Member {
    /// Directory of the store, or rocketmq://HOST:PORT
    pub(crate) dir: PathBuf,
    /// Consumer group
    #[arg(short, long)]
    pub(crate) group: String,
    /// Topic; repeat the option for several topics
    #[arg(short, long = "topic", value_name = "TOPIC", required = true)]
    pub(crate) topics: Vec<String>,
    /// Where a new group starts, for example at @2026-12-18 [default: first]
    ///
    /// Without this flag, a new group of a job queue continues where the last one has left the
    /// topic. It gets no finished jobs. A broadcasting consumer begins at the end.
    #[arg(long, value_name = "first|last|@TIME", value_parser = parse_from)]
    from: Option<StartFrom>,
    #[command(flatten)]
    filter: FilterArguments,
    /// Set an option of the consumer, for example group_rate=10/m; repeat it for several
    ///
    /// It takes every option of consumers in the manual, such as retry_delays=30s,5m,1h.
    #[arg(long = "set", value_name = "NAME=VALUE", value_parser = parse_named)]
    named: Vec<(String, String)>,
}

impl Member {
    /// Adds what the user has given to the defaults of a command.
    pub(crate) fn options(&self, mut options: ConsumerOptions) -> Result<ConsumerOptions, Failure> {
        let filter = self.filter.filter()?;
        options.start_from = self.from.unwrap_or(options.start_from);
        for topic in &self.topics {
            options = options.subscribe(topic, filter.clone());
        }
        let named = self.named.iter().try_for_each(|(name, value)| options.set(name, value));
        let checked = named.and_then(|()| options.check_limits());
        checked.map_err(|error| Failure::Usage(format!("wrong usage: {error}")))?;
        Ok(options)
    }
}

#[derive(Debug, Args)]
pub(crate) struct Consume {
    #[command(flatten)]
    pub(crate) member: Member,
    /// Consume at most N messages
    #[arg(long, value_name = "N")]
    pub(crate) max: Option<u64>,
    /// Wait for new messages until Ctrl-C
    #[arg(long, conflicts_with = "timeout")]
    pub(crate) follow: bool,
    /// Stop after this time without a new message, for example 500 or 5s
    #[arg(long, value_name = "MS", default_value_t = 0, value_parser = parse_milliseconds)]
    pub(crate) timeout: u64,
    #[command(flatten)]
    pub(crate) shape: MessageShape,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

fn parse_named(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected a name, then =, then a value")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

#[derive(Debug, Args)]
pub(crate) struct TopicList {
    /// Directory of the store
    pub(crate) dir: PathBuf,
    /// Cancel all jobs of this topic that are not running, and delete its dead letters
    #[arg(long, value_name = "TOPIC", group = "change")]
    pub(crate) purge: Option<String>,
    /// Purge this topic, and forget it with its settings and the positions of its groups
    #[arg(long, value_name = "TOPIC", group = "change")]
    pub(crate) delete: Option<String>,
    /// Do not ask before a topic is purged or deleted
    #[arg(short, long, requires = "change")]
    pub(crate) yes: bool,
    /// Print one JSON object per line
    #[arg(long, conflicts_with_all = ["change", "yes"])]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

impl TopicList {
    /// The topic that the command purges or deletes.
    pub(crate) fn changed(&self) -> Option<&str> {
        self.purge.as_deref().or(self.delete.as_deref())
    }
}

/// The options that name a part of a group. Clap does not insist on a required option that would
/// conflict, so both must conflict.
const PLACE: [&str; 2] = ["topic", "queue"];

#[derive(Debug, Args)]
pub(crate) struct Groups {
    /// Directory of the store, or rocketmq://HOST:PORT
    pub(crate) dir: PathBuf,
    /// Only this group
    #[arg(short, long)]
    pub(crate) group: Option<String>,
    /// Only this topic
    #[arg(short, long)]
    pub(crate) topic: Option<String>,
    /// Only this queue
    #[arg(short, long, value_name = "N", requires = "topic")]
    pub(crate) queue: Option<i32>,
    /// Count the jobs of each topic instead: ready, running, scheduled, dead
    #[arg(short, long, group = "action", conflicts_with = "queue")]
    pub(crate) backlog: bool,
    /// Print the state of the job with this id instead
    #[arg(long, value_name = "ID", group = "action", requires = "group",
          conflicts_with_all = PLACE)]
    pub(crate) job: Option<String>,
    /// List the group's dead letters instead: id, topic, store time, attempts, last error
    #[arg(long, group = "action", requires = "group", conflicts_with = "queue")]
    pub(crate) dead_letters: bool,
    /// Set the queue offset that the group consumes next
    ///
    /// This concerns all queues of the topic, or with -q one. The value last skips all unconsumed
    /// messages. A time such as today needs no @, but one in seconds or milliseconds does.
    #[arg(long, value_name = "first|last|OFFSET|@TIME", group = "action", requires = "group",
          requires = "topic", value_parser = parse_reset)]
    pub(crate) reset_to: Option<ResetTo>,
    /// Retry the group's dead letters, or with --topic those of one topic
    #[arg(long, group = "action", requires = "group", conflicts_with = "queue")]
    pub(crate) retry_dead_letters: bool,
    /// Retry the dead letter with this id
    #[arg(long, value_name = "ID", group = "action", requires = "group",
          conflicts_with_all = PLACE)]
    pub(crate) retry_dead_letter: Option<String>,
    /// Delete the dead letter with this id
    #[arg(long, value_name = "ID", group = "action", requires = "group",
          conflicts_with_all = PLACE)]
    pub(crate) delete_dead_letter: Option<String>,
    /// Forget the group with its positions, retries and moved jobs
    #[arg(long, group = "action", requires = "group", conflicts_with_all = PLACE)]
    pub(crate) delete: bool,
    /// Take the topic away from the group, with its jobs and retries; dead letters stay
    #[arg(
        long,
        group = "action",
        requires = "group",
        requires = "topic",
        conflicts_with = "queue"
    )]
    pub(crate) unsubscribe: bool,
    /// Do not ask before a topic is taken away
    #[arg(short, long, requires = "unsubscribe")]
    pub(crate) yes: bool,
    /// Print one JSON object per line
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten)]
    pub(crate) lock: LockTimeout,
}

impl Groups {
    /// Whether the command changes a group.
    pub(crate) fn writes(&self) -> bool {
        let has_id = self.retry_dead_letter.is_some() || self.delete_dead_letter.is_some();
        let removes = self.delete || self.unsubscribe;
        has_id || self.reset_to.is_some() || self.retry_dead_letters || removes
    }
}
