//! Narrows thousands of offerings down to the *shortlist* of those that a plan could launch, because each offering
//! costs time in every plan. An offering is one kind of machine of a pool, such as an instance type in one zone.
//!
//! An offering is left out if another one *dominates* it: the other costs no more, looks the same to all selectors, has
//! as much of every requested resource, and is available. [`Needs`] holds all that this comparison depends on.
//!
//! A pool with `requirements` takes its offerings from the *catalogue* of instance types. The engine, which calls the
//! planner, narrows those before it takes a snapshot. It reads one pool at a time from its [`OfferingSource`], and only
//! if the pool or the needs that concern it have changed. Offerings that are listed in the configuration are in every
//! snapshot and report, so the planner narrows those.

mod alternatives;
mod needs;
mod resemblance;
mod selected_labels;
mod source;

pub use alternatives::SpotAlternatives;
pub use source::{OfferingSource, OfferingSources};

use crate::report::{PoolReport, Report};
use crate::snapshot::Snapshot;
use crate::supply::generations;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use needs::Needs;
use ostler_model::kube::{Expander, NodeTemplate, node_labels};
use ostler_model::{LabelInterner, Labels, Offering, OfferingIx, PoolKind, PoolName, Quantity, Resources};

/// Up to this many offerings are not narrowed, because that would save no time.
pub const NARROWING_THRESHOLD: usize = 100;

/// The configured offerings of a workload, and the result of narrowing those from the catalogue.
#[derive(Debug, Clone, Default)]
pub struct Shortlist {
    /// The offerings in the order of the configuration. A pool in `pools` has only its representative here.
    configured: Vec<Offering>,
    /// The pools that have an [`OfferingSource`].
    pools: BTreeMap<PoolName, PoolShortlist>,
    /// The needs of the latest update. `None` if the next update must return a result.
    needs: Option<Needs>,
}

/// The shortlist of one pool that has an [`OfferingSource`].
#[derive(Debug, Clone)]
struct PoolShortlist {
    source: Arc<dyn OfferingSource>,
    /// The needs for which `offerings` were chosen. `None` if they are not from the present source.
    needs: Option<Needs>,
    offerings: Vec<Offering>,
    /// The most of each resource among all offerings of the source, when they were last read.
    largest: Resources,
}

impl Shortlist {
    /// Sets the configured offerings. A pool whose source builds the same offerings as before keeps its shortlist.
    ///
    /// Either all pools with `requirements` have a source, or none. With sources, they are narrowed however small.
    pub fn configure(&mut self, offerings: Vec<Offering>, sources: OfferingSources) {
        let mut previous = core::mem::take(&mut self.pools);
        for (name, source) in sources {
            let pool = match previous.remove(&name) {
                Some(pool) if pool.source.has_same_offerings(&*source) => PoolShortlist { source, ..pool },
                Some(pool) => PoolShortlist { source, needs: None, ..pool },
                None => PoolShortlist {
                    source,
                    needs: None,
                    offerings: Vec::new(),
                    largest: Resources::default(),
                },
            };
            self.pools.insert(name, pool);
        }
        self.configured = offerings;
        self.needs = None;
    }

    /// Makes the next update return a result, and returns the offerings to use until then.
    ///
    /// A changed pool still has the offerings that were chosen from its previous source, so that the calls in progress
    /// find theirs. Its representative comes first, and has the pool's present settings.
    pub fn reset(&mut self) -> Vec<Offering> {
        self.needs = None;
        let mut offerings = Vec::with_capacity(self.len_max());
        for configured in &self.configured {
            offerings.push(configured.clone());
            if let Some(pool) = self.represented_pool(configured) {
                offerings.extend(pool.offerings.iter().filter(|other| other.id != configured.id).cloned());
            }
        }
        offerings
    }

    /// Returns the offerings that a plan of this snapshot could use. `None` if the previous result is still valid, or
    /// if there are too few offerings to narrow. The snapshot's own offerings are not read.
    pub fn update(&mut self, snapshot: &Snapshot) -> Option<Vec<Offering>> {
        if self.pools.is_empty() && !is_worth_narrowing(&self.configured, Offering::is_from_catalogue) {
            return None;
        }
        let needs = Needs::new(snapshot);
        if self.needs.as_ref() == Some(&needs) {
            return None;
        }

        for (name, pool) in &mut self.pools {
            if pool.needs == Some(needs.for_pool(name, &pool.largest)) {
                continue;
            }

            let all = pool.source.offerings();
            pool.largest = Resources::default();
            for offering in &all {
                pool.largest.raise_to(&offering.resources);
            }
            let pool_needs = needs.for_pool(name, &pool.largest);
            pool.offerings = narrow_catalogue(&all, &pool_needs, snapshot);
            pool.needs = Some(pool_needs);
        }

        // A representative is alone in its pool, so it is never dominated.
        let mut offerings = Vec::with_capacity(self.len_max());
        for offering in narrow_catalogue(&self.configured, &needs, snapshot) {
            match self.represented_pool(&offering) {
                Some(pool) => offerings.extend_from_slice(&pool.offerings),
                None => offerings.push(offering),
            }
        }
        self.needs = Some(needs);
        Some(offerings)
    }

    /// The configured offerings, of which one represents each pool that has a source.
    pub fn configured(&self) -> &[Offering] {
        &self.configured
    }

    /// Whether one of the [configured](Self::configured) offerings represents its whole pool.
    pub fn is_representative(&self, offering: &Offering) -> bool {
        self.represented_pool(offering).is_some()
    }

    /// Offerings that include all those of one pool, whether or not they are on the shortlist.
    pub fn including_pool(&self, pool: &PoolName) -> Cow<'_, [Offering]> {
        match self.pools.get(pool) {
            Some(pool) => Cow::Owned(pool.source.offerings()),
            None => Cow::Borrowed(&self.configured),
        }
    }

    /// The most offerings that a result can have. A list that grew by doubling would take up to twice the memory.
    fn len_max(&self) -> usize {
        self.configured.len() + self.pools.values().map(|pool| pool.offerings.len()).sum::<usize>()
    }

    fn represented_pool(&self, offering: &Offering) -> Option<&PoolShortlist> {
        if offering.is_from_catalogue() { self.pools.get(&offering.pool.name) } else { None }
    }
}

/// Returns the offerings without the dominated ones among those from the catalogue.
fn narrow_catalogue(all: &[Offering], needs: &Needs, snapshot: &Snapshot) -> Vec<Offering> {
    let mut offerings = narrow(all, Offering::is_from_catalogue, needs);
    if snapshot.policy.kubernetes().is_some() {
        // The planner must tell the declared labels of an offering in use from the assumed ones.
        let unused = offerings
            .iter_mut()
            .filter(|offering| offering.is_from_catalogue() && !needs.is_in_use(offering));
        complete_labels(unused);
    }
    offerings.shrink_to_fit();
    offerings
}

/// Gives each offering the full labels of its nodes, so that no plan has to compute them. The offerings then share
/// their equal labels and node templates, which are otherwise most of the memory that a pool takes.
fn complete_labels<'a>(offerings: impl Iterator<Item = &'a mut Offering>) {
    let mut interner = LabelInterner::default();
    let mut templates: Vec<Arc<NodeTemplate>> = Vec::new();
    for offering in offerings {
        offering.labels = interner.intern(&node_labels(offering));

        let Some(node) = &mut offering.node else { continue };
        Arc::make_mut(node).provider_labels = Labels::new();
        match templates.iter().rfind(|known| *known == node) {
            Some(known) => *node = known.clone(),
            None => templates.push(node.clone()),
        }
    }
}

impl Snapshot {
    /// The snapshot with its catalogue offerings narrowed, as the engine would have passed it to the planner.
    pub fn shortlisted(&self) -> Cow<'_, Self> {
        if !is_worth_narrowing(&self.offerings, Offering::is_from_catalogue) {
            return Cow::Borrowed(self);
        }
        Cow::Owned(self.with_offerings(narrow_catalogue(&self.offerings, &Needs::new(self), self)))
    }

    /// A copy with other offerings. The fields are cloned one by one, so that the full list of offerings is not.
    fn with_offerings(&self, offerings: Vec<Offering>) -> Self {
        Self {
            now: self.now,
            workload: self.workload.clone(),
            policy: self.policy.clone(),
            offerings,
            state: self.state.clone(),
            listings: self.listings.clone(),
            reports: self.reports.clone(),
            instances: self.instances.clone(),
            memory: self.memory.clone(),
            last_search: self.last_search.clone(),
        }
    }
}

/// The snapshot without the dominated offerings among those that the configuration lists. This applies only to
/// Kubernetes with the cost or priority expander, because other expanders may prefer a more expensive offering.
pub(crate) fn narrow_listed_offerings(snapshot: &Snapshot) -> Cow<'_, Snapshot> {
    let expander = snapshot.kubernetes().map(|(policy, _)| policy.expander);
    let is_listed = |offering: &Offering| offering.pool.kind == PoolKind::Listed;
    if !matches!(expander, Some(Expander::Cost | Expander::Priority))
        || !is_worth_narrowing(&snapshot.offerings, is_listed)
    {
        return Cow::Borrowed(snapshot);
    }
    Cow::Owned(snapshot.with_offerings(narrow(&snapshot.offerings, is_listed, &Needs::new(snapshot))))
}

/// Adds an empty row to the report for each offering that was left off the shortlist, in the order of `all`.
pub(crate) fn restore_report_rows(report: &mut Report, all: &[Offering]) {
    let mut planned_rows = core::mem::take(&mut report.pools).into_iter().peekable();
    for offering in all {
        let row =
            planned_rows.next_if(|row| row.pool == offering.id).unwrap_or_else(|| PoolReport::new(offering));
        report.pools.push(row);
    }
    report.pools.extend(planned_rows);
}

/// Whether more than [`NARROWING_THRESHOLD`] offerings may be dropped.
fn is_worth_narrowing(offerings: &[Offering], is_droppable: fn(&Offering) -> bool) -> bool {
    offerings.iter().filter(|offering| is_droppable(offering)).nth(NARROWING_THRESHOLD).is_some()
}

/// Returns the offerings in their original order, without the droppable ones that are dominated.
fn narrow(offerings: &[Offering], is_droppable: fn(&Offering) -> bool, needs: &Needs) -> Vec<Offering> {
    // An offering that is in use is always kept. It also dominates no other, because the next plan may find that it
    // fails. An offering that declares no resources cannot be compared, and is kept too.
    let mut cheapest_first: Vec<(OfferingIx, &Offering)> = OfferingIx::enumerate(offerings)
        .filter(|(_, offering)| {
            is_droppable(offering) && !needs.is_in_use(offering) && !offering.resources.0.is_empty()
        })
        .collect();
    let prices = generations::ranking_prices(offerings);
    cheapest_first.sort_by_key(|&(index, _)| prices[index]);

    // Compare each offering with the cheaper ones of its group that have been kept. The offerings of a group are in one
    // pool, look the same to all selectors, and equally resemble the offerings that have recently failed or worked.
    let examples = needs.examples.attributes_among(offerings);
    let mut kept_by_group: BTreeMap<_, Vec<Contender<'_>>> = BTreeMap::new();
    let mut is_kept = alloc::vec![true; offerings.len()];
    for (index, offering) in cheapest_first {
        let group =
            (offering.pool.name.as_str(), examples.resemblance_of(offering), needs.class_of(offering));
        let cheaper = kept_by_group.entry(group).or_default();
        let contender = Contender::new(offering, needs);

        is_kept[index] = !contender.is_dominated_by(cheaper, needs.spot_markets);
        if is_kept[index] && !offering.is_sold_out {
            cheaper.push(contender);
        }
    }

    offerings
        .iter()
        .zip(is_kept)
        .filter(|(_, is_kept)| *is_kept)
        .map(|(offering, _)| offering.clone())
        .collect()
}

/// An offering, prepared for the comparison with others of its class.
struct Contender<'p> {
    offering: &'p Offering,
    /// See [`Needs::useful_amounts`].
    useful_amounts: Vec<Quantity>,
}

impl<'p> Contender<'p> {
    fn new(offering: &'p Offering, needs: &Needs) -> Self {
        Self { offering, useful_amounts: needs.useful_amounts(offering) }
    }

    /// Whether enough of the `cheaper` offerings can replace this one. Usually one is enough. But a spot market (one
    /// instance type in one zone) may hold only a share of the pool. If that is a third, `spot_markets` is 3, and a
    /// spot offering is useless only if three cheaper ones can replace it.
    fn is_dominated_by(&self, cheaper: &[Self], spot_markets: usize) -> bool {
        let needed = if self.offering.spot_market().is_some() { spot_markets } else { 1 };
        // Search from the most expensive one, which is usually the largest, and so the most likely to match.
        cheaper.iter().rev().filter(|other| other.can_replace(self)).nth(needed - 1).is_some()
    }

    /// Whether a machine of this offering can do all that one of `other` could: it has as much of each useful resource,
    /// no maximum of its own, and the same Kubernetes taints and node settings.
    fn can_replace(&self, other: &Self) -> bool {
        if self.useful_amounts.iter().zip(&other.useful_amounts).any(|(amount, required)| amount < required) {
            return false;
        }

        // An offering with a lower maximum than its pool may be full while the others are not.
        if self.offering.pool.max != Some(self.offering.max) {
            return false;
        }
        let node_settings =
            |offering: &'p Offering| offering.node.as_ref().map(|node| (&node.taints, node.terms));
        node_settings(self.offering) == node_settings(other.offering)
    }
}
