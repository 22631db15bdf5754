//! The nodes of a Kubernetes cluster: asks `scaling::kubernetes` which there should be, and turns its answer into events.
//!
//! [`scale`] lists the steps, and `docs/internals/kubernetes-planner.md` explains them.

mod answer;
mod bounces;
mod changes;
mod doubts;
mod drains;
mod expected;
mod failed_drains;
pub(crate) mod headroom;
mod learn;
mod machines;
mod not_taken;
mod offerings;
mod overhead;
mod problem;
mod promise;
mod remember;
mod repair;
mod rules;
mod together;
pub(crate) mod veto;
mod words;
pub(crate) mod zones;

pub(crate) use drains::{follow_accepted_drain, follow_drains, remember_failed_drain, stop_vetoed_drains};
pub(crate) use offerings::could_take_pods_of;
pub(crate) use promise::Promises;

use crate::draft::{Draft, Serial};
use crate::evidence::departed;
use crate::evidence::partition::Partition;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::steps::overrides::hold_if_paused;
use crate::supply::minimum;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_lifecycle::Event;
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{EndCause, NodeId, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes;
use ostler_scaling::kubernetes::problem::{Decision, Keep};
use ostler_scaling::supply::Supply;

/// How often one plan may start its decision again. The next plan makes any further revisions.
///
/// A pod that the scheduler places nowhere needs one revision for each node that is not Ostler's.
const REVISIONS_MAX: usize = 32;

/// New records for nodes that pods need, drains for nodes that nothing needs, and drains taken back.
pub(crate) fn scale(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster, seen_at: Timestamp) {
    let broken = repair::watch(draft, policy, cluster);
    doubts::judge_new_nodes(draft, policy, cluster);
    learn::from_ready_nodes(draft, policy, cluster);
    failed_drains::review(draft, policy, cluster);
    remember::watch_readiness(draft, cluster);
    departed::review(draft, cluster);
    if let Some(Partition { lost, nodes }) = draft.memory.kube.partition {
        draft.warn(Subject::Workload, Reason::TooManyUnready { unready: lost, nodes });
    }
    let mut stalled = changes::advance(draft, cluster, policy);
    not_taken::forget(draft, policy, cluster);
    let auto_headroom = headroom::wanted(draft, policy, cluster, seen_at);

    // A round that changes the records or the memory has outdated its own question, so another round follows.
    for revisions_left in (0..=REVISIONS_MAX).rev() {
        let seen = not_taken::avoided(draft, cluster);
        let question = problem::question(draft, policy, &seen, &broken, &auto_headroom);

        let may_revise = revisions_left > 0;
        if may_revise && revise_before_deciding(draft, &question, &mut stalled) {
            continue;
        }
        let decision = kubernetes::decide(&question.problem);
        if may_revise && revise_after_deciding(draft, cluster, &question, &decision) {
            continue;
        }

        not_taken::warn(draft, cluster);
        report_and_carry_out(draft, &question, &decision, &broken, seen_at);
        return crate::steps::scale::carry_out::quote(draft, decision.quote);
    }
}

/// Remembers stalled replacements, or else withdraws launches above a maximum. Returns whether it changed anything.
fn revise_before_deciding(
    draft: &mut Draft<'_>,
    question: &problem::Question<'_>,
    stalled: &mut BTreeSet<NodeId>,
) -> bool {
    if !stalled.is_empty() {
        bounces::notice_stall(draft, &question.problem, &core::mem::take(stalled));
        return true;
    }
    withdraw_surplus(draft, question)
}

/// Ends useless replacements, or else remembers nodes that do not take their pods. Returns whether it changed anything.
fn revise_after_deciding(
    draft: &mut Draft<'_>,
    cluster: &Cluster,
    question: &problem::Question<'_>,
    decision: &Decision,
) -> bool {
    changes::abandon_needed(draft, question, decision)
        || not_taken::notice(draft, cluster, question, decision)
}

fn report_and_carry_out(
    draft: &mut Draft<'_>,
    question: &problem::Question<'_>,
    decision: &Decision,
    broken: &repair::Broken,
    seen_at: Timestamp,
) {
    draft.displaced = decision.displaced;
    words::report(draft, question, decision);
    headroom::warn(draft, decision);
    rules::say_drained_first(draft, question, decision);
    rules::say_outdated(draft);
    remember::after_decision(draft, question, decision);
    if question.problem.policy.shadow {
        let mut decision = decision.clone();
        decision.launches.extend(minimum::lacking(draft, &decision.launches, &[]));
        words::shadow(draft, question, &decision);
        return;
    }
    if hold_if_paused(draft) {
        return;
    }
    words::closed(draft, question, decision);
    broken.close(draft, question);
    answer::carry_out(draft, question, decision, seen_at);
    for launch in minimum::lacking(draft, &[], &kept_for_a_minimum(question, decision)) {
        crate::steps::scale::carry_out::launch(draft, &launch);
    }
    doubts::try_a_pool(draft, &question.problem, decision);
}

fn kept_for_a_minimum(question: &problem::Question<'_>, decision: &Decision) -> Vec<Serial> {
    let kept = decision
        .kept
        .iter()
        .filter(|(machine, why)| *why == Keep::Min && !decision.with_headroom.contains(machine));
    kept.filter_map(|&(machine, _)| question.serials[machine]).collect()
}

/// Withdraws launches in an offering that has filled up since, for example with adopted machines. Returns whether there were any.
fn withdraw_surplus(draft: &mut Draft<'_>, question: &problem::Question<'_>) -> bool {
    let offerings = &draft.snapshot.offerings;
    let machines = || question.problem.machines.iter().zip(&question.serials);
    if machines().all(|(machine, _)| machine.stage != Stage::Queued) {
        return false;
    }

    let mut supply =
        Supply::new(offerings.iter().map(|offering| offering.max.into()), None).in_pools(&draft.pools);
    let mut queued = Vec::new();
    for (machine, serial) in machines() {
        let Some(offering) = machine.offering.filter(|&offering| offering.0 < offerings.len()) else {
            continue;
        };
        let is_ready = machine.stage == Stage::Up && machine.unready_since.is_none();
        match serial {
            Some(serial) if machine.stage == Stage::Queued => queued.push((offering, *serial)),
            _ => supply.take(offering, (is_ready || machine.stage.is_coming()).into()),
        }
    }

    let mut any = false;
    for (offering, serial) in queued {
        if supply.take_up_to(offering, 1) == 0 {
            let cause = EndCause::MaxPerPool;
            draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
            any = true;
        }
    }
    any
}
