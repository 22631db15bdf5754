//! A real head counts as idle, at first and again after it has worked.

use ostler_e2e::{Gate, World, alone, pools, step};
use ostler_testkit::ray::{Cluster, NEWEST, Options, wait_for};

const OSTLER: &str = "
workloads:
  e2e:
    kind: ray
    cluster_yaml: cluster.yaml
    idle_stop: {after: 3s, warning: 1s, command: touch stopped, notify: {command: touch warned}}";

#[test]
fn an_idle_cluster_is_stopped_after_a_warning() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let yaml = pools(&cluster, "max_workers: 1", &["small: {resources: {CPU: 1}, max_workers: 1}"]);
    let mut world = World::prepare(&cluster, &yaml);
    world.ostler.use_own_file(OSTLER);
    world.ostler.start();
    let hooks = || {
        for name in ["warned", "stopped"] {
            wait_for(name, || std::fs::remove_file(cluster.dir().join(name)).ok());
        }
    };
    step("nobody uses the cluster");
    hooks();
    step("a task runs, and the cluster is idle again");
    let task = Gate::new(&cluster, "unused").script("ray.get(ray.remote(lambda: 1).remote())");
    world.finish(cluster.start_driver(&task));
    hooks();
}
