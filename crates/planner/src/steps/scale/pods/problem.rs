//! Describes records, nodes and pools as a question for `packing::pods`.

use super::{outcome, pools, rules};
use crate::draft::{Draft, Serial};
use crate::fleet;
use crate::memory::TakenTurn;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{EndCause, InstanceId, LaunchCause, NodeId, PoolId, Price, Timestamp};
use ostler_packing::fleet::{MachineIx, Stage};
use ostler_packing::pods::problem::{Decision, Keep, Machine, PoolOption, Problem, Turn, WORK};

/// The question, and which record each of its machines is.
pub(super) struct Question<'a> {
    pub(super) problem: Problem<'a>,
    /// `None`: a node that is not ours.
    pub(super) serials: Vec<Option<Serial>>,
}

/// Asks what should be.
pub(super) fn question<'q>(draft: &Draft<'_>, policy: &'q KubePolicy, cluster: &'q Cluster) -> Question<'q> {
    let snapshot = draft.snapshot;
    let pools = pools::options(draft, cluster);
    let (machines, serials) = machines(draft, policy, cluster, &pools);
    let ours = machines.iter().filter(|machine| machine.pool.is_some()).filter_map(|machine| machine.node);
    let newest = ours.filter_map(|node| cluster.nodes.get(node)).map(|node| node.created_at).max();
    let is_recent = |i: &Instance| {
        let age = i.history().first().map(|born| snapshot.now.since(born.at));
        i.launched_for() == Some(LaunchCause::Demand) && age.is_some_and(|age| age < policy.cost.lifetime)
    };
    let records =
        machines.iter().zip(&serials).filter_map(|(one, serial)| Some((one, &draft.instances[&(*serial)?])));
    let growth = records.filter(|(_, record)| is_recent(record)).map(|(one, _)| one.price).sum();
    let mut problem = Problem {
        now: snapshot.now,
        cluster,
        policy,
        pools,
        machines,
        max_machines: snapshot.policy.max_workers.map(u64::from),
        allowances: draft.allowances(|_| true),
        quiet_until: newest.map(|at| at + policy.delay_after_add),
        stalled: false,
        steady_since: None,
        moves: draft.memory.kube.moves.clone(),
        growth,
        disruptions: draft.memory.kube.disruptions.clone(),
        work: WORK,
        turn: turn(draft),
    };
    rules::apply(&mut problem);
    outcome::recall(draft, &mut problem);
    Question { problem, serials }
}

fn machines(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    pools: &[PoolOption],
) -> (Vec<Machine>, Vec<Option<Serial>>) {
    let places: BTreeMap<&NodeId, usize> =
        cluster.nodes.iter().enumerate().map(|(n, x)| (&x.id, n)).collect();
    let by_cloud = nodes_by_cloud(draft, &places);
    let pool_places: BTreeMap<&PoolId, usize> = pools.iter().enumerate().map(|(n, x)| (&x.id, n)).collect();
    let replacing = replacing(draft);
    let under_way = &draft.memory.kube.replacing;
    let replaced: BTreeSet<&NodeId> = under_way.iter().flat_map(|replacing| &replacing.old).collect();
    // A node may have recovered since it was observed, so that time does not count against it.
    let unobserved = draft.snapshot.seen().map(|(_, at)| draft.snapshot.now.since(at)).unwrap_or_default();
    let mut known: BTreeSet<usize> = BTreeSet::new();
    let (mut machines, mut serials) = (Vec::new(), Vec::new());
    for instance in draft.instances.values().filter(|i| !i.state().name().is_final()) {
        let cloud = instance.state().cloud().map(|cloud| (instance.pool(), cloud.as_str()));
        let node = match instance.state().node() {
            Some(node) => places.get(node).copied(),
            None => cloud.and_then(|(_, cloud)| by_cloud.get(cloud)).copied(),
        };
        known.extend(node);
        let pool = pool_places.get(instance.pool()).copied();
        let price = pool.and_then(|pool| pools.get(pool)).map_or(Price::ZERO, |pool| pool.price);
        machines.push(Machine {
            name: node.map_or_else(
                || Arc::from(instance.id().as_str()),
                |node| Arc::from(cluster.nodes[node].id.as_str()),
            ),
            pool,
            stage: match (stage(draft, instance, node), pool.and_then(|pool| pools.get(pool)), node) {
                (Stage::Up, Some(pool), Some(node))
                    if pools::may_settle(draft, policy, cluster, &cluster.nodes[node], &pool.template) =>
                {
                    Stage::Installing
                }
                (stage, ..) => stage,
            },
            node,
            price,
            outdated: is_outdated(draft, instance),
            keep: keep(draft, policy, instance, node.map(|node| &cluster.nodes[node])),
            unneeded_since: instance
                .state()
                .node()
                .and_then(|node| draft.memory.kube.unneeded_since.get(node).copied()),
            was_used: instance.state().node().is_some_and(|node| draft.memory.kube.used.contains(node)),
            unready_since: node
                .and_then(|node| draft.memory.kube.unready_since.get(&cluster.nodes[node].id))
                .map(|&since| since + unobserved),
            launched_at: instance.launched_for().and(instance.history().first()).map(|first| first.at),
            replaces: replacing.contains(instance.id()),
            replaced: instance.state().node().is_some_and(|node| replaced.contains(node)),
            leaving_for: leaving_for(instance).filter(|_| draft.notices.get(instance).is_none()),
            seats: draft.memory.kube.seats.get(instance.id()).cloned().unwrap_or_default(),
        });
        serials.push(Some(instance.serial()));
    }
    for (n, node) in cluster.nodes.iter().enumerate().filter(|(n, _)| !known.contains(n)) {
        machines.push(not_ours(n, node));
        serials.push(None);
    }
    (machines, serials)
}

/// Where the node of each machine is, by the provider's id of the machine.
fn nodes_by_cloud<'a>(draft: &Draft<'a>, places: &BTreeMap<&NodeId, usize>) -> BTreeMap<&'a str, usize> {
    let nodes = draft.snapshot.seen().map(|(state, _)| state.nodes.as_slice()).unwrap_or_default();
    let found = nodes.iter().filter_map(|node| Some((node.cloud.as_ref()?.as_str(), *places.get(&node.id)?)));
    found.collect()
}

fn replacing(draft: &Draft<'_>) -> BTreeSet<InstanceId> {
    draft.memory.kube.replacing.iter().flat_map(|replacing| replacing.new.iter().cloned()).collect()
}

fn stage(draft: &Draft<'_>, instance: &Instance, node: Option<usize>) -> Stage {
    let configured = draft.pool(instance.pool()).is_some();
    let stage = draft.stage(instance);
    let counts = match stage {
        Stage::Queued => configured,
        // Of a pool that was gone before anything was known of it we do not know what it will be like.
        _ if stage.is_coming() => configured || draft.memory.known_pools.contains_key(instance.pool()),
        _ => node.is_some(),
    };
    if counts { stage } else { Stage::Ending }
}

/// Machines of a pool that is no longer configured are always outdated.
fn is_outdated(draft: &Draft<'_>, instance: &Instance) -> bool {
    draft
        .pool(instance.pool())
        .is_none_or(|pool| draft.snapshot.policy.replace_outdated && fleet::is_outdated(instance, pool))
}

fn keep(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    instance: &Instance,
    node: Option<&KubeNode>,
) -> Option<Keep> {
    let now: Timestamp = draft.snapshot.now;
    let failed = |node: &KubeNode| {
        (draft.memory.kube.drain_failed.elapsed(&node.id, now)? < policy.delay_after_failure)
            .then_some(Keep::DrainFailed)
    };
    let held = |node: &KubeNode| node.held.as_ref().map(|_| Keep::Held);
    if !draft.is_seen(instance.pool()) || !draft.has_provider(instance.pool()) {
        return Some(Keep::Unseen);
    }
    if draft.memory.overrides.protected.contains(instance.id()) {
        return Some(Keep::Held);
    }
    if draft.notices.cannot_end(instance) {
        return Some(Keep::CannotRemove);
    }
    // It cannot be drained before the next observation, so its pods must not take the room of others.
    if is_outdated(draft, instance)
        && !draft.is_observed(instance)
        && instance.state().name() == StateName::Running
    {
        return Some(Keep::Coming);
    }
    node.and_then(|node| held(node).or_else(|| failed(node)))
}

/// Why the machine is draining, if that can be cancelled. Drains for a limit or a new configuration are not cancelled
/// to make room for pods.
fn leaving_for(instance: &Instance) -> Option<EndCause> {
    use EndCause::{Consolidated, Idle, Underused};
    let leaving = matches!(instance.state().name(), StateName::DrainRequested | StateName::Draining);
    let cause = instance.state().end_cause().filter(|_| leaving)?;
    matches!(cause, Idle | Underused | Consolidated).then_some(cause)
}

fn not_ours(n: usize, node: &KubeNode) -> Machine {
    Machine {
        name: Arc::from(node.id.as_str()),
        pool: None,
        stage: if node.draining { Stage::Draining } else { Stage::Up },
        node: Some(n),
        price: Price::ZERO,
        outdated: false,
        keep: Some(Keep::NotOurs),
        unneeded_since: None,
        was_used: false,
        unready_since: None,
        launched_at: None,
        replaces: false,
        replaced: false,
        leaving_for: None,
        seats: Vec::new(),
    }
}

/// Remembers which nodes are not ready. Only time that Ostler has observed counts, so it waits in full after a restart
/// with a new store.
pub(super) fn watch_readiness(draft: &mut Draft<'_>, cluster: &Cluster) {
    let now = draft.snapshot.now;
    let (timers, unready) =
        (&mut draft.memory.kube.unready_since, cluster.nodes.iter().filter(|node| !node.ready));
    timers.observe(unready.clone().map(|node| node.id.clone()), now);
    // It may have been ready in between.
    for node in unready.filter(|node| node.ready_since <= now) {
        timers.entry(node.id.clone()).and_modify(|since| *since = node.ready_since.max(*since));
    }
}

/// Where this plan begins.
fn turn(draft: &Draft<'_>) -> Turn {
    let Some(taken) = &draft.memory.kube.turn else { return Turn::default() };
    if taken.at == draft.snapshot.now { taken.from.clone() } else { taken.next.clone() }
}

/// Updates the memory: since when nodes are unneeded, and what is over.
pub(super) fn remember(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) {
    let now = draft.snapshot.now;
    let node_of = |machine: &MachineIx| {
        let machine = &question.problem.machines[*machine];
        let node = question.problem.cluster.nodes.get(machine.node?)?;
        machine.pool.is_some().then(|| node.id.clone())
    };
    let kube = &mut draft.memory.kube;
    let was_used = core::mem::replace(&mut kube.used, decision.used.iter().filter_map(node_of).collect());
    kube.unneeded_since.retain(|node, _| !was_used.contains(node) || kube.used.contains(node));
    kube.unneeded_since.observe(decision.unneeded.iter().filter_map(node_of), now);
    let nodes: BTreeSet<&NodeId> = question.problem.cluster.nodes.iter().map(|node| &node.id).collect();
    let wait = question.problem.policy.delay_after_failure;
    draft.memory.kube.drain_failed.retain(|node, at| nodes.contains(node) && now.since(*at) < wait);
    let budgets = &question.problem.policy.budgets;
    draft.memory.kube.disruptions.retain(|drain| budgets.iter().any(|budget| budget.counts(drain, now)));
    let (from, next) = (question.problem.turn.clone(), decision.turn.clone());
    let all_seen = from == Turn::default() && next == Turn::default();
    draft.memory.kube.turn = (!all_seen).then_some(TakenTurn { at: now, from, next });
}

/// Ends replacements whose old nodes make up a minimum, or whose pods have no place any more. Returns whether there were any.
pub(super) fn end_void_replacements(
    draft: &mut Draft<'_>,
    question: &Question<'_>,
    decision: &Decision,
) -> bool {
    let problem = &question.problem;
    let leaving = decision.kept.iter().filter(|(_, keep)| *keep == Keep::Leaving).map(|(n, _)| n);
    let going = decision.unneeded.iter().chain(leaving).filter_map(|&n| problem.machines[n].node);
    let going: BTreeSet<NodeId> = going.map(|node| problem.cluster.nodes[node].id.clone()).collect();
    let is_starting = problem.machines.iter().any(|new| new.replaces && new.stage.is_coming());
    let replacing = &mut draft.memory.kube.replacing;
    let before = replacing.len();
    replacing.retain(|one| is_starting || !one.old.is_disjoint(&going));
    replacing.len() < before
}

/// Ends replacements whose old nodes are gone, whose new machines all failed, or that took too long.
pub(super) fn forget_replacements(draft: &mut Draft<'_>, cluster: &Cluster, policy: &KubePolicy) {
    if draft.memory.kube.replacing.is_empty() {
        return;
    }
    let alive = draft.instances.values().filter(|i| !i.state().name().is_final());
    let there = alive.clone().filter(|i| draft.notices.stage(i) != Stage::Ending);
    let mut nodes: BTreeSet<NodeId> = there.filter_map(|i| i.state().node().cloned()).collect();
    nodes = cluster.nodes.iter().filter_map(|node| nodes.take(&node.id)).collect();
    let alive: BTreeSet<InstanceId> = alive.map(|i| i.id().clone()).collect();
    let timeouts = &draft.snapshot.policy.timeouts;
    let longest = timeouts.request.0 + timeouts.allocate.0 + draft.snapshot.policy.drain_grace.0;
    let longest = longest.saturating_add(policy.unneeded.0).saturating_add(policy.delay_after_add.0);
    let now = draft.snapshot.now;
    draft.memory.kube.replacing.retain(|replacing| {
        now.since(replacing.since).0 < longest
            && replacing.old.iter().any(|node| nodes.contains(node))
            && replacing.new.iter().any(|instance| alive.contains(instance))
    });
}
