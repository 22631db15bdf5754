//! Tests for moving work off nodes: surges of single-replica Deployments, busy Ray workers, and Deployments that scale
//! down on nodes that Ostler wants to empty.

use crate::kube_harness::KubeWorld;
use ostler_lifecycle::StateName;
use ostler_model::kube::PoolRules;
use ostler_model::kube::moves::RayWorker;
use ostler_model::{Millis, NodeId};
use ostler_sim::kube::App;

const HOUR: Millis = Millis::secs(3600);

/// One pod on a large node, for which a cheaper one is on offer from now on.
fn on_a_dear_node(app: App) -> KubeWorld {
    let mut world = KubeWorld::new();
    world.pool("large", 16, 64, 800, 2);
    world.app("web", app);
    world.until("it runs", HOUR, |world| world.cluster().lowest_available.get("web") == Some(&1));
    world.pool("small", 4, 16, 200, 5);
    world
}

fn web() -> App {
    App { startup: Millis::secs(30), surges: true, ..App::new("web", 1, 3000, 512) }
}

fn pods(world: &KubeWorld) -> Vec<(String, Option<NodeId>)> {
    world.cluster().pods.iter().map(|(name, pod)| (name.to_string(), pod.node.clone())).collect()
}

#[test]
fn a_lone_replica_has_a_gap_only_without_a_surge() {
    let with_a_budget = App { min_available: Some(1), ..web() };
    for (app, fewest) in [(web(), 1), (with_a_budget, 1), (App { surges: false, ..web() }, 0)] {
        let mut world = on_a_dear_node(app);
        world.until("it moves", HOUR, |world| world.count("large") == 0);
        let cluster = world.cluster();
        assert_eq!((cluster.lowest_available["web"], cluster.evictions, pods(&world).len()), (fewest, 1, 1));
        assert_eq!(world.made(), 2, "the old pod and its successor do not need a place each");
    }
}

#[test]
fn a_successor_that_never_becomes_ready_is_taken_back() {
    let mut world = on_a_dear_node(web());
    let before = pods(&world);
    world.app("web", App { startup: Millis::secs(100_000), ..web() });
    world.until("a successor starts", HOUR, |world| pods(world).len() == 2);
    world.until("it is deleted", HOUR, |world| pods(world).len() == 1);
    assert_eq!((pods(&world), world.cluster().lowest_available["web"]), (before, 1));
}

fn worker(is_busy: bool, is_leaving: bool) -> App {
    let mut app = App::new("web", 1, 3000, 512);
    app.eviction.ray_worker = Some(RayWorker { is_busy, is_draining: is_leaving, is_stateful: false });
    app
}

#[test]
fn a_worker_keeps_its_node_while_it_is_busy() {
    let mut world = on_a_dear_node(worker(true, false));
    world.run(HOUR);
    assert!(world.made() == 1 && world.picture().contains("may be at work"), "{}", world.picture());
    world.app("web", worker(false, false));
    world.until("its node goes", HOUR, |world| world.count("large") == 0);
}

/// Another drain would only evict the node's other pods in vain, and use up the budgets.
#[test]
fn an_old_node_waits_for_a_worker_that_has_not_left_in_time() {
    let mut world = on_a_dear_node(worker(true, true));
    let rules = PoolRules { max_age: Some(Millis::secs(60)), ..PoolRules::default() };
    world.kube().pools.insert("large".into(), rules);
    world.run(HOUR);
    assert_eq!((world.made(), world.in_state(StateName::Running)), (1, 1));
    assert!(world.picture().contains("delete the pod to end that work"), "{}", world.picture());
}

#[test]
fn with_deletion_costs_a_shrinking_app_leaves_the_closed_node_first() {
    for (deletion_costs, left) in [(true, 1), (false, 2)] {
        let mut world = KubeWorld::new();
        world.pool("small", 4, 16, 200, 2);
        world.kube().deletion_costs = deletion_costs;
        world.kube().repair.after = HOUR;
        world.kube().repair.conditions.insert("KernelDeadlock=True".into());
        for replicas in [2, 4] {
            world.app("web", App::new("web", replicas, 1500, 512));
            world.until("they run", HOUR, |world| world.cluster().scheduled_count("web") == replicas);
        }
        let old = pods(&world)[0].1.clone();
        world.cluster_mut().conditions.extend(old.clone().map(|node| (node, "KernelDeadlock=True".into())));
        world.until("it is closed", HOUR, |world| !world.cluster().closed.is_empty());
        world.scale("web", 3);
        world.until("it has shrunk", HOUR, |world| pods(world).len() == 3);
        assert_eq!(pods(&world).iter().filter(|(_, node)| *node == old).count(), left);
    }
}

#[test]
fn only_a_node_that_must_be_removed_signals_the_operator_of_a_guarded_pod() {
    for max_age in [None, Some(Millis::secs(600))] {
        let mut world = on_a_dear_node(App { min_available: Some(1), ..App::new("web", 1, 500, 512) });
        world.kube().pools.insert("large".into(), PoolRules { max_age, ..PoolRules::default() });
        world.run(HOUR);

        let signals =
            world.cluster().closed.values().any(|taints| taints.contains(&ostler_model::kube::CORDON_TAINT));
        assert_eq!((signals, world.cluster().evictions), (max_age.is_some(), 0), "{}", world.picture());
    }
}

#[test]
fn a_pod_that_is_exempt_from_its_budget_keeps_no_node() {
    let mut app = App { min_available: Some(1), ..App::new("web", 1, 500, 512) };
    app.eviction.is_exempt_from_budget = true;
    on_a_dear_node(app).until("its node is drained", HOUR, |world| world.cluster().is_draining());
}
