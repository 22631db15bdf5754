//! Writes a workload (a cluster that Ostler scales) as YAML for a scenario file of the simulator, such that reading it
//! back gives the same policy and pools. `ostler sim --from` uses this to turn a recording of a real cluster into a
//! scenario.
//!
//! Each struct of the model is destructured without `..`. A new field therefore does not compile until it is written
//! here, reported as left out, or ignored with a reason.

mod policy;
mod pool;
mod values;

pub use values::{format_duration, resources_to_json};

use super::{load_scenario, to_flow_yaml};
use ostler_model::{Millis, Offering, Policy, WorkloadPolicy};
use serde_json::{Map, Value as Json, json};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

/// The settings that a scenario cannot express, each as a phrase that follows "Left out:".
type LeftOut = BTreeSet<&'static str>;

/// The result of [`write_workload`].
#[derive(Debug)]
pub struct WrittenWorkload {
    /// The YAML section, indented to go under `workloads`. Workload settings with their default value are omitted.
    pub text: String,
    /// The settings that a scenario cannot express, each as a phrase that follows "Left out:".
    pub left_out: LeftOut,
}

/// Writes a workload, with a separate pool for each offering (kind of machine). The duration beside an offering is its
/// boot time, from when a machine is running until it joins as a node.
pub fn write_workload(name: &str, policy: &Policy, offerings: &[(Offering, Millis)]) -> WrittenWorkload {
    let kind = match policy.workload {
        WorkloadPolicy::Ray(_) => "ray",
        WorkloadPolicy::Kubernetes(_) => "kubernetes",
        WorkloadPolicy::Polars(_) => "polars",
    };
    let mut defaults = default_policy(kind);
    // `probes_shortages`, the frequent retrying of a pool that is out of capacity, has no setting of its own: it is off
    // whenever the file sets `launch_backoff`. To have that written even with its default value, compare it with a
    // value that it cannot have.
    if !policy.probes_shortages {
        defaults.launch_backoff = Millis::NEVER;
    }

    let mut left_out = LeftOut::new();
    let defaults = policy::settings(&defaults, &mut LeftOut::new());
    let settings = remove_defaults(policy::settings(policy, &mut left_out), &defaults).unwrap_or_default();

    let mut text = format!("  {}:\n    kind: {kind}\n", to_flow_yaml(&json!(name)));
    for (key, value) in settings.as_object().into_iter().flatten() {
        let _ = writeln!(text, "    {key}: {}", to_flow_yaml(value));
    }
    let _ = writeln!(text, "    pools:{}", if offerings.is_empty() { " {}" } else { "" });
    for (offering, boot) in offerings {
        let settings = pool::settings(policy, offering, *boot, &mut left_out);
        let _ = writeln!(
            text,
            "      {}: {}",
            to_flow_yaml(&json!(offering.id.as_str())),
            to_flow_yaml(&settings)
        );
    }
    WrittenWorkload { text, left_out }
}

/// The policy that a scenario gives to a workload of this `kind` without any settings.
fn default_policy(kind: &str) -> Policy {
    let text = format!("workloads: {{w: {{kind: {kind}, pools: {{}}}}}}\nproviders: {{}}");
    let scenario = load_scenario(&text, Path::new("defaults")).expect("a workload may be empty");
    scenario.workloads.into_iter().next().expect("there is one").policy
}

/// Recursively removes the entries of `settings` that equal those of `defaults`. Returns `None` if the two are equal.
fn remove_defaults(settings: Json, defaults: &Json) -> Option<Json> {
    if settings == *defaults {
        return None;
    }
    let (Json::Object(entries), Json::Object(defaults)) = (&settings, defaults) else {
        return Some(settings);
    };

    let mut changed = Map::new();
    for (key, value) in entries {
        if let Some(value) = remove_defaults(value.clone(), defaults.get(key).unwrap_or(&Json::Null)) {
            changed.insert(key.clone(), value);
        }
    }
    Some(Json::Object(changed))
}
