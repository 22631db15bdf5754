//! Tests how the configuration follows NodePools that change, become invalid or are deleted.

use super::reader::{ClassLookup, class_reference};
use super::*;
use crate::karpenter::service;
use ostler_config::{Configuration, NodePoolSettings, WorkloadConfig};
use ostler_kube_client::fields::name;
use ostler_model::kube::{DrainReason, NodeAllowance};
use ostler_model::{Offering, Quantity, Timestamp};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

const FILE: &str = "workloads: {cluster: {kind: kubernetes, follow_node_pools: true}}\n";
use crate::karpenter::installation::Installation;

impl Observation {
    /// A cluster that has only these objects.
    pub(super) fn from_objects(objects: &[Value]) -> Self {
        let of_kind = |kind: &Value| {
            objects.iter().filter(|object| object["kind"] == *kind).cloned().collect::<Vec<_>>()
        };
        let node_pools = of_kind(&"NodePool".into());
        let class = |reference: Value| {
            let found =
                of_kind(&reference["kind"]).into_iter().find(|class| reference["name"] == name(class));
            (
                reference.to_string(),
                found.map_or_else(|| ClassLookup::Absent("does not exist".to_owned()), ClassLookup::Found),
            )
        };

        Self {
            classes: node_pools.iter().map(class_reference).map(class).collect(),
            node_pools: Ok(node_pools),
            nodes: of_kind(&"Node".into()),
            installation: Installation::from_objects(objects),
            prices_url: objects.iter().find_map(service::metrics_url),
            fleets: Some(BTreeMap::new()),
        }
    }
}

pub(super) fn configuration(file: &Configuration, objects: &[Value]) -> Result<Configuration, String> {
    let mut follower = Follower::new(file.clone(), SavedSettings::default());
    follower.update(&Observation::from_objects(objects), Timestamp::default());
    follower.configuration()
}

fn load(text: &str) -> Result<Configuration, String> {
    let read = |_: &Path| Err("there are no other files".to_owned());
    let loaded =
        ostler_config::load(text, Path::new("/x/ostler.yaml"), &|_| None, &read, &Default::default());
    loaded.map(|loaded| loaded.configuration).map_err(|mistakes| mistakes.to_string())
}

pub(super) fn file(settings: &str) -> Configuration {
    load(&FILE.replace("true}", &format!("true, {settings}}}"))).expect("a valid file")
}

pub(super) fn node_pool(name: &str, instance_type: &str) -> Value {
    json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "metadata": {"name": name}, "spec": {
        "limits": {"cpu": "100"},
        "disruption": {"consolidateAfter": "5m", "budgets": [{"nodes": "2"}]},
        "template": {"spec": {
            "nodeClassRef": {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"},
            "requirements": [{"key": "node.kubernetes.io/instance-type", "operator": "In", "values": [instance_type]}],
        }},
    }})
}

pub(super) fn cluster(node_pools: &[Value]) -> Vec<Value> {
    let class = json!({"kind": "EC2NodeClass", "metadata": {"name": "default"}, "spec": {"kubelet": {"maxPods": 20}}});
    [node_pools, &[class]].concat()
}

fn workload(file: &Configuration, node_pools: &[Value]) -> WorkloadConfig {
    configuration(file, &cluster(node_pools)).expect("it is valid").workloads.remove(0)
}

fn pool<'w>(workload: &'w WorkloadConfig, name: &str) -> &'w Offering {
    workload
        .offerings
        .iter()
        .map(|one| &one.offering)
        .find(|one| one.pool.name.as_str() == name)
        .expect("the pool")
}

pub(super) fn minute(n: u64) -> Timestamp {
    Timestamp(n * 60_000)
}

#[test]
fn the_offerings_and_budgets_are_those_of_a_converted_file() {
    let node_pools = [node_pool("general", "m7i.large"), node_pool("batch", "c7i.xlarge")];
    let text = crate::karpenter::convert::configuration(&cluster(&node_pools), None, &Default::default())
        .unwrap()
        .unwrap()
        .text;
    let (converted, followed) = (load(&text).unwrap().workloads.remove(0), workload(&file(""), &node_pools));

    let essence = |workload: &WorkloadConfig| -> Vec<_> {
        let all = workload.all_offerings();
        all.map(|one| (one.id, one.labels, one.resources, one.price, one.pool.limits.clone())).collect()
    };
    assert_eq!(essence(&followed), essence(&converted));

    // Only a following Ostler knows where the limits are written, and can serve schedulers that it has not seen yet.
    let mut policy = followed.policy;
    if let ostler_model::WorkloadPolicy::Kubernetes(policy) = &mut policy.workload {
        assert!(std::mem::take(&mut policy.serves_all_schedulers));
        policy.limit_origins.clear();
    }
    assert_eq!((followed.id, policy), (converted.id, converted.policy));
}

#[test]
fn a_file_adds_settings_and_a_converted_one_hides_no_edit() {
    let general = [node_pool("general", "m7i.large")];
    let added = workload(
        &file("scale_down: {enabled: false}, pools: {general: {min: 2, labels: {team: a}}}"),
        &general,
    );
    let own = pool(&added, "general");
    assert_eq!(
        (own.pool.min, &*own.labels["team"], own.resources.get("pods")),
        (2, "a", Quantity::units(20))
    );

    let text = crate::karpenter::convert::configuration(&cluster(&general), None, &Default::default())
        .unwrap()
        .unwrap()
        .text;
    let text = text.replace("kind: kubernetes\n", "kind: kubernetes\n    follow_node_pools: true\n");
    let converted = load(&text.replace("general:\n", "general:\n        start_timeout: 7min\n")).unwrap();

    let mut edited = node_pool("general", "r7i.large");
    edited["spec"]["disruption"]["budgets"] = json!([{"nodes": "3", "reasons": ["Empty"]}]);
    let followed = workload(&converted, &[edited]);
    let budgets = &followed.policy.kubernetes().unwrap().drain_budgets;
    assert_eq!(pool(&followed, "general").instance_type, "r7i.large");
    assert_eq!(
        budgets.iter().map(|one| (one.nodes, one.reasons.clone())).collect::<Vec<_>>(),
        [(NodeAllowance::Count(3), [DrainReason::Empty].into())]
    );
    assert_eq!(followed.policy.start_timeouts.len(), 1);
}

#[test]
fn mistakes_in_the_file_are_found_without_a_cluster() {
    for (text, said) in [
        (FILE.replace("true}", "true, pools: {general: {mni: 2}}}"), "mni"),
        (FILE.replace("true}", "true, pools: [general]}"), "pools"),
        (FILE.replace("true}", "true, pools: {general: 3}}"), "general"),
        (
            FILE.replace("true}", "true}, other: {kind: kubernetes, follow_node_pools: true}"),
            "follows NodePools too",
        ),
        (format!("{FILE}providers: {{karpenter: {{type: kwok}}}}"), "which provider"),
    ] {
        let mistakes = load(&text).expect_err(&text);
        assert!(mistakes.contains(said), "{mistakes}");
    }

    let misspelled =
        configuration(&file("pools: {genral: {min: 2}}"), &cluster(&[node_pool("general", "m7i.large")]));
    assert!(misspelled.unwrap().warnings[0].contains("settings for pool genral"));
}

#[test]
fn a_bad_node_pool_does_not_hold_up_the_others() {
    let mut follower = Follower::new(file(""), SavedSettings::default());
    follower.update(
        &Observation::from_objects(&cluster(&[node_pool("a", "m7i.large"), node_pool("b", "m7i.large")])),
        minute(0),
    );

    let mut bad = node_pool("a", "c7i.large");
    bad["spec"]["template"]["spec"]["taints"] = json!([{"key": "no-effect"}]);
    follower.update(
        &Observation::from_objects(&cluster(&[bad, node_pool("b", "c7i.large"), node_pool("c", "none")])),
        minute(1),
    );

    let all = follower.configuration().unwrap();
    assert_eq!(
        ["a", "b"].map(|name| &*pool(&all.workloads[0], name).instance_type),
        ["m7i.large", "c7i.large"]
    );
    assert!(
        all.warnings[0].starts_with("NodePool a keeps its last good") && all.warnings[0].contains("taints"),
        "{:?}",
        all.warnings
    );
    assert!(all.warnings[1].starts_with("NodePool c gets no node"), "{:?}", all.warnings);
}

#[test]
fn only_a_list_with_other_node_pools_removes_a_pool() {
    let mut follower = Follower::new(file(""), SavedSettings::default());
    let mut after = |names: &[&str], at| {
        let node_pools: Vec<Value> = names.iter().map(|name| node_pool(name, "m7i.large")).collect();
        follower.update(&Observation::from_objects(&cluster(&node_pools)), minute(at));
        let NodePoolSettings { workload, frozen_pools: closed, .. } = follower.settings();
        (workload["pools"].as_object().unwrap().len(), closed.len())
    };

    assert_eq!(after(&["a", "b"], 0), (2, 0));
    assert_eq!([after(&[], 1), after(&[], 600)], [(2, 2), (2, 2)]);
    assert_eq!(after(&["a", "b"], 601), (2, 0));
    assert_eq!([after(&["a"], 602), after(&["a"], 604)], [(2, 1), (1, 0)]);
}

#[test]
fn only_an_edit_of_the_template_renews_nodes() {
    let mut follower = Follower::new(file(""), SavedSettings::default());
    let mut changed_at = |node_pool: &Value, at| {
        follower.update(&Observation::from_objects(&cluster(std::slice::from_ref(node_pool))), minute(at));
        follower.settings().workload["pools"]["a"]["template"]["node_pool"]["changed_at"].clone()
    };

    let mut edited = node_pool("a", "m7i.large");
    assert_eq!(changed_at(&edited, 0), Value::Null);
    edited["spec"]["limits"]["cpu"] = "8".into();
    assert_eq!(changed_at(&edited, 1), Value::Null);
    assert_eq!(changed_at(&node_pool("a", "c7i.large"), 2), "1970-01-01T00:02:00Z");
}

#[test]
fn offerings_with_machines_stay_under_a_limit_of_zero() {
    let old = "general/m7i.large-on-demand".into();
    let edited = workload(&file(""), &[node_pool("general", "c7i.large")])
        .expanded(&Default::default(), &BTreeSet::from([old]))
        .with_all_offerings();

    let is_forbidden = |one: &Offering| one.pool.limits.iter().any(|(name, most)| one.capacity(name) > most);
    let all = edited.offerings.iter().map(|one| (&*one.offering.instance_type, is_forbidden(&one.offering)));
    assert_eq!(all.collect::<BTreeSet<_>>(), [("c7i.large", false), ("m7i.large", true)].into());
}

#[test]
fn karpenter_is_found_in_any_namespace() {
    let mut objects = cluster(&[node_pool("general", "m7i.large")]);
    objects.push(json!({
        "kind": "Service", "metadata": {"name": "scaler", "namespace": "nodes", "labels": {"app.kubernetes.io/name": "karpenter"}},
        "spec": {"ports": [{"name": "http-metrics", "port": 8000}]},
    }));
    let url = "http://scaler.nodes.svc:8000/metrics";

    let found = |file: &Configuration| {
        let all = configuration(file, &objects).unwrap();
        all.providers["karpenter"].prices().unwrap().prices_url.clone().unwrap().0
    };
    assert_eq!(found(&file("")), url);
    assert_eq!(
        found(
            &load(&format!("{FILE}providers: {{karpenter: {{prices_url: 'http://own/metrics'}}}}")).unwrap()
        ),
        "http://own/metrics"
    );
    assert!(
        crate::karpenter::convert::configuration(&objects, None, &Default::default())
            .unwrap()
            .unwrap()
            .text
            .contains(url)
    );
}

#[test]
fn the_stored_settings_of_format_1_open() {
    let stored = include_str!("../../../tests/format_1/nodepools.json");
    let memory = SavedSettings::parse(stored).unwrap();
    assert_eq!(SavedSettings::parse(&memory.to_json()).as_ref(), Ok(&memory));

    let all = Follower::new(file(""), memory).configuration().unwrap();
    assert_eq!(pool(&all.workloads[0], "general").pool.limits.get("cpu"), Quantity::units(100));
    assert!(
        SavedSettings::parse(&stored.replace(r#""format":1"#, r#""format":2"#))
            .unwrap_err()
            .contains("format 2")
    );
}

/// Release 0.6.0 wrote this file when it had taken over two of three NodePools, and had seen one of them change.
#[test]
fn the_settings_that_a_release_stored_open_whole() {
    let stored = include_str!("../../../tests/format_1/40a5c944/nodepools.json");
    let memory = SavedSettings::parse(stored).unwrap();
    assert_eq!(memory.to_json(), stored);

    let all = Follower::new(file(""), memory).configuration().unwrap();
    for (name, cpus) in [("default", 1000), ("general", 100)] {
        assert_eq!(pool(&all.workloads[0], name).pool.limits.get("cpu"), Quantity::units(cpus));
    }
    assert_eq!(all.following.unwrap().scaled_by_karpenter, BTreeSet::from(["batch".to_owned()]));
}

/// A stopped NodePool with these saved budgets, as the CRD of Karpenter 1.16 returns it.
fn stopped_with_default_reasons(instance_type: &str, saved_budgets: &Value) -> Value {
    let mut pool = node_pool("general", instance_type);
    pool["metadata"]["annotations"] =
        json!({"ostler.dev/limits": r#"{"cpu":"100"}"#, "ostler.dev/budgets": saved_budgets.to_string()});
    pool["spec"]["limits"]["cpu"] = "0".into();
    pool["spec"]["disruption"]["budgets"] =
        json!([{"nodes": "0", "reasons": ["Empty", "Drifted", "Underutilized"]}]);
    pool
}

#[test]
fn an_upgrade_of_the_crd_changes_no_setting() {
    for saved in [json!([{"nodes": "2"}]), json!([{"nodes": "0"}])] {
        let upgraded = stopped_with_default_reasons("m7i.large", &saved);
        let mut earlier = upgraded.clone();
        earlier["spec"]["disruption"]["budgets"] = json!([{"nodes": "0"}]);

        let mut follower = Follower::new(file(""), SavedSettings::default());
        follower.update(&Observation::from_objects(&cluster(&[earlier])), minute(0));
        let before = follower.settings();
        follower.update(&Observation::from_objects(&cluster(&[upgraded])), minute(1));
        assert_eq!(follower.settings(), before);
        assert!(before.warnings.is_empty(), "{:?}", before.warnings);
    }
}

#[test]
fn a_node_pool_with_overwritten_budgets_gets_nodes_keeps_them_and_is_reported() {
    let zero = json!([{"nodes": "0", "reasons": ["Empty", "Drifted", "Underutilized"]}]);
    let mut follower = Follower::new(file(""), SavedSettings::default());
    for instance_type in ["m7i.large", "r7i.large"] {
        follower.update(
            &Observation::from_objects(&cluster(&[stopped_with_default_reasons(instance_type, &zero)])),
            minute(0),
        );
        let workload = follower.configuration().unwrap().workloads.remove(0);
        assert_eq!(pool(&workload, "general").instance_type, instance_type);
        assert!(
            workload.policy.kubernetes().unwrap().pools.values().all(|rules| rules.is_scale_down_disabled)
        );

        let warnings = follower.settings().warnings.concat();
        assert!(
            warnings.contains("keeps all of its nodes") && warnings.contains("budgets are lost"),
            "{warnings}"
        );
    }
}
