//! A history with the settings under which it is to be played, and an offering for each of its nodes.

use super::bounds;
use super::history::History;
use super::nodes::NodeLife;
use ostler_catalogue::Catalogue;
use ostler_config::scenario::{Scenario, load_scenario};
use ostler_model::kube::{Cluster, INSTANCE_TYPE, KubeNode};
use ostler_model::{Labels, Offering, OfferingId, Policy, Pool, PoolKind, Price, WorkloadPolicy};
use ostler_savings::{Fleet, Question, Restriction};
use ostler_wire::changes::{Kind, Worker};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// A pool that was found from its nodes has no maximum of its own.
const WORKERS_MAX: u32 = 10_000;
/// The name of the pool of a Ray cluster's head, if the settings have none.
const HEAD: &str = "head~";

/// If long waits have cost less than this share of the work, they are not worth a simulation of their own.
const NEGLIGIBLE_WAITS: f64 = 0.005;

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
    /// The schedulers that placed recorded pods, and that the settings did not name.
    pub(super) added_schedulers: BTreeSet<Arc<str>>,
    kept: Vec<Restriction>,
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

        fleet.learn_sizes(|fleet, name| bounds::sizes(history, fleet, name));

        let mut trial = Self { history, fleet, policy, added_schedulers: BTreeSet::new(), kept: Vec::new() };
        trial.close_former_offerings();
        trial.follow_recorded_schedulers();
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

    /// The restrictions that can make a difference here, in the order in which they are lifted.
    pub fn restrictions(&self) -> Vec<Restriction> {
        let mut all = self.fleet.restrictions();
        let missed = self.missed_usage();
        if missed.share_of(self.usage() + missed) > NEGLIGIBLE_WAITS {
            all.push(Restriction::Waits);
        }
        all
    }

    #[must_use]
    pub fn keeping(&self, kept: &[Restriction]) -> Self {
        let policy = self.fleet.policy_keeping(&self.policy, kept);
        Self { fleet: self.fleet.keeping(kept), policy, kept: kept.to_vec(), ..self.clone() }
    }

    pub(super) fn keeps_waits(&self) -> bool {
        self.kept.contains(&Restriction::Waits)
    }

    /// The Kubernetes nodes that count.
    pub fn kube_nodes(&self) -> Vec<KubeNode> {
        self.members().filter_map(|(_, node, _)| node.kube()).cloned().collect()
    }

    /// The nodes that count: the place of each among all nodes, and its offering.
    pub(super) fn members(&self) -> impl Iterator<Item = (usize, &'h NodeLife, usize)> {
        let nodes = self.history.nodes.iter().enumerate();
        nodes.filter_map(|(place, node)| Some((place, node, *self.fleet.members.get(&node.id)?)))
    }

    /// The offering of the node at this place in the history, if the node counts.
    pub(super) fn offering_of(&self, node: usize) -> Option<usize> {
        self.fleet.members.get(&self.history.nodes[node].id).copied()
    }

    fn follow_recorded_schedulers(&mut self) {
        let placed = self.pods().filter(|pod| pod.placed_at.is_some());
        let mut schedulers = BTreeSet::from_iter(placed.map(|pod| pod.spec.scheduler.clone()));
        let WorkloadPolicy::Kubernetes(kube) = &mut self.policy.workload else { return };

        schedulers.retain(|name| !kube.follows_scheduler(name));
        kube.schedulers.extend(schedulers.iter().cloned());
        self.added_schedulers = schedulers;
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
        is_converted: false,
    };
    Fleet::of(&question, prices.price, prices.catalogue)
}

/// Ray does not say which task ran on which node, so no worker can be left out. Unless all have a price, none is used.
fn worker_fleet(history: &History, offerings: &[Offering], prices: PriceList<'_>) -> Fleet {
    let mut fleet =
        Fleet { offerings: offerings.to_vec(), is_configured: !offerings.is_empty(), ..Fleet::default() };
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
    if fleet.is_configured {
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
