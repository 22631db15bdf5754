//! The settings of a Kubernetes pool that control when its nodes are removed or replaced, and their validation.
//!
//! A *renewal* is the replacement of a node that is too old or outdated. An *offering* is one kind of machine in a
//! pool; all offerings of a pool get the same rules.
//!
//! `reader/settings.rs` explains the syntax of `settings!`: ranges, defaults, `required` and `flat`.

use super::settings::{Kubernetes, NodePool};
use crate::configuration::OfferingConfig;
use crate::reader::cursor::Cursor;
use crate::reader::diagnostic::Code;
use crate::reader::settings::settings;
use crate::schedule::pool_offerings;
use crate::service::{DAY, SECOND};
use ostler_model::kube::PoolRules;
use ostler_model::{Millis, PoolRef};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

settings! {
    /// When the nodes of a pool are removed.
    struct Rules("") {
        /// Overrides the workload's `scale_down` for this pool. Use it to remove expensive nodes sooner, or to keep
        /// nodes that start slowly for longer.
        scale_down: PoolScaleDown = ("the workload's");
        /// Replace nodes that reach this age, within `scale_down.budgets`. Use it to pick up patched images regularly.
        max_age: Option<Millis> [60 * SECOND..=3650 * DAY] = ("no limit"), common;
        /// If a node is outdated, too old, broken or too expensive and there is no room for its replacement, drain it
        /// first; its pods wait for the new node. Use it for reserved machines, of which you cannot have one more.
        drain_first: bool = false;
        /// The number of nodes within `max` that are reserved for replacing old or outdated nodes, and not launched for
        /// pending pods. Use it in a pool of a fixed size.
        renewal_room: Option<u32> = ("none");
        /// Remove no node of this pool while any of its nodes has a taint with one of these keys. Use it if another
        /// tool does rolling updates of the pool. Cordoned nodes have `node.kubernetes.io/unschedulable`.
        rollout_taints: BTreeSet<Arc<str>> = ("none");
    }

    /// Overrides the workload's `scale_down` for one pool.
    struct PoolScaleDown("workloads.NAME.pools.POOL.scale_down") {
        /// `false` keeps all nodes of this pool.
        enabled: Option<bool> = ("the workload's");
        /// With `consolidate: false`, remove only nodes whose utilization is below this percentage.
        utilization_threshold: Option<u32> [0..=100] = ("the workload's");
        /// How long a node must have been unneeded before it is removed. It replaces the workload's `empty` too.
        unneeded: Option<Millis> [0..=DAY] = ("the workload's");
        /// The least time for which a node must have been unneeded, with no pod arriving or stopping, like Karpenter's
        /// `consolidateAfter`. The node waits for the longer of this and Ostler's own wait, which is `empty` or
        /// `unneeded`. With this setting, the default of `unneeded` is 5 minutes.
        consolidate_after: Option<Millis> [0..=3650 * DAY] = ("none");
        /// Replace nodes with cheaper ones, in addition to removing unneeded nodes.
        consolidate: Option<bool> = ("the workload's");
    }
}

/// The default of `unneeded` in a pool with `consolidate_after`. Such a pool comes from a NodePool, and with the usual
/// 15 minutes it would cost more than under Karpenter.
const UNNEEDED_WITH_CONSOLIDATE_AFTER: Millis = Millis::secs(300);

/// Validates the rules of all pools, and returns them for each offering. Pools with the default rules are omitted.
pub(super) fn rules_by_offering(
    settings: &Kubernetes,
    pools_cursor: &Cursor<'_>,
    offerings: &[OfferingConfig],
) -> BTreeMap<PoolRef, PoolRules> {
    let mut by_offering = BTreeMap::new();
    for (name, pool) in &settings.pools.0 {
        check_conflicts(settings, pool, &pools_cursor.key(name));
        let Rules { scale_down, max_age, drain_first, renewal_room, rollout_taints } = pool.rules.clone();
        let has_shorter_default =
            scale_down.consolidate_after.is_some() && settings.scale_down.unneeded.is_none();
        let rules = PoolRules {
            // `keep` disables scale-down for the pool.
            is_scale_down_disabled: scale_down.enabled == Some(false),
            utilization_threshold_percent: scale_down.utilization_threshold,
            unneeded: scale_down.unneeded,
            unneeded_with_pods: has_shorter_default.then_some(UNNEEDED_WITH_CONSOLIDATE_AFTER),
            consolidate_after: scale_down.consolidate_after,
            consolidate: scale_down.consolidate,
            max_age,
            drain_first,
            renewal_room,
            // Not a setting: it is set at run time, while another autoscaler runs the pool.
            is_suspended: false,
            rollout_taints,
        };
        if rules != PoolRules::default() {
            for offering in pool_offerings(name, offerings) {
                by_offering.insert((&offering.id).into(), rules.clone());
            }
        }
    }
    by_offering
}

/// Reports the rules of a pool that other settings would make ineffective.
fn check_conflicts(workload: &Kubernetes, pool: &NodePool, cursor: &Cursor<'_>) {
    let rules = &pool.rules;
    if rules.scale_down.enabled == Some(true) && !workload.scale_down.enabled {
        report_conflict(
            &cursor.key("scale_down").key("enabled"),
            "the workload's `scale_down.enabled` is `false`",
            "enable it for the workload, and disable it for the other pools",
        );
    }

    // Replacing a node requires scale-down, and `drain_first` requires some reason to replace a node.
    let can_scale_down = rules.scale_down.enabled.unwrap_or(workload.scale_down.enabled);
    if !can_scale_down && (rules.max_age.is_some() || rules.drain_first) {
        let key = if rules.max_age.is_some() { "max_age" } else { "drain_first" };
        report_conflict(
            &cursor.key(key),
            "`scale_down.enabled` is `false`",
            "nodes that are never removed cannot be replaced",
        );
    } else if rules.drain_first
        && !cursor.key("max_age").is_set()
        && !workload.replace_outdated
        && !repair_applies(workload, pool)
    {
        report_conflict(
            &cursor.key("drain_first"),
            "neither `max_age` nor `replace_outdated` is",
            "set one of them, or no node is ever replaced",
        );
    }

    // If every node had a rollout taint, no node of the pool could ever be removed.
    if let Some(taint) = pool.taints.iter().find(|taint| rules.rollout_taints.contains(&taint.key)) {
        report_conflict(
            &cursor.key("rollout_taints"),
            &format!("`taints` gives every node `{}`", taint.key),
            "name a taint that nodes have only during a rollout",
        );
    }
}

fn report_conflict(cursor: &Cursor<'_>, reason: &str, hint: &str) {
    cursor.error(Code::Conflict, format!("{cursor} is set, but {reason}"), hint);
}

/// Whether `repair` can find a node of the pool to be broken: by a node condition, or because it has lost a device such
/// as `nvidia.com/gpu`.
fn repair_applies(workload: &Kubernetes, pool: &NodePool) -> bool {
    let offering_resources = pool.offerings.0.iter().filter_map(|(_, offering)| offering.resources.as_ref());
    // Devices are extended resources, whose names have a `/`.
    let declares_devices = offering_resources
        .chain([&pool.resources])
        .flat_map(|resources| resources.0.iter())
        .any(|(name, _)| name.contains('/'));
    !workload.repair.conditions.is_empty() || (workload.repair.devices && declares_devices)
}
