//! The thread of a consumer, which sends the ends of leases and renews the others.
//!
//! A renewal replaces the handle of a message. Only this thread uses handles, so an acknowledgement
//! always has the newest one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::Session;
use super::leases::{Blame, Ending, Handle, Job, Lease, State};
use super::side_by_side::MAX_AT_ONCE;
use super::sources::CHECK_INTERVAL;
use crate::cluster::client::{Answer, Call, Client, RETRY_AFTER, Slot};
use crate::collections::{OrderedMap, Sort};
use crate::delivery::group::{Failure, Reason, TIMED_OUT, first_id, warn_of_long_job};
use crate::protocol::remoting::Request;
use crate::runtime::service::{Signal, Wake};

/// The most acknowledgements in one request.
const MAX_ACKNOWLEDGED: usize = 4096;
/// A short visibility timeout makes a lease no shorter than this. A lease is lost if its process
/// stalls for half of it, so the tests have a longer one.
const LEAST_LEASE_MS: u64 = if cfg!(test) { 24_000 } else { 5000 };

impl Session {
    /// How long the broker hides a message at a time. If the process is stopped, its messages
    /// should not stay hidden much longer than their visibility timeout.
    pub(super) fn lease(&self) -> Duration {
        let lease = Duration::from_millis(self.client.options.cluster_lease_ms);
        match self.options.timeout() {
            Duration::ZERO => lease,
            timeout => lease.min(timeout.max(Duration::from_millis(LEAST_LEASE_MS))),
        }
    }

    pub(super) fn keep(&self, signal: &Signal) {
        let mut pause = None;
        while signal.wait(pause) != Wake::Stopped {
            let is_all_sent = self.send_ends();
            self.renew_leases();
            self.changed.count_up();
            let next = self.leases.lock().next_look;
            pause = next.map(|next| next.saturating_duration_since(Instant::now()));
            if !is_all_sent && !signal.rest(RETRY_AFTER) {
                pause = Some(Duration::ZERO);
            }
        }
    }

    /// Returns false if some must be sent again.
    fn send_ends(&self) -> bool {
        let mut acknowledged = OrderedMap::<_, Vec<_>>::new();
        let mut calls = Vec::new();
        let mut leases = self.leases.lock();
        let now = Instant::now();
        let count = leases.ended.len();
        let mut lapsed = Vec::new();
        for (order, id) in &leases.ended {
            let Some(lease) = leases.all.get(id) else { continue };
            let handle = lease.handle.clone();
            match lease.state {
                _ if lease.ends <= now && handle.broker.is_down() => lapsed.push(*order),
                _ if handle.broker.is_down() => {}
                State::Hidden(time) => {
                    calls.push((self.hide(&handle, time), vec![(*order, handle)]))
                }
                _ => acknowledged
                    .entry(handle.broker.name.clone())
                    .or_default()
                    .push((*order, handle)),
            }
        }
        leases.has_lost_one |= !lapsed.is_empty();
        drop(leases);
        for part in acknowledged.values().flat_map(|all| all.chunks(MAX_ACKNOWLEDGED)) {
            calls.push((self.acknowledgement(part), part.to_vec()));
        }
        let begun = calls
            .iter()
            .filter_map(|(call, ends)| Some((Client::begin(&ends.first()?.1.broker, call), ends)));
        let mut done = lapsed;
        for (answer, ends) in begun.collect::<Vec<_>>() {
            let answer = self.client.wait(&answer).and_then(Answer::accepted);
            let mut leases = self.leases.lock();
            // A refusal is final once the lease is over.
            let is_over = |order: &u64| {
                let lease = leases.ended.get(order).and_then(|id| leases.all.get(id));
                answer.is_ok() || lease.is_none_or(|lease| lease.ends <= now)
            };
            let before = done.len();
            done.extend(ends.iter().map(|(order, _)| *order).filter(is_over));
            if let Err(error) = answer {
                leases.has_lost_one |= done.len() > before;
                leases.last_error = Some(error);
            }
        }
        let mut leases = self.leases.lock();
        let mut orderly = Vec::new();
        for order in &done {
            let lease = leases.ended.remove(order).and_then(|id| leases.all.remove(&id));
            orderly.extend(lease.map(|lease| lease.handle).filter(Handle::is_orderly));
        }
        drop(leases);
        for handle in &orderly {
            // A broker does not notify anyone when an orderly queue is free again.
            self.scheduler.lock().free_queue_of(handle);
        }
        done.len() == count
    }

    /// One request for messages of one broker. It has a set of bits for each queue of each POP.
    fn acknowledgement(&self, ends: &[(u64, Handle)]) -> Call {
        let mut sets = OrderedMap::<_, Vec<u8>>::new();
        for (_, it) in ends {
            let pop = (
                &*it.topic,
                it.queue_id,
                it.start,
                it.pop_time_ms,
                it.invisible_ms,
                it.revive_queue,
            );
            let bits = sets.entry(pop).or_default();
            let bit = (it.offset - it.start) as usize;
            bits.resize(bits.len().max(bit / 8 + 1), 0);
            bits.iter_mut().skip(bit / 8).take(1).for_each(|byte| *byte |= 1 << (bit % 8));
        }
        let set = |((topic, queue_id, start, pop_time_ms, invisible_ms, revive_queue), bits)| {
            json!({
                "c": &*self.copies.group, "t": topic, "r": "0", "q": queue_id, "so": start,
                "pt": pop_time_ms, "it": invisible_ms, "rq": revive_queue,
                "b": BASE64_STANDARD.encode(bits),
            })
        };
        let sets: Vec<Value> = sets.into_iter().map(set).collect();
        let broker = ends.first().map(|(_, handle)| &handle.broker.name);
        Call::new(Request::Acknowledge)
            .body(json!({ "brokerName": broker, "acks": sets }).to_string())
    }

    /// The request that hides a message for this time from now.
    fn hide(&self, handle: &Handle, time: Duration) -> Call {
        let Handle {
            broker,
            topic,
            queue_id,
            offset,
            start,
            pop_time_ms,
            invisible_ms,
            revive_queue,
        } = handle;
        let name = &broker.name;
        let words = format!(
            "{start} {pop_time_ms} {invisible_ms} {revive_queue} 0 {name} {queue_id} {offset}"
        );
        Call::new(Request::Hide)
            .on(topic, *queue_id)
            .with("consumerGroup", &self.copies.group)
            .with("offset", offset)
            .with("extraInfo", words)
            .with("invisibleTime", time.as_millis())
    }

    /// Renews leases of which half is over, and ends those whose visibility timeout has passed.
    fn renew_leases(&self) {
        let mut leases = self.leases.lock();
        let now = Instant::now();
        let length = self.lease();
        if leases.next_look.take_if(|next| *next <= now).is_none() {
            return;
        }
        leases.remove_lapsed(now);
        let long = leases.take_long(now);
        let mut renewed = Vec::new();
        let mut overdue = Vec::new();
        for (id, lease) in
            leases.all.iter().filter(|(_, it)| it.is_running() && !it.has_failed_to_end)
        {
            if lease.state == State::Held && lease.due.is_some_and(|due| due <= now) {
                overdue.push(*id);
            } else if lease.ends <= now + length * 5 / 8 && !lease.handle.broker.is_down() {
                renewed.push((*id, lease.handle.clone()));
            }
        }
        drop(leases);
        for Job { message, topic, .. } in &long {
            let id = first_id(&message.topic(), message);
            warn_of_long_job(&self.copies.group, topic, &id, Some(std::process::id()), 1);
        }
        let begin = |(id, handle): &(u64, Handle)| -> (u64, Arc<Slot<Answer>>) {
            (*id, Client::begin(&handle.broker, &self.hide(handle, length)))
        };
        for (id, answer) in renewed.iter().map(begin).collect::<Vec<_>>() {
            let renewal = self.client.wait(&answer).and_then(Answer::accepted).and_then(|it| {
                Ok((it.number("popTime")?, it.number("invisibleTime")?, it.number("reviveQid")?))
            });
            match (renewal, self.leases.lock().all.get_mut(&id)) {
                (Ok(new), Some(lease)) => {
                    let handle = &mut lease.handle;
                    (handle.pop_time_ms, handle.invisible_ms, handle.revive_queue) = new;
                    handle.start = handle.offset;
                    lease.ends = now + length;
                }
                (Err(error), _) => self.warn(&error, "the lease of a message was not renewed"),
                (Ok(_), None) => {}
            }
        }
        overdue.sort_unstable();
        overdue.into_iter().for_each(|id| self.time_out(id));
        self.carry_out_owed();
        let mut leases = self.leases.lock();
        let now = Instant::now();
        let time_of = |lease: &Lease| {
            let pause = if lease.handle.broker.is_down() { CHECK_INTERVAL } else { RETRY_AFTER };
            let renewal =
                [lease.ends.checked_sub(length / 2), lease.due].into_iter().flatten().min();
            match &lease.owed {
                Some((_, at)) if !lease.handle.broker.is_down() => *at,
                Some(_) => now + pause,
                None if lease.has_failed_to_end => lease.ends.max(now + pause),
                None => renewal.unwrap_or(lease.ends).max(now + pause),
            }
        };
        if let Some(next) = leases.all.values().filter(|it| it.is_running()).map(time_of).min() {
            leases.check_by(next);
        }
    }

    /// Carries out the first owed ending. If its copy is delayed, further such endings go with
    /// it. A copy can take long, so renewals can run after each call.
    fn carry_out_owed(&self) {
        let leases = self.leases.lock();
        let now = Instant::now();
        let up = leases.all.iter().filter(|(_, it)| it.is_running() && !it.handle.broker.is_down());
        let owed = up.filter_map(|(id, it)| Some((*id, it, it.owed.as_ref()?)));
        let mut due: Vec<_> = owed.filter(|(.., (_, at))| *at <= now).collect();
        due.order_by(|(id, _, (_, at))| (*at, *id));
        let is_delayed = |(_, it, (ending, _)): &(u64, &Lease, &(Ending, Instant))| {
            self.is_delayed(ending, it.job.attempts)
        };
        if due.first().is_some_and(is_delayed) {
            due.retain(is_delayed);
            due.truncate(MAX_AT_ONCE);
        } else {
            due.truncate(1);
        }
        let endings: Vec<_> =
            due.into_iter().map(|(id, it, (ending, _))| (id, it.state, ending.clone())).collect();
        drop(leases);
        for error in self.end_attempts(&endings).into_iter().filter_map(Result::err) {
            self.warn(&error, "the retry or the dead letter of a job is not stored yet");
        }
    }

    /// For a listener, the end of the visibility timeout is a failed attempt. Else it is a crash.
    fn time_out(&self, id: u64) {
        let ending = if self.is_listener {
            Ending::Failed(Failure::Retry, Reason::new(TIMED_OUT, ""))
        } else {
            Ending::GivenBack(Blame::Crash)
        };
        self.end_or_forget(id, ending);
    }
}
