//! What was asked of a Kubernetes cluster: how many pods each controller had.

use super::Found;
use ostler_config::scenario::{flow, write_resources};
use ostler_model::kube::{Cluster, PODS, Pod, PodSpec, Taint};
use ostler_planner::Snapshot;
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Pods of one controller that are equal to the scheduler.
type App<'s> = (Arc<str>, &'s PodSpec);

pub(super) fn demand(snapshots: &[&Snapshot], found: &mut Found<'_>) {
    let mut known: BTreeMap<App<'_>, String> = BTreeMap::new();
    for snapshot in snapshots {
        let Some((_, cluster)) = snapshot.kubernetes() else { continue };
        let mut apps: BTreeMap<App<'_>, Vec<&Pod>> = BTreeMap::new();
        if !cluster.daemons.is_empty() {
            found.left_out.insert("DaemonSets");
        }
        for pod in cluster.pods.iter().filter(|pod| pod.is_movable()) {
            let owner = pod.owner.as_ref().map_or(&pod.uid, |owner| &owner.uid);
            apps.entry((owner.clone(), &cluster.specs[pod.spec as usize])).or_default().push(pod);
        }
        for app in known.keys().filter(|app| !apps.contains_key(*app)).cloned().collect::<Vec<_>>() {
            known.remove(&app);
            let name = name(&app, found);
            found.add(snapshot.now, format!("pods, app: {name}, replicas: 0"));
        }
        let taints: Vec<&Taint> =
            snapshot.pools.iter().flat_map(|pool| &pool.node).flat_map(|n| &n.taints).collect();
        for (app, pods) in apps {
            let event = event(&app, &pods, cluster, &taints, found);
            if known.get(&app) != Some(&event) {
                found.add(snapshot.now, event.clone());
                known.insert(app, event);
            }
        }
    }
}

fn name((owner, spec): &App<'_>, found: &mut Found<'_>) -> String {
    let labels: Vec<String> = spec.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let requests = &spec.requests;
    let text = found.names.numbered("app", &format!("{owner} {} {requests}", labels.join(" ")));
    flow(&json!(text))
}

fn event(
    app: &App<'_>,
    pods: &[&Pod],
    cluster: &Cluster,
    taints: &[&Taint],
    found: &mut Found<'_>,
) -> String {
    let spec = app.1;
    let mut text = format!("pods, app: {}, replicas: {}", name(app, found), pods.len());
    let mut add = |key: &str, value: Json| text += &format!(", {key}: {}", flow(&value));
    let requests = spec.requests.iter().filter(|(name, amount)| ***name != *PODS && !amount.is_zero());
    let requests = requests.map(|(name, amount)| (name.clone(), amount)).collect();
    add("requests", write_resources(&found.names.resources(&requests)));
    if !spec.node_selector.is_empty() {
        add("node_selector", json!(found.names.labels(&spec.node_selector)));
    }
    let tolerated = taints.iter().filter(|taint| {
        let bears = |key: &Option<Arc<str>>| key.as_ref().is_none_or(|key| *key == taint.key);
        spec.tolerations.iter().any(|toleration| bears(&toleration.key))
    });
    let tolerated: Vec<String> = tolerated.map(|taint| found.names.taint(taint).to_string()).collect();
    if !tolerated.is_empty() {
        add("tolerations", json!(tolerated));
    }
    if let Some(term) = spec.anti_affinity.first() {
        add("anti_affinity", json!(found.names.key(&term.topology)));
    }
    if let Some(spread) = spec.spread.first() {
        add("spread", json!(found.names.key(&spread.topology)));
    }
    if pods.iter().any(|pod| pod.owner.as_ref().is_some_and(|owner| &*owner.kind == "Job")) {
        add("job", json!(true));
    } else if pods.iter().any(|pod| pod.runs_to_completion()) {
        add("runs_once", json!(true));
    }
    if pods.iter().all(|pod| pod.ignored.is_some()) {
        add("gated", json!(true));
    }
    if let Some(budget) = cluster.budgets.iter().find(|budget| budget.covers(spec)) {
        let placed = pods.iter().filter(|pod| pod.node.is_some()).count();
        add("min_available", json!(placed.saturating_sub(budget.allowed as usize)));
    }
    let more = spec.node_affinity.is_some() || !spec.affinity.is_empty() || !spec.volumes.is_empty();
    if more || !spec.ports.is_empty() || spec.priority != 0 {
        found.left_out.insert("node affinity, pod affinity, volumes, host ports and priorities of pods");
    }
    text
}
