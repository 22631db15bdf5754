//! Ostler's own metrics.

use super::Kind::{Counter, Gauge, Histogram};
use super::{Facts, Metric, Samples};
use crate::view::demand_views;
use ostler_model::kube::PodCounts;
use ostler_model::{NodeStatus, Price};
use ostler_planner::Reason;
use ostler_wire::NodeStatusLine;
use std::collections::BTreeMap;

macro_rules! metrics {
    ($($name:literal $kind:ident [$($label:literal),*] $help:literal => $samples:expr;)*) => {
        pub(super) const METRICS: &[Metric] = &[$(Metric {
            name: $name, kind: $kind, labels: &[$($label),*], help: $help, samples: $samples,
        }),*];
    };
}

metrics! {
    "ostler_build_info" Gauge ["version"] "Always 1; the version is in the label." => |f, s| s.add(&[&f.status.ostler], 1.0);
    "ostler_start_time_seconds" Gauge [] "Start time, in seconds since 1970." => |f, s| s.add(&[], seconds(f.status.started_at.0));
    "ostler_passes" Counter [] "Planning passes." => |f, s| s.add(&[], f.counters.passes as f64);
    "ostler_passes_failed" Counter [] "Planning passes that failed or whose plan was rejected. Each is a bug in Ostler." => |f, s| s.add(&[], f.counters.passes_failed as f64);
    "ostler_plan_seconds" Counter [] "Seconds spent planning." => |f, s| s.add(&[], f.counters.plan_seconds);
    "ostler_last_plan_timestamp_seconds" Gauge ["workload"] "Start time of the last plan that took effect, even if it changed nothing. Absent on a standby, and before the first plan." => |f, s| {
        for workload in &f.status.workloads {
            if let Some(report) = &workload.report {
                s.add(&[workload.workload.as_str()], seconds(report.at.0));
            }
        }
    };
    "ostler_plan_delay_seconds" Gauge ["workload"] "Seconds for which the workload has been waiting for a plan to take effect. Up to about 30 is normal in an idle cluster. Absent on a standby." => |f, s| {
        for (workload, delay) in &f.counters.plan_delays {
            s.add(&[workload], delay.as_secs_f64());
        }
    };
    "ostler_commits" Counter [] "Plans with changes that were committed to the store." => |f, s| s.add(&[], f.counters.commits as f64);
    "ostler_commits_refused" Counter [] "Commits that the store rejected." => |f, s| s.add(&[], f.counters.commits_refused as f64);
    "ostler_looks_failed" Counter [] "Failed observations of workloads and providers." => |f, s| s.add(&[], f.counters.looks_failed as f64);
    "ostler_launches" Counter ["workload", "pool", "outcome"] "Launches by outcome: `requested` from the provider, `refused` by it, `allocated` (the machine was created), `joined` (its node joined the cluster)." => launches;
    "ostler_launch_join_seconds" Counter ["workload", "pool"] "Total seconds from launch request to joined node." => |f, s| {
        for ((workload, pool), count) in &f.counters.launches {
            s.add(&[workload, pool], count.join_seconds);
        }
    };
    "ostler_removals" Counter ["workload", "pool", "cause"] "Removed nodes by cause." => |f, s| {
        for ((workload, pool, cause), &count) in &f.counters.removals {
            s.add(&[workload, pool, cause], count as f64);
        }
    };
    "ostler_terminations" Counter ["workload", "pool", "outcome"] "Terminations by outcome: `done` (the machine is gone), `failed` (an attempt was refused or took too long, and is repeated)." => |f, s| {
        for (outcome, counts) in [("done", &f.counters.terminated), ("failed", &f.counters.terminations_failed)] {
            for ((workload, pool), &count) in counts {
                s.add(&[workload, pool, outcome], count as f64);
            }
        }
    };
    "ostler_drains_rejected" Counter ["workload"] "Drains that the cluster rejected because the node was in use again." => |f, s| {
        for (workload, &count) in &f.counters.drains_rejected {
            s.add(&[workload], count as f64);
        }
    };
    "ostler_workload_up" Gauge ["workload"] "1 if the last observation of the workload succeeded." => |f, s| {
        for workload in &f.status.workloads {
            let up = workload.observed_at.is_some() && workload.failure.is_none();
            s.add(&[workload.workload.as_str()], f64::from(up));
        }
    };
    "ostler_workload_cache_age_seconds" Gauge ["workload", "kind"] "Seconds since the Kubernetes objects of this kind were last known to be current. 0 while their watch is open." => |f, s| {
        for (workload, ages) in &f.counters.ages {
            for (kind, age) in ages {
                s.add(&[workload, kind], age.as_secs_f64());
            }
        }
    };
    "ostler_workload_observed_timestamp_seconds" Gauge ["workload"] "Start time of the last observation of the workload." => |f, s| {
        for workload in &f.status.workloads {
            if let Some(at) = workload.observed_at {
                s.add(&[workload.workload.as_str()], seconds(at.0));
            }
        }
    };
    "ostler_workload_held" Gauge ["workload", "reason"] "1 while nothing is launched or removed for the workload. The label has the reason code." => |f, s| {
        for workload in &f.status.workloads {
            if let Some(why) = workload.report.as_ref().and_then(|report| report.hold.clone()) {
                s.add(&[workload.workload.as_str(), Reason::WorkloadHeld { why }.code()], 1.0);
            }
        }
    };
    "ostler_paused_timestamp_seconds" Gauge ["workload", "scope"] "When an operator paused the workload, while that lasts. The scope is `all` or `disruption`." => |f, s| {
        for workload in &f.status.workloads {
            if let Some(report) = &workload.report && let Some(at) = report.overrides.paused_at {
                let scope = if report.overrides.paused { "all" } else { "disruption" };
                s.add(&[workload.workload.as_str(), scope], seconds(at.0));
            }
        }
    };
    "ostler_warning" Gauge ["workload", "reason"] "Number of problems that need attention. The label has the reason code." => |f, s| {
        for workload in &f.status.workloads {
            let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
            for warning in workload.report.iter().flat_map(|report| &report.warnings) {
                *counts.entry(warning.reason.code()).or_insert(0) += 1;
            }
            for (code, count) in counts {
                s.add(&[workload.workload.as_str(), code], f64::from(count));
            }
        }
    };
    "ostler_notice" Gauge ["code"] "Number of notices in `ostler status` with this error code." => |f, s| {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        let codes = f.status.notices.iter().filter_map(|notice| Some(notice.strip_suffix(']')?.rsplit_once('[')?.1));
        for code in codes.filter(|code| code.starts_with("OSTLER-")) {
            *counts.entry(code).or_insert(0) += 1;
        }
        for (code, count) in counts {
            s.add(&[code], f64::from(count));
        }
    };
    "ostler_provider_up" Gauge ["provider"] "1 if the provider could list its machines last time." => |f, s| {
        for provider in &f.status.providers {
            let up = provider.listed_at.is_some() && provider.failure.is_none();
            s.add(&[provider.provider.as_str()], f64::from(up));
        }
    };
    "ostler_provider_listed_timestamp_seconds" Gauge ["provider"] "Start time of the provider's last listing." => |f, s| {
        for provider in &f.status.providers {
            if let Some(at) = provider.listed_at {
                s.add(&[provider.provider.as_str()], seconds(at.0));
            }
        }
    };
    "ostler_provider_machines" Gauge ["provider"] "Machines that the provider lists for Ostler." => |f, s| {
        for provider in &f.status.providers {
            s.add(&[provider.provider.as_str()], provider.machines as f64);
        }
    };
    "ostler_machines_unowned" Gauge ["workload"] "Machines with the workload's tags that are left alone, because they may belong to another cluster." => |f, s| {
        for workload in &f.status.workloads {
            s.add(&[workload.workload.as_str()], workload.report.as_ref().map_or(0, |report| report.unowned.len()) as f64);
        }
    };
    "ostler_machines_held" Gauge ["workload", "reason"] "Machines that are left alone because Ostler cannot tell whether work runs on them, including those without proof of ownership. The label has the reason code." => |f, s| held(f, s, |_| 1.0);
    "ostler_machines_held_price_per_hour" Gauge ["workload", "reason"] "What those machines cost in an hour, from the configured prices." => |f, s| held(f, s, |price| price.0 as f64 / 1_000_000.0);
    "ostler_nodes_overdue" Gauge ["workload", "cause"] "Nodes that are due for removal, and stay for work that would not survive their removal. The label says why they should be removed." => overdue;
    "ostler_pool_machines" Gauge ["workload", "pool", "state"] "Machines of the pool by state, without terminated ones." => |f, s| {
        pools(f, s, |s, names, pool| {
            for (state, &count) in &pool.states {
                s.add(&[names[0], names[1], state.code()], f64::from(count));
            }
        });
    };
    "ostler_pool_min" Gauge ["workload", "pool"] "Configured minimum of the pool." => |f, s| pools(f, s, |s, names, pool| s.add(&names, f64::from(pool.min)));
    "ostler_pool_max" Gauge ["workload", "pool"] "Configured maximum of the pool. While a pool with `requirements` is full, each offering is at its maximum." => maximums;
    "ostler_pool_backing_off" Gauge ["workload", "pool"] "1 while the pool is backing off after a failure." => |f, s| {
        pools(f, s, |s, names, pool| s.add(&names, f64::from(pool.backing_off_until.is_some())));
    };
    "ostler_price_per_hour" Gauge ["workload", "pool"] "What the pool's machines cost in an hour, from the configured prices." => |f, s| {
        pools(f, s, |s, names, pool| s.add(&names, crate::hourly_price(pool).0 as f64 / 1_000_000.0));
    };
    "ostler_cost" Counter ["workload", "pool"] "What the pool's machines have cost while this replica led, with all of its offerings." => |f, s| {
        for ((workload, pool), &cost) in &f.counters.costs {
            s.add(&[workload, pool], cost as f64 / 1_000_000.0);
        }
    };
    "ostler_last_launch_cost_per_hour" Gauge ["workload"] "What the machines of the last launch for demand cost in an hour." => |f, s| last_launch(f, s, |last| last.quote.cost);
    "ostler_last_launch_bound_per_hour" Gauge ["workload"] "No machines for the same demand cost less than this; 0 if nothing was proven." => |f, s| last_launch(f, s, |last| last.quote.bound);
    "ostler_headroom_cost_per_hour" Gauge ["workload"] "What the machines cost in an hour that run or start only as headroom." => |f, s| {
        for workload in &f.status.workloads {
            if let Some(headroom) = workload.report.as_ref().and_then(|report| report.headroom.as_ref()) {
                s.add(&[workload.workload.as_str()], headroom.price.0 as f64 / 1_000_000.0);
            }
        }
    };
    "ostler_nodes" Gauge ["workload", "status"] "Nodes as the cluster reports them, without dead ones: `running`, `idle`, `draining`, `drained`, `not_ready` or `unknown`." => |f, s| {
        for workload in &f.status.workloads {
            for (status, count) in by_status(&workload.nodes) {
                s.add(&[workload.workload.as_str(), status], f64::from(count));
            }
        }
    };
    "ostler_nodes_cordoned" Gauge ["workload"] "Nodes that are marked unschedulable, as by `kubectl cordon`. They also count in `ostler_nodes`." => |f, s| {
        for workload in &f.status.workloads {
            s.add(&[workload.workload.as_str()], workload.nodes.iter().filter(|line| line.cordoned).count() as f64);
        }
    };
    "ostler_nodes_unneeded" Gauge ["workload"] "Nodes that nothing needs. They are removed when their timers and budgets allow it." => unneeded;
    "ostler_evictions" Counter ["workload", "outcome"] "Requests to evict a pod: `accepted`, or `refused`, usually because of a PodDisruptionBudget. A refused request is repeated." => |f, s| {
        for (workload, counts) in &f.counters.pods {
            s.add(&[workload, "accepted"], counts.evicted as f64);
            s.add(&[workload, "refused"], counts.evictions_refused as f64);
        }
    };
    "ostler_pod_pending_seconds" Histogram ["workload"] "Seconds from the creation of a pod until it runs, for pods that the scheduler found unschedulable." => waits;
    "ostler_shadow_launches" Counter ["workload", "pool"] "Nodes that Ostler would have launched if it were not in shadow mode." => |f, s| {
        for ((workload, pool), count) in &f.counters.shadow {
            s.add(&[workload, pool], count.launches as f64);
        }
    };
    "ostler_shadow_removals" Counter ["workload", "pool"] "Nodes that Ostler would have removed if it were not in shadow mode. Each node counts once." => |f, s| {
        for ((workload, pool), count) in &f.counters.shadow {
            s.add(&[workload, pool], count.removals as f64);
        }
    };
    "ostler_shadow_price_per_hour" Gauge ["workload", "nodes"] "In shadow mode, the price of the nodes that run `now`, and of those that `ostler` would run." => |f, s| {
        for (workload, savings) in &f.counters.savings {
            for (nodes, price) in ["now", "ostler"].into_iter().zip(savings.prices) {
                price.into_iter().for_each(|price| s.add(&[workload, nodes], price));
            }
        }
    };
    "ostler_shadow_cores" Gauge ["workload", "nodes"] "In shadow mode, the allocatable cores of the nodes that run `now`, and of those that `ostler` would run." => |f, s| {
        for (workload, savings) in &f.counters.savings {
            ["now", "ostler"].into_iter().zip(savings.cores).for_each(|(nodes, cores)| s.add(&[workload, nodes], cores));
        }
    };
    "ostler_demand" Gauge ["workload", "kind"] "Demand by kind: `task` (tasks and actors), `gang` (placement groups), `floor` (`request_resources`), `pod`." => |f, s| demand(f, s, |view| view.count);
    "ostler_demand_unplaced" Gauge ["workload", "kind"] "Demand that no pool can take at the moment." => |f, s| demand(f, s, |view| view.unplaced);
    "ostler_faults" Gauge ["workload"] "Inconsistent records that were ignored or corrected." => |f, s| {
        for workload in &f.status.workloads {
            let faults = workload.report.as_ref().map_or(0, |report| report.faults.len());
            s.add(&[workload.workload.as_str()], faults as f64);
        }
    };
}

/// Adds up a value of each machine that is left alone, by reason.
fn held(facts: &Facts, samples: &mut Samples, value: fn(Price) -> f64) {
    for workload in &facts.status.workloads {
        let Some(report) = &workload.report else { continue };
        let unowned = Reason::owner_unknown(&[]).code();
        let unowned = report.unowned.iter().map(|one| (unowned, report.price_of(&one.pool)));
        let mut sums: BTreeMap<&str, f64> = BTreeMap::new();
        for (code, price) in report.held.iter().map(|one| (one.reason.code(), one.price)).chain(unowned) {
            *sums.entry(code).or_default() += value(price);
        }
        for (code, sum) in sums {
            samples.add(&[workload.workload.as_str(), code], sum);
        }
    }
}

fn overdue(facts: &Facts, samples: &mut Samples) {
    for workload in &facts.status.workloads {
        let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
        for warning in workload.report.iter().flat_map(|report| &report.warnings) {
            if let Reason::Overdue { cause, .. } | Reason::OverdueStateful { cause } = warning.reason {
                *counts.entry(cause.code()).or_default() += 1;
            }
        }

        for (cause, count) in counts {
            samples.add(&[workload.workload.as_str(), cause], f64::from(count));
        }
    }
}

fn by_status(nodes: &[NodeStatusLine]) -> BTreeMap<&'static str, u32> {
    // A status without nodes is a zero, not a gap.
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

fn unneeded(facts: &Facts, samples: &mut Samples) {
    for workload in &facts.status.workloads {
        let Some(report) = &workload.report else { continue };
        let idle = || report.instances.iter().filter(|one| one.goes_at.is_some()).count() as u64;
        let count = report.pods.as_ref().map_or_else(idle, |pods| pods.unneeded_nodes);
        samples.add(&[workload.workload.as_str()], count as f64);
    }
}

fn waits(facts: &Facts, samples: &mut Samples) {
    for (workload, counts) in &facts.counters.pods {
        let bounds = PodCounts::WAIT_SECONDS.into_iter().map(f64::from).chain([f64::INFINITY]);
        samples.add_histogram(&[workload], seconds(counts.waited.0), bounds.zip(counts.waits).collect());
    }
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

fn launches(facts: &Facts, samples: &mut Samples) {
    for ((workload, pool), count) in &facts.counters.launches {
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

fn last_launch(
    facts: &Facts,
    samples: &mut Samples,
    price: fn(ostler_planner::LastLaunch) -> ostler_model::Price,
) {
    for workload in &facts.status.workloads {
        if let Some(last) = workload.report.as_ref().and_then(|report| report.last_launch) {
            samples.add(&[workload.workload.as_str()], price(last).0 as f64 / 1_000_000.0);
        }
    }
}

fn pools(
    facts: &Facts,
    samples: &mut Samples,
    add: impl Fn(&mut Samples, [&str; 2], &ostler_planner::PoolReport),
) {
    for workload in &facts.status.workloads {
        for pool in workload.report.iter().flat_map(|report| &report.pools) {
            add(samples, [workload.workload.as_str(), pool.pool.as_str()], pool);
        }
    }
}

fn maximums(facts: &Facts, samples: &mut Samples) {
    for workload in &facts.status.workloads {
        let Some(report) = &workload.report else { continue };
        for pool in &report.pools {
            samples.add(&[workload.workload.as_str(), pool.pool.as_str()], report.max_of(pool).into());
        }
    }
}

fn demand(facts: &Facts, samples: &mut Samples, amount: impl Fn(&crate::view::DemandView) -> u64) {
    for workload in &facts.status.workloads {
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
