//! How many ready replicas each app without a PodDisruptionBudget can spare. The policy treats that like the
//! disruptions that a PodDisruptionBudget allows. [`MovingApps`](ostler_model::kube::MovingApps) has the rule.

use super::types::{KeepReason, ScalingInput};
use alloc::format;
use alloc::vec::Vec;
use ostler_model::kube::{AppReplicas, NodeRoles, Pod, apps_without_pdb};

/// The limits of all apps that must keep at least one ready replica.
#[derive(Default)]
pub(super) struct AppBudgets {
    /// For each app, how many of its ready replicas may be evicted now.
    pub(super) allowed: Vec<u32>,
    /// For each pod of the cluster, the index in `allowed` of the app whose limit its eviction would use.
    pub(super) app_of_pod: Vec<Option<u32>>,
}

impl AppBudgets {
    pub(super) fn new(input: &ScalingInput<'_>) -> Self {
        let mut nodes = NodeRoles::default();
        for machine in input.machine_indices() {
            if input.pool_rules(machine).is_some_and(|rules| rules.drain_first)
                && let Some(node) = input.node(machine)
            {
                nodes.drain_first.insert(&node.id);
            }
        }

        let mut budgets =
            Self { allowed: Vec::new(), app_of_pod: alloc::vec![None; input.cluster.pods.len()] };
        for (app, replicas) in apps_without_pdb(input.cluster, input.policy.expendable_below, input.now) {
            let min_ready = input.moving_apps.min_ready(&app, &replicas, &nodes, input.now);
            let ready = replicas.ready_count();
            if min_ready == 0 || (ready == 1 && is_last_ready_beside_unready(&replicas)) {
                continue;
            }

            // A pod that is not ready may be evicted at once, and one that moves by a surge is not evicted at all.
            for &(index, pod) in &replicas.pods {
                if pod.is_ready() && pod.eviction.surge.is_none() {
                    budgets.app_of_pod[index] = Some(budgets.allowed.len() as u32);
                }
            }
            budgets.allowed.push(ready.saturating_sub(min_ready));
        }
        budgets
    }
}

/// Whether the app's only ready replica shares its node with an unready one. That node's drain may begin: it evicts the
/// unready replica first, whose successor may well become ready on another node.
fn is_last_ready_beside_unready(replicas: &AppReplicas<'_>) -> bool {
    let pods = replicas.pods.iter().map(|&(_, pod)| pod);
    let Some(ready) = pods.clone().find(|pod| pod.is_ready()) else { return false };
    pods.filter(|pod| pod.node == ready.node && !pod.terminating).count() > 1
}

/// The reason for a node that stays because the app of this pod can spare no ready replica.
pub(super) fn app_at_limit(input: &ScalingInput<'_>, pod: &Pod) -> KeepReason {
    let namespace = input.cluster.spec(pod.spec).map_or("", |spec| &spec.namespace);
    let controller = pod.owner.as_ref().map(|owner| &owner.name);
    let name = pod.eviction.deployment.as_ref().or(controller).unwrap_or(&pod.name);
    let app = format!("{namespace}/{name}");
    KeepReason::AppAtLimit { app: app.into() }
}
