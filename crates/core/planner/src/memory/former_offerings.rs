//! Tracks former offerings: those that were renamed or removed from the configuration but still have machines. Their
//! size and price are remembered, or else estimated, so that the machines count toward the limits until they are gone.
//!
//! An *offering* is one kind of machine of a pool, and its *launch hash* is a hash of its launch settings. An instance
//! is Ostler's record of one machine, and is *live* until that is terminated or its launch has failed (a *final*
//! state).

use crate::draft::Draft;
use crate::memory::Memory;
use crate::ray::sizes::max_resources;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{
    Labels, Millis, NodeId, NodeKind, Offering, OfferingId, Pool, Price, RayPolicy, Resources, WorkloadState,
};

/// The idle timeout for nodes of former offerings if the workload has `idle_timeout: never`. That setting is meant for
/// the configured offerings, and would keep the others for ever. The value is Ray's default.
const DEFAULT_IDLE_TIMEOUT: Millis = Millis::secs(300);

/// An offering that has machines but is not in the configuration.
pub(crate) struct FormerOffering {
    pub(crate) offering: Offering,
    /// Whether the offering was not remembered and matches no configured one. Its size and price are then upper bounds.
    pub(crate) is_unknown: bool,
}

/// How long a Ray node may be idle, or `None` for no limit. `configured` is the node's offering, or `None` for a former
/// one.
pub(crate) fn idle_timeout_of(configured: Option<&Offering>, policy: &RayPolicy) -> Option<Millis> {
    match configured {
        Some(offering) => offering.pool.idle_timeout.or(policy.idle_timeout),
        None => policy.idle_timeout.or(Some(DEFAULT_IDLE_TIMEOUT)),
    }
}

/// Stores the current configuration of each offering that has live machines.
pub(crate) fn store_offerings_in_use(draft: &mut Draft<'_>) {
    let live_instances = draft.instances.values().filter(|instance| !instance.state().name().is_final());
    let live_ids: BTreeSet<&OfferingId> = live_instances.map(Instance::offering).collect();
    let in_use: Vec<&Offering> = live_ids.into_iter().filter_map(|id| draft.offering(id)).collect();

    // Keep an offering while it has any record, even a final one: an abandoned launch may still produce a machine.
    let with_records: BTreeSet<&OfferingId> = draft.instances.values().map(Instance::offering).collect();
    let known = &mut draft.memory.known_offerings;
    known.retain(|id, _| with_records.contains(id));
    known.extend(in_use.into_iter().map(|offering| (offering.id.clone(), offering.clone())));
}

/// The former offerings of the live `instances`, ordered by id. An offering that is not remembered is estimated, or is
/// left out if its only machine is a Ray head.
pub(crate) fn former_offerings<'i>(
    configured: &[Offering],
    memory: &Memory,
    state: Option<&WorkloadState>,
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<FormerOffering> {
    let mut instances_by_offering: BTreeMap<&OfferingId, Vec<&Instance>> = BTreeMap::new();
    for instance in instances {
        if !instance.state().name().is_final() {
            instances_by_offering.entry(instance.offering()).or_default().push(instance);
        }
    }
    for offering in configured {
        instances_by_offering.remove(&offering.id);
    }

    let mut former = Vec::new();
    for (id, instances) in instances_by_offering {
        if let Some(offering) = memory.known_offerings.get(id) {
            former.push(FormerOffering { offering: offering.clone(), is_unknown: false });
        } else if instances.iter().any(|instance| instance.kind() != NodeKind::Head) {
            former.push(estimate_offering(id, &instances, configured, state));
        }
    }
    former
}

/// Estimates an offering that is not remembered, because Ostler's state store was lost or was written by an older
/// release. The estimate is the most expensive configured offering that it could have been, so that limits are not
/// exceeded.
fn estimate_offering(
    id: &OfferingId,
    instances: &[&Instance],
    configured: &[Offering],
    state: Option<&WorkloadState>,
) -> FormerOffering {
    let node_ids: BTreeSet<&NodeId> =
        instances.iter().filter_map(|instance| instance.state().node()).collect();
    let nodes = state.iter().flat_map(|state| state.nodes.iter()).filter(|node| node_ids.contains(&node.id));
    let observed_size = max_resources(nodes.map(|node| &node.total));
    let launch_hashes: BTreeSet<&str> = instances.iter().map(|instance| instance.launch_hash()).collect();

    // Narrow the candidates down by the size of the nodes, and then by their launch hash.
    let mut candidates: Vec<&Offering> = configured.iter().collect();
    let matched_by_size =
        narrow_candidates(&mut candidates, |offering| declares_size(offering, &observed_size));
    let matched_by_hash = narrow_candidates(&mut candidates, |offering| {
        !offering.launch_hash.is_empty() && launch_hashes.contains(&*offering.launch_hash)
    });

    let most_expensive = candidates.iter().max_by_key(|offering| offering.price);
    // The observed size is used only if no configured offering declares it.
    let resources = if observed_size.0.is_empty() || matched_by_size {
        max_resources(candidates.iter().map(|offering| &offering.resources))
    } else {
        observed_size
    };
    let offering = Offering {
        resources,
        labels: most_expensive.map_or_else(Labels::new, |offering| offering.labels.clone()),
        price: most_expensive.map_or(Price::ZERO, |offering| offering.price),
        ..Offering::from_plain_pool(Pool::new(
            id.as_str().into(),
            most_expensive.map_or_else(|| "".into(), |offering| offering.pool.workload.clone()),
            most_expensive.map_or_else(|| "".into(), |offering| offering.pool.provider.clone()),
        ))
    };
    FormerOffering { offering, is_unknown: !matched_by_size && !matched_by_hash }
}

/// Keeps only the candidates that match, unless none does. Returns whether any did.
fn narrow_candidates(candidates: &mut Vec<&Offering>, matches: impl Fn(&Offering) -> bool) -> bool {
    let any_matches = candidates.iter().any(|offering| matches(offering));
    if any_matches {
        candidates.retain(|offering| matches(offering));
    }
    any_matches
}

/// Whether the offering declares exactly the observed resources. Memory and the pod limit are not compared; nodes never
/// report exactly the declared memory.
fn declares_size(offering: &Offering, observed: &Resources) -> bool {
    let names = offering.resources.iter().chain(observed.iter()).map(|(name, _)| name);
    // The suffix matches both `memory` and Ray's `object_store_memory`.
    let mut compared = names.filter(|name| !name.ends_with("memory") && &***name != "pods");
    !observed.0.is_empty() && compared.all(|name| offering.resources.get(name) == observed.get(name))
}

impl Draft<'_> {
    /// The workload's former offerings. In every indexed list of offerings, they follow the configured ones.
    pub(crate) fn former_offerings(&self) -> Vec<FormerOffering> {
        let state = self.snapshot.observed_state().map(|(state, _)| state);
        former_offerings(&self.snapshot.offerings, &self.memory, state, self.instances.values())
    }
}
