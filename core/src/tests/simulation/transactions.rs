//! Begins and ends transactions, and checks which ones are open.

use super::failure::{Checked, ensure};
use super::found::label_of;
use super::model::{Job, Transaction, Wait};
use super::plan::{LEVELS, PRIORITY_TOPIC, Span, TAGS, TOPICS};
use super::run::Run;
use super::time::{Keeps, Window};
use crate::{Message, MessageView};

impl Run {
    pub(super) fn begin(&mut self, topic: usize, level: u32) -> Checked {
        let name = self.use_topic(topic)?;
        let label = self.new_label();
        let message = Message::new(name, label.as_bytes()).tag(TAGS[0]).delay_level(level);
        let begun = self.caller().begin_transaction(&message).map(|open| open.half());
        let Some(half) = self.unless_full(begun)? else { return Ok(()) };
        let reserved = Span::Hours(self.setup.reserved_hours.cast_signed());
        let too_old = Window::at(self.now_ms() + reserved.ms());
        let too_old = self.model.time.deadline(too_old, Keeps::Either);
        self.model.transactions.push(Transaction {
            label,
            topic,
            level,
            half,
            too_old,
            may_be_delivered: false,
        });
        Ok(())
    }

    pub(super) fn end_transaction(&mut self, nth: usize, commits: bool) -> Checked {
        let count = self.model.transactions.len();
        if count == 0 {
            return Ok(());
        }
        let Transaction { label, topic, level, half, may_be_delivered, .. } =
            self.model.transactions.remove(nth % count);
        if !commits {
            return Ok(self.caller().rollback_transaction(half.physical_offset)?);
        }
        // The topic can have been deleted since the transaction began.
        self.use_topic(topic)?;
        let placed = self.caller().commit_transaction(half.physical_offset)?;
        let wait =
            level.checked_sub(1).map_or(Wait::Nothing, |it| Wait::Level(LEVELS[it as usize]));
        let job = Job {
            id: wait.keeps_id(self.setup).then(|| placed.offset_message_id()),
            queue: (TOPICS[topic] != PRIORITY_TOPIC).then_some(0),
            ..Job::new(label, topic)
        };
        let job = self.model.add_job(job, wait, self.model.due_after(wait));
        for attempt in self.model.attempts.iter_mut().filter(|it| it.job == job) {
            attempt.deliveries.max = usize::from(may_be_delivered);
        }
        Ok(())
    }

    /// The half messages of the open transactions, without those that retention has deleted.
    pub(super) fn halves(&self) -> Checked<Vec<MessageView>> {
        let store = self.store();
        let open = store.open_transactions()?.into_iter().filter(|at| at.get() >= self.start());
        Ok(open.map(|at| store.read_at(at)).collect::<crate::Result<_>>()?)
    }

    /// Compares the open transactions with the model. Retention may have deleted old ones.
    pub(super) fn check_transactions(&mut self) -> Checked {
        let mut found: Vec<_> = self.halves()?.iter().map(label_of).collect();
        for open in self.model.transactions.clone() {
            if let Some(index) = found.iter().position(|label| *label == open.label) {
                found.remove(index);
                continue;
            }
            let may_go = self.model.time.may_have_come(open.too_old)
                && open.half.physical_offset.get() < self.start();
            ensure!(may_go, "an open transaction is lost", "{open:?}");
            self.transcript.is_open = false;
            self.model.transactions.retain(|other| other.label != open.label);
        }
        ensure!(found.is_empty(), "a transaction is open again or twice", "{found:?}");
        Ok(())
    }
}
