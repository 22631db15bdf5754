//! Removes machines that the policy does not need, as far as they may go.

use super::give_up;
use super::problem::Question;
use super::slices::Slices;
use crate::draft::{Draft, Serial};
use crate::fleet::stays;
use crate::memory::former_offerings::idle_timeout_of;
use crate::steps::scale::carry_out::remove;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, InstanceId, Offering, OfferingId, Pool, PoolName, Timestamp};
use ostler_scaling::decision::{Removal, Unfit};
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::problem::{Decision, Keep, Machine};

/// Removes machines above a limit first, then idle ones down to the minimum. Returns those that stay for the minimum of a pool
/// with `requirements`.
pub(crate) fn removals(
    draft: &mut Draft<'_>,
    question: &Question,
    decision: &Decision,
    seen_at: Timestamp,
) -> Vec<Serial> {
    if decision.removals.is_empty() {
        return Vec::new();
    }
    let is_idle = |removal: &&Removal| matches!(removal.cause, EndCause::Idle | EndCause::PendingIdle);
    let (mut idle, bound): (Vec<&Removal>, Vec<&Removal>) = decision.removals.iter().partition(is_idle);
    let slices = Slices::of(draft);
    for removal in bound {
        for serial in candidate(question, removal).into_iter().flat_map(|(serial, _)| slices.with(serial)) {
            remove(draft, serial, removal.cause, seen_at);
        }
    }
    let go = idle.iter().filter_map(|removal| Some(candidate(question, removal)?.0));
    let needed = slices.split_by(&go.collect::<BTreeSet<_>>());
    let mut spare = Spare::of(draft, question);
    let mut shared = above_shared_minimums(draft, question, decision);
    // The cheapest machines of such an offering are the ones that stay.
    idle.sort_by_cached_key(|removal| {
        let offering = draft.offering(&question.problem.machines[removal.machine].offering);
        Reverse(offering.filter(|offering| offering.pool.min > 0).map(|offering| offering.price))
    });

    let for_room = limit_in_the_way(draft, decision);
    let mut kept = Vec::new();
    for removal in idle {
        let Some((serial, machine)) = candidate(question, removal) else { continue };
        if needed.contains(&serial) || !spare.has(machine) {
            continue;
        }

        let above =
            shared.get_mut(draft.pool_name(&machine.offering)).filter(|_| serves_a_minimum(draft, machine));
        if above.as_deref() == Some(&0) {
            draft.explain(serial, Some(Keep::Min), None);
            kept.push(serial);
            continue;
        }

        let cause = if goes_before_its_timeout(draft, machine) {
            for_room
        } else if give_up::is_due(draft, &draft.instances[&serial]) {
            EndCause::NeverNeeded
        } else {
            removal.cause
        };
        remove(draft, serial, cause, seen_at);
        if !stays(draft.instances[&serial].state().name()) {
            spare.take(machine);
            if let Some(above) = above {
                *above -= 1;
            }
        }
    }
    kept
}

/// The launches in progress that nothing has needed for longer than `pending_idle_timeout`, the newest first.
pub(super) fn unneeded_launches(
    draft: &Draft<'_>,
    question: &Question,
    decision: &Decision,
) -> Vec<InstanceId> {
    let problem = &question.problem;
    let Some(timeout) = problem.pending_idle_timeout else { return Vec::new() };
    let overdue = problem.offerings.iter().filter(|option| option.pending_unneeded > Some(timeout));
    let overdue: BTreeSet<&OfferingId> = overdue.map(|option| &option.offering.id).collect();

    let mut spare = Spare::of(draft, question);
    let mut unneeded = Vec::new();
    for &(machine, _) in decision.kept.iter().rev().filter(|(_, keep)| *keep == Keep::Coming) {
        let machine = &problem.machines[machine];
        if machine.stage == Stage::Requested && overdue.contains(&machine.offering) && spare.has(machine) {
            spare.take(machine);
            unneeded.push(machine.instance.clone());
        }
    }
    unneeded
}

fn goes_before_its_timeout(draft: &Draft<'_>, machine: &Machine) -> bool {
    let policy = &draft.snapshot.policy;
    let Some(ray) = policy.ray().filter(|_| !policy.is_ray_exact() && machine.stage == Stage::Up) else {
        return false;
    };

    let timeout = idle_timeout_of(draft.offering(&machine.offering), ray);
    machine.up.as_ref().is_some_and(|up| timeout.is_none_or(|timeout| up.idle <= timeout))
}

/// Which limit the launches would exceed if all idle nodes stayed.
fn limit_in_the_way(draft: &Draft<'_>, decision: &Decision) -> EndCause {
    let mut supply = draft.supply(|record| stays(record.state().name()));
    let short = decision.launches.iter().find(|one| supply.take_up_to(one.offering, one.count) < one.count);

    match short.and_then(|launch| supply.blocker(launch.offering)) {
        Some(Unfit::AtLimit { .. }) => EndCause::RoomInLimits,
        Some(Unfit::PoolAtMax { .. } | Unfit::GroupAtMax { .. }) => EndCause::RoomInPool,
        _ if draft.snapshot.policy.max_workers.is_some() => EndCause::RoomInCluster,
        _ => EndCause::RoomInPool,
    }
}

/// How many of their nodes the pools with `requirements` can spare, by name.
fn above_shared_minimums(
    draft: &Draft<'_>,
    question: &Question,
    decision: &Decision,
) -> BTreeMap<PoolName, u64> {
    let mut above = BTreeMap::new();
    for (pool, _) in draft.pools.iter().filter(|(pool, _)| pool.min > 0) {
        let machines = question.problem.machines.iter().zip(&question.serials);
        let up = machines.filter(|(machine, serial)| {
            draft.pool_name(&machine.offering) == pool.name.as_str()
                && serves_a_minimum(draft, machine)
                && serial.is_some_and(|serial| stays(draft.instances[&serial].state().name()))
        });
        let count = up.count() as u64 + u64::from(must_make_way(draft, pool, decision));
        above.insert(pool.name.clone(), count.saturating_sub(pool.min.into()));
    }
    above
}

fn serves_a_minimum(draft: &Draft<'_>, machine: &Machine) -> bool {
    machine.stage == Stage::Up && !machine.takes_no_work() && draft.offering(&machine.offering).is_some()
}

/// Does the minimum fill the pool, while a launch needs the room?
fn must_make_way(draft: &Draft<'_>, pool: &Pool, decision: &Decision) -> bool {
    let launches = decision.launches.iter().map(|launch| (launch.offering, launch.count));
    pool.has_fixed_size() && !draft.supply(|record| stays(record.state().name())).allows(launches)
}

/// The machine, if it may go. Ray's own policy does not know protected machines, nor that a busy node is not idle.
fn candidate<'q>(question: &'q Question, removal: &Removal) -> Option<(Serial, &'q Machine)> {
    let serial = question.serials[removal.machine]?;
    let machine = &question.problem.machines[removal.machine];
    let busy = machine.up.as_ref().is_some_and(|up| up.busy);
    let may_go = !(machine.keep || busy && removal.cause == EndCause::Idle);
    may_go.then_some((serial, machine))
}

/// How many machines each offering has above its minimum. The policies count a machine until it is gone, so without this
/// another one could follow it below the minimum. A node that is up goes only if enough other nodes are up: a launch
/// may still fail.
pub(super) struct Spare {
    all: BTreeMap<OfferingId, u64>,
    up: BTreeMap<OfferingId, u64>,
}

impl Spare {
    pub(super) fn of(draft: &Draft<'_>, question: &Question) -> Self {
        let foreign = question.problem.machines.iter().zip(&question.serials);
        let foreign: Vec<&OfferingId> =
            foreign.filter(|(_, serial)| serial.is_none()).map(|(machine, _)| &machine.offering).collect();
        let above_min = |counts: fn(&Instance) -> bool| {
            let mut staying: BTreeMap<&OfferingId, u64> = BTreeMap::new();
            let ours = draft.instances.values().filter(|i| counts(i)).map(Instance::offering);
            for offering in ours.chain(foreign.iter().copied()) {
                *staying.entry(offering).or_insert(0) += 1;
            }
            let above = |offering: &Offering| {
                let here = staying.get(&offering.id).copied().unwrap_or(0);
                (offering.id.clone(), here.saturating_sub(u64::from(offering.min.min(offering.max))))
            };
            draft.snapshot.offerings.iter().map(above).collect()
        };
        Self {
            all: above_min(|i| stays(i.state().name())),
            up: above_min(|i| i.state().name() == StateName::Running),
        }
    }

    /// An offering that the configuration no longer has needs none of its machines, and none needs a node that takes no work.
    pub(super) fn has(&self, machine: &Machine) -> bool {
        let spare = if machine.stage == Stage::Up { &self.up } else { &self.all };
        machine.takes_no_work() || spare.get(&machine.offering).is_none_or(|spare| *spare > 0)
    }

    pub(super) fn take(&mut self, machine: &Machine) {
        let take = |spare: &mut BTreeMap<OfferingId, u64>| {
            if let Some(spare) = spare.get_mut(&machine.offering) {
                *spare = spare.saturating_sub(1);
            }
        };
        take(&mut self.all);
        if machine.stage == Stage::Up {
            take(&mut self.up);
        }
    }
}
