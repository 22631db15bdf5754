//! What Ostler can launch nodes for: which NodePools, which groups, and which pods.

use super::{WORDS, cluster_autoscaler, cluster_of};
use ostler_config::Configuration;
use ostler_migrate::common::handover::{Coverage, Stranded};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL, Pod, Takeover};
use ostler_model::{NodeId, Offering, SpecIx, WorkloadPolicy};
use ostler_planner::{Reason, Report, Snapshot};
use ostler_scaling::decision::Unfit;
use std::collections::{BTreeMap, BTreeSet};

/// The answer shares the annotations of one node with the preview.
const STRANDED_MAX: usize = 100;
const REASON_MAX: usize = 300;

pub(super) fn of(snapshot: &Snapshot, config: &Configuration) -> Coverage {
    let mut coverage = Coverage::default();
    let workload = config.workloads.iter().find(|one| one.id == snapshot.workload);
    let Some((workload, (policy, _))) = workload.zip(snapshot.kubernetes()) else { return coverage };

    for configured in &workload.offerings {
        let offering = &configured.offering;
        if snapshot.listings.get(&offering.pool.provider).is_none_or(|listing| listing.result.is_err()) {
            continue;
        }

        coverage.groups.extend(cluster_autoscaler::group(configured).map(str::to_owned));
        if configured.template["node_class"].is_null() || offering.resources.0.is_empty() {
            continue;
        }

        // A pool that was written by hand stands for the NodePool of its name.
        let node_pool = node_pool(offering).unwrap_or(offering.pool.name.as_str());
        coverage.node_pools.insert(node_pool.to_owned());
        if policy.pools.get(offering.pool.name.as_str()).is_some_and(|rules| rules.is_suspended) {
            coverage.suspended.insert(node_pool.to_owned());
        }
    }
    coverage
}

/// The NodePool from which the offering's pool was converted.
fn node_pool(offering: &Offering) -> Option<&str> {
    [CONVERTED_FROM, NODE_POOL].into_iter().find_map(|key| offering.labels.get(key)).map(|name| &**name)
}

/// Lifts what holds Ostler back only as long as the old autoscaler runs.
pub(super) fn assume_takeover(copy: &mut Snapshot, takeover: &Takeover) {
    if let WorkloadPolicy::Kubernetes(policy) = &mut copy.policy.workload {
        for offering in &copy.offerings {
            let is_ours = node_pool(offering).is_some_and(|name| takeover.node_pools.contains(name));
            if let Some(rules) = policy.pools.get_mut(offering.pool.name.as_str()) {
                rules.is_suspended &= !is_ours;
            }
        }
    }

    for listing in copy.listings.values_mut() {
        listing.result.iter_mut().flatten().for_each(cluster_autoscaler::release);
    }
}

/// Plans for a cluster in which no node takes pods, and one pod of each kind is pending.
pub(super) fn stranded(mut copy: Snapshot, takeover: &Takeover) -> Vec<Stranded> {
    let stays_with_karpenter = |offering: &Offering| {
        !takeover.node_pools.is_empty()
            && node_pool(offering).is_some_and(|name| !takeover.node_pools.contains(name))
    };
    copy.offerings.retain(|offering| !stays_with_karpenter(offering));

    let (now, nodes) = (copy.now, managed_nodes(&copy, takeover));
    let Some(cluster) = cluster_of(&mut copy) else { return Vec::new() };
    cluster.nodes.iter_mut().for_each(|node| node.unschedulable = true);

    let mut kinds: BTreeMap<SpecIx, Stranded> = BTreeMap::new();
    let is_concerned =
        |pod: &Pod| pod.is_movable() && pod.node.as_ref().map_or(pod.waits(), |node| nodes.contains(node));
    for pod in cluster.pods.iter_mut().filter(|pod| is_concerned(pod)) {
        if let Some(known) = kinds.get_mut(&pod.spec) {
            known.alike += 1;
            continue;
        }

        (pod.node, pod.created_at) = (None, now);
        let namespace = cluster.specs.get(pod.spec.index()).map_or("", |spec| &spec.namespace);
        kinds.insert(
            pod.spec,
            Stranded { pod: format!("{namespace}/{}", pod.name), alike: 0, why: String::new() },
        );
    }

    let report = ostler_planner::plan(&copy).report;
    let explained = kinds.into_iter().filter_map(|(spec, kind)| {
        let why = why_stranded(&report, spec, &kind.pod)?;
        Some(Stranded { why: why.chars().take(REASON_MAX).collect(), ..kind })
    });
    explained.take(STRANDED_MAX).collect()
}

/// Ostler's own nodes, and those of the NodePools of the takeover.
fn managed_nodes(snapshot: &Snapshot, takeover: &Takeover) -> BTreeSet<NodeId> {
    let listed = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    let machines: BTreeSet<_> = listed.map(|machine| &machine.id).collect();

    let seen = snapshot.seen().into_iter().flat_map(|(state, _)| state.nodes.iter());
    let own =
        seen.filter(|node| node.cloud.as_ref().is_some_and(|id| machines.contains(id))).map(|node| &node.id);

    let all = snapshot.kubernetes().into_iter().flat_map(|(_, cluster)| &cluster.nodes);
    let taken = all
        .filter(|node| node.labels.get(NODE_POOL).is_some_and(|name| takeover.node_pools.contains(&**name)));
    own.chain(taken.map(|node| &node.id)).cloned().collect()
}

fn why_stranded(report: &Report, spec: SpecIx, pod: &str) -> Option<String> {
    let mut ignored = report.pods.iter().flat_map(|pods| &pods.ignored);
    if let Some((_, why)) = ignored.find(|(name, _)| name == pod) {
        return Some(why.clone());
    }

    // All of these pods ask for a new node at once, so a limit says nothing about one of them.
    let is_temporary = |unfit: &Unfit| {
        matches!(
            unfit,
            Unfit::PoolAtMax { .. }
                | Unfit::GroupAtMax { .. }
                | Unfit::TotalAtMax { .. }
                | Unfit::AtLimit { .. }
                | Unfit::BackingOff
                | Unfit::AwaitsRetry
        )
    };
    let left = report.unplaced.iter().find(|left| left.index == spec.index())?;
    let is_hopeless = !left.why.iter().any(|(_, unfit)| is_temporary(unfit));
    is_hopeless.then(|| Reason::Infeasible { why: left.why.clone() }.text(WORDS, report.at))
}
