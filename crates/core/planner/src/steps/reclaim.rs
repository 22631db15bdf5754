//! Machines that their provider will take away. The step `scale` has launched what replaces them; here they are drained, as
//! soon as that is up, and early enough before the end in any case.

use super::scale::carry_out;
use crate::draft::{Draft, Serial};
use crate::fleet;
use crate::kubernetes::could_take_pods_of;
use crate::plan::{Severity, Subject};
use crate::polars::target_status::Names;
use crate::reason::Reason;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::kube::Pod;
use ostler_model::{EndCause, Millis, Motive, NodeId, Timestamp};

/// A busy Polars worker runs at least this long after the announcement, in case our clock is ahead of the provider's.
const NOTICE_MIN: Millis = Millis::secs(120);

/// From the decision to drain a node to the eviction of its pods, with some time to spare.
const UNTIL_EVICTED: Millis = Millis::secs(15);

/// Running → DrainRequested for announced ends. Polars workers are terminated.
pub(crate) fn reclaim(draft: &mut Draft<'_>, seen_at: Timestamp) {
    let before = core::mem::take(&mut draft.memory.announced);
    if !before.is_empty() {
        // A listing that fails, or lacks the machine, does not take the notice back.
        let names = Names::of_listings(&draft.snapshot.listings, &draft.snapshot.workload);
        let unlisted = draft.instances.values().filter(|i| i.state().cloud().is_some() && !names.lists(i));
        *draft.memory.announced =
            unlisted.filter_map(|i| Some((i.id().clone(), *before.get(i.id())?))).collect();
    }
    for serial in draft.serials(|i| draft.notices.get(i).is_some()) {
        let (instance, now) = (&draft.instances[&serial], draft.snapshot.now);
        let (id, Some(notice)) = (instance.id().clone(), draft.notices.get(instance)) else { continue };
        let since = before.get(&id).copied().unwrap_or(now);
        draft.memory.announced.insert(id.clone(), since);
        let reason = Reason::EndAnnounced { at: notice.at, why: notice.reason.clone() };
        draft.note(Subject::Instance(id), Severity::Warning, reason.clone());
        if draft.instances[&serial].state().end_cause().is_some() {
            let may_drain = draft.report.hold.is_none() && is_urgent(draft, serial, notice.at, since);
            if may_drain && is_drained_by_choice(draft, serial) {
                draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
            }
            continue;
        }
        let may_go = draft.report.hold.is_none() && !may_come_up(draft, serial);
        let is_due = || {
            is_urgent(draft, serial, notice.at, since)
                || has_only_workers(draft, serial)
                || is_replaced(draft, serial, since)
        };
        if may_go && is_due() {
            carry_out::remove(draft, serial, EndCause::Reclaimed, seen_at);
        } else {
            draft.explain(serial, None, Some(reason));
        }
    }
}

/// Does a drain that Ostler chose still have pods to evict? It may wait for replicas beyond the machine's end, so it gives way
/// to one that knows the deadline.
fn is_drained_by_choice(draft: &Draft<'_>, serial: Serial) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return false };
    let State::Draining { node: Some(node), cause, .. } = draft.instances[&serial].state() else {
        return false;
    };

    let is_left = |pod: &Pod| pod.node.as_ref() == Some(node) && pod.is_movable();
    Motive::of(*cause).is_choice() && cluster.pods.iter().any(is_left)
}

/// A node may join and take work at any moment, and can be drained then.
fn may_come_up(draft: &Draft<'_>, serial: Serial) -> bool {
    fleet::stage(draft.instances[&serial].state().name()).is_coming()
}

/// Is there just enough time left to drain the node? Workers are not drained, and keep running to the end.
fn is_urgent(draft: &Draft<'_>, serial: Serial, at: Option<Timestamp>, since: Timestamp) -> bool {
    let (now, policy) = (draft.snapshot.now, &draft.snapshot.policy);
    at.is_some_and(|at| match policy.polars() {
        Some(_) => at.max(since + NOTICE_MIN) <= now,
        None => at <= now + time_to_drain(draft, serial, at.since(since)),
    })
}

/// A drain only asks Ray workers to leave, and the sooner they stop taking work, the less of it is lost.
fn has_only_workers(draft: &Draft<'_>, serial: Serial) -> bool {
    let node = draft.instances[&serial].state().node();
    let Some(((_, cluster), node)) = draft.snapshot.kubernetes().zip(node) else { return false };
    let mut pods =
        cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == Some(node)).peekable();
    pods.peek().is_some()
        && pods.all(|pod| pod.eviction.worker.is_some())
        && draft.memory.kube.nodes.get(node).drain_failed_at.is_none()
}

/// Evicted pods have nowhere to run until the replacement is up, so a short notice is spent on waiting for it.
fn time_to_drain(draft: &Draft<'_>, serial: Serial, notice: Millis) -> Millis {
    let longest = draft.snapshot.policy.drain_grace;
    if draft.snapshot.kubernetes().is_none() {
        return longest;
    }
    longest.min(Millis(notice.0 / 4)).max(time_to_stop(draft, serial))
}

/// How long before the end the pods of a node must be evicted to get their grace periods, whatever the drain's timeout is.
pub(super) fn time_to_stop(draft: &Draft<'_>, serial: Serial) -> Millis {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return Millis(0) };
    let node = draft.instances[&serial].state().node();
    let pods = cluster.pods.iter().filter(|pod| pod.is_movable() && pod.node.as_ref() == node);
    let grace = pods.map(|pod| pod.eviction.grace).max().unwrap_or_default();
    Millis(grace.0.saturating_add(UNTIL_EVICTED.0))
}

/// Is everything up that was launched since the end was announced and could take its work, and does nothing else speak for waiting?
fn is_replaced(draft: &Draft<'_>, serial: Serial, since: Timestamp) -> bool {
    let instance = &draft.instances[&serial];
    let offerings = draft.snapshot.kubernetes().zip(instance.state().node());
    let offerings =
        offerings.map(|((policy, cluster), node)| could_take_pods_of(draft, policy, cluster, node));
    let is_coming = |i: &Instance| {
        fleet::stage(i.state().name()).is_coming()
            && offerings.as_ref().is_none_or(|offerings| {
                offerings.contains(i.offering()) || i.offering() == instance.offering()
            })
            && draft.notices.get(i).is_none()
            && i.history().first().is_some_and(|born| born.at >= since)
            && !draft.waits_for_room(i.serial())
    };
    let failed = |node: &NodeId| draft.memory.kube.nodes.get(node).drain_failed_at.is_some();
    !draft.may_be_busy(serial, since)
        && !draft.displaced
        && draft.unavailable(instance.offering()).is_none()
        && !instance.state().node().is_some_and(failed)
        && !draft.instances.values().any(is_coming)
}
