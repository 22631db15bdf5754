//! The statistics of a run that `ostler sim` prints: waiting times, cost, evictions and failures.

use crate::cluster::{AnyCluster, Progress, RequestStats};
use crate::environment::{Environment, START};
use crate::kube::Spending;
use ostler_model::{Millis, Price};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The statistics of one run. A request is a Ray task, a placement group, a pod or a Polars query.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Score {
    /// The length of the run in simulated time.
    pub simulated: Millis,
    /// Requests that have started.
    pub served: u64,
    /// Requests that are still pending.
    pub waiting: u64,
    /// Served Polars queries that waited so long that a real scheduler would have failed them.
    pub timed_out: u64,
    /// The mean time for which requests were pending. A request that is still pending counts until the end of the run.
    pub wait_mean: Millis,
    pub wait_p50: Millis,
    pub wait_p95: Millis,
    pub wait_max: Millis,
    /// The number of machines launched.
    pub machines: u64,
    /// The summed lifetimes of all machines.
    pub machine_seconds: u64,
    /// The total cost of all machines.
    pub cost: Price,
    /// A lower bound on the cost: the cheapest fractions of machines that have the resources of the running pods. No
    /// autoscaler can reach it. `None` unless all workloads are Kubernetes clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub floor: Option<Price>,
    /// The cost by category. `None` unless all workloads are Kubernetes clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spending: Option<Spending<Price>>,
    /// The number of pods that Ostler evicted.
    pub evictions: u64,
    /// The evictions by cause: `removal` or `replacement` for consolidation, otherwise the node's removal cause.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub evictions_by_cause: BTreeMap<String, u64>,
    /// The mean utilization of the machines, in percent. Zero unless [`Environment::measures_utilization`] is set.
    pub utilization: u64,
    /// Requests that failed because Ostler terminated their machine.
    #[serde(rename = "failures_by_us")]
    pub failures_by_ostler: u64,
    /// Requests that failed for another reason, such as a spot interruption.
    #[serde(rename = "failures_by_world")]
    pub other_failures: u64,
}

const MS_PER_HOUR: u128 = 3_600_000;

impl Score {
    /// Computes the statistics of the run so far.
    pub fn from_environment(env: &Environment) -> Self {
        let requests: Vec<RequestStats> = env
            .workloads
            .values()
            .flat_map(|workload_env| workload_env.cluster.request_stats(env.now))
            .collect();
        let waiting = requests.iter().filter(|request| request.progress == Progress::Waiting).count() as u64;
        let mut waits: Vec<Millis> = requests.iter().map(|request| request.waited).collect();
        waits.sort_unstable();

        let mut failures_by_ostler = 0;
        let mut other_failures = 0;
        for loss in env.workloads.values().flat_map(|workload_env| workload_env.cluster.lost_work()) {
            if loss.ostler_cause.is_some() {
                failures_by_ostler += loss.count;
            } else {
                other_failures += loss.count;
            }
        }

        let mut timed_out = 0;
        let mut evictions = 0;
        let mut evictions_by_cause = BTreeMap::new();
        for workload_env in env.workloads.values() {
            match &workload_env.cluster {
                AnyCluster::Polars(polars) => timed_out += polars.late_query_count(),
                AnyCluster::Kube(kube) => {
                    evictions += kube.evictions as u64;
                    for (cause, count) in &kube.evictions_by_cause {
                        *evictions_by_cause.entry(cause.clone()).or_default() += count;
                    }
                }
                AnyCluster::Ray(_) => {}
            }
        }

        let mut floor = None;
        let mut spending = None;
        if env.workloads.values().all(|workload_env| workload_env.cluster.kube().is_some()) {
            let totals = env.totals.spending_ms;
            floor = Some(to_cost(env.totals.floor_ms));
            spending = Some(totals.zip_with(totals, |total, _| to_cost(total)));
        }

        Self {
            simulated: env.now.since(START),
            served: requests.len() as u64 - waiting,
            waiting,
            timed_out,
            wait_mean: Millis(waits.iter().map(|wait| wait.0).sum::<u64>() / waits.len().max(1) as u64),
            wait_p50: percentile(&waits, 50),
            wait_p95: percentile(&waits, 95),
            wait_max: percentile(&waits, 100),
            machines: env.totals.machines,
            machine_seconds: env.totals.machine_ms / 1000,
            cost: to_cost(env.totals.cost_ms),
            floor,
            spending,
            evictions,
            evictions_by_cause,
            // Dividing by 10 turns thousandths into percent.
            utilization: env.totals.used_capacity_ms / env.totals.machine_ms.max(1) / 10,
            failures_by_ostler,
            other_failures,
        }
    }

    /// The cost with two decimals, or with four if it is below 1, as in short scenarios.
    pub fn rounded_cost(&self) -> String {
        format_price(self.cost)
    }
}

/// Converts an hourly price times milliseconds into a cost.
fn to_cost(price_ms: u128) -> Price {
    Price(u64::try_from(price_ms / MS_PER_HOUR).unwrap_or(u64::MAX))
}

/// Formats a price, which is stored in millionths of the currency unit.
fn format_price(price: Price) -> String {
    let price = price.0 as f64 / 1e6;
    if price < 1.0 { format!("{price:.4}") } else { format!("{price:.2}") }
}

/// The nearest-rank percentile of sorted values, or zero if there are none.
pub(crate) fn percentile(sorted: &[Millis], percent: usize) -> Millis {
    let rank = (sorted.len() * percent).div_ceil(100);
    sorted.get(rank.saturating_sub(1)).copied().unwrap_or_default()
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "simulated  {}", self.simulated)?;
        writeln!(f, "requests   {} served, {} waiting", self.served, self.waiting)?;
        let Self { wait_mean, wait_p50, wait_p95, wait_max, .. } = self;
        writeln!(f, "wait       median {wait_p50}, p95 {wait_p95}, max {wait_max}, mean {wait_mean}")?;
        writeln!(
            f,
            "machines   {} launched, {} machine-seconds, cost {}",
            self.machines,
            self.machine_seconds,
            self.rounded_cost()
        )?;
        if let Some(floor) = self.floor {
            if !floor.is_zero() {
                let times = self.cost.0 as f64 / floor.0 as f64;
                writeln!(f, "floor      {}, which the machines cost {times:.2} times", format_price(floor))?;
            }
            if let Some(spending) = self.spending
                && !self.cost.is_zero()
            {
                writeln!(f, "spent on   {spending}")?;
            }
            writeln!(f, "evictions  {}", self.evictions)?;
            let causes: Vec<String> =
                self.evictions_by_cause.iter().map(|(cause, count)| format!("{cause} {count}")).collect();
            if !causes.is_empty() {
                writeln!(f, "by cause   {}", causes.join(", "))?;
            }
        }
        writeln!(f, "failures   {} by Ostler, {} by others", self.failures_by_ostler, self.other_failures)
    }
}
