//! Explains why pending pods get no node. For each offering (a kind of machine that a pool can launch), the pod is
//! checked against a new node. If it fits there, the reason is whatever prevents the launch, such as a backoff or a
//! limit. An [`Unfit`] holds a reason of either kind.

use super::pending::PendingGroup;
use super::remedy;
use crate::decision::Unfit;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::UnplacedPods;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{OfferingId, OfferingIx, Quantity, SpecIx};

/// A message names at most this many DaemonSets, and counts the rest.
const LISTED_DAEMON_SETS_MAX: usize = 3;

/// Specs with equal keys get the same explanation, which is computed only once.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ExplanationKey {
    request: Vec<i64>,
    /// Identifies the pod's node selector, node affinity, tolerations and required node features.
    constraint_class: u32,
    /// Set if the explanation cannot be shared, because the pod has further constraints or belongs to a PodGroup.
    spec: Option<SpecIx>,
}

/// Returns one entry for each group with unplaced pending pods, the highest priority first. Pods that would only become
/// pending after an eviction or a preemption are not reported.
pub(super) fn explain_unplaced(sim: &mut Simulation<'_>, groups: &[PendingGroup]) -> Vec<UnplacedPods> {
    let mut cache: BTreeMap<ExplanationKey, UnplacedPods> = BTreeMap::new();
    let mut unplaced = Vec::new();
    for group in groups.iter().filter(|group| group.unplaced_pending_pods() > 0) {
        let spec = group.spec;
        let is_in_gang = sim.cluster.spec(spec).is_some_and(|spec| spec.pod_group.is_some());
        let key = ExplanationKey {
            request: sim.cluster.request(spec).to_vec(),
            constraint_class: sim.cluster.constraint_class(spec),
            spec: if sim.has_simple_constraints(spec) && !is_in_gang { None } else { Some(spec) },
        };
        let explanation = cache.entry(key).or_insert_with(|| explain_spec(sim, spec));
        unplaced.push(UnplacedPods { spec, count: group.unplaced_pending_pods(), ..explanation.clone() });
    }
    unplaced.sort_by_key(|pods| (Reverse(sim.cluster.priority(pods.spec)), sim.spec_rank[pods.spec]));
    unplaced
}

/// The reason for each configured offering, and the smallest change by the user that would help. The caller fills in
/// the count.
fn explain_spec(sim: &mut Simulation<'_>, spec: SpecIx) -> UnplacedPods {
    let input = sim.input;
    let offerings =
        input.offering_indices().filter(|&offering| !input.offerings[offering].removed_from_config);
    let reasons = offerings.map(|offering| explain_offering(sim, spec, offering)).collect();
    UnplacedPods { spec, count: 0, reasons, remedy: remedy::find_smallest(sim, spec) }
}

/// Why no new machine of this offering is launched for the pod. Leaves the simulation unchanged.
pub(super) fn explain_offering(
    sim: &mut Simulation<'_>,
    spec: SpecIx,
    offering: OfferingIx,
) -> (OfferingId, Unfit) {
    let offering_info = &sim.input.offerings[offering];
    let checkpoint = sim.cluster.checkpoint();
    let node = sim.cluster.add_node(&offering_info.template);

    let reason = match sim.cluster.check_fit(spec, node) {
        Ok(()) => launch_blocker(sim, offering),
        // The node is large enough, and runs nothing but DaemonSet pods, so those must have taken the room.
        Err(Unfit::NoRoom { resource, asked, free }) => {
            let allocatable = offering_info.template.allocatable.get(&resource);
            Unfit::TakenByDaemonSets {
                daemons: list_daemon_sets(sim, node, &resource),
                asked,
                // `asked` is the pod's request, `has` the node's allocatable, and `taken` the DaemonSets' requests.
                has: allocatable,
                taken: allocatable - free,
                resource,
                declared: None,
            }
        }
        Err(reason) => reason,
    };
    sim.cluster.revert(checkpoint);
    (offering_info.id.clone(), reason)
}

/// Names the DaemonSets that request a resource on a node, the largest request first. For example:
/// `a, b, c and 2 more`.
fn list_daemon_sets(sim: &Simulation<'_>, node: NodeIx, resource: &str) -> String {
    let cluster = sim.input.cluster;
    let mut by_request: Vec<(Reverse<Quantity>, &str)> = Vec::new();
    for daemon_set in &cluster.daemon_sets {
        let Some(spec) = cluster.spec(daemon_set.spec) else { continue };
        let request = spec.requests.get(resource);
        if request > Quantity::ZERO && sim.cluster.pods_on(node).any(|(spec, _)| spec == daemon_set.spec) {
            by_request.push((Reverse(request), &daemon_set.name));
        }
    }
    by_request.sort_unstable();

    let names: Vec<&str> = by_request.iter().take(LISTED_DAEMON_SETS_MAX).map(|(_, name)| *name).collect();
    match by_request.len().saturating_sub(LISTED_DAEMON_SETS_MAX) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names.join(", ")),
    }
}

/// Why an offering that fits the pod launches no machine.
fn launch_blocker(sim: &Simulation<'_>, offering: OfferingIx) -> Unfit {
    if sim.input.offerings[offering].unavailable {
        return Unfit::BackingOff;
    }
    // If no limit is reached either, the pod fits on its own, but not together with the other pods. `Strategy` is
    // reused for that, although it is named after the same problem with the strategy of a Ray placement group.
    sim.limits.blocking_limit(offering).unwrap_or(Unfit::Strategy)
}
