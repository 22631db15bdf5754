//! Compares both models of the scheduler's choice with the scores of its real plug-ins.

use crate::kube_case::{cluster, list, name};
use ostler_kube_sim::{ClosedNodes, Profile, Scheduler};
use ostler_model::kube::{CLOSED_TAINTS, KubePolicy};
use ostler_scaling::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster};
use ostler_scaling::kubernetes::scheduler::predict::{FeasibleNode, likely_node};
use serde_json::Value;
use std::fmt;

/// How often each model picks a node that the scheduler ranks first.
#[derive(Debug, Default)]
pub(crate) struct Agreement {
    /// Pods for which the scheduler prefers some nodes to others.
    pub(crate) choices: usize,
    planner: usize,
    simulator: usize,
}

impl Agreement {
    pub(crate) fn add(&mut self, case: &Value) -> Result<(), String> {
        if list(case, "scores").is_empty() {
            return Ok(());
        }
        let (cluster, policy) = (cluster(case)?, KubePolicy::default());
        let ledger = SimulatedCluster::new(&cluster, &policy);
        let taints =
            |node: &Value| &CLOSED_TAINTS[..list(&node["spec"], "taints").len().min(CLOSED_TAINTS.len())];
        let closed: ClosedNodes =
            list(case, "nodes").iter().map(|node| (name(node).into(), taints(node))).collect();
        let id = |node: NodeIx| &cluster.nodes[node.0 as usize].id;

        for (probe, scores) in list(case, "probes").iter().zip(list(case, "scores")) {
            let pod = cluster.pods.iter().find(|pod| *pod.name == *name(probe)).ok_or("a probe is lost")?;
            let score = |node: NodeIx| scores[id(node).as_str()].as_i64();
            let best = ledger.nodes().filter_map(score).max();
            if best == ledger.nodes().filter_map(score).min() {
                continue;
            }

            let scored = ledger.nodes().filter(|&node| score(node).is_some());
            let feasible: Vec<_> =
                scored.map(|node| FeasibleNode { node, taints: closed[id(node)].len() }).collect();
            let simulated =
                Scheduler::new(&cluster, &policy, Profile::default(), &closed).place(pod, |_| true);
            self.choices += 1;
            self.planner += usize::from(likely_node(&ledger, pod.spec, &feasible).and_then(score) == best);
            self.simulator += usize::from(simulated.and_then(score) == best);
        }
        Ok(())
    }
}

impl fmt::Display for Agreement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { choices, planner, simulator } = self;
        write!(
            f,
            "of {choices} choices of a node, the planner predicts {planner}, and the simulator {simulator}"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_models_mostly_choose_as_the_scheduler_does() {
        let mut agreement = Agreement::default();
        for line in include_str!("../../tools/kube-oracle/scores.jsonl").lines() {
            agreement.add(&serde_json::from_str(line).unwrap()).unwrap();
        }
        let Agreement { choices, planner, simulator } = agreement;
        assert!(
            choices > 50 && simulator * 100 >= choices * 90 && planner * 100 >= choices * 70,
            "{agreement}"
        );
    }
}
