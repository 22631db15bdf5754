//! Connects Kubernetes to [`crate::headroom`], which decides how much spare capacity `headroom: auto` keeps.
//!
//! Demand is the sum of the requests of all running and pending pods that could cause a scale-up. When demand rises,
//! the newest pods are taken as the cause. The result is a list of placeholder pods for which the scaling policy keeps
//! room free. They exist only in its simulation. A *shape* is the spec of such a pod.

use crate::draft::Draft;
use crate::headroom::{GrowthHistory, Request, boot_time, count_fitting, multiply, report};
use crate::reason::Vocabulary;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Cluster, KubePolicy, PODS, Pod, PodSpec};
use ostler_model::{Millis, Resources, SpecIx, Timestamp};
use ostler_scaling::kubernetes::types::Decision;

/// How long an observation may take. It can include pods that were created this long after its timestamp.
const OBSERVATION_DURATION: Millis = Millis::secs(1);

impl Request for PodSpec {
    fn resources(&self) -> &Resources {
        &self.requests
    }

    fn shares_nodes_with(&self, other: &Self) -> bool {
        self.node_selector == other.node_selector
            && self.node_affinity == other.node_affinity
            && self.tolerations == other.tolerations
    }
}

/// Returns the placeholder pods of `headroom: auto` with their counts, and adds all headroom to the report.
pub(crate) fn plan_auto_headroom(
    draft: &mut Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    observed_at: Timestamp,
) -> Vec<(PodSpec, u64)> {
    let placeholders = track_demand(draft, policy, cluster, observed_at);
    let described =
        placeholders.iter().map(|(spec, count)| (Vocabulary::Kubernetes.resources(&spec.requests), *count));
    report::add_to_report(draft, described);
    placeholders
}

/// Warns of each pool that cannot provide its configured headroom.
pub(crate) fn warn_of_shortfall(draft: &mut Draft<'_>, decision: &Decision) {
    for shortfall in &decision.missing_pool_headroom {
        report::warn_of_shortfall(draft, shortfall.count, &shortfall.reasons);
    }
}

/// Adds the current demand to the growth history, and returns the placeholder pods that the history calls for.
fn track_demand(
    draft: &mut Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    observed_at: Timestamp,
) -> Vec<(PodSpec, u64)> {
    let snapshot = draft.snapshot;
    let Some(auto) = snapshot.policy.auto_headroom else {
        draft.memory.kube.growth = GrowthHistory::default();
        return Vec::new();
    };

    // Running pods always count. A pending pod does not if it is `ignored`: it waits for something other than capacity.
    let pods = cluster
        .pods
        .iter()
        .filter(|pod| pod.is_movable() && (pod.node.is_some() || pod.ignore_reason.is_none()));
    let mut pod_counts: BTreeMap<SpecIx, u64> = BTreeMap::new();
    for pod in pods.clone() {
        *pod_counts.entry(pod.spec).or_default() += 1;
    }

    let mut shapes = BTreeMap::new();
    let mut demand = Resources::default();
    for (index, count) in pod_counts {
        if let Some(shape) = cluster.spec(index).and_then(|spec| placeholder_spec(draft, policy, spec)) {
            demand.add(&multiply(&shape.requests, count));
            shapes.insert(index, shape);
        }
    }

    let boot_time = boot_time(draft);
    let growth = &mut draft.memory.kube.growth;
    growth.observe(observed_at, demand, boot_time, |rise| {
        newest_pods(pods, &shapes, rise.at + OBSERVATION_DURATION, &rise.amounts)
    });
    growth.slots_to_keep(auto, &snapshot.offerings, snapshot.now)
}

/// What the next pod like this one will need from a node. `None` if no node would be launched for the pod.
///
/// Volumes, pod affinities and topology spread constraints are left out, because they are specific to this pod.
fn placeholder_spec(draft: &Draft<'_>, policy: &KubePolicy, spec: &PodSpec) -> Option<PodSpec> {
    if policy.is_expendable(spec) || spec.unsupported.is_some() || !policy.serves_scheduler(&spec.scheduler) {
        return None;
    }

    let requests: Resources = spec
        .requests
        .iter()
        .filter(|(name, amount)| &***name != PODS && !amount.is_zero())
        .map(|(name, amount)| (name.clone(), amount))
        .collect();
    let declared_sizes = draft.snapshot.offerings.iter().map(|offering| &offering.resources);
    let observed_sizes = draft.memory.kube.learned.values().map(|learned| &learned.allocatable);
    let fits_a_node = declared_sizes.chain(observed_sizes).any(|size| count_fitting(&requests, size) > 0);

    fits_a_node.then(|| PodSpec {
        requests,
        node_selector: spec.node_selector.clone(),
        node_affinity: spec.node_affinity.clone(),
        tolerations: spec.tolerations.clone(),
        ..PodSpec::default()
    })
}

/// The shapes and counts of the newest pods created up to `until`, taking pods until their requests cover `amounts`.
/// `shapes` has the placeholder spec for each pod spec, and pods without one are skipped.
fn newest_pods<'c>(
    pods: impl Iterator<Item = &'c Pod>,
    shapes: &BTreeMap<SpecIx, PodSpec>,
    until: Timestamp,
    amounts: &Resources,
) -> Vec<(PodSpec, u64)> {
    let mut counts: BTreeMap<(Reverse<Timestamp>, SpecIx), u64> = BTreeMap::new();
    for pod in pods.filter(|pod| pod.created_at <= until) {
        *counts.entry((Reverse(pod.created_at), pod.spec)).or_default() += 1;
    }

    // Sort pods of the same age by shape. Spec indexes depend on the order of the input, so they must not break ties.
    let mut groups: Vec<_> = counts
        .into_iter()
        .filter_map(|((created_at, spec), count)| Some((created_at, shapes.get(&spec)?, count)))
        .collect();
    groups.sort();

    let mut newest = Vec::new();
    let mut requested = Resources::default();
    for (_, shape, count) in groups {
        let is_rise_covered = count_fitting(amounts, &requested) > 0;
        if is_rise_covered {
            break;
        }
        requested.add(&multiply(&shape.requests, count));
        newest.push((shape.clone(), count));
    }
    newest
}
