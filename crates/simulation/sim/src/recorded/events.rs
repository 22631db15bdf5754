//! Derives events for the simulator from a recording of a real cluster: the queries of a Polars cluster, and faults
//! such as refused launches and lost machines.
//!
//! Faults are read from recorded *planning passes*. Each is a [`Snapshot`] of the planner's input, with the providers'
//! lists of machines and Ostler's record of each machine. An offering is one kind of machine of a pool.

use super::timing::time_between;
use ostler_config::scenario::{
    Event, Kill, Operate, Operation, Query, Reclaim, Refuse, Rejoin, ReplaceHead, When,
};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{CloudPhase, EffectOutcome, FailureClass, Labels, Millis, OfferingId, PoolRef, Timestamp};
use ostler_planner::Snapshot;
use ostler_wire::changes::Frame;
use std::collections::BTreeMap;

/// The timing of an event that happens once. Its real time is stored beside the event.
const ONCE: When = When { at: Millis(0), every: None, until: None, workload: None };

type Events = Vec<(Timestamp, Event)>;

/// Infers the queries of a Polars cluster from the numbers of workers that its scheduler asked for.
///
/// The scheduler asks for the sum of its queries. So a rise from 4 to 6 is a further query for 2 workers, and a fall
/// ends the newest queries.
#[derive(Debug, Default)]
pub(super) struct QueryTracker {
    /// The queries that have not ended, the oldest first.
    running: Vec<RunningQuery>,
    /// The queries that have ended, each with the time at which it began.
    ended: Vec<(Millis, Event)>,
}

#[derive(Debug)]
struct RunningQuery {
    since: Millis,
    workers: u32,
}

impl QueryTracker {
    pub(super) fn read(&mut self, at: Millis, frame: &Frame) {
        if let Some(workers) = frame.target {
            self.set_target(at, workers);
        }
    }

    /// Ends the running queries at `end`, and returns all queries in order of their start.
    pub(super) fn finish(mut self, end: Millis) -> Vec<(Millis, Event)> {
        self.set_target(end, 0);
        self.ended.sort_by_key(|(at, _)| *at);
        self.ended
    }

    /// Starts or ends queries so that they need `target` workers in total.
    fn set_target(&mut self, at: Millis, target: u32) {
        let before: u32 = self.running.iter().map(|query| query.workers).sum();
        if target > before {
            self.running.push(RunningQuery { since: at, workers: target - before });
        }

        let mut surplus = before.saturating_sub(target);
        while surplus > 0
            && let Some(RunningQuery { since, workers }) = self.running.pop()
        {
            // A query that is larger than the surplus is split, and its rest runs on.
            let ending = workers.min(surplus);
            let lasts = whole_seconds(time_between(since, at));
            self.ended.push((since, Event::Query(Query { when: ONCE, workers: ending, lasts })));
            if ending < workers {
                self.running.push(RunningQuery { since, workers: workers - ending });
            }
            surplus -= ending;
        }
    }
}

/// The faults that recorded planning passes show: refused launches, caps by an operator, machines that were lost or got
/// an interruption notice, and replaced Ray heads.
pub(super) fn recorded_faults(passes: &[&Snapshot]) -> Events {
    let mut events = refusals(passes);
    events.extend(caps(passes));
    for pair in passes.windows(2) {
        events.extend(lost_machines(pair[0], pair[1]));
        if has_new_head(pair[0], pair[1]) {
            let event = ReplaceHead {
                when: ONCE,
                down: Millis::secs(3),
                nodes: Rejoin::Same,
                after: Millis::secs(2),
            };
            events.push((pair[1].now, Event::ReplaceHead(event)));
        }
    }
    events
}

/// Whether Ray's session has changed between two passes.
fn has_new_head(before: &Snapshot, now: &Snapshot) -> bool {
    fn session(pass: &Snapshot) -> Option<&str> {
        Some(&pass.state.as_ref()?.result.as_ref().ok()?.session)
    }
    now.policy.ray().is_some() && session(before).zip(session(now)).is_some_and(|(old, new)| old != new)
}

/// An event for each cap (a temporary maximum for a pool) that an operator set, lasting until it was changed or the
/// passes end.
fn caps(passes: &[&Snapshot]) -> Events {
    // A further pass without any cap ends those that are still in force.
    let no_caps = BTreeMap::new();
    let end = passes.last().map(|last| (last.now, &no_caps));
    let mut in_force: BTreeMap<&PoolRef, (Timestamp, u32)> = BTreeMap::new();
    let mut events = Vec::new();
    for (now, caps) in passes.iter().map(|pass| (pass.now, &pass.memory.overrides.caps)).chain(end) {
        for (pool, (since, max)) in in_force.extract_if(.., |pool, (_, max)| caps.get(*pool) != Some(max)) {
            let lasts = whole_seconds(now.since(since));
            let event = Operate { when: ONCE, action: Operation::Cap, pool: pool.to_string(), max, lasts };
            events.push((since, Event::Operate(event)));
        }
        for (pool, max) in caps {
            in_force.entry(pool).or_insert((now, *max));
        }
    }
    events
}

/// An event for each period in which an offering refused launches. The period lasts until its next successful launch.
fn refusals(passes: &[&Snapshot]) -> Events {
    // Refusals with the same offering and end are one period, which has the class and the time of the first.
    let mut periods: BTreeMap<(OfferingId, Timestamp), (FailureClass, Timestamp)> = BTreeMap::new();
    for pass in passes {
        for report in &pass.reports {
            let EffectOutcome::Failed(failure) = &report.outcome else { continue };
            let is_failed_launch = |record: &&Instance| {
                record.state().name() == StateName::Requested && *record.id() == report.instance
            };
            let Some(record) = pass.instances.iter().find(is_failed_launch) else { continue };
            let until = next_successful_launch(passes, record.offering(), report.at);
            periods.entry((record.offering().clone(), until)).or_insert((failure.class, report.at));
        }
    }

    let mut events = Vec::new();
    for ((offering, until), (class, first_refusal)) in periods {
        // Throttling is replayed as a transient error, and a permanent error as a denied launch.
        let error = match class {
            FailureClass::Throttled => FailureClass::Transient,
            FailureClass::Permanent => FailureClass::Denied,
            class => class,
        };
        // The period must have begun when the first launch is tried.
        let begins = first_refusal - Millis::secs(1);
        let lasts = whole_seconds(until.since(begins));
        let refuse = Refuse { when: ONCE, pool: offering.to_string(), labels: Labels::new(), error, lasts };
        events.push((begins, Event::Refuse(refuse)));
    }
    events
}

/// When the offering's next launch that produced a machine was requested. A minute after the last pass if there was
/// none.
fn next_successful_launch(passes: &[&Snapshot], offering: &OfferingId, after: Timestamp) -> Timestamp {
    let requested_at = |record: &Instance| {
        let entered =
            |state| record.history().iter().rfind(|entry| entry.state == state).map(|entry| entry.at);
        // A record reaches `Allocated` only if its launch has produced a machine.
        entered(StateName::Allocated).and(entered(StateName::Requested))
    };
    let records =
        passes.iter().flat_map(|pass| &pass.instances).filter(|record| record.offering() == offering);
    let next = records.filter_map(requested_at).filter(|at| *at > after).min();
    next.unwrap_or_else(|| passes.last().map_or(after, |last| last.now + Millis::secs(60)))
}

/// Events for the machines that got an interruption notice between two passes, or disappeared without Ostler's doing.
fn lost_machines(earlier: &Snapshot, later: &Snapshot) -> Events {
    let mut events = Vec::new();
    for (provider, listing) in &earlier.listings {
        let Ok(earlier_machines) = &listing.result else { continue };
        let Some(Ok(later_machines)) = later.listings.get(provider).map(|listing| &listing.result) else {
            continue;
        };

        for machine in earlier_machines {
            if machine.phase != CloudPhase::Running || machine.notice.is_some() {
                continue;
            }
            let listed_later = later_machines.iter().find(|other| other.id == machine.id);
            let record = later.instances.iter().find(|record| record.state().cloud_id() == Some(&machine.id));
            let is_removed_by_ostler = record.is_none_or(|record| record.state().removal_cause().is_some());
            let pool = machine.offering.to_string();

            if let Some(interruption_at) = listed_later.and_then(|other| other.notice.as_ref()?.at) {
                let notice = whole_seconds(interruption_at.since(later.now));
                let reclaim =
                    Reclaim { when: ONCE, pool, labels: Labels::new(), whole_market: false, notice };
                events.push((later.now, Event::Reclaim(reclaim)));
            } else if listed_later.is_none() && !is_removed_by_ostler {
                let kill = Kill { younger_than: None, when: ONCE, pool, labels: Labels::new() };
                events.push((later.now, Event::Kill(kill)));
            }
        }
    }
    events
}

/// Rounds a duration up to whole seconds, and to at least one.
pub(super) fn whole_seconds(span: Millis) -> Millis {
    Millis::secs(span.0.div_ceil(1000).max(1))
}
