//! The environment variables that programs on a machine get. Their names are the same with every provider.

use crate::contract::LaunchSpec;
use ostler_model::{CloudId, LaunchToken, NodeKind, Quantity};
use std::collections::BTreeMap;

/// The variable for the idempotency token of the launch that created the machine. The token is no secret.
pub const TOKEN: &str = "OSTLER_LAUNCH_TOKEN";
/// The variable for the id of the machine's workload: the cluster that it joins.
pub const WORKLOAD: &str = "OSTLER_WORKLOAD";
/// The variable for the id of the machine's offering: its kind of machine within a pool. The released name says "pool".
pub const OFFERING: &str = "OSTLER_POOL";
/// The variable for the id of the instance record (Ostler's stored state of one machine) that the machine was launched
/// for.
pub const INSTANCE: &str = "OSTLER_INSTANCE_ID";
/// The variable for the number of the launch attempt.
pub const ATTEMPT: &str = "OSTLER_ATTEMPT";
/// The variable for the node kind: `head` or `worker`.
pub const KIND: &str = "OSTLER_NODE_KIND";
/// The variable for a hash of Ray's session name. A new value means that the head was started anew, so the machine must
/// be set up again. Only the commands that set up a machine get it.
pub const SESSION: &str = "OSTLER_SESSION";

/// Resources that have their own variable and their own option of `ray start`. The rest go into `OSTLER_RESOURCES`.
const BUILT_IN_RESOURCES: [&str; 4] = ["CPU", "GPU", "memory", "object_store_memory"];

/// The variables that describe a machine's identity, resources and labels.
pub fn for_machine(id: &CloudId, spec: &LaunchSpec, token: &LaunchToken) -> BTreeMap<String, String> {
    let mut variables = resource_and_label_variables(spec);
    variables.extend(identity_variables(id, spec, token));
    variables
}

/// The variables that link a machine to its launch, under Ostler's names and Ray's.
fn identity_variables(
    id: &CloudId,
    spec: &LaunchSpec,
    token: &LaunchToken,
) -> impl Iterator<Item = (String, String)> {
    let kind = if spec.kind == NodeKind::Head { "head" } else { "worker" };
    let pairs = [
        (TOKEN, token.as_str()),
        (WORKLOAD, spec.workload.as_str()),
        (OFFERING, spec.offering.as_str()),
        (INSTANCE, spec.instance.as_str()),
        (ATTEMPT, &spec.attempt.to_string()),
        (KIND, kind),
        ("RAY_CLOUD_INSTANCE_ID", id.as_str()),
        ("RAY_NODE_TYPE_NAME", spec.offering.as_str()),
        ("RAY_CLOUD_INSTANCE_TYPE_NAME", &spec.instance_type),
    ];
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into_iter()
}

/// The variables for a machine's resources and labels. Memory sizes of zero are omitted.
fn resource_and_label_variables(spec: &LaunchSpec) -> BTreeMap<String, String> {
    let amount = |name| spec.resources.get(name);
    let custom_resources: BTreeMap<_, _> = spec
        .resources
        .iter()
        .filter(|(name, _)| !BUILT_IN_RESOURCES.contains(&name.as_ref()))
        .map(|(name, amount)| (name.to_string(), amount.to_f64()))
        .collect();
    let labels: Vec<_> = spec.labels.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let mut variables = BTreeMap::from([
        ("OSTLER_NUM_CPUS".to_owned(), amount("CPU").to_string()),
        ("OSTLER_NUM_GPUS".to_owned(), amount("GPU").to_string()),
        ("OSTLER_RESOURCES".to_owned(), serde_json::json!(custom_resources).to_string()),
        ("OSTLER_LABELS".to_owned(), labels.join(",")),
    ]);
    for (name, resource) in
        [("OSTLER_MEMORY", "memory"), ("OSTLER_OBJECT_STORE_MEMORY", "object_store_memory")]
    {
        if !amount(resource).is_zero() {
            variables.insert(name.to_owned(), whole_units(amount(resource)).to_string());
        }
    }
    variables
}

/// Drops the fractional part of `amount`.
fn whole_units(amount: Quantity) -> i64 {
    let units = amount.as_ten_thousandths() / Quantity::ONE.as_ten_thousandths();
    i64::try_from(units).unwrap_or(i64::MAX)
}

/// All variables for the commands that set up a machine: those of [`for_machine`], Ray's overrides, and
/// `spec.environment`, which takes precedence. The daemon puts [`SESSION`] there. The values may hold secrets.
pub fn for_installation(id: &CloudId, spec: &LaunchSpec, token: &LaunchToken) -> BTreeMap<String, String> {
    let mut variables = for_machine(id, spec, token);
    variables.extend(ray_overrides(spec));
    variables.extend(spec.environment.clone());
    variables
}

/// The variables that override a Ray node's resources and labels, regardless of the options of `ray start` and of what
/// Ray detects on the machine. Ray's own autoscaler sets the same variables.
fn ray_overrides(spec: &LaunchSpec) -> BTreeMap<String, String> {
    let to_json = |amount: Quantity| {
        let is_whole = amount.as_ten_thousandths() % Quantity::ONE.as_ten_thousandths() == 0;
        if is_whole { serde_json::json!(whole_units(amount)) } else { serde_json::json!(amount.to_f64()) }
    };
    let resources: serde_json::Map<_, _> =
        spec.resources.iter().map(|(name, amount)| (name.to_string(), to_json(amount))).collect();
    let labels: serde_json::Map<_, _> =
        spec.labels.iter().map(|(key, value)| (key.to_string(), value.to_string().into())).collect();

    let mut variables = BTreeMap::new();
    for (name, values) in [("RAY_OVERRIDE_RESOURCES", resources), ("RAY_OVERRIDE_LABELS", labels)] {
        if !values.is_empty() {
            variables.insert(name.to_owned(), serde_json::Value::Object(values).to_string());
        }
    }
    variables
}
