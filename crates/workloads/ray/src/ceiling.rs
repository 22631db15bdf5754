//! Tells Ray's libraries the most that the cluster can have.
//!
//! A busy Ray Data asks for one more node of every group in this report, also of those with GPUs that it has no use for. So the
//! report has a single group, which is the whole cluster, and a request for that is ignored.

use crate::proto::autoscaler::{ClusterConfig, NodeGroupConfig, ResourceRequestByCount};
use ostler_model::Resources;
use std::collections::BTreeMap;

const MEMORY: &str = "memory";
/// The group has this much memory, by which a request for it is known. `max_resources` has the true amount.
const MARK: u64 = 1 << 48;

pub(crate) fn cluster_config(ceiling: &Resources) -> ClusterConfig {
    let whole = ceiling.iter().map(|(name, amount)| (name.to_string(), amount.to_f64().ceil() as u64));
    let mut resources: BTreeMap<String, u64> = whole.collect();
    let memory = resources.insert(MEMORY.to_owned(), MARK).unwrap_or(0);

    let group = NodeGroupConfig { name: "cluster".to_owned(), resources, min_count: 1, max_count: 1 };
    ClusterConfig { max_resources: [(MEMORY.to_owned(), memory)].into(), node_group_configs: vec![group] }
}

/// Ray Data rounds the amount.
pub(crate) fn asks_for_the_cluster(request: &ResourceRequestByCount) -> bool {
    let memory = request.request.as_ref().and_then(|one| one.resources_bundle.get(MEMORY));
    memory.is_some_and(|&bytes| (bytes as u64).abs_diff(MARK) <= 1 << 30)
}
