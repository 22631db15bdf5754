//! Carries out a decision of `scaling` at once, without a scheduler. That shows what the decision itself is worth.

use crate::nodes;
use ostler_model::kube::Cluster;
use ostler_model::{ChangeIx, NodeId, OfferingIx};
use ostler_scaling::fleet::{MachineIx, Stage};
use ostler_scaling::kubernetes::problem::{Decision, Machine, Place, Problem};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The cluster and its machines once all that was coming is up, all that was leaving is gone, and each pod is where the
/// decision expects it. `name` names the next new machine, given its offering.
pub fn apply(
    problem: &Problem<'_>,
    decision: &Decision,
    mut name: impl FnMut(OfferingIx) -> Arc<str>,
) -> (Cluster, Vec<Machine>) {
    let mut next = Next { problem, cluster: problem.cluster.clone(), machines: problem.machines.clone() };
    next.remember(decision);
    let mut launched: BTreeMap<OfferingIx, Vec<MachineIx>> = BTreeMap::new();
    for launch in &decision.launches {
        let new = (0..launch.count).map(|_| next.launch(launch.offering, name(launch.offering)));
        launched.entry(launch.offering).or_default().extend(new);
    }
    for (index, change) in ChangeIx::enumerate(&decision.replacements) {
        change.remove.iter().for_each(|&old| next.machines[old].old_in = Some(index));
        for offering in change.add.iter().flat_map(|&(offering, count)| (0..count).map(move |_| offering)) {
            let new = next.launch(offering, name(offering));
            next.machines[new].new_in = Some(index);
        }
    }
    next.boot();
    let machine = |place: Place| match place {
        Place::Machine(machine) => machine,
        Place::New(offering, nth) => launched[&offering][nth],
    };
    for (place, seats) in &decision.seats {
        next.machines[machine(*place)].seats.clone_from(seats);
    }
    let placed = decision.placed.iter().map(|&(pod, place)| (pod, machine(place)));
    for (pod, machine) in placed.chain(decision.moved.iter().copied()) {
        next.cluster.pods[pod].node = next.node(&next.machines[machine]);
    }
    next.remove_leaving();
    (next.cluster, next.machines)
}

struct Next<'p> {
    problem: &'p Problem<'p>,
    cluster: Cluster,
    machines: Vec<Machine>,
}

impl Next<'_> {
    /// Notes what the decision says of the machines that exist.
    fn remember(&mut self, decision: &Decision) {
        for &machine in &decision.stays {
            (self.machines[machine].stage, self.machines[machine].leaving_for) = (Stage::Up, None);
        }
        decision.removals.iter().for_each(|removal| self.machines[removal.machine].stage = Stage::Ending);
        let unneeded: BTreeSet<&MachineIx> = decision.unneeded.iter().collect();
        for (n, machine) in self.machines.iter_mut().enumerate() {
            let since = machine.unneeded_since.unwrap_or(self.problem.now);
            machine.unneeded_since = unneeded.contains(&MachineIx(n)).then_some(since);
        }
        // As in the planner, a replacement is over when its new machines are up and no old one is still waiting to go.
        let goes_on = |one: &Machine| {
            one.replaces_others() && one.stage.is_coming()
                || one.is_being_replaced() && one.stage == Stage::Up && one.unneeded_since.is_some()
        };
        if !self.machines.iter().any(goes_on) {
            self.machines.iter_mut().for_each(|one| (one.new_in, one.old_in) = (None, None));
        }
    }

    fn launch(&mut self, offering: OfferingIx, name: Arc<str>) -> MachineIx {
        self.machines.push(Machine::new(
            name,
            Some(offering),
            Stage::Allocated,
            None,
            self.problem.offerings[offering].price,
        ));
        MachineIx(self.machines.len() - 1)
    }

    /// Every machine that is coming gets a node like its offering's template, unless it has one.
    fn boot(&mut self) {
        let mut started = Vec::new();
        for machine in self.machines.iter_mut().filter(|machine| machine.stage.is_coming()) {
            machine.stage = Stage::Up;
            if let (None, Some(offering)) = (machine.node, machine.offering) {
                machine.node = Some(self.cluster.nodes.len());
                self.cluster
                    .nodes
                    .push(nodes::named(self.problem.offerings[offering].template.clone(), &machine.name));
            }
            started.extend(machine.node);
        }
        nodes::start(&mut self.cluster, self.problem.policy, &started, self.problem.now);
    }

    fn remove_leaving(&mut self) {
        let (staying, leaving): (Vec<_>, Vec<_>) =
            std::mem::take(&mut self.machines).into_iter().partition(|machine| machine.stage == Stage::Up);
        let ids: Vec<Option<NodeId>> = staying.iter().map(|machine| self.node(machine)).collect();
        let gone = leaving.iter().filter_map(|machine| self.node(machine)).collect();
        nodes::remove(&mut self.cluster, &gone, self.problem.now);
        let places: BTreeMap<&NodeId, usize> =
            self.cluster.nodes.iter().map(|node| &node.id).zip(0..).collect();
        let renumber = |(machine, id): (Machine, Option<NodeId>)| Machine {
            node: id.and_then(|id| places.get(&id).copied()),
            ..machine
        };
        self.machines = staying.into_iter().zip(ids).map(renumber).collect();
    }

    fn node(&self, machine: &Machine) -> Option<NodeId> {
        machine.node.map(|node| self.cluster.nodes[node].id.clone())
    }
}
