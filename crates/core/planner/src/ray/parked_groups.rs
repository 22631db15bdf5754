//! Wakes the placement groups that Ray has *parked* because of closed nodes.
//!
//! If a bundle is larger than every node's current size, Ray calls its group infeasible, and tries it again only when
//! a node joins. Reopening a closed node is not enough. So the last open node of a kind is closed only while a launch
//! is possible, and a parked group gets one. Any node will do, so the cheapest is launched.
//!
//! A *gang* is a placement group, and an *offering* is one node type or other kind of machine.

use super::consolidation::cost;
use super::feasibility::NodeShapes;
use super::input::PreparedInput;
use crate::draft::Draft;
use crate::memory::Timers;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{ClosingState, DemandRequest, LaunchCause, Node, OfferingIx, WorkloadState};
use ostler_scaling::decision::Launch;
use ostler_scaling::ray::types::{Decision, ScalingInput};

/// Stores which pending groups are parked: those that only closed nodes could hold, until a node has joined.
pub(super) fn update(draft: &mut Draft<'_>, state: &WorkloadState) {
    // A group may have arrived just before its node was reopened, so such a node still counts as closed.
    let is_open =
        |node: &&Node| node.closing.as_ref().is_none_or(|closing| closing.state == ClosingState::Open);
    let nodes = state.nodes.iter().filter(|node| node.status.is_up());
    if draft.memory.ray.parked_groups.is_empty() && nodes.clone().all(|node| is_open(&node)) {
        return;
    }
    let open_nodes = NodeShapes::from_running_nodes(nodes.clone().filter(is_open));
    let all_nodes = NodeShapes::from_running_nodes(nodes);

    let histories = draft.instances.values().map(Instance::history);
    let joins =
        histories.filter_map(|history| history.iter().find(|entered| entered.state == StateName::Running));
    let last_join_at = joins.map(|entered| entered.at).max();

    let mut parked = Timers::default();
    for request in DemandRequest::all(&[], &state.demand.gangs, &[]) {
        let Some(gang) = request.gang else { continue };
        if let Some(&since) = draft.memory.ray.parked_groups.get(&gang.id)
            && last_join_at <= Some(since)
        {
            parked.insert(gang.id.clone(), since);
        } else if all_nodes.can_run(request) && !open_nodes.can_run(request) {
            parked.insert(gang.id.clone(), draft.snapshot.now);
        }
    }
    draft.memory.ray.parked_groups = parked;
}

/// The launch that wakes the parked groups. `None` if none of them could start, or if a node will join anyway.
pub(super) fn launch(draft: &Draft<'_>, prepared: &PreparedInput, decision: &Decision) -> Option<Launch> {
    let input = &prepared.input;
    let is_unplaced = |index| decision.unplaced_gangs.iter().any(|unplaced| unplaced.index == index);
    let mut gangs = input.gangs.iter().enumerate();
    let needs_join = gangs
        .any(|(index, gang)| draft.memory.ray.parked_groups.contains_key(&gang.id) && !is_unplaced(index));
    if !needs_join
        || !decision.launches.is_empty()
        || input.machines.iter().any(|machine| machine.stage.is_starting())
    {
        return None;
    }
    Some(Launch { offering: offering_to_launch(draft, input, None)?, count: 1, cause: LaunchCause::Gang })
}

/// The cheapest offering that can be launched now. With `after`, one machine of that offering is launched before.
pub(super) fn offering_to_launch(
    draft: &Draft<'_>,
    input: &ScalingInput,
    after: Option<OfferingIx>,
) -> Option<OfferingIx> {
    let mut limits = draft.launch_limits(|_| true);
    if let Some(offering) = after {
        limits.reserve_up_to(offering, 1);
    }

    let available = OfferingIx::enumerate(input.configured_offerings())
        .filter(|&(index, state)| !state.backing_off && limits.remaining(index) > 0);
    let best = available.min_by_key(|(index, state)| {
        let is_reserved = input.reserved.contains(&state.offering.pool.name);
        (input.last_resort.contains(index), is_reserved, cost(input, &state.offering))
    });
    best.map(|(index, _)| index)
}

/// Whether parked groups wait for the record's node to join. No demand is planned on that node, so the scaling policy
/// would otherwise give it up as unneeded.
pub(super) fn awaits(draft: &Draft<'_>, record: &Instance) -> bool {
    !draft.memory.ray.parked_groups.is_empty()
        && matches!(
            record.state().name(),
            StateName::Requested | StateName::Allocated | StateName::Installing
        )
}
