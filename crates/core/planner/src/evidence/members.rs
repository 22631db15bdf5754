//! Does a machine without a node belong to the observed cluster? Only then does the missing node count against it.
//!
//! A machine that this store launched does. One that Ostler found is unconfirmed until it has a node here, or another
//! machine of the same origin has: of the same group, or launched by the same earlier store.

use super::Hold;
use crate::draft::Draft;
use crate::evidence::ownership::IdParts;
use crate::memory::Memory;
use crate::snapshot::Snapshot;
use crate::snapshot::addresses;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, CloudInstance, Node, OfferingId, ProviderId};

/// The listed machines, and the nodes that the observed cluster has on them.
pub(crate) struct Members<'a> {
    machines: BTreeMap<(&'a CloudId, &'a OfferingId), &'a CloudInstance>,
    nodes: BTreeMap<&'a CloudId, &'a Node>,
    occupied: BTreeMap<(&'a CloudId, &'a OfferingId), &'a Node>,
    /// Where the machines come from that have a node here.
    origins: BTreeSet<Origin<'a>>,
    is_kubernetes: bool,
}

/// Machines of one origin all join the same cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin<'a> {
    /// The offering's group, or its template, decides which cluster they join.
    Pool(&'a OfferingId),
    /// The store with this seed launched them.
    Store(u32),
}

impl<'a> Members<'a> {
    pub(crate) fn of(snapshot: &'a Snapshot) -> Self {
        let listed = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
        let all = snapshot.seen().map_or(&[][..], |(state, _)| state.nodes.as_slice());
        let mut nodes: BTreeMap<&CloudId, &Node> = BTreeMap::new();
        for (cloud, node) in all.iter().filter_map(|node| Some((node.cloud.as_ref()?, node))) {
            let known = nodes.entry(cloud).or_insert(node);
            *known = core::cmp::min_by_key(*known, node, |node| (node.status, &node.id));
        }
        let joined = listed.clone().filter(|machine| nodes.contains_key(&machine.id));
        let origins = joined.flat_map(|machine| [Origin::Pool(&machine.pool), origin(machine)]).collect();
        let machines = listed.map(|machine| ((&machine.id, &machine.pool), machine)).collect();
        let is_kubernetes = snapshot.policy.kubernetes().is_some();
        Self { machines, nodes, occupied: addresses::occupied(snapshot), origins, is_kubernetes }
    }

    /// Does a node name this machine?
    pub(crate) fn has_node(&self, machine: &CloudInstance) -> bool {
        self.nodes.contains_key(&machine.id)
    }

    /// The machine of a record, if it is listed.
    pub(crate) fn machine(&self, instance: &Instance) -> Option<&'a CloudInstance> {
        self.machines.get(&(instance.state().cloud()?, instance.offering())).copied()
    }

    /// The node that names the record's machine. Of several, one that is at work comes first.
    pub(crate) fn node_on(&self, instance: &Instance) -> Option<&'a Node> {
        self.nodes.get(instance.state().cloud()?).copied()
    }

    /// A live node that has the address of the record's machine, and is not known to run elsewhere.
    pub(crate) fn occupant(&self, instance: &Instance) -> Option<&'a Node> {
        self.occupied.get(&(instance.state().cloud()?, instance.offering())).copied()
    }

    /// Does the machine, or another one of its origin, have a node here?
    pub(crate) fn confirm(&self, instance: &Instance) -> bool {
        let is_launched_here = instance.launched_for().is_some() && self.joins_on_its_own(instance);
        self.node_on(instance).is_some()
            || is_launched_here && self.offering_has_node(instance.offering())
            || self.machine(instance).is_some_and(|machine| self.origins.contains(&origin(machine)))
    }

    /// Ostler tells other machines which cluster to join.
    fn joins_on_its_own(&self, instance: &Instance) -> bool {
        self.is_kubernetes || self.machine(instance).is_some_and(|machine| machine.in_named_group)
    }

    /// Does any machine of the offering have a node here?
    pub(crate) fn offering_has_node(&self, offering: &OfferingId) -> bool {
        self.origins.contains(&Origin::Pool(offering))
    }

    /// Does any listed machine have a node here?
    pub(crate) fn any_has_node(&self) -> bool {
        !self.origins.is_empty()
    }
}

fn origin(machine: &CloudInstance) -> Origin<'_> {
    let name = machine.launched_for.as_ref().and_then(|(name, _)| IdParts::of(name));
    name.filter(|_| !machine.in_named_group)
        .map_or(Origin::Pool(&machine.pool), |name| Origin::Store(name.seed))
}

/// Could a machine that Ostler has just found be at work in another cluster?
pub(crate) fn needs_confirmation(
    snapshot: &Snapshot,
    memory: &Memory,
    provider: &ProviderId,
    machine: &CloudInstance,
) -> bool {
    let ownership = &snapshot.policy.ownership;
    // The nodes of a Polars cluster are its machines, so they can confirm nothing.
    if snapshot.policy.polars().is_some() || memory.overrides.adopted.contains(&machine.id) {
        return false;
    }
    let Some((name, _)) = &machine.launched_for else { return !ownership.needs_proof(provider, machine) };
    if memory.serial_of(name).is_some() {
        return false;
    }
    if IdParts::of(name).is_some_and(|name| Some(name.seed) == memory.identity.former_seed) {
        return true;
    }
    let mark = IdParts::of(name).and_then(|name| name.mark);
    let has_our_mark = mark.is_some() && mark == memory.mark.map(|mark| mark.to_string()).as_deref();
    ownership.reachable.contains(provider) && !ownership.needs_proof(provider, machine) && !has_our_mark
}

/// Why the machine of a record may have a node in another cluster.
pub(crate) fn doubt(draft: &Draft<'_>, instance: &Instance) -> Option<Hold> {
    let (members, identity) = (draft.members(), &draft.memory.identity);
    let is_adopted = instance.state().cloud().is_some_and(|cloud| identity.adopted.contains(cloud));
    if is_adopted || members.node_on(instance).is_some() || draft.snapshot.policy.polars().is_some() {
        return None;
    }
    let joined_as = members.machine(instance).and_then(|machine| machine.joined_as.clone());
    // If other machines of its offering are here, somebody has deleted its node.
    if let Some(node) = joined_as.filter(|_| !members.offering_has_node(instance.offering())) {
        return Some(Hold::JoinedElsewhere(node));
    }
    identity.unconfirmed.contains(instance.id()).then_some(Hold::Unconfirmed)
}

/// Offerings whose machines may all join another cluster. Their group or template decides that, not Ostler, so the machines
/// that Ostler launches there are in doubt too.
pub(crate) fn doubtful_offerings<'d>(draft: &'d Draft<'_>) -> BTreeSet<&'d OfferingId> {
    let (members, identity) = (draft.members(), &draft.memory.identity);
    let raises_a_doubt = |record: &&Instance| {
        (identity.awaits_a_node || identity.unconfirmed.contains(record.id()))
            && members.joins_on_its_own(record)
            && !members.offering_has_node(record.offering())
    };
    draft.instances.values().filter(raises_a_doubt).map(Instance::offering).collect()
}
