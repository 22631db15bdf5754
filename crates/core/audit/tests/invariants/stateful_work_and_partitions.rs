//! Tests of the invariants that protect stateful work from drains, and nodes from removal during a network partition.

use super::*;
use ostler_model::kube::Owner;
use ostler_model::{Millis, TerminationNotice};

fn state(snapshot: &mut Snapshot) -> &mut WorkloadState {
    snapshot.state.as_mut().and_then(|look| look.result.as_mut().ok()).expect("it was observed")
}

fn with_actors(snapshot: &mut Snapshot) {
    Arc::make_mut(&mut state(snapshot).nodes)[1].is_stateful = true;
}

#[test]
fn a_drain_by_choice_of_a_node_with_actors_is_found() {
    check(
        with_actors,
        |snapshot, plan| drain(snapshot, plan, "i1", RemovalCause::Outdated),
        expect![[r#"
            busy has actors or bundles, and would be drained as outdated [work_survives]
        "#]],
    );
}

#[test]
fn a_request_is_no_deadline() {
    let requested = |snapshot: &mut Snapshot| {
        with_actors(snapshot);
        Arc::make_mut(&mut state(snapshot).nodes)[1].cloud = Some("c-i1".into());
        let machines = snapshot.listings.values_mut().flat_map(|listing| listing.result.iter_mut().flatten());
        let notice = TerminationNotice { at: Some(NOW), reason: "too old".into(), is_request: true };
        machines.take(1).for_each(|machine| machine.notice = Some(notice.clone()));
    };
    check(
        requested,
        |snapshot, plan| drain(snapshot, plan, "i1", RemovalCause::Reclaimed),
        expect![[r#"
            busy has actors or bundles, and would be drained as reclaimed [work_survives]
        "#]],
    );
}

#[test]
fn a_renewal_under_a_pod_that_runs_once_is_found() {
    let with_a_step = |snapshot: &mut Snapshot| {
        with_pod(snapshot);
        let pod = &mut Arc::make_mut(state(snapshot).cluster.as_mut().expect("Kubernetes")).pods[0];
        pod.owner = Some(Arc::new(Owner { kind: "Workflow".into(), name: "w".into(), uid: "w".into() }));
        pod.eviction = Eviction { runs_once: true, ..Eviction::default() };
    };
    check(
        with_a_step,
        |snapshot, plan| drain(snapshot, plan, "i1", RemovalCause::Outdated),
        expect![[r#"
            pod db-0 would lose its work, because busy would be drained as outdated [work_survives]
        "#]],
    );
}

/// The first so many workers have been missing for 30 s.
fn delete_nodes(snapshot: &mut Snapshot, count: usize) {
    with_pod(snapshot);
    Arc::make_mut(&mut state(snapshot).nodes).drain(1..=count);
    for record in ["i1", "i2"].into_iter().take(count) {
        snapshot.memory.missing_since.insert(record.into(), NOW - Millis::secs(30));
    }
}

fn give_up(snapshot: &Snapshot, plan: &mut Plan) {
    let cause = RemovalCause::NodeLost;
    add(snapshot, plan, "i1", Event::NodeGone { cause }, Reason::Removed { cause });
}

#[test]
fn giving_up_deleted_nodes_early_is_found() {
    check(
        |snapshot| delete_nodes(snapshot, 1),
        give_up,
        expect![[r#"
            i1 would be given up before `unready` is over [lost_nodes_get_their_time]
        "#]],
    );
    check(
        |snapshot| delete_nodes(snapshot, 2),
        give_up,
        expect![[r#"
            i1 would be given up while too many nodes are out of touch [lost_nodes_get_their_time]
        "#]],
    );
}

#[test]
fn the_consolidation_of_a_node_with_unknown_work_is_found() {
    check(
        |_| {},
        |snapshot, plan| drain(snapshot, plan, "i1", RemovalCause::Consolidated),
        expect![[r#"
        i1 would be consolidated, although that could cost work [busy_nodes_stay]
    "#]],
    );
}
