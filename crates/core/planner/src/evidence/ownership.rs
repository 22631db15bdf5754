//! Which listed machines provably belong to a workload. All others are hidden from the plan, and only reported.
//!
//! A machine that needs proof is ours if this store launched it or has a record of it, if its name ends with the mark of
//! our cluster, if its node is in our cluster, if the Polars scheduler names it, or if an operator adopted it.

use crate::evidence::cluster::View;
use crate::memory::Memory;
use crate::polars::target_status::TargetStatus;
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
    /// The provider that lists it.
    pub provider: ProviderId,
    /// The provider's id.
    pub cloud: CloudId,
    /// The pool in its tags.
    pub pool: OfferingId,
    /// Its address, if the provider knows it.
    pub address: String,
}

/// The parts of a record's id: `i-SEED-SERIAL`, or `i-SEED-SERIAL-MARK`.
pub(crate) struct IdParts<'a> {
    pub(crate) seed: u32,
    pub(crate) serial: u64,
    pub(crate) mark: Option<&'a str>,
}

impl<'a> IdParts<'a> {
    pub(crate) fn of(id: &'a InstanceId) -> Option<Self> {
        let hex = |text: &str| u32::from_str_radix(text, 16).ok().filter(|_| text.len() == 8);
        let mut parts = id.as_str().strip_prefix("i-")?.splitn(3, '-');
        let (seed, serial, mark) = (hex(parts.next()?)?, parts.next()?.parse().ok()?, parts.next());
        mark.is_none_or(|mark| hex(mark).is_some()).then_some(Self { seed, serial, mark })
    }
}

/// The mark of the cluster: from its session, or from the last one while it cannot be observed.
pub(crate) fn mark(policy: &Policy, memory: &Memory, state: Option<&WorkloadState>) -> Option<ClusterMark> {
    if policy.ownership.shared.is_empty() {
        return None;
    }
    let session = state.map_or(&memory.session, |state| &state.session);
    policy.ownership.mark.or_else(|| (!session.is_empty()).then(|| ClusterMark::of(session)))
}

impl<'a> TargetStatus<'a> {
    /// The workers that have the workload's tags and no proof of ownership, in order of their providers and ids.
    pub fn unowned(&self) -> Vec<UnownedMachine> {
        reported(&self.unproven())
    }

    /// The machines on record that waited for an operator in the last plan, with their offerings.
    pub fn held(&self) -> impl Iterator<Item = (&'a CloudId, &'a OfferingId)> {
        let held = self.instances.iter().filter(|record| self.memory.identity.held.contains(record.id()));
        held.filter_map(|record| Some((record.state().cloud()?, record.offering())))
    }

    /// Every listed machine of the workload, with its provider.
    pub(crate) fn machines(&self) -> impl Iterator<Item = (&'a ProviderId, &'a CloudInstance)> + use<'a> {
        let workload = self.workload;
        let listed = self.listings.iter().flat_map(|(provider, listing)| {
            listing.result.iter().flatten().map(move |machine| (provider, machine))
        });
        listed.filter(move |(_, machine)| machine.workload == *workload)
    }

    fn unproven(&self) -> Vec<(&'a ProviderId, &'a CloudInstance)> {
        if !may_lack_proof(self.policy, self.memory) {
            return Vec::new();
        }
        let state = self.state.and_then(|observed| observed.result.as_ref().ok());
        let mark = mark(self.policy, self.memory, state).map(|mark| mark.to_string());
        let has_our_name = |machine: &CloudInstance| {
            name(machine).and_then(IdParts::of).is_some_and(|parts| {
                parts.seed == self.memory.seed as u32 || parts.mark.is_some() && parts.mark == mark.as_deref()
            })
        };
        let needs_proof = |(provider, machine): &(&ProviderId, &CloudInstance)| {
            self.policy.ownership.needs_proof(provider, machine) && !has_our_name(machine)
                || name(machine).is_some_and(|name| self.is_of_the_original(name))
        };
        let mut machines: Vec<_> = self.machines().filter(needs_proof).collect();
        if machines.is_empty() {
            return machines;
        }
        let recorded: BTreeSet<_> =
            self.instances.iter().filter_map(|one| Some((one.state().cloud()?, one.offering()))).collect();
        let (names, joined) = (self.proven_names(), self.joined(state));
        machines.retain(|(_, machine)| {
            !(recorded.contains(&(&machine.id, &machine.pool))
                || joined.contains(&(&machine.id, &machine.pool))
                || name(machine).is_some_and(|name| names.contains(name))
                || self.memory.overrides.adopted.contains(&machine.id))
        });
        machines
    }

    /// The names of our records, and those in the lists of the Polars scheduler. Final records count too, because a
    /// machine that one listing left out may come back.
    fn proven_names(&self) -> BTreeSet<&'a InstanceId> {
        let requests = self.memory.polars.target.iter().map(|target| &target.request);
        let listed = requests.flat_map(|request| request.keep.iter().chain(&request.delete));
        let recorded = self.instances.iter().map(|instance| instance.name());
        recorded.filter(|name| !self.is_of_the_original(name)).chain(listed).collect()
    }

    /// Whether the store that this one is a copy of has launched the worker. It may serve the original's scheduler.
    fn is_of_the_original(&self, name: &InstanceId) -> bool {
        seed_of_the_original(self.policy, self.memory)
            .is_some_and(|seed| IdParts::of(name).is_some_and(|parts| parts.seed == seed))
    }

    /// The machines whose nodes are in the cluster. Polars has no such list: its nodes are made from the listings.
    fn joined(&self, state: Option<&'a WorkloadState>) -> BTreeSet<(&'a CloudId, &'a OfferingId)> {
        let Some(state) = state.filter(|_| self.policy.polars().is_none()) else { return BTreeSet::new() };
        let mut offerings: BTreeMap<&CloudId, Vec<&OfferingId>> = BTreeMap::new();
        for (_, machine) in self.machines() {
            offerings.entry(&machine.id).or_default().push(&machine.pool);
        }
        // Ids are unique only within a provider, and a dead node may be from an earlier machine with the same id.
        let machine = |node: &'a Node| {
            let cloud = node.cloud.as_ref().filter(|_| node.status != NodeStatus::Dead && !node.head)?;
            match offerings.get(cloud)?.as_slice() {
                [only] => Some((cloud, *only)),
                _ => Some((cloud, node.pool.as_ref()?)),
            }
        };
        state.nodes.iter().filter_map(machine).collect()
    }
}

fn may_lack_proof(policy: &Policy, memory: &Memory) -> bool {
    !policy.ownership.shared.is_empty() || seed_of_the_original(policy, memory).is_some()
}

/// Only Polars needs this. In Ray and Kubernetes, a machine's node shows which cluster it serves.
fn seed_of_the_original(policy: &Policy, memory: &Memory) -> Option<u32> {
    policy.polars().and(memory.identity.former_seed)
}

fn name(machine: &CloudInstance) -> Option<&InstanceId> {
    machine.launched_for.as_ref().map(|(name, _)| name)
}

/// Nobody has to decide about a head, which is never adopted, or about a machine that is going away.
fn reported(unproven: &[(&ProviderId, &CloudInstance)]) -> Vec<UnownedMachine> {
    let workers =
        unproven.iter().filter(|(_, one)| one.kind == NodeKind::Worker && one.phase != CloudPhase::Stopping);
    let unowned = workers.map(|&(provider, machine)| UnownedMachine {
        provider: provider.clone(),
        cloud: machine.id.clone(),
        pool: machine.pool.clone(),
        address: machine.address.clone(),
    });
    unowned.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The snapshot without the machines that lack proof, and those of them that are reported. A disputed cluster proves
/// nothing: its machines would stay on record after the mistake is corrected.
pub(crate) fn separate<'s>(snapshot: &'s Snapshot, view: &View) -> (Cow<'s, Snapshot>, Vec<UnownedMachine>) {
    if !may_lack_proof(&snapshot.policy, &snapshot.memory) {
        return (Cow::Borrowed(snapshot), Vec::new());
    }
    let state = snapshot.state.as_ref().filter(|_| !matches!(view, View::Disputed(_)));
    let status = TargetStatus { state, ..snapshot.target_status() };
    let unproven = status.unproven();
    if unproven.is_empty() {
        return (Cow::Borrowed(snapshot), Vec::new());
    }
    let hidden: BTreeSet<_> = unproven.iter().map(|(_, machine)| (&machine.id, &machine.pool)).collect();
    let mut ours = snapshot.clone();
    for machines in ours.listings.values_mut().flat_map(|listing| &mut listing.result) {
        machines.retain(|machine| !hidden.contains(&(&machine.id, &machine.pool)));
    }
    if let Some(Ok(state)) = ours.state.as_mut().map(|observed| &mut observed.result)
        && snapshot.policy.polars().is_some()
    {
        let is_hidden = |node: &Node| {
            node.cloud.as_ref().zip(node.pool.as_ref()).is_some_and(|key| hidden.contains(&key))
        };
        Arc::make_mut(&mut state.nodes).retain(|node| !is_hidden(node));
    }
    (Cow::Owned(ours), reported(&unproven))
}
