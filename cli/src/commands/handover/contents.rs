//! Settings and warnings that no option of the store decides: they follow from what the store
//! contains, and from defaults of a broker that differ from the store's behaviour.

use super::plan::Plan;
use super::survey::Survey;
use crate::rocketmq::{LIGHT_QUEUE_PREFIX, RETRY_TOPIC_PREFIX};

/// The longest topic to which a broker appends. Retry topics can be longer.
const MAX_TOPIC_BYTES: usize = 127;

pub(super) fn decide(plan: &mut Plan, survey: &Survey) {
    timer(plan, survey);
    plan.recommend("enablePropertyFilter", true, "the broker refuses filters in SQL");
    plan.recommend("maxMsgsNumBatch", 1024, "a search by key returns at most that many messages");
    queues(plan, survey);
    groups(plan, survey);
    if survey.open_transactions > 0 {
        plan.warn(
            "the broker appends an open transaction again at each check, up to transactionCheckMax \
             times, also if no producer of its group is connected",
        );
    }
}

fn timer(plan: &mut Plan, survey: &Survey) {
    // The store writes the timer wheel with this precision.
    plan.require("timerPrecisionMs", 1000);
    if let Some(bytes) = survey.files.timer_log_bytes.last() {
        plan.require("mappedFileSizeTimerLog", bytes);
    }
    plan.expect("timerWheelEnable", true, "messages with a delivery time are never delivered");
    plan.recommend("timerMaxDelaySec", i32::MAX, "the broker refuses longer delays");
    plan.recommend("recallMessageEnable", true, "delayed messages cannot be cancelled");
    let effect = "the broker drops a due message after three failed appends";
    plan.recommend("timerEnableRetryUntilSuccess", true, effect);
    plan.differs("delivers expired messages, and leaves recurring jobs to cairnlog's workers");
    if survey.waiting > 0 {
        plan.differs(
            "drops delayed messages that are 7 days overdue: if it starts that late, repeat this \
             command first",
        );
    }
}

fn queues(plan: &mut Plan, survey: &Survey) {
    // Without these settings, the broker would miss the offsets of all groups.
    if survey.settings.has_light_offsets {
        plan.require("enableLmq", true);
        plan.require("enableMultiDispatch", true);
    } else {
        plan.expect("enableLmq", false, "the broker does not find the offsets of the groups");
        plan.warn_of(
            "the broker runs without enableLmq, and may not serve these light queues",
            survey.topics.iter().filter(|topic| topic.starts_with(LIGHT_QUEUE_PREFIX)),
        );
    }
    // Units point into these files. Without them, filters by tag would skip messages.
    if let Some(bytes) = survey.files.queue_extension_bytes.last() {
        plan.require("enableConsumeQueueExt", true);
        plan.require("mappedFileSizeConsumeQueueExt", bytes);
    }
    let is_too_long =
        |topic: &&String| topic.len() > MAX_TOPIC_BYTES && !topic.starts_with(RETRY_TOPIC_PREFIX);
    plan.warn_of(
        "the broker refuses new messages and drops delayed ones for topics of more than 127 bytes",
        survey.topics.iter().filter(is_too_long),
    );
    plan.warn_of(
        "only POP consumers of RocketMQ 5.5 obey the priorities of these topics",
        &survey.topics_with_priorities,
    );
}

fn groups(plan: &mut Plan, survey: &Survey) {
    let effect = "a group with _ in its name can get the redelivered jobs of another one";
    plan.recommend("enableRetryTopicV2", true, effect);
    let is_group = |name: &str| survey.settings.progress.iter().any(|it| it.group == name);
    let mut retried = survey.topics.iter().filter_map(|it| it.strip_prefix(RETRY_TOPIC_PREFIX));
    // An earlier broker may have left jobs under the ambiguous names.
    if !retried.any(|name| {
        name.match_indices('_').any(|(at, _)| is_group(&name[..at]))
            && !is_group(name)
            && !name.contains('+')
    }) {
        plan.recommend("retrieveMessageFromPopRetryTopicV1", false, effect);
    }
    plan.warn_of(
        "a cluster has no pauses. Keep the workers stopped, or run mqadmin updateSubGroup with \
         --consumeEnable false. Otherwise the broker delivers the jobs of these paused groups",
        &survey.paused_groups,
    );
    let progress = &survey.settings.progress;
    let done = progress.iter().filter(|group| group.done > 0);
    plan.warn_of(
        "the broker does not know acknowledgements after a group's first unacknowledged message, \
         and delivers these messages again",
        done.map(|group| format!("{} for {}", group.done, group.group)),
    );
    plan.warn_of(
        "the broker counts the attempts in orderly queues from 0 again for these groups",
        progress.iter().filter(|group| group.has_attempts).map(|group| &group.group),
    );
    plan.warn_of(
        "a broker loses messages if the consumers of a group have different filters, as these had",
        progress.iter().filter(|group| group.has_mixed_filters).map(|group| &group.group),
    );
}
