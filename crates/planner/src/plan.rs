//! The plan, and the list of steps that make it.

use crate::addresses;
use crate::draft::Draft;
use crate::former_pools;
use crate::memory::{KubeMemory, Memory};
use crate::ownership;
use crate::reason::Reason;
use crate::report::Report;
use crate::sizes::Sizes;
use crate::snapshot::Snapshot;
use crate::steps;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{InstanceId, NodeId, PoolId, ProviderId, WorkloadState};
use serde::{Deserialize, Serialize};

/// What should happen. It is committed as a whole or not at all.
#[must_use]
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Facts and decisions, in order.
    pub steps: Vec<Step>,
    /// New and changed records, as they are after the steps.
    pub changed: Vec<Instance>,
    /// Final records to delete.
    pub forgotten: Vec<InstanceId>,
    /// The new memory, if it changed.
    pub memory: Option<Memory>,
    /// Notes for the log and the journal, each written once.
    pub notes: Vec<Note>,
    /// The complete state, for people and for the workload.
    pub report: Report,
}

impl Plan {
    /// Is there nothing to commit?
    pub fn is_empty(&self) -> bool {
        self.changed.is_empty() && self.forgotten.is_empty() && self.memory.is_none()
    }

    /// Does it change nothing except for the nodes that the next plan begins with?
    pub fn is_quiet(&self, before: &Memory) -> bool {
        let is_as_before = |after: &Memory| {
            let kube = KubeMemory { turn: before.kube.turn.clone(), ..after.kube.clone() };
            Memory { kube, ..after.clone() } == *before
        };
        self.changed.is_empty() && self.forgotten.is_empty() && self.memory.as_ref().is_none_or(is_as_before)
    }
}

/// One change of one record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The record.
    pub instance: InstanceId,
    pub pool: PoolId,
    /// What happened to it; `None` for a new record.
    pub event: Option<Event>,
    pub reason: Reason,
}

/// Something to report that changes no record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// What it is about.
    pub subject: Subject,
    /// How bad it is.
    pub severity: Severity,
    /// What to report.
    pub reason: Reason,
}

/// What a note is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    /// The workload as a whole.
    Workload,
    /// One provider.
    Provider(ProviderId),
    /// One pool.
    Pool(PoolId),
    /// One record.
    Instance(InstanceId),
    /// One node.
    Node(NodeId),
    /// A piece of demand, in words.
    Demand(String),
    /// A record of an observation, in words.
    Record(String),
}

/// How bad a note is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Good to know.
    Info,
    /// Needs attention, but not at once.
    Warning,
    /// Something does not work.
    Error,
}

/// Plans one workload. It never fails, and the order of the lists in the snapshot does not matter. Planning again after
/// a plan was applied changes nothing, except at a limit: there the next plan may add to this one.
///
/// A workload that cannot be observed gets an empty plan. If a provider cannot be listed, its pools stay as they are.
pub fn plan(snapshot: &Snapshot) -> Plan {
    let (snapshot, unowned) = ownership::separate(snapshot);
    let snapshot = addresses::match_nodes(snapshot);
    let sizes = Sizes::of(&snapshot);
    let snapshot = &*sizes.fill(snapshot);
    let mut draft = Draft::new(snapshot);
    draft.report.unowned = unowned;
    if snapshot.policy.shutdown.is_some() {
        return shut_down(draft);
    }
    let Some((state, seen_at)) = snapshot.seen() else {
        return draft.unobserved();
    };
    // First what was observed, then what follows from it.
    steps::session(&mut draft, state);
    steps::machines(&mut draft, state);
    steps::nodes(&mut draft, state, seen_at);
    steps::outcomes(&mut draft);
    steps::overdue(&mut draft);
    if draft.has_cancelled_a_drain() {
        // Another node may have started on the machine meanwhile.
        steps::nodes(&mut draft, state, seen_at);
    }
    steps::drain(&mut draft, seen_at);
    steps::scale(&mut draft, state, seen_at);
    sizes.review(&mut draft);
    steps::terminate(&mut draft);
    steps::launch(&mut draft);
    steps::reclaim(&mut draft, seen_at);
    steps::install(&mut draft);
    steps::review_overrides(&mut draft);
    steps::say(&mut draft);
    steps::idle_stop(&mut draft, state, seen_at);
    steps::spend(&mut draft);
    steps::forget(&mut draft);
    former_pools::remember(&mut draft);
    if snapshot.policy.is_shadow() {
        return draft.only_say();
    }
    draft.finish()
}

/// Ends everything. While the workload cannot be observed, its machines have until the deadline.
fn shut_down(mut draft: Draft<'_>) -> Plan {
    let snapshot = draft.snapshot;
    let due = snapshot.policy.shutdown_is_due(snapshot.now);
    if let Some((state, seen_at)) = snapshot.seen() {
        steps::session(&mut draft, state);
        steps::machines(&mut draft, state);
        steps::nodes(&mut draft, state, seen_at);
    } else {
        steps::machines(&mut draft, &WorkloadState::default());
    }
    steps::outcomes(&mut draft);
    if due || snapshot.seen().is_some() {
        steps::overdue(&mut draft);
    }
    steps::shutdown(&mut draft, due);
    steps::terminate(&mut draft);
    steps::spend(&mut draft);
    steps::forget(&mut draft);
    former_pools::remember(&mut draft);
    draft.finish()
}
