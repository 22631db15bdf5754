//! Pods that get their nodes together or not at all: those of a PodGroup, and those that depend on where the others are.

use super::problem::Question;
use crate::draft::{Draft, Serial};
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_lifecycle::StateName;
use ostler_model::SpecIx;
use ostler_model::kube::Cluster;
use ostler_scaling::kubernetes::problem::{Decision, Place};

/// What ties a pod to others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tie<'c> {
    /// The namespace and the name of a PodGroup.
    Group(&'c str, &'c str),
    /// The pods of this spec have a topology spread or an affinity.
    Spec(SpecIx),
}

pub(super) fn tie(cluster: &Cluster, spec: SpecIx) -> Option<Tie<'_>> {
    let pod = cluster.spec(spec)?;
    let group = pod.group.as_ref().map(|group| Tie::Group(&pod.namespace, group));
    group.or((!pod.spread.is_empty() || !pod.affinity.is_empty()).then_some(Tie::Spec(spec)))
}

/// The launches that are only for pods which also need a machine from an offering that was refused. They wait until that offering
/// has given one, or each retry would buy them again.
pub(super) fn behind_a_probe(
    draft: &Draft<'_>,
    question: &Question<'_>,
    decision: &Decision,
    record_at: impl Fn(Place) -> Option<Serial>,
) -> BTreeSet<Serial> {
    let cluster = question.problem.cluster;
    let mut ties: BTreeMap<Serial, BTreeSet<Option<Tie<'_>>>> = BTreeMap::new();
    for &(pod, place) in &decision.placed {
        let is_asked_for = |serial: &Serial| {
            matches!(draft.instances[serial].state().name(), StateName::Queued | StateName::Requested)
        };
        let Some(serial) = record_at(place).filter(is_asked_for) else { continue };
        ties.entry(serial).or_default().insert(tie(cluster, cluster.pods[pod].spec));
    }
    let is_probe = |serial: &Serial| {
        draft
            .offering(draft.instances[serial].offering())
            .is_some_and(|offering| draft.health(offering).refusals().next().is_some())
    };
    let probed = ties.iter().filter(|(serial, _)| is_probe(serial)).flat_map(|(_, ties)| ties);
    let probed: BTreeSet<Option<Tie<'_>>> = probed.copied().filter(Option::is_some).collect();
    let waiting = ties.iter().filter(|(serial, ties)| ties.is_subset(&probed) && !is_probe(serial));
    waiting.map(|(&serial, _)| serial).collect()
}
