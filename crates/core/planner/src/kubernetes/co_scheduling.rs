//! Identifies pods that can only be scheduled together: the members of a PodGroup, and pods whose affinity or topology
//! spread constraint depends on the others.
//!
//! If such a group needs a node from an offering (a kind of machine) that the provider has refused, that launch acts as
//! a *probe*: it tests whether the offering is available again. The group's other launches wait until the probe
//! succeeds. Otherwise each retry would launch them again in vain. A `Serial` is the key of Ostler's record of one
//! launch.

use super::input::PreparedInput;
use crate::draft::{Draft, Serial};
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::StateName;
use ostler_model::SpecIx;
use ostler_model::kube::Cluster;
use ostler_scaling::kubernetes::types::{Decision, PlannedNode};

/// Identifies a set of pods whose scheduling depends on each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SchedulingGroup<'c> {
    PodGroup {
        namespace: &'c str,
        name: &'c str,
    },
    /// All pods of one spec that has a topology spread constraint or a required pod affinity.
    SameSpec(SpecIx),
}

/// The group of the pods with this spec. `None` if each of them is scheduled independently.
pub(super) fn scheduling_group(cluster: &Cluster, index: SpecIx) -> Option<SchedulingGroup<'_>> {
    let spec = cluster.spec(index)?;
    if let Some(name) = &spec.pod_group {
        return Some(SchedulingGroup::PodGroup { namespace: &spec.namespace, name });
    }
    (!spec.spread.is_empty() || !spec.affinity.is_empty()).then_some(SchedulingGroup::SameSpec(index))
}

/// The launches that must wait, because all of their pods are in groups that also need a probe to succeed. `serial_of`
/// returns the instance record of a node in the decision.
pub(super) fn launches_waiting_for_probe(
    draft: &Draft<'_>,
    prepared: &PreparedInput<'_>,
    decision: &Decision,
    serial_of: impl Fn(PlannedNode) -> Option<Serial>,
) -> BTreeSet<Serial> {
    let cluster = prepared.input.cluster;

    // Collect the groups of the pods on each launch that has no machine yet. `None` stands for independent pods.
    let mut groups_by_launch: BTreeMap<Serial, BTreeSet<Option<SchedulingGroup<'_>>>> = BTreeMap::new();
    for &(pod, planned_node) in &decision.placed {
        let Some(serial) = serial_of(planned_node) else { continue };
        if matches!(draft.instances[&serial].state().name(), StateName::Queued | StateName::Requested) {
            groups_by_launch
                .entry(serial)
                .or_default()
                .insert(scheduling_group(cluster, cluster.pods[pod].spec));
        }
    }

    // Leave out `None`, so that a launch with an independent pod never waits.
    let mut groups_with_probe = BTreeSet::new();
    for (&serial, groups) in &groups_by_launch {
        if is_probe(draft, serial) {
            groups_with_probe.extend(groups.iter().copied().filter(Option::is_some));
        }
    }

    groups_by_launch
        .iter()
        .filter(|&(&serial, groups)| groups.is_subset(&groups_with_probe) && !is_probe(draft, serial))
        .map(|(&serial, _)| serial)
        .collect()
}

/// Whether the launch is for an offering that the provider has refused, and that has not delivered a machine since.
fn is_probe(draft: &Draft<'_>, serial: Serial) -> bool {
    let offering = draft.offering(draft.instances[&serial].offering());
    offering.is_some_and(|offering| draft.health(offering).refusals().next().is_some())
}
