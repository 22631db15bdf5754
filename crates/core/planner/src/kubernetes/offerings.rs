//! Offerings as options for placement: as configured, corrected by what their nodes are really like.

use super::expected::Observations;
use crate::draft::Draft;
use crate::supply::generations;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, PodSpec, ZoneLabels};
use ostler_model::{NodeId, Offering, OfferingId, OfferingIx, Pool, Price, SpecIx};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::problem::{Machine, OfferingOption};
use ostler_scaling::kubernetes::scheduler::ledger::Ledger;

/// Offerings of the configuration, in its order, then those that have left it and still have machines.
pub(super) fn options(
    draft: &Draft<'_>,
    cluster: &Cluster,
    too_small: &BTreeSet<OfferingIx>,
) -> Vec<OfferingOption> {
    let zones = ZoneLabels::of(cluster);
    let observations = Observations::of(draft, &draft.memory.kube.learned);
    let template = |offering: &Offering| observations.expected_of(offering).node(draft, offering, &zones);

    let priced = draft.snapshot.offerings.iter().zip(generations::prices(&draft.snapshot.offerings));
    let mut options = Vec::new();
    for (index, (offering, price)) in OfferingIx::enumerate(priced) {
        options.push(OfferingOption {
            id: offering.id.clone(),
            template: template(offering),
            price: cost(draft, offering, price),
            min: offering.min,
            max: offering.max,
            pool: offering.pool.clone(),
            unavailable: draft.unavailable(&offering.id).is_some() || !draft.is_seen(&offering.id),
            recently_failed: draft.health(offering).is_last_resort(),
            is_too_small: too_small.contains(&index),
            gone: false,
        });
    }
    for former in draft.former_offerings() {
        // An estimate is good enough for the limits, but not for placing pods.
        let id = former.offering.id;
        let unknown = Offering::new(id.clone(), Pool::named(id.presumed_pool()).into());
        let offering = draft.memory.known_offerings.get(&id).unwrap_or(&unknown);
        options.push(gone_option(draft, offering, template(offering)));
    }
    options
}

/// Lowers the maximums that pending pods may not use up: the `renewal_room` of a pool, and all of a suspended one.
///
/// For example, a pool with `max: 10` and `renewal_room: 2` grows to 8 nodes, or to 9 while one needs a renewal.
pub(super) fn with_reserved_room(
    mut offerings: Vec<OfferingOption>,
    policy: &KubePolicy,
    machines: &[Machine],
) -> Vec<OfferingOption> {
    for (name, rules) in &policy.pools {
        if !rules.is_suspended && rules.renewal_room.is_none() {
            continue;
        }
        let is_in_pool = |offering: &OfferingOption| offering.pool.name.as_str() == name.as_str();

        let mut size = 0;
        let mut renewals = 0;
        for machine in machines.iter().filter(|machine| machine.stage <= Stage::Up) {
            if machine.offering.is_some_and(|offering| is_in_pool(&offerings[offering])) {
                size += 1;
                renewals += u32::from(machine.needs_renewal());
            }
        }
        let reserved = if rules.is_suspended {
            u32::MAX
        } else {
            rules.renewal_room.unwrap_or(0).saturating_sub(renewals)
        };
        // A maximum below the pool's present size would remove nodes.
        let lower = |max: u32| max.saturating_sub(reserved).max(size).min(max);

        let mut lowered_pool = None;
        for offering in offerings.iter_mut().filter(|offering| is_in_pool(offering) && !offering.gone) {
            let Some(max) = offering.pool.max else {
                offering.max = lower(offering.max);
                continue;
            };
            let lowered = || Arc::new(Pool { max: Some(lower(max)), ..Pool::clone(&offering.pool) });
            offering.pool = lowered_pool.get_or_insert_with(lowered).clone();
        }
    }
    offerings
}

/// The offerings of which a new node would take one of the pods on this node.
pub(crate) fn could_take_pods_of(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    node: &NodeId,
) -> BTreeSet<OfferingId> {
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == Some(node));
    let specs: Vec<PodSpec> = pods.filter_map(|pod| cluster.spec(pod.spec)).cloned().collect();
    let (options, alone) = (options(draft, cluster, &BTreeSet::new()), Cluster::default());
    let mut ledger = Ledger::with(&alone, policy, &specs);
    let nodes: Vec<_> =
        options.iter().map(|option| (ledger.add_node(&option.template), &option.id)).collect();
    let takes_one = |node| SpecIx::all(specs.len()).any(|spec| ledger.static_fit(spec, node));
    nodes.into_iter().filter(|&(node, _)| takes_one(node)).map(|(_, offering)| offering.clone()).collect()
}

fn cost(draft: &Draft<'_>, offering: &Offering, price: Price) -> Price {
    draft.snapshot.policy.kubernetes().map_or(price, |policy| policy.cost.of_node(offering, price))
}

/// An offering that is no longer configured: its nodes go, and none are launched.
fn gone_option(draft: &Draft<'_>, offering: &Offering, template: KubeNode) -> OfferingOption {
    OfferingOption {
        id: offering.id.clone(),
        pool: offering.pool.without_bounds().into(),
        template,
        price: cost(draft, offering, offering.price),
        min: 0,
        max: 0,
        unavailable: true,
        recently_failed: false,
        is_too_small: false,
        gone: true,
    }
}
