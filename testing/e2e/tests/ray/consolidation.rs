//! Closing nodes on a real Ray. A peak fills `max_workers` with two nodes, and work that fits on one keeps both busy.
//! No task is retried, and the results are too large to be inlined, so Ray stores them on the task's node.

use ostler_e2e::{Gate, World, alone, pools, step};
use ostler_testkit::project;
use ostler_testkit::ray::{Cluster, NEWEST, OLDEST, Options, WITH_LIBRARIES, wait_for};
use std::time::Duration;

const HELPERS: &str = "
import random
from ray.util.scheduling_strategies import NodeAffinitySchedulingStrategy
LARGE = 200_000
def short(): time.sleep(random.uniform(1, 2))
def steady(goes_on, work=short): return stream(work, 1, 4, lambda _: goes_on())
def until_one_is_left(work=short): return steady(lambda: len(workers()) > 1, work)
def on(node): return {'scheduling_strategy': NodeAffinitySchedulingStrategy(node, soft=False)}
def wait_for_cpus(condition):
    while not condition(ray.cluster_resources().get('CPU', 0)): time.sleep(0.2)
child = ray.remote(num_cpus=0.5, max_retries=0)(lambda: 42)
";

fn cluster_file(cluster: &Cluster, max_workers: u32, consolidate: bool) -> String {
    let limits = format!("max_workers: {max_workers}\nidle_timeout_minutes: 0.25");
    let yaml = pools(cluster, &limits, &["cpu: {resources: {CPU: 6}}"]);
    yaml.replace("provider:\n", &format!("provider:\n  ostler: {{consolidate: {consolidate}}}\n"))
}

fn start(cluster: &Cluster) -> World<'_> {
    World::start(cluster, &cluster_file(cluster, 2, true))
}

fn script(gate: &Gate, body: &str) -> String {
    let stream = std::fs::read_to_string(project("tools/ray/steady_stream.py")).unwrap();
    gate.script(&format!("{stream}{HELPERS}{body}"))
}

/// Each task returns a large result, a reference from `ray.put`, or the result of a nested task or a generator.
const ALL_KINDS_OF_RESULTS: &str = "
large = ray.remote(num_cpus=0, max_retries=0)(lambda: bytes(LARGE))
@ray.remote(num_cpus=0, max_retries=0)
def generator():
    yield bytes(LARGE)
def work(kind):
    short()
    return [lambda: bytes(LARGE), lambda: ray.put(bytes(LARGE)), large.remote, lambda: next(generator.remote())][kind]()
task = ray.remote(max_retries=0)(work)
peak(2, 6)
while len(workers()) > 1:
    results = [task.remote(kind) for kind in range(4)]
    ray.wait(results, num_returns=4, fetch_local=False)
    time.sleep(2)
    values = ray.get(results)
    assert [len(value) for value in [values[0], *ray.get(values[1:])]] == [LARGE] * 4
    del results, values";

#[test]
fn a_stream_leaves_one_node_and_loses_no_result() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = start(&cluster);
    world.finish(cluster.start_driver(&script(&Gate::new(&cluster, "work"), ALL_KINDS_OF_RESULTS)));
    assert!(world.ostler.count("ray_node_closed") > 0);
    world.settle("");
}

const LAST_RESULTS: &str = "
@ray.remote(num_cpus=6, max_retries=0)
def work(name):
    open(END + name, 'w').close()
    gate()
    return bytes(LARGE)
results = [work.remote(name) for name in 'ab']
while not all(os.path.exists(END + name) for name in 'ab'): time.sleep(0.2)
print('at work', flush=True)
ray.wait(results, num_returns=2, fetch_local=False)
time.sleep(10)
assert [len(result) for result in ray.get(results)] == [LARGE] * 2";

#[test]
fn a_lower_maximum_loses_no_result_with_the_defaults() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = World::start(&cluster, &cluster_file(&cluster, 2, false));
    let gate = Gate::new(&cluster, "work");
    let mut driver = cluster.start_driver(&script(&gate, LAST_RESULTS));
    driver.wait_until_said("at work");

    world.ostler.configure(&cluster_file(&cluster, 1, false));
    world.ostler.wait_for_entry("ray_node_closed");
    gate.open();
    world.finish(driver);
    world.ostler.wait_for_entry("removed_max_per_pool");
}

/// A queue that never ends keeps both nodes full. The head has no CPUs, so Ray queues the tasks on one of the nodes.
const ENDLESS_QUEUE: &str = "
def work():
    short()
    return bytes(LARGE)
peak(2, 6)
print('at work', flush=True)
assert {len(result) for result in stream(work, 3, 20, lambda _: len(workers()) > 1)} == {LARGE}";

#[test]
fn a_lower_maximum_holds_under_a_queue_and_loses_no_result() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = World::start(&cluster, &cluster_file(&cluster, 2, false));
    let mut driver = cluster.start_driver(&script(&Gate::new(&cluster, "work"), ENDLESS_QUEUE));
    driver.wait_until_said("at work");

    std::thread::sleep(Duration::from_secs(5));
    world.ostler.configure(&cluster_file(&cluster, 1, false));
    world.finish(driver);
    world.ostler.wait_for_entry("removed_max_per_pool");
}

/// A worker on the first node has started a task on the head. The other node has an actor without resources.
const OWNER_AND_ACTOR: &str = "
@ray.remote(num_cpus=0)
class Cache:
    def get(self): return 42
@ray.remote(num_cpus=0, max_retries=0, resources={'node:__internal_head__': 0.01})
def upload():
    gate()
    open(END + '-uploaded', 'w').close()
@ray.remote(num_cpus=0, max_retries=0)
def parent(): upload.remote()
peak(2, 6)
first, second = workers()
cache = Cache.options(name='forgotten', **on(second)).remote()
ray.get(parent.options(**on(first)).remote())
until_one_is_left()
assert os.path.exists(END + '-uploaded') and ray.get(cache.get.remote()) == 42
assert workers() == [second]";

#[test]
fn owners_and_actors_keep_their_nodes() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = start(&cluster);
    let gate = Gate::new(&cluster, "work");
    let driver = cluster.start_driver(&script(&gate, OWNER_AND_ACTOR));

    for reason in ["It is not removed, because one of its workers", "because an actor runs on it"] {
        world.wait_for(reason, |picture| picture.0.to_string().contains(reason).then_some(()));
    }
    std::thread::sleep(Duration::from_secs(25));
    assert_eq!(world.machines().len(), 2);

    gate.open();
    world.finish(driver);
}

/// The only worker has started a task on the head, and is idle from then on.
const IDLE_OWNER: &str = "
@ray.remote(num_cpus=0, max_retries=0, resources={'node:__internal_head__': 0.01})
def upload():
    gate()
    open(END + '-uploaded', 'w').close()
@ray.remote(max_retries=0)
def parent(): upload.remote()
ray.get(parent.remote())
while workers(): time.sleep(0.2)
assert os.path.exists(END + '-uploaded')";

#[test]
fn an_idle_node_stays_for_its_owner_with_the_defaults() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = World::start(&cluster, &cluster_file(&cluster, 1, false));
    let gate = Gate::new(&cluster, "work");
    let driver = cluster.start_driver(&script(&gate, IDLE_OWNER));

    let reason = "It is not removed, because one of its workers";
    world.wait_for(reason, |picture| picture.0.to_string().contains(reason).then_some(()));
    std::thread::sleep(Duration::from_secs(10));
    assert!(world.ostler.count("drain_rejected") <= 2, "the drain is not requested again and again");

    gate.open();
    world.finish(driver);
}

/// The owner of a result is suspended while its node's idle timeout of 15 seconds ends.
const SILENT_OWNER: &str = "
import signal
@ray.remote(num_cpus=0, max_retries=0, resources={'node:__internal_head__': 0.01})
def upload(): return 42
@ray.remote(max_retries=0)
def parent(): return os.getpid(), upload.remote()
owner, result = ray.get(parent.remote())
time.sleep(8)
os.kill(owner, signal.SIGSTOP)
time.sleep(20)
os.kill(owner, signal.SIGCONT)
assert len(workers()) == 1 and ray.get(result) == 42";

#[test]
fn an_owner_that_does_not_answer_keeps_its_node() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = World::start(&cluster, &cluster_file(&cluster, 1, false));
    world.finish(cluster.start_driver(&script(&Gate::new(&cluster, "work"), SILENT_OWNER)));
}

/// Each node has a small bundle that runs nothing. Ray calls such a node idle once it has been resized.
const BUNDLES: &str = "
peak(2, 6)
small = placement_group([{'CPU': 1}] * 2, strategy='STRICT_SPREAD')
wait_for_cpus(lambda cpus: cpus == 7)
nodes = workers()
print('closed', flush=True)
gate()
assert placement_group([{'CPU': 5}] * 2).wait(120) and workers() == nodes";

#[test]
fn a_restarted_ostler_keeps_bundles_and_reopens_their_node_for_a_group() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let mut world = start(&cluster);
    let gate = Gate::new(&cluster, "work");
    let mut driver = cluster.start_driver(&script(&gate, BUNDLES));
    driver.wait_until_said("closed");

    step("the closed node outlasts a crash and its idle timeout");
    world.ostler.kill();
    world.ostler.start();
    std::thread::sleep(Duration::from_secs(20));
    gate.open();
    world.finish(driver);
    assert_eq!(world.ostler.count("launch_gang"), 2, "only the nodes of the peak are launched");
}

/// The program with which the manual reopens nodes by hand.
fn reopening_by_hand() -> String {
    let page = std::fs::read_to_string(project("docs/reference/ray.md")).unwrap();
    let (_, section) = page.split_once("### While Ostler is not running").expect("the section");
    let (_, program) = section.split_once("```python\n").expect("a program");
    program.split("```").next().unwrap().to_owned()
}

/// Prints a numbered line whenever one of the two nodes is closed or reopened.
const CHANGES: &str = "
peak(2, 6)
small = placement_group([{'CPU': 1}] * 2, strategy='STRICT_SPREAD')
for change in range(1, 100):
    wait_for_cpus(lambda cpus: cpus == 7)
    print(f'closed {change}', flush=True)
    wait_for_cpus(lambda cpus: cpus == 12)
    print(f'reopened {change}', flush=True)";

#[test]
fn no_node_stays_closed_when_ostler_stops_scaling() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let own_file = |shadow: bool| {
        let workload = format!("{{kind: ray, cluster_yaml: cluster.yaml, shadow: {shadow}}}");
        format!("api: {{admin_token_file: admin}}\nworkloads: {{e2e: {workload}}}")
    };
    let token = cluster.dir().join("admin");
    std::fs::write(&token, "a-token-that-is-long-enough").unwrap();
    let mut world = World::prepare(&cluster, &cluster_file(&cluster, 2, true));
    world.ostler.use_own_file(&own_file(false));
    world.ostler.start();
    let mut driver = cluster.start_driver(&script(&Gate::new(&cluster, "work"), CHANGES));
    let file = cluster.dir().join("ostler.yaml");
    let address = cluster.address();
    let store = cluster.dir().join("ostler.db");
    let stop =
        ["stop", "-f", file.to_str().unwrap(), "--address", &address, "--store", store.to_str().unwrap()];

    step("a pause");
    driver.wait_until_said("closed 1");
    let paused = world.ostler.call(&["pause", "--token-file", token.to_str().unwrap()]);
    assert_eq!(paused.code, Some(0), "{paused:?}");
    driver.wait_until_said("reopened 1");
    world.ostler.call(&["resume", "--token-file", token.to_str().unwrap()]);

    step("a stop");
    driver.wait_until_said("closed 2");
    let stopped = world.ostler.call(&stop);
    assert!(!stopped.out.contains("reopened"), "Ostler itself reopens the node: {stopped:?}");
    driver.wait_until_said("reopened 2");
    world.ostler.kill();
    world.ostler.start();

    step("a stop after a crash");
    driver.wait_until_said("closed 3");
    world.ostler.kill();
    let stopped = world.ostler.call(&stop);
    assert!(stopped.out.contains("reopened closed Ray nodes: 1"), "{stopped:?}");
    driver.wait_until_said("reopened 3");
    world.ostler.start();

    step("the manual's program after a crash");
    driver.wait_until_said("closed 4");
    world.ostler.kill();
    world.finish(cluster.start_driver(&reopening_by_hand()));
    driver.wait_until_said("reopened 4");
    world.ostler.start();

    step("a restart without the store");
    driver.wait_until_said("closed 5");
    world.ostler.kill();
    for name in ["ostler.db", "ostler.db-wal", "ostler.db-shm"] {
        std::fs::remove_file(cluster.dir().join(name)).expect("a file of the store");
    }
    world.ostler.start();
    driver.wait_until_said("reopened 5");

    step("a reload into shadow mode");
    driver.wait_until_said("closed 6");
    std::fs::write(&file, own_file(true)).unwrap();
    driver.wait_until_said("reopened 6");
}

/// A bundle keeps the only large node, and another one keeps a small node, on which both would fit.
const PARKED_GROUP: &str = "
def group(**bundle):
    group = placement_group([bundle])
    assert group.wait(180)
    return group
first = group(CPU=8)
ray.util.remove_placement_group(first)
kept = [group(CPU=1), group(CPU=1, small=1)]
wait_for_cpus(lambda cpus: cpus == 3)
group(CPU=7)";

#[test]
fn a_group_that_fits_only_a_closed_node_is_woken() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let types = ["large: {resources: {CPU: 8}, max_workers: 1}", "small: {resources: {CPU: 2, small: 1}}"];
    let yaml = pools(&cluster, "max_workers: 3\nidle_timeout_minutes: 0.25", &types);
    let world =
        World::start(&cluster, &yaml.replace("provider:\n", "provider:\n  ostler: {consolidate: true}\n"));
    world.finish(cluster.start_driver(&script(&Gate::new(&cluster, "work"), PARKED_GROUP)));
}

#[test]
fn a_ray_that_cannot_close_nodes_gets_a_warning() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(OLDEST));
    let world = start(&cluster);
    wait_for("the warning", || {
        let (_, status) = world.ostler.get("/api/v1/status")?;
        status.contains("`consolidate` has no effect with Ray 2.48").then_some(())
    });
}

const PINNED_TASK: &str = "
peak(2, 6)
small = placement_group([{'CPU': 0.5}] * 2, strategy='STRICT_SPREAD')
wait_for_cpus(lambda cpus: cpus == 6.5)
time.sleep(2)
try: ray.get([child.options(num_cpus=1, **on(node)).remote() for node in workers()])
except ray.exceptions.TaskUnschedulableError: print('the pinned task has failed')";

/// This is why `consolidate` is off by default. If a release of Ray fails this test, that default can change.
#[test]
fn a_task_that_is_pinned_to_a_closed_node_fails() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let world = start(&cluster);

    let output = world.finish(cluster.start_driver(&script(&Gate::new(&cluster, "work"), PINNED_TASK)));
    assert!(output.contains("the pinned task has failed"), "{output}");
}

/// Runs one of Ray's libraries beside a stream of tasks, on one open and one closed node. A small bundle keeps the
/// closed node until the library has finished, and the stream goes on until one node has been removed.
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
    time.sleep(10)
peak(2, 6)
small = placement_group([{{'CPU': 0.5}}] * 2, strategy='STRICT_SPREAD')
wait_for_cpus(lambda cpus: cpus == 6.5)
is_done = False
beside = concurrent.futures.ThreadPoolExecutor().submit(stream, short, 1, 2, lambda _: not is_done or len(workers()) > 1)
try: runpy.run_path({programs:?})['run']({library:?}, 2, work)
finally: is_done = True
ray.util.remove_placement_group(small)
beside.result()"
    );
    world.finish(cluster.start_driver(&script(&Gate::new(&cluster, library), &body)));

    assert_eq!(std::fs::read_to_string(starts).unwrap(), "xx", "some work began twice");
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
