//! The scale-down pass that makes room for pending pods with a required affinity to a pod on a full node.
//!
//! The pending pod is a *dependent*, and the pod that its affinity selects is its *affinity target*. Scale-up cannot
//! help, because a new node is of no use to the dependent unless the target moves there too. So this pass replaces the
//! target's machine, or drains it if an existing node has room for both.

use super::finder::{Finder, Replacement, SearchOptions};
use super::{BusyOfferings, ReplacementSearch, SINGLE_MACHINES_MAX};
use crate::decision::{Removal, Unfit};
use crate::fleet::MachineIx;
use crate::kubernetes::scale_down::candidates::Candidates;
use crate::kubernetes::scale_down::drain_simulator::{DrainSimulator, PendingPods, place_first_fit};
use crate::kubernetes::scale_down::headroom_tracker::HeadroomTracker;
use crate::kubernetes::scale_down::keep::MachineCounts;
use crate::kubernetes::scale_down::proposal::Proposal;
use crate::kubernetes::scale_down::verdict::Verdict;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scale_up::{ScaleUpResult, has_room};
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::{Change, UnplacedPods};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{RemovalCause, SpecIx};

/// How many machines with an affinity target are tried individually.
const TARGET_MACHINES_MAX: usize = 8;

/// Proposes at most one change that makes room for pending pods next to their affinity target.
pub(in crate::kubernetes::scale_down) fn propose<'a>(
    sim: &mut Simulation<'a>,
    templates: &mut TemplateNodes,
    headroom: &mut HeadroomTracker,
    counts: &MachineCounts,
    candidates: &Candidates<'a>,
    scale_up: &ScaleUpResult,
) -> Option<Proposal> {
    let dependents: Vec<_> = scale_up.unplaced.iter().filter(|pods| is_blocked_by_affinity(pods)).collect();
    if dependents.is_empty() {
        return None;
    }

    let drains = &mut DrainSimulator::new(sim, scale_up, candidates, headroom.clone());
    let busy = &mut BusyOfferings::new(sim, candidates);
    let budgets = candidates.budgets.remaining_for_replacements(sim);
    let mut search =
        ReplacementSearch { sim, candidates, budgets, finder: Finder { drains, templates }, busy };
    let replacement = dependents
        .into_iter()
        .take(SINGLE_MACHINES_MAX)
        .find_map(|pods| search.find_room_for_dependents(pods, counts))?;

    // A change without new machines is a drain that begins now, so later passes must see where it moves the headroom
    // (the room that is kept free for future pods).
    if replacement.change.add.is_empty() {
        let proposal = search.move_target_to_existing_node(&replacement);
        headroom.clone_from(&drains.headroom);
        return proposal;
    }
    Some(search.commit(replacement))
}

/// Whether a required affinity keeps the pods off a new node of some offering (a kind of machine that a pool can
/// launch). Pods that a new node would accept are pending only because of a limit.
fn is_blocked_by_affinity(pods: &UnplacedPods) -> bool {
    pods.reasons.iter().any(|(_, reason)| matches!(reason, Unfit::Affinity { .. }))
}

impl ReplacementSearch<'_, '_> {
    /// The change after which the most of the pending pods fit, and among those the cheapest.
    fn find_room_for_dependents(
        &mut self,
        pods: &UnplacedPods,
        counts: &MachineCounts,
    ) -> Option<Replacement> {
        let pending = PendingPods { spec: pods.spec, count: usize::try_from(pods.count).ok()? };
        let full_machines = self.full_machines_with_target(pending.spec, counts);

        // Replacing one machine may be enough for all pods. But dependents that avoid each other need a machine each,
        // so also try several machines, both for all pods and for one pod each. An attempt is a list of old machines
        // and a number of pending pods. With 3 full machines and 5 pods, that is 1 for 5, 3 for 5, and 3 for 3.
        let first = full_machines.get(..1)?;
        let several = &full_machines[..full_machines.len().min(pending.count).min(SINGLE_MACHINES_MAX)];
        let mut attempts =
            alloc::vec![(first, pending.count), (several, pending.count), (several, several.len())];
        attempts.dedup();

        let mut replacements = Vec::new();
        for (old, count) in attempts {
            let options = SearchOptions {
                pending: Some(PendingPods { count, ..pending }),
                ..SearchOptions::keeping_priority(self.sim, old)
            };
            if let Some(replacement) = self.finder.cheapest(self.sim, old, options, |_| true) {
                replacements.push(replacement);
            }
        }

        for &machine in full_machines.iter().take(TARGET_MACHINES_MAX) {
            // An existing node may have room for the target and its dependents.
            let options = SearchOptions { pending: Some(pending), ..SearchOptions::default() };
            replacements.push(Replacement {
                change: Change::removal(machine),
                options,
                is_from_search: false,
            });

            // The scheduler does not know the plan, and may put the target on a new machine only if that is larger than
            // the pods need. So try every size.
            if self.sim.input.tuning.tries_each_offering_for_affinity_target {
                replacements.extend(self.one_replacement_per_offering(machine, pending.spec));
            }
        }

        // Simulate each change, and count the pending pods that fit afterwards.
        let mut ranked = Vec::new();
        for replacement in replacements {
            let schedulable =
                self.finder.drains.count_schedulable_after(self.sim, &replacement.change, pending);
            if schedulable > 0 {
                let rank = (Reverse(schedulable), replacement.change.price_increase(self.sim));
                ranked.push((rank, replacement));
            }
        }
        let (_, best) = ranked.into_iter().min_by_key(|(rank, _)| *rank)?;
        Some(best)
    }

    /// Commits a change that needs no new machine, because another node has room for the target and its dependents.
    /// Proposes a wait instead if a budget does not allow the drain.
    fn move_target_to_existing_node(
        &mut self,
        Replacement { change, options, .. }: &Replacement,
    ) -> Option<Proposal> {
        let machine = change.remove[0];
        let cause = RemovalCause::Consolidated;
        let drains = &mut *self.finder.drains;

        let trial = drains.try_change(self.sim, change).ok()?;
        if let Err(reason) = self.candidates.budgets.check(self.sim, machine, cause) {
            drains.undo(self.sim, trial);
            return Some(Proposal::Wait { machine, reason, removal_wait: None });
        }

        // Place the dependents too, so that later passes do not give their room to other pods.
        if let Some(pending) = options.pending {
            place_first_fit(self.sim, &Vec::from_iter(trial.destinations()), pending);
        }
        let moves = drains.commit(self.sim, trial);
        self.sim.accepts_pods[machine] = false;
        Some(Proposal::MakeRoom { removal: Removal { machine, cause }, moves })
    }

    /// The machines that run an affinity target of `dependent`, have no room for that pod, and may be replaced now.
    /// They are in the order of removal.
    fn full_machines_with_target(&mut self, dependent: SpecIx, counts: &MachineCounts) -> Vec<MachineIx> {
        let sim = &*self.sim;
        let may_be_replaced = |&machine: &MachineIx| {
            let machine_info = sim.machine(machine);
            let candidate = &self.candidates.machines[machine];
            candidate.verdict == Verdict::Undecided
                && candidate.temporary_blocker.is_none()
                && !machine_info.must_be_replaced()
                && machine_info.offering.is_some_and(|offering| !counts.is_at_minimum(offering))
                && self.is_replaceable(machine)
        };
        let has_target_but_no_room = |&machine: &MachineIx| {
            sim.movable_specs(machine).any(|spec| sim.cluster.has_affinity_to(dependent, spec))
                && sim.nodes[machine]
                    .is_some_and(|node| !has_room(sim.cluster.request(dependent), sim.cluster.free(node)))
        };

        let mut machines: Vec<MachineIx> = sim
            .machines_by_name
            .iter()
            .copied()
            .filter(may_be_replaced)
            .filter(has_target_but_no_room)
            .collect();
        machines
            .retain(|&machine| self.reason_to_delay_launch(machine, RemovalCause::Consolidated).is_none());
        machines.sort_by_cached_key(|&machine| self.candidates.removal_order(self.sim, machine));
        machines
    }

    /// For each offering that can hold a pod of `spec`, the replacement of `machine` by one machine of that offering.
    fn one_replacement_per_offering(&mut self, machine: MachineIx, spec: SpecIx) -> Vec<Replacement> {
        let options = SearchOptions::keeping_priority(self.sim, &[machine]);
        let mut replacements = Vec::new();
        for offering in self.finder.templates.fitting_offerings(self.sim, spec).iter() {
            if options.allows(self.sim, offering) {
                let change = Change::new(alloc::vec![machine], alloc::vec![(offering, 1)]);
                replacements.push(Replacement { change, options, is_from_search: false });
            }
        }
        replacements
    }
}
