//! A copy of a cluster in which every plan comes true at once: launched nodes are ready, and drained ones gone.

use crate::Question;
use crate::fleet::Fleet;
use crate::restrictions::{CLASS, keep_class};
use crate::usage::Usage;
use ostler_kube_sim::{ClosedNodes, nodes, schedule};
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, Pod, PodSpec, Share, ZoneLabels};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, InstanceId, Millis, Node, NodeId, NodeKind, NodeStatus, Observed,
    Offering, Price, Resources, SpecIx, WorkloadPolicy, WorkloadState,
};
use ostler_planner::{Memory, Report, Snapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) const WORKLOAD: &str = "cluster";
const STEP: Millis = Millis::secs(60);
/// After a plan that changes nothing, this much time passes, so that whatever it waited for is over.
const WAIT: Millis = Millis::secs(3600);
/// The plans without a change after which a cluster has settled, and the same if each examines only a part of the nodes.
const QUIET_PLANS: [usize; 2] = [2, 8];

/// A node of a pool.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    /// By place in the pools.
    pub(crate) pool: usize,
    pub(crate) allocatable: Resources,
    record: Instance,
}

pub(crate) struct World {
    /// Without the state, the listings and the records, which are filled in for each plan.
    pub(crate) snapshot: Snapshot,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) members: BTreeMap<NodeId, Member>,
    /// The ids of the pods that were evicted.
    pub(crate) moved: BTreeSet<Arc<str>>,
    /// Pods that were pending from the start, and are left out.
    pub(crate) ignored: usize,
    pub(crate) report: Option<Report>,
    /// What the pods on the nodes of the pools requested at the start.
    pub(crate) initial_usage: Usage,
    pending: usize,
    may_remove: bool,
    is_replacing: bool,
    quiet: usize,
}

impl World {
    pub(crate) fn new(question: Question, fleet: &Fleet) -> Self {
        let Question { now, mut cluster, mut policy, .. } = question;
        // What only paces the changes is taken out, so that a large cluster needs few plans. What forbids them stays.
        if let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload {
            kube.shadow = false;
            (kube.unneeded, kube.empty, kube.delay_after_add) = (Millis(0), None, Millis(0));
            kube.budgets.retain(|budget| {
                matches!(budget.nodes, Share::Count(0) | Share::Percent(0)) && budget.windows.is_empty()
            });
            kube.pools.values_mut().for_each(|rules| (rules.unneeded, rules.max_age) = (None, None));
        }
        policy.ownership.shared.clear();
        let may_remove = policy.kubernetes().is_some_and(|kube| kube.scale_down);
        let ignored = cluster.pods.iter().filter(|pod| pod.waits() && !pod.is_of_node()).count();
        let state = Arc::make_mut(&mut cluster);
        state.pods.retain(|pod| pod.node.is_some() && !pod.terminating);
        state.requests.clear();
        keep_conditions(state, fleet);
        use_real_daemon_requests(state);
        if let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload {
            kube.schedulers.extend(state.pods.iter().map(|pod| state.specs[pod.spec].scheduler.clone()));
        }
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
        };
        let members =
            cluster.nodes.iter().filter_map(|node| Some((node, *fleet.members.get(&node.id)?))).zip(1..);
        let members = members
            .map(|((node, offering), serial)| {
                (node.id.clone(), Member::new(&snapshot, node, offering, serial))
            })
            .collect();
        Self {
            initial_usage: requests(&cluster, &members).sum(),
            snapshot,
            cluster,
            members,
            moved: BTreeSet::new(),
            ignored,
            report: None,
            pending: 0,
            may_remove,
            is_replacing: false,
            quiet: 0,
        }
    }

    /// Every pod has a node, and no replacement is half done.
    pub(crate) fn is_complete(&self) -> bool {
        self.pending == 0 && !self.is_replacing
    }

    pub(crate) const fn has_changed(&self) -> bool {
        self.quiet == 0
    }

    pub(crate) fn price(&self) -> (Price, usize) {
        (
            self.members.values().map(|member| self.snapshot.offerings[member.pool].price).sum(),
            self.members.len(),
        )
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.quiet >= QUIET_PLANS[usize::from(self.snapshot.memory.kube.turn.is_some())]
    }

    /// Plans once, and carries the plan out.
    pub(crate) fn step(&mut self) {
        self.snapshot.now = self.snapshot.now + if self.quiet == 1 { WAIT } else { STEP };
        // In a real cluster, pods get their nodes long before the next node has been unneeded for long enough.
        if let WorkloadPolicy::Kubernetes(kube) = &mut self.snapshot.policy.workload {
            kube.scale_down = self.may_remove && self.pending == 0;
        }
        self.observe();
        let plan = ostler_planner::plan(&self.snapshot.shortlisted());
        // Nothing else may hold the cluster, or changing it would copy it.
        self.snapshot.state = None;
        if let Some(memory) = plan.memory {
            self.snapshot.memory = memory;
        }
        let closed = plan.report.instances.iter().filter(|record| record.closed.is_some());
        let closed = closed.filter_map(|record| Some((record.node.clone()?, record.taints()))).collect();
        if self.pending == 0 {
            self.report = Some(plan.report);
        }
        let is_launch =
            |record: &&Instance| matches!(record.state().name(), StateName::Queued | StateName::Requested);
        let launched: Vec<&Instance> = plan.changed.iter().filter(is_launch).collect();
        let ending = plan.changed.iter().filter(|record| record.state().end_cause().is_some());
        let removed: BTreeSet<NodeId> = ending.map(|record| NodeId::new(record.id().as_str())).collect();
        self.is_replacing = !launched.is_empty() && self.pending == 0;
        self.quiet = if launched.is_empty() && removed.is_empty() { self.quiet + 1 } else { 0 };
        self.remove(&removed);
        self.launch(&launched);
        self.schedule(&closed);
    }

    fn observe(&mut self) {
        let (at, snapshot) = (self.snapshot.now, &mut self.snapshot);
        let mut listings: BTreeMap<_, Vec<_>> =
            snapshot.offerings.iter().map(|offering| (offering.pool.provider.clone(), Vec::new())).collect();
        for (node, member) in &self.members {
            let offering = &snapshot.offerings[member.pool];
            listings.entry(offering.pool.provider.clone()).or_default().push(CloudInstance {
                id: CloudId::new(node.as_str()),
                workload: snapshot.workload.clone(),
                pool: offering.id.clone(),
                launched_for: None,
                kind: NodeKind::Worker,
                phase: CloudPhase::Running,
                notice: None,
                slice: None,
                in_named_group: false,
                joined_as: None,
                outdated: None,
                cannot_end: None,
                created_at: None,
                address: String::new(),
            });
        }
        let nodes =
            self.cluster.nodes.iter().filter(|node| self.members.contains_key(&node.id)).map(|node| Node {
                id: node.id.clone(),
                cloud: Some(CloudId::new(node.id.as_str())),
                pool: None,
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
                only_tasks: None,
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

    fn remove(&mut self, gone: &BTreeSet<NodeId>) {
        self.members.retain(|node, _| !gone.contains(node));
        self.moved.extend(nodes::remove(Arc::make_mut(&mut self.cluster), gone, self.snapshot.now));
    }

    fn schedule(&mut self, closed: &ClosedNodes) {
        let Some(policy) = self.snapshot.policy.kubernetes() else { return };
        let cluster = Arc::make_mut(&mut self.cluster);
        let preempted = schedule(cluster, policy, closed);
        self.moved.extend(preempted.into_iter().map(|pod| cluster.pods[pod].uid.clone()));
        // No node is kept or launched for an expendable pod, so it may wait for ever.
        let needs_a_node = |pod: &&Pod| pod.waits() && !policy.is_expendable(&cluster.specs[pod.spec]);
        self.pending = cluster.pods.iter().filter(needs_a_node).count();
    }

    /// Each new node has the name of its record, and the pods of the DaemonSets.
    fn launch(&mut self, records: &[&Instance]) {
        let Some(policy) = self.snapshot.policy.kubernetes().filter(|_| !records.is_empty()) else { return };
        let mut new = Vec::new();
        for record in records {
            let Some(offering) =
                self.snapshot.offerings.iter().position(|offering| offering.id == *record.offering())
            else {
                continue;
            };
            let node = self.new_node(&self.snapshot.offerings[offering], record.id().as_str());
            self.members
                .insert(node.id.clone(), Member::new(&self.snapshot, &node, offering, record.serial()));
            new.push(node);
        }
        let cluster = Arc::make_mut(&mut self.cluster);
        let places: Vec<usize> = (cluster.nodes.len()..).take(new.len()).collect();
        cluster.nodes.extend(new);
        nodes::start(cluster, policy, &places, self.snapshot.now);
    }

    /// It is like the pool's other nodes, or else as the pool declares it.
    fn new_node(&self, offering: &Offering, name: &str) -> KubeNode {
        let now = self.snapshot.now;
        let mut node = KubeNode { ready_since: now, created_at: now, ..nodes::template(offering) };
        if let Some(learned) = self.snapshot.memory.kube.learned.get(&offering.id) {
            node.allocatable.overwrite(&learned.allocatable);
            let shared = learned.labels.iter().filter(|(key, value)| {
                !offering.labels.contains_key(*key)
                    && self.cluster.nodes.iter().all(|node| node.id.as_str() != &***value)
            });
            node.labels.extend(shared.map(|(key, value)| (key.clone(), value.clone())));
        }
        node.labels.extend(ZoneLabels::of(&self.cluster).missing(&node.labels));
        nodes::named(node, name)
    }
}

impl Member {
    fn new(snapshot: &Snapshot, node: &KubeNode, offering: usize, serial: u64) -> Self {
        let (id, cloud) = (InstanceId::new(node.id.as_str()), CloudId::new(node.id.as_str()));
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
        Self { pool: offering, allocatable: node.allocatable.clone(), record }
    }
}

/// The requests of each pod on these nodes, without the pods of DaemonSets.
pub(crate) fn requests(cluster: &Cluster, members: &BTreeMap<NodeId, Member>) -> impl Iterator<Item = Usage> {
    let counts =
        |pod: &&Pod| pod.is_movable() && pod.node.as_ref().is_some_and(|node| members.contains_key(node));
    cluster.pods.iter().filter(counts).map(|pod| Usage::of(&cluster.specs[pod.spec].requests))
}

/// Pods keep their class of machine. A node that somebody has cordoned stays, since no autoscaler decides about it. Nodes
/// outside of the pools take no more pods, because those would leave the comparison.
fn keep_conditions(cluster: &mut Cluster, fleet: &Fleet) {
    let offering_of = |node: &NodeId| Some(&fleet.offerings[*fleet.members.get(node)?]);
    for node in &mut cluster.nodes {
        if let Some(class) = offering_of(&node.id).and_then(|offering| offering.labels.get(CLASS)) {
            node.labels.insert(CLASS.into(), class.clone());
        }
        if node.unschedulable {
            node.held.get_or_insert_with(|| "it is cordoned".into());
        }
        node.unschedulable |= fleet.foreign.contains(&node.id);
    }

    let mut copies = BTreeMap::new();
    for pod in cluster.pods.iter_mut().filter(|pod| pod.is_movable()) {
        let Some(offering) = pod.node.as_ref().and_then(offering_of) else { continue };
        let Some(class) = offering.labels.get(CLASS) else { continue };

        pod.spec = *copies.entry((pod.spec, class)).or_insert_with(|| {
            let mut spec = cluster.specs[pod.spec].clone();
            keep_class(&mut spec, offering);
            cluster.specs.push(spec);
            SpecIx::from(cluster.specs.len() - 1)
        });
    }
}

/// A LimitRange or a VerticalPodAutoscaler may give the pods of a DaemonSet other requests than its template has.
fn use_real_daemon_requests(cluster: &mut Cluster) {
    for daemon in &mut cluster.daemons {
        let Some((namespace, name)) = daemon.name.split_once('/') else { continue };
        let is_its =
            |pod: &&Pod| pod.is_of_node() && pod.owner.as_ref().is_some_and(|owner| *owner.name == *name);
        let specs = cluster.pods.iter().filter(is_its).map(|pod| &cluster.specs[pod.spec]);
        let largest = specs.filter(|spec| *spec.namespace == *namespace).map(|spec| &spec.requests).max();

        let template = &cluster.specs[daemon.spec];
        if let Some(requests) = largest.filter(|requests| **requests != template.requests) {
            let real = PodSpec { requests: requests.clone(), ..template.clone() };
            daemon.spec = SpecIx::from(cluster.specs.len());
            cluster.specs.push(real);
        }
    }
}
