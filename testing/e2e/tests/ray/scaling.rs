//! The cluster grows with what is asked for, and shrinks to its minimum.

use ostler_e2e::{Gate, Picture, World, alone, pools, step};
use ostler_testkit::ray::{Cluster, NEWEST, OLDEST, Options, wait_for};
use std::time::Duration;

#[test]
fn a_newest_ray_grows_and_shrinks() {
    let _alone = alone();
    story(NEWEST);
}

#[test]
fn an_oldest_ray_grows_and_shrinks() {
    let _alone = alone();
    story(OLDEST);
}

fn story(version: &str) {
    step(&format!("a head of Ray {version}"));
    let cluster = Cluster::start(Options::of(version));
    let yaml = pools(
        &cluster,
        "max_workers: 8\nidle_timeout_minutes: 0.1",
        &[
            "small: {resources: {CPU: 1}, min_workers: 1, max_workers: 3, node_config: {}}",
            "pair: {resources: {duo: 2}, max_workers: 2, node_config: {}}",
            "ssd: {resources: {ssd: 2}, max_workers: 2, node_config: {}}",
            "gpu: {resources: {GPU: 1}, max_workers: 2, node_config: {}}",
            "zone-b: {resources: {tag: 1}, labels: {zone: b}, max_workers: 1, node_config: {}}",
        ],
    );
    let world = World::start(&cluster, &yaml);
    step("the minimum comes");
    world.settle("small 1 running");
    tasks(&world);
    request_resources(&world);
    actors_resources_and_labels(&world, version == NEWEST);
    placement_groups(&world);
    step("all goes down to the minimum");
    world.settle("small 1 running");
}

fn tasks(world: &World<'_>) {
    step("tasks");
    let gate = Gate::new(world.cluster, "tasks");
    let driver = world.cluster.start_driver(&gate.script(
        "
work = ray.remote(num_cpus=1, max_retries=0)(gate)
print('sum', sum(ray.get([work.remote() for _ in range(3)])))",
    ));
    world.settle("small 3 running");
    gate.open();
    assert!(world.finish(driver).contains("sum 3"));
    step("idle machines go, the minimum stays");
    world.settle("small 1 running");
    assert!(world.ostler.count("removed_idle") >= 2, "{:#?}", world.ostler.journal());
}

fn request_resources(world: &World<'_>) {
    step("request_resources, and taken back");
    let ask = |what: &str| {
        let script =
            "import ray; from ray.autoscaler.sdk import request_resources; ray.init(logging_level='ERROR')";
        world.finish(world.cluster.start_driver(&format!("{script}; request_resources({what})")));
    };
    ask("num_cpus=2, bundles=[{'GPU': 1}]");
    world.settle("gpu 1 running, small 2 running");
    ask("bundles=[]");
    world.settle("small 1 running");
}

fn actors_resources_and_labels(world: &World<'_>, labels: bool) {
    step("an actor with a GPU, one with a custom resource, and a label that only the fallback names");
    let gate = Gate::new(world.cluster, "actors");
    let labelled = "
labelled = ray.remote(num_cpus=0, resources={'tag': 1}, max_retries=0, label_selector={'zone': 'nowhere'},
                      fallback_strategy=[{'label_selector': {'zone': 'b'}}])(gate)
waiting.append(labelled.remote())";
    let driver = world.cluster.start_driver(&gate.script(&format!(
        "
class Actor:
    def hold(self): return gate()
gpu = ray.remote(num_cpus=0, num_gpus=1)(Actor).remote()
disk = ray.remote(num_cpus=0, resources={{'ssd': 1}})(Actor).remote()
waiting = [gpu.hold.remote(), disk.hold.remote()]
{}
print('held', sum(ray.get(waiting)))",
        if labels { labelled } else { "" }
    )));
    let zone = if labels { ", zone-b 1 running" } else { "" };
    world.settle(&format!("gpu 1 running, small 1 running, ssd 1 running{zone}"));
    gate.open();
    let held = if labels { "held 3" } else { "held 2" };
    assert!(world.finish(driver).contains(held));
}

/// Each strategy on a resource of its own, so that one right set of machines exists.
fn placement_groups(world: &World<'_>) {
    step("a placement group of each strategy");
    let gate = Gate::new(world.cluster, "groups");
    let driver = world.cluster.start_driver(&gate.script(
        "
from ray.util.placement_group import placement_group_table
asked = [('STRICT_SPREAD', {'GPU': 1}), ('STRICT_PACK', {'duo': 1}), ('SPREAD', {'CPU': 1}), ('PACK', {'ssd': 1})]
groups = [(name, placement_group([bundle] * 2, strategy=name)) for name, bundle in asked]
for name, group in groups:
    ray.get(group.ready())
    print(name, 'on', len(set(placement_group_table(group)['bundles_to_node_id'].values())))
gate()",
    ));
    world.settle("gpu 2 running, pair 1 running, small 2 running, ssd 1 running");
    gate.open();
    let output = world.finish(driver);
    for placed in ["STRICT_SPREAD on 2", "STRICT_PACK on 1", "SPREAD on 2", "PACK on 1"] {
        assert!(output.lines().any(|line| line == placed), "no {placed:?}:\n{output}");
    }
}

/// Ray reports 1.6 free GPUs of 4 here, although none of them has room for the group or for the fifth actor. Whether the
/// actor then moves to the new node is up to Ray's scheduler, which makes the same mistake.
#[test]
fn a_fraction_of_a_gpu_that_fits_on_no_gpu_gets_a_node() {
    let _alone = alone();
    let cluster = Cluster::start(Options::of(NEWEST));
    let types = ["gpu: {resources: {GPU: 4}, max_workers: 4, node_config: {}}"];
    let yaml = pools(&cluster, "max_workers: 4\nidle_timeout_minutes: 0.1", &types);
    let world = World::start(&cluster, &yaml);
    let gate = Gate::new(&cluster, "fractions");
    let mut driver = cluster.start_driver(&gate.script(
        "
@ray.remote(num_cpus=0, num_gpus=0.6)
class Actor:
    def node(self): return ray.get_runtime_context().get_node_id()
actors = [Actor.remote() for _ in range(4)]
print('four on', len(set(ray.get([actor.node.remote() for actor in actors]))))
group = placement_group([{'GPU': 0.5}])
group.wait(3600)
print('group placed')
ray.util.remove_placement_group(group)
gate()
actors.append(Actor.remote())
time.sleep(3600)",
    ));
    driver.wait_until_said("four on 1");
    driver.wait_until_said("group placed");
    world.settle("gpu 1 running");
    gate.open();
    world.settle("gpu 2 running");
    driver.kill();
}

/// Actors arrive one after the other, and each fills a node.
#[test]
fn actors_that_keep_coming_start_on_a_spare_node() {
    let _alone = alone();
    let cluster = &Cluster::start(Options::of(NEWEST));
    let types = ["lane: {resources: {lane: 1}, node_config: {}}"];
    let yaml = pools(cluster, "max_workers: 20\nidle_timeout_minutes: 0.05", &types);
    let with = |used_every: &str| {
        let provider = format!("provider:\n  ostler: {{headroom: {{used_every: {used_every}}}}}\n");
        yaml.replacen("provider:\n", &provider, 1)
    };
    step("Ray's own tools accept the setting");
    let checked = cluster.run_driver(&format!(
        "
import yaml
from ray.autoscaler._private.util import validate_config
validate_config(dict(yaml.safe_load({:?}), auth={{}}, cluster_synced_files=[]))",
        with("1h")
    ));
    assert!(checked.status.success(), "{}", checked.output);
    step("actors that keep coming get a spare node");
    let mut world = World::start(cluster, &with("2min"));
    let mut driver = cluster.start_driver(&Gate::new(cluster, "lane").script(
        "
@ray.remote(num_cpus=0, resources={'lane': 1})
class Actor:
    def node(self): return ray.get_runtime_context().get_node_id()
actors = []
while True:
    while not os.path.exists(f'{END}-{len(actors)}'): time.sleep(0.05)
    actors.append(Actor.remote())
    print(f'actor {len(actors) - 1} on', ray.get(actors[-1].node.remote()), flush=True)",
    ));
    let mut actors = 0..15;
    let mut next_actor = || {
        let n = actors.next().expect("headroom is kept after a few actors");
        Gate::new(cluster, &format!("lane-{n}")).open();
        driver.wait_until_said(&format!("actor {n} on "));
    };
    let has_places =
        |picture: &Picture| Some(!picture.0["report"]["headroom"]["places"].as_array()?.is_empty());
    while !world.wait_for("a report of the headroom", has_places) {
        next_actor();
        // Arrivals within a quarter of `used_every` are one burst, and it takes three bursts.
        std::thread::sleep(Duration::from_secs(10));
    }
    let spares = |picture: &Picture| -> Vec<String> {
        let spares = picture.records().filter(|one| one["kept"] == "headroom");
        spares.filter_map(|one| Some(one["node"].as_str()?.to_owned())).collect()
    };
    let is_complete = |picture: &Picture| picture.records().all(|one| one["state"] == "running");
    let spare_nodes = world.wait_for("a spare node", |picture| {
        Some(spares(picture)).filter(|nodes| !nodes.is_empty() && is_complete(picture))
    });
    let (_, page) = world.ostler.get("/api/v1/picture").expect("an answer");
    for shown in [world.ostler.call(&["status"]).out, page] {
        assert!(shown.contains("Headroom: ") && shown.contains(" spare node"), "{shown}");
    }
    step("the next one starts there");
    next_actor();
    wait_for("the last actor to be on a spare node", || {
        spare_nodes.iter().any(|node| driver.output().contains(node)).then_some(())
    });
    step("the spare goes when nothing has arrived for long enough");
    driver.kill();
    world.ostler.kill();
    world.ostler.configure(&with("1s"));
    world.ostler.start();
    world.ostler.wait_until_ready();
    world.settle("");
}
