//! `shadow`: a second Ostler in shadow mode hears all that the first one hears, and writes nothing: it runs no effect,
//! commits no record, closes no node, and has no plan that the audit drops.

use super::Check;
use ostler_engine::{Engine, Input, Output};
use ostler_lifecycle::Instance;
use ostler_model::{Timestamp, WorkloadId};
use ostler_planner::{Memory, Plan};
use std::collections::{BTreeMap, VecDeque};

#[derive(Debug, Default)]
pub(crate) struct Shadow {
    engine: Engine,
    /// It gets the records of the live Ostler, with all that is under way, as after a reload that turns shadow mode on.
    inherits_records: bool,
    /// The last version that its store has given out.
    version: u64,
    /// What its own store holds.
    memories: BTreeMap<WorkloadId, Memory>,
}

impl Shadow {
    pub(crate) fn new(inherits_records: bool) -> Self {
        Self { inherits_records, ..Self::default() }
    }

    /// What reaches the shadow of an input of the live Ostler.
    fn overheard(&self, input: &Input) -> Option<Input> {
        match input {
            Input::Configured(setups) => {
                let mut setups = setups.clone();
                setups.iter_mut().for_each(|setup| setup.policy.make_shadow());
                Some(Input::Configured(setups))
            }
            Input::Loaded { .. } if self.inherits_records => Some(input.clone()),
            Input::Observed { .. } | Input::Listed { .. } | Input::Asked { .. } | Input::Tick => {
                Some(input.clone())
            }
            _ => None,
        }
    }

    /// Does at once what an output asks for, and returns the answer.
    fn answer(&mut self, output: Output) -> Result<Option<Input>, String> {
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
            Output::Commit { workload, plan, .. } => {
                changes_no_record(&workload, &plan)?;
                self.memories.extend(plan.memory.clone().map(|memory| (workload.clone(), memory)));
                self.version += 1;
                Some(Input::Committed { workload, version: self.version })
            }
            Output::Publish { workload, plan } => {
                closes_no_node(&workload, &plan)?;
                None
            }
            Output::Look(_) | Output::Reply { .. } | Output::WakeAt(_) => None,
        })
    }
}

impl Check for Shadow {
    fn name(&self) -> &'static str {
        "shadow"
    }

    fn heard(&mut self, now: Timestamp, input: &Input) -> Result<(), String> {
        let mut inputs = VecDeque::from_iter(self.overheard(input));
        while let Some(input) = inputs.pop_front() {
            for output in self.engine.handle(now, input) {
                inputs.extend(self.answer(output)?);
            }
        }
        Ok(())
    }
}

fn changes_no_record(workload: &WorkloadId, plan: &Plan) -> Result<(), String> {
    let mut records = plan.changed.iter().map(Instance::id).chain(&plan.forgotten);
    records.next().map_or(Ok(()), |record| Err(format!("the shadow of {workload} changes record {record}")))
}

fn closes_no_node(workload: &WorkloadId, plan: &Plan) -> Result<(), String> {
    let closed = plan.report.instances.iter().find(|record| record.closed.is_some());
    closed.map_or(Ok(()), |one| Err(format!("the shadow of {workload} closes the node of {}", one.instance)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::World;
    use ostler_config::scenario::load_scenario;
    use ostler_engine::Setup;
    use ostler_model::{Observed, WorkloadState};
    use std::path::Path;

    /// A pool that lacks its minimum, for an Ostler whose configuration does not pass through `overheard`.
    fn judged(change: fn(&mut Setup)) -> Result<(), String> {
        let text = "end: 1s\nworkloads: {w: {kind: polars, pools: {a: {provider: p, min: 2, max: 4}}}}\n\
                    providers: {p: {}}\ntimeline: []";
        let scenario = load_scenario(text, Path::new("scenario")).expect("a scenario");
        let world = World::new(&scenario);
        let mut setups = world.setups();
        setups.iter_mut().for_each(change);

        let mut shadow = Shadow::new(true);
        let at = world.now;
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
                look: Observed { at, result: Ok(Vec::new()) },
                caveats: Default::default(),
            },
            Input::Observed {
                workload: "w".into(),
                look: Observed { at, result: Ok(WorkloadState::default()) },
            },
        ];
        inputs.iter().try_for_each(|input| shadow.heard(at, input))
    }

    #[test]
    fn an_ostler_that_acts_is_caught() {
        assert_eq!(judged(|setup| setup.policy.make_shadow()), Ok(()));
        assert!(judged(|_| {}).is_err_and(|what| what.contains("changes record")));
    }
}
