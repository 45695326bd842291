//! The results of jobs.

use std::sync::Arc;
use std::time::Duration;

use super::Shared;
use crate::backend::{ResultLookup, Results};
use crate::runtime::error::Result;
use crate::runtime::watermark::Watermark;
use crate::shared::leader::calls::Calls;
use crate::shared::transport::Limit;

impl Results for Shared {
    fn look_up_result(&self, group: &str, id: &str, timeout: Duration) -> Result<ResultLookup> {
        let limit = Limit::after(timeout);
        self.check_open()?;
        self.consumers.confirm_acknowledgements(limit)?;
        self.election().ask_within(limit).result_of(group, id)
    }

    fn watch_job(&self, job: u64) -> Result<Arc<Watermark>> {
        match self.election().service() {
            Some(service) => service.engine.watch_job(job),
            None => self.endings.watch(job),
        }
    }
}
