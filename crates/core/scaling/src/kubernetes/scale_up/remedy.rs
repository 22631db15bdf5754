//! Suggests the smallest change that would get a pending pod a node, such as raising a maximum or tolerating a taint.
//!
//! For each offering (a kind of machine that a pool can launch), all obstacles are listed as [`Unfit`] values and given
//! an estimated effort. The offering with the lowest total wins.

use crate::decision::Unfit;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::Remedy;
use alloc::vec::Vec;
use ostler_model::kube::{PODS, PodSpec};
use ostler_model::{OfferingIx, Quantity, SpecIx};

/// The offering whose obstacles are the easiest to remove. `None` if no change is known to be enough, or if the pod
/// belongs to a PodGroup.
pub(super) fn find_smallest(sim: &mut Simulation<'_>, spec_ix: SpecIx) -> Option<Remedy> {
    let input = sim.input;
    let spec = sim.cluster.spec(spec_ix)?;
    // A PodGroup starts as a whole, so a node for one of its pods is not enough.
    if spec.pod_group.is_some() {
        return None;
    }

    let mut best: Option<(i128, Remedy)> = None;
    for (offering, offering_info) in OfferingIx::enumerate(input.offerings.iter()) {
        if offering_info.removed_from_config {
            continue;
        }
        let obstacles = list_obstacles(sim, spec_ix, offering);
        let total: Option<i128> = obstacles.iter().map(|obstacle| effort_to_remove(obstacle, spec)).sum();
        let Some(effort) = total else { continue };
        if !obstacles.is_empty() && best.as_ref().is_none_or(|(lowest, _)| effort < *lowest) {
            best = Some((effort, Remedy { offering: offering_info.id.clone(), obstacles }));
        }
    }
    best.map(|(_, remedy)| remedy)
}

/// Everything that keeps the pod off a new node of the offering, and everything that prevents its launch.
fn list_obstacles(sim: &mut Simulation<'_>, spec: SpecIx, offering: OfferingIx) -> Vec<Unfit> {
    let offering_info = &sim.input.offerings[offering];
    let checkpoint = sim.cluster.checkpoint();
    let node = sim.cluster.add_node(&offering_info.template);
    let mut obstacles = sim.cluster.obstacles(spec, node);
    sim.cluster.revert(checkpoint);

    obstacles.extend(sim.limits.blocking_limits(offering));
    if offering_info.unavailable {
        obstacles.push(Unfit::BackingOff);
    }
    obstacles
}

/// Estimates how reluctant a user is to remove the obstacle, on an arbitrary scale. `None` if removing it is
/// impossible, or may reveal another obstacle.
fn effort_to_remove(obstacle: &Unfit, spec: &PodSpec) -> Option<i128> {
    Some(match obstacle {
        // Waiting or raising a limit needs no change to the pod.
        Unfit::BackingOff => 100,
        Unfit::OfferingAtMax { .. }
        | Unfit::WholePoolAtMax { .. }
        | Unfit::TotalAtMax { .. }
        | Unfit::AtLimit { .. } => 200,

        // The change would make more nodes eligible for the topology spread constraint, whose domains may have fewer
        // replicas.
        Unfit::Taint { .. } if spec.spread.iter().any(|spread| spread.honor_taints) => return None,
        Unfit::NodeSelector { .. } if spec.spread.iter().any(|spread| spread.honor_affinity) => return None,
        Unfit::Taint { .. } => 300,
        Unfit::NodeSelector { .. } => 400,

        Unfit::Port { .. } | Unfit::Spread { .. } | Unfit::Affinity { .. } | Unfit::AntiAffinity { .. } => {
            500
        }
        Unfit::VolumeMissing { .. } | Unfit::VolumeInUse { .. } => 500,
        Unfit::VolumeUnreachable { .. } | Unfit::VolumeLimit { .. } => 800,

        // A pod cannot request less than one pod slot.
        Unfit::NoRoom { resource, .. } if resource == PODS => return None,
        // A pod that gives up all of a resource, such as its GPUs, can hardly do its work.
        Unfit::NoRoom { free, .. } if *free <= Quantity::ZERO => 2000,
        // A smaller cut is easier: lowering a request by 10 % counts 610, and halving it counts 650.
        Unfit::NoRoom { asked, free, .. } => {
            700 - 100 * free.as_ten_thousandths() / asked.as_ten_thousandths()
        }
        _ => return None,
    })
}
