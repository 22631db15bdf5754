//! Guesses the zone of the next node where the provider chooses it, as for a node group in three zones.
//!
//! Without a guess, such an offering would suit no pod that depends on zones. A guess may be wrong, so it is made only
//! while pods wait that no other new node would take.

use super::{Expected, Observations};
use crate::attempts::{LaunchFault, TRIALS};
use crate::draft::Draft;
use crate::kubernetes::zones::{depends_on_zone, known_zones, pending_specs, zone_of};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{Cluster, KubeNode, KubePolicy, ZONE, ZoneLabels, is_zone_label};
use ostler_model::{NodeId, Offering, OfferingId, OfferingIx, SpecIx};
use ostler_scaling::kubernetes::scheduler::ledger::Ledger;

const REGION: &str = "topology.kubernetes.io/region";
/// A node group seldom spans more zones.
const USUAL_ZONES: usize = 3;

/// The zone to expect of each offering that could help a pending pod by it.
pub(super) fn guesses(draft: &Draft<'_>, observations: &Observations<'_>) -> BTreeMap<OfferingId, Arc<str>> {
    let Some((policy, cluster)) = draft.snapshot.kubernetes() else { return BTreeMap::new() };
    let has_zones = cluster.nodes.iter().any(|node| zone_of(node).is_some());
    if !has_zones || !draft.snapshot.offerings.iter().any(has_open_zone) {
        return BTreeMap::new();
    }

    let zonal = pending_specs(cluster).filter(|(_, spec)| {
        depends_on_zone(spec) && !policy.is_expendable(spec) && policy.follows_scheduler(&spec.scheduler)
    });
    let specs: Vec<SpecIx> = zonal.map(|(number, _)| number).collect();
    if specs.is_empty() {
        return BTreeMap::new();
    }

    let labels = ZoneLabels::of(cluster);
    Search { draft, observations, policy, cluster, specs, labels, zones: known_zones(cluster) }.run()
}

/// A pool with `requirements` gets an offering for each zone instead.
fn has_open_zone(offering: &Offering) -> bool {
    !offering.is_from_catalogue() && !offering.labels.keys().any(|key| is_zone_label(key))
}

struct Search<'a, 'd> {
    draft: &'a Draft<'d>,
    observations: &'a Observations<'a>,
    policy: &'a KubePolicy,
    cluster: &'a Cluster,
    /// Those of the pending pods that depend on zones.
    specs: Vec<SpecIx>,
    labels: ZoneLabels,
    zones: BTreeSet<&'a str>,
}

impl<'a> Search<'a, '_> {
    fn run(&self) -> BTreeMap<OfferingId, Arc<str>> {
        let offerings = &self.draft.snapshot.offerings;
        let as_expected = self.fitting(offerings.iter().map(|offering| (offering, None)));
        let supply = self.draft.supply(|_| true);

        let mut served = BTreeSet::new();
        let mut candidates = Vec::new();
        for ((place, offering), fitting) in OfferingIx::enumerate(offerings).zip(as_expected) {
            if fitting.is_empty() && has_open_zone(offering) {
                candidates.extend(self.possible_zones(offering).into_iter().map(|zone| (offering, zone)));
            } else if self.draft.is_open(offering) && supply.left(place) > 0 {
                served.extend(fitting);
            }
        }

        let as_guessed = self.fitting(candidates.iter().map(|&(offering, zone)| (offering, Some(zone))));
        let helped = as_guessed.iter().map(|fitting| fitting.difference(&served).count());
        let mut useful: Vec<_> = helped.zip(candidates).filter(|(helped, _)| *helped > 0).collect();
        useful.sort_by_key(|(helped, _)| Reverse(*helped));

        let mut best = BTreeMap::new();
        for (_, (offering, zone)) in useful {
            best.entry(offering.id.clone()).or_insert_with(|| zone.into());
        }
        best
    }

    /// For each of these new nodes, the pending specs that it would take.
    fn fitting<'o>(
        &self,
        new: impl Iterator<Item = (&'o Offering, Option<&'o str>)>,
    ) -> Vec<BTreeSet<SpecIx>> {
        let mut nodes = Vec::new();
        for (offering, zone) in new {
            let expected = Expected { zone: zone.map(Arc::from), ..self.observations.expected_of(offering) };
            nodes.push(expected.node(self.draft, offering, &self.labels));
        }
        if nodes.is_empty() {
            return Vec::new();
        }

        let mut ledger = Ledger::new(self.cluster, self.policy);
        let mut all = Vec::new();
        for node in &nodes {
            let mark = ledger.mark();
            let place = ledger.add_node(node);
            all.push(self.specs.iter().copied().filter(|&spec| ledger.fits(spec, place)).collect());
            ledger.back_to(mark);
        }
        all
    }

    /// The likeliest come first: a node group grows where it has the fewest nodes.
    fn possible_zones(&self, offering: &Offering) -> Vec<&'a str> {
        let nodes = self.nodes_of(offering);
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for zone in nodes.iter().copied().filter_map(zone_of) {
            *counts.entry(zone).or_default() += 1;
        }
        if counts.is_empty() && self.had_nodes_without_topology(offering)
            || self.repeats_a_useless_zone(&nodes)
            || self.waits_after_wrong_guesses(offering)
        {
            return Vec::new();
        }

        let is_in_one_zone = counts.len() == 1 && nodes.len() >= USUAL_ZONES;
        let has_shown_all = is_in_one_zone || counts.len() >= USUAL_ZONES;
        let mut zones: Vec<&str> = self.zones.iter().copied().collect();
        zones.retain(|zone| !has_shown_all || counts.contains_key(zone));
        zones.sort_by_key(|zone| counts.get(zone).copied());
        zones
    }

    /// Once each zone has had its chance, a further guess waits as long as a trial does.
    fn waits_after_wrong_guesses(&self, offering: &Offering) -> bool {
        self.draft.memory.attempts.with_fault(LaunchFault::Unusable).any(|suspect| {
            let trials = suspect.failures.saturating_sub(USUAL_ZONES as u32 - 1);
            suspect.has_failed(offering) && self.draft.snapshot.now < suspect.at + TRIALS.after(trials)
        })
    }

    fn nodes_of(&self, offering: &Offering) -> Vec<&'a KubeNode> {
        let records = self.draft.instances.values().filter(|record| *record.offering() == offering.id);
        let ids: BTreeSet<&NodeId> = records.filter_map(|record| record.state().node()).collect();
        self.cluster.nodes.iter().filter(|node| ids.contains(&node.id)).collect()
    }

    /// Nodes in different zones would still have shared their region.
    fn had_nodes_without_topology(&self, offering: &Offering) -> bool {
        let learned = self.observations.learned.get(&offering.id);
        learned.is_some_and(|own| !own.labels.contains_key(ZONE) && !own.labels.contains_key(REGION))
    }

    /// Have two nodes come up in one zone since the pods began to wait, and stayed empty? Then more would do the same.
    fn repeats_a_useless_zone(&self, nodes: &[&KubeNode]) -> bool {
        let pods = &self.cluster.pods;
        let waiting = pods.iter().filter(|pod| pod.waits() && self.specs.contains(&pod.spec));
        let since = waiting.map(|pod| pod.created_at).min().unwrap_or_default();

        let mut empty: BTreeMap<&NodeId, Option<&str>> = nodes
            .iter()
            .filter(|node| node.created_at >= since)
            .map(|node| (&node.id, zone_of(node)))
            .collect();
        for node in pods.iter().filter(|pod| !pod.is_of_node()).filter_map(|pod| pod.node.as_ref()) {
            empty.remove(node);
        }
        empty.values().collect::<BTreeSet<_>>().len() < empty.len()
    }
}
