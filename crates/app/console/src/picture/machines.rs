//! Machines, and what runs on them.

use crate::language::Coded;
use crate::read_model::Counters;
use ostler_lifecycle::StateName;
use ostler_model::{CloudId, Millis, Node, NodeId, NodeStatus, Quantity, Resources, Timestamp};
use ostler_planner::{InstanceReport, Reason, Vocabulary};
use ostler_wire::{NodeStatusLine, PodStatusLine, Status, WorkloadStatus};
use serde::Serialize;
use std::collections::{BTreeMap, HashMap};

/// Machines that are drawn.
const DRAWN_MAX: usize = 20_000;
/// With more machines than this, the page draws a map, and what runs on each of them is left out.
const DETAILED_MAX: usize = 200;
/// What is shown on one machine, the largest first.
const PARTS_MAX: usize = 40;

/// One machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Machine {
    /// By which `explain` finds it: `instance:i-1`, or `node:…` if Ostler did not launch it.
    id: String,
    /// What its users call it.
    name: String,
    workload: String,
    pool: String,
    pub(crate) phase: Phase,
    #[serde(skip_serializing_if = "Option::is_none")]
    since: Option<Timestamp>,
    /// While it boots: when it should be ready, going by those before it.
    #[serde(skip_serializing_if = "Option::is_none")]
    ready_at: Option<Timestamp>,
    /// How much is in use of the resource that is used most, in thousandths.
    load: u16,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    parts: Vec<Part>,
    /// Parts that are not listed.
    #[serde(skip_serializing_if = "is_zero")]
    more: usize,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    protected: bool,
    /// The Polars scheduler asked to keep it, which is all that is known of its use.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    busy: bool,
    /// Why it waits, stays or goes.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<Coded>,
    /// When it goes if nothing needs it until then.
    #[serde(skip_serializing_if = "Option::is_none")]
    goes_at: Option<Timestamp>,
}

/// Where a machine is in its life, as far as it looks different.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    Queued,
    Booting,
    Ready,
    NotReady,
    Cordoned,
    Draining,
    Ending,
    Failed,
}

/// A pod on a machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Part {
    name: String,
    /// Of the machine, in thousandths.
    share: u16,
    /// It only keeps room for others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    placeholder: bool,
}

/// Draws the machines of all workloads.
pub(super) struct Machines<'s> {
    status: &'s Status,
    counters: &'s Counters,
    is_detailed: bool,
}

impl<'s> Machines<'s> {
    pub(super) fn new(status: &'s Status, counters: &'s Counters) -> Self {
        let count: usize = status.workloads.iter().map(|workload| workload.nodes.len()).sum();
        Self { status, counters, is_detailed: count <= DETAILED_MAX }
    }

    pub(super) fn drawn(&self) -> BTreeMap<String, Machine> {
        let all = self.status.workloads.iter().flat_map(|workload| self.of(workload));
        all.take(DRAWN_MAX).map(|machine| (format!("{}/{}", machine.workload, machine.id), machine)).collect()
    }

    /// Ostler's own machines, then nodes that others look after.
    fn of(&self, workload: &'s WorkloadStatus) -> Vec<Machine> {
        let mut nodes = Nodes::of(workload);
        let records = workload.report.iter().flat_map(|report| &report.instances);
        let mut machines: Vec<Machine> =
            records.map(|record| self.recorded(record, workload, &mut nodes)).collect();
        let others = workload.nodes.iter().filter(|line| nodes.by_id.contains_key(&line.node.id));
        let living = others.filter(|line| line.node.status != NodeStatus::Dead);
        machines.extend(living.map(|line| self.foreign(line, workload, &nodes)));
        machines
    }

    fn recorded(&self, record: &InstanceReport, of: &WorkloadStatus, nodes: &mut Nodes<'s>) -> Machine {
        let line = nodes.take(record);
        let phase = phase(record.state, line);
        let kept = record.kept.map(|why| Reason::Kept { why });
        let why = [&record.closed, &record.reason, &kept].into_iter().find_map(Option::as_ref);
        let target = of.report.as_ref().and_then(|report| report.target.as_ref()?.target.as_ref());
        let machine = Machine {
            id: format!("instance:{}", record.instance),
            name: line.map_or_else(|| record.instance.to_string(), |line| name(&line.node, of)),
            workload: of.workload.to_string(),
            pool: record.pool.to_string(),
            phase,
            since: Some(record.since),
            ready_at: (phase == Phase::Booting).then(|| self.ready_at(record, of)).flatten(),
            load: 0,
            parts: Vec::new(),
            more: 0,
            protected: of
                .report
                .as_ref()
                .is_some_and(|report| report.overrides.protected.contains(&record.instance)),
            busy: target.is_some_and(|target| target.request.keep.contains(&record.instance)),
            why: why.map(|why| Coded::new(why, Vocabulary::of_kind(&of.kind), self.status.at)),
            goes_at: record.goes_at.filter(|_| self.is_detailed).map(full_second),
        };
        self.filled(machine, line, of, nodes)
    }

    fn foreign(&self, line: &NodeStatusLine, of: &WorkloadStatus, nodes: &Nodes<'s>) -> Machine {
        let node = &line.node;
        let phase = match node.status {
            NodeStatus::NotReady => Phase::NotReady,
            NodeStatus::Draining | NodeStatus::Drained => Phase::Draining,
            _ if line.cordoned => Phase::Cordoned,
            _ => Phase::Ready,
        };
        let machine = Machine {
            id: format!("node:{}", node.id),
            name: name(node, of),
            workload: of.workload.to_string(),
            pool: node.pool.as_ref().map(ToString::to_string).unwrap_or_default(),
            phase,
            since: None,
            ready_at: None,
            load: 0,
            parts: Vec::new(),
            more: 0,
            protected: false,
            busy: false,
            why: None,
            goes_at: None,
        };
        self.filled(machine, Some(line), of, nodes)
    }

    /// With what runs on its node.
    fn filled(
        &self,
        machine: Machine,
        line: Option<&NodeStatusLine>,
        of: &WorkloadStatus,
        nodes: &Nodes<'s>,
    ) -> Machine {
        let Some(line) = line else { return machine };
        let pods = nodes.pods.get(&line.node.id).map_or(&[][..], Vec::as_slice);
        let (resource, load) = busiest(&line.node, pods, of);
        if !self.is_detailed {
            return Machine { load, ..machine };
        }
        let total = line.node.total.get(resource);
        let mut parts: Vec<Part> = pods.iter().map(|pod| part(pod, of, resource, total)).collect();
        parts.sort_by(|a, b| a.placeholder.cmp(&b.placeholder).then(b.share.cmp(&a.share)));
        let more = parts.len().saturating_sub(PARTS_MAX);
        parts.truncate(PARTS_MAX);
        Machine { load, parts, more, ..machine }
    }

    /// The mean time that nodes of the pool took so far says when this one will be there.
    fn ready_at(&self, record: &InstanceReport, of: &WorkloadStatus) -> Option<Timestamp> {
        let pool = (of.workload.to_string(), record.pool.to_string());
        let launches = self.counters.launches.get(&pool).filter(|launches| launches.joined > 0)?;
        let mean = launches.join_seconds * 1000.0 / launches.joined as f64;
        Some(record.since + Millis(mean as u64))
    }
}

/// The nodes of a workload that no machine has claimed yet.
struct Nodes<'s> {
    by_id: HashMap<&'s NodeId, &'s NodeStatusLine>,
    /// A node that boots has a machine before its record knows it.
    by_cloud: HashMap<&'s CloudId, &'s NodeStatusLine>,
    pods: HashMap<&'s NodeId, Vec<&'s PodStatusLine>>,
}

impl<'s> Nodes<'s> {
    fn of(workload: &'s WorkloadStatus) -> Self {
        let mut pods: HashMap<&NodeId, Vec<&PodStatusLine>> = HashMap::new();
        for pod in &workload.pods {
            if let Some(node) = &pod.node {
                pods.entry(node).or_default().push(pod);
            }
        }
        let by_cloud = workload.nodes.iter().filter_map(|line| Some((line.node.cloud.as_ref()?, line)));
        Self {
            by_id: workload.nodes.iter().map(|line| (&line.node.id, line)).collect(),
            by_cloud: by_cloud.collect(),
            pods,
        }
    }

    fn take(&mut self, record: &InstanceReport) -> Option<&'s NodeStatusLine> {
        let by_cloud = || self.by_cloud.get(record.cloud.as_ref()?).copied();
        let line = record.node.as_ref().and_then(|id| self.by_id.get(id).copied()).or_else(by_cloud)?;
        self.by_id.remove(&line.node.id);
        Some(line)
    }
}

fn phase(state: StateName, line: Option<&NodeStatusLine>) -> Phase {
    use StateName as S;
    match state {
        S::Queued => Phase::Queued,
        S::Requested | S::Allocated | S::Installing => Phase::Booting,
        S::Running if line.is_some_and(|line| line.node.status == NodeStatus::NotReady) => Phase::NotReady,
        S::Running if line.is_some_and(|line| line.cordoned) => Phase::Cordoned,
        S::Running => Phase::Ready,
        S::DrainRequested | S::Draining | S::UndrainRequested | S::Drained => Phase::Draining,
        S::Terminating | S::Terminated => Phase::Ending,
        S::AllocationFailed | S::AllocationTimedOut | S::InstallFailed | S::TerminationFailed => {
            Phase::Failed
        }
    }
}

/// Nodes of Kubernetes and Polars have names. Ray's have long numbers, and people go by the address.
fn name(node: &Node, of: &WorkloadStatus) -> String {
    let has_name = of.kind != "ray" || node.address.is_empty();
    if has_name { node.id.to_string() } else { node.address.clone() }
}

/// The resource that is used most, and how much of it.
fn busiest<'n>(node: &'n Node, pods: &[&PodStatusLine], of: &WorkloadStatus) -> (&'n str, u16) {
    let requested = |name: &str| -> Quantity {
        let each = pods.iter().filter_map(|pod| of.pod_specs.get(pod.spec.index()));
        Quantity::ten_thousandths(each.map(|spec| spec.requests.get(name).as_ten_thousandths()).sum())
    };
    let used = |name: &str, total: Quantity| match of.kind.as_str() {
        "kubernetes" => requested(name),
        _ => total.saturating_sub(node.available.get(name)),
    };
    let shares = limiting(&node.total).map(|(name, total)| (name, share(used(name, total), total)));
    shares.max_by_key(|(_, share)| *share).unwrap_or(("", 0))
}

/// Resources that fill a machine. Ray marks each node with one that only it has (`node:10.0.0.1`).
pub(super) fn limiting(total: &Resources) -> impl Iterator<Item = (&str, Quantity)> {
    let counts = |name: &str| !name.starts_with("node:") && !["pods", "object_store_memory"].contains(&name);
    total.iter().map(|(name, total)| (&**name, total)).filter(move |(name, _)| counts(name))
}

/// In thousandths. Whatever asks for something that is not there asks for too much.
pub(super) fn share(part: Quantity, whole: Quantity) -> u16 {
    let share = (part.as_ten_thousandths() * 1000).checked_div(whole.as_ten_thousandths().max(0));
    u16::try_from(share.unwrap_or(if part.is_zero() { 0 } else { i128::MAX })).unwrap_or(u16::MAX)
}

fn part(pod: &PodStatusLine, of: &WorkloadStatus, resource: &str, total: Quantity) -> Part {
    let spec = of.pod_specs.get(pod.spec.index());
    Part {
        name: pod.name.clone(),
        share: spec.map_or(0, |spec| share(spec.requests.get(resource), total)),
        placeholder: spec.is_some_and(|spec| spec.priority < 0),
    }
}

/// Each look measures a little differently.
fn full_second(at: Timestamp) -> Timestamp {
    Timestamp(at.0.div_ceil(1000) * 1000)
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}
