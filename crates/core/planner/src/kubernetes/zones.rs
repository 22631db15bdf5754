//! What a cluster reveals about the zones of its region, for pools that do not name theirs.

use alloc::collections::BTreeSet;
use ostler_model::SpecIx;
use ostler_model::kube::{
    Cluster, Field, KubeNode, NodeRequirement, PodSpec, VolumeNeed, ZONE, is_zone_label,
};

/// The zones of the nodes, and those of the same region that pending pods or their volumes name.
pub fn known_zones(cluster: &Cluster) -> BTreeSet<&str> {
    let of_nodes: BTreeSet<&str> = cluster.nodes.iter().filter_map(zone_of).collect();
    let is_nearby =
        |zone: &&str| of_nodes.is_empty() || of_nodes.iter().any(|known| stem(known) == stem(zone));

    let named = pending_specs(cluster).flat_map(|(_, spec)| named_zones(spec));
    named.filter(|zone| is_zone(zone)).filter(is_nearby).chain(of_nodes.iter().copied()).collect()
}

pub(crate) fn zone_of(node: &KubeNode) -> Option<&str> {
    node.labels.get(ZONE).map(|zone| &**zone).filter(|zone| is_zone(zone))
}

/// The specs of the pods that wait for a node, each with its number.
pub(crate) fn pending_specs(cluster: &Cluster) -> impl Iterator<Item = (SpecIx, &PodSpec)> {
    let pending = cluster.pods.iter().filter(|pod| pod.waits() && pod.ignored.is_none() && !pod.is_of_node());
    let numbers: BTreeSet<SpecIx> = pending.map(|pod| pod.spec).collect();
    numbers.into_iter().filter_map(|number| Some((number, cluster.spec(number)?)))
}

pub(crate) fn depends_on_zone(spec: &PodSpec) -> bool {
    spec.spread.iter().any(|spread| is_zone_label(&spread.topology))
        || spec.affinity.iter().chain(&spec.anti_affinity).any(|term| is_zone_label(&term.topology))
        || spec.node_selector.keys().any(|key| is_zone_label(key))
        || zone_requirements(spec).next().is_some()
}

fn named_zones(spec: &PodSpec) -> impl Iterator<Item = &str> {
    let selected = spec.node_selector.iter().filter(|(key, _)| is_zone_label(key)).map(|(_, zone)| zone);
    let required = zone_requirements(spec).flat_map(|requirement| &requirement.values);
    selected.chain(required).map(|zone| &**zone)
}

fn zone_requirements(spec: &PodSpec) -> impl Iterator<Item = &NodeRequirement> {
    let of_volumes = spec.volumes.iter().filter_map(|volume| match volume {
        VolumeNeed::Bound { nodes, .. } | VolumeNeed::Unbound { nodes, .. } => nodes.as_ref(),
        VolumeNeed::Zone { nodes, .. } => Some(nodes),
        VolumeNeed::Missing { .. } => None,
    });
    let terms = spec.node_affinity.iter().chain(of_volumes).flat_map(|selector| &selector.0);
    terms
        .flat_map(|term| &term.requirements)
        .filter(|requirement| matches!(&requirement.field, Field::Label(key) if is_zone_label(key)))
}

/// Outside of availability zones, Azure writes nothing or the number of a fault domain into these labels.
fn is_zone(value: &str) -> bool {
    !value.bytes().all(|byte| byte.is_ascii_digit())
}

/// The zones of one region differ only in their last character.
fn stem(zone: &str) -> Option<&str> {
    zone.strip_suffix(|_: char| true)
}
