//! Gang scheduling: the pods of a PodGroup start together, so nodes for only some of them would stay idle.
//!
//! Scale-up first runs with all pending pods. If it places some pods of a PodGroup but fewer than its minimum, that
//! PodGroup is excluded and scale-up runs again, until no PodGroup is partly placed.

use super::attempts::spreads_hold;
use super::pending::PendingPods;
use super::{AdvancedDrains, Outcome, run_steps};
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::{ScalingInput, UnplacedPods};
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;
use ostler_model::kube::{Cluster, Pod, PodSpec};

/// PodGroups are excluded one at a time, because that may make room for another. Each exclusion costs a whole run of
/// scale-up, so after this many, all incomplete PodGroups are excluded together.
const SINGLE_EXCLUSIONS_MAX: usize = 8;

/// Identifies a PodGroup.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct GangId<'a> {
    namespace: &'a Arc<str>,
    name: &'a Arc<str>,
}

/// The minimum size and the running pods of each PodGroup.
struct Gangs<'a> {
    cluster: &'a Cluster,
    min_counts: BTreeMap<GangId<'a>, u32>,
    running: BTreeMap<GangId<'a>, u32>,
}

/// Runs scale-up without the PodGroups that cannot reach their minimum, and reports their pods as unplaced.
/// `advanced_drains` says whether a drain that has already caused launches or evictions may be cancelled.
pub(super) fn run_with_complete_gangs<'a>(
    input: &'a ScalingInput<'a>,
    specs_for_headroom: &'a [PodSpec],
    advanced_drains: AdvancedDrains,
) -> Outcome<'a> {
    let cluster = input.cluster;
    let gangs = Gangs::new(cluster);
    let mut pending_pods = PendingPods::new(input);
    let mut excluded = Vec::new();
    let mut exclusions = 0;
    loop {
        let mut outcome =
            run_with_best_placements(input, specs_for_headroom, advanced_drains, &mut pending_pods);
        let mut incomplete = gangs.find_incomplete(&outcome);
        if incomplete.is_empty() {
            outcome.result.unplaced.append(&mut excluded);
            return outcome;
        }

        // Give up on the lowest priority first, and then on the PodGroup with the most unplaced pods.
        incomplete.sort_by_key(|pods| (cluster.specs[pods.spec].priority, Reverse(pods.count)));
        exclusions += 1;
        if exclusions <= SINGLE_EXCLUSIONS_MAX {
            incomplete.truncate(1);
        }
        excluded.extend(exclude_gangs(cluster, &incomplete, &mut pending_pods));
    }
}

impl<'a> Gangs<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        let min_counts = cluster
            .pod_groups
            .iter()
            .map(|group| (GangId { namespace: &group.namespace, name: &group.name }, group.min_count))
            .collect();
        let running_pods = cluster.pods.iter().filter(|pod| pod.node.is_some() && !pod.terminating);
        Self { cluster, min_counts, running: count_by_gang(cluster, running_pods) }
    }

    /// The unplaced pods of the PodGroups that got some nodes in this outcome, but too few to start.
    fn find_incomplete<'o>(&self, outcome: &'o Outcome<'_>) -> Vec<&'o UnplacedPods> {
        let placed_pods =
            outcome.sim.placed.iter().map(|&(pod, _)| &self.cluster.pods[pod]).filter(|pod| pod.is_pending());
        let placed_by_gang = count_by_gang(self.cluster, placed_pods);

        let mut incomplete = Vec::new();
        for unplaced in &outcome.result.unplaced {
            let Some(gang) = gang_of(self.cluster, unplaced.spec) else { continue };
            let Some(&placed) = placed_by_gang.get(&gang) else { continue };
            let running = self.running.get(&gang).copied().unwrap_or(0);
            let is_incomplete = match self.min_counts.get(&gang) {
                Some(&min_count) => running + placed < min_count,
                // If the PodGroup object could not be read, assume that it needs all of its pods, until one of them
                // runs.
                None => running == 0,
            };
            if is_incomplete {
                incomplete.push(unplaced);
            }
        }
        incomplete
    }
}

/// Removes all pods of the `incomplete` PodGroups from `pending_pods`, and returns them as unplaced. The pods that did
/// fit are reported with the reasons of those that did not.
fn exclude_gangs(
    cluster: &Cluster,
    incomplete: &[&UnplacedPods],
    pending_pods: &mut PendingPods,
) -> Vec<UnplacedPods> {
    let reasons_by_gang: BTreeMap<_, _> =
        incomplete.iter().map(|pods| (gang_of(cluster, pods.spec), &pods.reasons)).collect();

    let mut excluded_by_spec: BTreeMap<SpecIx, u64> = BTreeMap::new();
    for pod in core::mem::take(&mut pending_pods.pods) {
        let spec = cluster.pods[pod as usize].spec;
        if reasons_by_gang.contains_key(&gang_of(cluster, spec)) {
            *excluded_by_spec.entry(spec).or_default() += 1;
        } else {
            pending_pods.pods.push(pod);
        }
    }

    excluded_by_spec
        .into_iter()
        .map(|(spec, count)| UnplacedPods {
            spec,
            count,
            reasons: reasons_by_gang[&gang_of(cluster, spec)].clone(),
            remedy: None,
        })
        .collect()
}

/// Runs scale-up with each pending pod on the starting machine that the previous plan assigned to it. Whether pods with
/// a topology spread constraint fit depends on their order, so if that run launches machines, those pods are also
/// placed from scratch. The second run is returned if it places as many pods without any launch, or if the first run
/// violates a constraint.
fn run_with_best_placements<'a>(
    input: &'a ScalingInput<'a>,
    specs_for_headroom: &'a [PodSpec],
    advanced_drains: AdvancedDrains,
    pending_pods: &mut PendingPods,
) -> Outcome<'a> {
    pending_pods.reuse_spread_placements = true;
    let mut reused = run_once(input, specs_for_headroom, advanced_drains, pending_pods);

    let has_planned_placements = input.machines.iter().any(|machine| !machine.planned_placements.is_empty());
    let has_spread = reused
        .sim
        .placed
        .iter()
        .any(|&(pod, _)| reused.sim.cluster.has_required_spread(input.cluster.pods[pod].spec));
    if reused.sim.new_machines.is_empty() || !has_planned_placements || !has_spread {
        return reused;
    }

    pending_pods.reuse_spread_placements = false;
    let fresh = run_once(input, specs_for_headroom, advanced_drains, pending_pods);
    let avoids_launches =
        fresh.sim.new_machines.is_empty() && fresh.sim.placed.len() >= reused.sim.placed.len();
    // A new machine can add a domain, after which the previous placements exceed the maximum skew.
    let first_placed_pod = 0;
    if avoids_launches || !spreads_hold(&mut reused.sim, first_placed_pod) { fresh } else { reused }
}

/// Runs scale-up in a new simulation.
fn run_once<'a>(
    input: &'a ScalingInput<'a>,
    specs_for_headroom: &'a [PodSpec],
    advanced_drains: AdvancedDrains,
    pending_pods: &PendingPods,
) -> Outcome<'a> {
    let mut sim = Simulation::new(input, specs_for_headroom);
    sim.finishes_advanced_drains = advanced_drains == AdvancedDrains::Finish;
    let result = run_steps(&mut sim, pending_pods);
    Outcome { sim, result }
}

/// The PodGroup that pods of this spec belong to, if any.
fn gang_of(cluster: &Cluster, spec: SpecIx) -> Option<GangId<'_>> {
    let spec = cluster.spec(spec)?;
    Some(GangId { namespace: &spec.namespace, name: spec.pod_group.as_ref()? })
}

fn count_by_gang<'a>(cluster: &'a Cluster, pods: impl Iterator<Item = &'a Pod>) -> BTreeMap<GangId<'a>, u32> {
    let mut counts = BTreeMap::new();
    for gang in pods.filter_map(|pod| gang_of(cluster, pod.spec)) {
        *counts.entry(gang).or_default() += 1;
    }
    counts
}
