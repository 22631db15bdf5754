//! Finds the new machines that can replace a set of old ones.

use crate::fleet::MachineIx;
use crate::kubernetes::mix::{NodeSizes, needs_hosts};
use crate::kubernetes::problem::Change;
use crate::kubernetes::purchase::Purchase;
use crate::kubernetes::scale_down::change::{Mover, Room, Stuck};
use crate::kubernetes::scale_down::reserve::can_afford;
use crate::kubernetes::scale_down::review::Review;
use crate::kubernetes::scale_down::spread;
use crate::kubernetes::scale_up::new_nodes;
use crate::kubernetes::scale_up::pending::PendingGroup;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::scheduler::predict::score::Score;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, Price, SpecIx};

/// A replacement, and how it was found.
#[derive(Clone)]
pub(super) struct Replacement {
    pub(super) change: Change,
    pub(super) options: SearchOptions,
    /// Only a search can quote how cheap the new machines are.
    pub(super) is_searched: bool,
}

/// How the new machines are chosen.
#[derive(Clone, Copy, Default)]
pub(super) struct SearchOptions {
    /// The lowest priority of their pools.
    pub(super) priority: Option<i32>,
    /// All of one offering. A mix may hold the pods only if each lands on the right node, which no scheduler promises.
    pub(super) uniform: bool,
    pub(super) sizes: NodeSizes,
    /// The old nodes are no domains of a topology spread any more.
    pub(super) vanish: bool,
    /// The old machines go first, and leave their room under the limits to the new ones.
    pub(super) drain_first: bool,
    /// So many pending pods of this spec must get a place too.
    pub(super) pending: Option<(SpecIx, usize)>,
    pub(super) search: Option<Millis>,
}

impl SearchOptions {
    /// Whether a replacement may have machines of this offering.
    pub(super) fn admit(&self, sim: &Simulation<'_>, offering: OfferingIx) -> bool {
        sim.can_launch(offering) && Some(sim.problem.priority(offering)) >= self.priority
    }
}

/// Searches for replacements, and checks them. It leaves the ledger as it was.
pub(super) struct Finder<'m> {
    pub(super) mover: &'m mut Mover,
    pub(super) probes: &'m mut Probes,
}

impl Finder<'_> {
    /// The cheapest machines for what has no room on the nodes that stay. `is_promising` sees that first, and can spare the
    /// search.
    pub(super) fn cheapest(
        &mut self,
        sim: &mut Simulation<'_>,
        old: &[MachineIx],
        options: SearchOptions,
        is_promising: impl Fn(&[Room]) -> bool,
    ) -> Option<Replacement> {
        self.search(sim, old, options, is_promising, |_, _| {})
    }

    /// Repeats the search that found the replacement, and returns what a quote needs to know about the new machines.
    pub(super) fn purchase(
        &mut self,
        sim: &mut Simulation<'_>,
        replacement: &Replacement,
    ) -> Option<Purchase> {
        if !replacement.is_searched {
            return None;
        }

        let mut purchase = None;
        self.search(
            sim,
            &replacement.change.remove,
            replacement.options,
            |_| true,
            |sim, probes| purchase = Purchase::of(sim, probes),
        );
        purchase
    }

    /// `inspect` sees the ledger with the new machines, before all is undone.
    fn search(
        &mut self,
        sim: &mut Simulation<'_>,
        old: &[MachineIx],
        options: SearchOptions,
        is_promising: impl Fn(&[Room]) -> bool,
        inspect: impl FnOnce(&mut Simulation<'_>, &mut Probes),
    ) -> Option<Replacement> {
        let keeps_zones =
            old.iter().any(|&one| spread::holds_a_zone(sim, one) || !spread::may_vanish(sim, one));
        let (trial, rest) =
            self.mover.pods_without_room(sim, old, options.vanish || !keeps_zones, options.pending)?;
        let opened = sim.opened.len();
        let taking: Vec<MachineIx> = old.iter().copied().filter(|&machine| sim.takes[machine]).collect();
        for &machine in old {
            sim.takes[machine] = false;
            sim.supply.give_back(sim.machine(machine).offering, options.drain_first.into());
        }

        let is_served = !rest.is_empty() && is_promising(&rest) && self.open(sim, &rest, options);
        let add = sim.opened_since(opened);
        inspect(sim, self.probes);

        self.mover.undo(sim, trial);
        taking.into_iter().for_each(|machine| sim.takes[machine] = true);
        let change = Change { remove: old.to_vec(), add: add.into_iter().collect() };
        (is_served && !change.add.is_empty()).then_some(Replacement { change, options, is_searched: true })
    }

    /// An old machine whose pods would not all get a place once the new ones are up, by any of these scores.
    /// A replacement that is to save money must also pay for the headroom that its pods take.
    pub(super) fn first_stuck(
        &mut self,
        sim: &mut Simulation<'_>,
        review: &Review<'_>,
        replacement: &Replacement,
        scores: impl IntoIterator<Item = Score>,
    ) -> Option<(MachineIx, Stuck)> {
        let mut change = replacement.change.clone();
        change.remove.sort_by_cached_key(|&machine| review.removal_order(sim, machine));

        let first = *change.remove.first()?;
        let must_pay = replacement.options.pending.is_none() && review.machines[first].due.is_none();
        for score in scores {
            let displaced = match self.mover.rehearse(sim, &change, score) {
                Ok(displaced) => displaced,
                Err(stuck) => return Some(stuck),
            };
            if must_pay && !can_afford(sim, self.probes, &mut self.mover.targets, &change, &displaced) {
                return Some((first, Stuck::Headroom));
            }
        }
        None
    }

    /// The replacement with one more machine for a pod that would be stuck on an old one. It takes the place of the
    /// old one in every spread and affinity, and is as large as the others, or as a node for a peak. If that
    /// costs more than half of the `budget`, it is smaller.
    pub(super) fn enlarged(
        &mut self,
        sim: &mut Simulation<'_>,
        replacement: &Replacement,
        old: MachineIx,
        spec: SpecIx,
        budget: Price,
    ) -> Option<Replacement> {
        let (offerings, site) = (&sim.problem.offerings, self.probes.topology[sim.machine(old).offering?]);
        let of_mix = self.probes.mix(sim, spec).map(|mix| mix.with(replacement.options.sizes).clone());
        let holds = self.probes.holds(sim, spec);
        let for_a_peak = self
            .probes
            .mix(sim, spec)
            .and_then(|mix| mix.large.iter().map(|offering| offerings[offering].price.0).min());
        let add = || replacement.change.add.iter().copied();
        let will_do = |&offering: &OfferingIx| {
            of_mix.as_ref().is_none_or(|mix| mix.has(offering))
                && self.probes.topology[offering] == site
                && replacement.options.admit(sim, offering)
                && !offerings[offering].price.is_zero()
                && sim.supply.allows(add().chain([(offering, 1)]))
        };
        let largest = add().map(|(offering, _)| offerings[offering].price.0).max().unwrap_or(0);
        let wanted = largest.min(for_a_peak.unwrap_or(u64::MAX)).min(budget.0 / 2);
        let markets = replacement.change.markets_after(sim);
        let is_on_spot = add().any(|(offering, _)| markets.has_limit(offering));
        let offering = holds.iter().filter(will_do).min_by_key(|&offering| {
            let overfills_a_market = markets.room(offering, markets.share(offering)) == 0;
            let leaves_spot = is_on_spot && !markets.has_limit(offering);
            (leaves_spot, is_on_spot && overfills_a_market, offerings[offering].price.0.abs_diff(wanted))
        })?;

        let mut counts: BTreeMap<OfferingIx, u64> = add().collect();
        *counts.entry(offering).or_default() += 1;
        let change = Change { remove: replacement.change.remove.clone(), add: counts.into_iter().collect() };
        Some(Replacement { change, options: replacement.options, is_searched: false })
    }

    /// Opens machines as for pending pods. Returns whether all have a place.
    fn open(&mut self, sim: &mut Simulation<'_>, rest: &[Room], options: SearchOptions) -> bool {
        let group =
            |equal: &[Room]| PendingGroup::of_others(equal[0].0, equal.len() as u64).only_in(equal[0].1);
        let mut pending: Vec<PendingGroup> = rest.chunk_by(|a, b| a == b).map(group).collect();
        for offering in sim.problem.each_offering() {
            if Some(sim.problem.priority(offering)) < options.priority {
                sim.supply.cap(offering, 0);
            }
        }
        self.keep_to_mixes(sim, &mut pending, options.sizes);
        if options.uniform {
            let only = self.one_offering(sim, &pending);
            for offering in sim.problem.each_offering().filter(|&offering| Some(offering) != only) {
                sim.supply.cap(offering, 0);
            }
        }
        new_nodes::open(sim, self.probes, &mut pending, LaunchCause::Replacement, options.search);
        pending.iter().all(|group| group.left() == 0)
    }

    fn keep_to_mixes(&mut self, sim: &mut Simulation<'_>, pending: &mut [PendingGroup], sizes: NodeSizes) {
        for group in pending.iter_mut() {
            group.among = self.probes.mix(sim, group.spec).map(|mix| mix.with(sizes).clone());
        }

        // Pods that need a host each have no mix. But if they are few, their nodes fill up with the others.
        let (mixed, others): (Vec<_>, Vec<_>) = pending.iter_mut().partition(|group| group.among.is_some());
        let count = |groups: &[&mut PendingGroup]| groups.iter().map(|group| group.left()).sum::<u64>();
        let largest =
            mixed.iter().max_by_key(|group| group.left()).filter(|_| count(&mixed) > count(&others));
        let Some(mix) = largest.and_then(|group| self.probes.mix(sim, group.spec)) else { return };

        let price = |offering: OfferingIx| sim.problem.offerings[offering].price;
        let highest = mix.with(sizes).iter().map(price).max();
        for group in others.into_iter().filter(|group| sim.ledger.spec(group.spec).is_some_and(needs_hosts)) {
            group.among =
                Some(mix.all_sizes.iter().filter(|&offering| Some(price(offering)) <= highest).collect());
        }
    }

    /// The cheapest offering for the sum of the pods.
    fn one_offering(&mut self, sim: &mut Simulation<'_>, pending: &[PendingGroup]) -> Option<OfferingIx> {
        let suits: Vec<_> = pending.iter().map(|group| self.probes.preferred(sim, group.spec)).collect();
        let asks = || pending.iter().map(|group| (sim.ledger.request(group.spec), u128::from(group.left())));
        let load = crate::kubernetes::mix::Load::of(asks());
        let price = |offering: OfferingIx| {
            let (option, has) = (&sim.problem.offerings[offering], &self.probes.free[offering]);
            let count = load.whole_nodes(has);
            let will_do = count <= sim.supply.left(offering).into()
                && !(option.is_last_resort() || option.unavailable)
                && suits.iter().all(|suits| suits.has(offering))
                && asks().all(|(ask, _)| ask.iter().zip(has).all(|(ask, has)| ask <= has));
            will_do.then(|| (count * u128::from(option.price.0), count, offering))
        };
        sim.problem.each_offering().filter_map(price).min().map(|(.., offering)| offering)
    }
}
