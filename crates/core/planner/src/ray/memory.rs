//! What the planner remembers about the nodes of a Ray cluster: which ones pending demand needs, and how large they
//! really are.

use super::impossible::Hosts;
use super::problem::Question;
use super::slice_heads::is_head_resource;
use crate::draft::Draft;
use crate::memory::Smaller;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::steps::scale::samples::Samples;
use crate::steps::scale::trials;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    LaunchCause, Millis, Node, NodeId, Offering, OfferingId, RayPolicy, Resources, Timestamp, Want,
    WorkloadState,
};
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::ray::problem::{Decision, Keep};

/// After a day, an offering whose nodes were too small is trusted again: it may have been repaired.
const TRY_AGAIN: Millis = Millis::secs(24 * 3600);

/// For how long nothing has needed the node. Ray counts from the last task, but a pending placement group may have
/// needed it since.
pub(super) fn idle(draft: &Draft<'_>, node: &Node) -> Millis {
    let memory = &draft.memory;
    if memory.ray.needed.contains(&node.id) {
        return Millis(0);
    }
    memory
        .ray
        .needed_until
        .elapsed(&node.id, draft.snapshot.now)
        .map_or(node.idle, |since| since.min(node.idle))
}

/// Remembers which nodes pending demand or headroom needs.
pub(super) fn remember_needed(
    draft: &mut Draft<'_>,
    state: &WorkloadState,
    question: &Question,
    decision: &Decision,
) {
    let needed =
        decision.kept.iter().filter(|(_, keep)| matches!(keep, Keep::NeededByDemand | Keep::Headroom));
    let node = |(machine, _): &(MachineIx, Keep)| {
        Some(question.problem.machines[*machine].up.as_ref()?.node.clone())
    };
    let needed: BTreeSet<NodeId> = needed.filter_map(node).collect();
    let now = draft.snapshot.now;
    let memory = &mut draft.memory;
    let before = core::mem::replace(&mut memory.ray.needed, needed);
    for node in before {
        if !memory.ray.needed.contains(&node) {
            memory.ray.needed_until.insert(node, now);
        }
    }
    let idle: BTreeSet<&NodeId> =
        state.nodes.iter().filter(|node| node.idle > Millis(0)).map(|node| &node.id).collect();
    let needed = &memory.ray.needed;
    memory.ray.needed_until.retain(|node, _| idle.contains(node) && !needed.contains(node));
}

/// Compares nodes with what their offerings declare. Otherwise a task that fits on no real node would launch one after the
/// other.
pub(super) fn learn_sizes(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    for offering in &snapshot.offerings {
        // Adopted machines may be of an older configuration.
        let is_current = |i: &&Instance| {
            *i.offering() == offering.id
                && i.state().name() == StateName::Running
                && i.launch_hash() == offering.launch_hash
        };
        let nodes = draft.instances.values().filter(is_current).filter_map(|i| draft.node_of(i));
        if let Some(mut has) = shortfall(offering, &nodes.filter(|node| node.status.is_up())) {
            // The first host of a slice may be the last to start.
            let is_starting = |i: &Instance| *i.offering() == offering.id && draft.stage(i).is_coming();
            has.0.retain(|name, _| !(is_head_resource(name) && draft.instances.values().any(is_starting)));
            let smaller = (!has.0.is_empty()).then(|| Smaller {
                has,
                declared: offering.resources.clone(),
                launch_hash: offering.launch_hash.clone(),
                // The same as long as the nodes are there.
                at: instance_time(draft, &offering.id),
            });
            if smaller.is_some() || draft.memory.offerings.contains_key(&offering.id) {
                draft.memory.offerings.entry(offering.id.clone()).or_default().smaller = smaller;
            }
        }
        if let Some(smaller) = smaller(draft, offering) {
            let words = |name: &str| {
                alloc::format!("{name} {} of {}", smaller.has.get(name), offering.resources.get(name))
            };
            let what: Vec<_> = smaller.has.0.keys().map(|name| words(name)).collect();
            draft.warn(Subject::Pool((&offering.id).into()), Reason::NodesSmaller { what: what.join(", ") });
        }
    }
}

/// The largest amounts on these nodes, where none has as much as the offering declares. `None` without nodes.
fn shortfall<'n>(offering: &Offering, nodes: &(impl Iterator<Item = &'n Node> + Clone)) -> Option<Resources> {
    nodes.clone().next()?;
    let short = offering
        .resources
        .iter()
        .filter(|(name, declared)| nodes.clone().all(|node| node.total.get(name) < *declared));
    short
        .map(|(name, _)| Some((name.clone(), nodes.clone().map(|node| node.total.get(name)).max()?)))
        .collect()
}

/// When the newest node of the offering came up.
fn instance_time(draft: &Draft<'_>, offering: &OfferingId) -> ostler_model::Timestamp {
    let running = draft
        .instances
        .values()
        .filter(|i| i.offering() == offering && i.state().name() == StateName::Running);
    running.map(Instance::since).max().unwrap_or(draft.snapshot.now)
}

fn smaller(draft: &Draft<'_>, offering: &Offering) -> Option<Smaller> {
    let smaller = draft.memory.offerings.get(&offering.id)?.smaller.as_ref()?;
    let up = |i: &Instance| i.offering() == &offering.id && i.state().name() == StateName::Running;
    let has_nodes = draft.instances.values().any(up);
    let holds = smaller.declared == offering.resources
        && smaller.launch_hash == offering.launch_hash
        && (has_nodes || draft.snapshot.now.since(smaller.at) < TRY_AGAIN);
    holds.then(|| smaller.clone())
}

/// What the nodes of each offering have had less of than it declares. Those that are as declared count while they run.
pub(super) fn samples<'a>(draft: &Draft<'a>) -> Samples<'a, Resources> {
    let mut seen: BTreeMap<&OfferingId, (Timestamp, &Offering, Resources)> = BTreeMap::new();
    for offering in draft.memory.offerings.keys().filter_map(|id| draft.offering(id)) {
        if let Some(smaller) = smaller(draft, offering) {
            seen.insert(&offering.id, (smaller.at, offering, smaller.has));
        }
    }
    if seen.is_empty() {
        return Samples::new(core::iter::empty());
    }

    for record in draft.instances.values().rev().filter(|record| record.state().name() == StateName::Running)
    {
        if let Some(offering) =
            draft.offering(record.offering()).filter(|one| one.launch_hash == record.launch_hash())
        {
            seen.entry(&offering.id).or_insert((record.since(), offering, Resources::default()));
        }
    }
    let mut seen: Vec<_> = seen.into_values().collect();
    seen.sort_by_key(|&(at, ..)| core::cmp::Reverse(at));
    Samples::new(seen.into_iter().map(|(_, offering, has)| (offering, has)))
}

/// What a new node of the offering will have.
pub(super) fn real_resources(
    draft: &Draft<'_>,
    samples: &Samples<'_, Resources>,
    offering: &Offering,
) -> Resources {
    let observed = smaller(draft, offering).map_or_else(|| samples.expected_amounts(offering), |own| own.has);
    let mut resources = offering.resources.clone();
    resources.overwrite(&observed);
    resources
}

/// Tries an offering if work without a place would fit on one of its nodes, were they as declared.
pub(super) fn try_a_pool(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    question: &Question,
    decision: &Decision,
) {
    if is_at_max_workers(question, decision) {
        return;
    }

    let lists = [
        (LaunchCause::Demand, &decision.unplaced_tasks),
        (LaunchCause::Gang, &decision.unplaced_gangs),
        (LaunchCause::Floor, &decision.unmet_floors),
    ];
    for (cause, list) in lists.into_iter().filter(|(_, list)| !list.is_empty()) {
        let wants: Vec<Want<'_>> = question.problem.wants().filter(|want| want.cause == cause).collect();
        let waiting: Vec<Want<'_>> = list.iter().filter_map(|left| wants.get(left.index)).copied().collect();
        let samples = samples(draft);
        trials::launch_one(draft, cause, &samples, |draft, offering| {
            fits_only_as_declared(policy, offering, &real_resources(draft, &samples, offering), &waiting)
        });
    }
}

/// Nodes that Ostler has not launched count too, although they have no record.
fn is_at_max_workers(Question { problem, .. }: &Question, decision: &Decision) -> bool {
    let present = problem.machines.iter().filter(|machine| machine.stage.is_coming() || machine.up.is_some());
    let launched = decision.launches.iter().map(|launch| launch.count).fold(0, u64::saturating_add);
    problem.max_machines.is_some_and(|max| launched.saturating_add(present.count() as u64) >= max)
}

fn fits_only_as_declared(
    policy: &RayPolicy,
    offering: &Offering,
    real: &Resources,
    waiting: &[Want<'_>],
) -> bool {
    if *real == offering.resources {
        return false;
    }

    let mut hoped = offering.resources.clone();
    // Work that only needs more CPUs or memory has no claim on a reserved pool.
    if policy.reserved.contains(&offering.pool.name) {
        hoped.0.extend(["CPU", "memory"].map(|name| (name.into(), real.get(name))));
    }

    let fits = |resources, want| Hosts::one(resources, &offering.labels).can_run(want);
    waiting.iter().any(|&want| fits(&hoped, want) && !fits(real, want))
}
