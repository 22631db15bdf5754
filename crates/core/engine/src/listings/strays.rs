//! Handles strays: machines that have a workload's tags but are outside of the configured groups, such as in an Auto
//! Scaling group that no pool names.
//!
//! A stray either belongs to another cluster, or is left over from an earlier configuration of this one. Its tags
//! cannot distinguish the two cases, so a stray is added to the provider's list of machines only if an instance record
//! (Ostler's stored state of a machine) shows that Ostler launched it.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::CloudInstance;

/// Adds the strays that were launched for one of `records` to a listing's `machines`, and sorts the result by id.
pub fn add_own_strays<'r>(
    machines: &mut Vec<CloudInstance>,
    mut strays: Vec<CloudInstance>,
    records: impl Iterator<Item = &'r Instance>,
) {
    if strays.is_empty() {
        return;
    }

    // A record without a launch cause is of a machine that Ostler found and adopted. That is no proof, because earlier
    // releases adopted members of other clusters' groups.
    let launched_names: BTreeSet<_> =
        records.filter(|record| record.launch_cause().is_some()).map(Instance::name).collect();
    let listed_ids: BTreeSet<_> = machines.iter().map(|machine| &machine.id).collect();
    strays.retain(|stray| {
        let is_own = stray.launched_for.as_ref().is_some_and(|(name, _)| launched_names.contains(name));
        is_own && !listed_ids.contains(&stray.id)
    });

    machines.append(&mut strays);
    machines.sort_by(|a, b| a.id.cmp(&b.id));
}
