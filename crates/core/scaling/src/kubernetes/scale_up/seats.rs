//! Pending pods keep the new machines that were planned for them. Placed anew in each plan, they would often be packed
//! less tightly, and machines would be bought twice.

use super::attempts::spreads;
use super::pending::{PendingGroup, Waiting};
use crate::fleet::MachineIx;
use crate::kubernetes::problem::{Place, Seats};
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::{Simulation, What};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::borrow::{Borrow, BorrowMut};
use ostler_model::SpecIx;
use ostler_model::fingerprint;

/// The seats that are not taken yet, by the hash of their pods.
#[derive(Clone)]
pub(super) struct FreeSeats(BTreeMap<u64, Vec<(NodeIx, u32)>>);

impl FreeSeats {
    pub(super) fn of(sim: &Simulation<'_>, waiting: &Waiting) -> Self {
        let mut free = Self(BTreeMap::new());
        for &n in sim.order.iter().filter(|&&n| sim.takes[n]) {
            let Some(node) = sim.nodes[n].filter(|_| has_seats(sim, n)) else { continue };
            sim.machine(n)
                .seats
                .iter()
                .for_each(|&(key, count)| free.0.entry(key).or_default().push((node, count)));
        }
        if !waiting.spreads_keep_seats {
            let specs = SpecIx::all(sim.problem.cluster.specs.len()).filter(|&spec| spreads(sim, spec));
            specs.for_each(|spec| drop(free.0.remove(&key(sim, spec))));
        }
        free
    }

    /// Takes one seat that a pod of this spec still fits on, and returns its node.
    pub(super) fn take_one(&mut self, sim: &Simulation<'_>, spec: SpecIx) -> Option<NodeIx> {
        let seats = self.0.get_mut(&key(sim, spec))?;
        let (node, count) = seats.iter_mut().find(|(node, _)| sim.ledger.fits(spec, *node))?;
        let node = *node;
        *count = count.saturating_sub(1);
        seats.retain(|(_, count)| *count > 0);
        Some(node)
    }

    /// One pod for each node in turn, as a topology spread demands. Returns whether any seat was taken.
    pub(super) fn take(
        &mut self,
        sim: &mut Simulation<'_>,
        pending: &mut [impl BorrowMut<PendingGroup>],
    ) -> bool {
        // A pod may have been placed before the pods that it avoids, and seats do not record that order. So such terms
        // are checked only once, before any of these seats is taken.
        for group in pending.iter().map(Borrow::<PendingGroup>::borrow) {
            if sim.ledger.spec(group.spec).is_some_and(|spec| !spec.avoids.is_empty())
                && let Some(seats) = self.0.get_mut(&key(sim, group.spec))
            {
                seats.retain(|&(node, _)| sim.ledger.is_clear_of_avoided(group.spec, node));
            }
        }

        let mut took_any = false;
        let mut goes_on = !self.0.is_empty();
        while core::mem::take(&mut goes_on) {
            for group in pending.iter_mut().map(BorrowMut::borrow_mut).filter(|group| group.left() > 0) {
                let Some(seats) = self.0.get_mut(&key(sim, group.spec)) else { continue };
                for (node, count) in seats.iter_mut() {
                    if group.left() > 0
                        && sim.is_of(sim.offering_of(*node), group.only)
                        && sim.ledger.fits_beside_avoided(group.spec, *node)
                    {
                        group.seat(sim, *node, 1);
                        (*count, goes_on) = (count.saturating_sub(1), true);
                    }
                }
                seats.retain(|(_, count)| *count > 0);
            }
            took_any |= goes_on;
        }
        took_any
    }
}

/// What this plan has placed on machines that are launched, coming, or up and still waiting for their pods.
pub(in crate::kubernetes) fn of_new_machines(sim: &Simulation<'_>) -> Vec<(Place, Seats)> {
    let awaited: BTreeSet<Place> = sim.placed.iter().map(|&(_, place)| place).collect();
    let is_new = |&n: &_| {
        let is_awaited = !sim.machine(n).seats.is_empty() && awaited.contains(&Place::Machine(n));
        (sim.machine(n).stage.is_coming() || is_awaited) && has_seats(sim, n)
    };
    let machines = sim.problem.each_machine().filter(is_new).filter_map(|n| sim.nodes[n]);
    let daemons: BTreeSet<SpecIx> = sim.problem.cluster.daemons.iter().map(|daemon| daemon.spec).collect();
    let mut keys = BTreeMap::new();
    let seats = |node: NodeIx| {
        let mut counts: BTreeMap<u64, u32> = BTreeMap::new();
        let bound = match sim.what(node) {
            What::Machine(machine) => sim.base[machine],
            What::Opened(_) | What::Nobody => 0,
        };
        for (spec, _) in sim.ledger.pods_on(node).skip(bound).filter(|(spec, _)| !daemons.contains(spec)) {
            *counts.entry(*keys.entry(spec).or_insert_with(|| key(sim, spec))).or_default() += 1;
        }
        Some((sim.place(node).filter(|_| !counts.is_empty())?, counts.into_iter().collect()))
    };
    let mut all: Vec<_> = machines.chain(sim.opened.iter().map(|one| one.node)).filter_map(seats).collect();
    all.sort_unstable();
    all
}

/// A node that is up loses its seats with its first pod, because the scheduler has taken over.
fn has_seats(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    sim.machine(machine).stage.is_coming() || sim.foreign(machine).next().is_none()
}

/// Pods that differ only in their labels share their seats, unless others look at those.
fn key(sim: &Simulation<'_>, spec: SpecIx) -> u64 {
    match sim.ledger.spec(spec) {
        Some(one) if sim.is_plain(spec) => {
            fingerprint(&(&one.requests, &one.node_selector, &one.node_affinity, &one.tolerations))
        }
        other => fingerprint(&other),
    }
}
