//! A Kubernetes plan starts its decision again only a limited number of times.

use crate::scenario::{changed, cluster};
use ostler_model::Millis;
use ostler_planner::{Memory, Plan};

/// Plans for a pod that has been pending for an hour, although it fits on 40 nodes that are not Ostler's.
fn plan_beside_foreign_nodes(memory: Memory) -> Plan {
    let world = "policy kubernetes\npool a cpu=4 pods=110\nnode n a cpu=4 pods=110\npod web-1 cpu=1";
    changed(world, |snapshot| {
        snapshot.memory = memory;
        let an_hour_ago = snapshot.now - Millis::secs(3600);
        let cluster = cluster(snapshot);
        cluster.pods[0].created_at = an_hour_ago;

        let mut node = cluster.nodes[0].clone();
        for number in 1..40 {
            node.id = format!("n{number}").as_str().into();
            cluster.nodes.push(node.clone());
        }
    })
}

#[test]
fn the_next_plan_continues_where_the_revisions_ran_out() {
    let launches = |plan: &Plan| plan.steps.iter().filter(|step| step.event.is_none()).count();

    let first = plan_beside_foreign_nodes(Memory::default());
    assert_eq!(launches(&first), 0);
    let memory = first.memory.expect("the plan has ruled out nodes");
    assert_eq!(memory.kube.unscheduled_pods.len(), 32);

    let second = plan_beside_foreign_nodes(memory);
    assert_eq!(launches(&second), 1);
}
