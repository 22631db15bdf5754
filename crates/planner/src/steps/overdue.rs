//! Handles records that have been in a state for too long. The rules and defaults are those of Ray 2.60.0.

use crate::draft::{Draft, Serial};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use crate::supply::health::backoff;
use alloc::collections::BTreeMap;
use ostler_lifecycle::{Event, StateName, due_effect};
use ostler_model::kube::Pod;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Failure, FailureClass, Millis, Node, NodeStatus, PoolId, Timeouts,
    Timestamp,
};

/// Moves each overdue record on.
pub(crate) fn overdue(draft: &mut Draft<'_>) {
    let timeouts = draft.snapshot.policy.timeouts.clone();
    let blind = sees_few_nodes(draft);
    let waiting = draft.serials(|i| !i.state().name().is_final() && i.state().name() != StateName::Running);
    if waiting.is_empty() {
        return;
    }
    let started = started(draft);
    for serial in waiting {
        let instance = &draft.instances[&serial];
        if blind && instance.state().name() == StateName::Allocated {
            continue;
        }
        // Whatever the listing would have shown, a provider that cannot be listed did not get to show it.
        let listed_at = draft.looked_at(instance.pool());
        let judged_by_listing = matches!(
            instance.state().name(),
            StateName::Requested | StateName::Allocated | StateName::Terminating
        );
        if judged_by_listing && listed_at.is_none() {
            continue;
        }
        // A repeated effect may still be waiting for its turn.
        let asked_at = due_effect(instance).map_or(instance.since(), |effect| effect.not_before);
        let mut after = draft.snapshot.now.since(asked_at);
        // The machine may have appeared since the last listing, and another attempt would make a second one.
        if instance.state().name() == StateName::Requested {
            after = listed_at.map_or(Millis(0), |listed_at| listed_at.since(asked_at));
        }
        // A node may have come up since the last look, and have work; or its machine may have got another id.
        if instance.state().name() == StateName::Allocated {
            let seen = draft.snapshot.seen().map(|(_, seen_at)| seen_at).min(listed_at);
            after = seen.map_or(Millis(0), |seen_at| seen_at.since(asked_at));
            match instance.state().cloud().and_then(|cloud| started.get(&(cloud, instance.pool()))) {
                Some(None) => continue,
                Some(Some(at)) => after = after.min(draft.snapshot.now.since(*at)),
                None => {}
            }
        }
        help(draft, serial, after, &timeouts);
    }
}

/// When the machines started that may have waited in a queue of their provider; `None` for those that still wait.
fn started<'a>(draft: &Draft<'a>) -> BTreeMap<(&'a CloudId, &'a PoolId), Option<Timestamp>> {
    let listings = &draft.snapshot.listings;
    let machines = listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
    let start = |machine: &'a CloudInstance| match machine.phase {
        CloudPhase::Queued => Some(((&machine.id, &machine.pool), None)),
        _ => machine.created_at.map(|at| ((&machine.id, &machine.pool), Some(at))),
    };
    machines.filter_map(start).collect()
}

/// Are so many nodes of a Kubernetes cluster not ready that a new one cannot be blamed for it?
fn sees_few_nodes(draft: &Draft<'_>) -> bool {
    let kubernetes = draft.snapshot.kubernetes();
    kubernetes.is_some_and(|(policy, cluster)| policy.too_many_unready(cluster).is_some())
}

/// The most doublings: from four minutes to half an hour.
const DOUBLINGS: u32 = 3;

/// How long the node of this record may take to start. If slow machines were always given up after the same time, they
/// would be replaced for ever.
fn start_limit(draft: &Draft<'_>, serial: Serial, timeouts: &Timeouts) -> Millis {
    let pool = draft.instances[&serial].pool();
    let limit = draft.snapshot.policy.start_timeouts.get(pool).unwrap_or(&timeouts.allocate);
    let late = draft.memory.pools.get(pool).map_or(0, |memory| memory.late);
    backoff(*limit, 1 + late.min(DOUBLINGS), Millis(u64::MAX))
}

fn help(draft: &mut Draft<'_>, serial: Serial, after: Millis, timeouts: &Timeouts) {
    let timeouts = &Timeouts { allocate: start_limit(draft, serial, timeouts), ..timeouts.clone() };
    match draft.instances[&serial].state().name() {
        StateName::Requested if after > timeouts.request => ask_again(draft, serial, after, timeouts),
        StateName::Allocated if after > timeouts.allocate && draft.is_protected(serial) => {
            let id = draft.instances[&serial].id().clone();
            draft.note(Subject::Instance(id), Severity::Warning, Reason::KeptUnready { after });
        }
        StateName::Allocated
            if after > timeouts.allocate
                && let Some(node) = takes_pods(draft, serial) =>
        {
            stay_as_it_is(draft, serial, node, after);
        }
        StateName::Allocated
            if after > timeouts.allocate
                && let Some(node) = draft.possible_node(serial) =>
        {
            let (id, reason) = (draft.instances[&serial].id().clone(), Reason::NodeUnmatched { node });
            draft.explain(serial, None, Some(reason.clone()));
            draft.warn(Subject::Instance(id), reason);
        }
        // A node whose status we do not know is there, and may be at work.
        StateName::Allocated if after > timeouts.allocate && !has_odd_node(draft, serial) => {
            let instance = &draft.instances[&serial];
            let memory = draft.memory.pools.entry(instance.pool().clone()).or_default();
            // Machines that started together are late once.
            memory.late += u32::from(memory.timed_out_at.is_none_or(|at| at <= instance.since()));
            memory.timed_out_at = Some(draft.snapshot.now);
            draft.apply(serial, Event::AllocationTimedOut, Reason::NodeNeverJoined { after });
        }
        StateName::Installing if after > timeouts.install => {
            let failure = overdue_failure("preparing the machine", after);
            draft.apply(serial, Event::InstallFailed { failure }, Reason::InstallOverdue { after });
        }
        StateName::DrainRequested if after > timeouts.drain_request => {
            draft.apply(serial, Event::DrainCancelled, Reason::DrainOverdue { after });
        }
        StateName::Terminating if after > timeouts.terminate => {
            let failure = overdue_failure("ending the machine", after);
            draft.apply(serial, Event::TerminationFailed { failure }, Reason::TerminationOverdue { after });
        }
        _ => {}
    }
}

/// The node on its machine, if pods already run on it.
fn takes_pods<'a>(draft: &Draft<'a>, serial: Serial) -> Option<&'a Node> {
    let cloud = draft.instances.get(&serial)?.state().cloud()?;
    let (state, _) = draft.snapshot.seen()?;
    let node = state.nodes.iter().find(|node| node.cloud.as_ref() == Some(cloud))?;
    let mut pods = state.cluster.as_ref()?.pods.iter();
    let works = |pod: &Pod| pod.node.as_ref() == Some(&node.id) && pod.is_movable();
    pods.any(works).then_some(node)
}

/// The node lacks something that its pool declares, but is not terminated under its pods. It is used as it is, and
/// other pools come first.
fn stay_as_it_is(draft: &mut Draft<'_>, serial: Serial, node: &Node, after: Millis) {
    let (id, pool) = (draft.instances[&serial].id().clone(), draft.instances[&serial].pool().clone());
    if matches!(node.status, NodeStatus::Running | NodeStatus::Idle) {
        super::nodes::joined(draft, serial, node);
    } else {
        draft.note(Subject::Instance(id), Severity::Warning, Reason::KeptUnready { after });
    }
    draft.memory.pools.entry(pool).or_default().timed_out_at = Some(draft.snapshot.now);
}

fn has_odd_node(draft: &Draft<'_>, serial: Serial) -> bool {
    let cloud = draft.instances[&serial].state().cloud();
    let odd = |node: &Node| node.cloud.as_ref() == cloud && draft.is_odd(&node.id);
    !draft.odd.is_empty() && draft.snapshot.seen().is_some_and(|(state, _)| state.nodes.iter().any(odd))
}

/// A machine that comes late from the old attempt is claimed or adopted, see `machines`.
fn ask_again(draft: &mut Draft<'_>, serial: Serial, after: Millis, timeouts: &Timeouts) {
    let attempt = draft.instances[&serial].attempt();
    if attempt <= timeouts.request_retries {
        draft.apply(serial, Event::LaunchRequeued, Reason::LaunchUnanswered { after, attempt });
    } else {
        let failure = overdue_failure("the launch", after);
        draft.apply(serial, Event::LaunchFailed { failure }, Reason::LaunchGivenUp { attempts: attempt });
    }
}

fn overdue_failure(what: &str, after: Millis) -> Failure {
    Failure::new(FailureClass::Transient, alloc::format!("{what} was not done after {after}"))
}
