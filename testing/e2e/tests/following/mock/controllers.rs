//! Deployments, the scheduler, the garbage collector and Karpenter, as far as the series need them. Each pod asks for three
//! cores, and a node is ready at once.

use super::store::{Store, name, now};
use crate::following::manifest::cores;
use ostler_model::kube::{INSTANCE_TYPE, NODE_POOL};
use serde_json::{Value, json};
use std::hash::{DefaultHasher, Hash, Hasher};

const HASH: &str = "karpenter.sh/nodepool-hash";
const HASH_VERSION: &str = "karpenter.sh/nodepool-hash-version";
const POD_CORES: u64 = 3;

pub(super) fn reconcile(store: &mut Store) {
    collect_garbage(store);
    for deployment in store.all("deployments") {
        replicate(store, &deployment);
    }
    for claim in store.all("nodeclaims").iter().filter(|claim| claim["status"].is_null()) {
        launch(store, claim.clone());
    }
    schedule(store);

    for pool in store.all("nodepools") {
        let claims: Vec<Value> = store
            .all("nodeclaims")
            .into_iter()
            .filter(|claim| label(claim, NODE_POOL) == name(&pool))
            .collect();
        let hashes = hashes(&pool);
        store.patch("nodepools", name(&pool), &json!({"metadata": {"annotations": hashes}}));

        claims.iter().for_each(|claim| judge_drift(store, claim, &pool, &hashes));
        provision(store, &pool, &claims);
        remove_an_empty_node(store, &pool, &claims);
    }
}

fn label<'o>(object: &'o Value, key: &str) -> &'o str {
    object["metadata"]["labels"][key].as_str().unwrap_or_default()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn pods_on(store: &Store, node: &str) -> u64 {
    store.all("pods").iter().filter(|pod| pod["spec"]["nodeName"] == node).count() as u64
}

/// A claim goes with the NodePool that owns it, and a pod with its node.
fn collect_garbage(store: &mut Store) {
    let owners = [
        ("nodeclaims", "nodepools", "/metadata/ownerReferences/0/name"),
        ("pods", "nodes", "/spec/nodeName"),
    ];
    for (resource, of_owner, owner) in owners {
        for object in store.all(resource) {
            let owner = object.pointer(owner).and_then(Value::as_str);
            if owner.is_some_and(|owner| store.get(of_owner, owner).is_none()) {
                store.remove(resource, name(&object));
            }
        }
    }
}

/// Pending pods are deleted first.
fn replicate(store: &mut Store, deployment: &Value) {
    let (app, replicas) = (name(deployment), deployment["spec"]["replicas"].as_u64().unwrap_or(1) as usize);
    let mut pods: Vec<Value> = store.all("pods").into_iter().filter(|pod| label(pod, "app") == app).collect();
    pods.sort_by_key(|pod| pod["spec"]["nodeName"].is_null());
    pods.iter().skip(replicas).for_each(|pod| store.remove("pods", name(pod)));

    for _ in pods.len()..replicas {
        let mut pod = deployment["spec"]["template"].clone();
        let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "uid": app, "controller": true});
        super::merge(
            &mut pod,
            &json!({
                "metadata": {"generateName": format!("{app}-"), "namespace": "default", "ownerReferences": [owner]},
                "spec": {"restartPolicy": "Always", "schedulerName": "default-scheduler"},
                "status": {"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]},
            }),
        );
        store.put("pods", pod);
    }
}

fn schedule(store: &mut Store) {
    for pod in store.all("pods").iter().filter(|pod| pod["spec"]["nodeName"].is_null()) {
        let fits = |node: &Value| {
            pod["spec"]["nodeSelector"][NODE_POOL] == label(node, NODE_POOL)
                && node["spec"]["unschedulable"] != true
                && items(&node["spec"]["taints"]).all(|taint| taint["effect"] == "PreferNoSchedule")
                && (pods_on(store, name(node)) + 1) * POD_CORES <= cores(label(node, INSTANCE_TYPE))
        };
        let node = store
            .all("nodes")
            .into_iter()
            .filter(fits)
            .min_by_key(|node| items(&node["spec"]["taints"]).count());
        let Some(node) = node else { continue };

        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": now()}]});
        store.patch("pods", name(pod), &json!({"spec": {"nodeName": name(&node)}, "status": status}));
    }
}

/// The node gets the labels and annotations of its claim.
fn launch(store: &mut Store, mut claim: Value) {
    let requirements = claim["spec"]["requirements"].clone();
    for one in items(&requirements).filter(|one| one["operator"] == "In") {
        claim["metadata"]["labels"][one["key"].as_str().unwrap_or_default()] = one["values"][0].clone();
    }

    let (called, cores) = (name(&claim).to_owned(), cores(label(&claim, INSTANCE_TYPE)));
    let holds = |kind: &str| json!({"type": kind, "status": "True", "lastTransitionTime": now()});
    let size = json!({"cpu": format!("{}m", cores * 1000 - 100), "memory": format!("{}Gi", 2 * cores), "pods": "110", "ephemeral-storage": "20Gi"});
    let mut node = json!({
        "metadata": {"name": called, "labels": claim["metadata"]["labels"]},
        "spec": {"providerID": format!("mock://{called}")},
        "status": {"capacity": size, "allocatable": size, "conditions": [holds("Ready")]},
    });
    let usual =
        json!({"kubernetes.io/hostname": called, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"});
    super::merge(
        &mut node["metadata"],
        &json!({"labels": usual, "annotations": claim["metadata"]["annotations"]}),
    );

    let conditions = ["Launched", "Registered", "Initialized", "Ready"].map(holds);
    claim["status"] =
        json!({"nodeName": called, "providerID": node["spec"]["providerID"], "conditions": conditions});
    store.put("nodes", node);
    store.put("nodeclaims", claim);
}

/// Karpenter hashes the template without its requirements.
fn hashes(pool: &Value) -> Value {
    let mut template = pool["spec"]["template"].clone();
    template["spec"]["requirements"].take();

    let mut hasher = DefaultHasher::new();
    template.to_string().hash(&mut hasher);
    json!({HASH: hasher.finish().to_string(), HASH_VERSION: "v3"})
}

fn judge_drift(store: &mut Store, claim: &Value, pool: &Value, hashes: &Value) {
    let hash = &claim["metadata"]["annotations"][HASH];
    let is_met = |one: &Value| {
        items(&one["values"]).any(|value| value == label(claim, one["key"].as_str().unwrap_or_default()))
    };
    let reason = if !hash.is_null() && *hash != hashes[HASH] {
        Some("NodePoolDrifted")
    } else {
        (!items(&pool["spec"]["template"]["spec"]["requirements"]).all(is_met))
            .then_some("RequirementsDrifted")
    };

    let (drifted, mut others): (Vec<&Value>, Vec<&Value>) =
        items(&claim["status"]["conditions"]).partition(|one| one["type"] == "Drifted");
    if others.is_empty() || drifted.first().and_then(|one| one["reason"].as_str()) == reason {
        return;
    }
    let drift = reason.map(
        |reason| json!({"type": "Drifted", "status": "True", "reason": reason, "lastTransitionTime": now()}),
    );
    others.extend(&drift);
    store.patch("nodeclaims", name(claim), &json!({"status": {"conditions": others}}));
}

/// Every claim with the NodePool's label counts toward its limits.
fn provision(store: &mut Store, pool: &Value, claims: &[Value]) {
    let waits = |pod: &Value| {
        pod["spec"]["nodeName"].is_null() && pod["spec"]["nodeSelector"][NODE_POOL] == name(pool)
    };
    let template = &pool["spec"]["template"];
    let first_type = template["spec"]["requirements"][0]["values"][0].as_str().unwrap_or_default();
    let sizes: Vec<u64> =
        claims.iter().map(|claim| label(claim, INSTANCE_TYPE)).chain([first_type]).map(cores).collect();
    let allows = |key: &str, amount: u64| {
        pool["spec"]["limits"][key].as_str().is_none_or(|most| most.parse().is_ok_and(|most| amount <= most))
    };
    if !store.all("pods").iter().any(waits)
        || !allows("cpu", sizes.iter().sum())
        || !allows("nodes", sizes.len() as u64)
    {
        return;
    }

    let owner = json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "name": name(pool), "uid": pool["metadata"]["uid"]});
    let mut claim = template.clone();
    super::merge(
        &mut claim["metadata"],
        &json!({
            "generateName": format!("{}-", name(pool)), "labels": {NODE_POOL: name(pool)}, "annotations": hashes(pool), "ownerReferences": [owner],
        }),
    );
    store.put("nodeclaims", claim);
}

fn remove_an_empty_node(store: &mut Store, pool: &Value, claims: &[Value]) {
    let is_removable = |claim: &&Value| {
        let node = store.get("nodes", name(claim));
        node.is_some_and(|node| node["metadata"]["annotations"]["karpenter.sh/do-not-disrupt"].is_null())
            && pods_on(store, name(claim)) == 0
    };
    let may_disrupt = items(&pool["spec"]["disruption"]["budgets"]).all(|budget| budget["nodes"] != "0");
    if let Some(claim) = claims.iter().find(is_removable).filter(|_| may_disrupt) {
        store.remove("nodeclaims", name(claim));
    }
}
