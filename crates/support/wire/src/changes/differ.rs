//! Turns observations into frames.

use super::{Conversion, Delta, Frame, Worker};
use ostler_model::kube::{Budget, Cluster, Daemon, Headroom, KubeNode, Pod, PodSpec};
use ostler_model::{
    Demand, Labels, Node, NodeId, NodeStatus, Offering, OfferingId, Policy, Quantity, Resources, SpecIx,
    Timestamp, WorkloadState,
};
use ostler_planner::Snapshot;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Remembers the last observation. Its first frame is a whole one.
#[derive(Debug, Default)]
pub struct Differ {
    /// The session and version of the last observation.
    version: Option<(String, i64)>,
    policy: Option<Policy>,
    pools: BTreeMap<OfferingId, Offering>,
    members: BTreeMap<NodeId, OfferingId>,
    conversion: Option<Conversion>,
    specs: BTreeMap<PodSpec, SpecIx>,
    nodes: BTreeMap<NodeId, KubeNode>,
    pods: BTreeMap<Arc<str>, Pod>,
    daemons: Option<Vec<Daemon>>,
    headroom: Option<Vec<Headroom>>,
    budgets: BTreeMap<String, Budget>,
    namespaces: BTreeMap<Arc<str>, Labels>,
    workers: BTreeMap<NodeId, Worker>,
    used: BTreeMap<NodeId, Resources>,
    busy: BTreeMap<NodeId, bool>,
    demand: Option<Demand>,
    target: Option<u32>,
}

impl Differ {
    /// What has changed in the workload.
    pub fn observed(&mut self, at: Timestamp, state: &WorkloadState) -> Frame {
        let mut frame = Frame { is_whole: self.version.is_none(), ..Frame::at(at) };
        let is_new = changed(&mut self.version, (state.session.clone(), state.version)).is_some();
        // A workload that does not count its changes always has version 0.
        if !is_new && state.version != 0 {
            return frame;
        }

        match &state.cluster {
            Some(cluster) => self.compare_cluster(cluster, &mut frame),
            None => self.compare_workers(state, &mut frame),
        }
        frame
    }

    /// The same with the converted settings of the cluster's autoscaler.
    pub fn observed_with(
        &mut self,
        at: Timestamp,
        state: &WorkloadState,
        conversion: Option<Conversion>,
    ) -> Frame {
        let conversion = conversion.and_then(|conversion| changed(&mut self.conversion, conversion));
        Frame { conversion, ..self.observed(at, state) }
    }

    /// The same for a pass of Ostler, which also knows its settings. `None` if the workload could not be observed.
    pub fn planned(&mut self, snapshot: &Snapshot) -> Option<Frame> {
        let state = snapshot.state.as_ref()?.result.as_ref().ok()?;
        let mut frame = self.observed(snapshot.now, state);
        frame.policy = changed(&mut self.policy, snapshot.policy.clone());

        let offerings: Vec<_> = snapshot
            .offerings
            .iter()
            .map(|offering| (offering.id.clone(), self.as_configured(offering, snapshot)))
            .collect();
        frame.pools = Delta::update(&mut self.pools, offerings);

        let records = snapshot.instances.iter();
        let members =
            records.filter_map(|record| Some((record.state().node()?.clone(), record.offering().clone())));
        frame.members = Delta::update(&mut self.members, members.collect::<BTreeMap<_, _>>());

        if snapshot.policy.polars().is_some() {
            let amount = snapshot.memory.polars.target.as_ref().map_or(0, |target| target.request.amount);
            frame.target = changed(&mut self.target, amount);
        }
        Some(frame)
    }

    /// A snapshot has the bounds of the moment. An operator's cap or a scheduled minimum must not pass for a setting.
    fn as_configured(&self, offering: &Offering, snapshot: &Snapshot) -> Offering {
        let is_capped = snapshot.memory.overrides.caps.keys().any(|name| name.selects(offering));
        let is_scheduled = snapshot.policy.scheduled(offering, snapshot.now).is_some();
        if let Some(known) = self.pools.get(&offering.id).filter(|_| is_capped || is_scheduled) {
            return known.clone();
        }

        let mut offering = offering.clone();
        if offering.resources.0.is_empty()
            && let Some(learned) = snapshot.memory.kube.learned.get(&offering.id)
        {
            offering.resources = learned.allocatable.clone();
        }
        offering
    }

    fn compare_cluster(&mut self, cluster: &Cluster, frame: &mut Frame) {
        let numbers: Vec<SpecIx> = cluster.specs.iter().map(|spec| self.number(spec, frame)).collect();
        let number = |spec: SpecIx| numbers.get(spec.index()).copied();

        // The text of a reason may count down the seconds, and would then be written again and again.
        let no_text: Arc<str> = Arc::from("");
        let pods = cluster.pods.iter().filter_map(|pod| {
            let ignored = pod.ignored.as_ref().map(|_| no_text.clone());
            Some((pod.uid.clone(), Pod { spec: number(pod.spec)?, nominated: None, ignored, ..pod.clone() }))
        });
        frame.pods = Delta::update(&mut self.pods, pods);

        let nodes = cluster.nodes.iter().map(|node| (node.id.clone(), node.clone()));
        frame.nodes = Delta::update(&mut self.nodes, nodes);

        let daemons =
            cluster.daemons.iter().filter_map(|one| Some(Daemon { spec: number(one.spec)?, ..one.clone() }));
        frame.daemons = changed(&mut self.daemons, daemons.collect());

        let headroom = cluster.headroom.iter();
        let headroom = headroom.filter_map(|one| Some(Headroom { spec: number(one.spec)?, ..one.clone() }));
        frame.headroom = changed(&mut self.headroom, headroom.collect());

        let budgets =
            cluster.budgets.iter().map(|one| (format!("{}/{}", one.namespace, one.name), one.clone()));
        frame.budgets = Delta::update(&mut self.budgets, budgets);
        frame.namespaces = Delta::update(&mut self.namespaces, cluster.namespaces.clone());
    }

    /// The number of a spec in the recording. A new one is added to the frame.
    fn number(&mut self, spec: &PodSpec, frame: &mut Frame) -> SpecIx {
        if let Some(&number) = self.specs.get(spec) {
            return number;
        }
        let number = SpecIx::from(self.specs.len());
        self.specs.insert(spec.clone(), number);
        frame.specs.push(spec.clone());
        number
    }

    fn compare_workers(&mut self, state: &WorkloadState, frame: &mut Frame) {
        let living = || state.nodes.iter().filter(|node| node.status != NodeStatus::Dead);
        frame.workers =
            Delta::update(&mut self.workers, living().map(|node| (node.id.clone(), worker(node))));
        frame.used = Delta::update(&mut self.used, living().map(|node| (node.id.clone(), used(node))));
        let busy = living().map(|node| (node.id.clone(), node.status == NodeStatus::Running));
        frame.busy = Delta::update(&mut self.busy, busy);

        let mut demand = state.demand.clone();
        for gang in &mut demand.gangs {
            gang.details.clear();
        }
        frame.demand = changed(&mut self.demand, demand);
    }
}

/// Remembers a value, and returns it unless it was known already.
fn changed<T: PartialEq + Clone>(known: &mut Option<T>, value: T) -> Option<T> {
    if known.as_ref() == Some(&value) {
        return None;
    }
    Some(known.insert(value).clone())
}

fn worker(node: &Node) -> Worker {
    // These labels come and go with placement groups, or name the node itself.
    let is_lasting = |key: &str| !key.starts_with("_PG_") && key != "ray.io/node-id";
    let labels = node.labels.iter().filter(|(key, _)| is_lasting(key));
    Worker {
        pool: node.pool.clone(),
        is_head: node.head,
        total: declared(node).map(|(name, total)| (name.clone(), total)).collect(),
        labels: labels.map(|(key, value)| (key.clone(), value.clone())).collect(),
        instance_type: node.instance_type.clone(),
    }
}

fn used(node: &Node) -> Resources {
    // A node that takes no work may report nothing as free, although nothing runs on it.
    let reports = node.status.is_up() || node.status == NodeStatus::Draining && !node.available.0.is_empty();
    if !reports {
        return Resources::default();
    }
    let amounts =
        declared(node).map(|(name, total)| (name.clone(), total.saturating_sub(node.available.get(name))));
    amounts.filter(|(_, amount)| *amount > Quantity::ZERO).collect()
}

/// The capacity of a node, without what Ray adds by itself.
fn declared(node: &Node) -> impl Iterator<Item = (&Arc<str>, Quantity)> {
    let is_rays =
        |name: &str| name.starts_with("node:") || name.contains("_group_") || name == "object_store_memory";
    node.total.iter().filter(move |(name, _)| !is_rays(name))
}
