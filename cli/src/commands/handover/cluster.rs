//! How programs continue after the handover: their address, and what is weaker on a cluster for the
//! features that the store has used. `docs/reference/cluster.md` has all differences.

use std::collections::BTreeSet;

use cairnlog::{Preset, RecordView, Store, StoreOptions};

use super::plan::Plan;
use crate::broker;
use crate::failure::{Failure, Outcome};
use crate::output::Output;
use crate::rocketmq::{DEAD_LETTER_TOPIC_PREFIX, INNER_BATCH, SCHEDULE_TOPIC, TIMER_TOPIC};
use crate::sys::interrupt;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Feature {
    Appends,
    Groups,
    Delays,
    Recurring,
    UniqueKeys,
    Priorities,
    DeadLetters,
    Transactions,
    InnerBatches,
}

impl Feature {
    /// The features of a store's groups, and of the records that its log still has.
    pub(super) fn all_of(store: &Store, groups: &[String]) -> Result<BTreeSet<Self>, Failure> {
        let mut used = BTreeSet::from([Self::Appends]);
        used.extend((!groups.is_empty()).then_some(Self::Groups));
        for message in store.scan_records(store.min_offset())? {
            interrupt::check()?;
            // The broker meets a damaged record, too. `verify` reports it.
            let Ok(message) = message else { break };
            Self::collect(&message.record(), &mut used);
        }
        Ok(used)
    }

    fn collect(record: &RecordView<'_>, used: &mut BTreeSet<Self>) {
        used.extend(match &*record.topic() {
            SCHEDULE_TOPIC | TIMER_TOPIC => Some(Self::Delays),
            "RMQ_SYS_TRANS_HALF_TOPIC" => Some(Self::Transactions),
            topic => topic.starts_with(DEAD_LETTER_TOPIC_PREFIX).then_some(Self::DeadLetters),
        });
        used.extend((record.sys_flag() & INNER_BATCH != 0).then_some(Self::InnerBatches));
        used.extend(record.properties().filter_map(|(name, _)| match name {
            b"CAIRN_EVERY" => Some(Self::Recurring),
            b"CAIRN_UNIQUE" | b"CAIRN_RULE" => Some(Self::UniqueKeys),
            b"_SYS_MSG_PRIORITY_" => Some(Self::Priorities),
            _ => None,
        }));
    }

    fn weakness(self) -> &'static str {
        match self {
            Self::Appends => {
                "an append whose answer is lost fails with OUTCOME_UNKNOWN; flush waits for \
                 the broker's own sync; scan and read_at are refused"
            }
            Self::Groups => {
                "the jobs of a dead worker wait for the end of their lease; group_rate, \
                 group_max_in_flight, key_max_in_flight, results, broadcasting and job_state are \
                 refused"
            }
            Self::Delays => "delays and backoffs have whole seconds; delays needs topic and key",
            Self::Recurring => {
                "a recurring job runs only while a worker of its topic does; runs can overlap"
            }
            Self::UniqueKeys => {
                "unique_key, debounce and no_overlap are refused, so remove them from your program"
            }
            Self::Priorities => "priorities count on each broker alone",
            Self::DeadLetters => "dead letters can only be retried all at once, and not deleted",
            Self::Transactions => "a transaction needs producer_group, and can commit twice",
            Self::InnerBatches => "append_inner_batch is refused",
        }
    }
}

pub(super) fn print(
    output: &mut Output,
    plan: &Plan,
    options: &StoreOptions,
    used: &BTreeSet<Feature>,
) -> Outcome {
    let name_servers = plan.get("namesrvAddr").unwrap_or_default().trim().replace(';', ",");
    let name = plan.get("brokerName").unwrap_or_default();
    // A directory remembers its preset, and its transactions belong to one program.
    let group = format!("producer_group={}", broker::name_of(name.as_ref()));
    let named = [
        (options.preset == Preset::Jobs).then_some("preset=jobs"),
        used.contains(&Feature::Transactions).then_some(&*group),
    ];
    let named = named.into_iter().flatten().collect::<Vec<_>>().join("&");
    let mark = if named.is_empty() { "" } else { "?" };
    output.line("Your programs continue with this address in the place of the directory:")?;
    output.line(format!("  rocketmq://{name_servers}{mark}{named}"))?;
    output.line("For what this store has used, that is weaker (see docs/rocketmq.md):")?;
    used.iter().try_for_each(|feature| output.line(format!("  * {}.", feature.weakness())))
}
