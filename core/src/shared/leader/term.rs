//! How a process begins to lead, and how it resigns.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use cairnlog_log::internals::check_format;

use super::configuration::Configuration;
use super::gathering::Gathering;
use super::service::Service;
use super::serving::Serving;
use crate::backend::Backend;
use crate::engine::Engine;
use crate::opening::Environment;
use crate::options::Settings;
use crate::runtime::error::{Error, OrFail, Result};
use crate::runtime::service::Signal;
use crate::shared::settings::{self, OwnOptions};
use crate::shared::transport::Server;
use crate::sys::{HeldDirectory, StoreSocket, remove_socket};
use crate::types::status::Status;

/// One term of a process as the leader.
pub(crate) struct Leader {
    pub(crate) service: Arc<Service>,
    server: crate::sys::sync::Mutex<Option<Server>>,
}

/// Why a process did not become the leader.
pub(crate) enum NotLeading {
    /// The directory cannot have a socket.
    NoSocket(Error),
    Failed(Error),
}

impl From<Error> for NotLeading {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

impl Leader {
    /// Opens the engine. Clients can connect to the returned socket, but get no answer until
    /// [`Leader::serve`].
    pub(crate) fn open(
        directory: &HeldDirectory,
        own: &Arc<OwnOptions>,
        environment: &Environment,
        session: u64,
        keepalive: Arc<Signal>,
    ) -> std::result::Result<(Self, StoreSocket), NotLeading> {
        let path = &directory.path().map_err(|_| removed(directory.name()))?;
        check_format(path)?;
        let stored = settings::read(path)?;
        let mut options = own.of_leader(&stored)?;
        if directory.is_held() {
            // Only `open` creates a store, and only its caller listens to the recovery.
            (options.create_if_missing, options.recovery_listener) = Default::default();
        }
        let mut socket = None;
        let mut has_no_socket = false;
        let engine = Engine::open(path, &options, environment, || {
            if settings::read(path)? != stored || directory.path().ok().as_ref() != Some(path) {
                return Err(Error::new(Status::StoreLocked, "the store has just changed"));
            }
            own.begin(path)?;
            let listening = StoreSocket::listen(path).inspect_err(|_| has_no_socket = true);
            socket = Some(listening.or_fail("cannot listen in", path)?);
            Ok(|| remove_socket(path))
        });
        let engine = engine.map_err(if has_no_socket {
            NotLeading::NoSocket
        } else {
            NotLeading::Failed
        })?;
        let stored = store_named(&engine, own, stored);
        let configuration = Configuration::new(Arc::clone(own), stored, Arc::clone(&keepalive));
        let service = Arc::new(Service::new(engine, configuration, session, keepalive));
        let gathering = Gathering::new(&service);
        let served = Arc::clone(&service);
        let server = Server::new(gathering, move || Box::new(Serving::new(&served)));
        let server = server.inspect_err(|_| drop(service.engine.close(Duration::ZERO)))?;
        service.own_appends.gatherer.get_or_init(|| server.gatherer());
        let socket =
            socket.ok_or_else(|| Error::new(Status::Internal, "the leader has no socket"))?;
        Ok((Self { service, server: Some(server).into() }, socket))
    }

    pub(crate) fn serve(&self, socket: StoreSocket) -> Result<()> {
        self.server.lock().as_ref().map_or(Ok(()), |server| server.listen(socket))
    }

    /// Makes the socket again if a cleaner has removed it.
    pub(crate) fn keep_socket(&self, path: &Path) -> Result<()> {
        let server = self.server.lock();
        let Some(server) = server.as_ref().filter(|server| server.lacks_socket(path)) else {
            return Ok(());
        };
        server.listen(StoreSocket::listen(path).or_fail("cannot listen in", path)?)?;
        let path = path.display();
        tracing::warn!(%path, "the socket of the store was removed, and is made again");
        Ok(())
    }

    /// Closes the engine. Unacknowledged messages stay with their consumers.
    pub(crate) fn resign(&self, directory: &HeldDirectory) -> Result<()> {
        let Some(server) = self.server.lock().take() else { return Ok(()) };
        // A thread of this process that sees the resignation repeats its call. That must go to the
        // next leader, because this one may have done the work.
        server.stop_listening();
        self.service.resign();
        self.service.members().end_polls();
        server.stop();
        self.service.members().close();
        directory.path().iter().for_each(|path| remove_socket(path));
        self.service.engine.close(Duration::ZERO)
    }
}

/// Writes the settings that this process names into the store, and returns all that it has then.
fn store_named(engine: &Engine, own: &OwnOptions, stored: Settings) -> Settings {
    let named = own.to_store();
    let path = engine.readable().path();
    let merged = settings::merged(&stored, &named);
    settings::log_changes(path, &stored, &named, std::process::id());
    let disk = engine.writer.log.files().disk();
    match (merged != stored).then(|| settings::write(disk, path, &merged)) {
        // A store on a full disk must open, so that files can be deleted.
        Some(Err(error)) => tracing::warn!(%error, "the next leader may not have these settings"),
        Some(Ok(())) | None => own.are_stored(),
    }
    merged
}

fn removed(path: &Path) -> Error {
    Error::new(Status::StoreNotFound, "the directory of the open store was removed").at_path(path)
}
