//! A pool is what the configuration names: a source of machines, with the bounds and settings that they share.

use crate::id::{PoolName, ProviderId, WorkloadId};
use crate::index::{OfferingIx, PoolIx};
use crate::quantity::Resources;
use crate::time::Millis;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// A node pool, a node type of Ray, or a worker group. Each kind of machine that it may launch is an
/// [`Offering`](crate::Offering).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Pool {
    pub name: PoolName,
    pub workload: WorkloadId,
    pub provider: ProviderId,
    pub kind: PoolKind,
    /// The fewest machines, of whichever offerings. The other kinds of pool than [`PoolKind::Catalogue`] assign
    /// their minimum to particular offerings instead.
    pub min: u32,
    /// The most machines of all offerings together. `None` if only the offerings have maximums.
    pub max: Option<u32>,
    /// The most resources that the machines of all offerings may have together.
    pub limits: Resources,
    /// Overrides the workload's idle timeout.
    pub idle_timeout: Option<Millis>,
    /// Decides between pools that fit equally well and are equally available: the highest wins.
    pub priority: i32,
}

/// Where the offerings of a pool come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PoolKind {
    /// The pool describes one kind of machine, so it has one offering of the same name.
    Plain,
    /// The configuration lists them under `offerings`.
    Listed,
    /// They are the instance types that meet the pool's `requirements`.
    Catalogue,
}

impl Pool {
    /// A plain pool with default settings.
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

    /// A plain pool of which nothing but the name is known.
    pub fn named(name: &str) -> Self {
        Self::new(name.into(), "".into(), "".into())
    }

    pub fn is_plain(&self) -> bool {
        self.kind == PoolKind::Plain
    }

    /// Whether the minimum fills the pool, so that another offering can be launched only if a machine makes way.
    pub fn has_fixed_size(&self) -> bool {
        self.max == Some(self.min)
    }

    /// The pool as a former offering has it. Only the present configuration sets bounds.
    #[must_use]
    pub fn without_bounds(&self) -> Self {
        Self { min: 0, max: None, ..self.clone() }
    }
}

/// Which offerings of a list belong to which pool. The offerings may be in any order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Pools {
    pools: Vec<(Arc<Pool>, Vec<OfferingIx>)>,
    by_offering: Vec<PoolIx>,
}

impl Pools {
    /// Takes the pool of each offering. If offerings disagree about their pool, the first one counts.
    pub fn of<'p>(of_each_offering: impl IntoIterator<Item = &'p Arc<Pool>>) -> Self {
        let mut all = Self::default();
        let mut known = BTreeMap::new();
        for (offering, pool) in OfferingIx::enumerate(of_each_offering) {
            // The machines of a plain pool do not fill the pool with offerings that has taken over its name.
            let index = *known.entry((&pool.name, pool.is_plain())).or_insert(PoolIx(all.pools.len()));
            if index.0 == all.pools.len() {
                all.pools.push((pool.clone(), Vec::new()));
            }

            all.pools[index].1.push(offering);
            all.by_offering.push(index);
        }
        all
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
