//! Builds the list of offerings for `scaling::kubernetes`. An offering is one kind of machine of a pool, such as an
//! instance type in one zone.
//!
//! Each configured offering gets a template of its next node, a cost, and flags for its recent failures. Offerings that
//! are no longer configured but still have machines follow, with a maximum of zero.

use super::expected::NodePredictor;
use crate::draft::Draft;
use crate::supply::generations;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, PodSpec, ZoneLabels};
use ostler_model::{NodeId, Offering, OfferingId, OfferingIx, Pool, Price, SpecIx};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::scheduler::cluster::SimulatedCluster;
use ostler_scaling::kubernetes::types::{Machine, OfferingOption};

/// The configured offerings in their order, followed by those that were removed from the configuration but still have
/// machines. `too_small` are the offerings that should not use up the last machines below a maximum.
pub(super) fn offering_options(
    draft: &Draft<'_>,
    cluster: &Cluster,
    too_small: &BTreeSet<OfferingIx>,
) -> Vec<OfferingOption> {
    let zone_labels = ZoneLabels::from_cluster(cluster);
    let predictor = NodePredictor::new(draft, &draft.memory.kube.learned);
    let template_node =
        |offering: &Offering| predictor.predict(offering).into_template_node(draft, offering, &zone_labels);

    // The ranking prices are the offerings' prices, adjusted to prefer newer generations of an instance type.
    let with_prices =
        draft.snapshot.offerings.iter().zip(generations::ranking_prices(&draft.snapshot.offerings));
    let former_offerings = draft.former_offerings();
    let mut options = Vec::with_capacity(draft.snapshot.offerings.len() + former_offerings.len());
    for (index, (offering, price)) in OfferingIx::enumerate(with_prices) {
        options.push(OfferingOption {
            id: offering.id.clone(),
            template: template_node(offering),
            price: node_cost(draft, offering, price),
            min: offering.min,
            max: offering.max,
            pool: offering.pool.clone(),
            // Nothing is launched during a backoff, or while the provider's machines cannot be listed.
            unavailable: draft.active_backoff(&offering.id).is_some() || !draft.has_listing(&offering.id),
            // An offering that is sold out or has failed recently is used only if no other suits the pods.
            recently_failed: draft.health(offering).is_last_resort(),
            is_refused: draft.health(offering).is_refused(),
            is_too_small: too_small.contains(&index),
            removed_from_config: false,
        });
    }

    for former in former_offerings {
        // The size in `former` may be an estimate. That is good enough for the limits, but not for placing pods.
        let id = former.offering.id;
        let unknown = Offering::new(id.clone(), Pool::from_name(id.presumed_pool()).into());
        let offering = draft.memory.known_offerings.get(&id).unwrap_or(&unknown);
        options.push(former_offering_option(draft, offering, template_node(offering)));
    }
    options
}

/// Lowers the maximums by the room that pending pods may not use: a pool's `renewal_room`, which is reserved for
/// replacing outdated, expired or broken nodes, or all of the room of a *suspended* pool, which another autoscaler
/// runs.
///
/// For example, a pool with `max: 10` and `renewal_room: 2` grows to 8 nodes, or to 9 while one node must be replaced.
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

        let mut pool_size = 0;
        let mut due_for_replacement = 0;
        // The stages up to `Running` are those of starting and running machines.
        for machine in machines.iter().filter(|machine| machine.stage <= Stage::Running) {
            if machine.offering.is_some_and(|offering| is_in_pool(&offerings[offering])) {
                pool_size += 1;
                due_for_replacement += u32::from(machine.must_be_replaced());
            }
        }
        let reserved = if rules.is_suspended {
            u32::MAX
        } else {
            rules.renewal_room.unwrap_or(0).saturating_sub(due_for_replacement)
        };
        // Stop at the pool's current size, because a lower maximum would remove nodes. With `max: 10` and 2 reserved,
        // the result is 8 for a pool of 5 nodes, 9 for a pool of 9, and 10 for a pool of 12.
        let lower = |max: u32| {
            let reducible_to = pool_size.min(max);
            max.saturating_sub(reserved).max(reducible_to)
        };

        // Lower the pool's maximum, which its offerings share. If it has none, lower that of each offering.
        let mut lowered_pool = None;
        for offering in
            offerings.iter_mut().filter(|offering| is_in_pool(offering) && !offering.removed_from_config)
        {
            let Some(max) = offering.pool.max else {
                offering.max = lower(offering.max);
                continue;
            };
            let pool = lowered_pool.get_or_insert_with(|| {
                Arc::new(Pool { max: Some(lower(max)), ..Pool::clone(&offering.pool) })
            });
            offering.pool = pool.clone();
        }
    }
    offerings
}

/// The offerings whose next node would suit at least one of the movable pods on `node`. Only properties of the node
/// itself are tested, such as its labels and taints, and not other pods.
pub(crate) fn offerings_suiting_pods_on(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    node: &NodeId,
) -> BTreeSet<OfferingId> {
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == Some(node));
    let specs: Vec<PodSpec> = pods.filter_map(|pod| cluster.spec(pod.spec)).cloned().collect();
    let options = offering_options(draft, cluster, &BTreeSet::new());

    let empty_cluster = Cluster::default();
    let mut simulated = SimulatedCluster::with_extra_specs(&empty_cluster, policy, &specs);
    let mut template_nodes = Vec::new();
    for option in &options {
        template_nodes.push(simulated.add_node(&option.template));
    }

    options
        .iter()
        .zip(template_nodes)
        .filter(|&(_, node)| SpecIx::all(specs.len()).any(|spec| simulated.passes_static_filters(spec, node)))
        .map(|(option, _)| option.id.clone())
        .collect()
}

/// The cost of one node as the scaling policy compares it: `price`, adjusted by the cost settings.
fn node_cost(draft: &Draft<'_>, offering: &Offering, price: Price) -> Price {
    draft.snapshot.policy.kubernetes().map_or(price, |policy| policy.cost.node_cost(offering, price))
}

/// Describes an offering that is no longer configured. Its nodes are removed, and no new ones are launched.
fn former_offering_option(draft: &Draft<'_>, offering: &Offering, template: KubeNode) -> OfferingOption {
    OfferingOption {
        id: offering.id.clone(),
        pool: offering.pool.without_bounds().into(),
        template,
        price: node_cost(draft, offering, offering.price),
        min: 0,
        max: 0,
        unavailable: true,
        recently_failed: false,
        is_refused: false,
        is_too_small: false,
        removed_from_config: true,
    }
}
