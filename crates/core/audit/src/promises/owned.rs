//! `machines_are_ours`

use crate::world::World;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{CloudId, CloudInstance, ClusterMark, InstanceId, NodeStatus, OfferingId};

/// Machines that get a record without proof of ownership. Only a record can have its machine terminated, and a record
/// that is in the store counts as proof, so this is the moment to refuse.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let ownership = &world.snapshot.policy.ownership;
    if ownership.shared.is_empty() {
        return Vec::new();
    }
    let before: BTreeSet<_> = world.before.values().filter_map(|record| machine_of(record)).collect();
    let taken = world.plan.changed.iter().filter_map(|record| Some((machine_of(record)?, record)));
    let taken: BTreeMap<_, _> = taken.filter(|(machine, _)| !before.contains(machine)).collect();
    let mut found = Vec::new();
    for (provider, listing) in &world.snapshot.listings {
        for machine in listing.result.iter().flatten().filter(|one| ownership.needs_proof(provider, one)) {
            if let Some(record) = taken.get(&(&machine.id, &machine.pool))
                && !is_proven(world, machine)
            {
                found.push(format!(
                    "{} would take machine {}, which may be another cluster's",
                    record.id(),
                    machine.id
                ));
            }
        }
    }
    found
}

fn machine_of(record: &Instance) -> Option<(&CloudId, &OfferingId)> {
    Some((record.state().cloud()?, record.offering()))
}

fn is_proven(world: &World<'_>, machine: &CloudInstance) -> bool {
    let has_joined = || {
        let mut alive = world.nodes.values().filter(|node| node.status != NodeStatus::Dead);
        world.snapshot.policy.polars().is_none() && alive.any(|node| node.cloud.as_ref() == Some(&machine.id))
    };
    machine.launched_for.as_ref().is_some_and(|(name, _)| is_our_name(world, name))
        || world.snapshot.memory.overrides.adopted.contains(&machine.id)
        || has_joined()
}

pub(super) fn is_our_name(world: &World<'_>, name: &InstanceId) -> bool {
    let memory = &world.snapshot.memory;
    let session = world.state.map_or(&memory.session, |state| &state.session);
    let of_session = (!session.is_empty()).then(|| ClusterMark::of(session));
    let mark = world.snapshot.policy.ownership.mark.or(of_session);
    let request = memory.polars.target.as_ref().map(|target| &target.request);
    name.as_str().starts_with(&format!("i-{:08x}-", memory.seed as u32))
        || mark.is_some_and(|mark| name.as_str().ends_with(&format!("-{mark}")))
        || request.is_some_and(|request| request.keep.contains(name) || request.delete.contains(name))
        || world.before.values().any(|record| record.name() == name)
}
