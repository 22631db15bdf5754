//! Other labels for a node's zone and region. Storage drivers set their own, and their volumes select nodes by them.

use super::{Cluster, Field, PodSpec, VolumeNeed, ZONE};
use crate::label::Labels;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;

const OLD_ZONE: &str = "failure-domain.beta.kubernetes.io/zone";
const REGIONS: [&str; 2] = ["topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region"];

/// Whether a label holds the zone of a node, as `topology.ebs.csi.aws.com/zone` does.
pub fn is_zone_label(key: &str) -> bool {
    key == OLD_ZONE || key.starts_with("topology.") && key.ends_with("/zone")
}

/// The labels that follow from a node's zone, as far as the pods of a cluster depend on them.
#[derive(Debug, Clone, Default)]
pub struct ZoneLabels(BTreeSet<Arc<str>>);

impl ZoneLabels {
    /// Those that pods or their volumes name.
    pub fn of(cluster: &Cluster) -> Self {
        let follows = |key: &&Arc<str>| is_zone_label(key) || REGIONS.contains(&&***key);
        Self(cluster.specs.iter().flat_map(node_keys).filter(follows).cloned().collect())
    }

    /// Those that a node with these labels does not have yet, with the values that it would get.
    pub fn missing(&self, labels: &Labels) -> Labels {
        let Some(zone) = labels.get(ZONE) else { return Labels::new() };
        let with_value = |key: &Arc<str>| {
            let value = if is_zone_label(key) { zone.clone() } else { region(zone)?.into() };
            Some((key.clone(), value))
        };
        self.0.iter().filter(|key| !labels.contains_key(*key)).filter_map(with_value).collect()
    }
}

/// The labels of nodes that decide where such a pod can run.
fn node_keys(spec: &PodSpec) -> impl Iterator<Item = &Arc<str>> {
    let of_volumes = spec.volumes.iter().filter_map(|volume| match volume {
        VolumeNeed::Bound { nodes, .. } | VolumeNeed::Unbound { nodes, .. } => nodes.as_ref(),
        // The scheduler accepts the standard labels for these.
        VolumeNeed::Zone { .. } | VolumeNeed::Missing { .. } => None,
    });
    let terms = spec.node_affinity.iter().chain(of_volumes).flat_map(|selector| &selector.0);
    let required = terms.flat_map(|term| &term.requirements).filter_map(|one| match &one.field {
        Field::Label(key) => Some(key),
        Field::Name => None,
    });
    let places = spec.spread.iter().map(|spread| &spread.topology);
    let places = places.chain(spec.affinity.iter().map(|term| &term.topology));
    required.chain(spec.node_selector.keys()).chain(places)
}

/// Azure and Google Cloud name a zone like `westeurope-1` and `us-central1-a`, and AWS like `eu-west-1b`.
fn region(zone: &str) -> Option<&str> {
    let (start, end) = zone.rsplit_once('-')?;
    if end.len() == 1 { Some(start) } else { zone.strip_suffix(|c: char| c.is_ascii_lowercase()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_zone_has_its_region() {
        let regions = ["eu-west-1b", "westeurope-1", "us-central1-a", "a", "rack-12"].map(region);
        assert_eq!(regions, [Some("eu-west-1"), Some("westeurope"), Some("us-central1"), None, None]);
    }
}
