//! Finds the availability zones of a cluster, for pools that do not list their zones.
//!
//! The zones come from the labels of nodes, and from the selectors, affinities and volumes of pending pods. A zone that
//! only a pod names counts if it looks like a zone of the same region.

use alloc::collections::BTreeSet;
use ostler_model::SpecIx;
use ostler_model::kube::{
    Cluster, Field, KubeNode, NodeRequirement, PodSpec, VolumeConstraint, ZONE, is_zone_label,
};

/// The zones of the nodes, and the zones of the same region that pending pods or their volumes name.
pub fn known_zones(cluster: &Cluster) -> BTreeSet<&str> {
    let node_zones: BTreeSet<&str> = cluster.nodes.iter().filter_map(zone_of).collect();

    let mut zones = node_zones.clone();
    for zone in pending_specs(cluster).flat_map(|(_, spec)| named_zones(spec)) {
        let is_in_region = node_zones.is_empty()
            || node_zones.iter().any(|known| region_prefix(known) == region_prefix(zone));
        if is_zone_name(zone) && is_in_region {
            zones.insert(zone);
        }
    }
    zones
}

/// The node's availability zone. `None` if its zone label is missing or does not name one.
pub(crate) fn zone_of(node: &KubeNode) -> Option<&str> {
    node.labels.get(ZONE).map(|zone| &**zone).filter(|zone| is_zone_name(zone))
}

/// The distinct specs of the pending pods, each with its index. Ignored pods and DaemonSet pods are left out.
pub(crate) fn pending_specs(cluster: &Cluster) -> impl Iterator<Item = (SpecIx, &PodSpec)> {
    let pending = cluster
        .pods
        .iter()
        .filter(|pod| pod.is_pending() && pod.ignore_reason.is_none() && !pod.is_daemon_or_mirror());
    let indexes: BTreeSet<SpecIx> = pending.map(|pod| pod.spec).collect();
    indexes.into_iter().filter_map(|index| Some((index, cluster.spec(index)?)))
}

/// Whether the zone of a node can decide if the pod may run on it.
pub(crate) fn depends_on_zone(spec: &PodSpec) -> bool {
    spec.spread.iter().any(|spread| is_zone_label(&spread.topology))
        || spec.affinity.iter().chain(&spec.anti_affinity).any(|term| is_zone_label(&term.topology))
        || spec.node_selector.keys().any(|key| is_zone_label(key))
        || zone_requirements(spec).next().is_some()
}

/// The zones that the pod's node selector, node affinity or volumes mention.
fn named_zones(spec: &PodSpec) -> impl Iterator<Item = &str> {
    let selected = spec.node_selector.iter().filter(|(key, _)| is_zone_label(key)).map(|(_, zone)| zone);
    let required = zone_requirements(spec).flat_map(|requirement| &requirement.values);
    selected.chain(required).map(|zone| &**zone)
}

/// The requirements on zone labels in the node affinity of the pod and of its volumes.
fn zone_requirements(spec: &PodSpec) -> impl Iterator<Item = &NodeRequirement> {
    let volume_selectors = spec.volumes.iter().filter_map(|volume| match volume {
        VolumeConstraint::Bound { nodes, .. } | VolumeConstraint::Unbound { nodes, .. } => nodes.as_ref(),
        VolumeConstraint::Zone { nodes, .. } => Some(nodes),
        VolumeConstraint::Missing { .. } => None,
    });
    let terms = spec.node_affinity.iter().chain(volume_selectors).flat_map(|selector| &selector.0);
    terms
        .flat_map(|term| &term.requirements)
        .filter(|requirement| matches!(&requirement.field, Field::Label(key) if is_zone_label(key)))
}

/// Whether the value of a zone label names a real zone. Outside of availability zones, Azure leaves the label empty or
/// sets it to the number of a fault domain.
fn is_zone_name(value: &str) -> bool {
    !value.bytes().all(|byte| byte.is_ascii_digit())
}

/// The zone without its last character, which is the same for all zones of a region: `us-east-1` for `us-east-1a`.
fn region_prefix(zone: &str) -> Option<&str> {
    zone.strip_suffix(|_: char| true)
}
