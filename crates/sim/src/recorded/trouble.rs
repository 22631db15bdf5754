//! What went wrong: refused launches, caps, machines that ended by themselves or were announced to, and a new head.

use super::{Found, whole};
use ostler_config::scenario::{flow, write_span};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudPhase, EffectOutcome, FailureClass, Millis, PoolId, Timestamp};
use ostler_planner::Snapshot;
use serde_json::json;
use std::collections::BTreeMap;

pub(super) fn find(snapshots: &[&Snapshot], found: &mut Found<'_>) {
    refusals(snapshots, found);
    caps(snapshots, found);
    for pair in snapshots.windows(2) {
        ended(pair[0], pair[1], found);
        let session = |snapshot: &Snapshot| {
            let look = snapshot.state.as_ref()?.result.as_ref().ok()?;
            Some(look.session.clone())
        };
        if pair[1].policy.ray().is_some()
            && session(pair[0]).zip(session(pair[1])).is_some_and(|(a, b)| a != b)
        {
            found.add(pair[1].now, "replace_head".to_owned());
        }
    }
}

/// Each cap, from when it was set until it was changed or the recordings end.
fn caps(snapshots: &[&Snapshot], found: &mut Found<'_>) {
    let none = BTreeMap::new();
    let end = snapshots.last().map(|last| (last.now, &none));
    let mut set: BTreeMap<&PoolId, (Timestamp, u32)> = BTreeMap::new();
    for (now, caps) in snapshots.iter().map(|one| (one.now, &one.memory.overrides.caps)).chain(end) {
        for (pool, (since, max)) in set.extract_if(.., |pool, (_, max)| caps.get(*pool) != Some(max)) {
            let (pool, lasts) = (flow(&json!(found.names.pool(pool))), write_span(whole(now.since(since))));
            found.add(since, format!("operator, action: cap, pool: {pool}, max: {max}, lasts: {lasts}"));
        }
        // A scenario has each offering as a pool of its own, so it cannot say a cap on all of them together.
        let is_pool = |id: &PoolId| {
            snapshots.iter().flat_map(|one| &one.pools).all(|pool| pool.id == *id || !pool.is_called(id))
        };
        for (pool, max) in
            caps.iter().filter(|(pool, _)| !set.contains_key(pool) && is_pool(pool)).collect::<Vec<_>>()
        {
            set.insert(pool, (now, *max));
        }
    }
}

/// A pool that refuses a launch does so until one is asked for that comes.
fn refusals(snapshots: &[&Snapshot], found: &mut Found<'_>) {
    let mut refusals: BTreeMap<(PoolId, Timestamp), (FailureClass, Timestamp)> = BTreeMap::new();
    for snapshot in snapshots {
        for report in &snapshot.reports {
            let EffectOutcome::Failed(failure) = &report.outcome else { continue };
            let asked =
                |i: &&Instance| i.state().name() == StateName::Requested && *i.id() == report.instance;
            let Some(record) = snapshot.instances.iter().find(asked) else { continue };
            let until = next_launch(snapshots, record.pool(), report.at);
            refusals.entry((record.pool().clone(), until)).or_insert((failure.class, report.at));
        }
    }
    for ((pool, until), (class, first)) in refusals {
        let error = match class {
            FailureClass::Throttled => FailureClass::Transient,
            FailureClass::Permanent => FailureClass::Denied,
            class => class,
        };
        // It began before the first launch was refused.
        let begins = found.start.max(first - Millis::secs(1));
        let (pool, lasts) = (flow(&json!(found.names.pool(&pool))), write_span(whole(until.since(begins))));
        found.add(begins, format!("refuse, pool: {pool}, error: {error}, lasts: {lasts}"));
    }
}

/// When the next machine of a pool was asked for that came; a while after the end if there was none.
fn next_launch(snapshots: &[&Snapshot], pool: &PoolId, after: Timestamp) -> Timestamp {
    let asked = |record: &Instance| {
        let at = |state| record.history().iter().rfind(|one| one.state == state).map(|one| one.at);
        at(StateName::Allocated).and(at(StateName::Requested))
    };
    let records = snapshots.iter().flat_map(|snapshot| &snapshot.instances).filter(|i| i.pool() == pool);
    let next = records.filter_map(asked).filter(|at| *at > after).min();
    next.unwrap_or_else(|| snapshots.last().map_or(after, |last| last.now + Millis::secs(60)))
}

/// Machines that Ostler did not end, and new announcements.
fn ended(before: &Snapshot, now: &Snapshot, found: &mut Found<'_>) {
    for (provider, listing) in &before.listings {
        let after = now.listings.get(provider).and_then(|listing| listing.result.as_ref().ok());
        let (Ok(machines), Some(after)) = (&listing.result, after) else { continue };
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            let still = after.iter().find(|other| other.id == machine.id);
            let record = now.instances.iter().find(|i| i.state().cloud() == Some(&machine.id));
            let by_us = record.is_none_or(|record| record.state().end_cause().is_some());
            let notice = still.and_then(|other| other.notice.as_ref()).filter(|_| machine.notice.is_none());
            let pool = flow(&json!(found.names.pool(&machine.pool)));
            if let Some(at) = notice.and_then(|notice| notice.at) {
                let notice = write_span(whole(at.since(now.now)));
                found.add(now.now, format!("reclaim, pool: {pool}, notice: {notice}"));
            } else if still.is_none() && !by_us && machine.notice.is_none() {
                found.add(now.now, format!("kill, pool: {pool}"));
            }
        }
    }
}
