//! Nodes that are Ready but broken.

use crate::kube_harness::KubeWorld;
use ostler_config::scenario::MachineBehaviour;
use ostler_model::kube::{DrainBudget, DrainReason, NodeAllowance};
use ostler_model::{Labels, Millis, NodeId, Quantity};
use ostler_sim::kube::App;

const GPU: &str = "nvidia.com/gpu";
const HOUR: Millis = Millis::secs(3600);

/// So many nodes with `has` of their 8 declared GPUs, and one pod on each.
fn with_nodes(count: usize, has: i64) -> (KubeWorld, Vec<NodeId>) {
    let mut world = KubeWorld::new();
    world.pool("gpu", 4, 16, 1000, 20).resources.0.insert(GPU.into(), Quantity::units(8));
    let allocatable = [(GPU, Quantity::units(has))].into_iter().collect();
    world.habits("gpu", MachineBehaviour { allocatable, ..KubeWorld::usual() });
    let mut app = App::new("model", count, 3000, 512);
    app.spec.requests.0.insert(GPU.into(), Quantity::ONE);
    world.app("model", app);
    world.until("all run", HOUR, |world| world.cluster().scheduled_count("model") == count);
    world.run(Millis::secs(60));
    let nodes = hosts(&world);
    (world, nodes)
}

fn hosts(world: &KubeWorld) -> Vec<NodeId> {
    world.cluster().pods.values().filter_map(|pod| pod.node.clone()).collect()
}

fn says(world: &KubeWorld, text: &str) -> bool {
    world.said().iter().any(|said| said.contains(text))
}

#[test]
fn a_node_that_loses_a_gpu_is_closed_and_then_replaced() {
    for left in [7, 0] {
        let (mut world, nodes) = with_nodes(1, 8);
        world.cluster_mut().set_allocatable(&nodes[0], GPU, Quantity::units(left));
        world.run(Millis::secs(540));
        assert!(says(&world, &format!("offers {left} of its 8 {GPU}")), "{:?}", world.said());
        assert!(world.cluster().closed.contains_key(&nodes[0]) && world.made() == 1);
        world.crash();
        world.until("the pod has moved", HOUR, |world| hosts(world) != nodes && world.machines() == 1);
        assert_eq!((world.made(), world.cluster().scheduled_count("model")), (2, 1));
    }
}

#[test]
fn a_node_that_recovers_in_time_stays() {
    let (mut world, nodes) = with_nodes(1, 8);
    for gpus in [0, 8, 0, 8] {
        world.cluster_mut().set_allocatable(&nodes[0], GPU, Quantity::units(gpus));
        world.run(Millis::secs(400));
    }
    assert!(world.made() == 1 && world.cluster().closed.is_empty());
}

#[test]
fn a_node_that_never_had_all_declared_gpus_is_not_broken() {
    let (mut world, _) = with_nodes(1, 4);
    world.run(HOUR);
    assert!(world.made() == 1 && !says(&world, "broken"));
}

#[test]
fn only_named_conditions_count_and_budgets_apply() {
    let (mut world, nodes) = with_nodes(2, 8);
    world.kube().repair.conditions.insert("KernelDeadlock=True".into());
    let reasons = [DrainReason::Unready].into();
    world.kube().drain_budgets = vec![DrainBudget {
        nodes: NodeAllowance::Count(0),
        per: None,
        labels: Labels::new(),
        reasons,
        windows: vec![],
        within: None,
    }];
    world.cluster_mut().conditions.insert(nodes[0].clone(), "KernelDeadlock=True".into());
    world.cluster_mut().conditions.insert(nodes[1].clone(), "DiskPressure=True".into());
    world.run(HOUR);
    assert_eq!(world.made(), 2);
    world.kube().drain_budgets.clear();
    world.run(HOUR);
    assert!(world.made() == 3 && hosts(&world).contains(&nodes[1]) && !hosts(&world).contains(&nodes[0]));
}

/// The pool is less than a fifth of the cluster.
#[test]
fn none_is_replaced_while_many_of_a_pool_are_broken() {
    let (mut world, nodes) = with_nodes(3, 8);
    world.pool("general", 4, 16, 100, 20).min = 20;
    world.until("the others are up", HOUR, |world| world.count("general") == 20);
    world.run(Millis::secs(120));
    nodes[..2].iter().for_each(|node| world.cluster_mut().set_allocatable(node, GPU, Quantity::ZERO));
    world.run(HOUR);
    assert!(world.made() == 23 && says(&world, "2 of 3 nodes are broken"), "{:?}", world.said());
    world.cluster_mut().set_allocatable(&nodes[0], GPU, Quantity::units(8));
    world.until("the other one goes", HOUR, |world| !hosts(world).contains(&nodes[1]));
}
