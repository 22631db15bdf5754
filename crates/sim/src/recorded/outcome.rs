//! What a recorded time came to, as it was or as it would have been. Both are counted in the same way.

use super::boots::between;
use super::history::History;
use crate::score::percentile;
use ostler_model::Millis;
use ostler_savings::Fleet;
use serde::Serialize;
use std::collections::BTreeSet;

/// A week has one point for each hour.
const POINTS: u64 = 168;
/// Work that never got a node is unserved if it waited for this long, and for two boots. Other work was only short-lived.
const PATIENCE: Millis = Millis::secs(10);
const HOUR: f64 = 3_600_000.0;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Outcome {
    /// `None` without prices.
    pub cost: Option<f64>,
    pub node_hours: f64,
    pub core_hours: f64,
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
    /// The offerings of the nodes that came.
    #[serde(skip)]
    pub(super) launched: BTreeSet<usize>,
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
    pub(super) is_initial: bool,
    pub(super) from: Millis,
    pub(super) to: Millis,
}

/// How pods or tasks fared.
#[derive(Debug, Default)]
pub(super) struct Service {
    pub(super) waits: Vec<Millis>,
    /// The waits of those that never got a node.
    pub(super) in_vain: Vec<Millis>,
    pub(super) evictions: Option<usize>,
}

impl Outcome {
    pub(super) fn new(history: &History, fleet: &Fleet, leases: &[Lease], service: Service) -> Self {
        let Service { mut waits, in_vain, evictions } = service;
        let patience = Millis(PATIENCE.0 + 2 * history.timing.start().0);
        let unserved = in_vain.iter().filter(|&&wait| wait > patience).count() as u64;
        waits.extend(in_vain);
        waits.sort_unstable();

        let length = history.length;
        let new = || leases.iter().filter(|lease| !lease.is_initial);
        let mut outcome = Self {
            cost: fleet.has_prices.then_some(0.0),
            node_hours: 0.0,
            core_hours: 0.0,
            launches: new().count(),
            evictions,
            wait_mean: Millis(waits.iter().map(|wait| wait.0).sum::<u64>() / waits.len().max(1) as u64),
            wait_p50: percentile(&waits, 50),
            wait_p95: percentile(&waits, 95),
            wait_max: percentile(&waits, 100),
            unserved,
            pools: Vec::new(),
            over_time: vec![0.0; POINTS.min(length.0) as usize],
            launched: new().map(|lease| lease.offering).collect(),
        };
        for lease in leases {
            outcome.bill(fleet, lease, length);
        }
        outcome
    }

    /// What is compared: the cost, or without prices the core-hours.
    pub fn amount(&self) -> f64 {
        self.cost.unwrap_or(self.core_hours)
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
        let hours = between(lease.from, lease.to).0 as f64 / HOUR;
        let cores = offering.resources.cpus().to_f64();
        let price = fleet.has_prices.then_some(offering.price.0 as f64 / 1e6);
        let add_cost = |sum: Option<f64>| price.map(|price| sum.unwrap_or_default() + price * hours);

        self.cost = add_cost(self.cost);
        self.node_hours += hours;
        self.core_hours += cores * hours;

        let pool = self.pool(offering.pool.name.as_str());
        pool.cost = add_cost(pool.cost);
        pool.node_hours += hours;

        let width = length.0 as f64 / self.over_time.len() as f64;
        for (n, point) in self.over_time.iter_mut().enumerate() {
            let from = (n as f64 * width).max(lease.from.0 as f64);
            let to = ((n + 1) as f64 * width).min(lease.to.0 as f64);
            *point += price.unwrap_or(cores) * (to - from).max(0.0) / width;
        }
    }
}
