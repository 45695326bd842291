//! The connection that a client keeps for as long as it has the store open. When it ends, the
//! leader knows that the client has gone, and the client that the leader has.

use std::sync::Arc;
use std::time::Instant;

use crate::runtime::error::Result;
use crate::runtime::watermark::Watermark;
use crate::shared::election::Election;
use crate::shared::leader::calls::{ATTACH, Call, NOTICE, Outcome};
use crate::shared::transport::{CHECK_EVERY, Frame, Limit, Link, Wire};
use crate::sys::sync::Mutex;

#[derive(Debug, Default)]
pub(crate) struct Attachment {
    /// `None` while this process leads, and during a failover.
    link: Mutex<Option<Arc<Link>>>,
    /// Counts the leaders that have come to know this process.
    count: Watermark,
}

impl Attachment {
    /// Makes the leader know this process and its settings, or makes this process the leader.
    /// Returns false if the leader resigns because of the settings. One thread at a time calls
    /// this.
    pub(crate) fn attach(&self, election: &Election, limit: Limit) -> Result<bool> {
        let session = &election.session;
        let own = &election.own;
        let directory = election.directory();
        let path = directory.path().unwrap_or_else(|_| directory.name().to_owned());
        let send = || {
            let mut request = Frame::of(&(ATTACH, (session.id(), std::process::id())));
            request.put(&(own.to_store(), own.asks_for_deliveries(&path)));
            session.ask_and_stay::<bool>(&mut request, limit)
        };
        let stays = loop {
            match election.send(limit, send)? {
                Some(Outcome::Lost) => {}
                // Another thread may have made this process the leader, which has then answered.
                Some(Outcome::Answered((stays, link))) if election.leader().is_none() => {
                    own.are_stored();
                    *self.link.lock() = Some(Arc::new(link));
                    break stays;
                }
                Some(Outcome::Answered(_)) | None => break true,
            }
        };
        self.count.count_up();
        Ok(stays)
    }

    pub(crate) fn link(&self) -> Option<Arc<Link>> {
        self.link.lock().clone()
    }

    /// Ends the connection.
    pub(crate) fn end(&self) {
        self.link.lock().take().inspect(|link| link.close());
    }

    /// A number for [`Attachment::wait_for_next`].
    pub(crate) fn count(&self) -> u64 {
        self.count.get()
    }

    /// Waits a moment, or until the process was attached once more than `count`.
    pub(crate) fn wait_for_next(&self, count: u64) {
        self.count.wait_past(count, Some(Instant::now() + CHECK_EVERY));
    }

    /// Makes a call that gets no answer. The leader receives it before it notices that this process
    /// has gone. Returns false if it cannot be sent at once.
    pub(crate) fn notify<'a>(&self, call: Call, arguments: &impl Wire<'a>) -> bool {
        self.link.lock().as_ref().is_some_and(|link| {
            let mut request = Frame::new();
            request.put(&(NOTICE, call as u8));
            request.put(arguments);
            link.notify(&mut request)
        })
    }
}
