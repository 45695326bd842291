//! `consume`: prints the messages that a consumer group has not consumed yet, as a member of the
//! group.
//!
//! A message is consumed when standard output has taken it. If standard output is a pipe, its
//! reader must also have read the message. However the command ends, all other messages are
//! redelivered.
//!
//! A pipe gets the next message only when the last one is read. Its reader takes all that is there,
//! also if it wants only one line. The messages of a pack are printed and consumed together.

use std::borrow::Cow;
use std::thread;
use std::time::{Duration, Instant};

use cairnlog::{Consumer, ConsumerOptions, Delivery, MessageView, Status, Store, StoreOptions};

use super::first_message::wait_for_queues;
use crate::arguments::Consume;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome, report};
use crate::output::Output;
use crate::sys::interrupt;
use crate::sys::pipe::{self, Pipe};
use crate::{names, open};

/// The most messages that are polled, printed and acknowledged together, except in a pipe.
const BATCH_MESSAGES: usize = 256;
/// How often a waiting command checks for Ctrl-C.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a message can stay unread before this command redelivers it.
const MAX_UNREAD_MS: u64 = 365 * 24 * 3_600_000;

pub(crate) fn run(command: &Consume, options: &StoreOptions) -> Outcome {
    let mut defaults = ConsumerOptions::default();
    defaults.consume_timeout_ms = MAX_UNREAD_MS;
    // A message that no reader has taken cannot be the cause of the command's end.
    defaults.max_crashes = 0;
    let consumer_options = command.member.options(defaults)?;
    let mut store = CommandStore::open(&command.member.dir, options, open::existing)?;
    let consumed = consume(command, &mut store, consumer_options);
    // This also makes the last acknowledgements durable.
    let closed = store.close();
    consumed?;
    Ok(closed?)
}

fn consume(command: &Consume, store: &mut CommandStore, mut options: ConsumerOptions) -> Outcome {
    let patience =
        if command.follow { Duration::MAX } else { Duration::from_millis(command.timeout) };
    let check = || {
        interrupt::check()?;
        pipe::check_reader()
    };
    if !wait_for_queues(store, &command.member, &mut options, patience, &check, &|| Ok(()))? {
        return Ok(());
    }
    open::wait_dispatched(store)?;
    // On a cluster, the consumer creates its topics.
    let is_cluster = Store::is_cluster(&command.member.dir);
    if is_cluster {
        for topic in &command.member.topics {
            if store.queues_of(topic)?.is_empty() {
                report(&format!("the cluster has no message of topic {topic}"));
            }
        }
    }
    let consumer = store.consumer(&command.member.group, options)?;
    if !is_cluster {
        for topic in &command.member.topics {
            names::check_topic(&command.member.dir, store.search().options, topic, None)?;
        }
    }
    let mut printed = Printed::new();
    let ended = print_all(command, &consumer, &mut printed);
    // Acknowledge what was read before the reader ended, or before Ctrl-C.
    let acknowledged = printed.acknowledge(&consumer);
    consumer.close();
    ended.and(acknowledged)?;
    if printed.has_damage { Err(Failure::Damage) } else { Ok(()) }
}

/// Prints until the reader has the requested number of messages, or no message arrives in time.
fn print_all(command: &Consume, consumer: &Consumer, printed: &mut Printed) -> Outcome {
    let mut left = command.max.unwrap_or(u64::MAX);
    let patience = Duration::from_millis(command.timeout);
    let mut last_message = Instant::now();
    let per_batch = if printed.pipe.is_some() { 1 } else { BATCH_MESSAGES };
    loop {
        interrupt::check()?;
        printed.acknowledge(consumer)?;
        if printed.is_unread() {
            printed.wait_for_reader();
            continue;
        }
        if left == 0 {
            return Ok(());
        }
        let max = usize::try_from(left).map_or(per_batch, |left| left.min(per_batch));
        let mut batch = consumer.poll(max, Duration::ZERO)?;
        if batch.is_empty() {
            // There is time to make the group's offsets durable.
            consumer.commit()?;
            let waited = last_message.elapsed();
            let is_due = !command.follow && waited >= patience;
            if is_due && consumer.is_drained() {
                return Ok(());
            }
            pipe::check_reader()?;
            let slice = if command.follow || is_due {
                POLL_INTERVAL
            } else {
                POLL_INTERVAL.min(patience - waited)
            };
            batch = consumer.poll(max, slice)?;
        }
        if !batch.is_empty() {
            left = left.saturating_sub(batch.len() as u64);
            last_message = Instant::now();
            printed.print(command, batch)?;
        }
    }
}

/// What a delivery prints.
enum Printable<'a> {
    Body(Cow<'a, [u8]>),
    Pack(Vec<MessageView>),
}

/// The messages that were printed.
struct Printed {
    output: Output,
    pipe: Option<Pipe>,
    /// The last batch, until it is acknowledged.
    unread: Vec<Delivery>,
    /// The time until the next check of the pipe.
    pause: Duration,
    /// Whether a body could not be decompressed.
    has_damage: bool,
}

impl Printed {
    fn new() -> Self {
        let output = Output::new();
        let pipe = Pipe::of_stdout();
        Self { output, pipe, unread: Vec::new(), pause: pipe::FIRST_PAUSE, has_damage: false }
    }

    fn print(&mut self, command: &Consume, batch: Vec<Delivery>) -> Outcome {
        let mut printed = Vec::with_capacity(batch.len());
        for delivery in batch {
            let record = delivery.message().record();
            let packed = record.is_pack().then(|| delivery.message().unpack()).transpose();
            let found = packed.and_then(|packed| match packed {
                Some(messages) => Ok(Printable::Pack(messages)),
                None => command.shape.body_of(&record).map(Printable::Body),
            });
            match found {
                Ok(Printable::Body(body)) => self.output.message(&command.shape, &record, &body)?,
                Ok(Printable::Pack(messages)) => {
                    for message in &messages {
                        self.output.message(&command.shape, &message.record(), message.body())?;
                    }
                }
                Err(error) if error.status() == Status::Corruption => {
                    self.give_up(&delivery, &error.to_string())?;
                    continue;
                }
                Err(error) => return Err(error.into()),
            }
            printed.push(delivery);
        }
        self.output.flush()?;
        self.unread = printed;
        self.pause = pipe::FIRST_PAUSE;
        Ok(())
    }

    /// Makes a dead letter of a message that no attempt can print, so that it blocks no other.
    fn give_up(&mut self, delivery: &Delivery, why: &str) -> Outcome {
        delivery.note_error(why);
        delivery.give_up()?;
        report(&format!("message {} has failed: {why}", delivery.id()));
        self.has_damage = true;
        Ok(())
    }

    fn wait_for_reader(&mut self) {
        thread::sleep(self.pause);
        self.pause = pipe::LONGEST_PAUSE.min(self.pause * 2);
    }

    fn is_unread(&self) -> bool {
        !self.unread.is_empty()
    }

    /// Acknowledges the messages that were read. Fails if there are others and no process can read
    /// them.
    fn acknowledge(&mut self, consumer: &Consumer) -> Outcome {
        if !self.is_unread() {
            return Ok(());
        }
        let written = self.output.written_bytes();
        let read = match &mut self.pipe {
            Some(pipe) => pipe.read_of(written).map_err(pipe::cannot_poll)?,
            None => pipe::Read { bytes: written, has_reader: true },
        };
        if read.bytes >= written {
            for delivery in self.unread.drain(..) {
                consumer.acknowledge(&delivery);
            }
        }
        if self.is_unread() && !read.has_reader {
            return Err(Failure::ClosedPipe);
        }
        Ok(())
    }
}
