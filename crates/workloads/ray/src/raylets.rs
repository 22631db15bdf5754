//! Queries raylets about their worker processes, to find out whether removing a node would lose state.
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
use ostler_model::{Node, NodeId, NodeStatus, Quantity};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::timeout;

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The value of `GcsNodeInfo::state` for a live node.
pub(crate) const NODE_ALIVE: i32 = 0;
/// The value of `CoreWorkerStats::worker_type` for a driver.
const WORKER_TYPE_DRIVER: i32 = 1;
/// Part of the name of each resource that Ray derives from a bundle: `CPU_group_INDEX_ID` for one bundle, and
/// `CPU_group_ID` for all bundles of the group on the node.
pub(crate) const GROUP_RESOURCE_INFIX: &str = "_group_";

/// The reason to keep a node whose raylet could not be queried.
pub(crate) const NO_RESPONSE_REASON: &str = "its raylet or one of its workers does not answer";

/// The major and minor number of the first Ray that can resize a node.
const FIRST_VERSION_WITH_RESIZE: (u32, u32) = (2, 55);

/// Whether Ostler can close nodes in this Ray version. An untested one does not count, because Ray has renumbered the
/// fields of `GetNodeStats` before, and misreading them could lose work.
pub(crate) fn supports_closing(ray_version: &str) -> bool {
    parse_version(ray_version)
        .is_some_and(|found| (FIRST_VERSION_WITH_RESIZE..=NEWEST_TESTED_VERSION).contains(&found))
}

/// The warning for a cluster in which the setting `consolidate` cannot work.
pub(crate) fn unsupported_version_warning(ray_version: &str) -> String {
    let ((first_major, first_minor), (last_major, last_minor)) =
        (FIRST_VERSION_WITH_RESIZE, NEWEST_TESTED_VERSION);
    format!(
        "`consolidate` has no effect with Ray {ray_version}. It needs Ray {first_major}.{first_minor} to {last_major}.{last_minor} [ray.unsupported]"
    )
}

/// A worker's raylet, as it has registered with the GCS.
#[derive(Debug, Clone)]
pub(crate) struct Raylet {
    pub(crate) address: String,
    /// The CPUs that the node started with.
    pub(crate) cpus: Quantity,
}

pub(crate) type Raylets = BTreeMap<NodeId, Raylet>;

/// Returns the raylets of the live workers among `nodes`. Registrations never change, so the GCS is asked only if a
/// worker is not among the `known` ones. If that call fails, the new workers are left out.
pub(crate) async fn update(known: &Raylets, gcs_client: &GcsClient, nodes: &[Node]) -> Arc<Raylets> {
    let workers = nodes.iter().filter(|node| !node.head && node.status != NodeStatus::Dead);
    let mut registered = Raylets::new();
    if workers.clone().any(|node| !known.contains_key(&node.id)) {
        registered = fetch_registered(gcs_client).await;
    }

    let mut raylets = Raylets::new();
    for node in workers {
        if let Some(raylet) = known.get(&node.id).or_else(|| registered.get(&node.id)) {
            raylets.insert(node.id.clone(), raylet.clone());
        }
    }
    Arc::new(raylets)
}

/// Fetches the raylets of all live nodes. The result is empty if the call to the GCS fails.
async fn fetch_registered(gcs_client: &GcsClient) -> Raylets {
    let mut client = NodeInfoGcsServiceClient::new(gcs_client.channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let call = client.get_all_node_info(gcs_client.request(GetAllNodeInfoRequest::default()));
    let Ok(Ok(reply)) = timeout(CALL_TIMEOUT, call).await else { return Raylets::new() };

    let mut raylets = Raylets::new();
    for node in reply.into_inner().node_info_list.iter().filter(|node| node.state == NODE_ALIVE) {
        let cpus =
            node.resources_total.get("CPU").copied().and_then(Quantity::from_f64).unwrap_or(Quantity::ZERO);
        raylets.insert(NodeId::new(encode_hex(&node.node_id)), Raylet { address: address(node), cpus });
    }
    raylets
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

/// Whether Ostler can open a connection to the raylet's port. It cannot if a firewall is in between, for example.
pub(crate) async fn is_reachable(address: &str) -> bool {
    timeout(CALL_TIMEOUT, TcpStream::connect(address)).await.is_ok_and(|connected| connected.is_ok())
}

/// Describes work on these workers that is not expected to end, if there is any. An actor in a placement group is not
/// such work, because it ends with its trial or training run.
pub(crate) fn describe_lasting_work(workers: &[CoreWorkerStats]) -> Option<&'static str> {
    for worker in workers {
        if worker.worker_type == WORKER_TYPE_DRIVER {
            return Some("a driver runs on it");
        }
        // Ray's nil id consists of 0xff bytes.
        let is_actor = worker.actor_id.iter().any(|&byte| byte != u8::MAX);
        if is_actor && !worker.used_resources.keys().any(|name| name.contains(GROUP_RESOURCE_INFIX)) {
            return Some("an actor runs on it");
        }
    }
    None
}

/// Describes what would be lost with these workers even after their tasks have finished, if there is anything.
pub(crate) fn describe_owners(workers: &[CoreWorkerStats]) -> Option<&'static str> {
    for worker in workers {
        if worker.worker_type == WORKER_TYPE_DRIVER {
            return Some("a driver runs on it");
        }
        if worker.num_owned_actors > 0 {
            return Some("one of its workers owns an actor");
        }
        if worker.num_owned_objects > 0 {
            return Some("one of its workers owns objects");
        }
        if worker.num_pending_tasks > 0 {
            return Some("one of its workers has started a task that has not finished");
        }
    }
    None
}
