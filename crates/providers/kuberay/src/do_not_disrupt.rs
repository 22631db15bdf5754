//! Computes the annotations ("marks") that stop node autoscalers from disrupting a busy Ray pod.
//!
//! Karpenter and Cluster Autoscaler each have their own annotation, and Ostler's node autoscaler reads
//! `ostler.dev/worker`. `marker.rs` decides how busy each pod is, and writes the changes.

use ostler_model::kube::moves::{
    BUSY, DO_NOT_DISRUPT_ANNOTATIONS, IDLE, MANAGED_ANNOTATIONS, STATEFUL, WORKER, is_managed_annotation,
};
use std::collections::BTreeMap;

pub(crate) type Annotations = BTreeMap<String, String>;
/// The annotations of a merge patch. `None` removes an annotation.
pub(crate) type AnnotationChanges = BTreeMap<&'static str, Option<String>>;

/// The annotations with which a user allows evictions. If one is `true`, Ostler adds no do-not-disrupt annotation.
const SAFE_TO_EVICT: [&str; 2] =
    ["ostler.dev/safe-to-evict", "cluster-autoscaler.kubernetes.io/safe-to-evict"];

/// The activity that a pod's annotations should report. Pods are annotated in the order of these variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Activity {
    /// A busy worker that has actors or placement group bundles.
    Stateful,
    /// A worker that is not known to have been idle for long enough.
    Busy,
    /// The head pod. It is always protected, and gets no `ostler.dev/worker` annotation, because unlike a worker it
    /// cannot be drained off its node.
    Head,
    /// A worker that has been idle for long enough to lose its protection.
    Idle,
    /// Marking is turned off, so all of Ostler's annotations are removed.
    Unreported,
}

/// Returns the changes that make a pod's `annotations` report `activity`. The user's annotations are never changed.
pub(crate) fn required_changes(annotations: &Annotations, activity: Activity) -> AnnotationChanges {
    let current = |key: &str| annotations.get(key).map(String::as_str);
    let needs_protection = matches!(activity, Activity::Stateful | Activity::Busy | Activity::Head)
        && SAFE_TO_EVICT.iter().all(|key| current(key) != Some("true"));

    // Set or remove each do-not-disrupt annotation that is absent or that Ostler has set.
    let previously_managed = current(MANAGED_ANNOTATIONS).unwrap_or_default();
    let mut changes = AnnotationChanges::new();
    let mut managed_keys = Vec::new();
    for (key, value) in DO_NOT_DISRUPT_ANNOTATIONS {
        let is_set_by_user =
            current(key).is_some_and(|existing| !is_managed_annotation(previously_managed, key, existing));
        if is_set_by_user {
            continue;
        }
        if needs_protection {
            changes.insert(key, Some(value.to_owned()));
            managed_keys.push(key);
        } else {
            changes.insert(key, None);
        }
    }
    // Record which annotations Ostler has set, so that a later call can tell them from the user's.
    changes.insert(
        MANAGED_ANNOTATIONS,
        if managed_keys.is_empty() { None } else { Some(managed_keys.join(",")) },
    );

    // Report the worker's state to Ostler's own node autoscaler.
    let worker_state = match activity {
        Activity::Stateful | Activity::Busy => Some(BUSY),
        Activity::Idle => Some(IDLE),
        Activity::Head | Activity::Unreported => None,
    };
    changes.insert(WORKER, worker_state.map(str::to_owned));
    changes.insert(STATEFUL, if activity == Activity::Stateful { Some("true".to_owned()) } else { None });

    changes.retain(|key, desired| desired.as_deref() != current(key));
    changes
}
