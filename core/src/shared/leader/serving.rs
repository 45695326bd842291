//! Turns the requests of clients into calls of the [`Service`].

use std::sync::Arc;

use super::calls::{self, APPEND, ATTACH, Call, NOTICE};
use super::members::MemberEpoch;
use super::service::Service;
use crate::backend::{Appends, Waiting};
use crate::delivery::group::Receipt;
use crate::runtime::error::{Error, Result};
use crate::shared::transport::{
    AnswerWhen, Appended, Fields, Frame, Gather, Reply, Serve, malformed, with_appends,
};
use crate::types::offset::AppendResult;

/// Answers the requests of one connection.
pub(super) struct Serving {
    service: Arc<Service>,
    /// The session of a client whose consumers leave when this connection ends.
    attached: Option<u64>,
}

impl Serving {
    pub(super) fn new(service: &Arc<Service>) -> Self {
        Self { service: Arc::clone(service), attached: None }
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.attached.inspect(|session| self.service.members().detach(*session));
    }
}

impl Serve for Serving {
    fn answer(&mut self, request: Fields<'_>) -> Result<Reply> {
        let (service, mut fields, mut frame) = (&self.service, request, Frame::new());
        match fields.take()? {
            APPEND => {
                let (first, when) = fields.take()?;
                let append = |appends: Appends<'_>| Ok(service.append(appends, when));
                frame.put(&Ok(with_appends(fields, first, append)?));
            }
            ATTACH if self.attached.is_none() => {
                let ((session, process), (named, is_worker)) = fields.take()?;
                frame.put(&service.configure(process, &named, is_worker));
                service.members().attach(session);
                self.attached = Some(session);
            }
            NOTICE => return calls::answer(service, fields).map(|_| Reply::Nothing),
            _ => {
                frame = calls::answer(service, request)?;
                // The client reads what the call has appended from its own view of the files.
                service.engine.commit_log();
            }
        }
        service.check_writes().map(|()| Reply::Answer(frame))
    }

    fn take_back(&mut self, mut request: Fields<'_>, mut answer: Fields<'_>) -> Result<()> {
        let (number, members) = (request.take::<u8>()?, self.service.members());
        if number == Call::join as u8 {
            members.leave(request.take::<MemberEpoch>()?)?;
        } else if number == Call::poll as u8 {
            let receipts = answer.take::<Result<Option<Vec<Receipt>>>>()??;
            members.release(request.take()?, receipts.unwrap_or_default())?;
        }
        Ok(())
    }
}

/// Stores the appends of several clients.
pub(super) struct Gathering {
    pub(super) service: Arc<Service>,
    /// The last append, until it is durable.
    pub(super) last: Option<AppendResult>,
}

impl Gather for Gathering {
    fn wait_for_turn(&self) {
        self.service.engine.writer.flush.sync.wait_until_idle();
    }

    fn store(&mut self, mut fields: Fields<'_>) -> Result<Appended> {
        let (APPEND, (first, AnswerWhen::Durable)) = fields.take()? else {
            return Err(malformed());
        };
        let engine = &self.service.engine;
        with_appends(fields, first, |appends| {
            let mut results = Vec::new();
            let error = engine.write(appends, &mut results).err();
            self.last = AppendResult::latest(results.iter().chain(&self.last));
            Ok(Appended { end: engine.positions().end.get(), results, error })
        })
    }

    fn sync(&mut self) -> Result<Option<Error>> {
        let sync = |last| self.service.make_safe(last, AnswerWhen::Durable);
        let synced = self.last.take().map_or(Ok(()), sync);
        self.service.check_writes().map(|()| synced.err())
    }
}
