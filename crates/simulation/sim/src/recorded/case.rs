//! A [`ReplayCase`]: the recorded history of a real cluster, the configuration under which Ostler is to scale it in a
//! replay, and an offering (a kind of machine with a price) for each of its nodes.
//!
//! The offerings form the case's [`Fleet`]. A *former* offering is one that recorded nodes had, but that the
//! configuration would not launch. A [`Restriction`] keeps something as it was in the recording, such as the use of
//! spot machines, so that only the autoscaler differs between the recorded and the simulated side. The fleet's
//! `members` give the offering of each recorded node, and a node without an entry is left out of the comparison.

use super::bounds;
use super::history::History;
use super::nodes::RecordedNode;
use ostler_catalogue::Catalogue;
use ostler_config::scenario::{Scenario, load_scenario};
use ostler_model::kube::{Cluster, INSTANCE_TYPE, KubeNode};
use ostler_model::{Labels, Offering, OfferingId, Policy, Pool, PoolKind, Price, WorkloadPolicy};
use ostler_savings::{Fleet, Restriction, SavingsInput};
use ostler_wire::changes::{Kind, Worker};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::sync::Arc;

/// The maximum of an inferred pool of Ray or Polars, whose real maximum is not known.
const WORKERS_MAX: u32 = 10_000;
/// The name of the offering of a Ray cluster's head, if the configuration has none.
const HEAD: &str = "head~";

/// If long waits have cost less than this share of the work, [`Restriction::Waits`] is not worth a replay of its own.
const NEGLIGIBLE_WAITS: f64 = 0.005;

/// The source of prices for the nodes whose offering has none.
#[derive(Clone, Copy)]
pub struct PriceList<'a> {
    /// Returns the price of a node with the given labels.
    pub price: &'a dyn Fn(&Labels) -> Option<Price>,
    /// Without configured offerings, the instance types of this catalogue are tried beside those that ran.
    pub catalogue: Option<&'a Catalogue>,
}

impl PriceList<'static> {
    /// No prices beyond those of the configured offerings.
    pub const NONE: Self = Self { price: &|_| None, catalogue: None };
}

impl fmt::Debug for PriceList<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PriceList").finish_non_exhaustive()
    }
}

/// The input of a replay for one workload.
#[derive(Debug, Clone)]
pub struct ReplayCase<'h> {
    pub history: &'h History,
    pub fleet: Fleet,
    pub(super) policy: Policy,
    /// The schedulers that placed recorded pods, and that the configuration did not name.
    pub(super) added_schedulers: BTreeSet<Arc<str>>,
    /// The restrictions that apply in this case, as opposed to those that are lifted.
    kept: Vec<Restriction>,
}

/// A recorded node that takes part in the comparison.
#[derive(Clone, Copy)]
pub(super) struct ComparedNode<'h> {
    /// The index of the node in the history.
    pub(super) index: usize,
    pub(super) node: &'h RecordedNode,
    /// The index of the node's offering in the fleet.
    pub(super) offering: usize,
}

impl<'h> ReplayCase<'h> {
    /// A case with this configuration. If `offerings` is empty, they are inferred from the recorded nodes.
    pub fn new(history: &'h History, policy: &Policy, offerings: &[Offering], prices: PriceList<'_>) -> Self {
        let mut policy = replay_policy(policy);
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

        fleet.learn_sizes(|fleet, name| bounds::size_range(history, fleet, name));

        let mut case = Self { history, fleet, policy, added_schedulers: BTreeSet::new(), kept: Vec::new() };
        case.limit_former_offerings();
        case.add_recorded_schedulers();
        case
    }

    /// A case with the configuration of the Ostler that made the recording, or else with the defaults.
    pub fn as_recorded(history: &'h History, prices: PriceList<'_>) -> Self {
        match &history.setup {
            Some(setup) => Self::new(history, &setup.policy, &setup.offerings, prices),
            None => Self::new(history, &default_policy(history.kind), &[], prices),
        }
    }

    /// A case with another configuration, but exactly the same nodes and pods, so that the two can be compared.
    pub fn with_configuration(&self, policy: &Policy, offerings: &[Offering], prices: PriceList<'_>) -> Self {
        // An offering that declares no resources gets those that this case has learned for it.
        let mut offerings = offerings.to_vec();
        for offering in offerings.iter_mut().filter(|offering| offering.resources.0.is_empty()) {
            let learned = self.fleet.offerings.iter().find(|known| known.id == offering.id);
            offering.resources = learned.map(|known| known.resources.clone()).unwrap_or_default();
        }

        // Leave out the nodes that this case leaves out. A node that only the other configuration would leave out gets
        // a copy of its offering here.
        let mut other = Self::new(self.history, policy, &offerings, prices);
        let fleet = &mut other.fleet;
        fleet.members.retain(|node, _| self.fleet.members.contains_key(node));
        let mut copies = BTreeMap::new();
        for (node, &offering) in &self.fleet.members {
            if fleet.members.contains_key(node) {
                continue;
            }
            let copy = match copies.entry(offering) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => {
                    *entry.insert(add_former_offering(fleet, &self.fleet.offerings[offering]))
                }
            };
            fleet.members.insert(node.clone(), copy);
        }
        // A copied offering has a price only if this case has prices.
        fleet.has_prices &= copies.is_empty() || self.fleet.has_prices;
        other.limit_former_offerings();
        other
    }

    /// The restrictions that can make a difference here, in the order in which a savings report lifts them one by one.
    pub fn restrictions(&self) -> Vec<Restriction> {
        let mut all = self.fleet.restrictions();
        let missed = self.missed_usage();
        if missed.share_of(self.usage() + missed) > NEGLIGIBLE_WAITS {
            all.push(Restriction::Waits);
        }
        all
    }

    /// This case under the restrictions `kept`.
    #[must_use]
    pub fn restricted(&self, kept: &[Restriction]) -> Self {
        let policy = self.fleet.restricted_policy(&self.policy, kept);
        Self { fleet: self.fleet.restricted(kept), policy, kept: kept.to_vec(), ..self.clone() }
    }

    /// Whether work that waited for long in the recording waits in the replay too.
    pub(super) fn keeps_waits(&self) -> bool {
        self.kept.contains(&Restriction::Waits)
    }

    /// The Kubernetes nodes that take part in the comparison.
    pub fn kube_nodes(&self) -> Vec<KubeNode> {
        self.compared_nodes().filter_map(|member| member.node.kube()).cloned().collect()
    }

    /// The recorded nodes that take part in the comparison.
    pub(super) fn compared_nodes(&self) -> impl Iterator<Item = ComparedNode<'h>> {
        let nodes = self.history.nodes.iter().enumerate();
        nodes.filter_map(|(index, node)| {
            Some(ComparedNode { index, node, offering: *self.fleet.members.get(&node.id)? })
        })
    }

    /// The offering of the node at this index of the history. `None` if the node is left out of the comparison.
    pub(super) fn offering_of(&self, node: usize) -> Option<usize> {
        self.fleet.members.get(&self.history.nodes[node].id).copied()
    }

    /// Makes Ostler launch nodes for the pods of every scheduler that placed a recorded pod.
    fn add_recorded_schedulers(&mut self) {
        let placed = self.compared_pods().filter(|pod| pod.placed_at.is_some());
        let mut schedulers = BTreeSet::from_iter(placed.map(|pod| pod.spec.scheduler.clone()));
        let WorkloadPolicy::Kubernetes(kube) = &mut self.policy.workload else { return };

        schedulers.retain(|name| !kube.serves_scheduler(name));
        kube.schedulers.extend(schedulers.iter().cloned());
        self.added_schedulers = schedulers;
    }

    /// Limits each former offering to the number of nodes that it has at the start, so that Ostler can keep those nodes
    /// but launch no more.
    fn limit_former_offerings(&mut self) {
        let mut initial_nodes = vec![0; self.fleet.offerings.len()];
        for member in self.compared_nodes().filter(|member| member.node.is_initial) {
            initial_nodes[member.offering] += 1;
        }
        for &index in &self.fleet.former {
            let offering = &mut self.fleet.offerings[index];
            offering.max = offering.max.min(initial_nodes[index]);
            offering.min = offering.min.min(initial_nodes[index]);
        }
    }
}

/// A scenario with one workload of this kind and one provider, in which nothing happens.
pub(super) fn empty_scenario(kind: Kind) -> Scenario {
    let text =
        format!("workloads: {{w: {{kind: {}, pools: {{}}}}}}\nproviders: {{cloud: {{}}}}", kind.name());
    load_scenario(&text, Path::new("defaults")).expect("a workload may be empty")
}

/// The policy of a workload of this kind, with every setting at its default.
pub fn default_policy(kind: Kind) -> Policy {
    empty_scenario(kind).workloads.remove(0).policy
}

/// The policy without the settings that would stop Ostler from scaling: shadow mode, a shutdown and `idle_stop`.
/// Simulated machines also need no installation, and no proof of ownership.
fn replay_policy(policy: &Policy) -> Policy {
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

/// Adds a copy of `offering` to the fleet, as one that the configuration does not have. Returns the index of the copy.
fn add_former_offering(fleet: &mut Fleet, offering: &Offering) -> usize {
    let index = fleet.offerings.len();
    let id = OfferingId::new(format!("{}/former~{index}", offering.pool.name.as_str()));
    let pool = Pool { kind: PoolKind::Listed, ..offering.pool.without_bounds() }.into();
    let copy = Offering { id, pool, min: 0, max: WORKERS_MAX, capacity_type: None, ..offering.clone() };
    fleet.offerings.push(copy);
    fleet.former.insert(index);
    index
}

/// Finds the offerings of all Kubernetes nodes that ever existed, as if they were one cluster.
fn kube_fleet(history: &History, policy: &Policy, offerings: &[Offering], prices: PriceList<'_>) -> Fleet {
    // A node that never became ready was paid for all the same, so it must not be left out.
    let as_ready_node = |node: &RecordedNode| {
        Some(KubeNode { id: node.id.clone(), ready: true, draining: false, ..node.kube()?.clone() })
    };

    // The recorded offering of a node is certain only if `offerings` has it with the same size.
    let is_unchanged = |id: &OfferingId| {
        let recorded =
            history.setup.iter().flat_map(|setup| &setup.offerings).find(|offering| offering.id == *id);
        recorded
            .is_some_and(|old| offerings.iter().any(|new| new.id == *id && new.resources == old.resources))
    };
    let members = history.nodes.iter().filter_map(|node| Some((node.id.clone(), node.offering.clone()?)));

    let input = SavingsInput {
        now: history.start,
        cluster: Arc::new(Cluster {
            nodes: history.nodes.iter().filter_map(as_ready_node).collect(),
            ..Cluster::default()
        }),
        policy: policy.clone(),
        offerings: offerings.to_vec(),
        members: members.filter(|(_, offering)| is_unchanged(offering)).collect(),
        is_converted: false,
    };
    Fleet::new(&input, prices.price, prices.catalogue)
}

/// Finds or infers an offering for each worker of Ray or Polars. Ray does not say which task ran on which node, so no
/// worker can be left out.
fn worker_fleet(history: &History, offerings: &[Offering], prices: PriceList<'_>) -> Fleet {
    let mut fleet =
        Fleet { offerings: offerings.to_vec(), is_configured: !offerings.is_empty(), ..Fleet::default() };
    for node in history.nodes.iter().filter(|node| !node.is_head()) {
        let Some(worker) = node.worker() else { continue };
        let claimed = node.offering.as_ref().or(worker.pool.as_ref());
        let offering = match find_offering(&fleet.offerings, offerings.len(), claimed, worker) {
            Some(index) => index,
            None => {
                fleet.offerings.push(infer_offering(history, claimed, worker, &fleet.offerings));
                fleet.offerings.len() - 1
            }
        };
        // An offering that declares no resources gets those of its first worker.
        if fleet.offerings[offering].resources.0.is_empty() {
            fleet.offerings[offering].resources = worker.total.clone();
        }
        fleet.members.insert(node.id.clone(), offering);
    }
    if fleet.is_configured {
        fleet.former.extend(offerings.len()..fleet.offerings.len());
    }

    for offering in fleet.offerings.iter_mut().filter(|offering| offering.price.is_zero()) {
        let mut labels = offering.labels.clone();
        labels.insert(INSTANCE_TYPE.into(), offering.instance_type.as_str().into());
        offering.price = (prices.price)(&labels).unwrap_or_default();
    }

    // Prices are used only if every offering that has or may get workers has one.
    let launchable = fleet.offerings.iter().filter(|offering| offering.max > 0);
    let in_use = fleet.members.values().map(|&offering| &fleet.offerings[offering]);
    fleet.has_prices = launchable.clone().next().is_some()
        && launchable.chain(in_use).all(|offering| !offering.price.is_zero());
    fleet
}

/// The index of the offering that a worker claims to have, or else of the first one that can launch machines. Either
/// must have the worker's CPUs and GPUs, as far as those are known. `None` if there is no such offering.
///
/// The first `configured` offerings are from the configuration. The others were inferred from earlier workers, and take
/// no worker that claims an offering of a new name.
fn find_offering(
    offerings: &[Offering],
    configured: usize,
    claimed: Option<&OfferingId>,
    worker: &Worker,
) -> Option<usize> {
    let has_same_size = |offering: &Offering| {
        let is_size_unknown = offering.resources.0.is_empty() || worker.total.0.is_empty();
        let agrees = |name: &&str| offering.resources.get(name) == worker.total.get(name);
        is_size_unknown || ["CPU", "GPU"].iter().all(agrees)
    };
    if let Some(named) =
        offerings.iter().position(|offering| Some(&offering.id) == claimed && has_same_size(offering))
    {
        return Some(named);
    }

    let claims_new_name = claimed.is_some_and(|name| offerings.iter().all(|offering| offering.id != *name));
    let candidates = if claims_new_name { &offerings[..configured] } else { offerings };
    candidates.iter().position(|offering| offering.max > 0 && has_same_size(offering))
}

/// A new offering like the worker. It has the name that the worker claims, unless one of `others` has that name.
fn infer_offering(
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
        ..empty_offering(history, id)
    }
}

/// Gives the simulated Ray head the resources of the recorded one, because tasks ran there too. The head is on neither
/// bill.
fn add_head(history: &History, fleet: &mut Fleet, id: &OfferingId) {
    let index = match fleet.offerings.iter().position(|offering| offering.id == *id) {
        Some(index) => index,
        None => {
            fleet.offerings.push(empty_offering(history, id.clone()));
            fleet.offerings.len() - 1
        }
    };

    // An offering that also launches workers keeps its own size.
    let offering = &mut fleet.offerings[index];
    if let Some(head) = history.nodes.iter().rfind(|node| node.is_head()).and_then(RecordedNode::worker)
        && offering.max == 0
    {
        offering.resources = head.total.clone();
        offering.labels = head.labels.clone();
    }
}

/// An offering without resources or a price, which is the only one of its pool.
fn empty_offering(history: &History, id: OfferingId) -> Offering {
    Offering::from_plain_pool(Pool::new(id.as_str().into(), history.workload.clone(), "".into()))
}
