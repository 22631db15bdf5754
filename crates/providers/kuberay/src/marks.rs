//! The annotations with which a pod tells node autoscalers that it may be at work. Pure.

use ostler_model::kube::moves::{BUSY, IDLE, MARKS, OWN_MARKS, STATEFUL, WORKER, is_own_mark};
use std::collections::BTreeMap;

pub(crate) type Annotations = BTreeMap<String, String>;
/// New values. `None` removes an annotation.
pub(crate) type Changes = BTreeMap<&'static str, Option<String>>;

/// With `true` under one of these, the user allows evictions, and a mark for another autoscaler would contradict that.
const SAFE_TO_EVICT: [&str; 2] =
    ["ostler.dev/safe-to-evict", "cluster-autoscaler.kubernetes.io/safe-to-evict"];

/// What a pod should say.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Says {
    /// It is busy, and has actors or bundles.
    Stateful,
    Busy,
    /// The head is always marked, and cannot be asked to leave.
    Head,
    Idle,
    Nothing,
}

/// Annotations that the user has set are never changed.
pub(crate) fn changes(annotations: &Annotations, says: Says) -> Changes {
    let value = |key: &str| annotations.get(key).map(String::as_str);
    let is_ours = |key: &str| {
        value(key).is_none_or(|mark| is_own_mark(value(OWN_MARKS).unwrap_or_default(), key, mark))
    };
    let is_marked = matches!(says, Says::Stateful | Says::Busy | Says::Head)
        && SAFE_TO_EVICT.iter().all(|key| value(key) != Some("true"));
    let ours: Vec<_> = MARKS.into_iter().filter(|(key, _)| is_ours(key)).collect();
    let keys: Vec<&str> = ours.iter().map(|&(key, _)| key).collect();

    let mut wanted: Changes =
        ours.iter().map(|&(key, mark)| (key, is_marked.then(|| mark.to_owned()))).collect();
    wanted.insert(OWN_MARKS, (is_marked && !keys.is_empty()).then(|| keys.join(",")));
    let state = match says {
        Says::Stateful | Says::Busy => Some(BUSY),
        Says::Idle => Some(IDLE),
        Says::Head | Says::Nothing => None,
    };
    wanted.insert(WORKER, state.map(str::to_owned));
    wanted.insert(STATEFUL, (says == Says::Stateful).then(|| "true".to_owned()));
    wanted.retain(|key, wanted| wanted.as_deref() != value(key));
    wanted
}
