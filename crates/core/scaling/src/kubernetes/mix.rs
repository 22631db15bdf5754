//! Chooses the machine types that suit the cluster's mix of pods, instead of only the pods that are pending.
//!
//! kube-scheduler does not sort pods by shape. Small pods that can run on the same offerings end up mixed, so a machine
//! that fits the pending ones exactly strands CPU or memory later. Each node also loses room to its DaemonSet pods and
//! to a gap that no pod fills, and the last node of each zone is partly empty. So an offering is rated by what all of
//! these pods together would cost on its machines.
//!
//! For example, 50 pods of 1 CPU and 6 GiB run, and 50 of 1 CPU and 2 GiB are pending. Machines with 2 GiB per CPU fit
//! the pending ones exactly, but run out of memory after the next rollout. Machines with 4 GiB per CPU suit the mix.
//!
//! The *base load* is the part of the load that stays. It gets large nodes, which lose the least room. A *peak* is load
//! on top of that, and gets smaller nodes, which can become empty one by one when the load falls. An *offering* is one
//! kind of machine that a pool can launch.

use super::scale_up::has_room;
use super::scale_up::template_nodes::TemplateNodes;
use super::simulation::Simulation;
use super::tuning::SMALL_SAVING_PERCENT;
use super::types::ScalingInput;
use crate::binpack::BitSet;
use crate::markets::SpotMarkets;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::kube::{Expander, HOSTNAME, LabelSelector, PodSpec, ZONE};
use ostler_model::{OfferingIx, Price, SpecIx};

/// The fewest pods per node for a mix. With fewer, how the pods fit together matters more than their average shape.
const PODS_PER_NODE_MIN: u128 = 8;

/// The fewest nodes for a mix. With fewer, it matters more that the last node is no larger than necessary.
const NODES_MIN: u128 = 2;

/// An offering suits the mix if the pods cost at most this percentage more on its full machines than on the best ones.
const TOLERANCE_PERCENT: u128 = 2;

/// Numbers of nodes are fixed-point fractions, in which this value stands for one node.
const WHOLE_NODE: u128 = 1 << 10;

/// The offerings to launch for a set of pods that the scheduler mixes on the same nodes.
#[derive(Clone, Default)]
pub(super) struct Mix {
    /// The offerings whose shape suits the mix, up to the best size for the current load, which is usually a peak.
    pub(super) peak_sizes: BitSet,
    /// The offerings in `peak_sizes` that have about the best size.
    pub(super) near_best_size: BitSet,
    /// `peak_sizes`, and the larger offerings for the base load, which lose less room to DaemonSet pods.
    pub(super) base_sizes: BitSet,
    /// `base_sizes`, and smaller offerings for the pods that are left over.
    pub(super) all_sizes: BitSet,
    /// What the pods cost on the best of `base_sizes`, in thousandths of their cost on the best of `peak_sizes`.
    pub(super) base_cost_permille: u64,
    /// For each offering that has nodes, what the pods that fill one would cost per hour on the best nodes of its zone.
    /// An offering that is as good as the best for a peak gets its own price. Otherwise the pods of each peak would be
    /// moved to large nodes and back.
    pub(super) target_price_when_full: BTreeMap<OfferingIx, u64>,
}

/// Which of the offerings of a [`Mix`] a replacement may use.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum NodeSizes {
    /// [`Mix::base_sizes`].
    Base,
    /// [`Mix::all_sizes`].
    #[default]
    All,
}

impl Mix {
    pub(super) const fn offerings_for(&self, sizes: NodeSizes) -> &BitSet {
        match sizes {
            NodeSizes::Base => &self.base_sizes,
            NodeSizes::All => &self.all_sizes,
        }
    }
}

/// The number of pods of each spec. Jobs count as zero: they may use the machines of a mix, but they finish, and so do
/// not shape it.
#[derive(Default)]
struct PodCounts {
    all: BTreeMap<SpecIx, u128>,
    pending: BTreeMap<SpecIx, u128>,
    /// The pods that may not be evicted, and are pending or *young*: created within the last `cost.lifetime`.
    unevictable: BTreeMap<SpecIx, u128>,
}

impl PodCounts {
    fn new(input: &ScalingInput<'_>) -> Self {
        let mut counts = Self::default();
        for pod in input.cluster.pods.iter().filter(|pod| pod.is_movable() && pod.ignore_reason.is_none()) {
            let count = u128::from(!input.must_complete(pod));
            *counts.all.entry(pod.spec).or_default() += count;

            // An old pod just keeps the node that it is on. A young one suggests that more like it will arrive, and
            // each of those may keep another node from being removed.
            let is_young = pod.is_pending() || input.is_young(pod);
            if is_young && input.eviction_blocker(pod).is_some() {
                *counts.unevictable.entry(pod.spec).or_default() += count;
            }
            if pod.is_pending() {
                *counts.pending.entry(pod.spec).or_default() += count;
            }
        }
        counts
    }
}

/// Computes the mix of each spec that belongs to one. Only the `launchable` offerings are considered. There are no
/// mixes unless the expander is `cost` or `priority`. Expendable pods, and pods that need separate hosts, belong to
/// none.
pub(super) fn mixes_by_spec(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    launchable: &BitSet,
) -> BTreeMap<SpecIx, Rc<Mix>> {
    let input = sim.input;
    if !matches!(input.policy.expander, Expander::Cost | Expander::Priority)
        || !input.tuning.launches_for_pod_mix
    {
        return BTreeMap::new();
    }

    // Pods mix if they can run on the same offerings, and request the same kinds of resource.
    let counts = PodCounts::new(input);
    let mut classes: BTreeMap<(BitSet, BitSet<usize>), Vec<_>> = BTreeMap::new();
    for (&spec, &count) in &counts.all {
        if sim.is_expendable(spec) || sim.cluster.spec(spec).is_none_or(needs_separate_hosts) {
            continue;
        }
        let offerings = templates
            .matching_offerings(sim, spec)
            .iter()
            .filter(|&offering| launchable.contains(offering))
            .collect();
        let requested = (0..).zip(sim.cluster.request(spec)).filter(|(_, amount)| **amount > 0);
        let resources = requested.map(|(resource, _)| resource).collect();
        classes.entry((offerings, resources)).or_default().push((spec, count));
    }

    let markets = sim.markets();
    let mut mixes = BTreeMap::new();
    for ((offerings, _), pods) in classes {
        // If most of the pods are pending, they are the base load, and not a peak on top of it.
        let pending: u128 = pods.iter().filter_map(|(spec, _)| counts.pending.get(spec)).sum();
        let is_base_load = 2 * pending > pods.iter().map(|(_, count)| count).sum();
        let class = PodClass {
            sim,
            templates,
            markets: &markets,
            offerings: &offerings,
            pods: &merge_equal_requests(sim, &pods),
            unevictable: pods.iter().filter_map(|(spec, _)| counts.unevictable.get(spec)).sum(),
        };
        let Some((mix, best)) = class.find_mix(is_base_load) else { continue };

        // A pod that is too large for the best offering is not part of the mix.
        let mix = Rc::new(mix);
        for &(spec, _) in &pods {
            if has_room(sim.cluster.request(spec), &templates.free[best]) {
                mixes.insert(spec, Rc::clone(&mix));
            }
        }
    }
    mixes
}

/// Adds up the pod counts of specs with equal requests under the first of them, since many apps request the same.
fn merge_equal_requests(sim: &Simulation<'_>, pods: &[(SpecIx, u128)]) -> Vec<(SpecIx, u128)> {
    let mut by_request = BTreeMap::new();
    for &(spec, count) in pods {
        let (_, total) = by_request.entry(sim.cluster.request(spec)).or_insert((spec, 0));
        *total += count;
    }
    by_request.into_values().collect()
}

/// Whether a host port, an anti-affinity or a topology spread constraint keeps the spec's replicas on separate hosts.
pub(super) fn needs_separate_hosts(spec: &PodSpec) -> bool {
    let selects_itself = |selector: &LabelSelector| selector.matches(&spec.labels);
    let anti_affinities = spec.anti_affinity.iter().map(|term| (&term.topology, &term.selector));
    let spreads = spec.spread.iter().map(|constraint| (&constraint.topology, &constraint.selector));
    !spec.ports.is_empty()
        || anti_affinities
            .chain(spreads)
            .any(|(key, selector)| &**key == HOSTNAME && selector.as_ref().is_some_and(selects_itself))
}

/// How well pods are assumed to fill a node.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fill {
    Complete,
    /// The room for half an average pod stays unused, because the next pod does not fit into it.
    WithGap,
}

/// The total requests of a set of pods.
#[derive(Default)]
pub(super) struct Load {
    pod_count: u128,
    /// The sum of the requests for each resource.
    totals: Vec<u128>,
}

impl Load {
    /// Adds up requests, each of which comes with a number of pods.
    pub(super) fn from_requests<'r>(requests: impl Iterator<Item = (&'r [i64], u128)>) -> Self {
        let mut load = Self::default();
        for (request, count) in requests {
            load.pod_count += count;
            load.totals.resize(request.len(), 0);
            for (total, amount) in load.totals.iter_mut().zip(request) {
                *total += count * u128::from(amount.unsigned_abs());
            }
        }
        load
    }

    /// How many nodes with these free resources the scheduler needs for the load.
    pub(super) fn whole_nodes(&self, free: &[i64]) -> u128 {
        self.fractional_nodes(free, Fill::WithGap).div_ceil(WHOLE_NODE)
    }

    /// What the load would cost on completely filled nodes with these free resources and this price. The result is
    /// scaled by [`WHOLE_NODE`], and is meant only for comparisons.
    pub(super) fn cost_when_full(&self, free: &[i64], price: Price) -> u128 {
        self.fractional_nodes(free, Fill::Complete) * u128::from(price.0)
    }

    /// How many nodes the scarcest resource needs, in units of [`WHOLE_NODE`], but at most one for each pod.
    fn fractional_nodes(&self, free: &[i64], fill: Fill) -> u128 {
        let mut nodes = 0;
        for (&total, &free) in self.totals.iter().zip(free) {
            let gap = if fill == Fill::WithGap { total / self.pod_count.max(1) / 2 } else { 0 };
            let usable = u128::from(free.max(0).unsigned_abs()).saturating_sub(gap).max(1);
            nodes = nodes.max((total * WHOLE_NODE).div_ceil(usable));
        }
        nodes.min(self.pod_count * WHOLE_NODE)
    }
}

/// An offering, and the estimated cost of running a [`PodClass`] on it. Estimates are ordered by cost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Estimate {
    cost: u128,
    offering: OfferingIx,
}

/// Pods that can run on the same offerings, and request the same kinds of resource.
struct PodClass<'c, 'a> {
    sim: &'c Simulation<'a>,
    templates: &'c TemplateNodes,
    markets: &'c SpotMarkets,
    offerings: &'c BitSet,
    /// The specs, each with its number of pods.
    pods: &'c [(SpecIx, u128)],
    /// How many of the pending or young pods may not be evicted.
    unevictable: u128,
}

impl PodClass<'_, '_> {
    /// Returns the mix and its best offering. `None` if the pods are too few or too large, or the offering has no
    /// price.
    fn find_mix(&self, is_base_load: bool) -> Option<(Mix, OfferingIx)> {
        // Prices differ between zones, and pods may need every zone. So the best size is chosen for each zone, and for
        // each pool priority.
        let mut zones: BTreeMap<_, Vec<OfferingIx>> = BTreeMap::new();
        for offering in self.offerings.iter() {
            let zone = self.sim.input.offerings[offering].template.labels.get(ZONE);
            zones.entry((zone, self.sim.input.priority(offering))).or_default().push(offering);
        }
        let zone_names: BTreeSet<_> = zones.keys().map(|&(zone, _)| zone).collect();

        // The last node of each zone is only partly filled, and so are about two more while the load changes. With
        // three zones and an `unfilled_percent` of 40, each estimate pays for 5 × 0.4 = 2 unused nodes. That penalizes
        // large nodes.
        let partly_filled = (2 + zone_names.len() as u128) * WHOLE_NODE;
        let tuning = self.sim.input.tuning;
        let unfilled_percent =
            if is_base_load { tuning.base_unfilled_percent } else { tuning.peak_unfilled_percent };
        let price_alone: BTreeMap<SpecIx, u128> =
            self.pods.iter().map(|&(spec, _)| (spec, self.lowest_price_for(spec))).collect();

        let mut mix = Mix::default();
        let mut best_per_zone = Vec::new();
        for offerings in zones.into_values() {
            let estimates: Vec<_> =
                offerings.iter().map(|&offering| self.estimate(offering, &price_alone)).collect();
            let best = self.cheapest(&estimates, partly_filled * unfilled_percent / 100)?;
            let base = self.cheapest(&estimates, partly_filled * tuning.base_unfilled_percent / 100)?;
            self.add_zone(best.offering, base.offering, &offerings, &mut mix);
            best_per_zone.push(best);
        }

        // An average shape is meaningful only if the pods fill several nodes, with many pods on each.
        let best = best_per_zone.into_iter().min()?.offering;
        let load = self.load(best);
        let nodes = load.fractional_nodes(&self.templates.free[best], Fill::WithGap);
        let is_mixed =
            nodes >= NODES_MIN * WHOLE_NODE && load.pod_count * WHOLE_NODE >= PODS_PER_NODE_MIN * nodes;
        (is_mixed && self.price(best) > 0).then_some((mix, best))
    }

    /// Estimates the cost of all pods on one offering. A pod that is too large for it gets a machine of its own, at the
    /// price in `price_alone`.
    fn estimate(&self, offering: OfferingIx, price_alone: &BTreeMap<SpecIx, u128>) -> Estimate {
        let nodes = self.load(offering).fractional_nodes(&self.templates.free[offering], Fill::WithGap);
        let mut cost = (nodes + self.nodes_kept_by_unevictable_pods(nodes)) * self.price(offering);
        for (spec, count) in self.pods {
            if !self.fits(*spec, offering) {
                cost += count * price_alone[spec] * WHOLE_NODE;
            }
        }
        Estimate { cost, offering }
    }

    /// The lowest estimate after adding the price of `unused_nodes` (in units of [`WHOLE_NODE`]) to each. If its spot
    /// market is full, the lowest with room is returned instead, provided that launches may be moved there.
    fn cheapest(&self, estimates: &[Estimate], unused_nodes: u128) -> Option<Estimate> {
        let markets = self.markets;
        // `target` is the number of cores up to which a spot market (one instance type in one zone) is filled while
        // others have room. It is 0 while no cores are counted for the pool, and then does not apply.
        let market_has_room = |offering| {
            markets.target(offering) == 0 || markets.machines_allowed(offering, markets.target(offering)) > 0
        };
        let estimates = estimates.iter().map(|&Estimate { cost, offering }| Estimate {
            cost: cost + unused_nodes * self.price(offering),
            offering,
        });

        let cheapest = estimates.clone().min()?;
        if market_has_room(cheapest.offering) {
            return Some(cheapest);
        }

        // Launches may be moved only to a spot market of the same pool that is not far more expensive per core.
        match estimates.filter(|estimate| market_has_room(estimate.offering)).min() {
            Some(next) if markets.may_spread(cheapest.offering, next.offering) => Some(next),
            _ => Some(cheapest),
        }
    }

    /// How many extra nodes run on average because each unevictable pod may keep a node. The estimate assumes that for
    /// a quarter of the time, the other pods need only a quarter of the nodes.
    ///
    /// With 20 nodes and 13 unevictable pods, 13 nodes stay while 5 would do, which is 8 / 4 = 2 extra on average.
    /// `nodes` and the result are in units of [`WHOLE_NODE`].
    fn nodes_kept_by_unevictable_pods(&self, nodes: u128) -> u128 {
        let kept = (self.unevictable * WHOLE_NODE).min(nodes);
        let needed_at_low_load = nodes / 4;
        kept.saturating_sub(needed_at_low_load) / 4
    }

    /// Adds the offerings of one zone to the mix. `best` has the best size for the current load, and `base` for the
    /// base load. An offering's price serves as the measure of its size.
    fn add_zone(&self, best: OfferingIx, base: OfferingIx, offerings: &[OfferingIx], mix: &mut Mix) {
        let load = self.load(best);
        let cost_when_full = |offering: OfferingIx| {
            load.cost_when_full(&self.templates.free[offering], self.sim.input.offerings[offering].price)
        };
        let cost_on_best = cost_when_full(best);
        let cost_on_base = cost_when_full(base);

        // The mix keeps the smallest discount of any zone. Costs of 95 on `base` and 100 on `best` give 950.
        let permille = (cost_on_base * 1000 / cost_on_best.max(1)).min(1000);
        mix.base_cost_permille = mix.base_cost_permille.max(permille as u64);

        // Go through the offerings from small to large. `price` is that of one machine, and `cost` that of all pods.
        let mut by_price: Vec<_> = offerings
            .iter()
            .map(|&offering| (self.price(offering), cost_when_full(offering), offering))
            .collect();
        by_price.sort_unstable();
        let mut competitors = by_price.iter().peekable();
        let mut lowest_competing_cost = u128::MAX;

        for &(price, cost, offering) in &by_price {
            let is_as_good_as = |other_cost: u128| cost * 100 <= other_cost * (100 + TOLERANCE_PERCENT);

            // A peak uses offerings of up to 1.5 times the best size. From two thirds of it, they count as near.
            if is_as_good_as(cost_on_best) && price <= self.price(best) * 3 / 2 {
                mix.peak_sizes.insert(offering);
                if price >= self.price(best) * 2 / 3 {
                    mix.near_best_size.insert(offering);
                }
            }

            // Each size has its own best shape, so compare the offering only with those of up to 1.5 times its price.
            while let Some(&(_, competing_cost, _)) =
                competitors.next_if(|&&(competing_price, ..)| competing_price <= price * 3 / 2)
            {
                lowest_competing_cost = lowest_competing_cost.min(competing_cost);
            }

            // A peak size belongs to both other sets. Any other offering must be about the best of its size, and at
            // most 1.5 times as large as `base`. For the base load, it must also be about as cheap as `best`, and at
            // most 1.25 times as large as `base`.
            if mix.peak_sizes.contains(offering) {
                mix.all_sizes.insert(offering);
                mix.base_sizes.insert(offering);
            } else if is_as_good_as(lowest_competing_cost) && price <= self.price(base) * 3 / 2 {
                mix.all_sizes.insert(offering);
                if is_as_good_as(cost_on_best) && price <= self.price(base) * 5 / 4 {
                    mix.base_sizes.insert(offering);
                }
            }

            // Scale-down compares the price of each existing node with this target price, to find the nodes whose
            // instance type wastes money. If the pods cost 100 on this offering and 80 on `base`, the target is 80 % of
            // the price. An offering within `SMALL_SAVING_PERCENT` of `best` is its own target.
            if self.sim.machine_count(offering) > 0 {
                let is_good_enough = cost * u128::from(100 - SMALL_SAVING_PERCENT) <= cost_on_best * 100;
                let target_price = if is_good_enough { price } else { price * cost_on_base / cost };
                mix.target_price_when_full.insert(offering, u64::try_from(target_price).unwrap_or(u64::MAX));
            }
        }
    }

    /// The total requests of the pods that are small enough for a machine of the offering.
    fn load(&self, offering: OfferingIx) -> Load {
        let fitting = self.pods.iter().filter(|(spec, _)| self.fits(*spec, offering));
        Load::from_requests(fitting.map(|&(spec, count)| (self.sim.cluster.request(spec), count)))
    }

    /// The price of the cheapest machine that holds one pod of the spec, or 0 if none does.
    fn lowest_price_for(&self, spec: SpecIx) -> u128 {
        self.offerings
            .iter()
            .filter(|&offering| self.fits(spec, offering))
            .map(|offering| self.price(offering))
            .min()
            .unwrap_or(0)
    }

    /// Whether a new machine of the offering has enough free resources for one pod of the spec.
    fn fits(&self, spec: SpecIx, offering: OfferingIx) -> bool {
        has_room(self.sim.cluster.request(spec), &self.templates.free[offering])
    }

    fn price(&self, offering: OfferingIx) -> u128 {
        self.sim.input.offerings[offering].price.0.into()
    }
}
