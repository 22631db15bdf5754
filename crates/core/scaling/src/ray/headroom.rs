//! Room that is kept free. It is placed after all work, so it only keeps idle machines and uses what the limits leave.

use super::book::cheaper;
use super::bounds::is_free_to_go;
use super::explain::unfit;
use super::fit::{Ask, Item, Takes, suits, times};
use super::idle::is_unused;
use super::ledger::warmth;
use super::pass::{self, Pick};
use super::plan::{Need, Plan};
use super::problem::Unplaced;
use super::run::Way;
use super::victims::is_busy;
use super::world::World;
use super::yielding::only_changes_markets;
use crate::decision::Unfit;
use crate::supply::Supply;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// An idle machine is exchanged if one for at most this percentage of its price holds the same headroom.
const EXCHANGE_PERCENT: u128 = 75;

/// Places for which machines should be launched.
pub(super) struct Lack {
    ask: Ask,
    /// Which of the problem's headroom it is. `None` for all places that may be in any pool.
    index: Option<usize>,
    offering: Option<OfferingIx>,
}

/// A machine that stays for now, with what is free on it.
struct Host {
    machine: usize,
    class: usize,
    free: Vec<i128>,
    is_coming: bool,
    /// It would go if it held no headroom.
    is_optional: bool,
    /// Its part of the headroom that is being placed.
    takes: Takes,
}

/// Marks the machines that are needed as headroom, and returns what is lacking.
pub(super) fn keep(world: &World<'_>, plan: &mut Plan) -> Vec<Lack> {
    if world.problem.headroom.is_empty() {
        return Vec::new();
    }
    let mut hosts = hosts(world, plan);
    let work = plan.served(world).into_iter().filter(|item| item.cause != LaunchCause::Floor);
    for mut item in Ask::of(world, work).items {
        for host in hosts.iter_mut().filter(|host| plan.needed[host.machine] == Need::Demand) {
            if item.left == 0 {
                break;
            }
            host.take(world, &mut item);
        }
    }
    let mut lacks = wanted(world);
    for lack in &mut lacks {
        hosts.iter_mut().for_each(|host| host.takes.clear());
        lack.place(world, plan, &mut hosts, false);
        // Such a machine stays until the cheaper one is up, which is then the first choice.
        let supply = lack.supply(world, plan);
        let exchanged = hosts.iter().filter(|host| host.has_cheaper_stand_in(world, &supply, &lack.ask));
        for (item, count) in exchanged.flat_map(|host| host.takes.clone()).collect::<Vec<_>>() {
            lack.ask.items[item].left += count;
        }
        lack.place(world, plan, &mut hosts, true);
        lack.ask.refresh(world);
    }
    lacks.retain(|lack| !lack.ask.is_done());
    lacks
}

/// Launches machines for what is lacking, and returns the headroom of pools that cannot be had.
///
/// Launches for work go first. A later plan also sees what room they leave, so it does not buy that room again.
pub(super) fn launch(world: &World<'_>, plan: &mut Plan, lacks: Vec<Lack>) -> Vec<Unplaced> {
    let mut short = Vec::new();
    for mut lack in lacks {
        let mut supply = lack.supply(world, plan);
        if !world.problem.is_launching && plan.launches.is_empty() {
            for pick in pass::launch(world, Way::Packed, &mut supply, &mut lack.ask) {
                *plan.launches.entry((pick.slot, LaunchCause::Headroom)).or_default() += pick.count;
            }
        }
        short.extend(lack.explain(world, plan));
    }
    short
}

/// The headroom of single pools comes first, because it has less choice.
fn wanted(world: &World<'_>) -> Vec<Lack> {
    let (mut lacks, mut anywhere) = (Vec::new(), Vec::new());
    for (index, (headroom, &request)) in world.problem.headroom.iter().zip(&world.headroom).enumerate() {
        let item = Item { request, left: headroom.places.count, cause: LaunchCause::Headroom, apart: None };
        match headroom.offering {
            None => anywhere.push(item),
            offering => lacks.push(Lack { ask: Ask::of(world, [item]), index: Some(index), offering }),
        }
    }
    lacks.push(Lack { ask: Ask::of(world, anywhere), index: None, offering: None });
    lacks
}

/// The cheapest first. Idle machines of former offerings are left out, because they are to go.
fn hosts(world: &World<'_>, plan: &Plan) -> Vec<Host> {
    let staying = || world.canonical.iter().copied().filter(|&n| plan.standing.stays[n]);
    let mut sizes: BTreeMap<OfferingIx, u64> = BTreeMap::new();
    staying()
        .filter_map(|n| world.offering_of[n])
        .for_each(|offering| *sizes.entry(offering).or_default() += 1);
    let is_above_min =
        |offering: OfferingIx| sizes[&offering] > u64::from(world.problem.offerings[offering].offering.min);
    let host = |machine: usize| {
        let (spec, free) = world.hosts[machine].clone()?;
        let is_optional = plan.needed[machine] == Need::Nobody
            && is_free_to_go(world, machine)
            && !is_busy(world, machine)
            && world.offering_of[machine].is_none_or(is_above_min);
        let (class, is_coming) = (world.specs[spec].class, world.problem.machines[machine].stage.is_coming());
        let host = Host { machine, class, free, is_coming, is_optional, takes: Vec::new() };
        (!is_optional || world.is_configured(machine)).then_some(host)
    };
    let mut hosts: Vec<Host> = staying().filter_map(host).collect();
    let cost = |machine: usize| world.offering_of[machine].map(|offering| world.cost(offering));
    hosts.sort_by_key(|host| {
        // Headroom resets the idle time of its machines, so the next plan would sort them differently by that.
        let (may_go, distance, _) = warmth(world, host.machine);
        let unused =
            world.problem.machines[host.machine].up.as_ref().filter(|up| !up.busy).map(|up| up.unused);
        (cost(host.machine), may_go, distance, unused)
    });
    hosts
}

/// Will this pool do where `only` is asked for? It will if it is the same, or another offering of it.
fn is_of(world: &World<'_>, offering: Option<OfferingIx>, only: Option<OfferingIx>) -> bool {
    let name = |offering: OfferingIx| world.problem.offerings[offering].offering.pool.name.as_str();
    only.is_none() || offering.map(name) == only.map(name)
}

impl Lack {
    /// Each kind of place goes first to the machines that stay anyway, or for an earlier place.
    fn place(&mut self, world: &World<'_>, plan: &mut Plan, hosts: &mut [Host], on_coming: bool) {
        let offering = self.offering;
        let may_hold = |host: &&mut Host| {
            host.is_coming == on_coming && is_of(world, world.offering_of[host.machine], offering)
        };
        for (position, item) in self.ask.items.iter_mut().enumerate() {
            for keeps_another in [false, true] {
                for host in hosts.iter_mut().filter(may_hold) {
                    let is_another = host.is_optional && plan.needed[host.machine] == Need::Nobody;
                    let count = if is_another == keeps_another { host.take(world, item) } else { 0 };
                    if count > 0 && host.is_optional {
                        plan.needed[host.machine] = Need::Headroom;
                        host.takes.push((position, count));
                    }
                }
            }
        }
    }

    /// What may be launched for it. Room that is a last resort is left to work.
    fn supply(&self, world: &World<'_>, plan: &Plan) -> Supply {
        let whole = &plan.standing.supply;
        let mut supply = whole.preferred().unwrap_or_else(|| whole.clone());
        for other in
            OfferingIx::all(world.fresh.len()).filter(|&other| !is_of(world, Some(other), self.offering))
        {
            supply.cap(other, 0);
        }
        supply
    }

    /// `None` if the offering can give another machine for it.
    fn explain(&self, world: &World<'_>, plan: &Plan) -> Option<Unplaced> {
        let (index, offering) = self.index.zip(self.offering)?;
        let item = self.ask.items.iter().find(|item| item.left > 0)?;
        let mut supply = plan.standing.whole_supply();
        plan.launches.iter().for_each(|(&(offering, _), &count)| supply.take(offering, count));

        let mut why = Vec::new();
        for (n, option) in OfferingIx::enumerate(world.problem.configured()) {
            if is_of(world, Some(n), Some(offering)) {
                let unfit =
                    Some(unfit(world, &supply, n, item.request)).filter(|why| *why != Unfit::Strategy)?;
                why.push((option.offering.id.clone(), unfit));
            }
        }
        Some(Unplaced { index, count: item.left, why })
    }
}

impl Host {
    /// Takes as many as fit, and returns their number.
    fn take(&mut self, world: &World<'_>, item: &mut Item) -> u64 {
        if item.left == 0 || !suits(world, item, self.class) {
            return 0;
        }
        let request = &world.requests.all[item.request];
        let most = if item.apart.is_some() { 1 } else { item.left };
        let count = most.min(times(request, &self.free));
        request.need.iter().for_each(|&(resource, amount)| self.free[resource] -= amount * i128::from(count));
        item.left -= count;
        count
    }

    /// Until its idle timeout is over, a machine costs nothing extra.
    fn has_cheaper_stand_in(&self, world: &World<'_>, supply: &Supply, ask: &Ask) -> bool {
        let is_held = !self.takes.is_empty() && is_unused(world, self.machine);
        let Some(offering) = world.offering_of[self.machine].filter(|_| is_held) else { return false };
        let pick = Pick { slot: offering, count: 1, takes: self.takes.clone() };
        let cost = |offering: OfferingIx| u128::from(world.cost(offering));
        cheaper(world, supply, ask, &pick)
            .filter(|&other| !only_changes_markets(world, [(offering, 1)].into(), [(other, 1)].into()))
            .is_some_and(|other| cost(other) * 100 < cost(offering) * EXCHANGE_PERCENT)
    }
}
