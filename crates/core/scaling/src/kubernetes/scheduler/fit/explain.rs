//! Converts a filter's [`Rejection`], which holds only indices, into an [`Unfit`] with the names and amounts that users
//! see.

use super::{Rejection, node_affinity, taints};
use crate::decision::Unfit;
use crate::kubernetes::scheduler::cluster::{NodeIx, SimulatedCluster, column_unit};
use alloc::string::{String, ToString};
use ostler_model::kube::{PodSpec, VolumeConstraint};
use ostler_model::{Quantity, SpecIx};

/// Looks up the details of a rejection. The cluster must not have changed since the filter ran.
pub(super) fn describe(
    cluster: &SimulatedCluster<'_>,
    spec_ix: SpecIx,
    node: NodeIx,
    rejection: Rejection,
) -> Unfit {
    let Some(spec) = cluster.spec(spec_ix) else {
        return Unfit::CannotSimulate { what: "a pod whose spec is not known".into() };
    };
    match rejection {
        Rejection::UnknownSpec => Unfit::CannotSimulate { what: "a pod whose spec is not known".into() },
        Rejection::UnknownNode => Unfit::CannotSimulate { what: "a node that is not there".into() },
        Rejection::UnsupportedSpec => {
            Unfit::CannotSimulate { what: spec.unsupported.as_deref().unwrap_or_default().into() }
        }
        Rejection::Unschedulable => Unfit::Unschedulable,
        Rejection::Taint => Unfit::Taint { taint: untolerated_taint(cluster, spec, node) },
        Rejection::NodeAffinity => {
            let unmet = cluster
                .get_node(node)
                .and_then(|node| node_affinity::unmet_labels(spec, node).into_iter().next());
            let unmet = unmet.unwrap_or_default();
            Unfit::NodeSelector { label: unmet.key.into(), wanted: unmet.wanted }
        }
        Rejection::Port(port) => Unfit::Port { port },
        Rejection::Resource(column) => describe_shortage(cluster, spec_ix, node, column),
        Rejection::VolumeMissing(index) => Unfit::VolumeMissing { what: volume_name(spec, index) },
        Rejection::VolumeInUse(index) => Unfit::VolumeInUse { volume: volume_name(spec, index) },
        Rejection::VolumeTopology(index) => Unfit::VolumeUnreachable { volume: volume_name(spec, index) },
        Rejection::VolumeLimit(index) => Unfit::VolumeLimit { driver: driver_name(spec, index) },
        Rejection::Spread(index) => {
            let key = spec.spread.get(index).map(|spread| spread.topology.to_string());
            Unfit::Spread { topology: key.unwrap_or_default() }
        }
        Rejection::Affinity(index) => {
            let key = spec.affinity.get(index).map(|term| term.topology.to_string());
            Unfit::Affinity { topology: key.unwrap_or_default() }
        }
        Rejection::AntiAffinity(key) => {
            Unfit::AntiAffinity { topology: cluster.topology_key(key).to_string() }
        }
        Rejection::Feature => Unfit::Feature { feature: missing_feature(cluster, spec, node) },
    }
}

/// The first taint of the node that the pod does not tolerate.
fn untolerated_taint(cluster: &SimulatedCluster<'_>, spec: &PodSpec, node: NodeIx) -> String {
    let taint = cluster.get_node(node).and_then(|node| taints::first_untolerated(&node.object.taints, spec));
    taint.map(ToString::to_string).unwrap_or_default()
}

/// The first feature that the pod requires and the node does not declare.
fn missing_feature(cluster: &SimulatedCluster<'_>, spec: &PodSpec, node: NodeIx) -> String {
    let declared = cluster.get_node(node).map(|node| &node.object.features);
    let missing =
        spec.features.iter().find(|feature| declared.is_none_or(|declared| !declared.contains(*feature)));
    missing.map(ToString::to_string).unwrap_or_default()
}

/// Distinguishes a pod that exceeds the node's allocatable from one that only exceeds what other pods leave free.
fn describe_shortage(cluster: &SimulatedCluster<'_>, spec: SpecIx, node: NodeIx, column: usize) -> Unfit {
    let requested = quantity(cluster, cluster.request(spec), column);
    let allocatable = quantity(cluster, cluster.capacity(node), column);
    if requested > allocatable {
        let resource = resource_name(cluster, column).into();
        return Unfit::TooLarge { resource, asked: requested, has: allocatable, declared: None };
    }
    no_room(cluster, spec, node, column)
}

/// An [`Unfit::NoRoom`] with the pod's request and the node's free amount of the resource in `column`.
pub(super) fn no_room(cluster: &SimulatedCluster<'_>, spec: SpecIx, node: NodeIx, column: usize) -> Unfit {
    Unfit::NoRoom {
        resource: resource_name(cluster, column).into(),
        asked: quantity(cluster, cluster.request(spec), column),
        free: quantity(cluster, cluster.free(node), column),
    }
}

fn resource_name<'c>(cluster: &'c SimulatedCluster<'_>, column: usize) -> &'c str {
    cluster.resource_names().get(column).map_or("", |name| name)
}

/// Converts one column of a row of resources back to a [`Quantity`].
fn quantity(cluster: &SimulatedCluster<'_>, row: &[i64], column: usize) -> Quantity {
    let value = row.get(column).copied().unwrap_or(0);
    Quantity::ten_thousandths(i128::from(value) * column_unit(resource_name(cluster, column)))
}

/// The name of the pod's volume at `index`, or of its claim if that is unbound, or of the object that is missing.
fn volume_name(spec: &PodSpec, index: usize) -> String {
    match spec.volumes.get(index) {
        Some(VolumeConstraint::Bound { volume, .. } | VolumeConstraint::Zone { volume, .. }) => {
            volume.to_string()
        }
        Some(VolumeConstraint::Unbound { claim, .. }) => claim.to_string(),
        Some(VolumeConstraint::Missing { what }) => what.to_string(),
        None => String::new(),
    }
}

/// The CSI driver of the pod's volume at `index`.
fn driver_name(spec: &PodSpec, index: usize) -> String {
    match spec.volumes.get(index) {
        Some(VolumeConstraint::Bound { driver, .. } | VolumeConstraint::Unbound { driver, .. }) => {
            driver.to_string()
        }
        _ => String::new(),
    }
}
