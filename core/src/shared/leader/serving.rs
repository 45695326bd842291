//! Turns the requests of clients into calls of the [`Service`].

use std::sync::Arc;

use super::calls::{self, APPEND, ATTACH, Call, NOTICE, OFFERS};
use super::members::{Found, MemberEpoch};
use super::service::Service;
use crate::backend::Submission;
use crate::runtime::error::Result;
use crate::shared::transport::{Fields, Frame, Reply, Serve, with_appends};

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
        let service = &self.service;
        let mut fields = request;
        let mut frame = Frame::new();
        match fields.take()? {
            APPEND => {
                let (first, when) = fields.take()?;
                let append = |appends: Submission<'_>| Ok(service.append(appends, when));
                frame.put(&Ok(with_appends(fields, first, append)?));
            }
            ATTACH if self.attached.is_none() => {
                let ((session, process), (named, is_worker)) = fields.take()?;
                frame.put(&service.configuration.configure(
                    &service.engine,
                    process,
                    &named,
                    is_worker,
                ));
                service.members().attach(session);
                self.attached = Some(session);
            }
            OFFERS => return Ok(Reply::Memory(service.members().share_offers(fields.take()?))),
            NOTICE => return calls::answer(service, fields).map(|_| Reply::Nothing),
            _ => {
                frame = calls::answer(service, request)?;
                // The client reads what the call has appended from its own view of the files.
                service.engine.commit_appends();
            }
        }
        service.check_writes().map(|()| Reply::Answer(frame))
    }

    fn take_back(&mut self, mut request: Fields<'_>, mut answer: Fields<'_>) -> Result<()> {
        let number = request.take::<u8>()?;
        let members = self.service.members();
        if number == Call::join as u8 {
            members.leave(request.take::<MemberEpoch>()?)?;
        } else if number == Call::poll as u8 {
            let found = answer.take::<Result<Option<Found>>>()??;
            members.release(request.take()?, found.unwrap_or_default().receipts)?;
        }
        Ok(())
    }
}
