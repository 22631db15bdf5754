//! ProvisioningRequests that no amount of waiting can serve.

use super::probe::Probes;
use crate::kubernetes::simulation::Simulation;
use ostler_model::{OfferingIx, SpecIx};

/// Does one of these pod sets exceed what the cluster could hold without any other pods, with every offering at its maximum? Whatever is
/// unknown counts in favour of the request.
pub(super) fn is_impossible(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    pod_sets: &[(SpecIx, u32)],
) -> bool {
    pod_sets.iter().any(|&(spec, count)| most(sim, probes, spec).is_some_and(|most| most < i64::from(count)))
}

fn most(sim: &mut Simulation<'_>, probes: &mut Probes, spec: SpecIx) -> Option<i64> {
    sim.ledger.spec(spec).filter(|spec| spec.unjudged.is_none())?;
    let (problem, suits) = (sim.problem, probes.suits(sim, spec).clone());
    let fitting = |room: &[i64]| {
        let asked = sim.ledger.request(spec).iter().zip(room).filter(|(ask, _)| **ask > 0);
        asked.map(|(ask, room)| (room / ask).max(0)).min().unwrap_or(i64::MAX)
    };
    let mut most = 0_i64;
    for (n, offering) in OfferingIx::enumerate(&problem.offerings).filter(|(n, _)| suits.has(*n)) {
        if offering.max > 0 && offering.template.allocatable.get("cpu").is_zero() {
            return None;
        }
        let present =
            problem.machines.iter().filter(|machine| machine.offering == Some(n) && machine.node.is_some());
        let more = (i64::from(offering.max) - present.count() as i64).max(0);
        most = most.saturating_add(fitting(&probes.free[n]).saturating_mul(more));
    }
    for node in &problem.cluster.nodes {
        let Some(place) = sim.ledger.node(node.id.as_str()) else { continue };
        if !node.ready || node.unschedulable || node.draining || sim.ledger.static_fit(spec, place) {
            most = most.saturating_add(fitting(sim.ledger.capacity(place)));
        }
    }
    Some(most)
}
