//! A workload as text again: what `ostler.yaml` says to get this policy and these pools, without defaults.

use super::{Habits, flow, load_scenario};
use ostler_model::calendar::DAYS;
use ostler_model::kube::{CostPolicy, DrainBudget, KubePolicy, PoolRules, Share, Taint, Terms, Window};
use ostler_model::{Millis, Offering, Policy, Price, Quantity, RayPolicy, Resources, Totals, WorkloadPolicy};
use serde_json::{Map, Value as Json, json};
use std::fmt::Write as _;
use std::path::Path;

/// The section of a workload, indented to stand under `workloads`. Each pool has the time from a running machine to its node.
/// What only the daemon needs, such as addresses, is not in it.
pub fn write_workload(name: &str, policy: &Policy, offerings: &[(Offering, Millis)]) -> String {
    let (kind, mut settings) = settings(policy);
    settings["limits"] = json!(policy.limits.as_ref().map(limits));
    settings["max_spot_share"] = json!(policy.max_spot_share);
    settings["headroom"] =
        json!(policy.auto_headroom.map(|auto| json!({ "used_every": write_span(auto.used_every) })));
    let usual = default_policy(kind);
    let settings = without(settings, &self::settings(&usual).1).unwrap_or_default();
    let mut text = format!("  {}:\n    kind: {kind}\n", flow(&json!(name)));
    for (key, value) in settings.as_object().into_iter().flatten() {
        let _ = writeln!(text, "    {key}: {}", flow(value));
    }
    let _ = writeln!(text, "    pools:{}", if offerings.is_empty() { " {}" } else { "" });
    for (offering, boot) in offerings {
        let _ = writeln!(
            text,
            "      {}: {}",
            flow(&json!(offering.id.as_str())),
            flow(&self::pool(policy, offering, *boot))
        );
    }
    text
}

/// An amount as people write it.
pub fn write_resources(resources: &Resources) -> Json {
    let entry = |(name, amount): (&std::sync::Arc<str>, Quantity)| (name.to_string(), quantity(name, amount));
    Json::Object(resources.iter().map(entry).collect())
}

/// A duration in the largest unit that leaves nothing over.
pub fn write_span(span: Millis) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1000), ("ms", 1)];
    let unit = units.iter().find(|(_, each)| span.0 > 0 && span.0.is_multiple_of(*each));
    unit.map_or_else(|| "0s".to_owned(), |(unit, each)| format!("{}{unit}", span.0 / each))
}

fn quantity(name: &str, amount: Quantity) -> Json {
    let bytes = amount.as_ten_thousandths() / 10_000;
    let is_bytes = name.contains("memory") || name == "ephemeral-storage";
    let units = [("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let whole = units.iter().find(|(_, each)| is_bytes && bytes > 0 && bytes % each == 0);
    match whole {
        Some((unit, each)) => json!(format!("{}{unit}", bytes / each)),
        None => serde_json::from_str(&amount.to_string()).unwrap_or_default(),
    }
}

fn default_policy(kind: &str) -> Policy {
    let text = format!("workloads: {{w: {{kind: {kind}, pools: {{}}}}}}\nproviders: {{}}");
    let scenario = load_scenario(&text, Path::new("defaults")).expect("a workload may be empty");
    scenario.workloads.into_iter().next().expect("there is one").policy
}

/// Leaves out what is the same, at any depth.
fn without(settings: Json, usual: &Json) -> Option<Json> {
    if settings == *usual {
        return None;
    }
    let (Json::Object(settings), Json::Object(usual)) = (&settings, usual) else { return Some(settings) };
    let differs = |(key, value): (&String, &Json)| {
        let value = without(value.clone(), usual.get(key).unwrap_or(&Json::Null))?;
        Some((key.clone(), value))
    };
    Some(Json::Object(settings.iter().filter_map(differs).collect()))
}

fn settings(policy: &Policy) -> (&'static str, Json) {
    match &policy.workload {
        WorkloadPolicy::Ray(ray) => ("ray", self::ray(policy, ray)),
        WorkloadPolicy::Kubernetes(kube) => ("kubernetes", kubernetes(policy, kube)),
        WorkloadPolicy::Polars(_) => ("polars", polars(policy)),
    }
}

fn ray(policy: &Policy, ray: &RayPolicy) -> Json {
    let timeouts = &policy.timeouts;
    let speed = policy.upscaling_speed_percent;
    let or_never = |span: Option<Millis>| span.map_or_else(|| "never".to_owned(), write_span);
    json!({ "consolidate": ray.consolidate, "policy": {
        "scoring": ray.scoring,
        "max_workers": policy.max_workers,
        "idle_timeout": or_never(ray.idle_timeout),
        "pending_idle_timeout": (!ray.gives_up_unneeded).then(|| or_never(ray.pending_idle_timeout)),
        "upscaling_speed": (speed != Policy::NO_SPEED_LIMIT).then(|| f64::from(speed) / 100.0),
        "max_concurrent_launches": policy.max_concurrent_launches,
        "replace_outdated": policy.replace_outdated,
        "conserve_gpu": ray.conserve_gpu,
        "availability_recovery": write_span(policy.availability_recovery),
        "launch_backoff": write_span(policy.launch_backoff),
        "launch_backoff_max": write_span(policy.launch_backoff_max),
        "drain_grace": write_span(policy.drain_grace),
        "timeouts": {
            "request": write_span(timeouts.request),
            "request_retries": timeouts.request_retries,
            "allocate": write_span(timeouts.allocate),
            "install": write_span(timeouts.install),
            "drain_request": write_span(timeouts.drain_request),
            "terminate": write_span(timeouts.terminate),
            "node_missing": write_span(timeouts.node_missing),
            "warn": write_span(timeouts.warn),
        },
    }})
}

fn kubernetes(policy: &Policy, kube: &KubePolicy) -> Json {
    let budgets = kube.budgets.iter().enumerate();
    let budgets: Map<String, Json> =
        budgets.map(|(n, one)| (format!("budget-{}", n + 1), budget(one))).collect();
    // The default of `empty` depends on whether `unneeded` is written.
    let usual = KubePolicy::default();
    let empty = kube.empty.unwrap_or(kube.unneeded);
    let implied = usual.empty.filter(|_| kube.unneeded == usual.unneeded).unwrap_or(kube.unneeded);
    json!({
        "shadow": kube.shadow,
        "expander": kube.expander,
        "cost": cost(&kube.cost),
        "max_nodes": policy.max_workers,
        "scale_down": {
            "enabled": kube.scale_down,
            "utilization_threshold": kube.utilization_threshold_percent,
            "unneeded": write_span(kube.unneeded),
            "empty": (empty != implied).then(|| write_span(empty)),
            "close": kube.close,
            "unready": write_span(kube.unready),
            "max_unready": kube.max_unready_percent,
            "ok_unready": kube.ok_unready,
            "delay_after_add": write_span(kube.delay_after_add),
            "delay_after_failure": write_span(kube.delay_after_failure),
            "consolidate": kube.consolidate,
            "min_saving": (!kube.takes_small_savings).then_some(kube.min_saving_percent),
            "move_cost": write_span(kube.move_cost),
            "while_pending": kube.while_pending,
            "pending_hold": write_span(kube.pending_hold),
            "local_storage": kube.drain.evict_local_storage,
            "empty_dir": kube.drain.evict_empty_dir,
            "deletion_costs": kube.deletion_costs,
            "uncontrolled": kube.drain.evict_uncontrolled,
            "let_jobs_finish": kube.drain.let_jobs_finish,
            "budgets": budgets,
        },
        "schedulers": kube.schedulers,
        "filters_off": kube.filters_off,
        "expendable_below": kube.expendable_below,
        "new_pod_delay": write_span(kube.new_pod_delay),
        "buy_for_preferences": kube.buy_for_preferences,
        "node_settle": write_span(kube.node_settle),
        "not_taken_retry": write_span(kube.not_taken_retry),
        "max_concurrent_launches": policy.max_concurrent_launches,
        "launch_backoff": write_span(policy.launch_backoff),
        "launch_backoff_max": write_span(policy.launch_backoff_max),
        "launch_timeout": write_span(policy.timeouts.request),
        "node_timeout": write_span(policy.timeouts.allocate),
        "terminate_timeout": write_span(policy.timeouts.terminate),
        "replace_outdated": policy.replace_outdated,
        "drain": { "timeout": write_span(policy.drain_grace) },
    })
}

fn cost(cost: &CostPolicy) -> Json {
    json!({
        "search": write_span(cost.search),
        "per_node": number(&cost.per_node.to_string()),
        "per_interruption": number(&cost.per_interruption.to_string()),
        "per_move": number(&cost.per_move.to_string()),
        "lifetime": write_span(cost.lifetime),
        "max_share": cost.max_share,
    })
}

fn polars(policy: &Policy) -> Json {
    json!({
        "max_workers": policy.max_workers,
        "max_concurrent_launches": policy.max_concurrent_launches,
        "launch_backoff": write_span(policy.launch_backoff),
        "launch_backoff_max": write_span(policy.launch_backoff_max),
        "launch_timeout": write_span(policy.timeouts.request),
        "terminate_timeout": write_span(policy.timeouts.terminate),
        "ready": {
            "start_deadline": write_span(policy.timeouts.allocate),
            "lost_after": write_span(policy.timeouts.node_missing),
        },
    })
}

fn budget(budget: &DrainBudget) -> Json {
    let nodes = match budget.nodes {
        Share::Count(count) => json!(count),
        Share::Percent(percent) => json!(format!("{percent}%")),
    };
    let reasons: Vec<&str> = budget.reasons.iter().map(|reason| reason.name()).collect();
    let mut text = json!({ "nodes": nodes, "per": budget.per, "labels": budget.labels, "reasons": reasons });
    text["within"] = json!(budget.within.map(write_span));
    if let Some(Window { days, from, lasts, zone }) = budget.windows.first() {
        let minutes = from.0 / 60_000;
        text["days"] = days.iter().filter_map(|day| DAYS.get(usize::from(*day))).copied().collect();
        text["from"] = json!(format!("{:02}:{:02}", minutes / 60, minutes % 60));
        text["lasts"] = json!(write_span(*lasts));
        text["time_zone"] = json!(zone);
    }
    without_empty(text)
}

fn pool(policy: &Policy, offering: &Offering, boot: Millis) -> Json {
    let words = |taints: &[Taint]| taints.iter().map(ToString::to_string).collect::<Vec<_>>();
    let mut text = json!({
        "provider": offering.pool.provider,
        "resources": write_resources(&offering.resources),
        "labels": offering.labels,
        "max": offering.max,
        "instance_type": offering.instance_type,
    });
    if offering.min > 0 {
        text["min"] = json!(offering.min);
    }
    if !offering.price.is_zero() || policy.limits.is_some() {
        text["price"] = number(&offering.price.to_string());
    }
    if let Some(rules) = policy.kubernetes().and_then(|kube| kube.rules(&offering.id)) {
        add_rules(&mut text, rules);
    }
    if policy.polars().is_none() {
        text["priority"] =
            if offering.pool.priority == 0 { Json::Null } else { json!(offering.pool.priority) };
    }
    if let Some(limit) = offering.pool.idle_timeout {
        text["idle_timeout"] = json!(write_span(limit));
    }
    if let Some(node) = offering.node.as_deref().filter(|_| policy.kubernetes().is_some()) {
        text["taints"] = json!(words(&node.taints));
        text["startup_taints"] = json!(words(&node.startup_taints));
        text["attach_limits"] = json!(node.attach_limits);
        if node.terms != Terms::default() {
            text["prepaid"] = json!(node.terms.prepaid);
            text["interruption_rate"] = json!(node.terms.interruption_rate);
            text["boot_time"] = json!(write_span(node.terms.boot_time));
        }
    }
    if let Some(headroom) = policy.pool_headroom().iter().find(|one| one.pool == (&offering.id).into()) {
        text["headroom"] = json!({ "count": headroom.count, "shape": write_resources(&headroom.shape) });
    }
    if boot != Habits::default().boot {
        text["template"] = json!({ "boot": write_span(boot) });
    }
    without_empty(text)
}

fn add_rules(pool: &mut Json, rules: &PoolRules) {
    pool["scale_down"] = without_empty(json!({
        "enabled": rules.keep.then_some(false),
        "utilization_threshold": rules.utilization_threshold_percent,
        "unneeded": rules.unneeded.map(write_span),
        "consolidate": rules.consolidate,
    }));
    pool["max_age"] = json!(rules.max_age.map(write_span));
    pool["renewal_room"] = json!(rules.renewal_room);
    pool["drain_first"] = json!(rules.drain_first.then_some(true));
    pool["rollout_taints"] = json!(rules.rollout_taints);
}

fn limits(limits: &Totals) -> Json {
    let price = |price: Price| number(&price.to_string());
    without_empty(json!({
        "resources": write_resources(&limits.resources),
        "per_hour": limits.per_hour.map(price),
        "per_month": limits.per_month.map(price),
        "reserve": write_span(limits.reserve),
    }))
}

fn number(text: &str) -> Json {
    serde_json::from_str(text).unwrap_or_default()
}

/// Leaves out nothing, empty texts, lists and sections.
fn without_empty(section: Json) -> Json {
    let is_set = |(_, value): &(String, Json)| match value {
        Json::Null => false,
        Json::String(text) => !text.is_empty(),
        Json::Array(items) => !items.is_empty(),
        Json::Object(map) => !map.is_empty(),
        _ => true,
    };
    match section {
        Json::Object(map) => Json::Object(map.into_iter().filter(is_set).collect()),
        other => other,
    }
}
