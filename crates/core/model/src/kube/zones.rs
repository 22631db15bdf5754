//! Derives the other zone and region labels of a node from its `topology.kubernetes.io/zone` label. Storage drivers set
//! their own zone labels and select nodes by them, so Ostler has to predict those labels for new nodes.

use super::{Cluster, Field, PodSpec, VolumeConstraint, ZONE};
use crate::label::Labels;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;

const LEGACY_ZONE: &str = "failure-domain.beta.kubernetes.io/zone";
const REGIONS: [&str; 2] = ["topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/region"];

/// Whether a label holds the zone of a node, as `topology.ebs.csi.aws.com/zone` does.
pub fn is_zone_label(key: &str) -> bool {
    key == LEGACY_ZONE || (key.starts_with("topology.") && key.ends_with("/zone"))
}

/// The keys of the zone and region labels that a cluster's pods depend on.
#[derive(Debug, Clone, Default)]
pub struct ZoneLabels(BTreeSet<Arc<str>>);

impl ZoneLabels {
    /// Collects the zone and region labels that the cluster's pods or their volumes refer to.
    pub fn from_cluster(cluster: &Cluster) -> Self {
        let is_derived = |key: &&Arc<str>| is_zone_label(key) || REGIONS.contains(&&***key);
        Self(cluster.specs.iter().flat_map(node_label_keys).filter(is_derived).cloned().collect())
    }

    /// Returns the collected labels that are not in `labels`, with values derived from the node's zone. Returns none if
    /// the node has no zone label, and omits the region labels if the zone's name has an unknown format.
    pub fn missing(&self, labels: &Labels) -> Labels {
        let Some(zone) = labels.get(ZONE) else { return Labels::new() };
        let with_value = |key: &Arc<str>| {
            let value = if is_zone_label(key) { zone.clone() } else { region(zone)?.into() };
            Some((key.clone(), value))
        };
        self.0.iter().filter(|key| !labels.contains_key(key)).filter_map(with_value).collect()
    }
}

/// The keys of the node labels that restrict where a pod with this spec can run.
fn node_label_keys(spec: &PodSpec) -> impl Iterator<Item = &Arc<str>> {
    let volume_selectors = spec.volumes.iter().filter_map(|volume| match volume {
        VolumeConstraint::Bound { nodes, .. } | VolumeConstraint::Unbound { nodes, .. } => nodes.as_ref(),
        // For a volume's zone labels, the scheduler also accepts the standard node labels.
        VolumeConstraint::Zone { .. } | VolumeConstraint::Missing { .. } => None,
    });
    let terms = spec.node_affinity.iter().chain(volume_selectors).flat_map(|selector| &selector.0);
    let required_keys =
        terms.flat_map(|term| &term.requirements).filter_map(|requirement| match &requirement.field {
            Field::Label(key) => Some(key),
            Field::Name => None,
        });
    let spread_keys = spec.spread.iter().map(|constraint| &constraint.topology);
    let affinity_keys = spec.affinity.iter().map(|term| &term.topology);
    required_keys.chain(spec.node_selector.keys()).chain(spread_keys).chain(affinity_keys)
}

/// Extracts the region from a zone name such as `westeurope-1` (Azure), `us-central1-a` (Google Cloud) or `eu-west-1b`
/// (AWS).
fn region(zone: &str) -> Option<&str> {
    let (start, end) = zone.rsplit_once('-')?;
    // Azure and Google Cloud append `-` and one character to the region. AWS appends only a letter.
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
