//! A small model of a Kubernetes cluster: controllers that make pods again, a scheduler that places them as
//! kube-scheduler does, nodes that boot, and an API server that evicts pods.

mod app;
pub(crate) mod apply;
mod deletion_costs;
mod drains;
mod evictions;
mod look;
mod nodes;
mod partition;
mod recorded;
mod scheduler;
mod setbacks;
mod spending;
mod surge;
mod terminating;

pub use app::{App, PodState};
pub use spending::Spending;

use crate::cluster::{Cluster, Killed, Progress, Request, running, used_share};
use drains::{Drainer, Tainted};
use nodes::Member;
use ostler_config::KubernetesConfig;
use ostler_config::scenario::{DeleteNodes, Event, Habits, NotReady, OddNodes, Scoring, Silence};
use ostler_drain::{Farewell, Settings};
use ostler_engine::Setup;
use ostler_kube_sim::ClosedNodes;
use ostler_kube_sim::nodes::template;
use ostler_model::kube::{Budget, KubeNode, KubePolicy, PODS, PodSpec};
use ostler_model::{
    CloudId, CloudInstance, EndCause, Failure, FailureClass, Labels, Millis, NodeId, Offering, OfferingId,
    Price, Resources, SpecIx, Timestamp, WorkloadState,
};
use ostler_planner::Report;
use ostler_scaling::kubernetes;
use ostler_scaling::kubernetes::scheduler::ledger::Ledger;
use ostler_workload::{DrainAnswer, DrainRequest, WorkloadError};
use ostler_workload_kubernetes::map::{Key, manifests::Manifests};
use partition::Partition;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use terminating::Terminating;

/// The cluster.
#[derive(Debug, Clone, Default)]
pub struct VirtualKube {
    /// By name.
    pub apps: BTreeMap<Arc<str>, App>,
    /// By name.
    pub pods: BTreeMap<Arc<str>, PodState>,
    /// DaemonSets.
    pub daemons: Vec<PodSpec>,
    /// Room that objects of the cluster ask for.
    pub headroom: Vec<(PodSpec, u32)>,
    /// Nodes that others look after.
    pub foreign: Vec<KubeNode>,
    /// Nodes that have lost touch, and since when.
    pub lost: BTreeMap<NodeId, Timestamp>,
    /// Apps whose pods the scheduler does not place on nodes with this value of the label `kind`, for reasons of its own.
    pub refuses: BTreeMap<Arc<str>, Arc<str>>,
    /// The scheduler places nothing until then.
    pub scheduler_rests_until: Option<Timestamp>,
    /// The conditions of nodes, as `TYPE=STATUS`.
    pub conditions: BTreeMap<NodeId, Arc<str>>,
    /// Evictions and surges so far.
    pub evictions: usize,
    /// The same, by why their node was removed.
    pub evictions_by_cause: BTreeMap<String, u64>,
    /// How often the deletion cost of a pod was written.
    pub cost_writes: usize,
    /// The nodes for which a replacement has been launched.
    replaced: BTreeSet<NodeId>,
    /// The taints of the nodes that Ostler has closed, also of those that have yet to join.
    pub closed: ClosedNodes,
    /// How often a node was closed or opened. Each time takes a write to the API server.
    pub taint_changes: usize,
    /// The fewest pods of each app that were ever available since it was complete for the first time.
    pub fewest: BTreeMap<Arc<str>, usize>,
    /// How long pods waited for their node: the app of each, in the order in which they were placed.
    pub waits: Vec<(Arc<str>, Millis)>,
    /// How long the pods had waited that were deleted before they had a node.
    pub(crate) abandoned: Vec<Millis>,
    /// Budgets that may cover several apps. `allowed` is what each allows while all of its pods are available.
    pub(crate) shared_budgets: BTreeMap<String, Budget>,
    /// The labels of namespaces.
    pub(crate) namespaces: BTreeMap<Arc<str>, Labels>,
    /// The labels of a pool's new nodes, where they are more than it declares.
    pub(crate) known_labels: BTreeMap<OfferingId, Labels>,
    /// Leaves out `fewest`, the floor, the spending and the use, which take much of the time.
    pub(crate) skips_books: bool,
    manifests: Manifests,
    pub(crate) device_classes: ostler_model::kube::DeviceClasses,
    /// Where the DaemonSets of the manifests are in `daemons`.
    daemon_places: BTreeMap<Key, usize>,
    /// By name. They are not among `pods`.
    terminating: BTreeMap<Arc<str>, Terminating>,
    /// The pods whose successor has been started.
    surging: BTreeSet<Arc<str>>,
    write_budget: ostler_model::kube::deletion_costs::WriteBudget,
    /// Nodes with our taint.
    pub(crate) draining: BTreeMap<NodeId, Tainted>,
    drain: Settings,
    pub(crate) ostler: Drainer,
    /// Why drains were cancelled, oldest first.
    pub failed_drains: Vec<String>,
    /// Nodes with `ostler.dev/do-not-disrupt`.
    pub annotated: BTreeSet<NodeId>,
    members: BTreeMap<CloudId, Member>,
    pools: BTreeMap<OfferingId, (Offering, Habits)>,
    /// The cheapest pool of each size. The others cannot lower the floor.
    cheapest: Vec<Offering>,
    policy: KubePolicy,
    /// When nodes that have lost touch are back.
    back_at: BTreeMap<NodeId, Timestamp>,
    /// Those of them whose Node object was deleted, and when.
    deleted: BTreeMap<NodeId, Timestamp>,
    partition: Partition,
    silent_until: Timestamp,
    never_ready: u32,
    reject_drains: u32,
    odd_nodes: Vec<OddNodes>,
    denies_until: Timestamp,
    /// When a write to each node was first denied, and how many have been since.
    pub(crate) denied: BTreeMap<NodeId, (Timestamp, u64)>,
    killed: Vec<Killed>,
    worked: BTreeSet<CloudId>,
    made: usize,
    scoring: Scoring,
    /// The pods as Ostler sees them, until one changes. A long scenario is mostly waiting.
    view: Option<ostler_model::kube::Cluster>,
    /// Controllers and the scheduler have nothing to do before this time, unless something changes.
    idle_until: Timestamp,
    floor: Price,
    spending: Spending<u64>,
    in_use: u64,
}

impl Cluster for VirtualKube {
    fn configure(&mut self, setup: &Setup, habits: &BTreeMap<OfferingId, Habits>) {
        self.policy = setup.policy.kubernetes().cloned().unwrap_or_default();
        self.drain = Settings::of(&setup.policy, self.drain.settle, self.drain.farewell);
        for offering in &setup.offerings {
            let habits = habits.get(&offering.id).cloned().unwrap_or_default();
            self.pools.insert(offering.id.clone(), (offering.clone(), habits));
        }

        let mut by_price: Vec<&Offering> = self.pools.values().map(|(offering, _)| offering).collect();
        by_price.sort_by_key(|offering| offering.price);
        let mut sizes = BTreeSet::new();
        self.cheapest =
            by_price.into_iter().filter(|offering| sizes.insert(&offering.resources)).cloned().collect();
        self.touch();
    }

    fn advance(&mut self, now: Timestamp, machines: &[CloudInstance], ended: &BTreeMap<CloudId, EndCause>) {
        self.watch_lost(now);
        if !running(machines).eq(self.members.keys()) {
            self.lose_nodes(now, machines, ended);
            self.meet_nodes(now, machines);
            self.touch();
        }
        self.stop_pods(now);
        self.run_evictor(now);
        if now < self.idle_until && self.lost.is_empty() {
            return;
        }
        // Whatever changes below calls for another round.
        self.idle_until = Timestamp(u64::MAX);
        self.undo_surges();
        self.reconcile(now);
        self.schedule(now);
        if !self.skips_books {
            self.count(now);
            self.measure(now);
        }
        self.idle_until = self.idle_until.min(self.next_change(now));
    }

    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure> {
        if now < self.silent_until {
            return Err(Failure::new(FailureClass::Transient, "the API server does not answer"));
        }
        if self.view.is_none() {
            self.view = Some(self.pods_and_specs());
        }
        self.note_observation(now);
        let mut state = self.look(now);
        self.show_drained(now, &mut state);
        Ok(state)
    }

    fn drain(
        &mut self,
        now: Timestamp,
        node: &NodeId,
        request: &DrainRequest,
        reason: EndCause,
    ) -> Result<DrainAnswer, WorkloadError> {
        self.answers(now)?;
        if !self.members.values().any(|member| member.node == *node) || self.deleted.contains_key(node) {
            return Ok(DrainAnswer::Accepted);
        }
        self.admit_write(now, node)?;
        Ok(self.begin_drain(now, node, request, reason))
    }

    fn undrain(&mut self, now: Timestamp, node: &NodeId) -> Result<(), WorkloadError> {
        self.answers(now)?;
        if self.draining.contains_key(node) {
            self.admit_write(now, node)?;
        }
        self.end_drain(node);
        Ok(())
    }

    fn happen(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        self.touch();
        match event {
            Event::Pods(pods) => self.scale(pods),
            Event::Apply(apply) => self.apply(&apply.manifests),
            Event::DaemonSet(set) => self.daemons.push(app::daemon(set)),
            Event::Silence(Silence { lasts, .. }) => {
                self.silent_until = self.silent_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::NotReady(NotReady { percent, lasts, .. }) => {
                self.cut_off(now, *percent, *lasts);
                return now + *lasts;
            }
            Event::DeleteNodes(DeleteNodes { percent, lasts, .. }) => {
                self.delete_nodes(now, *percent, *lasts);
                return now + *lasts;
            }
            Event::OddNodes(order) => self.order_odd_nodes(order),
            Event::DenyWrites(order) => {
                self.denies_until = self.denies_until.max(now + order.lasts);
                return now + order.lasts;
            }
            Event::NeverJoin(order) => self.never_ready += order.count,
            Event::RejectDrains(order) => self.reject_drains += order.count,
            _ => {}
        }
        now
    }

    fn heal(&mut self, now: Timestamp) {
        self.silent_until = now;
        self.denies_until = now;
        self.odd_nodes.clear();
        (self.never_ready, self.reject_drains) = (0, 0);
        self.lost.clear();
        self.deleted.clear();
        self.back_at.clear();
        self.touch();
    }

    fn forget_demand(&mut self) {
        self.apps.clear();
        self.pods.clear();
        self.touch();
    }

    fn killed(&self) -> &[Killed] {
        &self.killed
    }

    fn has_worked(&self, machine: &CloudId) -> bool {
        self.worked.contains(machine)
    }

    fn neglected(&self, now: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String> {
        let offerings = self.pools.values().map(|(offering, habits)| (offering, habits));
        let waits = self.pods.values().any(|pod| pod.node.is_none());
        // A pool may have hundreds of offerings, and one of the first usually does.
        let node_of = |(offering, habits)| {
            (
                LazyCell::new(move || promised_and_real(offering, habits, &self.odd_nodes)),
                LazyCell::new(move || has_room(offering, 1)),
            )
        };
        let new: Vec<_> = offerings.filter(|_| waits).map(node_of).collect();
        let Some(cluster) = new.first().and_then(|_| self.look(now).cluster) else { return Vec::new() };
        let mut ledger = Ledger::new(&cluster, &self.policy);
        let mut known = BTreeMap::new();
        let mut could_run = |spec: SpecIx| {
            *known.entry(spec).or_insert_with(|| {
                new.iter().any(|(node, has_room)| {
                    let mark = ledger.mark();
                    let node = ledger.add_node(node);
                    let fits = ledger.fits(spec, node);
                    ledger.back_to(mark);
                    fits && **has_room
                })
            })
        };
        let waiting = cluster.pods.iter().filter(|pod| pod.node.is_none() && pod.ignored.is_none());
        let waiting = waiting.filter(|pod| !self.policy.is_expendable(&cluster.specs[pod.spec]));
        // A gang needs at most one new node for each of its pods.
        let has_room_for_gang = |spec: SpecIx| {
            let pods = waiting.clone().filter(|pod| pod.spec == spec);
            cluster.specs[spec].group.is_none()
                || self.pools.values().any(|(offering, _)| has_room(offering, pods.clone().count() as u64))
        };
        waiting
            .clone()
            .filter(|pod| could_run(pod.spec) && has_room_for_gang(pod.spec))
            .map(|pod| format!("pod {}", pod.name))
            .collect()
    }

    /// The last pods keep their nodes until they have stopped.
    fn is_busy(&self) -> bool {
        self.apps.is_empty() && self.terminating.values().any(|one| !one.is_overdue)
    }

    fn served(&self, now: Timestamp) -> Vec<Request> {
        let placed = self.waits.iter().map(|&(_, waited)| Request { waited, progress: Progress::Running });
        let waiting = self.pods.values().filter(|pod| pod.node.is_none());
        let waiting =
            waiting.map(|pod| Request { waited: now.since(pod.created_at), progress: Progress::Waiting });
        placed.chain(waiting).collect()
    }

    fn in_use(&self) -> u64 {
        self.in_use
    }

    fn workers(&self, now: Timestamp) -> BTreeMap<OfferingId, u64> {
        let mut workers = BTreeMap::new();
        for member in self.members.values().filter(|member| member.is_ready(now)) {
            *workers.entry(member.made_of.id.clone()).or_insert(0) += 1;
        }
        workers
    }
}

impl VirtualKube {
    pub(crate) fn new(scoring: Scoring, config: &KubernetesConfig) -> Self {
        let farewell = Farewell { load_balancers: config.drain.load_balancers, detach: config.drain.detach };
        let drain = Settings { settle: config.drain.settle, farewell, ..Settings::default() };
        Self { scoring, drain, ..Self::default() }
    }

    fn answers(&self, now: Timestamp) -> Result<(), WorkloadError> {
        let silent =
            WorkloadError::new(FailureClass::Transient, "sim.away", "the API server does not answer");
        if now < self.silent_until { Err(silent) } else { Ok(()) }
    }

    /// Something has changed that controllers or the scheduler may act on.
    pub fn touch(&mut self) {
        (self.view, self.idle_until) = (None, Timestamp(0));
    }

    /// When a node or a pod next becomes ready, a pod stops, or the scheduler wakes up.
    fn next_change(&self, now: Timestamp) -> Timestamp {
        let ready =
            self.members.values().filter_map(|member| Some((member.ready_at?, member.habits.startup)));
        let pods = self.pods.values().filter_map(|pod| pod.available_at);
        let pods = pods.chain(self.terminating.values().map(|one| one.until));
        let times =
            ready.flat_map(|(at, startup)| [at, at + startup]).chain(pods).chain(self.scheduler_rests_until);
        times.filter(|at| *at > now).min().unwrap_or(Timestamp(u64::MAX))
    }

    /// Taints exactly the nodes that the report calls closed, and sets deletion costs.
    pub(crate) fn close(&mut self, now: Timestamp, report: &Report) {
        self.note_replacements(report);

        // A node that Ostler has given up goes on counting for as long as it is missing.
        self.partition.recorded.retain(|node| self.deleted.contains_key(node));
        self.partition.recorded.extend(report.instances.iter().filter_map(|record| record.node.clone()));

        if self.answers(now).is_ok() && now >= self.denies_until {
            let closed = report
                .instances
                .iter()
                .filter(|one| one.closed.is_some())
                .filter_map(|one| Some((nodes::name(one.cloud.as_ref()?), one.taints())));
            let drained = self.draining.keys().map(|node| (node.clone(), self.drain.soft_taints()));
            let closed: BTreeMap<_, _> = closed.chain(drained).collect();
            let nodes = self.members.values().map(|member| &member.node);
            self.taint_changes += nodes.filter(|node| closed.get(*node) != self.closed.get(*node)).count();
            self.closed = closed;
            self.write_deletion_costs(now, report);
        }
    }

    /// For each app with a hard topology spread, whether a domain has more of its pods than `maxSkew` allows. The
    /// scheduler never causes that, but deleting pods can.
    pub fn skewed_apps(&self) -> Vec<bool> {
        let is_skewed = |(name, app): (&Arc<str>, &App)| {
            let rule = app.spec.spread.first()?;
            let hosts: Vec<&NodeId> = self
                .pods
                .values()
                .filter(|pod| pod.app == *name)
                .filter_map(|pod| pod.node.as_ref())
                .collect();
            let mut domains = BTreeMap::new();
            for member in self.members.values() {
                *domains.entry(member.labels.get(&rule.topology)).or_insert(0) +=
                    hosts.iter().filter(|&&host| *host == member.node).count();
            }
            Some(domains.values().max()? - domains.values().min()? > rule.max_skew as usize)
        };
        self.apps.iter().filter_map(is_skewed).collect()
    }

    /// The hourly price of the cheapest fractions of machines that have the resources of the running pods.
    pub(crate) const fn floor(&self) -> Price {
        self.floor
    }

    /// Where the hourly price of its machines goes, in millionths.
    pub(crate) fn spending(&self, price: Price) -> Spending<u64> {
        let ready: u64 = self.spending.parts().iter().map(|(_, part)| part).sum();
        Spending { booting: price.0.saturating_sub(ready), ..self.spending }
    }

    fn measure(&mut self, now: Timestamp) {
        let mut requested: BTreeMap<&NodeId, Resources> = BTreeMap::new();
        for (node, pod) in self.pods.values().filter_map(|pod| Some((pod.node.as_ref()?, pod))) {
            requested.entry(node).or_default().add(&self.spec_of(pod).requests);
        }
        let (mut in_use, mut total) = (0, Resources::default());
        for member in self.members.values() {
            let Some(used) = requested.get(&member.node) else { continue };
            in_use += used_share(used, &member.made_of.resources, PODS);
            total.add(used);
        }
        self.floor = kubernetes::floor(self.cheapest.iter(), &total);
        self.spending = self.divide_prices(now, &requested);
        self.in_use = in_use;
    }
}

/// What a new node has both by its offering's declaration and in fact. Ostler can be blamed for no other pod.
fn promised_and_real(
    offering: &Offering,
    habits: &Habits,
    orders: &[OddNodes],
) -> ostler_model::kube::KubeNode {
    let oddity = crate::cluster::lasting_oddity(orders, offering);
    let mut node = template(offering);
    node.taints.extend(habits.taints.iter().chain(oddity.map(|order| &order.taints)).flatten().cloned());
    for (name, has) in
        habits.allocatable.iter().chain(oddity.iter().flat_map(|order| order.resources.0.iter()))
    {
        node.allocatable.0.insert(name.clone(), has.min(offering.resources.get(name)));
    }
    node
}
