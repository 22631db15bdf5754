//! Queries raylets about their worker processes, to find out whether consolidating a node would lose state.
//!
//! A Ray object is lost when the worker that owns it exits, wherever the object is stored. The GCS does not track
//! owners, so only the raylets can answer this.

use crate::config::{Config, MESSAGE_BYTES_MAX};
use crate::connection::{GcsClient, channel};
use crate::handshake::{NEWEST_TESTED_VERSION, parse_version};
use crate::map::encode_hex;
use crate::proto::gcs::node_info_gcs_service_client::NodeInfoGcsServiceClient;
use crate::proto::gcs::node_manager_service_client::NodeManagerServiceClient;
use crate::proto::gcs::{CoreWorkerStats, GcsNodeInfo, GetAllNodeInfoRequest, GetNodeStatsRequest};
use crate::transport::Transport;
use ostler_model::NodeId;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The value of `GcsNodeInfo::state` for a live node.
pub(crate) const NODE_ALIVE: i32 = 0;
/// The value of `CoreWorkerStats::worker_type` for a driver.
const WORKER_TYPE_DRIVER: i32 = 1;

/// The reason to keep a node whose raylet could not be queried.
pub(crate) const NO_RESPONSE_REASON: &str = "its raylet does not say what its workers hold";

/// Whether the `GetNodeStats` reply of this Ray version can be trusted. Ray has renumbered its fields before, and
/// misreading them could lose work.
pub(crate) fn is_supported_version(ray_version: &str) -> bool {
    parse_version(ray_version).is_some_and(|found| ((2, 50)..=NEWEST_TESTED_VERSION).contains(&found))
}

/// Fetches the raylet addresses of all live worker nodes. The result is empty if the call to the GCS fails.
pub(crate) async fn fetch_addresses(gcs_client: &GcsClient) -> BTreeMap<NodeId, String> {
    let mut client = NodeInfoGcsServiceClient::new(gcs_client.channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let call = client.get_all_node_info(gcs_client.request(GetAllNodeInfoRequest::default()));
    let Ok(Ok(reply)) = timeout(CALL_TIMEOUT, call).await else { return BTreeMap::new() };

    let nodes = reply.into_inner().node_info_list;
    let workers = nodes.iter().filter(|node| node.state == NODE_ALIVE && !node.is_head_node);
    workers.map(|node| (NodeId::new(encode_hex(&node.node_id)), address(node))).collect()
}

fn address(GcsNodeInfo { node_manager_address: host, node_manager_port: port, .. }: &GcsNodeInfo) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Fetches the statistics of a raylet's worker processes. Returns `None` unless the raylet and all its workers respond.
pub(crate) async fn fetch_worker_stats(
    config: &Config,
    gcs_client: &GcsClient,
    address: String,
) -> Option<Vec<CoreWorkerStats>> {
    let transport = Transport::new(channel(&Config { address, ..config.clone() }).ok()?, config.access);
    let mut client = NodeManagerServiceClient::new(transport).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let reply = timeout(CALL_TIMEOUT, client.get_node_stats(gcs_client.request(GetNodeStatsRequest {})))
        .await
        .ok()?;

    let reply = reply.inspect_err(|status| tracing::debug!(%status, "cannot ask a raylet about its workers"));
    let workers = reply.ok()?.into_inner().core_workers_stats;
    // A worker that did not respond has an entry without an id.
    workers.iter().all(|worker| !worker.worker_id.is_empty()).then_some(workers)
}

/// Describes state that would be lost with these workers even after their tasks have finished, if there is any.
pub(crate) fn describe_state(workers: &[CoreWorkerStats]) -> Option<&'static str> {
    for worker in workers {
        if worker.worker_type == WORKER_TYPE_DRIVER {
            return Some("a driver runs on it");
        }
        // Ray's nil id consists of 0xff bytes.
        if worker.actor_id.iter().any(|&byte| byte != u8::MAX) {
            return Some("an actor runs on it");
        }
        if worker.num_owned_actors > 0 {
            return Some("one of its workers owns an actor");
        }
        if worker.num_owned_objects > 0 {
            return Some("one of its workers owns objects");
        }
    }
    None
}

/// Queries a node's raylet, and returns the reason why the node must not be consolidated now, if there is one.
pub(crate) async fn reason_not_to_drain(
    config: &Config,
    gcs_client: &GcsClient,
    node: &NodeId,
) -> Option<&'static str> {
    let Some(address) = fetch_addresses(gcs_client).await.remove(node) else {
        return Some(NO_RESPONSE_REASON);
    };
    let Some(workers) = fetch_worker_stats(config, gcs_client, address).await else {
        return Some(NO_RESPONSE_REASON);
    };
    describe_state(&workers)
}
