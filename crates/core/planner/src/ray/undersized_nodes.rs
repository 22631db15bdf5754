//! Handles Ray nodes that have fewer resources than their offering (their node type) declares. A task that fits the
//! declaration but no real node would otherwise launch one node after another.
//!
//! The planner stores the real amounts (the *shortfall*), and plans with those. Since the small nodes may have been
//! outliers, demand that fits only the declared size gets a single *trial* node, which tests the offering again.

use super::feasibility::NodeShapes;
use super::input::PreparedInput;
use super::slice_heads::is_head_resource;
use crate::draft::Draft;
use crate::memory::SizeShortfall;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::steps::scale::samples::Samples;
use crate::steps::scale::trials;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    DemandRequest, LaunchCause, Millis, Offering, OfferingId, RayPolicy, Resources, Timestamp,
};
use ostler_scaling::ray::types::{Decision, ScalingInput};

/// An offering without nodes is trusted again this long after its last undersized node came up. It may have been fixed.
const FORGET_AFTER: Millis = Millis::secs(24 * 3600);

/// Compares the running nodes of each offering with its declaration, stores the shortfall, and warns of it.
pub(super) fn learn_sizes(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    for offering in &snapshot.offerings {
        update_shortfall(draft, offering);

        if let Some(shortfall) = stored_shortfall(draft, offering) {
            let amounts: Vec<_> = shortfall
                .observed
                .iter()
                .map(|(name, amount)| alloc::format!("{name} {} of {}", amount, offering.resources.get(name)))
                .collect();
            draft.warn(
                Subject::Pool((&offering.id).into()),
                Reason::NodesSmaller { what: amounts.join(", ") },
            );
        }
    }
}

/// Stores or clears the offering's shortfall. Without a running node, the stored one stays.
fn update_shortfall(draft: &mut Draft<'_>, offering: &Offering) {
    let Some(mut amounts) = amounts_below_declaration(draft, offering) else { return };

    // Only the first host of a TPU slice has the head resource, and it may be the last to start.
    let is_starting =
        |instance: &Instance| *instance.offering() == offering.id && draft.stage(instance).is_starting();
    amounts.0.retain(|name, _| !(is_head_resource(name) && draft.instances.values().any(is_starting)));

    if amounts.0.is_empty() {
        if let Some(memory) = draft.memory.offerings.get_mut(&offering.id) {
            memory.size_shortfall = None;
        }
        return;
    }

    // Use the time of the newest node and not the current time, so that the memory does not change in every plan.
    let newest_node_at = running_instances(draft, &offering.id).map(Instance::since).max();
    let shortfall = SizeShortfall {
        observed: amounts,
        declared: offering.resources.clone(),
        launch_hash: offering.launch_hash.clone(),
        at: newest_node_at.unwrap_or(draft.snapshot.now),
    };
    draft.memory.offerings.entry(offering.id.clone()).or_default().size_shortfall = Some(shortfall);
}

/// For each resource of which every running node has less than declared, the largest amount. `None` without nodes.
fn amounts_below_declaration(draft: &Draft<'_>, offering: &Offering) -> Option<Resources> {
    // The launch hash identifies the launch settings. Machines with older or unknown settings are left out.
    let nodes = running_instances(draft, &offering.id)
        .filter(|instance| instance.launch_hash() == offering.launch_hash)
        .filter_map(|instance| draft.node_of(instance))
        .filter(|node| node.status.is_up());
    nodes.clone().next()?;

    let mut amounts = Resources::default();
    for (name, declared) in offering.resources.iter() {
        if nodes.clone().all(|node| node.total.get(name) < declared) {
            amounts.0.insert(name.clone(), nodes.clone().map(|node| node.total.get(name)).max()?);
        }
    }
    Some(amounts)
}

fn running_instances<'d>(
    draft: &'d Draft<'_>,
    offering: &'d OfferingId,
) -> impl Iterator<Item = &'d Instance> + Clone {
    draft.instances.values().filter(move |instance| {
        instance.offering() == offering && instance.state().name() == StateName::Running
    })
}

/// The offering's shortfall. `None` if it has none, has been reconfigured since, or the shortfall has expired.
fn stored_shortfall(draft: &Draft<'_>, offering: &Offering) -> Option<SizeShortfall> {
    let shortfall = draft.memory.offerings.get(&offering.id)?.size_shortfall.as_ref()?;
    let has_nodes = running_instances(draft, &offering.id).next().is_some();
    let is_same_configuration =
        shortfall.declared == offering.resources && shortfall.launch_hash == offering.launch_hash;
    let is_valid =
        is_same_configuration && (has_nodes || draft.snapshot.now.since(shortfall.at) < FORGET_AFTER);
    is_valid.then(|| shortfall.clone())
}

/// What was observed on the nodes of one offering.
struct SizeSample<'a> {
    at: Timestamp,
    offering: &'a Offering,
    /// The amounts that are below the declaration. Empty if the nodes are as declared.
    amounts: Resources,
}

/// The observed shortfalls of all offerings, from which those of similar offerings are predicted.
pub(super) fn size_samples<'a>(draft: &Draft<'a>) -> Samples<'a, Resources> {
    let mut samples: BTreeMap<&OfferingId, SizeSample<'a>> = BTreeMap::new();
    for offering in draft.memory.offerings.keys().filter_map(|id| draft.offering(id)) {
        if let Some(shortfall) = stored_shortfall(draft, offering) {
            samples
                .insert(&offering.id, SizeSample { at: shortfall.at, offering, amounts: shortfall.observed });
        }
    }
    if samples.is_empty() {
        return Samples::new(core::iter::empty());
    }

    // Running nodes that are as declared are evidence too: they show that the shortfall is not general.
    for instance in
        draft.instances.values().rev().filter(|instance| instance.state().name() == StateName::Running)
    {
        if let Some(offering) = draft.offering(instance.offering())
            && offering.launch_hash == instance.launch_hash()
        {
            let sample = SizeSample { at: instance.since(), offering, amounts: Resources::default() };
            samples.entry(&offering.id).or_insert(sample);
        }
    }

    let mut newest_first: Vec<_> = samples.into_values().collect();
    newest_first.sort_by_key(|sample| Reverse(sample.at));
    Samples::new(newest_first.into_iter().map(|sample| (sample.offering, sample.amounts)))
}

/// The resources that a new node of the offering will have, judging by its own nodes or else by similar offerings.
pub(super) fn expected_resources(
    draft: &Draft<'_>,
    samples: &Samples<'_, Resources>,
    offering: &Offering,
) -> Resources {
    let lower_amounts = match stored_shortfall(draft, offering) {
        Some(shortfall) => shortfall.observed,
        None => samples.expected_amounts(offering),
    };
    let mut resources = offering.resources.clone();
    resources.overwrite(&lower_amounts);
    resources
}

/// Launches one trial node if unplaced demand would fit an offering as declared, but not as its nodes were observed.
/// Does nothing if the cluster is at `max_workers`.
pub(super) fn launch_trial_node(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    prepared: &PreparedInput,
    decision: &Decision,
) {
    let input = &prepared.input;
    if is_at_max_workers(input, decision) {
        return;
    }

    // The three kinds of demand: tasks, placement groups (gangs) and calls of `request_resources`.
    let unplaced_by_cause = [
        (LaunchCause::Demand, &decision.unplaced_tasks),
        (LaunchCause::Gang, &decision.unplaced_gangs),
        (LaunchCause::ExplicitRequest, &decision.unmet_explicit_requests),
    ];
    for (cause, unplaced) in unplaced_by_cause {
        if unplaced.is_empty() {
            continue;
        }

        let requests: Vec<DemandRequest<'_>> =
            input.demands().filter(|request| request.cause == cause).collect();
        let pending: Vec<DemandRequest<'_>> =
            unplaced.iter().filter_map(|entry| requests.get(entry.index)).copied().collect();
        let samples = size_samples(draft);
        trials::launch_trial(draft, cause, &samples, |draft, offering| {
            any_fits_only_as_declared(
                policy,
                offering,
                &expected_resources(draft, &samples, offering),
                &pending,
            )
        });
    }
}

/// Whether the cluster is full after the decision's launches. Unmanaged nodes count too, although they have no record.
fn is_at_max_workers(input: &ScalingInput, decision: &Decision) -> bool {
    let existing =
        input.machines.iter().filter(|machine| machine.stage.is_starting() || machine.node.is_some());
    let launched = decision.launches.iter().map(|launch| launch.count).fold(0, u64::saturating_add);
    input.max_machines.is_some_and(|max| launched.saturating_add(existing.count() as u64) >= max)
}

/// Whether one of the `pending` requests fits the offering's declared resources, but not the `expected` ones.
fn any_fits_only_as_declared(
    policy: &RayPolicy,
    offering: &Offering,
    expected: &Resources,
    pending: &[DemandRequest<'_>],
) -> bool {
    if *expected == offering.resources {
        return false;
    }

    // A reserved pool is only for work that needs its GPUs or custom resources. More CPUs or memory are no reason for a
    // trial launch there.
    let mut declared = offering.resources.clone();
    if policy.reserved.contains(&offering.pool.name) {
        declared.0.extend(["CPU", "memory"].map(|name| (name.into(), expected.get(name))));
    }

    let fits = |resources, request| NodeShapes::single(resources, &offering.labels).can_run(request);
    pending.iter().any(|&request| fits(&declared, request) && !fits(expected, request))
}
