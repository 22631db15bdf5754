//! Machines that are leaving: what is on them finds a place, or they stay.

use super::attempts::spreads;
use super::existing_nodes::{self, seek};
use super::pending::{Levels, PendingGroup};
use super::seats::FreeSeats;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::problem::Machine;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::{Simulation, What};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::Pod;
use ostler_model::{EndCause, SpecIx};

/// Chooses a node on which a pod fits.
type Choice<'c> = dyn Fn(&Simulation<'_>, &Pod) -> Option<NodeIx> + 'c;

/// Machines that are leaving, and where their pods go.
#[derive(Debug, Default)]
pub(super) struct Moved {
    /// By machine: spec and the node it goes to.
    gone: BTreeMap<MachineIx, Vec<(SpecIx, NodeIx)>>,
    stays: Vec<MachineIx>,
}

impl Moved {
    /// Moves everything off the machines that are leaving. Those whose pods have no place stay, if their end
    /// can be taken back; otherwise the pods are demand like any other.
    pub(super) fn away(&mut self, sim: &mut Simulation<'_>, levels: &mut Levels, seats: &mut FreeSeats) {
        let (mark, all_seats) = (sim.ledger.mark(), seats.clone());
        let mut without = self.in_turn(sim, seats);
        if !self.stays.is_empty() && without.is_empty() {
            // The pods may fit in another order, or otherwise than the scheduler was predicted to place them.
            *seats = all_seats;
            core::mem::take(self).stays.into_iter().for_each(|machine| sim.takes[machine] = false);
            let targets = existing_nodes::all(sim);
            let tightest = |sim: &Simulation<'_>, pod: &Pod| {
                let fitting = targets.iter().copied().filter(|&node| sim.ledger.fits(pod.spec, node));
                fitting.min_by_key(|&node| sim.ledger.free(node))
            };
            let ways: [&Choice<'_>; 2] = [&as_planned, &tightest];
            let try_way = |choose| {
                sim.ledger.back_to(mark);
                Self::at_once(sim, choose)
            };
            *self = ways.into_iter().find_map(try_way).unwrap_or_default();
            if self.gone.is_empty() {
                sim.ledger.back_to(mark);
                without = self.in_turn(sim, seats);
            }
        }
        without.into_iter().for_each(|spec| levels.add(sim, spec, 1));
    }

    /// The pods of all machines, the largest first. One that a topology spread keeps from its place is tried again after the
    /// others. `None` if one has no place in the end.
    fn at_once(sim: &mut Simulation<'_>, choose: &Choice<'_>) -> Option<Self> {
        let (mut moved, mut pods) = (Self::default(), Vec::new());
        for machine in sim.order.clone() {
            let Some(from) = sim.nodes[machine].filter(|_| sim.machine(machine).stage.is_leaving()) else {
                continue;
            };
            sim.ledger.remove_node(from);
            moved.gone.insert(machine, Vec::new());
            pods.extend(sim.movable(machine).map(|pod| (pod.whole(sim.problem), machine)));
        }
        pods.sort_by_key(|(pod, _)| Reverse((sim.ledger.request(pod.spec), sim.rank[pod.spec])));
        while !pods.is_empty() {
            let before = pods.len();
            for (pod, machine) in core::mem::take(&mut pods) {
                match choose(sim, pod) {
                    Some(to) => {
                        sim.ledger.place(pod.spec, to);
                        moved.gone.entry(machine).or_default().push((pod.spec, to));
                    }
                    None if sim.is_plain(pod.spec) => return None,
                    None => pods.push((pod, machine)),
                }
            }
            if pods.len() == before {
                return None;
            }
        }
        Some(moved)
    }

    /// One machine after the other. Returns the specs of the pods that have no place.
    fn in_turn(&mut self, sim: &mut Simulation<'_>, seats: &mut FreeSeats) -> Vec<SpecIx> {
        let mut left = Vec::new();
        for machine in sim.order.clone() {
            if !sim.machine(machine).stage.is_leaving() {
                continue;
            }
            let Some(from) = sim.nodes[machine] else { continue };
            let mark = sim.ledger.mark();
            // Gone to all that must lie evenly too: it soon will be.
            sim.ledger.remove_node(from);
            let mut pods: Vec<&Pod> = sim.movable(machine).map(|pod| pod.whole(sim.problem)).collect();
            pods.sort_by_key(|pod| Reverse((sim.ledger.request(pod.spec), sim.rank[pod.spec])));
            let mut moved = Vec::new();
            let mut without = Vec::new();
            for pod in pods {
                let spec = pod.spec;
                match as_planned(sim, pod).or_else(|| find(sim, spec, seats)) {
                    Some(to) => {
                        sim.ledger.place(spec, to);
                        moved.push((spec, to));
                    }
                    None => without.push(spec),
                }
            }
            if !without.is_empty() && can_stay(sim, machine) {
                sim.ledger.back_to(mark);
                self.stay(sim, machine);
                continue;
            }
            left.extend(without);
            self.gone.insert(machine, moved);
        }
        left
    }

    /// Machines whose room these pods need stay.
    pub(super) fn back(&mut self, sim: &mut Simulation<'_>, pending: &mut [PendingGroup]) {
        for group in pending.iter_mut().filter(|group| group.left() > 0) {
            if !self.gone.is_empty() && spreads(sim, group.spec) {
                // Pods that were placed since may let these onto nodes that stay anyway.
                seek(sim, group, &existing_nodes::up(sim));
            }
            let machines: Vec<MachineIx> = self.gone.keys().copied().collect();
            // By name, not by place.
            let order: Vec<MachineIx> =
                sim.order.iter().copied().filter(|machine| machines.binary_search(machine).is_ok()).collect();
            for machine in order {
                if group.left() == 0 {
                    break;
                }
                let wanted = !matches!(sim.machine(machine).leaving_for, Some(EndCause::Unready) | None)
                    && can_stay(sim, machine);
                let Some(node) = sim.nodes[machine].filter(|_| wanted) else { continue };
                let mark = sim.ledger.mark();
                for &(spec, to) in &self.gone[&machine] {
                    sim.ledger.unplace(spec, to);
                }
                sim.ledger.restore_node(node);
                if !sim.ledger.fits(group.spec, node) {
                    sim.ledger.back_to(mark);
                    continue;
                }
                self.gone.remove(&machine);
                self.stay(sim, machine);
                seek(sim, group, &[node]);
            }
        }
    }

    fn stay(&mut self, sim: &mut Simulation<'_>, machine: MachineIx) {
        self.stays.push(machine);
        let ready = sim.problem.node(machine).is_some_and(|node| node.ready);
        sim.takes[machine] = ready;
    }

    /// Machines on which pods of those that leave have their place.
    pub(super) fn promised(&self, sim: &Simulation<'_>) -> BTreeSet<MachineIx> {
        let machine = |node: NodeIx| match sim.what(node) {
            What::Machine(machine) => Some(machine),
            What::Opened(_) | What::Nobody => None,
        };
        self.gone.values().flatten().filter_map(|&(_, to)| machine(to)).collect()
    }

    /// Machines that are to stay, in the order of the problem.
    pub(super) fn stays(mut self) -> Vec<MachineIx> {
        self.stays.sort_unstable();
        self.stays
    }
}

/// The drain has cost launches or all of its evictions already. A machine is no longer part of its replacement once its
/// pods only have to stop.
pub(super) fn is_worth_finishing(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    let record = sim.machine(machine);
    let has_moved_its_pods = record.stage == Stage::Draining
        && record.leaving_for != Some(EndCause::Idle)
        && sim.movable(machine).next().is_none();
    record.is_being_replaced() || has_moved_its_pods
}

/// Its node is ready. Its end can be taken back, and was not asked for by a bound or a change of the configuration.
fn can_stay(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    if sim.problem.node(machine).is_some_and(|node| !node.ready) {
        return false;
    }

    if sim.finishes_drains && is_worth_finishing(sim, machine) {
        return false;
    }

    let record = sim.machine(machine);
    let drains_first = sim.problem.rules(machine).is_some_and(|rules| rules.drain_first);
    let makes_room = drains_first && record.offering.is_some_and(|offering| sim.supply.left(offering) == 0);
    let cause = record.leaving_for.filter(|&cause| !(makes_room && cause == EndCause::Consolidated));
    cause.is_some_and(|cause| {
        use EndCause::{MaxPerPool, MaxTotal, Outdated, PoolGone};
        !matches!(cause, MaxPerPool | MaxTotal | Outdated | PoolGone)
    })
}

/// The node that the plan which began the drain had for the pod, if it still fits there.
fn as_planned(sim: &Simulation<'_>, pod: &Pod) -> Option<NodeIx> {
    let node = sim.ledger.node(sim.problem.moves.get(&pod.uid)?)?;
    let takes = matches!(sim.what(node), What::Machine(machine) if sim.takes[machine]);
    (takes && sim.ledger.fits(pod.spec, node)).then_some(node)
}

/// A node that takes the pod, up before coming; the first by name. Those that are to go next come after the others.
/// Of the machines that are coming, one with a seat for the pod comes first: the room of the others is meant for something else.
fn find(sim: &Simulation<'_>, spec: SpecIx, seats: &mut FreeSeats) -> Option<NodeIx> {
    let order = sim.order.iter().copied();
    let of = |wanted: fn(&Machine) -> bool| {
        order.clone().filter(move |&machine| sim.takes[machine] && wanted(sim.machine(machine)))
    };
    let machines = of(|machine| machine.stage == Stage::Up && !machine.needs_renewal())
        .chain(of(|machine| machine.stage == Stage::Up && machine.needs_renewal()))
        .chain(of(|machine| machine.stage.is_leaving()))
        .chain(of(|machine| machine.stage.is_coming()));
    let mut nodes =
        machines.filter_map(|machine| sim.nodes[machine]).filter(|&node| sim.ledger.fits(spec, node));
    // The scheduler keeps replicas with a soft spread apart if it can.
    let apart = |&node: &NodeIx| !sim.ledger.soft_spreads(spec).any(|group| sim.ledger.gathers(group, node));
    let first = nodes.next()?;
    if matches!(sim.what(first), What::Machine(machine) if sim.machine(machine).stage.is_coming())
        && let Some(seat) = seats.take_one(sim, spec)
    {
        return Some(seat);
    }
    core::iter::once(first).chain(nodes).find(apart).or(Some(first))
}
