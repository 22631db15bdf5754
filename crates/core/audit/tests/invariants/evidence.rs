//! Tests of the invariants that protect machines that may be running in another cluster.

use crate::fixture::*;
use expect_test::expect;
use ostler_lifecycle::Event;
use ostler_model::location::ObserverLocation;
use ostler_model::{CloudInstance, ClusterMark, RemovalCause};
use ostler_planner::{Reason, Snapshot};

#[test]
fn a_decision_in_another_cluster() {
    let elsewhere = |snapshot: &mut Snapshot| {
        let vantage = |endpoint: &str| ObserverLocation {
            host: ClusterMark::from_identity("host"),
            endpoint: endpoint.into(),
            store: None,
        };
        snapshot.memory.identity.observer = Some(vantage("first:6379"));
        snapshot.policy.ownership.observer = Some(vantage("second:6379"));
        snapshot.memory.session = "first".into();
    };
    check(
        elsewhere,
        |snapshot, plan| {
            let event = Event::NodeGone { cause: RemovalCause::NodeLost };
            add(snapshot, plan, "i1", event, Reason::NodeLost { after: ostler_model::Millis(0) });
        },
        expect![[r#"
            the cluster would be taken for that of i1, which may be running in another [cluster_is_ours]
        "#]],
    );
}

#[test]
fn an_end_or_a_drain_without_evidence() {
    let doubtful = |snapshot: &mut Snapshot| {
        let machines = snapshot.listings.values_mut().flat_map(|listing| listing.result.iter_mut()).next();
        let machines = machines.expect("a listing");
        machines[0].termination_blocker = Some("a rollout".into());
        machines.push(CloudInstance {
            id: "found".into(),
            launched_for: None,
            offering: "b".into(),
            ..machine("i9")
        });
    };
    check(
        doubtful,
        |snapshot, plan| {
            drain(snapshot, plan, "i1", RemovalCause::MaxPerPool);
            add(snapshot, plan, "i-00000000-4", Event::InstallStarted, Reason::InstallBegins);
        },
        expect![[r#"
            i1 would be drained, and its provider cannot remove it [ends_need_evidence]
            i-00000000-4 may belong to another cluster, and would be removed by install_started [ends_need_evidence]
        "#]],
    );
    check(
        doubtful,
        |_, plan| plan.memory.as_mut().expect("it has changed").identity.unconfirmed.clear(),
        expect![[r#"
            i-00000000-4 would count as this cluster's, and nothing ties its machine to it [ends_need_evidence]
        "#]],
    );
}
