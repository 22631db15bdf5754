//! Writes one offering as a pool, with the settings that the policy has for it.

use super::LeftOut;
use super::values::{add_window, price, span_or_never, without_empty, write_resources, write_span};
use crate::scenario::Habits;
use ostler_model::demand::is_special;
use ostler_model::kube::{NodeTemplate, PoolRules, Taint, Terms};
use ostler_model::{Millis, Offering, Policy, Pool, PoolHeadroom, PoolKind, ScheduledMin};
use serde_json::{Map, Value as Json, json};

/// `boot` is the time from a running machine to its node.
pub(super) fn settings(policy: &Policy, offering: &Offering, boot: Millis, left_out: &mut LeftOut) -> Json {
    let Offering {
        id,
        pool,
        resources,
        capacity,
        labels,
        min,
        max,
        price: hourly_price,
        instance_type,
        capacity_type,
        node,
        // The hash follows from the settings, and the provider says what is sold out.
        launch_hash: _,
        is_sold_out: _,
    } = offering;
    let Pool {
        name,
        provider,
        kind,
        limits,
        idle_timeout,
        priority,
        // The caller divides the bounds of a pool among its offerings.
        min: _,
        max: _,
        // The section stands under its workload.
        workload: _,
    } = &**pool;

    let mut section = json!({
        "provider": provider,
        "resources": write_resources(resources),
        "labels": labels,
        "min": (*min > 0).then_some(min),
        "max": max,
        "instance_type": instance_type,
        "priority": (*priority != 0 && policy.polars().is_none()).then_some(priority),
        "idle_timeout": idle_timeout.map(|timeout| span_or_never(Some(timeout))),
        "start_timeout": policy.start_timeouts.get(id.as_str()).map(|&timeout| write_span(timeout)),
        "schedule": schedule(policy, offering),
    });
    if !hourly_price.is_zero() || policy.limits.is_some() {
        section["price"] = price(*hourly_price);
    }
    if boot != Habits::default().boot {
        section["template"] = json!({ "boot": write_span(boot) });
    }
    if capacity_type.as_deref() == Some("spot") {
        left_out.insert("which offerings are spot capacity");
    }

    if !limits.0.is_empty() {
        if *kind == PoolKind::Plain {
            section["limits"] = json!({ "resources": write_resources(limits) });
            // The reader adds `nodes` by itself, and refuses it here.
            let declared = capacity.iter().filter(|(name, _)| &***name != "nodes");
            section["capacity"] =
                write_resources(&declared.map(|(name, amount)| (name.clone(), amount)).collect());
        } else {
            left_out.insert("the `limits` of each pool with several offerings");
        }
    }
    for PoolHeadroom { pool, shape, count } in policy.pool_headroom() {
        if pool.as_str() == id.as_str() {
            section["headroom"] = json!({ "count": count, "shape": write_resources(shape) });
        }
    }

    if policy.ray().is_some_and(|ray| ray.reserved.contains(name)) {
        if resources.iter().any(|(name, amount)| is_special(name) && !amount.is_zero()) {
            section["reserved"] = json!(true);
        } else {
            left_out.insert("`reserved`, for pools without an accelerator or a custom resource");
        }
    }
    if let Some(kube) = policy.kubernetes() {
        if let Some(node) = node {
            add_node_template(&mut section, node, left_out);
        }
        if let Some(rules) = kube.rules(id) {
            add_rules(&mut section, rules, left_out);
        }
    }
    without_empty(section)
}

fn schedule(policy: &Policy, offering: &Offering) -> Json {
    let mut entries = Map::new();
    for ScheduledMin { pool, name, min, window } in &policy.schedule {
        if pool.selects(offering) {
            // The reader accepts only a scheduled minimum within the pool's bounds.
            let mut entry = json!({ "min": (*min).max(offering.min).min(offering.max) });
            add_window(&mut entry, window);
            entries.insert(name.clone(), without_empty(entry));
        }
    }
    Json::Object(entries)
}

fn add_node_template(section: &mut Json, node: &NodeTemplate, left_out: &mut LeftOut) {
    let NodeTemplate { taints, startup_taints, attach_limits, terms, provider_labels } = node;
    let texts = |taints: &[Taint]| taints.iter().map(ToString::to_string).collect::<Json>();
    section["taints"] = texts(taints);
    section["startup_taints"] = texts(startup_taints);
    section["attach_limits"] = json!(attach_limits);

    if *terms != Terms::default() {
        let Terms { prepaid, interruption_rate, boot_time } = terms;
        section["prepaid"] = json!(prepaid);
        section["interruption_rate"] = json!(interruption_rate);
        section["boot_time"] = json!(write_span(*boot_time));
    }
    if !provider_labels.is_empty() {
        left_out.insert("the labels that a provider adds to its nodes");
    }
}

fn add_rules(section: &mut Json, rules: &PoolRules, left_out: &mut LeftOut) {
    let PoolRules {
        keep,
        utilization_threshold_percent,
        unneeded,
        consolidate,
        max_age,
        drain_first,
        renewal_room,
        is_suspended,
        rollout_taints,
    } = rules;
    section["scale_down"] = without_empty(json!({
        "enabled": keep.then_some(false),
        "utilization_threshold": utilization_threshold_percent,
        "unneeded": unneeded.map(write_span),
        "consolidate": consolidate,
    }));
    section["rollout_taints"] = json!(rollout_taints);
    section["renewal_room"] = json!(renewal_room);

    // A suspended pool keeps its nodes, and the reader refuses renewals for such a pool.
    if !keep {
        section["max_age"] = json!(max_age.map(write_span));
        section["drain_first"] = json!(drain_first.then_some(true));
    }
    if *is_suspended {
        left_out.insert("that another autoscaler ran some pools");
    }
}
