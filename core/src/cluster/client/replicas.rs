//! How far the slaves of a master have its log, by the rules of RocketMQ's `CommitLog::handleHA`.

use serde_json::Value;

use super::{BrokerSettings, Call, Client, ConnectionId, Peer};
use crate::protocol::remoting::Request;
use crate::runtime::error::Result;

/// The physical offset up to which as many slaves have the log as an append needs now. It is 0 if
/// the broker no longer answers on this connection, because it can have another log then.
pub(in crate::cluster) fn replicated_end(
    client: &Client,
    broker: &Peer,
    connection: ConnectionId,
) -> Result<u64> {
    let mut answer = client.call(broker, &Call::new(Request::Configuration))?;
    if answer.connection != connection {
        return Ok(0);
    }
    let settings = BrokerSettings::in_answer(answer)?;
    if !can_need_slaves(&settings) {
        return Ok(if settings.is("brokerRole", "SLAVE") { 0 } else { u64::MAX });
    }
    answer = client.call(broker, &Call::new(Request::Slaves))?.accepted()?;
    Ok(if answer.connection == connection { end_of(&settings, &answer.json()?.into()) } else { 0 })
}

fn can_need_slaves(settings: &BrokerSettings) -> bool {
    settings.is("brokerRole", "SYNC_MASTER")
        && !settings.is("duplicationEnable", "true")
        && !settings.is("enableDLegerCommitLog", "true")
}

/// `status` is RocketMQ's `HARuntimeInfo`. Each number of replicas includes the master.
fn end_of(settings: &BrokerSettings, status: &Value) -> u64 {
    let is_on = |name| settings.is(name, "true");
    let [wanted, least] =
        ["inSyncReplicas", "minInSyncReplicas"].map(|name| settings.number(name).unwrap_or(1));
    let in_sync = status["inSyncSlaveNums"].as_u64().unwrap_or(0).saturating_add(1);
    let has_controller = is_on("enableControllerMode");
    let needs_all = has_controller && is_on("allAckInSyncStateSet");
    let adapts = is_on("enableSlaveActingMaster") && is_on("enableAutoInSyncReplicas");
    let needed = match (needs_all, adapts && !has_controller) {
        (true, _) => in_sync.max(least),
        (false, true) => wanted.min(in_sync).max(least),
        (false, false) => wanted,
    };
    let slaves = status["haConnectionInfo"].as_array().into_iter().flatten();
    let counted = slaves.filter(|slave| !needs_all || slave["inSync"] == true);
    let mut ends: Vec<_> = counted.filter_map(|slave| slave["slaveAckOffset"].as_u64()).collect();
    ends.push(u64::MAX);
    ends.sort_unstable();
    ends.into_iter().nth_back(needed.saturating_sub(1) as usize).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_settings_decide_which_slave_counts() {
        let slaves = [(10, true), (30, false), (-1, false)]
            .map(|(end, is_in_sync)| json!({ "slaveAckOffset": end, "inSync": is_in_sync }));
        let status = json!({ "inSyncSlaveNums": 1, "haConnectionInfo": slaves });
        for (settings, end) in [
            ("inSyncReplicas=1", u64::MAX),
            ("inSyncReplicas=2", 30),
            ("inSyncReplicas=3", 10),
            ("inSyncReplicas=4", 0),
            ("inSyncReplicas=4 enableSlaveActingMaster=true enableAutoInSyncReplicas=true", 30),
            ("enableControllerMode=true allAckInSyncStateSet=true", 10),
        ] {
            let settings = BrokerSettings(settings.replace(' ', "\n"));
            assert_eq!(end_of(&settings, &status), end, "{settings:?}");
        }
    }
}
