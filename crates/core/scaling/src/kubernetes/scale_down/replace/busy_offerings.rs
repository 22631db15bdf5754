//! Tracks the offerings (kinds of machine that a pool can launch) in which other replacements are starting or pods are
//! moving. Both change which replacement is best, so a machine is not replaced while its own offering, or one that its
//! pods could use, is busy. A launch for pending pods delays nothing, because a large cluster may always have one.

use super::ReplacementSearch;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::scale_down::candidates::Candidates;
use crate::kubernetes::scale_down::verdict::Verdict;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{ChangeIx, OfferingIx, RemovalCause, SpecIx};

/// The offerings whose activity delays replacements.
#[derive(Default)]
pub(in crate::kubernetes::scale_down) struct BusyOfferings {
    /// Offerings with a node that is starting as a replacement, or that begins its drain.
    pub(super) changing: BTreeSet<OfferingIx>,
    /// Offerings with a node whose drain is moving pods, or with a replacement node that still waits for pods.
    moving_pods: BTreeSet<OfferingIx>,
}

impl BusyOfferings {
    pub(in crate::kubernetes::scale_down) fn new(sim: &Simulation<'_>, candidates: &Candidates<'_>) -> Self {
        let may_move_pods = |machine: MachineIx| !drain_only_waits_for_termination(sim, machine);
        // Between two steps of a replacement no pod moves, so a machine that waits for its turn does not count.
        let is_on_the_move = |machine: MachineIx| {
            let candidate = &candidates.machines[machine];
            let is_draining = sim.machine(machine).stage.is_draining() && may_move_pods(machine);
            is_draining || candidate.holds_turn || candidate.verdict == Verdict::Drain
        };
        let unfinished_replacements: BTreeSet<ChangeIx> = sim
            .input
            .machine_indices()
            .filter(|&machine| is_on_the_move(machine))
            .filter_map(|machine| sim.machine(machine).replaced_by)
            .collect();

        let mut busy = Self::default();
        for machine in sim.input.machine_indices() {
            let machine_info = sim.machine(machine);
            let candidate = &candidates.machines[machine];
            let Some(offering) = machine_info.offering else { continue };

            let begins_drain =
                candidate.verdict == Verdict::Drain || machine_info.stage == Stage::DrainRequested;
            let receives_evicted_pods =
                machine_info.launched_by.is_some_and(|change| unfinished_replacements.contains(&change));
            if (machine_info.is_replacement() && machine_info.stage.is_starting()) || begins_drain {
                busy.changing.insert(offering);
            } else if receives_evicted_pods || (machine_info.stage.is_draining() && may_move_pods(machine)) {
                busy.moving_pods.insert(offering);
            }
        }
        busy
    }
}

/// Whether the machine is draining, and can evict nothing more until terminating pods have stopped. With a long grace
/// period that can take hours, in which no pod moves, so other replacements need not wait.
fn drain_only_waits_for_termination(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    if sim.machine(machine).stage != Stage::Draining {
        return false;
    }

    let input = sim.input;
    let spec = |pod: BoundPod| &input.cluster.specs[pod.spec];
    // A drain evicts some pods only after others on the node have terminated.
    let waits_for_terminating_pod = |pod: BoundPod| {
        let mut others = sim.pods[machine].iter().copied();
        others.any(|other| {
            pod.full_pod(input).may_wait_for_termination_of(spec(pod), other.full_pod(input), spec(other))
        })
    };
    sim.pods_to_evict(machine).all(waits_for_terminating_pod)
}

impl ReplacementSearch<'_, '_> {
    /// Whether the machine's offering is busy, or one on which any of its pods could run. Offerings that are only
    /// moving pods do not count for a machine that may be replaced in parallel with other drains.
    pub(super) fn depends_on_busy_offering(&mut self, machine: MachineIx, cause: RemovalCause) -> bool {
        let machine_info = self.sim.machine(machine);

        // If a drain budget allows several replacements at once, the machine does not wait for other drains, unless it
        // is to receive their pods.
        let waits_for_drains =
            self.finder.drains.receivers.contains(&machine) || !self.may_replace_in_parallel(machine, cause);

        let specs: Vec<SpecIx> = self.sim.movable_specs(machine).collect();
        let mut is_relevant = |&offering: &OfferingIx| {
            machine_info.offering == Some(offering)
                || specs
                    .iter()
                    .any(|&spec| self.finder.templates.matching_offerings(self.sim, spec).contains(offering))
        };
        self.busy.changing.iter().any(&mut is_relevant)
            || (waits_for_drains && self.busy.moving_pods.iter().any(is_relevant))
    }
}
