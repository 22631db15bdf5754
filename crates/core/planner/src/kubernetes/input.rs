//! Builds the input of the scaling policy (`scaling::kubernetes`) from the instance records (Ostler's stored state of
//! each machine), the planner's other stored state and the observed cluster.
//!
//! The offerings (the kinds of machine of each pool) come first, each with a template of its next node. The machines
//! refer to them by index. Last, the maximums of the offerings are lowered by the room that is reserved for replacing
//! machines. Nothing changes the input once it is built.

use super::repair::BrokenNodes;
use super::{machines, offerings};
use crate::draft::{Draft, Serial};
use crate::supply::machine_slots;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubePolicy, PodSpec};
use ostler_model::{LaunchCause, Timestamp};
use ostler_scaling::kubernetes::tuning::Tuning;
use ostler_scaling::kubernetes::types::{Machine, ScalingInput, ScanCursor, WORK_LIMIT};
use ostler_scaling::markets::SpotMarkets;

/// The input of the scaling policy, with the mapping from its machines back to instance records.
pub(super) struct PreparedInput<'a> {
    pub(super) input: ScalingInput<'a>,
    /// The instance record of each machine in `input`, by the same index. `None` for an unmanaged node.
    pub(super) serials: Vec<Option<Serial>>,
}

impl<'a> PreparedInput<'a> {
    /// `broken` are the nodes that need repair. `auto_headroom` has the specs and counts of the placeholder pods for
    /// which `headroom: auto` keeps room free.
    pub(super) fn new<'d: 'a>(
        draft: &Draft<'d>,
        policy: &'a KubePolicy,
        cluster: &'a Cluster,
        broken: &BrokenNodes,
        auto_headroom: &[(PodSpec, u64)],
    ) -> Self {
        let snapshot = draft.snapshot;
        let memory = &draft.memory.kube;
        // Experiments can switch single heuristics off. Normally, all are on.
        let tuning = Tuning::without(&policy.ablated_rules);

        // When a maximum allows only a few more machines, pending pods should not use them up with small ones.
        let mut too_small = BTreeSet::new();
        if tuning.avoids_small_nodes_near_maximum && cluster.pods.iter().any(|pod| pod.is_pending()) {
            too_small = machine_slots::undersized_offerings(draft);
        }
        let offerings = offerings::offering_options(draft, cluster, &too_small);
        let (machines, serials) = machines::describe_machines(draft, policy, cluster, &offerings, broken);
        let offerings = offerings::with_reserved_room(offerings, policy, &machines);

        // Whether Ostler lacks the permission to set the annotation `pod-deletion-cost` on pods.
        let refuses_deletion_costs =
            snapshot.observed_state().is_some_and(|(state, _)| state.refuses_deletion_costs);
        let input = ScalingInput {
            now: snapshot.now,
            cluster,
            policy,
            tuning,
            cooldown_until: last_node_created_at(cluster, &machines).map(|at| at + policy.delay_after_add),
            offerings: offerings.into(),
            machines,
            max_machines: snapshot.policy.max_workers.map(u64::from),
            // What remains of the limits that offerings share, such as total CPUs or cost, counting all machines.
            weighted_limits: draft.weighted_limits(|_| true),
            markets: SpotMarkets::new(&snapshot.offerings, snapshot.policy.max_spot_share),
            // `partition` is set while so many nodes are unready that a network partition is likely.
            too_many_unready: memory.partition.is_some(),
            planned_moves: memory.expected_moves(),
            moving_apps: memory.moving_apps.clone(),
            is_growing: has_recent_scale_up(draft, policy),
            sets_deletion_costs: policy.deletion_costs && !refuses_deletion_costs,
            auto_headroom: auto_headroom.to_vec(),
            recent_disruptions: memory.recent_drains.clone(),
            // How many checks of a node scale-down may make in one plan.
            work_limit: WORK_LIMIT,
            scan_cursor: scan_cursor(draft),
            findings: draft.last_search.map(|search| &search.findings),
        };
        Self { input, serials }
    }
}

/// When the newest managed node was created. `None` if there is no managed node.
fn last_node_created_at(cluster: &Cluster, machines: &[Machine]) -> Option<Timestamp> {
    machines
        .iter()
        .filter(|machine| machine.offering.is_some())
        .filter_map(|machine| cluster.nodes.get(machine.node?))
        .map(|node| node.created_at)
        .max()
}

/// Whether a machine that still exists was launched for pending pods within the time in the cost setting `lifetime`.
fn has_recent_scale_up(draft: &Draft<'_>, policy: &KubePolicy) -> bool {
    draft.instances.values().any(|instance| {
        let age = instance.history().first().map(|first| draft.snapshot.now.since(first.at));
        !instance.state().name().is_final()
            && instance.launch_cause() == Some(LaunchCause::Demand)
            && age.is_some_and(|age| age < policy.cost.lifetime)
    })
}

/// The node at which scale-down begins its scan, if the cluster is too large to examine in one plan.
fn scan_cursor(draft: &Draft<'_>) -> ScanCursor {
    // A plan that follows a search takes the nodes in the same order, so that it confirms the same removals.
    if let Some(search) = draft.last_search {
        return search.scan.as_ref().map(|scan| scan.from.clone()).unwrap_or_default();
    }
    let Some(last_scan) = &draft.memory.kube.last_scan else { return ScanCursor::default() };

    // Planning the same moment twice must give the same plan, so the scan advances only when time does.
    if last_scan.at == draft.snapshot.now { last_scan.from.clone() } else { last_scan.next.clone() }
}
