//! kube-scheduler's filters for volumes: VolumeRestrictions, NodeVolumeLimits, VolumeBinding and VolumeZone.

use super::{FilterContext, FilterResult, Rejection};
use crate::kubernetes::scheduler::cluster::LabelsOnly;
use crate::kubernetes::scheduler::fit::node_affinity::matches;
use ostler_model::kube::{Filter, VolumeConstraint};

/// Rejects every node if the pod waits for something that no node provides, such as a PersistentVolumeClaim that does
/// not exist.
pub(super) fn check_none_missing(context: &FilterContext<'_, '_>) -> FilterResult {
    let missing =
        context.spec.volumes.iter().position(|volume| matches!(volume, VolumeConstraint::Missing { .. }));
    let Some(index) = missing else { return Ok(()) };

    // Any one of the volume filters is enough to keep the pod pending.
    let filters =
        [Filter::VolumeRestrictions, Filter::NodeVolumeLimits, Filter::VolumeBinding, Filter::VolumeZone];
    if filters.into_iter().any(|filter| context.is_enabled(filter)) {
        return Err(Rejection::VolumeMissing(index));
    }
    Ok(())
}

/// Whether only one pod in the cluster may use the volume (`ReadWriteOncePod`).
pub(in crate::kubernetes) const fn is_exclusive(volume: &VolumeConstraint) -> bool {
    matches!(
        volume,
        VolumeConstraint::Bound { exclusive: true, .. } | VolumeConstraint::Unbound { exclusive: true, .. }
    )
}

/// VolumeRestrictions: no pod on any node may already use one of the pod's exclusive volumes.
pub(super) fn check_exclusive(context: &FilterContext<'_, '_>) -> FilterResult {
    for volume in &context.spec_info.volumes {
        let index = volume.index_in_spec as usize;
        // Nominated pods do not count, because kube-scheduler skips this filter unless a placed pod uses the volume.
        if is_exclusive(&context.spec.volumes[index]) && context.cluster.volume_users[volume.id as usize] > 0
        {
            return Err(Rejection::VolumeInUse(index));
        }
    }
    Ok(())
}

/// NodeVolumeLimits: the volumes that the pod adds to the node must not exceed the attach limit of their CSI driver. A
/// volume that several pods use counts once.
pub(super) fn check_attach_limits(context: &FilterContext<'_, '_>) -> FilterResult {
    let limits = &context.node.object.attach_limits;
    if limits.is_empty() || context.spec_info.volumes.is_empty() {
        return Ok(());
    }
    for volume in &context.spec_info.volumes {
        let driver = context.cluster.driver(volume.id);
        let Some(&limit) = limits.get(driver) else { continue };
        if driver.is_empty() || is_attached(context, volume.id) {
            continue;
        }

        let same_driver =
            context.spec_info.volumes.iter().filter(|other| context.cluster.driver(other.id) == driver);
        let added = same_driver.filter(|other| !is_attached(context, other.id)).count();
        if attached_count(context, driver) + added > limit as usize {
            return Err(Rejection::VolumeLimit(volume.index_in_spec as usize));
        }
    }
    Ok(())
}

fn is_used_by_placed_pod(context: &FilterContext<'_, '_>, volume: u32) -> bool {
    context.node.volumes.binary_search_by_key(&volume, |used| used.id).is_ok()
}

/// The ids of the volumes of all pods that are nominated to the node. A shared volume occurs once for each pod.
fn nominated_volumes(context: &FilterContext<'_, '_>) -> impl Iterator<Item = u32> {
    context.nominated().flat_map(|(_, spec_info)| &spec_info.volumes).map(|volume| volume.id)
}

/// Whether a pod that is placed on the node or nominated to it uses the volume.
fn is_attached(context: &FilterContext<'_, '_>, volume: u32) -> bool {
    is_used_by_placed_pod(context, volume) || nominated_volumes(context).any(|nominated| nominated == volume)
}

/// The number of distinct volumes of a driver that placed and nominated pods use on the node.
fn attached_count(context: &FilterContext<'_, '_>, driver: &str) -> usize {
    let mut count =
        context.node.volumes.iter().filter(|volume| context.cluster.driver(volume.id) == driver).count();

    // Search for duplicates instead of building a set, because filters must not allocate.
    for (position, volume) in nominated_volumes(context).enumerate() {
        if context.cluster.driver(volume) == driver
            && !is_used_by_placed_pod(context, volume)
            && !nominated_volumes(context).take(position).any(|earlier| earlier == volume)
        {
            count += 1;
        }
    }
    count
}

/// VolumeBinding and VolumeZone: the node must be able to reach every bound volume, and to provision every unbound one.
pub(super) fn check_topology(context: &FilterContext<'_, '_>) -> FilterResult {
    let volumes = &context.spec.volumes;
    let labels_only = LabelsOnly(context.node);

    if context.is_enabled(Filter::VolumeBinding) {
        for (index, volume) in volumes.iter().enumerate() {
            let is_reachable = match volume {
                // kube-scheduler ignores `matchFields` in the node affinity of a bound volume.
                VolumeConstraint::Bound { nodes: Some(nodes), .. } => matches(nodes, &labels_only),
                VolumeConstraint::Unbound { nodes: Some(nodes), .. } => matches(nodes, context.node),
                _ => true,
            };
            if !is_reachable {
                return Err(Rejection::VolumeTopology(index));
            }
        }
    }

    if context.is_enabled(Filter::VolumeZone) {
        for (index, volume) in volumes.iter().enumerate() {
            if let VolumeConstraint::Zone { nodes, .. } = volume
                && !matches(nodes, &labels_only)
            {
                return Err(Rejection::VolumeTopology(index));
            }
        }
    }
    Ok(())
}
