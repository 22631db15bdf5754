//! Tests that each invariant rejects a plan that was altered to violate it, and accepts the original plan.

mod evidence;
mod fixture;
mod limits;
mod stateful_work_and_partitions;

use expect_test::{Expect, expect};
use fixture::*;
use ostler_lifecycle::{Event, Instance};
use ostler_model::kube::{Cluster, Eviction, Pod, PodSpec};
use ostler_model::{
    CloudInstance, CloudPhase, Demand, ExplicitRequest, Failure, FailureClass, LaunchCause, Node, NodeKind,
    NodeStatus, Observed, Policy, PoolKind, Price, Quantity, RayPolicy, RemovalCause, Resources,
    ScaleRequest, Shape, SpecIx, Target, Task, Timestamp, WorkloadLimits, WorkloadPolicy, WorkloadState,
};
use ostler_planner::{Memory, Plan, Reason, Snapshot, Step, plan};
use std::sync::Arc;

#[test]
fn a_good_plan_is_clean_and_does_something() {
    let snapshot = world();
    let plan = plan(&snapshot);
    let steps =
        plan.steps.iter().map(|s| format!("{} {}\n", s.instance, s.reason.code())).collect::<String>();
    expect![[r#"
        i2 removed_idle
        i-00000000-4 launch_demand
        i-00000000-4 launch_turn
    "#]]
    .assert_eq(&steps);
    assert_eq!(ostler_audit::check(&snapshot, &plan), []);
}

#[test]
fn every_invariant_has_a_test_here() {
    let source = [
        include_str!("main.rs"),
        include_str!("evidence.rs"),
        include_str!("limits.rs"),
        include_str!("stateful_work_and_partitions.rs"),
    ]
    .concat();
    for invariant in ostler_audit::INVARIANTS {
        assert!(source.contains(&format!("[{}]", invariant.code)), "{} is never broken", invariant.code);
    }
}

#[test]
fn an_illegal_event_is_found() {
    let forged = |_: &Snapshot, plan: &mut Plan| {
        let event = Some(Event::DrainCancelled);
        plan.steps.push(Step {
            instance: "i1".into(),
            offering: "a".into(),
            event,
            reason: Reason::LaunchTurn,
        });
    };
    check(
        as_it_is,
        forged,
        expect![[r#"
        instance i1 cannot go on from running by drain_cancelled [legal_events]
    "#]],
    );
}

#[test]
fn a_record_that_is_not_what_its_steps_lead_to_is_found() {
    check(
        as_it_is,
        |world, plan| {
            drain(world, plan, "i1", RemovalCause::MaxPerPool);
            plan.changed.retain(|i| i.id().as_str() != "i1");
            plan.changed.push(world.instances[0].clone());
        },
        expect![[r#"
            the record of i1 is not what its steps lead to [legal_events]
        "#]],
    );
}

#[test]
fn a_step_whose_record_is_not_written_is_found() {
    check(
        as_it_is,
        |world, plan| {
            drain(world, plan, "i1", RemovalCause::MaxPerPool);
            plan.changed.retain(|i| i.id().as_str() != "i1");
        },
        expect![[r#"
            i1 has steps, and its record is not written [legal_events]
        "#]],
    );
}

#[test]
fn a_record_that_is_forgotten_before_its_end_is_found() {
    check(
        as_it_is,
        |_, plan| plan.forgotten.push("i1".into()),
        expect![[r#"
        i1 would be forgotten before it is terminated [legal_events]
    "#]],
    );
    check(
        as_it_is,
        |_, plan| plan.forgotten.push("i9".into()),
        expect![[r#"
        i9 would be forgotten before it is terminated [legal_events]
    "#]],
    );
}

#[test]
fn a_launch_over_a_bound_is_found() {
    // Two of `b` are there already.
    let full = |world: &mut Snapshot| {
        world.instances.extend([record(4, "b"), record(5, "b")]);
        world.memory.serial = 5;
        world.policy.max_workers = None;
        world.policy.max_concurrent_launches = 9;
    };
    check(
        full,
        |world, plan| launch(world, plan, 6, "b", LaunchCause::Demand),
        expect![[r#"
        pool b has 3 machines, at most 2 [bounds_kept]
    "#]],
    );
    let all = |world: &mut Snapshot| {
        world.policy.max_workers = Some(4);
        world.policy.max_concurrent_launches = 9;
    };
    check(
        all,
        |world, plan| launch(world, plan, 5, "b", LaunchCause::Demand),
        expect![[r#"
        5 workers in all, at most 4 may exist [bounds_kept]
    "#]],
    );
    check(
        as_it_is,
        |world, plan| launch(world, plan, 5, "b", LaunchCause::Demand),
        expect![[r#"
        3 launches under way, at most 2 may be [bounds_kept]
    "#]],
    );
    let gone = |world: &mut Snapshot| world.policy.max_concurrent_launches = 9;
    check(
        gone,
        |world, plan| launch(world, plan, 5, "gone", LaunchCause::Demand),
        expect![[r#"
        pool gone launches and is not configured [bounds_kept]
    "#]],
    );
}

#[test]
fn a_busy_node_that_is_drained_as_idle_is_found() {
    check(
        as_it_is,
        |world, plan| drain(world, plan, "i1", RemovalCause::Idle),
        expect![[r#"
        i1 is busy and would be drained as idle [busy_nodes_stay]
    "#]],
    );
}

#[test]
fn a_node_that_came_up_in_the_same_plan_and_is_at_work_counts_too() {
    let coming = |world: &mut Snapshot| {
        let record = &mut world.instances[2];
        record.transition(&Event::Allocated { cloud: "c-i3".into() }, Timestamp(1)).expect("legal");
        world.listings.values_mut().for_each(|look| look.result.as_mut().expect("seen").push(machine("i3")));
        let state = world.state.as_mut().expect("seen").result.as_mut().expect("seen");
        Arc::make_mut(&mut state.nodes)
            .push(Node { cloud: Some("c-i3".into()), ..node("new", NodeStatus::Running) });
    };
    check(
        coming,
        |world, plan| drain(world, plan, "i3", RemovalCause::Idle),
        expect![[r#"
        i3 is busy and would be drained as idle [busy_nodes_stay]
    "#]],
    );
}

#[test]
fn an_end_without_a_drain_is_found() {
    let cause = RemovalCause::MaxPerPool;
    let end = |world: &Snapshot, plan: &mut Plan| {
        add(world, plan, "i1", Event::TerminationRequested { cause }, Reason::Removed { cause });
    };
    check(
        as_it_is,
        end,
        expect![[r#"
        i1 runs and would be terminated as max_per_pool without a drain [busy_nodes_stay]
    "#]],
    );
    let drained = |world: &Snapshot, plan: &mut Plan| {
        add(world, plan, "i1", Event::NodeDraining, Reason::NodeDraining);
        end(world, plan);
    };
    check(
        as_it_is,
        drained,
        expect![[r#"
        i1 runs and would be terminated as max_per_pool without a drain [busy_nodes_stay]
    "#]],
    );
}

#[test]
fn a_pool_below_its_minimum_is_found() {
    let two = |world: &mut Snapshot| (world.offerings[0].min, world.offerings[0].max) = (3, 9);
    check(
        two,
        |world, plan| drain(world, plan, "i2", RemovalCause::Idle),
        expect![[r#"
        pool a would be left with 2, its minimum is 3 [minimum_kept]
    "#]],
    );
    // Nodes of somebody else are the pool's, too.
    let with_other = |world: &mut Snapshot| {
        two(world);
        let state = world.state.as_mut().expect("seen").result.as_mut().expect("seen");
        Arc::make_mut(&mut state.nodes).extend(["other", "another"].map(|id| node(id, NodeStatus::Idle)));
    };
    let mut snapshot = world();
    with_other(&mut snapshot);
    let plan = plan(&snapshot);
    assert!(plan.steps.iter().any(|step| step.reason.code() == "removed_idle"));
    assert_eq!(ostler_audit::check(&snapshot, &plan), []);
}

#[test]
fn a_launch_that_nobody_asked_for_is_found() {
    let wide = |world: &mut Snapshot| world.policy.max_concurrent_launches = 9;
    for cause in [LaunchCause::Gang, LaunchCause::ExplicitRequest] {
        let expect = match cause {
            LaunchCause::Gang => expect![[r#"
                n5 is for demand that nobody asked [launches_owed]
            "#]],
            _ => expect![[r#"
                n5 is for demand that nobody asked [launches_owed]
            "#]],
        };
        check(wide, |world, plan| launch(world, plan, 5, "b", cause), expect);
    }
    check(
        wide,
        |world, plan| launch(world, plan, 5, "b", LaunchCause::Min),
        expect![[r#"
        1 machines of pool b for a minimum of 0 [launches_owed]
    "#]],
    );
    let nothing_waits = |world: &mut Snapshot| {
        wide(world);
        let state = world.state.as_mut().expect("seen").result.as_mut().expect("seen");
        state.demand.tasks.clear();
        state
            .demand
            .explicit_requests
            .push(ExplicitRequest { tasks: vec![Task { shape: shape("CPU"), count: 1 }] });
    };
    check(
        nothing_waits,
        |world, plan| launch(world, plan, 4, "b", LaunchCause::Demand),
        expect![[r#"
        n4 is for demand that nobody asked [launches_owed]
    "#]],
    );
}

#[test]
fn a_decision_for_what_was_not_seen_is_found() {
    let failure = || Failure::new(FailureClass::Transient, "no");
    let blind = move |world: &mut Snapshot| world.state = Some(Observed { at: NOW, result: Err(failure()) });
    check(
        blind,
        |world, plan| drain(world, plan, "i2", RemovalCause::MaxPerPool),
        expect![[r#"
        i2: the workload was not seen [held_is_held]
    "#]],
    );
    let gone = |world: &Snapshot, plan: &mut Plan| {
        let cause = RemovalCause::Vanished;
        add(world, plan, "i2", Event::MachineGone { cause }, Reason::MachineVanished);
    };
    check(
        blind,
        gone,
        expect![[r#"
        i2: the workload was not seen [held_is_held]
    "#]],
    );
    let unlisted = move |world: &mut Snapshot| {
        world.listings.insert("p".into(), Observed { at: NOW, result: Err(failure()) });
    };
    check(
        unlisted,
        |world, plan| drain(world, plan, "i2", RemovalCause::MaxPerPool),
        expect![[r#"
        i2: the provider of pool a was not seen [held_is_held]
    "#]],
    );
    let headless = |world: &mut Snapshot| {
        let seen = world.state.as_mut().expect("seen").result.as_mut().expect("seen");
        Arc::make_mut(&mut seen.nodes).retain(|node| !node.head);
    };
    check(
        headless,
        |world, plan| launch(world, plan, 4, "b", LaunchCause::Demand),
        expect![[r#"
        n4: the workload has no head [held_is_held]
        n4: the workload has no head [held_is_held]
    "#]],
    );
}

#[test]
fn a_number_that_was_given_before_is_found() {
    let wide = |world: &mut Snapshot| world.policy.max_concurrent_launches = 9;
    check(
        wide,
        |world, plan| launch(world, plan, 2, "b", LaunchCause::Demand),
        expect![[r#"
        n2 has the serial number 2, the last was 3 [ids_are_new]
        the memory counts up to 2, the newest record is 4 [ids_are_new]
    "#]],
    );
    let uncounted = |_: &Snapshot, plan: &mut Plan| plan.memory = None;
    check(
        wide,
        uncounted,
        expect![[r#"
        the memory counts up to 3, the newest record is 4 [ids_are_new]
    "#]],
    );
}

#[test]
fn the_end_of_a_worker_that_must_stay_is_found() {
    let kept = |world: &mut Snapshot| {
        let request = ScaleRequest { amount: 0, keep: ["i1".into()].into(), ..ScaleRequest::default() };
        world.memory.polars.target = Some(Target {
            request,
            seq: 1,
            accepted_at: NOW,
            is_scale_down: false,
            reply_may_be_lost: false,
        });
    };
    check(
        kept,
        |world, plan| drain(world, plan, "i1", RemovalCause::MaxPerPool),
        expect![[r#"
        i1 must stay, and would be removed by drain_requested [kept_workers_stay]
    "#]],
    );
}

/// A pod on the node that is at work.
fn with_pod(snapshot: &mut Snapshot) {
    snapshot.policy.workload = WorkloadPolicy::Kubernetes(Box::default());
    let Some(Ok(state)) = snapshot.state.as_mut().map(|look| &mut look.result) else { return };
    let pod = Pod {
        name: "db-0".into(),
        uid: "u".into(),
        spec: SpecIx(0),
        node: Some("busy".into()),
        nominated: None,
        created_at: Timestamp(1),
        terminating: false,
        ignore_reason: None,
        owner: None,
        eviction: Eviction { safe_to_evict: Some(false), ..Eviction::default() },
    };
    let specs = vec![PodSpec::default()];
    state.cluster = Some(Arc::new(Cluster { specs, pods: vec![pod], ..Cluster::default() }));
}

/// However the plan gets there: here the node is said to be gone.
#[test]
fn the_end_of_a_machine_with_pods_is_found() {
    let cause = RemovalCause::Unready;
    let forged = |snapshot: &Snapshot, plan: &mut Plan| {
        add(snapshot, plan, "i1", Event::NodeGone { cause }, Reason::Removed { cause });
        add(snapshot, plan, "i1", Event::TerminationRequested { cause }, Reason::MachineLeftOver);
    };
    check(
        with_pod,
        forged,
        expect![[r#"
        i1 would be terminated with pods on node busy [pods_are_drained]
        i1 would be given up before `unready` is over [lost_nodes_get_their_time]
    "#]],
    );
}

/// After the deadline of `ostler down`, machines end with whatever is still on them.
#[test]
fn a_shutdown_that_is_due_ends_machines_with_pods() {
    let mut snapshot = world();
    with_pod(&mut snapshot);
    snapshot.policy.shutdown = Some(snapshot.now);
    let plan = plan(&snapshot);
    let ends = |step: &&Step| matches!(step.event, Some(Event::TerminationRequested { .. }));
    assert_eq!(plan.steps.iter().filter(ends).count(), 2);
    assert_eq!(ostler_audit::check(&snapshot, &plan), []);
}

#[test]
fn a_pod_that_may_not_be_moved_is_found() {
    let forged = |snapshot: &Snapshot, plan: &mut Plan| drain(snapshot, plan, "i1", RemovalCause::Underused);
    check(
        with_pod,
        forged,
        expect![[r#"
        pod db-0 on busy may not be moved (an annotation forbids it) [pods_may_move]
    "#]],
    );
}

/// The plan is made as if the provider were the cluster's own, and judged as if it were shared.
#[test]
fn a_machine_without_proof_of_ownership_is_not_terminated() {
    let kubernetes = WorkloadPolicy::Kubernetes(Box::default());
    for workload in [world().policy.workload, kubernetes, WorkloadPolicy::Polars(Default::default())] {
        let mut snapshot = world();
        (snapshot.policy.workload, snapshot.policy.shutdown) = (workload, Some(NOW));
        snapshot.listings.insert("p".into(), Observed { at: NOW, result: Ok(vec![machine("i-0badcafe-7")]) });
        let careless = plan(&snapshot);
        assert!(
            careless.steps.iter().any(|step| matches!(step.event, Some(Event::TerminationRequested { .. })))
        );
        snapshot.policy.ownership.shared_providers.insert("p".into());
        let found: Vec<_> =
            ostler_audit::check(&snapshot, &careless).iter().map(ToString::to_string).collect();
        assert_eq!(
            found,
            [
                "i-00000000-4 would take machine c-i-0badcafe-7, which may be another cluster's [machines_are_ours]"
            ]
        );
        assert_eq!(ostler_audit::check(&snapshot, &plan(&snapshot)), []);
    }
}

/// The plan is made before the node has an address.
#[test]
fn a_machine_with_the_address_of_a_live_node_is_not_terminated() {
    let kubernetes = WorkloadPolicy::Kubernetes(Box::default());
    for workload in [world().policy.workload, kubernetes, WorkloadPolicy::Polars(Default::default())] {
        let mut snapshot = world();
        (snapshot.policy.workload, snapshot.policy.timeouts.allocate) = (workload, ostler_model::Millis(1));
        snapshot.instances[2]
            .transition(&Event::Allocated { cloud: "c-i3".into() }, Timestamp(1))
            .expect("legal");
        let machines =
            vec![machine("i1"), machine("i2"), CloudInstance { address: "10.0.0.3".into(), ..machine("i3") }];
        snapshot.listings.insert("p".into(), Observed { at: NOW, result: Ok(machines) });
        let careless = plan(&snapshot);
        let state =
            snapshot.state.as_mut().and_then(|observed| observed.result.as_mut().ok()).expect("observed");
        Arc::make_mut(&mut state.nodes)
            .push(Node { address: "10.0.0.3".into(), ..node("unnamed", NodeStatus::Running) });
        let found: Vec<_> =
            ostler_audit::check(&snapshot, &careless).iter().map(ToString::to_string).collect();
        assert_eq!(
            found,
            ["machine c-i3 would be terminated while node unnamed has its address [addressed_machines_stay]"]
        );
        assert_eq!(ostler_audit::check(&snapshot, &plan(&snapshot)), []);
    }
}

#[test]
fn a_launch_during_a_pause_and_the_drain_of_a_protected_node() {
    check(
        |snapshot| snapshot.memory.overrides.paused = true,
        |snapshot, plan| drain(snapshot, plan, "i2", RemovalCause::Idle),
        expect![[r#"
            i2: scaling is paused [operators_obeyed]
        "#]],
    );
    check(
        |snapshot| snapshot.memory.overrides.protected = ["i2".into()].into(),
        |snapshot, plan| drain(snapshot, plan, "i2", RemovalCause::Idle),
        expect![[r#"
            i2 is protected [operators_obeyed]
        "#]],
    );
}

#[test]
fn a_drain_beyond_a_budget() {
    let frozen = |snapshot: &mut Snapshot| {
        with_pod(snapshot);
        let WorkloadPolicy::Kubernetes(policy) = &mut snapshot.policy.workload else { return };
        let (nodes, reasons) = (ostler_model::kube::NodeAllowance::Count(0), Default::default());
        policy.drain_budgets = vec![ostler_model::kube::DrainBudget {
            labels: Default::default(),
            nodes,
            per: None,
            reasons,
            windows: Vec::new(),
            within: None,
        }];
        let Some(Ok(state)) = snapshot.state.as_mut().map(|look| &mut look.result) else { return };
        Arc::make_mut(state.cluster.as_mut().expect("a cluster")).nodes.push(ostler_model::kube::KubeNode {
            id: "idle".into(),
            labels: Default::default(),
            taints: Vec::new(),
            unschedulable: false,
            allocatable: Resources::default(),
            attach_limits: Default::default(),
            features: Default::default(),
            ready: true,
            ready_since: Timestamp(1),
            created_at: Timestamp(1),
            draining: false,
            protection_reason: None,
        });
    };
    check(
        frozen,
        |snapshot, plan| drain(snapshot, plan, "i2", RemovalCause::Outdated),
        expect![[r#"
            1 drains, a budget allows 0 [drain_budgets_kept]
        "#]],
    );
}
