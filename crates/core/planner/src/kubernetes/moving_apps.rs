//! Keeps track of the apps without a PodDisruptionBudget whose replicas are being moved. From that, the scaling policy
//! and the drains know how many replicas of each app must stay ready. [`MovingApps`](ostler_model::kube::MovingApps)
//! has the rule.

use crate::draft::Draft;
use ostler_model::DrainMotive;
use ostler_model::kube::{Cluster, KubePolicy, NodeRoles, apps_without_pdb};

/// Updates the moving apps from the observed pods, and from the drains that the instance records have now.
pub(super) fn update(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster) {
    let mut nodes = NodeRoles::default();
    for instance in draft.instances.values() {
        let Some(node) = instance.state().node() else { continue };
        let motive = instance.state().removal_cause().map(DrainMotive::from_cause);
        if motive.is_some_and(DrainMotive::is_discretionary) && !instance.state().name().is_final() {
            nodes.draining.insert(node);
        }
        if policy.rules(instance.offering()).is_some_and(|rules| rules.drain_first) {
            nodes.drain_first.insert(node);
        }
    }

    // Grouping the pods by app is the slow part, and most plans do not need it.
    let moving_apps = &mut draft.memory.kube.moving_apps;
    if !nodes.draining.is_empty() || !moving_apps.is_empty() {
        let now = draft.snapshot.now;
        moving_apps.update(&apps_without_pdb(cluster, policy.expendable_below, now), &nodes, now);
    }
}
