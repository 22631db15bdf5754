//! Computes the frames of a recording, which the simulator can replay, by comparing each observation of a cluster with
//! the previous one. An *offering* is one kind of machine in a pool.

use super::{Conversion, Delta, Frame, Worker};
use ostler_model::kube::{
    CapacityBuffer, Cluster, DaemonSetTemplate, DisruptionBudget, Eviction, KubeNode, Pod, PodSpec,
};
use ostler_model::{
    Bundle, Demand, Gang, GangId, Labels, Node, NodeId, NodeStatus, Offering, OfferingId, Policy, Quantity,
    Resources, Shape, SpecIx, Strategy, Timestamp, WorkloadState,
};
use ostler_planner::Snapshot;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Turns successive observations into [`Frame`]s. The first frame holds the full state, and later ones only changes.
///
/// Most fields hold the last recorded value of the [`Frame`] field with the same name.
#[derive(Debug, Default)]
pub struct Differ {
    /// The session and version of the last observation: an id of the control plane, which changes when that is
    /// replaced, and a counter of its changes. `None` before the first observation.
    version: Option<(String, i64)>,
    policy: Option<Policy>,
    pools: BTreeMap<OfferingId, Offering>,
    /// The offering of each node that Ostler manages.
    members: BTreeMap<NodeId, OfferingId>,
    /// The settings of the cluster's current autoscaler, converted to an `ostler.yaml`.
    conversion: Option<Conversion>,
    /// The index that each pod spec has in the recording.
    specs: BTreeMap<PodSpec, SpecIx>,
    nodes: BTreeMap<NodeId, KubeNode>,
    pods: BTreeMap<Arc<str>, Pod>,
    daemons: Option<Vec<DaemonSetTemplate>>,
    headroom: Option<Vec<CapacityBuffer>>,
    budgets: BTreeMap<String, DisruptionBudget>,
    namespaces: BTreeMap<Arc<str>, Labels>,
    workers: BTreeMap<NodeId, Worker>,
    used: BTreeMap<NodeId, Resources>,
    busy: BTreeMap<NodeId, bool>,
    gangs: BTreeMap<GangId, Gang>,
    demand: Option<Demand>,
    /// The number of workers that a Polars cluster requests.
    target: Option<u32>,
}

impl Differ {
    /// The frame with the changes since the previous observation.
    pub fn diff_state(&mut self, at: Timestamp, state: &WorkloadState) -> Frame {
        let mut frame = Frame { is_whole: self.version.is_none(), ..Frame::unchanged(at) };
        let is_new = update_if_changed(&mut self.version, (state.session.clone(), state.version)).is_some();
        // Skip the comparison if the version is unchanged. Version 0 means that the workload has no version counter.
        if !is_new && state.version != 0 {
            return frame;
        }

        match &state.cluster {
            Some(cluster) => self.compare_cluster(cluster, &mut frame),
            None => self.compare_workers(state, &mut frame),
        }
        frame
    }

    /// Like [`Self::diff_state`], but also records the converted settings of the cluster's current autoscaler.
    pub fn diff_with_conversion(
        &mut self,
        at: Timestamp,
        state: &WorkloadState,
        conversion: Option<Conversion>,
    ) -> Frame {
        let conversion =
            conversion.and_then(|conversion| update_if_changed(&mut self.conversion, conversion));
        Frame { conversion, ..self.diff_state(at, state) }
    }

    /// Like [`Self::diff_state`], but for the input of a planning pass, so it also records Ostler's policy, its
    /// offerings, and the offering of each node. Returns `None` if the snapshot has no successful observation.
    pub fn diff_snapshot(&mut self, snapshot: &Snapshot) -> Option<Frame> {
        let state = snapshot.state.as_ref()?.result.as_ref().ok()?;
        let mut frame = self.diff_state(snapshot.now, state);
        frame.policy = update_if_changed(&mut self.policy, snapshot.policy.clone());

        let offerings: Vec<_> = snapshot
            .offerings
            .iter()
            .map(|offering| (offering.id.clone(), self.as_configured(offering, snapshot)))
            .collect();
        frame.pools = Delta::update(&mut self.pools, offerings);

        let members: BTreeMap<_, _> = snapshot
            .instances
            .iter()
            .filter_map(|record| Some((record.state().node()?.clone(), record.offering().clone())))
            .collect();
        frame.members = Delta::update(&mut self.members, members);

        if snapshot.policy.polars().is_some() {
            let amount = snapshot.memory.polars.target.as_ref().map_or(0, |target| target.request.amount);
            frame.target = update_if_changed(&mut self.target, amount);
        }
        Some(frame)
    }

    /// The offering to record, without temporary changes to its minimum and maximum.
    fn as_configured(&self, offering: &Offering, snapshot: &Snapshot) -> Offering {
        // The snapshot's bounds include an operator's cap and a scheduled minimum. A replay must not mistake either
        // for the configuration, so keep the previously recorded offering while one is in effect.
        let is_capped = snapshot.memory.overrides.caps.keys().any(|name| name.selects(offering));
        let is_scheduled = snapshot.policy.scheduled_min(offering, snapshot.now).is_some();
        if (is_capped || is_scheduled)
            && let Some(recorded) = self.pools.get(&offering.id)
        {
            return recorded.clone();
        }

        // If the offering declares no resources, use those that the planner has learned from its nodes.
        let mut offering = offering.clone();
        if offering.resources.0.is_empty()
            && let Some(learned) = snapshot.memory.kube.learned.get(&offering.id)
        {
            offering.resources = learned.allocatable.clone();
        }
        offering
    }

    /// Adds the changes in a Kubernetes cluster to `frame`.
    fn compare_cluster(&mut self, cluster: &Cluster, frame: &mut Frame) {
        // Spec indexes differ between observations, so translate them to the recording's stable ones.
        let mut recorded_indexes = Vec::with_capacity(cluster.specs.len());
        for spec in cluster.specs.iter() {
            recorded_indexes.push(self.intern_spec(spec, frame));
        }
        let recorded_index = |spec: SpecIx| recorded_indexes.get(spec.index()).copied();

        // Blank out why a pod is ignored. The text may contain a countdown, which would change in every frame.
        // Also leave out what only matters during a drain, such as readiness, because a replay has its own drains.
        let no_text: Arc<str> = Arc::from("");
        let pods = cluster.pods.iter().filter_map(|pod| {
            let ignored = pod.ignore_reason.as_ref().map(|_| no_text.clone());
            Some((
                pod.uid.clone(),
                Pod {
                    spec: recorded_index(pod.spec)?,
                    nominated: None,
                    ignore_reason: ignored,
                    eviction: Eviction {
                        deployment: None,
                        unready_since: None,
                        stops_by: None,
                        ..pod.eviction.clone()
                    },
                    ..pod.clone()
                },
            ))
        });
        frame.pods = Delta::update(&mut self.pods, pods);

        let nodes = cluster.nodes.iter().map(|node| (node.id.clone(), node.clone()));
        frame.nodes = Delta::update(&mut self.nodes, nodes);

        let daemon_sets = cluster.daemon_sets.iter().filter_map(|daemon_set| {
            Some(DaemonSetTemplate { spec: recorded_index(daemon_set.spec)?, ..daemon_set.clone() })
        });
        frame.daemons = update_if_changed(&mut self.daemons, daemon_sets.collect());

        let headroom = cluster.capacity_buffers.iter().filter_map(|headroom| {
            Some(CapacityBuffer { spec: recorded_index(headroom.spec)?, ..headroom.clone() })
        });
        frame.headroom = update_if_changed(&mut self.headroom, headroom.collect());

        let budgets = cluster
            .pdbs
            .iter()
            .map(|budget| (format!("{}/{}", budget.namespace, budget.name), budget.clone()));
        frame.budgets = Delta::update(&mut self.budgets, budgets);
        frame.namespaces = Delta::update(&mut self.namespaces, cluster.namespaces.clone());
    }

    /// The index of `spec` in the recording. A spec that is new to the recording is added to `frame`.
    fn intern_spec(&mut self, spec: &PodSpec, frame: &mut Frame) -> SpecIx {
        if let Some(&index) = self.specs.get(spec) {
            return index;
        }
        let index = SpecIx::from(self.specs.len());
        self.specs.insert(spec.clone(), index);
        frame.specs.push(spec.clone());
        index
    }

    /// Adds the changes in a Ray or Polars cluster to `frame`.
    fn compare_workers(&mut self, state: &WorkloadState, frame: &mut Frame) {
        let live_nodes = || state.nodes.iter().filter(|node| node.status != NodeStatus::Dead);
        frame.workers =
            Delta::update(&mut self.workers, live_nodes().map(|node| (node.id.clone(), to_worker(node))));
        frame.used =
            Delta::update(&mut self.used, live_nodes().map(|node| (node.id.clone(), used_resources(node))));
        let busy = live_nodes().map(|node| (node.id.clone(), node.status == NodeStatus::Running));
        frame.busy = Delta::update(&mut self.busy, busy);
        frame.gangs = Delta::update(&mut self.gangs, running_gangs(live_nodes()));

        // Drop Ray's description of each placement group (`gang`), which is only for display.
        let mut demand = state.demand.clone();
        for gang in &mut demand.gangs {
            gang.details.clear();
        }
        frame.demand = update_if_changed(&mut self.demand, demand);
    }
}

/// Stores `value` in `last`, and returns it if it differs from the previous value.
fn update_if_changed<T: PartialEq + Clone>(last: &mut Option<T>, value: T) -> Option<T> {
    if last.as_ref() == Some(&value) {
        return None;
    }
    Some(last.insert(value).clone())
}

/// The attributes of `node` that do not depend on what it is running.
fn to_worker(node: &Node) -> Worker {
    // Placement groups add and remove `_PG_` labels, and `ray.io/node-id` is unique to the node.
    let is_stable = |key: &str| !key.starts_with("_PG_") && key != "ray.io/node-id";
    let labels = node.labels.iter().filter(|(key, _)| is_stable(key));
    Worker {
        pool: node.offering.clone(),
        is_head: node.head,
        total: declared_resources(node).map(|(name, total)| (name.clone(), total)).collect(),
        labels: labels.map(|(key, value)| (key.clone(), value.clone())).collect(),
        instance_type: node.instance_type.clone(),
    }
}

/// The resources in use on `node`. Resources with no usage are omitted.
fn used_resources(node: &Node) -> Resources {
    // A node that accepts no work may report no available resources, although nothing runs on it.
    let reports_availability =
        node.status.is_up() || node.status == NodeStatus::Draining && !node.available.0.is_empty();
    if !reports_availability {
        return Resources::default();
    }
    let amounts = declared_resources(node)
        .map(|(name, total)| (name.clone(), total.saturating_sub(node.available.get(name))));
    amounts.filter(|(_, amount)| *amount > Quantity::ZERO).collect()
}

/// The capacity of `node`, without the resources that Ray adds implicitly.
fn declared_resources(node: &Node) -> impl Iterator<Item = (&Arc<str>, Quantity)> {
    node.total.iter().filter(|(name, _)| !is_implicit(name))
}

/// Whether Ray adds this resource to a node by itself.
fn is_implicit(resource: &str) -> bool {
    resource.starts_with("node:") || resource.contains("_group_") || resource == "object_store_memory"
}

/// The bundles of one placement group, over all nodes.
#[derive(Default)]
struct PlacedBundles {
    counts: BTreeMap<Shape, u64>,
    nodes: u64,
}

/// The placement groups that have bundles on the nodes. Ray reports the strategy only of a pending group, so a group
/// with a node for each of its bundles is taken for `SPREAD`, and any other for `PACK`.
fn running_gangs<'a>(nodes: impl Iterator<Item = &'a Node>) -> BTreeMap<GangId, Gang> {
    let mut placed: BTreeMap<&GangId, PlacedBundles> = BTreeMap::new();
    for (id, bundles) in nodes.flat_map(|node| &node.bundles) {
        let group = placed.entry(id).or_default();
        group.nodes += 1;
        for bundle in bundles {
            let mut shape = bundle.shape.clone();
            shape.resources.0.retain(|name, _| !is_implicit(name));
            if !shape.resources.0.is_empty() {
                *group.counts.entry(shape).or_default() += bundle.count;
            }
        }
    }

    let mut gangs = BTreeMap::new();
    for (id, PlacedBundles { counts, nodes }) in placed {
        let is_spread = nodes > 1 && nodes == counts.values().sum::<u64>();
        let gang = Gang {
            id: id.clone(),
            strategy: if is_spread { Strategy::Spread } else { Strategy::Pack },
            bundles: counts.into_iter().map(|(shape, count)| Bundle { shape, count }).collect(),
            fallbacks: Vec::new(),
            details: String::new(),
            topology: None,
        };
        gangs.insert(id.clone(), gang);
    }
    gangs
}
