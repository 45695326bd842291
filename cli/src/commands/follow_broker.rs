//! `follow-broker`: keeps a copy of a running broker's store.

use std::thread;
use std::time::Duration;

use cairnlog::{ReplicationStatus, Role, Store, StoreOptions};

use crate::arguments::FollowBroker;
use crate::failure::{Failure, Outcome};
use crate::sys::interrupt;
use crate::{log_alone, open, progress};

/// The port on which a broker answers by default.
const BROKER_PORT: u16 = 10911;
/// How often to look at the copy.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) fn run(command: &FollowBroker, mut options: StoreOptions) -> Outcome {
    let broker = match command.broker.rsplit_once(':') {
        Some((_, port)) if port.parse::<u16>().is_ok() => command.broker.clone(),
        _ => format!("{}:{BROKER_PORT}", command.broker),
    };
    // Only a store with queues can compare its log with that of the broker.
    if log_alone::is_kept(&command.dir, &options)? {
        let why = "this is the log of a program that keeps no queues, and a copy needs them; name \
                   a new directory, or set consume_queue_enable=true in the file of --conf";
        return Err(Failure::failed(command.dir.display(), why));
    }
    options.role = Role::Slave;
    options.master_address.clone_from(&broker);
    options.ha_master_address.clear();
    progress::of_recovery(&mut options);
    let store = open::store(&command.dir, &options)?;
    let followed = follow(&store, &broker, command.once);
    store.close()?;
    followed
}

/// Says how far the copy is, until it is complete or the user presses Ctrl-C.
fn follow(store: &Store, broker: &str, once: bool) -> Outcome {
    let begin = store.max_offset().get();
    let bar = progress::bytes(Some(0), "copied");
    let mut said = String::new();
    // Where the broker's log ended when the copying began.
    let mut wanted = None;
    loop {
        let status = store.replication_status();
        if let Some(peer) = status.peers.first() {
            wanted.get_or_insert(peer.end);
            bar.set_length(peer.end.get().saturating_sub(begin));
            bar.set_message(format!("{:.1} s behind", peer.lag.as_secs_f64()));
        }
        bar.set_position(status.end.get().saturating_sub(begin));
        let now = describe(&status, broker);
        if now != said {
            crate::failure::report(&now);
            said = now;
        }
        if once && wanted.is_some_and(|end| status.end >= end) {
            return Ok(());
        }
        if let Err(interrupted) = interrupt::check() {
            // A copy that follows its broker ends in no other way.
            return if once { Err(interrupted.into()) } else { Ok(()) };
        }
        if status.peers.is_empty()
            && once
            && let Some(failure) = status.failure
        {
            return Err(Failure::failed(broker, failure));
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn describe(status: &ReplicationStatus, broker: &str) -> String {
    match (&status.failure, status.peers.first()) {
        (_, Some(peer)) if peer.lag_bytes == 0 => format!("the copy has everything of {broker}"),
        (_, Some(_)) => format!("copying from {broker}"),
        (Some(failure), None) => failure.clone(),
        (None, None) => format!("connecting to {broker}"),
    }
}
