//! The machines that the web console displays, each with its phase, its utilization and its pods.
//!
//! An *instance record* is Ostler's stored state of a machine that it manages, and a *node* is what the workload
//! reports once the machine has joined. This module joins the two. Nodes without a record are displayed too.

use crate::language::CodedText;
use crate::read_model::Counters;
use ostler_lifecycle::StateName;
use ostler_model::{CloudId, Millis, Node, NodeId, NodeStatus, Quantity, Resources, Timestamp};
use ostler_planner::{InstanceReport, Reason, Vocabulary};
use ostler_wire::{NodeStatusLine, PodStatusLine, Status, WorkloadStatus};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

/// The maximum number of machines in a dashboard.
const MACHINES_MAX: usize = 20_000;
/// With more nodes than this, the web console draws a compact map, so pods and removal times are omitted.
const DETAILED_NODES_MAX: usize = 200;
/// The maximum number of pods listed for one machine.
const PODS_MAX: usize = 40;

/// A machine, or an unmanaged node, as the web console displays it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Machine {
    /// The name to pass to `/api/v1/explain`: `instance:ID`, or `node:ID` for a node without an instance record.
    id: String,
    /// The display name: the node's name or address, or the instance id while there is no node.
    name: String,
    workload: String,
    /// The machine's offering: its pool, or `POOL/OFFERING` if the pool has several kinds of machine.
    pool: String,
    pub(crate) phase: Phase,
    /// When the instance entered its current state.
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<Timestamp>,
    /// For a booting machine, the estimated time at which it will be ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    ready_at: Option<Timestamp>,
    /// The utilization of the most utilized resource, in thousandths.
    load: u16,
    /// The pods on the node, largest first, with placeholders at the end.
    #[serde(rename = "parts", skip_serializing_if = "Vec::is_empty")]
    pods: Vec<PodShare>,
    /// The number of pods beyond [`PODS_MAX`].
    #[serde(rename = "more", skip_serializing_if = "is_zero")]
    omitted_pods: usize,
    /// Whether an operator has protected the machine from removal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    protected: bool,
    /// Whether the Polars scheduler has asked to keep the worker. Polars reports nothing else about its usage.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    busy: bool,
    /// Why the machine is waiting, kept, or being removed.
    #[serde(rename = "why", skip_serializing_if = "Option::is_none")]
    reason: Option<CodedText>,
    /// When the machine will be removed if it stays unneeded.
    #[serde(rename = "goes_at", skip_serializing_if = "Option::is_none")]
    removal_at: Option<Timestamp>,
}

/// A machine's lifecycle state, reduced to the cases that the web console draws differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    Queued,
    Booting,
    Ready,
    NotReady,
    Cordoned,
    Draining,
    #[serde(rename = "ending")]
    Terminating,
    Failed,
}

/// A pod, and how much of its node it takes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct PodShare {
    name: String,
    /// The pod's request for the node's most utilized resource, in thousandths of the node's capacity.
    share: u16,
    /// Whether the pod has a negative priority, which marks a placeholder for overprovisioning.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    placeholder: bool,
}

/// Builds the [`Machine`]s of all workloads.
pub(super) struct MachineBuilder<'s> {
    status: &'s Status,
    counters: &'s Counters,
    /// Whether there are few enough nodes to include pods and removal times.
    is_detailed: bool,
}

impl<'s> MachineBuilder<'s> {
    pub(super) fn new(status: &'s Status, counters: &'s Counters) -> Self {
        let node_count: usize = status.workloads.iter().map(|workload| workload.nodes.len()).sum();
        Self { status, counters, is_detailed: node_count <= DETAILED_NODES_MAX }
    }

    /// Up to [`MACHINES_MAX`] machines, by `WORKLOAD/ID`.
    pub(super) fn build_all(&self) -> BTreeMap<String, Machine> {
        let all = self.status.workloads.iter().flat_map(|workload| self.workload_machines(workload));
        all.take(MACHINES_MAX)
            .map(|machine| (format!("{}/{}", machine.workload, machine.id), machine))
            .collect()
    }

    /// The machines with an instance record, followed by the live nodes that have none.
    fn workload_machines(&self, workload: &'s WorkloadStatus) -> Vec<Machine> {
        let mut nodes = NodeIndex::new(workload);
        let mut machines = Vec::new();
        for record in workload.report.iter().flat_map(|report| &report.instances) {
            let line = nodes.match_node(record);
            let mut machine = self.managed_machine(record, line, workload);
            if let Some(line) = line {
                self.add_usage(&mut machine, &line.node, workload, &nodes);
            }
            machines.push(machine);
        }

        for line in &workload.nodes {
            if nodes.unmatched.contains_key(&line.node.id) && line.node.status != NodeStatus::Dead {
                let mut machine = unmanaged_node(line, workload);
                self.add_usage(&mut machine, &line.node, workload, &nodes);
                machines.push(machine);
            }
        }
        machines
    }

    /// The machine for an instance record, without its usage. `line` is the machine's node, if it has one.
    fn managed_machine(
        &self,
        record: &InstanceReport,
        line: Option<&NodeStatusLine>,
        workload: &WorkloadStatus,
    ) -> Machine {
        let report = workload.report.as_ref();
        let phase = managed_phase(record.state, line);
        // Show one reason: why the node is tainted to keep new pods away (`closed`), or else the reason for the
        // record's state, or else why a Ray or Polars worker is not removed (`kept`).
        let kept = record.kept.map(|why| Reason::Kept { why });
        let reason = record.closed.as_ref().or(record.reason.as_ref()).or(kept.as_ref());
        // The latest request of a Polars scheduler, which names the workers to keep.
        let target = report.and_then(|report| report.target.as_ref()?.target.as_ref());
        Machine {
            id: format!("instance:{}", record.instance),
            name: line.map_or_else(|| record.instance.to_string(), |line| display_name(&line.node, workload)),
            workload: workload.workload.to_string(),
            pool: record.offering.to_string(),
            phase,
            since: Some(record.since),
            ready_at: if phase == Phase::Booting { self.estimate_ready_time(record, workload) } else { None },
            load: 0,
            pods: Vec::new(),
            omitted_pods: 0,
            protected: report.is_some_and(|report| report.overrides.protected.contains(&record.instance)),
            busy: target.is_some_and(|target| target.request.keep.contains(&record.instance)),
            reason: reason
                .map(|reason| CodedText::new(reason, Vocabulary::from_kind(&workload.kind), self.status.at)),
            removal_at: if self.is_detailed { record.removal_at.map(round_up_to_second) } else { None },
        }
    }

    /// Sets the machine's utilization and, in a detailed dashboard, its pods.
    fn add_usage(
        &self,
        machine: &mut Machine,
        node: &Node,
        workload: &WorkloadStatus,
        nodes: &NodeIndex<'s>,
    ) {
        let pods = nodes.pods.get(&node.id).map_or(&[][..], Vec::as_slice);
        let (resource, load) = dominant_resource(node, pods, workload);
        machine.load = load;
        if !self.is_detailed {
            return;
        }

        let capacity = node.total.get(resource);
        machine.pods = pods.iter().map(|pod| pod_share(pod, workload, resource, capacity)).collect();
        machine.pods.sort_by_key(|pod| (pod.placeholder, Reverse(pod.share)));
        machine.omitted_pods = machine.pods.len().saturating_sub(PODS_MAX);
        machine.pods.truncate(PODS_MAX);
    }

    /// Estimates when a booting machine will be ready, from the mean join time of its offering.
    /// Returns `None` if no node of the offering has joined yet.
    fn estimate_ready_time(&self, record: &InstanceReport, workload: &WorkloadStatus) -> Option<Timestamp> {
        let key = (workload.workload.to_string(), record.offering.to_string());
        let launches = self.counters.launches.get(&key).filter(|launches| launches.joined > 0)?;
        let mean_millis = launches.join_seconds * 1000.0 / launches.joined as f64;
        Some(record.since + Millis(mean_millis as u64))
    }
}

/// The entry for a node that has no instance record, without its usage.
fn unmanaged_node(line: &NodeStatusLine, workload: &WorkloadStatus) -> Machine {
    let node = &line.node;
    let phase = match node.status {
        NodeStatus::NotReady => Phase::NotReady,
        NodeStatus::Draining | NodeStatus::Drained => Phase::Draining,
        _ if line.cordoned => Phase::Cordoned,
        _ => Phase::Ready,
    };
    Machine {
        id: format!("node:{}", node.id),
        name: display_name(node, workload),
        workload: workload.workload.to_string(),
        pool: node.offering.as_ref().map(ToString::to_string).unwrap_or_default(),
        phase,
        since: None,
        ready_at: None,
        load: 0,
        pods: Vec::new(),
        omitted_pods: 0,
        protected: false,
        busy: false,
        reason: None,
        removal_at: None,
    }
}

/// Lookup tables for the nodes and pods of one workload.
struct NodeIndex<'s> {
    /// The nodes that have not been matched to an instance record yet.
    unmatched: HashMap<&'s NodeId, &'s NodeStatusLine>,
    /// All nodes, by the provider's id of their machine. A record does not name its node while the node is booting.
    by_cloud_id: HashMap<&'s CloudId, &'s NodeStatusLine>,
    /// The pods that are bound to each node.
    pods: HashMap<&'s NodeId, Vec<&'s PodStatusLine>>,
}

impl<'s> NodeIndex<'s> {
    fn new(workload: &'s WorkloadStatus) -> Self {
        let mut pods: HashMap<&NodeId, Vec<&PodStatusLine>> = HashMap::new();
        for pod in &workload.pods {
            if let Some(node) = &pod.node {
                pods.entry(node).or_default().push(pod);
            }
        }
        Self {
            unmatched: workload.nodes.iter().map(|line| (&line.node.id, line)).collect(),
            by_cloud_id: workload
                .nodes
                .iter()
                .filter_map(|line| Some((line.node.cloud.as_ref()?, line)))
                .collect(),
            pods,
        }
    }

    /// Finds the node of `record`, by node id or else by machine id, and marks it as matched.
    fn match_node(&mut self, record: &InstanceReport) -> Option<&'s NodeStatusLine> {
        let line = match record.node.as_ref().and_then(|id| self.unmatched.get(id)) {
            Some(&line) => line,
            None => *self.by_cloud_id.get(record.cloud.as_ref()?)?,
        };
        self.unmatched.remove(&line.node.id);
        Some(line)
    }
}

/// The phase of a machine whose record is in `state`, and whose node is `line`.
fn managed_phase(state: StateName, line: Option<&NodeStatusLine>) -> Phase {
    use StateName as S;
    match state {
        S::Queued => Phase::Queued,
        S::Requested | S::Allocated | S::Installing => Phase::Booting,
        S::Running if line.is_some_and(|line| line.node.status == NodeStatus::NotReady) => Phase::NotReady,
        S::Running if line.is_some_and(|line| line.cordoned) => Phase::Cordoned,
        S::Running => Phase::Ready,
        S::DrainRequested | S::Draining | S::UndrainRequested | S::Drained => Phase::Draining,
        S::Terminating | S::Terminated => Phase::Terminating,
        S::AllocationFailed | S::AllocationTimedOut | S::InstallFailed | S::TerminationFailed => {
            Phase::Failed
        }
    }
}

/// The node's id, except for Ray. Its ids are long hexadecimal numbers, so users know Ray nodes by their address.
fn display_name(node: &Node, workload: &WorkloadStatus) -> String {
    if workload.kind == "ray" && !node.address.is_empty() {
        node.address.clone()
    } else {
        node.id.to_string()
    }
}

/// The node's most utilized resource, and its utilization in thousandths.
fn dominant_resource<'n>(
    node: &'n Node,
    pods: &[&PodStatusLine],
    workload: &WorkloadStatus,
) -> (&'n str, u16) {
    let used = |name: &str, total: Quantity| match workload.kind.as_str() {
        "kubernetes" => total_requests(pods, name, workload),
        _ => total.saturating_sub(node.available.get(name)),
    };
    let shares =
        capacity_resources(&node.total).map(|(name, total)| (name, thousandths(used(name, total), total)));
    shares.max_by_key(|(_, share)| *share).unwrap_or(("", 0))
}

/// The sum of the requests of `pods` for one resource.
fn total_requests(pods: &[&PodStatusLine], resource: &str, workload: &WorkloadStatus) -> Quantity {
    let specs = pods.iter().filter_map(|pod| workload.pod_specs.get(pod.spec.index()));
    Quantity::ten_thousandths(specs.map(|spec| spec.requests.get(resource).as_ten_thousandths()).sum())
}

/// The resources that count towards utilization. This excludes the pod limit, Ray's object store, and the resource
/// that Ray adds to identify each node, such as `node:10.0.0.1`.
pub(super) fn capacity_resources(total: &Resources) -> impl Iterator<Item = (&str, Quantity)> {
    total
        .iter()
        .map(|(name, total)| (&**name, total))
        .filter(|(name, _)| !name.starts_with("node:") && !["pods", "object_store_memory"].contains(name))
}

/// `part` in thousandths of `whole`, saturating at `u16::MAX`. If `whole` is zero, any nonzero `part` saturates.
pub(super) fn thousandths(part: Quantity, whole: Quantity) -> u16 {
    match (part.as_ten_thousandths() * 1000).checked_div(whole.as_ten_thousandths().max(0)) {
        Some(share) => u16::try_from(share).unwrap_or(u16::MAX),
        None if part.is_zero() => 0,
        None => u16::MAX,
    }
}

/// The entry for a pod on a node that has `capacity` of `resource`.
fn pod_share(pod: &PodStatusLine, workload: &WorkloadStatus, resource: &str, capacity: Quantity) -> PodShare {
    let spec = workload.pod_specs.get(pod.spec.index());
    PodShare {
        name: pod.name.clone(),
        share: spec.map_or(0, |spec| thousandths(spec.requests.get(resource), capacity)),
        placeholder: spec.is_some_and(|spec| spec.priority < 0),
    }
}

/// Hides the jitter between observations, which would otherwise make a machine change in every dashboard.
fn round_up_to_second(at: Timestamp) -> Timestamp {
    Timestamp(at.0.div_ceil(1000) * 1000)
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}
