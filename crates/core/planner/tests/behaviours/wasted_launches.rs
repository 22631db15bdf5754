//! Machines that would be launched in vain, again and again.

use super::{check, launched, then, warnings};
use crate::scenario::changed;
use expect_test::expect;
use ostler_planner::Plan;

/// The GPU's driver is broken. One more node shows whether it is so on all of them.
#[test]
fn one_task_does_not_fill_a_pool_of_smaller_nodes() {
    let text = "
        pool a CPU=4 GPU=1
        inst i1 a running idle=60 CPU=4
        task 3 GPU=1
        ";
    assert_eq!(launched(text), 1);
    assert_eq!(warnings(text), ["its nodes have less than configured: GPU 0 of 1"]);
}

#[test]
fn truncated_demand_is_reported() {
    let tasks = |count: usize| -> String { (1..=count).map(|n| format!("task 1 CPU={n}\n")).collect() };
    let said = ["Ray reports at most 100 shapes of demand, and others may be hidden"];
    assert_eq!(warnings(&format!("pool a CPU=4\n{}", tasks(100))), said);
    assert_eq!(warnings(&format!("pool a CPU=4\n{}", tasks(99))), [""; 0]);
}

/// The machine that is ending keeps the room of its pool.
#[test]
fn demand_does_not_wait_for_a_machine_that_is_slow_to_end() {
    check(
        "
        pool a CPU=1 max=1
        pool b CPU=1 max=1
        inst i1 a terminating
        task 1 CPU=1
        ",
        expect![[r#"
            new2: new queued in b [launch_demand]
            new2: queued -> requested [launch_turn]
        "#]],
    );
}

/// A placement group waited for them until the fourth node was refused.
#[test]
fn idle_time_counts_from_when_nothing_needs_a_node() {
    let nodes = "
        pool a CPU=1 max=4
        inst i1 a running idle=900
        inst i2 a running idle=900
        inst i3 a running idle=900
        gang g STRICT_SPREAD 4 CPU=1
        ";
    let refused = format!(
        "{nodes}
memory refusal=a:-1:1"
    );
    assert_eq!(then(nodes, &refused), [""; 0], "none of them is drained");
}

/// Otherwise machines that need a little longer would be replaced for ever.
#[test]
fn slow_machines_get_more_time_after_each_timeout() {
    let one = |age: u32| format!("timeouts allocate=5\npool a CPU=1 min=1\ninst i1 a allocated age={age}");
    assert_eq!(then(&one(6), &one(10)), [""; 0]);
    let given_up = ["node_never_joined", "launch_min", "machine_left_over", "launch_turn"];
    assert_eq!(then(&one(6), &one(11)), given_up);
    // Pools may have a limit of their own.
    let own = |age: u32| format!("{}\npolicy start=a:20", one(age));
    assert_eq!((launched(&own(20)), launched(&own(21))), (0, 1));
}

/// The fourth node can only be had of `b`. Three idle nodes of `a` would wait for it.
#[test]
fn what_was_refused_to_a_placement_group_is_asked_for_first() {
    let group = "
        pool a CPU=1 max=3
        pool b CPU=1 max=1
        gang g STRICT_SPREAD 4 CPU=1
        policy speed=1000
        ";
    assert_eq!(launched(group), 4);
    check(
        &format!("{group}\nmemory shortage=b:0:-60:1"),
        expect![[r#"
        new1: new queued in b [launch_gang]
        new1: queued -> requested [launch_turn]
        warning: STRICT_SPREAD placement group g: 4 × {CPU: 1}: waiting for capacity; b: backing off after a failure; a: cannot meet the placement strategy; head: only for the head node [infeasible]
        unplaced gang: 1 x STRICT_SPREAD placement group g: 4 × {CPU: 1}
    "#]],
    );
}

/// Three machines are all that there is. They are launched again only after a while.
#[test]
fn a_placement_group_that_cannot_be_had_is_not_begun_again_and_again() {
    let group = |at: u32, others: &str| {
        format!(
            "{others}\npool a CPU=1\npolicy speed=1000\ngang g STRICT_SPREAD 4 CPU=1\nmemory shortage=a:3:-{at}:3"
        )
    };
    assert_eq!(launched(&group(230, "")), 0);
    assert_eq!(launched(&group(250, "")), 4);
    assert_eq!(launched(&group(230, "task 2 CPU=1")), 2, "others do not wait");
}

/// Probes cost nothing, so they do not prolong that wait. Machines that were launched in vain do.
#[test]
fn a_placement_group_waits_longer_after_each_launch_in_vain() {
    let group = |age: u32, relaunches: u32| {
        format!(
            "pool a CPU=1\npolicy speed=1000\ngang g STRICT_SPREAD 4 CPU=1\nmemory shortage=a:3:-{age}:20:{relaunches}"
        )
    };
    for (relaunches, wait) in [(0, 240), (1, 3840), (2, 7200), (9, 7200)] {
        assert_eq!(launched(&group(wait - 10, relaunches)), 0);
        assert_eq!(launched(&group(wait + 10, relaunches)), 4);
    }
}

#[test]
fn a_refusal_counts_as_a_launch_in_vain_only_beside_new_machines() {
    let relaunches = |age: u32| {
        let text = format!(
            "pool a CPU=1
            inst i1 a allocated age={age}
            inst i2 a requested age=1
            report i2 failed=quota
            gang g STRICT_SPREAD 2 CPU=1
            memory shortage=a:1:-300:7"
        );
        let memory = changed(&text, |_| {}).memory.expect("the refusal is remembered");
        memory.offerings.values().find_map(|offering| Some(offering.shortage.as_ref()?.relaunches))
    };
    assert_eq!(relaunches(5), Some(1));
    assert_eq!(relaunches(400), Some(0));
}

/// Ray lists a node that hangs as alive and free.
#[test]
fn a_free_node_that_takes_no_tasks_does_not_count() {
    let text = |since: u32| {
        format!("pool a CPU=1\ninst i1 a running idle=600\ntask 1 CPU=1\nmemory passed_over=n-i1:-{since}:1")
    };
    assert_eq!((launched(&text(299)), launched(&text(300))), (0, 1));
    assert_eq!(warnings(&text(300)), ["fits on n-i1, but was not started there; using other nodes instead"]);
}

/// A task that must run on one particular node looks like any other.
#[test]
fn tasks_that_no_node_takes_launch_no_more_nodes() {
    let text = |tasks: u32| {
        format!(
            "pool a CPU=1\ninst i1 a running idle=900\ninst i2 a running idle=400\ntask {tasks} CPU=1
            memory passed_over=n-i1:-700:1 passed_over=n-i2:-350:1"
        )
    };
    let said = "fits on n-i1 and n-i2, but was not started there; no more nodes will be launched for it";
    assert_eq!((launched(&text(1)), warnings(&text(1))), (0, vec![said.to_owned()]));
    assert_eq!(launched(&text(4)), 1, "the other three have places on two nodes and a new one");
}

#[test]
fn such_tasks_are_tried_again_after_a_wait_that_grows() {
    // The two nodes that did not take the task are gone.
    let after = |seconds: u32, earlier: Option<&Plan>| {
        let memory = format!("passed_over=n1:-{}:1 passed_over=n2:-{seconds}:1", seconds + 350);
        crate::scenario::changed(&format!("pool a CPU=1\ntask 1 CPU=1\nmemory {memory}"), |snapshot| {
            if let Some(memory) = earlier.and_then(|plan| plan.memory.clone()) {
                snapshot.memory.ray.task_retries = memory.ray.task_retries;
            }
        })
    };

    let first = after(3600, None);
    let tries = [&after(3000, None), &first, &after(3600, Some(&first)), &after(7200, Some(&first))];
    assert_eq!(tries.map(|plan| plan.changed.len()), [0, 1, 0, 1]);
}

#[test]
fn nothing_is_launched_against_another_autoscaler() {
    let text = "pool a CPU=1\ntask 1 CPU=1\nother monitor";
    let said = "monitor is running too, but cannot launch nodes; start the head node with `--no-monitor`";
    assert_eq!((launched(text), warnings(text)), (1, vec![said.to_owned()]));
    assert_eq!(launched(&format!("{text} launches")), 0);
}
