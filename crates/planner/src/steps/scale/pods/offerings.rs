//! Offerings as options for placement: as configured, corrected by what their nodes are really like.

use super::expected::Observations;
use crate::draft::Draft;
use crate::supply::pool_backoff::is_unexplained;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, PodSpec, ZoneLabels};
use ostler_model::{Millis, NodeId, Offering, OfferingId, Pool, PoolName, Price};
use ostler_packing::pods::ledger::Ledger;
use ostler_packing::pods::problem::OfferingOption;

/// Offerings of the configuration, in its order, then those that have left it and still have machines.
pub(super) fn options(draft: &Draft<'_>, cluster: &Cluster) -> Vec<OfferingOption> {
    let shortages = Shortages::of(draft);
    let zones = ZoneLabels::of(cluster);
    let observations = Observations::of(draft, &draft.memory.kube.learned);
    let template = |offering: &Offering| observations.expected_of(offering).node(draft, offering, &zones);

    let mut options: Vec<_> =
        draft.snapshot.offerings.iter().map(|one| option(draft, one, template(one), &shortages)).collect();
    for former in draft.former_offerings() {
        // An estimate is good enough for the limits, but not for placing pods.
        let id = former.offering.id;
        let unknown = Offering::new(id.clone(), Pool::named(id.presumed_pool()).into());
        let offering = draft.memory.known_offerings.get(&id).unwrap_or(&unknown);
        options.push(gone_option(draft, offering, template(offering)));
    }
    options
}

/// The offerings of which a new node would take one of the pods on this node.
pub(crate) fn could_take_pods_of(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    node: &NodeId,
) -> BTreeSet<OfferingId> {
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == Some(node));
    let specs: Vec<PodSpec> = pods.filter_map(|pod| cluster.specs.get(pod.spec as usize)).cloned().collect();
    let (options, alone) = (options(draft, cluster), Cluster::default());
    let mut ledger = Ledger::with(&alone, policy, &specs);
    let nodes: Vec<_> =
        options.iter().map(|option| (ledger.add_node(&option.template), &option.id)).collect();
    let takes_one = |node| (0..specs.len() as u32).any(|spec| ledger.static_fit(spec, node));
    nodes.into_iter().filter(|&(node, _)| takes_one(node)).map(|(_, offering)| offering.clone()).collect()
}

/// Once this many offerings of a pool were refused recently, the others are used last instead of being tried one by
/// one.
const SOLD_OUT: usize = 3;

/// Recently refused offerings of pools with many of them.
struct Shortages {
    /// How many there are of each pool, and how many of them were refused recently.
    pools: BTreeMap<PoolName, (usize, usize)>,
}

impl Shortages {
    fn of(draft: &Draft<'_>) -> Self {
        let mut pools: BTreeMap<PoolName, (usize, usize)> = BTreeMap::new();
        let recovery = draft.snapshot.policy.availability_recovery;
        for offering in &draft.snapshot.offerings {
            let (all, refused) = pools.entry(offering.pool.name.clone()).or_default();
            *all += 1;
            // One refusal may cover half of the catalogue, and says nothing about the other half.
            let was_asked = !offering.is_from_catalogue()
                || draft.memory.offerings.get(&offering.id).is_some_and(|memory| memory.refusal.is_some());
            *refused += usize::from(
                was_asked && since_refused(draft, offering).is_some_and(|since| since < recovery),
            );
        }
        pools.retain(|_, (all, _)| *all > SOLD_OUT);
        Self { pools }
    }

    /// Should others be tried first? Yes if several of its pool were refused recently, or if it was refused itself and
    /// the others have not had their turn yet.
    fn is_doubtful(&self, draft: &Draft<'_>, offering: &Offering) -> bool {
        let Some(&(all, refused)) = self.pools.get(&offering.pool.name) else { return false };
        // The catalogue has too many offerings for each to have its turn.
        let turns = if offering.is_from_catalogue() { 1 } else { all.div_ceil(SOLD_OUT) as u64 };
        let aside = Millis(draft.snapshot.policy.availability_recovery.0.saturating_mul(turns));
        refused >= SOLD_OUT || since_refused(draft, offering).is_some_and(|since| since < aside)
    }
}

/// How long ago the provider refused the offering, if no machine of it has come since.
fn since_refused(draft: &Draft<'_>, offering: &Offering) -> Option<Millis> {
    // The back-off of the pool deals with the other refusals.
    let shortages = draft.health(offering).refusals().filter(|refusal| !is_unexplained(&refusal.failure));
    let last = shortages.map(|refusal| refusal.at).max()?;
    Some(draft.snapshot.now.since(last))
}

fn option(
    draft: &Draft<'_>,
    offering: &Offering,
    template: KubeNode,
    shortages: &Shortages,
) -> OfferingOption {
    OfferingOption {
        id: offering.id.clone(),
        template,
        price: cost(draft, offering),
        min: offering.min,
        max: offering.max,
        pool: offering.pool.clone(),
        unavailable: draft.unavailable(&offering.id).is_some() || !draft.is_seen(&offering.id),
        recently_failed: draft.health(offering).is_last_resort() || shortages.is_doubtful(draft, offering),
        gone: false,
    }
}

fn cost(draft: &Draft<'_>, offering: &Offering) -> Price {
    draft.snapshot.policy.kubernetes().map_or(offering.price, |policy| policy.cost.of_node(offering))
}

/// An offering that is no longer configured: its nodes go, and none are launched.
fn gone_option(draft: &Draft<'_>, offering: &Offering, template: KubeNode) -> OfferingOption {
    OfferingOption {
        id: offering.id.clone(),
        pool: offering.pool.without_bounds().into(),
        template,
        price: cost(draft, offering),
        min: 0,
        max: 0,
        unavailable: true,
        recently_failed: false,
        gone: true,
    }
}
