//! Counts the drains that budgets limit over time, and explains renewals.

use super::problem::Question;
use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::EndCause;
use ostler_model::kube::Disruption;
use ostler_scaling::decision::Removal;
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::kubernetes::problem::{Decision, Problem};

/// Drains that are remembered: each node of the largest clusters once.
const DISRUPTIONS_MAX: usize = 10_000;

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
