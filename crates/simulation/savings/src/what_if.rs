//! A copy of a cluster in which every plan takes effect at once: launched nodes are ready, and drained nodes are gone.
//! The savings estimate plans on it until nothing changes.
//!
//! The planner expects a running Ostler's view: an *instance record* (its stored state) for each machine, and each
//! provider's listing of machines. Both are made up here from the *members*, the nodes whose cost is compared. The
//! [`Fleet`] has the offering (kind of machine) of each.

use crate::SavingsInput;
use crate::fleet::Fleet;
use crate::restrictions::{MACHINE_CLASS_LABEL, select_machine_class};
use crate::usage::Usage;
use ostler_kube_sim::{ClosedNodes, nodes, schedule};
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, NodeAllowance, Pod, PodSpec, ZoneLabels};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, InstanceId, Millis, Node, NodeId, NodeKind, NodeStatus, Observed,
    Offering, Price, Resources, SpecIx, WorkloadPolicy, WorkloadState,
};
use ostler_planner::{Memory, Report, Snapshot};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The name of the workload if the configuration gives none.
pub(crate) const WORKLOAD: &str = "cluster";
/// The simulated time between two plans.
const PLAN_INTERVAL: Millis = Millis::secs(60);
/// After the first plan that changes nothing, this much time passes, so that any timer of the planner has expired.
const QUIET_INTERVAL: Millis = Millis::secs(3600);
/// The cluster has settled after this many plans in a row that change nothing.
const QUIET_PLANS: usize = 2;
/// Replaces [`QUIET_PLANS`] in a cluster so large that each plan examines only a part of its nodes.
const QUIET_PARTIAL_PLANS: usize = 8;

/// A node that takes part in the comparison.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    /// The index of the node's offering in the fleet.
    pub(crate) offering: usize,
    pub(crate) allocatable: Resources,
    record: Instance,
}

/// The copy of the cluster, and the planner's state for it.
pub(crate) struct WhatIfCluster {
    /// The planner's input. Its state, listings and records are filled in anew for each plan.
    pub(crate) snapshot: Snapshot,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) members: BTreeMap<NodeId, Member>,
    /// The UIDs of the pods that were evicted or preempted.
    pub(crate) moved: BTreeSet<Arc<str>>,
    /// The number of pods that were pending from the start. They are left out of the copy.
    pub(crate) initially_pending: usize,
    /// The report of the last plan that began with no pending pod.
    pub(crate) report: Option<Report>,
    /// What the pods on the members requested at the start.
    pub(crate) initial_usage: Usage,
    /// The number of pods that wait for a node now.
    pending: usize,
    /// Whether the user's configuration enables scale-down.
    may_scale_down: bool,
    /// Whether the last plan launched nodes for a replacement, whose old nodes are yet to be removed.
    is_replacing: bool,
    /// The number of plans in a row that launched and removed nothing.
    quiet_plans: usize,
}

impl WhatIfCluster {
    pub(crate) fn new(input: SavingsInput, fleet: &Fleet) -> Self {
        let SavingsInput { now, mut cluster, mut policy, .. } = input;

        // Only the pods that run are compared.
        let initially_pending =
            cluster.pods.iter().filter(|pod| pod.is_pending() && !pod.is_daemon_or_mirror()).count();
        let copy = Arc::make_mut(&mut cluster);
        copy.pods.retain(|pod| pod.node.is_some() && !pod.terminating);
        copy.provisioning_requests.clear();
        apply_restrictions(copy, fleet);
        use_real_daemon_requests(copy);

        policy.ownership.shared_providers.clear();
        if let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload {
            kube.shadow = false;
            remove_delays(kube);
            kube.schedulers.extend(copy.pods.iter().map(|pod| copy.specs[pod.spec].scheduler.clone()));
        }
        let may_scale_down = policy.kubernetes().is_some_and(|kube| kube.scale_down);

        let snapshot = Snapshot {
            now,
            workload: fleet
                .offerings
                .first()
                .map_or_else(|| WORKLOAD.into(), |offering| offering.pool.workload.clone()),
            offerings: policy.offerings_at(&fleet.offerings, now),
            policy,
            memory: Memory { serial: fleet.members.len() as u64, ..Memory::default() },
            state: None,
            listings: BTreeMap::new(),
            reports: Vec::new(),
            instances: Vec::new(),
            last_search: None,
        };

        // Each existing node gets an instance record, as if Ostler had adopted it.
        let mut members = BTreeMap::new();
        let mut serial = 0;
        for node in &cluster.nodes {
            let Some(&offering) = fleet.members.get(&node.id) else { continue };
            serial += 1;
            members.insert(node.id.clone(), Member::new(&snapshot, node, offering, serial));
        }

        Self {
            initial_usage: pod_requests(&cluster, &members).sum(),
            snapshot,
            cluster,
            members,
            moved: BTreeSet::new(),
            initially_pending,
            report: None,
            pending: 0,
            may_scale_down,
            is_replacing: false,
            quiet_plans: 0,
        }
    }

    /// Whether every pod has a node, and no replacement is half done.
    pub(crate) fn is_complete(&self) -> bool {
        self.pending == 0 && !self.is_replacing
    }

    /// Whether the last plan launched or removed a node.
    pub(crate) const fn has_changed(&self) -> bool {
        self.quiet_plans == 0
    }

    /// The hourly price of the members and their number, which breaks ties when states are compared.
    pub(crate) fn price_and_node_count(&self) -> (Price, usize) {
        let price = self.members.values().map(|member| self.snapshot.offerings[member.offering].price).sum();
        (price, self.members.len())
    }

    /// Whether further plans would change nothing.
    pub(crate) fn is_settled(&self) -> bool {
        let plans_are_partial = self.snapshot.memory.kube.last_scan.is_some();
        self.quiet_plans >= if plans_are_partial { QUIET_PARTIAL_PLANS } else { QUIET_PLANS }
    }

    /// Plans once, and carries the plan out.
    pub(crate) fn step(&mut self) {
        self.snapshot.now =
            self.snapshot.now + if self.quiet_plans == 1 { QUIET_INTERVAL } else { PLAN_INTERVAL };
        // Remove no node while pods are pending. In a real cluster, evicted pods get their nodes long before the next
        // node has been unneeded for long enough, but that delay is switched off here.
        if let WorkloadPolicy::Kubernetes(kube) = &mut self.snapshot.policy.workload {
            kube.scale_down = self.may_scale_down && self.pending == 0;
        }

        self.fill_snapshot();
        // As in the daemon, pools with many instance types are first narrowed to a shortlist of them.
        let plan = ostler_planner::plan(&self.snapshot.shortlisted());
        // Drop the snapshot's reference to the cluster, or changing the cluster would copy it.
        self.snapshot.state = None;
        if let Some(memory) = plan.memory {
            self.snapshot.memory = memory;
        }

        // The nodes that the plan taints with `PreferNoSchedule`, so that evicted pods prefer other nodes.
        let closed = plan.report.instances.iter().filter(|record| record.closed.is_some());
        let closed = closed.filter_map(|record| Some((record.node.clone()?, record.taints()))).collect();
        if self.pending == 0 {
            self.report = Some(plan.report);
        }

        let is_launch =
            |record: &&Instance| matches!(record.state().name(), StateName::Queued | StateName::Requested);
        let launched: Vec<&Instance> = plan.changed.iter().filter(is_launch).collect();
        let removals = plan.changed.iter().filter(|record| record.state().removal_cause().is_some());
        let removed: BTreeSet<NodeId> = removals.map(|record| NodeId::new(record.id().as_str())).collect();
        self.is_replacing = !launched.is_empty() && self.pending == 0;
        self.quiet_plans = if launched.is_empty() && removed.is_empty() { self.quiet_plans + 1 } else { 0 };

        self.remove_nodes(&removed);
        self.launch_nodes(&launched);
        self.schedule_pods(&closed);
    }

    /// Puts the observation, the providers' listings and the instance records of the current members into the snapshot.
    fn fill_snapshot(&mut self) {
        let snapshot = &mut self.snapshot;
        let at = snapshot.now;

        let mut listings: BTreeMap<_, Vec<_>> =
            snapshot.offerings.iter().map(|offering| (offering.pool.provider.clone(), Vec::new())).collect();
        for (node, member) in &self.members {
            let offering = &snapshot.offerings[member.offering];
            listings.entry(offering.pool.provider.clone()).or_default().push(CloudInstance {
                id: CloudId::new(node.as_str()),
                workload: snapshot.workload.clone(),
                offering: offering.id.clone(),
                launched_for: None,
                kind: NodeKind::Worker,
                phase: CloudPhase::Running,
                notice: None,
                slice: None,
                in_named_group: false,
                joined_as: None,
                outdated: None,
                termination_blocker: None,
                created_at: None,
                address: String::new(),
            });
        }

        let nodes =
            self.cluster.nodes.iter().filter(|node| self.members.contains_key(&node.id)).map(|node| Node {
                id: node.id.clone(),
                cloud: Some(CloudId::new(node.id.as_str())),
                offering: None,
                head: false,
                status: NodeStatus::Running,
                idle: Millis(0),
                total: node.allocatable.clone(),
                available: Resources::default(),
                labels: node.labels.clone(),
                address: String::new(),
                instance_type: String::new(),
                activity: Vec::new(),
                is_stateful: false,
                bundles: Default::default(),
                only_tasks: None,
                closing: None,
            });
        let state = WorkloadState {
            nodes: Arc::new(nodes.collect()),
            cluster: Some(self.cluster.clone()),
            ..WorkloadState::default()
        };

        snapshot.state = Some(Observed { at, result: Ok(state) });
        snapshot.listings =
            listings.into_iter().map(|(id, machines)| (id, Observed { at, result: Ok(machines) })).collect();
        snapshot.instances = self.members.values().map(|member| member.record.clone()).collect();
    }

    /// Deletes the nodes, which makes their pods pending.
    fn remove_nodes(&mut self, removed: &BTreeSet<NodeId>) {
        self.members.retain(|node, _| !removed.contains(node));
        self.moved.extend(nodes::remove(Arc::make_mut(&mut self.cluster), removed, self.snapshot.now));
    }

    /// Runs the simulated kube-scheduler, and counts the pods that remain pending.
    fn schedule_pods(&mut self, closed: &ClosedNodes) {
        let Some(policy) = self.snapshot.policy.kubernetes() else { return };
        let cluster = Arc::make_mut(&mut self.cluster);
        let preempted = schedule(cluster, policy, closed);
        self.moved.extend(preempted.into_iter().map(|pod| cluster.pods[pod].uid.clone()));
        // No node is kept or launched for an expendable pod, so it may wait for ever.
        let needs_a_node = |pod: &&Pod| pod.is_pending() && !policy.is_expendable(&cluster.specs[pod.spec]);
        self.pending = cluster.pods.iter().filter(needs_a_node).count();
    }

    /// Adds a ready node for each record. It has the name of the record, and runs the DaemonSet pods.
    fn launch_nodes(&mut self, records: &[&Instance]) {
        if records.is_empty() {
            return;
        }
        let Some(policy) = self.snapshot.policy.kubernetes() else { return };

        let mut new_nodes = Vec::new();
        for record in records {
            let offerings = &self.snapshot.offerings;
            let Some(offering) = offerings.iter().position(|offering| offering.id == *record.offering())
            else {
                continue;
            };
            let node = self.new_node(&offerings[offering], record.id().as_str());
            self.members
                .insert(node.id.clone(), Member::new(&self.snapshot, &node, offering, record.serial()));
            new_nodes.push(node);
        }

        let cluster = Arc::make_mut(&mut self.cluster);
        let indices: Vec<usize> = (cluster.nodes.len()..).take(new_nodes.len()).collect();
        cluster.nodes.extend(new_nodes);
        nodes::start(cluster, policy, &indices, self.snapshot.now);
    }

    /// A new node of the offering. It resembles the offering's existing nodes if the planner has observed any, and is
    /// as the offering declares otherwise.
    fn new_node(&self, offering: &Offering, name: &str) -> KubeNode {
        let now = self.snapshot.now;
        let mut node = KubeNode { ready_since: now, created_at: now, ..nodes::template(offering) };
        if let Some(learned) = self.snapshot.memory.kube.learned.get(&offering.id) {
            node.allocatable.overwrite(&learned.allocatable);
            // Copy the further labels of those nodes, except for labels whose value is the name of a node.
            let shared = learned.labels.iter().filter(|(key, value)| {
                !offering.labels.contains_key(key)
                    && self.cluster.nodes.iter().all(|node| node.id.as_str() != &***value)
            });
            node.labels.extend(shared.map(|(key, value)| (key.clone(), value.clone())));
        }
        node.labels.extend(ZoneLabels::from_cluster(&self.cluster).missing(&node.labels));
        nodes::with_name(node, name)
    }
}

impl Member {
    /// A member with the instance record of a running node.
    fn new(snapshot: &Snapshot, node: &KubeNode, offering: usize, serial: u64) -> Self {
        let id = InstanceId::new(node.id.as_str());
        let cloud = CloudId::new(node.id.as_str());
        let mut record = Instance::adopted(
            id,
            serial,
            snapshot.offerings[offering].id.clone(),
            NodeKind::Worker,
            cloud,
            snapshot.now,
        );
        record
            .transition(&Event::NodeUp { node: node.id.clone() }, snapshot.now)
            .expect("an adopted machine may come up");
        Self { offering, allocatable: node.allocatable.clone(), record }
    }
}

/// The requests of each movable pod on the members. DaemonSet pods are not movable.
pub(crate) fn pod_requests(
    cluster: &Cluster,
    members: &BTreeMap<NodeId, Member>,
) -> impl Iterator<Item = Usage> {
    let is_compared =
        |pod: &&Pod| pod.is_movable() && pod.node.as_ref().is_some_and(|node| members.contains_key(node));
    cluster
        .pods
        .iter()
        .filter(is_compared)
        .map(|pod| Usage::from_resources(&cluster.specs[pod.spec].requests))
}

/// Removes the settings that only slow changes down, so that a large cluster needs few plans. Settings that forbid a
/// change, such as a permanent budget of zero nodes, are kept.
fn remove_delays(policy: &mut KubePolicy) {
    policy.unneeded = Millis(0);
    policy.empty = None;
    policy.delay_after_add = Millis(0);
    policy.drain_budgets.retain(|budget| {
        matches!(budget.nodes, NodeAllowance::Count(0) | NodeAllowance::Percent(0))
            && budget.windows.is_empty()
    });
    for rules in policy.pools.values_mut() {
        rules.unneeded = None;
        rules.max_age = None;
    }
}

/// Changes the nodes and pods so that the planner cannot save by anything but better scaling. For example, each pod
/// must stay on its machine class, such as on-demand or x86, if the fleet's offerings are labelled with classes.
fn apply_restrictions(cluster: &mut Cluster, fleet: &Fleet) {
    let offering_of = |node: &NodeId| Some(&fleet.offerings[*fleet.members.get(node)?]);
    for node in &mut cluster.nodes {
        if let Some(class) =
            offering_of(&node.id).and_then(|offering| offering.labels.get(MACHINE_CLASS_LABEL))
        {
            node.labels.insert(MACHINE_CLASS_LABEL.into(), class.clone());
        }
        // A node that somebody has cordoned is kept, since no autoscaler decides about it.
        if node.unschedulable {
            node.protection_reason.get_or_insert_with(|| "it is cordoned".into());
        }
        // Nodes outside of the pools take no more pods, because those pods would leave the comparison.
        node.unschedulable |= fleet.foreign.contains(&node.id);
    }

    // Each pod selects the machine class of its node. Replicas on different classes need different copies of their
    // spec.
    let mut copies = BTreeMap::new();
    for pod in cluster.pods.iter_mut().filter(|pod| pod.is_movable()) {
        let Some(offering) = pod.node.as_ref().and_then(offering_of) else { continue };
        let Some(class) = offering.labels.get(MACHINE_CLASS_LABEL) else { continue };

        pod.spec = match copies.entry((pod.spec, class)) {
            Entry::Occupied(copy) => *copy.get(),
            Entry::Vacant(entry) => {
                let mut spec = cluster.specs[pod.spec].clone();
                select_machine_class(&mut spec, offering);
                cluster.specs.push(spec);
                *entry.insert(SpecIx::from(cluster.specs.len() - 1))
            }
        };
    }
}

/// Gives each DaemonSet the largest requests among its running pods. A LimitRange or a VerticalPodAutoscaler may have
/// given those pods other requests than the template has.
fn use_real_daemon_requests(cluster: &mut Cluster) {
    for daemon in &mut cluster.daemon_sets {
        let Some((namespace, name)) = daemon.name.split_once('/') else { continue };
        let is_own_pod = |pod: &&Pod| {
            pod.is_daemon_or_mirror() && pod.owner.as_ref().is_some_and(|owner| *owner.name == *name)
        };
        let specs = cluster.pods.iter().filter(is_own_pod).map(|pod| &cluster.specs[pod.spec]);
        let largest = specs.filter(|spec| *spec.namespace == *namespace).map(|spec| &spec.requests).max();

        let template = &cluster.specs[daemon.spec];
        if let Some(requests) = largest.filter(|requests| **requests != template.requests) {
            let real = PodSpec { requests: requests.clone(), ..template.clone() };
            daemon.spec = SpecIx::from(cluster.specs.len());
            cluster.specs.push(real);
        }
    }
}
