//! Expands each pool whose `requirements` select instance types to its offerings: one for each matching instance type,
//! capacity type and zone. The *catalogue* holds the known instance types and their prices.
//!
//! A pool may have thousands of offerings, so the workload stores only one of them, its *representative*. An
//! [`ExpandedPool`] builds the others when they are asked for.
//!
//! The workload's original pools are retained, so that [`WorkloadConfig::expanded`] can repeat the expansion when
//! prices, node classes or pods change. Offerings that still have machines are kept even if they are no longer
//! available, since removing an offering would remove its machines.

use super::expanded_pool::ExpandedPool;
use super::pool_requirements::PoolRequirements;
use crate::configuration::{OfferingConfig, WorkloadConfig};
use crate::ray::prices::NodeTypePrices;
use ostler_catalogue::{Catalogue, LiveSource, PricedType, VARIANTS_MAX};
use ostler_model::kube::{DeviceClasses, PodSpec};
use ostler_model::{Labels, Offering, OfferingId, PoolName, ProviderId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The result of expanding a workload's pools with `requirements`, and the inputs for expanding them again.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Expansion {
    /// Each pool with `requirements`.
    pools: BTreeMap<PoolName, Arc<ExpandedPool>>,
    /// A message for each pool whose requirements no instance type meets.
    pub problems: Vec<String>,
    /// An input of [`WorkloadConfig::expanded`], which the caller updates from the observed cluster.
    pub selected: Selected,
    /// Which prices of Ray's node types are not estimates.
    pub(crate) ray_prices: NodeTypePrices,
    /// `None` if no pool has `requirements`.
    original: Option<Arc<OriginalPools>>,
}

/// The label values, device classes and zones that a Kubernetes cluster uses, and that its offerings must cover.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selected {
    /// For each pool, the combinations of open label values that pods select.
    pub(super) labels: BTreeMap<OfferingId, BTreeSet<Labels>>,
    /// The cluster's DRA device classes, each with the hardware resource that it corresponds to.
    pub(super) device_classes: DeviceClasses,
    /// The zones that the cluster's nodes and pending pods name.
    pub zones: BTreeSet<String>,
}

/// The pools of a workload before the expansion. A pool with `requirements` is then a single offering, its *pool
/// template*, whose id is the pool's name.
#[derive(Debug, PartialEq, Eq)]
struct OriginalPools {
    /// The offerings of all pools, with or without `requirements`, in the order of the file.
    offerings: Vec<OfferingConfig>,
    /// The requirements of each pool that has any, by the id of its pool template.
    requirements: BTreeMap<OfferingId, Arc<PoolRequirements>>,
}

/// Saves the original pools of a workload that was just read, and expands them without live prices.
pub(super) fn expand_initially(
    mut workload: WorkloadConfig,
    requirements: BTreeMap<OfferingId, Arc<PoolRequirements>>,
) -> WorkloadConfig {
    let original = OriginalPools { offerings: workload.offerings.clone(), requirements };
    workload.expansion.original = Some(Arc::new(original));
    workload.expanded(&BTreeMap::new(), &BTreeSet::new())
}

impl Expansion {
    pub(crate) fn with_ray_prices(ray_prices: NodeTypePrices) -> Self {
        Self { ray_prices, ..Self::default() }
    }

    /// The pool template (the single offering before the expansion) of each pool that has `requirements`.
    pub fn pools(&self) -> impl Iterator<Item = &Offering> {
        self.pool_requirements().map(|(pool_template, _)| pool_template)
    }

    /// Collects the values of open labels that these pods select. Each pool takes only the first [`VARIANTS_MAX`]
    /// combinations, so pending pods should come first. The result has no `zones`; the caller adds them.
    pub fn selected_by<'s>(
        &self,
        specs: impl Iterator<Item = &'s PodSpec> + Clone,
        device_classes: &DeviceClasses,
    ) -> Selected {
        let mut selected = Selected { device_classes: device_classes.clone(), ..Selected::default() };
        for (pool_template, requirements) in self.pool_requirements() {
            if requirements.open_labels.0.is_empty() {
                continue;
            }
            for spec in specs.clone() {
                let labels = requirements.open_labels.selected_by(spec);
                if labels.is_empty() {
                    continue;
                }
                let combinations = selected.labels.entry(pool_template.id.clone()).or_default();
                combinations.insert(labels);
                if combinations.len() == VARIANTS_MAX {
                    break;
                }
            }
        }
        selected
    }

    /// The pool template and the requirements of each pool that has `requirements`.
    pub(super) fn pool_requirements(&self) -> impl Iterator<Item = (&Offering, &PoolRequirements)> {
        self.original.iter().flat_map(|original| {
            original.offerings.iter().filter_map(|OfferingConfig { offering, .. }| {
                Some((offering, &**original.requirements.get(&offering.id)?))
            })
        })
    }

    /// The configured subnets of a provider's pools with `requirements`.
    pub fn subnets<'e>(&'e self, provider: &'e ProviderId) -> impl Iterator<Item = &'e String> {
        self.pool_requirements()
            .filter(move |(pool_template, _)| pool_template.pool.provider == *provider)
            .flat_map(|(_, requirements)| requirements.subnets())
    }

    /// The `template.node_class` of each of a provider's pools. Empty if no pool of the workload has `requirements`.
    pub fn node_classes<'e>(
        &'e self,
        provider: &'e ProviderId,
    ) -> impl Iterator<Item = &'e serde_json::Value> {
        self.original
            .iter()
            .flat_map(|original| &original.offerings)
            .filter(move |config| config.offering.pool.provider == *provider)
            .filter_map(|config| config.template.get("node_class"))
    }

    /// The catalogue of the first pool with `requirements`, including live prices. `None` if there is no such pool.
    pub fn catalogue(&self) -> Option<&Catalogue> {
        let first = self.pools().next()?;
        Some(self.pools.get(&first.pool.name)?.selection().catalogue())
    }

    /// Whether an expansion could create an offering with this id: the id has the form `POOL/…`, and that pool has
    /// `requirements`.
    pub fn may_offer(&self, id: &OfferingId) -> bool {
        let pool_name = id.presumed_pool();
        let has_offering_part = pool_name != id.as_str();
        has_offering_part
            && self.original.as_ref().is_some_and(|original| original.requirements.contains_key(pool_name))
    }

    /// Each pool with `requirements`, by its name.
    pub const fn expanded_pools(&self) -> &BTreeMap<PoolName, Arc<ExpandedPool>> {
        &self.pools
    }

    /// The instance type, capacity type, zone and price of an offering. `None` unless the expansion has created it.
    pub fn priced_type(&self, id: &OfferingId) -> Option<&PricedType> {
        self.pools.get(id.presumed_pool())?.priced_type(id)
    }

    /// The pool that has created an offering, if that is a pool with `requirements`.
    pub fn pool_of(&self, offering: &Offering) -> Option<&ExpandedPool> {
        if !offering.is_from_catalogue() {
            return None;
        }
        self.pools.get(&offering.pool.name).map(Arc::as_ref)
    }
}

impl WorkloadConfig {
    /// Expands the original pools again, with the prices and node classes that each provider reports (`live`). A
    /// workload without `requirements` is returned unchanged.
    ///
    /// `keep` has the offerings that must not disappear, such as those with machines. They stay as long as they meet
    /// the requirements. In a pool that follows a Karpenter NodePool they always stay.
    #[must_use]
    pub fn expanded(&self, live: &BTreeMap<ProviderId, LiveSource>, keep: &BTreeSet<OfferingId>) -> Self {
        self.expanded_after(&Expansion::default(), live, keep)
    }

    /// Like [`Self::expanded`], but also keeps every offering that the `previous` expansion could launch.
    #[must_use]
    pub fn expanded_after(
        &self,
        previous: &Expansion,
        live: &BTreeMap<ProviderId, LiveSource>,
        keep: &BTreeSet<OfferingId>,
    ) -> Self {
        let Some(original) = &self.expansion.original else { return self.clone() };
        let mut workload = Self {
            id: self.id.clone(),
            kind: self.kind.clone(),
            policy: self.policy.clone(),
            offerings: Vec::new(),
            expansion: Expansion {
                original: Some(original.clone()),
                selected: self.expansion.selected.clone(),
                ray_prices: self.expansion.ray_prices.clone(),
                ..Expansion::default()
            },
        };
        for config in &original.offerings {
            let Some(requirements) = original.requirements.get(&config.offering.id) else {
                workload.offerings.push(config.clone());
                continue;
            };
            let pool = &config.offering.pool;
            let mut expanded =
                ExpandedPool::new(config, requirements, live.get(&pool.provider), &self.expansion.selected);
            expanded.keep(keep, previous.pools.get(&pool.name).map(Arc::as_ref));
            workload.add_pool(config, expanded);
        }

        // The estimated prices of Ray node types follow from the known ones, which may have changed. A call without
        // any provider price only repeats those estimates.
        workload.apply_provider_prices(|_| None);
        workload
    }

    /// Appends one pool with `requirements`. If no instance type meets them, records that in [`Expansion::problems`],
    /// and appends a placeholder that cannot be launched.
    fn add_pool(&mut self, pool_template: &OfferingConfig, pool: ExpandedPool) {
        let name = &pool_template.offering.pool.name;
        self.offerings.extend(pool.representative());
        if let Some(reason) = pool.problem() {
            // With the placeholder, Ostler keeps polling the pool's provider, and still shows the pool to users.
            let offering = Offering {
                id: OfferingId::new(format!("{name}/none")),
                min: 0,
                max: 0,
                ..pool_template.offering.clone()
            };
            self.offerings.push(OfferingConfig { offering, ..pool_template.clone() });
            self.expansion.problems.push(format!("pool {name} has no offering: {reason}"));
        }
        self.expansion.pools.insert(name.clone(), Arc::new(pool));
    }

    /// The offering with this id, which need not be in [`Self::offerings`].
    pub fn offering(&self, id: &OfferingId) -> Option<OfferingConfig> {
        if let Some(config) = self.offerings.iter().find(|config| config.offering.id == *id) {
            return Some(config.clone());
        }
        self.expansion.pools.get(id.presumed_pool())?.offering(id)
    }

    /// Every offering of every pool, in the order of the file. The pools with `requirements` are built one at a time,
    /// so collecting the result can take much more memory than iterating over it.
    pub fn all_offerings(&self) -> impl Iterator<Item = Offering> {
        self.representatives().flat_map(|config| match self.expansion.pool_of(&config.offering) {
            Some(pool) => pool.offerings(),
            None => vec![config.offering.clone()],
        })
    }

    /// Returns the workload with every offering of every pool in [`Self::offerings`], as the simulator needs it.
    #[must_use]
    pub fn with_all_offerings(self) -> Self {
        Self { offerings: self.replace_representatives(ExpandedPool::offering_configs), ..self }
    }

    /// The offerings of all pools, but of a pool with `requirements` only the cheapest and the smallest ones.
    pub(super) fn extreme_offerings(&self) -> Vec<OfferingConfig> {
        self.replace_representatives(ExpandedPool::extreme_offerings)
    }

    /// Whether both workloads have the same offerings. It may be `false` although they do.
    pub fn has_same_offerings(&self, other: &Self) -> bool {
        let pools = &self.expansion.pools;
        let other_pools = &other.expansion.pools;
        self.offerings == other.offerings
            && pools.keys().eq(other_pools.keys())
            && pools.values().zip(other_pools.values()).all(|(pool, other)| pool.has_same_offerings(other))
    }

    /// A copy of [`Self::offerings`] in which each pool with `requirements` has the offerings that `build` returns.
    fn replace_representatives(
        &self,
        build: fn(&ExpandedPool) -> Vec<OfferingConfig>,
    ) -> Vec<OfferingConfig> {
        let mut offerings = Vec::new();
        for config in self.representatives() {
            match self.expansion.pool_of(&config.offering) {
                Some(pool) => offerings.extend(build(pool)),
                None => offerings.push(config.clone()),
            }
        }
        offerings
    }

    /// [`Self::offerings`] with one offering for each pool with `requirements`, even after
    /// [`Self::with_all_offerings`].
    fn representatives(&self) -> impl Iterator<Item = &OfferingConfig> {
        let is_same_expanded_pool = |first: &OfferingConfig, next: &OfferingConfig| {
            self.expansion.pool_of(&next.offering).is_some() && first.offering.pool == next.offering.pool
        };
        self.offerings.chunk_by(is_same_expanded_pool).map(|offerings| &offerings[0])
    }
}
