//! Appends the rows of outboxes. Brokers do not remember them, so a lock in the database keeps
//! relays apart.

use std::net::{Ipv4Addr, SocketAddr};

use super::Cluster;
use crate::backend::{OutboxRow, Relayed, Relaying};
use crate::cluster::client::{now_ms, once_stored};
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

    fn relay(&self, outbox: &str, _: Option<u64>, rows: Vec<OutboxRow<'_>>) -> Result<Relayed> {
        self.client().check()?;
        if outbox != NAME {
            return Err(Relayed::of_another_store());
        }
        let (mut relayed, mut sent, mut messages) = (Relayed::default(), Vec::new(), Vec::new());
        for (index, row) in rows.into_iter().enumerate() {
            // With these two fields, a message keeps the properties that the store has given it.
            let prepare = |message: &Message<'_>| {
                let born_host = Some(SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)));
                let born_timestamp_ms = Some(now_ms());
                self.producer.prepare(&Message { born_host, born_timestamp_ms, ..*message })
            };
            match row.decode().and_then(|job| Ok((job.id_text, job.with_message(&[], prepare)?))) {
                Ok((id, message)) => {
                    sent.push((index, id));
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
        for ((index, id), outcome) in sent.into_iter().zip(self.producer.append_each(messages)) {
            match once_stored(outcome) {
                Ok(_) => relayed.done.push(id.to_owned()),
                // The first failure has cancelled the later appends.
                Err(_) if has_failed => {}
                Err(error) => {
                    relayed.note_error(index, error);
                    has_failed = true;
                }
            }
        }
        if !relayed.done.is_empty() {
            self.flusher.begin()?.wait()?;
        }
        Ok(Relayed { count: relayed.done.len() as u32, ..relayed })
    }
}
