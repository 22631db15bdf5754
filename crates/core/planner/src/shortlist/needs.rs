//! All that decides which offerings a plan could use. It changes much less often than the cluster does.

use super::selected::{Seen, Selected};
use super::suspects::Examples;
use crate::snapshot::Snapshot;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubePolicy, PODS};
use ostler_model::{EffectOutcome, Labels, Offering, OfferingId, Quantity, Resources, Scope};

/// The last machines under a maximum are bought for more than is asked for yet.
const ROOM_TO_GROW: u128 = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Needs {
    /// The offerings that records, machines, the memory or the settings speak of.
    named: BTreeSet<OfferingId>,
    /// What providers have refused.
    refused: Vec<Scope>,
    pub(super) examples: Examples,
    /// How many spot markets a pool needs to keep each within its share.
    pub(super) markets: usize,
    /// The resources that the workload's `limits` count.
    limited: Vec<Arc<str>>,
    /// `None` for Ray and Polars. Their machines have few labels and resources, and all of them count.
    pods: Option<Pods>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Pods {
    selected: Selected,
    /// No node needs more than this.
    most: Resources,
}

/// Only offerings of the same kind can stand in for each other.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind<'p> {
    refused_by: Vec<usize>,
    looks: Looks<'p>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Looks<'p> {
    Node(Vec<Seen<'p>>),
    Worker { labels: &'p Labels, resources: Vec<&'p Arc<str>> },
}

impl Needs {
    pub(super) fn of(snapshot: &Snapshot) -> Self {
        let limited = snapshot.policy.limits.iter().flat_map(|limits| limits.resources.0.keys());
        Self {
            named: named(snapshot),
            refused: refused(snapshot),
            examples: Examples::of(snapshot),
            markets: snapshot
                .policy
                .max_spot_share
                .map_or(3, |percent| 100_u32.div_ceil(percent.max(1)) as usize),
            limited: limited.cloned().collect(),
            pods: snapshot.policy.kubernetes().map(|policy| Pods::of(snapshot, policy)),
        }
    }

    pub(super) fn names(&self, offering: &Offering) -> bool {
        offering.min > 0 || self.named.contains(&offering.id) || self.examples.contains(&offering.id)
    }

    pub(super) fn kind_of<'p>(&self, offering: &'p Offering) -> Kind<'p> {
        let looks = match &self.pods {
            Some(pods) => Looks::Node(pods.selected.of_offering(offering)),
            None => {
                Looks::Worker { labels: &offering.labels, resources: offering.resources.0.keys().collect() }
            }
        };
        Kind {
            refused_by: (0..self.refused.len()).filter(|&n| self.refused[n].covers(offering)).collect(),
            looks,
        }
    }

    /// Amounts of which more is better, in the same order for all offerings of a kind.
    pub(super) fn useful(&self, offering: &Offering) -> Vec<Quantity> {
        let mut useful: Vec<Quantity> = match &self.pods {
            Some(pods) => {
                pods.most.iter().map(|(name, most)| offering.resources.get(name).min(most)).collect()
            }
            None => offering.resources.0.values().copied().collect(),
        };

        let limited = offering.pool.limits.iter().map(|(name, _)| name).chain(&self.limited);
        useful.extend(limited.map(|name| Quantity::ZERO - offering.capacity(name)));
        useful
    }
}

impl Pods {
    fn of(snapshot: &Snapshot, policy: &KubePolicy) -> Self {
        let unobserved = Cluster::default();
        let cluster = snapshot.kubernetes().map_or(&unobserved, |(_, cluster)| cluster);
        // Automatic headroom is for pods that may be gone.
        let expected = snapshot.memory.kube.growth.shapes();

        let requests = cluster.specs.iter().map(|spec| &spec.requests).zip(counts(cluster));
        let headroom = policy.headroom.iter().map(|one| (&one.shape, one.count.into()));
        let mut sums: BTreeMap<&str, Quantity> = BTreeMap::new();
        for (requests, count) in
            requests.chain(headroom).chain(expected.iter().map(|spec| (&spec.requests, 1)))
        {
            let place = requests.get(PODS).is_zero().then_some((PODS, Quantity::ONE));
            for (name, amount) in requests.iter().map(|(name, amount)| (&**name, amount)).chain(place) {
                // A spec without pods may be one that somebody asks about.
                *sums.entry(name).or_default() += amount.times(count.max(1));
            }
        }

        // A type must also have room for what its nodes may lack of the declared amounts.
        for (name, sum) in &mut sums {
            let learned = snapshot.memory.kube.learned.values();
            let lacking = learned.filter_map(|one| {
                one.allocatable.0.get(*name).map(|&has| one.declared.get(name).saturating_sub(has))
            });
            *sum += lacking.max().unwrap_or_default();
        }

        Self {
            selected: Selected::of(policy, cluster.specs.iter().chain(expected)),
            most: sums.into_iter().map(|(name, sum)| (name, rounded_up(sum))).collect(),
        }
    }
}

/// How many places each spec needs.
fn counts(cluster: &Cluster) -> Vec<u64> {
    let pods =
        cluster.pods.iter().map(|pod| pod.spec).chain(cluster.daemons.iter().map(|daemon| daemon.spec));
    let spare = cluster.headroom.iter().map(|one| (one.spec, one.count));
    let requested = cluster.requests.iter().flat_map(|request| request.pod_sets.iter().copied());

    let mut counts = alloc::vec![0_u64; cluster.specs.len()];
    for (spec, count) in pods.map(|spec| (spec, 1)).chain(spare).chain(requested) {
        if let Some(all) = counts.get_mut(spec.index()) {
            *all += u64::from(count);
        }
    }
    counts
}

/// A power of two stays the same while single pods come and go.
fn rounded_up(amount: Quantity) -> Quantity {
    let grown = amount.as_ten_thousandths().unsigned_abs().saturating_mul(ROOM_TO_GROW);
    let rounded = grown.checked_next_power_of_two().and_then(|rounded| i128::try_from(rounded).ok());
    rounded.map_or(amount, Quantity::ten_thousandths)
}

fn named(snapshot: &Snapshot) -> BTreeSet<OfferingId> {
    let Snapshot { memory, policy, .. } = snapshot;
    let machines = snapshot.listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
    let nodes = snapshot.seen().into_iter().flat_map(|(state, _)| state.nodes.iter());

    let mut named: BTreeSet<&OfferingId> = machines.map(|machine| &machine.pool).collect();
    named.extend(nodes.filter_map(|node| node.pool.as_ref()));
    named.extend(snapshot.instances.iter().map(|instance| instance.offering()));
    named.extend(memory.offerings.keys().chain(memory.kube.learned.keys()));
    named.extend(memory.kube.not_taken.iter().filter_map(|one| Some(&one.offering.as_ref()?.id)));

    let headroom = policy.pool_headroom().iter().map(|one| &one.pool);
    let settings =
        headroom.chain(policy.schedule.iter().map(|one| &one.pool)).chain(memory.overrides.caps.keys());
    named.into_iter().cloned().chain(settings.map(|name| name.as_str().into())).collect()
}

/// The refusals that this plan is about to learn of count too, because it sends their demand elsewhere at once.
fn refused(snapshot: &Snapshot) -> Vec<Scope> {
    let failed = snapshot.memory.attempts.suspects.iter().flat_map(|suspect| &suspect.failed);
    let known = failed.filter_map(|attempt| attempt.scope.as_ref());
    let new = snapshot.reports.iter().filter_map(|report| match &report.outcome {
        EffectOutcome::Failed(failure) => failure.scope.as_ref(),
        _ => None,
    });

    let mut scopes: Vec<Scope> = Vec::new();
    for scope in known.chain(new) {
        if !scopes.contains(scope) {
            scopes.push(Scope::clone(scope));
        }
    }
    scopes
}
