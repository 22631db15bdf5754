//! Converts an [`Offering`] (one kind of machine) back to the settings of a pool in a scenario file of the simulator,
//! including the parts of the policy that apply to it. What a scenario cannot express is added to `left_out`, a list of
//! phrases for the user.

use super::LeftOut;
use super::values::{
    add_window, format_duration, format_timeout, price_to_json, resources_to_json, without_empty,
};
use crate::scenario::MachineBehaviour;
use ostler_model::demand::is_reservable;
use ostler_model::kube::{NodeTemplate, PoolRules, PricingTerms, Taint};
use ostler_model::{Millis, Offering, Policy, Pool, PoolHeadroom, PoolKind, ScheduledMin};
use serde_json::{Map, Value as Json, json};

/// The pool section for one offering. `boot` is the time from when a machine is running until it joins as a node.
pub(super) fn settings(policy: &Policy, offering: &Offering, boot: Millis, left_out: &mut LeftOut) -> Json {
    let Offering {
        id,
        pool,
        resources,
        capacity,
        labels,
        min,
        max,
        price,
        instance_type,
        capacity_type,
        node,
        // These are not settings: the hash follows from the settings, and the provider reports what is sold out.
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
        // The section is written under its workload.
        workload: _,
    } = &**pool;

    let mut section = json!({
        "provider": provider,
        "resources": resources_to_json(resources),
        "labels": labels,
        "max": max,
        "instance_type": instance_type,
        "idle_timeout": idle_timeout.map(|timeout| format_timeout(Some(timeout))),
        "start_timeout": policy.start_timeouts.get(id.as_str()).map(|&timeout| format_duration(timeout)),
        "schedule": schedule_settings(policy, offering),
    });
    if *min > 0 {
        section["min"] = json!(min);
    }
    // Polars pools have no `priority`.
    if *priority != 0 && policy.polars().is_none() {
        section["priority"] = json!(priority);
    }
    // A limit on costs requires a price for every pool, even if it is zero.
    if !price.is_zero() || policy.limits.is_some() {
        section["price"] = price_to_json(*price);
    }
    if boot != MachineBehaviour::default().boot {
        section["template"] = json!({ "boot": format_duration(boot) });
    }
    if capacity_type.as_deref() == Some("spot") {
        left_out.insert("which offerings are spot capacity");
    }

    if !limits.0.is_empty() {
        // A plain pool has a single offering. The limits of any other pool are shared by offerings that become separate
        // pools here, so they cannot be expressed.
        if *kind == PoolKind::Plain {
            section["limits"] = json!({ "resources": resources_to_json(limits) });
            // The pseudo-resource `nodes` is not valid in `capacity`. It is added again when the scenario is read.
            let declared = capacity.iter().filter(|(name, _)| &***name != "nodes");
            section["capacity"] =
                resources_to_json(&declared.map(|(name, amount)| (name.clone(), amount)).collect());
        } else {
            left_out.insert("the `limits` of each pool with several offerings");
        }
    }
    for PoolHeadroom { pool, shape, count } in policy.pool_headroom() {
        if pool.as_str() == id.as_str() {
            section["headroom"] = json!({ "count": count, "shape": resources_to_json(shape) });
        }
    }

    // A reserved Ray pool is launched only for work that requests one of its accelerators or custom resources.
    if policy.ray().is_some_and(|ray| ray.reserved.contains(name)) {
        if resources.iter().any(|(name, amount)| is_reservable(name) && !amount.is_zero()) {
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

/// The `schedule` of the pool: the scheduled minimums of the policy that apply to the offering.
fn schedule_settings(policy: &Policy, offering: &Offering) -> Json {
    let mut entries = Map::new();
    for ScheduledMin { pool, name, min, window } in &policy.schedule {
        if pool.selects(offering) {
            // A scheduled minimum is only valid within the pool's bounds.
            let mut entry = json!({ "min": (*min).max(offering.min).min(offering.max) });
            add_window(&mut entry, window);
            entries.insert(name.clone(), without_empty(entry));
        }
    }
    Json::Object(entries)
}

/// Adds the settings that only Kubernetes nodes have, such as taints.
fn add_node_template(section: &mut Json, node: &NodeTemplate, left_out: &mut LeftOut) {
    let NodeTemplate { taints, startup_taints, attach_limits, terms, provider_labels } = node;
    let to_strings = |taints: &[Taint]| taints.iter().map(ToString::to_string).collect::<Json>();
    section["taints"] = to_strings(taints);
    section["startup_taints"] = to_strings(startup_taints);
    section["attach_limits"] = json!(attach_limits);

    if *terms != PricingTerms::default() {
        let PricingTerms { prepaid, interruption_rate, boot_time } = terms;
        section["prepaid"] = json!(prepaid);
        section["interruption_rate"] = json!(interruption_rate);
        section["boot_time"] = json!(format_duration(*boot_time));
    }
    if !provider_labels.is_empty() {
        left_out.insert("the labels that a provider adds to its nodes");
    }
}

/// Adds the settings that control when the nodes of a Kubernetes pool are removed or replaced.
fn add_rules(section: &mut Json, rules: &PoolRules, left_out: &mut LeftOut) {
    let PoolRules {
        is_scale_down_disabled: keep,
        utilization_threshold_percent,
        unneeded,
        // This follows from `consolidate_after`.
        unneeded_with_pods: _,
        consolidate_after,
        consolidate,
        max_age,
        drain_first,
        renewal_room,
        is_suspended,
        rollout_taints,
    } = rules;
    let enabled = if *keep { Some(false) } else { None };
    section["scale_down"] = without_empty(json!({
        "enabled": enabled,
        "utilization_threshold": utilization_threshold_percent,
        "unneeded": unneeded.map(format_duration),
        "consolidate_after": consolidate_after.map(format_duration),
        "consolidate": consolidate,
    }));
    section["rollout_taints"] = json!(rollout_taints);
    section["renewal_room"] = json!(renewal_room);

    // `keep` means that scale-down is disabled for the pool. The settings for replacing nodes are then not valid.
    if !keep {
        section["max_age"] = json!(max_age.map(format_duration));
        if *drain_first {
            section["drain_first"] = json!(true);
        }
    }
    if *is_suspended {
        left_out.insert("that another autoscaler ran some pools");
    }
}
