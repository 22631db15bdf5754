//! What to write in place of Karpenter's spellings.

use serde_json::Value as Json;

pub(crate) const CONVERT: &str =
    "convert Karpenter's NodePools with `ostler init --from-karpenter`, and check the file that it prints";

const DISRUPTION: &str =
    "Karpenter's `disruption` is `scale_down`, with `unneeded`, `consolidate` and `budgets`";
const POLICY: &str =
    "for Karpenter's `WhenEmpty`, set `scale_down: {consolidate: false, utilization_threshold: 0}`";
const AFTER: &str = "Karpenter's `consolidateAfter` is `scale_down.unneeded`";

/// A key of a NodePool, a setting that shows which kind of section it has been put into, and the hint.
const KEYS: &[(&str, &[&str], &str)] = &[
    ("disruption", &["scale_down"], DISRUPTION),
    ("consolidationPolicy", &["scale_down", "unneeded"], POLICY),
    ("consolidateAfter", &["scale_down", "unneeded"], AFTER),
    (
        "budgets",
        &["scale_down", "unneeded"],
        "budgets are in the workload's `scale_down.budgets`, each with a name",
    ),
    ("expireAfter", &["scale_down", "unneeded"], "Karpenter's `expireAfter` is a pool's `max_age`"),
    ("startupTaints", &["taints"], "write `startup_taints`"),
    ("weight", &["taints"], "Karpenter's `weight` is `priority`, with `expander: priority` in the workload"),
    ("replicas", &["taints"], "for a fixed number of nodes, set `min` and `max`"),
    ("nodeClassRef", &["taints"], "Karpenter's `nodeClassRef` is `template.node_class`"),
    ("terminationGracePeriod", &["taints"], "write `template.termination_grace_period`"),
    ("schedule", &["lasts"], "a budget has `days` and `from` in place of Karpenter's `schedule`"),
    ("duration", &["lasts"], "Karpenter's `duration` is `lasts`"),
    ("spec", &["taints"], CONVERT),
];

/// The hint for an unknown key, in a section with these settings.
pub(crate) fn for_key<'a>(key: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let (_, neighbours, hint) = KEYS.iter().find(|(name, ..)| *name == key)?;
    known.into_iter().any(|name| neighbours.contains(&name)).then(|| (*hint).to_owned())
}

/// The hint for a taint that is written as an object, as in a manifest.
pub(crate) fn for_taint(object: &Json) -> Option<String> {
    let key = object["key"].as_str()?;
    let value = match &object["value"] {
        Json::Null => String::new(),
        Json::String(text) => format!("={text}"),
        other => format!("={other}"),
    };
    let effect = object["effect"].as_str().unwrap_or("NoSchedule");
    Some(format!("write `{key}{value}:{effect}`, as for `kubectl taint`"))
}
