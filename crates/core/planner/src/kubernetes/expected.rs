//! What the next node of an offering will be like: as declared, corrected by its own nodes or by those of its pool.

mod zone;

use super::not_taken;
use crate::draft::Draft;
use crate::memory::Learned;
use crate::steps::scale::samples::Samples;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::{KubeNode, Taint, ZONE, ZoneLabels, is_zone_label, node_labels};
use ostler_model::{Labels, NodeId, Offering, OfferingId, PoolName, Resources};

/// How a new node will differ from what its offering declares. The default is no difference.
#[derive(Clone, Default)]
pub(super) struct Expected {
    allocatable: Resources,
    /// The labels of the offering's own nodes, if it has had any.
    labels: Option<Labels>,
    /// A guess, where the provider chooses the zone.
    zone: Option<Arc<str>>,
    taints: Vec<Taint>,
    lacks: BTreeSet<Arc<str>>,
    attach_limits: BTreeMap<Arc<str>, u32>,
    features: BTreeSet<Arc<str>>,
}

/// All that has been learned, arranged for questions about any offering.
pub(super) struct Observations<'a> {
    learned: &'a BTreeMap<OfferingId, Learned>,
    /// The offerings whose nodes are all older than those that turned out to be unusable.
    superseded: BTreeSet<&'a OfferingId>,
    pub(super) sizes: Samples<'a, Resources>,
    all: Samples<'a, &'a Learned>,
    settled: Samples<'a, &'a Learned>,
    /// The pools with `requirements` that can be asked for a zone.
    zonal_pools: BTreeSet<&'a PoolName>,
    guessed_zones: BTreeMap<OfferingId, Arc<str>>,
}

impl<'a> Observations<'a> {
    pub(super) fn of<'d: 'a>(draft: &Draft<'d>, learned: &'a BTreeMap<OfferingId, Learned>) -> Self {
        let mut seen: Vec<_> = learned
            .iter()
            .filter_map(|(id, one)| draft.offering(id).map(|offering| (offering, one)))
            .collect();
        seen.sort_by_key(|(_, one)| Reverse(one.newest));
        let from_catalogue = draft.snapshot.offerings.iter().filter(|one| one.is_from_catalogue());
        let zonal = from_catalogue.filter(|one| one.labels.contains_key(ZONE));

        let all = Samples::new(seen.iter().copied());
        let (superseded, seen): (Vec<_>, Vec<_>) = seen
            .into_iter()
            .partition(|(offering, one)| draft.memory.attempts.supersedes(offering, one.newest));
        let mut observations = Self {
            learned,
            superseded: superseded.into_iter().map(|(offering, _)| &offering.id).collect(),
            sizes: Samples::new(seen.iter().map(|&(offering, one)| (offering, one.allocatable.clone()))),
            all,
            settled: Samples::new(seen.iter().copied().filter(|(_, one)| !one.is_unsettled)),
            zonal_pools: zonal.map(|one| &one.pool.name).collect(),
            guessed_zones: BTreeMap::new(),
        };
        observations.guessed_zones = zone::guesses(draft, &observations);
        observations
    }

    pub(super) fn expected_of(&self, offering: &Offering) -> Expected {
        let own = self.learned.get(&offering.id);
        let recent = own.filter(|_| !self.superseded.contains(&offering.id));
        let (taints, lacks) = match recent.filter(|own| !own.is_unsettled) {
            Some(own) => (own.taints.clone(), own.lacks.clone()),
            None => self.common_faults(offering),
        };

        // To assume no limit and no feature is nearly always wrong, so here any node of the pool is a better guess.
        let closest = || own.into_iter().chain(self.all.closest_first(offering).copied());
        let features = closest().map(|one| &one.features).next().cloned().unwrap_or_default();
        let limits = closest().map(|one| &one.attach_limits).find(|limits| !limits.is_empty());
        let mut attach_limits = limits.cloned().unwrap_or_default();
        if let Some(declared) = offering.node.as_ref().filter(|_| own.is_none()) {
            attach_limits.extend(declared.attach_limits.clone());
        }

        let mut allocatable = own.map(|own| own.allocatable.clone()).unwrap_or_default();
        if recent.is_none() {
            allocatable.overwrite(&self.sizes.expected_amounts(offering));
        }

        Expected {
            allocatable,
            labels: own.map(|own| self.recurring_labels(offering, own)),
            zone: self.guessed_zones.get(&offering.id).cloned(),
            taints,
            lacks,
            attach_limits,
            features,
        }
    }

    /// The labels of the offering's nodes that the next one will have too.
    fn recurring_labels(&self, offering: &Offering, own: &Learned) -> Labels {
        let mut labels = own.labels.clone();

        // A label that the provider leaves empty may have a value on nodes that are older, or were adopted.
        for (key, value) in offering.node.iter().flat_map(|node| &node.provider_labels) {
            if value.is_empty() && !offering.labels.contains_key(key) {
                labels.remove(key);
            }
        }

        // These nodes share a zone only by chance. A pod that needs it must get an offering that asks for it.
        if !offering.labels.contains_key(ZONE) && self.zonal_pools.contains(&offering.pool.name) {
            labels.retain(|key, _| !is_zone_label(key));
        }
        labels
    }

    /// The undeclared taints and the missing labels on which the offering's relatives agree.
    fn common_faults(&self, offering: &Offering) -> (Vec<Taint>, BTreeSet<Arc<str>>) {
        let witnesses = self.settled.speaking_for(offering);
        let (Some(first), Some(last)) = (witnesses.first(), witnesses.last()) else {
            return Default::default();
        };
        let taints = first.taints.iter().filter(|taint| last.taints.contains(taint)).cloned().collect();
        (taints, &first.lacks & &last.lacks)
    }
}

impl Expected {
    /// Whether it could keep a pod away by anything but its size.
    pub(super) fn differs_in_nature(&self) -> bool {
        self.labels.is_some() || !self.taints.is_empty() || !self.lacks.is_empty()
    }

    /// The label of a storage driver is only assumed, so nodes without it do not fall short of the declaration.
    pub(super) fn as_declared(&self, offering: &Offering) -> Self {
        let mut lacks = self.lacks.clone();
        lacks.retain(|key| is_zone_label(key) && &**key != ZONE && !offering.labels.contains_key(key));
        Self { lacks, ..Self::default() }
    }

    /// The same without anything in which it falls short of the declaration.
    pub(super) fn at_its_best(&self, offering: &Offering) -> Self {
        let mut best = Self { taints: Vec::new(), lacks: self.as_declared(offering).lacks, ..self.clone() };
        best.allocatable.0.retain(|name, amount| *amount >= offering.resources.get(name));
        best
    }

    /// The node once it takes pods. It also has what is declared and was never seen, since a device may appear later
    /// than the rest of a node.
    pub(super) fn node(self, draft: &Draft<'_>, offering: &Offering, zones: &ZoneLabels) -> KubeNode {
        let labels = self.node_labels(offering, zones);
        let declared = offering.node.as_deref().cloned().unwrap_or_default();
        let mut allocatable = offering.resources.clone();
        allocatable.overwrite(&self.allocatable);
        let undeclared = self.taints.iter().filter(|taint| !declared.taints.contains(taint));

        let mut node = KubeNode {
            id: NodeId::new(offering.id.as_str()),
            labels,
            taints: declared.taints.iter().chain(undeclared).cloned().collect(),
            unschedulable: false,
            allocatable,
            attach_limits: declared.attach_limits.into_iter().chain(self.attach_limits).collect(),
            features: self.features,
            ready: true,
            ready_since: draft.snapshot.now,
            created_at: draft.snapshot.now,
            draining: false,
            held: None,
        };
        not_taken::mark(draft, &mut node);
        node
    }

    fn node_labels(&self, offering: &Offering, zones: &ZoneLabels) -> Labels {
        let mut labels = if self.labels.is_some() { offering.labels.clone() } else { node_labels(offering) };
        for key in &self.lacks {
            labels.remove(key);
        }
        if let Some(observed) = &self.labels {
            // Older nodes may lack a label that the provider gives to new ones.
            for (key, value) in
                observed.iter().chain(offering.node.iter().flat_map(|node| &node.provider_labels))
            {
                labels.entry(key.clone()).or_insert_with(|| value.clone());
            }
        }

        if let Some(zone) = &self.zone {
            labels.retain(|key, _| !is_zone_label(key));
            labels.insert(ZONE.into(), zone.clone());
        }

        // A storage driver labels a node only some time after it is ready, so its label counts until settled nodes
        // lack it.
        let mut assumed = zones.missing(&labels);
        assumed.retain(|key, _| !self.lacks.contains(key));
        labels.extend(assumed);
        labels
    }
}
