//! Looks for room for what greedy placing has left waiting, with [`crate::search`].

use super::fit::{Ask, Item, suits};
use super::gang;
use super::ledger::{Slot, View, slots};
use super::pass::{Pick, Placed, spec};
use super::plan::Plan;
use super::run::{Run, Way};
use super::world::{Spec, World};
use crate::search::{Bin, Group, MOST_GROUPS, Source, search};
use crate::supply::Supply;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// The steps of the searches for all wants together.
const STEPS: u32 = 100_000;
/// With more kinds of existing machines, only new machines are searched for, and for one want at a time.
const MOST_SLOTS: usize = 64;

/// Places all wants anew and together, and adds those that wait in `plan`, as far as they fit.
pub(super) fn improve(world: &World<'_>, mut plan: Plan) -> Plan {
    if plan.left.is_empty() || world.wants.len() > MOST_GROUPS {
        return plan;
    }
    let (standing, waiting) = (plan.standing.clone(), plan.left.clone());
    let view = if world.problem.floors.is_empty() { View::Free } else { View::Both };
    let start = Run::new(world, Way::Scored, &standing, &slots(world, &standing.stays, view));
    if start.plan.ledger.slots.len() > MOST_SLOTS {
        return plan;
    }
    world.steps.set(STEPS);
    let supply = gang::supply(&start);
    for (id, items) in waiting {
        // One task is progress too, if all of its kind wait.
        let is_starved = id.0 == LaunchCause::Demand && items[0].left == world.wants[&id][0][0].left;
        let all_but_one =
            (is_starved && items[0].left > 1).then(|| Item { left: items[0].left - 1, ..items[0] });
        let found = [None].into_iter().chain(all_but_one.map(Some)).find_map(|rest| {
            let mut run = Run { plan: start.plan.clone(), ..start };
            run.plan.left = plan.left.clone();
            run.plan.left.remove(&id);
            run.plan.left.extend(rest.map(|rest| (id, alloc::vec![rest])));
            let ask = Ask::of(world, run.plan.served(world));
            let placed = place(world, &run.plan.ledger.slots, &ask, &supply)?;
            let gangs = (0..world.problem.gangs.len()).filter(|&n| !run.plan.waits((LaunchCause::Gang, n)));
            let gangs: Vec<usize> = gangs.collect();
            gang::commit(&mut run, &ask, placed, &gangs);
            Some(run.finish())
        });
        plan = found.unwrap_or(plan);
    }
    plan
}

/// Places all that is left of `ask` on these machines and on new ones, or nothing.
///
/// A machine has each resource twice: what is free for work, and its total for floors. It also has one place for each
/// strictly spread gang.
pub(super) fn place(world: &World<'_>, slots: &[Slot], ask: &Ask, supply: &Supply) -> Option<Placed> {
    let items: Vec<(usize, &Item)> = ask.items.iter().enumerate().filter(|(_, item)| item.left > 0).collect();
    if items.len() > MOST_GROUPS {
        return None;
    }
    let width = world.names.len();
    let group = |(_, item): &(usize, &Item)| {
        let offset = if item.cause == LaunchCause::Floor { width } else { 0 };
        let need = world.requests.all[item.request].need.iter().map(|&(r, amount)| (offset + r, amount));
        let gang = items.iter().position(|(_, other)| item.apart.is_some() && other.apart == item.apart);
        Group { need: need.chain(gang.map(|gang| (2 * width + gang, 1))).collect(), count: item.left }
    };
    let bin = |source, spec: &Spec, free: &[i128]| Bin {
        source,
        free: [free, &spec.total, &[1; MOST_GROUPS][..items.len()]].concat(),
        suits: items.iter().map(|(_, item)| suits(world, item, spec.class)).collect(),
    };
    let existing =
        slots.iter().map(|slot| bin(Source::Existing(slot.count), spec(world, slot.kind), &slot.free));
    let new = OfferingIx::enumerate(&world.fresh);
    let new = new.map(|(offering, spec)| {
        bin(Source::Offering { offering, price: world.cost(offering) }, spec, &spec.total)
    });
    let (groups, bins): (Vec<Group>, Vec<Bin>) =
        (items.iter().map(group).collect(), existing.chain(new).collect());
    let mut steps = world.steps.get();
    let loads = search(&groups, &bins, supply, &mut steps);
    world.steps.set(steps);
    let mut placed = Placed::default();
    for (bin, counts) in loads? {
        let takes = items.iter().map(|(n, _)| *n).zip(counts).filter(|(_, count)| *count > 0).collect();
        match bin.checked_sub(slots.len()) {
            None => placed.picks.push(Pick { slot: bin, count: 1, takes }),
            Some(offering) => placed.fresh.push(Pick { slot: OfferingIx(offering), count: 1, takes }),
        }
    }
    Some(placed)
}
