//! Machines that end too early.
//!
//! Some fail during startup: the command crashes, the image does not boot, or the program dies after a
//! moment. Their offering backs off as after a refused launch, and other offerings take over its demand.
//!
//! A machine has failed during startup if it ended by itself before its node had been up for `launch_backoff`. So a
//! machine is never replaced twice within that time. A node that was up only for a moment does not end the back-off, or
//! the fastest probes would lead to the most restarts.
//!
//! Others work for a few minutes and are then taken away, as spot machines are when their type is in short supply.

use super::health::Losses;
use crate::draft::Draft;
use crate::fleet::stays;
use crate::steps::KEEP_FOR;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, Millis, OfferingId, Policy, Timestamp};

/// Until when the offering backs off because its machines fail during startup, if it does. The time doubles with each
/// failure in a row, until a machine stays up. Machines that fail together count as one failure.
pub(crate) fn fails_until<'i>(
    instances: impl Iterator<Item = &'i Instance> + Clone,
    offering: &OfferingId,
    policy: &Policy,
    now: Timestamp,
) -> Option<Timestamp> {
    let first = policy.launch_backoff;
    let is_forgotten = |i: &Instance| i.state().name().is_final() && now.since(i.since()) > KEEP_FOR;
    let here = instances.filter(|i| i.offering() == offering && !is_forgotten(i));
    if !here.clone().any(ended_by_itself) {
        return None;
    }
    let here: Vec<&Instance> = here.collect();
    let stayed = |i: &&Instance| {
        let up = came_up(i)?;
        (left(i).unwrap_or(now).since(up) >= first).then_some(up)
    };
    let good = here.iter().filter_map(stayed).max();
    let early = |i: &&Instance| early_end(i, policy).filter(|&end| good.is_none_or(|good| end > good));
    let mut times: Vec<Timestamp> = here.iter().filter_map(early).collect();
    times.sort_unstable();
    let pardoned = if here.iter().any(|i| could_not_be_set_up(i)) { 0 } else { accidents(policy) };
    let last = times.get(pardoned..)?.last()?;
    let failures = 1 + times.windows(2).filter(|pair| pair[1].since(pair[0]) >= first).count();
    Some(*last + policy.launch_retries().after(failures as u32)).filter(|until| now < *until)
}

/// When the machine ended, if it failed during startup.
fn early_end(record: &Instance, policy: &Policy) -> Option<Timestamp> {
    if !ended_by_itself(record) {
        return None;
    }
    left(record).filter(|end| came_up(record).is_none_or(|up| end.since(up) < policy.launch_backoff))
}

/// Whether this plan has found the machine to have failed during startup.
pub(super) fn failed_during_startup(draft: &Draft<'_>, record: &Instance) -> bool {
    early_end(record, &draft.snapshot.policy) == Some(draft.snapshot.now)
}

pub(super) fn has_stayed_up(draft: &Draft<'_>, record: &Instance) -> bool {
    let end = left(record).unwrap_or(draft.snapshot.now);
    came_up(record).is_some_and(|up| end.since(up) >= draft.snapshot.policy.launch_backoff)
}

/// A machine that is taken away sooner than this after its launch was hardly worth starting.
const SHORT_LIFE: Millis = Millis::secs(30 * 60);

/// Counts a loss for each offering of which a young machine was taken away, unless most of its machines still run.
pub(crate) fn count_losses(draft: &mut Draft<'_>) {
    remember_reclaims(draft);

    let (now, policy) = (draft.snapshot.now, &draft.snapshot.policy);
    let is_lost = |i: &&Instance| {
        let taken = ended_by_itself(i) || i.state().end_cause() == Some(EndCause::Reclaimed);
        let end = if taken { left(i) } else { draft.notices.get(i).map(|_| now) };
        end.zip(came_up(i)).is_some_and(|(end, up)| end.since(up).max(now.since(end)) < SHORT_LIFE)
    };
    let mut lost: BTreeMap<&OfferingId, (usize, u64)> = BTreeMap::new();
    for instance in draft.instances.values().filter(is_lost) {
        let (count, newest) = lost.entry(instance.offering()).or_default();
        (*count, *newest) = (*count + 1, instance.serial());
    }
    for memory in draft.memory.offerings.values_mut() {
        memory.losses.take_if(|losses| now > losses.until(policy) + SHORT_LIFE + SHORT_LIFE);
    }
    for (offering, (count, newest)) in lost {
        let runs = |i: &&Instance| {
            i.offering() == offering
                && i.state().name() == StateName::Running
                && draft.notices.get(i).is_none()
        };
        let before = draft.memory.offerings.get(offering).and_then(|memory| memory.losses.as_ref());
        if before.is_none_or(|before| newest > before.serial)
            && count >= draft.instances.values().filter(runs).count()
        {
            let in_a_row = before.map_or(1, |before| before.in_a_row.saturating_add(1));
            let losses = Losses { at: now, in_a_row, serial: draft.memory.serial };
            draft.memory.offerings.entry(offering.clone()).or_default().losses = Some(losses);
        }
    }
}

/// A spot market that has just taken one machine back is likely to take its replacement too, and its offering has others.
fn remember_reclaims(draft: &mut Draft<'_>) {
    let now = draft.snapshot.now;
    let is_recent = |at: &Timestamp| now.since(*at) < draft.snapshot.policy.availability_recovery;
    let reclaimed_at = |record: &Instance| match record.state().end_cause() {
        Some(EndCause::Reclaimed | EndCause::Vanished) => left(record),
        _ => {
            draft.notices.get(record).map(|_| draft.memory.announced.get(record.id()).copied().unwrap_or(now))
        }
    };

    let mut markets = Vec::new();
    for record in draft.instances.values() {
        if let Some(at) = reclaimed_at(record).filter(is_recent)
            && draft.offering(record.offering()).is_some_and(ostler_model::Offering::is_spot)
        {
            markets.push((record.offering().clone(), at));
        }
    }

    for memory in draft.memory.offerings.values_mut() {
        memory.reclaimed_at = memory.reclaimed_at.filter(is_recent);
    }
    for (market, at) in markets {
        let memory = draft.memory.offerings.entry(market).or_default();
        memory.reclaimed_at = memory.reclaimed_at.max(Some(at));
    }
}

/// Failures after which the offering does not back off yet. For Ray and Kubernetes the first one is taken for an accident.
/// A Polars scheduler waits for all of its workers anyway, so there the offering backs off at once.
const fn accidents(policy: &Policy) -> usize {
    if policy.polars().is_some() { 0 } else { 1 }
}

fn ended_by_itself(instance: &Instance) -> bool {
    let cause = instance.state().end_cause();
    matches!(cause, Some(EndCause::Vanished | EndCause::NodeDead | EndCause::InstallFailed))
}

/// That has been tried several times, and is no accident.
fn could_not_be_set_up(instance: &Instance) -> bool {
    instance.state().end_cause() == Some(EndCause::InstallFailed)
}

/// When its node came up.
fn came_up(instance: &Instance) -> Option<Timestamp> {
    instance.history().iter().find(|entered| entered.state == StateName::Running).map(|entered| entered.at)
}

/// When it stopped starting or running, if it has.
fn left(instance: &Instance) -> Option<Timestamp> {
    instance
        .history()
        .iter()
        .rev()
        .take_while(|entered| !stays(entered.state))
        .last()
        .map(|entered| entered.at)
}
