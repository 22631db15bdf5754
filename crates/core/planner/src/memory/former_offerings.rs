//! Offerings that were renamed or removed keep their size and price until their last machine is gone.

use crate::draft::Draft;
use crate::memory::Memory;
use crate::ray::sizes::largest;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{
    Labels, Millis, Node, NodeId, NodeKind, Offering, OfferingId, Pool, Price, RayPolicy, Resources,
    WorkloadState,
};

/// Ray's default. `idle_timeout: never` is meant for the offerings of the configuration, and would keep the others for ever.
const IDLE_TIMEOUT: Millis = Millis::secs(300);

/// An offering that has machines and is not configured.
pub(crate) struct FormerOffering {
    pub(crate) offering: Offering,
    /// Nothing says which offering it was like. Its size and price are then good only as an upper bound.
    pub(crate) is_unknown: bool,
}

/// How long a Ray node may be idle. `configured` is its offering, unless that is a former one.
pub(crate) fn idle_timeout_of(configured: Option<&Offering>, policy: &RayPolicy) -> Option<Millis> {
    match configured {
        Some(offering) => offering.pool.idle_timeout.or(policy.idle_timeout),
        None => policy.idle_timeout.or(Some(IDLE_TIMEOUT)),
    }
}

/// Remembers how the offerings that have machines are configured. An offering is forgotten with its last record, because a launch
/// that was given up may still bring a machine.
pub(crate) fn remember(draft: &mut Draft<'_>) {
    let live = draft.instances.values().filter(|i| !i.state().name().is_final());
    let live: BTreeSet<&OfferingId> = live.map(Instance::offering).collect();
    let in_use: Vec<&Offering> = live.into_iter().filter_map(|id| draft.offering(id)).collect();
    let recorded: BTreeSet<&OfferingId> = draft.instances.values().map(Instance::offering).collect();
    let known = &mut draft.memory.known_offerings;
    known.retain(|id, _| recorded.contains(id));
    known.extend(in_use.into_iter().map(|offering| (offering.id.clone(), offering.clone())));
}

/// The former offerings of these records, in the order of their names.
pub(crate) fn former_offerings<'i>(
    configured: &[Offering],
    memory: &Memory,
    state: Option<&WorkloadState>,
    instances: impl Iterator<Item = &'i Instance>,
) -> Vec<FormerOffering> {
    let names: BTreeSet<&OfferingId> = configured.iter().map(|offering| &offering.id).collect();
    let mut records: BTreeMap<&OfferingId, Vec<&Instance>> = BTreeMap::new();
    for instance in instances.filter(|i| !i.state().name().is_final() && !names.contains(i.offering())) {
        records.entry(instance.offering()).or_default().push(instance);
    }
    let former = |(id, records): (&OfferingId, Vec<&Instance>)| match memory.known_offerings.get(id) {
        Some(offering) => Some(FormerOffering { offering: offering.clone(), is_unknown: false }),
        None if records.iter().all(|record| record.kind() == NodeKind::Head) => None,
        None => Some(estimate(id, &records, configured, state)),
    };
    records.into_iter().filter_map(former).collect()
}

/// A store that was lost, or that an earlier release wrote, may not know the offering. It then counts as the dearest of the
/// configured offerings that it could have been, so that a limit is rather kept than exceeded.
fn estimate(
    id: &OfferingId,
    records: &[&Instance],
    configured: &[Offering],
    state: Option<&WorkloadState>,
) -> FormerOffering {
    let ours: BTreeSet<&NodeId> = records.iter().filter_map(|record| record.state().node()).collect();
    let nodes = state.iter().flat_map(|state| state.nodes.iter());
    let seen = largest(nodes.filter(|node| ours.contains(&node.id)).map(|node: &Node| &node.total));
    let hashes: BTreeSet<&str> = records.iter().map(|record| record.launch_hash()).collect();
    let is_made_alike =
        |offering: &Offering| !offering.launch_hash.is_empty() && hashes.contains(&*offering.launch_hash);
    let mut candidates: Vec<&Offering> = configured.iter().collect();
    let by_size = narrow(&mut candidates, |offering| has_size(offering, &seen));
    let by_hash = narrow(&mut candidates, is_made_alike);
    let dearest = candidates.iter().max_by_key(|offering| offering.price);
    let resources = if seen.0.is_empty() || by_size {
        largest(candidates.iter().map(|offering| &offering.resources))
    } else {
        seen
    };
    let offering = Offering {
        resources,
        labels: dearest.map_or_else(Labels::new, |offering| offering.labels.clone()),
        price: dearest.map_or(Price::ZERO, |offering| offering.price),
        ..Offering::only_one_of(Pool::new(
            id.as_str().into(),
            dearest.map_or_else(|| "".into(), |offering| offering.pool.workload.clone()),
            dearest.map_or_else(|| "".into(), |offering| offering.pool.provider.clone()),
        ))
    };
    FormerOffering { offering, is_unknown: !by_size && !by_hash }
}

/// Keeps the candidates that match, unless none does. Returns whether any did.
fn narrow(candidates: &mut Vec<&Offering>, matches: impl Fn(&Offering) -> bool) -> bool {
    let any = candidates.iter().any(|offering| matches(offering));
    candidates.retain(|offering| !any || matches(offering));
    any
}

/// Does the offering declare what the nodes have? Memory is left out, because nodes never report what was declared.
fn has_size(offering: &Offering, seen: &Resources) -> bool {
    let names = offering.resources.iter().chain(seen.iter()).map(|(name, _)| name);
    let mut compared = names.filter(|name| !name.ends_with("memory") && &***name != "pods");
    !seen.0.is_empty() && compared.all(|name| offering.resources.get(name) == seen.get(name))
}

impl Draft<'_> {
    /// Wherever offerings are numbered, these follow the configured ones.
    pub(crate) fn former_offerings(&self) -> Vec<FormerOffering> {
        let state = self.snapshot.seen().map(|(state, _)| state);
        former_offerings(&self.snapshot.offerings, &self.memory, state, self.instances.values())
    }
}
