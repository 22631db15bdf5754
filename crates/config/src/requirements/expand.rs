//! Puts the offerings of pools with `requirements` in their place.

use super::wanted::Wanted;
use crate::configuration::{PoolConfig, WorkloadConfig};
use ostler_catalogue::{Catalogue, Identity, Live, Offering};
use ostler_model::{Pool, PoolId, ProviderId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What the `requirements` of a workload's pools have become.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Expansion {
    /// By the id of the pool that each is.
    pub offerings: BTreeMap<PoolId, Offering>,
    /// Why pools have no offering.
    pub problems: Vec<String>,
    catalogue: Option<Catalogue>,
    written: Option<Arc<Written>>,
}

/// The workload as it was read.
#[derive(Debug, PartialEq, Eq)]
struct Written {
    pools: Vec<PoolConfig>,
    wanted: BTreeMap<PoolId, Wanted>,
}

pub(super) fn first(mut workload: WorkloadConfig, wanted: BTreeMap<PoolId, Wanted>) -> WorkloadConfig {
    let written = Written { pools: workload.pools.clone(), wanted };
    workload.expansion.written = Some(Arc::new(written));
    workload.expanded(&BTreeMap::new(), &BTreeSet::new())
}

impl Expansion {
    /// The pools that have `requirements`, as they were read.
    pub fn pools(&self) -> impl Iterator<Item = &Pool> {
        self.wanted().map(|(pool, _)| pool)
    }

    fn wanted(&self) -> impl Iterator<Item = (&Pool, &Wanted)> {
        self.written.iter().flat_map(|written| {
            written
                .pools
                .iter()
                .filter_map(|PoolConfig { pool, .. }| Some((pool, written.wanted.get(&pool.id)?)))
        })
    }

    /// The subnets of a provider's pools.
    pub fn subnets<'e>(&'e self, provider: &'e ProviderId) -> impl Iterator<Item = &'e String> {
        self.wanted()
            .filter(move |(pool, _)| pool.provider == *provider)
            .flat_map(|(_, wanted)| wanted.subnets())
    }

    /// The node classes of a provider's pools, as their templates name them.
    pub fn node_classes<'e>(
        &'e self,
        provider: &'e ProviderId,
    ) -> impl Iterator<Item = &'e serde_json::Value> {
        let pools = self.written.iter().flat_map(|written| &written.pools);
        pools
            .filter(move |one| one.pool.provider == *provider)
            .filter_map(|one| one.template.get("node_class"))
    }

    /// The catalogue from which the first of the pools has its offerings.
    pub const fn catalogue(&self) -> Option<&Catalogue> {
        self.catalogue.as_ref()
    }

    /// Whether this id is, or could become, that of an offering.
    pub fn may_offer(&self, id: &PoolId) -> bool {
        let is_offering = id.group() != id.as_str();
        is_offering && self.written.as_ref().is_some_and(|written| written.wanted.contains_key(id.group()))
    }

    /// The offerings that are not there only for the sake of their machines.
    pub fn chosen(&self) -> impl Iterator<Item = &PoolId> {
        self.offerings.iter().filter(|(_, offering)| offering.is_chosen).map(|(id, _)| id)
    }
}

impl WorkloadConfig {
    /// The workload at these prices. Offerings in `keep` stay as long as they meet the requirements, because the machines of a pool
    /// that disappears are removed.
    #[must_use]
    pub fn expanded(&self, live: &BTreeMap<ProviderId, Live>, keep: &BTreeSet<PoolId>) -> Self {
        let Some(written) = &self.expansion.written else { return self.clone() };
        let mut workload = Self {
            id: self.id.clone(),
            kind: self.kind.clone(),
            policy: self.policy.clone(),
            pools: Vec::new(),
            expansion: Expansion { written: Some(written.clone()), ..Expansion::default() },
        };
        for pool in &written.pools {
            match written.wanted.get(&pool.pool.id) {
                Some(wanted) => workload.add_offerings(pool, wanted, live.get(&pool.pool.provider), keep),
                None => workload.pools.push(pool.clone()),
            }
        }
        workload
    }

    fn add_offerings(
        &mut self,
        written: &PoolConfig,
        wanted: &Wanted,
        live: Option<&Live>,
        keep: &BTreeSet<PoolId>,
    ) {
        let name = &written.pool.id;
        let class = live.and_then(|live| live.node_classes.get(&written.template["node_class"].to_string()));
        let class = class.cloned().unwrap_or_default();
        let live = live.map(|live| live.prices.clone()).unwrap_or_default();
        let wish = wanted.wish_within(&live, &class);

        let identity = |id: &PoolId| {
            let own = id.as_str().strip_prefix(name.as_str())?.strip_prefix('/')?;
            Identity::read(own.split('+').next()?)
        };
        let catalogue = Catalogue { live, ..wanted.catalogue.clone() };
        let offerings = catalogue.offerings(&wish, &keep.iter().filter_map(identity).collect());

        // A type has an offering for each zone and capacity type, and these share the text of its labels.
        let mut types: BTreeMap<&str, PoolConfig> = BTreeMap::new();
        for offering in offerings.iter().flatten() {
            let of_type =
                types.entry(&offering.machine.name).or_insert_with(|| wanted.of_type(written, offering));
            for (variant, labels) in &wanted.variants {
                let id = PoolId::new(format!("{name}/{}{variant}", offering.identity));
                let plain = wanted.pool(of_type, id, offering, labels, &catalogue.live, &class);
                let with_efa = wanted.with_efa(&plain, offering);
                for config in [plain].into_iter().chain(with_efa) {
                    self.expansion.offerings.insert(config.pool.id.clone(), offering.clone());
                    self.pools.push(config);
                }
            }
        }

        if let Err(excluded) = &offerings {
            // This keeps the provider listed, and shows that the pool exists.
            let pool =
                Pool { id: PoolId::new(format!("{name}/none")), min: 0, max: 0, ..written.pool.clone() };
            self.pools.push(PoolConfig { pool, ..written.clone() });
            self.expansion.problems.push(format!("pool {name} has no offering: {excluded}"));
        }
        self.expansion.catalogue.get_or_insert(catalogue);
    }
}
