//! Turns the proposals of the scale-down passes into one verdict for each machine. No other module changes a verdict.
//!
//! A proposed removal becomes a drain only if the machine's wait is over and all budgets allow it. Every other proposal
//! for a machine leads to a verdict with the reason that users see.

use super::candidates::Candidates;
use super::drain_simulator::DrainError;
use super::proposal::{Obstacle, PlannedMove, Proposal};
use super::waiting;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::scale_down::keep::utilization;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;
use ostler_model::RemovalCause;

/// What scale-down has decided about a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// No rule keeps the machine, and no pass has decided on it yet.
    Undecided,
    /// A [keep rule](super::keep) protects the machine, for example because of an annotation, whatever happens to the
    /// others.
    KeptByRule(KeepReason),
    /// The machine is needed for a minimum, or moving its pods would not pay off.
    Needed(KeepReason),
    /// The machine cannot simply be removed, usually because its pods fit on no other node. It may still be replaced.
    Stuck(KeepReason),
    /// The machine can be removed or replaced, but has to wait for the given reason.
    Unneeded(KeepReason),
    /// The machine is drained now, or its launch is cancelled.
    Drain,
}

impl Verdict {
    /// Why the machine is kept. `None` if it is drained, or still undecided.
    pub(super) const fn reason(&self) -> Option<&KeepReason> {
        match self {
            Self::KeptByRule(reason)
            | Self::Needed(reason)
            | Self::Stuck(reason)
            | Self::Unneeded(reason) => Some(reason),
            Self::Undecided | Self::Drain => None,
        }
    }
}

impl<'a> Candidates<'a> {
    /// Assigns the verdicts that follow from the proposals.
    ///
    /// The order matters: earlier drains use up the budgets, and a later verdict on a machine overrides an earlier one.
    pub(super) fn apply_proposals(
        &mut self,
        sim: &Simulation<'a>,
        proposals: impl IntoIterator<Item = Proposal>,
    ) {
        for proposal in proposals {
            match proposal {
                Proposal::Remove { removal, moves } => {
                    let machine = removal.machine;
                    let removal_wait = waiting::removal_wait(sim, self, machine, sim.machine(machine).price);
                    let delay = waiting::reason_to_delay_drain(sim, self, removal, &moves, removal_wait);

                    self.machines[machine].removal_wait = Some(removal_wait);
                    self.machines[machine].verdict = match delay {
                        Some(reason) => self.delay_drain(sim, removal, reason),
                        None => self.try_begin_drain(sim, removal, &moves),
                    };
                }
                Proposal::MakeRoom { removal, moves } => {
                    self.machines[removal.machine].verdict = self.try_begin_drain(sim, removal, &moves);

                    // The pending pods will run next to the moved ones, so the destinations must be kept.
                    for PlannedMove { destination, .. } in moves {
                        if self.machines[destination].verdict == Verdict::Undecided {
                            self.machines[destination].verdict =
                                Verdict::KeptByRule(KeepReason::NeededByPending);
                        }
                    }
                }
                Proposal::CancelLaunch { machine, removal_wait } => {
                    self.machines[machine].removal_wait = Some(removal_wait);
                    self.machines[machine].verdict = Verdict::Drain;
                    self.removals.push(Removal { machine, cause: RemovalCause::UnneededWhileStarting });
                }
                Proposal::Replace { change, quote_input } => {
                    for &machine in &change.remove {
                        self.machines[machine].verdict = Verdict::Unneeded(KeepReason::AwaitsReplacement);
                    }
                    self.replacements.push(change);
                    if quote_input.is_some() {
                        self.last_quote_input = quote_input;
                    }
                }
                Proposal::Wait { machine, reason, removal_wait } => {
                    self.machines[machine].removal_wait = removal_wait;
                    self.machines[machine].verdict = Verdict::Unneeded(reason);
                }
                Proposal::Select(machine) => self.machines[machine].finding.is_selected = true,
                Proposal::Choose { machine, share } => {
                    self.machines[machine].finding.replacement = Some(share)
                }
                Proposal::Keep { machine, obstacle } => {
                    if let Obstacle::NoRoom(DrainError::WorkLimit)
                    | Obstacle::CannotDrain(DrainError::WorkLimit) = obstacle
                    {
                        self.resume_removals_at(sim, machine);
                    }
                    if let Obstacle::NoRoom(error) = obstacle {
                        self.machines[machine].finding.no_room =
                            Some(self.reason_for_error(sim, machine, error));
                    }
                    self.machines[machine].verdict = self.verdict_for_obstacle(sim, machine, obstacle);
                }
                // A machine that a rule protects is only reported. For any other, the removal becomes forced.
                Proposal::AboveMaximum { machine, cause } => match self.machines[machine].verdict {
                    Verdict::KeptByRule(_) => self.machines[machine].blocked_above_maximum = Some(cause),
                    _ => self.machines[machine].forced_removal = Some(cause),
                },
                Proposal::ResumeSearchAt(machine) => {
                    self.scan_cursor.replacement.get_or_insert_with(|| sim.machine(machine).name.clone());
                }
            }
        }
    }

    /// Returns the verdict for a machine whose drain cannot begin yet. If a replacement was launched for its pods, the
    /// budgets are reserved for it. Otherwise another drain could use them up, and leave the new machine idle.
    fn delay_drain(&mut self, sim: &Simulation<'a>, removal: Removal, reason: KeepReason) -> Verdict {
        if sim.machine(removal.machine).is_being_replaced() {
            self.machines[removal.machine].holds_turn =
                self.budgets.reserve(sim, removal.machine, removal.cause).is_ok();
        }
        Verdict::Unneeded(reason)
    }

    /// Accepts the drain if all budgets allow it. Returns the machine's verdict in either case.
    fn try_begin_drain(&mut self, sim: &Simulation<'a>, removal: Removal, moves: &[PlannedMove]) -> Verdict {
        if let Err(reason) = self.budgets.reserve(sim, removal.machine, removal.cause) {
            return Verdict::Unneeded(reason);
        }

        self.removals.push(removal);
        for &PlannedMove { pod, destination } in moves {
            self.moved.push((pod as usize, destination));
            self.machines[destination].receives_evicted_pods = true;
        }
        Verdict::Drain
    }

    fn verdict_for_obstacle(&self, sim: &Simulation<'_>, machine: MachineIx, obstacle: Obstacle) -> Verdict {
        // A pod that may not be evicted is the more useful reason, because it would keep the machine in any case.
        let blocker_or =
            |reason: KeepReason| self.machines[machine].temporary_blocker.clone().unwrap_or(reason);

        match obstacle {
            Obstacle::NoRoomInLastSearch(reason) => Verdict::Stuck(blocker_or(reason)),
            Obstacle::NoRoom(error) | Obstacle::CannotDrain(error) => {
                Verdict::Stuck(blocker_or(self.reason_for_error(sim, machine, error)))
            }
            Obstacle::AwaitsSearch => Verdict::Stuck(blocker_or(KeepReason::NotExamined)),
            Obstacle::HasRoomAgain => Verdict::Needed(blocker_or(KeepReason::NotExamined)),
            Obstacle::ReceivesPods => Verdict::Stuck(blocker_or(KeepReason::ReceivesPods)),
            Obstacle::AboveThreshold => {
                Verdict::Stuck(blocker_or(utilization::above_threshold_reason(sim, machine)))
            }
            Obstacle::ReplacementDelayed(reason) => Verdict::Stuck(reason),
            Obstacle::Minimum if sim.machine(machine).stage.is_starting() => {
                Verdict::KeptByRule(KeepReason::AtMinimum)
            }
            Obstacle::Minimum => Verdict::Needed(KeepReason::AtMinimum),
            Obstacle::NotWorthMoving(reason) => Verdict::Needed(blocker_or(reason)),
        }
    }

    /// Translates the failure of a simulated drain into the reason that users see.
    fn reason_for_error(&self, sim: &Simulation<'_>, machine: MachineIx, error: DrainError) -> KeepReason {
        let pod_name = |pod: u32| sim.input.cluster.pods[pod as usize].name.clone();
        match error {
            DrainError::Unschedulable { pod, reason } => match self.machines[machine].forced_removal {
                Some(cause) => KeepReason::ForcedRemovalLacksRoom { cause, pod: pod_name(pod) },
                None => KeepReason::PodFitsNowhere { pod: pod_name(pod), why: reason },
            },
            DrainError::CollapsesSpread { pod } => KeepReason::WouldCollapseSpread { pod: pod_name(pod) },
            DrainError::NoRoomForHeadroom => KeepReason::Headroom,
            DrainError::WorkLimit => KeepReason::NotExamined,
        }
    }

    /// Makes the next plan begin with the first machine at which the work limit was reached. If this plan already began
    /// with that machine, it is too much work for any plan, and is skipped.
    fn resume_removals_at(&mut self, sim: &Simulation<'_>, machine: MachineIx) {
        let name = &sim.machine(machine).name;
        if self.scan_cursor.removal.is_none() && sim.input.scan_cursor.removal.as_ref() != Some(name) {
            self.scan_cursor.removal = Some(name.clone());
        }
    }
}
