//! Describes records, nodes and offerings as a question for `scaling::kubernetes`.

use super::{bounces, failed_drains, learn, offerings, rules};
use crate::draft::{Draft, Serial};
use crate::fleet;
use crate::memory::UnneededTimer;
use crate::memory::{KubeMemory, TakenTurn};
use crate::steps::scale::trials;
use crate::supply::{minimum, places};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{Cluster, KubeNode, KubePolicy};
use ostler_model::{
    ChangeIx, EndCause, LaunchCause, NodeId, Offering, OfferingId, OfferingIx, Price, Timestamp,
};
use ostler_scaling::fleet::{MachineIx, Stage};
use ostler_scaling::kubernetes::problem::{Decision, Keep, Machine, OfferingOption, Problem, Turn};
use ostler_scaling::kubernetes::tuning::Tuning;
use ostler_scaling::markets::Markets;

/// The store holds the accounts of only so many nodes, which are those that overspend the most.
const ACCOUNTS_MAX: usize = 1_000;

/// The question, and which record each of its machines is.
pub(super) struct Question<'a> {
    pub(super) problem: Problem<'a>,
    /// `None`: a node that is not ours.
    pub(super) serials: Vec<Option<Serial>>,
}

/// Asks what should be.
pub(super) fn question<'q>(draft: &Draft<'_>, policy: &'q KubePolicy, cluster: &'q Cluster) -> Question<'q> {
    let snapshot = draft.snapshot;
    let mut offerings = offerings::options(draft, cluster);
    if cluster.pods.iter().any(|pod| pod.waits())
        && Tuning::without(&policy.ablated_rules).saves_the_last_places
    {
        for offering in places::too_small(draft) {
            offerings[offering].recently_failed = true;
        }
    }

    let (machines, serials) = machines(draft, policy, cluster, &offerings);
    let ours =
        machines.iter().filter(|machine| machine.offering.is_some()).filter_map(|machine| machine.node);
    let newest = ours.filter_map(|node| cluster.nodes.get(node)).map(|node| node.created_at).max();
    let is_recent = |i: &Instance| {
        let age = i.history().first().map(|born| snapshot.now.since(born.at));
        i.launched_for() == Some(LaunchCause::Demand) && age.is_some_and(|age| age < policy.cost.lifetime)
    };
    let is_growing = draft.instances.values().any(|i| !i.state().name().is_final() && is_recent(i));
    let mut problem = Problem {
        max_machines: snapshot.policy.max_workers.map(u64::from),
        allowances: draft.allowances(|_| true),
        markets: Markets::of(&snapshot.offerings, snapshot.policy.max_spot_share),
        quiet_until: newest.map(|at| at + policy.delay_after_add),
        too_many_unready: draft.memory.kube.partition.is_some(),
        moves: draft.memory.kube.moves(),
        is_growing,
        disruptions: draft.memory.kube.recent_drains.clone(),
        turn: turn(draft),
        ..Problem::new(snapshot.now, cluster, policy, offerings, machines)
    };
    // Without deletion costs, a node does not become empty by itself, so a longer wait would only cost money.
    if !policy.deletion_costs || snapshot.seen().is_some_and(|(state, _)| state.refuses_deletion_costs) {
        problem.tuning.longest_wait = 0;
    }

    rules::apply(&mut problem);
    bounces::recall(draft, &mut problem);
    Question { problem, serials }
}

fn machines(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    cluster: &Cluster,
    offerings: &[OfferingOption],
) -> (Vec<Machine>, Vec<Option<Serial>>) {
    let places: BTreeMap<&NodeId, usize> =
        cluster.nodes.iter().enumerate().map(|(n, x)| (&x.id, n)).collect();
    let by_cloud = nodes_by_cloud(draft, &places);
    let offering_places: BTreeMap<&OfferingId, OfferingIx> =
        OfferingIx::enumerate(offerings).map(|(n, x)| (&x.id, n)).collect();

    let (mut old_in, mut new_in) = (BTreeMap::new(), BTreeMap::new());
    for (index, change) in
        ChangeIx::enumerate(&draft.memory.kube.changes).filter(|(_, one)| one.is_replacement())
    {
        old_in.extend(change.old.iter().map(|node| (node, index)));
        new_in.extend(change.new.iter().map(|record| (record, index)));
    }

    // A node may have recovered since it was observed, so that time does not count against it.
    let unobserved = draft.snapshot.seen().map(|(_, at)| draft.snapshot.now.since(at)).unwrap_or_default();
    let mut known: BTreeSet<usize> = BTreeSet::new();
    let (mut machines, mut serials) = (Vec::new(), Vec::new());
    for instance in draft.instances.values().filter(|i| !i.state().name().is_final()) {
        let cloud = instance.state().cloud().map(|cloud| (instance.offering(), cloud.as_str()));
        let node = match instance.state().node() {
            Some(node) => places.get(node).copied(),
            None => cloud.and_then(|(_, cloud)| by_cloud.get(cloud)).copied(),
        };
        known.extend(node);
        let memory = node.map(|node| draft.memory.kube.nodes.get(&cluster.nodes[node].id));
        let offering = offering_places.get(instance.offering()).copied();
        let price = offering
            .and_then(|offering| offerings.get(offering.0))
            .map_or(Price::ZERO, |offering| offering.price);
        machines.push(Machine {
            name: node.map_or_else(
                || Arc::from(instance.id().as_str()),
                |node| Arc::from(cluster.nodes[node].id.as_str()),
            ),
            offering,
            stage: match (
                stage(draft, instance, node),
                offering.and_then(|offering| offerings.get(offering.0)),
                node,
            ) {
                (Stage::Up, Some(offering), Some(node))
                    if learn::may_settle(
                        draft,
                        policy,
                        cluster,
                        &cluster.nodes[node],
                        &offering.template,
                    ) =>
                {
                    Stage::Installing
                }
                (stage, ..) => stage,
            },
            node,
            price,
            is_spot: draft.offering(instance.offering()).and_then(Offering::spot_market).is_some(),
            outdated: is_outdated(draft, instance),
            broken: false,
            has_bounced_pods: false,
            keep: keep(draft, policy, instance, node.map(|node| &cluster.nodes[node])),
            unneeded_since: memory.and_then(|memory| {
                memory
                    .unneeded?
                    .counts_from(draft.snapshot.now, policy.unneeded_for(instance.offering(), false))
            }),
            overspend: memory.and_then(|memory| memory.overspend),
            unready_since: memory
                .and_then(|memory| memory.unready_since)
                .map(|since| draft.memory.kube.wait_began(since) + unobserved),
            launched_at: instance.launched_for().and(instance.history().first()).map(|first| first.at),
            apps_moved_at: None,
            new_in: new_in.get(instance.id()).copied(),
            old_in: instance.state().node().and_then(|node| old_in.get(node)).copied(),
            leaving_for: leaving_for(instance).filter(|_| draft.notices.get(instance).is_none()),
            seats: draft.memory.kube.seats.get(instance.id()).cloned().unwrap_or_default(),
        });
        serials.push(Some(instance.serial()));
    }
    for (n, node) in cluster.nodes.iter().enumerate().filter(|(n, _)| !known.contains(n)) {
        machines.push(not_ours(cluster, n, node));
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

fn stage(draft: &Draft<'_>, instance: &Instance, node: Option<usize>) -> Stage {
    let configured = draft.offering(instance.offering()).is_some();
    let stage = draft.stage(instance);
    let counts = match stage {
        Stage::Queued => configured,
        // Of an offering that was gone before anything was known of it we do not know what it will be like.
        _ if stage.is_coming() => {
            configured || draft.memory.known_offerings.contains_key(instance.offering())
        }
        _ => node.is_some(),
    };
    if counts { stage } else { Stage::Ending }
}

/// Machines of an offering that is no longer configured are always outdated.
fn is_outdated(draft: &Draft<'_>, instance: &Instance) -> bool {
    draft.offering(instance.offering()).is_none_or(|offering| {
        draft.snapshot.policy.replace_outdated && fleet::is_outdated(instance, offering)
            || draft.notices.why_outdated(instance).is_some()
    })
}

fn keep(
    draft: &Draft<'_>,
    policy: &KubePolicy,
    instance: &Instance,
    node: Option<&KubeNode>,
) -> Option<Keep> {
    let now: Timestamp = draft.snapshot.now;
    let failed = |node: &KubeNode| {
        let since = draft.memory.kube.nodes.get(&node.id).drain_failed_at.map(|at| now.since(at));
        let is_recent = since.is_some_and(|since| since < policy.delay_after_failure);
        (is_recent || failed_drains::must_wait(draft, policy, node)).then_some(Keep::DrainFailed)
    };
    let held = |node: &KubeNode| node.held.as_ref().map(|_| Keep::Held);
    if !draft.is_seen(instance.offering()) || !draft.has_provider(instance.offering()) {
        return Some(Keep::Unseen);
    }
    if draft.memory.overrides.protected.contains(instance.id()) {
        return Some(Keep::Held);
    }
    if draft.memory.overrides.keeps(instance) {
        return Some(Keep::Paused);
    }
    if draft.notices.cannot_end(instance) {
        return Some(Keep::CannotRemove);
    }
    if trials::is_on_trial(draft, instance) || minimum::is_coming_for(draft, instance) {
        return Some(Keep::Coming);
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

fn not_ours(cluster: &Cluster, n: usize, node: &KubeNode) -> Machine {
    let is_handed_over =
        cluster.questions.values().any(|one| one.launches_first && one.nodes.contains(&node.id));
    let stage = if node.draining || is_handed_over { Stage::Draining } else { Stage::Up };
    Machine {
        keep: Some(Keep::NotOurs),
        ..Machine::new(node.id.as_str().into(), None, stage, Some(n), Price::ZERO)
    }
}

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

/// Where this plan begins.
fn turn(draft: &Draft<'_>) -> Turn {
    let Some(taken) = &draft.memory.kube.turn else { return Turn::default() };
    if taken.at == draft.snapshot.now { taken.from.clone() } else { taken.next.clone() }
}

/// Updates the memory: for how long nodes have been unneeded, and what is over.
pub(super) fn remember(draft: &mut Draft<'_>, question: &Question<'_>, decision: &Decision) {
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
