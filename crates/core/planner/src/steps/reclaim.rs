//! Drains the machines that their provider is about to terminate, such as spot instances with an interruption notice.
//!
//! The scaling policy sees such a machine as draining, so it has already launched a replacement if one is needed. This
//! step only picks the moment of the drain: when the replacement is up, or else when there is just enough time left
//! before the deadline. Polars workers cannot be drained, and are terminated instead.
//!
//! A *notice* is the provider's announcement, and a *voluntary* drain is one that Ostler chose, for example to save
//! money. A record is Ostler's stored state of one machine, and a `Serial` is its key.

use super::scale::execute;
use crate::draft::{Draft, Serial};
use crate::fleet;
use crate::kubernetes::offerings_suiting_pods_on;
use crate::memory::Timers;
use crate::plan::{Severity, Subject};
use crate::polars::snapshot_view::WorkerNames;
use crate::reason::Reason;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::kube::Pod;
use ostler_model::{DrainMotive, InstanceId, Millis, RemovalCause, Timestamp};

/// The least time that a busy Polars worker keeps running after a notice, in case Ostler's clock is ahead of the
/// provider's.
const POLARS_NOTICE_MIN: Millis = Millis::secs(120);

/// The time from the decision to drain a node to the eviction of its pods, including a margin.
const EVICTION_DELAY: Millis = Millis::secs(15);

/// Reports each machine with a termination notice, and starts its removal when that is due. If the machine is already
/// in a voluntary drain that may outlast the deadline, cancels that drain instead.
pub(crate) fn drain_reclaimed_machines(draft: &mut Draft<'_>, observed_at: Timestamp) {
    let known_notices = core::mem::take(&mut draft.memory.interruption_notices);
    keep_notices_of_unlisted_machines(draft, &known_notices);

    for serial in draft.serials_where(|record| draft.notices.termination_notice(record).is_some()) {
        let record = &draft.instances[&serial];
        let Some(notice) = draft.notices.termination_notice(record) else { continue };
        let id = record.id().clone();
        let noticed_at = known_notices.get(&id).copied().unwrap_or(draft.snapshot.now);
        draft.memory.interruption_notices.insert(id.clone(), noticed_at);

        let reason = Reason::EndAnnounced { at: notice.at, why: notice.reason.clone() };
        draft.note(Subject::Instance(id), Severity::Warning, reason.clone());

        // Scaling may be on hold for the whole workload, for example during a pause.
        let is_scaling_on_hold = draft.report.hold.is_some();
        let state = draft.instances[&serial].state();
        if state.removal_cause().is_some() {
            // A voluntary drain may wait for replacement pods until after the machine is gone. Cancel it, so that a
            // later plan starts a drain that respects the deadline.
            if !is_scaling_on_hold
                && is_urgent(draft, serial, notice.at, noticed_at)
                && has_unfinished_voluntary_drain(draft, serial)
            {
                draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
            }
            continue;
        }

        // The node of a starting machine may join and get work at any moment, so wait until it can be drained.
        let is_starting = fleet::stage(state.name()).is_starting();
        let should_remove = !is_scaling_on_hold
            && !is_starting
            && (is_urgent(draft, serial, notice.at, noticed_at)
                || runs_only_ray_workers(draft, serial)
                || is_replacement_ready(draft, serial, noticed_at));
        if should_remove {
            execute::start_removal(draft, serial, RemovalCause::Reclaimed, observed_at);
        } else {
            draft.explain(serial, reason);
        }
    }
}

/// Carries over the notices of machines that are not listed now. A listing that fails or omits a machine does not
/// withdraw its notice.
fn keep_notices_of_unlisted_machines(draft: &mut Draft<'_>, known_notices: &Timers<InstanceId>) {
    if known_notices.is_empty() {
        return;
    }
    let listed = WorkerNames::from_listings(&draft.snapshot.listings, &draft.snapshot.workload);
    for record in draft.instances.values() {
        if record.state().cloud_id().is_some()
            && !listed.has_machine_of(record)
            && let Some(&noticed_at) = known_notices.get(record.id())
        {
            draft.memory.interruption_notices.insert(record.id().clone(), noticed_at);
        }
    }
}

/// Whether the Kubernetes node is in a voluntary drain that still has pods to evict.
fn has_unfinished_voluntary_drain(draft: &Draft<'_>, serial: Serial) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return false };
    let State::Draining { node: Some(node), cause, .. } = draft.instances[&serial].state() else {
        return false;
    };

    let needs_eviction = |pod: &Pod| pod.node.as_ref() == Some(node) && pod.is_movable();
    DrainMotive::from_cause(*cause).is_discretionary() && cluster.pods.iter().any(needs_eviction)
}

/// Whether the removal cannot wait any longer. A notice without a `deadline` is never urgent.
fn is_urgent(draft: &Draft<'_>, serial: Serial, deadline: Option<Timestamp>, noticed_at: Timestamp) -> bool {
    let Some(deadline) = deadline else { return false };
    let now = draft.snapshot.now;
    if draft.snapshot.policy.polars().is_some() {
        // Polars workers are not drained, so they may run until the deadline.
        return deadline.max(noticed_at + POLARS_NOTICE_MIN) <= now;
    }
    deadline <= now + drain_lead_time(draft, serial, deadline.since(noticed_at))
}

/// Whether all pods to be moved off the Kubernetes node are Ray workers, and no drain of it has failed recently.
///
/// A drain only asks Ray workers to leave, and the sooner they stop taking work, the less of it is lost.
fn runs_only_ray_workers(draft: &Draft<'_>, serial: Serial) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return false };
    let Some(node) = draft.instances[&serial].state().node() else { return false };
    let mut pods =
        cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == Some(node)).peekable();
    pods.peek().is_some()
        && pods.all(|pod| pod.eviction.ray_worker.is_some())
        && draft.memory.kube.nodes.get(node).drain_failed_at.is_none()
}

/// How long before the deadline the drain must begin. Outside Kubernetes, that is the drain timeout (`drain_grace`).
/// `notice_period` is the time from the first sight of the notice to its deadline.
fn drain_lead_time(draft: &Draft<'_>, serial: Serial, notice_period: Millis) -> Millis {
    let drain_grace = draft.snapshot.policy.drain_grace;
    if draft.snapshot.kubernetes().is_none() {
        return drain_grace;
    }

    // Evicted pods have nowhere to run until the replacement is up, so most of a short notice is spent waiting for it.
    // With a notice of 120 s, the drain begins 30 s before the deadline, or earlier if the pods need longer to stop.
    let quarter_of_notice = Millis(notice_period.0 / 4);
    let usual_lead_time = drain_grace.min(quarter_of_notice);
    usual_lead_time.max(time_to_stop_pods(draft, serial))
}

/// The time that it takes to evict the node's pods and give each its termination grace period. Zero outside Kubernetes.
pub(super) fn time_to_stop_pods(draft: &Draft<'_>, serial: Serial) -> Millis {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return Millis(0) };
    let node = draft.instances[&serial].state().node();
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == node);
    let longest_grace = pods.map(|pod| pod.eviction.grace).max().unwrap_or_default();
    Millis(longest_grace.0.saturating_add(EVICTION_DELAY.0))
}

/// Whether the machine's work can move now, so that there is no reason to wait for the deadline.
fn is_replacement_ready(draft: &Draft<'_>, serial: Serial, noticed_at: Timestamp) -> bool {
    let record = &draft.instances[&serial];
    let node = record.state().node();

    // Keep the machine if a Polars query may run on it, or if a replacement may be impossible to get: some work of
    // departing machines fits nowhere else (`has_displaced_work`), or launches of this kind of machine keep failing.
    if draft.may_be_busy(serial, noticed_at)
        || draft.has_displaced_work
        || draft.active_backoff(record.offering()).is_some()
    {
        return false;
    }
    // After a failed drain, try again only when the deadline forces it.
    if node.is_some_and(|node| draft.memory.kube.nodes.get(node).drain_failed_at.is_some()) {
        return false;
    }

    // Wait for each machine that was launched since the notice and could take the work. `None` means any offering. An
    // offering is one kind of machine of a pool.
    let suitable_offerings = match (draft.snapshot.kubernetes(), node) {
        (Some((policy, cluster)), Some(node)) => {
            Some(offerings_suiting_pods_on(draft, policy, cluster, node))
        }
        _ => None,
    };
    let could_take_work = |other: &Instance| {
        suitable_offerings.as_ref().is_none_or(|suitable| {
            suitable.contains(other.offering()) || other.offering() == record.offering()
        })
    };
    let is_launched_since_notice =
        |other: &Instance| other.history().first().is_some_and(|created| created.at >= noticed_at);
    // Do not wait for a machine that has a notice itself, or for a launch that waits for a termination to free a limit.
    let is_starting_replacement = |other: &Instance| {
        fleet::stage(other.state().name()).is_starting()
            && could_take_work(other)
            && draft.notices.termination_notice(other).is_none()
            && is_launched_since_notice(other)
            && !draft.waits_for_room(other.serial())
    };
    !draft.instances.values().any(is_starting_replacement)
}
