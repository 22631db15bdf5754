//! Builds the patches that add Ostler's labels and annotations to a NodeClaim or Node (to "adopt" it from Karpenter),
//! and that remove them again (to "release" it).
//!
//! Karpenter copies a claim's metadata to its node only at registration, so a handover must patch both objects.

use crate::karpenter::handover::blocker::OSTLER_DO_NOT_DISRUPT;
use kube::ResourceExt;
use ostler_kube_client::fields::name;
use ostler_kube_client::{MACHINE_ANNOTATION, SITE_LABEL, label_value};
use ostler_model::kube::{
    Adoption, CONVERTED_FROM, HANDOVER_REQUEST, HANDOVER_RESPONSE, NODE_POOL, OSTLER_POOL_LABEL,
};
use ostler_provider::tags;
use ostler_provider_nodeclaims::claim::{DO_NOT_DISRUPT, REQUESTED_TYPE};
use ostler_provider_nodeclaims::node_pool::{DO_NOT_REPAIR, annotates_nodes};
use serde_json::{Value, json};

/// Karpenter's annotations that protect a node. Ostler sets them on all of its nodes to keep Karpenter from disrupting
/// them, so a protection that the user has set must be translated to [`OSTLER_DO_NOT_DISRUPT`].
const PROTECTIONS: [&str; 2] = [DO_NOT_DISRUPT, DO_NOT_REPAIR];
/// The annotation that lists which of the [`PROTECTIONS`] were translated, so that they can be restored.
const TRANSLATED: &str = "ostler.dev/karpenter-protections";
/// The annotation that keeps Ostler from removing a node. Under Karpenter, it becomes all [`PROTECTIONS`].
const SCALE_DOWN_DISABLED: &str = "ostler.dev/scale-down-disabled";

/// Whether the object has the label that makes it Ostler's.
pub(super) fn is_owned_by_ostler(object: &impl ResourceExt) -> bool {
    object.labels().contains_key(OSTLER_POOL_LABEL)
}

/// Whether the annotation has the value `true`.
fn is_set(object: &impl ResourceExt, annotation: &str) -> bool {
    object.annotations().get(annotation).is_some_and(|value| value == "true")
}

/// The [`PROTECTIONS`] that a user has set on this particular object of Karpenter. Those from the NodePool's template
/// do not count, because they were converted to settings of the pool.
pub(super) fn user_protections(object: &impl ResourceExt, pool: &Value) -> Vec<&'static str> {
    PROTECTIONS
        .into_iter()
        .filter(|key| !is_owned_by_ostler(object) && is_set(object, key) && !annotates_nodes(pool, key))
        .collect()
}

/// The patch with which Ostler adopts a claim or its node. `claim` is the name of the claim, and `pool` its NodePool.
/// The [`Adoption`] names the installation of Ostler (`site`), and the workload and kind of machine (`offering`) under
/// which it will manage the node.
pub(super) fn adopt_patch(
    object: &impl ResourceExt,
    claim: &str,
    pool: &Value,
    Adoption { site, workload, offering }: &Adoption,
) -> Value {
    let labels = json!({SITE_LABEL: site, OSTLER_POOL_LABEL: label_value(offering.as_str()), CONVERTED_FROM: name(pool), NODE_POOL: name(pool)});
    let mut annotations = json!({
        MACHINE_ANNOTATION: claim, DO_NOT_DISRUPT: "true", DO_NOT_REPAIR: "true",
        tags::SITE: site, tags::WORKLOAD: workload, tags::POOL: offering, tags::KIND: "worker",
        tags::INSTANCE: claim, tags::ATTEMPT: "1", tags::TOKEN: claim,
    });

    let protections = user_protections(object, pool);
    if !protections.is_empty() && !is_set(object, OSTLER_DO_NOT_DISRUPT) {
        annotations[TRANSLATED] = protections.join(",").into();
        annotations[OSTLER_DO_NOT_DISRUPT] = "true".into();
    }
    json!({"metadata": {"labels": labels, "annotations": annotations}})
}

/// The patch that gives a claim or its node to a NodePool. The label [`CONVERTED_FROM`] stays, since pods may select
/// it.
pub(super) fn release_patch(object: &impl ResourceExt, pool: &Value) -> Value {
    let labels =
        json!({SITE_LABEL: null, OSTLER_POOL_LABEL: null, MACHINE_ANNOTATION: null, NODE_POOL: name(pool)});
    let mut annotations = json!({MACHINE_ANNOTATION: null, REQUESTED_TYPE: null, TRANSLATED: null, HANDOVER_REQUEST: null, HANDOVER_RESPONSE: null});
    for key in object.annotations().keys().filter(|key| key.starts_with(tags::PREFIX)) {
        annotations[key] = Value::Null;
    }

    // Keep Karpenter's annotations only where the user or the NodePool protects the node. If the adoption translated
    // some of them, only those come back. If the user set Ostler's annotation directly, it becomes both of Karpenter's.
    let translated = object.annotations().get(TRANSLATED);
    for key in PROTECTIONS {
        let is_user_protected =
            is_set(object, OSTLER_DO_NOT_DISRUPT) && translated.is_none_or(|keys| keys.contains(key));
        let is_protected =
            is_user_protected || is_set(object, SCALE_DOWN_DISABLED) || annotates_nodes(pool, key);
        annotations[key] = if is_protected { "true".into() } else { Value::Null };
    }
    if translated.is_some() {
        annotations[OSTLER_DO_NOT_DISRUPT] = Value::Null;
    }
    json!({"metadata": {"labels": labels, "annotations": annotations}})
}
