//! A detailed log of a run, for debugging a failure. The `event_log` module adds a shorter log for users.
//!
//! A plan consists of *steps*, which are state changes of single machines, and *notes*, which are other messages. An
//! *effect* is a call that carries a step out, such as a launch or a drain.

use crate::call::Call;
use crate::environment::{Environment, format_elapsed};
use crate::event_log::LogEntry;
use ostler_engine::{Output, WorkloadSetup};
use ostler_lifecycle::{Effect, EffectKind};
use ostler_model::{EffectOutcome, Timestamp};
use ostler_planner::{Plan, Vocabulary};
use std::collections::BTreeSet;
use std::fmt;

/// The logs of a run. Both are off by default, because formatting them takes longer than the simulation itself.
#[derive(Debug, Default)]
pub struct Trace {
    /// Whether to collect the debug log, which `Display` prints.
    pub is_enabled: bool,
    lines: Vec<String>,
    /// Set to `Some` to collect the log for users.
    pub event_log: Option<Vec<LogEntry>>,
    /// The reason codes of all steps and notes of published plans. These are always collected.
    pub(crate) reasons: BTreeSet<&'static str>,
}

impl Trace {
    /// Appends a line to the debug log. `line` is called only if that log is enabled.
    pub(crate) fn log(&mut self, at: Timestamp, line: impl FnOnce() -> String) {
        if self.is_enabled {
            self.lines.push(format!("{:>10}  {}", format_elapsed(at), line()));
        }
    }

    /// Logs the pools that a new configuration marks as suspended, which means that another autoscaler runs them.
    pub(crate) fn log_suspended_pools(&mut self, at: Timestamp, setups: &[WorkloadSetup]) {
        let pools =
            setups.iter().filter_map(|setup| setup.policy.kubernetes()).flat_map(|policy| &policy.pools);
        for (pool, _) in pools.filter(|(_, rules)| rules.is_suspended) {
            self.log(at, || format!("configured with suspended pool {}", pool.as_str()));
        }
    }

    /// Logs an output of Ostler's engine if it is a commit to the state store, an effect, a load from the store, or a
    /// plan with notes. `number` counts the outputs, and is what a [`CrashPoint`](crate::CrashPoint) needs to kill
    /// Ostler there.
    pub(crate) fn log_output(&mut self, env: &Environment, number: u64, output: &Output) {
        let at = env.now;
        let vocabulary = |workload| Vocabulary::from_policy(&env.workloads[workload].setup.policy);
        match output {
            Output::Commit { workload, plan, .. } => {
                self.log(at, || format!("#{number} commit{}", format_steps(plan, vocabulary(workload))))
            }
            Output::Run { effect, .. } => self.log(at, || format!("#{number} run {}", format_effect(effect))),
            Output::Load { workload } => self.log(at, || format!("#{number} load {workload}")),
            Output::Publish { workload, plan, .. } => {
                for note in &plan.notes {
                    self.log(at, || {
                        format!(
                            "#{number} note {:?}: {}",
                            note.subject,
                            note.reason.text(vocabulary(workload), at)
                        )
                    });
                }
            }
            _ => {}
        }
    }

    /// Logs the arrival of a call that writes something.
    pub(crate) fn log_call(&mut self, at: Timestamp, call: &Call) {
        match call {
            Call::RunEffect(_, effect, launch) => {
                let tries = launch.as_ref().map_or(0, |launch| launch.retry.failed_calls());
                self.log(at, || format!("arrives: {} (try {})", format_effect(effect), tries + 1));
            }
            Call::Cancel(launch, result) => {
                let is_unneeded = result.outcome == EffectOutcome::LaunchCancelled;
                let why = if is_unneeded { "unneeded" } else { "overdue" };
                self.log(at, || format!("arrives: cancel {why} launch {}", launch.open.token));
            }
            Call::Commit(commit, _) => {
                self.log(at, || format!("arrives: commit of {} by term {}", commit.workload, commit.term));
            }
            Call::Load(_) | Call::Observe(..) => {}
        }
    }
}

fn format_steps(plan: &Plan, vocabulary: Vocabulary) -> String {
    let step = |step: &ostler_planner::Step| {
        let event = step.event.as_ref().map_or("made", |event| event.code());
        let reason = step.reason.text(vocabulary, plan.report.at);
        format!("\n              {} of {} {event}: {reason}", step.instance, step.offering)
    };
    let memory = if plan.memory.is_some() { " (memory)" } else { "" };
    format!("{memory}{}", plan.steps.iter().map(step).collect::<String>())
}

fn format_effect(effect: &Effect) -> String {
    let id = &effect.instance;
    match &effect.kind {
        EffectKind::Launch { token, .. } => format!("launch {token} of {}", effect.offering),
        EffectKind::Install { cloud, .. } => format!("install {cloud} of {id}"),
        EffectKind::Drain { node, cause, .. } => format!("drain {node} of {id} for {cause}"),
        EffectKind::Undrain { node } => format!("undrain {node} of {id}"),
        EffectKind::Terminate { cloud, cause } => format!("terminate {cloud} of {id} for {cause}"),
    }
}

impl fmt::Display for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines.iter().try_for_each(|line| writeln!(f, "{line}"))
    }
}
