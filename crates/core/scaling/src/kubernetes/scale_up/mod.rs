//! Finds a place for every pending pod: on existing nodes, on nodes that are on their way, and on new ones.
//!
//! In this order: pods that the scheduler has nominated keep their node; pods of machines that are leaving
//! find a place, or the machine stays; minimums are filled up; then, the higher priority first, waiting pods
//! take their [`seats`], go to what is up and take the place of pods of a lower priority if the scheduler would do so; what is
//! left goes to machines that are coming, and brings new ones; and room that is to be kept free is found last.
//! All of it is placed in the ledger, so that each step sees what the earlier ones took, and so does the
//! shrinking afterwards.

mod attempts;
mod constrained;
pub(super) mod existing_nodes;
mod explain;
mod gangs;
mod headroom;
mod impossible;
mod leaving;
mod maximums;
pub(super) mod new_nodes;
pub(super) mod pending;
mod preempt;
mod preferred;
pub(super) mod probe;
mod remedy;
mod requests;
pub(super) mod seats;
mod spares;
mod spot;

pub(super) use existing_nodes::has_room;
pub(super) use headroom::{explain_headroom, shapes};

use super::headroom::Kept;
use super::problem::{Problem, Unplaced};
use super::purchase::Purchase;
use super::simulation::Simulation;
use crate::fleet::MachineIx;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use leaving::Moved;
use ostler_model::kube::{PodSpec, Provisioning};
use ostler_model::{LaunchCause, Price};
use pending::{Levels, PendingGroup, Waiting, waiting};
use seats::FreeSeats;

/// What growth found, beside what it placed in the simulation.
pub(super) struct Grown {
    /// Machines that were to leave and are to stay.
    pub(super) stays: Vec<MachineIx>,
    /// Machines on which pods of those that leave have their place.
    pub(super) promised: BTreeSet<MachineIx>,
    pub(super) purchase: Option<Purchase>,
    pub(super) unplaced: Vec<Unplaced>,
    /// Pods that have a node now are among those without a place.
    pub(super) displaced: bool,
    pub(super) headroom_short: Vec<(usize, u32)>,
    /// Nodes with room that is kept free, and what has its place there.
    pub(super) headroom: Vec<Kept>,
    /// Machines whose room does not count for `headroom: auto`.
    pub(super) dearer_than_spares: BTreeSet<MachineIx>,
    pub(super) requests: Vec<Provisioning>,
}

/// Pods that need room cancel a drain. But one that is worth finishing goes on if further machines
/// can take those pods for less.
pub(super) fn grow_whole<'a>(problem: &'a Problem<'a>, shapes: &'a [PodSpec]) -> (Simulation<'a>, Grown) {
    let cancelling = gangs::grow_whole_groups(problem, shapes, false);
    if !cancelling.1.stays.iter().any(|&machine| leaving::is_worth_finishing(&cancelling.0, machine)) {
        return cancelling;
    }

    let finishing = gangs::grow_whole_groups(problem, shapes, true);
    core::cmp::min_by_key(cancelling, finishing, |(sim, grown)| {
        let launched = sim.opened.iter().map(|one| &problem.offerings[one.offering]);
        let kept = grown.stays.iter().map(|&machine| problem.machines[machine].price);

        let unplaced: u64 = grown.unplaced.iter().map(|left| left.count).sum();
        let may_fail = launched.clone().any(|offering| offering.is_last_resort());
        let price: Price = launched.map(|offering| offering.price).chain(kept).sum();
        (grown.displaced, unplaced, may_fail, price)
    })
}

/// Finds a place for everything that waits.
fn grow(sim: &mut Simulation<'_>, waiting: &Waiting) -> Grown {
    existing_nodes::nominated(sim, waiting);
    let mut levels = Levels::of(sim, waiting);
    let mut moved = Moved::default();
    let mut seats = FreeSeats::of(sim, waiting);
    moved.away(sim, &mut levels, &mut seats);
    let mut probes = probe::Probes::of(sim);
    new_nodes::minimums(sim);
    let mut needing_nodes: Vec<Vec<PendingGroup>> = Vec::new();
    let mut young: Vec<Vec<PendingGroup>> = Vec::new();
    seats.take(sim, &mut levels.all());
    while let Some(mut pending) = levels.next() {
        let up = existing_nodes::up(sim);
        existing_nodes::place(sim, &mut pending, &up);
        // A topology spread may allow further seats only now, and those may allow further pods on the nodes that are up.
        while seats.take(sim, &mut pending) {
            existing_nodes::place(sim, &mut pending, &up);
        }
        moved.back(sim, &mut pending);
        preempt::lower(sim, &mut pending, &mut levels);
        let (old, new) = pending.into_iter().filter(|group| group.left() > 0).partition(|group| group.brings);
        needing_nodes.push(old);
        young.push(new);
    }
    let mut hopeless = attempts::launch_for_pending(sim, &mut probes, &needing_nodes, LaunchCause::Demand);
    // A new machine in one zone may let pods of a topology spread onto a leaving machine in another.
    moved.back(sim, &mut hopeless);
    hopeless.retain(|group| group.left() > 0);
    // Young ones wait for the scheduler to look at them first.
    for mut pending in young.into_iter().filter(|pending| !pending.is_empty()) {
        let to_be = existing_nodes::to_be(sim);
        existing_nodes::place(sim, &mut pending, &to_be);
        // Others may have to run next to them.
        let follows =
            |group: &PendingGroup| sim.ledger.spec(group.spec).is_some_and(|spec| !spec.affinity.is_empty());
        if hopeless.iter().any(follows) {
            hopeless = attempts::launch_for_pending(sim, &mut probes, &[hopeless], LaunchCause::Demand);
        }
    }
    let (booked, requests) = requests::serve(sim, &mut probes, &mut seats);
    let dearer_than_spares = spares::dearer_machines(sim, &mut probes, headroom::automatic(sim.problem));
    let (mut headroom, headroom_short) =
        headroom::keep(sim, &mut probes, &mut seats, &hopeless, &dearer_than_spares);
    headroom.extend(booked);
    let unplaced = explain::all(sim, &hopeless);
    let displaced = hopeless.iter().any(|group| group.left() > group.waiting());
    let promised = moved.promised(sim);
    let purchase = Purchase::of(sim, &mut probes);
    Grown {
        stays: moved.stays(),
        promised,
        purchase,
        unplaced,
        displaced,
        headroom_short,
        headroom,
        dearer_than_spares,
        requests,
    }
}
