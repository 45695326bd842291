//! A move is no new message: a broadcasting consumer gets each one at most once.

use std::collections::BTreeSet;
use std::time::Duration;

use super::failure::{Checked, ensure};
use super::model::{Source, State};
use super::plan::TOPICS;
use super::run::Run;
use crate::{ConsumeMode, Consumer, ConsumerOptions, Filter, StartFrom};

/// A broadcasting consumer of all topics, in the process of the workers.
pub(super) struct Subscriber {
    pub(super) consumer: Consumer,
    /// The ids of the messages that it has got.
    seen: BTreeSet<String>,
}

impl Run {
    fn subscribe(&self) -> Checked<Subscriber> {
        let mut options = ConsumerOptions {
            mode: ConsumeMode::Broadcasting,
            start_from: StartFrom::First,
            ..ConsumerOptions::default()
        };
        for topic in TOPICS {
            options = options.subscribe(topic, Filter::all());
        }
        let consumer = self.process_of_workers().consumer("subscribers", options)?;
        Ok(Subscriber { consumer, seen: BTreeSet::new() })
    }

    /// It also gets each ready job that is still in its topic, moved or not.
    pub(super) fn broadcast(&mut self) -> Checked {
        self.store().dispatch_all()?;
        self.has_broadcast = true;
        let mut subscriber = self.subscriber.take().map_or_else(|| self.subscribe(), Ok)?;
        let Subscriber { consumer, seen } = &mut subscriber;
        while let Some(delivery) = consumer.poll(1, Duration::ZERO)?.pop() {
            ensure!(consumer.acknowledge(&delivery), "an acknowledgement fails", "of a broadcast");
            ensure!(seen.insert(delivery.id()), "a broadcast is repeated", "{}", delivery.id());
        }
        let model = &self.model;
        let missed = model.select(|it, job| {
            (it.source, it.state) == (Source::Topic, State::Ready)
                && !model.has_ttl_passed(it)
                && (!it.is_before(self.start()) || !model.has_group(job.topic))
                && self.setup.keeps_jobs()
                && job.id.as_ref().is_some_and(|id| !seen.contains(id))
        });
        let missed = missed.first().map(|index| model.describe(model.attempts[*index].job));
        ensure!(missed.is_none(), "a broadcast is missed", "{missed:?}");
        self.subscriber = Some(subscriber);
        Ok(())
    }
}
