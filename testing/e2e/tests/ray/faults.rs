//! Machines that die, providers that refuse, heads that are replaced.

use ostler_e2e::{Gate, World, alone, ostler_binary, pools, step};
use ostler_testkit::ray::{Cluster, NEWEST, Options};

/// Keeps one CPU in use until the gate opens; Ray may try the task again when its machine dies.
pub(crate) const HOLD: &str = "
work = ray.remote(num_cpus=1)(gate)
print('sum', sum(ray.get([work.remote()])))";

#[test]
fn a_machine_killed_from_outside_is_replaced() {
    let _alone = alone();
    step("a head");
    let cluster = Cluster::start(Options::of(NEWEST));
    let yaml = pools(
        &cluster,
        "max_workers: 4\nidle_timeout_minutes: 0.1",
        &[
            "base: {resources: {base: 1}, min_workers: 1, max_workers: 2}",
            "small: {resources: {CPU: 1}, max_workers: 2}",
        ],
    );
    let world = World::start(&cluster, &yaml);
    let gate = Gate::new(&cluster, "work");
    let driver = cluster.start_driver(&gate.script(HOLD));
    world.settle("base 1 running, small 1 running");

    step("the machine at work is killed, with everything on it");
    kill(&world, "small", |_| true);
    world.settle("base 1 running, small 1 running");
    gate.open();
    assert!(world.finish(driver).contains("sum 1"), "Ray tried the task again");

    step("the raylet of the minimum is killed, and nothing else of its machine");
    kill(&world, "base", |program| program == "raylet");
    world.settle("base 1 running");
}

/// Kills processes of the one machine of a pool, and waits until its record has noticed.
fn kill(world: &World<'_>, pool: &str, chosen: impl Fn(&str) -> bool) {
    let picture = world.ostler.picture().expect("it answers");
    let cloud = picture.record(pool, "running").expect("a machine")["cloud"].as_str().map(str::to_owned);
    let of_it = |process: &&ostler_testkit::ray::Process| {
        process.variable("RAY_CLOUD_INSTANCE_ID") == cloud.as_deref() && chosen(&process.program)
    };
    let processes = world.cluster.processes();
    assert!(processes.iter().any(|process| of_it(&process)), "nothing to kill");
    processes.iter().filter(of_it).for_each(ostler_testkit::ray::Process::kill);
    let cloud = cloud.expect("it has one");
    world.wait_for("the loss to be noticed", |picture| (!picture.clouds().contains(&cloud)).then_some(()));
}

#[test]
fn a_head_that_is_replaced_is_served_again() {
    let _alone = alone();
    step("a head");
    let cluster = Cluster::start(Options::of(NEWEST));
    let types = [
        "base: {resources: {base: 1}, min_workers: 1, max_workers: 2}",
        "small: {resources: {CPU: 1}, max_workers: 2}",
    ];
    let world = World::start(&cluster, &pools(&cluster, "max_workers: 4\nidle_timeout_minutes: 0.1", &types));
    let gate = Gate::new(&cluster, "before");
    let driver = cluster.start_driver(&gate.script(HOLD));
    world.settle("base 1 running, small 1 running");
    step("the head dies");
    cluster.kill_head();
    world.wait_for("the head to be missed", |picture| picture.0["failure"].is_object().then_some(()));
    driver.kill();
    step("a new head on the same port");
    cluster.start_head();
    world.ostler.wait_for_entry("session_changed");
    step("a minimum on the new head, and new work");
    let gate = Gate::new(&cluster, "after");
    let driver = cluster.start_driver(&gate.script(HOLD));
    world.settle("base 1 running, small 1 running");
    gate.open();
    assert!(world.finish(driver).contains("sum 1"));
    world.settle("base 1 running");
}

#[test]
fn another_head_ends_no_worker_until_the_first_is_gone() {
    let _alone = alone();
    step("two heads, and work on the first");
    let (first, other) = (Cluster::start(Options::of(NEWEST)), Cluster::start(Options::of(NEWEST)));
    let types = ["small: {resources: {CPU: 1}, max_workers: 2}"];
    let mut world = World::start(&first, &pools(&first, "max_workers: 2", &types));
    let gate = Gate::new(&first, "work");
    let driver = first.start_driver(&gate.script(HOLD));
    world.settle("small 1 running");
    let machine = world.machines().into_keys().next().expect("a machine");
    let restart_at = |world: &mut World<'_>, cluster: &Cluster| {
        world.ostler.kill();
        world.ostler.use_address(&cluster.address());
        world.ostler.start();
        world.ostler.wait_until_ready();
    };

    step("Ostler is given the other head's address");
    restart_at(&mut world, &other);
    world.ostler.wait_for_entry("held_other_cluster");
    let status = world.ostler.call(&["status"]).out;
    assert!(status.contains("ostler adopt") && status.contains(&machine), "{status}");
    // A check has no flags for the address and the store, and takes them from the environment.
    let state = other.dir().join(".local/state/ostler");
    std::fs::create_dir_all(&state).expect("a directory");
    std::os::unix::fs::symlink(first.dir().join("ostler.db"), state.join("e2e.db")).expect("a link");
    let mut check = other.program(ostler_binary());
    check
        .env_remove("XDG_STATE_HOME")
        .args(["check", "--live", "--ray"])
        .arg(first.dir().join("cluster.yaml"));
    let check = check.output().expect("it can be started");
    assert!(check.status.code() == Some(1) && format!("{check:?}").contains("OSTLER-D019"), "{check:?}");

    step("the address is corrected");
    restart_at(&mut world, &first);
    gate.open();
    assert!(world.finish(driver).contains("sum 1"));
    world.settle("small 1 running");
    assert_eq!(world.machines().into_keys().collect::<Vec<_>>(), [machine]);

    step("the first head is really replaced by the other");
    first.kill_head();
    restart_at(&mut world, &other);
    world.ostler.wait_for_entry("session_changed");
    world.wait_for_machines("");
}
