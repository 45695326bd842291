//! Measures how many messages per second a member of a group polls and acknowledges.

use std::hint::black_box;
use std::path::Path;
use std::time::{Duration, Instant};

use cairnlog::{ConsumerOptions, ReadRequest, StartFrom};

use crate::amounts::Amounts;
use crate::report::{Figure, Report};
use crate::scene::{self, LONG, SMALL_BODY, TOPIC, TemporaryStore, body, per_second};
use crate::{Case, Result};

/// The most messages in a poll.
const POLLED: usize = 32;
/// How long a poll waits if there are no more messages.
const WAIT: Duration = Duration::from_millis(1);

const CONSUME: Figure = Figure {
    name: "consume 1 queue, 1 member",
    unit: "messages/s",
    floor: "read the same queue without a group",
    target: None,
};

struct Groups {
    store: TemporaryStore,
    amounts: Amounts,
    /// The number of groups so far.
    groups: u64,
}

/// Fills the queue.
pub(crate) fn prepare(path: &Path, amounts: Amounts) -> Result<Box<dyn Case>> {
    let mut options = scene::options();
    options.message_index_enable = false;
    let bytes = usize::try_from(amounts.consumed)? * 256;
    let store = TemporaryStore::new(&path.join("store"), &options, bytes)?;
    store.fill(amounts.consumed, &body(SMALL_BODY))?;
    Ok(Box::new(Groups { store, amounts, groups: 0 }))
}

impl Case for Groups {
    fn round(&mut self, report: &mut Report) -> Result<()> {
        let floor = self.read_all()?;
        report.add(CONSUME, self.consume()?, floor);
        Ok(())
    }
}

impl Groups {
    /// The baseline: reads the queue.
    fn read_all(&self) -> Result<f64> {
        let started = Instant::now();
        let mut next = 0;
        while next < i64::try_from(self.amounts.consumed)? {
            let request = ReadRequest::new(TOPIC, 0, next).max_messages(POLLED);
            let batch = self.store.store.read(&request)?;
            next = batch.next_offset();
            black_box(batch.messages());
        }
        Ok(per_second(self.amounts.consumed, started.elapsed()))
    }

    /// Polls and acknowledges all messages with a new group.
    fn consume(&mut self) -> Result<f64> {
        self.groups += 1;
        let mut options = ConsumerOptions::of_topic(TOPIC);
        options.start_from = StartFrom::First;
        let consumer = self.store.store.consumer(&format!("group-{}", self.groups), options)?;
        let started = Instant::now();
        let mut acknowledged = 0;
        while acknowledged < self.amounts.consumed {
            let deliveries = consumer.poll(POLLED, WAIT)?;
            if started.elapsed() > LONG {
                return Err("not every message was delivered".into());
            }
            let done = deliveries.iter().filter(|delivery| consumer.acknowledge(delivery)).count();
            acknowledged += done as u64;
        }
        Ok(per_second(acknowledged, started.elapsed()))
    }
}
