//! The nodes of a Kubernetes cluster: asks `packing::pods` which there should be, and turns its answer into events.
//!
//! [`promise`] says when a node counts as up, [`drains`] follows drains that come back, [`pools`] says what machines of
//! each pool are like, [`problem`] puts the question, [`answer`] carries the answer out, [`words`] says what waits and
//! why.

mod answer;
mod drains;
mod not_taken;
mod overhead;
mod pools;
mod problem;
mod promise;
mod rules;
mod words;

pub(crate) use drains::{follow_drains, remember_failed_drain};
pub(crate) use promise::Promises;

use super::carry_out::launch_part;
use crate::draft::Draft;
use crate::plan::{Severity, Subject};
use crate::reason::{HoldReason, Reason};
use crate::steps::overrides::hold_if_paused;
use ostler_lifecycle::{Event, StateName};
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{EndCause, Timestamp};
use ostler_packing::pods::{self, problem::Decision};

/// New records for nodes that pods need, drains for nodes that nothing needs, and drains taken back.
pub(crate) fn scale(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster, seen_at: Timestamp) {
    withdraw_resting(draft);
    pools::learn(draft, policy, cluster);
    problem::watch_readiness(draft, cluster);
    if let Some(unready) = policy.too_many_unready(cluster) {
        let nodes = u32::try_from(cluster.nodes.len()).unwrap_or(u32::MAX);
        draft.warn(Subject::Workload, Reason::TooManyUnready { unready, nodes });
    }
    not_taken::forget(draft, policy, cluster);
    // Pods that a node has not taken for long are placed anew, until each has a place that it may really get.
    loop {
        let seen = not_taken::avoided(draft, cluster);
        let question = problem::question(draft, policy, &seen);
        let decision = pods::decide(&question.problem);
        let again = not_taken::notice(draft, cluster, &question, &decision)
            || !policy.shadow && launch_part(draft, &decision.launches);
        if !again {
            not_taken::warn(draft, cluster);
            decided(draft, policy, &question, &decision, seen_at);
            return super::carry_out::quote(draft, decision.quote);
        }
    }
}

fn decided(
    draft: &mut Draft<'_>,
    policy: &KubePolicy,
    question: &problem::Question<'_>,
    decision: &Decision,
    seen_at: Timestamp,
) {
    draft.displaced = decision.displaced;
    words::report(draft, question, decision);
    rules::say_drained_first(draft, question, decision);
    problem::remember(draft, question, decision);
    if policy.shadow {
        words::shadow(draft, question, decision);
        draft.report.hold = Some(HoldReason::Shadow);
        draft.note(Subject::Workload, Severity::Info, Reason::WorkloadHeld { why: HoldReason::Shadow });
        return;
    }
    if hold_if_paused(draft) {
        return;
    }
    answer::carry_out(draft, question, decision, seen_at);
}

/// Launches that wait in the queue of a pool that rests would only hide the demand from other pools.
fn withdraw_resting(draft: &mut Draft<'_>) {
    for serial in draft.serials(|i| i.state().name() == StateName::Queued) {
        let pool = draft.instances[&serial].pool().clone();
        if draft.unavailable(&pool).is_some() {
            let cause = EndCause::PoolRefused;
            draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
        }
    }
}
