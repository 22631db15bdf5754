//! Removes machines whose pods all fit elsewhere, and replaces others by cheaper ones.
//!
//! [`keep`](super::keep) says which machines are no candidates. [`spare`] finds those of the others that the cluster could
//! do without if pods were packed tightly. Then their pods are placed once more, as kube-scheduler would place them with
//! these nodes closed, and a machine stays if that leaves a pod over. Whether one that could go does go now is for the
//! timers, the drain budgets and the gate. Finally, [`replace`] looks for cheaper machines for those that stay.

mod choice;
mod closing;
mod coming;
mod exchange;
mod moving;
mod order;
mod replace;
mod spare;
mod spread;

use super::keep::{self, Facts, Sizes, drains::Drains};
use super::problem::{Decision, Keep, Machine, Turn};
use super::scale_up::Grown;
use super::scale_up::probe::Probes;
use super::simulation::Simulation;
use crate::decision::Removal;
use crate::fleet::MachineIx;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use moving::{Mover, Stuck};
use ostler_model::EndCause;

/// Decides what goes, and says of every machine that does not why it stays.
pub(super) fn shrink(sim: &mut Simulation<'_>, grown: &Grown, decision: &mut Decision) {
    let problem = sim.problem;
    if !problem.policy.scale_down {
        decision.kept = problem.each_machine().map(|machine| (machine, Keep::Off)).collect();
        return;
    }
    let mut go = Going::of(sim, grown, decision);
    let start = sim.ledger.mark();
    let spare = spare::machines(sim, &mut go);
    sim.ledger.back_to(start);
    go.as_scheduled(sim, &spare);
    coming::unneeded(sim, decision, &mut go);
    let mut probes = Probes::of(sim);
    decision.replacements = replace::cheaper(sim, &mut probes, &mut go, decision);
    go.unneeded.sort_unstable();
    go.unneeded.dedup();
    let leaves: BTreeSet<MachineIx> = go.removals.iter().map(|removal| removal.machine).collect();
    go.kept.retain(|machine, _| !leaves.contains(machine));
    decision.closed = closing::machines(sim, &mut probes, &go, decision);
    decision.used =
        go.unneeded.iter().copied().filter(|&machine| !keep::is_little_used(sim, machine)).collect();
    go.moved.sort_unstable();
    (decision.turn, decision.removals, decision.unneeded) = (go.turn, go.removals, go.unneeded);
    (decision.moved, decision.kept) = (go.moved, go.kept.into_iter().collect());
}

/// What goes, and why the others stay.
struct Going<'a, 'g> {
    grown: &'g Grown,
    values: order::Values,
    /// Machines that are no candidates, whatever the others do.
    fixed: BTreeSet<MachineIx>,
    kept: BTreeMap<MachineIx, Keep>,
    /// Machines that must go, whatever they cost.
    due: BTreeMap<MachineIx, EndCause>,
    /// Holds all machines that could go.
    gate: Option<Keep>,
    /// Machines on which something is let finish.
    waits: BTreeMap<MachineIx, Keep>,
    /// Machines that a pending pod could use.
    useful: BTreeMap<MachineIx, Keep>,
    sizes: Sizes,
    drains: Drains<'a>,
    removals: Vec<Removal>,
    unneeded: Vec<MachineIx>,
    /// Pods of machines that go, and the machine that each goes to.
    moved: Vec<(usize, MachineIx)>,
    turn: Turn,
}

impl<'a, 'g> Going<'a, 'g> {
    fn of(sim: &Simulation<'a>, grown: &'g Grown, decision: &Decision) -> Self {
        let facts = Facts::of(sim, keep::awaited(sim, &decision.placed));
        let machines = || sim.problem.each_machine();
        let mut kept: BTreeMap<_, _> = machines().filter_map(|n| Some((n, facts.keep(n)?))).collect();
        let waits =
            machines().filter(|n| !kept.contains_key(n)).filter_map(|n| Some((n, facts.waits(n)?))).collect();
        // Machines that were to leave and stay after all are in use.
        kept.extend(decision.stays.iter().map(|&machine| (machine, Keep::NeededByPending)));
        Self {
            grown,
            values: order::Values::of(sim),
            fixed: kept.keys().copied().collect(),
            kept,
            due: BTreeMap::new(),
            gate: keep::gate(sim.problem),
            waits,
            useful: keep::useful(sim, &decision.placed),
            sizes: Sizes::of(sim),
            drains: Drains::of(sim),
            removals: Vec::new(),
            unneeded: Vec::new(),
            moved: Vec::new(),
            turn: Turn { empty: None, ..sim.problem.turn.clone() },
        }
    }

    fn mover(&self, sim: &Simulation<'_>, choice: moving::Choice) -> Mover {
        Mover::of(sim, &self.values, &self.fixed, self.grown, choice)
    }

    /// Lets those of the spare machines go, or wait for their time, whose pods the scheduler would find a place for.
    fn as_scheduled(&mut self, sim: &mut Simulation<'a>, spare: &[Removal]) {
        let mut mover = self.mover(sim, choice::scheduler);
        mover.replace(sim, spare.iter().map(|one| one.machine), &[]);
        for &Removal { machine, cause } in spare {
            let is_a_try = matches!(cause, EndCause::Underused | EndCause::Consolidated)
                && !sim.machine(machine).replaced
                && !self.waits.contains_key(&machine);
            let moves =
                if is_a_try && sim.problem.stalled { Err(Stuck::Stalled) } else { mover.empty(sim, machine) };
            match moves {
                Ok(moves) => {
                    let keep = self.ask(sim, machine, cause, &moves);
                    self.kept.extend(keep.map(|keep| (machine, keep)));
                    sim.takes[machine] = false;
                }
                Err(stuck) => {
                    sim.nodes[machine].into_iter().for_each(|node| mover.reopen(node));
                    self.stays(sim, machine, &stuck);
                }
            }
        }
    }

    /// The machine could go: it goes now, or says what it waits for.
    fn ask(
        &mut self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
        moves: &[(u32, MachineIx)],
    ) -> Option<Keep> {
        self.unneeded.push(machine);
        let is_starting = |new: &Machine| new.replaces && new.stage.is_coming();
        let is_early = sim.machine(machine).replaced && sim.problem.machines.iter().any(is_starting);
        if is_early || moves.iter().any(|&(_, target)| sim.machine(target).stage.is_coming()) {
            return Some(Keep::ReplacementComing);
        }
        if let Some(keep) = self.waits.get(&machine) {
            return Some(keep.clone());
        }
        if !self.due.contains_key(&machine) {
            // Its timer had run out before its successor was launched, and that one has just come is no reason to wait.
            let replaced = sim.machine(machine).replaced;
            let gate = self.gate.as_ref().filter(|keep| !(replaced && **keep == Keep::Quiet));
            if let Some(keep) = gate.or_else(|| self.useful.get(&machine)) {
                return Some(keep.clone());
            }
            // A node that is not ready goes without a drain, so it gets its full time even if it has a successor.
            let waits_for_timer = !replaced || cause == EndCause::Unready;
            if waits_for_timer && !keep::long_enough(sim, machine) {
                return Some(Keep::NotLongEnough);
            }
        }
        let keep = self.drain(sim, machine, cause);
        self.moved.extend(moves.iter().filter(|_| keep.is_none()).map(|&(pod, to)| (pod as usize, to)));
        keep
    }

    fn drain(&mut self, sim: &Simulation<'a>, machine: MachineIx, cause: EndCause) -> Option<Keep> {
        if !self.drains.take(sim, machine, cause) {
            return Some(Keep::DrainBudget);
        }
        self.removals.push(Removal { machine, cause });
        None
    }

    /// Says why a machine stays that could not be emptied.
    fn stays(&mut self, sim: &Simulation<'a>, machine: MachineIx, stuck: &Stuck) {
        let name = |pod: u32| sim.problem.cluster.pods[pod as usize].name.clone();
        let keep = match (stuck, self.due.get(&machine)) {
            // A replacement would stand idle until the budget allows the drain.
            (Stuck::Pod(_), Some(&cause)) if !self.drains.allow(sim, machine, cause) => Keep::DrainBudget,
            (&Stuck::Pod(pod), Some(&cause)) => Keep::Due { cause, pod: name(pod) },
            (&Stuck::Pod(pod), None) if keep::is_little_used(sim, machine) => {
                Keep::NoPlace { pod: name(pod) }
            }
            (Stuck::Pod(_), None) => keep::used::reason(sim, machine),
            (&Stuck::Spread(pod), _) => Keep::Spread { pod: name(pod) },
            (Stuck::Headroom, _) => Keep::Headroom,
            (Stuck::Stalled, _) => Keep::Bounced,
            (Stuck::Work, _) => Keep::NotLookedAt,
        };
        self.kept.insert(machine, self.waits.get(&machine).cloned().unwrap_or(keep));
        // The next plan begins with the first that there was no time for, unless it had its turn and is too much for any.
        let name = Some(&sim.machine(machine).name);
        if matches!(stuck, Stuck::Work)
            && self.turn.empty.is_none()
            && sim.problem.turn.empty.as_ref() != name
        {
            self.turn.empty = name.cloned();
        }
    }
}
