//! The scale-down pass that finds the machines whose pods fit on the other existing nodes.
//!
//! 1. **Select.** With pods packed tightly, pick the machines that the cluster could do without: first those that are
//!    outdated, then those above a maximum, then all others in the order of removal.
//! 2. **Confirm.** Undo that packing, and place the same pods as kube-scheduler would, with none of the selected
//!    machines accepting pods. A machine is kept if that leaves a pod without a node, or takes headroom that costs too
//!    much to restore.
//!
//! *Headroom* is room that is kept free for future pods. A [`Trial`] is a simulated drain, which is either committed,
//! so that later ones start from its result, or undone. A *closed* node has `PreferNoSchedule` taints.

use super::candidates::Candidates;
use super::closing;
use super::destinations::Accepts;
use super::drain_simulator::{DrainError, DrainFailure, DrainSimulator, Trial};
use super::headroom_tracker::is_worthwhile_after_restoring;
use super::proposal::{Obstacle, Proposal};
use super::verdict::Verdict;
use super::waiting;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::bound_pods::PodRole;
use crate::kubernetes::scale_down::keep::{MachineCounts, utilization};
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scheduler::predict::score;
use crate::kubernetes::simulation::{Simulation, empty_launch_limits};
use crate::kubernetes::types::{Change, KeepReason};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, RemovalCause};

/// Proposes a removal or names an obstacle for the undecided machines. The removals stay committed in `drains`.
pub(super) fn propose<'a>(
    sim: &mut Simulation<'a>,
    templates: &mut TemplateNodes,
    drains: &mut DrainSimulator,
    counts: &mut MachineCounts,
    candidates: &Candidates<'a>,
) -> Vec<Proposal> {
    // Step 1: select machines, with their pods packed tightly.
    let start = sim.checkpoint();
    let mut selection = Selection {
        tight_drains: drains.with_tight_packing(),
        is_undecided: candidates
            .machines
            .iter()
            .map(|candidate| candidate.verdict == Verdict::Undecided)
            .collect(),
        selected: Vec::new(),
        proposals: Vec::new(),
        sim,
        counts,
        candidates,
    };
    selection.select_outdated();
    selection.select_above_maximum();
    selection.select_unneeded();

    // The tight packing also shows which nodes should hold the headroom, so note them before it is undone.
    let Selection { mut selected, mut proposals, tight_drains, .. } = selection;
    let selected_machines: BTreeSet<MachineIx> = selected.iter().map(|removal| removal.machine).collect();
    drains.closed_for_headroom =
        closing::closed_for_headroom(sim, candidates, &tight_drains, &selected_machines);
    sim.revert(&start);

    // Some of the remaining nodes will be tainted during the drains, and the scheduler will avoid them.
    if !selected.is_empty() || !drains.closed_for_headroom.is_empty() {
        let closed = closing::closed_during_drains(sim, templates, candidates, drains, &selected_machines);
        drains.destinations.taint_counts = closed
            .into_iter()
            .filter_map(|(machine, reason)| Some((sim.nodes[machine]?, reason.taints().len())))
            .collect();
    }

    // Step 2: confirm each removal with the scheduler's placement.
    put_next_turns_first(sim, candidates, &mut selected);
    proposals.extend(confirm_removals(sim, templates, drains, selected));
    proposals
}

/// Moves the machines to the front that are being replaced, and whose drains the budgets allow next. The new machines
/// were launched for these, so they get both that room and the budgets before any other machine.
fn put_next_turns_first<'a>(sim: &Simulation<'a>, candidates: &Candidates<'a>, selected: &mut Vec<Removal>) {
    let mut replaced = selected.clone();
    replaced.retain(|removal| sim.machine(removal.machine).is_being_replaced());
    replaced.sort_by_cached_key(|removal| candidates.removal_order(sim, removal.machine));

    let mut budgets = candidates.budgets.clone();
    let mut next_turns = Vec::new();
    for removal in replaced {
        if budgets.reserve(sim, removal.machine, removal.cause).is_ok() {
            next_turns.push(removal);
        }
    }

    selected.retain(|removal| !next_turns.contains(removal));
    selected.splice(..0, next_turns);
}

/// Drains the selected machines with the scheduler's scoring, and returns a proposal for each.
fn confirm_removals(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    drains: &mut DrainSimulator,
    selected: Vec<Removal>,
) -> Vec<Proposal> {
    // No pod may move to a machine that is drained later, so rule them all out first. Remember which pods each node
    // accepted, in case it is kept after all.
    let mut accepted_before = Vec::with_capacity(selected.len());
    for removal in &selected {
        let mut before = None;
        if let Some(node) = sim.nodes[removal.machine] {
            before = Some((node, drains.destinations.set_accepts(node, Accepts::Nothing)));
        }
        accepted_before.push(before);
    }

    let mut proposals = Vec::new();
    for (removal, before) in selected.into_iter().zip(accepted_before) {
        let proposal = match try_removal(sim, templates, drains, removal) {
            Ok(trial) => {
                let moves = drains.commit(sim, trial);
                sim.accepts_pods[removal.machine] = false;
                Proposal::Remove { removal, moves }
            }
            Err(_) if removes_timed_out_node(sim, removal) => Proposal::Remove { removal, moves: Vec::new() },
            Err(DrainFailure { machine, error }) => {
                // The machine is kept, so the pods of the remaining machines may move to it.
                if let Some((node, accepts)) = before {
                    drains.destinations.reopen(sim, node, accepts);
                }
                Proposal::Keep { machine, obstacle: Obstacle::CannotDrain(error) }
            }
        };
        proposals.push(proposal);
    }
    proposals
}

/// Simulates one removal. If its purpose is to save money, it must also pay for the headroom that it displaces.
fn try_removal(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    drains: &mut DrainSimulator,
    removal: Removal,
) -> Result<Trial, DrainFailure> {
    let machine = removal.machine;
    let change = Change::removal(machine);
    let must_save_money = only_saves_money(sim, removal);

    // If a successor finds no room, its drain is usually cancelled. But the successor of a StatefulSet's pod appears
    // only when the drain is over, so its room must not depend on which nodes the scheduler prefers.
    let has_late_successor =
        sim.movable_pods(machine).any(|pod| pod.full_pod(sim.input).has_late_successor());
    if must_save_money && has_late_successor {
        for &score in score::deviations(sim.input.tuning) {
            drains.dry_run(sim, &change, score)?;
        }
    }

    let trial = drains.try_change(sim, &change)?;
    let displaced = &trial.displaced_headroom;
    if must_save_money
        && !is_worthwhile_after_restoring(sim, templates, &mut drains.destinations, &change, displaced)
    {
        drains.undo(sim, trial);
        return Err(DrainFailure { machine, error: DrainError::NoRoomForHeadroom });
    }
    Ok(trial)
}

/// Selects the machines that could be removed if pods were packed tightly.
struct Selection<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    candidates: &'s Candidates<'a>,
    /// The machine counts without the selected machines.
    counts: &'s mut MachineCounts,
    /// Simulates drains with best-fit packing. Its `receivers` are the machines to which those drains move pods.
    tight_drains: DrainSimulator,
    /// For each machine, whether it has yet to be selected or rejected.
    is_undecided: Vec<bool>,
    selected: Vec<Removal>,
    /// A proposal for each machine that was selected or rejected, and for those above a maximum.
    proposals: Vec<Proposal>,
}

impl Selection<'_, '_> {
    /// Selects the machine if its pods and headroom fit elsewhere, if its replacement has been launched, or if it is
    /// removed for having been NotReady for too long. Rejects it otherwise. Returns whether it was selected.
    fn try_select(&mut self, machine: MachineIx, offering: OfferingIx, cause: RemovalCause) -> bool {
        let removal = Removal { machine, cause };
        match self.tight_drains.try_change(self.sim, &Change::removal(machine)) {
            Ok(trial) if only_saves_money(self.sim, removal) && !self.sim.may_select(machine) => {
                self.tight_drains.undo(self.sim, trial);
                let had_no_room = self.sim.finding(machine).is_some_and(|finding| finding.no_room.is_some());
                self.reject(
                    machine,
                    if had_no_room { Obstacle::HasRoomAgain } else { Obstacle::AwaitsSearch },
                );
                return false;
            }
            Ok(trial) => {
                self.tight_drains.commit(self.sim, trial);
            }
            // The machine's replacement was sized for the scheduler's placement, not for this packing. So leave the
            // decision to `confirm_removals`.
            Err(_) if self.sim.machine(machine).is_being_replaced() => {}
            Err(_) if removes_timed_out_node(self.sim, removal) => {}
            Err(failure) => {
                self.reject(machine, Obstacle::NoRoom(failure.error));
                return false;
            }
        }

        // A machine that has been NotReady for too long is not in the counts.
        if !self.sim.is_unready_too_long[machine] {
            self.counts.remove_running(offering);
        }
        self.is_undecided[machine] = false;
        self.selected.push(removal);
        self.proposals.push(Proposal::Select(machine));
        true
    }

    fn reject(&mut self, machine: MachineIx, obstacle: Obstacle) {
        self.is_undecided[machine] = false;
        self.proposals.push(Proposal::Keep { machine, obstacle });
    }

    /// The undecided machines, in the order of removal.
    fn undecided_machines(&self) -> Vec<MachineIx> {
        let mut machines: Vec<MachineIx> =
            self.sim.input.machine_indices().filter(|&machine| self.is_undecided[machine]).collect();
        machines.sort_by_cached_key(|&machine| self.candidates.removal_order(self.sim, machine));
        machines
    }

    /// Selects the machines that are outdated, expired, broken or no longer configured. Minimums do not keep them,
    /// because new machines are launched to restore those.
    fn select_outdated(&mut self) {
        // Empty machines come first, so that no pod moves to one of them.
        let mut machines = self.sim.machines_by_name.clone();
        machines.sort_by_key(|&machine| self.sim.has_movable_pods(machine));

        for machine in machines {
            let Some(offering) = self.sim.machine(machine).offering else { continue };
            let Some(cause) = self.candidates.machines[machine].forced_removal else { continue };
            if self.is_undecided[machine] && !self.tight_drains.receivers.contains(&machine) {
                self.try_select(machine, offering, cause);
            }
        }
    }

    /// Selects machines until no maximum is exceeded, skipping those that receive pods or that a minimum needs. Each
    /// machine that is tried gets an `AboveMaximum` proposal, so that it can be replaced if its pods fit nowhere.
    fn select_above_maximum(&mut self) {
        // Count only the machines that remain after the removals so far.
        let input = self.sim.input;
        let mut limits = empty_launch_limits(input, &self.sim.pools);
        for (offering, &count) in OfferingIx::enumerate(&self.counts.running_or_starting) {
            limits.reserve(offering, count);
        }
        if input.offering_indices().all(|offering| limits.exceeded_maximum(offering).is_none()) {
            return;
        }

        // Minimums are respected, unless they add up to more than the cluster-wide maximum. With minimums of 3 and 4
        // and a maximum of 5, the maximum wins.
        let total_minimum: u64 =
            input.offerings.iter().map(|offering| u64::from(offering.min.min(offering.max))).sum();
        let minimums_fit = input.max_machines.is_none_or(|max| total_minimum <= max);
        for machine in self.undecided_machines() {
            let Some(offering) = self.sim.machine(machine).offering else { continue };
            let Some(cause) = limits.exceeded_maximum(offering) else { continue };
            if self.tight_drains.receivers.contains(&machine) {
                continue;
            }
            if minimums_fit && self.counts.is_at_minimum(offering) {
                continue;
            }

            self.proposals.push(Proposal::AboveMaximum { machine, cause });
            if self.try_select(machine, offering, cause) {
                limits.release(offering, 1);
            }
        }

        // If a maximum is still exceeded, report the machines that an unevictable pod keeps.
        for machine in input.machine_indices() {
            if !matches!(
                self.candidates.machines[machine].verdict,
                Verdict::KeptByRule(KeepReason::UnevictablePod { .. })
            ) {
                continue;
            }
            let Some(offering) = input.machines[machine].offering else { continue };
            let Some(cause) = limits.exceeded_maximum(offering) else { continue };
            self.proposals.push(Proposal::AboveMaximum { machine, cause });
            limits.release(offering, 1);
        }
    }

    /// Selects or rejects each machine that is still undecided.
    fn select_unneeded(&mut self) {
        let mut machines = self.undecided_machines();

        // If the last plan reached its work limit, machines that are already waiting or being replaced stay in front.
        // The others follow by name, starting at the cursor and wrapping around.
        if let Some(cursor) = &self.sim.input.scan_cursor.removal {
            machines.sort_by_cached_key(|&machine| {
                let machine_info = self.sim.machine(machine);
                let is_in_progress =
                    machine_info.is_being_replaced() || machine_info.unneeded_since.is_some();
                if is_in_progress {
                    // `None` sorts first, and the stable sort keeps the order of these machines.
                    return None;
                }
                let is_before_cursor = machine_info.name < *cursor;
                Some((is_before_cursor, machine_info.name.clone()))
            });
        }

        for machine in machines {
            let Some(offering) = self.sim.machine(machine).offering else { continue };
            let cause = removal_cause(self.sim, machine);
            if let Some(obstacle) = self.find_obstacle(machine, offering, cause) {
                self.reject(machine, obstacle);
            } else {
                self.try_select(machine, offering, cause);
            }
        }
    }

    /// Why the machine is kept without a simulation of its drain.
    fn find_obstacle(
        &self,
        machine: MachineIx,
        offering: OfferingIx,
        cause: RemovalCause,
    ) -> Option<Obstacle> {
        let sim = &*self.sim;
        let machine_info = sim.machine(machine);

        // The cause is `Consolidated` if the machine is not below its utilization threshold.
        if cause == RemovalCause::Consolidated && !sim.input.may_consolidate(machine) {
            return Some(Obstacle::AboveThreshold);
        }
        if self.tight_drains.receivers.contains(&machine) {
            return Some(Obstacle::ReceivesPods);
        }
        // A machine that has been NotReady for too long does not count toward a minimum.
        if self.counts.is_at_minimum(offering) && !sim.is_unready_too_long[machine] {
            return Some(Obstacle::Minimum);
        }

        // A machine that is not ready, or already has a replacement, is removed whether or not that saves money.
        if cause == RemovalCause::Unready || machine_info.is_being_replaced() {
            return None;
        }

        let cost_of_moves = sim.input.policy.cost.hourly_move_cost(sim.movable_pods(machine).count());
        if !machine_info.price.is_zero() && cost_of_moves >= machine_info.price {
            return Some(Obstacle::NotWorthMoving(KeepReason::MovesCostMore));
        }
        // If the last move of these pods saved nothing, they are not moved again for a while.
        if machine_info.in_move_backoff {
            return Some(Obstacle::NotWorthMoving(KeepReason::MoveBackoff));
        }
        // No replacement is launched for pods that have room by now, so check that again once the wait is over.
        if self.may_be_replaced_now(machine) {
            return None;
        }
        sim.known_lack_of_room(machine).cloned().map(Obstacle::NoRoomInLastSearch)
    }

    /// Whether the last search has chosen to replace the machine, and its wait may be over.
    fn may_be_replaced_now(&self, machine: MachineIx) -> bool {
        let Some(share) = self.sim.finding(machine).and_then(|finding| finding.replacement) else {
            return false;
        };
        // Machines that have overspent share the first of their waits.
        let wait = waiting::removal_wait(self.sim, self.candidates, machine, share.hourly_saving);
        let end = if share.has_overspent { wait.earliest_end } else { wait.ends_at };
        end <= self.sim.input.now
    }
}

/// Whether the removal has no other purpose than to save money. That of a replaced machine does not count, because the
/// replacement was judged as a whole before its launch.
fn only_saves_money(sim: &Simulation<'_>, Removal { machine, cause }: Removal) -> bool {
    matches!(cause, RemovalCause::Idle | RemovalCause::Underused | RemovalCause::Consolidated)
        && !sim.machine(machine).is_being_replaced()
}

/// Whether the removal is of a node that has been NotReady for too long. Its pods need no room elsewhere: they are
/// recreated, and can cause a scale-up, only after the node is deleted.
fn removes_timed_out_node(sim: &Simulation<'_>, removal: Removal) -> bool {
    removal.cause == RemovalCause::Unready && sim.is_unready_too_long[removal.machine]
}

/// The cause that is recorded if the machine is removed without being forced to.
fn removal_cause(sim: &Simulation<'_>, machine: MachineIx) -> RemovalCause {
    if !sim.input.node(machine).is_some_and(|node| node.ready) {
        RemovalCause::Unready
    } else if sim.pods[machine].iter().all(|pod| pod.role == PodRole::DaemonSetOrMirror) {
        // A node with a terminating pod is not idle, because the pod still runs and the drain must wait for it.
        RemovalCause::Idle
    } else if utilization::is_below_threshold(sim, machine) {
        RemovalCause::Underused
    } else {
        RemovalCause::Consolidated
    }
}
