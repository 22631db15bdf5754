//! Tests that a followed NodePool keeps its meaning, and that the rest is shown. The long tier checks the same against
//! the real Karpenter.

use super::follower::Follower;
use super::reader::Observation;
use super::saved_settings::SavedSettings;
use super::tests::{cluster, configuration, file, minute, node_pool};
use ostler_model::kube::{DrainReason, KubePolicy, LimitOrigin};
use ostler_model::{Millis, Timestamp};
use serde_json::{Value, json};

fn with_disruption(disruption: Value) -> Value {
    let mut pool = node_pool("general", "m7i.large");
    pool["spec"]["disruption"] = disruption;
    pool
}

fn karpenter(feature_gates: &str) -> Value {
    let container = json!({"env": [{"name": "FEATURE_GATES", "value": feature_gates}]});
    json!({"kind": "Pod", "metadata": {"labels": {"app.kubernetes.io/name": "karpenter"}}, "spec": {"containers": [container]}})
}

fn handed_over(mut pool: Value) -> Value {
    pool["metadata"]["annotations"]["ostler.dev/limits"] = r#"{"cpu": "100"}"#.into();
    pool
}

fn policy(objects: &[Value]) -> KubePolicy {
    let configuration = configuration(&file(""), &cluster(objects)).unwrap();
    configuration.workloads[0].policy.kubernetes().unwrap().clone()
}

/// The reasons for which a budget of 0 forbids drains at this time.
fn forbidden(policy: &KubePolicy, now: Timestamp) -> Vec<&'static str> {
    let labels = [("ostler.dev/nodepool".into(), "general".into())].into();
    let is_forbidden =
        |reason: &DrainReason| policy.forbids_drains(&labels, now, |budget| budget.covers(*reason));
    DrainReason::ALL.into_iter().filter(is_forbidden).map(DrainReason::name).collect()
}

fn differences(objects: &[Value]) -> Vec<String> {
    let following = configuration(&file(""), &cluster(objects)).unwrap().following.unwrap();
    following.current_differences().iter().map(ToString::to_string).collect()
}

#[test]
fn no_setting_stops_expiry() {
    let scheduled_zero =
        |schedule| json!({"budgets": [{"nodes": "0", "schedule": schedule, "duration": "24h"}]});
    for (disruption, gates, expected) in [
        (json!({"consolidateAfter": "Never"}), "", &["empty", "underused", "over_max", "unready"][..]),
        (json!({"consolidateAfter": "Never"}), "NodeRepair=true", &["empty", "underused", "over_max"]),
        (json!({"budgets": [{"nodes": "0"}]}), "NodeRepair=true", &["empty", "underused", "over_max"]),
        (
            json!({"budgets": [{"nodes": "0", "reasons": ["Empty"]}]}),
            "NodeRepair=true",
            &["empty", "over_max"],
        ),
        (json!({"budgets": [{"nodes": "0", "reasons": ["Unhealthy"]}]}), "NodeRepair=true", &["unready"]),
        (json!({"consolidateAfter": "48h"}), "", &[]),
        (scheduled_zero("0 0 * * *"), "NodeRepair=true", &["empty", "underused", "over_max"]),
        (scheduled_zero("0 0 30 2 *"), "NodeRepair=true", &["empty", "underused", "over_max"]),
    ] {
        let policy = policy(&[with_disruption(disruption.clone()), karpenter(gates)]);
        assert_eq!(forbidden(&policy, minute(0)), expected, "{disruption}");

        let rules = policy.pools.values().next().unwrap();
        assert_eq!((rules.is_scale_down_disabled, rules.max_age), (false, Some(Millis::secs(720 * 3600))));
    }
}

#[test]
fn a_freeze_applies_only_on_its_dates() {
    let freeze = json!({"nodes": "0", "schedule": "0 0 27 1 *", "duration": "96h"});
    let policy = policy(&[with_disruption(json!({"budgets": [freeze]}))]);
    let is_frozen =
        |day_of_january: u64| !forbidden(&policy, minute((day_of_january - 1) * 24 * 60)).is_empty();
    assert_eq!([26, 27, 30, 31, 58].map(is_frozen), [false, true, true, false, false]);
}

#[test]
fn an_unreadable_schedule_keeps_the_last_good_settings() {
    let with_schedule = |schedule: &str| {
        let budget = json!({"nodes": "1", "schedule": schedule, "duration": "1h"});
        Observation::from_objects(&cluster(&[with_disruption(json!({"budgets": [budget]}))]))
    };
    let mut follower = Follower::new(file(""), SavedSettings::default());

    follower.update(&with_schedule("0 0 * * 8"), minute(0));
    let settings = follower.settings();
    assert_eq!(settings.workload["scale_down"]["budgets"]["general-1"]["nodes"], "0");
    assert!(settings.warnings[0].contains("keeps all of its nodes"), "{:?}", settings.warnings);

    follower.update(&with_schedule("0 0 * * 6"), minute(1));
    follower.update(&with_schedule("0 0 * * fri-mon"), minute(2));
    let settings = follower.settings();
    assert_eq!(settings.workload["scale_down"]["budgets"]["general-1"]["schedule"], "0 0 * * 6");
    assert!(settings.warnings[0].contains("`0 0 * * fri-mon`"), "{:?}", settings.warnings);
}

#[test]
fn a_pod_that_has_ended_shows_no_feature_gates() {
    let mut ended = karpenter("NodeRepair=true");
    ended["status"]["phase"] = "Failed".into();
    let objects = [node_pool("general", "m7i.large"), ended, karpenter("")];
    assert!(policy(&objects).repair.conditions.is_empty());
}

#[test]
fn repairs_are_kept_where_karpenter_has_them() {
    let general = || node_pool("general", "m7i.large");
    let conditions = |gates| policy(&[general(), karpenter(gates)]).repair.conditions.len();
    assert_eq!(["NodeRepair=true", "NodeRepair=false"].map(conditions), [5, 0]);

    let is_unknown =
        |objects: &[Value]| differences(objects).iter().any(|line| line.contains("could not find out"));
    assert!(is_unknown(&[general()]) && !is_unknown(&[general(), karpenter("")]));
}

#[test]
fn a_difference_is_listed_once_for_the_node_pools_that_it_concerns() {
    let mut pools = ["a", "b", "c"].map(|name| handed_over(node_pool(name, "m7i.large")));
    pools[0]["spec"]["template"]["spec"]["terminationGracePeriod"] = "1h".into();
    pools[1]["spec"]["future"] = true.into();
    pools[2]["spec"]["future"] = true.into();

    let listed = differences(&[&pools[..], &[karpenter("")]].concat());
    let [grace_period, future] = &listed[..] else { panic!("{listed:#?}") };
    assert!(grace_period.starts_with("NodePool a: ") && grace_period.contains("terminationGracePeriod"));
    assert!(future.starts_with("NodePools b, c: spec.future"), "{future}");

    // The general differences matter only before the switch.
    let listed = differences(&[pools[0].clone(), node_pool("new", "m7i.large"), karpenter("")]);
    assert!(
        listed.len() > 2 && listed[1..].iter().all(|line| line.starts_with("NodePool new: ")),
        "{listed:#?}"
    );
}

#[test]
fn a_limit_is_named_where_the_user_has_written_it() {
    let pools = |names: &[&str]| -> Vec<Value> {
        let mut pools: Vec<Value> =
            names.iter().map(|name| handed_over(node_pool(name, "m7i.large"))).collect();
        pools.push(node_pool("running", "m7i.large"));
        cluster(&pools)
    };
    let mut follower =
        Follower::new(file("pools: {own: {limits: {resources: {cpu: 8}}}}"), SavedSettings::default());
    follower.update(&Observation::from_objects(&pools(&["deleted", "own", "stopped"])), minute(0));
    follower.update(&Observation::from_objects(&pools(&["own", "stopped"])), minute(0));

    let configuration = follower.configuration().unwrap();
    let origins = &configuration.workloads[0].policy.kubernetes().unwrap().limit_origins;
    assert_eq!(
        ["deleted", "own", "running", "stopped"].map(|name| origins.get(name).copied()),
        [Some(LimitOrigin::Missing), None, Some(LimitOrigin::Spec), Some(LimitOrigin::Annotation)]
    );
}
