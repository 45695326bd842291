//! The thread that keeps a process in its store, so that one leads while any has it open.
//!
//! In a client it waits for the end of the leader. Then it finds the next one or takes over, and
//! lets the consumers join again before others get their messages. In the leader it looks after the
//! socket, and resigns when the store needs another engine.

use std::sync::Arc;
use std::time::Duration;

use super::attachment::Attachment;
use super::consumers::ClientConsumers;
use super::log_view::LogView;
use crate::runtime::error::Result;
use crate::runtime::service::{ServiceThread, Signal};
use crate::shared::transport::Limit;

/// How often the thread looks at the socket and at the files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The first pause after a failure. It doubles up to [`CHECK_INTERVAL`].
const FIRST_PAUSE: Duration = Duration::from_millis(10);

pub(crate) struct Keepalive {
    pub(crate) view: Arc<LogView>,
    pub(crate) attachment: Arc<Attachment>,
    pub(crate) consumers: Arc<ClientConsumers>,
}

impl Keepalive {
    /// The process must be attached, or lead.
    pub(crate) fn start(self) -> Result<ServiceThread> {
        let signal = Arc::clone(&self.view.election.keepalive);
        let on_panic = |message: String| tracing::error!(message, "watching the leader panicked");
        ServiceThread::start("cairn-keepalive", signal, move |signal| self.run(signal), on_panic)
    }

    fn run(&self, signal: &Signal) {
        let mut pause = FIRST_PAUSE;
        let mut told = None;
        let mut has_joined = true;
        while !signal.is_stopped() {
            match self.step(signal, &mut has_joined) {
                Ok(()) => (pause, told) = (FIRST_PAUSE, None),
                Err(_) if self.view.election.session.check_open().is_err() => break,
                Err(error) => {
                    if told.replace(error.status()) != Some(error.status()) {
                        tracing::warn!(%error, "this process cannot reach its store yet");
                    }
                    signal.rest(pause);
                    pause = CHECK_INTERVAL.min(pause * 2);
                }
            }
        }
        self.attachment.end();
    }

    /// Does what is due, or waits for a while. `has_joined` says whether the consumers have joined
    /// the present leader.
    fn step(&self, signal: &Signal, has_joined: &mut bool) -> Result<()> {
        let election = &*self.view.election;
        let leader = election.leader();
        let link = self.attachment.link();
        leader.inspect(|it| it.service.engine().cleaner.tell(&self.view.reader.watched));
        if leader.is_some_and(|leader| leader.service.must_resign()) {
            *has_joined = false;
            if let Err(error) = election.resign() {
                tracing::warn!(%error, "another process, or a new opening, takes over the store");
            }
            return Ok(());
        }
        if leader.is_none() && link.is_none() {
            *has_joined = false;
            election.connect_or_lead(Limit::NONE)?;
            return self.attachment.attach(election, Limit::NONE).map(drop);
        }
        let is_done = *has_joined && !self.consumers.has_unconfirmed_of_closed();
        let joined = if is_done { Ok(true) } else { self.consumers.join_again() };
        *has_joined = matches!(joined, Ok(true));
        let timeout = if *has_joined { CHECK_INTERVAL } else { FIRST_PAUSE };
        match link {
            None => drop(signal.wait(Some(timeout))),
            // Another thread can have taken over.
            Some(link) if leader.is_some() || link.has_ended_after(timeout) => {
                *has_joined = false;
                self.attachment.end();
                election.session.forget_leader();
                return Ok(());
            }
            Some(_) => {}
        }
        // Otherwise a deleted file would keep its disk space.
        self.view.reader.watched.refresh_files();
        if let (Some(leader), Ok(path)) = (election.leader(), election.directory().path()) {
            leader.service.engine().all_groups().iter().for_each(|it| it.pauses.beat());
            leader.keep_socket(&path)?;
            leader.service.configuration.drop_ended_settings(&leader.service.engine)?;
        }
        joined.map(drop)
    }
}
