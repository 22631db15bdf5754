//! A missing node leads to the termination of its machine only if Ostler observes the right cluster.

use crate::scenario::{after, later};
use ostler_planner::{Action, HoldReason, Plan, Reason};

const POOL: &str = "pool a CPU=4 cpu=4 pods=10";
/// Longer than any timeout.
const HOURS: u64 = 9000;

/// The codes of the steps.
fn steps(plan: &Plan) -> Vec<&'static str> {
    plan.steps.iter().map(|step| step.reason.code()).collect()
}

/// The code of the workload's hold, and those of the held machines.
fn holds(plan: &Plan) -> Vec<&'static str> {
    let workload = plan.report.hold.clone().map(|why| Reason::WorkloadHeld { why }.code());
    workload.into_iter().chain(plan.report.held.iter().map(|machine| machine.reason.code())).collect()
}

/// The second plan, hours after the first and after the operator's actions.
fn in_the_end(lines: &[&str], actions: &[Action]) -> Plan {
    later(&[&[POOL], lines].concat().join("\n"), HOURS, actions)
}

const LOST: [&str; 2] = ["node_lost", "machine_left_over"];
const NEVER_JOINED: [&str; 2] = ["node_never_joined", "machine_left_over"];
const HELD: [&str; 2] = ["held_other_cluster", "of_other_cluster"];
/// A worker at work in the first session, and a second session that does not know it.
const NEW_SESSION: &str = "inst i1 a running lost\nsession s2\ntask 1 CPU=1";

#[test]
fn a_new_ray_session_is_a_restart_only_with_evidence() {
    let cases = [
        // Ostler's host and the address, the new head, what the former one answers, and whether that is a restart.
        ("here head:6379", "10.0.0.1:50", "", true),
        ("here head:6379", "10.0.0.2:50", "", false),
        ("here head:6379", "10.0.0.2:50", "open", false),
        ("here head:6379", "10.0.0.2:50", "silent", true),
        ("here other:6379", "10.0.0.1:50", "open", false),
        ("here other:6379", "10.0.0.2:50", "silent", false),
        ("here other:6379", "10.0.0.2:50", "closed", true),
        ("clone head:6379", "10.0.0.2:50", "silent", false),
        ("clone head:6379", "10.0.0.2:50", "closed", true),
    ];
    for (vantage, raylet, answer, is_restart) in cases {
        let (vantage, head) = (format!("vantage {vantage}"), format!("raylet {raylet} {answer}"));
        let plan = in_the_end(&["was here head:6379 raylet=10.0.0.1:40", &vantage, &head, NEW_SESSION], &[]);
        if is_restart {
            assert!(steps(&plan).contains(&"node_lost"), "{vantage}, {head}: {:?}", steps(&plan));
        } else {
            assert_eq!((steps(&plan), holds(&plan)), (vec![], HELD.into()), "{vantage}, {head}");
        }
    }
}

#[test]
fn a_loopback_address_says_nothing_about_another_host() {
    let was = "was here 127.0.0.1:6379 raylet=127.0.0.1:40";
    let clone =
        in_the_end(&[was, "vantage clone 127.0.0.1:6379", "raylet 127.0.0.1:50 closed", NEW_SESSION], &[]);
    assert_eq!(holds(&clone), HELD);
    let was = "was here 127.0.0.1:6379 raylet=10.0.0.1:40";
    let tunnel =
        in_the_end(&[was, "vantage here 127.0.0.1:6379", "raylet 10.0.0.2:50 silent", NEW_SESSION], &[]);
    assert_eq!(holds(&tunnel), HELD);
}

#[test]
fn another_kubernetes_cluster_is_held_until_an_operator_adopts_the_machines() {
    let lines = ["policy kubernetes", "inst i1 a running lost", "session s2"];
    let plan = in_the_end(&[&lines[..], &["pod web-1 cpu=1"]].concat(), &[]);
    assert_eq!((steps(&plan), holds(&plan)), (vec![], HELD.into()));
    let adopted = in_the_end(&lines, &[Action::Adopt("c-i1".into())]);
    assert_eq!(holds(&adopted), [""; 0]);
    assert_eq!(adopted.memory.expect("it has changed").session, "s2");
}

#[test]
fn the_hold_ends_with_the_last_machine() {
    let plan = in_the_end(&["policy kubernetes", "inst i1 a running lost unlisted", "session s2"], &[]);
    assert_eq!(holds(&plan), [""; 0]);
}

#[test]
fn down_ends_machines_whose_cluster_is_out_of_sight_at_its_deadline() {
    let down = |deadline: &str| {
        let text =
            format!("policy kubernetes shutdown={deadline}\n{POOL}\ninst i1 a running lost\nsession s2");
        after(&text, &[]).expect("there are no actions")
    };
    std::assert_matches!(down("30").report.hold, Some(HoldReason::OtherCluster { .. }));
    assert_eq!((steps(&down("30")), steps(&down("0"))), (vec![], vec!["removed_shutdown"]));
}

#[test]
fn down_ends_no_machine_that_another_store_has_launched_in_another_cluster() {
    let theirs = "machine c9 a for=i-0badcafe-7.1\nnode n9 a cloud=c9";
    for deadline in ["30", "0"] {
        let text = format!("policy kubernetes shutdown={deadline}\n{POOL}\nsession s2\n{theirs}");
        let plan = after(&text, &[]).expect("there are no actions");
        assert_eq!(steps(&plan), ["machine_adopted"]);
    }
}

#[test]
fn the_machines_of_the_wrong_cluster_get_no_records() {
    let theirs = "machine c9 a for=i-0badcafe-7.1\nnode n9 a cloud=c9";
    let plan =
        in_the_end(&["policy kubernetes shared=p", "inst i1 a running lost", "session s2", theirs], &[]);
    assert_eq!((plan.report.instances.len(), plan.report.unowned.len()), (1, 1));
}

#[test]
fn machines_that_joined_a_cluster_hold_a_workload_that_has_none_of_their_nodes() {
    let lines = ["policy kubernetes", "machine c1 a joined=w1", "machine c2 a joined=w2", "pod web-1 cpu=1"];
    let plan = in_the_end(&lines, &[]);
    assert_eq!(steps(&plan), [""; 0]);
    assert_eq!(holds(&plan), ["held_nodes_elsewhere", "of_other_cluster", "of_other_cluster"]);
}

#[test]
fn one_pool_can_be_in_another_cluster() {
    let ours = "pool b cpu=4 pods=10 min=1\ninst i1 b running";
    let plan = in_the_end(&["policy kubernetes", ours, "machine c1 a joined=w1"], &[]);
    assert_eq!((steps(&plan), holds(&plan)), (vec![], vec!["joined_elsewhere"]));
}

#[test]
fn a_machine_whose_node_was_deleted_goes_if_its_pool_has_others() {
    let lines =
        ["policy kubernetes", "inst i1 a running", "pod web-1 cpu=1 on=n-i1", "machine c1 a joined=w1"];
    assert_eq!(steps(&in_the_end(&lines, &[])), NEVER_JOINED);
}

#[test]
fn found_machines_stay_while_none_of_their_kind_has_a_node() {
    for policy in ["policy reachable=p", "policy kubernetes reachable=p"] {
        for found in ["machine c1 a", "machine c1 a for=i-0badcafe-7.1"] {
            let plan = in_the_end(&[policy, found], &[]);
            assert_eq!(
                (steps(&plan), holds(&plan)),
                (vec![], vec!["cluster_unconfirmed"]),
                "{policy}, {found}"
            );
            let adopted = in_the_end(&[policy, found], &[Action::Adopt("c1".into())]);
            assert_eq!(steps(&adopted), NEVER_JOINED, "{policy}, {found}");
        }
    }
}

#[test]
fn a_machine_of_the_same_earlier_store_confirms_them_and_one_of_ours_does_not() {
    let found = "machine c1 a for=i-0badcafe-7.1";
    let sibling = "machine c2 a for=i-0badcafe-8.1\nnode n2 a cloud=c2";
    assert_eq!(steps(&in_the_end(&["policy reachable=p", found, sibling], &[])), NEVER_JOINED);
    let ours = "inst i-00000000-1 a running";
    assert_eq!(holds(&in_the_end(&["policy reachable=p", found, ours], &[])), ["cluster_unconfirmed"]);
}

#[test]
fn holds_do_not_become_leaks() {
    let stranger = "machine c1 a for=i-0badcafe-7.1";
    let launched = in_the_end(&["policy reachable=p", stranger, "inst i1 a allocated age=0"], &[]);
    assert_eq!(steps(&launched), NEVER_JOINED);
    let never_started = in_the_end(&["policy kubernetes", "machine c1 a phase=pending"], &[]);
    assert_eq!(steps(&never_started), ["node_never_joined", "machine_left_over"]);
    assert_eq!(steps(&in_the_end(&[stranger], &[])), NEVER_JOINED, "no other Ostler reaches this provider");
}

#[test]
fn work_does_not_wait_for_the_machines_of_a_second_site() {
    let text =
        format!("policy reachable=p\n{POOL}\nmachine c1 a for=i-0badcafe-7.1 started=-9000\ntask 1 CPU=1");
    assert!(steps(&after(&text, &[]).expect("there are no actions")).contains(&"launch_demand"));
}

#[test]
fn setting_a_machine_up_needs_the_same_evidence() {
    let cases = [
        ("machine c1 a for=i-0badcafe-7.1", Some("cluster_unconfirmed")),
        (
            "inst i1 a allocated address=10.0.0.1\nnode n9 - cloud=by-hand address=10.0.0.1",
            Some("node_unmatched"),
        ),
        // The provider knows whether the start commands would stop the head.
        ("inst i1 a allocated address=10.0.0.1\nhead address=10.0.0.1", None),
        ("inst i1 a allocated", None),
    ];
    for (lines, hold) in cases {
        let plan = after(&format!("policy install reachable=p\n{POOL}\n{lines}"), &[])
            .expect("there are no actions");
        assert_eq!(steps(&plan).contains(&"install_begins"), hold.is_none(), "{lines}");
        assert_eq!(holds(&plan), Vec::from_iter(hold), "{lines}");
    }
}

#[test]
fn after_a_restart_of_the_head_machines_are_set_up_again_unless_they_are_outdated() {
    let after_restart = |machine: &str| steps(&in_the_end(&["policy install", machine, "session s2"], &[]));
    assert_eq!(
        after_restart("inst i1 a running lost"),
        ["set_up_again", "machine_owned_by_other", "install_begins"]
    );
    assert_eq!(after_restart("inst i1 a running lost hash=h0"), LOST);
    assert_eq!(steps(&in_the_end(&["policy install", "inst i1 a running lost"], &[])), LOST);
}

#[test]
fn a_copy_of_the_store_removes_no_polars_workers_elsewhere() {
    let ask = |vantage: &str| {
        let lines = [
            "policy target",
            POOL,
            "was here 127.0.0.1:4001 store=a",
            vantage,
            "inst i1 a running",
            "wish 0",
        ];
        after(&lines.join("\n"), &[]).expect("there are no actions")
    };
    assert_eq!(holds(&ask("vantage here 127.0.0.1:4002 store=b")), ["held_store_copied", "of_other_cluster"]);
    for moved_or_restored in ["vantage there 127.0.0.1:4002 store=a", "vantage here 127.0.0.1:4001 store=b"] {
        assert_eq!(steps(&ask(moved_or_restored)), ["removed_surplus"], "{moved_or_restored}");
    }
}

#[test]
fn a_store_that_moves_to_another_cluster_takes_another_seed() {
    let plan = after(&format!("policy kubernetes\n{POOL}\nsession s2"), &[]).expect("there are no actions");
    assert_ne!(plan.memory.expect("it has changed").seed, 0);
}

#[test]
fn no_drain_begins_where_the_provider_cannot_remove_the_machine() {
    for lines in ["policy\ninst i1 a running idle=900", "policy kubernetes\ninst i1 a running idle=900"] {
        assert_eq!(steps(&in_the_end(&[&format!("{lines} stuck")], &[])), [""; 0], "{lines}");
    }
    let plan =
        after(&format!("policy target\n{POOL}\ninst i1 a running stuck\nwish 0"), &[]).expect("no actions");
    assert_eq!(steps(&plan), [""; 0]);
    assert_eq!(plan.report.warnings[0].reason.code(), "cannot_remove");
}

#[test]
fn a_drain_is_taken_back_when_the_provider_can_no_longer_remove_the_machine() {
    let plan =
        after(&format!("policy kubernetes\n{POOL}\ninst i1 a draining stuck"), &[]).expect("no actions");
    assert_eq!(steps(&plan), ["drain_taken_back"]);
}

#[test]
fn a_failed_termination_is_not_repeated_under_new_work() {
    let codes = |node: &str| {
        steps(&after(&format!("{POOL}\ninst i1 a termination_failed\n{node}"), &[]).expect("no actions"))
    };
    assert_eq!(
        codes("node n2 a cloud=c-i1"),
        ["termination_taken_back", "node_joined", "machine_owned_by_other"]
    );
    assert_eq!(codes("node n2 a cloud=c-i1 dead"), ["machine_left_over"]);
}

#[test]
fn down_ends_an_adopted_machine_that_no_ostler_has_launched() {
    let text = format!("policy shared=p shutdown=30\n{POOL}\nmachine c1 a");
    let plan = after(&text, &[Action::Adopt("c1".into())]).expect("it is listed");
    assert_eq!(steps(&plan), ["machine_adopted", "removed_shutdown"]);
}
