//! ProvisioningRequests: headroom that is found for all pods of a request, or for none.

use super::headroom::{Kept, counts, nodes_up, placed_since};
use super::impossible::is_impossible;
use super::pending::PendingGroup;
use super::probe::Probes;
use super::seats::FreeSeats;
use super::{attempts, existing_nodes};
use crate::pods::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::LaunchCause;
use ostler_model::kube::{Provisioning, RequestStage};

/// The room that is kept for requests, and the answer to each.
pub(super) fn serve(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    seats: &mut FreeSeats,
) -> (Vec<Kept>, Vec<Provisioning>) {
    let cluster = sim.problem.cluster;
    let (mut kept, mut answers) = (Vec::new(), Vec::new());
    for request in &cluster.requests {
        let sets = request.pod_sets.iter().filter(|(spec, _)| (*spec as usize) < cluster.specs.len());
        let before = sets.clone().map(|&(spec, _)| (sim.rank[spec as usize], (spec, counts(sim, spec))));
        let before: BTreeMap<_, _> = before.collect();
        let pending = sets.map(|&(spec, count)| PendingGroup::of_others(spec, count.into())).collect();
        answers.push(match answer(sim, probes, seats, request.stage, pending) {
            Provisioning::NoCapacity if is_impossible(sim, probes, &request.pod_sets) => {
                Provisioning::Impossible
            }
            answer => answer,
        });
        kept.extend(before.values().flat_map(|(spec, before)| placed_since(sim, before, *spec, None)));
    }
    (kept, answers)
}

fn answer(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    seats: &mut FreeSeats,
    stage: RequestStage,
    mut pending: Vec<PendingGroup>,
) -> Provisioning {
    if stage == RequestStage::Expired {
        return Provisioning::Expired;
    }
    let start = sim.mark();
    let up = nodes_up(sim);
    existing_nodes::place(sim, &mut pending, &up);
    pending.retain(|group| group.left() > 0);
    if pending.is_empty() || stage == RequestStage::Booked {
        return Provisioning::Provisioned;
    }
    seats.take(sim, &mut pending);
    if stage == RequestStage::ScaleUp
        && attempts::launch_for_pending(sim, probes, &[pending], LaunchCause::Headroom).is_empty()
    {
        return Provisioning::Launching;
    }
    sim.back_to(&start);
    Provisioning::NoCapacity
}
