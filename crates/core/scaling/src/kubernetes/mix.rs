//! Which machines suit the cluster as the scheduler will really fill it.
//!
//! The scheduler does not sort pods by shape. Small pods that can run on the same offerings end up mixed, so a machine that
//! fits the pending ones exactly strands its cores or its memory later. And each node loses room to its DaemonSets and to
//! a gap that no pod fills, while the last node of each zone is partly empty. So a machine is judged by what all of these
//! pods together would cost on machines like it.
//!
//! For example, 50 pods of 1 CPU and 6 GiB run, and 50 of 1 CPU and 2 GiB are pending. Machines with 2 GiB per CPU fit
//! the pending ones exactly, but run out of memory after the next rollout. The mix is machines with 4 GiB per CPU.

use super::scale_up::has_room;
use super::scale_up::probe::Probes;
use super::simulation::Simulation;
use super::tuning::SMALL_SAVING_PERCENT;
use crate::binpack::Bits;
use crate::markets::Markets;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::kube::{Expander, HOSTNAME, LabelSelector, PodSpec, ZONE};
use ostler_model::{OfferingIx, Price, SpecIx};

/// With fewer pods on a node, it matters more how they fit together than what their mean is.
const FEWEST_PODS: u128 = 8;

/// With fewer nodes, it matters more that the last one is no larger than it must be.
const FEWEST_NODES: u128 = 2;

/// An offering suits the mix if the same pods cost at most so many percent more on its full machines than on the best ones.
const TOLERANCE_PERCENT: u128 = 2;

/// Numbers of nodes are fractions, in so many parts.
const WHOLE_NODE: u128 = 1 << 10;

/// The machines to buy for pods that the scheduler mixes.
#[derive(Clone, Default)]
pub(super) struct Mix {
    /// The offerings whose shape suits the mix, up to the best size.
    pub(super) offerings: Bits,
    /// Those of them that have about the best size.
    pub(super) large: Bits,
    /// `offerings`, and the larger ones for a load that lasts. These lose less to DaemonSets.
    pub(super) lasting: Bits,
    /// `lasting`, and smaller ones for the pods that are left over.
    pub(super) all_sizes: Bits,
    /// What pods cost on the best of `lasting`, in thousandths of what they cost on the best of `offerings`.
    pub(super) lasting_permille: u64,
    /// For each offering with nodes: what the pods that fill one would cost per hour on the best nodes of its zone. Nodes
    /// that are as good as those for a peak count as the best, or each peak would be moved to large nodes and back.
    pub(super) worth_when_full: BTreeMap<OfferingIx, u64>,
}

/// Which offerings of a mix a replacement may have.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum NodeSizes {
    /// Such nodes can be removed one by one while the load falls.
    ForPeaks,
    Lasting,
    #[default]
    All,
}

impl Mix {
    pub(super) const fn with(&self, sizes: NodeSizes) -> &Bits {
        match sizes {
            NodeSizes::ForPeaks => &self.offerings,
            NodeSizes::Lasting => &self.lasting,
            NodeSizes::All => &self.all_sizes,
        }
    }
}

/// The mix of each spec that is part of one. `open` are the offerings that can launch a machine.
pub(super) fn of(sim: &mut Simulation<'_>, probes: &mut Probes, open: &Bits) -> BTreeMap<SpecIx, Rc<Mix>> {
    let problem = sim.problem;
    if !matches!(problem.policy.expander, Expander::Cost | Expander::Priority)
        || !problem.tuning.buys_for_the_mix
    {
        return BTreeMap::new();
    }
    // Jobs may use the machines of a mix, but they end and so do not shape it.
    let (mut counts, mut pending) = (BTreeMap::<SpecIx, u128>::new(), BTreeMap::<SpecIx, u128>::new());
    let mut pinned = BTreeMap::<SpecIx, u128>::new();
    for pod in problem.cluster.pods.iter().filter(|pod| pod.is_movable() && pod.ignored.is_none()) {
        let count = u128::from(!problem.must_complete(pod));
        *counts.entry(pod.spec).or_default() += count;
        // An old pod stays on its node. The successors of a new one may soon come to others.
        let is_new = pod.waits() || problem.is_new(pod);
        if is_new && problem.blocker(pod).is_some() {
            *pinned.entry(pod.spec).or_default() += count;
        }
        if pod.waits() {
            *pending.entry(pod.spec).or_default() += count;
        }
    }
    let mut classes: BTreeMap<(Bits, Bits<usize>), Vec<_>> = BTreeMap::new();
    for (spec, count) in counts {
        if sim.is_expendable(spec) || sim.ledger.spec(spec).is_none_or(needs_hosts) {
            continue;
        }
        let offerings = probes.suits(sim, spec).iter().filter(|&offering| open.has(offering)).collect();
        let resources =
            (0..).zip(sim.ledger.request(spec)).filter(|(_, amount)| **amount > 0).map(|(n, _)| n).collect();
        classes.entry((offerings, resources)).or_default().push((spec, count));
    }
    let (mut mixes, markets) = (BTreeMap::new(), sim.markets());
    for ((offerings, _), pods) in classes {
        let waiting: u128 = pods.iter().filter_map(|(spec, _)| pending.get(spec)).sum();
        let is_base_load = 2 * waiting > pods.iter().map(|(_, count)| count).sum();
        let pinned = pods.iter().filter_map(|(spec, _)| pinned.get(spec)).sum();
        let class = Class {
            sim,
            probes,
            markets: &markets,
            offerings: &offerings,
            pods: &merge_equal_requests(sim, &pods),
            pinned,
        };
        let Some((mix, best)) = class.mix(is_base_load) else { continue };
        let mix = Rc::new(mix);
        let fitting = pods.iter().filter(|(spec, _)| has_room(sim.ledger.request(*spec), &probes.free[best]));
        mixes.extend(fitting.map(|&(spec, _)| (spec, Rc::clone(&mix))));
    }
    mixes
}

/// Many apps ask for the same amounts, so the first spec stands for all of them.
fn merge_equal_requests(sim: &Simulation<'_>, pods: &[(SpecIx, u128)]) -> Vec<(SpecIx, u128)> {
    let mut by_request = BTreeMap::new();
    for &(spec, count) in pods {
        by_request.entry(sim.ledger.request(spec)).or_insert((spec, 0)).1 += count;
    }
    by_request.into_values().collect()
}

/// Does a port, an anti-affinity or a spread keep its replicas from sharing a host?
pub(super) fn needs_hosts(spec: &PodSpec) -> bool {
    let is_own = |selector: &LabelSelector| selector.matches(&spec.labels);
    let apart = spec.anti_affinity.iter().map(|term| (&term.topology, &term.selector));
    let mut rules = apart.chain(spec.spread.iter().map(|rule| (&rule.topology, &rule.selector)));
    !spec.ports.is_empty()
        || rules.any(|(key, selector)| &**key == HOSTNAME && selector.as_ref().is_some_and(is_own))
}

/// Pods that can run on the same offerings, and ask for the same resources.
struct Class<'c, 'a> {
    sim: &'c Simulation<'a>,
    probes: &'c Probes,
    markets: &'c Markets,
    offerings: &'c Bits,
    /// Specs, and how many pods each has.
    pods: &'c [(SpecIx, u128)],
    /// How many of them may not be evicted.
    pinned: u128,
}

/// What some pods ask for together.
#[derive(Default)]
pub(super) struct Load {
    pods: u128,
    sum: Vec<u128>,
}

impl Load {
    /// Of these requests, each so many times.
    pub(super) fn of<'r>(requests: impl Iterator<Item = (&'r [i64], u128)>) -> Self {
        let mut load = Self::default();
        for (request, count) in requests {
            load.pods += count;
            load.sum.resize(request.len(), 0);
            let columns = load.sum.iter_mut().zip(request);
            columns.for_each(|(sum, amount)| *sum += count * u128::from(amount.unsigned_abs()));
        }
        load
    }

    /// How many machines with this room the scheduler needs for it.
    pub(super) fn whole_nodes(&self, room: &[i64]) -> u128 {
        self.nodes(room, true).div_ceil(WHOLE_NODE)
    }

    /// What it would cost on full machines with this room and this price, in an arbitrary unit.
    pub(super) fn cost_when_full(&self, room: &[i64], price: Price) -> u128 {
        self.nodes(room, false) * u128::from(price.0)
    }

    /// The number of machines, in [`WHOLE_NODE`]. The gap on each machine is half a pod.
    fn nodes(&self, room: &[i64], with_gap: bool) -> u128 {
        let nodes = |(&sum, &has): (&u128, &i64)| {
            let gap = if with_gap { sum / self.pods.max(1) / 2 } else { 0 };
            (sum * WHOLE_NODE).div_ceil(u128::from(has.max(0).unsigned_abs()).saturating_sub(gap).max(1))
        };
        self.sum.iter().zip(room).map(nodes).max().unwrap_or(0).min(self.pods * WHOLE_NODE)
    }
}

impl Class<'_, '_> {
    /// Also returns the best offering. Prices differ between zones, and pods may need each zone, so each has its own best size.
    /// So has each priority of pools.
    fn mix(&self, is_base_load: bool) -> Option<(Mix, OfferingIx)> {
        let mut zones: BTreeMap<_, Vec<OfferingIx>> = BTreeMap::new();
        for offering in self.offerings.iter() {
            let zone = self.sim.problem.offerings[offering].template.labels.get(ZONE);
            zones.entry((zone, self.sim.problem.priority(offering))).or_default().push(offering);
        }
        let names: BTreeSet<_> = zones.keys().map(|&(zone, _)| zone).collect();

        // The last machine of each zone has room to spare, and so do about two more while the load changes.
        let last_nodes = (2 + names.len() as u128) * WHOLE_NODE;
        let tuning = self.sim.problem.tuning;
        let unfilled_percent =
            if is_base_load { tuning.base_unfilled_percent } else { tuning.peak_unfilled_percent };
        let alone: BTreeMap<SpecIx, u128> =
            self.pods.iter().map(|&(spec, _)| (spec, self.alone(spec))).collect();
        let bill = |offering: OfferingIx| {
            let nodes = self.load(offering).nodes(&self.probes.free[offering], true);
            let too_large = self.pods.iter().filter(|(spec, _)| !self.fits(*spec, offering));
            (nodes + self.kept_by_pinned_pods(nodes)) * self.price(offering)
                + too_large.map(|(spec, count)| count * alone[spec] * WHOLE_NODE).sum::<u128>()
        };
        let (mut mix, mut cheapest) = (Mix::default(), Vec::new());
        for offerings in zones.into_values() {
            let bills: Vec<_> = offerings.iter().map(|&offering| (bill(offering), offering)).collect();
            let best_at = |unfilled_percent: u128| {
                let unfilled = last_nodes * unfilled_percent / 100;
                self.cheapest(
                    bills.iter().map(|&(bill, offering)| (bill + unfilled * self.price(offering), offering)),
                )
            };

            let (lowest, best) = best_at(unfilled_percent)?;
            let (_, base) = best_at(tuning.base_unfilled_percent)?;
            self.add_zone(best, base, &offerings, &mut mix);
            cheapest.push((lowest, best));
        }
        let (_, best) = cheapest.into_iter().min()?;
        let load = self.load(best);
        let nodes = load.nodes(&self.probes.free[best], true);
        let is_mixed = nodes >= FEWEST_NODES * WHOLE_NODE && load.pods * WHOLE_NODE >= FEWEST_PODS * nodes;
        (is_mixed && self.price(best) > 0).then_some((mix, best))
    }

    /// A spot market without room for another node gives way to the next one, but never to on-demand nodes.
    fn cheapest(
        &self,
        bills: impl Iterator<Item = (u128, OfferingIx)> + Clone,
    ) -> Option<(u128, OfferingIx)> {
        let markets = self.markets;
        let has_room =
            |offering| markets.target(offering) == 0 || markets.room(offering, markets.target(offering)) > 0;

        let first = bills.clone().min()?;
        if has_room(first.1) {
            return Some(first);
        }
        let next = bills.filter(|&(_, offering)| has_room(offering)).min();
        next.filter(|&(_, offering)| markets.may_spread(first.1, offering)).or(Some(first))
    }

    /// Each pinned pod may keep a node of its own. This assumes that for a quarter of the time, the other pods need only a
    /// quarter of the nodes.
    fn kept_by_pinned_pods(&self, nodes: u128) -> u128 {
        (self.pinned * WHOLE_NODE).min(nodes).saturating_sub(nodes / 4) / 4
    }

    /// Adds the offerings of one zone, in which `best` has the best size for the pending pods and `base` for lasting ones.
    fn add_zone(&self, best: OfferingIx, base: OfferingIx, offerings: &[OfferingIx], mix: &mut Mix) {
        let load = self.load(best);
        let when_full = |offering: OfferingIx| {
            load.cost_when_full(&self.probes.free[offering], self.sim.problem.offerings[offering].price)
        };
        let (on_best, on_base) = (when_full(best), when_full(base));
        let permille = (on_base * 1000 / on_best.max(1)).min(1000);
        mix.lasting_permille = mix.lasting_permille.max(permille as u64);

        let mut by_price: Vec<_> =
            offerings.iter().map(|&offering| (self.price(offering), when_full(offering), offering)).collect();
        by_price.sort_unstable();
        let (mut rivals, mut lowest) = (by_price.iter().peekable(), u128::MAX);

        for &(price, cost, offering) in &by_price {
            let is_as_good_as = |other: u128| cost * 100 <= other * (100 + TOLERANCE_PERCENT);
            if is_as_good_as(on_best) && price <= self.price(best) * 3 / 2 {
                mix.offerings.set(offering);
                if price >= self.price(best) * 2 / 3 {
                    mix.large.set(offering);
                }
            }

            // Each size has its own best shape.
            while let Some(&(_, rival, _)) = rivals.next_if(|&&(other, ..)| other <= price * 3 / 2) {
                lowest = lowest.min(rival);
            }
            if mix.offerings.has(offering) || is_as_good_as(lowest) && price <= self.price(base) * 3 / 2 {
                mix.all_sizes.set(offering);
                if mix.offerings.has(offering) || is_as_good_as(on_best) && price <= self.price(base) * 5 / 4
                {
                    mix.lasting.set(offering);
                }
            }

            if self.sim.size_of(offering) > 0 {
                let is_good_enough = cost * u128::from(100 - SMALL_SAVING_PERCENT) <= on_best * 100;
                let worth = if is_good_enough { price } else { price * on_base / cost };
                mix.worth_when_full.insert(offering, u64::try_from(worth).unwrap_or(u64::MAX));
            }
        }
    }

    /// The pods that fit on a machine of the offering.
    fn load(&self, offering: OfferingIx) -> Load {
        let fitting = self.pods.iter().filter(|(spec, _)| self.fits(*spec, offering));
        Load::of(fitting.map(|&(spec, count)| (self.sim.ledger.request(spec), count)))
    }

    /// The price of the cheapest machine that holds one such pod.
    fn alone(&self, spec: SpecIx) -> u128 {
        self.offerings
            .iter()
            .filter(|&offering| self.fits(spec, offering))
            .map(|offering| self.price(offering))
            .min()
            .unwrap_or(0)
    }

    fn fits(&self, spec: SpecIx, offering: OfferingIx) -> bool {
        has_room(self.sim.ledger.request(spec), &self.probes.free[offering])
    }

    fn price(&self, offering: OfferingIx) -> u128 {
        self.sim.problem.offerings[offering].price.0.into()
    }
}
