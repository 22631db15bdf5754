//! Decides whether a machine without a node belongs to the observed cluster. Only then does the lack of a node mean
//! that the machine is unused.
//!
//! A machine that Ostler launched with its current state store belongs to the cluster. A machine that Ostler only found
//! in a provider's listing is *unconfirmed* until it has a node in the cluster, or until another machine of the same
//! [`Origin`] has one.
//!
//! A record is Ostler's stored state of one machine, and `cloud` is the provider's id of a machine. An offering is one
//! kind of machine of a pool. A machine's *launch token* is a tag with the id of the record that it was launched for.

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

/// An index of the listed machines, and of the nodes that the observed cluster has on them.
pub(crate) struct ClusterMembers<'a> {
    machines: BTreeMap<(&'a CloudId, &'a OfferingId), &'a CloudInstance>,
    /// The node that reports each machine id. Of several, the most active one.
    nodes: BTreeMap<&'a CloudId, &'a Node>,
    /// For each machine, a live node that has its address and is not known to run elsewhere.
    possible_occupants: BTreeMap<(&'a CloudId, &'a OfferingId), &'a Node>,
    /// The origins of the machines that have a node in the observed cluster.
    confirmed_origins: BTreeSet<Origin<'a>>,
    is_kubernetes: bool,
}

/// What determines which cluster a machine joins. All machines of one origin join the same cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Origin<'a> {
    /// The offering's node group or launch template.
    Offering(&'a OfferingId),
    /// The state store under which Ostler launched the machine, identified by the random seed in its record ids.
    Store(u32),
}

impl<'a> ClusterMembers<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        let mut nodes: BTreeMap<&CloudId, &Node> = BTreeMap::new();
        for node in snapshot.observed_nodes() {
            let Some(cloud) = &node.cloud else { continue };
            let best = nodes.entry(cloud).or_insert(node);
            *best = core::cmp::min_by_key(*best, node, |node| (node.status, &node.id));
        }

        let confirmed_origins = snapshot
            .listed_machines()
            .filter(|machine| nodes.contains_key(&machine.id))
            .flat_map(|machine| [Origin::Offering(&machine.offering), origin(machine)])
            .collect();
        Self {
            machines: snapshot
                .listed_machines()
                .map(|machine| ((&machine.id, &machine.offering), machine))
                .collect(),
            nodes,
            possible_occupants: addresses::possible_occupants(snapshot),
            confirmed_origins,
            is_kubernetes: snapshot.policy.kubernetes().is_some(),
        }
    }

    /// Whether a node reports this machine's id.
    pub(crate) fn has_node(&self, machine: &CloudInstance) -> bool {
        self.nodes.contains_key(&machine.id)
    }

    /// The machine of a record, if it is listed.
    pub(crate) fn machine(&self, record: &Instance) -> Option<&'a CloudInstance> {
        self.machines.get(&(record.state().cloud_id()?, record.offering())).copied()
    }

    /// The node that reports the id of the record's machine, whether or not the record refers to that node yet.
    pub(crate) fn node_on(&self, record: &Instance) -> Option<&'a Node> {
        self.nodes.get(record.state().cloud_id()?).copied()
    }

    /// A live node that has the address of the record's machine, and is not known to run elsewhere.
    pub(crate) fn possible_occupant(&self, record: &Instance) -> Option<&'a Node> {
        self.possible_occupants.get(&(record.state().cloud_id()?, record.offering())).copied()
    }

    /// Whether a node in the observed cluster shows that the record's machine belongs there. The node can be that of:
    ///
    /// - the machine itself;
    /// - another machine of its offering, if Ostler launched the machine and the offering decides which cluster it
    ///   joins;
    /// - another machine of the same [`Origin`].
    pub(crate) fn is_confirmed(&self, record: &Instance) -> bool {
        if self.node_on(record).is_some() {
            return true;
        }
        let is_launched_by_ostler = record.launch_cause().is_some();
        if is_launched_by_ostler && self.joins_by_itself(record) && self.offering_has_node(record.offering())
        {
            return true;
        }
        self.machine(record).is_some_and(|machine| self.confirmed_origins.contains(&origin(machine)))
    }

    /// Whether the machine's node group or template decides which cluster it joins. Otherwise, Ostler decides that.
    fn joins_by_itself(&self, record: &Instance) -> bool {
        self.is_kubernetes || self.machine(record).is_some_and(|machine| machine.in_named_group)
    }

    /// Whether any machine of the offering has a node in the observed cluster.
    pub(crate) fn offering_has_node(&self, offering: &OfferingId) -> bool {
        self.confirmed_origins.contains(&Origin::Offering(offering))
    }

    /// Whether any listed machine has a node in the observed cluster.
    pub(crate) fn any_has_node(&self) -> bool {
        !self.confirmed_origins.is_empty()
    }
}

/// The store that launched the machine, if its launch token shows that and the machine is in no node group. Otherwise,
/// the origin is its offering.
fn origin(machine: &CloudInstance) -> Origin<'_> {
    if !machine.in_named_group
        && let Some((name, _)) = &machine.launched_for
        && let Some(parts) = IdParts::parse(name)
    {
        return Origin::Store(parts.seed);
    }
    Origin::Offering(&machine.offering)
}

/// Whether a machine that Ostler has just found could be working in another cluster.
pub(crate) fn needs_confirmation(
    snapshot: &Snapshot,
    memory: &Memory,
    provider: &ProviderId,
    machine: &CloudInstance,
) -> bool {
    // The nodes of a Polars cluster are derived from its machines, so they can confirm nothing.
    if snapshot.policy.polars().is_some() || memory.overrides.adopted.contains(&machine.id) {
        return false;
    }

    // A machine that needs proof of ownership is checked by `ownership`, which hides it if it has none.
    let ownership = &snapshot.policy.ownership;
    let is_checked_by_proof = ownership.needs_proof(provider, machine);
    let Some((name, _)) = &machine.launched_for else { return !is_checked_by_proof };

    // The launch token shows whether this store launched the machine: `serial_of` accepts only this store's ids.
    if memory.serial_of(name).is_some() {
        return false;
    }
    // Ostler changes the seed of its ids when it switches to another cluster, so this machine is from the former one.
    if IdParts::parse(name).is_some_and(|parts| Some(parts.seed) == memory.identity.former_seed) {
        return true;
    }

    // Another store launched the machine. That store may still be in use if another cluster's Ostler can reach the
    // provider (`reachable`). A record id that ends with the hash of this cluster's identity rules that out.
    let mark = IdParts::parse(name).and_then(|parts| parts.mark);
    let has_cluster_mark =
        mark.is_some() && mark == memory.cluster_mark.map(|mark| mark.to_string()).as_deref();
    ownership.reachable_providers.contains(provider) && !is_checked_by_proof && !has_cluster_mark
}

/// Why the record's machine may have a node in another cluster. `None` if it belongs to the observed one.
pub(crate) fn membership_hold(draft: &Draft<'_>, record: &Instance) -> Option<Hold> {
    let members = draft.members();
    let identity = &draft.memory.identity;
    let is_adopted = record.state().cloud_id().is_some_and(|cloud| identity.adopted.contains(cloud));
    if is_adopted || members.node_on(record).is_some() || draft.snapshot.policy.polars().is_some() {
        return None;
    }

    // If other machines of the offering have nodes here, this one joined here too, and its node has been deleted.
    if let Some(node) = members.machine(record).and_then(|machine| machine.joined_as.clone())
        && !members.offering_has_node(record.offering())
    {
        return Some(Hold::JoinedElsewhere(node));
    }
    identity.unconfirmed.contains(record.id()).then_some(Hold::Unconfirmed)
}

/// The offerings whose machines may all join another cluster. Their node group or template decides that, so even the
/// machines that Ostler launches there are unconfirmed.
pub(crate) fn unconfirmed_offerings<'d>(draft: &'d Draft<'_>) -> BTreeSet<&'d OfferingId> {
    let members = draft.members();
    let identity = &draft.memory.identity;
    draft
        .instances
        .values()
        // After a switch to another cluster, every offering is in doubt until the first node has joined that cluster.
        .filter(|record| {
            identity.awaits_first_node_after_switch || identity.unconfirmed.contains(record.id())
        })
        .filter(|record| members.joins_by_itself(record) && !members.offering_has_node(record.offering()))
        .map(Instance::offering)
        .collect()
}
