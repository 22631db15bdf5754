//! The definitions of Ostler's own Prometheus metrics, whose names begin with `ostler_`.
//!
//! The help texts also appear in `docs/reference/metrics.md`, which is generated from this table.

use super::Kind::{Counter, Gauge, Histogram};
use super::{Metric, Samples, ScrapeData};
use crate::demand::{DemandView, demand_views};
use ostler_model::kube::PodCounts;
use ostler_model::{NodeStatus, Price};
use ostler_planner::{LastLaunch, PoolReport, Reason};
use ostler_wire::NodeStatusLine;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Defines `METRICS`. Each entry is `"name" Kind ["label", …] "help" => function;`, where the function adds the
/// metric's current samples.
macro_rules! metrics {
    ($($name:literal $kind:ident [$($label:literal),*] $help:literal => $samples:expr;)*) => {
        pub(super) const METRICS: &[Metric] = &[$(Metric {
            name: $name, kind: $kind, labels: &[$($label),*], help: $help, samples: $samples,
        }),*];
    };
}

metrics! {
    "ostler_build_info" Gauge ["version"] "Always 1; the version is in the label." => |data, samples| samples.add(&[&data.status.ostler], 1.0);
    "ostler_start_time_seconds" Gauge [] "Start time, in seconds since 1970." => |data, samples| samples.add(&[], seconds(data.status.started_at.0));
    "ostler_passes" Counter [] "Planning passes." => |data, samples| samples.add(&[], data.counters.passes as f64);
    "ostler_passes_failed" Counter [] "Planning passes that failed or whose plan was rejected. Each is a bug in Ostler." => |data, samples| samples.add(&[], data.counters.passes_failed as f64);
    "ostler_plan_seconds" Counter [] "Seconds spent planning." => |data, samples| samples.add(&[], data.counters.plan_seconds);
    "ostler_last_plan_timestamp_seconds" Gauge ["workload"] "Start time of the last plan that took effect, even if it changed nothing. Absent on a standby, and before the first plan." => |data, samples| {
        for workload in &data.status.workloads {
            if let Some(report) = &workload.report {
                samples.add(&[workload.workload.as_str()], seconds(report.at.0));
            }
        }
    };
    "ostler_plan_delay_seconds" Gauge ["workload"] "Seconds for which the workload has been waiting for a plan to take effect. Up to about 30 is normal in an idle cluster. Absent on a standby." => |data, samples| {
        for (workload, delay) in &data.counters.plan_delays {
            samples.add(&[workload], delay.as_secs_f64());
        }
    };
    "ostler_commits" Counter [] "Plans with changes that were committed to the store." => |data, samples| samples.add(&[], data.counters.commits as f64);
    "ostler_commits_refused" Counter [] "Commits that the store rejected." => |data, samples| samples.add(&[], data.counters.commits_refused as f64);
    "ostler_looks_failed" Counter [] "Failed observations of workloads and providers." => |data, samples| samples.add(&[], data.counters.observations_failed as f64);
    "ostler_launches" Counter ["workload", "pool", "outcome"] "Launches by outcome: `requested` from the provider, `refused` by it, `allocated` (the machine was created), `joined` (its node joined the cluster)." => add_launches;
    "ostler_launch_join_seconds" Counter ["workload", "pool"] "Total seconds from launch request to joined node." => |data, samples| {
        for ((workload, pool), count) in &data.counters.launches {
            samples.add(&[workload, pool], count.join_seconds);
        }
    };
    "ostler_removals" Counter ["workload", "pool", "cause"] "Removed nodes by cause." => |data, samples| {
        for ((workload, pool, cause), &count) in &data.counters.removals {
            samples.add(&[workload, pool, cause], count as f64);
        }
    };
    "ostler_terminations" Counter ["workload", "pool", "outcome"] "Terminations by outcome: `done` (the machine is gone), `failed` (an attempt was refused or took too long, and is repeated)." => |data, samples| {
        for (outcome, counts) in [("done", &data.counters.terminated), ("failed", &data.counters.terminations_failed)] {
            for ((workload, pool), &count) in counts {
                samples.add(&[workload, pool, outcome], count as f64);
            }
        }
    };
    "ostler_drains_rejected" Counter ["workload"] "Drains that the cluster rejected because the node was in use again." => |data, samples| {
        for (workload, &count) in &data.counters.drains_rejected {
            samples.add(&[workload], count as f64);
        }
    };
    "ostler_workload_up" Gauge ["workload"] "1 if the last observation of the workload succeeded." => |data, samples| {
        for workload in &data.status.workloads {
            let up = workload.observed_at.is_some() && workload.failure.is_none();
            samples.add(&[workload.workload.as_str()], f64::from(up));
        }
    };
    "ostler_workload_cache_age_seconds" Gauge ["workload", "kind"] "Seconds since the Kubernetes objects of this kind were last known to be current. 0 while their watch is open." => |data, samples| {
        for (workload, ages) in &data.counters.cache_ages {
            for (kind, age) in ages {
                samples.add(&[workload, kind], age.as_secs_f64());
            }
        }
    };
    "ostler_workload_observed_timestamp_seconds" Gauge ["workload"] "Start time of the last observation of the workload." => |data, samples| {
        for workload in &data.status.workloads {
            if let Some(at) = workload.observed_at {
                samples.add(&[workload.workload.as_str()], seconds(at.0));
            }
        }
    };
    "ostler_workload_held" Gauge ["workload", "reason"] "1 while nothing is launched or removed for the workload. The label has the reason code." => |data, samples| {
        for workload in &data.status.workloads {
            if let Some(why) = workload.report.as_ref().and_then(|report| report.hold.clone()) {
                samples.add(&[workload.workload.as_str(), Reason::WorkloadHeld { why }.code()], 1.0);
            }
        }
    };
    "ostler_paused_timestamp_seconds" Gauge ["workload", "scope"] "When an operator paused the workload, while that lasts. The scope is `all` or `disruption`." => |data, samples| {
        for workload in &data.status.workloads {
            if let Some(report) = &workload.report && let Some(at) = report.overrides.paused_at {
                let scope = if report.overrides.paused { "all" } else { "disruption" };
                samples.add(&[workload.workload.as_str(), scope], seconds(at.0));
            }
        }
    };
    "ostler_warning" Gauge ["workload", "reason"] "Number of problems that need attention. The label has the reason code." => |data, samples| {
        for workload in &data.status.workloads {
            let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
            for warning in workload.report.iter().flat_map(|report| &report.warnings) {
                *counts.entry(warning.reason.code()).or_insert(0) += 1;
            }
            for (code, count) in counts {
                samples.add(&[workload.workload.as_str(), code], f64::from(count));
            }
        }
    };
    "ostler_notice" Gauge ["code"] "Number of notices in `ostler status` with this error code." => |data, samples| {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        // A notice ends with its code in brackets, such as `[OSTLER-D025]`.
        let codes = data.status.notices.iter().filter_map(|notice| Some(notice.strip_suffix(']')?.rsplit_once('[')?.1));
        for code in codes.filter(|code| code.starts_with("OSTLER-")) {
            *counts.entry(code).or_insert(0) += 1;
        }
        for (code, count) in counts {
            samples.add(&[code], f64::from(count));
        }
    };
    "ostler_provider_up" Gauge ["provider"] "1 if the provider could list its machines last time." => |data, samples| {
        for provider in &data.status.providers {
            let up = provider.listed_at.is_some() && provider.failure.is_none();
            samples.add(&[provider.provider.as_str()], f64::from(up));
        }
    };
    "ostler_provider_listed_timestamp_seconds" Gauge ["provider"] "Start time of the provider's last listing." => |data, samples| {
        for provider in &data.status.providers {
            if let Some(at) = provider.listed_at {
                samples.add(&[provider.provider.as_str()], seconds(at.0));
            }
        }
    };
    "ostler_provider_machines" Gauge ["provider"] "Machines that the provider lists for Ostler." => |data, samples| {
        for provider in &data.status.providers {
            samples.add(&[provider.provider.as_str()], provider.machines as f64);
        }
    };
    "ostler_machines_unowned" Gauge ["workload"] "Machines with the workload's tags that are left alone, because they may belong to another cluster." => |data, samples| {
        for workload in &data.status.workloads {
            samples.add(&[workload.workload.as_str()], workload.report.as_ref().map_or(0, |report| report.unowned.len()) as f64);
        }
    };
    "ostler_machines_held" Gauge ["workload", "reason"] "Machines that are left alone because Ostler cannot tell whether work runs on them, including those without proof of ownership. The label has the reason code." => |data, samples| add_held_machines(data, samples, |_| 1.0);
    "ostler_machines_held_price_per_hour" Gauge ["workload", "reason"] "What those machines cost in an hour, from the configured prices." => |data, samples| add_held_machines(data, samples, |price| currency_units(price.0));
    "ostler_nodes_overdue" Gauge ["workload", "cause"] "Nodes that are due for removal, and stay for work that would not survive their removal. The label says why they should be removed." => add_overdue_nodes;
    "ostler_nodes_awaiting_renewal" Gauge ["workload", "pool", "reason"] "Kubernetes nodes that are outdated or too old, by what their renewal waits for. Nodes whose renewal a budget of zero forbids do not count." => add_nodes_awaiting_renewal;
    "ostler_pool_machines" Gauge ["workload", "pool", "state"] "Machines of the pool by state, without terminated ones." => |data, samples| {
        for_each_pool(data, |labels, pool| {
            let [workload, name] = labels;
            for (state, &count) in &pool.states {
                samples.add(&[workload, name, state.code()], f64::from(count));
            }
        });
    };
    "ostler_pool_min" Gauge ["workload", "pool"] "Configured minimum of the pool." => |data, samples| for_each_pool(data, |labels, pool| samples.add(&labels, f64::from(pool.min)));
    "ostler_pool_max" Gauge ["workload", "pool"] "Configured maximum of the pool. While a pool with `requirements` is full, each offering is at its maximum." => add_pool_maximums;
    "ostler_pool_backing_off" Gauge ["workload", "pool"] "1 while the pool is backing off after a failure." => |data, samples| {
        for_each_pool(data, |labels, pool| samples.add(&labels, f64::from(pool.backing_off_until.is_some())));
    };
    "ostler_price_per_hour" Gauge ["workload", "pool"] "What the pool's machines cost in an hour, from the configured prices." => |data, samples| {
        for_each_pool(data, |labels, pool| samples.add(&labels, currency_units(crate::hourly_price(pool).0)));
    };
    "ostler_cost" Counter ["workload", "pool"] "What the pool's machines have cost while this replica led, with all of its offerings." => |data, samples| {
        for ((workload, pool), &cost) in &data.counters.costs {
            samples.add(&[workload, pool], currency_units(cost));
        }
    };
    "ostler_last_launch_cost_per_hour" Gauge ["workload"] "What the machines of the last launch for demand cost in an hour." => |data, samples| add_last_launch(data, samples, |last| last.quote.cost);
    "ostler_last_launch_bound_per_hour" Gauge ["workload"] "No machines for the same demand cost less than this; 0 if nothing was proven." => |data, samples| add_last_launch(data, samples, |last| last.quote.lower_bound);
    "ostler_headroom_cost_per_hour" Gauge ["workload"] "What the machines cost in an hour that run or start only as headroom." => |data, samples| {
        for workload in &data.status.workloads {
            if let Some(headroom) = workload.report.as_ref().and_then(|report| report.headroom.as_ref()) {
                samples.add(&[workload.workload.as_str()], currency_units(headroom.price.0));
            }
        }
    };
    "ostler_nodes" Gauge ["workload", "status"] "Nodes as the cluster reports them, without dead ones: `running`, `idle`, `draining`, `drained`, `not_ready` or `unknown`." => |data, samples| {
        for workload in &data.status.workloads {
            for (status, count) in count_by_status(&workload.nodes) {
                samples.add(&[workload.workload.as_str(), status], f64::from(count));
            }
        }
    };
    "ostler_nodes_cordoned" Gauge ["workload"] "Nodes that are marked unschedulable, as by `kubectl cordon`. They also count in `ostler_nodes`." => |data, samples| {
        for workload in &data.status.workloads {
            samples.add(&[workload.workload.as_str()], workload.nodes.iter().filter(|line| line.cordoned).count() as f64);
        }
    };
    "ostler_nodes_unneeded" Gauge ["workload"] "Nodes that nothing needs. They are removed when their timers and budgets allow it." => add_unneeded_nodes;
    "ostler_evictions" Counter ["workload", "outcome"] "Requests to evict a pod: `accepted`, or `refused`, usually because of a PodDisruptionBudget. A refused request is repeated." => |data, samples| {
        for (workload, counts) in &data.counters.pods {
            samples.add(&[workload, "accepted"], counts.evicted as f64);
            samples.add(&[workload, "refused"], counts.evictions_refused as f64);
        }
    };
    "ostler_pod_pending_seconds" Histogram ["workload"] "Seconds from the creation of a pod until it runs, for pods that the scheduler found unschedulable." => add_pending_histogram;
    "ostler_shadow_launches" Counter ["workload", "pool"] "Nodes that Ostler would have launched if it were not in shadow mode." => |data, samples| {
        for ((workload, pool), count) in &data.counters.shadow {
            samples.add(&[workload, pool], count.launches as f64);
        }
    };
    "ostler_shadow_removals" Counter ["workload", "pool"] "Nodes that Ostler would have removed if it were not in shadow mode. Each node counts once." => |data, samples| {
        for ((workload, pool), count) in &data.counters.shadow {
            samples.add(&[workload, pool], count.removals as f64);
        }
    };
    "ostler_shadow_price_per_hour" Gauge ["workload", "nodes"] "In shadow mode, the price of the nodes that run `now`, and of those that `ostler` would run." => |data, samples| {
        for (workload, savings) in &data.counters.savings {
            for (nodes, price) in ["now", "ostler"].into_iter().zip(savings.prices) {
                if let Some(price) = price {
                    samples.add(&[workload, nodes], price);
                }
            }
        }
    };
    "ostler_shadow_cores" Gauge ["workload", "nodes"] "In shadow mode, the allocatable cores of the nodes that run `now`, and of those that `ostler` would run." => |data, samples| {
        for (workload, savings) in &data.counters.savings {
            for (nodes, cores) in ["now", "ostler"].into_iter().zip(savings.cores) {
                samples.add(&[workload, nodes], cores);
            }
        }
    };
    "ostler_demand" Gauge ["workload", "kind"] "Demand by kind: `task` (tasks and actors), `gang` (placement groups), `floor` (`request_resources`), `pod`." => |data, samples| add_demand(data, samples, |view| view.count);
    "ostler_demand_unplaced" Gauge ["workload", "kind"] "Demand that no pool can take at the moment." => |data, samples| add_demand(data, samples, |view| view.unplaced);
    "ostler_faults" Gauge ["workload"] "Inconsistent records that were ignored or corrected." => |data, samples| {
        for workload in &data.status.workloads {
            let faults = workload.report.as_ref().map_or(0, |report| report.faults.len());
            samples.add(&[workload.workload.as_str()], faults as f64);
        }
    };
}

/// For each reason why machines are left alone, adds the sum of `value` over the hourly prices of those machines.
/// `held` machines are Ostler's, but may be running work that it cannot see. `unowned` ones have the workload's tags,
/// but may belong to another cluster.
fn add_held_machines(data: &ScrapeData, samples: &mut Samples, value: fn(Price) -> f64) {
    let unowned_code = Reason::owner_unknown(&[]).code();
    for workload in &data.status.workloads {
        let Some(report) = &workload.report else { continue };
        let mut sums: BTreeMap<&str, f64> = BTreeMap::new();
        for machine in &report.held {
            *sums.entry(machine.reason.code()).or_default() += value(machine.price);
        }
        for machine in &report.unowned {
            *sums.entry(unowned_code).or_default() += value(report.price_of(&machine.offering));
        }

        for (code, sum) in sums {
            samples.add(&[workload.workload.as_str(), code], sum);
        }
    }
}

/// Counts the nodes that should be removed, for example because they have expired, but are kept because their work
/// would not survive that. The counts are by the cause of the removal.
fn add_overdue_nodes(data: &ScrapeData, samples: &mut Samples) {
    for workload in &data.status.workloads {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        for warning in workload.report.iter().flat_map(|report| &report.warnings) {
            if let Reason::Overdue { cause, .. }
            | Reason::OverdueStateful { cause }
            | Reason::OverdueWithQueue { cause }
            | Reason::OverdueWithoutRoom { cause } = warning.reason
            {
                *counts.entry(cause.code()).or_default() += 1;
            }
        }

        for (cause, count) in counts {
            samples.add(&[workload.workload.as_str(), cause], f64::from(count));
        }
    }
}

/// Counts the nodes that are not dead, by the value of the label `status`.
fn count_by_status(nodes: &[NodeStatusLine]) -> BTreeMap<&'static str, u32> {
    // Report zero for the common statuses, so that their time series have no gaps.
    let mut counts = BTreeMap::from(["running", "idle", "draining", "not_ready"].map(|status| (status, 0)));
    for line in nodes {
        let status = match line.node.status {
            NodeStatus::Running => "running",
            NodeStatus::Idle => "idle",
            NodeStatus::Draining => "draining",
            NodeStatus::Drained => "drained",
            NodeStatus::NotReady => "not_ready",
            NodeStatus::Unknown(_) => "unknown",
            NodeStatus::Dead => continue,
        };
        *counts.entry(status).or_default() += 1;
    }
    counts
}

fn add_nodes_awaiting_renewal(data: &ScrapeData, samples: &mut Samples) {
    for workload in &data.status.workloads {
        let Some(report) = &workload.report else { continue };
        let due: BTreeSet<_> = report.pods.iter().flat_map(|pods| &pods.due_for_renewal).collect();

        let mut counts: BTreeMap<(&str, String), u32> = BTreeMap::new();
        for instance in report.instances.iter().filter(|instance| due.contains(&instance.instance)) {
            let reason = instance.reason.as_ref().map_or_else(|| "unknown".to_owned(), specific_code);
            *counts.entry((instance.offering.presumed_pool(), reason)).or_default() += 1;
        }
        for ((pool, reason), count) in counts {
            samples.add(&[workload.workload.as_str(), pool, &reason], f64::from(count));
        }
    }
}

/// The reason's code. For a node that is kept, the name that the API's JSON gives to why it is kept.
fn specific_code(reason: &Reason) -> String {
    if let Reason::NodeKept { why } = reason {
        match serde_json::json!(why) {
            Value::String(name) => return name,
            Value::Object(variant) => return variant.keys().cloned().collect(),
            _ => {}
        }
    }
    reason.code().to_owned()
}

fn add_unneeded_nodes(data: &ScrapeData, samples: &mut Samples) {
    for workload in &data.status.workloads {
        let Some(report) = &workload.report else { continue };
        // The Kubernetes planner counts its unneeded nodes. For other workloads, count those with a removal time.
        let count = match &report.pods {
            Some(pods) => pods.unneeded_nodes,
            None => report.instances.iter().filter(|instance| instance.removal_at.is_some()).count() as u64,
        };
        samples.add(&[workload.workload.as_str()], count as f64);
    }
}

/// Adds the histogram of how long pods were pending, for each Kubernetes workload.
fn add_pending_histogram(data: &ScrapeData, samples: &mut Samples) {
    for (workload, counts) in &data.counters.pods {
        let bounds = PodCounts::WAIT_SECONDS.into_iter().map(f64::from).chain([f64::INFINITY]);
        samples.add_histogram(&[workload], seconds(counts.waited.0), bounds.zip(counts.waits).collect());
    }
}

fn seconds(millis: u64) -> f64 {
    millis as f64 / 1000.0
}

fn currency_units(millionths: u64) -> f64 {
    millionths as f64 / 1_000_000.0
}

fn add_launches(data: &ScrapeData, samples: &mut Samples) {
    for ((workload, pool), count) in &data.counters.launches {
        for (outcome, count) in [
            ("requested", count.requested),
            ("refused", count.refused),
            ("allocated", count.allocated),
            ("joined", count.joined),
        ] {
            samples.add(&[workload, pool, outcome], count as f64);
        }
    }
}

/// Adds one `price` of each workload's last scale-up.
fn add_last_launch(data: &ScrapeData, samples: &mut Samples, price: fn(LastLaunch) -> Price) {
    for workload in &data.status.workloads {
        if let Some(last) = workload.report.as_ref().and_then(|report| report.last_launch) {
            samples.add(&[workload.workload.as_str()], currency_units(price(last).0));
        }
    }
}

/// Calls `visit` for each pool and offering (one kind of machine of a pool), with the values of the labels `workload`
/// and `pool`.
fn for_each_pool(data: &ScrapeData, mut visit: impl FnMut([&str; 2], &PoolReport)) {
    for workload in &data.status.workloads {
        for pool in workload.report.iter().flat_map(|report| &report.pools) {
            visit([workload.workload.as_str(), pool.pool.as_str()], pool);
        }
    }
}

fn add_pool_maximums(data: &ScrapeData, samples: &mut Samples) {
    for workload in &data.status.workloads {
        let Some(report) = &workload.report else { continue };
        for pool in &report.pools {
            samples.add(&[workload.workload.as_str(), pool.pool.as_str()], report.max_of(pool).into());
        }
    }
}

/// Adds the sum of `amount` for each kind of demand. Ray's three kinds are always reported, even if they are zero.
fn add_demand(data: &ScrapeData, samples: &mut Samples, amount: impl Fn(&DemandView) -> u64) {
    for workload in &data.status.workloads {
        let mut sums = BTreeMap::from([("task", 0_u64), ("gang", 0), ("floor", 0)]);
        for view in demand_views(workload) {
            let sum = sums.entry(view.kind).or_default();
            *sum = sum.saturating_add(amount(&view));
        }
        for (kind, sum) in sums {
            samples.add(&[workload.workload.as_str(), kind], sum as f64);
        }
    }
}
