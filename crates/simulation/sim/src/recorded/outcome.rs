//! What a recorded time came to, as it was or as it would have been. Both are counted in the same way.

use super::boots::{between, hours};
use super::history::History;
use super::meter::{MINIMUMS, TiedUp};
use super::prepaid::Charge;
use super::sources::Spending;
use super::trial::Trial;
use crate::score::percentile;
use ostler_model::Millis;
use ostler_savings::{Fleet, Usage};
use ostler_wire::changes::Kind;
use serde::Serialize;
use std::ops::Range;

/// A week has one point for each hour.
const POINTS: u64 = 168;
/// The longest wait has grown much if it is over twice as long, and this much more.
const LONG_WAIT: Millis = Millis::secs(600);

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Outcome {
    /// `None` without prices.
    pub cost: Option<f64>,
    pub node_hours: f64,
    pub core_hours: f64,
    /// The requested resource-hours that ran.
    pub work: Usage,
    /// Nodes that came after the start.
    pub launches: usize,
    /// `None` unless the workload has pods.
    pub evictions: Option<usize>,
    /// How long pods or tasks waited for a node.
    pub wait_mean: Millis,
    pub wait_p50: Millis,
    pub wait_p95: Millis,
    pub wait_max: Millis,
    /// Pods or tasks that never got a node, although there was time for one to come.
    pub unserved: u64,
    /// Those that had nodes, by name.
    pub pools: Vec<PoolOutcome>,
    /// The mean price per hour in equal parts of the recorded time, or without prices the cores.
    pub over_time: Vec<f64>,
    /// Why some of the work waited for long in the simulation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub waiting: Vec<String>,
    /// What keeps Ostler from removing unused capacity, the most expensive first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tied_up: Vec<TiedUp>,
    #[serde(skip)]
    pub(super) spending: Spending,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PoolOutcome {
    pub pool: String,
    pub cost: Option<f64>,
    pub node_hours: f64,
}

/// The time for which one node existed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lease {
    /// By place in the fleet.
    pub(super) offering: usize,
    pub(super) is_launched: bool,
    pub(super) from: Millis,
    pub(super) to: Millis,
    /// For how much of that time it had no work.
    pub(super) idle: Millis,
}

impl Lease {
    pub(super) const fn new(offering: usize, span: Range<Millis>) -> Self {
        Self { offering, is_launched: false, from: span.start, to: span.end, idle: Millis(0) }
    }

    pub(super) const fn length(&self) -> Millis {
        between(self.from, self.to)
    }
}

/// How pods or tasks fared.
#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) waits: Vec<Millis>,
    /// The waits of those that never got a node.
    pub(super) in_vain: Vec<Millis>,
    pub(super) evictions: usize,
    pub(super) usage: Usage,
}

impl Service {
    pub(super) fn add_wait(&mut self, wait: Millis, got_a_node: bool) {
        if got_a_node { self.waits.push(wait) } else { self.in_vain.push(wait) }
    }
}

/// What an hour of the offering adds to [`Outcome::amount`].
pub(super) fn rate(fleet: &Fleet, offering: usize) -> f64 {
    let offering = &fleet.offerings[offering];
    if fleet.has_prices { offering.price.0 as f64 / 1e6 } else { offering.resources.cpus().to_f64() }
}

impl Outcome {
    pub(super) fn new(trial: &Trial<'_>, leases: &[Lease], service: Service) -> Self {
        let Trial { history, fleet, .. } = trial;
        let Service { mut waits, in_vain, evictions, usage } = service;
        let unserved = in_vain.iter().filter(|&&wait| wait > history.timing.patience()).count() as u64;
        waits.extend(in_vain);
        waits.sort_unstable();

        let length = history.length;
        let mut outcome = Self {
            cost: fleet.has_prices.then_some(0.0),
            node_hours: 0.0,
            core_hours: 0.0,
            work: usage,
            launches: leases.iter().filter(|lease| lease.is_launched).count(),
            evictions: (history.kind == Kind::Kubernetes).then_some(evictions),
            wait_mean: Millis(waits.iter().map(|wait| wait.0).sum::<u64>() / waits.len().max(1) as u64),
            wait_p50: percentile(&waits, 50),
            wait_p95: percentile(&waits, 95),
            wait_max: percentile(&waits, 100),
            unserved,
            pools: Vec::new(),
            over_time: vec![0.0; POINTS.min(length.0) as usize],
            waiting: Vec::new(),
            tied_up: Vec::new(),
            spending: Spending::of(fleet, leases),
        };
        for lease in leases {
            outcome.bill(fleet, lease, length);
        }
        for charge in trial.unused_commitments(leases) {
            outcome.spending.idle += charge.rate * hours(between(charge.span.start, charge.span.end));
            outcome.charge(&charge, length);
        }
        outcome
    }

    /// What is compared: the cost, or without prices the core-hours.
    pub fn amount(&self) -> f64 {
        self.cost.unwrap_or(self.core_hours)
    }

    /// Why its bill cannot be compared with the `actual` one, if it cannot.
    pub fn caveat(&self, actual: &Self, history: &History) -> Option<String> {
        // A recording of Polars shows neither the resources nor the waits of queries.
        let shows_waits = history.kind != Kind::Polars;
        let has_grown =
            |wait: Millis, before: Millis, slack: Millis| shows_waits && wait.0 > 2 * before.0 + slack.0;
        let patience = history.timing.patience();

        if let Some(difference) = self.work.difference_from(actual.work) {
            return Some(difference);
        }
        if self.unserved > actual.unserved {
            return Some("not all work would have run".to_owned());
        }

        let waits_longer = has_grown(self.wait_p95, actual.wait_p95, patience)
            || has_grown(self.wait_max, actual.wait_max, LONG_WAIT.max(patience));
        waits_longer.then(|| "work would have waited much longer".to_owned())
    }

    /// Minimums tie up no more than is saved without them, since other things may keep the same nodes.
    pub fn limit_tie_of_minimums(&mut self, saved: f64) {
        for tie in self.tied_up.iter_mut().filter(|tie| tie.by == MINIMUMS) {
            tie.amount = tie.amount.min(saved.max(0.0));
        }
        self.tied_up.sort_by(|a, b| b.amount.total_cmp(&a.amount));
    }

    fn pool(&mut self, name: &str) -> &mut PoolOutcome {
        let place = self.pools.partition_point(|known| known.pool.as_str() < name);
        if self.pools.get(place).is_none_or(|known| known.pool != name) {
            self.pools.insert(place, PoolOutcome { pool: name.to_owned(), cost: None, node_hours: 0.0 });
        }
        &mut self.pools[place]
    }

    fn bill(&mut self, fleet: &Fleet, lease: &Lease, length: Millis) {
        let offering = &fleet.offerings[lease.offering];
        let pool = offering.pool.name.as_str();
        let hours = hours(lease.length());

        self.node_hours += hours;
        self.core_hours += offering.resources.cpus().to_f64() * hours;
        self.pool(pool).node_hours += hours;
        self.charge(&Charge { pool, span: lease.from..lease.to, rate: rate(fleet, lease.offering) }, length);
    }

    fn charge(&mut self, Charge { pool, span, rate }: &Charge<'_>, length: Millis) {
        if let Some(cost) = &mut self.cost {
            let amount = rate * hours(between(span.start, span.end));
            *cost += amount;
            *self.pool(pool).cost.get_or_insert_default() += amount;
        }

        let width = length.0 as f64 / self.over_time.len() as f64;
        for (n, point) in self.over_time.iter_mut().enumerate() {
            let from = (n as f64 * width).max(span.start.0 as f64);
            let to = ((n + 1) as f64 * width).min(span.end.0 as f64);
            *point += rate * (to - from).max(0.0) / width;
        }
    }
}
