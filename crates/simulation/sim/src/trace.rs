//! What happened, line by line, for whoever looks into a failure.

use crate::call::Call;
use crate::story::Line;
use crate::world::{World, seconds};
use ostler_engine::{Output, Setup};
use ostler_lifecycle::{Act, Effect};
use ostler_model::{EffectOutcome, Timestamp};
use ostler_planner::{Plan, Vocabulary};
use std::collections::BTreeSet;
use std::fmt;

/// Lines, if they are wanted; collecting them costs more than the simulation itself.
#[derive(Debug, Default)]
pub struct Trace {
    /// Collect them?
    pub wanted: bool,
    lines: Vec<String>,
    /// The same for people, if it is wanted.
    pub story: Option<Vec<Line>>,
    /// The codes of all reasons that were given.
    pub(crate) reasons: BTreeSet<&'static str>,
}

impl Trace {
    pub(crate) fn say(&mut self, at: Timestamp, line: impl FnOnce() -> String) {
        if self.wanted {
            self.lines.push(format!("{:>10}  {}", seconds(at), line()));
        }
    }

    /// Names the pools that the engine is told to launch nothing for.
    pub(crate) fn configured(&mut self, at: Timestamp, setups: &[Setup]) {
        let pools =
            setups.iter().filter_map(|setup| setup.policy.kubernetes()).flat_map(|policy| &policy.pools);
        for (pool, _) in pools.filter(|(_, rules)| rules.is_suspended) {
            self.say(at, || format!("configured with suspended pool {}", pool.as_str()));
        }
    }

    /// Outputs that decide something; the others only say that time goes on.
    pub(crate) fn output(&mut self, world: &World, number: u64, output: &Output) {
        let at = world.now;
        let words = |workload| Vocabulary::of(&world.sites[workload].setup.policy);
        match output {
            Output::Commit { workload, plan, .. } => {
                self.say(at, || format!("#{number} commit{}", steps(plan, words(workload))))
            }
            Output::Run { effect, .. } => self.say(at, || format!("#{number} run {}", act(effect))),
            Output::Load { workload } => self.say(at, || format!("#{number} load {workload}")),
            Output::Publish { workload, plan, .. } => {
                for note in &plan.notes {
                    self.say(at, || {
                        format!(
                            "#{number} note {:?}: {}",
                            note.subject,
                            note.reason.text(words(workload), at)
                        )
                    });
                }
            }
            _ => {}
        }
    }

    pub(crate) fn call(&mut self, at: Timestamp, call: &Call) {
        match call {
            Call::Act(_, effect, launch) => {
                let tries = launch.as_ref().map_or(0, |launch| launch.retry.failed_calls());
                self.say(at, || format!("arrives: {} (try {})", act(effect), tries + 1));
            }
            Call::Cancel(launch, acted) => {
                let is_unneeded = acted.outcome == EffectOutcome::LaunchCancelled;
                let why = if is_unneeded { "unneeded" } else { "overdue" };
                self.say(at, || format!("arrives: cancel {why} launch {}", launch.open.token));
            }
            Call::Commit(commit, _) => {
                self.say(at, || format!("arrives: commit of {} by term {}", commit.workload, commit.term));
            }
            Call::Load(_) | Call::Look(..) => {}
        }
    }
}

fn steps(plan: &Plan, words: Vocabulary) -> String {
    let step = |step: &ostler_planner::Step| {
        let event = step.event.as_ref().map_or("made", |event| event.code());
        let reason = step.reason.text(words, plan.report.at);
        format!("\n              {} of {} {event}: {reason}", step.instance, step.pool)
    };
    let memory = if plan.memory.is_some() { " (memory)" } else { "" };
    format!("{memory}{}", plan.steps.iter().map(step).collect::<String>())
}

fn act(effect: &Effect) -> String {
    let id = &effect.instance;
    match &effect.act {
        Act::Launch { token, .. } => format!("launch {token} of {}", effect.pool),
        Act::Install { cloud, .. } => format!("install {cloud} of {id}"),
        Act::Drain { node, cause, .. } => format!("drain {node} of {id} for {cause}"),
        Act::Undrain { node } => format!("undrain {node} of {id}"),
        Act::Terminate { cloud, cause } => format!("terminate {cloud} of {id} for {cause}"),
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}
