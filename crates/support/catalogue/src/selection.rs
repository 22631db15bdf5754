//! The result of applying a pool's query to a catalogue, shared by all pools that ask the same.
//!
//! The NodePools of a cluster usually differ in their labels and taints, and allow the same thousands of combinations
//! of instance type, capacity type and zone. Those are computed and stored once. A [`Selection`] also outlives a reload
//! of the configuration, because the old configuration still holds it while the new one is read.

use crate::catalogue::Catalogue;
use crate::expand::{CatalogueQuery, Excluded, Identity, PricedType};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError, Weak};

/// The selections that some pool still holds. A selection depends only on its catalogue and its query, so reusing one
/// never changes a result.
static IN_USE: Mutex<Vec<Weak<Selection>>> = Mutex::new(Vec::new());

/// The instance types that meet a query, each in every allowed zone and capacity type, with their prices.
#[derive(Debug, PartialEq, Eq)]
pub struct Selection {
    catalogue: Catalogue,
    query: CatalogueQuery,
    /// Cheapest first.
    types: Vec<PricedType>,
    /// The indexes of `types`, sorted by the name of the instance type.
    by_name: Vec<usize>,
    /// Why `types` is empty, if it is.
    excluded: Option<Excluded>,
}

impl Catalogue {
    /// Applies a query. The work is skipped if the result of the same query on an equal catalogue is still in use.
    pub fn select(&self, query: &CatalogueQuery) -> Arc<Selection> {
        let query = query.without_other_labels();
        let mut in_use = IN_USE.lock().unwrap_or_else(PoisonError::into_inner);
        in_use.retain(|selection| selection.strong_count() > 0);
        let is_same = |selection: &Arc<Selection>| selection.query == query && selection.catalogue == *self;
        if let Some(selection) = in_use.iter().filter_map(Weak::upgrade).find(is_same) {
            return selection;
        }

        let selection = Arc::new(Selection::new(self.clone(), query));
        in_use.push(Arc::downgrade(&selection));
        selection
    }

    /// All offerings of a pool, cheapest first. Those in `keep` are among them if they meet the requirements, even if
    /// they are no longer sold.
    ///
    /// # Errors
    /// Nothing is left.
    pub fn offerings(
        &self,
        query: &CatalogueQuery,
        keep: &BTreeSet<Identity>,
    ) -> Result<Vec<PricedType>, Excluded> {
        let selection = self.select(query);
        let kept = selection.kept_types(keep);
        match selection.excluded() {
            Some(excluded) if kept.is_empty() => Err(excluded.clone()),
            _ => Ok(selection.merged_with(&kept).into_iter().cloned().collect()),
        }
    }
}

impl Selection {
    fn new(catalogue: Catalogue, query: CatalogueQuery) -> Self {
        let candidates = catalogue.candidates(&query);
        let excluded = candidates.as_ref().err().cloned();
        let mut types = candidates.unwrap_or_default();
        types.sort_by(|a, b| a.order().cmp(&b.order()));
        types.shrink_to_fit();

        let mut by_name = Vec::from_iter(0..types.len());
        by_name.sort_by_key(|&index| &types[index].identity.instance_type);
        Self { catalogue, query, types, by_name, excluded }
    }

    pub const fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// Everything that meets the query, cheapest first.
    pub fn types(&self) -> &[PricedType] {
        &self.types
    }

    /// Why nothing meets the query. `None` if something does.
    pub const fn excluded(&self) -> Option<&Excluded> {
        self.excluded.as_ref()
    }

    /// One instance type in each of its zones and capacity types.
    pub fn with_instance_type<'s>(&'s self, name: &str) -> impl Iterator<Item = &'s PricedType> + use<'s> {
        let name_at = |index: usize| self.types[index].identity.instance_type.as_str();
        let start = self.by_name.partition_point(|&index| name_at(index) < name);
        let count = self.by_name[start..].iter().take_while(|&&index| name_at(index) == name).count();
        self.by_name[start..start + count].iter().map(|&index| &self.types[index])
    }

    pub fn contains(&self, identity: &Identity) -> bool {
        self.with_instance_type(&identity.instance_type).any(|priced_type| priced_type.identity == *identity)
    }

    /// Those of `keep` that meet the query's requirements, but are missing from the selection, for example because they
    /// are no longer sold.
    pub fn kept_types(&self, keep: &BTreeSet<Identity>) -> Vec<PricedType> {
        let missing = keep.iter().filter(|identity| !self.contains(identity));
        missing.filter_map(|identity| self.catalogue.kept(&self.query, identity)).collect()
    }

    /// Describes the type of existing machines, whether or not it meets the query.
    pub fn describe(&self, identity: &Identity) -> PricedType {
        self.catalogue.of_machines(&self.query, identity)
    }

    /// The selected types together with `others`, cheapest first.
    pub fn merged_with<'s>(&'s self, others: &'s [PricedType]) -> Vec<&'s PricedType> {
        let mut all: Vec<&PricedType> = self.types.iter().chain(others).collect();
        all.sort_by(|a, b| a.order().cmp(&b.order()));
        all
    }

    /// Whether both selections have the same types at the same prices. It does not matter where the prices come from,
    /// or when they were confirmed.
    pub fn has_same_offerings(&self, other: &Self) -> bool {
        let is_same = |(own, other): (&PricedType, &PricedType)| {
            own.priced.price == other.priced.price
                && own.is_sold == other.is_sold
                && own.identity == other.identity
                && own.machine == other.machine
                && own.resources == other.resources
        };
        std::ptr::eq(self, other)
            || (self.types.len() == other.types.len() && self.types.iter().zip(&other.types).all(is_same))
    }

    /// A few types that span the selection: the cheapest, one with Elastic Fabric Adapters, and for each resource one
    /// that has it and the one that has the least of it. A type may occur more than once.
    pub fn extremes(&self) -> Vec<&PricedType> {
        let mut by_resource = BTreeMap::new();
        for priced_type in &self.types {
            for (name, _) in priced_type.resources.iter() {
                by_resource.entry(name).or_insert(priced_type);
            }
        }

        let mut extremes = Vec::from_iter(self.types.first());
        extremes.extend(self.types.iter().find(|priced_type| priced_type.machine.efas() > 0));
        for (name, example) in by_resource {
            extremes.push(example);
            extremes.extend(self.types.iter().min_by_key(|priced_type| priced_type.resources.get(name)));
        }
        extremes
    }
}
