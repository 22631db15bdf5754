//! Why demand found no place, offering by offering.

use super::plan::Plan;
use super::problem::{Decision, OfferingOption, Unplaced};
use super::want::WantId;
use super::world::World;
use crate::decision::Unfit;
use crate::supply::Supply;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingId, OfferingIx, Quantity};

/// Reports everything that is left.
pub(super) fn unplaced(world: &World<'_>, plan: &Plan, decision: &mut Decision) {
    let unproven = plan.unproven.iter().map(|&gang| ((LaunchCause::Gang, gang), 1));
    for (id @ (cause, index), missing) in plan.missing().chain(unproven) {
        let (list, count) = match cause {
            LaunchCause::Min => continue,
            LaunchCause::Floor => (&mut decision.unmet_floors, 1),
            LaunchCause::Gang => (&mut decision.unplaced_gangs, 1),
            _ => (&mut decision.unplaced_tasks, missing),
        };
        list.push(Unplaced { index, count, why: why(world, plan, id) });
    }
}

/// The first part of the want that an offering cannot take. If it can take each part of a gang, the gang would need more of
/// its machines than some limit allows.
fn why(world: &World<'_>, plan: &Plan, id: WantId) -> Vec<(OfferingId, Unfit)> {
    let parts = plan.left.get(&id).unwrap_or(&world.wants[&id][0]).iter().filter(|item| item.left > 0);
    let (is_gang, mut supply) = (id.0 == LaunchCause::Gang, plan.ledger.supply.clone());
    plan.withheld.iter().for_each(|(&offering, &count)| supply.give_back(offering, count));
    let of_offering = |(offering, option): (OfferingIx, &OfferingOption)| {
        let mut reasons = parts.clone().map(|part| unfit(world, &supply, offering, part.request));
        let why = match reasons.find(|why| *why != Unfit::Strategy) {
            None | Some(Unfit::PoolAtMax { .. })
                if is_gang && world.problem.shortages.contains_key(&offering) =>
            {
                Some(Unfit::BackingOff)
            }
            None if is_gang && plan.waits(id) => {
                supply.take_up_to(offering, world.problem.gangs[id.1].size().saturating_sub(1));
                supply.blocker(offering).map(|why| as_configured(option, why))
            }
            why => why,
        };
        (option.offering.id.clone(), why.unwrap_or(Unfit::Strategy))
    };
    OfferingIx::enumerate(world.problem.configured()).map(of_offering).collect()
}

/// The supply counts the head toward its pool, and `max` does not.
fn as_configured(option: &OfferingOption, why: Unfit) -> Unfit {
    if let Unfit::PoolAtMax { .. } = why { Unfit::PoolAtMax { max: option.offering.max } } else { why }
}

/// `Strategy` if nothing speaks against one more machine of this offering.
pub(super) fn unfit(world: &World<'_>, supply: &Supply, offering: OfferingIx, request: usize) -> Unfit {
    let problem = world.problem;
    let option = &problem.offerings[offering];
    if world.head_pool() == Some(offering) && option.offering.max == 0 {
        return Unfit::HeadPool;
    }
    let (spec, wanted) = (&world.fresh[offering], &world.requests.all[request]);
    if let Some(&(r, amount)) = wanted.need.iter().find(|(r, amount)| spec.total[*r] < *amount) {
        return Unfit::TooLarge {
            resource: world.names.all().nth(r).unwrap_or_default().to_string(),
            asked: Quantity::ten_thousandths(amount),
            has: Quantity::ten_thousandths(spec.total[r]),
            declared: None,
        };
    }
    if world.classes[spec.class].refuses(wanted.mask) {
        return Unfit::Reserved;
    }
    if world.rank(request, spec.class).is_none() {
        return Unfit::Labels;
    }
    if option.backing_off {
        return Unfit::BackingOff;
    }
    supply.blocker(offering).map_or(Unfit::Strategy, |why| as_configured(option, why))
}
