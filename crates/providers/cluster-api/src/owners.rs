//! Decides which Machines and MachineSets belong to a group (a MachineDeployment or a standalone MachineSet), by their
//! owner references.
//!
//! The group's selector is not enough, because it may also match the control plane and other groups.

use kube::ResourceExt;
use kube::api::DynamicObject;

/// Whether `owner` controls `object`: a MachineDeployment its MachineSet, or a MachineSet its Machine.
pub(crate) fn owns(owner: &DynamicObject, object: &DynamicObject) -> bool {
    let references = object.owner_references();
    if references.is_empty() {
        // Objects that were restored from a backup have no owners until the controller adopts them again.
        return selects(owner, object);
    }
    references.iter().any(|reference| {
        reference.controller == Some(true) && owner.metadata.uid.as_ref() == Some(&reference.uid)
    })
}

/// The labels that a group's selector requires.
pub(crate) fn required_labels(group: &DynamicObject) -> impl Iterator<Item = (&String, &str)> {
    let labels = group.data["spec"]["selector"]["matchLabels"].as_object().into_iter().flatten();
    labels.filter_map(|(key, value)| Some((key, value.as_str()?)))
}

/// Whether the selector of `owner` matches `object`. A selector with `matchExpressions` is not evaluated, and never
/// matches here.
fn selects(owner: &DynamicObject, object: &DynamicObject) -> bool {
    let expressions = owner.data["spec"]["selector"]["matchExpressions"].as_array();
    expressions.is_none_or(Vec::is_empty)
        && required_labels(owner)
            .all(|(key, value)| object.labels().get(key).is_some_and(|actual| actual == value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde::Deserialize;
    use serde_json::{Value, json};

    #[test]
    fn the_controller_decides_and_the_selector_only_without_any_owner() {
        let object = |value: Value| DynamicObject::deserialize(value).expect("an object");
        let set = object(
            json!({"metadata": {"uid": "ours"}, "spec": {"selector": {"matchLabels": {"of": "prod"}}}}),
        );
        let is_owned = |of: &str, owners: &[(&str, bool)]| {
            let owner = |(uid, controller): &(&str, bool)| json!({"apiVersion": "v1", "kind": "Any", "name": "any", "uid": uid, "controller": controller});
            let owners: Vec<_> = owners.iter().map(owner).collect();
            owns(&set, &object(json!({"metadata": {"labels": {"of": of}, "ownerReferences": owners}})))
        };
        assert!(is_owned("prod", &[("cluster", false), ("ours", true)]));
        assert!(!is_owned("prod", &[("control plane", true)]));
        assert!(!is_owned("prod", &[("cluster", false)]));
        assert!(is_owned("prod", &[]));
        assert!(!is_owned("test", &[]));
    }
}
