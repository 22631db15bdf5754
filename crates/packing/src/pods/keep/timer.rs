//! A machine goes once nothing has needed it for long enough.

use super::used;
use crate::fleet::MachineIx;
use crate::pods::simulation::Simulation;
use ostler_model::Timestamp;
use ostler_model::kube::Hindrance;

/// Has nothing needed the machine for long enough? One that is not ready has a time of its own.
pub(in crate::pods) fn long_enough(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let problem = sim.problem;
    let policy = problem.policy;
    let record = &problem.machines[machine];
    let is_empty = sim.foreign(machine).next().is_none();
    // The wait is for pods that may come back. While none come or go, one wait covers all further consolidations.
    let steady = problem.steady_since.filter(|_| !is_empty).unwrap_or(problem.now);
    let (since, wanted): (Timestamp, _) = match problem.node(machine).filter(|node| !node.ready) {
        Some(_) => (record.unready_since.unwrap_or(problem.now), policy.unready),
        None => (unneeded_since(sim, machine).min(steady), problem.unneeded_for(machine, is_empty)),
    };
    problem.now.since(since) >= wanted
}

/// The time begins anew when a pod arrives that would have to move, and when the machine is no longer in use.
fn unneeded_since(sim: &Simulation<'_>, machine: MachineIx) -> Timestamp {
    let problem = sim.problem;
    let record = &problem.machines[machine];
    if record.was_used && is_little_used(sim, machine) {
        return problem.now;
    }
    let moves = |pod: &u32| {
        let pod = &problem.cluster.pods[*pod as usize];
        pod.hindrance(&problem.policy.drain, problem.now) != Some(Hindrance::MustComplete)
    };
    let pods = sim.movable(machine).filter(moves);
    let arrived = pods.map(|pod| problem.cluster.pods[pod as usize].created_at).max();
    record.unneeded_since.unwrap_or(problem.now).max(arrived.unwrap_or_default())
}

/// Is the machine used less than the threshold?
pub(in crate::pods) fn is_little_used(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    used::is_under(used::share(sim, machine), sim.problem.threshold(machine))
}
