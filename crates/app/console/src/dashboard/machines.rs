//! The machines that the web console displays, each with its phase, its utilization and its pods.
//!
//! An *instance record* is Ostler's stored state of a machine that it manages, and a *node* is what the workload
//! reports once the machine has joined. Nodes without a record are displayed too.

use crate::inventory::{MachineKind, PodShare, Row, preview_text};
use crate::language::{BilingualText, CodedText};
use crate::read_model::Counters;
use ostler_lifecycle::StateName;
use ostler_model::{Millis, Node, NodeStatus, Price, Timestamp};
use ostler_planner::{HoldReason, InstanceReport, Reason, Vocabulary};
use ostler_wire::{NodeStatusLine, Status, WorkloadStatus};
use serde::Serialize;
use std::collections::BTreeMap;

/// The maximum number of machines in a dashboard.
const MACHINES_MAX: usize = 20_000;
/// With more nodes than this, pods are omitted, and the web console asks for those of the nodes that a user opens.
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
    /// The name of the machine's pool, without the offering. Empty for a node of no pool.
    pool_name: String,
    #[serde(flatten)]
    kind: MachineKind,
    /// The price per hour, in millionths of the currency unit. `None` if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    price: Option<Price>,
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
    /// The earliest time at which the machine is removed if it stays unneeded.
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

/// Builds the [`Machine`]s of all workloads.
pub(super) struct MachineBuilder<'s> {
    status: &'s Status,
    counters: &'s Counters,
    /// Whether there are few enough nodes to include their pods.
    is_detailed: bool,
}

impl<'s> MachineBuilder<'s> {
    pub(super) fn new(status: &'s Status, counters: &'s Counters) -> Self {
        let node_count: usize = status.workloads.iter().map(|workload| workload.nodes.len()).sum();
        Self { status, counters, is_detailed: node_count <= DETAILED_NODES_MAX }
    }

    /// Up to [`MACHINES_MAX`] machines, by `WORKLOAD/ID`. `rows` has a list for each workload of the status.
    pub(super) fn build_all(&self, rows: &[Vec<Row<'_>>]) -> BTreeMap<String, Machine> {
        let mut machines = BTreeMap::new();
        for (workload, rows) in self.status.workloads.iter().zip(rows) {
            for row in rows.iter().take(MACHINES_MAX - machines.len()) {
                let machine = self.machine(row, workload);
                machines.insert(format!("{}/{}", machine.workload, machine.id), machine);
            }
        }
        machines
    }

    fn machine(&self, row: &Row<'_>, workload: &WorkloadStatus) -> Machine {
        let mut pods = if self.is_detailed { row.pod_shares() } else { Vec::new() };
        let omitted_pods = pods.len().saturating_sub(PODS_MAX);
        pods.truncate(PODS_MAX);

        let node = row.line.map(|line| &line.node);
        let mut machine = Machine {
            id: node.map(|node| format!("node:{}", node.id)).unwrap_or_default(),
            name: node.map(|node| display_name(node, workload)).unwrap_or_default(),
            workload: workload.workload.to_string(),
            pool: node.and_then(|node| node.offering.as_ref()).map(ToString::to_string).unwrap_or_default(),
            pool_name: row.pool.to_owned(),
            kind: row.kind.clone(),
            price: row.price,
            phase: row.line.map_or(Phase::Ready, unmanaged_phase),
            since: None,
            ready_at: None,
            load: row.load().unwrap_or(0),
            pods,
            omitted_pods,
            protected: false,
            busy: false,
            reason: None,
            removal_at: None,
        };
        if let Some(record) = row.record {
            self.add_record(&mut machine, record, row.line, workload);
        } else if let Some(preview) = row.preview() {
            let code = Reason::WorkloadHeld { why: HoldReason::Shadow }.code();
            let text = BilingualText::new(|language| preview_text(preview, self.status.at, language));
            machine.reason = Some(CodedText { code, text });
        }
        machine
    }

    /// Adds what the latest plan reports about a managed machine. `line` is the machine's node, if it has one.
    fn add_record(
        &self,
        machine: &mut Machine,
        record: &InstanceReport,
        line: Option<&NodeStatusLine>,
        workload: &WorkloadStatus,
    ) {
        machine.id = format!("instance:{}", record.instance);
        if line.is_none() {
            machine.name = record.instance.to_string();
        }
        machine.pool = record.offering.to_string();
        machine.phase = managed_phase(record.state, line);
        machine.since = Some(record.since);
        if machine.phase == Phase::Booting {
            machine.ready_at = self.estimate_ready_time(record, workload);
        }

        // Show one reason: why the node is tainted to keep new pods away (`closed`), or else the reason for the
        // record's state, or else why a Ray or Polars worker is not removed (`kept`).
        let kept = record.kept.map(|why| Reason::Kept { why });
        let reason = record.closed.as_ref().or(record.reason.as_ref()).or(kept.as_ref());
        let vocabulary = Vocabulary::from_kind(&workload.kind);
        machine.reason = reason.map(|reason| CodedText::new(reason, vocabulary, self.status.at));
        machine.removal_at = record.removal_at.map(round_up_to_second);

        let Some(report) = &workload.report else { return };
        machine.protected = report.overrides.protected.contains(&record.instance);
        // The latest request of a Polars scheduler names the workers to keep.
        let target = report.target.as_ref().and_then(|target| target.target.as_ref());
        machine.busy = target.is_some_and(|target| target.request.keep.contains(&record.instance));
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

/// The phase of a node that has no instance record.
const fn unmanaged_phase(line: &NodeStatusLine) -> Phase {
    match line.node.status {
        NodeStatus::NotReady => Phase::NotReady,
        NodeStatus::Draining | NodeStatus::Drained => Phase::Draining,
        _ if line.cordoned => Phase::Cordoned,
        _ => Phase::Ready,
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

/// Hides the jitter between observations, which would otherwise make a machine change in every dashboard.
fn round_up_to_second(at: Timestamp) -> Timestamp {
    Timestamp(at.0.div_ceil(1000) * 1000)
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}
