//! The headroom of a Kubernetes cluster.

use crate::draft::Draft;
use crate::headroom::{Growth, Request, boot_time, fitting, report, times};
use crate::reason::Vocabulary;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Cluster, KubePolicy, PODS, Pod, PodSpec};
use ostler_model::{Millis, Resources, SpecIx, Timestamp};
use ostler_scaling::kubernetes::problem::Decision;

/// An observation takes a moment, in which further pods may be created.
const OBSERVING: Millis = Millis::secs(1);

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

/// The places that `headroom: auto` keeps free, with their numbers.
pub(crate) fn wanted(
    draft: &mut Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    seen_at: Timestamp,
) -> Vec<(PodSpec, u64)> {
    let found = follow(draft, policy, cluster, seen_at);
    let words = |(spec, count): &(PodSpec, u64)| (Vocabulary::Kubernetes.resources(&spec.requests), *count);
    report::begin(draft, found.iter().map(words));
    found
}

/// Warns of headroom that its pool cannot give.
pub(crate) fn warn(draft: &mut Draft<'_>, decision: &Decision) {
    for short in &decision.pool_headroom_short {
        report::warn(draft, short.count, &short.why);
    }
}

fn follow(
    draft: &mut Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    seen_at: Timestamp,
) -> Vec<(PodSpec, u64)> {
    let snapshot = draft.snapshot;
    let Some(auto) = snapshot.policy.auto_headroom else {
        draft.memory.kube.growth = Growth::default();
        return Vec::new();
    };
    let is_work = |pod: &&Pod| pod.is_movable() && (pod.node.is_some() || pod.ignored.is_none());
    let mut counts: BTreeMap<SpecIx, u64> = BTreeMap::new();
    cluster.pods.iter().filter(is_work).for_each(|pod| *counts.entry(pod.spec).or_default() += 1);
    let shape = |&spec: &SpecIx| Some((spec, shape(draft, policy, cluster.spec(spec)?)?));
    let shapes: BTreeMap<SpecIx, PodSpec> = counts.keys().filter_map(shape).collect();
    let mut demand = Resources::default();
    shapes.iter().for_each(|(spec, shape)| demand.add(&times(&shape.requests, counts[spec])));
    let boot = boot_time(draft);
    draft.memory.kube.growth.observe(seen_at, demand, boot, |rise| {
        newest(cluster.pods.iter().filter(is_work), &shapes, rise.at + OBSERVING, &rise.amounts)
    });
    draft.memory.kube.growth.places(auto, &snapshot.offerings, snapshot.now)
}

/// What the next pod like this one will need of a node. `None` if no node would be launched for it.
///
/// Its volumes and its relations to other pods are its own, and say nothing about the next one.
fn shape(draft: &Draft<'_>, policy: &KubePolicy, spec: &PodSpec) -> Option<PodSpec> {
    if policy.is_expendable(spec) || spec.unjudged.is_some() || !policy.follows_scheduler(&spec.scheduler) {
        return None;
    }
    let requests = spec.requests.iter().filter(|(name, amount)| &***name != PODS && !amount.is_zero());
    let requests: Resources = requests.map(|(name, amount)| (name.clone(), amount)).collect();
    let declared = draft.snapshot.offerings.iter().map(|offering| &offering.resources);
    let mut sizes = declared.chain(draft.memory.kube.learned.values().map(|learned| &learned.allocatable));
    sizes.any(|size| fitting(&requests, size) > 0).then(|| PodSpec {
        requests,
        node_selector: spec.node_selector.clone(),
        node_affinity: spec.node_affinity.clone(),
        tolerations: spec.tolerations.clone(),
        ..PodSpec::default()
    })
}

/// The last pods that were created until this time, as many as make up the amounts.
fn newest<'c>(
    pods: impl Iterator<Item = &'c Pod>,
    shapes: &BTreeMap<SpecIx, PodSpec>,
    until: Timestamp,
    amounts: &Resources,
) -> Vec<(PodSpec, u64)> {
    let mut groups: BTreeMap<(Reverse<Timestamp>, SpecIx), u64> = BTreeMap::new();
    for pod in pods.filter(|pod| pod.created_at <= until) {
        *groups.entry((Reverse(pod.created_at), pod.spec)).or_default() += 1;
    }
    let with_shape = |((created, spec), count)| Some((created, shapes.get(&spec)?, count));
    let mut groups: Vec<_> = groups.into_iter().filter_map(with_shape).collect();
    // The numbers of specs must not decide between pods of the same age.
    groups.sort();
    let (mut found, mut sum) = (Vec::new(), Resources::default());
    for (_, shape, count) in groups {
        if fitting(amounts, &sum) > 0 {
            break;
        }
        sum.add(&times(&shape.requests, count));
        found.push((shape.clone(), count));
    }
    found
}
