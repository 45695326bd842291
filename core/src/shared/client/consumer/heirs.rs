//! The acknowledgements of a consumer that leaves while no process can lead. Another consumer,
//! which gets no messages, brings them to the next leader.

use std::sync::atomic::Ordering;

use super::{ClientConsumer, ConsumerContext};
use crate::delivery::group::{ConsumeMode, Member};
use crate::runtime::error::Result;
use crate::shared::transport::Limit;

impl ClientConsumer {
    /// Hands the acknowledgements that the leader may not know to an heir.
    pub(super) fn bequeath(&self) {
        let done = std::mem::take(&mut self.messages.lock().done);
        let is_ending = self.around.is_ending.load(Ordering::SeqCst);
        if done.is_empty() || is_ending || self.options.mode == ConsumeMode::Broadcasting {
            return;
        }
        let heir = Self::new(&self.around, self.group(), self.options.clone(), self.is_listener);
        heir.closed.store(true, Ordering::Release);
        heir.messages.lock().done = done;
        self.around.heirs.lock().push(heir);
    }

    /// Joins the present leader, and tells it the acknowledgements. False if that must be retried.
    fn try_to_confirm(&self) -> Result<bool> {
        let confirm = || self.try_call(Limit::NONE, |ask, member| self.confirm(ask, member));
        Ok(self.try_to_join_again()? && confirm()?.is_ok())
    }
}

impl ConsumerContext {
    /// Lets the heirs join the present leader, and leave again. Returns false if that must be
    /// retried.
    pub(in crate::shared::client) fn settle_heirs(&self) -> Result<bool> {
        let heirs = self.heirs.lock().clone();
        let joined: Result<Vec<_>> = heirs.iter().map(|heir| heir.try_to_confirm()).collect();
        self.heirs.lock().retain(|heir| !heir.done().is_empty());
        Ok(joined?.into_iter().all(|has_joined| has_joined))
    }
}
