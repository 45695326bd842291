//! The parts of a store that replication uses, and what a master says about them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde_json::{Map, Value, json};

use super::adopt::retention_for_slave;
use super::master::MasterParts;
use super::own_log::OwnLog;
use crate::delivery::delay::timer_state;
use crate::delivery::dispatch::Dispatcher;
use crate::delivery::group::Groups;
use crate::files::config;
use crate::indexes::consume_queue::without_queues;
use crate::options::{FlushMode, StoreOptions};
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;
use crate::state::{ConsumerOffsets, DelayOffsets};
use crate::sys::disk::Disk;
use crate::writer::Writer;

pub(super) const GROUPS_FILE: &str = "subscriptionGroup.json";

/// The parts of a store that replication uses.
#[derive(Debug, Clone)]
pub(crate) struct ReplicationParts {
    pub(crate) path: PathBuf,
    pub(crate) writer: Arc<Writer>,
    /// `None` in a store without queues. A slave always has them.
    pub(crate) queues: Option<(Arc<Dispatcher>, Arc<Groups>)>,
}

/// The settings that a broker needs to continue with a store.
#[doc(hidden)]
#[derive(Debug)]
pub struct BrokerSettings {
    /// The file `config/subscriptionGroup.json`.
    pub groups: String,
    /// Whether the offsets of groups are in the file of a broker with `enableLmq`.
    pub has_light_offsets: bool,
    /// One entry for each group.
    pub progress: Vec<HiddenProgress>,
}

/// The progress of a group beyond its offsets. A broker does not read it.
#[doc(hidden)]
#[derive(Debug)]
pub struct HiddenProgress {
    /// The name of the group.
    pub group: String,
    /// How many messages after its offsets the group has acknowledged, sent back or skipped.
    pub done: u64,
    /// Whether messages of orderly queues have failed attempts.
    pub has_attempts: bool,
    /// Whether its consumers had different filters for a topic.
    pub has_mixed_filters: bool,
}

impl ReplicationParts {
    pub(super) fn disk_and_path(&self) -> (&Arc<dyn Disk>, &Path) {
        (self.writer.log.files().shared_disk(), &self.path)
    }

    fn queues(&self) -> Result<&(Arc<Dispatcher>, Arc<Groups>)> {
        self.writer.log.check_readable()?;
        self.queues.as_ref().ok_or_else(without_queues)
    }

    pub(super) fn groups(&self) -> Result<&Groups> {
        Ok(&self.queues()?.1)
    }

    pub(crate) fn of_master(&self) -> MasterParts {
        MasterParts {
            log: Arc::clone(self.writer.log.files()),
            copies: Arc::clone(self.writer.log.copies()),
            completions: Arc::clone(self.writer.log.completions()),
            commits_groups: self.writer.options.flush_mode == FlushMode::Sync,
        }
    }

    pub(crate) fn own_log(&self) -> Result<OwnLog> {
        Ok(OwnLog { writer: Arc::clone(&self.writer), dispatcher: Arc::clone(&self.queues()?.0) })
    }

    /// The body of the answer to a request of a slave, as a broker would give it. `None` for other
    /// requests.
    pub(super) fn answer(&self, request: Request) -> Result<Option<Vec<u8>>> {
        let groups = self.groups()?;
        let (disk, path) = self.disk_and_path();
        Ok(Some(match request {
            Request::Topics => groups.topics().to_json()?,
            Request::GroupOffsets => {
                groups.collect();
                let offsets = groups.offsets.to_json()?;
                // The end of the log that the slave asks for next must cover what these rely on.
                self.writer.log.commit()?;
                offsets
            }
            Request::DelayOffsets => DelayOffsets::load(Arc::clone(disk), path)?.to_json()?,
            Request::Timer => timer_state(&**disk, path)?,
            Request::Groups => {
                // A damaged file must not stop a slave, which then gets the defaults.
                let known = config::read_file(disk, path, GROUPS_FILE).unwrap_or_default();
                self.subscription_groups(known)?.into_bytes()
            }
            Request::Configuration => self.configuration().into_bytes(),
            Request::State => {
                let log = self.writer.log.files();
                let table = json!({
                    "commitLogMinOffset": log.min_offset().to_string(),
                    "commitLogMaxOffset": log.committed().get().to_string(),
                    "brokerVersionDesc": concat!("cairnlog ", env!("CARGO_PKG_VERSION")),
                });
                json!({ "table": table }).to_string().into_bytes()
            }
            _ => return Ok(None),
        }))
    }

    pub(crate) fn settings_for_broker(&self) -> Result<BrokerSettings> {
        let groups = self.groups()?;
        let (disk, path) = self.disk_and_path();
        groups.collect();
        let progress = |group: String| {
            let offsets = &groups.offsets;
            let mut done = 0;
            let mut has_attempts = false;
            for (topic, queue_id, _) in offsets.queues_of(&group) {
                let delivery_state = offsets.delivery_state(&group, &topic, queue_id);
                done += delivery_state.done.len();
                has_attempts |= delivery_state.attempts.iter().any(|(_, count)| *count > 0);
            }
            let has_several_filters = |topic: &String| offsets.filters(&group, topic).len() > 1;
            HiddenProgress {
                has_mixed_filters: offsets.begun(&group).iter().any(has_several_filters),
                group,
                done,
                has_attempts,
            }
        };
        Ok(BrokerSettings {
            groups: self.subscription_groups(config::read_file(disk, path, GROUPS_FILE)?)?,
            has_light_offsets: ConsumerOffsets::are_in_light_file(&**disk, path),
            progress: groups.names().into_iter().map(progress).collect(),
        })
    }

    /// The options that a copy must share, as a broker names them.
    fn configuration(&self) -> String {
        let StoreOptions { message_delay_level, ha_listen_port, append_record_crc, .. } =
            &self.writer.options;
        let retention = retention_for_slave(&self.writer.options);
        format!(
            "{retention}brokerRole=ASYNC_MASTER\nhaListenPort={ha_listen_port}\n\
             mappedFileSizeCommitLog={}\n\
             messageDelayLevel={message_delay_level}\nenabledAppendPropCRC={append_record_crc}\n",
            self.writer.log.files().file_size_bytes()
        )
    }

    /// The settings of groups, which only RocketMQ uses: those that it wrote into this store, and
    /// defaults for all other groups.
    fn subscription_groups(&self, mut settings: Map<String, Value>) -> Result<String> {
        settings.entry("dataVersion").or_insert_with(|| json!({ "counter": 1 }));
        let table = settings.entry("subscriptionGroupTable").or_insert(Value::Null);
        if !table.is_object() {
            *table = json!({});
        }
        for name in self.groups()?.names() {
            if table[&name].is_null() {
                table[&name] = json!({ "groupName": name });
            }
        }
        Ok(Value::Object(settings).to_string())
    }
}
