//! What is free where: machines that are alike, with a count. Placing is tried on it and booked when it holds.

use super::fit::fits;
use super::idle::is_unused;
use super::mark::Mark;
use super::world::World;
use crate::fleet::Stage;
use crate::supply::Supply;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Machines that are alike.
#[derive(Clone)]
pub(super) struct Slot {
    /// What they are.
    pub(super) kind: Kind,
    /// What is free on each.
    pub(super) free: Vec<i128>,
    /// How many there are.
    pub(super) count: u64,
    /// Those that exist, from `first` on, the one to fill first in front; empty for machines to be launched.
    pub(super) members: Rc<[usize]>,
    /// Where in `members` the machines of this slot begin.
    pub(super) first: usize,
    /// When they are filled.
    pub(super) order: FillOrder,
    /// What is known from the requests that were placed here.
    pub(super) mark: Mark,
    /// What they are launched for.
    pub(super) cause: Option<LaunchCause>,
}

/// Which kind of machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    /// Index into [`World::specs`].
    Known(usize),
    /// A new machine of this offering.
    Fresh(OfferingIx),
}

/// Which machines are filled first: those at work before those on their way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FillOrder {
    Running,
    /// It goes unless a floor needs it, and costs so much: the dearest are the last that a floor keeps. At the same
    /// price, those of former offerings are.
    Expired {
        price: u64,
        is_former: bool,
    },
    Coming,
}

/// Machines that may take something, in order; equals are decided by it.
#[derive(Clone)]
pub(super) struct Ledger {
    pub(super) slots: Vec<Slot>,
    pub(super) supply: Supply,
}

/// How machines are seen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum View {
    /// With what is free on them.
    Free,
    /// As if nothing ran on them, as floors see them.
    Whole,
    /// With what is free on them, but full ones count too, since they can hold a floor.
    Both,
}

impl Slot {
    pub(super) fn fresh(world: &World<'_>, offering: OfferingIx, count: u64, cause: LaunchCause) -> Self {
        Self {
            kind: Kind::Fresh(offering),
            free: world.fresh[offering].total.clone(),
            count,
            members: Rc::new([]),
            first: 0,
            order: FillOrder::Coming,
            mark: Mark::NONE,
            cause: Some(cause),
        }
    }
    /// The machines of this slot, if they exist.
    pub(super) fn machines(&self) -> &[usize] {
        let all = self.members.get(self.first..).unwrap_or_default();
        &all[..all.len().min(usize::try_from(self.count).unwrap_or(usize::MAX))]
    }
}

/// Groups the machines that stay. Those on which no request fits are left out: nothing can happen to them.
pub(super) fn slots(world: &World<'_>, stays: &[bool], view: View) -> Vec<Slot> {
    let whole = view == View::Whole;
    let mut groups: BTreeMap<(usize, FillOrder, &[i128]), Vec<usize>> = BTreeMap::new();
    for &machine in &world.canonical {
        let (true, Some((spec, free))) = (stays[machine], &world.hosts[machine]) else { continue };
        let free = if whole { &world.specs[*spec].total } else { free };
        if view != View::Both && !world.requests.all.iter().any(|request| fits(request, free)) {
            continue;
        }
        let order = fill_order(world, machine, whole);
        groups.entry((*spec, order, free)).or_default().push(machine);
    }
    let mut place = alloc::vec![0; world.canonical.len()];
    world.canonical.iter().enumerate().for_each(|(n, &machine)| place[machine] = n);
    let mut slots: Vec<(usize, Slot)> = groups
        .into_iter()
        .map(|((spec, order, free), mut members)| {
            let first = members.iter().map(|&m| place[m]).min().unwrap_or(0);
            members.sort_by_key(|&m| (warmth(world, m), place[m]));
            let slot = Slot {
                kind: Kind::Known(spec),
                free: free.to_vec(),
                count: members.len() as u64,
                members: members.into(),
                first: 0,
                order,
                mark: Mark::NONE,
                cause: None,
            };
            (first, slot)
        })
        .collect();
    slots.sort_by_key(|(first, _)| *first);
    slots.into_iter().map(|(_, slot)| slot).collect()
}

fn fill_order(world: &World<'_>, machine: usize, whole: bool) -> FillOrder {
    if world.problem.machines[machine].stage.is_coming() {
        return FillOrder::Coming;
    }
    let price = world.offering_of[machine].map_or(0, |offering| world.price[offering]);
    let is_former = world.offering_of[machine].is_some() && !world.is_configured(machine);
    if whole && (price > 0 || is_former) && is_unused(world, machine) {
        FillOrder::Expired { price, is_former }
    } else {
        FillOrder::Running
    }
}

/// Which of several like machines takes demand first: those that will stay anyway, then the least idle, then
/// those that are nearest to being there.
pub(super) fn warmth(world: &World<'_>, machine: usize) -> (bool, u8, u64) {
    let machine = &world.problem.machines[machine];
    let idle = machine.up.as_ref().map_or(0, |up| if up.busy { 0 } else { up.idle.0 });
    let distance = match machine.stage {
        Stage::Installing | Stage::Settling => 1,
        Stage::Allocated => 2,
        Stage::Requested => 3,
        Stage::Queued => 4,
        _ => 0,
    };
    (!machine.keep, distance, idle)
}
