//! Writes a workload as the section of a scenario that reads back as the same policy and pools.
//!
//! Each struct of the model is destructured without `..`. A new field therefore does not compile until it is written
//! here, named as left out, or ignored with a reason.

mod policy;
mod pool;
mod values;

pub use values::{write_resources, write_span};

use super::{flow, load_scenario};
use ostler_model::{Millis, Offering, Policy, WorkloadPolicy};
use serde_json::{Value as Json, json};
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

/// The settings that a scenario cannot express, each as a phrase that follows "Left out:".
type LeftOut = BTreeSet<&'static str>;

/// The result of [`write_workload`].
#[derive(Debug)]
pub struct WrittenWorkload {
    /// The section, indented to stand under `workloads`. Settings at their defaults are omitted.
    pub text: String,
    pub left_out: LeftOut,
}

/// Writes each offering as a pool of its own. It comes with the time from a running machine to its node.
pub fn write_workload(name: &str, policy: &Policy, offerings: &[(Offering, Millis)]) -> WrittenWorkload {
    let kind = match policy.workload {
        WorkloadPolicy::Ray(_) => "ray",
        WorkloadPolicy::Kubernetes(_) => "kubernetes",
        WorkloadPolicy::Polars(_) => "polars",
    };
    let mut defaults = default_policy(kind);
    // Setting `launch_backoff` turns the probes of shortages off, so it is written even if it has its default value.
    if !policy.probes_shortages {
        defaults.launch_backoff = Millis::NEVER;
    }

    let mut left_out = LeftOut::new();
    let defaults = policy::settings(&defaults, &mut LeftOut::new());
    let settings = without(policy::settings(policy, &mut left_out), &defaults).unwrap_or_default();

    let mut text = format!("  {}:\n    kind: {kind}\n", flow(&json!(name)));
    for (key, value) in settings.as_object().into_iter().flatten() {
        let _ = writeln!(text, "    {key}: {}", flow(value));
    }
    let _ = writeln!(text, "    pools:{}", if offerings.is_empty() { " {}" } else { "" });
    for (offering, boot) in offerings {
        let settings = pool::settings(policy, offering, *boot, &mut left_out);
        let _ = writeln!(text, "      {}: {}", flow(&json!(offering.id.as_str())), flow(&settings));
    }
    WrittenWorkload { text, left_out }
}

fn default_policy(kind: &str) -> Policy {
    let text = format!("workloads: {{w: {{kind: {kind}, pools: {{}}}}}}\nproviders: {{}}");
    let scenario = load_scenario(&text, Path::new("defaults")).expect("a workload may be empty");
    scenario.workloads.into_iter().next().expect("there is one").policy
}

/// Leaves out what is the same, at any depth.
fn without(settings: Json, usual: &Json) -> Option<Json> {
    if settings == *usual {
        return None;
    }
    let (Json::Object(settings), Json::Object(usual)) = (&settings, usual) else { return Some(settings) };
    let differs = |(key, value): (&String, &Json)| {
        let value = without(value.clone(), usual.get(key).unwrap_or(&Json::Null))?;
        Some((key.clone(), value))
    };
    Some(Json::Object(settings.iter().filter_map(differs).collect()))
}
