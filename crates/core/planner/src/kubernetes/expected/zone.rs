//! Guesses the zone of the next node for offerings whose provider chooses it, such as a node group in three zones. An
//! offering is one kind of machine of a pool, and its *template node* is the simulated form of its next node.
//!
//! Without a zone, the template node suits no pod that depends on zones. A guess may be wrong, so it is made only while
//! pods are pending that no other new node would take. The search simulates a node in each possible zone, and picks the
//! zone that helps the most pod specs.

use super::{ExpectedNode, NodePredictor};
use crate::attempts::{LaunchFault, TRIAL_BACKOFF};
use crate::draft::Draft;
use crate::kubernetes::zones::{depends_on_zone, known_zones, pending_specs, zone_of};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, ZONE, ZoneLabels, is_zone_label};
use ostler_model::{NodeId, Offering, OfferingId, OfferingIx, SpecIx};
use ostler_scaling::kubernetes::scheduler::cluster::SimulatedCluster;

const REGION: &str = "topology.kubernetes.io/region";
/// The number of zones that a node group is assumed to span at most.
const TYPICAL_ZONE_COUNT: usize = 3;

/// Returns a zone for each offering that could run a pending pod if its next node came up in that zone.
pub(super) fn guess_zones(
    draft: &Draft<'_>,
    predictor: &NodePredictor<'_>,
) -> BTreeMap<OfferingId, Arc<str>> {
    let Some((policy, cluster)) = draft.snapshot.kubernetes() else { return BTreeMap::new() };
    let has_zones = cluster.nodes.iter().any(|node| zone_of(node).is_some());
    if !has_zones || !draft.snapshot.offerings.iter().any(provider_chooses_zone) {
        return BTreeMap::new();
    }

    let zonal_specs: Vec<SpecIx> = pending_specs(cluster)
        .filter(|(_, spec)| {
            depends_on_zone(spec) && !policy.is_expendable(spec) && policy.serves_scheduler(&spec.scheduler)
        })
        .map(|(index, _)| index)
        .collect();
    if zonal_specs.is_empty() {
        return BTreeMap::new();
    }

    let zone_labels = ZoneLabels::from_cluster(cluster);
    ZoneSearch { draft, predictor, policy, cluster, zonal_specs, zone_labels, zones: known_zones(cluster) }
        .run()
}

/// Whether the offering leaves its zone to the provider. A pool with `requirements` gets an offering per zone instead.
fn provider_chooses_zone(offering: &Offering) -> bool {
    !offering.is_from_catalogue() && !offering.labels.keys().any(|key| is_zone_label(key))
}

/// The inputs of the search for each offering's most useful zone.
struct ZoneSearch<'a, 'd> {
    draft: &'a Draft<'d>,
    predictor: &'a NodePredictor<'a>,
    policy: &'a KubePolicy,
    cluster: &'a Cluster,
    /// The specs of the pending pods that depend on zones.
    zonal_specs: Vec<SpecIx>,
    zone_labels: ZoneLabels,
    /// All zones that the cluster is known to have.
    zones: BTreeSet<&'a str>,
}

impl<'a> ZoneSearch<'a, '_> {
    /// Returns the best zone of each offering for which a guess lets a further pod spec get a node.
    fn run(&self) -> BTreeMap<OfferingId, Arc<str>> {
        let offerings = &self.draft.snapshot.offerings;
        let fitting_without_guess = self.fitting_specs(offerings.iter().map(|offering| (offering, None)));
        let limits = self.draft.launch_limits(|_| true);

        // `served` collects the specs that can get a node without a guess. `candidates` collects the possible zones of
        // each offering that helps no spec without one.
        let mut served = BTreeSet::new();
        let mut candidates = Vec::new();
        for ((index, offering), fitting) in OfferingIx::enumerate(offerings).zip(fitting_without_guess) {
            if fitting.is_empty() && provider_chooses_zone(offering) {
                candidates.extend(self.possible_zones(offering).into_iter().map(|zone| (offering, zone)));
            } else if self.draft.can_launch(offering) && limits.remaining(index) > 0 {
                served.extend(fitting);
            }
        }

        // Rank the guesses by how many further specs they help. The sort is stable, so the likelier zone wins a tie.
        let fitting_with_guess =
            self.fitting_specs(candidates.iter().map(|&(offering, zone)| (offering, Some(zone))));
        let mut ranked = Vec::new();
        for (candidate, fitting) in candidates.into_iter().zip(&fitting_with_guess) {
            let helped = fitting.difference(&served).count();
            if helped > 0 {
                ranked.push((helped, candidate));
            }
        }
        ranked.sort_by_key(|(helped, _)| Reverse(*helped));

        let mut best_zones = BTreeMap::new();
        for (_, (offering, zone)) in ranked {
            best_zones.entry(offering.id.clone()).or_insert_with(|| zone.into());
        }
        best_zones
    }

    /// For each new node, given by its offering and optionally its zone, the zonal specs that would fit on it.
    fn fitting_specs<'o>(
        &self,
        new_nodes: impl Iterator<Item = (&'o Offering, Option<&'o str>)>,
    ) -> Vec<BTreeSet<SpecIx>> {
        let mut templates = Vec::new();
        for (offering, zone) in new_nodes {
            let expected =
                ExpectedNode { guessed_zone: zone.map(Arc::from), ..self.predictor.predict(offering) };
            templates.push(expected.into_template_node(self.draft, offering, &self.zone_labels));
        }
        if templates.is_empty() {
            return Vec::new();
        }

        // Add one node at a time, since each could change the topology that the others are tested against.
        let mut simulated = SimulatedCluster::new(self.cluster, self.policy);
        let mut fitting = Vec::new();
        for template in &templates {
            let checkpoint = simulated.checkpoint();
            let node = simulated.add_node(template);
            fitting
                .push(self.zonal_specs.iter().copied().filter(|&spec| simulated.fits(spec, node)).collect());
            simulated.revert(checkpoint);
        }
        fitting
    }

    /// The zones in which the offering's next node may come up, the likeliest first. Empty if no guess should be made.
    fn possible_zones(&self, offering: &Offering) -> Vec<&'a str> {
        let nodes = self.nodes_of(offering);
        let mut nodes_per_zone: BTreeMap<&str, usize> = BTreeMap::new();
        for zone in nodes.iter().copied().filter_map(zone_of) {
            *nodes_per_zone.entry(zone).or_default() += 1;
        }
        let has_no_zones = nodes_per_zone.is_empty() && self.had_nodes_without_topology(offering);
        if has_no_zones
            || self.keeps_landing_in_useless_zone(&nodes)
            || self.is_backing_off_after_wrong_guesses(offering)
        {
            return Vec::new();
        }

        // With three nodes in a single zone, or nodes in three zones, the group has probably shown all of its zones.
        let is_single_zone = nodes_per_zone.len() == 1 && nodes.len() >= TYPICAL_ZONE_COUNT;
        let has_shown_all_zones = is_single_zone || nodes_per_zone.len() >= TYPICAL_ZONE_COUNT;
        let mut zones: Vec<&str> = self.zones.iter().copied().collect();
        zones.retain(|zone| !has_shown_all_zones || nodes_per_zone.contains_key(zone));

        // A node group grows in the zone in which it has the fewest nodes.
        zones.sort_by_key(|zone| nodes_per_zone.get(zone).copied());
        zones
    }

    /// Whether the offering must wait before the next guess. A node in the wrong zone counts as an unusable node. The
    /// first two cause no wait, so that each of three zones gets a chance. After that, the wait doubles from 10 minutes
    /// up to a day.
    fn is_backing_off_after_wrong_guesses(&self, offering: &Offering) -> bool {
        // A suspect is a group of related failed launches.
        self.draft.memory.attempts.with_fault(LaunchFault::Unusable).any(|suspect| {
            let free_guesses = TYPICAL_ZONE_COUNT as u32 - 1;
            let excess_failures = suspect.total_failures.saturating_sub(free_guesses);
            suspect.has_failed(offering)
                && self.draft.snapshot.now
                    < suspect.backoff_started_at + TRIAL_BACKOFF.delay_after(excess_failures)
        })
    }

    fn nodes_of(&self, offering: &Offering) -> Vec<&'a KubeNode> {
        let instances = self.draft.instances.values().filter(|instance| *instance.offering() == offering.id);
        let ids: BTreeSet<&NodeId> = instances.filter_map(|instance| instance.state().node()).collect();
        self.cluster.nodes.iter().filter(|node| ids.contains(&node.id)).collect()
    }

    /// Whether the offering's earlier nodes had no topology labels. Only labels that all nodes share are learned, but
    /// nodes in different zones would still have shared their region.
    fn had_nodes_without_topology(&self, offering: &Offering) -> bool {
        let learned = self.predictor.learned.get(&offering.id);
        learned
            .is_some_and(|learned| !learned.labels.contains_key(ZONE) && !learned.labels.contains_key(REGION))
    }

    /// Whether two of `nodes` have come up in the same zone since the pods became pending, and are still empty. Further
    /// nodes would probably do the same.
    fn keeps_landing_in_useless_zone(&self, nodes: &[&KubeNode]) -> bool {
        let pods = &self.cluster.pods;
        let pending = pods.iter().filter(|pod| pod.is_pending() && self.zonal_specs.contains(&pod.spec));
        let pending_since = pending.map(|pod| pod.created_at).min().unwrap_or_default();

        let mut zone_by_empty_node: BTreeMap<&NodeId, Option<&str>> = nodes
            .iter()
            .filter(|node| node.created_at >= pending_since)
            .map(|node| (&node.id, zone_of(node)))
            .collect();
        for node in pods.iter().filter(|pod| !pod.is_daemon_or_mirror()).filter_map(|pod| pod.node.as_ref()) {
            zone_by_empty_node.remove(node);
        }

        // Fewer zones than nodes means that two of the nodes share a zone.
        let distinct_zones: BTreeSet<_> = zone_by_empty_node.values().collect();
        distinct_zones.len() < zone_by_empty_node.len()
    }
}
