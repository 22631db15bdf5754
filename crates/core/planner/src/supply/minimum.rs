//! Any offering serves the minimum of a pool with `requirements`. Machines for work count first, and the cheapest offering that
//! can be had gives the rest.

use super::{generations, markets};
use crate::draft::{Draft, Serial};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{LaunchCause, NodeStatus, Offering, OfferingIx};
use ostler_scaling::decision::Launch;

/// An idle machine is exchanged for one that costs at most this percentage of it.
const EXCHANGE_PERCENT: u128 = 75;

/// What the minimums lack beside the records and the `planned` launches. `kept` are the machines that only a minimum keeps.
pub(crate) fn lacking(draft: &Draft<'_>, planned: &[Launch], kept: &[Serial]) -> Vec<Launch> {
    let offerings = &draft.snapshot.offerings;
    if draft.pools.iter().all(|(pool, _)| pool.min == 0) {
        return Vec::new();
    }

    let mut supply = draft.supply(|_| true);
    let mut machines = draft.staying_by_offering();
    for launch in planned {
        supply.take(launch.offering, launch.count);
        machines[launch.offering] += launch.count;
    }

    let (markets, prices) = (markets::with_machines(draft, &machines), generations::prices(offerings));
    let mut launches = Vec::new();
    for (pool, members) in draft.pools.iter().filter(|(pool, _)| pool.min > 0) {
        let min = u64::from(pool.min);
        let mut staying: u64 = members.iter().map(|&n| machines[n]).sum();
        if staying >= min + kept.len() as u64 {
            continue;
        }

        let mut cheapest_first = members.to_vec();
        cheapest_first
            .sort_by_cached_key(|&n| (draft.health(&offerings[n]).is_last_resort(), prices[n], machines[n]));
        for offering in cheapest_first {
            // The dear machine goes like any other idle one, once the cheap one is up.
            let too_dear = kept
                .iter()
                .filter(|serial| is_too_dear(draft, &draft.instances[serial], &offerings[offering]));
            let exchanges = (too_dear.count() as u64).min(markets.room(offering, markets.share(offering)));
            let lacks = (min + exchanges).saturating_sub(staying);
            if lacks == 0 {
                break;
            }

            if supply.left(offering) > 0 && draft.is_open(&offerings[offering]) {
                let count = supply.take_up_to(offering, lacks.min(min));
                staying += count;
                launches.push(Launch { offering, count, cause: LaunchCause::Min });
            }
        }
    }
    markets::spread(draft, &launches, false, |offering| &offerings[offering].resources)
}

fn is_too_dear(draft: &Draft<'_>, record: &Instance, cheap: &Offering) -> bool {
    let Some(own) = draft.offering(record.offering()).filter(|own| own.pool.name == cheap.pool.name) else {
        return false;
    };
    u128::from(cheap.price.0) * 100 < u128::from(own.price.0) * EXCHANGE_PERCENT
        && draft.node_of(record).is_some_and(|node| node.status == NodeStatus::Idle)
        && !draft.health(cheap).is_last_resort()
}

/// Is the machine on its way for such a minimum? No work is planned for it, but it must not be withdrawn while it has room.
pub(crate) fn is_coming_for(draft: &Draft<'_>, record: &Instance) -> bool {
    if record.launched_for() != Some(LaunchCause::Min) || !draft.stage(record).is_coming() {
        return false;
    }

    let has_minimum = |offering: &Offering| offering.pool.min > 0 && offering.id == *record.offering();
    let Some(offering) = OfferingIx::find(&draft.snapshot.offerings, has_minimum) else { return false };
    record.state().name() != StateName::Queued
        || draft.supply(|other| other.id() != record.id()).left(offering) > 0
}
