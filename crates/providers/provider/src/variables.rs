//! The environment variables that programs on a machine get. Their names are the same with every provider.

use crate::contract::LaunchSpec;
use ostler_model::{CloudId, LaunchToken, NodeKind, Quantity};
use std::collections::BTreeMap;

/// Which launch it comes from.
pub const TOKEN: &str = "OSTLER_LAUNCH_TOKEN";
/// The workload.
pub const WORKLOAD: &str = "OSTLER_WORKLOAD";
/// The pool.
pub const POOL: &str = "OSTLER_POOL";
/// The record that asked for it.
pub const INSTANCE: &str = "OSTLER_INSTANCE_ID";
/// The attempt of that record.
pub const ATTEMPT: &str = "OSTLER_ATTEMPT";
/// `head` or `worker`.
pub const KIND: &str = "OSTLER_NODE_KIND";
/// A hash of the cluster's session. Only the commands that set up a machine get it.
pub const SESSION: &str = "OSTLER_SESSION";

/// Resources that have a variable, and an option of `ray start`, of their own.
const NAMED: [&str; 4] = ["CPU", "GPU", "memory", "object_store_memory"];

/// Who the machine is and what it must offer.
pub fn of(id: &CloudId, spec: &LaunchSpec, token: &LaunchToken) -> BTreeMap<String, String> {
    let mut variables = capacity(spec);
    variables.extend(identity(id, spec, token));
    variables
}

fn identity(id: &CloudId, spec: &LaunchSpec, token: &LaunchToken) -> impl Iterator<Item = (String, String)> {
    let kind = if spec.kind == NodeKind::Head { "head" } else { "worker" };
    let pairs = [
        (TOKEN, token.as_str()),
        (WORKLOAD, spec.workload.as_str()),
        (POOL, spec.pool.as_str()),
        (INSTANCE, spec.instance.as_str()),
        (ATTEMPT, &spec.attempt.to_string()),
        (KIND, kind),
        ("RAY_CLOUD_INSTANCE_ID", id.as_str()),
        ("RAY_NODE_TYPE_NAME", spec.pool.as_str()),
        ("RAY_CLOUD_INSTANCE_TYPE_NAME", &spec.instance_type),
    ];
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter()
}

fn capacity(spec: &LaunchSpec) -> BTreeMap<String, String> {
    let amount = |name| spec.resources.get(name);
    let others: BTreeMap<_, _> = spec
        .resources
        .iter()
        .filter(|(name, _)| !NAMED.contains(&name.as_ref()))
        .map(|(name, amount)| (name.to_string(), amount.to_f64()))
        .collect();
    let labels: Vec<_> = spec.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let mut variables = BTreeMap::from([
        ("OSTLER_NUM_CPUS".to_owned(), amount("CPU").to_string()),
        ("OSTLER_NUM_GPUS".to_owned(), amount("GPU").to_string()),
        ("OSTLER_RESOURCES".to_owned(), serde_json::json!(others).to_string()),
        ("OSTLER_LABELS".to_owned(), labels.join(",")),
    ]);
    for (name, resource) in
        [("OSTLER_MEMORY", "memory"), ("OSTLER_OBJECT_STORE_MEMORY", "object_store_memory")]
    {
        if !amount(resource).is_zero() {
            variables.insert(name.to_owned(), whole(amount(resource)).to_string());
        }
    }
    variables
}

/// Whole units; a part of a byte is nothing.
fn whole(amount: Quantity) -> i64 {
    let units = amount.as_ten_thousandths() / Quantity::ONE.as_ten_thousandths();
    i64::try_from(units).unwrap_or(i64::MAX)
}

/// All that the commands which set up a machine get to know. May hold secrets.
pub fn for_installation(id: &CloudId, spec: &LaunchSpec, token: &LaunchToken) -> BTreeMap<String, String> {
    let mut variables = of(id, spec, token);
    variables.extend(ray_overrides(spec));
    variables.extend(spec.environment.clone());
    variables
}

/// What a node of Ray must offer, whatever the options of its `ray start` are and whatever Ray finds on the machine. Ray's own autoscaler
/// sets the same variables.
fn ray_overrides(spec: &LaunchSpec) -> BTreeMap<String, String> {
    let number = |amount: Quantity| {
        let is_whole = amount.as_ten_thousandths() % Quantity::ONE.as_ten_thousandths() == 0;
        if is_whole { serde_json::json!(whole(amount)) } else { serde_json::json!(amount.to_f64()) }
    };
    let resources: serde_json::Map<_, _> =
        spec.resources.iter().map(|(name, amount)| (name.to_string(), number(amount))).collect();
    let labels: serde_json::Map<_, _> =
        spec.labels.iter().map(|(key, value)| (key.to_string(), value.to_string().into())).collect();
    let overrides = [("RAY_OVERRIDE_RESOURCES", resources), ("RAY_OVERRIDE_LABELS", labels)];
    let set = overrides.into_iter().filter(|(_, values)| !values.is_empty());
    set.map(|(name, values)| (name.to_owned(), serde_json::Value::Object(values).to_string())).collect()
}
