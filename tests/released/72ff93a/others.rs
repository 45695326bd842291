//! Names the documented items that this release has added, and that none of its tests, examples or
//! bindings uses. Also fixes the types of its public maps. It is only compiled.

use std::collections::BTreeMap;
use std::time::Duration;

use cairnlog::*;

pub const NAMES: [&str; 3] = [PROPERTY_FINISHES, PROPERTY_OUTBOX_ID, PROPERTY_RESULT];
pub const SIZES: [u64; 2] = [MIN_SEGMENT_SIZE_BYTES, MAX_SEGMENT_SIZE_BYTES];

pub fn maps(options: &ConsumerOptions, topic: &TopicConfig) {
    let _: &BTreeMap<String, Filter> = &options.subscriptions;
    let _: &BTreeMap<String, String> = &topic.attributes;
}

pub fn state(topic: &TopicConfig, report: &RecoveryReport) {
    let _: &String = &topic.topic_filter_type;
    let _: i32 = topic.topic_sys_flag;
    let _: PhysicalOffset = report.walked_from;
}

pub fn counts(backlog: &GroupBacklog, outbox: &OutboxMetrics, metrics: &Metrics) {
    let _: &Option<String> = &backlog.group;
    let _: &String = &backlog.topic;
    let _: &Backlog = &backlog.counts;
    let _: [u64; 2] = [outbox.waiting, outbox.refused];
    let _: Duration = outbox.oldest_age;
    let _: &Histogram = &metrics.lock_wait;
}

pub fn outbox(outbox: &Outbox, relay: &mut Relay, store: &Store, rows: &[Row]) {
    let _: Vec<Statement> = outbox.schema();
    let _: Result<(String, Statement)> = outbox.insert(store, &Message::new("topic", b""));
    let _: Result<u64> = outbox.relay(store, |_: &Statement| Ok(Vec::<Row>::new()));
    let _: Relay = outbox.begin_relay();
    let _: Duration = outbox.pause();
    let _: Result<OutboxMetrics> = Outbox::metrics(rows);
    let _: Option<&Statement> = relay.statement();
    let _: Result<()> = relay.advance(store, rows);
}

pub fn secret() -> Secret {
    Secret::from("text")
}
