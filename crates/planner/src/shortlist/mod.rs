//! A pool may have thousands of offerings, and each takes time in every plan. Most are of no use at the moment: another
//! offering is no dearer, looks the same to all selectors, has as much of all that is asked for, and can be had.
//!
//! The engine narrows the offerings from the catalogue before it takes a snapshot, and only when [`Needs`] change. Offerings
//! that are written in the configuration are in every snapshot and report, so the planner narrows those.

mod alternatives;
mod needs;
mod selected;

use crate::report::{PoolReport, Report};
use crate::snapshot::Snapshot;
use crate::supply::markets::is_near;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use needs::Needs;
use ostler_model::kube::{Expander, node_labels};
use ostler_model::{Pool, Quantity};

/// With fewer offerings in all, leaving some out saves no time.
const FEWEST: usize = 100;
/// So many unused spot offerings of nearly the same price stay in each zone, so that machines can be spread over them.
const MARKETS: usize = 3;

/// Remembers what the offerings of one configuration were last narrowed for.
#[derive(Debug, Clone, Default)]
pub struct Shortlist(Option<Needs>);

impl Shortlist {
    /// Those of `all` that a plan of this snapshot could use, unless they are the same as last time. The snapshot's own pools
    /// are not read.
    pub fn update(&mut self, all: &[Pool], snapshot: &Snapshot) -> Option<Vec<Pool>> {
        if !has_many(all, Pool::is_from_catalogue) {
            return None;
        }

        let needs = Needs::of(snapshot);
        if self.0.as_ref() == Some(&needs) {
            return None;
        }

        let mut pools = narrow(all, Pool::is_from_catalogue, &needs);
        if snapshot.policy.kubernetes().is_some() {
            // Each plan would work these out again. Only offerings with nodes must keep declared and assumed labels apart.
            for pool in pools.iter_mut().filter(|pool| pool.is_from_catalogue() && !needs.names(pool)) {
                pool.labels = node_labels(pool);
            }
        }
        self.0 = Some(needs);
        Some(pools)
    }
}

impl Snapshot {
    /// As the engine would have taken it.
    pub fn shortlisted(&self) -> Cow<'_, Self> {
        self.without_beaten(Pool::is_from_catalogue)
    }

    fn without_beaten(&self, may_go: fn(&Pool) -> bool) -> Cow<'_, Self> {
        if !has_many(&self.pools, may_go) {
            return Cow::Borrowed(self);
        }
        Cow::Owned(Self {
            now: self.now,
            workload: self.workload.clone(),
            policy: self.policy.clone(),
            pools: narrow(&self.pools, may_go, &Needs::of(self)),
            state: self.state.clone(),
            listings: self.listings.clone(),
            reports: self.reports.clone(),
            instances: self.instances.clone(),
            memory: self.memory.clone(),
        })
    }
}

/// The snapshot without the written offerings that no plan would launch. Other expanders may want a dearer one.
pub(crate) fn of(snapshot: &Snapshot) -> Cow<'_, Snapshot> {
    let expander = snapshot.kubernetes().map(|(policy, _)| policy.expander);
    if !matches!(expander, Some(Expander::Cost | Expander::Priority)) {
        return Cow::Borrowed(snapshot);
    }
    snapshot.without_beaten(|pool| !pool.is_from_catalogue() && pool.group() != pool.id.as_str())
}

/// Puts the offerings that were left out back into a report, in their places.
pub(crate) fn complete(report: &mut Report, all: &[Pool]) {
    let mut planned = core::mem::take(&mut report.pools).into_iter().peekable();
    for pool in all {
        report
            .pools
            .push(planned.next_if(|one| one.pool == pool.id).unwrap_or_else(|| PoolReport::new(pool)));
    }
    report.pools.extend(planned);
}

fn has_many(pools: &[Pool], may_go: fn(&Pool) -> bool) -> bool {
    pools.iter().filter(|pool| may_go(pool)).nth(FEWEST).is_some()
}

fn narrow(pools: &[Pool], may_go: fn(&Pool) -> bool, needs: &Needs) -> Vec<Pool> {
    let mut by_price: Vec<(usize, &Pool)> = pools.iter().enumerate().collect();
    // An offering that is in use stands in for no other, because this very plan may find that it fails.
    by_price.retain(|(_, pool)| may_go(pool) && !needs.names(pool) && !pool.resources.0.is_empty());
    by_price.sort_by_key(|(_, pool)| pool.price);

    let mut unbeaten: BTreeMap<_, Vec<Rival<'_>>> = BTreeMap::new();
    let mut is_listed = alloc::vec![true; pools.len()];
    for (n, pool) in by_price {
        let rivals = unbeaten.entry((pool.group(), needs.kind_of(pool))).or_default();
        let own = Rival { pool, useful: needs.useful(pool) };

        is_listed[n] = !own.is_beaten_by(rivals);
        if is_listed[n] && !pool.is_sold_out() {
            rivals.push(own);
        }
    }

    pools.iter().zip(is_listed).filter(|(_, is_listed)| *is_listed).map(|(pool, _)| pool.clone()).collect()
}

struct Rival<'p> {
    pool: &'p Pool,
    useful: Vec<Quantity>,
}

impl Rival<'_> {
    fn is_beaten_by(&self, cheaper: &[Self]) -> bool {
        // The dearest rivals are the largest, so they beat the most.
        let mut better = (1..).zip(cheaper.iter().rev().filter(|rival| rival.can_stand_in_for(self)));
        better.any(|(count, rival)| {
            !self.pool.is_spot() || count == MARKETS || !is_near(self.pool.price, rival.pool.price)
        })
    }

    fn can_stand_in_for(&self, other: &Self) -> bool {
        if self.useful.iter().zip(&other.useful).any(|(own, theirs)| own < theirs) {
            return false;
        }

        // An offering with a maximum of its own may be full while the others are not.
        let Some((own, theirs)) = self.pool.node.as_ref().zip(other.pool.node.as_ref()) else { return false };
        self.pool.group_max() == Some(self.pool.max)
            && own.taints == theirs.taints
            && own.terms == theirs.terms
    }
}
