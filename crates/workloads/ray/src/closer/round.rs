//! One round of closing and reopening nodes: it compares each node's size with its record and with the plan, and
//! resizes the nodes that differ.

use super::records::{self, Record, Records};
use crate::config::Config;
use crate::connection::GcsClient;
use crate::map::decode_hex;
use crate::proto::autoscaler::ResizeRayletResourceInstancesRequest;
use crate::proto::autoscaler::autoscaler_state_service_client::AutoscalerStateServiceClient;
use crate::raylets::Raylets;
use ostler_model::{NodeId, Quantity};
use ostler_workload::WorkloadError;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// A raylet that does not answer delays the round by this long.
const RESIZE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the record of a reopened node is kept. The GCS reports a node's new size with a delay, and the old size
/// must not be taken for the real one.
const RECORD_OUTLASTS_REOPENING: Duration = Duration::from_secs(5);

/// The inputs of one round.
pub(super) struct Round<'a> {
    pub(super) config: &'a Config,
    pub(super) gcs_client: &'a GcsClient,
    /// The live workers.
    pub(super) raylets: &'a Raylets,
    /// The nodes that should be closed.
    pub(super) wanted: &'a BTreeSet<NodeId>,
    /// When each node with a record was first seen to be reopened.
    pub(super) reopened_at: &'a mut BTreeMap<NodeId, Instant>,
    /// Whether to skip the closed nodes that have no CPU left. They change only if somebody else resizes them.
    pub(super) skips_empty_nodes: bool,
}

/// What a round has achieved.
pub(super) struct RoundOutcome {
    /// The records after the round.
    pub(super) records: Records,
    /// Whether every live node that was asked has answered.
    pub(super) is_complete: bool,
}

impl Round<'_> {
    /// Runs the round. A node that does not answer is left for the next one.
    pub(super) async fn run(mut self) -> Result<RoundOutcome, WorkloadError> {
        let stored = records::load(self.config, self.gcs_client).await?;
        let mut records = stored.clone();

        // A resize without resources returns a node's current size, which the GCS itself knows only with a delay.
        let nodes = self.nodes_to_examine(&records);
        let sizes = resize_all(self.gcs_client, nodes.iter().map(|node| (node.clone(), None))).await;
        self.drop_obsolete_records(&mut records, &sizes);
        let mut targets = BTreeMap::new();
        for (node, &current) in &sizes {
            if let Some(target) = self.choose_size(&mut records, node, current) {
                targets.insert(node.clone(), Some(target));
            }
        }

        // Record first, so that a crash leaves no closed node without a record.
        if records != stored {
            records::save(self.config, self.gcs_client, &records).await?;
        }
        let before_resizing = records.clone();
        let resizes = targets.len();
        let new_sizes = resize_all(self.gcs_client, targets).await;
        for (node, &size) in &new_sizes {
            // A task that returns from `ray.get` takes its CPUs back even on a full node, and a resize then enlarges
            // the node. It keeps its record until it has its original size again.
            if let Some(record) = records.get_mut(node) {
                let is_reopened = !self.wanted.contains(node) && size == record.cpus;
                record.left = if is_reopened { None } else { Some(size) };
            }
        }
        if records != before_resizing {
            records::save(self.config, self.gcs_client, &records).await?;
        }

        let has_answered = |node: &NodeId| sizes.contains_key(node) || !self.raylets.contains_key(node);
        let is_complete = nodes.iter().all(has_answered) && new_sizes.len() == resizes;
        Ok(RoundOutcome { records, is_complete })
    }

    /// The nodes that are closed or should be.
    fn nodes_to_examine(&self, records: &Records) -> BTreeSet<NodeId> {
        let mut nodes = self.wanted.clone();
        for (node, record) in records {
            let Some(left) = record.left else { continue };
            if self.skips_empty_nodes && left.is_zero() && self.wanted.contains(node) {
                nodes.remove(node);
            } else {
                nodes.insert(node.clone());
            }
        }
        nodes
    }

    /// Drops the records of nodes that are gone, that somebody else has resized, or that were reopened a while ago.
    fn drop_obsolete_records(&mut self, records: &mut Records, sizes: &BTreeMap<NodeId, Quantity>) {
        self.reopened_at.retain(|node, _| records.get(node).is_some_and(|record| record.left.is_none()));
        for (node, record) in records.clone() {
            let is_obsolete = if record.left.is_none() {
                let reopened_at = self.reopened_at.entry(node.clone()).or_insert_with(Instant::now);
                reopened_at.elapsed() > RECORD_OUTLASTS_REOPENING
            } else if let Some(&current) = sizes.get(&node) {
                record.is_overridden_by(current)
            } else {
                !self.raylets.contains_key(&node)
            };
            if is_obsolete {
                records.remove(&node);
            }
        }
    }

    /// The number of CPUs to resize a node to, if it needs a resize. Adds the record of a node that is about to be
    /// closed.
    fn choose_size(&self, records: &mut Records, node: &NodeId, current: Quantity) -> Option<Quantity> {
        let closed = records.get(node).copied().filter(|record| record.left.is_some());
        if !self.wanted.contains(node) {
            return closed.map(|record| record.cpus);
        }

        // An open node that has another size than it started with has been resized by somebody else.
        let cpus = match closed {
            Some(record) => record.cpus,
            None if self.raylets.get(node)?.cpus == current => current,
            None => return None,
        };
        records.insert(node.clone(), Record { cpus, left: Some(current) });
        (!current.is_zero()).then_some(Quantity::ZERO)
    }
}

/// Resizes nodes concurrently, each to a number of CPUs or not at all. Returns the sizes of those that have answered.
/// Ray never shrinks a node below the CPUs that are in use.
async fn resize_all(
    gcs_client: &GcsClient,
    targets: impl IntoIterator<Item = (NodeId, Option<Quantity>)>,
) -> BTreeMap<NodeId, Quantity> {
    let mut calls = JoinSet::new();
    for (node, cpus) in targets {
        let gcs_client = gcs_client.clone();
        calls.spawn(async move { resize(&gcs_client, &node, cpus).await.map(|size| (node, size)) });
    }
    calls.join_all().await.into_iter().flatten().collect()
}

async fn resize(gcs_client: &GcsClient, node: &NodeId, cpus: Option<Quantity>) -> Option<Quantity> {
    let request = ResizeRayletResourceInstancesRequest {
        node_id: decode_hex(node.as_str())?,
        resources: cpus.into_iter().map(|cpus| ("CPU".to_owned(), cpus.to_f64())).collect(),
    };
    let mut client = AutoscalerStateServiceClient::new(gcs_client.channel.clone());
    let call = client.resize_raylet_resource_instances(gcs_client.request(request));
    match timeout(RESIZE_TIMEOUT, call).await.ok()? {
        // Ray omits a resource of which the node has none.
        Ok(reply) => {
            Quantity::from_f64(reply.into_inner().total_resources.get("CPU").copied().unwrap_or(0.0))
        }
        Err(status) => {
            tracing::debug!(%node, %status, "cannot resize a node");
            None
        }
    }
}
