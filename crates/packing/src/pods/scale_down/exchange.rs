//! New machines that can stand in for a set of old ones.

use super::moving::Mover;
use super::{Going, choice, order, spread};
use crate::fleet::MachineIx;
use crate::pods::max_share;
use crate::pods::problem::Decision;
use crate::pods::purchase::Purchase;
use crate::pods::scale_up::{new_nodes, pending::PendingGroup, probe::Probes};
use crate::pods::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, Price};

/// A set of machines, and what would stand in for it.
#[derive(Clone)]
pub(super) struct Exchange {
    pub(super) old: Vec<MachineIx>,
    pub(super) new: Vec<(usize, u64)>,
    /// Per hour, after the cost of the moves.
    pub(super) saves: u64,
    pub(super) terms: Terms,
}

/// How the new machines are chosen.
#[derive(Clone, Copy, Default)]
pub(super) struct Terms {
    /// The lowest priority of their pools.
    pub(super) priority: Option<i32>,
    /// All of one pool. A mix may hold the pods only if each lands on the right node, which no scheduler promises.
    pub(super) uniform: bool,
    /// The old nodes are no domains of a topology spread any more.
    pub(super) vanish: bool,
    /// The old machines go first, and leave their room under the limits to the new ones.
    pub(super) old_first: bool,
    pub(super) search: Option<Millis>,
}

/// Tries exchanges.
pub(super) struct Market<'m> {
    pub(super) mover: Mover,
    pub(super) probes: &'m mut Probes,
}

impl Market<'_> {
    /// The cheapest machines for what has no room on the nodes that stay. `is_promising` sees the specs of that first, and
    /// can spare the search. The quote goes to `decision`.
    pub(super) fn exchange(
        &mut self,
        sim: &mut Simulation<'_>,
        old: &[MachineIx],
        terms: Terms,
        is_promising: impl Fn(&[(u32, Option<usize>)]) -> bool,
        decision: Option<&mut Decision>,
    ) -> Option<Exchange> {
        let (start, takes) = (sim.mark(), sim.takes.clone());
        let keeps_zones =
            old.iter().any(|&one| spread::holds_a_zone(sim, one) || !spread::may_vanish(sim, one));
        let rest = self.mover.rest(sim, old, terms.vanish || !keeps_zones).filter(|rest| is_promising(rest));
        for &machine in old {
            sim.takes[machine] = false;
            sim.supply.give_back(sim.machine(machine).pool, terms.old_first.into());
        }
        let is_served = rest.is_some_and(|rest| self.open(sim, &rest, terms));
        let mut new: BTreeMap<usize, u64> = BTreeMap::new();
        sim.opened[start.opened..].iter().for_each(|one| *new.entry(one.pool).or_default() += 1);
        if let Some(decision) = decision
            && let Some(purchase) = Purchase::of(sim, self.probes)
        {
            purchase.quote(sim.problem, decision);
        }
        sim.back_to(&start);
        sim.takes = takes;
        let price: Price = old.iter().map(|&machine| sim.machine(machine).price).sum();
        let costs: Price = new.iter().map(|(&pool, &count)| sim.problem.pools[pool].price.times(count)).sum();
        let moves = old.iter().map(|&machine| sim.movable(machine).count()).sum();
        let Price(saves) = price - costs - sim.problem.policy.cost.of_moves(moves);
        let new: Vec<_> = new.into_iter().collect();
        (is_served && !new.is_empty()).then(|| Exchange { old: old.to_vec(), new, saves, terms })
    }

    /// Opens machines as for pending pods. Returns whether all have a place.
    fn open(&mut self, sim: &mut Simulation<'_>, rest: &[(u32, Option<usize>)], terms: Terms) -> bool {
        let group = |equal: &[(u32, Option<usize>)]| {
            let mut group = PendingGroup::of_others(equal[0].0, equal.len() as u64);
            group.only = equal[0].1;
            group
        };
        let mut pending: Vec<PendingGroup> = rest.chunk_by(|a, b| a == b).map(group).collect();
        for (pool, option) in sim.problem.pools.iter().enumerate() {
            if Some(option.priority) < terms.priority {
                sim.supply.cap(pool, 0);
            }
        }
        if terms.uniform {
            let only = self.one_pool(sim, &pending);
            for pool in (0..sim.problem.pools.len()).filter(|&pool| Some(pool) != only) {
                sim.supply.cap(pool, 0);
            }
        }
        new_nodes::open(sim, self.probes, &mut pending, LaunchCause::Replacement, terms.search);
        pending.iter().all(|group| group.left() == 0)
    }

    /// The cheapest pool for the sum of the pods.
    fn one_pool(&mut self, sim: &mut Simulation<'_>, pending: &[PendingGroup]) -> Option<usize> {
        let suits: Vec<_> = pending.iter().map(|group| self.probes.suits(sim, group.spec).clone()).collect();
        let asks = || pending.iter().map(|group| (sim.ledger.request(group.spec), u128::from(group.left())));
        let price = |pool: usize| {
            let (option, has) = (&sim.problem.pools[pool], &self.probes.free[pool]);
            let sum = |c: usize| asks().map(|(ask, count)| ask[c] as u128 * count).sum::<u128>();
            // The scheduler leaves a gap of about half a pod on each node.
            let pods = asks().map(|(_, count)| count).sum::<u128>().max(1);
            let usable = |c: usize| (has[c].max(0) as u128).saturating_sub(sum(c) / pods / 2).max(1);
            let count = (0..has.len()).map(|c| sum(c).div_ceil(usable(c))).max()?.min(pods);
            let will_do = count <= sim.supply.left(pool).into()
                && !(option.recently_failed || option.unavailable)
                && suits.iter().all(|suits| suits.has(pool))
                && asks().all(|(ask, _)| ask.iter().zip(has).all(|(ask, has)| ask <= has));
            // Each machine adds 0.1 %, or hundreds of tiny ones would win by a rounding error.
            will_do.then(|| ((count * u128::from(option.price.0)).saturating_mul(1000 + count), count, pool))
        };
        (0..sim.problem.pools.len()).filter_map(price).min().map(|(.., pool)| pool)
    }
}

impl Exchange {
    /// An old machine whose pods the scheduler would not all place once the new ones are up.
    pub(super) fn stuck(&self, sim: &mut Simulation<'_>, go: &Going<'_, '_>) -> Option<MachineIx> {
        let mut order = self.old.clone();
        order.sort_by_cached_key(|&machine| order::worth_keeping(sim, &go.values, machine));
        let (start, mut mover) = (sim.mark(), go.mover(sim, choice::scheduler));
        let pools = self.new.iter().flat_map(|&(pool, count)| (0..count).map(move |_| pool));
        let nodes: Vec<_> = pools.map(|pool| sim.open(pool, LaunchCause::Replacement)).collect();
        mover.replace(sim, order.iter().copied(), &nodes);
        let stuck = order.iter().copied().find(|&machine| mover.empty(sim, machine).is_err());
        sim.back_to(&start);
        stuck
    }

    /// Pods move one machine at a time, which packs less tightly than planned. Leaves out the machines that would be stuck.
    pub(super) fn feasible(mut self, sim: &mut Simulation<'_>, go: &Going<'_, '_>) -> Option<Self> {
        while let Some(machine) = self.stuck(sim, go) {
            self.old.retain(|&old| old != machine);
            self.saves = self.saves.saturating_sub(sim.machine(machine).price.0);
            if !self.saves_enough(sim) {
                return None;
            }
        }
        Some(self)
    }

    /// Are no more nodes above `max_share` afterwards?
    fn keeps_shares(&self, sim: &Simulation<'_>) -> bool {
        let mut sizes = max_share::sizes(sim);
        let before = max_share::excess(sim, &sizes);
        self.new.iter().for_each(|&(pool, count)| sizes[pool] += count);
        let old = self.old.iter().filter_map(|&machine| sim.machine(machine).pool);
        old.for_each(|pool| sizes[pool] = sizes[pool].saturating_sub(1));
        max_share::excess(sim, &sizes) <= before
    }

    /// Has every pool its minimum once the old machines are gone?
    fn keeps_minimums(&self, sim: &Simulation<'_>) -> bool {
        sim.problem.pools.iter().enumerate().all(|(pool, option)| {
            let gone =
                self.old.iter().filter(|&&machine| sim.machine(machine).pool == Some(pool)).count() as u64;
            let new = self.new.iter().filter(|(of, _)| *of == pool).map(|(_, count)| count).sum::<u64>();
            gone == 0 || sim.size_of(pool) + new >= gone + u64::from(option.min)
        })
    }

    pub(super) fn saves_enough(&self, sim: &Simulation<'_>) -> bool {
        let price: u64 = self.old.iter().map(|&machine| sim.machine(machine).price.0).sum();
        let wanted = u128::from(price) * u128::from(sim.problem.policy.min_saving_percent);
        self.saves > 0
            && self.keeps_minimums(sim)
            && self.keeps_shares(sim)
            && u128::from(self.saves) * 100 >= wanted
    }
}
