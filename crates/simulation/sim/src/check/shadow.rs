//! The simulator's `shadow` invariant check: an Ostler in shadow mode, which only reports what it would do, changes
//! nothing.
//!
//! A second engine (Ostler's IO-free core) receives the same observations as the live one. It must run no effect, such
//! as a launch or a drain, change no machine's record, taint no node, and make no plan that Ostler's own audit rejects.

use super::Check;
use ostler_engine::{Engine, Input, Output};
use ostler_lifecycle::Instance;
use ostler_model::{Timestamp, WorkloadId};
use ostler_planner::{Memory, Plan};
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(crate) struct ShadowCheck {
    engine: Engine,
    /// Whether the shadow loads the live Ostler's records, including operations in progress, as after a reload that
    /// enables shadow mode.
    inherits_records: bool,
    /// The version of the last commit to the shadow's own store.
    version: u64,
    /// The planner state in the shadow's own store.
    memories: BTreeMap<WorkloadId, Memory>,
}

impl ShadowCheck {
    pub(crate) fn new(inherits_records: bool) -> Self {
        Self { inherits_records, ..Self::default() }
    }

    /// The shadow's copy of an input of the live engine, or `None` if the input concerns only the live engine.
    fn mirror_input(&self, input: &Input) -> Option<Input> {
        match input {
            Input::Configured(setups) => {
                let mut setups = setups.clone();
                for setup in &mut setups {
                    setup.policy.enable_shadow_mode();
                }
                Some(Input::Configured(setups))
            }
            Input::Loaded { .. } if self.inherits_records => Some(input.clone()),
            Input::Observed { .. } | Input::Listed { .. } | Input::RequestReceived { .. } | Input::Tick => {
                Some(input.clone())
            }
            _ => None,
        }
    }

    /// Carries out an output of the shadow engine at once, and returns the resulting input. Fails on a forbidden
    /// output.
    fn handle_output(&mut self, output: Output) -> Result<Option<Input>, String> {
        Ok(match output {
            Output::Run { workload, effect } => {
                return Err(format!("the shadow of {workload} runs {effect:?}"));
            }
            Output::Alarm(alarm) => return Err(format!("the shadow raises {alarm:?}")),
            Output::Load { workload } => {
                let memory = self.memories.get(&workload).cloned().unwrap_or_default();
                Some(Input::Loaded { workload, version: self.version, instances: Vec::new(), memory })
            }
            Output::Plan { snapshot } => {
                let plan = ostler_planner::plan(&snapshot);
                Some(Input::Planned { workload: snapshot.workload.clone(), plan })
            }
            Output::Search { snapshot } => Some(crate::process::run_search(&snapshot)),
            Output::Commit { workload, plan, .. } => {
                check_no_record_changes(&workload, &plan)?;
                if let Some(memory) = &plan.memory {
                    self.memories.insert(workload.clone(), memory.clone());
                }
                self.version += 1;
                Some(Input::Committed { workload, version: self.version })
            }
            Output::Publish { workload, plan } => {
                check_no_node_is_tainted(&workload, &plan)?;
                None
            }
            Output::Observe(_) | Output::Reply { .. } | Output::WakeAt(_) => None,
        })
    }
}

impl Check for ShadowCheck {
    fn name(&self) -> &'static str {
        "shadow"
    }

    fn on_input(&mut self, now: Timestamp, input: &Input) -> Result<(), String> {
        let mut inputs = VecDeque::from_iter(self.mirror_input(input));
        while let Some(input) = inputs.pop_front() {
            for output in self.engine.handle(now, input) {
                inputs.extend(self.handle_output(output)?);
            }
        }
        Ok(())
    }
}

fn check_no_record_changes(workload: &WorkloadId, plan: &Plan) -> Result<(), String> {
    let mut records = plan.changed.iter().map(Instance::id).chain(&plan.forgotten);
    match records.next() {
        Some(record) => Err(format!("the shadow of {workload} changes record {record}")),
        None => Ok(()),
    }
}

/// Fails if the plan marks a node as `closed`, which makes Ostler taint it so that new pods prefer other nodes.
fn check_no_node_is_tainted(workload: &WorkloadId, plan: &Plan) -> Result<(), String> {
    match plan.report.instances.iter().find(|record| record.closed.is_some()) {
        Some(record) => Err(format!("the shadow of {workload} closes the node of {}", record.instance)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::environment::Environment;
    use ostler_config::scenario::load_scenario;
    use ostler_engine::WorkloadSetup;
    use ostler_model::{Observed, WorkloadState};
    use std::path::Path;

    /// Runs the check on a pool that is below its minimum. The configuration bypasses `mirror_input`, so shadow mode is
    /// enabled only if `change` enables it.
    fn run_check(change: fn(&mut WorkloadSetup)) -> Result<(), String> {
        let text = "end: 1s\nworkloads: {w: {kind: polars, pools: {a: {provider: p, min: 2, max: 4}}}}\n\
                    providers: {p: {}}\ntimeline: []";
        let scenario = load_scenario(text, Path::new("scenario")).expect("a scenario");
        let env = Environment::new(&scenario);
        let mut setups = env.setups();
        setups.iter_mut().for_each(change);

        let mut shadow = ShadowCheck::new(true);
        let at = env.now;
        shadow.engine.handle(at, Input::Configured(setups));
        let inputs = [
            Input::Loaded {
                workload: "w".into(),
                version: 0,
                instances: Vec::new(),
                memory: Memory::default(),
            },
            Input::Listed {
                provider: "p".into(),
                listing: Observed { at, result: Ok(Vec::new()) },
                caveats: Default::default(),
            },
            Input::Observed {
                workload: "w".into(),
                observation: Observed { at, result: Ok(WorkloadState::default()) },
            },
        ];
        inputs.iter().try_for_each(|input| shadow.on_input(at, input))
    }

    #[test]
    fn an_ostler_that_acts_is_caught() {
        assert_eq!(run_check(|setup| setup.policy.enable_shadow_mode()), Ok(()));
        assert!(run_check(|_| {}).is_err_and(|message| message.contains("changes record")));
    }
}
