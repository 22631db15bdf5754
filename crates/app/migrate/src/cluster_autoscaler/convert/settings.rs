//! Flags as settings of the workload.

use crate::cluster_autoscaler::flags::Flags;
use crate::common::convert::{duration, seconds};
use serde_json::{Value, json};

/// An error continues a sentence that begins with the name of the flag. `null` leaves the setting out.
pub(super) type Reader = fn(&str) -> Result<Value, String>;

/// Each flag with its setting, and with its default if Ostler has another one.
const SETTINGS: [(&str, &str, Reader, Option<&str>); 20] = [
    ("scale-down-enabled", "scale_down.enabled", flag, None),
    ("scale-down-utilization-threshold", "scale_down.utilization_threshold", percent, None),
    ("scale-down-unneeded-time", "scale_down.unneeded", time, Some("10m")),
    ("scale-down-unready-time", "scale_down.unready", time, None),
    ("scale-down-delay-after-add", "scale_down.delay_after_add", time, Some("10m")),
    ("scale-down-delay-after-failure", "scale_down.delay_after_failure", time, None),
    ("max-total-unready-percentage", "scale_down.max_unready", whole, Some("45")),
    ("ok-total-unready-count", "scale_down.ok_unready", whole, Some("3")),
    (
        "skip-nodes-with-local-storage",
        "scale_down.local_storage",
        |text| flag(text).map(|skips| json!(skips == false)),
        None,
    ),
    (
        "max-drain-parallelism",
        "scale_down.budgets.drains",
        |text| Ok(json!({"nodes": whole(text)?, "reasons": ["underused"]})),
        Some("1"),
    ),
    (
        "max-empty-bulk-delete",
        "scale_down.budgets.empty",
        |text| Ok(json!({"nodes": whole(text)?, "reasons": ["empty"]})),
        None,
    ),
    ("max-scale-down-parallelism", "scale_down.budgets.all.nodes", whole, Some("10")),
    ("max-graceful-termination-sec", "drain.timeout", |text| time(&format!("{text}s")), None),
    ("max-node-provision-time", "node_timeout", time, None),
    ("max-nodes-total", "max_nodes", |text| if text == "0" { Ok(Value::Null) } else { whole(text) }, None),
    ("cores-total", "limits.resources.cpu", maximum, None),
    ("memory-total", "limits.resources.memory", |text| Ok(format!("{}Gi", maximum(text)?).into()), None),
    ("expendable-pods-priority-cutoff", "expendable_below", whole, None),
    ("new-pod-scale-up-delay", "new_pod_delay", time, None),
    ("initial-node-group-backoff-duration", "launch_backoff", time, None),
];

/// These concern only the process of Cluster Autoscaler, or ask for what Ostler always does.
const IRRELEVANT: [&str; 18] = [
    "address",
    "alsologtostderr",
    "aws-use-static-instance-list",
    "balance-similar-node-groups",
    "cluster-name",
    "cordon-node-before-terminating",
    "emit-per-nodegroup-metrics",
    "enforce-node-group-min-size",
    "kubeconfig",
    "logging-format",
    "logtostderr",
    "namespace",
    "profiling",
    "scan-interval",
    "status-config-map-name",
    "stderrthreshold",
    "v",
    "write-status-configmap",
];

pub(super) fn of_workload(mut flags: Flags, notes: &mut Vec<String>) -> Value {
    // Cluster Autoscaler never replaces a node with a cheaper one.
    let mut workload = json!({"kind": "kubernetes", "scale_down": {"consolidate": false}});
    workload["expander"] = expander(flags.take("expander").as_deref().unwrap_or("least-waste"), notes).into();

    for (name, setting, read, default) in SETTINGS {
        match flags.take(name).as_deref().or(default).map(read) {
            Some(Ok(value)) => set(&mut workload, setting, value),
            Some(Err(why)) => notes.push(format!("--{name} is left out, because it {why}")),
            None => {}
        }
    }

    if flags.take("skip-nodes-with-system-pods").is_none_or(|text| flag(&text) != Ok(false.into())) {
        notes.push("--skip-nodes-with-system-pods has no counterpart: Ostler moves pods of kube-system too. To keep one, annotate it with `safe-to-evict: \"false\"`".to_owned());
    }
    let rest = flags.rest().filter(|name| !IRRELEVANT.contains(name) && !name.starts_with("leader-elect"));
    notes.extend(rest.map(|name| format!("--{name} is left out, because Ostler has no exact counterpart")));
    workload
}

/// `setting` is a path with dots.
pub(super) fn set(section: &mut Value, setting: &str, value: Value) {
    if !value.is_null() {
        *setting.split('.').fold(section, |section, key| &mut section[key]) = value;
    }
}

fn expander<'t>(chain: &'t str, notes: &mut Vec<String>) -> &'t str {
    let ours = chain
        .split(',')
        .next()
        .filter(|first| ["least-waste", "most-pods", "priority"].contains(first))
        .unwrap_or("cost");
    if chain != ours && chain != "price" {
        notes.push(format!("--expander={chain} has become `expander: {ours}`"));
    }
    ours
}

fn flag(text: &str) -> Result<Value, String> {
    match &*text.to_lowercase() {
        "true" | "t" | "1" => Ok(true.into()),
        "false" | "f" | "0" => Ok(false.into()),
        _ => Err(format!("is `{text}`, which is neither true nor false")),
    }
}

fn whole(text: &str) -> Result<Value, String> {
    text.parse::<i32>().map(Value::from).map_err(|_| format!("is `{text}`, which is not a whole number"))
}

/// Reads `MIN:MAX`.
fn maximum(text: &str) -> Result<Value, String> {
    whole(text.split_once(':').ok_or_else(|| format!("is `{text}`, which is not MIN:MAX"))?.1)
}

pub(super) fn time(text: &str) -> Result<Value, String> {
    seconds(text).map(duration)
}

pub(super) fn percent(text: &str) -> Result<Value, String> {
    crate::common::convert::percent(text).map(Value::from)
}
