//! Deduplicates pod specs, so that the planner handles each distinct spec once instead of each pod.
//!
//! A pod's spec is completed with the constraints of its volumes and devices, and stripped of the labels that no
//! selector reads. Equal results get the same [`SpecId`]. Replicas share their spec in memory, so the id is cached by
//! address, from one observation to the next.
//!
//! An observation is one build of the cluster state for the planner. Here, a spec is only a pod's labels, requests and
//! scheduling constraints.

use super::capacity::Capacities;
use super::device_use::{DeviceInventory, count_sharers};
use super::devices::ResourceClaimRef;
use super::facts::{Facts, ObjectStore};
use super::pod::{PodFacts, VolumeClaim};
use super::volume::{StorageClassFacts, VolumeClaimFacts, VolumeFacts, VolumeResolver};
use ostler_model::SpecIx;
use ostler_model::kube::{LabelSelector, PodSpec};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Weak};

/// The smallest size at which unused entries are dropped. It is small in tests, so that they exercise this.
const SWEEP_MIN: usize = if cfg!(test) { 8 } else { 1024 };

/// Identifies a distinct spec. It indexes `SpecTable::is_used`, and stays valid for a pod until the table's
/// [epoch](SpecTable::epoch) rises.
pub(super) type SpecId = u32;

/// The distinct specs of all pods and pod templates.
///
/// An observation calls [`Self::begin`], gets and [marks](Self::mark_used) an id for each pod, calls
/// [`Self::update_selector_keys`], and finally reads [`Self::used_specs`].
#[derive(Debug, Default)]
pub(super) struct SpecTable {
    /// The ids of pods without claims, by the address of their spec.
    ids_by_spec: IdCache<PodSpec>,
    /// The ids of pods with volume or device claims, by the address of the pod.
    ids_by_pod: IdCache<PodFacts>,
    /// The id of each distinct spec, after its claims were resolved and its unread labels removed.
    ids: BTreeMap<Arc<PodSpec>, SpecId>,
    /// For each id, whether the current observation uses it.
    is_used: Vec<bool>,
    /// The label keys that any selector reads. Other labels are removed from specs.
    selector_keys: BTreeSet<Arc<str>>,
    /// The label keys that the selectors of PodDisruptionBudgets read.
    budget_selector_keys: BTreeSet<Arc<str>>,
    storage: Storage,
    /// The free CSI storage capacity with which volume claims were resolved.
    capacities: Capacities,
    /// The devices (dynamic resource allocation) with which device claims were resolved.
    pub(super) devices: DeviceInventory,
    /// See [`Self::epoch`].
    epoch: u64,
}

/// The objects with which volume claims were resolved.
#[derive(Debug, Default)]
struct Storage {
    claims: ObjectStore<VolumeClaimFacts>,
    volumes: ObjectStore<VolumeFacts>,
    classes: ObjectStore<StorageClassFacts>,
}

/// Caches spec ids by the address of an [`Arc`].
#[derive(Debug)]
struct IdCache<T> {
    /// The weak reference keeps the address from being reused for another value.
    entries: HashMap<usize, (Weak<T>, SpecId)>,
    /// The size at which the entries of dropped values are removed next.
    sweep_at: usize,
}

impl<T> Default for IdCache<T> {
    fn default() -> Self {
        Self { entries: HashMap::new(), sweep_at: SWEEP_MIN }
    }
}

impl<T> IdCache<T> {
    fn get(&self, value: &Arc<T>) -> Option<SpecId> {
        self.entries.get(&address(value)).map(|(_, id)| *id)
    }

    /// Caches an id. Whenever the map has doubled in size, first removes the entries of values that no longer exist.
    fn insert(&mut self, value: &Arc<T>, id: SpecId) {
        if self.entries.len() >= self.sweep_at {
            self.entries.retain(|_, (value, _)| value.strong_count() > 0);
            self.sweep_at = (self.entries.len() * 2).max(SWEEP_MIN);
        }
        self.entries.insert(address(value), (Arc::downgrade(value), id));
    }
}

fn address<T>(value: &Arc<T>) -> usize {
    Arc::as_ptr(value).addr()
}

impl SpecTable {
    /// Starts an observation: drops the cached ids that `facts` make outdated, and marks all specs as unused.
    pub(super) fn begin(&mut self, facts: &Facts) {
        // Ids are never reused, so start over once most of them belong to specs that no longer exist.
        let used_count = self.is_used.iter().filter(|is_used| **is_used).count();
        if self.is_used.len() > used_count * 2 + SWEEP_MIN {
            self.clear_ids();
        }

        self.budget_selector_keys.clear();
        for selector in facts.budgets.iter().filter_map(|(_, budget)| budget.selector.as_ref()) {
            add_selector_keys(selector, &mut self.budget_selector_keys);
        }

        // Pods with claims must be resolved again if any storage or device object has changed.
        let Storage { claims, volumes, classes } = &self.storage;
        if *claims != facts.claims || *volumes != facts.volumes || *classes != facts.storage_classes {
            self.storage = Storage {
                claims: facts.claims.clone(),
                volumes: facts.volumes.clone(),
                classes: facts.storage_classes.clone(),
            };
            self.ids_by_pod = IdCache::default();
            self.epoch += 1;
        }
        let capacities = Capacities::from_facts(facts);
        let have_devices_changed = self.devices.update(&facts.devices, count_sharers(facts));
        if have_devices_changed || capacities != self.capacities {
            self.capacities = capacities;
            self.ids_by_pod = IdCache::default();
            self.epoch += 1;
        }

        self.is_used.fill(false);
    }

    /// Forgets all specs, which invalidates every id.
    fn clear_ids(&mut self) {
        self.ids_by_spec = IdCache::default();
        self.ids_by_pod = IdCache::default();
        self.ids.clear();
        self.is_used.clear();
        self.epoch += 1;
    }

    /// A counter that rises whenever the id of an unchanged pod may have changed.
    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Recomputes which label keys are read by the selectors of budgets and used specs. Returns true if these have
    /// changed. All ids are then invalid, because their specs were stripped of the wrong labels.
    pub(super) fn update_selector_keys(&mut self) -> bool {
        let mut keys = self.budget_selector_keys.clone();
        for (spec, _) in self.ids.iter().filter(|(_, id)| self.is_used[**id as usize]) {
            for selector in pod_selectors(spec) {
                add_selector_keys(selector, &mut keys);
            }
        }

        if keys == self.selector_keys {
            return false;
        }
        self.selector_keys = keys;
        self.clear_ids();
        true
    }

    /// The id of a pod's spec, including the constraints of its claims.
    pub(super) fn id_for_pod(&mut self, pod: &Arc<PodFacts>) -> SpecId {
        if pod.claims.is_empty() && pod.devices.is_empty() {
            return self.id_for_spec(&pod.spec);
        }
        if let Some(id) = self.ids_by_pod.get(pod) {
            return id;
        }
        let id = self.intern(self.resolve_claims(&pod.spec, &pod.claims, &pod.devices));
        self.ids_by_pod.insert(pod, id);
        id
    }

    fn id_for_spec(&mut self, spec: &Arc<PodSpec>) -> SpecId {
        if let Some(id) = self.ids_by_spec.get(spec) {
            return id;
        }
        let id = self.intern(spec.clone());
        self.ids_by_spec.insert(spec, id);
        id
    }

    /// The id of the pods that a template would create. This is not cached.
    pub(super) fn id_for_template(
        &mut self,
        spec: &Arc<PodSpec>,
        claims: &[VolumeClaim],
        devices: &[ResourceClaimRef],
    ) -> SpecId {
        let has_no_claims = claims.is_empty() && devices.is_empty();
        let spec = if has_no_claims { spec.clone() } else { self.resolve_claims(spec, claims, devices) };
        self.intern(spec)
    }

    /// Returns the spec with the constraints and requests that follow from its volume claims and device claims.
    pub(super) fn resolve_claims(
        &self,
        spec: &PodSpec,
        claims: &[VolumeClaim],
        devices: &[ResourceClaimRef],
    ) -> Arc<PodSpec> {
        let resolver = VolumeResolver {
            claims: &self.storage.claims,
            volumes: &self.storage.volumes,
            classes: &self.storage.classes,
            capacities: &self.capacities,
        };

        let mut resolved = spec.clone();
        for claim in claims {
            resolved.volumes.push(resolver.constraint(&resolved.namespace, claim, &mut resolved.unsupported));
            resolved.volumes.extend(resolver.additional_constraint(&resolved.namespace, claim));
        }
        resolved.volumes.sort();
        self.devices.add_claims(devices, &mut resolved);
        Arc::new(resolved)
    }

    /// Returns the id of a spec, or assigns a new one. Labels that no selector reads are removed first, because pods
    /// that differ only in those, such as the pod name label of a StatefulSet, are equivalent to the scheduler.
    fn intern(&mut self, mut spec: Arc<PodSpec>) -> SpecId {
        if !spec.labels.keys().all(|key| self.selector_keys.contains(key)) {
            Arc::make_mut(&mut spec).labels.retain(|key, _| self.selector_keys.contains(key));
        }

        let next_id = SpecId::try_from(self.is_used.len()).unwrap_or(SpecId::MAX);
        let id = *self.ids.entry(spec).or_insert(next_id);
        if id == next_id {
            self.is_used.push(false);
        }
        id
    }

    /// Includes a spec in [`Self::used_specs`].
    pub(super) fn mark_used(&mut self, id: SpecId) {
        self.is_used[id as usize] = true;
    }

    /// Returns the used specs in sorted order, and for each used id its index in that list.
    pub(super) fn used_specs(&self) -> (Vec<PodSpec>, Vec<SpecIx>) {
        let mut indices = vec![SpecIx::default(); self.is_used.len()];
        let mut specs = Vec::new();
        for (spec, &id) in self.ids.iter().filter(|(_, id)| self.is_used[**id as usize]) {
            indices[id as usize] = SpecIx::from(specs.len());
            specs.push(PodSpec::clone(spec));
        }
        (specs, indices)
    }
}

/// The label selectors of all affinity terms and topology spread constraints of a spec, required or preferred.
fn pod_selectors(spec: &PodSpec) -> impl Iterator<Item = &LabelSelector> {
    let required_terms = spec.affinity.iter().chain(&spec.anti_affinity).chain(&spec.one_way_anti_affinity);
    let terms = required_terms.chain(&spec.soft_affinity).chain(&spec.soft_anti_affinity);
    let constraints = spec.spread.iter().chain(&spec.soft_spread);
    terms
        .filter_map(|term| term.selector.as_ref())
        .chain(constraints.filter_map(|constraint| constraint.selector.as_ref()))
}

/// Adds the label keys that a selector reads to `keys`.
fn add_selector_keys(selector: &LabelSelector, keys: &mut BTreeSet<Arc<str>>) {
    let requirement_keys = selector.requirements.iter().map(|requirement| &requirement.key);
    for key in selector.labels.keys().chain(requirement_keys) {
        if !keys.contains(key) {
            keys.insert(key.clone());
        }
    }
}
