//! Converts Cluster Autoscaler's command-line flags to the settings of a Kubernetes workload in `ostler.yaml`.

use crate::cluster_autoscaler::flags::Flags;
use crate::common::convert::{format_duration, parse_percent, parse_seconds};
use serde_json::{Value, json};

/// Converts the value of a flag to that of a setting. A result of `null` leaves the setting out. An error is a phrase
/// that follows the name of the flag.
pub(super) type ValueParser = fn(&str) -> Result<Value, String>;

/// Each entry has a flag, the path of its setting, its parser, and the flag's default if Ostler's default differs.
const SETTINGS: [(&str, &str, ValueParser, Option<&str>); 20] = [
    ("scale-down-enabled", "scale_down.enabled", boolean, None),
    ("scale-down-utilization-threshold", "scale_down.utilization_threshold", percent, None),
    ("scale-down-unneeded-time", "scale_down.unneeded", duration, Some("10m")),
    ("scale-down-unready-time", "scale_down.unready", duration, None),
    ("scale-down-delay-after-add", "scale_down.delay_after_add", duration, Some("10m")),
    ("scale-down-delay-after-failure", "scale_down.delay_after_failure", duration, None),
    ("max-total-unready-percentage", "scale_down.max_unready", integer, Some("45")),
    ("ok-total-unready-count", "scale_down.ok_unready", integer, Some("3")),
    (
        "skip-nodes-with-local-storage",
        "scale_down.local_storage",
        |text| boolean(text).map(|skips| json!(skips == false)),
        None,
    ),
    (
        "max-drain-parallelism",
        "scale_down.budgets.drains",
        |text| Ok(json!({"nodes": integer(text)?, "reasons": ["underused"]})),
        Some("1"),
    ),
    (
        "max-empty-bulk-delete",
        "scale_down.budgets.empty",
        |text| Ok(json!({"nodes": integer(text)?, "reasons": ["empty"]})),
        None,
    ),
    ("max-scale-down-parallelism", "scale_down.budgets.all.nodes", integer, Some("10")),
    ("max-graceful-termination-sec", "drain.timeout", |text| duration(&format!("{text}s")), None),
    ("max-node-provision-time", "node_timeout", duration, None),
    ("max-nodes-total", "max_nodes", |text| if text == "0" { Ok(Value::Null) } else { integer(text) }, None),
    ("cores-total", "limits.resources.cpu", maximum, None),
    ("memory-total", "limits.resources.memory", |text| Ok(format!("{}Gi", maximum(text)?).into()), None),
    ("expendable-pods-priority-cutoff", "expendable_below", integer, None),
    ("new-pod-scale-up-delay", "new_pod_delay", duration, None),
    ("initial-node-group-backoff-duration", "launch_backoff", duration, None),
];

/// Flags that get no note, because they only concern Cluster Autoscaler's process, or enable what Ostler always does.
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

/// Returns the workload's settings without its pools, and adds a note for each flag that is not converted.
pub(super) fn convert_flags(mut flags: Flags, notes: &mut Vec<String>) -> Value {
    // Cluster Autoscaler never replaces a node with a cheaper one.
    let mut workload = json!({"kind": "kubernetes", "scale_down": {"consolidate": false}});
    workload["expander"] = expander(flags.take("expander").as_deref().unwrap_or("least-waste"), notes).into();

    for (name, setting, parse, default) in SETTINGS {
        match flags.take(name).as_deref().or(default).map(parse) {
            Some(Ok(value)) => set(&mut workload, setting, value),
            Some(Err(why)) => notes.push(format!("--{name} is left out, because it {why}")),
            None => {}
        }
    }

    if flags.take("skip-nodes-with-system-pods").is_none_or(|text| boolean(&text) != Ok(false.into())) {
        notes.push("--skip-nodes-with-system-pods has no counterpart: Ostler moves pods of kube-system too. To keep one, annotate it with `safe-to-evict: \"false\"`".to_owned());
    }
    let rest = flags.rest().filter(|name| !IRRELEVANT.contains(name) && !name.starts_with("leader-elect"));
    notes.extend(rest.map(|name| format!("--{name} is left out, because Ostler has no exact counterpart")));
    workload
}

/// Writes a value at a dotted path such as `scale_down.unneeded`, unless the value is `null`.
pub(super) fn set(mut section: &mut Value, path: &str, value: Value) {
    if value.is_null() {
        return;
    }
    for key in path.split('.') {
        section = &mut section[key];
    }
    *section = value;
}

/// Converts `--expander`. Ostler has a single expander, so it takes the first of the chain, or else `cost`.
fn expander<'t>(chain: &'t str, notes: &mut Vec<String>) -> &'t str {
    let converted = chain
        .split(',')
        .next()
        .filter(|first| ["least-waste", "most-pods", "priority"].contains(first))
        .unwrap_or("cost");
    if chain != converted && chain != "price" {
        notes.push(format!("--expander={chain} has become `expander: {converted}`"));
    }
    converted
}

fn boolean(text: &str) -> Result<Value, String> {
    match &*text.to_lowercase() {
        "true" | "t" | "1" => Ok(true.into()),
        "false" | "f" | "0" => Ok(false.into()),
        _ => Err(format!("is `{text}`, which is neither true nor false")),
    }
}

fn integer(text: &str) -> Result<Value, String> {
    text.parse::<i32>().map(Value::from).map_err(|_| format!("is `{text}`, which is not a whole number"))
}

/// Parses `MIN:MAX`, and returns the maximum.
fn maximum(text: &str) -> Result<Value, String> {
    integer(text.split_once(':').ok_or_else(|| format!("is `{text}`, which is not MIN:MAX"))?.1)
}

/// Converts a Go duration such as `1h30m`.
pub(super) fn duration(text: &str) -> Result<Value, String> {
    parse_seconds(text).map(format_duration)
}

/// Converts a fraction such as `0.5` to a percentage.
pub(super) fn percent(text: &str) -> Result<Value, String> {
    parse_percent(text).map(Value::from)
}
