//! Replaces each pool whose `requirements` select instance types with its offerings: one for each matching instance
//! type, capacity type and zone.
//!
//! The workload's original pools are retained, so that [`WorkloadConfig::expanded`] can repeat the expansion when
//! prices, node classes or pods change. An offering is also copied for each variant (a combination of the custom label
//! values that the requirements list), for Elastic Fabric Adapters, and for open labels (custom labels whose values
//! pods choose). Offerings that still have machines are kept even if they are no longer available, since removing an
//! offering would remove its machines.

use super::pool_requirements::PoolRequirements;
use super::pool_requirements::with_open_labels;
use crate::configuration::{OfferingConfig, WorkloadConfig};
use crate::ray::prices::NodeTypePrices;
use ostler_catalogue::VARIANTS_MAX;
use ostler_catalogue::{Catalogue, Identity, LiveSource, PricedType};
use ostler_model::kube::{DeviceClasses, PodSpec};
use ostler_model::{Labels, Offering, OfferingId, Pool, PoolKind, ProviderId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What the `requirements` of a workload's pools have become.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Expansion {
    /// What the catalogue says about each offering.
    pub offerings: BTreeMap<OfferingId, PricedType>,
    /// Why pools have no offering.
    pub problems: Vec<String>,
    /// [`WorkloadConfig::expanded`] takes this into account.
    pub selected: Selected,
    /// Which prices of Ray's node types are not estimates.
    pub(crate) ray_prices: NodeTypePrices,
    catalogue: Option<Catalogue>,
    written: Option<Arc<Written>>,
}

/// What the pods and nodes of a cluster add to the offerings.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Selected {
    /// The values of open labels, by pool.
    labels: BTreeMap<OfferingId, BTreeSet<Labels>>,
    device_classes: DeviceClasses,
    /// The zones that the cluster's nodes and pending pods name.
    pub zones: BTreeSet<String>,
}

/// The workload as it was read.
#[derive(Debug, PartialEq, Eq)]
struct Written {
    pools: Vec<OfferingConfig>,
    wanted: BTreeMap<OfferingId, PoolRequirements>,
}

pub(super) fn expand_initially(
    mut workload: WorkloadConfig,
    wanted: BTreeMap<OfferingId, PoolRequirements>,
) -> WorkloadConfig {
    let written = Written { pools: workload.offerings.clone(), wanted };
    workload.expansion.written = Some(Arc::new(written));
    workload.expanded(&BTreeMap::new(), &BTreeSet::new())
}

impl Expansion {
    pub(crate) fn with_ray_prices(ray_prices: NodeTypePrices) -> Self {
        Self { ray_prices, ..Self::default() }
    }

    /// The pools that have `requirements`, as they were read.
    pub fn pools(&self) -> impl Iterator<Item = &Offering> {
        self.pool_requirements().map(|(offering, _)| offering)
    }

    /// Only the first few combinations of labels count in each pool, so pending pods should come first.
    pub fn selected_by<'s>(
        &self,
        specs: impl Iterator<Item = &'s PodSpec> + Clone,
        device_classes: &DeviceClasses,
    ) -> Selected {
        let mut selected = Selected { device_classes: device_classes.clone(), ..Selected::default() };

        for (pool, wanted) in self.pool_requirements().filter(|(_, wanted)| !wanted.open_labels.0.is_empty())
        {
            for labels in specs
                .clone()
                .map(|spec| wanted.open_labels.selected_by(spec))
                .filter(|labels| !labels.is_empty())
            {
                let known = selected.labels.entry(pool.id.clone()).or_default();
                known.insert(labels);
                if known.len() == VARIANTS_MAX {
                    break;
                }
            }
        }
        selected
    }

    pub(super) fn pool_requirements(&self) -> impl Iterator<Item = (&Offering, &PoolRequirements)> {
        self.written.iter().flat_map(|written| {
            written.pools.iter().filter_map(|OfferingConfig { offering, .. }| {
                Some((offering, written.wanted.get(&offering.id)?))
            })
        })
    }

    /// The subnets of a provider's pools.
    pub fn subnets<'e>(&'e self, provider: &'e ProviderId) -> impl Iterator<Item = &'e String> {
        self.pool_requirements()
            .filter(move |(pool, _)| pool.pool.provider == *provider)
            .flat_map(|(_, wanted)| wanted.subnets())
    }

    /// The node classes of a provider's pools, as their templates name them.
    pub fn node_classes<'e>(
        &'e self,
        provider: &'e ProviderId,
    ) -> impl Iterator<Item = &'e serde_json::Value> {
        let pools = self.written.iter().flat_map(|written| &written.pools);
        pools
            .filter(move |one| one.offering.pool.provider == *provider)
            .filter_map(|one| one.template.get("node_class"))
    }

    /// The catalogue from which the first of the pools has its offerings.
    pub const fn catalogue(&self) -> Option<&Catalogue> {
        self.catalogue.as_ref()
    }

    /// Whether this id is, or could become, that of an offering.
    pub fn may_offer(&self, id: &OfferingId) -> bool {
        let is_offering = id.presumed_pool() != id.as_str();
        is_offering
            && self.written.as_ref().is_some_and(|written| written.wanted.contains_key(id.presumed_pool()))
    }

    /// The offerings that are not there only for the sake of their machines.
    pub fn chosen(&self) -> impl Iterator<Item = &OfferingId> {
        self.offerings.iter().filter(|(_, priced_type)| priced_type.is_chosen).map(|(id, _)| id)
    }
}

impl WorkloadConfig {
    /// The workload at these prices. Offerings in `keep` stay as long as they meet the requirements, because the machines of a pool
    /// that disappears are removed.
    #[must_use]
    pub fn expanded(&self, live: &BTreeMap<ProviderId, LiveSource>, keep: &BTreeSet<OfferingId>) -> Self {
        let Some(written) = &self.expansion.written else { return self.clone() };
        let mut workload = Self {
            id: self.id.clone(),
            kind: self.kind.clone(),
            policy: self.policy.clone(),
            offerings: Vec::new(),
            expansion: Expansion {
                written: Some(written.clone()),
                selected: self.expansion.selected.clone(),
                ray_prices: self.expansion.ray_prices.clone(),
                ..Expansion::default()
            },
        };
        for configured in &written.pools {
            match written.wanted.get(&configured.offering.id) {
                Some(wanted) => workload.add_offerings(
                    configured,
                    wanted,
                    live.get(&configured.offering.pool.provider),
                    keep,
                ),
                None => workload.offerings.push(configured.clone()),
            }
        }

        workload.apply_provider_prices(|_| None);
        workload
    }

    fn add_offerings(
        &mut self,
        written: &OfferingConfig,
        wanted: &PoolRequirements,
        live: Option<&LiveSource>,
        keep: &BTreeSet<OfferingId>,
    ) {
        let name = &written.offering.id;
        let class = live.and_then(|live| live.node_classes.get(&written.template["node_class"].to_string()));
        let class = class.cloned().unwrap_or_default();
        let live = live.map(|live| live.prices.clone()).unwrap_or_default();
        let mut wish = wanted.narrowed_query(&live, &class);
        wish.default_zones = wanted.default_zones(&written.template, &class, &self.expansion.selected.zones);

        let identity = |id: &OfferingId| {
            let own = id.as_str().strip_prefix(name.as_str())?.strip_prefix('/')?;
            Identity::read(own.split('+').next()?)
        };
        let catalogue = Catalogue { live, ..wanted.catalogue.clone() };
        let offerings = catalogue.offerings(&wish, &keep.iter().filter_map(identity).collect());

        let pool = Arc::new(Pool {
            kind: PoolKind::Catalogue,
            min: written.offering.min,
            max: Some(written.offering.max),
            ..Pool::clone(&written.offering.pool)
        });
        let selected = self.expansion.selected.clone();
        let demanded = selected.labels.get(name).cloned().unwrap_or_default();
        let in_any_zone = types_in_any_zone(offerings.as_deref().unwrap_or_default());

        let first = self.offerings.len();

        // A type has an offering for each zone and capacity type, and these share the text of its labels.
        let mut types: BTreeMap<&str, OfferingConfig> = BTreeMap::new();
        for priced_type in offerings.iter().flatten() {
            let of_type = types.entry(&priced_type.machine.name).or_insert_with(|| {
                wanted.base_offering(&pool, written, priced_type, &selected.device_classes)
            });
            for (variant, labels) in &wanted.variants {
                let id = OfferingId::new(format!("{name}/{}{variant}", priced_type.identity));
                let mut plain =
                    wanted.build_offering(of_type, id, priced_type, labels, &catalogue.live, &class);

                // The pool may not reach a zone of the cluster. At a millionth more, only pods that need it try it.
                let Identity { instance_type, zone, .. } = &priced_type.identity;
                if selected.zones.contains(zone) && in_any_zone.contains(instance_type) {
                    plain.offering.price.0 = plain.offering.price.0.saturating_add(1);
                }

                let with_efa = wanted.with_efa(&plain, priced_type);
                for config in [plain].into_iter().chain(with_efa) {
                    let kept = kept_labels(wanted, &config.offering.id, keep);
                    for labels in demanded.union(&kept) {
                        let is_chosen = priced_type.is_chosen && demanded.contains(labels);
                        self.add(
                            with_open_labels(&config, labels),
                            PricedType { is_chosen, ..priced_type.clone() },
                        );
                    }
                    self.add(config, priced_type.clone());
                }
            }
        }

        if wanted.is_followed {
            let in_use = keep.iter().filter(|id| !self.expansion.offerings.contains_key(*id));
            let own: Vec<_> = in_use.filter(|id| id.presumed_pool() == name.as_str()).collect();
            for id in own {
                let priced_type = catalogue
                    .of_machines(&wish, &identity(id).unwrap_or_else(super::excluded::unknown_identity));
                let of_type = wanted.base_offering(&pool, written, &priced_type, &selected.device_classes);
                let config = wanted.build_offering(
                    &of_type,
                    id.clone(),
                    &priced_type,
                    &Labels::new(),
                    &catalogue.live,
                    &class,
                );
                self.add(super::excluded::mark_excluded(config), priced_type);
            }
            super::excluded::forbid_launches(&mut self.offerings[first..]);
        }

        if let Err(excluded) = &offerings {
            // This keeps the provider listed, and shows that the pool exists.
            let offering = Offering {
                id: OfferingId::new(format!("{name}/none")),
                min: 0,
                max: 0,
                ..written.offering.clone()
            };
            self.offerings.push(OfferingConfig { offering, ..written.clone() });
            self.expansion.problems.push(format!("pool {name} has no offering: {excluded}"));
        }
        self.expansion.catalogue.get_or_insert(catalogue);
    }

    fn add(&mut self, config: OfferingConfig, priced_type: PricedType) {
        self.expansion.offerings.insert(config.offering.id.clone(), priced_type);
        self.offerings.push(config);
    }
}

/// The instance types whose zone may be left to the provider.
fn types_in_any_zone(offerings: &[PricedType]) -> BTreeSet<&String> {
    let without_zone = offerings.iter().filter(|one| one.is_chosen && one.identity.zone.is_empty());
    without_zone.map(|one| &one.identity.instance_type).collect()
}

/// The values of open labels with which this offering must stay.
fn kept_labels(
    wanted: &PoolRequirements,
    plain: &OfferingId,
    keep: &BTreeSet<OfferingId>,
) -> BTreeSet<Labels> {
    let longer = keep.range(plain.clone()..).map_while(|id| id.as_str().strip_prefix(plain.as_str()));
    longer.map(|suffix| wanted.open_labels.values_in_id(suffix)).filter(|labels| !labels.is_empty()).collect()
}
