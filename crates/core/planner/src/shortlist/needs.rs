//! Extracts from a snapshot everything that decides which offerings (kinds of machine of a pool) belong on the
//! shortlist: those that are worth considering in a plan.
//!
//! The result, [`Needs`], changes much less often than the cluster does. The shortlist is computed again only when it
//! has changed.

use super::resemblance::Examples;
use super::selected_labels::{LabelClass, SelectedLabels};
use crate::snapshot::Snapshot;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubePolicy, PODS};
use ostler_model::{
    EffectOutcome, FailureScope, Labels, Offering, OfferingId, PoolName, Quantity, Resources,
};

/// The total demand is multiplied by this factor, because the last machines under a maximum are sized for growth.
const GROWTH_FACTOR: u128 = 4;

/// What a workload needs from its offerings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Needs {
    /// The offerings that records, machines, nodes, the memory or the settings refer to.
    referenced: BTreeSet<OfferingId>,
    /// The scopes, such as a zone or a quota, for which providers have refused launches.
    refused_scopes: Vec<FailureScope>,
    /// The offerings that have recently failed or worked, from which conclusions about similar ones are drawn.
    pub(super) examples: Examples,
    /// How many spot markets a pool needs in order to keep each within the share `max_spot_share`.
    pub(super) spot_markets: usize,
    /// The resources that the workload's `limits` count.
    limited_resources: Vec<Arc<str>>,
    /// `None` for Ray and Polars, whose machines have few labels and resources, so that all of them are compared.
    pods: Option<PodNeeds>,
}

/// What the pods of a Kubernetes cluster need from a node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PodNeeds {
    labels: SelectedLabels,
    /// The most of each resource that a single node could make use of.
    useful_maximum: Resources,
}

/// What work can tell about an offering apart from its size and price, and which refusals concern it. Only offerings of
/// the same class can replace each other.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OfferingClass<'p> {
    /// The indexes of the refused scopes that cover the offering.
    refused_by: Vec<usize>,
    features: Features<'p>,
}

/// The properties of an offering by which work selects it, apart from the amounts of its resources.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Features<'p> {
    KubernetesNode(Vec<LabelClass<'p>>),
    Worker { labels: &'p Labels, resource_names: Vec<&'p Arc<str>> },
}

impl Needs {
    pub(super) fn new(snapshot: &Snapshot) -> Self {
        let policy = &snapshot.policy;
        Self {
            referenced: referenced_offerings(snapshot),
            refused_scopes: refused_scopes(snapshot),
            examples: Examples::new(snapshot),
            // Without the setting, a market may hold a third of the pool.
            spot_markets: policy
                .max_spot_share
                .map_or(3, |percent| 100_u32.div_ceil(percent.max(1)) as usize),
            limited_resources: policy
                .limits
                .iter()
                .flat_map(|limits| limits.resources.0.keys())
                .cloned()
                .collect(),
            pods: policy.kubernetes().map(|policy| PodNeeds::new(snapshot, policy)),
        }
    }

    /// The needs without what concerns only the offerings of other pools, so that a launch in one pool does not change
    /// the needs of the rest. `largest` is the most that a machine of the pool has of each resource.
    pub(super) fn for_pool(&self, pool: &PoolName, largest: &Resources) -> Self {
        // Once the pods request more than any machine has, a further change of their total makes no difference.
        let mut pods = self.pods.clone();
        for (name, maximum) in pods.iter_mut().flat_map(|pods| pods.useful_maximum.0.iter_mut()) {
            *maximum = largest.get(name).min(*maximum);
        }

        Self {
            referenced: ids_in_pool(&self.referenced, pool),
            refused_scopes: self.refused_scopes.clone(),
            examples: self.examples.for_pool(pool),
            spot_markets: self.spot_markets,
            limited_resources: self.limited_resources.clone(),
            pods,
        }
    }

    /// Whether the offering has a minimum, or something refers to it, so that it must stay on the shortlist.
    pub(super) fn is_in_use(&self, offering: &Offering) -> bool {
        offering.min > 0 || self.referenced.contains(&offering.id) || self.examples.contains(&offering.id)
    }

    pub(super) fn class_of<'p>(&self, offering: &'p Offering) -> OfferingClass<'p> {
        let features = match &self.pods {
            Some(pods) => Features::KubernetesNode(pods.labels.classify(offering)),
            None => Features::Worker {
                labels: &offering.labels,
                resource_names: offering.resources.0.keys().collect(),
            },
        };
        let refused_by = (0..self.refused_scopes.len())
            .filter(|&index| self.refused_scopes[index].covers(offering))
            .collect();
        OfferingClass { refused_by, features }
    }

    /// The amounts by which offerings of one class are compared, always in the same order. More is better for each.
    pub(super) fn useful_amounts(&self, offering: &Offering) -> Vec<Quantity> {
        let mut amounts: Vec<Quantity> = match &self.pods {
            // Capacity beyond what all pods together request is no advantage.
            Some(pods) => pods
                .useful_maximum
                .iter()
                .map(|(name, maximum)| offering.resources.get(name).min(maximum))
                .collect(),
            None => offering.resources.0.values().copied().collect(),
        };

        // Using less of a limit is better, so these amounts are negated.
        let limited = offering.pool.limits.iter().map(|(name, _)| name).chain(&self.limited_resources);
        amounts.extend(limited.map(|name| Quantity::ZERO - offering.capacity(name)));
        amounts
    }
}

impl PodNeeds {
    fn new(snapshot: &Snapshot, policy: &KubePolicy) -> Self {
        let empty_cluster = Cluster::default();
        let cluster = snapshot.kubernetes().map_or(&empty_cluster, |(_, cluster)| cluster);
        // Automatic headroom is kept for pod specs that may no longer be in the cluster.
        let expected_specs = snapshot.memory.kube.growth.shapes();

        let mut totals: BTreeMap<&str, Quantity> = BTreeMap::new();
        for (spec, count) in cluster.specs.iter().zip(pod_counts(cluster)) {
            add_requests(&mut totals, &spec.requests, count);
        }
        for headroom in &policy.headroom {
            add_requests(&mut totals, &headroom.shape, headroom.count.into());
        }
        for spec in expected_specs {
            add_requests(&mut totals, &spec.requests, 1);
        }

        // Real nodes may have less than they declare, so add the largest shortfall that has been observed.
        for (name, total) in &mut totals {
            let shortfalls = snapshot.memory.kube.learned.values().filter_map(|learned| {
                let allocatable = *learned.allocatable.0.get(*name)?;
                Some(learned.declared.get(name).saturating_sub(allocatable))
            });
            *total += shortfalls.max().unwrap_or_default();
        }

        Self {
            labels: SelectedLabels::new(policy, cluster.specs.iter().chain(expected_specs)),
            useful_maximum: totals
                .into_iter()
                .map(|(name, total)| (name, with_room_to_grow(total)))
                .collect(),
        }
    }
}

/// Those of `ids` that belong to a pool with `requirements`.
pub(super) fn ids_in_pool(ids: &BTreeSet<OfferingId>, pool: &PoolName) -> BTreeSet<OfferingId> {
    let prefix = alloc::format!("{pool}/");
    let from_prefix = ids.range(OfferingId::from(prefix.as_str())..);
    let with_prefix = from_prefix.take_while(|id| id.as_str().starts_with(&prefix));
    // A followed pool keeps the offering that had the pool's own name before the pool got its `requirements`.
    let with_pool_name = ids.get(&OfferingId::from(pool.as_str()));
    with_prefix.chain(with_pool_name).cloned().collect()
}

/// Adds the requests of `count` pods to the totals.
fn add_requests<'a>(totals: &mut BTreeMap<&'a str, Quantity>, requests: &'a Resources, count: u64) {
    // A spec without pods counts once, because a user may be asking whether such a pod would fit.
    let count = count.max(1);
    for (name, amount) in requests.iter() {
        *totals.entry(name).or_default() += amount.times(count);
    }
    // Each pod also takes one of the node's pod slots.
    if requests.get(PODS).is_zero() {
        *totals.entry(PODS).or_default() += Quantity::ONE.times(count);
    }
}

/// The number of pods of each spec. Each DaemonSet counts as one pod, and headroom and ProvisioningRequests count as
/// the pods that they reserve room for.
fn pod_counts(cluster: &Cluster) -> Vec<u64> {
    let pods = cluster.pods.iter().map(|pod| (pod.spec, 1));
    let daemon_sets = cluster.daemon_sets.iter().map(|daemon_set| (daemon_set.spec, 1));
    let headroom = cluster.capacity_buffers.iter().map(|headroom| (headroom.spec, headroom.count));
    let requested = cluster.provisioning_requests.iter().flat_map(|request| request.pod_sets.iter().copied());

    let mut counts = alloc::vec![0_u64; cluster.specs.len()];
    for (spec, count) in pods.chain(daemon_sets).chain(headroom).chain(requested) {
        if let Some(total) = counts.get_mut(spec.index()) {
            *total += u64::from(count);
        }
    }
    counts
}

/// Multiplies the amount by [`GROWTH_FACTOR`], and rounds it up to a power of two, so that the result does not change
/// with every pod that is created or deleted.
fn with_room_to_grow(amount: Quantity) -> Quantity {
    let grown = amount.as_ten_thousandths().unsigned_abs().saturating_mul(GROWTH_FACTOR);
    let rounded = grown.checked_next_power_of_two().and_then(|rounded| i128::try_from(rounded).ok());
    rounded.map_or(amount, Quantity::ten_thousandths)
}

/// The offerings that any part of the snapshot refers to.
fn referenced_offerings(snapshot: &Snapshot) -> BTreeSet<OfferingId> {
    let Snapshot { memory, policy, .. } = snapshot;
    let mut referenced: BTreeSet<&OfferingId> =
        snapshot.listed_machines().map(|machine| &machine.offering).collect();
    referenced.extend(snapshot.observed_nodes().iter().filter_map(|node| node.offering.as_ref()));
    referenced.extend(snapshot.instances.iter().map(|record| record.offering()));
    referenced.extend(memory.offerings.keys().chain(memory.kube.learned.keys()));
    referenced.extend(
        memory.kube.unscheduled_pods.iter().filter_map(|exclusion| Some(&exclusion.offering.as_ref()?.id)),
    );

    // Headroom, schedules and caps can name a single offering instead of a pool.
    let with_headroom = policy.pool_headroom().iter().map(|headroom| &headroom.pool);
    let with_schedule = policy.schedule.iter().map(|schedule| &schedule.pool);
    let in_settings = with_headroom.chain(with_schedule).chain(memory.overrides.caps.keys());
    referenced.into_iter().cloned().chain(in_settings.map(|name| name.as_str().into())).collect()
}

/// The distinct scopes of all refusals. Those that the next plan is about to record count too, because that plan sends
/// their demand to other offerings at once.
fn refused_scopes(snapshot: &Snapshot) -> Vec<FailureScope> {
    let failures = snapshot.memory.attempts.suspects.iter().flat_map(|suspect| &suspect.failed);
    let recorded = failures.filter_map(|attempt| attempt.scope.as_ref());
    let new = snapshot.reports.iter().filter_map(|report| match &report.outcome {
        EffectOutcome::Failed(failure) => failure.scope.as_ref(),
        _ => None,
    });

    let mut scopes: Vec<FailureScope> = Vec::new();
    for scope in recorded.chain(new) {
        if !scopes.contains(scope) {
            scopes.push(FailureScope::clone(scope));
        }
    }
    scopes
}
