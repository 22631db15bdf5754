//! `drains`: a drain evicts no more pods than its node had, and none after Ostler has heard of a veto.

use super::Check;
use crate::world::{Site, World};
use ostler_model::kube::DrainBudget;
use ostler_model::{EndCause, NodeId, WorkloadId};
use ostler_planner::{Overrides, Plan};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Debug, Default)]
pub(super) struct Drains {
    /// The actions of operators that Ostler has shown it knows.
    known: BTreeMap<WorkloadId, Overrides>,
    /// The evictions that each vetoed drain had made at the last check.
    at_veto: BTreeMap<NodeId, usize>,
}

impl Check for Drains {
    fn name(&self) -> &'static str {
        "drains"
    }

    fn published(&mut self, workload: &WorkloadId, plan: &Plan) -> Result<(), String> {
        self.known.insert(workload.clone(), plan.report.overrides.clone());
        Ok(())
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        let before = std::mem::take(&mut self.at_veto);
        for site in world.sites.values() {
            for (node, drain) in site.cluster.kube().into_iter().flat_map(|cluster| &cluster.draining) {
                for (app, pods) in &drain.books.evicted {
                    let evicted = pods.len();
                    let had = drain.books.had.get(app).copied().unwrap_or(0);
                    if evicted > had {
                        return Err(format!(
                            "the drain of {node} has evicted {evicted} pods of {app}, and it had {had}"
                        ));
                    }
                }

                if self.is_vetoed(site, node, drain.reason) {
                    let evicted = drain.books.evicted.values().map(BTreeSet::len).sum();
                    if before.get(node).is_some_and(|&before| evicted > before) {
                        return Err(format!("a pod was evicted from {node} after a veto"));
                    }
                    self.at_veto.insert(node.clone(), evicted);
                }
            }
        }
        Ok(())
    }
}

impl Drains {
    fn is_vetoed(&self, site: &Site, node: &NodeId, reason: EndCause) -> bool {
        let Some((policy, cluster)) = site.setup.policy.kubernetes().zip(site.cluster.kube()) else {
            return false;
        };
        if matches!(
            reason,
            EndCause::Asked | EndCause::Shutdown | EndCause::Reclaimed | EndCause::NeverJoined
        ) {
            return false;
        }

        let stops_it = |overrides: &Overrides| {
            let mut protected = overrides.protected.iter().filter_map(|id| site.records.get(id));
            overrides.has_a_pause() || protected.any(|record| record.state().node() == Some(node))
        };
        let forbids_all = |budget: &DrainBudget| {
            budget.nodes.is_zero()
                && budget.reasons.is_empty()
                && budget.windows.is_empty()
                && budget.labels.is_empty()
        };
        stops_it(&site.memory.overrides) && self.known.get(&site.setup.workload).is_some_and(stops_it)
            || cluster.annotated.contains(node)
            || !policy.scale_down
            || policy.budgets.iter().any(forbids_all) && reason != EndCause::PendingIdle
    }
}
