//! The acknowledgements of a session that the leader may not know.
//!
//! An acknowledgement enters this list if no answer confirms it: it went through an offer or a
//! notice, or no process could lead. Each poll and each commit names it again, and a new leader
//! gets a claim for it. It leaves the list with the first answer.
//!
//! The list outlives the consumers, so a consumer can close while no process can lead.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::held::{MessageKey, key_of};
use crate::collections::OrderedMap;
use crate::delivery::group::Receipt;
use crate::shared::leader::members::{Joining, MemberEpoch};
use crate::sys::FileLock;
use crate::sys::sync::Mutex;

type Receipts = BTreeMap<MessageKey, Receipt>;

/// The acknowledgements, by the number of their consumer. No other lock is taken under this one.
/// A consumer moves a message to or from this list under the lock of its held messages.
#[derive(Debug, Default)]
pub(super) struct Unconfirmed(Mutex<OrderedMap<u64, OfConsumer>>);

#[derive(Debug, Default)]
struct OfConsumer {
    receipts: Receipts,
    /// `None` while the consumer itself tells the leader.
    closed: Option<Closed>,
}

/// How the session joins a group in place of a closed consumer.
#[derive(Debug)]
struct Closed {
    joining: Joining,
    /// The number of the last attempt to join.
    epoch: u64,
    /// The lock that makes the next leader wait for the claims.
    _mark: Option<FileLock>,
}

impl Unconfirmed {
    pub(super) fn add(&self, consumer: u64, key: MessageKey, receipt: Receipt) {
        self.0.lock().entry(consumer).or_default().receipts.insert(key, receipt);
    }

    pub(super) fn remove(&self, consumer: u64, key: &MessageKey) {
        if let Some(own) = self.0.lock().get_mut(&consumer) {
            own.receipts.remove(key);
        }
    }

    pub(super) fn of(&self, consumer: u64) -> Vec<Receipt> {
        let all = self.0.lock();
        all.get(&consumer).map_or_else(Vec::new, |own| own.receipts.values().cloned().collect())
    }

    /// Removes all acknowledgements of a consumer, and returns them.
    pub(super) fn take(&self, consumer: u64) -> Receipts {
        let own = self.0.lock().remove(&consumer);
        own.unwrap_or_default().receipts
    }

    /// Call this when the leader knows that these messages are done.
    pub(super) fn confirm(&self, consumer: u64, done: &[Receipt]) {
        let mut all = self.0.lock();
        let Some(own) = all.get_mut(&consumer) else { return };
        for receipt in done {
            if let Entry::Occupied(found) = own.receipts.entry(key_of(receipt))
                && found.get() == receipt
            {
                found.remove();
            }
        }
    }

    /// Adds the acknowledgements of a closed consumer.
    pub(super) fn add_closed(
        &self,
        consumer: u64,
        receipts: Receipts,
        joining: Joining,
        mark: Option<FileLock>,
    ) {
        let closed = Some(Closed { joining, epoch: 0, _mark: mark });
        self.0.lock().insert(consumer, OfConsumer { receipts, closed });
    }

    /// The numbers of the closed consumers.
    pub(super) fn closed(&self) -> Vec<u64> {
        let all = self.0.lock();
        all.iter().filter(|(_, own)| own.closed.is_some()).map(|(number, _)| *number).collect()
    }

    /// Begins an attempt to join in place of a closed consumer. `None` if all its acknowledgements
    /// are confirmed.
    pub(super) fn begin_joining(&self, consumer: u64) -> Option<(MemberEpoch, Joining)> {
        let mut all = self.0.lock();
        let own = all.get_mut(&consumer)?;
        let closed = own.closed.as_mut()?;
        closed.epoch += 1;
        let claims = own.receipts.values().cloned().collect();
        let member = MemberEpoch { id: consumer, epoch: closed.epoch };
        Some((member, Joining { claims, ..closed.joining.clone() }))
    }
}
