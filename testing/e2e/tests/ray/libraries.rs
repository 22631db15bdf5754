//! Ray's libraries, from zero workers through a renewal and back to zero. The programs are those of `make bench-libraries`.

use ostler_e2e::{Gate, World, alone, pools, step};
use ostler_testkit::project;
use ostler_testkit::ray::{Cluster, Options, TOKEN, WITH_LIBRARIES, wait_for};

const PROGRAMS: &str = "tools/ray/library_programs.py";

#[test]
fn data() {
    through_a_renewal("data", "ray_node_closed");
}

#[test]
fn train() {
    through_a_renewal("train", "overdue_stateful");
}

#[test]
fn tune() {
    through_a_renewal("tune", "overdue_stateful");
}

#[test]
fn serve() {
    through_a_renewal("serve", "overdue_stateful");
}

/// None of the programs has a use for the GPU.
fn cluster_file(cluster: &Cluster, image: &str) -> String {
    let cpu = format!(
        "cpu: {{resources: {{CPU: 2}}, max_workers: 9, node_config: {{environment: {{IMAGE: {image}}}}}}}"
    );
    let gpu = "gpu: {resources: {CPU: 2, GPU: 1}, max_workers: 1}";
    pools(cluster, "max_workers: 3\nidle_timeout_minutes: 0.1", &[&cpu, gpu])
        .replace("provider:\n", "provider:\n  disable_launch_config_check: false\n")
}

/// `reaction` is the reason code of what Ostler does about the outdated node.
fn through_a_renewal(library: &str, reaction: &str) {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(WITH_LIBRARIES));
    let world = World::start(&cluster, &cluster_file(&cluster, "old"));
    let starts = cluster.dir().join("starts");
    let count = || std::fs::read_to_string(&starts).map_or(0, |text| text.len());

    let gate = Gate::new(&cluster, "work");
    let driver = cluster.start_driver(&gate.script(&format!(
        "def work():\n    open({starts:?}, 'a').write('x')\n    gate()\n\
         import runpy\nrunpy.run_path({:?})['run']({library:?}, 2, work)",
        project(PROGRAMS)
    )));
    wait_for("the work to begin", || (count() > 0).then_some(()));

    step("the node type gets a new image");
    world.ostler.configure(&cluster_file(&cluster, "new"));
    world.ostler.wait_for_entry(reaction);

    step("the program checks its result, and the nodes go");
    gate.open();
    world.finish(driver);
    world.settle("");
    assert_eq!(count(), 2, "some work began twice");
    assert_eq!(world.ostler.count("infeasible"), 0);

    let log = world.ostler.log();
    assert!(!log.contains(" gpu") && !log.contains(TOKEN), "{log}");
}

#[test]
fn a_train_run_above_the_maximum_fails_early_and_keeps_nothing() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(WITH_LIBRARIES));
    let world = World::start(&cluster, &cluster_file(&cluster, "old"));

    let outcome = cluster.run_driver(&format!(
        "import runpy\nrunpy.run_path({:?})['run']('train', 7, lambda: None)",
        project(PROGRAMS)
    ));
    assert!(outcome.output.contains(r#"a maximum of {"CPU": 6}"#), "{}", outcome.output);
    world.settle("");
}
