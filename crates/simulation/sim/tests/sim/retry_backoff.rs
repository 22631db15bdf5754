//! Tests that Ostler retries failed operations with a growing backoff.

use crate::kube_harness::KubeWorld;
use ostler_config::scenario::MachineBehaviour;
use ostler_model::kube::PoolRules;
use ostler_model::{Millis, Quantity};
use ostler_sim::kube::App;

const MINUTE: Millis = Millis::secs(60);
const HOUR: Millis = Millis::secs(3600);
const DAY: Millis = Millis::secs(24 * 3600);

/// The whole minutes between the next launches.
fn minutes_between_launches(world: &mut KubeWorld, launches: usize) -> Vec<u64> {
    let mut times = Vec::new();
    for _ in 0..launches {
        let made = world.made();
        world.until("a machine is launched", DAY, |world| world.made() > made);
        assert_eq!(world.made(), made + 1, "{}", world.picture());
        times.push(world.now());
    }
    times.windows(2).map(|pair| pair[1].since(pair[0]).0 / MINUTE.0).collect()
}

#[test]
fn a_pool_that_really_has_less_is_tried_one_machine_at_a_time() {
    let mut world = KubeWorld::new();
    world.pool("p", 4, 16, 100, 10).min = 1;
    let allocatable = [("cpu", Quantity::units(3))].into_iter().collect();
    world.habits("p", MachineBehaviour { allocatable, ..KubeWorld::usual() });
    world.run(Millis::secs(300));

    world.app("wide", App::new("wide", 5, 3500, 512));
    // Each machine also takes a minute to boot.
    assert_eq!(minutes_between_launches(&mut world, 4), [11, 21, 41]);

    world.habits("p", KubeWorld::usual());
    world.until("the mended pool runs all pods", DAY, |world| world.cluster().scheduled_count("wide") == 5);
}

#[test]
fn a_pod_that_would_not_fit_as_declared_causes_no_trial() {
    let mut world = KubeWorld::new();
    world.pool("p", 4, 16, 100, 10).min = 1;
    let allocatable = [("cpu", Quantity::units(3))].into_iter().collect();
    world.habits("p", MachineBehaviour { allocatable, ..KubeWorld::usual() });
    world.app("huge", App::new("huge", 1, 5000, 512));
    world.run(HOUR);
    assert_eq!(world.made(), 1);
}

/// A lone replica is on a node that is too old, and its successor needs longer than a drain may take.
fn after_failed_drains() -> KubeWorld {
    let mut world = KubeWorld::new();
    world.pool("p", 4, 16, 100, 10);
    let web = App { surges: true, ..App::new("web", 1, 3000, 512) };
    world.app("web", web.clone());
    world.until("it runs", HOUR, |world| world.cluster().scheduled_count("web") == 1);
    world.app("web", App { startup: Millis::secs(180), ..web });
    world.kube().pools.insert("p".into(), PoolRules { max_age: Some(HOUR), ..PoolRules::default() });

    let gaps = minutes_between_launches(&mut world, 5);
    assert!(gaps.is_sorted() && gaps[3] > 2 * gaps[1], "{gaps:?}");
    world.until("the replacement is given up", HOUR, |world| world.machines() == 1);
    world
}

fn is_renewed(world: &KubeWorld) -> bool {
    world.site().machines.iter().all(|one| one.created_at.is_some_and(|at| world.now().since(at) < HOUR))
}

#[test]
fn a_longer_timeout_ends_the_wait_after_failed_drains() {
    let mut world = after_failed_drains();
    assert!(world.said().iter().any(|text| text.contains("`drain.timeout`")), "{:?}", world.said());
    world.policy.drain_grace = Millis::secs(300);
    world.until("the pod has moved", Millis::secs(600), is_renewed);
    assert_eq!(world.cluster().lowest_available["web"], 1);
}

#[test]
fn a_node_that_empties_or_dies_does_not_wait_for_its_next_drain() {
    let mut world = after_failed_drains();
    world.scale("web", 0);
    world.until("the empty node is gone", Millis::secs(300), |world| world.machines() == 0);

    let mut world = after_failed_drains();
    world.kube().pools.clear();
    let node = world.cluster().pods.values().find_map(|pod| pod.node.clone()).expect("the pod runs");
    let now = world.now();
    world.cluster_mut().unreachable_nodes.insert(node, now);
    assert!(world.picture().contains("its last drain failed"), "{}", world.picture());
    world.until("its wait is over", MINUTE, |world| !world.picture().contains("its last drain failed"));

    // Kubernetes gives up the pods of a node that stays unreachable.
    world.cluster_mut().pods.clear();
    world.until("the dead node is replaced", Millis::secs(600), is_renewed);
}
