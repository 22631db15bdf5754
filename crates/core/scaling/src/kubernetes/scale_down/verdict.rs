//! Turns proposals into one verdict for each machine. No other module changes a verdict.

use super::change::Stuck;
use super::proposal::{Moves, Obstacle, Proposal};
use super::review::Review;
use super::waiting;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use crate::kubernetes::problem::Keep;
use crate::kubernetes::scale_down::keep::used;
use crate::kubernetes::simulation::Simulation;
use ostler_model::EndCause;

/// What becomes of a machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Verdict {
    /// No rule keeps it, and no change has been tried yet.
    Undecided,
    /// A rule keeps it, whatever becomes of the others.
    Fixed(Keep),
    /// It stays for the sake of the others, or because its removal would not pay.
    Needed(Keep),
    /// Its pods have no place on the others. New machines may have one.
    Stuck(Keep),
    /// A change could remove it, and waits for this.
    Unneeded(Keep),
    /// It is drained or withdrawn now.
    Drain,
}

impl Verdict {
    /// Why the machine stays, if it does.
    pub(super) const fn reason(&self) -> Option<&Keep> {
        match self {
            Self::Fixed(keep) | Self::Needed(keep) | Self::Stuck(keep) | Self::Unneeded(keep) => Some(keep),
            Self::Undecided | Self::Drain => None,
        }
    }
}

impl<'a> Review<'a> {
    /// Assigns the verdicts that follow from these proposals.
    ///
    /// Their order matters: earlier drains use up the budgets, and a later verdict on a machine overrides others.
    pub(super) fn judge(&mut self, sim: &Simulation<'a>, proposals: impl IntoIterator<Item = Proposal>) {
        for proposal in proposals {
            match proposal {
                Proposal::Remove { removal, moves } => {
                    let machine = removal.machine;
                    let waste = waiting::waste(sim, self, machine, sim.machine(machine).price);
                    let delay = waiting::reason_to_delay_drain(sim, self, removal, &moves, waste);

                    self.machines[machine].waste = Some(waste);
                    self.machines[machine].verdict = match delay {
                        Some(reason) => Verdict::Unneeded(reason),
                        None => self.begin_drain(sim, removal, &moves),
                    };
                }
                Proposal::MakeRoom { removal, moves } => {
                    self.machines[removal.machine].verdict = self.begin_drain(sim, removal, &moves);

                    // The pending pods will run beside the moved ones.
                    for (_, target) in moves {
                        if self.machines[target].verdict == Verdict::Undecided {
                            self.machines[target].verdict = Verdict::Fixed(Keep::NeededByPending);
                        }
                    }
                }
                Proposal::Withdraw { machine, waste } => {
                    self.machines[machine].waste = Some(waste);
                    self.machines[machine].verdict = Verdict::Drain;
                    self.removals.push(Removal { machine, cause: EndCause::PendingIdle });
                }
                Proposal::Replace { change, purchase } => {
                    for &machine in &change.remove {
                        self.machines[machine].verdict = Verdict::Unneeded(Keep::ReplacementComing);
                    }
                    self.replacements.push(change);
                    self.last_purchase = purchase.or(self.last_purchase.take());
                }
                Proposal::Wait { machine, reason, waste } => {
                    self.machines[machine].waste = waste;
                    self.machines[machine].verdict = Verdict::Unneeded(reason);
                }
                Proposal::Stay { machine, obstacle } => {
                    if matches!(obstacle, Obstacle::CannotEmpty(Stuck::Work)) {
                        self.resume_removals_at(sim, machine);
                    }
                    self.machines[machine].verdict = self.verdict_for(sim, machine, obstacle);
                }
                Proposal::AboveMaximum { machine, cause } => match self.machines[machine].verdict {
                    Verdict::Fixed(_) => self.machines[machine].pinned_above = Some(cause),
                    _ => self.machines[machine].due = Some(cause),
                },
                Proposal::ResumeSearchAt(machine) => {
                    self.turn.replace.get_or_insert_with(|| sim.machine(machine).name.clone());
                }
            }
        }
    }

    /// Adds the drain to the decision if all budgets allow it.
    fn begin_drain(&mut self, sim: &Simulation<'a>, removal: Removal, moves: &Moves) -> Verdict {
        if let Err(reason) = self.drains.take(sim, removal.machine, removal.cause) {
            return Verdict::Unneeded(reason);
        }

        self.removals.push(removal);
        for &(pod, target) in moves {
            self.moved.push((pod as usize, target));
            self.machines[target].expects_pods = true;
        }
        Verdict::Drain
    }

    fn verdict_for(&self, sim: &Simulation<'_>, machine: MachineIx, obstacle: Obstacle) -> Verdict {
        // A pod that may not be evicted is the more useful reason, because it would keep the machine in any case.
        let blocker_or = |reason: Keep| self.machines[machine].blocker.clone().unwrap_or(reason);

        match obstacle {
            Obstacle::CannotEmpty(stuck) => Verdict::Stuck(blocker_or(self.explain(sim, machine, stuck))),
            Obstacle::TakesPods => Verdict::Stuck(blocker_or(Keep::TakesPods)),
            Obstacle::AboveThreshold => Verdict::Stuck(blocker_or(used::reason(sim, machine))),
            Obstacle::RenewalDelayed(reason) => Verdict::Stuck(reason),
            Obstacle::Minimum if sim.machine(machine).stage.is_coming() => Verdict::Fixed(Keep::Min),
            Obstacle::Minimum => Verdict::Needed(Keep::Min),
            Obstacle::NotWorthMoving(reason) => Verdict::Needed(blocker_or(reason)),
        }
    }

    fn explain(&self, sim: &Simulation<'_>, machine: MachineIx, stuck: Stuck) -> Keep {
        let name = |pod: u32| sim.problem.cluster.pods[pod as usize].name.clone();
        match (stuck, self.machines[machine].due) {
            (Stuck::Pod(pod, _), Some(cause)) => Keep::Due { cause, pod: name(pod) },
            (Stuck::Pod(pod, why), None) => Keep::NoPlace { pod: name(pod), why },
            (Stuck::Spread(pod), _) => Keep::Spread { pod: name(pod) },
            (Stuck::Headroom, _) => Keep::Headroom,
            (Stuck::Work, _) => Keep::NotLookedAt,
        }
    }

    /// The next plan begins with the first machine that there was no time for. If this plan began with that machine,
    /// it is too much work for any plan, and is skipped.
    fn resume_removals_at(&mut self, sim: &Simulation<'_>, machine: MachineIx) {
        let name = &sim.machine(machine).name;
        if self.turn.empty.is_none() && sim.problem.turn.empty.as_ref() != Some(name) {
            self.turn.empty = Some(name.clone());
        }
    }
}
