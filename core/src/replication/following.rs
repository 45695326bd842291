//! What a slave takes over from its master beside the log: topics, groups, and how far groups,
//! delay levels and timer are.
//!
//! A message is done in the master because its retry, its copy or its delivery is in the log. So a
//! slave takes over these positions only when it has the log as far as the master had it then.
//! Otherwise such messages would be lost with the master.

use std::ops::Range;

use serde_json::Value;

use super::own_log::ask_log;
use super::parts::{GROUPS_FILE, ReplicationParts};
use crate::collections::OrderedMap;
use crate::delivery::delay::take_timer_state;
use crate::files::config;
use crate::protocol::remoting::{Request, ask};
use crate::runtime::error::Result;
use crate::sys::sync::Mutex;

const DELAYS_FILE: &str = "delayOffset.json";

/// Requests, each with the answer of the master.
type Answers = Vec<(Request, Vec<u8>)>;

/// What the master has said.
#[derive(Debug, Default)]
pub(super) struct MasterState {
    /// The last answer that was taken over, by the code of its request.
    taken: Mutex<OrderedMap<i64, Vec<u8>>>,
    /// The positions that wait for the log. The master has read them at a time when its log ended
    /// within this range.
    positions: Mutex<Option<(Answers, Range<u64>)>>,
}

impl MasterState {
    /// Asks the master, and takes over what has changed.
    pub(super) fn take_state(&self, parts: &ReplicationParts, master: &str) -> Result<()> {
        let ask = |request| ask(master, request, &Value::Null);
        self.take_answers(parts, ask, || Ok(ask_log(master)?.end))
    }

    pub(super) fn take_answers(
        &self,
        parts: &ReplicationParts,
        ask: impl Fn(Request) -> Result<Vec<u8>>,
        ask_log_end: impl FnOnce() -> Result<u64>,
    ) -> Result<()> {
        for request in [Request::Topics, Request::Groups] {
            self.take(parts, request, ask(request)?)?;
        }
        self.take_positions(parts)?;
        let groups = parts.groups()?;
        let own_end = parts.writer.log.files().published();
        let offsets = ask(Request::GroupOffsets)?;
        // Newer positions would replace these for ever in a slave that always lags.
        if self.positions.lock().is_none() {
            let answers = ask_positions(offsets.clone(), ask)?;
            let log_end = ask_log_end()?;
            *self.positions.lock() = Some((answers, own_end..log_end));
            self.take_positions(parts)?;
        }
        if self.positions.lock().is_some() && parts.writer.log.is_copy() {
            // A group without positions would begin at the end of its topics.
            groups.offsets.begin_like(&offsets);
            groups.changed();
        }
        Ok(())
    }

    /// Takes over the positions that wait, if the log has come far enough.
    pub(super) fn take_positions(&self, parts: &ReplicationParts) -> Result<()> {
        let mut positions = self.positions.lock();
        let end = parts.writer.log.files().published();
        let Some((answers, read_within)) = positions.take_if(|(_, it)| it.end <= end) else {
            return Ok(());
        };
        answers.into_iter().try_for_each(|(request, answer)| self.take(parts, request, answer))?;
        let groups = parts.groups()?;
        if parts.writer.log.is_copy() {
            groups.offsets.set_replay_from(Some(read_within.start));
            groups.changed();
        }
        Ok(())
    }

    fn take(&self, parts: &ReplicationParts, request: Request, answer: Vec<u8>) -> Result<()> {
        let groups = parts.groups()?;
        let (disk, path) = parts.disk_and_path();
        let mut taken = self.taken.lock();
        if taken.get(&(request as i64)) == Some(&answer) || !parts.writer.log.is_copy() {
            return Ok(());
        }
        match request {
            Request::Topics => groups.topics().replace(&answer)?,
            Request::GroupOffsets => groups.offsets.replace(&answer)?,
            Request::DelayOffsets => config::replace_file(disk, path, DELAYS_FILE, &answer)?,
            Request::Timer => take_timer_state(&**disk, path, &answer)?,
            _ => config::replace_file(disk, path, GROUPS_FILE, &answer)?,
        }
        groups.changed();
        taken.insert(request as i64, answer);
        Ok(())
    }
}

/// Adds the positions of delay levels and timer to the offsets of groups.
fn ask_positions(offsets: Vec<u8>, ask: impl Fn(Request) -> Result<Vec<u8>>) -> Result<Answers> {
    let levels = ask(Request::DelayOffsets)?;
    let mut answers = vec![(Request::GroupOffsets, offsets), (Request::DelayOffsets, levels)];
    // RocketMQ 4 has no timer.
    let timer = ask(Request::Timer).ok().filter(|state| state.iter().any(|byte| *byte != 0));
    answers.extend(timer.map(|state| (Request::Timer, state)));
    Ok(answers)
}
