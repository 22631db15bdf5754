//! The simulator's `drains` invariant check: a Kubernetes drain evicts no more pods of an app than its node had, and
//! evicts none after a veto. A veto is anything by which an operator stops drains: a pause of Ostler, the protection of
//! a node, a `do-not-disrupt` annotation or a policy setting.

use super::Check;
use crate::environment::{Environment, WorkloadEnv};
use ostler_model::kube::DrainBudget;
use ostler_model::{NodeId, RemovalCause, WorkloadId};
use ostler_planner::{Overrides, Plan};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct DrainCheck {
    /// The operator's overrides (pauses, protected nodes and caps) in the latest published plan of each workload, which
    /// Ostler therefore knows.
    published_overrides: BTreeMap<WorkloadId, Overrides>,
    /// For each drain that was vetoed at the last check, the number of its evictions at that time.
    evictions_at_veto: BTreeMap<NodeId, usize>,
}

impl Check for DrainCheck {
    fn name(&self) -> &'static str {
        "drains"
    }

    fn on_publish(&mut self, workload: &WorkloadId, plan: &Plan) -> Result<(), String> {
        self.published_overrides.insert(workload.clone(), plan.report.overrides.clone());
        Ok(())
    }

    fn after_event(&mut self, env: &Environment) -> Result<(), String> {
        let before = std::mem::take(&mut self.evictions_at_veto);
        for workload_env in env.workloads.values() {
            let Some(cluster) = workload_env.cluster.kube() else { continue };
            for (node, drain) in &cluster.draining {
                // More evictions than pods means that replacements land on the node and are evicted in turn.
                for (app, pods) in &drain.audit.evicted {
                    let evicted = pods.len();
                    let peak = drain.audit.peak_pods.get(app).copied().unwrap_or(0);
                    if evicted > peak {
                        return Err(format!(
                            "the drain of {node} has evicted {evicted} pods of {app}, and it had {peak}"
                        ));
                    }
                }

                if self.is_vetoed(workload_env, node, drain.removal_cause) {
                    let evicted = drain.audit.evicted.values().map(BTreeSet::len).sum();
                    if before.get(node).is_some_and(|&before| evicted > before) {
                        return Err(format!("a pod was evicted from {node} after a veto"));
                    }
                    self.evictions_at_veto.insert(node.clone(), evicted);
                }
            }
        }
        Ok(())
    }
}

impl DrainCheck {
    /// Whether a veto currently applies to the drain of `node`, which is being removed for `cause`.
    fn is_vetoed(&self, workload_env: &WorkloadEnv, node: &NodeId, cause: RemovalCause) -> bool {
        let Some(policy) = workload_env.setup.policy.kubernetes() else { return false };
        let Some(cluster) = workload_env.cluster.kube() else { return false };

        // No veto applies to a removal that the operator, `ostler down` or a spot interruption has caused, or to that
        // of a machine which never joined.
        if matches!(
            cause,
            RemovalCause::Requested
                | RemovalCause::Shutdown
                | RemovalCause::Reclaimed
                | RemovalCause::NeverJoined
        ) {
            return false;
        }

        // An override counts only once Ostler has both committed it to its state store and published a plan with it.
        let published = self.published_overrides.get(&workload_env.setup.workload);
        let is_overridden = stops_drain(&workload_env.memory.overrides, workload_env, node)
            && published.is_some_and(|overrides| stops_drain(overrides, workload_env, node));
        // Budgets do not apply to a machine that is still starting.
        let has_zero_budget = cause != RemovalCause::UnneededWhileStarting
            && policy.drain_budgets.iter().any(forbids_all_drains);

        is_overridden || cluster.do_not_disrupt_nodes.contains(node) || !policy.scale_down || has_zero_budget
    }
}

/// Whether the overrides pause disruption or protect the node.
fn stops_drain(overrides: &Overrides, workload_env: &WorkloadEnv, node: &NodeId) -> bool {
    let mut protected = overrides.protected.iter().filter_map(|id| workload_env.records.get(id));
    overrides.is_paused_in_any_way() || protected.any(|record| record.state().node() == Some(node))
}

/// Whether the budget allows zero nodes, for every reason, at all times and for all labels.
fn forbids_all_drains(budget: &DrainBudget) -> bool {
    budget.nodes.is_zero()
        && budget.reasons.is_empty()
        && budget.windows.is_empty()
        && budget.labels.is_empty()
}
