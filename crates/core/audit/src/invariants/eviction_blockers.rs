//! The invariant `pods_may_move`: a Kubernetes node is not consolidated, expired or repaired while one of its pods may
//! not be evicted, and a node that is removed as empty has no pods.

use crate::replay::{ReplayedPlan, Transition};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State};
use ostler_model::kube::DrainRules;
use ostler_model::{DrainMotive, NodeId, RemovalCause};

/// Reports the pods that should have prevented a drain of their node.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let Some((policy, cluster)) = replay.snapshot.kubernetes() else { return Vec::new() };

    // Collect the nodes whose drain the plan begins, each with the eviction rules for its cause. `Renewal` is the
    // replacement of an old node, and `Mandatory` that of a broken one.
    let mut removed_as_empty: BTreeSet<&NodeId> = BTreeSet::new();
    let mut rules_by_node: BTreeMap<&NodeId, DrainRules> = BTreeMap::new();
    for Transition { event, from, .. } in replay.transitions() {
        let (Event::DrainRequested { cause, .. }, State::Running { node, .. }) = (event, from) else {
            continue;
        };
        let rules = match cause {
            RemovalCause::Idle => {
                removed_as_empty.insert(node);
                continue;
            }
            RemovalCause::Underused | RemovalCause::Consolidated => policy.drain,
            RemovalCause::Expired => policy.drain.for_motive(DrainMotive::Renewal),
            RemovalCause::Broken => policy.drain.for_motive(DrainMotive::Mandatory),
            _ => continue,
        };
        rules_by_node.insert(node, rules);
    }
    if removed_as_empty.is_empty() && rules_by_node.is_empty() {
        return Vec::new();
    }

    // Check the pods of those nodes. Expendable pods, whose priority is below `expendable_below`, are ignored.
    let mut violations = Vec::new();
    for pod in &cluster.pods {
        let Some(node) = &pod.node else { continue };
        let is_expendable = cluster.spec(pod.spec).is_some_and(|spec| policy.is_expendable(spec));
        if pod.is_daemon_or_mirror() || pod.terminating || is_expendable {
            continue;
        }

        if removed_as_empty.contains(node) {
            violations
                .push(format!("pod {} is on {node}, which would be removed as an empty node", pod.name));
        } else if let Some(rules) = rules_by_node.get(node)
            && let Some(blocker) = pod.eviction_blocker(rules, replay.snapshot.now)
        {
            violations.push(format!("pod {} on {node} may not be moved ({blocker})", pod.name));
        }
    }
    violations
}
