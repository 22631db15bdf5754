//! What a recording shows that the simulator has events for: the queries of a Polars cluster, and what went wrong.

use super::boots::between;
use ostler_config::scenario::{
    Event, Kill, Operate, Operation, Query, Reclaim, Refuse, Rejoin, ReplaceHead, When,
};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudPhase, EffectOutcome, FailureClass, Labels, Millis, OfferingId, PoolRef, Timestamp};
use ostler_planner::Snapshot;
use ostler_wire::changes::Frame;
use std::collections::BTreeMap;

/// The time of an event is kept beside it.
const ONCE: When = When { at: Millis(0), every: None, until: None, workload: None };

type Events = Vec<(Timestamp, Event)>;

/// The scheduler of a Polars cluster asks for the sum of its queries. So a larger request is a further query for the
/// difference, and a smaller one ends the newest queries.
#[derive(Debug, Default)]
pub(super) struct Queries {
    running: Vec<(Millis, u32)>,
    ended: Vec<(Millis, Event)>,
}

impl Queries {
    pub(super) fn read(&mut self, at: Millis, frame: &Frame) {
        if let Some(workers) = frame.target {
            self.ask_for(at, workers);
        }
    }

    pub(super) fn finish(mut self, end: Millis) -> Vec<(Millis, Event)> {
        self.ask_for(end, 0);
        self.ended.sort_by_key(|(at, _)| *at);
        self.ended
    }

    fn ask_for(&mut self, at: Millis, workers: u32) {
        let before: u32 = self.running.iter().map(|(_, size)| size).sum();
        if workers > before {
            self.running.push((at, workers - before));
        }

        let mut fewer = before.saturating_sub(workers);
        while fewer > 0
            && let Some((since, size)) = self.running.pop()
        {
            let workers = size.min(fewer);
            let lasts = whole_seconds(between(since, at));
            self.ended.push((since, Event::Query(Query { when: ONCE, workers, lasts })));
            if workers < size {
                self.running.push((since, size - workers));
            }
            fewer -= workers;
        }
    }
}

/// Refused launches, caps, machines that ended by themselves or were announced to, and new heads.
pub(super) fn setbacks(passes: &[&Snapshot]) -> Events {
    let mut events = refusals(passes);
    events.extend(caps(passes));
    for pair in passes.windows(2) {
        events.extend(lost_machines(pair[0], pair[1]));
        if has_new_head(pair[0], pair[1]) {
            let order = ReplaceHead {
                when: ONCE,
                down: Millis::secs(3),
                nodes: Rejoin::Same,
                after: Millis::secs(2),
            };
            events.push((pair[1].now, Event::ReplaceHead(order)));
        }
    }
    events
}

fn has_new_head(before: &Snapshot, now: &Snapshot) -> bool {
    fn session(pass: &Snapshot) -> Option<&str> {
        Some(&pass.state.as_ref()?.result.as_ref().ok()?.session)
    }
    now.policy.ray().is_some() && session(before).zip(session(now)).is_some_and(|(old, new)| old != new)
}

/// Each cap, from when it was set until it was changed or the passes end.
fn caps(passes: &[&Snapshot]) -> Events {
    let none = BTreeMap::new();
    let end = passes.last().map(|last| (last.now, &none));
    let mut in_force: BTreeMap<&PoolRef, (Timestamp, u32)> = BTreeMap::new();
    let mut events = Vec::new();
    for (now, caps) in passes.iter().map(|pass| (pass.now, &pass.memory.overrides.caps)).chain(end) {
        for (pool, (since, max)) in in_force.extract_if(.., |pool, (_, max)| caps.get(*pool) != Some(max)) {
            let lasts = whole_seconds(now.since(since));
            let order = Operate { when: ONCE, action: Operation::Cap, pool: pool.to_string(), max, lasts };
            events.push((since, Event::Operate(order)));
        }
        for (pool, max) in caps {
            in_force.entry(pool).or_insert((now, *max));
        }
    }
    events
}

/// A pool that refuses a launch does so until one is asked for that comes.
fn refusals(passes: &[&Snapshot]) -> Events {
    let mut refusals: BTreeMap<(OfferingId, Timestamp), (FailureClass, Timestamp)> = BTreeMap::new();
    for pass in passes {
        for report in &pass.reports {
            let EffectOutcome::Failed(failure) = &report.outcome else { continue };
            let is_asked =
                |one: &&Instance| one.state().name() == StateName::Requested && *one.id() == report.instance;
            let Some(record) = pass.instances.iter().find(is_asked) else { continue };
            let until = next_launch(passes, record.offering(), report.at);
            refusals.entry((record.offering().clone(), until)).or_insert((failure.class, report.at));
        }
    }

    let mut events = Vec::new();
    for ((pool, until), (class, first)) in refusals {
        let error = match class {
            FailureClass::Throttled => FailureClass::Transient,
            FailureClass::Permanent => FailureClass::Denied,
            class => class,
        };
        // It began before the first launch was refused.
        let begins = first - Millis::secs(1);
        let lasts = whole_seconds(until.since(begins));
        let order = Refuse { when: ONCE, pool: pool.to_string(), labels: Labels::new(), error, lasts };
        events.push((begins, Event::Refuse(order)));
    }
    events
}

/// When the next machine of a pool was asked for that came; a while after the end if there was none.
fn next_launch(passes: &[&Snapshot], pool: &OfferingId, after: Timestamp) -> Timestamp {
    let asked_at = |record: &Instance| {
        let entered = |state| record.history().iter().rfind(|one| one.state == state).map(|one| one.at);
        entered(StateName::Allocated).and(entered(StateName::Requested))
    };
    let records = passes.iter().flat_map(|pass| &pass.instances).filter(|record| record.offering() == pool);
    let next = records.filter_map(asked_at).filter(|at| *at > after).min();
    next.unwrap_or_else(|| passes.last().map_or(after, |last| last.now + Millis::secs(60)))
}

/// Machines that Ostler did not end, and new announcements.
fn lost_machines(before: &Snapshot, now: &Snapshot) -> Events {
    let mut events = Vec::new();
    for (provider, listing) in &before.listings {
        let after = now.listings.get(provider).and_then(|listing| listing.result.as_ref().ok());
        let (Ok(machines), Some(after)) = (&listing.result, after) else { continue };
        for machine in machines.iter().filter(|one| one.phase == CloudPhase::Running && one.notice.is_none())
        {
            let still = after.iter().find(|other| other.id == machine.id);
            let record = now.instances.iter().find(|record| record.state().cloud() == Some(&machine.id));
            let by_us = record.is_none_or(|record| record.state().end_cause().is_some());
            let pool = machine.pool.to_string();

            if let Some(at) = still.and_then(|other| other.notice.as_ref()?.at) {
                let notice = whole_seconds(at.since(now.now));
                events.push((
                    now.now,
                    Event::Reclaim(Reclaim {
                        when: ONCE,
                        pool,
                        labels: Labels::new(),
                        whole_market: false,
                        notice,
                    }),
                ));
            } else if still.is_none() && !by_us {
                events.push((
                    now.now,
                    Event::Kill(Kill { younger_than: None, when: ONCE, pool, labels: Labels::new() }),
                ));
            }
        }
    }
    events
}

/// At least one.
pub(super) fn whole_seconds(span: Millis) -> Millis {
    Millis::secs(span.0.div_ceil(1000).max(1))
}
