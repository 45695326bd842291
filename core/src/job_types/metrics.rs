//! The metrics of jobs and of an outbox, in the text format of Prometheus.

use std::time::Duration;

use super::jobs::{GroupBacklog, JobState};
use crate::runtime::metrics::prometheus::{Text, escaped};

/// The rows in the table of an [`Outbox`](crate::Outbox).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct OutboxMetrics {
    /// The rows that wait for a relay.
    pub waiting: u64,
    /// The rows that the store has refused. Their column `error` says why.
    pub refused: u64,
    /// For how long the oldest row has waited. Zero if none waits.
    pub oldest_age: Duration,
}

impl GroupBacklog {
    /// The gauges of jobs, with the labels `store`, `group` and `topic`.
    pub(crate) fn to_prometheus(backlogs: &[Self], store: &str) -> String {
        let name = "cairnlog_jobs";
        let mut text = Text::new(store);
        text.begin(name, "Jobs that are not finished, by their state", "gauge");
        let rows = backlogs.iter().map(|Self { group, topic, counts }| {
            let group = escaped(group.as_deref().unwrap_or_default());
            let topic = escaped(topic);
            (format!(",group=\"{group}\",topic=\"{topic}\""), counts)
        });
        let rows: Vec<_> = rows.collect();
        for (labels, counts) in &rows {
            for (state, count) in [
                (JobState::Ready, counts.ready),
                (JobState::Running, counts.running),
                (JobState::Scheduled, counts.scheduled),
                (JobState::Dead, counts.dead),
            ] {
                text.value(name, &format!("{labels},state=\"{}\"", state.name()), count);
            }
        }
        let name = "cairnlog_oldest_ready_job_seconds";
        text.begin(name, "For how long the oldest ready job has been ready", "gauge");
        for (labels, counts) in &rows {
            text.value(name, labels, counts.oldest_ready_age.as_secs_f64());
        }
        let name = "cairnlog_paused";
        text.begin(name, "Whether the group gets no jobs of the topic", "gauge");
        rows.iter().for_each(|(labels, counts)| text.value(name, labels, u8::from(counts.paused)));
        text.text
    }
}

impl OutboxMetrics {
    /// The metrics in the text format of Prometheus, with the label `store`. It can be added to the
    /// text of [`Metrics::to_prometheus`](crate::Metrics::to_prometheus).
    #[must_use]
    pub fn to_prometheus(&self, store: &str) -> String {
        let name = "cairnlog_outbox_rows";
        let mut text = Text::new(store);
        text.begin(name, "Rows in the table of the outbox, by their state", "gauge");
        text.value(name, ",state=\"waiting\"", self.waiting);
        text.value(name, ",state=\"refused\"", self.refused);
        let name = "cairnlog_outbox_oldest_row_seconds";
        text.begin(name, "For how long the oldest row has waited for a relay", "gauge");
        text.value(name, "", self.oldest_age.as_secs_f64());
        text.text
    }
}
