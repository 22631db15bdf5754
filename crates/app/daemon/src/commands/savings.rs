//! Estimates what a Kubernetes cluster would cost under Ostler. `ostler savings` does that once. In shadow mode, where
//! Ostler only observes a cluster that another autoscaler scales, a background task repeats the estimate, and `ostler
//! status` and the metrics show the results.

mod offerings;

pub use offerings::offerings_for_estimate;

use crate::clock::now;
use crate::commands::pricing::Pricing;
use crate::error::DaemonError;
use crate::status::status_store::StatusStore;
use crate::timeouts::observe_once;
use ostler_config::{WorkloadConfig, WorkloadKind};
use ostler_console::{Counters, ShadowSavings};
use ostler_model::WorkloadId;
use ostler_savings::{Savings, SavingsInput};
use ostler_workload_kubernetes::KubernetesWorkload;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The time limit of one estimate in shadow mode.
const ESTIMATE_TIME_LIMIT: Duration = Duration::from_secs(30);
/// The least pause between two rounds of estimates in shadow mode.
const PAUSE_MIN: Duration = Duration::from_secs(5);
/// The pause is also at least this many times as long as the last round took, so estimates use about 2% of one core at
/// most.
const PAUSE_FACTOR: u32 = 50;

/// Observes the cluster of a Kubernetes workload once, over a read-only connection. Returns the input for an estimate.
///
/// # Errors
/// [`DaemonError::Unusable`] if the workload is of another kind, or cannot be observed.
pub async fn observe_cluster(config: &WorkloadConfig) -> Result<SavingsInput, DaemonError> {
    let unusable = |why: String| DaemonError::Unusable(format!("cannot read the cluster: {why}"));
    let WorkloadKind::Kubernetes(kind) = &config.kind else {
        return Err(unusable("it is not Kubernetes".to_owned()));
    };
    let workload = KubernetesWorkload::start(crate::clients::kubernetes::client_config(config, kind))
        .map_err(|error| unusable(error.to_string()))?;
    let state = observe_once(&workload).await.map_err(|failure| unusable(failure.message))?;
    Ok(estimate_input(config, state.cluster.unwrap_or_default()))
}

/// The input for an estimate of `cluster` under a workload's configuration. `members`, which maps nodes to offerings
/// (the configured kinds of machine), is left empty, so the estimate matches nodes by their labels and size.
pub(crate) fn estimate_input(
    config: &WorkloadConfig,
    cluster: Arc<ostler_model::kube::Cluster>,
) -> SavingsInput {
    SavingsInput {
        now: now(),
        offerings: offerings_for_estimate(config, &cluster),
        cluster,
        policy: config.policy.clone(),
        members: BTreeMap::new(),
        is_converted: false,
    }
}

/// Starts a task that keeps estimating the savings of every workload in shadow mode. Dropping the result stops the
/// task.
pub(crate) fn spawn_estimator(status: Arc<StatusStore>) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            let start = Instant::now();
            let config = status.connections.config();
            for workload in config.iter().flat_map(|config| &config.workloads) {
                if workload.policy.is_shadow() {
                    estimate_workload(&status, workload).await;
                }
            }
            tokio::time::sleep(PAUSE_MIN.max(start.elapsed() * PAUSE_FACTOR)).await;
        }
    });
    task
}

/// Estimates the savings of one workload, if it has been observed and planned, and records the result in the status.
async fn estimate_workload(status: &StatusStore, workload: &WorkloadConfig) {
    let Some(input) = status.savings_input(workload) else { return };
    let pricing = Pricing::for_workload(None, workload);

    // Use a plain thread, because the runtime would wait for a blocking task when Ostler stops.
    let (sender, result) = oneshot::channel();
    std::thread::spawn(move || drop(sender.send(pricing.estimate(input, ESTIMATE_TIME_LIMIT))));
    if let Ok(savings) = result.await {
        status.record_savings(&workload.id, &savings);
    }
}

/// An amount of money for the cluster as it is, and for the cluster as it would be under Ostler.
#[derive(Debug, Clone, Copy, Default)]
struct Comparison {
    actual: f64,
    with_ostler: f64,
}

/// The hourly prices that one estimate has found, and when it was made.
#[derive(Debug, Clone, Copy)]
struct HourlyPrices {
    prices: Comparison,
    at: Instant,
}

/// Accumulates the estimates of one workload since Ostler started.
#[derive(Debug, Default)]
pub(crate) struct SavingsHistory {
    /// `None` before the first estimate, and if the latest one could not price both sides.
    latest: Option<HourlyPrices>,
    /// The total cost since the first estimate.
    total_cost: Comparison,
    /// The summary that `ostler status` shows.
    pub(crate) lines: Vec<String>,
}

impl SavingsHistory {
    /// Adds an estimate that was made at `at`, and updates the summary and the metrics in `counters`.
    pub(crate) fn add(
        &mut self,
        counters: &mut Counters,
        workload: &WorkloadId,
        savings: &Savings,
        at: Instant,
    ) {
        // The prices of the previous estimate apply until now.
        if let Some(previous) = self.latest {
            let hours = at.duration_since(previous.at).as_secs_f64() / 3600.0;
            self.total_cost.actual += previous.prices.actual * hours;
            self.total_cost.with_ostler += previous.prices.with_ostler * hours;
        }
        let actual = savings.now;
        // The headline is the result if only the autoscaler changes, and no pod moves to spot or Arm machines.
        let with_ostler = savings.headline();
        self.latest = match (actual.price, with_ostler.price) {
            (Some(actual), Some(with_ostler)) => {
                Some(HourlyPrices { prices: Comparison { actual, with_ostler }, at })
            }
            _ => None,
        };

        // If the estimate had to leave out every node, there is no price to export.
        let has_prices = actual.nodes > 0 || savings.left_out.is_empty();
        let metrics = ShadowSavings {
            prices: if has_prices { [actual.price, with_ostler.price] } else { [None, None] },
            cores: [actual.cpu, with_ostler.cpu],
        };
        counters.savings.insert(workload.to_string(), metrics);

        self.lines.clear();
        if actual.nodes > 0 {
            self.lines.push(savings.summary());
        }
        self.lines.extend(savings.additions());
        if self.total_cost.actual >= 0.01 {
            self.lines.push(format!(
                "Since Ostler started, they have cost {:.2}; with Ostler {:.2}",
                self.total_cost.actual, self.total_cost.with_ostler
            ));
        }
        self.lines.extend(savings.omissions());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_savings::NodeTotals;

    #[test]
    fn each_estimate_counts_until_the_next() {
        let (mut history, mut counters, start) =
            (SavingsHistory::default(), Counters::default(), Instant::now());
        for (hours, now, ostler) in [(0, 10.0, 6.0), (2, 4.0, 4.0), (3, 8.0, 2.0)] {
            let size = |price| NodeTotals { nodes: 2, price: Some(price), ..NodeTotals::default() };
            let savings = Savings { now: size(now), ostler: size(ostler), ..Savings::default() };
            history.add(&mut counters, &"prod".into(), &savings, start + Duration::from_secs(hours * 3600));
        }
        let lines = [
            "Now 8.00 per hour for 2 nodes; with Ostler 2.00 for 2 nodes (75% less)",
            "Since Ostler started, they have cost 24.00; with Ostler 16.00",
        ];
        assert_eq!(history.lines, lines);
    }
}
