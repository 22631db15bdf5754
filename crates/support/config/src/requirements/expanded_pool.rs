//! One pool with `requirements`, as a filter on the catalogue of instance types and prices.
//!
//! Such a pool has an *offering* for each matching instance type, capacity type and zone, which may be thousands. An
//! [`ExpandedPool`] stores none of them. It holds the pool's settings and a [`Selection`] that it shares with similar
//! pools, and builds offerings when they are asked for.
//!
//! Each combination may have several offerings, which their ids distinguish. In
//! `general/TYPE-CAPACITY-ZONE+red+efa+team=a`:
//!
//! - `+red` is a *variant*: one combination of the custom label values that the requirements list.
//! - `+efa` marks the copy with Elastic Fabric Adapters.
//! - `+team=a` is the value of an *open label*: a custom label whose values pods choose.

use super::expand::Selected;
use super::pool_requirements::{PoolRequirements, Variant, set_id};
use super::{excluded, open_labels};
use crate::configuration::OfferingConfig;
use ostler_catalogue::{Catalogue, Excluded, Identity, LiveSource, NodeClass, PricedType, Selection};
use ostler_model::kube::{DeviceClasses, EFA};
use ostler_model::{Labels, Offering, OfferingId, Pool, PoolKind, Quantity};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The offerings of one pool with `requirements`, at one set of prices.
#[derive(Debug, PartialEq, Eq)]
pub struct ExpandedPool {
    selection: Arc<Selection>,
    settings: PoolSettings,
    kept: KeptOfferings,
}

/// Everything apart from the catalogue that a pool's offerings are built from.
#[derive(Debug, PartialEq, Eq)]
struct PoolSettings {
    /// The single offering that the pool has before the expansion. Its id is the pool's name.
    pool_template: OfferingConfig,
    requirements: Arc<PoolRequirements>,
    /// The bounds and limits that all offerings share.
    pool: Arc<Pool>,
    class: NodeClass,
    /// The combinations of open label values that pods select.
    selected_labels: BTreeSet<Labels>,
    device_classes: DeviceClasses,
    /// The zones that the cluster's nodes and pending pods name.
    cluster_zones: BTreeSet<String>,
}

/// The offerings that a pool has only because machines or a plan in progress may use them.
#[derive(Debug, PartialEq, Eq, Default)]
struct KeptOfferings {
    ids: BTreeSet<OfferingId>,
    /// The types of those that meet the requirements, but that the selection lacks.
    types: Vec<PricedType>,
    /// Those that no longer meet the requirements of a followed NodePool. See [`excluded`].
    excluded: BTreeMap<OfferingId, PricedType>,
}

/// What distinguishes one offering from the others of its pool.
struct Entry<'p> {
    id: OfferingId,
    priced_type: &'p PricedType,
    variant: &'p Variant,
    /// The number of Elastic Fabric Adapters that a launch requests.
    efas: Option<Quantity>,
    /// Empty if the open labels have their default values.
    open_labels: Labels,
    is_excluded: bool,
}

impl ExpandedPool {
    /// Applies a pool's requirements to the catalogue, with the provider's `live` prices and node classes.
    pub(super) fn new(
        pool_template: &OfferingConfig,
        requirements: &Arc<PoolRequirements>,
        live: Option<&LiveSource>,
        selected: &Selected,
    ) -> Self {
        let class = live
            .and_then(|live| live.node_classes.get(&pool_template.template["node_class"].to_string()))
            .cloned()
            .unwrap_or_default();
        let live_prices = live.map(|live| live.prices.clone()).unwrap_or_default();
        let mut query = requirements.narrowed_query(&live_prices, &class);
        query.default_zones = requirements.default_zones(&pool_template.template, &class, &selected.zones);
        let catalogue = Catalogue { live: live_prices, ..requirements.catalogue.clone() };

        // The minimum and the maximum apply to all offerings of the pool together.
        let pool = Pool {
            kind: PoolKind::Catalogue,
            min: pool_template.offering.min,
            max: Some(pool_template.offering.max),
            ..Pool::clone(&pool_template.offering.pool)
        };
        let settings = PoolSettings {
            pool_template: pool_template.clone(),
            requirements: requirements.clone(),
            pool: Arc::new(pool),
            class,
            selected_labels: selected.labels.get(&pool_template.offering.id).cloned().unwrap_or_default(),
            device_classes: selected.device_classes.clone(),
            cluster_zones: selected.zones.clone(),
        };
        Self { selection: catalogue.select(&query), settings, kept: KeptOfferings::default() }
    }

    /// Adds the offerings of `keep` that belong to this pool, and those that `previous` could launch. They stay as long
    /// as they meet the requirements. In a pool that follows a Karpenter NodePool they always stay.
    pub(super) fn keep(&mut self, keep: &BTreeSet<OfferingId>, previous: Option<&Self>) {
        // Store only what the pool lacks, so that a launch of one of its usual offerings does not change it.
        let name = self.name();
        let mut ids: BTreeSet<OfferingId> =
            keep.iter().filter(|id| id.presumed_pool() == name).cloned().collect();
        if let Some(previous) = previous {
            ids.extend(previous.eligible_ids_at_risk(self));
        }
        ids.retain(|id| !self.contains(id));

        let identities = ids.iter().filter_map(|id| identity_in_id(id, name)).collect();
        let types = self.selection.kept_types(&identities);
        self.kept = KeptOfferings { ids, types, excluded: BTreeMap::new() };
        if !self.settings.requirements.is_followed {
            return;
        }

        // Karpenter decides whether a node of a followed NodePool has drifted. So retain the offerings that the
        // requirements no longer allow, but forbid further launches of them.
        let mut excluded = BTreeMap::new();
        for id in self.kept.ids.iter().filter(|id| !self.contains(id)) {
            let identity = identity_in_id(id, self.name()).unwrap_or_else(excluded::unknown_identity);
            excluded.insert(id.clone(), self.selection.describe(&identity));
        }
        if !excluded.is_empty() {
            excluded::forbid_launches(Arc::make_mut(&mut self.settings.pool));
        }
        self.kept.excluded = excluded;
    }

    /// The offerings that this pool could launch, without most of those that its `successor` has too.
    fn eligible_ids_at_risk(&self, successor: &Self) -> Vec<OfferingId> {
        let old = &self.settings;
        let new = &successor.settings;
        let has_same_suffixes = old.requirements.has_same_suffixes(&new.requirements)
            && old.selected_labels == new.selected_labels;
        if has_same_suffixes && Arc::ptr_eq(&self.selection, &successor.selection) {
            return Vec::new();
        }

        let is_eligible = |entry: &Entry<'_>| {
            entry.open_labels.is_empty() || old.selected_labels.contains(&entry.open_labels)
        };
        let mut ids = Vec::new();
        for priced_type in self.selection.types() {
            if !has_same_suffixes || !successor.selection.contains(&priced_type.identity) {
                ids.extend(
                    self.entries_of(priced_type).into_iter().filter(is_eligible).map(|entry| entry.id),
                );
            }
        }
        ids
    }

    fn name(&self) -> &str {
        self.settings.pool_template.offering.id.as_str()
    }

    /// The instance types and prices that meet the pool's requirements.
    pub const fn selection(&self) -> &Arc<Selection> {
        &self.selection
    }

    /// Why no instance type meets the requirements. `None` if one does.
    pub(super) fn problem(&self) -> Option<&Excluded> {
        if self.kept.types.is_empty() { self.selection.excluded() } else { None }
    }

    /// Whether both pools have the same offerings, without building any. It may be `false` although they do.
    pub fn has_same_offerings(&self, other: &Self) -> bool {
        self.settings == other.settings
            && self.kept == other.kept
            && self.selection.has_same_offerings(&other.selection)
            && self.selection.catalogue().live.subnets == other.selection.catalogue().live.subnets
    }

    /// Builds all offerings, cheapest first. That takes about 10 ms and 10 MB for each 4,000 of them.
    pub fn offerings(&self) -> Vec<Offering> {
        self.build_all(&self.entries())
    }

    /// Like [`Self::offerings`], with the settings that the provider needs for a launch.
    pub(super) fn offering_configs(&self) -> Vec<OfferingConfig> {
        self.build_configs(&self.entries())
    }

    /// Builds the offering with this id, if the pool has it.
    pub(super) fn offering(&self, id: &OfferingId) -> Option<OfferingConfig> {
        self.build_configs(&[self.find(id)?]).pop()
    }

    /// Builds the offering that stands for the pool: the cheapest that it can launch, or else any. `None` if the pool
    /// has no offering.
    pub(super) fn representative(&self) -> Option<OfferingConfig> {
        let entries = match self.selection.types().first() {
            Some(cheapest) => self.entries_of(cheapest),
            None => self.entries(),
        };
        self.build_configs(entries.get(..1)?).pop()
    }

    /// Builds the offerings of the [extreme types](Selection::extremes).
    pub(super) fn extreme_offerings(&self) -> Vec<OfferingConfig> {
        let entries =
            self.selection.extremes().into_iter().flat_map(|priced_type| self.entries_of(priced_type));
        self.build_configs(&Vec::from_iter(entries))
    }

    pub(super) fn contains(&self, id: &OfferingId) -> bool {
        self.find(id).is_some()
    }

    /// The catalogue's entry from which the offering with this id is built.
    pub(super) fn priced_type(&self, id: &OfferingId) -> Option<&PricedType> {
        Some(self.find(id)?.priced_type)
    }

    fn find(&self, id: &OfferingId) -> Option<Entry<'_>> {
        if let Some((id, priced_type)) = self.kept.excluded.get_key_value(id) {
            return Some(self.excluded_entry(id, priced_type));
        }

        // The name of an instance type may contain hyphens, so try each one as its end.
        let rest = id.as_str().strip_prefix(self.name())?.strip_prefix('/')?;
        let names = rest.match_indices('-').map(|(end, _)| &rest[..end]);
        let selected = names.flat_map(|name| self.selection.with_instance_type(name));
        selected
            .chain(&self.kept.types)
            .filter(|priced_type| priced_type.identity.is_prefix_of(rest))
            .flat_map(|priced_type| self.entries_of(priced_type))
            .find(|entry| entry.id == *id)
    }

    /// Lists all offerings, cheapest first, and the excluded ones last.
    fn entries(&self) -> Vec<Entry<'_>> {
        let mut entries = Vec::new();
        for priced_type in self.selection.merged_with(&self.kept.types) {
            entries.extend(self.entries_of(priced_type));
        }
        entries
            .extend(self.kept.excluded.iter().map(|(id, priced_type)| self.excluded_entry(id, priced_type)));
        entries
    }

    /// Lists the offerings of one instance type with one capacity type in one zone.
    fn entries_of<'p>(&'p self, priced_type: &'p PricedType) -> Vec<Entry<'p>> {
        let requirements = &self.settings.requirements;
        let efa_choices = [None].into_iter().chain(requirements.requestable_efas(priced_type).map(Some));

        let mut entries = Vec::new();
        for variant in &requirements.variants {
            for efas in efa_choices.clone() {
                let efa_suffix = if efas.is_some() { "+efa" } else { "" };
                let id = format!("{}/{}{}{efa_suffix}", self.name(), priced_type.identity, variant.suffix);
                let entry = |id: String, open_labels: Labels| Entry {
                    id: OfferingId::new(id),
                    priced_type,
                    variant,
                    efas,
                    open_labels,
                    is_excluded: false,
                };

                // Add a copy for each combination of open label values that pods select, or that must be kept.
                for labels in self.settings.selected_labels.union(&self.kept_open_labels(&id)) {
                    entries.push(entry(format!("{id}{}", open_labels::id_suffix(labels)), labels.clone()));
                }
                entries.push(entry(id, Labels::new()));
            }
        }
        entries
    }

    fn excluded_entry<'p>(&'p self, id: &OfferingId, priced_type: &'p PricedType) -> Entry<'p> {
        Entry {
            id: id.clone(),
            priced_type,
            variant: &self.settings.requirements.no_variant,
            efas: None,
            open_labels: Labels::new(),
            is_excluded: true,
        }
    }

    /// The open label values of the kept copies of the offering `id`. For example, `ID+team=a` gives `{team: a}`.
    fn kept_open_labels(&self, id: &str) -> BTreeSet<Labels> {
        let open_labels = &self.settings.requirements.open_labels;
        if open_labels.0.is_empty() {
            return BTreeSet::new();
        }

        // The ids are sorted, so those that begin with `id` directly follow it.
        let suffixes =
            self.kept.ids.range(OfferingId::from(id)..).map_while(|kept| kept.as_str().strip_prefix(id));
        suffixes.map(|suffix| open_labels.values_in_id(suffix)).filter(|labels| !labels.is_empty()).collect()
    }

    fn build_configs(&self, entries: &[Entry<'_>]) -> Vec<OfferingConfig> {
        let PoolSettings { pool_template, requirements, .. } = &self.settings;
        let mut configs = Vec::with_capacity(entries.len());
        for (offering, entry) in self.build_all(entries).into_iter().zip(entries) {
            let mut template = pool_template.template.clone();
            let provider_data = &self.selection.catalogue().live;
            requirements.fill_template(&mut template, &entry.priced_type.identity, provider_data);
            configs.push(OfferingConfig { offering, template, tags: pool_template.tags.clone() });
        }
        configs
    }

    fn build_all(&self, entries: &[Entry<'_>]) -> Vec<Offering> {
        let PoolSettings { pool_template, requirements, pool, device_classes, .. } = &self.settings;

        // The offerings of one instance type are built from one base, so that they share the strings of its labels.
        let mut base_by_type: BTreeMap<&str, Offering> = BTreeMap::new();
        let mut offerings = Vec::with_capacity(entries.len());
        for entry in entries {
            let base = base_by_type.entry(&entry.priced_type.identity.instance_type).or_insert_with(|| {
                requirements.base_offering(pool, &pool_template.offering, entry.priced_type, device_classes)
            });
            offerings.push(self.build(base, entry));
        }
        offerings
    }

    /// Builds one offering. `base` is what all offerings of its instance type share.
    fn build(&self, base: &Offering, entry: &Entry<'_>) -> Offering {
        let PoolSettings { requirements, class, .. } = &self.settings;
        let mut offering = requirements.build_offering(base, entry.priced_type, entry.variant, class);
        set_id(&mut offering, entry.id.clone());
        if entry.is_excluded {
            excluded::mark_excluded(&mut offering);
            return offering;
        }

        // Each special feature costs 0.000001 more per hour (the smallest step of a price), so that the offering is
        // chosen only for pods that need the feature.
        let mut surcharge = 0;
        if self.is_in_unproven_zone(&entry.priced_type.identity) {
            surcharge += 1;
        }
        if let Some(efas) = entry.efas {
            offering.resources.0.insert(EFA.into(), efas);
            offering.capacity.0.insert(EFA.into(), efas);
            surcharge += 1;
        }
        if !entry.open_labels.is_empty() {
            offering.labels.extend(entry.open_labels.clone());
            surcharge += 1;
        }
        offering.price.0 = offering.price.0.saturating_add(surcharge);
        offering
    }

    /// Whether the cluster uses the zone, and the type also has an offering that leaves the zone to the provider. That
    /// one is the safer choice, because nothing proves that this pool can launch in the zone.
    fn is_in_unproven_zone(&self, Identity { instance_type, zone, .. }: &Identity) -> bool {
        self.settings.cluster_zones.contains(zone)
            && self.selection.with_instance_type(instance_type).any(|other| other.identity.zone.is_empty())
    }
}

/// Parses the instance type, capacity type and zone from an id of the form `POOL/TYPE-CAPACITY-ZONE+…`. `None` if the
/// id belongs to another pool, or has another form.
fn identity_in_id(id: &OfferingId, pool_name: &str) -> Option<Identity> {
    let offering_part = id.as_str().strip_prefix(pool_name)?.strip_prefix('/')?;
    Identity::read(offering_part.split('+').next()?)
}
