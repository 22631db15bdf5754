//! Converts a [`Policy`], the planner's settings for one cluster, back to the YAML settings of that workload in a
//! scenario file of the simulator. The pools are written elsewhere. What a scenario cannot express is added to
//! `left_out`, a list of phrases for the user.

use super::LeftOut;
use super::values::{
    add_window, format_duration, format_timeout, price_to_json, resources_to_json, without_empty,
};
use ostler_model::kube::{CostPolicy, DrainBudget, DrainRules, KubePolicy, NodeAllowance, RepairPolicy};
use ostler_model::{AutoHeadroom, PolarsPolicy, Policy, RayPolicy, Timeouts, WorkloadLimits, WorkloadPolicy};
use serde_json::{Map, Value as Json, json};

/// All settings of the workload, including those that have their default value.
pub(super) fn settings(policy: &Policy, left_out: &mut LeftOut) -> Json {
    let Policy {
        workload,
        max_workers,
        limits,
        max_spot_share,
        auto_headroom,
        upscaling_speed_percent,
        max_concurrent_launches,
        replace_outdated,
        availability_recovery,
        launch_backoff,
        launch_backoff_max,
        drain_grace,
        timeouts,
        // These are written with each pool.
        schedule: _,
        start_timeouts: _,
        // Frequent retries of a pool that is out of capacity are on unless `launch_backoff` is written.
        probes_shortages: _,
        // The time of an installation is part of each pool's `boot`.
        install: _,
        self_joining_offerings: _,
        // These are not settings. They follow from the providers and from `ostler down`.
        ownership: _,
        shutdown: _,
    } = policy;
    let Timeouts {
        request,
        request_retries,
        allocate,
        install,
        drain_request,
        terminate,
        node_missing,
        warn,
    } = *timeouts;

    // Each kind of workload has its own names for these settings, and does not have all of them. The launch settings go
    // under `policy` for Ray, and at the top level otherwise.
    let mut settings;
    let launch_section = match workload {
        WorkloadPolicy::Ray(ray_policy) => {
            settings = ray_settings(ray_policy, left_out);
            let section = &mut settings["policy"];
            section["max_workers"] = json!(max_workers);
            if *upscaling_speed_percent != Policy::NO_SPEED_LIMIT {
                section["upscaling_speed"] = json!(f64::from(*upscaling_speed_percent) / 100.0);
            }
            section["replace_outdated"] = json!(replace_outdated);
            section["availability_recovery"] = json!(format_duration(*availability_recovery));
            section["drain_grace"] = json!(format_duration(*drain_grace));
            section["timeouts"] = json!({
                "request": format_duration(request),
                "request_retries": request_retries,
                "allocate": format_duration(allocate),
                "install": format_duration(install),
                "drain_request": format_duration(drain_request),
                "terminate": format_duration(terminate),
                "node_missing": format_duration(node_missing),
                "warn": format_duration(warn),
            });
            section
        }
        WorkloadPolicy::Kubernetes(kube_policy) => {
            settings = kubernetes_settings(kube_policy, left_out);
            settings["max_nodes"] = json!(max_workers);
            settings["replace_outdated"] = json!(replace_outdated);
            settings["drain"] = json!({ "timeout": format_duration(*drain_grace) });
            settings["launch_timeout"] = json!(format_duration(request));
            settings["node_timeout"] = json!(format_duration(allocate));
            settings["terminate_timeout"] = json!(format_duration(terminate));
            &mut settings
        }
        WorkloadPolicy::Polars(polars_policy) => {
            settings = polars_settings(polars_policy, left_out);
            settings["max_workers"] = json!(max_workers);
            settings["launch_timeout"] = json!(format_duration(request));
            settings["terminate_timeout"] = json!(format_duration(terminate));
            settings["ready"] = json!({ "start_deadline": format_duration(allocate), "lost_after": format_duration(node_missing) });
            &mut settings
        }
    };
    launch_section["max_concurrent_launches"] = json!(max_concurrent_launches);
    launch_section["launch_backoff"] = json!(format_duration(*launch_backoff));
    launch_section["launch_backoff_max"] = json!(format_duration(*launch_backoff_max));

    settings["limits"] = json!(limits.as_ref().map(limits_settings));
    settings["max_spot_share"] = json!(max_spot_share);
    if let Some(AutoHeadroom { used_every }) = *auto_headroom {
        settings["headroom"] = json!({ "used_every": format_duration(used_every) });
    }
    settings
}

fn ray_settings(policy: &RayPolicy, left_out: &mut LeftOut) -> Json {
    let RayPolicy {
        scoring,
        idle_timeout,
        pending_idle_timeout,
        removes_unneeded_on_join,
        consolidate,
        conserve_gpu,
        not_taken_after,
        hosts_per_slice,
        idle_stop,
        shadow,
        // These are written with each pool.
        reserved: _,
        headroom: _,
        // A simulated cluster has a head of its own.
        head_pool: _,
    } = policy;
    if !hosts_per_slice.is_empty() {
        left_out.insert("slices of several hosts; each host comes and goes by itself here");
    }
    if idle_stop.is_some() {
        left_out.insert("`idle_stop`");
    }

    // By default, a node that was not needed for most of its boot is removed when it joins. Writing
    // `pending_idle_timeout` at all turns that off.
    let pending_idle_timeout =
        if *removes_unneeded_on_join { None } else { Some(format_timeout(*pending_idle_timeout)) };

    json!({
        "shadow": shadow,
        "consolidate": consolidate,
        "policy": {
            "scoring": scoring,
            "idle_timeout": format_timeout(*idle_timeout),
            "pending_idle_timeout": pending_idle_timeout,
            "conserve_gpu": conserve_gpu,
            "not_taken_after": format_duration(*not_taken_after),
        },
    })
}

fn polars_settings(policy: &PolarsPolicy, left_out: &mut LeftOut) -> Json {
    let PolarsPolicy { untargetable_offerings, shadow } = policy;
    // These are the offerings whose provider cannot terminate a particular machine.
    if !untargetable_offerings.is_empty() {
        left_out.insert("that a provider chooses by itself which machine it terminates");
    }
    json!({ "shadow": shadow })
}

fn kubernetes_settings(policy: &KubePolicy, left_out: &mut LeftOut) -> Json {
    let KubePolicy {
        expander,
        cost,
        utilization_threshold_percent,
        unneeded,
        empty,
        unready,
        ok_unready,
        max_unready_percent,
        delay_after_add,
        delay_after_failure,
        new_pod_delay,
        buy_for_preferences,
        scale_down,
        consolidate,
        close,
        deletion_costs,
        min_saving_percent,
        takes_small_savings,
        move_cost,
        while_pending,
        pending_hold,
        not_taken_retry,
        node_settle,
        drain_budgets: budgets,
        drain,
        repair,
        schedulers,
        serves_all_schedulers: _,
        limit_origins: _,
        expendable_below,
        filters_off,
        shadow,
        // These are written with each pool.
        headroom: _,
        pools: _,
        // Only Ostler's own benchmarks disable planner rules, so this is not a setting.
        ablated_rules: _,
    } = policy;
    // The motive, which is why a node is drained, is not a setting. It is determined for each drain.
    let DrainRules { evict_local_storage, evict_empty_dir, evict_uncontrolled, let_jobs_finish, motive: _ } =
        drain;
    let RepairPolicy { devices, conditions, after, max_broken_percent } = repair;

    let mut named_budgets = Map::new();
    for (number, budget) in (1..).zip(budgets) {
        named_budgets.insert(format!("budget-{number}"), budget_settings(budget, left_out));
    }

    // The default of `empty` depends on whether `unneeded` is written. Write `empty` only if it differs from that
    // default.
    let defaults = KubePolicy::default();
    let empty = empty.unwrap_or(*unneeded);
    let implied_empty = match defaults.empty {
        Some(default) if *unneeded == defaults.unneeded => default,
        _ => *unneeded,
    };
    let empty = if empty == implied_empty { None } else { Some(format_duration(empty)) };

    // By default, a smaller saving suffices to replace a node that has been too expensive for long. Writing
    // `min_saving` at all turns that off.
    let min_saving = if *takes_small_savings { None } else { Some(min_saving_percent) };

    json!({
        "shadow": shadow,
        "expander": expander,
        "cost": cost_settings(cost),
        "scale_down": {
            "enabled": scale_down,
            "utilization_threshold": utilization_threshold_percent,
            "unneeded": format_duration(*unneeded),
            "empty": empty,
            "close": close,
            "unready": format_duration(*unready),
            "max_unready": max_unready_percent,
            "ok_unready": ok_unready,
            "delay_after_add": format_duration(*delay_after_add),
            "delay_after_failure": format_duration(*delay_after_failure),
            "consolidate": consolidate,
            "min_saving": min_saving,
            "move_cost": format_duration(*move_cost),
            "while_pending": while_pending,
            "pending_hold": format_duration(*pending_hold),
            "local_storage": evict_local_storage,
            "empty_dir": evict_empty_dir,
            "deletion_costs": deletion_costs,
            "uncontrolled": evict_uncontrolled,
            "let_jobs_finish": let_jobs_finish,
            "budgets": named_budgets,
        },
        "repair": {
            "devices": devices,
            "conditions": conditions,
            "after": format_duration(*after),
            "max_broken": max_broken_percent,
        },
        "schedulers": schedulers,
        "filters_off": filters_off,
        "expendable_below": expendable_below,
        "new_pod_delay": format_duration(*new_pod_delay),
        "buy_for_preferences": buy_for_preferences,
        "node_settle": format_duration(*node_settle),
        "not_taken_retry": format_duration(*not_taken_retry),
    })
}

fn cost_settings(cost: &CostPolicy) -> Json {
    let CostPolicy { search, per_node, per_interruption, per_move, lifetime, max_share } = cost;
    json!({
        "search": format_duration(*search),
        "per_node": price_to_json(*per_node),
        "per_interruption": price_to_json(*per_interruption),
        "per_move": price_to_json(*per_move),
        "lifetime": format_duration(*lifetime),
        "max_share": max_share,
    })
}

fn budget_settings(budget: &DrainBudget, left_out: &mut LeftOut) -> Json {
    let DrainBudget { nodes, per, reasons, windows, within, labels } = budget;
    let nodes = match nodes {
        NodeAllowance::Count(count) => json!(count),
        NodeAllowance::Percent(percent) => json!(format!("{percent}%")),
    };
    let reasons: Vec<&str> = reasons.iter().map(|reason| reason.name()).collect();

    let mut section = json!({
        "nodes": nodes,
        "per": per,
        "labels": labels,
        "reasons": reasons,
        "within": within.map(format_duration),
    });
    if let Some(window) = windows.first() {
        add_window(&mut section, window);
    }
    if windows.len() > 1 {
        left_out.insert("all windows of a budget but the first");
    }
    without_empty(section)
}

fn limits_settings(limits: &WorkloadLimits) -> Json {
    let WorkloadLimits { resources, per_hour, per_month, reserve } = limits;
    without_empty(json!({
        "resources": resources_to_json(resources),
        "per_hour": per_hour.map(price_to_json),
        "per_month": per_month.map(price_to_json),
        "reserve": format_duration(*reserve),
    }))
}
