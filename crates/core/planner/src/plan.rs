//! The plan, and the list of steps that make it.

use crate::attempts::recheck;
use crate::draft::Draft;
use crate::evidence::cluster::{self, View};
use crate::evidence::ownership;
use crate::memory::former_offerings;
use crate::memory::{KubeMemory, Memory};
use crate::ray::sizes::Sizes;
use crate::reason::Reason;
use crate::report::Report;
use crate::report::pool_rows;
use crate::shortlist;
use crate::snapshot::Snapshot;
use crate::snapshot::addresses;
use crate::steps;
use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{InstanceId, NodeId, OfferingId, PoolRef, ProviderId, Timestamp, WorkloadState};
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
    pub pool: OfferingId,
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
    Pool(PoolRef),
    /// One record.
    Instance(InstanceId),
    /// One node.
    Node(NodeId),
    /// A piece of demand, in words.
    Demand(String),
    /// A record of an observation, in words.
    Record(String),
}

impl Subject {
    /// The subject as [`Memory::reported`] stores it. With another text, an upgrade would repeat every note.
    pub(crate) fn stored_key(&self) -> String {
        let (kind, name) = match self {
            Self::Workload => return "Workload".into(),
            Self::Provider(provider) => ("Provider", provider.as_str()),
            Self::Pool(pool) => ("Pool", pool.as_str()),
            Self::Instance(instance) => ("Instance", instance.as_str()),
            Self::Node(node) => ("Node", node.as_str()),
            Self::Demand(demand) => ("Demand", demand.as_str()),
            Self::Record(record) => ("Record", record.as_str()),
        };
        alloc::format!("{kind}({name:?})")
    }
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
/// A workload that cannot be observed gets an empty plan, and one that may be another cluster only has its records
/// follow the providers. If a provider cannot be listed, its offerings stay as they are.
pub fn plan(snapshot: &Snapshot) -> Plan {
    let shortlisted = shortlist::of(snapshot);
    let mut plan = plan_with(&shortlisted);
    if shortlisted.offerings.len() < snapshot.offerings.len() {
        shortlist::complete(&mut plan.report, &snapshot.offerings);
    }
    pool_rows::gather(
        &mut plan.report,
        &snapshot.offerings,
        plan.memory.as_ref().unwrap_or(&snapshot.memory),
    );
    plan
}

fn plan_with(snapshot: &Snapshot) -> Plan {
    let plan = draft_plan(snapshot);
    if snapshot.policy.is_shadow() { steps::only_say(plan, &snapshot.memory) } else { plan }
}

fn draft_plan(snapshot: &Snapshot) -> Plan {
    let view = cluster::view(snapshot);
    let (snapshot, unowned) = ownership::separate(snapshot, &view);
    let mut snapshot = addresses::match_nodes(snapshot);
    if snapshot.policy.is_shadow() && snapshot.policy.kubernetes().is_none() {
        snapshot = Cow::Owned(snapshot.into_owned().with_all_workers_as_ours());
    }
    let sizes = Sizes::of(&snapshot);
    let snapshot = &*sizes.fill(snapshot);
    let mut draft = Draft::new(snapshot);
    draft.report.unowned = unowned;
    if snapshot.policy.shutdown.is_some() {
        return shut_down(draft, &view);
    }
    let Some((state, seen_at)) = snapshot.seen() else {
        return draft.unobserved();
    };
    // First what was observed, then what follows from it.
    steps::session(&mut draft, state, &view);
    steps::machines(&mut draft, state);
    match &view {
        View::Disputed(dispute) => steps::dispute(&mut draft, dispute),
        _ => {
            steps::confirm(&mut draft, &view);
            decide(&mut draft, state, seen_at, sizes);
        }
    }
    steps::report_holds(&mut draft);
    steps::spend(&mut draft);
    steps::forget(&mut draft);
    former_offerings::remember(&mut draft);
    draft.finish()
}

/// The steps that rely on the observed cluster being the right one.
fn decide(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp, sizes: Sizes) {
    steps::nodes(draft, state, seen_at);
    steps::outcomes(draft);
    steps::overdue(draft);
    if draft.has_cancelled_a_drain() {
        // Another node may have started on the machine meanwhile.
        steps::nodes(draft, state, seen_at);
    }
    steps::take_back(draft);
    steps::drain(draft, seen_at);
    recheck::conclude(draft, seen_at);
    steps::scale(draft, state, seen_at);
    sizes.review(draft);
    steps::terminate(draft);
    steps::launch(draft);
    recheck::begin(draft);
    steps::reclaim(draft, seen_at);
    steps::install(draft);
    steps::shadow(draft);
    steps::review_overrides(draft);
    steps::say(draft);
    steps::idle_stop(draft, state, seen_at);
}

/// Ends everything. While their cluster cannot be observed, the machines have until the deadline.
fn shut_down(mut draft: Draft<'_>, view: &View) -> Plan {
    let snapshot = draft.snapshot;
    let due = snapshot.policy.shutdown_is_due(snapshot.now);
    let unobserved = WorkloadState::default();
    if let Some((state, _)) = snapshot.seen() {
        steps::session(&mut draft, state, view);
    }
    let seen = snapshot.seen().filter(|_| !matches!(view, View::Disputed(_)));
    steps::machines(&mut draft, seen.map_or(&unobserved, |(state, _)| state));
    if let Some((state, seen_at)) = seen {
        steps::confirm(&mut draft, view);
        steps::nodes(&mut draft, state, seen_at);
    } else if let View::Disputed(dispute) = view {
        draft.report.hold = Some(dispute.why.clone());
    }
    steps::outcomes(&mut draft);
    // In another cluster, the machines that are found would time out as if they had never joined.
    if due && !draft.memory.identity.disputed || seen.is_some() {
        steps::overdue(&mut draft);
    }
    steps::shutdown(&mut draft, due);
    steps::terminate(&mut draft);
    steps::report_holds(&mut draft);
    steps::spend(&mut draft);
    steps::forget(&mut draft);
    former_offerings::remember(&mut draft);
    draft.finish()
}

#[cfg(test)]
mod tests {
    use super::Subject;

    #[test]
    fn subjects_keep_their_stored_keys() {
        for (subject, key) in [
            (Subject::Workload, "Workload"),
            (Subject::Provider("aws".into()), r#"Provider("aws")"#),
            (Subject::Pool("gpu/spot".into()), r#"Pool("gpu/spot")"#),
            (Subject::Instance("i-1".into()), r#"Instance("i-1")"#),
            (Subject::Node("node-1".into()), r#"Node("node-1")"#),
            (Subject::Demand(r#"{"CPU": 1}"#.into()), r#"Demand("{\"CPU\": 1}")"#),
            (Subject::Record("pod web".into()), r#"Record("pod web")"#),
        ] {
            assert_eq!(subject.stored_key(), key);
        }
    }
}
