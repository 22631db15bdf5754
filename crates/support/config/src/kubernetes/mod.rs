//! Kubernetes workloads (clusters whose nodes Ostler scales) in `ostler.yaml`. [`settings`] declares their settings.
//! [`build_workload`] validates them, and converts them to the planner's [`Policy`] and to a list of offerings, one for
//! each kind of machine in each pool.

mod cost;
mod pools;
mod repair;
mod rules;
mod settings;

pub(crate) use pools::add_nodes_pseudo_resource;
pub(crate) use settings::Kubernetes;
pub use settings::{DeploymentName, KubeConnection, KubernetesConfig, LeaseConfig};

use crate::configuration::{WorkloadConfig, WorkloadKind};
use crate::pools::{retries_capacity_errors_periodically, warn_if_minimums_exceed_max};
use crate::providers::Providers;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::{headroom, limits, schedule};
use ostler_model::kube::{DrainBudget, DrainRules, KubePolicy, PODS, PoolHeadroom};
use ostler_model::{
    Millis, Offering, Policy, PoolRef, Quantity, Resources, Timeouts, WorkloadId, WorkloadPolicy,
};
use settings::{Budget, NodePool};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Validates the settings of a Kubernetes workload, and converts them. Problems are reported through `cursor`, which
/// points at the workload's section. A pool whose `requirements` select instance types gets its real offerings later.
pub(crate) fn build_workload(
    id: WorkloadId,
    settings: Kubernetes,
    cursor: &Cursor<'_>,
    providers: &Providers,
) -> WorkloadConfig {
    let pools_cursor = cursor.key("pools");
    let mut offerings = Vec::new();
    for (name, pool) in &settings.pools.0 {
        offerings.extend(pools::read_pool(
            name,
            pool,
            &pools_cursor.key(name),
            &id,
            &settings.tags,
            providers,
        ));
    }

    settings.cost.check(&cursor.key("cost"));
    warn_if_minimums_exceed_max(&cursor.key("max_nodes"), settings.max_nodes, &offerings);
    for (name, budget) in &settings.scale_down.budgets.0 {
        check_budget(budget, &cursor.key("scale_down").key("budgets").key(name));
    }

    let mut policy = Policy {
        start_timeouts: start_timeouts(&settings),
        // Unless the user has set a backoff, a pool that is out of capacity is retried every few minutes.
        probes_shortages: retries_capacity_errors_periodically(cursor),
        schedule: schedule::scheduled_minimums(
            &settings.pools,
            |pool| &pool.schedule,
            &pools_cursor,
            &offerings,
        ),
        limits: settings.limits.clone(),
        max_spot_share: settings.max_spot_share,
        auto_headroom: settings.headroom.map(|auto| auto.0),
        ..base_policy(&settings)
    };
    if let WorkloadPolicy::Kubernetes(kube) = &mut policy.workload {
        kube.pools = rules::rules_by_offering(&settings, &pools_cursor, &offerings);
    }

    // These checks need the finished policy.
    limits::check(&policy, cursor, &offerings);
    for (name, pool) in &settings.pools.0 {
        let Some(headroom) = pool_headroom(name, pool) else { continue };
        let pool_offerings: Vec<&Offering> = schedule::pool_offerings(name, &offerings).collect();
        headroom::warn_if_too_large(
            &pools_cursor.key(name).key("headroom"),
            &headroom,
            &pool_offerings,
            &policy,
        );
    }

    WorkloadConfig {
        id,
        kind: WorkloadKind::Kubernetes(Box::new(settings.cluster)),
        policy,
        offerings,
        expansion: Default::default(),
    }
}

/// The `start_timeout` of each pool that sets one, under the pool's name and under the id of each listed offering.
fn start_timeouts(settings: &Kubernetes) -> BTreeMap<PoolRef, Millis> {
    let mut timeouts = BTreeMap::new();
    for (name, pool) in &settings.pools.0 {
        let Some(timeout) = pool.start_timeout else { continue };
        for (offering, _) in &pool.offerings.0 {
            timeouts.insert(format!("{name}/{offering}").into(), timeout);
        }
        timeouts.insert(name.clone().into(), timeout);
    }
    timeouts
}

/// The policy without its limits, schedules, automatic headroom and per-pool rules, which [`build_workload`] adds.
fn base_policy(settings: &Kubernetes) -> Policy {
    Policy {
        workload: WorkloadPolicy::Kubernetes(Box::new(kube_policy(settings))),
        max_workers: settings.max_nodes,
        // Pending pods determine how many nodes are needed, so scaling up in steps would only delay them.
        upscaling_speed_percent: u32::MAX,
        max_concurrent_launches: settings.max_concurrent_launches,
        replace_outdated: settings.replace_outdated,
        launch_backoff: settings.launch_backoff,
        launch_backoff_max: settings.launch_backoff_max,
        drain_grace: settings.cluster.drain.timeout,
        timeouts: Timeouts {
            request: settings.launch_timeout,
            allocate: settings.node_timeout,
            terminate: settings.terminate_timeout,
            ..Timeouts::default()
        },
        ..Policy::default()
    }
}

/// The Kubernetes-specific part of the policy, without the per-pool rules.
fn kube_policy(settings: &Kubernetes) -> KubePolicy {
    let scale_down = &settings.scale_down;
    let defaults = KubePolicy::default();

    // If only `unneeded` is set, it applies to empty nodes too, which the policy expresses as `None`.
    let empty = match (scale_down.empty, scale_down.unneeded) {
        (Some(empty), _) => Some(empty),
        (None, Some(_)) => None,
        (None, None) => defaults.empty,
    };

    KubePolicy {
        // Only Ostler's own benchmarks disable planner rules.
        ablated_rules: Vec::new(),
        expander: settings.expander,
        cost: settings.cost.to_policy(),
        utilization_threshold_percent: scale_down.utilization_threshold,
        unneeded: scale_down.unneeded.unwrap_or(defaults.unneeded),
        empty,
        unready: scale_down.unready,
        ok_unready: scale_down.ok_unready,
        max_unready_percent: scale_down.max_unready,
        delay_after_add: scale_down.delay_after_add,
        delay_after_failure: scale_down.delay_after_failure,
        new_pod_delay: settings.new_pod_delay,
        buy_for_preferences: settings.buy_for_preferences,
        scale_down: scale_down.enabled,
        consolidate: scale_down.consolidate,
        // Whether nodes that should be removed get a `PreferNoSchedule` taint.
        close: scale_down.close,
        deletion_costs: scale_down.deletion_costs,
        min_saving_percent: scale_down.min_saving.unwrap_or(defaults.min_saving_percent),
        // Unless `min_saving` is set, a smaller saving suffices for a node that has been too expensive for long.
        takes_small_savings: scale_down.min_saving.is_none(),
        move_cost: scale_down.move_cost,
        while_pending: scale_down.while_pending,
        pending_hold: scale_down.pending_hold,
        not_taken_retry: settings.not_taken_retry,
        node_settle: settings.node_settle,
        drain_budgets: scale_down.budgets.0.iter().map(|(_, budget)| drain_budget(budget)).collect(),
        drain: DrainRules {
            evict_local_storage: scale_down.local_storage,
            evict_empty_dir: scale_down.empty_dir,
            evict_uncontrolled: scale_down.uncontrolled,
            let_jobs_finish: scale_down.let_jobs_finish,
            ..DrainRules::default()
        },
        repair: settings.repair.to_policy(),
        schedulers: settings.schedulers.clone().unwrap_or(defaults.schedulers),
        serves_all_schedulers: settings.follow_node_pools && settings.schedulers.is_none(),
        limit_origins: BTreeMap::new(),
        expendable_below: settings.expendable_below,
        filters_off: settings.filters_off.clone(),
        headroom: settings.pools.0.iter().filter_map(|(name, pool)| pool_headroom(name, pool)).collect(),
        pools: BTreeMap::new(),
        shadow: settings.shadow,
    }
}

/// The fixed headroom (spare capacity) of a pool, if it has any. In a pool that lists `offerings`, it refers to the
/// first one.
fn pool_headroom(name: &str, pool: &NodePool) -> Option<PoolHeadroom> {
    let headroom = pool.headroom.as_ref()?;
    let id = pool.offerings.0.first().map_or_else(|| name.to_owned(), |(first, _)| format!("{name}/{first}"));

    // Like a real pod, each copy of the shape takes one of the node's pod slots.
    let mut shape: Resources = headroom.shape.0.clone();
    shape.0.entry(PODS.into()).or_insert(Quantity::ONE);
    Some(PoolHeadroom { pool: PoolRef::new(id), shape, count: headroom.count })
}

/// Reports the settings of a disruption budget that contradict its `schedule`, and start times that are ambiguous.
fn check_budget(budget: &Budget, cursor: &Cursor<'_>) {
    let lasts = cursor.key("lasts");
    let Some(cron) = &budget.schedule else {
        let windows = drain_budget(budget).windows;
        if windows.is_empty() && lasts.is_set() {
            let message = format!("{lasts} has no effect, so the budget always applies");
            lasts.warning(Code::Unlikely, message, "add `from`, `days` or `schedule`");
        }
        for window in &windows {
            schedule::check_clock_change(window, cursor);
        }
        return;
    };

    let schedule = cursor.key("schedule");
    if cron.never_fires() {
        schedule.error(Code::Conflict, format!("{schedule} never fires"), "name a date that exists");
    }
    // The default of 24 hours would make a daily schedule permanent.
    if !lasts.is_set() {
        let message = format!("{schedule} is set, but `lasts` is not");
        schedule.error(Code::Conflict, message, "add how long the budget applies, such as `lasts: 8h`");
    }

    for setting in ["days", "from"].map(|key| cursor.key(key)).iter().filter(|setting| setting.is_set()) {
        let message = format!("{setting} is set, but so is `schedule`");
        setting.error(Code::Conflict, message, "write the days and the time into the cron expression");
    }
    if budget.lasts > ostler_model::cron::DURATION_MAX {
        let message = format!("{lasts} is longer than a year");
        lasts.error(Code::Conflict, message, "remove `schedule` for a budget that always applies");
    }
}

/// Converts a disruption budget. One without `schedule`, `days` and `from` gets no window, and so always applies.
fn drain_budget(budget: &Budget) -> DrainBudget {
    let mut window = schedule::window(&budget.days, budget.from, budget.lasts, budget.time_zone.as_ref());
    window.cron.clone_from(&budget.schedule);
    let always_applies = budget.schedule.is_none() && budget.days.is_empty() && budget.from.is_none();
    DrainBudget {
        nodes: budget.nodes,
        within: budget.within,
        per: budget.per.as_deref().map(Arc::from),
        labels: budget.labels.clone(),
        reasons: budget.reasons.clone(),
        windows: if always_applies { Vec::new() } else { vec![window] },
    }
}
