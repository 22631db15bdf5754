//! Tests that the search for savings of a Kubernetes cluster runs beside its plans.

use ostler_engine::{Engine, Input, Output, WorkloadSetup};
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{Observed, Policy, Timestamp, WorkloadPolicy, WorkloadState};
use ostler_planner::{Memory, SearchResult};
use std::collections::VecDeque;
use std::sync::Arc;

/// Passes an input to the engine, and completes the plans and commits that follow, but no search. Returns what the
/// engine has asked for.
fn handle(engine: &mut Engine, seconds: u64, input: Input) -> Vec<&'static str> {
    let mut requests = Vec::new();
    let mut inputs = VecDeque::from([input]);
    while let Some(input) = inputs.pop_front() {
        for output in engine.handle(Timestamp(seconds * 1000), input) {
            match output {
                Output::Load { workload } => {
                    let memory = Memory::default();
                    inputs.push_back(Input::Loaded { workload, version: 0, instances: Vec::new(), memory });
                }
                Output::Plan { snapshot } => {
                    assert!(snapshot.last_search.is_some(), "a plan would search by itself");
                    requests.push("plan");
                    let plan = ostler_planner::plan(&snapshot);
                    inputs.push_back(Input::Planned { workload: snapshot.workload.clone(), plan });
                }
                Output::Commit { workload, expected_version, .. } => {
                    inputs.push_back(Input::Committed { workload, version: expected_version + 1 });
                }
                Output::Search { .. } => requests.push("search"),
                Output::Alarm(_) => requests.push("alarm"),
                _ => {}
            }
        }
    }
    requests
}

fn observe(engine: &mut Engine, seconds: u64) -> Vec<&'static str> {
    let cluster = Some(Arc::new(Cluster::default()));
    let state = WorkloadState { session: "s".into(), cluster, ..WorkloadState::default() };
    let observation = Observed { at: Timestamp(seconds * 1000), result: Ok(state) };
    handle(engine, seconds, Input::Observed { workload: "cluster".into(), observation })
}

/// An engine whose first search began at second 1.
fn searching_engine() -> Engine {
    let policy =
        Policy { workload: WorkloadPolicy::Kubernetes(KubePolicy::default().into()), ..Policy::default() };
    let setup = WorkloadSetup {
        workload: "cluster".into(),
        policy,
        offerings: Vec::new(),
        sources: Default::default(),
    };
    let mut engine = Engine::new();
    handle(&mut engine, 1, Input::Configured(vec![setup]));
    assert_eq!(observe(&mut engine, 1), ["plan", "search"]);
    engine
}

fn searched(result: Result<SearchResult, String>) -> Input {
    Input::Searched { workload: "cluster".into(), snapshot_at: Timestamp(1000), result }
}

#[test]
fn plans_go_on_while_a_search_runs() {
    let mut engine = searching_engine();
    for seconds in [2, 40, 80] {
        assert_eq!(observe(&mut engine, seconds), ["plan"]);
    }
}

#[test]
fn the_next_search_begins_after_a_pause_even_if_the_last_one_failed() {
    let mut engine = searching_engine();
    assert_eq!(handle(&mut engine, 2, searched(Err("a bug".to_owned()))), ["alarm"]);
    assert_eq!(observe(&mut engine, 31), ["plan"]);
    assert_eq!(observe(&mut engine, 32), ["plan", "search"]);
}
