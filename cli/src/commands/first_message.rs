//! Lets `consume` and `work` wait in a store of the log alone, until it has a message for them.

use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{ConsumerOptions, StartFrom, Store};

use crate::arguments::Member;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome, report};
use crate::log_search::has_message_for;
use crate::names;

/// How often to look for new messages.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns true when the store has queues, and false if none of the topics gets a message within
/// `patience`. Stops waiting if `check` fails. `check_work` must fail if the work would.
pub(super) fn wait_for_queues(
    store: &mut CommandStore,
    member: &Member,
    options: &mut ConsumerOptions,
    patience: Duration,
    check: &dyn Fn() -> Outcome,
    check_work: &dyn Fn() -> Outcome,
) -> Result<bool, Failure> {
    if !store.is_log_alone() {
        return Ok(true);
    }
    Store::check_consumer(&member.group, options)?;
    let mut searched = store.max_offset();
    // Retention may have removed all messages of a topic.
    let is_used = |topic: &String| !Store::queue_ends_at_removal(&member.dir, topic).is_empty();
    if !member.topics.iter().any(is_used) && !has_message(store, member, None)? {
        member.topics.iter().for_each(|topic| report(&names::no_topic(&member.dir, topic)));
        if options.start() == StartFrom::Last && !store.has_got_queues()? {
            // Otherwise its next run would skip the messages that come until then.
            store.begin_group_without_queues(&member.group, &member.topics)?;
        }
        let begun = Instant::now();
        while !store.has_got_queues()? {
            let end = store.max_offset();
            if end > searched && has_message(store, member, Some(searched.get()))? {
                break;
            }
            searched = end;
            let left = patience.saturating_sub(begun.elapsed());
            if left.is_zero() {
                return Ok(false);
            }
            check()?;
            thread::sleep(POLL_INTERVAL.min(left));
        }
        // The topics were empty when the command began, so all their messages are new.
        if options.start() == StartFrom::Last {
            options.start_from = StartFrom::First;
        }
    }
    check_work()?;
    store.need_queues().map(|()| true)
}

fn has_message(store: &CommandStore, member: &Member, from: Option<u64>) -> Result<bool, Failure> {
    let log = store.search().snapshot()?;
    for topic in &member.topics {
        if has_message_for(&log, topic, from)? {
            return Ok(true);
        }
    }
    Ok(false)
}
