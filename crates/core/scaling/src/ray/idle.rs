//! Machines that nothing needs: idle for longer than the timeout, or on their way for nothing.

use super::bounds::is_free_to_go;
use super::plan::{Need, Plan};
use super::problem::Keep;
use super::victims::is_busy;
use super::world::World;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{EndCause, Millis, OfferingId, OfferingIx};

/// What goes beyond the bounds, and why each of the others stays.
pub(super) struct Idle {
    pub(super) removals: Vec<Removal>,
    pub(super) kept: Vec<(MachineIx, Keep)>,
    pub(super) pending_unneeded: Vec<OfferingId>,
}

pub(super) fn idle(world: &World<'_>, plan: &Plan) -> Idle {
    let mut why: Vec<Option<Keep>> = (0..world.hosts.len()).map(|n| Some(reason(world, plan, n))).collect();
    let gone = plan.standing.removals.iter().chain(&world.released);
    gone.for_each(|removal| why[removal.machine] = None);
    let mut offerings: BTreeMap<Option<OfferingIx>, Vec<usize>> = BTreeMap::new();
    for &n in world.canonical.iter().filter(|&&n| plan.standing.stays[n]) {
        offerings.entry(world.offering_of[n]).or_default().push(n);
    }
    let launches = plan.by_offering(world.fresh.len());
    let (mut removals, mut pending_unneeded) = (Vec::new(), Vec::new());
    for (offering, members) in &offerings {
        let option = offering.map(|offering| &world.problem.offerings[offering]);
        let all = members.len() as u64 + offering.map_or(0, |offering| launches[offering]);
        let spare = all.saturating_sub(option.map_or(0, |option| option.offering.min.into()));
        let mut spare = usize::try_from(spare).unwrap_or(usize::MAX);
        let coming = || members.iter().copied().filter(|&n| is_unneeded_coming(world, plan, n));
        let timeout = world.problem.pending_idle_timeout;
        let has_waited =
            option.and_then(|option| option.pending_unneeded) > Some(timeout.unwrap_or_default());
        let mut withdrawn: Vec<usize> =
            coming().filter(|&n| has_waited && may_withdraw(world, n)).take(spare).collect();
        spare -= withdrawn.len();
        withdrawn.iter().for_each(|&n| why[n] = None);

        let mut expired: Vec<usize> =
            members.iter().copied().filter(|&n| why[n] == Some(Keep::Min)).collect();
        expired
            .sort_by_key(|&n| Reverse(world.problem.machines[n].up.as_ref().map_or(Millis(0), |up| up.idle)));
        expired.truncate(spare);
        // A queued launch is a worse minimum than a machine that is there, so it is withdrawn in its place.
        let is_queued = |&n: &usize| world.problem.machines[n].stage == Stage::Queued && why[n].is_some();
        let queued: Vec<usize> = coming().filter(is_queued).collect();
        let swaps = queued.len().saturating_sub(spare - expired.len()).min(expired.len());
        withdrawn.extend(&queued[..swaps]);
        expired.truncate(expired.len() - swaps);
        for (machines, cause) in [(withdrawn, EndCause::PendingIdle), (expired, EndCause::Idle)] {
            machines.iter().for_each(|&n| why[n] = None);
            removals.extend(machines.into_iter().map(|n| Removal { machine: MachineIx(n), cause }));
        }

        // Without a timeout, the time matters only if a queued launch can be withdrawn.
        let waits =
            coming().any(|n| why[n].is_some() && (timeout.is_some() || spare > 0 && may_withdraw(world, n)));
        pending_unneeded.extend(option.filter(|_| waits).map(|option| option.offering.id.clone()));
    }
    let kept = why.into_iter().enumerate().filter_map(|(n, keep)| Some((MachineIx(n), keep?))).collect();
    Idle { removals, kept, pending_unneeded }
}

/// A launch in progress cannot be cancelled. Its machine is removed once it exists, if there is a timeout for that.
fn may_withdraw(world: &World<'_>, n: usize) -> bool {
    let stage = world.problem.machines[n].stage;
    stage == Stage::Queued || stage != Stage::Requested && world.problem.pending_idle_timeout.is_some()
}

fn is_unneeded_coming(world: &World<'_>, plan: &Plan, n: usize) -> bool {
    world.problem.machines[n].stage.is_coming() && plan.needed[n] == Need::Nobody && is_free_to_go(world, n)
}

/// Why a machine stays. `Min` is said of machines that would go but for their offering's minimum.
fn reason(world: &World<'_>, plan: &Plan, n: usize) -> Keep {
    let machine = &world.problem.machines[n];
    if matches!(machine.stage, Stage::DrainRequested | Stage::Draining | Stage::Ending) {
        return Keep::Leaving;
    }
    if world.is_head(n) {
        return Keep::Head;
    }
    match plan.needed[n] {
        Need::Demand => return Keep::NeededByDemand,
        Need::Floor => return Keep::NeededByFloor,
        Need::Headroom => return Keep::Headroom,
        Need::Nobody => {}
    }
    if machine.keep {
        return Keep::Protected;
    }
    if machine.stage.is_coming() {
        return Keep::Coming;
    }
    let Some(up) = &machine.up else { return Keep::Protected };
    if is_busy(world, n) {
        return Keep::Busy;
    }
    match timeout(world, n) {
        None => Keep::NoTimeout,
        Some(timeout) if up.idle > timeout => Keep::Min,
        Some(_) => Keep::NotIdleLongEnough,
    }
}

pub(super) fn timeout(world: &World<'_>, n: usize) -> Option<Millis> {
    let own = world.offering_of[n].and_then(|p| world.problem.offerings[p].offering.pool.idle_timeout);
    own.or(world.problem.idle_timeout)
}

/// Has nothing run on it for longer than the timeout, and may it go?
pub(super) fn is_unused(world: &World<'_>, n: usize) -> bool {
    let unused = world.problem.machines[n].up.as_ref().filter(|up| !up.busy).map(|up| up.unused);
    is_free_to_go(world, n) && unused.zip(timeout(world, n)).is_some_and(|(unused, most)| unused > most)
}
