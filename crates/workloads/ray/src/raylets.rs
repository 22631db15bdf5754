//! Asks raylets what their workers hold. The GCS does not know which worker owns an object, although the object is lost with
//! its owner, wherever it is stored.

use crate::config::{Config, MESSAGE_BYTES_MAX};
use crate::greeting::{NEWEST, release};
use crate::link::{Caller, channel};
use crate::map::hex;
use crate::proto::gcs::node_info_gcs_service_client::NodeInfoGcsServiceClient;
use crate::proto::gcs::node_manager_service_client::NodeManagerServiceClient;
use crate::proto::gcs::{CoreWorkerStats, GcsNodeInfo, GetAllNodeInfoRequest, GetNodeStatsRequest};
use crate::transport::Transport;
use ostler_model::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(3);
const ALIVE: i32 = 0;
const DRIVER: i32 = 1;

pub(crate) const NO_ANSWER: &str = "its raylet does not say what its workers hold";

/// Ray has renumbered the fields of the answer before, and a wrong reading could cost work.
pub(crate) fn are_understood(ray_version: &str) -> bool {
    release(ray_version).is_some_and(|found| ((2, 50)..=NEWEST).contains(&found))
}

/// The addresses of the raylets of all worker nodes. It is empty if the GCS does not answer.
pub(crate) async fn addresses(caller: &Caller) -> BTreeMap<NodeId, String> {
    let mut client =
        NodeInfoGcsServiceClient::new(caller.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let call = client.get_all_node_info(caller.request(GetAllNodeInfoRequest::default()));
    let Ok(Ok(reply)) = timeout(DEADLINE, call).await else { return BTreeMap::new() };

    let nodes = reply.into_inner().node_info_list;
    let workers = nodes.iter().filter(|node| node.state == ALIVE && !node.is_head_node);
    workers.map(|node| (NodeId::new(hex(&node.node_id)), address(node))).collect()
}

fn address(GcsNodeInfo { node_manager_address: host, node_manager_port: port, .. }: &GcsNodeInfo) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// `None` unless the raylet and all of its workers answer.
pub(crate) async fn workers(
    config: &Config,
    caller: &Caller,
    address: String,
) -> Option<Vec<CoreWorkerStats>> {
    let transport = Transport::new(channel(&Config { address, ..config.clone() }).ok()?, config.access);
    let mut client = NodeManagerServiceClient::new(transport).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let reply =
        timeout(DEADLINE, client.get_node_stats(caller.request(GetNodeStatsRequest {}))).await.ok()?;

    let reply = reply.inspect_err(|status| tracing::debug!(%status, "cannot ask a raylet about its workers"));
    let workers = reply.ok()?.into_inner().core_workers_stats;
    workers.iter().all(|worker| !worker.worker_id.is_empty()).then_some(workers)
}

/// What would be lost with these workers once their tasks have ended.
pub(crate) fn state_of(workers: &[CoreWorkerStats]) -> Option<&'static str> {
    workers.iter().find_map(|worker| {
        let reasons = [
            (worker.worker_type == DRIVER, "a driver runs on it"),
            (worker.actor_id.iter().any(|&byte| byte != u8::MAX), "an actor runs on it"),
            (worker.num_owned_actors > 0, "one of its workers owns an actor"),
            (worker.num_owned_objects > 0, "one of its workers owns objects"),
        ];
        reasons.into_iter().find_map(|(holds, reason)| holds.then_some(reason))
    })
}

/// Why the node must not be consolidated at this moment.
pub(crate) async fn objection(config: &Config, caller: &Caller, node: &NodeId) -> Option<&'static str> {
    let Some(address) = addresses(caller).await.remove(node) else { return Some(NO_ANSWER) };
    workers(config, caller, address).await.map_or(Some(NO_ANSWER), |workers| state_of(&workers))
}
