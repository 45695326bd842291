//! `serve`: keeps a store open, so that other programs share it through this process.

use std::time::Duration;

use cairnlog::{Store, StoreOptions};

use crate::arguments::Serve;
use crate::command_store::CommandStore;
use crate::failure::{Failure, Outcome, report};
use crate::sys::interrupt;
use crate::{log_alone, open};

/// How often to check for Ctrl-C.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn run(command: &Serve, options: &StoreOptions) -> Outcome {
    let mut options = options.clone();
    options.shared = true;
    let store = open_for_programs(command, &options)?;
    report(&format!("{} is open for other programs; Ctrl-C ends this", command.dir.display()));
    while !interrupt::interrupted() {
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(store.close()?)
}

fn open_for_programs(command: &Serve, options: &StoreOptions) -> Result<CommandStore, Failure> {
    let mut store = CommandStore::open(&command.dir, options, open::store)?;
    if store.is_log_alone()
        && log_alone::need_queues(&Store::options_in_effect(&command.dir, options)?)
    {
        store.need_queues()?;
    }
    Ok(store)
}
