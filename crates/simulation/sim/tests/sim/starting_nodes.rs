//! A Kubernetes node that has registered can get a pod at any moment, also while Ostler is giving it up.

use ostler_generators::bad_days::play;
use ostler_sim::Score;
use std::ops::Range;

const WITHOUT_ITS_GPU: &str =
    "resources: {cpu: 2, nvidia.com/gpu: 1}, template: {allocatable: {nvidia.com/gpu: 0}}";

/// Calls are slow, so several seconds pass between a look at the cluster and the end of a machine.
fn day(pool: &str, timeline: &[String]) -> String {
    format!(
        "end: 200s
speed: {{poll: 5s, call: 500ms, call_max: 2s}}
providers: {{cloud: {{boots: 5s, stops: 5s}}}}
workloads:
  prod:
    kind: kubernetes
    node_timeout: 90s
    scale_down: {{unneeded: 30s, delay_after_add: 0s}}
    pools: {{nodes: {{provider: cloud, max: 1, {pool}}}}}
timeline: [{}]
",
        timeline.join(", ")
    )
}

fn jobs(second: u32, replicas: u32) -> String {
    format!(
        "{{at: {second}s, event: pods, app: train, replicas: {replicas}, requests: {{cpu: 1}}, job: true}}"
    )
}

/// The seconds must reach from before the decision to after it, so the last day needs more machines than the first.
fn no_job_is_ended(seconds: Range<u32>, day: impl Fn(u32) -> String) {
    let mut launched = Vec::new();
    for second in seconds {
        let (result, simulation) = play(&day(second), false);
        assert_eq!(result, Ok(()), "second {second}");
        launched.push(Score::from_environment(&simulation.env).machines);
    }
    assert!(launched.first() < launched.last(), "{launched:?}");
}

#[test]
fn a_node_becomes_ready_as_its_time_runs_out() {
    no_job_is_ended(85..110, |boot| {
        day(&format!("resources: {{cpu: 2}}, template: {{boot: {boot}s}}"), &[jobs(1, 1)])
    });
}

#[test]
fn a_job_comes_to_a_node_without_its_gpu_as_its_time_runs_out() {
    no_job_is_ended(95..120, |second| day(&format!("min: 1, {WITHOUT_ITS_GPU}"), &[jobs(second, 1)]));
}

#[test]
fn a_job_comes_to_a_starting_node_that_was_no_longer_needed() {
    no_job_is_ended(45..70, |second| day(WITHOUT_ITS_GPU, &[jobs(1, 1), jobs(8, 0), jobs(second, 1)]));
}
