//! Reserves headroom, which is room that is kept free for future pods, and launches nodes if the running ones have too
//! little.
//!
//! Headroom is simulated with placeholder pods. It has three sources: the `headroom` setting of a pool, the cluster's
//! CapacityBuffers, and `headroom: auto`, which follows the recent growth in demand. This file collects a
//! [`HeadroomClaim`], the room that is asked for, from each. The placement itself is in
//! [`kubernetes::headroom`](crate::kubernetes::headroom), which scale-down uses too.

use super::pending::PendingGroup;
use super::planned_placements::UnclaimedPlacements;
use super::template_nodes::TemplateNodes;
use super::{attempts, existing_nodes, explain};
use crate::decision::Unfit;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::headroom::{self, HeadroomClaim, HeadroomNodes, HeadroomSource, Reservation};
use crate::kubernetes::simulation::{NodeOrigin, Simulation};
use crate::kubernetes::types::{ScalingInput, UnplacedPods};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{PODS, PodSpec, Toleration};
use ostler_model::{LaunchCause, OfferingIx, PoolIx, PoolRef};
use ostler_model::{Quantity, SpecIx};

/// The headroom that was reserved, and the headroom that could not be.
#[derive(Default)]
pub(super) struct ReservedHeadroom {
    pub(super) reservations: Vec<Reservation>,
    /// Pairs of a position and a number of missing pods. Positions count the cluster's buffers first, and then the
    /// pools' settings. For example, with two CapacityBuffers, position 2 is the first pool setting. Missing
    /// `headroom: auto` is not reported.
    pub(super) missing: Vec<(usize, u32)>,
}

/// The specs of the placeholder pods: one for each pool's `headroom` setting, and then those of `headroom: auto`. In
/// the simulation, their indices follow those of the cluster's specs.
pub(in crate::kubernetes) fn headroom_specs(input: &ScalingInput<'_>) -> Vec<PodSpec> {
    let mut specs = Vec::new();
    for headroom in &input.policy.headroom {
        // The setting names its pool, so the placeholder tolerates all of the pool's taints.
        let tolerate_all = Toleration { key: None, value: None, effect: None, compare: None };
        specs.push(PodSpec {
            requests: headroom.shape.clone(),
            tolerations: alloc::vec![tolerate_all],
            ..PodSpec::default()
        });
    }
    specs.extend(input.auto_headroom.iter().map(|(spec, _)| spec.clone()));

    for spec in &mut specs {
        spec.requests.0.insert(PODS.into(), Quantity::ONE);
    }
    specs
}

/// The spec of the placeholder pods for the pool setting with this index.
fn pool_headroom_spec(input: &ScalingInput<'_>, index: usize) -> SpecIx {
    SpecIx::from(input.cluster.specs.len() + index)
}

/// The placeholder pods of `headroom: auto`, as pairs of a spec and a count.
pub(super) fn auto_headroom(input: &ScalingInput<'_>) -> impl Iterator<Item = (SpecIx, u64)> {
    let first_spec = input.cluster.specs.len() + input.policy.headroom.len();
    (first_spec..).map(SpecIx::from).zip(input.auto_headroom.iter().map(|&(_, count)| count))
}

/// Reserves all headroom, and adds machines for the part that does not fit on running nodes. `unplaceable` are the real
/// pods that got no node. The machines in `costlier_than_spares` waste more money than empty nodes for `headroom: auto`
/// would cost, so their free room does not count for it.
pub(super) fn reserve(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    planned: &mut UnclaimedPlacements,
    unplaceable: &[PendingGroup],
    costlier_than_spares: &BTreeSet<MachineIx>,
) -> ReservedHeadroom {
    let claims = collect_claims(sim, templates, unplaceable);
    if claims.is_empty() {
        return ReservedHeadroom::default();
    }

    let nodes = candidate_nodes(sim, costlier_than_spares);
    let placement = headroom::place(sim, claims, &nodes, |sim, overflow| {
        launch_for_headroom(sim, templates, planned, overflow)
    });

    let mut missing = Vec::new();
    for claim in placement.missing {
        let position = match claim.source {
            HeadroomSource::CapacityBuffer(index) => index,
            HeadroomSource::Pool(index) => sim.input.cluster.capacity_buffers.len() + index,
            HeadroomSource::ProvisioningRequest(_) | HeadroomSource::Auto(_) => continue,
        };
        missing.push((position, u32::try_from(claim.unplaced_count()).unwrap_or(u32::MAX)));
    }
    missing.sort_unstable();
    ReservedHeadroom { reservations: placement.reservations, missing }
}

/// Places placeholder pods on starting and new nodes. The groups that still have unplaced pods stay in the list.
pub(super) fn launch_for_headroom(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    planned: &mut UnclaimedPlacements,
    groups: &mut Vec<PendingGroup>,
) {
    // First use the room on starting machines that the previous plan assigned to these pods.
    planned.claim(sim, groups);
    *groups = attempts::launch_for_pending(sim, templates, &[core::mem::take(groups)], LaunchCause::Headroom);
}

/// One claim for each setting of a configured pool, each CapacityBuffer with a known spec, and each spec of
/// `headroom: auto`. The last kind is left out while a shared limit blocks one of the `unplaceable` pods.
fn collect_claims(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    unplaceable: &[PendingGroup],
) -> Vec<HeadroomClaim> {
    let input = sim.input;
    let mut claims = Vec::new();

    for (index, headroom) in input.policy.headroom.iter().enumerate() {
        let Some(pool) = find_pool(sim, &headroom.pool) else { continue };
        let group = PendingGroup::from_count(pool_headroom_spec(input, index), headroom.count.into())
            .with_required_pool(Some(pool));
        claims.push(HeadroomClaim { source: HeadroomSource::Pool(index), groups: alloc::vec![group] });
    }

    let capacity_buffers = &input.cluster.capacity_buffers;
    for (index, buffer) in capacity_buffers.iter().enumerate() {
        if buffer.spec.index() < input.cluster.specs.len() {
            let group = PendingGroup::from_count(buffer.spec, buffer.count.into());
            claims.push(HeadroomClaim {
                source: HeadroomSource::CapacityBuffer(index),
                groups: alloc::vec![group],
            });
        }
    }

    // Nodes for `headroom: auto` must not use up a limit that keeps real pods pending.
    if !input.auto_headroom.is_empty()
        && !unplaceable.iter().any(|group| is_blocked_by_shared_limit(sim, templates, group))
    {
        for (index, (spec, count)) in auto_headroom(input).enumerate() {
            let group = PendingGroup::from_count(spec, count);
            claims.push(HeadroomClaim { source: HeadroomSource::Auto(index), groups: alloc::vec![group] });
        }
    }
    claims
}

/// The pool with this name, or the pool of the offering (one kind of machine of a pool) with this id. `None` if it is
/// not configured.
fn find_pool(sim: &Simulation<'_>, name: &PoolRef) -> Option<PoolIx> {
    let offering = OfferingIx::find(&sim.input.offerings, |offering_info| {
        !offering_info.removed_from_config
            && name.names_offering_or_pool(&offering_info.id, &offering_info.pool.name)
    })?;
    Some(sim.pools.pool_of(offering))
}

/// Whether an offering that fits the group's pods is blocked by a limit that it shares with other offerings.
fn is_blocked_by_shared_limit(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    group: &PendingGroup,
) -> bool {
    let fitting = templates.fitting_offerings(sim, group.spec);
    let mut blockers = fitting.iter().filter_map(|offering| sim.limits.blocking_limit(offering));
    blockers.any(|blocker| !matches!(blocker, Unfit::OfferingAtMax { .. }))
}

/// Explains the entries of `missing` that belong to a pool's `headroom` setting, with a reason for each offering of the
/// pool.
pub(in crate::kubernetes) fn explain_headroom(
    sim: &mut Simulation<'_>,
    missing: &[(usize, u32)],
) -> Vec<UnplacedPods> {
    let input = sim.input;
    let mut explained = Vec::new();
    for &(position, count) in missing {
        // The first positions belong to buffers.
        let Some(index) = position.checked_sub(input.cluster.capacity_buffers.len()) else { continue };
        let Some(pool) = find_pool(sim, &input.policy.headroom[index].pool) else { continue };

        let spec = pool_headroom_spec(input, index);
        let offerings: Vec<OfferingIx> = sim
            .pools
            .offerings(pool)
            .iter()
            .copied()
            .filter(|&offering| !input.offerings[offering].removed_from_config)
            .collect();
        let reasons =
            offerings.into_iter().map(|offering| explain::explain_offering(sim, spec, offering)).collect();
        explained.push(UnplacedPods { spec, count: count.into(), reasons, remedy: None });
    }
    explained
}

/// The nodes that may hold headroom.
pub(super) fn candidate_nodes<'c>(
    sim: &Simulation<'_>,
    costlier_than_spares: &'c BTreeSet<MachineIx>,
) -> HeadroomNodes<'c> {
    // A replacement launches new nodes first, and then drains the old ones. Until that drain begins, the simulation has
    // not moved the pods. The new nodes then look empty although their room is needed, so they are used last.
    let awaits_drain = sim
        .input
        .machines
        .iter()
        .any(|machine| machine.is_being_replaced() && machine.stage == Stage::Running);
    let (last_resort, running) = existing_nodes::running(sim).into_iter().partition(|&node| {
        awaits_drain
            && matches!(sim.origin(node), NodeOrigin::Machine(machine) if sim.machine(machine).is_replacement())
    });
    HeadroomNodes { running, last_resort, starting: existing_nodes::upcoming(sim), costlier_than_spares }
}
