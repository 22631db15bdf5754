//! Removes machines whose pods all fit elsewhere, and replaces others by cheaper ones.
//!
//! [`keep`](super::keep) says which machines are no candidates. The others are looked at in an order that
//! does not change from one plan to the next ([`order`]): those that were found unneeded before, the empty
//! ones, then the dearest for what they give. Each is taken out of the ledger and its pods are placed on
//! nodes that stay ([`moving`]); what was promised to one is gone for the next. Whether a machine that could
//! go does go now is for the timers, the drain budgets and the gate. Only when nothing can go any more are
//! cheaper machines looked for ([`replace`]).

mod bounds;
mod coming;
mod moving;
mod order;
mod replace;
mod spread;

use super::keep::{self, Facts, Sizes, drains::Drains};
use super::problem::{Decision, Keep, Machine, Turn};
use super::scale_up::Grown;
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
    let facts = Facts::of(sim, keep::awaited(sim, &decision.placed));
    let mut kept: BTreeMap<MachineIx, Keep> =
        problem.each_machine().filter_map(|machine| Some((machine, facts.keep(machine)?))).collect();
    let waits = problem
        .each_machine()
        .filter(|machine| !kept.contains_key(machine))
        .filter_map(|machine| Some((machine, facts.waits(machine)?)))
        .collect();
    let (gate, useful) = (keep::gate(problem), keep::useful(sim, &decision.placed));
    // Machines that were to leave and stay after all are in use.
    for &machine in &decision.stays {
        kept.insert(machine, Keep::NeededByPending);
    }
    let values = order::Values::of(sim);
    let holds = Holds { gate, waits, useful };
    let window = best_window(sim, &values, &kept, &holds, grown);
    let mut go = Going::of(sim, holds);
    let mut mover = Mover::of(sim, &values, &kept, grown, window);
    let before = kept.clone();
    machines_that_go(sim, &values, &mut mover, &mut kept, &mut go);
    coming::unneeded(sim, decision, &mut kept, &mut go);
    decision.replacements = replace::cheaper(sim, &values, grown, (&before, &mut kept), &mut go, decision);
    decision.turn = go.turn;
    decision.removals = go.removals;
    decision.unneeded = go.unneeded;
    decision.unneeded.sort_unstable();
    decision.unneeded.dedup();
    let used = |machine: &MachineIx| !keep::is_little_used(sim, *machine);
    decision.used = decision.unneeded.iter().copied().filter(used).collect();
    decision.moved = go.moved;
    decision.moved.sort_unstable();
    let leaves: BTreeSet<MachineIx> = decision.removals.iter().map(|removal| removal.machine).collect();
    decision.kept = kept.into_iter().filter(|(machine, _)| !leaves.contains(machine)).collect();
}

/// How many targets are compared for each pod that moves.
const WINDOWS: [usize; 3] = [1, 32, 100];
/// With more pods than this the ways are not tried against each other: each try takes some tenths of a
/// second.
const MANY_PODS: usize = 40_000;

/// The way of choosing targets by which the dearest machines can go; the first of equals.
fn best_window(
    sim: &mut Simulation<'_>,
    values: &order::Values,
    kept: &BTreeMap<MachineIx, Keep>,
    holds: &Holds,
    grown: &Grown,
) -> usize {
    let pods: usize = sim.pods.iter().map(Vec::len).sum();
    if sim.problem.machines.len() < kept.len() + 2 || pods == 0 {
        return WINDOWS[0];
    }
    if pods > MANY_PODS {
        return WINDOWS[1];
    }
    let mark = sim.ledger.mark();
    let mut best = (0, WINDOWS[0]);
    for window in WINDOWS {
        let mut go = Going::of(sim, holds.clone());
        let mut mover = Mover::of(sim, values, kept, grown, window);
        machines_that_go(sim, values, &mut mover, &mut kept.clone(), &mut go);
        sim.ledger.back_to(mark);
        let saved: u128 = go.unneeded.iter().map(|&machine| u128::from(sim.machine(machine).price.0)).sum();
        if saved > best.0 {
            best = (saved, window);
        }
        if go.unneeded.len() < 2 || go.turn.empty.is_some() {
            // Nothing to choose between, or hardly so: the next plan sees what is left. Or more than enough to do once.
            break;
        }
    }
    best.1
}

fn machines_that_go<'a>(
    sim: &mut Simulation<'a>,
    values: &order::Values,
    mover: &mut Mover,
    kept: &mut BTreeMap<MachineIx, Keep>,
    go: &mut Going<'a>,
) {
    bounds::outdated(sim, mover, kept, go);
    bounds::above(sim, values, mover, kept, go);
    candidates(sim, values, mover, kept, go);
}

/// What holds machines that could go.
#[derive(Clone)]
struct Holds {
    /// All of them.
    gate: Option<Keep>,
    /// One of them: something on it is let finish.
    waits: BTreeMap<MachineIx, Keep>,
    /// Those that a waiting pod could use.
    useful: BTreeMap<MachineIx, Keep>,
}

/// What goes, and what still holds it.
struct Going<'a> {
    sizes: Sizes,
    drains: Drains<'a>,
    holds: Holds,
    removals: Vec<Removal>,
    unneeded: Vec<MachineIx>,
    /// Pods of machines that go, and the machine that each goes to.
    moved: Vec<(usize, MachineIx)>,
    turn: Turn,
}

impl<'a> Going<'a> {
    fn of(sim: &Simulation<'a>, holds: Holds) -> Self {
        Self {
            sizes: Sizes::of(sim),
            drains: Drains::of(sim),
            holds,
            removals: Vec::new(),
            unneeded: Vec::new(),
            moved: Vec::new(),
            turn: Turn { empty: None, ..sim.problem.turn.clone() },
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
        if is_early || waits_for_machine(sim, moves) {
            return Some(Keep::ReplacementComing);
        }
        // That its successor has just come is no reason to wait.
        let gate = self.holds.gate.as_ref();
        let gate = gate.filter(|keep| !(sim.machine(machine).replaced && **keep == Keep::Quiet));
        let held = self.holds.waits.get(&machine).or(gate).or_else(|| self.holds.useful.get(&machine));
        if let Some(keep) = held {
            return Some(keep.clone());
        }
        if !keep::long_enough(sim, machine) {
            return Some(Keep::NotLongEnough);
        }
        self.force(sim, machine, cause, moves)
    }

    /// The same without gate and timer.
    fn force(
        &mut self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
        moves: &[(u32, MachineIx)],
    ) -> Option<Keep> {
        if waits_for_machine(sim, moves) {
            return Some(Keep::ReplacementComing);
        }
        if let Some(keep) = self.holds.waits.get(&machine) {
            return Some(keep.clone());
        }
        if !self.drains.take(sim, machine, cause) {
            return Some(Keep::DrainBudget);
        }
        self.removals.push(Removal { machine, cause });
        self.moved.extend(moves.iter().map(|&(pod, target)| (pod as usize, target)));
        None
    }

    /// Why a machine stays that is due to go, and has a pod without a place elsewhere.
    fn due(&self, sim: &Simulation<'_>, machine: MachineIx, cause: EndCause, pod: u32) -> Keep {
        let pod = sim.problem.cluster.pods[pod as usize].name.clone();
        self.holds.waits.get(&machine).cloned().unwrap_or(Keep::Due { cause, pod })
    }

    /// There was no work left for the machine: the next plan begins with the first such, but for one that had its turn
    /// and is too much for any plan.
    fn miss(&mut self, sim: &Simulation<'_>, machine: MachineIx) {
        let name = &sim.machine(machine).name;
        if self.turn.empty.is_none() && sim.problem.turn.empty.as_ref() != Some(name) {
            self.turn.empty = Some(name.clone());
        }
    }
}

/// Is something to move to a machine that is not up yet?
fn waits_for_machine(sim: &Simulation<'_>, moves: &[(u32, MachineIx)]) -> bool {
    moves.iter().any(|&(_, target)| sim.machine(target).stage.is_coming())
}

/// Every machine that nothing keeps, in order: does all on it have a place elsewhere? If the work is used up before
/// all were looked at, the next plan begins with the first that was not.
fn candidates<'a>(
    sim: &mut Simulation<'a>,
    values: &order::Values,
    mover: &mut Mover,
    kept: &mut BTreeMap<MachineIx, Keep>,
    go: &mut Going<'a>,
) {
    for machine in order::in_turn(sim, order::candidates(sim, values, kept, &go.removals)) {
        let Some(pool) = sim.machine(machine).pool else { continue };
        let share = keep::used::share(sim, machine);
        let under = keep::used::is_under(share, sim.problem.threshold(machine));
        let used = || Keep::Used { percent: share.div_ceil(1000) };
        let ready = is_ready(sim, machine);
        let in_use = ready && !under && sim.foreign(machine).next().is_some();
        if mover.is_target_of_moves(machine) || (in_use && !sim.problem.consolidates(machine)) {
            kept.insert(machine, used());
            continue;
        }
        let lost = sim.lost[machine];
        if let Some(keep) = go.sizes.keep(pool).filter(|_| !lost) {
            kept.insert(machine, keep);
            continue;
        }
        let record = sim.machine(machine);
        let is_optional = ready && !record.replaced && !record.price.is_zero();
        if is_optional && sim.problem.policy.cost.of_moves(sim.movable(machine).count()) >= record.price {
            kept.insert(machine, Keep::MovesCostMore);
            continue;
        }
        match mover.empty(sim, machine) {
            Ok(moves) => {
                if !lost {
                    go.sizes.take(pool);
                }
                let cause = match () {
                    () if !ready => EndCause::Unready,
                    () if sim.foreign(machine).next().is_none() => EndCause::Idle,
                    () if under => EndCause::Underused,
                    () => EndCause::Consolidated,
                };
                if let Some(keep) = go.ask(sim, machine, cause, &moves) {
                    kept.insert(machine, keep);
                }
            }
            Err(stuck) => {
                if matches!(stuck, Stuck::Work) {
                    go.miss(sim, machine);
                }
                let waits = go.holds.waits.get(&machine).cloned();
                let keep = waits.unwrap_or_else(|| match stuck {
                    Stuck::Pod(pod) if under => {
                        Keep::NoPlace { pod: sim.problem.cluster.pods[pod as usize].name.clone() }
                    }
                    Stuck::Spread(pod) => {
                        Keep::Spread { pod: sim.problem.cluster.pods[pod as usize].name.clone() }
                    }
                    Stuck::Pod(_) => used(),
                    Stuck::Headroom => Keep::Headroom,
                    Stuck::Work => Keep::NotLookedAt,
                });
                kept.insert(machine, keep);
            }
        }
    }
}

fn is_ready(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    sim.problem.node(machine).is_some_and(|node| node.ready)
}
