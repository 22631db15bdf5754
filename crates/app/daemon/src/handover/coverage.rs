//! Tells `ostler handover` whether Ostler's configuration covers what the old autoscaler does: for which NodePools and
//! Auto Scaling groups Ostler has a pool, and which pods would be *stranded*, because none of its pools could give them
//! a new node.
//!
//! A [`Takeover`] names the NodePools that Ostler would take over. An *offering* is one kind of machine that a pool can
//! launch. A pool is *suspended* while Karpenter still runs its NodePool, and Ostler launches nothing for it. A
//! [`Snapshot`] is the planner's complete input, and pods with the same scheduling constraints share a *spec* in it.

use super::{VOCABULARY, cluster_autoscaler, cluster_mut, why_ignored};
use ostler_config::Configuration;
use ostler_migrate::common::handover::{Coverage, StrandedPods};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, Pod, Takeover};
use ostler_model::{NodeId, Offering, SpecIx, WorkloadPolicy};
use ostler_planner::{Reason, Report, Snapshot};
use ostler_scaling::decision::Unfit;
use std::collections::{BTreeMap, BTreeSet};

/// The most kinds of stranded pods in a response. The response is written to a node's annotations, which must also have
/// room for the preview of the takeover.
const STRANDED_MAX: usize = 100;
/// The most characters of the reason why a pod is stranded.
const REASON_CHARS_MAX: usize = 300;

/// Finds the NodePools and Auto Scaling groups for which Ostler can launch nodes. The list of stranded pods stays
/// empty.
pub(super) fn covered_pools(snapshot: &Snapshot, config: &Configuration) -> Coverage {
    let mut coverage = Coverage::default();
    let Some(workload) = config.workloads.iter().find(|workload| workload.id == snapshot.workload) else {
        return coverage;
    };
    let Some((policy, _)) = snapshot.kubernetes() else { return coverage };

    for configured in &workload.offerings {
        // An offering counts only if its provider responds.
        let offering = &configured.offering;
        if snapshot.listings.get(&offering.pool.provider).is_none_or(|listing| listing.result.is_err()) {
            continue;
        }

        if let Some(group) = cluster_autoscaler::auto_scaling_group(configured) {
            coverage.groups.insert(group.to_owned());
        }

        // To replace a NodePool, an offering needs a node class and a known size.
        if configured.template["node_class"].is_null() || offering.resources.0.is_empty() {
            continue;
        }
        // A pool that was not converted from a NodePool covers the NodePool with the same name.
        let node_pool = source_node_pool(offering).unwrap_or(offering.pool.name.as_str());
        coverage.node_pools.insert(node_pool.to_owned());
        if policy.pools.get(offering.pool.name.as_str()).is_some_and(|rules| rules.is_suspended) {
            coverage.suspended.insert(node_pool.to_owned());
        }
    }
    coverage
}

/// The NodePool from which an offering's pool was converted, according to the offering's labels.
fn source_node_pool(offering: &Offering) -> Option<&str> {
    let name = offering.labels.get(CONVERTED_FROM).or_else(|| offering.labels.get(NODE_POOL))?;
    Some(name)
}

/// Changes a copy of a snapshot as if the old autoscaler had stopped: the pools of the takeover's NodePools are no
/// longer suspended, and the machines of Auto Scaling groups may be removed.
pub(super) fn assume_takeover(snapshot: &mut Snapshot, takeover: &Takeover) {
    if let WorkloadPolicy::Kubernetes(policy) = &mut snapshot.policy.workload {
        for offering in &snapshot.offerings {
            if source_node_pool(offering).is_some_and(|name| takeover.node_pools.contains(name))
                && let Some(rules) = policy.pools.get_mut(offering.pool.name.as_str())
            {
                rules.is_suspended = false;
            }
        }
    }

    for listing in snapshot.listings.values_mut() {
        for machine in listing.result.iter_mut().flatten() {
            cluster_autoscaler::remove_protection(machine);
        }
    }
}

/// Finds the pods for which Ostler could never launch a node after a takeover. To do so, it plans for a copy of the
/// cluster in which all nodes are cordoned, and one pod of each spec is pending.
pub(super) fn stranded_pods(mut snapshot: Snapshot, takeover: &Takeover) -> Vec<StrandedPods> {
    // If the takeover names NodePools, the others stay with Karpenter, and Ostler cannot use their offerings.
    if !takeover.node_pools.is_empty() {
        snapshot.offerings.retain(|offering| {
            source_node_pool(offering).is_none_or(|name| takeover.node_pools.contains(name))
        });
    }

    let now = snapshot.now;
    let managed_nodes = nodes_after_takeover(&snapshot, takeover);
    let Some(cluster) = cluster_mut(&mut snapshot) else { return Vec::new() };
    for node in &mut cluster.nodes {
        node.unschedulable = true;
    }

    // Consider the pods that are pending or run on a node that Ostler will manage. The first of each spec represents
    // the rest.
    let mut candidates: BTreeMap<SpecIx, StrandedPods> = BTreeMap::new();
    let is_affected = |pod: &Pod| {
        pod.is_movable() && pod.node.as_ref().map_or(pod.is_pending(), |node| managed_nodes.contains(node))
    };
    for pod in cluster.pods.iter_mut().filter(|pod| is_affected(pod)) {
        if let Some(candidate) = candidates.get_mut(&pod.spec) {
            candidate.equivalent_count += 1;
            continue;
        }

        pod.node = None;
        pod.created_at = now;
        let namespace = cluster.specs.get(pod.spec.index()).map_or("", |spec| &spec.namespace);
        candidates.insert(
            pod.spec,
            StrandedPods {
                pod: format!("{namespace}/{}", pod.name),
                equivalent_count: 0,
                why: String::new(),
            },
        );
    }

    let report = ostler_planner::plan(&snapshot).report;
    let mut stranded = Vec::new();
    for (spec, candidate) in candidates {
        if stranded.len() == STRANDED_MAX {
            break;
        }
        if let Some(why) = why_stranded(&report, spec, &candidate.pod) {
            stranded.push(StrandedPods { why: why.chars().take(REASON_CHARS_MAX).collect(), ..candidate });
        }
    }
    stranded
}

/// The nodes that Ostler will manage after a takeover: its own, and those of the takeover's NodePools.
fn nodes_after_takeover(snapshot: &Snapshot, takeover: &Takeover) -> BTreeSet<NodeId> {
    let listed = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    let own_machines: BTreeSet<_> = listed.map(|machine| &machine.id).collect();

    let mut nodes = BTreeSet::new();
    if let Some((state, _)) = snapshot.observed_state() {
        for node in state.nodes.iter() {
            // `cloud` is the provider's id of the node's machine.
            if node.cloud.as_ref().is_some_and(|id| own_machines.contains(id)) {
                nodes.insert(node.id.clone());
            }
        }
    }
    if let Some((_, cluster)) = snapshot.kubernetes() {
        for node in &cluster.nodes {
            if node.labels.get(NODE_POOL).is_some_and(|name| takeover.node_pools.contains(&**name)) {
                nodes.insert(node.id.clone());
            }
        }
    }
    nodes
}

/// Why the pod `NAMESPACE/NAME` can never get a new node. `None` if the plan gives it one, or could do so later.
fn why_stranded(report: &Report, spec: SpecIx, pod: &str) -> Option<String> {
    if let Some(why) = why_ignored(report, pod) {
        return Some(why);
    }

    let unplaced = report.unplaced.iter().find(|unplaced| unplaced.index == spec.index())?;
    if unplaced.why.iter().any(|(_, unfit)| is_temporary(unfit)) {
        return None;
    }
    Some(Reason::Infeasible { why: unplaced.why.clone() }.text(VOCABULARY, report.at))
}

/// Whether an offering rejects a pod only because of a limit or a backoff. In the simulated cluster, pods of all specs
/// need a new node at once, so reaching a limit says nothing about any one of them.
fn is_temporary(unfit: &Unfit) -> bool {
    matches!(
        unfit,
        Unfit::OfferingAtMax { .. }
            | Unfit::WholePoolAtMax { .. }
            | Unfit::TotalAtMax { .. }
            | Unfit::AtLimit { .. }
            | Unfit::BackingOff
            | Unfit::AwaitsRetry
            | Unfit::Suspended
    )
}
