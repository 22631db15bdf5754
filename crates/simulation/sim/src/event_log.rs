//! The log of a simulation that is shown to users. It has one entry for each event of the scenario, for each group of
//! equal steps in a plan, and for each note. This file also summarizes why machines remain at the end.
//!
//! A plan is the result of one planning pass of Ostler. Its *steps* are state changes of single machines, such as a
//! launch or a removal, and its *notes* are messages that belong to no state change.

use crate::simulation::Simulation;
use crate::trace::Trace;
use ostler_config::scenario::ScheduledEvent;
use ostler_lifecycle::Event;
use ostler_model::{OfferingId, Timestamp, WorkloadId};
use ostler_planner::{Note, Plan, Reason, Step, Subject, Vocabulary};
use std::collections::BTreeMap;

/// An entry of the event log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEntry {
    pub at: Timestamp,
    /// The workload that a decision of Ostler is about, or `None` for an event of the scenario.
    pub workload: Option<WorkloadId>,
    pub text: String,
}

impl Trace {
    pub(crate) fn log_timeline_event(&mut self, at: Timestamp, scheduled: &ScheduledEvent) {
        self.log(at, || format!("{:?}", scheduled.event));
        if let Some(log) = &mut self.event_log {
            log.push(LogEntry { at, workload: None, text: scheduled.description.to_string() });
        }
    }

    /// Records the reason codes of a plan, and logs its steps and notes if the event log is enabled. `vocabulary`
    /// selects the terms of Ray, Kubernetes or Polars for the messages.
    pub(crate) fn log_plan(
        &mut self,
        at: Timestamp,
        workload: &WorkloadId,
        plan: &Plan,
        vocabulary: Vocabulary,
    ) {
        self.reasons.extend(plan.steps.iter().map(|step| step.reason.code()));
        self.reasons.extend(plan.notes.iter().map(|note| note.reason.code()));
        let Some(log) = &mut self.event_log else { return };

        // Count steps with the same text, in the order of their first occurrence.
        let mut counts: Vec<(String, u32)> = Vec::new();
        for step in plan.steps.iter().filter(|step| !is_follow_up(&step.reason) && !completes_removal(step)) {
            let action = match (&step.event, &step.reason) {
                (Some(Event::Withdrawn { .. }), _) => " cancelled",
                (_, Reason::Removed { .. }) => " removed",
                _ => "",
            };
            let text = format!("{}{action}: {}", step.offering, step.reason.text(vocabulary, plan.report.at));
            match counts.iter_mut().find(|(known, _)| *known == text) {
                Some((_, count)) => *count += 1,
                None => counts.push((text, 1)),
            }
        }

        let steps = counts.into_iter().map(|(text, count)| format!("{count} × {text}"));
        let notes = plan.notes.iter().map(|note| format_note(note, plan, vocabulary));
        for text in steps.chain(notes) {
            log.push(LogEntry { at, workload: Some(workload.clone()), text });
        }
    }
}

/// A group of machines of one offering (one kind of machine of a pool) that Ostler keeps for the same reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemainingMachines {
    pub offering: OfferingId,
    pub count: u32,
    pub reason: String,
}

impl Simulation {
    /// Groups the machines in the latest plans by offering and by the reason for keeping them, largest group first.
    pub fn remaining_machines(&self) -> Vec<RemainingMachines> {
        let mut counts: BTreeMap<(&OfferingId, String), u32> = BTreeMap::new();
        for (workload, workload_env) in &self.env.workloads {
            let Some(plan) = self.plans.get(workload) else { continue };
            let vocabulary = Vocabulary::from_policy(&workload_env.setup.policy);
            for report in plan.report.instances.iter().filter(|report| !report.state.is_final()) {
                let kept = report.kept.map(|why| Reason::Kept { why });
                let text = match report.reason.as_ref().or(kept.as_ref()) {
                    Some(reason) => reason.text(vocabulary, plan.report.at),
                    None => report.state.to_string(),
                };
                *counts.entry((&report.offering, text)).or_default() += 1;
            }
        }
        let mut groups: Vec<RemainingMachines> = counts
            .into_iter()
            .map(|((offering, reason), count)| RemainingMachines {
                offering: offering.clone(),
                count,
                reason,
            })
            .collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.count));
        groups
    }
}

/// Whether a step with this reason is only a consequence of an earlier decision. The log leaves those steps out.
const fn is_follow_up(reason: &Reason) -> bool {
    matches!(
        reason,
        Reason::LaunchTurn
            | Reason::MachineAppeared
            | Reason::MachineRenamed
            | Reason::InstallBegins
            | Reason::NodeDraining
            | Reason::NodeDrained
            | Reason::MachineLeftOver
    )
}

/// Whether the step records that a removed machine is gone. The log shows only the start of a removal.
const fn completes_removal(step: &Step) -> bool {
    matches!((&step.event, &step.reason), (Some(Event::MachineGone { .. }), Reason::Removed { .. }))
}

fn format_note(note: &Note, plan: &Plan, vocabulary: Vocabulary) -> String {
    let text = note.reason.text(vocabulary, plan.report.at);
    match &note.subject {
        Subject::Workload => text,
        Subject::Provider(id) => format!("provider {id}: {text}"),
        Subject::Pool(id) => format!("{id}: {text}"),
        Subject::Instance(id) => format!("{id}: {text}"),
        Subject::Node(id) => format!("{id}: {text}"),
        Subject::Demand(what) | Subject::Record(what) => format!("{what}: {text}"),
    }
}
