//! A plan in words: for the journal, for the log, and for the workload's users.

use crate::clock::now;
use ostler_console::{Line, Wording};
use ostler_lifecycle::{Event as Change, Instance, StateName};
use ostler_model::{OfferingId, WorkloadId, counted};
use ostler_planner::{Note, Plan, Reason, Severity, Step, Subject, Vocabulary};
use ostler_store::JournalEntry;
use ostler_workload::{Event, Severity as Loudness};
use std::collections::BTreeMap;

/// Each step and each note as an entry of the journal, with what programs need to know.
pub(crate) fn journal(plan: &Plan, wording: &Wording) -> Vec<JournalEntry> {
    let at = now();
    let data = plan.steps.iter().map(json).chain(plan.notes.iter().map(json));
    let entry = |(line, data): (Line, String)| {
        let Line { kind, id, code, message, .. } = line;
        let subject = ostler_store::Subject { kind: kind.to_owned(), id };
        JournalEntry { at, subject, code: code.to_owned(), message, data }
    };
    wording.lines(plan).zip(data).map(entry).collect()
}

fn json<T: serde::Serialize>(value: &T) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// What the workload's users should see: nodes that come and go, launches that fail, demand that waits in vain.
/// Equal news is one line with a count.
pub(crate) fn events(plan: &Plan, words: Vocabulary) -> Vec<Event> {
    let mut news: BTreeMap<News, u64> = BTreeMap::new();
    for step in &plan.steps {
        if let Some(one) = News::of(step, plan, words) {
            *news.entry(one).or_default() += 1;
        }
    }
    let at = now();
    let steps = news.into_iter().map(|(news, count)| news.event(count, words));
    let texts =
        steps.chain(pending(plan, words)).chain(plan.notes.iter().filter_map(|n| provider(n, plan, words)));
    let idle = plan.notes.iter().filter(|note| is_idle_stop(note));
    let texts =
        texts.chain(idle.map(|note| {
            (Loudness::Warning, format!("Idle stop: {}.", note.reason.text(words, plan.report.at)))
        }));
    texts.map(|(severity, text)| Event { at, severity, text }).collect()
}

/// What happened to one node. Sorted as it is told.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct News {
    what: What,
    pool: OfferingId,
    why: String,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum What {
    Adding,
    LaunchFailed,
    Cancelled,
    Removing,
    Lost,
}

impl News {
    fn of(step: &Step, plan: &Plan, words: Vocabulary) -> Option<Self> {
        let (what, why) = match (&step.event, &step.reason) {
            (None, Reason::Wanted { cause }) => (What::Adding, words.launch_cause(*cause).to_owned()),
            (Some(Change::LaunchFailed { failure }), _) => (What::LaunchFailed, failure.to_string()),
            (Some(Change::Withdrawn { cause }), _) => (What::Cancelled, words.end_cause(*cause).to_owned()),
            (Some(Change::DrainRequested { cause, .. }), _) => {
                (What::Removing, words.end_cause(*cause).to_owned())
            }
            (Some(Change::TerminationRequested { cause }), _) if !was_told(step, plan) => {
                (What::Removing, words.end_cause(*cause).to_owned())
            }
            (Some(Change::MachineGone { .. }), reason @ Reason::MachineVanished) => {
                (What::Lost, reason.text(words, plan.report.at))
            }
            _ => return None,
        };
        Some(Self { what, pool: step.pool.clone(), why })
    }

    fn event(self, count: u64, words: Vocabulary) -> (Loudness, String) {
        let Self { what, pool, why } = self;
        let nodes = match words {
            Vocabulary::Ray => format!("{} of type {pool}", words.nodes(count)),
            Vocabulary::Kubernetes | Vocabulary::Polars => format!("{} of pool {pool}", words.nodes(count)),
        };
        match what {
            What::Adding => (Loudness::Info, format!("Adding {nodes} {why}.")),
            What::LaunchFailed => (Loudness::Error, format!("Failed to launch {nodes}: {why}.")),
            What::Cancelled => (Loudness::Info, format!("Cancelled the launch of {nodes}: {why}.")),
            What::Removing => (Loudness::Info, format!("Removing {nodes}: {why}.")),
            What::Lost => (Loudness::Warning, format!("Lost {nodes}: {why}.")),
        }
    }
}

/// Was the removal told before, when the drain began or at an earlier attempt to terminate the machine?
fn was_told(step: &Step, plan: &Plan) -> bool {
    let record = plan.changed.iter().find(|record| *record.id() == step.instance);
    let since_it_worked = |record: &Instance| {
        let states = record.history().iter().rev().map(|entered| entered.state);
        states.take_while(|state| *state != StateName::Running).collect::<Vec<_>>()
    };
    let states = record.map(since_it_worked).unwrap_or_default();
    let terminations = states.iter().filter(|state| **state == StateName::Terminating).count();
    terminations > 1 || states.contains(&StateName::DrainRequested)
}

/// Demand that no pool can take now. A driver may ask for hundreds of shapes: those that wait for the same reason
/// share a line.
fn pending(plan: &Plan, words: Vocabulary) -> Vec<(Loudness, String)> {
    let mut groups: BTreeMap<String, (&Reason, Vec<&str>)> = BTreeMap::new();
    for note in &plan.notes {
        if let (Subject::Demand(demand), Reason::Infeasible { why }) = (&note.subject, &note.reason) {
            groups.entry(words.kinds_of_unfit(why)).or_insert((&note.reason, Vec::new())).1.push(demand);
        }
    }
    let line = |(reason, demand): (&Reason, Vec<&str>)| {
        let others = match demand.len() - 1 {
            0 => String::new(),
            n => format!(" and {}", counted(n, "other request")),
        };
        let text = format!("{}{others}: {}.", demand[0], reason.text(words, plan.report.at));
        (Loudness::Warning, text)
    };
    groups.into_values().map(line).collect()
}

fn provider(note: &Note, plan: &Plan, words: Vocabulary) -> Option<(Loudness, String)> {
    let Subject::Provider(id) = &note.subject else { return None };
    let text = format!("Provider {id}: {}.", note.reason.text(words, plan.report.at));
    Some((loudness(note.severity), text))
}

const fn is_idle_stop(note: &Note) -> bool {
    matches!(note.reason, Reason::IdleWarning { .. } | Reason::IdleStop { .. })
}

const fn loudness(severity: Severity) -> Loudness {
    match severity {
        Severity::Info => Loudness::Info,
        Severity::Warning => Loudness::Warning,
        Severity::Error => Loudness::Error,
    }
}

/// Puts a plan into the log: what users see, and every other note. Single steps are at the level `debug`.
pub(crate) fn log(workload: &WorkloadId, plan: &Plan, wording: &Wording, events: &[Event]) {
    let words = wording.terms;
    for event in events {
        say(workload, event.severity, &event.text);
    }
    let at = plan.report.at;
    for step in &plan.steps {
        let (instance, code, text) = (&step.instance, step.reason.code(), wording.step(step, plan));
        if wording.failures.contains_key(instance) {
            tracing::warn!(%workload, %instance, "{text} [{code}]");
        } else {
            tracing::debug!(%workload, %instance, "{text} [{code}]");
        }
    }
    for note in &plan.notes {
        let about = match &note.subject {
            Subject::Demand(_) | Subject::Provider(_) => continue, // among the events
            _ if is_idle_stop(note) => continue,
            Subject::Workload | Subject::Record(_) => String::new(),
            Subject::Pool(id) => format!("{} {id}: ", words.pool()),
            Subject::Instance(id) => format!("{} {id}: ", words.node()),
            Subject::Node(id) => format!("{} {id}: ", words.node()),
        };
        let text = format!("{about}{} [{}]", note.reason.text(words, at), note.reason.code());
        say(workload, loudness(note.severity), &text);
    }
}

fn say(workload: &WorkloadId, severity: Loudness, text: &str) {
    match severity {
        Loudness::Info => tracing::info!(%workload, "{text}"),
        Loudness::Warning => tracing::warn!(%workload, "{text}"),
        Loudness::Error => tracing::error!(%workload, "{text}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::{EndCause, InstanceId, LaunchCause, Timestamp};
    use serde_json::{from_value, json};

    fn plan(steps: Vec<Step>, changed: Vec<Instance>, notes: Vec<Note>) -> Plan {
        let report =
            json!({"at": 0, "hold": null, "pools": [], "instances": [], "unplaced": [], "faults": []});
        let report = from_value(report).expect("a report");
        Plan { steps, changed, forgotten: Vec::new(), memory: None, notes, report }
    }

    fn told(plan: &Plan) -> Vec<String> {
        events(plan, Vocabulary::Ray).into_iter().map(|event| event.text).collect()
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
        .assert_debug_eq(&told(&plan));
    }

    /// The drain tells why; that the machine is terminated afterwards is no other removal.
    #[test]
    fn a_removal_is_told_once() {
        let now = Timestamp(0);
        let (id, pool): (InstanceId, OfferingId) = ("i-1".into(), "cpu".into());
        let mut record = Instance::queued(id.clone(), 1, pool.clone(), LaunchCause::Demand, now);
        let mut news = Vec::new();
        for event in [
            Change::LaunchRequested { launch_hash: String::new() },
            Change::Allocated { cloud: "m-1".into() },
            Change::NodeUp { node: "n-1".into() },
            Change::DrainRequested { cause: EndCause::Underused, deadline: None, starting: None },
            Change::NodeDraining,
            Change::NodeGone { cause: EndCause::NodeDraining },
            Change::TerminationRequested { cause: EndCause::Underused },
        ] {
            record.transition(&event, now).expect("a life");
            let reason = Reason::Removed { cause: EndCause::Underused };
            let step = Step { instance: id.clone(), pool: pool.clone(), event: Some(event), reason };
            news.extend(told(&plan(vec![step], vec![record.clone()], Vec::new())));
        }
        assert_eq!(news, ["Removing 1 node of type cpu: underutilized, and its pods fit on other nodes."]);
    }
}
