//! Keeps the timers and accounts of nodes from one plan to the next.

use super::problem::Question;
use crate::draft::Draft;
use crate::memory::{KubeMemory, TakenTurn, UnneededTimer};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::NodeId;
use ostler_model::kube::Cluster;
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::kubernetes::problem::{Decision, Problem, Turn};

/// The store holds the accounts of only so many nodes, which are those that overspend the most.
const ACCOUNTS_MAX: usize = 1_000;

/// Remembers which nodes are not ready. Only time that Ostler has observed counts, so it waits in full after a restart
/// with a new store.
pub(super) fn watch_readiness(draft: &mut Draft<'_>, cluster: &Cluster) {
    let now = draft.snapshot.now;
    let nodes = &mut draft.memory.kube.nodes;

    let mut timers = Vec::new();
    for node in cluster.nodes.iter().filter(|node| !node.ready) {
        let mut since = nodes.get(&node.id).unready_since.unwrap_or(now);
        // The node may have been ready between two observations.
        if node.ready_since <= now {
            since = since.max(node.ready_since);
        }
        timers.push((node.id.clone(), since));
    }
    nodes.set_all(|node| &mut node.unready_since, timers);
}

/// Updates the memory: for how long nodes have been unneeded, and what is over.
pub(super) fn after_decision(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) {
    let now = draft.snapshot.now;
    update_unneeded_timers(&mut draft.memory.kube, &question.problem, decision);
    update_overspend(&mut draft.memory.kube, &question.problem, decision);
    let nodes: BTreeSet<&NodeId> = question.problem.cluster.nodes.iter().map(|node| &node.id).collect();
    let wait = question.problem.policy.delay_after_failure;
    draft.memory.kube.nodes.update_each(|id, node| {
        node.drain_failed_at.take_if(|at| !nodes.contains(id) || now.since(*at) >= wait);
    });
    let budgets = &question.problem.policy.budgets;
    draft.memory.kube.recent_drains.retain(|drain| budgets.iter().any(|budget| budget.counts(drain, now)));
    let (from, next) = (question.problem.turn.clone(), decision.turn.clone());
    let all_seen = from == Turn::default() && next == Turn::default();
    draft.memory.kube.turn = (!all_seen).then_some(TakenTurn { at: now, from, next });
}

fn update_overspend(kube: &mut KubeMemory, problem: &Problem<'_>, decision: &Decision) {
    let mut accounts = decision.overspend.clone();
    accounts.sort_by_key(|(_, account)| Reverse(account.per_hour));
    accounts.truncate(ACCOUNTS_MAX);

    let by_node =
        |(machine, account): (MachineIx, _)| (NodeId::new(problem.machines[machine].name.clone()), account);
    kube.nodes.set_all(|node| &mut node.overspend, accounts.into_iter().map(by_node));
}

fn update_unneeded_timers(kube: &mut KubeMemory, problem: &Problem<'_>, decision: &Decision) {
    let node_of = |machine: MachineIx| Some(&problem.cluster.nodes.get(problem.machines[machine].node?)?.id);
    let is_timed = |&machine: &MachineIx| problem.machines[machine].unneeded_since.is_some();
    let timed = (0..problem.machines.len()).map(MachineIx).filter(is_timed);
    let usual_waits: BTreeMap<_, _> =
        timed.filter_map(|n| Some((node_of(n)?, problem.unneeded_for(n, false)))).collect();
    let usual_wait = |id: &NodeId| usual_waits.get(id).copied().unwrap_or_default();

    let mut running = BTreeMap::new();
    for &machine in &decision.unneeded {
        let Some(id) = node_of(machine) else { continue };
        let mut timer = UnneededTimer::run(kube.nodes.get(id).unneeded, problem.now, usual_wait(id));
        timer.is_above_threshold = decision.used.binary_search(&machine).is_ok();
        running.insert(id, timer);
    }
    for &(machine, waste) in &decision.waste {
        if let Some(timer) = node_of(machine).and_then(|id| running.get_mut(id)) {
            let wait = waste.until.since(waste.since);
            timer.long_wait = (wait > problem.unneeded_for(machine, false)).then_some(wait);
        }
    }

    kube.nodes.update_each(|id, node| {
        node.unneeded = node.unneeded.and_then(|timer| timer.run_down(problem.now, usual_wait(id)));
    });
    for (id, timer) in running {
        kube.nodes.update(id, |node| node.unneeded = Some(timer));
    }
}
