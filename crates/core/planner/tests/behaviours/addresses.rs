//! Nodes that do not name their machine, such as Ray nodes without `RAY_CLOUD_INSTANCE_ID`.

use crate::scenario::{after, changed, cluster};
use ostler_model::Millis;

/// Its node should have joined an hour ago.
const LATE: &str = "pool a CPU=4 cpu=4 pods=10\ninst i1 a allocated age=9000 address=10.0.0.1";

/// The codes of the steps, and then those of the warnings.
fn codes(lines: &[&str]) -> Vec<&'static str> {
    let plan = after(&lines.join("\n"), &[]).expect("there are no actions");
    let warnings = plan.report.warnings.iter().map(|note| note.reason.code());
    plan.steps.iter().map(|step| step.reason.code()).chain(warnings).collect()
}

#[test]
fn a_ray_node_is_matched_to_the_only_machine_with_its_address() {
    assert_eq!(codes(&[LATE, "node n1 - CPU=4 cpu=4 pods=10 address=10.0.0.1"]), ["node_joined"]);
}

#[test]
fn machines_that_share_the_address_of_a_live_node_stay() {
    let twin = "inst i2 a allocated age=9000 address=10.0.0.1";
    assert_eq!(codes(&[LATE, twin, "node n1 a address=10.0.0.1"]), ["node_unmatched"; 2]);
    assert_eq!(codes(&[LATE, "head address=10.0.0.1"]), ["node_unmatched"]);
}

#[test]
fn a_node_that_names_an_unknown_machine_spares_the_one_with_its_address() {
    for policy in ["policy", "policy kubernetes", "policy shutdown=30"] {
        assert_eq!(
            codes(&[policy, LATE, "node n1 a cloud=other address=10.0.0.1"]),
            ["node_unmatched"],
            "{policy}"
        );
    }
}

#[test]
fn such_a_machine_is_not_terminated_for_a_maximum_either() {
    let lines = [
        "pool a CPU=4 max=0",
        "inst i1 a allocated address=10.0.0.1",
        "node n1 - cloud=other address=10.0.0.1",
    ];
    assert_eq!(codes(&lines), ["node_unmatched"]);
}

#[test]
fn dead_nodes_and_nodes_of_other_machines_spare_nothing() {
    for other in ["node n1 a dead address=10.0.0.1", "inst i2 a running address=10.0.0.1"] {
        assert_eq!(codes(&[LATE, other]), ["node_never_joined", "machine_left_over"], "{other}");
    }
}

#[test]
fn an_address_proves_no_ownership() {
    let theirs = "machine c9 a for=i-0badcafe-7.1 address=10.0.0.9";
    assert_eq!(codes(&["policy shared=p", "pool a CPU=4", theirs, "node n9 a address=10.0.0.9"]), [""; 0]);
}

#[test]
fn a_kubernetes_node_without_a_provider_id_spares_the_machines_launched_before_it() {
    let is_spared = |node: &str, joined_ago| {
        let plan = changed(&format!("policy kubernetes\n{LATE}\n{node}"), |snapshot| {
            cluster(snapshot).nodes[0].created_at = snapshot.now - Millis::secs(joined_ago);
        });
        let is_held = plan.report.held.iter().any(|held| held.reason.code() == "node_unmatched");
        assert_ne!(is_held, plan.steps.iter().any(|step| step.reason.code() == "node_never_joined"));
        is_held
    };

    // The machine c-i1 was launched 9,000 seconds ago, and no node has its address.
    assert!(is_spared("node n1 - cpu=4", 8000));
    assert!(is_spared("node c-i1 - cpu=4 cloud=misspelt", 8000));
    assert!(!is_spared("node n1 - cpu=4", 9500));
    assert!(!is_spared("node n1 - cpu=4 cloud=other", 8000));
}
