//! What the settings of single pools and budgets over time add to the question.

use super::problem::Question;
use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::Disruption;
use ostler_model::{EndCause, Pool, PoolName};
use ostler_scaling::decision::Removal;
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes::problem::{Decision, Keep, Problem};

/// Drains that are remembered: each node of the largest clusters once.
const DISRUPTIONS_MAX: usize = 10_000;

pub(super) fn apply(problem: &mut Problem<'_>) {
    let machines = (0..problem.machines.len()).map(MachineIx);
    let rollouts: BTreeMap<_, _> = machines.clone().filter_map(|machine| rollout(problem, machine)).collect();
    for n in machines {
        let Some(rules) = problem.rules(n) else { continue };
        let rollout = pool_of(problem, n).and_then(|pool| rollouts.get(pool)).cloned();
        let expired = problem.is_expired(n);
        let machine = &mut problem.machines[n];
        machine.outdated |= expired;
        machine.keep = machine.keep.take().or(rules.keep.then_some(Keep::Off)).or(rollout);
    }
}

/// Lowers the maximums that pending pods may not use up. It never falls below the nodes that a pool has.
pub(super) fn reserve_room(problem: &mut Problem<'_>) {
    for (name, rules) in
        problem.policy.pools.iter().filter(|(_, rules)| rules.is_suspended || rules.renewal_room.is_some())
    {
        let members = (0..problem.machines.len())
            .map(MachineIx)
            .filter(|&n| pool_of(problem, n).is_some_and(|pool| pool.as_str() == name.as_str()));
        let members: Vec<_> =
            members.map(|n| &problem.machines[n]).filter(|one| one.stage <= Stage::Up).collect();
        let size = members.len() as u32;
        let due = members.iter().filter(|one| one.outdated).count() as u32;

        let reserved =
            if rules.is_suspended { u32::MAX } else { rules.renewal_room.unwrap_or(0).saturating_sub(due) };
        let lower = |max: u32| max.saturating_sub(reserved).max(size).min(max);

        let mut shared = None;
        for offering in
            problem.offerings.iter_mut().filter(|one| one.pool.name.as_str() == name.as_str() && !one.gone)
        {
            let Some(max) = offering.pool.max else {
                offering.max = lower(offering.max);
                continue;
            };
            let lowered = || Arc::new(Pool { max: Some(lower(max)), ..Pool::clone(&offering.pool) });
            offering.pool = shared.get_or_insert_with(lowered).clone();
        }
    }
}

fn pool_of<'p>(problem: &'p Problem<'_>, machine: MachineIx) -> Option<&'p PoolName> {
    Some(&problem.offerings[problem.machines[machine].offering?].pool.name)
}

/// The pool that this machine shows to be in a rollout.
fn rollout(problem: &Problem<'_>, machine: MachineIx) -> Option<(PoolName, Keep)> {
    let (keys, record) = (&problem.rules(machine)?.rollout_taints, &problem.machines[machine]);
    let taints = &problem.cluster.nodes.get(record.node?)?.taints;
    let taint = keys.iter().find(|key| taints.iter().any(|taint| taint.key == **key))?.clone();
    Some((pool_of(problem, machine)?.clone(), Keep::Rollout { node: record.name.clone(), taint }))
}

/// Remembers a drain that has just begun, if a budget counts it.
pub(super) fn count_drain(draft: &mut Draft<'_>, problem: &Problem<'_>, removal: &Removal) {
    let budgets = &problem.policy.budgets;
    let node = problem.machines[removal.machine].node.and_then(|node| problem.cluster.nodes.get(node));
    let label = |key: &Arc<str>| Some((key.clone(), node?.labels.get(key)?.clone()));
    let keys = budgets.iter().flat_map(|budget| budget.per.iter().chain(budget.labels.keys()));
    let labels = keys.filter_map(label).collect();
    let drain = Disruption { at: problem.now, reason: removal.cause.into(), labels };
    if budgets.iter().any(|budget| budget.counts(&drain, problem.now)) {
        let drains = &mut draft.memory.kube.recent_drains;
        drains.push(drain);
        drains.drain(..drains.len().saturating_sub(DISRUPTIONS_MAX));
    }
}

/// Explains nodes that are being replaced while their pods have no place.
pub(super) fn say_drained_first(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) {
    if !decision.displaced && decision.unplaced.is_empty() {
        return;
    }
    for (n, serial) in question.serials.iter().enumerate() {
        let drains_first = question.problem.rules(MachineIx(n)).is_some_and(|rules| rules.drain_first);
        let Some(serial) = serial.filter(|_| drains_first) else { continue };
        let instance = &draft.instances[&serial];
        if let Some(cause @ (EndCause::Outdated | EndCause::Expired | EndCause::Broken)) =
            instance.state().end_cause()
        {
            draft.note(
                Subject::Instance(instance.id().clone()),
                Severity::Info,
                Reason::DrainedFirst { cause },
            );
            draft.explain(serial, None, Some(Reason::DrainedFirst { cause }));
        }
    }
}

/// Journals why providers want nodes renewed.
pub(super) fn say_outdated(draft: &mut Draft<'_>) {
    let outdated =
        draft.instances.values().filter_map(|one| Some((one.id().clone(), draft.notices.why_outdated(one)?)));

    for (id, why) in outdated.collect::<Vec<_>>() {
        draft.note(Subject::Instance(id), Severity::Info, Reason::RenewalDue { why: why.into() });
    }
}
