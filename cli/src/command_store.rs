//! The store of a command that may need queues. This is the only place where the tool gives queues
//! to a store of [the log alone](crate::log_alone).

use std::ops::Deref;
use std::path::{Path, PathBuf};

use cairnlog::{Store, StoreOptions};

use crate::failure::{Failure, Outcome};
use crate::log_search::LogSearch;
use crate::{log_alone, open};

/// One of the functions in [`open`].
pub(crate) type Opener = fn(&Path, &StoreOptions) -> Result<Store, Failure>;

/// An open store. In a log alone, calls that need queues fail until the command asks for them.
pub(crate) struct CommandStore {
    store: Store,
    dir: PathBuf,
    options: StoreOptions,
    opener: Opener,
    is_log_alone: bool,
}

impl Deref for CommandStore {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.store
    }
}

impl CommandStore {
    pub(crate) fn open(
        dir: &Path,
        options: &StoreOptions,
        opener: Opener,
    ) -> Result<Self, Failure> {
        // This comes first, because a program can build the queues at any time.
        let is_log_alone = log_alone::is_kept(dir, options)?;
        let store = opener(dir, options)?;
        Ok(Self { store, dir: dir.to_owned(), options: options.clone(), opener, is_log_alone })
    }

    /// Whether the store was opened as a log alone.
    pub(crate) fn is_log_alone(&self) -> bool {
        self.is_log_alone
    }

    /// Whether another process has given queues to a log alone. To use them, call
    /// [`Self::need_queues`].
    pub(crate) fn has_got_queues(&self) -> Result<bool, Failure> {
        Ok(self.is_log_alone && !log_alone::is_kept(&self.dir, &self.options)?)
    }

    pub(crate) fn search(&self) -> LogSearch<'_> {
        LogSearch { dir: &self.dir, options: &self.options }
    }

    /// Whether the command can use queues. A log alone gets them only if `finds_work` returns true.
    /// That function must fail if the work would, as far as the arguments and the log show it.
    pub(crate) fn has_queues_if(
        &mut self,
        finds_work: impl FnOnce(LogSearch<'_>) -> Result<bool, Failure>,
    ) -> Result<bool, Failure> {
        if self.is_log_alone && !finds_work(self.search())? {
            return Ok(false);
        }
        self.need_queues().map(|()| true)
    }

    /// Gives queues to a log alone, says so, and opens it again. If its program shares it without
    /// queues, it gets none.
    pub(crate) fn need_queues(&mut self) -> Outcome {
        if !self.is_log_alone {
            return Ok(());
        }
        self.store.close()?;
        if log_alone::is_kept_by_tool(&self.dir, &self.options)? {
            let built = open::with_queues(&self.dir, &self.options).and_then(|it| Ok(it.close()?));
            // An opening that fails can leave queues, too.
            if Store::is_log_alone(&self.dir).is_ok_and(|is_alone| !is_alone) {
                log_alone::report_queues(&self.dir, &self.options);
            }
            built?;
        }
        self.store = (self.opener)(&self.dir, &self.options)?;
        self.is_log_alone = false;
        Ok(())
    }
}

/// Opens a store for maintenance, calls `work`, and closes the store.
pub(crate) fn with_store<T, E: Into<Failure>>(
    dir: &Path,
    options: &StoreOptions,
    work: impl FnOnce(&mut CommandStore) -> Result<T, E>,
) -> Result<T, Failure> {
    let mut store = CommandStore::open(dir, options, open::maintained)?;
    let done = work(&mut store).map_err(Into::into);
    let closed = store.close();
    done.and_then(|done| Ok(closed.map(|()| done)?))
}
