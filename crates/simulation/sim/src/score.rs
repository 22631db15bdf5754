//! What a scenario came to, in numbers.

use crate::cluster::{AnyCluster, Progress, Request};
use crate::kube::Spending;
use crate::world::{START, World};
use ostler_model::{Millis, Price};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;

/// The score of one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Score {
    /// The virtual time that it took.
    pub simulated: Millis,
    /// Requests (tasks, placement groups, pods, queries) that were served.
    pub served: u64,
    /// Requests that still wait.
    pub waiting: u64,
    /// Polars queries among the served ones that a real scheduler would have given up by then.
    pub timed_out: u64,
    /// How long requests waited in the mean; those that still wait count until the end.
    pub wait_mean: Millis,
    /// Half of the requests waited for less than this.
    pub wait_p50: Millis,
    /// 95 of 100 did.
    pub wait_p95: Millis,
    /// The longest wait.
    pub wait_max: Millis,
    /// Machines that were made.
    pub machines: u64,
    /// Seconds of machines that existed, added up.
    pub machine_seconds: u64,
    /// What they cost.
    pub cost: Price,
    /// What the cheapest fractions of machines would have cost that have the resources of the running pods. No autoscaler
    /// can reach it. `None` unless all workloads are Kubernetes clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub floor: Option<Price>,
    /// Where the money went. `None` unless all workloads are Kubernetes clusters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spending: Option<Spending<Price>>,
    /// Pods that Ostler evicted.
    pub evictions: u64,
    /// The same by cause: `removal` or `replacement` if it was to save money, or else why the node had to be removed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub evictions_by_cause: BTreeMap<String, u64>,
    /// How much of the machines was in use, in percent; zero unless [`World::measure_use`] is set.
    pub utilization: u64,
    /// Requests that failed since Ostler ended their machine.
    pub failures_by_us: u64,
    /// Requests that failed for another reason.
    pub failures_by_world: u64,
}

const HOUR: u128 = 3_600_000;

impl Score {
    /// The score of a world as it is.
    pub fn of(world: &World) -> Self {
        let sites = || world.sites.values();
        let requests: Vec<Request> = sites().flat_map(|site| site.cluster.served(world.now)).collect();
        let mut waits: Vec<Millis> = requests.iter().map(|request| request.waited).collect();
        waits.sort_unstable();
        let killed = || sites().flat_map(|site| site.cluster.killed());
        let failures =
            |by_us: bool| killed().filter(|one| one.by_us.is_some() == by_us).map(|one| one.work).sum();
        let waiting = requests.iter().filter(|request| request.progress == Progress::Waiting).count() as u64;
        let clusters = || sites().filter_map(|site| site.cluster.kube());
        let spent = |price_ms: u128| Price(u64::try_from(price_ms / HOUR).unwrap_or(u64::MAX));
        let (is_kubernetes, spending) = (clusters().count() == world.sites.len(), world.tally.spending_ms);
        let mut evictions_by_cause = BTreeMap::new();
        for (cause, count) in clusters().flat_map(|cluster| &cluster.evictions_by_cause) {
            *evictions_by_cause.entry(cause.clone()).or_default() += count;
        }

        Self {
            simulated: world.now.since(START),
            served: requests.len() as u64 - waiting,
            waiting,
            timed_out: sites()
                .map(
                    |site| {
                        if let AnyCluster::Polars(polars) = &site.cluster { polars.timed_out() } else { 0 }
                    },
                )
                .sum(),
            wait_mean: Millis(waits.iter().map(|wait| wait.0).sum::<u64>() / waits.len().max(1) as u64),
            wait_p50: percentile(&waits, 50),
            wait_p95: percentile(&waits, 95),
            wait_max: percentile(&waits, 100),
            machines: world.tally.machines,
            machine_seconds: world.tally.machine_ms / 1000,
            cost: spent(world.tally.cost_ms),
            floor: is_kubernetes.then(|| spent(world.tally.floor_ms)),
            spending: is_kubernetes.then(|| spending.with(spending, |part, _| spent(part))),
            evictions: clusters().map(|cluster| cluster.evictions as u64).sum(),
            evictions_by_cause,
            utilization: world.tally.used / world.tally.machine_ms.max(1) / 10,
            failures_by_us: failures(true),
            failures_by_world: failures(false),
        }
    }

    /// With enough digits for a short scenario.
    pub fn rounded_cost(&self) -> String {
        rounded(self.cost)
    }
}

fn rounded(price: Price) -> String {
    let price = price.0 as f64 / 1e6;
    if price < 1.0 { format!("{price:.4}") } else { format!("{price:.2}") }
}

/// The smallest value that `percent` of all are not above; zero of none.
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
                writeln!(f, "floor      {}, which the machines cost {times:.2} times", rounded(floor))?;
            }
            if let Some(spending) = self.spending.filter(|_| !self.cost.is_zero()) {
                writeln!(f, "spent on   {spending}")?;
            }
            writeln!(f, "evictions  {}", self.evictions)?;
            let causes: Vec<String> =
                self.evictions_by_cause.iter().map(|(cause, count)| format!("{cause} {count}")).collect();
            if !causes.is_empty() {
                writeln!(f, "by cause   {}", causes.join(", "))?;
            }
        }
        writeln!(f, "failures   {} by Ostler, {} by others", self.failures_by_us, self.failures_by_world)
    }
}
