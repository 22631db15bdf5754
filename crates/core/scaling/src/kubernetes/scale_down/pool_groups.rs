//! Partitions the pools into groups that cannot affect each other, so that a removal or a replacement waits only for
//! the activity in its own group. For example, a starting GPU node does not delay the replacement of a web node.
//!
//! Two offerings (kinds of machine that a pool can launch) are in one group if they belong to the same pool, if a pod
//! could run on both, or if a topology spread constraint or an affinity connects their pods. The groups are found with
//! a union-find over offerings and pod specs.

use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::scale_down::{keep, waiting};
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::{Decision, PlannedNode};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{Millis, RemovalCause, SpecIx, Timestamp};

/// The activity in one group of pools.
#[derive(Clone, Default)]
pub(super) struct PoolGroup {
    /// Whether a drain has been requested or cancelled, and the cluster does not show that yet.
    pub(super) has_drain_in_transition: bool,
    /// The specs with a topology spread constraint for whose pods a machine is starting. That machine can change where
    /// the pods with the same constraint fit.
    awaiting_topology_domain: BTreeSet<SpecIx>,
    /// Whether a node is starting for headroom (room that is kept free for future pods) while Ostler may not taint
    /// nodes. The empty node would attract the pods of a drain.
    awaits_untainted_spare: bool,
    /// Whether an evicted pod would have to wait in the scheduler's queue, which all groups share.
    has_scheduler_backlog: bool,
    /// Whether a machine that replaces others is still starting.
    pub(super) has_starting_replacement: bool,
    /// Whether the provider does not list a replacement machine yet. The next replacement waits until it does, however
    /// often Ostler plans.
    pub(super) awaits_replacement_launch: bool,
    /// When the first of the machines that [overspend](crate::kubernetes::overspend) will have been unneeded for the
    /// `unneeded` time. `None` if no machine overspends.
    pub(super) first_wait_end_with_overspend: Option<Timestamp>,
    /// When the youngest movable pod was created, not counting pods that run to completion.
    newest_pod_at: Timestamp,
}

/// All pool groups, and the group of each offering and pod spec.
pub(super) struct PoolGroups {
    /// The union-find forest. Its elements are the offerings, then the specs, and last one for all unmanaged machines.
    /// After construction, each entry is the element's root, which serves as the id of its group.
    parents: Vec<usize>,
    offering_count: usize,
    /// The activity, indexed by group id.
    groups: Vec<PoolGroup>,
}

/// For how long no replica must have been created before the load on a machine counts as unchanging.
fn lull_length(sim: &Simulation<'_>, machine: MachineIx) -> Millis {
    // A pool with `consolidate_after` has a shorter default wait, but a lull of that length is still only a lull.
    let pool_unneeded = sim.input.pool_rules(machine).and_then(|rules| rules.unneeded);
    pool_unneeded.unwrap_or(sim.input.policy.unneeded)
}

impl PoolGroups {
    pub(super) fn new(sim: &mut Simulation<'_>, templates: &mut TemplateNodes, decision: &Decision) -> Self {
        let offering_count = sim.input.offerings.len();
        let element_count = offering_count + sim.spec_rank.len() + 1;
        let mut groups = Self {
            parents: (0..element_count).collect(),
            offering_count,
            groups: alloc::vec![PoolGroup::default(); element_count],
        };

        groups.union_related(sim, templates, decision);
        for element in 0..element_count {
            groups.parents[element] = groups.find_root(element);
        }

        groups.record_machine_activity(sim, decision);
        groups.record_pod_activity(sim, decision);
        groups
    }

    /// Notes that a machine overspends, and when its unneeded time ends.
    pub(super) fn record_overspend(&mut self, sim: &Simulation<'_>, machine: MachineIx) {
        let end = waiting::end_of_unneeded_time(sim, machine);
        let id = self.group_id(sim, machine);
        let first_end = self.groups[id].first_wait_end_with_overspend.get_or_insert(end);
        *first_end = end.min(*first_end);
    }

    /// The id of the machine's group.
    pub(super) fn group_id(&self, sim: &Simulation<'_>, machine: MachineIx) -> usize {
        let element = match sim.machine(machine).offering {
            Some(offering) if offering.0 < self.offering_count => offering.0,
            _ => self.parents.len() - 1,
        };
        self.parents[element]
    }

    pub(super) fn group_of(&self, sim: &Simulation<'_>, machine: MachineIx) -> &PoolGroup {
        &self.groups[self.group_id(sim, machine)]
    }

    /// For how long no replica has been created in the machine's group.
    pub(super) fn time_without_new_pods(&self, sim: &Simulation<'_>, machine: MachineIx) -> Millis {
        sim.input.now.since(self.group_of(sim, machine).newest_pod_at)
    }

    /// Whether a replica was created in the machine's group within the machine's `unneeded` time.
    pub(super) fn has_new_pods(&self, sim: &Simulation<'_>, machine: MachineIx) -> bool {
        self.time_without_new_pods(sim, machine) < lull_length(sim, machine)
    }

    /// Whether no replica was created in the machine's group for both `cost.lifetime` (the time for which a node is
    /// expected to be in use) and the `unneeded` time. Free room is then unlikely to be used.
    pub(super) fn has_steady_load(&self, sim: &Simulation<'_>, machine: MachineIx) -> bool {
        self.time_without_new_pods(sim, machine) >= sim.input.policy.cost.lifetime
            && !self.has_new_pods(sim, machine)
    }

    /// Whether the machine's removal for this cause should wait, because the nodes and pods that justify it are about
    /// to change. Only removals that save money wait. An idle node moves no pods, so it waits only for a drain in
    /// transition.
    pub(super) fn is_about_to_change(
        &self,
        sim: &Simulation<'_>,
        machine: MachineIx,
        cause: RemovalCause,
    ) -> bool {
        let group = self.group_of(sim, machine);
        match cause {
            RemovalCause::Underused | RemovalCause::Consolidated => {
                group.has_drain_in_transition
                    || group.awaits_untainted_spare
                    || group.has_scheduler_backlog
                    || group
                        .awaiting_topology_domain
                        .iter()
                        .any(|&pending| spreads_with(sim, machine, pending))
            }
            RemovalCause::Idle => group.has_drain_in_transition,
            _ => false,
        }
    }

    /// The union-find element of a spec.
    fn spec_element(&self, spec: SpecIx) -> usize {
        self.offering_count + spec.index()
    }

    /// Merges the offerings and specs that can affect each other.
    fn union_related(
        &mut self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        decision: &Decision,
    ) {
        let input = sim.input;

        // The offerings of a pool share its maximum.
        for (_, offerings) in sim.pools.iter() {
            for offering in offerings {
                self.union(offering.0, offerings[0].0);
            }
        }

        // A spec belongs to the offerings on which its pods run. Collect the specs of running and placed pending pods.
        let mut specs: BTreeSet<SpecIx> =
            decision.placed.iter().map(|&(pod, _)| input.cluster.pods[pod].spec).collect();
        for machine in input.machine_indices().filter(|&machine| sim.machine(machine).offering.is_some()) {
            for spec in sim.movable_specs(machine) {
                // A spec starts in a group of its own, so its first `union` returns true, and later pods can skip the
                // insert.
                if self.union(self.group_id(sim, machine), self.spec_element(spec)) {
                    specs.insert(spec);
                }
            }
        }

        let mut element_by_class = BTreeMap::new();
        let mut element_by_counter = BTreeMap::new();
        for spec in specs {
            // A spec also belongs to the offerings on which it could run. Those are the same for all specs with equal
            // node constraints, so they are looked up only for the first.
            let element = self.spec_element(spec);
            if let Some(same_class) = element_by_class.insert(sim.cluster.constraint_class(spec), element) {
                self.union(element, same_class);
            } else {
                for offering in templates.matching_offerings(sim, spec).iter() {
                    self.union(element, offering.0);
                }
            }

            // Specs that share a pod counter are connected by a topology spread constraint or an affinity.
            for counter in sim.cluster.spec_info(spec).into_iter().flat_map(|spec_info| spec_info.counters())
            {
                self.union(element, *element_by_counter.entry(counter).or_insert(element));
            }
        }
    }

    /// Merges the groups of two elements. Returns whether they were separate.
    fn union(&mut self, a: usize, b: usize) -> bool {
        let root_a = self.find_root(a);
        let root_b = self.find_root(b);
        self.parents[root_a.max(root_b)] = root_a.min(root_b);
        root_a != root_b
    }

    /// Finds the root of an element, and halves the path to it.
    fn find_root(&mut self, mut element: usize) -> usize {
        while self.parents[element] != element {
            self.parents[element] = self.parents[self.parents[element]];
            element = self.parents[element];
        }
        element
    }

    /// Sets the flags of each group that depend on its machines.
    fn record_machine_activity(&mut self, sim: &Simulation<'_>, decision: &Decision) {
        for machine in sim.input.machine_indices() {
            let machine_info = sim.machine(machine);
            let is_still_marked_as_draining = machine_info.stage == Stage::Running
                && sim.input.node(machine).is_some_and(|node| node.draining);
            let id = self.group_id(sim, machine);

            let group = &mut self.groups[id];
            group.has_drain_in_transition |= is_still_marked_as_draining
                || machine_info.stage == Stage::DrainRequested
                || decision.cancelled_drains.contains(&machine);
            group.awaits_untainted_spare |= !sim.input.policy.close
                && machine_info.stage.is_starting()
                && decision.with_headroom.contains(&machine);
            group.has_starting_replacement |=
                machine_info.is_replacement() && machine_info.stage.is_starting();
            group.awaits_replacement_launch |= machine_info.is_replacement()
                && matches!(machine_info.stage, Stage::Queued | Stage::Requested);
        }
    }

    /// Sets the fields of each group that depend on its pods.
    fn record_pod_activity(&mut self, sim: &Simulation<'_>, decision: &Decision) {
        let input = sim.input;
        for pod in &input.cluster.pods {
            let Some(&id) = self.parents.get(self.spec_element(pod.spec)) else { continue };
            let group = &mut self.groups[id];
            if pod.created_at > group.newest_pod_at && pod.is_movable() && !input.must_complete(pod) {
                group.newest_pod_at = pod.created_at;
            }
        }

        // A placed pending pod waits either for the scheduler, or for a machine to start.
        let mut queued_pods = 0;
        for &(pod, planned_node) in &decision.placed {
            let pod = &input.cluster.pods[pod];
            let id = self.parents[self.spec_element(pod.spec)];
            match planned_node {
                PlannedNode::Machine(machine) if !sim.machine(machine).stage.is_starting() => {
                    // A pod that the scheduler has not bound within `pending_hold` is stuck for another reason than the
                    // queue.
                    let is_queued = sim.machine(machine).stage == Stage::Running
                        && keep::is_within_pending_hold(sim, pod, machine);
                    queued_pods += usize::from(is_queued);
                }
                _ if sim.cluster.spec(pod.spec).is_some_and(|spec| !spec.spread.is_empty()) => {
                    self.groups[id].awaiting_topology_domain.insert(pod.spec);
                }
                _ => {}
            }
        }

        // The scheduler counts as backlogged if more pods wait for it than there are machines.
        for group in &mut self.groups {
            group.has_scheduler_backlog = queued_pods > input.machines.len();
        }
    }
}

/// Whether a topology spread constraint of the `pending` spec counts one of the machine's pods.
fn spreads_with(sim: &Simulation<'_>, machine: MachineIx, pending: SpecIx) -> bool {
    let Some(pending) = sim.cluster.spec(pending) else { return false };
    let selectors = || pending.spread.iter().filter_map(|constraint| constraint.selector.as_ref());
    let mut specs = sim.movable_specs(machine).filter_map(|spec| sim.cluster.spec(spec));
    specs.any(|spec| {
        spec.namespace == pending.namespace && selectors().any(|selector| selector.matches(&spec.labels))
    })
}
