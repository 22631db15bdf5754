//! Replaces each pool whose `requirements` select instance types with its offerings: one for each matching instance
//! type, capacity type and zone. The *catalogue* holds the known instance types and their prices.
//!
//! Each of these offerings may have several copies, which its id distinguishes. In
//! `general/TYPE-CAPACITY-ZONE+red+efa+team=a`:
//!
//! - `+red` is a *variant*: one combination of the custom label values that the requirements list.
//! - `+efa` marks the copy with Elastic Fabric Adapters.
//! - `+team=a` is the value of an *open label*: a custom label whose values pods choose.
//!
//! The workload's original pools are retained, so that [`WorkloadConfig::expanded`] can repeat the expansion when
//! prices, node classes or pods change. Offerings that still have machines are kept even if they are no longer
//! available, since removing an offering would remove its machines.

use super::excluded;
use super::pool_requirements::{PoolRequirements, with_open_labels};
use crate::configuration::{OfferingConfig, WorkloadConfig};
use crate::ray::prices::NodeTypePrices;
use ostler_catalogue::{Catalogue, Identity, LiveSource, PricedType, VARIANTS_MAX};
use ostler_model::kube::{DeviceClasses, PodSpec};
use ostler_model::{Labels, Offering, OfferingId, Pool, PoolKind, ProviderId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The result of expanding a workload's pools with `requirements`, and the inputs for expanding them again.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Expansion {
    /// The instance type, capacity type, zone and price of each offering that the expansion created.
    pub offerings: BTreeMap<OfferingId, PricedType>,
    /// A message for each pool whose requirements no instance type meets.
    pub problems: Vec<String>,
    /// An input of [`WorkloadConfig::expanded`], which the caller updates from the observed cluster.
    pub selected: Selected,
    /// Which prices of Ray's node types are not estimates.
    pub(crate) ray_prices: NodeTypePrices,
    /// The catalogue of the first pool with `requirements`, including live prices.
    catalogue: Option<Catalogue>,
    /// `None` if no pool has `requirements`.
    original: Option<Arc<OriginalPools>>,
}

/// The label values, device classes and zones that a Kubernetes cluster uses, and that its offerings must cover.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selected {
    /// For each pool, the combinations of open label values that pods select.
    labels: BTreeMap<OfferingId, BTreeSet<Labels>>,
    /// The cluster's DRA device classes, each with the hardware resource that it corresponds to.
    device_classes: DeviceClasses,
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
    requirements: BTreeMap<OfferingId, PoolRequirements>,
}

/// Saves the original pools of a workload that was just read, and expands them without live prices.
pub(super) fn expand_initially(
    mut workload: WorkloadConfig,
    requirements: BTreeMap<OfferingId, PoolRequirements>,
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
                Some((offering, original.requirements.get(&offering.id)?))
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
    pub const fn catalogue(&self) -> Option<&Catalogue> {
        self.catalogue.as_ref()
    }

    /// Whether an expansion could create an offering with this id: the id has the form `POOL/…`, and that pool has
    /// `requirements`.
    pub fn may_offer(&self, id: &OfferingId) -> bool {
        let pool_name = id.presumed_pool();
        let has_offering_part = pool_name != id.as_str();
        has_offering_part
            && self.original.as_ref().is_some_and(|original| original.requirements.contains_key(pool_name))
    }

    /// The offerings that the expansion created, except for those that it kept only because they still have machines.
    pub fn eligible_offerings(&self) -> impl Iterator<Item = &OfferingId> {
        self.offerings.iter().filter(|(_, priced_type)| priced_type.is_chosen).map(|(id, _)| id)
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
            match original.requirements.get(&config.offering.id) {
                Some(requirements) => {
                    workload.expand_pool(
                        config,
                        requirements,
                        live.get(&config.offering.pool.provider),
                        keep,
                    );
                }
                None => workload.offerings.push(config.clone()),
            }
        }

        // The estimated prices of Ray node types follow from the known ones, which may have changed. A call without
        // any provider price only repeats those estimates.
        workload.apply_provider_prices(|_| None);
        workload
    }

    /// Appends the offerings of one pool with `requirements`. If no instance type meets them, records that in
    /// [`Expansion::problems`], and appends a placeholder that cannot be launched.
    fn expand_pool(
        &mut self,
        pool_template: &OfferingConfig,
        requirements: &PoolRequirements,
        live: Option<&LiveSource>,
        keep: &BTreeSet<OfferingId>,
    ) {
        let pool_name = &pool_template.offering.id;
        let selected = self.expansion.selected.clone();

        // Query the catalogue, with the provider's live prices and what it knows about the pool's node class.
        let class = live
            .and_then(|live| live.node_classes.get(&pool_template.template["node_class"].to_string()))
            .cloned()
            .unwrap_or_default();
        let live_prices = live.map(|live| live.prices.clone()).unwrap_or_default();
        let mut query = requirements.narrowed_query(&live_prices, &class);
        query.default_zones = requirements.default_zones(&pool_template.template, &class, &selected.zones);
        let catalogue = Catalogue { live: live_prices, ..requirements.catalogue.clone() };
        let kept_identities = keep.iter().filter_map(|id| identity_in_id(id, pool_name)).collect();
        let matching_types = catalogue.offerings(&query, &kept_identities);

        // The minimum and the maximum apply to all offerings of the pool together.
        let pool = Arc::new(Pool {
            kind: PoolKind::Catalogue,
            min: pool_template.offering.min,
            max: Some(pool_template.offering.max),
            ..Pool::clone(&pool_template.offering.pool)
        });
        let selected_labels = selected.labels.get(pool_name).cloned().unwrap_or_default();
        let zoneless_types = types_with_zoneless_offering(matching_types.as_deref().unwrap_or_default());
        let first_of_pool = self.offerings.len();

        // The offerings of one instance type are built from one base, so that they share the strings of its labels.
        let mut base_by_type: BTreeMap<&str, OfferingConfig> = BTreeMap::new();
        for priced_type in matching_types.iter().flatten() {
            let base = base_by_type.entry(&priced_type.machine.name).or_insert_with(|| {
                requirements.base_offering(&pool, pool_template, priced_type, &selected.device_classes)
            });
            for (variant, labels) in &requirements.variants {
                let id = OfferingId::new(format!("{pool_name}/{}{variant}", priced_type.identity));
                let mut plain =
                    requirements.build_offering(base, id, priced_type, labels, &catalogue.live, &class);

                // That the cluster uses a zone does not prove that this pool can launch there. So if the type also has
                // an offering that leaves the zone to the provider, make this one cost 0.000001 more per hour (the
                // smallest step of a price). It is then chosen only for pods that need its zone.
                let Identity { instance_type, zone, .. } = &priced_type.identity;
                if selected.zones.contains(zone) && zoneless_types.contains(instance_type) {
                    plain.offering.price.0 = plain.offering.price.0.saturating_add(1);
                }

                let with_efa = requirements.with_efa(&plain, priced_type);
                for config in [plain].into_iter().chain(with_efa) {
                    // Add a copy for each combination of open label values that pods select, or that `keep` has.
                    let kept_labels = kept_open_labels(requirements, &config.offering.id, keep);
                    for labels in selected_labels.union(&kept_labels) {
                        let is_chosen = priced_type.is_chosen && selected_labels.contains(labels);
                        self.push_offering(
                            with_open_labels(&config, labels),
                            PricedType { is_chosen, ..priced_type.clone() },
                        );
                    }
                    self.push_offering(config, priced_type.clone());
                }
            }
        }

        // In a pool that follows a Karpenter NodePool, Karpenter decides whether a node has drifted. So retain the
        // offerings in `keep` that the requirements no longer allow, but forbid further launches of them.
        if requirements.is_followed {
            let excluded_ids: Vec<&OfferingId> = keep
                .iter()
                .filter(|id| !self.expansion.offerings.contains_key(*id))
                .filter(|id| id.presumed_pool() == pool_name.as_str())
                .collect();
            for id in excluded_ids {
                let identity = identity_in_id(id, pool_name).unwrap_or_else(excluded::unknown_identity);
                // This describes the instance type whether or not it meets the requirements.
                let priced_type = catalogue.of_machines(&query, &identity);
                let base =
                    requirements.base_offering(&pool, pool_template, &priced_type, &selected.device_classes);
                let config = requirements.build_offering(
                    &base,
                    id.clone(),
                    &priced_type,
                    &Labels::new(),
                    &catalogue.live,
                    &class,
                );
                self.push_offering(excluded::mark_excluded(config), priced_type);
            }
            excluded::forbid_launches(&mut self.offerings[first_of_pool..]);
        }

        if let Err(reason) = &matching_types {
            // With the placeholder, Ostler keeps polling the pool's provider, and still shows the pool to users.
            let offering = Offering {
                id: OfferingId::new(format!("{pool_name}/none")),
                min: 0,
                max: 0,
                ..pool_template.offering.clone()
            };
            self.offerings.push(OfferingConfig { offering, ..pool_template.clone() });
            self.expansion.problems.push(format!("pool {pool_name} has no offering: {reason}"));
        }
        self.expansion.catalogue.get_or_insert(catalogue);
    }

    /// Appends an offering to the workload, and records its catalogue entry.
    fn push_offering(&mut self, config: OfferingConfig, priced_type: PricedType) {
        self.expansion.offerings.insert(config.offering.id.clone(), priced_type);
        self.offerings.push(config);
    }
}

/// Parses the instance type, capacity type and zone from an id of the form `POOL/TYPE-CAPACITY-ZONE+…`. `None` if the
/// id belongs to another pool, or has another form.
fn identity_in_id(id: &OfferingId, pool_name: &OfferingId) -> Option<Identity> {
    let offering_part = id.as_str().strip_prefix(pool_name.as_str())?.strip_prefix('/')?;
    Identity::read(offering_part.split('+').next()?)
}

/// The instance types with an offering that leaves the zone to the provider. Offerings that are kept only for their
/// machines do not count.
fn types_with_zoneless_offering(priced_types: &[PricedType]) -> BTreeSet<&String> {
    priced_types
        .iter()
        .filter(|priced_type| priced_type.is_chosen && priced_type.identity.zone.is_empty())
        .map(|priced_type| &priced_type.identity.instance_type)
        .collect()
}

/// The open label values of the copies of the offering `id` that are in `keep`. For example, `ID+team=a` gives
/// `{team: a}`.
fn kept_open_labels(
    requirements: &PoolRequirements,
    id: &OfferingId,
    keep: &BTreeSet<OfferingId>,
) -> BTreeSet<Labels> {
    // `keep` is sorted, so the ids that begin with `id` directly follow it.
    let suffixes = keep.range(id.clone()..).map_while(|kept| kept.as_str().strip_prefix(id.as_str()));
    suffixes
        .map(|suffix| requirements.open_labels.values_in_id(suffix))
        .filter(|labels| !labels.is_empty())
        .collect()
}
