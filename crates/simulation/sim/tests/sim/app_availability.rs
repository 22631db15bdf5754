//! Tests that apps keep their ready replicas, their topology domains and their room while Ostler moves them.
//! `cargo xtask app-days` simulates more of the random days.

use crate::fault_injection::failures_on_all_cores;
use crate::kube_harness::KubeWorld;
use ostler_generators::app_days;
use ostler_generators::pairs::{Days, Law};
use ostler_model::kube::PoolRules;
use ostler_model::{Millis, NodeId};
use ostler_sim::kube::App;
use std::collections::BTreeSet;

const MINUTE: Millis = Millis::secs(60);
const HOUR: Millis = Millis::secs(3600);
const NEVER: Millis = Millis::secs(1_000_000);

fn check_days(seeds: impl Iterator<Item = u64>) {
    let failures = failures_on_all_cores(&seeds.collect::<Vec<_>>(), |&seed| {
        let (result, _) = app_days::simulate(&app_days::scenario(seed), false);
        Vec::from_iter(result.err().map(|violation| format!("seed {seed} {violation}")))
    });
    assert_eq!(failures, [""; 0]);
}

#[test]
fn apps_stay_available_on_a_few_days() {
    // Day 14 begins with many blocked nodes. On day 31, a drain begins just before the other replica of a StatefulSet
    // is gone, and on day 251 a node is due for its drain while a replica stops in another zone. On day 50, a second
    // replica that spreads over hosts arrives on a node just before its drain.
    check_days([0, 1, 2, 14, 31, 50, 251].into_iter());
}

#[test]
#[ignore = "long tier: make test-days"]
fn apps_stay_available_on_300_days() {
    check_days(0..300);
}

#[test]
#[ignore = "long tier: make test-days"]
fn consolidation_costs_a_steady_cluster_at_most_one_percent_more() {
    let failures = failures_on_all_cores(&(0..200).collect::<Vec<_>>(), |&seed| {
        Vec::from_iter(Days::new(seed).pair(Law::Steady).err().map(|what| format!("seed {seed} {what}")))
    });
    assert_eq!(failures, [""; 0]);
}

/// A cluster with nodes of 4 CPUs, in which all replicas of `app` run under the name `web`.
fn cluster_with(app: App, max_nodes: u32) -> KubeWorld {
    let mut world = KubeWorld::new();
    world.policy.replace_outdated = true;
    world.pool("general", 4, 16, 200, max_nodes).launch_hash = "old".into();
    world.app("web", app);
    world.run(Millis::secs(300));
    assert_eq!(world.cluster().pending_count(), 0);
    world
}

fn nodes(world: &KubeWorld) -> BTreeSet<NodeId> {
    world
        .site()
        .records
        .values()
        .filter(|record| !record.state().name().is_final())
        .filter_map(|record| record.state().node().cloned())
        .collect()
}

/// Outdates all nodes, and returns them.
fn change_image(world: &mut KubeWorld) -> BTreeSet<NodeId> {
    world.offerings[0].launch_hash = "new".into();
    nodes(world)
}

fn set_startup(world: &mut KubeWorld, startup: Millis) {
    world.cluster_mut().apps.get_mut("web").expect("the app exists").startup = startup;
}

#[test]
fn an_app_that_stops_a_renewal_is_named_for_as_long_as_it_does() {
    let mut world = cluster_with(App::new("web", 20, 1000, 1024), 20);
    set_startup(&mut world, NEVER);
    change_image(&mut world);
    world.until("a quarter is evicted", HOUR, |world| world.cluster().evictions == 5);

    // This covers the drain that waits, its timeout, and the time after it.
    world.run(MINUTE);
    for _ in 0..120 {
        let picture = world.picture();
        assert!(
            picture.contains("app default/web") && picture.contains("PodDisruptionBudget overrides"),
            "{picture}"
        );
        world.run(MINUTE);
    }
    assert_eq!(world.cluster().lowest_available["web"], 15);
}

#[test]
fn a_pod_disruption_budget_overrides_the_default() {
    let app = App { min_available: Some(4), ..App::new("web", 20, 1000, 1024) };
    let mut world = cluster_with(app, 20);
    set_startup(&mut world, NEVER);
    change_image(&mut world);
    world.run(HOUR);
    assert_eq!(world.cluster().lowest_available["web"], 4);
}

#[test]
fn one_replica_that_keeps_crashing_blocks_no_renewal() {
    for replicas in [3, 4, 8] {
        let mut world = cluster_with(App::new("web", replicas, 3000, 1024), 20);
        world.cluster_mut().apps.get_mut("web").expect("the app exists").has_crashing_replica = true;
        world.scale("web", replicas + 1);
        world.run(Millis::secs(300));

        let old = change_image(&mut world);
        world.until("all nodes are new", HOUR, |world| nodes(world).is_disjoint(&old));
        assert!(world.cluster().lowest_available["web"] >= replicas - replicas.div_ceil(4), "{replicas}");
    }
}

#[test]
fn an_app_that_shrinks_during_a_renewal_does_not_stop_it() {
    let mut world = cluster_with(App { startup: MINUTE, ..App::new("web", 20, 1000, 1024) }, 20);
    let old = change_image(&mut world);
    world.until("the first eviction", HOUR, |world| world.cluster().evictions > 0);
    world.scale("web", 8);
    world.until("all nodes are new", HOUR, |world| nodes(world).is_disjoint(&old));
    assert_eq!(world.cluster().failed_drains, [""; 0]);
}

#[test]
fn replicas_that_wait_at_a_maximum_do_not_block_drain_first() {
    let mut world = cluster_with(App::new("web", 8, 1000, 1024), 2);
    world.kube().pools.insert("general".into(), PoolRules { drain_first: true, ..PoolRules::default() });
    world.scale("web", 11);
    world.run(MINUTE);

    let old = change_image(&mut world);
    world
        .until("both nodes are new", HOUR, |world| nodes(world).is_disjoint(&old) && nodes(world).len() == 2);
    assert_eq!(world.cluster().failed_drains, [""; 0]);
}

#[test]
fn a_stopping_pod_keeps_its_node_unless_its_successor_exists() {
    for (owner, nodes_left) in [("StatefulSet", 2), ("Database", 2), ("ReplicaSet", 0)] {
        let app = App { owner_kind: Some(owner), grace_period: HOUR, ..App::new("web", 2, 3000, 1024) };
        let mut world = cluster_with(app, 5);
        world.scale("web", 0);
        world.run(Millis::secs(600));
        assert_eq!(world.in_state(ostler_lifecycle::StateName::Running), nodes_left, "{owner}");

        world.until("the nodes are gone", Millis::secs(7200), |world| world.machines() == 0);
    }
}

#[test]
fn a_stuck_pod_of_a_stateful_set_keeps_no_node() {
    let app = App { owner_kind: Some("StatefulSet"), is_stuck: true, ..App::new("web", 1, 3000, 1024) };
    let mut world = cluster_with(app, 5);
    world.scale("web", 0);
    world.until("the node is gone", Millis::secs(600), |world| world.machines() == 0);
}

#[test]
fn the_last_ready_replica_of_a_stateful_set_stays_while_another_one_stops() {
    let app = App {
        owner_kind: Some("StatefulSet"),
        grace_period: Millis::secs(300),
        min_available: Some(0),
        ..App::new("web", 2, 3000, 1024)
    };
    let mut world = cluster_with(app, 5);
    let old = change_image(&mut world);
    world.until("all nodes are new", HOUR, |world| nodes(world).is_disjoint(&old));
    assert_eq!(world.cluster().lowest_available["web"], 1);
}

#[test]
fn a_drain_is_not_called_stuck_while_a_pod_uses_its_grace_period() {
    let mut world = cluster_with(App { grace_period: HOUR, ..App::new("web", 1, 3000, 1024) }, 5);
    let old = change_image(&mut world);
    world.until("the node is new", Millis::secs(7200), |world| nodes(world).is_disjoint(&old));
    assert!(!world.said().iter().any(|note| note.contains("stuck")), "{:?}", world.said());
}
