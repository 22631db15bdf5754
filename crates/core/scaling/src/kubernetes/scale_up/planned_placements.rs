//! Carries the placements of pending pods over from one plan to the next, while their new machines start.
//!
//! If every plan packed the pods from scratch, it would often pack them less tightly than the plan that launched the
//! machines, and launch more. So each plan records how many pods of each kind it has placed on each new machine, and
//! the next plan begins with those *planned placements*. Pods are identified by a hash of their spec.

use super::pending::{PendingGroup, PendingPods};
use crate::fleet::MachineIx;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::{NodeOrigin, Simulation};
use crate::kubernetes::types::{PlannedNode, PlannedPlacements};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::borrow::{Borrow, BorrowMut};
use ostler_model::SpecIx;
use ostler_model::fingerprint;

/// The planned placements of the previous plan that no pod has *claimed* yet. A pod claims one by being placed there.
#[derive(Clone)]
pub(super) struct UnclaimedPlacements {
    by_spec_hash: BTreeMap<u64, Vec<PlannedRoom>>,
}

/// Room for `count` equal pods on one node.
#[derive(Clone, Copy)]
struct PlannedRoom {
    node: NodeIx,
    count: u32,
}

impl UnclaimedPlacements {
    /// Reads the placements that the previous plan stored for each machine.
    pub(super) fn new(sim: &Simulation<'_>, pending_pods: &PendingPods) -> Self {
        let mut by_spec_hash: BTreeMap<u64, Vec<PlannedRoom>> = BTreeMap::new();
        for &machine in &sim.machines_by_name {
            if !sim.accepts_pods[machine] || !keeps_planned_placements(sim, machine) {
                continue;
            }
            let Some(node) = sim.nodes[machine] else { continue };
            for &(hash, count) in &sim.machine(machine).planned_placements {
                by_spec_hash.entry(hash).or_default().push(PlannedRoom { node, count });
            }
        }

        if !pending_pods.reuse_spread_placements {
            for spec in SpecIx::all(sim.input.cluster.specs.len()) {
                if sim.cluster.has_required_spread(spec) {
                    by_spec_hash.remove(&spec_hash(sim, spec));
                }
            }
        }
        Self { by_spec_hash }
    }

    /// Claims one placement where a pod of this spec still fits, and returns its node. The caller places the pod.
    pub(super) fn claim_one(&mut self, sim: &Simulation<'_>, spec: SpecIx) -> Option<NodeIx> {
        let rooms = self.by_spec_hash.get_mut(&spec_hash(sim, spec))?;
        let room = rooms.iter_mut().find(|room| sim.cluster.fits(spec, room.node))?;
        let node = room.node;
        room.count = room.count.saturating_sub(1);
        rooms.retain(|room| room.count > 0);
        Some(node)
    }

    /// Places as many pods of `groups` as possible where they were planned. Returns whether any pod was placed.
    pub(super) fn claim(
        &mut self,
        sim: &mut Simulation<'_>,
        groups: &mut [impl BorrowMut<PendingGroup>],
    ) -> bool {
        // A one-way anti-affinity keeps its own pod away from others, but not later pods away from it. For example, if
        // A avoids B, both can share a node if A was placed first. The previous plan has not recorded that order. So
        // the terms are checked only once, before any pod of `groups` is placed, and the rooms that fail are dropped.
        for group in groups.iter().map(Borrow::<PendingGroup>::borrow) {
            if sim.cluster.spec(group.spec).is_some_and(|spec| !spec.one_way_anti_affinity.is_empty())
                && let Some(rooms) = self.by_spec_hash.get_mut(&spec_hash(sim, group.spec))
            {
                rooms.retain(|room| sim.cluster.satisfies_one_way_anti_affinity(group.spec, room.node));
            }
        }
        if self.by_spec_hash.is_empty() {
            return false;
        }

        // Each round places at most one pod of a group on each node. With `maxSkew: 1`, a node in one zone can take its
        // second pod only after the other zones have their first.
        let mut placed_any = false;
        loop {
            let mut placed_in_round = false;
            for group in
                groups.iter_mut().map(BorrowMut::borrow_mut).filter(|group| group.unplaced_count() > 0)
            {
                placed_in_round |= self.claim_one_per_node(sim, group);
            }
            if !placed_in_round {
                return placed_any;
            }
            placed_any = true;
        }
    }

    /// Places one pod of the group on each node that has planned room for it. Returns whether any pod was placed.
    fn claim_one_per_node(&mut self, sim: &mut Simulation<'_>, group: &mut PendingGroup) -> bool {
        let Some(rooms) = self.by_spec_hash.get_mut(&spec_hash(sim, group.spec)) else { return false };
        let mut placed_any = false;
        for room in rooms.iter_mut() {
            if group.unplaced_count() > 0
                && sim.is_in_pool(sim.offering_of(room.node), group.required_pool)
                && sim.cluster.fits_ignoring_one_way_anti_affinity(group.spec, room.node)
            {
                group.place_on(sim, room.node, 1);
                room.count = room.count.saturating_sub(1);
                placed_any = true;
            }
        }
        rooms.retain(|room| room.count > 0);
        placed_any
    }
}

/// The placements to store for the next plan: those on new machines, on starting machines, and on machines that have
/// started but are still waiting for their pods.
pub(in crate::kubernetes) fn for_next_plan(sim: &Simulation<'_>) -> Vec<(PlannedNode, PlannedPlacements)> {
    let with_pending_pods: BTreeSet<PlannedNode> =
        sim.placed.iter().map(|&(_, planned_node)| planned_node).collect();
    let waiting_machines = sim.input.machine_indices().filter(|&index| {
        let machine = sim.machine(index);
        let awaits_pods = !machine.planned_placements.is_empty()
            && with_pending_pods.contains(&PlannedNode::Machine(index));
        (machine.stage.is_starting() || awaits_pods) && keeps_planned_placements(sim, index)
    });
    let nodes = waiting_machines
        .filter_map(|machine| sim.nodes[machine])
        .chain(sim.new_machines.iter().map(|machine| machine.node));

    let daemon_specs: BTreeSet<SpecIx> =
        sim.input.cluster.daemon_sets.iter().map(|daemon_set| daemon_set.spec).collect();
    let mut hash_cache = BTreeMap::new();
    let mut placements = Vec::new();
    for node in nodes {
        // Pods that were on the node before this plan come first in its list.
        let already_there = match sim.origin(node) {
            NodeOrigin::Machine(machine) => sim.initial_pod_count[machine],
            NodeOrigin::New(_) | NodeOrigin::Unknown => 0,
        };
        let mut counts: BTreeMap<u64, u32> = BTreeMap::new();
        for (spec, _) in sim.cluster.pods_on(node).skip(already_there) {
            if !daemon_specs.contains(&spec) {
                let hash = *hash_cache.entry(spec).or_insert_with(|| spec_hash(sim, spec));
                *counts.entry(hash).or_default() += 1;
            }
        }

        if !counts.is_empty()
            && let Some(planned_node) = sim.planned_node(node)
        {
            placements.push((planned_node, counts.into_iter().collect()));
        }
    }
    placements.sort_unstable();
    placements
}

/// Whether the machine's planned placements still apply. A running node loses them when it gets its first workload
/// pod, because the scheduler has then begun to fill the node in its own way.
fn keeps_planned_placements(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    sim.machine(machine).stage.is_starting() || sim.workload_pods(machine).next().is_none()
}

/// Identifies a spec across plans. Pods that can be bin-packed share their placements if they have the same requests
/// and node constraints. For other pods the whole spec counts, since their labels may matter.
fn spec_hash(sim: &Simulation<'_>, index: SpecIx) -> u64 {
    match sim.cluster.spec(index) {
        Some(spec) if sim.has_simple_constraints(index) => {
            fingerprint(&(&spec.requests, &spec.node_selector, &spec.node_affinity, &spec.tolerations))
        }
        spec => fingerprint(&spec),
    }
}
