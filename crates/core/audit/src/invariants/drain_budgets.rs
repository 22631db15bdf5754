//! The invariant `drain_budgets_kept`: voluntary drains of Kubernetes nodes stay within every drain budget. Like a
//! disruption budget of Karpenter, a drain budget limits how many nodes are drained at once, or within a period.
//!
//! `replay` holds the plan, and Ostler's stored *record* of each machine before and after the plan.

use crate::replay::{ReplayedPlan, Transition};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::kube::{DrainBudget, DrainReason, NodeAllowance};
use ostler_model::{Labels, NodeId, RemovalCause};

/// A drain that the plan begins, and that budgets apply to.
struct NewDrain<'a> {
    node: &'a NodeId,
    reason: DrainReason,
}

/// The counts of one budget for one value of its `per` label. A budget with `per` applies separately to each value of
/// that node label, such as each zone.
#[derive(Default)]
struct Usage {
    /// The nodes that the budget selects, to which a percentage applies.
    nodes: u64,
    /// Drains from before the plan that count against the budget.
    earlier_drains: u64,
    new_drains: u64,
}

/// Reports each budget that the plan's new drains exceed. A budget with time windows applies only during those.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let Some((policy, cluster)) = replay.snapshot.kubernetes() else { return Vec::new() };
    let new_drains: Vec<NewDrain<'_>> = replay.transitions().filter_map(budgeted_drain).collect();
    if new_drains.is_empty() {
        return Vec::new();
    }

    let now = replay.snapshot.now;
    let node_labels: BTreeMap<&NodeId, &Labels> =
        cluster.nodes.iter().map(|node| (&node.id, &node.labels)).collect();
    policy
        .drain_budgets
        .iter()
        .filter(|budget| {
            budget.windows.is_empty() || budget.windows.iter().any(|window| window.contains(now))
        })
        .filter_map(|budget| check_budget(replay, budget, &new_drains, &node_labels))
        .collect()
}

/// Returns the drain that a transition begins, unless an operator, an interruption or `ostler down` has forced it.
fn budgeted_drain(transition: Transition<'_>) -> Option<NewDrain<'_>> {
    let Event::DrainRequested { cause, .. } = transition.event else { return None };
    if matches!(cause, RemovalCause::Requested | RemovalCause::Reclaimed | RemovalCause::Shutdown) {
        return None;
    }
    Some(NewDrain { node: transition.from.node()?, reason: (*cause).into() })
}

/// Returns a message if the new drains exceed the budget, for any value of its `per` label.
fn check_budget(
    replay: &ReplayedPlan<'_>,
    budget: &DrainBudget,
    new_drains: &[NewDrain<'_>],
    node_labels: &BTreeMap<&NodeId, &Labels>,
) -> Option<String> {
    let per_label_value = |labels: &Labels| budget.per.as_ref().and_then(|key| labels.get(key)).cloned();
    let selected_labels = |node: &NodeId| node_labels.get(node).filter(|labels| budget.selects(labels));
    let mut usages: BTreeMap<Option<Arc<str>>, Usage> = BTreeMap::new();

    // Count the selected nodes and their drains in progress. Two kinds of budget ignore drains in progress: one with a
    // period (`within`), and one that does not apply to empty nodes, because a draining node may be empty by now.
    let counts_ongoing_drains = budget.within.is_none() && budget.covers(DrainReason::Empty);
    for record in replay.after.values() {
        let Some(labels) = record.state().node().and_then(selected_labels) else { continue };
        let usage = usages.entry(per_label_value(labels)).or_default();
        usage.nodes += 1;
        let was_draining = replay.before.get(record.id()).is_some_and(|before| is_draining(before));
        if counts_ongoing_drains && was_draining && is_draining(record) {
            usage.earlier_drains += 1;
        }
    }

    // A budget with `within` counts the drains that began recently instead.
    for drain in &replay.snapshot.memory.kube.recent_drains {
        if budget.counts(drain, replay.snapshot.now) {
            usages.entry(per_label_value(&drain.labels)).or_default().earlier_drains += 1;
        }
    }

    for drain in new_drains.iter().filter(|drain| budget.covers(drain.reason)) {
        if let Some(labels) = selected_labels(drain.node) {
            usages.entry(per_label_value(labels)).or_default().new_drains += 1;
        }
    }

    // A percentage is rounded up, so 10 % of 15 nodes allow 2 drains. Earlier drains alone are no violation.
    for usage in usages.into_values() {
        let allowed = match budget.nodes {
            NodeAllowance::Count(count) => count.into(),
            NodeAllowance::Percent(percent) => (usage.nodes * u64::from(percent)).div_ceil(100),
        };
        let drains = usage.earlier_drains + usage.new_drains;
        if usage.new_drains > 0 && drains > allowed {
            return Some(format!("{drains} drains, a budget allows {allowed}"));
        }
    }
    None
}

fn is_draining(record: &Instance) -> bool {
    record.state().name() == StateName::Draining
}
