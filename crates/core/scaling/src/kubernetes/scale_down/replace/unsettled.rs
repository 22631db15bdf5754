//! Nodes that start and pods that move change which replacement is best, so a replacement waits for them.

use super::Search;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::bound::BoundPod;
use crate::kubernetes::scale_down::review::Review;
use crate::kubernetes::scale_down::spread;
use crate::kubernetes::scale_down::verdict::Verdict;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{ChangeIx, EndCause, OfferingIx, SpecIx};

#[derive(Default)]
pub(in crate::kubernetes::scale_down) struct Unsettled {
    /// The offerings in which a node starts, begins its drain, or could take a pending pod.
    pub(super) changing: BTreeSet<OfferingIx>,
    /// The offerings from which a drain moves pods, or in which a replacement waits for those.
    moving: BTreeSet<OfferingIx>,
}

impl Unsettled {
    pub(in crate::kubernetes::scale_down) fn of(sim: &Simulation<'_>, review: &Review<'_>) -> Self {
        let has_pods_to_move = |machine: MachineIx| !only_waits_for_pods_to_stop(sim, machine);
        let old = sim.problem.each_machine().filter(|&machine| has_pods_to_move(machine));
        let unfinished: BTreeSet<ChangeIx> = old.filter_map(|machine| sim.machine(machine).old_in).collect();

        let mut unsettled = Self::default();
        unsettled.changing.extend(sim.opened.iter().map(|one| one.offering));
        for machine in sim.problem.each_machine() {
            let (record, state) = (sim.machine(machine), &review.machines[machine]);
            let Some(offering) = record.offering else { continue };

            let begins_its_drain = state.verdict == Verdict::Drain || record.stage == Stage::DrainRequested;
            let expects_pods = record.new_in.is_some_and(|change| unfinished.contains(&change));
            if record.stage.is_coming() || begins_its_drain || state.wanted.is_some() {
                unsettled.changing.insert(offering);
            } else if expects_pods || record.stage.is_leaving() && has_pods_to_move(machine) {
                unsettled.moving.insert(offering);
            }
        }
        unsettled
    }
}

/// That can take hours, in which nothing moves.
fn only_waits_for_pods_to_stop(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let problem = sim.problem;
    let spec = |pod: BoundPod| &problem.cluster.specs[pod.spec];
    let is_held_up = |pod: BoundPod| {
        let mut others = sim.pods[machine].iter().copied();
        others.any(|other| {
            pod.whole(problem).waits_for_the_end_of(spec(pod), other.whole(problem), spec(other))
        })
    };
    // Until the node is gone it is an empty domain, which can keep the successors of such pods pending.
    let has_host_spread = || sim.pods[machine].iter().any(|pod| spread::is_over_hosts(sim, pod.spec));
    sim.machine(machine).stage == Stage::Draining
        && sim.movable(machine).all(is_held_up)
        && !has_host_spread()
}

impl Search<'_, '_> {
    pub(super) fn uses_unsettled_offering(&mut self, machine: MachineIx, cause: EndCause) -> bool {
        let record = self.sim.machine(machine);
        let is_part_of_a_change =
            record.is_being_replaced() || self.finder.mover.receivers.contains(&machine);
        let waits_for_moves = is_part_of_a_change || !self.renews_in_parallel(machine, cause);
        let moving = self.unsettled.moving.iter().filter(|_| waits_for_moves);

        let specs: Vec<SpecIx> = self.sim.specs_on(machine).collect();
        self.unsettled.changing.iter().chain(moving).any(|&offering| {
            record.offering == Some(offering)
                || specs.iter().any(|&spec| self.finder.probes.suits(self.sim, spec).has(offering))
        })
    }
}
