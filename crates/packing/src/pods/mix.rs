//! Which machines suit the cluster as the scheduler will really fill it.
//!
//! The scheduler does not sort pods by shape. Small pods that can run on the same offerings end up mixed, so a machine that
//! fits the pending ones exactly strands its cores or its memory later. And each node loses room to its DaemonSets and to
//! a gap that no pod fills, while the last node of each zone is partly empty. So a machine is judged by what all of these
//! pods together would cost on machines like it.
//!
//! For example, 50 pods of 1 CPU and 6 GiB run, and 50 of 1 CPU and 2 GiB are pending. Machines with 2 GiB per CPU fit
//! the pending ones exactly, but run out of memory after the next rollout. The mix is machines with 4 GiB per CPU.

use super::binpack::Bits;
use super::scale_up::has_room;
use super::scale_up::probe::Probes;
use super::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::OfferingIx;
use ostler_model::kube::{Expander, HOSTNAME, LabelSelector, PodSpec, ZONE};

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
}

/// The mix of each spec that is part of one. `open` are the offerings that can launch a machine.
pub(super) fn of(sim: &mut Simulation<'_>, probes: &mut Probes, open: &Bits) -> BTreeMap<u32, Mix> {
    let problem = sim.problem;
    if problem.policy.expander != Expander::Cost || !problem.tuning.buys_for_the_mix {
        return BTreeMap::new();
    }
    // Jobs may use the machines of a mix, but they end and so do not shape it.
    let (mut counts, mut pending) = (BTreeMap::<u32, u128>::new(), BTreeMap::<u32, u128>::new());
    for pod in problem.cluster.pods.iter().filter(|pod| pod.is_movable() && pod.ignored.is_none()) {
        let count = u128::from(!problem.must_complete(pod));
        *counts.entry(pod.spec).or_default() += count;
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
    let mut mixes = BTreeMap::new();
    for ((offerings, _), pods) in classes {
        let waiting: u128 = pods.iter().filter_map(|(spec, _)| pending.get(spec)).sum();
        let is_base_load = 2 * waiting > pods.iter().map(|(_, count)| count).sum();
        let unfilled_percent = if is_base_load {
            problem.tuning.base_unfilled_percent
        } else {
            problem.tuning.peak_unfilled_percent
        };
        let class = Class { sim, probes, offerings: &offerings, pods: &merge_equal_requests(sim, &pods) };
        let Some((mix, best)) = class.mix(unfilled_percent) else { continue };
        let fitting = pods.iter().filter(|(spec, _)| has_room(sim.ledger.request(*spec), &probes.free[best]));
        mixes.extend(fitting.map(|&(spec, _)| (spec, mix.clone())));
    }
    mixes
}

/// Many apps ask for the same amounts, so the first spec stands for all of them.
fn merge_equal_requests(sim: &Simulation<'_>, pods: &[(u32, u128)]) -> Vec<(u32, u128)> {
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
    offerings: &'c Bits,
    /// Specs, and how many pods each has.
    pods: &'c [(u32, u128)],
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

    /// The same in [`WHOLE_NODE`]. The gap on each machine is half a pod.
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
    fn mix(&self, unfilled_percent: u128) -> Option<(Mix, OfferingIx)> {
        let mut zones: BTreeMap<_, Vec<OfferingIx>> = BTreeMap::new();
        for offering in self.offerings.iter() {
            zones
                .entry(self.sim.problem.offerings[offering].template.labels.get(ZONE))
                .or_default()
                .push(offering);
        }
        // The last machine of each zone has room to spare, and so do about two more while the load changes.
        let unfilled = (2 + zones.len() as u128) * WHOLE_NODE * unfilled_percent / 100;
        let alone: BTreeMap<u32, u128> =
            self.pods.iter().map(|&(spec, _)| (spec, self.alone(spec))).collect();
        let bill = |offering: OfferingIx| {
            let nodes = self.load(offering).nodes(&self.probes.free[offering], true) + unfilled;
            let too_large = self.pods.iter().filter(|(spec, _)| !self.fits(*spec, offering));
            nodes * self.price(offering)
                + too_large.map(|(spec, count)| count * alone[spec] * WHOLE_NODE).sum::<u128>()
        };
        let (mut mix, mut cheapest) = (Mix::default(), Vec::new());
        for offerings in zones.into_values() {
            let (lowest, best) = offerings.iter().map(|&offering| (bill(offering), offering)).min()?;
            self.add_like(best, &offerings, &mut mix);
            cheapest.push((lowest, best));
        }
        let (_, best) = cheapest.into_iter().min()?;
        let load = self.load(best);
        let nodes = load.nodes(&self.probes.free[best], true);
        let is_mixed = nodes >= FEWEST_NODES * WHOLE_NODE && load.pods * WHOLE_NODE >= FEWEST_PODS * nodes;
        (is_mixed && self.price(best) > 0).then_some((mix, best))
    }

    /// Adds those of the offerings that are as good as the best one when they are full, and not much larger.
    fn add_like(&self, best: OfferingIx, offerings: &[OfferingIx], mix: &mut Mix) {
        let load = self.load(best);
        let when_full =
            |offering: OfferingIx| load.nodes(&self.probes.free[offering], false) * self.price(offering);
        let suits = |&&offering: &&OfferingIx| {
            when_full(offering) * 100 <= when_full(best) * (100 + TOLERANCE_PERCENT)
                && self.price(offering) <= self.price(best) * 3 / 2
        };
        for &offering in offerings.iter().filter(suits) {
            mix.offerings.set(offering);
            if self.price(offering) >= self.price(best) * 2 / 3 {
                mix.large.set(offering);
            }
        }
    }

    /// The pods that fit on a machine of the offering.
    fn load(&self, offering: OfferingIx) -> Load {
        let fitting = self.pods.iter().filter(|(spec, _)| self.fits(*spec, offering));
        Load::of(fitting.map(|&(spec, count)| (self.sim.ledger.request(spec), count)))
    }

    /// The price of the cheapest machine that holds one such pod.
    fn alone(&self, spec: u32) -> u128 {
        self.offerings
            .iter()
            .filter(|&offering| self.fits(spec, offering))
            .map(|offering| self.price(offering))
            .min()
            .unwrap_or(0)
    }

    fn fits(&self, spec: u32, offering: OfferingIx) -> bool {
        has_room(self.sim.ledger.request(spec), &self.probes.free[offering])
    }

    fn price(&self, offering: OfferingIx) -> u128 {
        self.sim.problem.offerings[offering].price.0.into()
    }
}
