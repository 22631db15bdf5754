//! Carries out a scaling decision at once and without a scheduler, so that tests can judge the decision by itself.
//!
//! An *offering* is one kind of machine that can be launched. A *replacement* launches new machines in order to remove
//! old ones afterwards. A machine's [`Stage`] says whether it is starting, running or being removed, and its *planned
//! placements* are the pods that the planner intends it to run.

use crate::nodes;
use ostler_model::kube::Cluster;
use ostler_model::{ChangeIx, NodeId, OfferingIx};
use ostler_scaling::fleet::{MachineIx, Stage};
use ostler_scaling::kubernetes::types::{Decision, Machine, PlannedNode, ScalingInput};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Returns the cluster and its machines after the decision: starting machines are running, draining ones are gone, and
/// each pod is where the decision expects it. `next_name` names a new machine of the given offering.
pub fn apply(
    input: &ScalingInput<'_>,
    decision: &Decision,
    mut next_name: impl FnMut(OfferingIx) -> Arc<str>,
) -> (Cluster, Vec<Machine>) {
    let mut next = NextState { input, cluster: input.cluster.clone(), machines: input.machines.clone() };
    next.update_existing_machines(decision);

    let mut launched: BTreeMap<OfferingIx, Vec<MachineIx>> = BTreeMap::new();
    for launch in &decision.launches {
        for _ in 0..launch.count {
            let machine = next.launch(launch.offering, next_name(launch.offering));
            launched.entry(launch.offering).or_default().push(machine);
        }
    }

    // Link the old and the new machines of each replacement, so that the next decision continues it.
    for (index, replacement) in ChangeIx::enumerate(&decision.replacements) {
        for &old in &replacement.remove {
            next.machines[old].replaced_by = Some(index);
        }
        for &(offering, count) in &replacement.add {
            for _ in 0..count {
                let new = next.launch(offering, next_name(offering));
                next.machines[new].launched_by = Some(index);
            }
        }
    }
    next.boot_starting_machines();

    // Bind the pending pods and the evicted ones.
    let machine_at = |target: PlannedNode| match target {
        PlannedNode::Machine(machine) => machine,
        PlannedNode::New(offering, nth) => launched[&offering][nth],
    };
    for (target, placements) in &decision.planned_placements {
        next.machines[machine_at(*target)].planned_placements.clone_from(placements);
    }
    let placed = decision.placed.iter().map(|&(pod, target)| (pod, machine_at(target)));
    for (pod, machine) in placed.chain(decision.moved.iter().copied()) {
        next.cluster.pods[pod].node = next.node_id(&next.machines[machine]);
    }

    next.remove_draining_machines();
    (next.cluster, next.machines)
}

/// The cluster and its machines while a decision is being applied.
struct NextState<'p> {
    input: &'p ScalingInput<'p>,
    cluster: Cluster,
    machines: Vec<Machine>,
}

impl NextState<'_> {
    /// Cancels and begins drains, and updates the timers and replacements that the planner would remember.
    fn update_existing_machines(&mut self, decision: &Decision) {
        for &machine in &decision.cancelled_drains {
            self.machines[machine].stage = Stage::Running;
            self.machines[machine].drain_cause = None;
        }
        for removal in &decision.removals {
            self.machines[removal.machine].stage = Stage::Terminating;
        }

        let unneeded: BTreeSet<&MachineIx> = decision.unneeded.iter().collect();
        for (index, machine) in self.machines.iter_mut().enumerate() {
            if unneeded.contains(&MachineIx(index)) {
                machine.unneeded_since.get_or_insert(self.input.now);
            } else {
                machine.unneeded_since = None;
            }
        }

        // As in the planner, a replacement is over when its new machines run and no old one waits for its drain.
        let continues_replacement = |machine: &Machine| {
            (machine.is_replacement() && machine.stage.is_starting())
                || (machine.is_being_replaced()
                    && machine.stage == Stage::Running
                    && machine.unneeded_since.is_some())
        };
        if !self.machines.iter().any(continues_replacement) {
            for machine in &mut self.machines {
                machine.launched_by = None;
                machine.replaced_by = None;
            }
        }
    }

    /// Adds a machine that has no node yet.
    fn launch(&mut self, offering: OfferingIx, name: Arc<str>) -> MachineIx {
        let price = self.input.offerings[offering].price;
        self.machines.push(Machine::new(name, Some(offering), Stage::Allocated, None, price));
        MachineIx(self.machines.len() - 1)
    }

    /// Makes every starting machine run. One that has no node yet gets a copy of the node that its offering is expected
    /// to produce (the template).
    fn boot_starting_machines(&mut self) {
        let mut started = Vec::new();
        for machine in self.machines.iter_mut().filter(|machine| machine.stage.is_starting()) {
            machine.stage = Stage::Running;
            if let (None, Some(offering)) = (machine.node, machine.offering) {
                machine.node = Some(self.cluster.nodes.len());
                let template = self.input.offerings[offering].template.clone();
                self.cluster.nodes.push(nodes::with_name(template, &machine.name));
            }
            started.extend(machine.node);
        }
        nodes::start(&mut self.cluster, self.input.policy, &started, self.input.now);
    }

    /// Removes the machines that are not running, and their nodes.
    fn remove_draining_machines(&mut self) {
        let (mut running, draining): (Vec<_>, Vec<_>) = std::mem::take(&mut self.machines)
            .into_iter()
            .partition(|machine| machine.stage == Stage::Running);
        let running_ids: Vec<Option<NodeId>> = running.iter().map(|machine| self.node_id(machine)).collect();
        let removed = draining.iter().filter_map(|machine| self.node_id(machine)).collect();
        nodes::remove(&mut self.cluster, &removed, self.input.now);

        // Machines refer to their nodes by index, and the removal has shifted the indices.
        let indices: BTreeMap<&NodeId, usize> =
            self.cluster.nodes.iter().map(|node| &node.id).zip(0..).collect();
        for (machine, id) in running.iter_mut().zip(running_ids) {
            machine.node = id.and_then(|id| indices.get(&id).copied());
        }
        self.machines = running;
    }

    fn node_id(&self, machine: &Machine) -> Option<NodeId> {
        machine.node.map(|node| self.cluster.nodes[node].id.clone())
    }
}
