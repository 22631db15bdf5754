//! Builds the `ClusterConfig` from which Ray's libraries learn the maximum size of the cluster.
//!
//! When Ray Data is busy, it requests one more node of every node group in this config, even of GPU groups that it
//! cannot use. Ostler therefore reports a single group that stands for the whole cluster, and ignores requests for it.

use crate::proto::autoscaler::{ClusterConfig, NodeGroupConfig, ResourceRequestByCount};
use ostler_model::Resources;
use std::collections::BTreeMap;

const MEMORY: &str = "memory";
/// The memory that the whole-cluster group claims to have, by which requests for that group are recognized. The real
/// amount is reported in `max_resources`.
const SENTINEL_MEMORY_BYTES: u64 = 1 << 48;

/// Describes the cluster as one node group that has `max_resources`, rounded up to whole numbers.
pub(crate) fn cluster_config(max_resources: &Resources) -> ClusterConfig {
    let mut resources: BTreeMap<String, u64> = max_resources
        .iter()
        .map(|(name, amount)| (name.to_string(), amount.to_f64().ceil() as u64))
        .collect();
    let memory = resources.insert(MEMORY.to_owned(), SENTINEL_MEMORY_BYTES).unwrap_or(0);

    let group = NodeGroupConfig { name: "cluster".to_owned(), resources, min_count: 1, max_count: 1 };
    ClusterConfig { max_resources: [(MEMORY.to_owned(), memory)].into(), node_group_configs: vec![group] }
}

/// Whether a request is for the whole-cluster group. Ray Data rounds the memory, so 1 GiB of difference is allowed.
pub(crate) fn is_whole_cluster_request(request: &ResourceRequestByCount) -> bool {
    let memory = request.request.as_ref().and_then(|request| request.resources_bundle.get(MEMORY));
    memory.is_some_and(|&bytes| (bytes as u64).abs_diff(SENTINEL_MEMORY_BYTES) <= 1 << 30)
}
