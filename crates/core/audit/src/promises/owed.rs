//! `launches_owed`

use crate::world::World;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::LazyCell;
use ostler_lifecycle::Instance;
use ostler_model::kube::Cluster;
use ostler_model::{LaunchCause, NodeId};

/// New records for demand that was not seen, and more of them for a minimum than the minimum.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let Some(state) = world.state else { return Vec::new() };
    let demand = &state.demand;
    let to_drain = &world.snapshot.memory.overrides.to_drain;
    let ends = |i: &&&Instance| i.state().end_cause().is_some() || to_drain.contains(i.id());
    let ending = world.before.values().filter(ends).filter_map(|instance| instance.state().node());
    // By their machines: they may have no record yet.
    let announced: Vec<&NodeId> =
        state.nodes.iter().filter(|node| world.is_announced(node)).map(|node| &node.id).collect();
    let questions = state.cluster.iter().flat_map(|cluster| cluster.questions.values());
    let handed_over = questions.filter(|one| one.launches_first).flat_map(|one| &one.nodes);
    let leaving: BTreeSet<&NodeId> = ending.chain(announced.iter().copied()).chain(handed_over).collect();
    // Work on nodes that are on their way out needs a place too.
    let waits = |cluster: &Cluster| {
        cluster
            .pods
            .iter()
            .any(|pod| pod.node.as_ref().is_none_or(|node| pod.is_movable() && leaving.contains(node)))
    };
    let is_work_waiting = LazyCell::new(|| {
        demand.tasks.iter().any(|task| task.count > 0)
            || state.cluster.as_deref().map_or(!announced.is_empty(), waits)
    });
    let mut found = Vec::new();
    for born in world.births() {
        let owed = match born.launched_for() {
            None | Some(LaunchCause::Min) => true,
            Some(LaunchCause::Demand) => *is_work_waiting,
            Some(LaunchCause::Gang) => !demand.gangs.is_empty(),
            Some(LaunchCause::Floor) => !demand.floors.is_empty(),
            Some(LaunchCause::Headroom) => {
                let policy = &world.snapshot.policy;
                let is_set = policy.auto_headroom.is_some() || !policy.pool_headroom().is_empty();
                policy.kubernetes().is_some() || is_set && !policy.is_ray_exact()
            }
            Some(LaunchCause::Replacement) => {
                world.snapshot.policy.kubernetes().is_some() || world.snapshot.policy.consolidates_tasks()
            }
            // The minimum of an offering that cannot be asked is given by another one.
            Some(LaunchCause::Target) => {
                let has_min =
                    world.snapshot.offerings.iter().any(|offering| offering.min.max(offering.pool.min) > 0);
                let memory = &world.snapshot.memory;
                has_min || memory.polars.target.is_some() || memory.polars.found.is_some()
            }
        };
        if !owed {
            found.push(format!("{} is for demand that nobody asked", born.id()));
        }
    }
    let for_min: Vec<&Instance> =
        world.births().filter(|i| i.launched_for() == Some(LaunchCause::Min)).collect();
    for offering in &world.snapshot.offerings {
        let count = for_min.iter().filter(|i| i.offering() == &offering.id).count();
        let min = offering.min.max(offering.pool.min);
        if count as u64 > u64::from(min) {
            found.push(format!("{count} machines of pool {} for a minimum of {min}", offering.id));
        }
    }
    found
}
