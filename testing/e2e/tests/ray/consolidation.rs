//! A peak fills `max_workers` with two nodes, and a stream of tasks that fits on one keeps both busy. No task is retried.

use ostler_e2e::{Gate, World, alone, pools};
use ostler_testkit::project;
use ostler_testkit::ray::{Cluster, NEWEST, OLDEST, Options, WITH_LIBRARIES};
use std::time::Duration;

const HELPERS: &str = "
import random
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy
def short(): time.sleep(random.uniform(1, 2))
def steady(goes_on, work=short): return stream(work, 1, 5, lambda _: goes_on())
def until_one_is_left(work=short): return steady(lambda: len(workers()) > 1, work)
def on(node): return {'scheduling_strategy': NodeAffinitySchedulingStrategy(node, soft=False)}
def is_draining(): return ray.get_runtime_context().get_node_id() in ray._private.state.state.get_draining_nodes()
child = ray.remote(num_cpus=0.5, max_retries=0)(lambda: 42)
";

fn start(cluster: &Cluster) -> World<'_> {
    let yaml = pools(cluster, "max_workers: 2\nidle_timeout_minutes: 0.25", &["cpu: {resources: {CPU: 6}}"]);
    World::start(cluster, &yaml.replace("provider:\n", "provider:\n  ostler: {consolidate: true}\n"))
}

fn script(gate: &Gate, body: &str) -> String {
    let stream = std::fs::read_to_string(project("tools/ray/steady_stream.py")).unwrap();
    gate.script(&format!("{stream}{HELPERS}{body}"))
}

const LONG_AND_NESTED: &str = "
def work():
    short()
    if is_draining():
        print('draining', flush=True)
        gate()
        return ray.get(child.remote())
peak(2, 6)
assert 42 in until_one_is_left(work)";

#[test]
fn a_long_task_outlasts_a_restart_and_then_waits_for_a_nested_one() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let mut world = start(&cluster);
    let gate = Gate::new(&cluster, "work");
    let mut driver = cluster.start_driver(&script(&gate, LONG_AND_NESTED));
    driver.wait_until_said("draining");

    world.ostler.kill();
    world.ostler.start();
    std::thread::sleep(Duration::from_secs(20));
    assert_eq!(world.machines().len(), 2);

    gate.open();
    world.finish(driver);
    world.settle("");
    assert_eq!(world.ostler.count("removed_consolidated"), 2, "the start and the end of one removal");
}

/// The first node stores nothing, but a worker there owns a result. The other has an actor without resources.
const OWNER_AND_ACTOR: &str = "
@ray.remote(num_cpus=0)
class Cache:
    def get(self): return 42
peak(2, 6)
first, second = workers()
cache = Cache.options(name='forgotten', **on(second)).remote()
owned = ray.get(ray.remote(max_retries=0, **on(first))(lambda: [child.remote()]).remote())
steady(lambda: not os.path.exists(END))
assert ray.get([*owned, cache.get.remote()]) == [42, 42]
del owned
until_one_is_left()
assert workers() == [second]";

#[test]
fn owners_and_actors_keep_their_nodes() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = start(&cluster);
    let gate = Gate::new(&cluster, "work");
    let driver = cluster.start_driver(&script(&gate, OWNER_AND_ACTOR));

    for reason in ["one of its workers owns objects", "Actors: forgotten (Cache)."] {
        world.wait_for(reason, |picture| picture.0.to_string().contains(reason).then_some(()));
    }
    std::thread::sleep(Duration::from_secs(30));
    assert_eq!(world.ostler.count("removed_consolidated"), 0);

    gate.open();
    world.finish(driver);
    world.ostler.wait_for_entry("removed_consolidated");
}

#[test]
fn a_ray_that_cannot_be_asked_is_not_consolidated() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(OLDEST));
    let world = start(&cluster);
    let _driver = cluster.start_driver(&script(&Gate::new(&cluster, "work"), "steady(lambda: True)"));

    world.wait_for("the reason", |picture| {
        picture.0.to_string().contains("in this release of Ray").then_some(())
    });
}

const LATE_OWNER: &str = "
def work():
    short()
    if is_draining():
        return child.options(num_cpus=0, resources={'node:__internal_head__': 0.01}).remote()
child = ray.remote(max_retries=0)(gate)
peak(2, 6)
references = [one for one in until_one_is_left(work) if one]
open(END, 'w').close()
try: ray.get(references)
except ray.exceptions.OwnerDiedError: print('the owner has died')";

/// This is why `consolidate` is off by default. If a release of Ray fails this test, that default can change.
#[test]
fn ray_does_not_wait_for_a_worker_that_becomes_an_owner_during_the_drain() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = start(&cluster);

    let output = world.finish(cluster.start_driver(&script(&Gate::new(&cluster, "work"), LATE_OWNER)));
    assert!(output.contains("the owner has died"), "{output}");
}

/// Each library has a cluster of its own, because a node that is launched after a consolidation stays for a while.
fn runs_beside_a_stream(library: &str) {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(WITH_LIBRARIES));
    let world = start(&cluster);
    let programs = project("tools/ray/library_programs.py");

    let starts = cluster.dir().join(library);
    let body = format!(
        "
import concurrent.futures, runpy
def work():
    open({starts:?}, 'a').write('x')
    time.sleep(20)
peak(2, 6)
is_done = False
beside = concurrent.futures.ThreadPoolExecutor().submit(stream, short, 1, 4, lambda _: not is_done or len(workers()) > 1)
try: runpy.run_path({programs:?})['run']({library:?}, 2, work)
finally: is_done = True
beside.result()"
    );
    world.finish(cluster.start_driver(&script(&Gate::new(&cluster, library), &body)));

    assert_eq!(std::fs::read_to_string(starts).unwrap(), "xx", "some work began twice");
    assert!(world.ostler.count("removed_consolidated") > 0);
}

#[test]
fn data_runs_beside_a_stream() {
    runs_beside_a_stream("data");
}

#[test]
fn train_runs_beside_a_stream() {
    runs_beside_a_stream("train");
}

#[test]
fn tune_runs_beside_a_stream() {
    runs_beside_a_stream("tune");
}

#[test]
fn serve_runs_beside_a_stream() {
    runs_beside_a_stream("serve");
}
