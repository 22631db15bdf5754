//! A pool may have thousands of offerings, and each takes time in every plan. Most are of no use at the moment: another
//! offering is no dearer, looks the same to all selectors, has as much of all that is asked for, and can be had.
//!
//! The engine narrows the offerings from the catalogue before it takes a snapshot, and only when [`Needs`] change. Offerings
//! that are written in the configuration are in every snapshot and report, so the planner narrows those.

mod alternatives;
mod needs;
mod selected;
mod suspects;

pub use alternatives::OpenClaims;

use crate::report::{PoolReport, Report};
use crate::snapshot::Snapshot;
use crate::supply::generations;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use needs::Needs;
use ostler_model::kube::{Expander, node_labels};
use ostler_model::{Offering, OfferingIx, PoolKind, Quantity};

/// With fewer offerings in all, leaving some out saves no time.
const FEWEST: usize = 100;

/// Remembers what the offerings of one configuration were last narrowed for.
#[derive(Debug, Clone, Default)]
pub struct Shortlist(Option<Needs>);

impl Shortlist {
    /// Those of `all` that a plan of this snapshot could use, unless they are the same as last time. The snapshot's own offerings
    /// are not read.
    pub fn update(&mut self, all: &[Offering], snapshot: &Snapshot) -> Option<Vec<Offering>> {
        if !has_many(all, Offering::is_from_catalogue) {
            return None;
        }

        let needs = Needs::of(snapshot);
        if self.0.as_ref() == Some(&needs) {
            return None;
        }

        let mut offerings = narrow(all, Offering::is_from_catalogue, &needs);
        if snapshot.policy.kubernetes().is_some() {
            // Each plan would work these out again. Only offerings with nodes must keep declared and assumed labels apart.
            for offering in
                offerings.iter_mut().filter(|offering| offering.is_from_catalogue() && !needs.names(offering))
            {
                offering.labels = node_labels(offering);
            }
        }
        self.0 = Some(needs);
        Some(offerings)
    }
}

impl Snapshot {
    /// As the engine would have taken it.
    pub fn shortlisted(&self) -> Cow<'_, Self> {
        self.without_beaten(Offering::is_from_catalogue)
    }

    fn without_beaten(&self, may_go: fn(&Offering) -> bool) -> Cow<'_, Self> {
        if !has_many(&self.offerings, may_go) {
            return Cow::Borrowed(self);
        }
        Cow::Owned(Self {
            now: self.now,
            workload: self.workload.clone(),
            policy: self.policy.clone(),
            offerings: narrow(&self.offerings, may_go, &Needs::of(self)),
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
    snapshot.without_beaten(|offering| offering.pool.kind == PoolKind::Listed)
}

/// Puts the offerings that were left out back into a report, in their places.
pub(crate) fn complete(report: &mut Report, all: &[Offering]) {
    let mut planned = core::mem::take(&mut report.pools).into_iter().peekable();
    for offering in all {
        report.pools.push(
            planned.next_if(|one| one.pool == offering.id).unwrap_or_else(|| PoolReport::new(offering)),
        );
    }
    report.pools.extend(planned);
}

fn has_many(offerings: &[Offering], may_go: fn(&Offering) -> bool) -> bool {
    offerings.iter().filter(|offering| may_go(offering)).nth(FEWEST).is_some()
}

fn narrow(offerings: &[Offering], may_go: fn(&Offering) -> bool, needs: &Needs) -> Vec<Offering> {
    let mut by_price: Vec<(OfferingIx, &Offering)> = OfferingIx::enumerate(offerings).collect();
    // An offering that is in use stands in for no other, because this very plan may find that it fails.
    by_price.retain(|(_, offering)| {
        may_go(offering) && !needs.names(offering) && !offering.resources.0.is_empty()
    });
    let prices = generations::prices(offerings);
    by_price.sort_by_key(|&(n, _)| prices[n]);

    let resemblance = needs.examples.among(offerings);
    let mut unbeaten: BTreeMap<_, Vec<Rival<'_>>> = BTreeMap::new();
    let mut is_listed = alloc::vec![true; offerings.len()];
    for (n, offering) in by_price {
        let rivals = unbeaten
            .entry((offering.pool.name.as_str(), resemblance.of(offering), needs.kind_of(offering)))
            .or_default();
        let own = Rival { offering, useful: needs.useful(offering) };

        is_listed[n] = !own.is_beaten_by(rivals, needs.markets);
        if is_listed[n] && !offering.is_sold_out {
            rivals.push(own);
        }
    }

    offerings
        .iter()
        .zip(is_listed)
        .filter(|(_, is_listed)| *is_listed)
        .map(|(offering, _)| offering.clone())
        .collect()
}

struct Rival<'p> {
    offering: &'p Offering,
    useful: Vec<Quantity>,
}

impl Rival<'_> {
    /// One spot market can take only its share, so it takes several to make another one useless.
    fn is_beaten_by(&self, cheaper: &[Self], markets: usize) -> bool {
        let needed = if self.offering.spot_market().is_some() { markets } else { 1 };
        // The dearest rivals are the largest, so they beat the most.
        cheaper.iter().rev().filter(|rival| rival.can_stand_in_for(self)).nth(needed - 1).is_some()
    }

    fn can_stand_in_for(&self, other: &Self) -> bool {
        if self.useful.iter().zip(&other.useful).any(|(own, theirs)| own < theirs) {
            return false;
        }

        // An offering with a maximum of its own may be full while the others are not.
        let [own, theirs] =
            [self, other].map(|one| one.offering.node.as_ref().map(|node| (&node.taints, node.terms)));
        self.offering.pool.max == Some(self.offering.max) && own == theirs
    }
}
