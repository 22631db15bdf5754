//! A history with the settings under which it is to be played, and an offering for each of its nodes.

use super::boots::between;
use super::history::History;
use super::nodes::NodeLife;
use super::outcome::{Lease, Outcome, Service};
use crate::ray;
use ostler_catalogue::Catalogue;
use ostler_config::scenario::{Scenario, load_scenario};
use ostler_model::kube::{Cluster, INSTANCE_TYPE, KubeNode};
use ostler_model::{Labels, Millis, Offering, OfferingId, Policy, Pool, PoolKind, Price, WorkloadPolicy};
use ostler_savings::{Fleet, Question};
use ostler_wire::changes::{Kind, Worker};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// A pool that was found from its nodes has no maximum of its own.
const WORKERS_MAX: u32 = 10_000;
/// The name of the pool of a Ray cluster's head, if the settings have none.
const HEAD: &str = "head~";

/// The prices of nodes whose pool has none.
#[derive(Clone, Copy)]
pub struct PriceList<'a> {
    /// What a node with these labels costs.
    pub price: &'a dyn Fn(&Labels) -> Option<Price>,
    /// Without configured pools, its types are tried beside those that ran.
    pub catalogue: Option<&'a Catalogue>,
}

impl PriceList<'static> {
    /// Only the pools have prices.
    pub const NONE: Self = Self { price: &|_| None, catalogue: None };
}

impl fmt::Debug for PriceList<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PriceList").finish_non_exhaustive()
    }
}

#[derive(Debug, Clone)]
pub struct Trial<'h> {
    pub history: &'h History,
    pub fleet: Fleet,
    pub(super) policy: Policy,
}

impl<'h> Trial<'h> {
    /// Without pools, they are found from the nodes.
    pub fn new(history: &'h History, policy: &Policy, offerings: &[Offering], prices: PriceList<'_>) -> Self {
        let mut policy = live(policy);
        let mut fleet = match history.kind {
            Kind::Kubernetes => kube_fleet(history, &policy, offerings, prices),
            Kind::Ray | Kind::Polars => worker_fleet(history, offerings, prices),
        };
        match &mut policy.workload {
            WorkloadPolicy::Kubernetes(kube) => kube.pools.extend(fleet.rules.clone()),
            WorkloadPolicy::Ray(ray) => {
                add_head(history, &mut fleet, ray.head_pool.get_or_insert(HEAD.into()))
            }
            WorkloadPolicy::Polars(_) => {}
        }

        let mut trial = Self { history, fleet, policy };
        trial.close_former_offerings();
        trial
    }

    /// With the settings of the Ostler that recorded, or else with the defaults.
    pub fn as_recorded(history: &'h History, prices: PriceList<'_>) -> Self {
        match &history.setup {
            Some(setup) => Self::new(history, &setup.policy, &setup.offerings, prices),
            None => Self::new(history, &default_policy(history.kind), &[], prices),
        }
    }

    /// Other settings for the same nodes and pods, so that the two can be compared.
    pub fn with(&self, policy: &Policy, offerings: &[Offering], prices: PriceList<'_>) -> Self {
        let mut offerings = offerings.to_vec();
        for pool in offerings.iter_mut().filter(|pool| pool.resources.0.is_empty()) {
            let learned = self.fleet.offerings.iter().find(|known| known.id == pool.id);
            pool.resources = learned.map(|known| known.resources.clone()).unwrap_or_default();
        }

        let mut other = Self::new(self.history, policy, &offerings, prices);
        let fleet = &mut other.fleet;
        fleet.members.retain(|node, _| self.fleet.members.contains_key(node));
        let mut copies = BTreeMap::new();
        for (node, &offering) in &self.fleet.members {
            if !fleet.members.contains_key(node) {
                let copy = *copies
                    .entry(offering)
                    .or_insert_with(|| add_former(fleet, &self.fleet.offerings[offering]));
                fleet.members.insert(node.clone(), copy);
            }
        }
        fleet.has_prices &= copies.is_empty() || self.fleet.has_prices;
        other.close_former_offerings();
        other
    }

    /// The same without more spot, Arm or burstable nodes than there were. `None` if the outcome has bought none of them.
    pub fn on_like_machines(&self, outcome: &Outcome) -> Option<Self> {
        if outcome.launched.is_disjoint(&self.fleet.bargains) {
            return None;
        }

        let leases = self.leases();
        let mut like = self.clone();
        for &offering in &self.fleet.bargains {
            let own = || leases.iter().filter(|lease| lease.offering == offering);
            let time: u64 = own().map(|lease| between(lease.from, lease.to).0).sum();
            let mean = (time + self.history.length.0 / 2) / self.history.length.0.max(1);
            let initial = own().filter(|lease| lease.is_initial).count() as u64;
            stop_at(
                &mut like.fleet.offerings[offering],
                u32::try_from(mean.max(initial)).unwrap_or(u32::MAX),
            );
        }
        Some(like)
    }

    /// What the recorded nodes cost at the prices of this trial, and how pods or tasks fared on them.
    pub fn actual(&self) -> Outcome {
        let service =
            if self.history.kind == Kind::Kubernetes { self.pod_service() } else { self.task_service() };
        Outcome::new(self.history, &self.fleet, &self.leases(), service)
    }

    /// The Kubernetes nodes that count.
    pub fn kube_nodes(&self) -> Vec<KubeNode> {
        self.members().filter_map(|(_, node, _)| node.kube()).cloned().collect()
    }

    /// What the figures leave out or assume, a sentence each.
    pub fn omissions(&self) -> Vec<String> {
        let History { pods, tasks, timing, .. } = self.history;
        let mut lines = Vec::new();
        if self.history.is_sparse {
            lines.push(
                "The recording has only single passes, so whatever happened between them is missing"
                    .to_owned(),
            );
        }
        for (why, count) in &self.fleet.left_out {
            lines.push(format!("Nodes {why}, left out of the comparison: {count}"));
        }
        let counted = self.counted();
        let left_out = pods.lives.iter().filter(|pod| !pod.counts(&counted)).count();
        if left_out > 0 {
            lines.push(format!("Pods that ran on nodes that are left out, left out with them: {left_out}"));
        }
        for pool in &self.fleet.unpriced {
            lines.push(format!("Machines of pool {pool} without a price are left out"));
        }
        if pods.has_static_pods {
            lines.push("Static pods take no room in the simulation".to_owned());
        }

        let guessed = tasks.guessed_percent();
        if guessed > 0 {
            lines.push(format!("The size of tasks that never waited is a guess: {guessed}% of the run time"));
        }
        if tasks.has_mixed_gangs {
            lines.push("A placement group with different bundles is played as several groups".to_owned());
        }
        if timing.is_assumed {
            lines.push(format!(
                "No node came for waiting work, so a new one is assumed to take {}",
                timing.start()
            ));
        }
        lines
    }

    /// The nodes that count: the place of each among all nodes, and its offering.
    pub(super) fn members(&self) -> impl Iterator<Item = (usize, &'h NodeLife, usize)> {
        let nodes = self.history.nodes.iter().enumerate();
        nodes.filter_map(|(place, node)| Some((place, node, *self.fleet.members.get(&node.id)?)))
    }

    pub(super) fn counted(&self) -> Vec<bool> {
        self.history.nodes.iter().map(|node| self.fleet.members.contains_key(&node.id)).collect()
    }

    /// An offering that the settings do not have keeps the nodes that it has at the start, and gets no more.
    fn close_former_offerings(&mut self) {
        let mut initial = vec![0; self.fleet.offerings.len()];
        for (_, _, offering) in self.members().filter(|(_, node, _)| node.is_initial) {
            initial[offering] += 1;
        }
        for &offering in &self.fleet.former {
            stop_at(&mut self.fleet.offerings[offering], initial[offering]);
        }
    }

    fn leases(&self) -> Vec<Lease> {
        let unseen =
            if self.history.is_billed_from_launch() { self.history.timing.launch() } else { Millis(0) };
        let lease = |(_, node, offering): (usize, &NodeLife, usize)| Lease {
            offering,
            is_initial: node.is_initial,
            from: between(unseen, node.from),
            to: node.to.unwrap_or(self.history.length),
        };
        self.members().map(lease).collect()
    }

    fn pod_service(&self) -> Service {
        let counted = self.counted();
        let pods = || self.history.pods.lives.iter().filter(|pod| pod.counts(&counted));
        let new = pods().filter(|pod| !pod.was_running);
        let unplaced = pods().filter(|pod| pod.placed_at.is_none());
        Service {
            waits: new.filter_map(|pod| Some(between(pod.created_at, pod.placed_at?))).collect(),
            in_vain: unplaced
                .map(|pod| between(pod.created_at, pod.ended_at.unwrap_or(self.history.length)))
                .collect(),
            evictions: Some(pods().filter(|pod| pod.successor.is_some()).count()),
        }
    }

    fn task_service(&self) -> Service {
        let mut service = Service::default();
        for request in
            self.history.tasks.requests.iter().filter(|one| !matches!(one.kind, ray::Kind::Floor { .. }))
        {
            let wait = between(request.arrived_at, request.started_at.unwrap_or(self.history.length));
            let waits = if request.started_at.is_some() { &mut service.waits } else { &mut service.in_vain };
            waits.extend(std::iter::repeat_n(wait, request.count as usize));
        }
        service
    }
}

/// A scenario with one workload of this kind and one provider, in which nothing happens.
pub(super) fn empty_scenario(kind: Kind) -> Scenario {
    let text =
        format!("workloads: {{w: {{kind: {}, pools: {{}}}}}}\nproviders: {{cloud: {{}}}}", kind.name());
    load_scenario(&text, Path::new("defaults")).expect("a workload may be empty")
}

/// Every setting at its default.
pub fn default_policy(kind: Kind) -> Policy {
    empty_scenario(kind).workloads.remove(0).policy
}

/// The policy of an Ostler that acts, and whose machines need neither a setup nor proof that they are its own.
fn live(policy: &Policy) -> Policy {
    let mut policy =
        Policy { install: false, shutdown: None, ownership: Default::default(), ..policy.clone() };
    match &mut policy.workload {
        WorkloadPolicy::Kubernetes(kube) => kube.shadow = false,
        WorkloadPolicy::Polars(polars) => polars.shadow = false,
        WorkloadPolicy::Ray(ray) => {
            ray.shadow = false;
            ray.idle_stop = None;
        }
    }
    policy
}

fn stop_at(offering: &mut Offering, nodes: u32) {
    offering.max = offering.max.min(nodes);
    offering.min = offering.min.min(nodes);
}

/// Returns the place of the copy.
fn add_former(fleet: &mut Fleet, offering: &Offering) -> usize {
    let place = fleet.offerings.len();
    let id = OfferingId::new(format!("{}/former~{place}", offering.pool.name.as_str()));
    let pool = Pool { kind: PoolKind::Listed, ..offering.pool.without_bounds() }.into();
    let copy = Offering { id, pool, min: 0, max: WORKERS_MAX, capacity_type: None, ..offering.clone() };
    fleet.offerings.push(copy);
    fleet.former.insert(place);
    place
}

fn kube_fleet(history: &History, policy: &Policy, offerings: &[Offering], prices: PriceList<'_>) -> Fleet {
    // A node that never became ready was paid for all the same.
    let at_work = |life: &NodeLife| {
        Some(KubeNode { id: life.id.clone(), ready: true, draining: false, ..life.kube()?.clone() })
    };
    let is_recorded_offering = |id: &OfferingId| {
        let recorded =
            history.setup.iter().flat_map(|setup| &setup.offerings).find(|offering| offering.id == *id);
        let same =
            |old: &Offering| offerings.iter().any(|new| new.id == *id && new.resources == old.resources);
        recorded.is_some_and(same)
    };
    let members = history.nodes.iter().filter_map(|node| Some((node.id.clone(), node.pool.clone()?)));

    let question = Question {
        now: history.start,
        cluster: Arc::new(Cluster {
            nodes: history.nodes.iter().filter_map(at_work).collect(),
            ..Cluster::default()
        }),
        policy: policy.clone(),
        offerings: offerings.to_vec(),
        members: members.filter(|(_, offering)| is_recorded_offering(offering)).collect(),
    };
    Fleet::of(&question, prices.price, prices.catalogue)
}

/// Ray does not say which task ran on which node, so no worker can be left out. Unless all have a price, none is used.
fn worker_fleet(history: &History, offerings: &[Offering], prices: PriceList<'_>) -> Fleet {
    let mut fleet = Fleet { offerings: offerings.to_vec(), ..Fleet::default() };
    for node in history.nodes.iter().filter(|node| !node.is_head()) {
        let Some(worker) = node.worker() else { continue };
        let claimed = node.pool.as_ref().or(worker.pool.as_ref());
        let offering = find_offering(&fleet.offerings, offerings.len(), claimed, worker)
            .unwrap_or(fleet.offerings.len());
        if offering == fleet.offerings.len() {
            fleet.offerings.push(pool_like(history, claimed, worker, &fleet.offerings));
        }
        if fleet.offerings[offering].resources.0.is_empty() {
            fleet.offerings[offering].resources = worker.total.clone();
        }
        fleet.members.insert(node.id.clone(), offering);
    }
    if !offerings.is_empty() {
        fleet.former.extend(offerings.len()..fleet.offerings.len());
    }

    for pool in fleet.offerings.iter_mut().filter(|pool| pool.price.is_zero()) {
        let mut labels = pool.labels.clone();
        labels.insert(INSTANCE_TYPE.into(), pool.instance_type.as_str().into());
        pool.price = (prices.price)(&labels).unwrap_or_default();
    }
    let mut usable = fleet.offerings.iter().filter(|pool| pool.max > 0).peekable();
    fleet.has_prices = usable.peek().is_some()
        && usable
            .chain(fleet.members.values().map(|&offering| &fleet.offerings[offering]))
            .all(|pool| !pool.price.is_zero());
    fleet
}

/// The pool that a worker claims to be of, or else the first of its size. Pools that were found from other workers come
/// after the `configured` ones, and take none that claims another.
fn find_offering(
    offerings: &[Offering],
    configured: usize,
    claimed: Option<&OfferingId>,
    worker: &Worker,
) -> Option<usize> {
    let is_of_size = |offering: &Offering| {
        let agrees = |name: &&str| offering.resources.get(name) == worker.total.get(name);
        offering.resources.0.is_empty() || worker.total.0.is_empty() || ["CPU", "GPU"].iter().all(agrees)
    };
    if let Some(named) =
        offerings.iter().position(|offering| Some(&offering.id) == claimed && is_of_size(offering))
    {
        return Some(named);
    }

    let is_name_free = claimed.is_some_and(|name| offerings.iter().all(|offering| offering.id != *name));
    let candidates = if is_name_free { &offerings[..configured] } else { offerings };
    candidates.iter().position(|offering| offering.max > 0 && is_of_size(offering))
}

fn pool_like(
    history: &History,
    claimed: Option<&OfferingId>,
    worker: &Worker,
    others: &[Offering],
) -> Offering {
    let free_name = claimed.filter(|name| others.iter().all(|offering| offering.id != **name));
    let id = free_name.cloned().unwrap_or_else(|| OfferingId::new(format!("workers~{}", others.len())));
    let recorded = history
        .setup
        .iter()
        .flat_map(|setup| &setup.offerings)
        .find(|offering| Some(&offering.id) == claimed);
    Offering {
        resources: worker.total.clone(),
        labels: worker.labels.clone(),
        max: WORKERS_MAX,
        price: recorded.map_or(Price::ZERO, |offering| offering.price),
        instance_type: worker.instance_type.clone(),
        ..bare_pool(history, id)
    }
}

/// The simulated head has the resources of the recorded one, because tasks ran there too. It is on neither bill.
fn add_head(history: &History, fleet: &mut Fleet, id: &OfferingId) {
    let place =
        fleet.offerings.iter().position(|offering| offering.id == *id).unwrap_or(fleet.offerings.len());
    if place == fleet.offerings.len() {
        fleet.offerings.push(bare_pool(history, id.clone()));
    }

    let offering = &mut fleet.offerings[place];
    if let Some(head) = history.nodes.iter().rfind(|node| node.is_head()).and_then(NodeLife::worker)
        && offering.max == 0
    {
        offering.resources = head.total.clone();
        offering.labels = head.labels.clone();
    }
}

fn bare_pool(history: &History, id: OfferingId) -> Offering {
    Offering::only_one_of(Pool::new(id.as_str().into(), history.workload.clone(), "".into()))
}
