//! The [`Outcome`] of a recorded period: its bill, its work and its waits. A comparison has two *sides*, the recording
//! of a real cluster and its replay under Ostler, and both are billed here. The [`Fleet`] lists their offerings, which
//! are the kinds of machine with their prices.

use super::case::ReplayCase;
use super::history::History;
use super::meter::{MINIMUMS, UnusedCapacity};
use super::prepaid::Charge;
use super::savings_sources::Spending;
use super::timing::{hours, time_between};
use crate::score::percentile;
use ostler_model::Millis;
use ostler_savings::{Fleet, Usage};
use ostler_wire::changes::Kind;
use serde::Serialize;
use std::ops::Range;

/// The number of points in [`Outcome::over_time`]. A week has one for each hour.
const POINTS: u64 = 168;
/// The longest simulated wait counts as much longer than the recorded one if it exceeds twice that wait by at least
/// this much.
const LONG_WAIT: Millis = Millis::secs(600);

/// One side of a comparison, as `ostler savings --from --format json` writes it.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Outcome {
    /// `None` if no prices are known.
    pub cost: Option<f64>,
    pub node_hours: f64,
    pub core_hours: f64,
    /// The requested resource-hours that ran.
    pub work: Usage,
    /// The number of nodes that were launched after the start.
    pub launches: usize,
    /// `None` unless the workload is Kubernetes.
    pub evictions: Option<usize>,
    /// How long pods or tasks waited for a node.
    pub wait_mean: Millis,
    pub wait_p50: Millis,
    pub wait_p95: Millis,
    pub wait_max: Millis,
    /// The number of pods or tasks that never got a node, although there was time to launch one.
    pub unserved: u64,
    /// The pools that had nodes, sorted by name.
    pub pools: Vec<PoolOutcome>,
    /// The mean hourly price in equal parts of the recorded time, or the mean number of cores if no prices are known.
    pub over_time: Vec<f64>,
    /// Why some of the work waited for long in the simulation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<String>,
    /// What keeps Ostler from removing unused capacity, the most expensive first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tied_up: Vec<UnusedCapacity>,
    /// The bill split into idle and busy nodes, from which the sources of a saving are computed.
    #[serde(skip)]
    pub(super) spending: Spending,
}

/// One pool's part of an [`Outcome`].
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PoolOutcome {
    pub pool: String,
    pub cost: Option<f64>,
    pub node_hours: f64,
}

/// The period for which one node is billed.
#[derive(Debug, Clone, Copy)]
pub(super) struct BilledSpan {
    /// The index of the node's offering in the fleet.
    pub(super) offering: usize,
    /// Whether the node was launched after the start.
    pub(super) is_launched: bool,
    pub(super) from: Millis,
    pub(super) to: Millis,
    /// For how much of the period the node had no work.
    pub(super) idle: Millis,
}

impl BilledSpan {
    pub(super) const fn new(offering: usize, span: Range<Millis>) -> Self {
        Self { offering, is_launched: false, from: span.start, to: span.end, idle: Millis(0) }
    }

    pub(super) const fn length(&self) -> Millis {
        time_between(self.from, self.to)
    }
}

/// How much work ran, how long it waited, and how often it was evicted.
#[derive(Debug, Default)]
pub(super) struct WorkStats {
    /// The waits of the pods or tasks that got a node.
    pub(super) waits: Vec<Millis>,
    /// The waits of the pods or tasks that never got a node.
    pub(super) unserved_waits: Vec<Millis>,
    pub(super) evictions: usize,
    /// The requested resource-hours that ran.
    pub(super) usage: Usage,
}

impl WorkStats {
    pub(super) fn add_wait(&mut self, wait: Millis, got_a_node: bool) {
        if got_a_node { self.waits.push(wait) } else { self.unserved_waits.push(wait) }
    }
}

/// What an hour of the offering adds to [`Outcome::amount`]: its price, or its cores if no prices are known.
pub(super) fn hourly_rate(fleet: &Fleet, offering: usize) -> f64 {
    let offering = &fleet.offerings[offering];
    if fleet.has_prices { offering.price.0 as f64 / 1e6 } else { offering.resources.cpus().to_f64() }
}

impl Outcome {
    /// Bills the spans and the unused prepaid machines, and summarizes the waits.
    pub(super) fn new(case: &ReplayCase<'_>, spans: &[BilledSpan], stats: WorkStats) -> Self {
        let ReplayCase { history, fleet, .. } = case;
        let WorkStats { mut waits, unserved_waits, evictions, usage } = stats;
        let unserved =
            unserved_waits.iter().filter(|&&wait| wait > history.timing.longest_launch_wait()).count() as u64;
        waits.extend(unserved_waits);
        waits.sort_unstable();

        let length = history.length;
        let mut outcome = Self {
            cost: if fleet.has_prices { Some(0.0) } else { None },
            node_hours: 0.0,
            core_hours: 0.0,
            work: usage,
            launches: spans.iter().filter(|billed| billed.is_launched).count(),
            evictions: if history.kind == Kind::Kubernetes { Some(evictions) } else { None },
            wait_mean: Millis(waits.iter().map(|wait| wait.0).sum::<u64>() / waits.len().max(1) as u64),
            wait_p50: percentile(&waits, 50),
            wait_p95: percentile(&waits, 95),
            wait_max: percentile(&waits, 100),
            unserved,
            pools: Vec::new(),
            over_time: vec![0.0; POINTS.min(length.0) as usize],
            waiting: Vec::new(),
            tied_up: Vec::new(),
            spending: Spending::new(fleet, spans),
        };
        for billed in spans {
            outcome.bill(fleet, billed, length);
        }
        for charge in case.unused_commitments(spans) {
            outcome.spending.idle += charge.rate * hours(time_between(charge.span.start, charge.span.end));
            outcome.charge(&charge, length);
        }
        outcome
    }

    /// The figure by which outcomes are compared: the cost, or the core-hours if no prices are known.
    pub fn amount(&self) -> f64 {
        self.cost.unwrap_or(self.core_hours)
    }

    /// Why this simulated bill cannot be compared with the `actual` one. `None` if it can.
    pub fn caveat(&self, actual: &Self, history: &History) -> Option<String> {
        // A recording of Polars shows neither the resources nor the waits of queries.
        let shows_waits = history.kind != Kind::Polars;
        // For example, with a slack of 2 minutes, a recorded wait of 1 minute may grow to 4.
        let has_grown =
            |wait: Millis, before: Millis, slack: Millis| shows_waits && wait.0 > 2 * before.0 + slack.0;
        let launch_wait = history.timing.longest_launch_wait();

        if let Some(difference) = self.work.difference_from(actual.work) {
            return Some(difference);
        }
        if self.unserved > actual.unserved {
            return Some("not all work would have run".to_owned());
        }

        let waits_longer = has_grown(self.wait_p95, actual.wait_p95, launch_wait)
            || has_grown(self.wait_max, actual.wait_max, LONG_WAIT.max(launch_wait));
        waits_longer.then(|| "work would have waited much longer".to_owned())
    }

    /// Limits the amount in `tied_up` that is attributed to the pools' minimum sizes to what a replay without them has
    /// `saved`. That can be less, because something else may keep the same nodes.
    pub fn limit_cost_of_minimums(&mut self, saved: f64) {
        for entry in self.tied_up.iter_mut().filter(|entry| entry.by == MINIMUMS) {
            entry.amount = entry.amount.min(saved.max(0.0));
        }
        self.tied_up.sort_by(|a, b| b.amount.total_cmp(&a.amount));
    }

    /// The entry of the named pool, which is inserted in order if it is new.
    fn pool_entry(&mut self, name: &str) -> &mut PoolOutcome {
        let index = self.pools.partition_point(|known| known.pool.as_str() < name);
        if self.pools.get(index).is_none_or(|known| known.pool != name) {
            self.pools.insert(index, PoolOutcome { pool: name.to_owned(), cost: None, node_hours: 0.0 });
        }
        &mut self.pools[index]
    }

    /// Adds the hours and the cost of one node. `length` is that of the whole recording.
    fn bill(&mut self, fleet: &Fleet, billed: &BilledSpan, length: Millis) {
        let offering = &fleet.offerings[billed.offering];
        let pool = offering.pool.name.as_str();
        let hours = hours(billed.length());

        self.node_hours += hours;
        self.core_hours += offering.resources.cpus().to_f64() * hours;
        self.pool_entry(pool).node_hours += hours;
        self.charge(
            &Charge { pool, span: billed.from..billed.to, rate: hourly_rate(fleet, billed.offering) },
            length,
        );
    }

    /// Adds a charge to the total, to its pool, and to the points of `over_time` that it overlaps.
    fn charge(&mut self, Charge { pool, span, rate }: &Charge<'_>, length: Millis) {
        if let Some(cost) = &mut self.cost {
            let amount = rate * hours(time_between(span.start, span.end));
            *cost += amount;
            *self.pool_entry(pool).cost.get_or_insert_default() += amount;
        }

        // Each point is the mean rate over its part of the recording, so a charge that covers half of the part adds
        // half of its rate.
        let part_ms = length.0 as f64 / self.over_time.len() as f64;
        for (part, point) in self.over_time.iter_mut().enumerate() {
            let overlap_start = (part as f64 * part_ms).max(span.start.0 as f64);
            let overlap_end = ((part + 1) as f64 * part_ms).min(span.end.0 as f64);
            let overlap_ms = (overlap_end - overlap_start).max(0.0);
            *point += rate * overlap_ms / part_ms;
        }
    }
}
