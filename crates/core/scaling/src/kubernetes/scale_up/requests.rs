//! ProvisioningRequests: headroom that is found for all pods of a request, or for none.

use super::headroom::{hosts, launch};
use super::impossible::is_impossible;
use super::pending::PendingGroup;
use super::probe::Probes;
use super::seats::FreeSeats;
use crate::kubernetes::headroom::{self, Claim, Kept, Source};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{Provisioning, RequestStage};

/// The room that is kept for requests, and the answer to each.
pub(super) fn serve(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    seats: &mut FreeSeats,
) -> (Vec<Kept>, Vec<Provisioning>) {
    let cluster = sim.problem.cluster;
    let (mut kept, mut answers) = (Vec::new(), Vec::new());
    for (n, request) in cluster.requests.iter().enumerate() {
        let sets = request.pod_sets.iter().filter(|(spec, _)| spec.index() < cluster.specs.len());
        let groups = sets.map(|&(spec, count)| PendingGroup::of_others(spec, count.into())).collect();
        let (answer, room) =
            answer(sim, probes, seats, request.stage, Claim { source: Source::Request(n), groups });

        answers.push(match answer {
            Provisioning::NoCapacity if is_impossible(sim, probes, &request.pod_sets) => {
                Provisioning::Impossible
            }
            answer => answer,
        });
        kept.extend(room);
    }
    (kept, answers)
}

fn answer(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    seats: &mut FreeSeats,
    stage: RequestStage,
    claim: Claim,
) -> (Provisioning, Vec<Kept>) {
    if stage == RequestStage::Expired {
        return (Provisioning::Expired, Vec::new());
    }

    let start = sim.mark();
    let none_too_dear = BTreeSet::new();
    let hosts = hosts(sim, &none_too_dear);
    let mut answer = Provisioning::Provisioned;
    let placement = headroom::place(sim, alloc::vec![claim], &hosts, |sim, groups| {
        if stage == RequestStage::ScaleUp {
            answer = Provisioning::Launching;
            seats.take(sim, groups);
            launch(sim, probes, groups);
        }
    });

    if placement.missing.is_empty() || stage == RequestStage::Booked {
        return (answer, placement.kept);
    }
    sim.back_to(&start);
    (Provisioning::NoCapacity, Vec::new())
}
