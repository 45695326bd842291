//! `serve`: keeps a store open, so that other programs share it through this process.

use std::time::Duration;

use cairnlog::StoreOptions;

use crate::arguments::Serve;
use crate::failure::{Outcome, report};
use crate::open;
use crate::sys::interrupt;

/// How often to check for Ctrl-C.
const LOOK: Duration = Duration::from_millis(50);

pub(crate) fn run(command: &Serve, options: &StoreOptions) -> Outcome {
    let mut options = options.clone();
    options.shared = true;
    let store = open::store(&command.dir, &options)?;
    report(&format!("{} is open for other programs; Ctrl-C ends this", command.dir.display()));
    while !interrupt::interrupted() {
        std::thread::sleep(LOOK);
    }
    Ok(store.close()?)
}
