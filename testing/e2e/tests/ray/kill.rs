//! Ostler is killed again and again at random moments, while the cluster grows and shrinks.

use ostler_e2e::{Gate, World, alone, seeded, step};
use ostler_testkit::ray::{Cluster, NEWEST, OLDEST, Options};
use std::collections::BTreeSet;
use std::time::Duration;

/// Longest life of an Ostler: long enough for a machine to come, or to go, within a few lives.
const LIFE_MAX_MS: u64 = 6_000;
const MACHINES_MAX: usize = 4;

#[test]
fn thirty_kills_leave_a_newest_ray_right() {
    let _alone = alone();
    killed(NEWEST, 30);
}

#[test]
fn eight_kills_leave_an_oldest_ray_right() {
    let _alone = alone();
    killed(OLDEST, 8);
}

fn killed(version: &str, kills: u32) {
    let mut random = seeded();
    step(&format!("a head of Ray {version}; {kills} kills"));
    let cluster = Cluster::start(Options::of(version));
    let mut world = World::prepare(&cluster, "");
    world.ostler.use_own_file(&configuration(&cluster));
    world.ostler.start();
    world.ostler.wait_until_ready();
    let gate = Gate::new(&cluster, "end");
    let waves = WAVES.replace("SEED", &random.below(1_000_000).to_string());
    let mut driver = cluster.start_driver(&gate.script(&waves));
    driver.wait_until_said("wave");
    let (mut up, mut down) = (0, 0);
    for n in 1..=kills {
        // Nothing is waited for here: the moment of the kill is what the test is about.
        std::thread::sleep(Duration::from_millis(random.below(LIFE_MAX_MS)));
        let before = world.ostler.picture().map_or_else(String::new, |picture| picture.machines());
        world.ostler.kill();
        none_is_doubled(&world);
        up += u32::from(["queued", "requested", "allocated"].iter().any(|state| before.contains(state)));
        down += u32::from(["drain", "terminating"].iter().any(|state| before.contains(state)));
        step(&format!("kill {n}: {before}"));
        world.ostler.start();
    }
    step(&format!("{up} kills came while it grew, {down} while it shrank; now the work ends"));
    gate.open();
    let output = world.finish(driver);
    step(output.lines().last().unwrap_or_default());
    world.settle("small 1 running");
}

/// On a busy host, some raylets give up before their agent has started. The default back-off would then soon outlast the
/// test's patience, and Ray's cluster files cannot shorten it.
fn configuration(cluster: &Cluster) -> String {
    let (mark, mark_value) = cluster.mark();
    let command = cluster.worker_command(r#"--num-cpus="$OSTLER_NUM_CPUS""#);
    format!(
        "
workloads:
  e2e:
    kind: ray
    policy:
      head_pool: head
      max_workers: {MACHINES_MAX}
      idle_timeout: 3s
      upscaling_speed: 10
      launch_backoff: 2s
      launch_backoff_max: 10s
    pools:
      head: {{provider: here, resources: {{CPU: 0}}, max: 0}}
      small: {{provider: here, resources: {{CPU: 1}}, min: 1, max: 4}}
      large: {{provider: here, resources: {{CPU: 2}}, max: 1}}
providers:
  here:
    type: process
    stop_grace: 5s
    environment: {{{mark}: {mark_value}}}
    command: |-
      {command}
"
    )
}

/// Waves of work with pauses long enough for idle machines to go. No task may be tried twice.
const WAVES: &str = "
import random
random.seed(SEED)
@ray.remote(num_cpus=1, max_retries=0)
def work(seconds):
    time.sleep(seconds)
    return 1
done = 0
while not os.path.exists(END):
    print('wave', flush=True)
    done += sum(ray.get([work.remote(random.uniform(0.5, 3)) for _ in range(random.randint(1, 5))]))
    time.sleep(random.uniform(0, 9))
print(done, 'tasks were done and none failed')";

/// While no Ostler lives: at most as many machines as there may be, and one for each record.
fn none_is_doubled(world: &World<'_>) {
    let machines = world.machines();
    assert!(machines.len() <= MACHINES_MAX, "too many machines: {machines:#?}");
    let instances: BTreeSet<_> = machines.values().map(|machine| &machine.instance).collect();
    assert_eq!(instances.len(), machines.len(), "a record has two machines: {machines:#?}");
    assert!(machines.values().all(|machine| machine.tokens.len() == 1), "launched twice: {machines:#?}");
}
