//! The store to which the command appends. A store of the log alone gets queues at the first
//! message that needs them, unless it would refuse that message.

use cairnlog::bindings::MessageCheck;
use cairnlog::{Message, Store, StoreOptions};
use parking_lot::{RwLock, RwLockReadGuard};

use super::copy::Kind;
use crate::arguments::Append;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome};
use crate::{log_alone, open};

pub(crate) struct Destination {
    store: RwLock<CommandStore>,
    /// `None` if the store had queues from the beginning.
    check: Option<MessageCheck>,
    /// The topic of `--priorities`, and their number.
    priorities: Option<(String, u32)>,
    /// Whether the command changes the store in a way that needs queues, also without a message.
    sets_up_jobs: bool,
    /// The schedule of `--every`.
    schedule: Option<String>,
}

impl Destination {
    /// `in_effect` has the settings of the store, too.
    pub(super) fn open(
        command: &Append,
        options: &StoreOptions,
        in_effect: &StoreOptions,
    ) -> Result<Self, Failure> {
        let store = CommandStore::open(&command.dir, options, open::joined)?;
        let check = store.is_log_alone().then(|| MessageCheck::new(&command.dir, in_effect));
        let priorities = command.topic.clone().zip(command.priorities);
        Ok(Self {
            store: RwLock::new(store),
            check: check.transpose()?,
            sets_up_jobs: priorities.is_some() || log_alone::need_queues(in_effect),
            priorities,
            schedule: command.every.clone(),
        })
    }

    pub(super) fn store(&self) -> RwLockReadGuard<'_, CommandStore> {
        self.store.read()
    }

    /// Call this before the first message.
    pub(super) fn begin(&self) -> Outcome {
        let store = self.store();
        match &self.priorities {
            Some((topic, _)) if store.is_log_alone() => Ok(Store::check_topic(topic)?),
            _ => self.create_topic(&store),
        }
    }

    /// Call this before each message. `queue_offset` is the one that it must get.
    pub(super) fn prepare(
        &self,
        message: &Message<'_>,
        line: u64,
        queue_offset: Option<u64>,
    ) -> Outcome {
        let Some(check) = &self.check else { return Ok(()) };
        let is_job = self.schedule.is_some()
            || Kind::of(message) == Kind::Plain && check.needs_queues(message);
        if !(is_job || self.sets_up_jobs) || !self.store().is_log_alone() {
            return Ok(());
        }
        if let Some(schedule) = &self.schedule {
            Store::check_schedule(schedule).map_err(|error| refused(line, &error))?;
        }
        if Kind::of(message) == Kind::Plain {
            let is_created = self.priorities.as_ref().is_some_and(|it| it.0 == message.topic);
            let priority = if is_created { 0 } else { message.priority };
            let checked = check.check(&Message { priority, ..*message });
            checked.map_err(|error| refused(line, &error))?;
        }
        let next = self.store().next_queue_offset(message.topic, message.queue_id.max(0)).get();
        if let Some(wanted) = queue_offset.filter(|it| *it != next && message.priority == 0) {
            let why = format!("the next queue offset is {next}, and not {wanted}");
            return Err(Failure::failed(format!("cannot append line {line}"), why));
        }
        self.need_queues()
    }

    /// Call this if all messages were appended. There may have been none.
    pub(super) fn finish(&self) -> Outcome {
        if self.sets_up_jobs { self.need_queues() } else { Ok(()) }
    }

    fn need_queues(&self) -> Outcome {
        let mut store = self.store.write();
        if !store.is_log_alone() {
            return Ok(());
        }
        store.need_queues()?;
        self.create_topic(&store)
    }

    fn create_topic(&self, store: &Store) -> Outcome {
        let Some((topic, count)) = &self.priorities else { return Ok(()) };
        Ok(store.create_priority_topic(topic, *count)?)
    }
}

pub(super) fn refused(line: u64, error: &cairnlog::Error) -> Failure {
    let mut why = error.to_string();
    if let Some(placed) = error.appended() {
        why.push_str(&format!(
            " (the message is in the log at physical offset {})",
            placed.physical_offset
        ));
    }
    Failure::failed(format!("cannot append line {line}"), why)
}
