//! Machines that are not where the configuration puts them, such as in an Auto Scaling group that no pool names. Their tags do not say
//! whether they are another cluster's or are left from an earlier configuration, but the records do.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::CloudInstance;

/// Adds the strays that were launched for one of these records to a listing. An adopted record proves nothing, because earlier
/// releases adopted the members of other clusters' groups.
pub fn add_own_strays<'r>(
    machines: &mut Vec<CloudInstance>,
    mut strays: Vec<CloudInstance>,
    records: impl Iterator<Item = &'r Instance>,
) {
    if strays.is_empty() {
        return;
    }
    let launched: BTreeSet<_> =
        records.filter(|record| record.launched_for().is_some()).map(Instance::name).collect();
    let listed: BTreeSet<_> = machines.iter().map(|machine| &machine.id).collect();
    strays.retain(|stray| {
        let is_own = stray.launched_for.as_ref().is_some_and(|(name, _)| launched.contains(name));
        is_own && !listed.contains(&stray.id)
    });
    machines.append(&mut strays);
    machines.sort_by(|a, b| a.id.cmp(&b.id));
}
