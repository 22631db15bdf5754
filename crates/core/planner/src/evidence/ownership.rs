//! Decides which of the machines that providers list provably belong to a workload (one cluster that Ostler scales).
//! All others are hidden from the plan, so that they are never terminated, and are only reported.
//!
//! If several clusters share a provider account, tags alone do not show whose a machine is. Any of these is proof:
//!
//! - Ostler has a record of the machine in its state store, or has launched it with that store. A machine is tagged
//!   with the id of the record that it was launched for, and that id contains the store's *seed*, a random number.
//! - That id ends with the cluster's *mark*, which is a short hash of the cluster's identity.
//! - The machine has a node in the cluster, or the Polars scheduler names it.
//! - An operator has adopted the machine with `ostler adopt`.
//!
//! Polars has one further rule. If a user copies the state store to run a second cluster, the copy gets a new seed. A
//! worker with the old seed may serve the original's scheduler, so its id is no proof on any provider.
//!
//! In the code, `cloud` is the provider's id of a machine, and an offering is one kind of machine of a pool.

use crate::evidence::cluster::ClusterMatch;
use crate::memory::Memory;
use crate::polars::snapshot_view::SnapshotView;
use crate::snapshot::Snapshot;
use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, ClusterMark, InstanceId, Node, NodeKind, NodeStatus, OfferingId,
    Policy, ProviderId, WorkloadState,
};
use serde::{Deserialize, Serialize};

/// A machine with the workload's tags that may belong to another cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UnownedMachine {
    pub provider: ProviderId,
    /// The provider's id of the machine.
    pub cloud: CloudId,
    /// The offering that the machine's tags name.
    #[serde(rename = "pool")]
    pub offering: OfferingId,
    /// The machine's address. Empty if the provider does not know it.
    pub address: String,
}

/// The parts of a record's id: `i-SEED-SERIAL`, or `i-SEED-SERIAL-MARK`.
pub(crate) struct IdParts<'a> {
    /// The random number of the store that issued the id.
    pub(crate) seed: u32,
    pub(crate) serial: u64,
    /// The cluster's mark, as eight hexadecimal digits.
    pub(crate) mark: Option<&'a str>,
}

impl<'a> IdParts<'a> {
    /// Splits an id into its parts. `None` if the id does not have Ostler's format.
    pub(crate) fn parse(id: &'a InstanceId) -> Option<Self> {
        let mut parts = id.as_str().strip_prefix("i-")?.splitn(3, '-');
        let seed = parse_eight_hex_digits(parts.next()?)?;
        let serial = parts.next()?.parse().ok()?;
        let mark = parts.next();
        if mark.is_some_and(|mark| parse_eight_hex_digits(mark).is_none()) {
            return None;
        }
        Some(Self { seed, serial, mark })
    }
}

fn parse_eight_hex_digits(text: &str) -> Option<u32> {
    if text.len() != 8 {
        return None;
    }
    u32::from_str_radix(text, 16).ok()
}

/// The mark with which the ids of the cluster's new records end. `None` if no provider is shared with other clusters,
/// or if the cluster has no identity yet.
pub(crate) fn cluster_mark(
    policy: &Policy,
    memory: &Memory,
    state: Option<&WorkloadState>,
) -> Option<ClusterMark> {
    if policy.ownership.shared_providers.is_empty() {
        return None;
    }
    // The settings supply the mark for a workload whose cluster reports no identity.
    if policy.ownership.mark.is_some() {
        return policy.ownership.mark;
    }

    // The session identifies the cluster: Ray's session name, or the UID of the `kube-system` namespace. While the
    // cluster cannot be observed, the last known one is used.
    let session = state.map_or(&memory.session, |state| &state.session);
    (!session.is_empty()).then(|| ClusterMark::from_identity(session))
}

impl<'a> SnapshotView<'a> {
    /// The workers that have the workload's tags and no proof of ownership, in order of their providers and ids.
    pub fn unowned_machines(&self) -> Vec<UnownedMachine> {
        to_unowned_workers(&self.machines_without_proof())
    }

    /// The machines with a record that Ostler will not terminate until an operator confirms with `ostler adopt` that
    /// they are this cluster's, each with its offering. The list is that of the last plan.
    pub fn machines_awaiting_adoption(&self) -> impl Iterator<Item = (&'a CloudId, &'a OfferingId)> {
        let held = self.instances.iter().filter(|record| self.memory.identity.held.contains(record.id()));
        held.filter_map(|record| Some((record.state().cloud_id()?, record.offering())))
    }

    /// Every listed machine of the workload, with its provider.
    pub(crate) fn machines(&self) -> impl Iterator<Item = (&'a ProviderId, &'a CloudInstance)> + use<'a> {
        let workload = self.workload;
        let listed = self.listings.iter().flat_map(|(provider, listing)| {
            listing.result.iter().flatten().map(move |machine| (provider, machine))
        });
        listed.filter(move |(_, machine)| machine.workload == *workload)
    }

    /// The listed machines that need proof of ownership and have none.
    fn machines_without_proof(&self) -> Vec<(&'a ProviderId, &'a CloudInstance)> {
        if !may_lack_proof(self.policy, self.memory) {
            return Vec::new();
        }
        let state = self.state.and_then(|observed| observed.result.as_ref().ok());
        let mark = cluster_mark(self.policy, self.memory, state).map(|mark| mark.to_string());

        // The record id in a machine's tags is the cheapest proof to check, and nearly always settles the matter.
        let mut machines = Vec::new();
        for (provider, machine) in self.machines() {
            let needs_other_proof = self.policy.ownership.needs_proof(provider, machine)
                && !self.is_proven_by_record_id(machine, mark.as_deref());
            // A Polars worker from before the store was copied always needs other proof, even if its id has the right
            // mark.
            if needs_other_proof
                || launching_record_id(machine).is_some_and(|name| self.was_issued_by_original_store(name))
            {
                machines.push((provider, machine));
            }
        }
        if machines.is_empty() {
            return machines;
        }

        let recorded: BTreeSet<_> = self
            .instances
            .iter()
            .filter_map(|record| Some((record.state().cloud_id()?, record.offering())))
            .collect();
        let proven_record_ids = self.proven_record_ids();
        let with_node = self.machines_with_node(state);
        machines.retain(|(_, machine)| {
            let key = (&machine.id, &machine.offering);
            let is_proven = recorded.contains(&key)
                || with_node.contains(&key)
                || launching_record_id(machine).is_some_and(|name| proven_record_ids.contains(name))
                || self.memory.overrides.adopted.contains(&machine.id);
            !is_proven
        });
        machines
    }

    /// Whether the record id in the machine's tags contains the seed of this store, or the mark of this cluster.
    fn is_proven_by_record_id(&self, machine: &CloudInstance, mark: Option<&str>) -> bool {
        let Some(parts) = launching_record_id(machine).and_then(IdParts::parse) else { return false };
        parts.seed == self.memory.seed as u32 || (parts.mark.is_some() && parts.mark == mark)
    }

    /// The record ids that prove ownership if a machine is tagged with one: the `name` of each record (the id under
    /// which its machine was launched), and the workers in the last request of the Polars scheduler. Records in a
    /// terminal state count too, because a machine that one listing left out may reappear.
    fn proven_record_ids(&self) -> BTreeSet<&'a InstanceId> {
        let mut names: BTreeSet<&InstanceId> = self
            .instances
            .iter()
            .map(|record| record.name())
            .filter(|name| !self.was_issued_by_original_store(name))
            .collect();
        if let Some(target) = &self.memory.polars.target {
            names.extend(&target.request.keep);
            names.extend(&target.request.delete);
        }
        names
    }

    /// Whether this store is a copy, and the id has the seed of the original. The worker with that id may serve the
    /// original's Polars scheduler.
    fn was_issued_by_original_store(&self, name: &InstanceId) -> bool {
        let Some(original_seed) = seed_of_original_store(self.policy, self.memory) else { return false };
        IdParts::parse(name).is_some_and(|parts| parts.seed == original_seed)
    }

    /// The machines that have a worker node in the cluster.
    fn machines_with_node(
        &self,
        state: Option<&'a WorkloadState>,
    ) -> BTreeSet<(&'a CloudId, &'a OfferingId)> {
        let Some(state) = state else { return BTreeSet::new() };
        // The nodes of a Polars cluster are derived from the listings, so they prove nothing.
        if self.policy.polars().is_some() {
            return BTreeSet::new();
        }

        let mut offerings_by_machine: BTreeMap<&CloudId, Vec<&OfferingId>> = BTreeMap::new();
        for (_, machine) in self.machines() {
            offerings_by_machine.entry(&machine.id).or_default().push(&machine.offering);
        }

        let mut with_node = BTreeSet::new();
        // A dead node may be from an earlier machine with the same id.
        for node in state.nodes.iter().filter(|node| node.status != NodeStatus::Dead && !node.head) {
            let Some(cloud) = &node.cloud else { continue };
            let Some(offerings) = offerings_by_machine.get(cloud) else { continue };
            // Ids are unique only within a provider. If several machines share one, the node's own offering decides.
            let offering = match offerings.as_slice() {
                [only] => Some(*only),
                _ => node.offering.as_ref(),
            };
            if let Some(offering) = offering {
                with_node.insert((cloud, offering));
            }
        }
        with_node
    }
}

/// Whether any machine of the workload could need proof of ownership.
fn may_lack_proof(policy: &Policy, memory: &Memory) -> bool {
    !policy.ownership.shared_providers.is_empty() || seed_of_original_store(policy, memory).is_some()
}

/// The seed of the store of which this one is a copy. `None` for Ray and Kubernetes, where a machine's node shows which
/// cluster it serves.
fn seed_of_original_store(policy: &Policy, memory: &Memory) -> Option<u32> {
    policy.polars().and(memory.identity.former_seed)
}

/// The id of the record for which the machine was launched, from its tags. `None` if Ostler did not launch it.
fn launching_record_id(machine: &CloudInstance) -> Option<&InstanceId> {
    machine.launched_for.as_ref().map(|(name, _)| name)
}

/// Lists the machines about which an operator has to decide, in sorted order. That excludes heads, which are never
/// adopted, and machines that are stopping.
fn to_unowned_workers(without_proof: &[(&ProviderId, &CloudInstance)]) -> Vec<UnownedMachine> {
    let sorted: BTreeSet<UnownedMachine> = without_proof
        .iter()
        .filter(|(_, machine)| machine.kind == NodeKind::Worker && machine.phase != CloudPhase::Stopping)
        .map(|&(provider, machine)| UnownedMachine {
            provider: provider.clone(),
            cloud: machine.id.clone(),
            offering: machine.offering.clone(),
            address: machine.address.clone(),
        })
        .collect();
    sorted.into_iter().collect()
}

/// Returns the snapshot without the machines that lack proof of ownership, and the workers among those for the report.
pub(crate) fn hide_unowned<'s>(
    snapshot: &'s Snapshot,
    cluster_match: &ClusterMatch,
) -> (Cow<'s, Snapshot>, Vec<UnownedMachine>) {
    if !may_lack_proof(&snapshot.policy, &snapshot.memory) {
        return (Cow::Borrowed(snapshot), Vec::new());
    }

    // If the observed cluster may not be the one that the store was created for (`Disputed`), its nodes are no proof.
    // Their machines would get records, and keep them after Ostler has been pointed at the right cluster again.
    let state =
        if matches!(cluster_match, ClusterMatch::Disputed(_)) { None } else { snapshot.state.as_ref() };
    let without_proof = SnapshotView { state, ..snapshot.view() }.machines_without_proof();
    if without_proof.is_empty() {
        return (Cow::Borrowed(snapshot), Vec::new());
    }

    let hidden: BTreeSet<_> =
        without_proof.iter().map(|(_, machine)| (&machine.id, &machine.offering)).collect();
    let mut filtered = snapshot.clone();
    for machines in filtered.listings.values_mut().flat_map(|listing| &mut listing.result) {
        machines.retain(|machine| !hidden.contains(&(&machine.id, &machine.offering)));
    }
    // The nodes of a Polars cluster are derived from the listings, so they are hidden with their machines.
    if let Some(Ok(state)) = filtered.state.as_mut().map(|observed| &mut observed.result)
        && snapshot.policy.polars().is_some()
    {
        let is_hidden = |node: &Node| {
            node.cloud.as_ref().zip(node.offering.as_ref()).is_some_and(|key| hidden.contains(&key))
        };
        Arc::make_mut(&mut state.nodes).retain(|node| !is_hidden(node));
    }
    (Cow::Owned(filtered), to_unowned_workers(&without_proof))
}
