//! Pending pods that depend on more than their size: the labels of future nodes, and their PodGroups.

use crate::scenario::{changed, cluster};
use ostler_model::Millis;
use ostler_model::kube::{
    Field, NODE_POOL, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm, NodeTemplate, PodGroup,
    VolumeConstraint, node_labels,
};
use ostler_planner::{LastMove, Reason};
use ostler_planner::{Plan, Snapshot};
use ostler_scaling::kubernetes::types::KeepReason;

const ZONES: &str = "
    policy kubernetes speed=1000
    pool a cpu=4 pods=110 label:topology.kubernetes.io/zone=eu-west-1a
    pool b cpu=4 pods=110 label:topology.kubernetes.io/zone=eu-west-1b
    pod db-0 cpu=1
    ";
const EBS: &str = "topology.ebs.csi.aws.com/zone";

/// The pool of each new machine.
pub(crate) fn bought(plan: &Plan) -> Vec<&str> {
    plan.steps.iter().filter(|step| step.event.is_none()).map(|step| step.offering.as_str()).collect()
}

fn nodes_with(key: &str, operator: NodeOperator, values: &[&str]) -> Option<NodeSelector> {
    let values = values.iter().map(|&value| value.into()).collect();
    let requirements = vec![NodeRequirement { field: Field::Label(key.into()), operator, values }];
    Some(NodeSelector(vec![NodeSelectorTerm { requirements }]))
}

pub(crate) fn add_disk(snapshot: &mut Snapshot, key: &str, value: &str) {
    let nodes = nodes_with(key, NodeOperator::In, &[value]);
    let disk = VolumeConstraint::Bound { volume: "data".into(), driver: "".into(), nodes, exclusive: false };
    cluster(snapshot).specs[0].volumes.push(disk);
}

#[test]
fn a_disk_may_name_its_zone_with_the_label_of_its_driver() {
    for key in [
        EBS,
        "topology.disk.csi.azure.com/zone",
        "topology.gke.io/zone",
        "failure-domain.beta.kubernetes.io/zone",
    ] {
        let plan = changed(ZONES, |snapshot| add_disk(snapshot, key, "eu-west-1b"));
        assert_eq!(bought(&plan), ["b"], "{key}");
    }
    let plan = changed(ZONES, |snapshot| add_disk(snapshot, "topology.kubernetes.io/region", "eu-west-1"));
    assert_eq!(bought(&plan).len(), 1);
}

#[test]
fn a_driver_gets_time_to_label_a_node_and_a_pool_without_it_buys_no_more() {
    let with_node = |is_new: bool| {
        changed(&format!("{ZONES}\ninst i1 b running"), |snapshot| {
            add_disk(snapshot, EBS, "eu-west-1b");
            let (now, labels) = (snapshot.now, snapshot.offerings[1].labels.clone());
            let node = &mut cluster(snapshot).nodes[0];
            node.labels = labels;
            if is_new {
                node.ready_since = now;
            }
        })
    };
    let (new, settled) = (with_node(true), with_node(false));
    assert!(bought(&new).is_empty() && new.report.unplaced.is_empty(), "{new:?}");
    assert!(bought(&settled).is_empty() && settled.report.unplaced.len() == 1, "{settled:?}");
}

#[test]
fn a_new_node_is_not_expected_to_get_a_label_that_was_added_after_its_launch() {
    let launches = |hash_at_launch: &str| {
        let world = format!(
            "policy kubernetes
            pool a cpu=4 pods=110 label:team=web hash=new
            inst i1 a running hash={hash_at_launch}
            pod web cpu=1"
        );
        let plan = changed(&world, |snapshot| {
            let (now, labels) = (snapshot.now, node_labels(&snapshot.offerings[0]));
            cluster(snapshot).specs[0].node_selector.insert("team".into(), "web".into());
            let node = &mut cluster(snapshot).nodes[0];
            node.labels = labels;
            node.labels.remove("team");
            node.ready_since = now;
        });
        bought(&plan).len()
    };
    assert_eq!(["new", "old"].map(launches), [0, 1]);
}

#[test]
fn a_driver_gets_time_to_label_a_node_of_an_older_configuration() {
    let plan = changed(&format!("{ZONES}\ninst i1 b running hash=old"), |snapshot| {
        add_disk(snapshot, EBS, "eu-west-1b");
        snapshot.offerings[1].launch_hash = "new".into();
        let (now, labels) = (snapshot.now, snapshot.offerings[1].labels.clone());
        let node = &mut cluster(snapshot).nodes[0];
        node.labels = labels;
        node.ready_since = now;
    });
    assert!(bought(&plan).is_empty() && plan.report.unplaced.is_empty(), "{plan:?}");
}

#[test]
fn a_suspended_pool_drains_no_node_before_its_replacement() {
    let world = "
        policy kubernetes replace_outdated
        pool a cpu=4 pods=110 max=1 hash=new
        inst i1 a running hash=old
        pod web cpu=1 on=n-i1
        ";
    let drains = |is_suspended: bool| {
        let plan = changed(world, |snapshot| {
            if let ostler_model::WorkloadPolicy::Kubernetes(policy) = &mut snapshot.policy.workload {
                let rules = policy.pools.entry("a".into()).or_default();
                (rules.drain_first, rules.is_suspended) = (true, is_suspended);
            }
        });
        plan.steps.iter().any(|step| matches!(step.reason, Reason::Removed { .. }))
    };
    assert_eq!([false, true].map(drains), [true, false]);
}

#[test]
fn a_pod_that_avoids_a_label_of_the_provider_gets_no_node() {
    let plan = changed(ZONES, |snapshot| {
        let provider_labels = [(NODE_POOL.into(), "".into())].into();
        let node = std::sync::Arc::new(NodeTemplate { provider_labels, ..NodeTemplate::default() });
        snapshot.offerings.iter_mut().for_each(|offering| offering.node = Some(node.clone()));
        cluster(snapshot).specs[0].node_affinity = nodes_with(NODE_POOL, NodeOperator::DoesNotExist, &[]);
    });
    assert!(bought(&plan).is_empty() && plan.report.unplaced.len() == 1, "{plan:?}");
}

#[test]
fn older_nodes_do_not_hide_that_the_provider_leaves_a_label_empty() {
    let world =
        "policy kubernetes\npool a cpu=4 pods=110\ninst i1 a running\npod new cpu=3\npod old cpu=4 on=n-i1";
    let launches = |selects: bool| {
        let plan = changed(world, |snapshot| {
            for offering in &mut snapshot.offerings {
                offering.node_or_default().provider_labels.insert(NODE_POOL.into(), "".into());
            }
            cluster(snapshot).nodes[0].labels.insert(NODE_POOL.into(), "default".into());
            if selects {
                cluster(snapshot).specs[0].node_selector.insert(NODE_POOL.into(), "default".into());
            }
        });
        bought(&plan).len()
    };
    assert_eq!([true, false].map(launches), [0, 1]);
}

#[test]
fn a_pod_group_needs_room_only_for_its_minimum() {
    let world = "
        policy kubernetes speed=1000
        pool a cpu=4 pods=110 max=2
        pod job-1 cpu=3
        pod job-2 cpu=3
        pod job-3 cpu=3
        ";
    let nodes = |min_count: Option<u32>| {
        let plan = changed(world, |snapshot| {
            let cluster = cluster(snapshot);
            cluster.specs[0].pod_group = Some("job".into());
            let group = |min_count| PodGroup { namespace: "shop".into(), name: "job".into(), min_count };
            cluster.pod_groups.extend(min_count.map(group));
        });
        bought(&plan).len()
    };
    assert_eq!([Some(1), Some(2), Some(3), None].map(nodes), [2, 2, 0, 0]);
}

/// A cordoned node of one offering, in a pool whose other offering has had no node.
fn beside_a_cordoned_node(pods: &str, change: impl FnOnce(&mut ostler_model::kube::Cluster)) -> Plan {
    let world =
        "policy kubernetes speed=1000\npool a cpu=4 pods=110 max=1\npool b cpu=4 pods=110\ninst i1 a running";
    changed(&format!("{world}\n{pods}"), |snapshot| {
        for offering in &mut snapshot.offerings {
            offering.pool_mut().name = "general".into();
            offering.pool_mut().kind = ostler_model::PoolKind::Listed;
        }
        cluster(snapshot).nodes[0].unschedulable = true;
        change(cluster(snapshot));
    })
}

#[test]
fn a_new_node_is_expected_to_declare_the_features_of_its_pool() {
    let launches = |declared: &str| {
        let plan = beside_a_cordoned_node("pod train-1 cpu=1", |cluster| {
            cluster.specs[0].features.insert("InPlaceRestart".into());
            cluster.nodes[0].features.insert(declared.into());
        });
        bought(&plan).len()
    };
    assert_eq!(["InPlaceRestart", "Other"].map(launches), [1, 0]);
}

#[test]
fn a_new_node_is_expected_to_have_the_attach_limit_of_its_pool() {
    let launches = |limit: u32| {
        let plan = beside_a_cordoned_node("pod db-1 cpu=1\npod log-1 cpu=2", |cluster| {
            for (spec, volume) in cluster.specs.iter_mut().zip(["one", "two"]) {
                spec.volumes.push(VolumeConstraint::Bound {
                    volume: volume.into(),
                    driver: "ebs".into(),
                    nodes: None,
                    exclusive: false,
                });
            }
            cluster.nodes[0].attach_limits.insert("ebs".into(), limit);
        });
        bought(&plan).len()
    };
    assert_eq!([1, 2].map(launches), [2, 1]);
}

#[test]
fn a_pod_that_fits_no_real_node_is_explained_with_both_amounts() {
    let world = "policy kubernetes\npool a cpu=4 pods=110 max=1\ninst i1 a running\npod web-1 cpu=3";
    let plan = changed(world, |snapshot| {
        cluster(snapshot).nodes[0].allocatable.0.insert("cpu".into(), ostler_model::Quantity::units(2));
    });
    assert_eq!(
        ostler_planner::Vocabulary::Kubernetes.describe_unfits(&plan.report.unplaced[0].why),
        ["a: not enough cpu (3 requested, 2 per node instead of the declared 4)", "head: no pods"]
    );
}

#[test]
fn a_moved_pod_that_needed_a_new_node_is_left_alone_until_its_app_is_scaled() {
    let start = "policy kubernetes\npool a cpu=4 pods=110\ninst i1 a running\npod first cpu=2 on=n-i1";
    let bounced = changed(&format!("{start}\npod successor cpu=3"), |snapshot| {
        let moved = LastMove {
            at: snapshot.now - Millis::secs(70),
            replicas: 2,
            load: Some(2),
            ..LastMove::default()
        };
        snapshot.memory.kube.last_moves.insert("web".into(), moved);
    });
    let moves = bounced.memory.expect("the bounce is remembered").kube.last_moves;

    let is_left_alone = |more: &str| {
        let text = format!("{start}\ninst i2 a running\npod successor cpu=0.5 on=n-i2\n{more}");
        let plan = changed(&text, |snapshot| snapshot.memory.kube.last_moves = moves.clone());
        plan.report.instances[1].reason == Some(Reason::NodeKept { why: KeepReason::MoveBackoff })
    };
    assert!(is_left_alone(""));
    assert!(!is_left_alone("pod third cpu=0.5 on=n-i1"));
}

#[test]
fn a_move_is_not_blamed_when_other_pods_have_taken_the_room() {
    let text = "policy kubernetes\npool a cpu=4 pods=110\ninst i1 a running\npod first cpu=2 on=n-i1\npod successor cpu=3";
    let plan = changed(text, |snapshot| {
        let moved = LastMove {
            at: snapshot.now - Millis::secs(70),
            replicas: 2,
            load: Some(1),
            ..LastMove::default()
        };
        snapshot.memory.kube.last_moves.insert("web".into(), moved);
    });

    let last = &plan.memory.expect("the change of the load is remembered").kube.last_moves["web"];
    assert_eq!((last.bounces, last.load), (0, None));
}

fn last_move_after(text: &str) -> LastMove {
    let start = "policy kubernetes\npool a cpu=4 pods=110";
    let plan = changed(&format!("{start}\n{text}"), |snapshot| {
        snapshot.policy.drain_grace = Millis::secs(2);
        let moved = LastMove { at: snapshot.now, replicas: 1, load: Some(1), ..LastMove::default() };
        snapshot.memory.kube.last_moves.insert("web".into(), moved);
    });
    plan.memory.expect("something is remembered").kube.last_moves["web"].clone()
}

#[test]
fn a_drain_that_is_rejected_late_is_no_bounce() {
    let last =
        last_move_after("inst i1 a drain_requested age=10\npod first cpu=2 on=n-i1\nreport i1 rejected");
    assert_eq!(last.bounces, 0);
}

#[test]
fn a_move_is_not_blamed_after_an_outage() {
    assert_eq!(last_move_after("inst i1 a running\nunobserved denied").load, None);
}

#[test]
fn a_move_waits_longer_only_where_deletion_costs_can_empty_the_node() {
    let text = "policy kubernetes\npool a cpu=4 pods=110\ninst i1 a running\ninst i2 a running
                pod first cpu=2 on=n-i1\npod second cpu=2 on=n-i2";
    let wait = |are_on, are_refused| {
        let plan = changed(text, |snapshot| {
            let now = snapshot.now;
            cluster(snapshot).pods[0].created_at = now;
            snapshot.offerings.iter_mut().for_each(|offering| offering.price = ostler_model::Price(400_000));
            snapshot.state.as_mut().unwrap().result.as_mut().unwrap().refuses_deletion_costs = are_refused;
            if let ostler_model::WorkloadPolicy::Kubernetes(policy) = &mut snapshot.policy.workload {
                policy.deletion_costs = are_on;
            }
        });
        plan.report
            .instances
            .iter()
            .find_map(|record| Some([record.removal_wait?.ends_at, record.removal_at?]))
            .expect("an unneeded node")
            .map(|at| at.since(plan.report.at))
    };

    // The longer wait may end at any time after the usual one, so the earliest removal is the same.
    assert_eq!(wait(true, false), [Millis::secs(1800), Millis::secs(900)]);
    assert_eq!([wait(false, false), wait(true, true)], [[Millis::secs(900); 2]; 2]);
}

#[test]
fn a_pod_is_impossible_only_if_waiting_cannot_help() {
    let full_pool =
        "policy kubernetes\npool a cpu=4 pods=110 max=1\ninst i1 a running\npod first cpu=4 on=n-i1";
    let is_impossible = |cpu: u32, selects_gpu: bool, is_node_labelled: bool| {
        let plan = changed(&format!("{full_pool}\npod second cpu={cpu}"), |snapshot| {
            let cluster = cluster(snapshot);
            if selects_gpu {
                let spec = cluster.specs.last_mut().expect("the second pod has a spec");
                spec.node_selector.insert("gpu".into(), "true".into());
            }
            if is_node_labelled {
                cluster.nodes[0].labels.insert("gpu".into(), "true".into());
            }
        });
        plan.report.unplaced[0].impossible
    };

    assert!(is_impossible(16, false, false), "it is too large");
    assert!(is_impossible(1, true, false), "no pool has its label");
    assert!(!is_impossible(1, false, false), "the pool is only at its maximum");
    assert!(!is_impossible(1, true, true), "it can run on the node once that has room");
}
