//! What Ostler assumes of a type of each family, beside what Karpenter writes into the claim of such a machine.

use super::account::{Account, PATIENCE};
use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_model::kube::quantity::parse_amount;
use ostler_model::kube::{CAPACITY_TYPE, INSTANCE_TYPE};
use ostler_model::{Labels, Resources};
use ostler_testkit::kube::wait_until;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The manual lists these.
const DIFFERENCES: [&str; 2] = ["less memory", "other karpenter.k8s.aws/instance-network-bandwidth"];

#[tokio::test(flavor = "multi_thread")]
async fn nodes_are_as_karpenter_describes_them() {
    let account = Account::new().await;
    let class = account.node_class("any", &["x86_64", "arm64"]);
    let offerings = one_of_each_family(&account, &class).await;

    let claims: Vec<Value> = offerings.keys().map(|name| claim(name, &class)).collect();
    account.create(&json!({"apiVersion": "v1", "kind": "List", "items": claims}));
    until_launched_or_gone(&account).await;

    let launched = account.claims().await;
    assert!(
        launched.len() * 10 > offerings.len() * 9,
        "{} of {}\n{}",
        launched.len(),
        offerings.len(),
        account.logs()
    );

    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for claim in &launched {
        for (what, amounts) in differences(&offerings[&claim.name_any()], claim) {
            found.entry(what).or_default().push(format!("{} {amounts}", claim.name_any()));
        }
    }
    assert_eq!(found.keys().collect::<Vec<_>>(), DIFFERENCES, "{found:?}");
}

/// Karpenter deletes the claims of types that moto does not offer in these zones. On a busy machine all of them together take
/// many minutes, so only a time without progress counts as a failure.
async fn until_launched_or_gone(account: &Account) {
    let is_waiting = |claim: &&DynamicObject| !claim.data["status"]["providerID"].is_string();
    let waiting = async || account.claims().await.iter().filter(is_waiting).count();

    while let before @ 1.. = waiting().await {
        wait_until("a further claim is launched or gone", PATIENCE, async || {
            tokio::time::sleep(std::time::Duration::from_secs(3)).await;
            (waiting().await < before).then_some(()).ok_or_else(|| account.logs())
        })
        .await;
    }
}

/// By the name of the type.
async fn one_of_each_family(account: &Account, class: &Value) -> BTreeMap<String, Value> {
    let pool =
        json!({"provider": "karpenter", "max": 1, "requirements": [], "template": {"node_class": class}});
    let configuration = json!({
        "workloads": {"prod": {"kind": "kubernetes", "pools": {"all": pool}}},
        "providers": {"karpenter": {"type": "nodeclaims"}},
    });
    std::fs::write(account.path("ostler.yaml"), configuration.to_string()).expect("a file");
    let listed = account.run("ostler offerings ostler.yaml --format json 2> /dev/null").await;

    let mut offerings: Vec<Value> = serde_json::from_str(&listed).expect("a list");
    let mut families = BTreeSet::new();
    offerings.retain(|one| families.insert(one["labels"]["karpenter.k8s.aws/instance-family"].to_string()));
    offerings
        .into_iter()
        .map(|one| (one["instance_type"].as_str().expect("a type").to_owned(), one))
        .collect()
}

fn claim(instance_type: &str, class: &Value) -> Value {
    let requirements = [(INSTANCE_TYPE, instance_type), (CAPACITY_TYPE, "on-demand")]
        .map(|(key, value)| json!({"key": key, "operator": "In", "values": [value]}));
    json!({
        "apiVersion": "karpenter.sh/v1", "kind": "NodeClaim", "metadata": {"name": instance_type},
        "spec": {"nodeClassRef": class, "requirements": requirements},
    })
}

fn differences(offering: &Value, claim: &DynamicObject) -> Vec<(String, String)> {
    let mut found = Vec::new();

    let labels: Labels = serde_json::from_value(offering["labels"].clone()).expect("labels");
    let keys: BTreeSet<&str> =
        labels.keys().map(|key| &**key).chain(claim.labels().keys().map(String::as_str)).collect();
    for key in keys.into_iter().filter(|key| key.starts_with("karpenter.k8s.aws/") || key.ends_with("/arch"))
    {
        let (ours, theirs) =
            (labels.get(key).map(|value| &**value), claim.labels().get(key).map(String::as_str));
        if ours != theirs {
            found.push((format!("other {key}"), format!("{ours:?} for {theirs:?}")));
        }
    }

    let resources: Resources = serde_json::from_value(offering["resources"].clone()).expect("resources");
    let allocatable = claim.data["status"]["allocatable"].as_object().expect("resources");
    let names: BTreeSet<&str> =
        resources.iter().map(|(name, _)| &**name).chain(allocatable.keys().map(String::as_str)).collect();
    for name in names {
        let ours = resources.get(name).to_f64();
        let theirs = allocatable
            .get(name)
            .map_or(0.0, |amount| parse_amount(name, amount.as_str().expect("text")).expect("a quantity"));
        if (ours - theirs).abs() > 1e-4 {
            found.push((
                format!("{} {name}", if ours > theirs { "more" } else { "less" }),
                format!("{ours} for {theirs}"),
            ));
        }
    }
    found
}
