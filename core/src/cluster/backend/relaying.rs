//! Appends the rows of outboxes. Brokers do not remember them, so a lock in the database keeps
//! relays apart.

use std::net::{Ipv4Addr, SocketAddr};

use super::Cluster;
use crate::backend::{OutboxRow, Relayed, Relaying, SentRows};
use crate::cluster::client::{now_ms, once_stored};
use crate::collections::OrderedMap;
use crate::runtime::error::Result;
use crate::types::message::Message;

/// The name of each outbox of a cluster.
const NAME: &str = "cluster";

impl Relaying for Cluster {
    fn check_job(&self, message: &Message<'_>) -> Result<i64> {
        self.producer.prepare(message)?;
        self.producer.encoder.level_ms(message)
    }

    fn add_outbox(&self) -> Result<String> {
        self.client().check().map(|()| NAME.to_owned())
    }

    fn has_outbox(&self, outbox: &str) -> Result<bool> {
        self.client().check().map(|()| outbox == NAME)
    }

    /// A broker does not say whether the program or an append has created a topic.
    fn awaits_priorities(&self, topic: &str) -> Result<bool> {
        let client = self.client();
        if client.known_route(topic).is_some_and(|route| route.has_priorities) {
            return Ok(false);
        }
        client.restore_priorities(topic)?;
        Ok(client.fresh_route(topic)?.is_none_or(|route| !route.has_priorities))
    }

    fn outbox_mark(&self, outbox: &str) -> Result<u64> {
        self.has_outbox(outbox)?.then_some(0).ok_or_else(Relayed::of_another_store)
    }

    fn confirm_rows(&self, _: &str, _: Relayed) -> Result<()> {
        Ok(())
    }

    fn append_rows(
        &self,
        _: &str,
        _: u64,
        rows: Vec<OutboxRow<'_>>,
        unsynced: &mut Vec<SentRows>,
    ) -> Result<Relayed> {
        let mut relayed = Relayed::default();
        let mut sent = Vec::new();
        let mut messages = Vec::new();
        for (index, row) in rows.into_iter().enumerate() {
            // With these two fields, a message keeps the properties that the store has given it.
            let prepare = |message: &Message<'_>| {
                let born_host = Some(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)));
                let born_timestamp_ms = Some(now_ms());
                self.producer.prepare(&Message { born_host, born_timestamp_ms, ..*message })
            };
            match row.decode().and_then(|job| Ok((job.id_text, job.with_message(&[], prepare)?))) {
                Ok((id, message)) => {
                    sent.push((index, id, String::from_utf8_lossy(row.topic)));
                    messages.push(message);
                }
                Err(error) => {
                    if !relayed.note_error(index, error) {
                        break;
                    }
                }
            }
        }
        let mut has_failed = false;
        let mut by_broker = OrderedMap::<Option<String>, Vec<usize>>::new();
        for ((index, id, topic), outcome) in
            sent.into_iter().zip(self.producer.append_each(messages))
        {
            match once_stored(outcome) {
                Ok(appended) => {
                    relayed.done.push(id.to_owned());
                    let route = self.client().known_route(&topic);
                    let broker =
                        route.and_then(|it| Some(it.queue(appended.queue_id)?.broker.name.clone()));
                    by_broker.entry(broker).or_default().push(index);
                }
                // The first failure has cancelled the later appends.
                Err(_) if has_failed => {}
                Err(error) => {
                    relayed.note_error(index, error);
                    has_failed = true;
                }
            }
        }
        for (broker, indexes) in by_broker {
            let sync = match broker {
                Some(broker) => self.flusher.begin_on(&broker)?,
                None => self.flusher.begin()?,
            };
            unsynced.push(SentRows { indexes, sync });
        }
        Ok(Relayed { count: relayed.done.len() as u32, ..relayed })
    }
}
