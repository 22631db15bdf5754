//! Puts the offerings of pools with `requirements` in their place.

use super::wanted::Wanted;
use crate::configuration::{PoolConfig, WorkloadConfig};
use ostler_catalogue::{Catalogue, Identity, Live, Offering, Wish};
use ostler_model::{Policy, Pool, PoolId, ProviderId, WorkloadPolicy};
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
    policy: Policy,
    pools: Vec<PoolConfig>,
    wanted: BTreeMap<PoolId, Wanted>,
}

pub(super) fn first(mut workload: WorkloadConfig, wanted: BTreeMap<PoolId, Wanted>) -> WorkloadConfig {
    let written = Written { policy: workload.policy.clone(), pools: workload.pools.clone(), wanted };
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

    /// The catalogue from which the first of the pools has its offerings.
    pub const fn catalogue(&self) -> Option<&Catalogue> {
        self.catalogue.as_ref()
    }

    /// Whether this id is, or could become, that of an offering.
    pub fn may_offer(&self, id: &PoolId) -> bool {
        let name = id.as_str().split_once('/').map(|(name, _)| name);
        self.written.as_ref().zip(name).is_some_and(|(written, name)| written.wanted.contains_key(name))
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
            policy: written.policy.clone(),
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
        let live = live.map(|live| live.prices.clone()).unwrap_or_default();
        let wish = Wish { reach: wanted.reach(&live), ..wanted.wish.clone() };
        let identity = |id: &PoolId| {
            let own = id.as_str().strip_prefix(name.as_str())?.strip_prefix('/')?;
            Identity::read(own.split('+').next()?)
        };
        let catalogue = Catalogue { live, ..wanted.catalogue.clone() };
        let offerings = catalogue.offerings(&wish, &keep.iter().filter_map(identity).collect());
        let (first, mut base) = (self.pools.len(), None);
        for offering in offerings.iter().flatten() {
            for (variant, labels) in &wanted.variants {
                let id = PoolId::new(format!("{name}/{}{variant}", offering.identity));
                base = base.or(offering.is_base.then_some(self.pools.len()));
                self.pools.push(wanted.pool(written, id.clone(), offering, labels, &catalogue.live));
                self.expansion.offerings.insert(id, offering.clone());
            }
        }
        match (&offerings, base) {
            (Ok(_), Some(base)) => self.pools[base].pool.min = written.pool.min,
            // This keeps the provider listed, and shows that the pool exists.
            (offerings, _) => {
                let pool =
                    Pool { id: PoolId::new(format!("{name}/none")), min: 0, max: 0, ..written.pool.clone() };
                self.pools.push(PoolConfig { pool, ..written.clone() });
                let problem = offerings
                    .as_ref()
                    .err()
                    .map(|excluded| format!("pool {name} has no offering: {excluded}"));
                self.expansion.problems.extend(problem);
            }
        }
        self.expansion.catalogue.get_or_insert(catalogue);
        let ids: Vec<&PoolId> = self.pools[first..].iter().map(|pool| &pool.pool.id).collect();
        hand_down(&mut self.policy, name, &ids, &self.pools[base.unwrap_or(first)].pool.id);
    }
}

/// Gives the settings of a pool to its offerings. What the pool has only once goes to `base`.
fn hand_down(policy: &mut Policy, name: &PoolId, offerings: &[&PoolId], base: &PoolId) {
    fn to_all<V: Clone>(settings: &mut BTreeMap<PoolId, V>, name: &PoolId, offerings: &[&PoolId]) {
        if let Some(setting) = settings.remove(name) {
            settings.extend(offerings.iter().map(|&id| (id.clone(), setting.clone())));
        }
    }
    to_all(&mut policy.start_timeouts, name, offerings);
    let headroom = match &mut policy.workload {
        WorkloadPolicy::Kubernetes(kube) => {
            to_all(&mut kube.pools, name, offerings);
            &mut kube.headroom[..]
        }
        WorkloadPolicy::Ray(ray) => {
            if ray.reserved.remove(name) {
                ray.reserved.extend(offerings.iter().map(|&id| id.clone()));
            }
            &mut ray.headroom[..]
        }
        WorkloadPolicy::Polars(_) => &mut [],
    };
    let once = headroom
        .iter_mut()
        .map(|one| &mut one.pool)
        .chain(policy.schedule.iter_mut().map(|one| &mut one.pool));
    once.filter(|pool| *pool == name).for_each(|pool| pool.clone_from(base));
}
