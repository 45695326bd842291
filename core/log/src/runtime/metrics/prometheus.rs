//! Metrics in the text format of Prometheus.

use std::fmt::Write;

use super::{Histogram, Metrics};

/// The powers of two, in nanoseconds, up to which durations are counted.
const TIMES: std::ops::RangeInclusive<u32> = 8..=36;
/// The powers of two up to which the sizes of groups are counted.
const SIZES: std::ops::RangeInclusive<u32> = 1..=20;

impl Metrics {
    /// The metrics in the text format of Prometheus. All have the label `store`, because a program
    /// can have several stores. Serve each text at its own address: Prometheus refuses joined
    /// texts, because they repeat the names. For the counts of jobs, add the text of
    /// `Store::backlogs_to_prometheus`.
    #[must_use]
    pub fn to_prometheus(&self, store: &str) -> String {
        let mut text = Text::new(store);
        text.times("append", "Messages, by the time of their append", &self.append);
        text.times(
            "lock_wait",
            "Append calls that waited for others, by that time",
            &self.lock_wait,
        );
        text.times("sync", "Syncs of the log, by the time they took", &self.sync);
        text.times("dispatch_lag", "Messages, by the time to their queue", &self.dispatch_lag);
        text.times("consumer_lag", "Messages, by the time to a consumer", &self.consumer_lag);
        let name = "cairnlog_group_size_messages";
        text.begin(name, "Syncs of the log, by the messages that they made durable", "histogram");
        let limits = SIZES.map(|power| (1 << power, f64::from((1 << power) - 1)));
        text.histogram(name, &self.group_size, limits, 1.0);
        text.counter("messages", "Messages that were appended", self.messages);
        text.counter("bytes", "Bytes of their records", self.bytes);
        text.counter("refused", "Append calls that stored nothing", self.refused);
        text.counter("skipped_bytes", "Damaged bytes that scans have skipped", self.skipped_bytes);
        text.begin("cairnlog_fenced", "1 if the store refuses writes after a failure", "gauge");
        text.value("cairnlog_fenced", "", u8::from(self.fenced.is_some()));
        let name = "cairnlog_follower_lag_bytes";
        text.begin(name, "Bytes of the log after the position of a follower", "gauge");
        for (follower, lag_bytes) in &self.follower_lag_bytes {
            text.value(name, &format!(",follower=\"{follower}\""), lag_bytes);
        }
        text.text
    }
}

pub fn escaped(label: &str) -> String {
    label.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

pub struct Text {
    pub text: String,
    store: String,
}

impl Text {
    pub fn new(store: &str) -> Self {
        Self { text: String::new(), store: escaped(store) }
    }

    pub fn begin(&mut self, name: &str, what: &str, kind: &str) {
        self.text.push_str(&format!("# HELP {name} {what}.\n# TYPE {name} {kind}\n"));
    }

    pub fn value(&mut self, name: &str, more_labels: &str, value: impl std::fmt::Display) {
        let store = &self.store;
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, "{name}{{store=\"{store}\"{more_labels}}} {value}");
    }

    fn counter(&mut self, name: &str, what: &str, value: u64) {
        let name = format!("cairnlog_{name}_total");
        self.begin(&name, what, "counter");
        self.value(&name, "", value);
    }

    fn times(&mut self, name: &str, what: &str, times: &Histogram) {
        let name = format!("cairnlog_{name}_seconds");
        self.begin(&name, what, "histogram");
        let limits = TIMES.map(|power| (1 << power, (1u64 << power) as f64 * 1e-9));
        self.histogram(&name, times, limits, 1e-9);
    }

    /// Writes the values of a histogram. Each limit is the smallest value that is not counted, and
    /// its name.
    fn histogram(
        &mut self,
        name: &str,
        histogram: &Histogram,
        limits: impl Iterator<Item = (u64, f64)>,
        unit: f64,
    ) {
        let bucket = format!("{name}_bucket");
        for (limit, label) in limits {
            let below = histogram.buckets().take_while(|(max, _)| *max < limit);
            let count: u64 = below.map(|(_, count)| count).sum();
            self.value(&bucket, &format!(",le=\"{label}\""), count);
        }
        self.value(&bucket, ",le=\"+Inf\"", histogram.count());
        self.value(&format!("{name}_sum"), "", histogram.sum() as f64 * unit);
        self.value(&format!("{name}_count"), "", histogram.count());
    }
}
