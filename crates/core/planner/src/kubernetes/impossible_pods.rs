//! Tells, for the report, whether waiting can ever help a pending pod that gets no node.
//!
//! An *offering* is one kind of machine of a pool, and an [`Unfit`] is the reason why a pod does not fit an offering.

use ostler_model::OfferingId;
use ostler_model::kube::{KubeNode, PodSpec};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::scheduler::fit::{node_affinity, taints};
use ostler_scaling::kubernetes::types::ScalingInput;

/// Whether pods with this spec stay pending until somebody changes them or the pools. `reasons` says why each offering
/// rejects the pods.
pub(super) fn can_never_run(
    input: &ScalingInput<'_>,
    spec: &PodSpec,
    reasons: &[(OfferingId, Unfit)],
) -> bool {
    if !reasons.iter().all(|(_, unfit)| is_permanent(unfit)) {
        return false;
    }

    // An existing node may still take the pods once it has room: a node of another autoscaler, or one that somebody has
    // labelled by hand. But DaemonSets that leave too little room on new nodes also do so on Ostler's existing ones.
    let is_crowded_out = reasons.iter().any(|(_, unfit)| matches!(unfit, Unfit::TakenByDaemonSets { .. }));
    for machine in &input.machines {
        if is_crowded_out && machine.offering.is_some() {
            continue;
        }
        if let Some(node) = machine.node.and_then(|index| input.cluster.nodes.get(index))
            && fits_when_empty(spec, node)
        {
            return false;
        }
    }
    true
}

/// Whether a rejection follows from the pod and the offering alone, and not from limits, failures or other pods.
const fn is_permanent(unfit: &Unfit) -> bool {
    matches!(
        unfit,
        Unfit::TooLarge { .. }
            | Unfit::TakenByDaemonSets { .. }
            | Unfit::Taint { .. }
            | Unfit::NodeSelector { .. }
            | Unfit::VolumeUnreachable { .. }
            | Unfit::Feature { .. }
    )
}

/// Whether the node's size, labels and taints allow the pod.
fn fits_when_empty(spec: &PodSpec, node: &KubeNode) -> bool {
    node_affinity::allows(spec, node)
        && taints::first_untolerated(&node.taints, spec).is_none()
        && spec.requests.iter().all(|(resource, amount)| amount <= node.allocatable.get(resource))
}
