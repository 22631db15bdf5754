//! Scales the nodes of a Kubernetes cluster. `scaling::kubernetes` chooses the nodes, but keeps no state. This module
//! keeps the state, builds the policy's input, and turns its decision into launches and drains.
//!
//! In each plan, [`scale`] runs these steps (see `docs/internals/kubernetes-planner.md`):
//!
//! 1. Update the planner's memory from the observed cluster: broken and unready nodes, the real size, labels and taints
//!    of each offering's nodes, and the disruptions in progress.
//! 2. Build the input of the scaling policy, and call the policy.
//! 3. If the input or the decision shows that the state is wrong (a replacement is of no use, say), correct the state
//!    and repeat step 2.
//! 4. Report the decision and, unless in shadow mode or paused, apply it to the instance records.
//!
//! An *offering* is one kind of machine of a pool. *Instance records* are Ostler's stored state of each machine, and
//! the *memory* is the planner's other stored state. The [`Draft`] is the working copy of both. *Shadow mode* is a dry
//! run.

mod apply;
mod changes;
mod co_scheduling;
mod drains;
mod expected;
mod failed_drains;
pub(crate) mod headroom;
mod impossible_pods;
mod initialization;
mod input;
mod learn;
mod machines;
mod move_backoff;
mod moving_apps;
mod node_timers;
mod offerings;
mod overhead;
mod repair;
mod report;
mod requested_drains;
mod unscheduled_pods;
mod unusable_nodes;
pub(crate) mod veto;
pub(crate) mod zones;

pub(crate) use changes::track_drains;
pub(crate) use drains::{check_accepted_drain, reconcile_drains, record_failed_drain, stop_vetoed_drains};
pub(crate) use initialization::Initialization;
pub(crate) use offerings::offerings_suiting_pods_on;

use crate::draft::{Draft, Serial};
use crate::evidence::orphaned_nodes;
use crate::evidence::partition::Partition;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::steps::overrides::hold_if_paused;
use crate::steps::scale::execute;
use crate::supply::minimum;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use input::PreparedInput;
use ostler_lifecycle::Event;
use ostler_model::kube::{Cluster, KubePolicy};
use ostler_model::{NodeId, RemovalCause, Timestamp};
use ostler_scaling::fleet::Stage;
use ostler_scaling::kubernetes;
use ostler_scaling::kubernetes::types::{Decision, KeepReason};
use ostler_scaling::limits::LaunchLimits;
use repair::BrokenNodes;

/// How many times one plan may revise its state and decide again. The next plan makes any further revisions.
///
/// A pod that kube-scheduler refuses to place anywhere needs one revision for each unmanaged node.
const REVISIONS_MAX: usize = 32;

/// Plans the cluster's scale-up and scale-down: launches nodes for pending pods, drains unneeded nodes, and cancels the
/// drains of nodes that are needed again.
pub(crate) fn scale(draft: &mut Draft<'_>, policy: &KubePolicy, cluster: &Cluster, observed_at: Timestamp) {
    // Update the memory from the observed cluster. New nodes are checked before anything is learned from them, because
    // the check compares them with what was expected at their launch.
    let broken = repair::find_broken_nodes(draft, policy, cluster);
    unusable_nodes::check_new_nodes(draft, policy, cluster);
    learn::learn_from_ready_nodes(draft, policy, cluster);
    failed_drains::expire_and_report(draft, policy, cluster);
    node_timers::update_unready_timers(draft, cluster);
    node_timers::notice_pod_changes(draft, cluster);
    orphaned_nodes::prune_and_warn(draft, cluster);
    // So many nodes are unready or missing that a network partition is likely.
    if let Some(Partition { lost, nodes }) = draft.memory.kube.partition {
        draft.warn(Subject::Workload, Reason::TooManyUnready { unready: lost, nodes });
    }
    let mut stalled_nodes = changes::update_changes(draft, cluster, policy);
    moving_apps::update(draft, policy, cluster);
    unscheduled_pods::expire_entries(draft, policy, cluster);
    let auto_headroom = headroom::plan_auto_headroom(draft, policy, cluster, observed_at);

    // A revision changes the instance records or the memory, so the input must be built again afterwards.
    for revisions_left in (0..=REVISIONS_MAX).rev() {
        let constrained_cluster = unscheduled_pods::with_exclusions(draft, cluster);
        let prepared = PreparedInput::new(draft, policy, &constrained_cluster, &broken, &auto_headroom);

        let may_revise = revisions_left > 0;
        if may_revise && revise_before_deciding(draft, &prepared, &mut stalled_nodes) {
            continue;
        }
        let decision = kubernetes::decide(&prepared.input);
        if may_revise && revise_after_deciding(draft, cluster, &prepared, &decision) {
            continue;
        }

        unscheduled_pods::warn_while_pending(draft, cluster);
        report_and_apply(draft, &prepared, &decision, &broken, observed_at);
        execute::report_launch_cost(draft, decision.quote);
        return;
    }
}

/// Makes at most one of two revisions, and returns whether the draft has changed:
///
/// 1. Starts a backoff for the pods on `stalled_nodes`, whose replacements are up but whose drains were blocked too
///    long.
/// 2. Otherwise, withdraws the queued launches that exceed a maximum.
fn revise_before_deciding(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput<'_>,
    stalled_nodes: &mut BTreeSet<NodeId>,
) -> bool {
    if !stalled_nodes.is_empty() {
        move_backoff::record_stalled_replacement(draft, &prepared.input, &core::mem::take(stalled_nodes));
        return true;
    }
    withdraw_surplus_launches(draft, prepared)
}

/// Abandons useless replacements or, if there are none, records pods that kube-scheduler does not place although they
/// fit. Returns whether the draft has changed.
fn revise_after_deciding(
    draft: &mut Draft<'_>,
    cluster: &Cluster,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
) -> bool {
    changes::abandon_useless_replacements(draft, prepared, decision)
        || unscheduled_pods::detect(draft, cluster, prepared, decision)
}

/// Reports the decision and, unless Ostler is in shadow mode or paused, carries it out.
fn report_and_apply(
    draft: &mut Draft<'_>,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
    broken: &BrokenNodes,
    observed_at: Timestamp,
) {
    // The report and the timers are kept up to date even if Ostler may not act.
    draft.has_displaced_work = decision.has_displaced_pods;
    report::report_decision(draft, prepared, decision);
    headroom::warn_of_shortfall(draft, decision);
    report::report_drain_first_nodes(draft, prepared, decision);
    report::report_outdated_machines(draft);
    node_timers::update_from_decision(draft, prepared, decision);

    if prepared.input.policy.shadow {
        let mut decision = decision.clone();
        decision.launches.extend(minimum::launches_for_minimums(draft, &decision.launches, &[]));
        report::report_shadow_actions(draft, prepared, &decision);
        return;
    }
    if hold_if_paused(draft) {
        return;
    }

    // Taint the nodes that new pods should avoid, and then start the launches and drains.
    report::report_closed_nodes(draft, prepared, decision);
    broken.close_all(draft, prepared);
    apply::apply_decision(draft, prepared, decision, observed_at);
    // A drain may evict pods as soon as this plan is committed, so the limits of its apps must be in the same commit.
    if !decision.removals.is_empty() {
        moving_apps::update(draft, prepared.input.policy, prepared.input.cluster);
    }
    requested_drains::wait_for_launches(draft, prepared, decision);

    // The policy keeps the nodes that a pool's minimum needs, but leaves it to the planner to launch missing ones.
    for launch in minimum::launches_for_minimums(draft, &[], &kept_only_for_minimum(prepared, decision)) {
        execute::queue_launch(draft, &launch);
    }
    // If a pod fits an offering only as configured, and not as its nodes were observed, launch one node to check again.
    unusable_nodes::launch_trial_node(draft, &prepared.input, decision);
}

/// The instances that would be removed if their pool had no minimum. Nodes that hold headroom stay in any case.
fn kept_only_for_minimum(prepared: &PreparedInput<'_>, decision: &Decision) -> Vec<Serial> {
    decision
        .kept
        .iter()
        .filter(|(machine, reason)| {
            *reason == KeepReason::AtMinimum && !decision.with_headroom.contains(machine)
        })
        .filter_map(|&(machine, _)| prepared.serials[machine])
        .collect()
}

/// Withdraws queued launches whose offering or pool has reached its maximum in the meantime, for example through
/// adopted machines. Returns whether any launch was withdrawn.
fn withdraw_surplus_launches(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>) -> bool {
    let offerings = &draft.snapshot.offerings;
    let machines = &prepared.input.machines;
    if machines.iter().all(|machine| machine.stage != Stage::Queued) {
        return false;
    }

    // Ready and starting machines count toward the maximums first. Draining and unready ones do not count.
    let mut limits = LaunchLimits::new(offerings.iter().map(|offering| offering.max.into()), None)
        .with_pool_maximums(&draft.pools);
    let mut queued = Vec::new();
    for (machine, serial) in machines.iter().zip(&prepared.serials) {
        // Offerings that are no longer configured come after the configured ones, and are skipped.
        let Some(offering) = machine.offering.filter(|&offering| offering.0 < offerings.len()) else {
            continue;
        };
        let is_ready = machine.stage == Stage::Running && machine.unready_since.is_none();
        let takes_room = is_ready || machine.stage.is_starting();
        match serial {
            Some(serial) if machine.stage == Stage::Queued => queued.push((offering, *serial)),
            _ => limits.reserve(offering, takes_room.into()),
        }
    }

    // The queued launches share the remaining room, oldest first.
    let mut has_withdrawn = false;
    for (offering, serial) in queued {
        if limits.reserve_up_to(offering, 1) == 0 {
            let cause = RemovalCause::MaxPerPool;
            draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
            has_withdrawn = true;
        }
    }
    has_withdrawn
}
