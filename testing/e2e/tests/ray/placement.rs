//! The simulator places tasks on the same nodes as a real Ray does.

use ostler_e2e::{Gate, alone};
use ostler_sim::cluster::AnyCluster;
use ostler_sim::{Simulation, load_scenario};
use ostler_testkit::ray::{Cluster, NEWEST, Options};
use std::path::Path;

const TASKS: usize = 9;

/// Prints after each task how many run on each of the two nodes without GPUs.
const ONE_BY_ONE: &str = "
def free(): return ray._private.state.available_resources_per_node()
while ray.cluster_resources().get('CPU') != 24: time.sleep(0.1)
plain = [node['NodeID'] for node in ray.nodes() if 'CPU' in node['Resources'] and 'GPU' not in node['Resources']]
running = []
for count in range(1, TASKS + 1):
    time.sleep(1)
    running.append(ray.remote(num_cpus=2)(gate).remote())
    while ray.available_resources()['CPU'] != 24 - 2 * count: time.sleep(0.1)
    print('placed', sorted(4 - int(free()[node].get('CPU', 0)) // 2 for node in plain))";

fn simulated(tasks: usize) -> String {
    let text = format!(
        "
end: 10min
providers: {{cloud: {{}}}}
workloads:
  ray:
    kind: ray
    pools:
      gpu: {{provider: cloud, resources: {{CPU: 8, GPU: 1}}, min: 1, max: 1}}
      cpu: {{provider: cloud, resources: {{CPU: 8}}, min: 2, max: 2}}
timeline: [{{at: 5min, event: tasks, count: {tasks}, shape: {{CPU: 2}}, lasts: 1h}}]"
    );
    let mut simulation = Simulation::new(load_scenario(&text, Path::new("scenario")).unwrap());
    simulation.run().unwrap();

    let AnyCluster::Ray(ray) = &simulation.env.workloads["ray"].cluster else { unreachable!() };
    let mut counts: Vec<u64> =
        ray.nodes().filter(|node| node.offering == Some("cpu".into())).map(|node| node.running).collect();
    counts.sort_unstable();
    format!("{counts:?}")
}

#[test]
fn nodes_are_filled_to_one_half_then_evenly_and_those_with_gpus_last() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    cluster.start_worker("a", "gpu", 8, &["--num-gpus=1"]);
    cluster.start_worker("b", "cpu", 8, &[]);
    cluster.start_worker("c", "cpu", 8, &[]);

    let output = cluster
        .run_driver(&Gate::new(&cluster, "never").script(&format!("TASKS = {TASKS}{ONE_BY_ONE}")))
        .output;
    let real: Vec<&str> = output.lines().filter_map(|line| line.strip_prefix("placed ")).collect();
    assert_eq!(real, (1..=TASKS).map(simulated).collect::<Vec<_>>(), "{output}");
}
