//! Reserves room for ProvisioningRequests. A request is handled like headroom (room that is kept free with placeholder
//! pods), except that it is atomic: unless there is room for all of its pods, its reservations and its new machines are
//! reverted.

use super::headroom::{candidate_nodes, launch_for_headroom};
use super::pending::PendingGroup;
use super::planned_placements::UnclaimedPlacements;
use super::template_nodes::TemplateNodes;
use crate::kubernetes::headroom::{self, HeadroomClaim, HeadroomSource, Reservation};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::kube::{ProvisioningStatus, RequestStage};
use ostler_model::{OfferingIx, SpecIx};

/// The outcome for all ProvisioningRequests.
#[derive(Default)]
pub(super) struct Provisioned {
    pub(super) reservations: Vec<Reservation>,
    /// One status for each request of the cluster, in the same order.
    pub(super) statuses: Vec<ProvisioningStatus>,
}

/// Serves the requests one after another, in the order of the cluster's list.
pub(super) fn reserve(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    planned: &mut UnclaimedPlacements,
) -> Provisioned {
    let cluster = sim.input.cluster;
    let mut provisioned = Provisioned::default();
    for (index, request) in cluster.provisioning_requests.iter().enumerate() {
        let pod_sets = request.pod_sets.iter().filter(|(spec, _)| spec.index() < cluster.specs.len());
        let groups = pod_sets.map(|&(spec, count)| PendingGroup::from_count(spec, count.into())).collect();
        let claim = HeadroomClaim { source: HeadroomSource::ProvisioningRequest(index), groups };

        let mut status =
            reserve_one(sim, templates, planned, request.stage, claim, &mut provisioned.reservations);
        if matches!(status, ProvisioningStatus::NoCapacity)
            && can_never_fit(sim, templates, &request.pod_sets)
        {
            status = ProvisioningStatus::Impossible;
        }
        provisioned.statuses.push(status);
    }
    provisioned
}

/// Places the placeholder pods of one request, which are in `claim`, and appends the room that it keeps to
/// `reservations`. The result depends on the request's `stage`:
///
/// - An expired request reserves nothing.
/// - A booked request, which has already been reported as provisioned, keeps whatever room the running nodes have.
/// - Any other request gets room for all of its pods, or is reverted with `NoCapacity`. Only at the stage `ScaleUp` may
///   it use starting and new nodes, and its status is then `Launching`.
fn reserve_one(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    planned: &mut UnclaimedPlacements,
    stage: RequestStage,
    claim: HeadroomClaim,
    reservations: &mut Vec<Reservation>,
) -> ProvisioningStatus {
    if stage == RequestStage::Expired {
        return ProvisioningStatus::Expired;
    }

    let checkpoint = sim.checkpoint();
    // Unlike `headroom: auto`, a request may use any machine, however much money that machine wastes.
    let excluded_machines = BTreeSet::new();
    let nodes = candidate_nodes(sim, &excluded_machines);
    let mut status = ProvisioningStatus::Provisioned;
    let placement = headroom::place(sim, alloc::vec![claim], &nodes, |sim, overflow| {
        // The running nodes are not enough. Only a request that asks for a scale-up may use starting and new nodes.
        if stage == RequestStage::ScaleUp {
            status = ProvisioningStatus::Launching;
            launch_for_headroom(sim, templates, planned, overflow);
        }
    });

    if !placement.missing.is_empty() && stage != RequestStage::Booked {
        sim.revert(&checkpoint);
        return ProvisioningStatus::NoCapacity;
    }
    reservations.extend(placement.reservations);
    status
}

/// Whether waiting cannot help, because one pod set exceeds even an otherwise empty cluster at its maximum size.
fn can_never_fit(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    pod_sets: &[(SpecIx, u32)],
) -> bool {
    pod_sets
        .iter()
        .any(|&(spec, count)| max_pods(sim, templates, spec).is_some_and(|max| max < i64::from(count)))
}

/// An upper bound on the pods of a spec that the cluster could hold without other pods, with every offering (kind of
/// machine of a pool) at its maximum. `None` if no bound is known.
fn max_pods(sim: &mut Simulation<'_>, templates: &mut TemplateNodes, spec: SpecIx) -> Option<i64> {
    if sim.cluster.spec(spec)?.unsupported.is_some() {
        return None;
    }
    let input = sim.input;
    let matching = templates.matching_offerings(sim, spec).clone();
    let request = sim.cluster.request(spec);

    // Count the nodes that could still be added.
    let mut total = 0_i64;
    for (offering, offering_info) in OfferingIx::enumerate(input.offerings.iter()) {
        if !matching.contains(offering) {
            continue;
        }
        let has_unknown_size = offering_info.template.allocatable.get("cpu").is_zero();
        if offering_info.max > 0 && has_unknown_size {
            return None;
        }
        let existing = input
            .machines
            .iter()
            .filter(|machine| machine.offering == Some(offering) && machine.node.is_some());
        let additional = (i64::from(offering_info.max) - existing.count() as i64).max(0);
        total = total
            .saturating_add(pods_per_node(request, &templates.free[offering]).saturating_mul(additional));
    }

    // Count the existing nodes whose labels and taints allow the pod, or might allow it later.
    for node in &input.cluster.nodes {
        let Some(index) = sim.cluster.node_by_name(node.id.as_str()) else { continue };
        let may_reject_only_for_now = !node.ready || node.unschedulable || node.draining;
        if may_reject_only_for_now || sim.cluster.passes_static_filters(spec, index) {
            total = total.saturating_add(pods_per_node(request, sim.cluster.capacity(index)));
        }
    }
    Some(total)
}

/// How many times `request` fits into `capacity`, or `i64::MAX` if nothing is requested.
fn pods_per_node(request: &[i64], capacity: &[i64]) -> i64 {
    let requested = request.iter().zip(capacity).filter(|(request, _)| **request > 0);
    requested.map(|(request, capacity)| (capacity / request).max(0)).min().unwrap_or(i64::MAX)
}
