//! One pass of a relay, as a sequence of statements. It does no I/O with the database itself.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::sql::{Row, SqlValue, Statement, wrong_rows};
use super::state::State;
use crate::backend::{OutboxRow, Relayed};
use crate::runtime::error::{Error, Result};
use crate::store::Store;

/// What follows the statements that wait.
#[derive(Debug)]
enum Step {
    /// The rows of the last statement are the survey.
    Surveyed,
    /// The rows are deleted that earlier passes have left. The batch ends with this `seq`.
    Tidied(Option<i64>),
    /// The rows of the last statement are the batch.
    Read,
    /// The rows of the batch are deleted or refused.
    Deleted(Option<Error>),
}

/// One pass that moves the rows of an [`Outbox`](crate::Outbox) to a store, for a program that
/// cannot use [`Outbox::relay`](crate::Outbox::relay), for example because its driver is
/// asynchronous.
///
/// Run [`Relay::statement`], commit it, and give its rows to [`Relay::advance`], until there is no
/// statement. If one fails, drop the pass. That is safe at any step.
#[derive(Debug)]
pub struct Relay {
    outbox: Arc<State>,
    statements: VecDeque<Statement>,
    step: Step,
    /// The name by which the store knows the outbox.
    name: String,
    mark: Option<u64>,
    has_more: bool,
    count: u64,
}

impl Relay {
    pub(super) fn new(outbox: &Arc<State>) -> Self {
        Self {
            outbox: Arc::clone(outbox),
            statements: [outbox.tables.survey()].into(),
            step: Step::Surveyed,
            name: String::new(),
            mark: None,
            has_more: false,
            count: 0,
        }
    }

    /// The statement to run next. `None` if the pass has ended.
    #[must_use]
    pub fn statement(&self) -> Option<&Statement> {
        self.statements.front()
    }

    /// The number of rows that this pass has relayed.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Takes the rows of the statement, which must be committed. Can wait for a sync of the store.
    ///
    /// # Errors
    ///
    /// Those of [`Outbox::relay`](crate::Outbox::relay). They end the pass.
    pub fn advance(&mut self, store: &Store, rows: &[Row]) -> Result<()> {
        if self.statements.pop_front().is_none() {
            return Ok(());
        }
        while self.statements.is_empty() {
            match std::mem::replace(&mut self.step, Step::Surveyed) {
                Step::Surveyed => self.take_survey(store, rows)?,
                Step::Tidied(Some(last)) => self.read(store, last),
                Step::Tidied(None) => return self.confirm(store),
                Step::Read => self.append(store, rows)?,
                Step::Deleted(Some(failure)) => return self.confirm(store).and(Err(failure)),
                Step::Deleted(None) if self.has_more => {
                    self.confirm(store)?;
                    self.statements.push_back(self.outbox.tables.survey());
                }
                Step::Deleted(None) => return self.confirm(store),
            }
        }
        Ok(())
    }

    fn take_survey(&mut self, store: &Store, rows: &[Row]) -> Result<()> {
        let State { tables, unclaimed, has_warned, .. } = &*self.outbox;
        let [name, syncs, last, has_more] = rows.first().map_or(&[][..], Vec::as_slice) else {
            return Err(wrong_rows());
        };
        if syncs.integer() == Some(0) && !has_warned.swap(true, Ordering::Relaxed) {
            let (table, (setting, _)) = (&tables.name, tables.sync_setting());
            tracing::warn!(
                table,
                "the database does not sync its commits, so after a power failure a job can lack \
                 its rows or be appended twice: set {setting}"
            );
        }
        let known = unclaimed.lock().take();
        if name.bytes().is_empty() {
            // The store remembers each name for ever, so a claim that fails is repeated as it was.
            let name = known.map_or_else(|| store.backend().add_outbox(), Ok)?;
            self.statements.extend([tables.claim(&name), tables.survey()]);
            *unclaimed.lock() = Some(name);
            return Ok(());
        }
        self.name = String::from_utf8_lossy(name.bytes()).into_owned();
        self.has_more = has_more.integer() == Some(1);
        let relayed = store.backend().relay(&self.name, None, Vec::new())?;
        self.statements.extend(tables.deletes(&relayed.done));
        (self.mark, self.step) = (Some(relayed.mark), Step::Tidied(last.integer()));
        Ok(())
    }

    /// A cluster does not know which rows it has, so only one relay at a time may read them.
    fn lock_name(&self, store: &Store) -> Option<String> {
        let name = || format!("{}-{:x}", std::process::id(), self.outbox.random);
        Store::is_cluster(store.path()).then(name)
    }

    fn read(&mut self, store: &Store, last: i64) {
        let (tables, lock) = (&self.outbox.tables, self.lock_name(store));
        self.statements.extend(lock.as_ref().map(|relay| tables.lock(relay)));
        self.statements.push_back(tables.batch(last, lock.as_deref()));
        self.step = Step::Read;
    }

    fn append(&mut self, store: &Store, rows: &[Row]) -> Result<()> {
        let (seqs, batch): (Vec<_>, Vec<_>) = rows.iter().map(columns).collect::<Result<_>>()?;
        let Relayed { done, refused, count, mark, failure } =
            store.backend().relay(&self.name, self.mark, batch)?;
        let (tables, lock) = (&self.outbox.tables, self.lock_name(store));
        self.statements.extend(tables.deletes(&done));
        for (seq, error) in refused.iter().filter_map(|it| Some((*seqs.get(it.0 as usize)?, &it.1)))
        {
            tracing::error!(table = tables.name, seq, error, "a row of the outbox is refused");
            self.statements.push_back(tables.refuse(seq, error));
        }
        self.statements.extend(lock.as_ref().map(|relay| tables.unlock(relay)));
        // Without rows, another relay is at work. Rows can be left because the mark was too old.
        self.has_more =
            !rows.is_empty() && (self.has_more || done.len() + refused.len() < rows.len());
        self.count += u64::from(count);
        self.outbox.note_activity();
        (self.mark, self.step) = (Some(mark), Step::Deleted(failure));
        Ok(())
    }

    /// Tells the store that the rows are deleted.
    fn confirm(&self, store: &Store) -> Result<()> {
        store.backend().relay(&self.name, self.mark, Vec::new()).map(drop)
    }
}

/// The `seq` of a row of a batch, and its other columns.
fn columns(row: &Row) -> Result<(i64, OutboxRow<'_>)> {
    let [seq, id, topic, body, options] = &row[..] else { return Err(wrong_rows()) };
    let [id, topic, body, options] = [id, topic, body, options].map(SqlValue::bytes);
    Ok((seq.integer().ok_or_else(wrong_rows)?, OutboxRow { id, topic, body, options }))
}
