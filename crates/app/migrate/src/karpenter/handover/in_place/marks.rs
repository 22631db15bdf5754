//! The metadata that makes a claim and its node Ostler's. Pure.
//!
//! Karpenter copies a claim's metadata only when its node registers, so both objects get the same patch.

use crate::karpenter::handover::blocker::OUR_HOLD;
use kube::ResourceExt;
use ostler_kube_client::fields::name;
use ostler_kube_client::{MACHINE, SITE, label_value};
use ostler_model::kube::{Adoption, CONVERTED_FROM, HANDOVER_ANSWER, HANDOVER_QUESTION, NODE_POOL, OWN_POOL};
use ostler_provider::tags;
use ostler_provider_nodeclaims::claim::{ASKED_FOR, DO_NOT_DISRUPT};
use ostler_provider_nodeclaims::node_pool::{DO_NOT_REPAIR, marks_nodes};
use serde_json::{Value, json};

/// Ostler sets these on all of its nodes to keep Karpenter away, so there they cannot mean that a user protects the node.
const PROTECTIONS: [&str; 2] = [DO_NOT_DISRUPT, DO_NOT_REPAIR];
/// Lists the protections that a user had set, and for which [`OUR_HOLD`] now stands.
const TRANSLATED: &str = "ostler.dev/karpenter-protections";
const SCALE_DOWN_DISABLED: &str = "ostler.dev/scale-down-disabled";

pub(super) fn is_marked(object: &impl ResourceExt) -> bool {
    object.labels().contains_key(OWN_POOL)
}

fn is_set(object: &impl ResourceExt, annotation: &str) -> bool {
    object.annotations().get(annotation).is_some_and(|value| value == "true")
}

/// What the NodePool gives to all of its nodes does not count, because `ostler init` has made settings of that.
pub(super) fn own_protections(object: &impl ResourceExt, pool: &Value) -> Vec<&'static str> {
    PROTECTIONS
        .into_iter()
        .filter(|key| !is_marked(object) && is_set(object, key) && !marks_nodes(pool, key))
        .collect()
}

pub(super) fn add(
    object: &impl ResourceExt,
    claim: &str,
    pool: &Value,
    Adoption { site, workload, offering }: &Adoption,
) -> Value {
    let labels = json!({SITE: site, OWN_POOL: label_value(offering.as_str()), CONVERTED_FROM: name(pool), NODE_POOL: name(pool)});
    let mut annotations = json!({
        MACHINE: claim, DO_NOT_DISRUPT: "true", DO_NOT_REPAIR: "true",
        tags::SITE: site, tags::WORKLOAD: workload, tags::POOL: offering, tags::KIND: "worker",
        tags::INSTANCE: claim, tags::ATTEMPT: "1", tags::TOKEN: claim,
    });

    let own = own_protections(object, pool);
    if !own.is_empty() && !is_set(object, OUR_HOLD) {
        annotations[TRANSLATED] = own.join(",").into();
        annotations[OUR_HOLD] = "true".into();
    }
    json!({"metadata": {"labels": labels, "annotations": annotations}})
}

/// The label [`CONVERTED_FROM`] stays, because pods may select it.
pub(super) fn remove(object: &impl ResourceExt, pool: &Value) -> Value {
    let labels = json!({SITE: null, OWN_POOL: null, MACHINE: null, NODE_POOL: name(pool)});
    let mut annotations = json!({MACHINE: null, ASKED_FOR: null, TRANSLATED: null, HANDOVER_QUESTION: null, HANDOVER_ANSWER: null});
    for key in object.annotations().keys().filter(|key| key.starts_with(tags::PREFIX)) {
        annotations[key] = Value::Null;
    }

    let translated = object.annotations().get(TRANSLATED);
    for key in PROTECTIONS {
        let is_held = is_set(object, OUR_HOLD) && translated.is_none_or(|keys| keys.contains(key));
        annotations[key] = json!(
            (is_held || is_set(object, SCALE_DOWN_DISABLED) || marks_nodes(pool, key)).then_some("true")
        );
    }
    if translated.is_some() {
        annotations[OUR_HOLD] = Value::Null;
    }
    json!({"metadata": {"labels": labels, "annotations": annotations}})
}
