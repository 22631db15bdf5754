//! Hints for users who write the field names or the syntax of a Karpenter NodePool in `ostler.yaml`.

use crate::{Code, Location, SourceFile, load_manifests};
use serde_json::Value as Json;
use std::path::Path;

/// The hint for a whole Karpenter manifest.
const CONVERT_HINT: &str =
    "convert Karpenter's NodePools with `ostler init --from-karpenter`, and check the file that it prints";

const DISRUPTION_HINT: &str =
    "Karpenter's `disruption` is `scale_down`, with `consolidate_after`, `consolidate` and `budgets`";
const CONSOLIDATION_POLICY_HINT: &str =
    "for Karpenter's `WhenEmpty`, set `scale_down: {consolidate: false, utilization_threshold: 0}`";
const CONSOLIDATE_AFTER_HINT: &str =
    "Karpenter's `consolidateAfter` is a pool's `scale_down.consolidate_after`";

/// Each entry has a field of a NodePool, the sections of `ostler.yaml` in which its hint applies, and the hint. A
/// section is identified by a setting that it accepts: `taints` and `scale_down` identify a Kubernetes pool,
/// `unneeded` a `scale_down` section, and `lasts` a disruption budget or a schedule entry.
const KEY_HINTS: &[(&str, &[&str], &str)] = &[
    ("disruption", &["scale_down"], DISRUPTION_HINT),
    ("consolidationPolicy", &["scale_down", "unneeded"], CONSOLIDATION_POLICY_HINT),
    ("consolidateAfter", &["scale_down", "unneeded"], CONSOLIDATE_AFTER_HINT),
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
    ("spec", &["taints"], CONVERT_HINT),
];

/// Reports an error if `text` consists of Kubernetes manifests with an object of Karpenter. Returns whether it does.
pub(crate) fn report_karpenter_objects(text: &str, path: &Path, file: &SourceFile<'_>) -> bool {
    // Spare an ordinary configuration, which may be large, from being parsed twice.
    if !text.contains("apiVersion") {
        return false;
    }
    let Ok(manifests) = load_manifests(text, path) else { return false };
    let is_karpenters =
        |object: &Json| object["apiVersion"].as_str().is_some_and(|api| api.starts_with("karpenter."));
    if !manifests.iter().any(|manifest| is_karpenters(&manifest.object)) {
        return false;
    }

    let message = "these are Karpenter's objects, and not a configuration of Ostler";
    file.error(Code::BadForm, Location::START, message.to_owned(), CONVERT_HINT);
    true
}

/// The hint for a `word` that is none of the `choices`, if that word is Karpenter's name and `nodeclaims` is meant.
pub(crate) fn for_choice(word: &str, choices: &[&str]) -> Option<String> {
    let means_node_claims = word.eq_ignore_ascii_case("karpenter") && choices.contains(&"nodeclaims");
    means_node_claims.then(|| "use `nodeclaims`, which launches machines through Karpenter".to_owned())
}

/// The hint for an unknown `key` in a section that accepts `known_keys`. `None` if the key is not a Karpenter field, or
/// its hint does not apply to this section.
pub(crate) fn for_key<'a>(key: &str, known_keys: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let (_, section_markers, hint) = KEY_HINTS.iter().find(|(name, ..)| *name == key)?;
    let applies = known_keys.into_iter().any(|name| section_markers.contains(&name));
    applies.then(|| (*hint).to_owned())
}

/// The hint for a taint that is written as an object, as in a manifest. `None` if the value has no `key`.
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
