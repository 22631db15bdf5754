//! Finds strays: instances that have the tags of this installation of Ostler, but are not in the Auto Scaling group
//! that their pool names.
//!
//! Clusters that are created from one configuration file have the same tags, even if each has its own group. A stray
//! may therefore belong to another cluster, so Ostler manages it only if it has a stored record of its launch. An
//! `offering` is one kind of machine of a pool, and a `workload` is the cluster that the pool belongs to.

use crate::instances::{Instance, OwnershipContext};
use ostler_model::{CloudId, CloudInstance};
use ostler_provider::Listing;
use std::collections::{BTreeMap, BTreeSet};

/// Moves two kinds of machines to `listing.strays`, with a warning: members of a group that no pool names, and
/// instances outside any group whose pool names one.
pub(crate) fn separate(context: &OwnershipContext<'_>, instances: &[Instance], listing: &mut Listing) {
    let groups: BTreeMap<CloudId, &str> =
        instances.iter().filter_map(|instance| Some((instance.id(), instance.group()?))).collect();
    let offerings_with_group: BTreeSet<_> =
        context.groups.values().map(|(workload, offering)| (workload, offering)).collect();
    let is_stray = |machine: &CloudInstance| match groups.get(&machine.id) {
        Some(group) => !context.groups.contains_key(*group),
        None => offerings_with_group.contains(&(&machine.workload, &machine.offering)),
    };
    let (strays, others) = std::mem::take(&mut listing.instances).into_iter().partition(is_stray);
    listing.strays = strays;
    listing.instances = others;

    // Warn once for each combination of pool and group.
    let locations: BTreeSet<_> =
        listing.strays.iter().map(|stray| (&stray.offering, groups.get(&stray.id))).collect();
    for (offering, group) in locations {
        let location = match group {
            Some(group) => format!("in Auto Scaling group {group}, which no pool names"),
            None => "outside its Auto Scaling group".to_owned(),
        };
        listing.warnings.push(format!(
            "instances with the tags of pool {offering} are {location}. Ostler manages those that its store has launched, and leaves the \
             others alone. If several clusters share the account, give each its own `site`"
        ));
    }
}
