//! One way of placing everything: floors first, then gangs and tasks in the order of a [`Way`].

use super::book::{book, passed_over};
use super::bounds::Standing;
use super::fit::{Ask, Item};
use super::gang;
use super::ledger::{Kind, Slot, View, slots};
use super::pass::{Pick, Placed, place};
use super::plan::Plan;
use super::world::World;
use crate::supply::Supply;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx, Strategy};

/// The steps that the searches for the new machines of single wants may take in one plan.
const STEPS: u32 = 20_000;

/// How new machines are chosen. Those that exist are always chosen by Ray's documented score.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// One by one by the same score, and then exchanged for cheaper ones that hold the same.
    Scored,
    /// All at once at the lowest price.
    Packed,
    /// As `Scored`, but groups of this strategy come first. Others may take a piece of the only machines that hold them.
    First(Strategy),
    /// As `Scored`, but tasks come before groups. A group may take a piece of a starting machine that was launched for a
    /// task which needs all of it.
    TasksFirst,
}

impl Way {
    /// Those that are worth trying after `Scored`.
    pub(super) fn others(world: &World<'_>) -> impl Iterator<Item = Self> {
        let gangs = &world.problem.gangs;
        let has_rivals = |&strategy: &Strategy| {
            (1..gangs.len()).contains(&gangs.iter().filter(|gang| gang.strategy == strategy).count())
        };
        let packs = [Strategy::StrictPack, Strategy::Pack].into_iter().filter(has_rivals);
        let mut ways = vec![Self::Packed];
        ways.extend(packs.map(Self::First));

        let has_starting = world.problem.machines.iter().any(|machine| machine.stage.is_coming());
        if has_starting && !gangs.is_empty() && !world.problem.tasks.is_empty() {
            ways.push(Self::TasksFirst);
        }
        ways.into_iter()
    }
}

pub(super) struct Run<'r, 'a> {
    pub(super) world: &'r World<'a>,
    pub(super) way: Way,
    pub(super) plan: Plan,
}

/// `free`: the machines that stay.
pub(super) fn run(world: &World<'_>, way: Way, standing: &Rc<Standing>, free: &[Slot]) -> Plan {
    let mut run = Run::new(world, way, standing, free);
    run.floors();
    if way == Way::Packed {
        gang::place_all(&mut run, |gang| needs_own_turn(world, gang));
        if world.has_shortage() || !run.gangs_and_tasks_at_once() {
            gang::place_all(&mut run, |gang| !needs_own_turn(world, gang));
            run.tasks(Vec::new());
        }
    } else if way == Way::TasksFirst {
        run.tasks(Vec::new());
        gang::place_all(&mut run, |_| true);
    } else {
        let is_first = |gang: usize| way == Way::First(world.problem.gangs[gang].strategy);
        gang::place_all(&mut run, is_first);
        gang::place_all(&mut run, |gang| !is_first(gang));
        run.tasks(Vec::new());
    }
    run.finish()
}

/// It matters which bundles of such a gang share a node, so they cannot be packed like tasks.
fn needs_own_turn(world: &World<'_>, gang: usize) -> bool {
    let ostler_model::Gang { strategy, topology, .. } = &world.problem.gangs[gang];
    matches!(strategy, Strategy::Spread | Strategy::StrictSpread)
        || topology.is_some()
        || world.packed_accelerators(gang) != 0
}

fn minimum(world: &World<'_>, standing: &Standing) -> Vec<Slot> {
    let new = |&(offering, n): &(OfferingIx, u64)| Slot::fresh(world, offering, n, LaunchCause::Min);
    standing.minimum.iter().map(new).collect()
}

impl<'r, 'a> Run<'r, 'a> {
    pub(super) fn new(world: &'r World<'a>, way: Way, standing: &Rc<Standing>, free: &[Slot]) -> Self {
        world.steps.set(STEPS);
        Self { world, way, plan: Plan::new(world, standing, [&minimum(world, standing), free].concat()) }
    }

    /// Tries `ask` on the ledger; what cannot be placed stays in it. New machines come from `supply`, if there is one.
    pub(super) fn attempt(&self, ask: &mut Ask, supply: Option<&Supply>) -> Placed {
        place(self.world, self.way, &self.plan.ledger, ask, supply)
    }

    /// Makes it so.
    pub(super) fn commit(&mut self, ask: &Ask, placed: &Placed) {
        let (world, plan) = (self.world, &mut self.plan);
        plan.passed_over = plan.passed_over.saturating_add(passed_over(world, &plan.ledger, ask, placed));
        for pick in &placed.fresh {
            *plan.launches.entry((pick.slot, pick.cause(ask))).or_default() += pick.count;
        }
        plan.purchase.book(world, &plan.ledger, ask, placed);
        book(world, &mut plan.ledger, &mut plan.needed, ask, placed);
    }

    /// Floors look at whole machines, whatever runs on them.
    fn floors(&mut self) {
        let world = self.world;
        let mut ask = Ask::of(world, world.items(LaunchCause::Floor));
        if ask.is_done() {
            return;
        }
        let mut whole = minimum(world, &self.plan.standing);
        whole.extend(slots(world, &self.plan.standing.stays, View::Whole));
        let free = core::mem::replace(&mut self.plan.ledger.slots, whole);
        let placed = self.attempt(&mut ask, Some(&self.plan.ledger.supply));
        self.commit(&ask, &placed);
        self.plan.ledger.slots = free;
        for Pick { slot: offering, count, takes } in &placed.fresh {
            // Nothing runs on the new machines yet: to demand they are empty, and they are no waste.
            self.plan.ledger.slots.push(Slot::fresh(world, *offering, *count, LaunchCause::Floor));
            let requests = || takes.iter().map(|(item, _)| ask.items[*item].request);
            let touched = requests().fold(0, |mask, n| mask | world.requests.all[n].mask);
            self.plan.judge(world, *offering, *count, touched, requests().all(|n| world.elsewhere[n]));
        }
        self.leave(LaunchCause::Floor, &ask.items);
    }

    /// Gives what has no place back to the wants of this kind that asked for it, the last one first.
    fn leave(&mut self, cause: LaunchCause, unplaced: &[Item]) {
        let mut missing: BTreeMap<usize, u64> =
            unplaced.iter().map(|item| (item.request, item.left)).collect();
        for (id, items) in self.world.wanted(cause).rev() {
            let share = |item: &Item| {
                let missing = missing.entry(item.request).or_default();
                let left = item.left.min(*missing);
                *missing -= left;
                Item { left, ..*item }
            };
            let left: Vec<Item> = items.iter().map(share).collect();
            self.plan.left.extend(left.iter().any(|item| item.left > 0).then_some((id, left)));
        }
    }

    /// Places the tasks together with these bundles of placement groups, and returns whether all have a place.
    fn tasks(&mut self, bundles: Vec<Item>) -> bool {
        let world = self.world;
        // What needs special machines goes first: others fill the room beside it.
        let is_special = |item: &Item| {
            self.way == Way::Packed && world.requests.all[item.request].mask & world.special != 0
        };
        let (first, then): (Vec<_>, Vec<_>) =
            bundles.into_iter().chain(world.items(LaunchCause::Demand)).partition(is_special);
        let mut left = Vec::new();
        for part in [first, then].into_iter().filter(|part| !part.is_empty()) {
            let mut ask = Ask::of(world, part);
            let placed = self.attempt(&mut ask, Some(&self.plan.ledger.supply));
            self.commit(&ask, &placed);
            left.extend(ask.items.into_iter().filter(|item| item.left > 0));
        }
        self.leave(LaunchCause::Demand, &left);
        left.is_empty()
    }

    /// Together they need the fewest machines. Nothing is changed unless everything has a place.
    fn gangs_and_tasks_at_once(&mut self) -> bool {
        let (world, before) = (self.world, self.plan.clone());
        let gangs = world.wanted(LaunchCause::Gang).filter(|(id, _)| !needs_own_turn(world, id.1));
        let done = self.tasks(gangs.flat_map(|(_, items)| items).copied().collect());
        if !done {
            self.plan = before;
        }
        done
    }

    pub(super) fn finish(mut self) -> Plan {
        let new = |slot: &Slot| match (slot.kind, slot.cause) {
            (Kind::Fresh(offering), Some(LaunchCause::Gang | LaunchCause::Demand)) => {
                Some((offering, slot.count, slot.mark))
            }
            _ => None,
        };
        let new: Vec<_> = self.plan.ledger.slots.iter().filter_map(new).collect();
        for (offering, count, mark) in new {
            self.plan.judge(self.world, offering, count, mark.touched, mark.elsewhere);
        }
        self.plan.add_up(self.world);
        self.plan
    }
}
