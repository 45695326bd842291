//! Finds the topic or the group of a task by the name that its program writes, such as `mail.send`.
//!
//! A name is replaced only if the store has the replacement. So a misspelt name creates no topic.
//! If the store cannot be read, the name stays, and the command reports that itself.

use std::path::Path;

use cairnlog::{ConsumerOffsets, Store, StoreOptions, Topics};

use crate::command_store::with_store;
use crate::formats::consume_queue::ConsumeQueues;
use crate::log_search::LogSearch;
use crate::open;

/// The names that a user has typed for a store.
pub(crate) struct TypedNames<'a> {
    pub(crate) dir: &'a Path,
    pub(crate) topics: Vec<&'a mut String>,
    pub(crate) group: Option<&'a mut String>,
}

impl TypedNames<'_> {
    pub(crate) fn may_name_task(&self) -> bool {
        self.topics.iter().chain(&self.group).any(|name| !name.bytes().all(is_plain))
    }

    /// Replaces the names of tasks with those that the store has for them.
    pub(crate) fn resolve(self, options: &StoreOptions) {
        let Self { dir, mut topics, group } = self;
        let is_cluster = Store::is_cluster(dir);
        for topic in &mut topics {
            // Only a name that cannot be a topic is worth a count of all jobs.
            let counts_jobs = !is_legal(topic);
            replace(topic, &|name| {
                if is_cluster {
                    let queues = with_store(dir, options, |store| store.queues_of(name));
                    return queues.is_ok_and(|queues| !queues.is_empty());
                }
                has_topic(dir, options, name) || counts_jobs && has_backlog(dir, options, name)
            });
        }
        if let Some(group) = group {
            // The group of a queue of Django or Celery has the name of its topic.
            replace(group, &|name| {
                topics.iter().any(|topic| *topic == name) || !is_cluster && has_group(dir, name)
            });
        }
    }
}

/// Writes special characters as in a URL, as `escape` of the package for Python does.
pub(crate) fn escape(name: &str) -> String {
    let escaped =
        |byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") };
    name.bytes().map(escaped).collect()
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"_-".contains(&byte)
}

fn replace(name: &mut String, exists: &dyn Fn(&str) -> bool) {
    let escaped = escape(name);
    if escaped != *name && !(is_legal(name) && exists(name)) && exists(&escaped) {
        *name = escaped;
    }
}

/// Whether a topic or a group can have these characters.
fn is_legal(name: &str) -> bool {
    name.bytes().all(|byte| is_plain(byte) || b"%|".contains(&byte))
}

fn has_topic(dir: &Path, options: &StoreOptions, topic: &str) -> bool {
    let is_in_log = || LogSearch { dir, options }.has_topic(topic).unwrap_or(false);
    ConsumeQueues::of_topic(dir, topic).is_ok_and(|found| !found.queues.is_empty())
        || Topics::read(dir).is_ok_and(|topics| topics.get(topic).is_some())
        || Store::is_log_alone(dir).unwrap_or(false) && is_in_log()
}

/// A topic can have scheduled jobs or a group before it has a queue.
fn has_backlog(dir: &Path, options: &StoreOptions, topic: &str) -> bool {
    let rows = open::queues(dir, options).and_then(|reader| reader.backlogs_of(None, Some(topic)));
    rows.is_ok_and(|rows| !rows.is_empty())
}

fn has_group(dir: &Path, group: &str) -> bool {
    ConsumerOffsets::read(dir).is_ok_and(|offsets| offsets.groups().iter().any(|it| it == group))
}
