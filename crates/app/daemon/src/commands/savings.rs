//! What a Kubernetes cluster would cost under Ostler: once for `ostler savings`, and again and again in shadow mode.

use crate::clock::now;
use crate::commands::pricing::Pricing;
use crate::error::DaemonError;
use crate::run::sources::first_look;
use crate::status::status_store::StatusStore;
use ostler_config::{WorkloadConfig, WorkloadKind};
use ostler_console::{Counters, ShadowSavings};
use ostler_model::WorkloadId;
use ostler_savings::{Question, Savings};
use ostler_workload_kubernetes::KubernetesWorkload;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

const ESTIMATE_WITHIN: Duration = Duration::from_secs(30);
/// A shadow pauses for at least this long between two estimates, and for so many times as long as the last one took.
const PAUSE: (Duration, u32) = (Duration::from_secs(5), 50);

/// Reads the cluster of a Kubernetes workload once, and changes nothing in it.
///
/// # Errors
/// [`DaemonError::Unusable`] if it is of another kind, or cannot be observed.
pub async fn observe_cluster(config: &WorkloadConfig) -> Result<Question, DaemonError> {
    let unusable = |why: String| DaemonError::Unusable(format!("cannot read the cluster: {why}"));
    let WorkloadKind::Kubernetes(kind) = &config.kind else {
        return Err(unusable("it is not Kubernetes".to_owned()));
    };
    let workload = KubernetesWorkload::start(crate::clients::kubernetes::client(config, kind));
    let workload = workload.map_err(|error| unusable(error.to_string()))?;
    let state = first_look(&workload).await.map_err(|failure| unusable(failure.message))?;
    Ok(question(config, state.cluster.unwrap_or_default()))
}

pub(crate) fn question(config: &WorkloadConfig, cluster: Arc<ostler_model::kube::Cluster>) -> Question {
    let pools = config.offerings.iter().map(|one| one.offering.clone()).collect();
    Question {
        now: now(),
        cluster,
        policy: config.policy.clone(),
        offerings: pools,
        members: BTreeMap::new(),
        is_converted: false,
    }
}

/// Estimates the savings of every workload in shadow mode, until the result is dropped.
pub(crate) fn follow(status: Arc<StatusStore>) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            let begun = Instant::now();
            let config = status.connections.config();
            for workload in config.iter().flat_map(|all| &all.workloads).filter(|one| one.policy.is_shadow())
            {
                let Some(question) = status.savings_question(workload) else { continue };
                let pricing = Pricing::of(None, workload);
                let (sender, result) = oneshot::channel();
                // The runtime would wait for a blocking task when Ostler stops, but not for a thread.
                std::thread::spawn(move || drop(sender.send(pricing.estimate(question, ESTIMATE_WITHIN))));
                if let Ok(savings) = result.await {
                    status.estimated(&workload.id, &savings);
                }
            }
            tokio::time::sleep(PAUSE.0.max(begun.elapsed() * PAUSE.1)).await;
        }
    });
    task
}

/// The estimates of one workload since the start.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// When the last one was made, and its prices now and under Ostler.
    last: Option<(Instant, [f64; 2])>,
    /// What both sides have cost since the first.
    spent: [f64; 2],
    /// What `ostler status` shows.
    pub(crate) lines: Vec<String>,
}

impl History {
    pub(crate) fn add(
        &mut self,
        counters: &mut Counters,
        workload: &WorkloadId,
        savings: &Savings,
        at: Instant,
    ) {
        if let Some((then, prices)) = self.last {
            let hours = at.duration_since(then).as_secs_f64() / 3600.0;
            self.spent = [0, 1].map(|side| self.spent[side] + prices[side] * hours);
        }
        let sides = [savings.now, savings.headline()];
        self.last = savings.now.price.zip(savings.headline().price).map(|prices| (at, prices.into()));
        // With all nodes left out, there is no price to report.
        let is_known = savings.now.nodes > 0 || savings.left_out.is_empty();
        let figures = ShadowSavings {
            prices: sides.map(|side| side.price.filter(|_| is_known)),
            cores: sides.map(|side| side.cpu),
        };
        counters.savings.insert(workload.to_string(), figures);
        self.lines = Vec::from_iter((savings.now.nodes > 0).then(|| savings.summary()));
        self.lines.extend(savings.additions());
        if self.spent[0] >= 0.01 {
            self.lines.push(format!(
                "Since Ostler started, they have cost {:.2}; with Ostler {:.2}",
                self.spent[0], self.spent[1]
            ));
        }
        self.lines.extend(savings.omissions());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_savings::Size;

    #[test]
    fn each_estimate_counts_until_the_next() {
        let (mut history, mut counters, start) = (History::default(), Counters::default(), Instant::now());
        for (hours, now, ostler) in [(0, 10.0, 6.0), (2, 4.0, 4.0), (3, 8.0, 2.0)] {
            let size = |price| Size { nodes: 2, price: Some(price), ..Size::default() };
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
