//! Prometheus metrics with the names and labels of Ray's own autoscaler (as of Ray 2.60.0), so that existing dashboards
//! keep working for Ray workloads.
//!
//! Metrics without a counterpart in Ostler are omitted: updater threads, resets, and the histograms of Ray's loop.

use super::Kind::{Counter, Gauge};
use super::{Metric, Samples, ScrapeData};
use crate::read_model::LaunchCount;
use ostler_lifecycle::StateName;
use ostler_model::Resources;
use ostler_planner::PoolReport;
use ostler_wire::WorkloadStatus;

/// The states that Ray counts as pending.
const PENDING: &[StateName] =
    &[StateName::Queued, StateName::Requested, StateName::Allocated, StateName::Installing];
/// The states that Ray counts as active.
const ACTIVE: &[StateName] = &[StateName::Running, StateName::DrainRequested, StateName::Draining];
/// The states that Ray 2.60.0 counts as recently failed. Ray's metric really counts the machines being terminated.
const FAILED: &[StateName] = &[StateName::Terminating];

pub(super) const METRICS: &[Metric] = &[
    Metric {
        name: "autoscaler_pending_nodes",
        kind: Gauge,
        labels: &["NodeType", "SessionName"],
        help: "Nodes that are queued, requested, allocated or installing.",
        samples: |data, samples| add_node_counts(data, samples, PENDING),
    },
    Metric {
        name: "autoscaler_active_nodes",
        kind: Gauge,
        labels: &["NodeType", "SessionName"],
        help: "Running nodes, including those being drained.",
        samples: |data, samples| add_node_counts(data, samples, ACTIVE),
    },
    Metric {
        name: "autoscaler_recently_failed_nodes",
        kind: Gauge,
        labels: &["NodeType", "SessionName"],
        help: "Nodes whose machines are being terminated (the definition of Ray 2.60.0).",
        samples: |data, samples| add_node_counts(data, samples, FAILED),
    },
    Metric {
        name: "autoscaler_running_workers",
        kind: Gauge,
        labels: &["SessionName"],
        help: "Worker nodes that Ray reports as running.",
        samples: |data, samples| {
            for workload in ray_clusters(data) {
                let workers =
                    workload.nodes.iter().filter(|line| !line.node.head && line.node.status.is_up()).count();
                samples.add(&[&workload.session], workers as f64);
            }
        },
    },
    Metric {
        name: "autoscaler_cluster_resources",
        kind: Gauge,
        labels: &["resource", "SessionName"],
        help: "Logical resources of running nodes.",
        samples: |data, samples| {
            for workload in ray_clusters(data) {
                let mut sum = Resources::default();
                for line in workload.nodes.iter().filter(|line| line.node.status.is_up()) {
                    sum.add(&line.node.total);
                }
                add_resources(samples, workload, &sum);
            }
        },
    },
    Metric {
        name: "autoscaler_pending_resources",
        kind: Gauge,
        labels: &["resource", "SessionName"],
        help: "Logical resources of pending nodes.",
        samples: |data, samples| {
            for workload in ray_clusters(data) {
                let mut sum = Resources::default();
                for pool in pools(workload) {
                    let count = u64::from(count_machines(pool, PENDING));
                    sum.add(
                        &pool
                            .resources
                            .iter()
                            .map(|(name, amount)| (name.clone(), amount.times(count)))
                            .collect(),
                    );
                }
                add_resources(samples, workload, &sum);
            }
        },
    },
    Metric {
        name: "autoscaler_started_nodes",
        kind: Counter,
        labels: &["SessionName"],
        help: "Nodes that joined since Ostler started.",
        samples: |data, samples| add_launch_counts(data, samples, |count| count.joined),
    },
    Metric {
        name: "autoscaler_failed_create_nodes",
        kind: Counter,
        labels: &["SessionName"],
        help: "Launches that the provider refused since Ostler started.",
        samples: |data, samples| add_launch_counts(data, samples, |count| count.refused),
    },
    Metric {
        name: "autoscaler_stopped_nodes",
        kind: Counter,
        labels: &["SessionName"],
        help: "Nodes removed since Ostler started.",
        samples: |data, samples| {
            for workload in ray_clusters(data) {
                let name = workload.workload.as_str();
                let removals = data.counters.removals.iter().filter(|((workload, ..), _)| workload == name);
                samples.add(&[&workload.session], removals.map(|(_, &count)| count).sum::<u64>() as f64);
            }
        },
    },
];

/// The Ray workloads that have been observed. The session name is the only label that tells clusters apart, so only
/// the first workload with each session is included.
fn ray_clusters(data: &ScrapeData) -> Vec<&WorkloadStatus> {
    let workloads = &data.status.workloads;
    let mut selected = Vec::new();
    for (index, workload) in workloads.iter().enumerate() {
        let is_duplicate = workloads[..index].iter().any(|earlier| earlier.session == workload.session);
        if workload.kind == "ray" && !workload.session.is_empty() && !is_duplicate {
            selected.push(workload);
        }
    }
    selected
}

/// The latest plan's report on each of the cluster's node types.
fn pools(workload: &WorkloadStatus) -> impl Iterator<Item = &PoolReport> {
    workload.report.iter().flat_map(|report| &report.pools)
}

fn count_machines(pool: &PoolReport, states: &[StateName]) -> u32 {
    states.iter().filter_map(|state| pool.states.get(state)).sum()
}

/// Adds the number of machines in `states` for each node type.
fn add_node_counts(data: &ScrapeData, samples: &mut Samples, states: &[StateName]) {
    for workload in ray_clusters(data) {
        for pool in pools(workload) {
            let count = f64::from(count_machines(pool, states));
            samples.add(&[pool.pool.as_str(), &workload.session], count);
        }
    }
}

/// Adds one field of the launch counters for each cluster, summed over its node types.
fn add_launch_counts(data: &ScrapeData, samples: &mut Samples, field: fn(&LaunchCount) -> u64) {
    for workload in ray_clusters(data) {
        let name = workload.workload.as_str();
        let launches = data.counters.launches.iter().filter(|((workload, _), _)| workload == name);
        samples.add(&[&workload.session], launches.map(|(_, count)| field(count)).sum::<u64>() as f64);
    }
}

/// Adds one sample for each resource in `sum`, except for the `node:ADDRESS` resources that identify Ray's nodes.
fn add_resources(samples: &mut Samples, workload: &WorkloadStatus, sum: &Resources) {
    for (name, amount) in sum.iter().filter(|(name, _)| !name.starts_with("node:")) {
        samples.add(&[name, &workload.session], amount.to_f64());
    }
}
