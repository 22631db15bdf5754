//! Instances with the tags of this site that are not where the configuration puts them. Pure.
//!
//! Clusters that are made from one file have the same tags, even if each has an Auto Scaling group of its own.

use crate::map::{Instance, Ours};
use ostler_model::{CloudId, CloudInstance};
use ostler_provider::Listing;
use std::collections::{BTreeMap, BTreeSet};

/// Moves the members of groups that no pool names to the strays, and so the instances without a group whose pool names one.
pub(crate) fn separate(ours: &Ours<'_>, instances: &[Instance], listing: &mut Listing) {
    let groups: BTreeMap<CloudId, &str> =
        instances.iter().filter_map(|one| Some((one.id(), one.group()?))).collect();
    let grouped_pools: BTreeSet<_> = ours.groups.values().map(|(workload, pool)| (workload, pool)).collect();
    let is_stray = |machine: &CloudInstance| match groups.get(&machine.id) {
        Some(group) => !ours.groups.contains_key(*group),
        None => grouped_pools.contains(&(&machine.workload, &machine.pool)),
    };
    (listing.strays, listing.instances) =
        std::mem::take(&mut listing.instances).into_iter().partition(is_stray);

    let places: BTreeSet<_> = listing.strays.iter().map(|one| (&one.pool, groups.get(&one.id))).collect();
    for (pool, group) in places {
        let place = match group {
            Some(group) => format!("in Auto Scaling group {group}, which no pool names"),
            None => "outside its Auto Scaling group".to_owned(),
        };
        listing.warnings.push(format!(
            "instances with the tags of pool {pool} are {place}. Ostler manages those that its store has launched, and leaves the \
             others alone. If several clusters share the account, give each its own `site`"
        ));
    }
}
