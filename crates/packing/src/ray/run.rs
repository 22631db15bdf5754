//! One way of placing everything: floors, then gangs, then tasks.

use super::book::{book, passed_over};
use super::bounds::Standing;
use super::fit::{Ask, Item};
use super::gang;
use super::ledger::{Kind, Ledger, Slot, slots};
use super::order;
use super::pass::{Pick, Placed, place};
use super::plan::{Need, Plan};
use super::world::World;
use crate::supply::Supply;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Strategy};

/// How new machines are chosen. Those that exist are always chosen by Ray's documented score.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// One by one by the same score, and then exchanged for cheaper ones that hold the same.
    Scored,
    /// All at once at the lowest price.
    Packed,
    /// As `Scored`, but `STRICT_PACK` groups come first: others may take a piece of the only machines that hold them.
    StrictPackFirst,
}

impl Way {
    /// Those that are worth trying after `Scored`.
    pub(super) fn others(world: &World<'_>) -> impl Iterator<Item = Self> {
        let gangs = &world.problem.gangs;
        let packs = gangs.iter().filter(|gang| gang.strategy == Strategy::StrictPack).count();
        [Self::Packed].into_iter().chain((1..gangs.len()).contains(&packs).then_some(Self::StrictPackFirst))
    }
}

pub(super) struct Run<'r, 'a> {
    pub(super) world: &'r World<'a>,
    way: Way,
    pub(super) plan: Plan,
}

/// `free`: the machines that stay.
pub(super) fn run(world: &World<'_>, way: Way, standing: &Rc<Standing>, free: &[Slot]) -> Plan {
    let mut all = minimum(world, standing);
    all.extend_from_slice(free);
    let mut run = Run { world, way, plan: Plan::new(world, standing, Ledger::of(standing, all)) };
    run.floors();
    if way == Way::Packed {
        gang::place_all(&mut run, is_spread);
        if world.has_shortage() || !run.gangs_and_tasks_at_once() {
            gang::place_all(&mut run, |strategy| !is_spread(strategy));
            run.tasks();
        }
    } else {
        let is_first = |strategy| way == Way::StrictPackFirst && strategy == Strategy::StrictPack;
        gang::place_all(&mut run, is_first);
        gang::place_all(&mut run, |strategy| !is_first(strategy));
        run.tasks();
    }
    run.finish()
}

const fn is_spread(strategy: Strategy) -> bool {
    matches!(strategy, Strategy::Spread | Strategy::StrictSpread)
}

fn minimum(world: &World<'_>, standing: &Standing) -> Vec<Slot> {
    let new = |&(pool, n): &(usize, u64)| Slot::fresh(world, pool, n, LaunchCause::Min);
    standing.minimum.iter().map(new).collect()
}

/// Takes the machines out of `fresh` that hold the bundles. Unlike those for tasks, they are launched all at once.
fn with_bundles(ask: &Ask, fresh: &mut Vec<Pick>, bundles: &[(usize, u64)]) -> Vec<Pick> {
    let mut left: BTreeMap<usize, u64> = BTreeMap::new();
    for &(request, count) in bundles {
        left.entry(request).and_modify(|left| *left = left.saturating_add(count)).or_insert(count);
    }
    let mut taken = Vec::new();
    for pick in fresh.iter_mut() {
        let holds = || pick.takes.iter().map(|&(item, each)| (ask.items[item].request, each));
        let needed = holds().filter_map(|(request, each)| Some(left.get(&request)?.div_ceil(each)));
        let count = needed.max().unwrap_or(0).min(pick.count);
        for (request, each) in holds() {
            left.entry(request).and_modify(|left| *left = left.saturating_sub(each.saturating_mul(count)));
        }
        taken.extend((count > 0).then(|| Pick { slot: pick.slot, count, takes: pick.takes.clone() }));
        pick.count -= count;
    }
    fresh.retain(|pick| pick.count > 0);
    taken
}

impl Run<'_, '_> {
    /// Tries `ask` on the ledger; what cannot be placed stays in it. New machines come from `supply`, if there is one.
    pub(super) fn attempt(&self, ask: &mut Ask, supply: Option<&Supply>) -> Placed {
        place(self.world, self.way, &self.plan.ledger, ask, supply.cloned())
    }

    /// Makes it so.
    pub(super) fn commit(&mut self, ask: &Ask, placed: &Placed, cause: LaunchCause, need: Need) {
        let (world, plan) = (self.world, &mut self.plan);
        plan.passed_over = plan.passed_over.saturating_add(passed_over(world, &plan.ledger, ask, placed));
        for pick in &placed.fresh {
            *plan.launches.entry((pick.slot, cause)).or_default() += pick.count;
        }
        plan.purchase.book(world, &plan.ledger, ask, placed, cause);
        let needed = &mut plan.needed;
        book(world, &mut plan.ledger, ask, placed, cause, |machine| {
            needed[machine] = needed[machine].max(need);
        });
    }

    /// Floors look at whole machines, whatever runs on them.
    fn floors(&mut self) {
        let world = self.world;
        if world.floors.iter().all(Vec::is_empty) {
            return;
        }
        let items = order::sorted(world, world.floors.iter().flatten().copied());
        let mut ask = Ask::of(world, items, None);
        let mut whole = minimum(world, &self.plan.standing);
        whole.extend(slots(world, &self.plan.standing.stays, true));
        let free = core::mem::replace(&mut self.plan.ledger.slots, whole);
        let placed = self.attempt(&mut ask, Some(&self.plan.ledger.supply));
        self.commit(&ask, &placed, LaunchCause::Floor, Need::Floor);
        self.plan.ledger.slots = free;
        for Pick { slot: pool, count, takes } in &placed.fresh {
            // Nothing runs on the new machines yet: to demand they are empty, and they are no waste.
            self.plan.ledger.slots.push(Slot::fresh(world, *pool, *count, LaunchCause::Floor));
            let requests = || takes.iter().map(|(item, _)| ask.items[*item].request);
            let touched = requests().fold(0, |mask, n| mask | world.requests.all[n].mask);
            self.plan.judge(world, *pool, *count, touched, requests().all(|n| world.elsewhere[n]));
        }
        self.share_floors(&ask);
    }

    /// Gives what is missing to the floors that asked for it, the last one first.
    fn share_floors(&mut self, ask: &Ask) {
        let mut left: BTreeMap<usize, u64> = ask.items.iter().map(|i| (i.request, i.left)).collect();
        for (n, floor) in self.world.floors.iter().enumerate().rev() {
            for &(request, count) in floor {
                let missing = left.entry(request).or_default();
                let here = count.min(*missing);
                *missing -= here;
                if here > 0 {
                    let before = self.plan.floors_left[n].map_or(0, |(_, n)| n);
                    self.plan.floors_left[n] = Some((request, here.saturating_add(before)));
                }
            }
        }
    }

    fn tasks(&mut self) {
        let left = self.requests(&[]);
        let mut left: BTreeMap<usize, u64> = left.iter().map(|item| (item.request, item.left)).collect();
        for (n, request) in self.world.tasks.iter().enumerate().rev() {
            if let Some(missing) = left.get_mut(request) {
                self.plan.tasks_left[n] = (*missing).min(self.world.problem.tasks[n].count);
                *missing -= self.plan.tasks_left[n];
            }
        }
    }

    /// Places the tasks together with these bundles of placement groups, and returns what has no place.
    fn requests(&mut self, bundles: &[(usize, u64)]) -> Vec<Item> {
        let world = self.world;
        // What needs special machines goes first: others fill the room beside it.
        let is_special = |(request, _): &(usize, u64)| {
            self.way == Way::Packed && world.requests.all[*request].mask & world.special != 0
        };
        let (first, then): (Vec<_>, Vec<_>) =
            bundles.iter().copied().chain(world.wanted()).partition(is_special);
        let mut left = Vec::new();
        for part in [first, then].into_iter().filter(|part| !part.is_empty()) {
            let mut ask = Ask::of(world, order::sorted(world, part.into_iter()), None);
            let mut placed = self.attempt(&mut ask, Some(&self.plan.ledger.supply));
            let for_gangs =
                Placed { picks: Vec::new(), fresh: with_bundles(&ask, &mut placed.fresh, bundles) };
            self.commit(&ask, &placed, LaunchCause::Demand, Need::Demand);
            self.commit(&ask, &for_gangs, LaunchCause::Gang, Need::Demand);
            left.extend(ask.items.into_iter().filter(|item| item.left > 0));
        }
        left
    }

    /// Together they need the fewest machines. Nothing is changed unless everything has a place.
    fn gangs_and_tasks_at_once(&mut self) -> bool {
        let world = self.world;
        let gangs = world.gangs.iter().zip(&world.problem.gangs);
        let gangs = gangs.filter(|(_, gang)| !is_spread(gang.strategy)).filter_map(|(sets, _)| sets.first());
        let parts = |set: &super::world::BundleSet| {
            set.whole.map_or_else(|| set.parts.clone(), |whole| alloc::vec![(whole, 1)])
        };
        let bundles: Vec<(usize, u64)> = gangs.flat_map(parts).collect();
        let before = self.plan.clone();
        let done = self.requests(&bundles).is_empty();
        if !done {
            self.plan = before;
        }
        done
    }

    fn finish(mut self) -> Plan {
        let new = |slot: &Slot| match (slot.kind, slot.cause) {
            (Kind::Fresh(pool), Some(LaunchCause::Gang | LaunchCause::Demand)) => {
                Some((pool, slot.count, slot.mark))
            }
            _ => None,
        };
        let new: Vec<_> = self.plan.ledger.slots.iter().filter_map(new).collect();
        for (pool, count, mark) in new {
            self.plan.judge(self.world, pool, count, mark.touched, mark.elsewhere);
        }
        self.plan.add_up(self.world);
        self.plan
    }
}
