//! Predicts the next node of each offering, and builds the template node on which pending pods are simulated.
//!
//! The prediction starts from what the offering declares. It is corrected by what [`super::learn`] has observed on the
//! offering's own nodes or, if there were none, on nodes of similar offerings in the same pool. Where the provider
//! chooses the zone, [`zone`] may add a guess.
//!
//! An *offering* is one kind of machine of a pool, and *declares* its resources, labels and taints in the
//! configuration. A node has *settled* once it has been ready for `node_settle`, so that its startup taints and late
//! labels no longer change. A *defect* is an undeclared taint, a missing label or a resource below its declared amount.

mod zone;

use super::unscheduled_pods;
use crate::draft::Draft;
use crate::memory::LearnedNode;
use crate::steps::scale::samples::Samples;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{KubeNode, Taint, ZONE, ZoneLabels, is_zone_label, node_labels};
use ostler_model::{Labels, NodeId, Offering, OfferingId, PoolName, Resources};

/// How a new node is expected to differ from what its offering declares. The default is no difference.
#[derive(Clone, Default)]
pub(super) struct ExpectedNode {
    /// Amounts that replace the declared ones.
    allocatable: Resources,
    /// The labels that were observed on the offering's own nodes. `None` if it has had no node.
    observed_labels: Option<Labels>,
    /// A guess at the zone, for an offering whose provider chooses it.
    guessed_zone: Option<Arc<str>>,
    undeclared_taints: Vec<Taint>,
    /// The keys of the declared or assumed labels that the node will not have.
    missing_labels: BTreeSet<Arc<str>>,
    /// How many volumes the node can attach, by CSI driver.
    attach_limits: BTreeMap<Arc<str>, u32>,
    /// The features that the node's kubelet declares.
    features: BTreeSet<Arc<str>>,
}

/// Everything that was learned from nodes, indexed so that the next node of any offering can be predicted.
pub(super) struct NodePredictor<'a> {
    learned: &'a BTreeMap<OfferingId, LearnedNode>,
    /// The offerings whose learned data is *superseded*: stale, because newer nodes have turned out to be unusable.
    superseded: BTreeSet<&'a OfferingId>,
    /// The allocatable resources of the offerings that are not superseded. [`Samples`] finds the observations that are
    /// most similar to a given offering.
    pub(super) allocatable_samples: Samples<'a, Resources>,
    /// The learned data of all configured offerings, including superseded ones.
    all_samples: Samples<'a, &'a LearnedNode>,
    /// The learned data whose taints and missing labels can be trusted.
    settled_samples: Samples<'a, &'a LearnedNode>,
    /// The pools with `requirements` that have offerings for specific zones.
    zonal_pools: BTreeSet<&'a PoolName>,
    guessed_zones: BTreeMap<OfferingId, Arc<str>>,
}

impl<'a> NodePredictor<'a> {
    pub(super) fn new<'d: 'a>(draft: &Draft<'d>, learned: &'a BTreeMap<OfferingId, LearnedNode>) -> Self {
        let mut newest_first: Vec<(&Offering, &LearnedNode)> =
            learned.iter().filter_map(|(id, learned)| Some((draft.offering(id)?, learned))).collect();
        newest_first.sort_by_key(|(_, learned)| Reverse(learned.newest_serial));
        let all_samples = Samples::new(newest_first.iter().copied());

        let mut superseded = BTreeSet::new();
        let mut current = Vec::new();
        for (offering, learned) in newest_first {
            if draft.memory.attempts.supersedes(offering, learned.newest_serial) {
                superseded.insert(&offering.id);
            } else {
                current.push((offering, learned));
            }
        }
        let allocatables = current.iter().map(|&(offering, learned)| (offering, learned.allocatable.clone()));

        let zonal_pools = draft
            .snapshot
            .offerings
            .iter()
            .filter(|offering| offering.is_from_catalogue() && offering.labels.contains_key(ZONE))
            .map(|offering| &offering.pool.name)
            .collect();

        let mut predictor = Self {
            learned,
            superseded,
            allocatable_samples: Samples::new(allocatables),
            all_samples,
            settled_samples: Samples::new(
                current.iter().copied().filter(|(_, learned)| !learned.is_unsettled),
            ),
            zonal_pools,
            guessed_zones: BTreeMap::new(),
        };
        // Guessing a zone needs predictions of everything else, so it comes last.
        predictor.guessed_zones = zone::guess_zones(draft, &predictor);
        predictor
    }

    /// Predicts how the next node of the offering will differ from the declaration.
    pub(super) fn predict(&self, offering: &Offering) -> ExpectedNode {
        // `own` is what was learned from the offering's own nodes. `current` is the same, unless it is superseded.
        let own = self.learned.get(&offering.id);
        let current = if self.superseded.contains(&offering.id) { None } else { own };

        let mut expected = ExpectedNode {
            observed_labels: own.map(|own| self.recurring_labels(offering, own)),
            guessed_zone: self.guessed_zones.get(&offering.id).cloned(),
            ..ExpectedNode::default()
        };

        // Taints and missing labels come from the offering's own settled nodes, or else from similar offerings.
        if let Some(own) = current
            && !own.is_unsettled
        {
            expected.undeclared_taints = own.taints.clone();
            expected.missing_labels = own.missing_labels.clone();
        } else {
            self.add_defects_of_similar_offerings(offering, &mut expected);
        }

        // Assuming no features and no attach limits is nearly always wrong, so any node of the pool is a better guess.
        let closest_first = || own.into_iter().chain(self.all_samples.same_type_then_pool(offering).copied());
        if let Some(closest) = closest_first().next() {
            expected.features = closest.features.clone();
        }
        if let Some(closest) = closest_first().find(|learned| !learned.attach_limits.is_empty()) {
            expected.attach_limits = closest.attach_limits.clone();
        }
        // The limits that the offering declares are better than those of another offering.
        if own.is_none()
            && let Some(declared) = &offering.node
        {
            expected.attach_limits.extend(declared.attach_limits.clone());
        }

        // Without current data of its own, the offering is assumed to fall short as similar offerings do.
        if let Some(own) = own {
            expected.allocatable = own.allocatable.clone();
        }
        if current.is_none() {
            expected.allocatable.overwrite(&self.allocatable_samples.expected_amounts(offering));
        }
        expected
    }

    /// The observed labels of the offering's nodes that its next node will have too.
    fn recurring_labels(&self, offering: &Offering, own: &LearnedNode) -> Labels {
        let mut labels = own.labels.clone();

        // A label that the provider now leaves empty may still have a value on older or adopted nodes.
        for (key, value) in offering.node.iter().flat_map(|node| &node.provider_labels) {
            if value.is_empty() && !offering.labels.contains_key(key) {
                labels.remove(key);
            }
        }

        // If the offering names no zone, its nodes share one only by chance. A pod that needs the zone must get the
        // pool's offering for that zone.
        if !offering.labels.contains_key(ZONE) && self.zonal_pools.contains(&offering.pool.name) {
            labels.retain(|key, _| !is_zone_label(key));
        }
        labels
    }

    /// Sets the undeclared taints and the missing labels on which the most similar offerings agree.
    fn add_defects_of_similar_offerings(&self, offering: &Offering, expected: &mut ExpectedNode) {
        // There are at most two samples. With only one, `first` and `last` are the same, and all of its defects count.
        let similar = self.settled_samples.closest_observations(offering);
        let (Some(first), Some(last)) = (similar.first(), similar.last()) else { return };

        expected.undeclared_taints =
            first.taints.iter().filter(|taint| last.taints.contains(taint)).cloned().collect();
        expected.missing_labels = &first.missing_labels & &last.missing_labels;
    }
}

impl ExpectedNode {
    /// Whether the prediction could rule out a pod by labels or taints, and not only by size.
    pub(super) fn affects_labels_or_taints(&self) -> bool {
        self.observed_labels.is_some()
            || !self.undeclared_taints.is_empty()
            || !self.missing_labels.is_empty()
    }

    /// The prediction for a node that is exactly as declared.
    pub(super) fn as_declared(&self, offering: &Offering) -> Self {
        // The zone label of a CSI driver is only assumed and not declared, so it stays missing.
        let mut missing_labels = self.missing_labels.clone();
        let is_csi_zone_label = |key: &str| is_zone_label(key) && key != ZONE;
        missing_labels.retain(|key| is_csi_zone_label(key) && !offering.labels.contains_key(key));
        Self { missing_labels, ..Self::default() }
    }

    /// The prediction without anything that is worse than declared. Extra labels and resources stay.
    pub(super) fn without_defects(&self, offering: &Offering) -> Self {
        let missing_labels = self.as_declared(offering).missing_labels;
        let mut best = Self { undeclared_taints: Vec::new(), missing_labels, ..self.clone() };
        best.allocatable.0.retain(|name, amount| *amount >= offering.resources.get(name));
        best
    }

    /// Builds the node as it will be once it accepts pods. Its id is that of the offering.
    pub(super) fn into_template_node(
        self,
        draft: &Draft<'_>,
        offering: &Offering,
        zone_labels: &ZoneLabels,
    ) -> KubeNode {
        let labels = self.template_labels(offering, zone_labels);
        let declared = offering.node.as_deref().cloned().unwrap_or_default();
        let mut extra_taints = self.undeclared_taints;
        extra_taints.retain(|taint| !declared.taints.contains(taint));
        let mut taints = declared.taints;
        taints.append(&mut extra_taints);

        // A declared resource stays even if no node has shown it, since a device plugin may register late.
        let mut allocatable = offering.resources.clone();
        allocatable.overwrite(&self.allocatable);

        let mut node = KubeNode {
            id: NodeId::new(offering.id.clone()),
            labels,
            taints,
            unschedulable: false,
            allocatable,
            attach_limits: declared.attach_limits.into_iter().chain(self.attach_limits).collect(),
            features: self.features,
            ready: true,
            ready_since: draft.snapshot.now,
            created_at: draft.snapshot.now,
            draining: false,
            protection_reason: None,
        };
        unscheduled_pods::label_template_node(draft, &mut node);
        node
    }

    /// The labels of the template node. Declared labels take precedence over observed ones unless nodes have turned out
    /// not to have them, and a guessed zone replaces every zone label.
    fn template_labels(&self, offering: &Offering, zone_labels: &ZoneLabels) -> Labels {
        // The labels that nodes usually have are assumed only until a real node has been observed.
        let mut labels =
            if self.observed_labels.is_some() { offering.labels.clone() } else { node_labels(offering) };
        for key in &self.missing_labels {
            labels.remove(key);
        }

        if let Some(observed) = &self.observed_labels {
            // Add the provider's labels too: the observed nodes may be older than a label that new ones get.
            labels.add_missing(observed);
            if let Some(node) = &offering.node {
                labels.add_missing(&node.provider_labels);
            }
        }

        if let Some(zone) = &self.guessed_zone {
            labels.retain(|key, _| !is_zone_label(key));
            labels.insert(ZONE.into(), zone.clone());
        }

        // A CSI driver adds its zone label some time after the node is ready. Assume the label until settled nodes turn
        // out not to have it.
        let mut assumed = zone_labels.missing(&labels);
        assumed.retain(|key, _| !self.missing_labels.contains(key));
        labels.extend(assumed);
        labels
    }
}
