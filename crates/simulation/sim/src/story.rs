//! What happened, for people: a line for each event of the scenario, and one for equal steps of a plan.

use crate::simulation::Simulation;
use crate::trace::Trace;
use ostler_config::scenario::Happening;
use ostler_lifecycle::Event;
use ostler_model::{OfferingId, Timestamp, WorkloadId};
use ostler_planner::{Note, Plan, Reason, Step, Subject, Vocabulary};
use std::collections::BTreeMap;

/// Something that happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    pub at: Timestamp,
    /// The workload, for what Ostler decided.
    pub workload: Option<WorkloadId>,
    pub text: String,
}

impl Trace {
    /// An event of the scenario.
    pub(crate) fn happens(&mut self, at: Timestamp, happening: &Happening) {
        self.say(at, || format!("{:?}", happening.event));
        if let Some(story) = &mut self.story {
            story.push(Line { at, workload: None, text: happening.words.to_string() });
        }
    }

    /// What a plan did, and why.
    pub(crate) fn decided(&mut self, at: Timestamp, workload: &WorkloadId, plan: &Plan, words: Vocabulary) {
        self.reasons.extend(plan.steps.iter().map(|step| step.reason.code()));
        self.reasons.extend(plan.notes.iter().map(|note| note.reason.code()));
        let Some(story) = &mut self.story else { return };
        let mut told: Vec<(String, u32)> = Vec::new();
        for step in plan.steps.iter().filter(|step| !is_detail(&step.reason) && !is_gone(step)) {
            let action = match (&step.event, &step.reason) {
                (Some(Event::Withdrawn { .. }), _) => " cancelled",
                (_, Reason::Removed { .. }) => " removed",
                _ => "",
            };
            let text = format!("{}{action}: {}", step.pool, step.reason.text(words, plan.report.at));
            match told.iter_mut().find(|(known, _)| *known == text) {
                Some((_, count)) => *count += 1,
                None => told.push((text, 1)),
            }
        }
        let steps = told.into_iter().map(|(text, count)| format!("{count} × {text}"));
        let notes = plan.notes.iter().map(|note| noted(note, plan, words));
        let line = |text| Line { at, workload: Some(workload.clone()), text };
        story.extend(steps.chain(notes).map(line));
    }
}

/// Machines of one pool that are there for the same reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remaining {
    pub pool: OfferingId,
    pub count: u32,
    pub why: String,
}

impl Simulation {
    /// The machines that the newest plans know, and why they stay. The largest groups come first.
    pub fn remaining(&self) -> Vec<Remaining> {
        let mut counts: BTreeMap<(&OfferingId, String), u32> = BTreeMap::new();
        for (workload, site) in &self.world.sites {
            let Some(plan) = self.plans.get(workload) else { continue };
            let words = Vocabulary::of(&site.setup.policy);
            for one in plan.report.instances.iter().filter(|one| !one.state.is_final()) {
                let kept = one.kept.map(|why| Reason::Kept { why });
                let reason = one.reason.as_ref().or(kept.as_ref());
                let why = reason.map_or_else(|| one.state.to_string(), |why| why.text(words, plan.report.at));
                *counts.entry((&one.pool, why)).or_default() += 1;
            }
        }
        let mut groups: Vec<Remaining> = counts
            .into_iter()
            .map(|((pool, why), count)| Remaining { pool: pool.clone(), count, why })
            .collect();
        groups.sort_by_key(|group| std::cmp::Reverse(group.count));
        groups
    }
}

/// Steps that only follow from others.
const fn is_detail(reason: &Reason) -> bool {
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

/// Why a machine goes is told when that begins, not again when it is gone.
const fn is_gone(step: &Step) -> bool {
    matches!((&step.event, &step.reason), (Some(Event::MachineGone { .. }), Reason::Removed { .. }))
}

fn noted(note: &Note, plan: &Plan, words: Vocabulary) -> String {
    let text = note.reason.text(words, plan.report.at);
    match &note.subject {
        Subject::Workload => text,
        Subject::Provider(id) => format!("provider {id}: {text}"),
        Subject::Pool(id) => format!("{id}: {text}"),
        Subject::Instance(id) => format!("{id}: {text}"),
        Subject::Node(id) => format!("{id}: {text}"),
        Subject::Demand(what) | Subject::Record(what) => format!("{what}: {text}"),
    }
}
