//! Pools: the named groups of machines in the configuration, with the bounds and settings that their offerings share.

use crate::id::{PoolName, ProviderId, WorkloadId};
use crate::index::{OfferingIx, PoolIx};
use crate::quantity::Resources;
use crate::time::Millis;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// A Kubernetes node pool, a Ray node type or a worker group. Each kind of machine that the pool can launch is an
/// [`Offering`](crate::Offering).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pool {
    pub name: PoolName,
    pub workload: WorkloadId,
    pub provider: ProviderId,
    pub kind: PoolKind,
    /// The minimum number of machines across all offerings. Only [`PoolKind::Catalogue`] uses this field; the other
    /// kinds assign their minimum to particular offerings.
    pub min: u32,
    /// The maximum number of machines across all offerings. `None` if only the offerings have maximums.
    pub max: Option<u32>,
    /// Limits on the total resources of the pool's machines.
    pub limits: Resources,
    /// Overrides the workload's idle timeout.
    pub idle_timeout: Option<Millis>,
    /// Breaks ties between pools that fit equally well and are equally available. The highest priority wins.
    pub priority: i32,
}

/// Where the offerings of a pool come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PoolKind {
    /// The pool describes one kind of machine, so it has one offering of the same name.
    Plain,
    /// The configuration lists the offerings under `offerings`.
    Listed,
    /// The offerings are the instance types of the catalogue that meet the pool's `requirements`.
    Catalogue,
}

impl Pool {
    /// Creates a plain pool with default settings.
    pub fn new(name: PoolName, workload: WorkloadId, provider: ProviderId) -> Self {
        Self {
            name,
            workload,
            provider,
            kind: PoolKind::Plain,
            min: 0,
            max: None,
            limits: Resources::default(),
            idle_timeout: None,
            priority: 0,
        }
    }

    /// Creates a plain pool with empty workload and provider ids, for when only the name is known.
    pub fn from_name(name: &str) -> Self {
        Self::new(name.into(), "".into(), "".into())
    }

    /// Whether the pool is a [`PoolKind::Plain`] one, with a single offering.
    pub fn is_plain(&self) -> bool {
        self.kind == PoolKind::Plain
    }

    /// Whether the minimum equals the maximum, so that a machine must be removed before another can be launched.
    pub fn has_fixed_size(&self) -> bool {
        self.max == Some(self.min)
    }

    /// A copy without minimum and maximum, for an offering that was removed from the configuration. Only the current
    /// configuration sets bounds.
    #[must_use]
    pub fn without_bounds(&self) -> Self {
        Self { min: 0, max: None, ..self.clone() }
    }
}

/// Groups a list of offerings by pool. The offerings may be in any order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Pools {
    /// Each pool with its offerings, indexed by [`PoolIx`].
    pools: Vec<(Arc<Pool>, Vec<OfferingIx>)>,
    /// The pool of each offering, indexed by [`OfferingIx`].
    by_offering: Vec<PoolIx>,
}

impl Pools {
    /// Builds the grouping from the pool of each offering. If two offerings have different settings for the same pool,
    /// those of the first are used.
    pub fn from_offerings<'p>(offering_pools: impl IntoIterator<Item = &'p Arc<Pool>>) -> Self {
        let mut grouped = Self::default();
        let mut indices = BTreeMap::new();
        for (offering, pool) in OfferingIx::enumerate(offering_pools) {
            // If a plain pool was replaced by a pool of the same name with several offerings, the two stay separate, so
            // that the old machines do not count toward the new pool's bounds.
            let index = *indices.entry((&pool.name, pool.is_plain())).or_insert(PoolIx(grouped.pools.len()));
            // Only the first offering of a pool gets an index beyond the end of the list.
            if index.0 == grouped.pools.len() {
                grouped.pools.push((pool.clone(), Vec::new()));
            }

            grouped.pools[index].1.push(offering);
            grouped.by_offering.push(index);
        }
        grouped
    }

    /// Each pool with its offerings, in the order of [`PoolIx`].
    pub fn iter(&self) -> impl Iterator<Item = (&Pool, &[OfferingIx])> {
        self.pools.iter().map(|(pool, offerings)| (&**pool, &offerings[..]))
    }

    pub fn pool_of(&self, offering: OfferingIx) -> PoolIx {
        self.by_offering[offering]
    }

    /// The offerings of a pool, of which there is at least one.
    pub fn offerings(&self, pool: PoolIx) -> &[OfferingIx] {
        &self.pools[pool].1
    }
}
