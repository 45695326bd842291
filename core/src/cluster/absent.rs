//! Takes the place of this folder in a build without the feature `cluster`.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::CompletionSink;

use crate::backend::Backend;
use crate::options::StoreOptions;
use crate::runtime::error::{Error, Result};
use crate::types::message::Message;
use crate::types::status::Status;

/// Cannot be opened.
pub(crate) enum ClusterHandle {}

/// The error does not name the address, because it can contain a secret.
fn absent() -> Error {
    Error::new(Status::Unsupported, "this build of cairnlog cannot open a cluster")
        .advise("build it with the Cargo feature cluster")
}

impl ClusterHandle {
    pub(crate) fn open(_: &Path, _: &StoreOptions) -> Result<Self> {
        Err(absent())
    }

    pub(crate) fn options_in_effect(_: &Path, _: &StoreOptions) -> Result<StoreOptions> {
        Err(absent())
    }

    pub(crate) fn of_this_process(&self) -> &dyn Backend {
        match *self {}
    }

    pub(crate) fn last_opened(&self) -> &dyn Backend {
        match *self {}
    }

    pub(crate) fn max_message_size_bytes(&self) -> u32 {
        match *self {}
    }

    pub(crate) fn check_row(&self, _: &Message<'_>) -> Result<i64> {
        match *self {}
    }

    pub(crate) fn create_topic_of_row(&self, _: &Message<'_>) {
        match *self {}
    }

    pub(crate) fn close(&self, _: Duration) -> Result<()> {
        match *self {}
    }

    pub(crate) fn leave_series(&self, _: &str, _: &str) -> Result<()> {
        match *self {}
    }

    pub(crate) fn send(&self, _: &Message<'_>, _: &Arc<dyn CompletionSink>, _: u64) -> Result<()> {
        match *self {}
    }
}
