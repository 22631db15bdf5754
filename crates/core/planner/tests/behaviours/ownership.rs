//! Machines with Ostler's tags at a provider that other clusters may use too.

use crate::scenario::after;
use ostler_model::ClusterMark;
use ostler_planner::{Action, Plan, Reason};

const WORKLOADS: [&str; 3] = ["policy shared=p", "policy kubernetes shared=p", "policy target shared=p"];
const POOL: &str = "pool a CPU=4 cpu=4 pods=10";
/// Another store has launched it.
const THEIRS: &str = "machine c9 a for=i-0badcafe-7.1";

fn planned(lines: &[&str], actions: &[Action]) -> Plan {
    after(&lines.join("\n"), actions).expect("the actions are possible")
}

/// How many machines are adopted, and how many are reported as unowned.
fn verdict(plan: &Plan) -> (usize, usize) {
    (
        plan.steps.iter().filter(|step| step.reason == Reason::MachineAdopted).count(),
        plan.report.unowned.len(),
    )
}

#[test]
fn a_machine_without_proof_is_reported_and_left_alone() {
    for workload in WORKLOADS {
        for policy in [workload.to_owned(), format!("{workload} shutdown=0")] {
            let plan = planned(&[&policy, POOL, THEIRS], &[]);
            assert_eq!((plan.steps.len(), plan.report.unowned.len()), (0, 1), "{policy}");
            assert!(plan.notes.iter().any(|note| note.reason.code() == "owner_unknown"), "{policy}");
        }
    }
}

#[test]
fn our_store_our_mark_and_an_operator_are_proof() {
    let marked = format!("machine c9 a for=i-0badcafe-7-{}.1", ClusterMark::from_identity("s"));
    let marked_by_another =
        format!("machine c9 a for=i-0badcafe-7-{}.1", ClusterMark::from_identity("other"));
    for workload in WORKLOADS {
        assert_eq!(verdict(&planned(&[workload, POOL, "machine c9 a for=i-00000000-7.1"], &[])), (1, 0));
        assert_eq!(verdict(&planned(&[workload, POOL, &marked], &[])), (1, 0));
        assert_eq!(verdict(&planned(&[workload, POOL, &marked_by_another], &[])), (0, 1));
        let adopted = planned(&[workload, POOL, THEIRS], &[Action::Adopt("c9".into())]);
        assert_eq!(verdict(&adopted), (1, 0));
        assert!(adopted.memory.expect("it has changed").overrides.adopted.is_empty());
    }
    assert!(after(&[WORKLOADS[0], POOL, THEIRS].join("\n"), &[Action::Adopt("c1".into())]).is_err());
}

#[test]
fn a_live_node_in_our_cluster_is_proof_except_for_polars() {
    let verdicts =
        WORKLOADS.map(|workload| verdict(&planned(&[workload, POOL, THEIRS, "node n9 a cloud=c9"], &[])));
    assert_eq!(verdicts, [(1, 0), (1, 0), (0, 1)]);
    assert_eq!(verdict(&planned(&[WORKLOADS[0], POOL, THEIRS, "node n9 a dead cloud=c9"], &[])), (0, 1));
}

#[test]
fn a_name_in_the_lists_of_the_polars_scheduler_is_proof() {
    let other = "machine c8 a for=i-0badcafe-8.1";
    for request in ["wish 1 keep=i-0badcafe-7", "wish 0 delete=i-0badcafe-7"] {
        assert_eq!(verdict(&planned(&[WORKLOADS[2], POOL, THEIRS, other, request], &[])), (1, 1));
    }
}

#[test]
fn machines_on_record_stay_managed_whatever_their_names_are() {
    for workload in WORKLOADS {
        let plan = planned(&[workload, POOL, "inst i1 a running"], &[]);
        assert_eq!((plan.report.instances.len(), plan.report.unowned.len()), (1, 0));
    }
}

#[test]
fn machines_of_another_cluster_do_not_make_the_store_look_outdated() {
    let plan = planned(&[WORKLOADS[2], POOL, &format!("{THEIRS} started=-1"), "wish 0 at=-60"], &[]);
    assert!(plan.notes.iter().all(|note| note.reason != Reason::StoreOutdated));
}

#[test]
fn new_machines_carry_the_mark_of_the_cluster() {
    let plan = planned(&[WORKLOADS[0], POOL, "task 1 CPU=1"], &[]);
    assert_eq!(plan.changed[0].id().as_str(), format!("i-00000000-1-{}", ClusterMark::from_identity("s")));
}
