//! Turns a committed plan into messages for three audiences: entries for the journal, events for the workload's users
//! (such as Ray's cluster events), and lines for Ostler's own log.
//!
//! The journal is the log of decisions in Ostler's store. A plan consists of *steps*, each of which creates or changes
//! the record of one machine, and *notes*, which are its other findings, such as warnings. A [`Vocabulary`] selects the
//! terms of Ray, Kubernetes or Polars.

use crate::clock::now;
use ostler_console::{PlanFormatter, PlanMessage};
use ostler_lifecycle::{Event as Transition, StateName};
use ostler_model::{OfferingId, Timestamp, WorkloadId, pluralize};
use ostler_planner::{Note, Plan, Reason, Severity, Step, Subject, Vocabulary};
use ostler_store::JournalEntry;
use ostler_workload::{Event, Severity as EventSeverity};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// Creates a journal entry for each step and each note of a plan. An entry has a message for people, and the step or
/// note as JSON for programs.
pub(crate) fn journal_entries(plan: &Plan, formatter: &PlanFormatter) -> Vec<JournalEntry> {
    let at = now();
    // `PlanFormatter::messages` has the same order: first the steps, then the notes.
    let json = plan.steps.iter().map(to_json).chain(plan.notes.iter().map(to_json));

    let mut entries = Vec::new();
    for (PlanMessage { kind, id, code, message, .. }, data) in formatter.messages(plan).zip(json) {
        let subject = ostler_store::Subject { kind: kind.to_owned(), id };
        entries.push(JournalEntry { at, subject, code: code.to_owned(), message, data });
    }
    entries
}

fn to_json<T: serde::Serialize>(value: &T) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// The events that a workload's users should see: nodes that are added or removed, failed launches, demand that no pool
/// can take, problems of providers, and warnings of `idle_stop`.
pub(crate) fn workload_events(plan: &Plan, vocabulary: Vocabulary) -> Vec<Event> {
    // Identical changes share one event, such as "Adding 3 nodes of pool general".
    let mut counts: BTreeMap<NodeChange, u64> = BTreeMap::new();
    for step in &plan.steps {
        if let Some(change) = NodeChange::from_step(step, plan, vocabulary) {
            *counts.entry(change).or_default() += 1;
        }
    }

    let at = now();
    let mut events = Vec::new();
    for (change, count) in counts {
        events.push(change.into_event(count, vocabulary, at));
    }
    for text in infeasible_demand_messages(plan, vocabulary) {
        events.push(Event { at, severity: EventSeverity::Warning, text });
    }
    for note in &plan.notes {
        if let Subject::Provider(id) = &note.subject {
            let text = format!("Provider {id}: {}.", note.reason.text(vocabulary, plan.report.at));
            events.push(Event { at, severity: event_severity(note.severity), text });
        }
    }
    for note in plan.notes.iter().filter(|note| is_idle_stop(note)) {
        let text = format!("Idle stop: {}.", note.reason.text(vocabulary, plan.report.at));
        events.push(Event { at, severity: EventSeverity::Warning, text });
    }
    events
}

/// A change to one node that is reported to users. Events appear in the sort order of this type.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct NodeChange {
    kind: ChangeKind,
    /// The node's kind of machine, which messages call its pool or node type.
    offering: OfferingId,
    /// The reason, as it appears in the message.
    why: String,
}

/// What has happened to the node of a [`NodeChange`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ChangeKind {
    Adding,
    LaunchFailed,
    LaunchCancelled,
    Removing,
    /// The machine has disappeared although Ostler did not terminate it.
    Lost,
}

impl NodeChange {
    /// The change that a step of `plan` makes. `None` for steps that users need not be told about.
    fn from_step(step: &Step, plan: &Plan, vocabulary: Vocabulary) -> Option<Self> {
        let (kind, why) = match (&step.event, &step.reason) {
            // A step without a transition creates a record, which queues a launch.
            (None, Reason::Wanted { cause }) => {
                (ChangeKind::Adding, vocabulary.launch_cause(*cause).to_owned())
            }
            (Some(Transition::LaunchFailed { failure }), _) => {
                (ChangeKind::LaunchFailed, failure.to_string())
            }
            (Some(Transition::Withdrawn { cause }), _) => {
                (ChangeKind::LaunchCancelled, vocabulary.removal_cause(*cause).to_owned())
            }
            (Some(Transition::DrainRequested { cause, .. }), _) => {
                (ChangeKind::Removing, vocabulary.removal_cause(*cause).to_owned())
            }
            (Some(Transition::TerminationRequested { cause }), _)
                if !is_removal_already_reported(step, plan) =>
            {
                (ChangeKind::Removing, vocabulary.removal_cause(*cause).to_owned())
            }
            (Some(Transition::MachineGone { .. }), reason @ Reason::MachineVanished) => {
                (ChangeKind::Lost, reason.text(vocabulary, plan.report.at))
            }
            _ => return None,
        };
        Some(Self { kind, offering: step.offering.clone(), why })
    }

    /// The event that reports this change for `count` nodes.
    fn into_event(self, count: u64, vocabulary: Vocabulary, at: Timestamp) -> Event {
        let Self { kind, offering, why } = self;
        let nodes = match vocabulary {
            Vocabulary::Ray => format!("{} of type {offering}", vocabulary.nodes(count)),
            Vocabulary::Kubernetes | Vocabulary::Polars => {
                format!("{} of pool {offering}", vocabulary.nodes(count))
            }
        };
        let (severity, text) = match kind {
            ChangeKind::Adding => (EventSeverity::Info, format!("Adding {nodes} {why}.")),
            ChangeKind::LaunchFailed => (EventSeverity::Error, format!("Failed to launch {nodes}: {why}.")),
            ChangeKind::LaunchCancelled => {
                (EventSeverity::Info, format!("Cancelled the launch of {nodes}: {why}."))
            }
            ChangeKind::Removing => (EventSeverity::Info, format!("Removing {nodes}: {why}.")),
            ChangeKind::Lost => (EventSeverity::Warning, format!("Lost {nodes}: {why}.")),
        };
        Event { at, severity, text }
    }
}

/// Whether the removal that a termination step belongs to was reported before: when the node's drain began, or at an
/// earlier attempt to terminate the machine.
fn is_removal_already_reported(step: &Step, plan: &Plan) -> bool {
    let Some(record) = plan.changed.iter().find(|record| *record.id() == step.instance) else { return false };

    // Only the states since the node was last running count, because an earlier drain was cancelled.
    let states: Vec<_> = record
        .history()
        .iter()
        .rev()
        .map(|entered| entered.state)
        .take_while(|state| *state != StateName::Running)
        .collect();
    let terminations = states.iter().filter(|state| **state == StateName::Terminating).count();
    terminations > 1 || states.contains(&StateName::DrainRequested)
}

/// Requests that no pool can take, for the same kinds of reasons.
struct InfeasibleGroup<'a> {
    /// The description of the first request, which the message shows as an example.
    first_request: &'a str,
    first_reason: &'a Reason,
    /// How many further requests the group has.
    others: usize,
}

/// The messages about demand that no pool can take now. A Ray driver may ask for hundreds of resource shapes, so
/// requests that wait for the same kinds of reasons share one message.
fn infeasible_demand_messages(plan: &Plan, vocabulary: Vocabulary) -> Vec<String> {
    let mut groups: BTreeMap<String, InfeasibleGroup<'_>> = BTreeMap::new();
    for note in &plan.notes {
        let Subject::Demand(request) = &note.subject else { continue };
        let Reason::Infeasible { why } = &note.reason else { continue };
        match groups.entry(vocabulary.unfit_grouping_key(why)) {
            Entry::Occupied(mut group) => group.get_mut().others += 1,
            Entry::Vacant(entry) => {
                entry.insert(InfeasibleGroup {
                    first_request: request,
                    first_reason: &note.reason,
                    others: 0,
                });
            }
        }
    }

    let mut messages = Vec::new();
    for group in groups.into_values() {
        let others = match group.others {
            0 => String::new(),
            count => format!(" and {}", pluralize(count, "other request")),
        };
        messages.push(format!(
            "{}{others}: {}.",
            group.first_request,
            group.first_reason.text(vocabulary, plan.report.at)
        ));
    }
    messages
}

/// Whether a note announces that `idle_stop` stops the cluster, now or soon.
const fn is_idle_stop(note: &Note) -> bool {
    matches!(note.reason, Reason::IdleWarning { .. } | Reason::IdleStop { .. })
}

/// Converts the severity of a planner's note to that of a workload's event.
const fn event_severity(severity: Severity) -> EventSeverity {
    match severity {
        Severity::Info => EventSeverity::Info,
        Severity::Warning => EventSeverity::Warning,
        Severity::Error => EventSeverity::Error,
    }
}

/// Logs a plan: its [`workload_events`], each of its steps, and the notes that the events do not cover.
pub(crate) fn log_plan(workload: &WorkloadId, plan: &Plan, formatter: &PlanFormatter, events: &[Event]) {
    let vocabulary = formatter.vocabulary;
    for event in events {
        log_message(workload, event.severity, &event.text);
    }

    // Single steps are debug output, unless the provider has details on why their machine has failed.
    for step in &plan.steps {
        let instance = &step.instance;
        let code = step.reason.code();
        let text = formatter.step_message(step, plan);
        if formatter.failures.contains_key(instance) {
            tracing::warn!(%workload, %instance, "{text} [{code}]");
        } else {
            tracing::debug!(%workload, %instance, "{text} [{code}]");
        }
    }

    for note in &plan.notes {
        let prefix = match &note.subject {
            // The events already cover demand, providers and `idle_stop`.
            Subject::Demand(_) | Subject::Provider(_) => continue,
            _ if is_idle_stop(note) => continue,
            Subject::Workload | Subject::Record(_) => String::new(),
            Subject::Pool(id) => format!("{} {id}: ", vocabulary.pool()),
            Subject::Instance(id) => format!("{} {id}: ", vocabulary.node()),
            Subject::Node(id) => format!("{} {id}: ", vocabulary.node()),
        };
        let text =
            format!("{prefix}{} [{}]", note.reason.text(vocabulary, plan.report.at), note.reason.code());
        log_message(workload, event_severity(note.severity), &text);
    }
}

/// Logs a message at the level that corresponds to `severity`.
fn log_message(workload: &WorkloadId, severity: EventSeverity, text: &str) {
    match severity {
        EventSeverity::Info => tracing::info!(%workload, "{text}"),
        EventSeverity::Warning => tracing::warn!(%workload, "{text}"),
        EventSeverity::Error => tracing::error!(%workload, "{text}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_lifecycle::Instance;
    use ostler_model::{InstanceId, LaunchCause, RemovalCause};
    use serde_json::{from_value, json};

    fn plan(steps: Vec<Step>, changed: Vec<Instance>, notes: Vec<Note>) -> Plan {
        let report =
            json!({"at": 0, "hold": null, "pools": [], "instances": [], "unplaced": [], "faults": []});
        let report = from_value(report).expect("a report");
        Plan { steps, changed, forgotten: Vec::new(), memory: None, notes, report }
    }

    fn event_texts(plan: &Plan) -> Vec<String> {
        workload_events(plan, Vocabulary::Ray).into_iter().map(|event| event.text).collect()
    }

    #[test]
    fn requests_that_wait_for_the_same_reason_share_a_line() {
        let note = |cpus: u32| {
            let why =
                json!([["cpu", {"too_large": {"resource": "CPU", "asked": cpus.to_string(), "has": "4"}}]]);
            let reason = from_value(json!({"reason": "infeasible", "why": why})).expect("a reason");
            Note { subject: Subject::Demand(format!("{{CPU: {cpus}}}")), severity: Severity::Warning, reason }
        };
        let plan = plan(Vec::new(), Vec::new(), (5..305).map(note).collect());
        expect_test::expect![[r#"
            [
                "{CPU: 5} and 299 other requests: does not fit any node type; cpu: not enough CPU (5 requested, 4 per node).",
            ]
        "#]]
        .assert_debug_eq(&event_texts(&plan));
    }

    /// The drain reports the removal and its reason. The termination that follows must not report it again.
    #[test]
    fn a_removal_is_reported_once() {
        let now = Timestamp(0);
        let (id, pool): (InstanceId, OfferingId) = ("i-1".into(), "cpu".into());
        let mut record = Instance::queued(id.clone(), 1, pool.clone(), LaunchCause::Demand, now);
        let mut texts = Vec::new();
        for event in [
            Transition::LaunchRequested { launch_hash: String::new() },
            Transition::Allocated { cloud: "m-1".into() },
            Transition::NodeUp { node: "n-1".into() },
            Transition::DrainRequested { cause: RemovalCause::Underused, deadline: None, starting: None },
            Transition::NodeDraining,
            Transition::NodeGone { cause: RemovalCause::NodeDraining },
            Transition::TerminationRequested { cause: RemovalCause::Underused },
        ] {
            record.transition(&event, now).expect("a life");
            let reason = Reason::Removed { cause: RemovalCause::Underused };
            let step = Step { instance: id.clone(), offering: pool.clone(), event: Some(event), reason };
            texts.extend(event_texts(&plan(vec![step], vec![record.clone()], Vec::new())));
        }
        assert_eq!(texts, ["Removing 1 node of type cpu: underutilized, and its pods fit on other nodes."]);
    }
}
