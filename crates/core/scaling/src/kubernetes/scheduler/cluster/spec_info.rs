//! Computes once, for each pod spec, which counters its constraints read and which counters its pods change.
//!
//! A *counter* counts the pods that a topology spread constraint or an affinity term selects, in each topology domain.
//! Equal constraints share a counter, and ports and volumes get integer ids. All label selectors are evaluated here, so
//! checking or placing a pod later only looks up counters.

use super::counters::{AffinityCounter, AntiAffinityCounter, SpreadCounter, Spreads};
use super::spread_scope::{ScopeRule, SpreadScope};
use super::topology::Topology;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{
    AffinityTerm, HostPort, LabelOperator, LabelSelector, PodSpec, TopologySpread, VolumeConstraint,
};
use ostler_model::{Labels, SpecIx};

/// The constraints of one pod spec, translated to the ids of counters, ports and volumes.
#[derive(Debug, Default)]
pub(crate) struct SpecInfo {
    /// Specs with the same node selector, node affinity, tolerations and required node features share this id.
    pub(crate) constraint_class: u32,
    /// Whether only resource requests, and a node's labels, taints, cordon and features, decide where the pod fits.
    pub(crate) is_bin_packable: bool,
    /// One entry for each of [`PodSpec::spread`].
    pub(crate) spread: Vec<SpreadUse>,
    /// One entry for each of [`PodSpec::soft_spread`].
    pub(crate) soft_spread: Vec<SpreadUse>,
    /// The counter for the pod's required affinity terms, if it has any.
    pub(crate) affinity: Option<u32>,
    /// The counter for each of [`PodSpec::anti_affinity`].
    pub(crate) anti_affinity: Vec<u32>,
    /// The counter for each of [`PodSpec::one_way_anti_affinity`]. These terms apply only while the pod is scheduled.
    pub(crate) one_way_anti_affinity: Vec<u32>,
    /// The topology spread counters whose selector matches this pod, sorted.
    pub(crate) matched_spreads: Vec<u32>,
    /// The affinity counters all of whose terms match this pod, sorted.
    pub(crate) matched_affinities: Vec<u32>,
    /// The anti-affinity counters whose term matches this pod, sorted.
    pub(crate) matched_anti_affinities: Vec<u32>,
    /// The ids of the pod's host ports, without duplicates.
    pub(crate) ports: Vec<u32>,
    /// The pod's volumes, without duplicates.
    pub(crate) volumes: Vec<VolumeUse>,
}

/// Identifies a counter among those of all kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CounterId {
    Spread(u32),
    Affinity(u32),
    AntiAffinity(u32),
}

impl SpecInfo {
    /// All counters that the pod's required constraints read, or that count the pod.
    pub(crate) fn counters(&self) -> impl Iterator<Item = CounterId> {
        let spreads = self.spread.iter().map(|spread| &spread.counter).chain(&self.matched_spreads);
        let affinities = self.affinity.iter().chain(&self.matched_affinities);
        let anti_affinities =
            self.anti_affinity.iter().chain(&self.one_way_anti_affinity).chain(&self.matched_anti_affinities);
        spreads
            .map(|&id| CounterId::Spread(id))
            .chain(affinities.map(|&id| CounterId::Affinity(id)))
            .chain(anti_affinities.map(|&id| CounterId::AntiAffinity(id)))
    }

    /// Whether placing this pod changes any topology spread, affinity or anti-affinity counter.
    pub(crate) fn affects_other_pods(&self) -> bool {
        !self.matched_spreads.is_empty()
            || !self.matched_affinities.is_empty()
            || !self.matched_anti_affinities.is_empty()
            || !self.anti_affinity.is_empty()
    }
}

/// One topology spread constraint of a spec.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SpreadUse {
    pub(crate) counter: u32,
    /// Whether the constraint's selector matches the pod that has the constraint.
    pub(crate) matches_self: bool,
}

/// One volume of a spec.
#[derive(Debug, Clone, Copy)]
pub(crate) struct VolumeUse {
    /// Specs that use the same volume share this id.
    pub(crate) id: u32,
    /// The index of the volume in [`PodSpec::volumes`].
    pub(crate) index_in_spec: u32,
}

/// Topology spread constraints with equal keys share a counter.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SpreadKey<'a> {
    namespace: &'a str,
    selector: &'a Option<LabelSelector>,
    /// The id of the [`SpreadScope`], the nodes on which pods count.
    scope: u32,
}

/// Identifies a volume across specs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct VolumeKey<'a> {
    is_bound: bool,
    driver: &'a str,
    /// The name of the PersistentVolume, or of the claim if that is unbound.
    name: &'a str,
}

/// The [`SpecInfo`] of every spec, and the tables that their ids refer to. All counters start at zero.
#[derive(Debug, Default)]
pub(crate) struct SpecTables<'a> {
    pub(crate) spec_infos: Vec<SpecInfo>,
    pub(crate) spreads: Spreads,
    pub(crate) affinities: Vec<AffinityCounter>,
    pub(crate) anti_affinities: Vec<AntiAffinityCounter>,
    pub(crate) ports: Vec<HostPort>,
    /// The CSI driver of each volume, by volume id.
    pub(crate) drivers: Vec<&'a str>,
    scope_ids: BTreeMap<ScopeRule, u32>,
    spread_ids: BTreeMap<SpreadKey<'a>, u32>,
    affinity_ids: BTreeMap<&'a [AffinityTerm], u32>,
    anti_affinity_ids: BTreeMap<&'a AffinityTerm, u32>,
    port_ids: BTreeMap<HostPort, u32>,
    volume_ids: BTreeMap<VolumeKey<'a>, u32>,
}

impl<'a> SpecTables<'a> {
    /// `constraint_classes` has one entry for each spec. `namespaces` has the labels of each namespace.
    pub(crate) fn new(
        specs: &[&'a PodSpec],
        constraint_classes: &[u32],
        topology: &Topology,
        namespaces: &BTreeMap<Arc<str>, Labels>,
    ) -> Self {
        let mut tables = Self::default();
        for (&spec, &constraint_class) in specs.iter().zip(constraint_classes) {
            let info = SpecInfo {
                constraint_class,
                spread: tables.intern_spreads(spec, &spec.spread, constraint_class, topology),
                soft_spread: tables.intern_spreads(spec, &spec.soft_spread, constraint_class, topology),
                affinity: tables.intern_affinity(spec, topology),
                anti_affinity: tables.intern_anti_affinities(&spec.anti_affinity, topology),
                one_way_anti_affinity: tables.intern_anti_affinities(&spec.one_way_anti_affinity, topology),
                ports: tables.intern_ports(spec),
                volumes: tables.intern_volumes(spec),
                ..SpecInfo::default()
            };
            tables.spec_infos.push(info);
        }
        tables.match_selectors(specs, namespaces);
        tables
    }

    /// Finds or creates the counter for each of these topology spread constraints of `spec`.
    fn intern_spreads(
        &mut self,
        spec: &'a PodSpec,
        constraints: &'a [TopologySpread],
        constraint_class: u32,
        topology: &Topology,
    ) -> Vec<SpreadUse> {
        // kube-scheduler counts a node only if it has the topology keys of all of the constraints.
        let mut required_keys: Vec<u32> =
            constraints.iter().map(|constraint| topology.key_id(&constraint.topology)).collect();
        required_keys.sort_unstable();
        required_keys.dedup();
        let selects_nodes = !spec.node_selector.is_empty() || spec.node_affinity.is_some();

        let mut uses = Vec::with_capacity(constraints.len());
        for constraint in constraints {
            let honors_affinity = constraint.honor_affinity && selects_nodes;
            let honors_taints = constraint.honor_taints;
            let rule = ScopeRule {
                key: topology.key_id(&constraint.topology),
                required_keys: required_keys.clone(),
                affinity_and_tolerations_id: if honors_affinity || honors_taints {
                    Some(constraint_class)
                } else {
                    None
                },
                honors_affinity,
                honors_taints,
            };
            let scope = intern(&mut self.scope_ids, &mut self.spreads.scopes, rule, |rule| {
                SpreadScope::new(rule.clone())
            });

            let key = SpreadKey { namespace: &spec.namespace, selector: &constraint.selector, scope };
            let counter = intern(&mut self.spread_ids, &mut self.spreads.counters, key, |key| {
                SpreadCounter::new(key.scope)
            });
            let matches_self =
                constraint.selector.as_ref().is_some_and(|selector| selector.matches(&spec.labels));
            uses.push(SpreadUse { counter, matches_self });
        }
        uses
    }

    /// Finds or creates the one counter for all required affinity terms of `spec`. `None` if it has no terms.
    fn intern_affinity(&mut self, spec: &'a PodSpec, topology: &Topology) -> Option<u32> {
        if spec.affinity.is_empty() {
            return None;
        }
        Some(intern(&mut self.affinity_ids, &mut self.affinities, &spec.affinity[..], |terms| {
            AffinityCounter::new(terms.iter().map(|term| topology.key_id(&term.topology)).collect())
        }))
    }

    /// Finds or creates the counter for each anti-affinity term.
    fn intern_anti_affinities(&mut self, terms: &'a [AffinityTerm], topology: &Topology) -> Vec<u32> {
        let mut counters = Vec::with_capacity(terms.len());
        for term in terms {
            counters.push(intern(&mut self.anti_affinity_ids, &mut self.anti_affinities, term, |term| {
                AntiAffinityCounter::new(topology.key_id(&term.topology))
            }));
        }
        counters
    }

    /// Returns the ids of the spec's host ports. A port without an address binds to all addresses.
    fn intern_ports(&mut self, spec: &PodSpec) -> Vec<u32> {
        let mut ids = BTreeSet::new();
        for port in spec.ports.iter().filter(|port| port.port > 0) {
            let mut port = port.clone();
            if port.address.is_empty() {
                port.address = "0.0.0.0".into();
            }
            ids.insert(intern(&mut self.port_ids, &mut self.ports, port, HostPort::clone));
        }
        ids.into_iter().collect()
    }

    /// Returns the bound and unbound volumes of the spec, sorted by id.
    fn intern_volumes(&mut self, spec: &'a PodSpec) -> Vec<VolumeUse> {
        let mut first_uses: BTreeMap<u32, u32> = BTreeMap::new();
        for (index, volume) in (0..).zip(&spec.volumes) {
            let key = match volume {
                VolumeConstraint::Bound { volume, driver, .. } => {
                    VolumeKey { is_bound: true, driver, name: volume }
                }
                VolumeConstraint::Unbound { claim, driver, .. } => {
                    VolumeKey { is_bound: false, driver, name: claim }
                }
                VolumeConstraint::Zone { .. } | VolumeConstraint::Missing { .. } => continue,
            };
            let id = intern(&mut self.volume_ids, &mut self.drivers, key, |key| key.driver);
            first_uses.entry(id).or_insert(index);
        }
        first_uses.into_iter().map(|(id, index_in_spec)| VolumeUse { id, index_in_spec }).collect()
    }

    /// Evaluates the selector of each counter, and fills in the `matched_…` lists of the specs that it matches.
    fn match_selectors(&mut self, specs: &[&'a PodSpec], namespaces: &BTreeMap<Arc<str>, Labels>) {
        let terms = self
            .affinity_ids
            .keys()
            .flat_map(|terms| terms.iter())
            .chain(self.anti_affinity_ids.keys().copied());
        let selectors =
            self.spread_ids.keys().map(|key| key.selector).chain(terms.map(|term| &term.selector));
        let index = LabelIndex::new(specs, selectors.flatten());

        for (key, &counter) in &self.spread_ids {
            let Some(selector) = key.selector else { continue };
            // For topology spread, kube-scheduler counts no pods with an empty selector.
            if selector.labels.is_empty() && selector.requirements.is_empty() {
                continue;
            }
            for candidate in index.candidates(selector) {
                let spec = specs[candidate];
                if *spec.namespace == *key.namespace && selector.matches(&spec.labels) {
                    self.spec_infos[candidate].matched_spreads.push(counter);
                }
            }
        }

        for (terms, &counter) in &self.affinity_ids {
            // A pod must match all terms, so the first term is enough to find the candidates.
            let Some(first) = terms.first().and_then(|term| term.selector.as_ref()) else { continue };
            for candidate in index.candidates(first) {
                if terms.iter().all(|term| term_matches_pod(term, specs[candidate], namespaces)) {
                    self.spec_infos[candidate].matched_affinities.push(counter);
                }
            }
        }

        for (term, &counter) in &self.anti_affinity_ids {
            let Some(selector) = &term.selector else { continue };
            for candidate in index.candidates(selector) {
                if term_matches_pod(term, specs[candidate], namespaces) {
                    self.spec_infos[candidate].matched_anti_affinities.push(counter);
                }
            }
        }

        // The filters use binary search on these lists.
        for info in &mut self.spec_infos {
            info.matched_spreads.sort_unstable();
            info.matched_affinities.sort_unstable();
            info.matched_anti_affinities.sort_unstable();
        }
    }
}

/// Returns the id of `key`, which is an index into `table`. For a new key, `create` makes the entry of the table.
fn intern<K: Ord, T>(
    ids: &mut BTreeMap<K, u32>,
    table: &mut Vec<T>,
    key: K,
    create: impl FnOnce(&K) -> T,
) -> u32 {
    *ids.entry(key).or_insert_with_key(|key| {
        table.push(create(key));
        table.len() as u32 - 1
    })
}

/// Whether an affinity or anti-affinity term selects pods of this spec, both by labels and by namespace.
fn term_matches_pod(term: &AffinityTerm, spec: &PodSpec, namespaces: &BTreeMap<Arc<str>, Labels>) -> bool {
    if !term.selector.as_ref().is_some_and(|selector| selector.matches(&spec.labels)) {
        return false;
    }
    if term.namespaces.contains(&spec.namespace) {
        return true;
    }
    let Some(selector) = &term.namespace_selector else { return false };
    match namespaces.get(&spec.namespace) {
        Some(labels) => selector.matches(labels),
        None => selector.matches(&Labels::new()),
    }
}

/// Finds specs by label, which avoids testing every selector against every spec.
struct LabelIndex<'s> {
    /// Specs by label key and value. Has only the keys for which some selector requires a value.
    by_label: BTreeMap<(&'s str, &'s str), Vec<SpecIx>>,
    spec_count: usize,
}

impl<'s> LabelIndex<'s> {
    fn new<'x>(specs: &[&'s PodSpec], selectors: impl Iterator<Item = &'x LabelSelector>) -> Self {
        let keys: BTreeSet<&Arc<str>> = selectors.flat_map(keys_with_required_values).collect();
        let mut by_label: BTreeMap<(&str, &str), Vec<SpecIx>> = BTreeMap::new();
        for (index, spec) in SpecIx::enumerate(specs) {
            for key in &keys {
                if let Some((key, value)) = spec.labels.get_key_value(key) {
                    by_label.entry((key, value)).or_default().push(index);
                }
            }
        }
        Self { by_label, spec_count: specs.len() }
    }

    fn specs_with<'i>(&'i self, key: &'i str, value: &'i str) -> &'i [SpecIx] {
        self.by_label.get(&(key, value)).map_or(&[], |specs| specs)
    }

    /// A superset of the specs that the selector matches, without duplicates.
    fn candidates(&self, selector: &LabelSelector) -> Vec<SpecIx> {
        let per_label = selector.labels.iter().map(|(key, value)| self.specs_with(key, value));
        if let Some(shortest) = per_label.min_by_key(|specs| specs.len()) {
            return shortest.to_vec();
        }

        // Without `matchLabels`, only an `In` expression can narrow the search.
        let requirement =
            selector.requirements.iter().find(|requirement| requirement.operator == LabelOperator::In);
        let Some(requirement) = requirement else { return SpecIx::all(self.spec_count).collect() };
        let values: BTreeSet<&Arc<str>> = requirement.values.iter().collect();
        values.into_iter().flat_map(|value| self.specs_with(&requirement.key, value)).copied().collect()
    }
}

/// The keys of a selector's `matchLabels` and of its `In` expressions.
fn keys_with_required_values(selector: &LabelSelector) -> impl Iterator<Item = &Arc<str>> {
    let requirements =
        selector.requirements.iter().filter(|requirement| requirement.operator == LabelOperator::In);
    selector.labels.keys().chain(requirements.map(|requirement| &requirement.key))
}
