//! The store options of a command: from a `broker.conf`, or the defaults.

use std::path::Path;
use std::time::Duration;

use cairnlog::{Status, Store, StoreCheckpoint, StoreOptions};

use crate::failure::Failure;
use crate::progress;
use crate::sys::interrupt;

/// The file of `--conf`, if there is one.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Conf<'a> {
    pub(crate) file: Option<&'a Path>,
    /// Whether the command only reads the store. It then also runs with an unreadable value that
    /// decides about deleting or syncing.
    pub(crate) only_reads: bool,
}

/// The options from the file of `--conf`, or the defaults. Checks that they fit the store. Opening
/// the store with them shows a progress bar.
pub(crate) fn options(conf: Conf<'_>, store: &Path) -> Result<StoreOptions, Failure> {
    Ok(options_and_other_names(conf, store)?.0)
}

/// Like [`options`], but also returns the names in the file that are not options of a store.
pub(crate) fn options_and_other_names(
    conf: Conf<'_>,
    store: &Path,
) -> Result<(StoreOptions, Vec<String>), Failure> {
    let (mut options, other_names) = read_all(conf)?;
    options.check_store(store)?;
    // Some commands read files of a store without opening it, and would misread a later format.
    if let Err(error) = StoreCheckpoint::read(store)
        && error.status() == Status::Unsupported
    {
        return Err(error.into());
    }
    progress::of_recovery(&mut options);
    Ok((interruptible(options), other_names))
}

/// Like [`options`], for a command that also takes the address of a cluster.
pub(crate) fn options_of_any(conf: Conf<'_>, store: &Path) -> Result<StoreOptions, Failure> {
    if Store::is_cluster(store) { read(conf).map(interruptible) } else { options(conf, store) }
}

fn interruptible(mut options: StoreOptions) -> StoreOptions {
    options.wait_for_lock_while(|| !interrupt::interrupted());
    options.wait_for_leader_while(|| !interrupt::interrupted());
    options
}

/// The options from the file of `--conf`, or the defaults.
pub(crate) fn read(conf: Conf<'_>) -> Result<StoreOptions, Failure> {
    Ok(read_all(conf)?.0)
}

fn read_all(conf: Conf<'_>) -> Result<(StoreOptions, Vec<String>), Failure> {
    match conf.file {
        Some(path) => {
            // The file can be a pipe.
            let path = path.to_owned();
            let only_reads = conf.only_reads;
            let read = move || {
                if only_reads {
                    StoreOptions::from_file_for_reading(&path)
                } else {
                    StoreOptions::from_file(&path)
                }
            };
            Ok(interrupt::unless_interrupted(Duration::ZERO, read)??)
        }
        None => Ok((StoreOptions::default(), Vec::new())),
    }
}
