//! The pods of a PodGroup start together, so they get nodes only if enough of them would have a place.

use super::{Grown, attempts::lies_evenly, grow, waiting};
use crate::pods::problem::{Problem, Unplaced};
use crate::pods::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::PodSpec;

/// Groups are left out one at a time, because that may make room for another. Each time costs a whole attempt, so after
/// this many all that are incomplete are left out together.
const ONE_BY_ONE: usize = 8;

/// The namespace and the name of a PodGroup.
type GroupName<'a> = (&'a Arc<str>, &'a Arc<str>);

/// Finds a place for everything that waits, except for groups of which too few pods would have one.
pub(super) fn grow_whole_groups<'a>(
    problem: &'a Problem<'a>,
    shapes: &'a [PodSpec],
    finishes_drains: bool,
) -> (Simulation<'a>, Grown) {
    let (cluster, mut waiting) = (problem.cluster, waiting(problem));
    let group = |spec: u32| {
        let spec = cluster.specs.get(spec as usize)?;
        Some((&spec.namespace, spec.group.as_ref()?))
    };
    let min_counts: BTreeMap<_, _> =
        cluster.groups.iter().map(|one| ((&one.namespace, &one.name), one.min_count)).collect();
    let running = cluster.pods.iter().filter(|pod| pod.node.is_some() && !pod.terminating);
    let running = count(running.filter_map(|pod| group(pod.spec)));
    let (mut left_out, mut attempts) = (Vec::new(), 0);
    loop {
        let mut sim = Simulation::of(problem, shapes);
        sim.finishes_drains = finishes_drains;
        let mut grown = grow(&mut sim, &waiting);
        // A new machine can add a domain, after which the pods of a topology spread cannot keep their seats.
        let has_seats =
            waiting.spreads_keep_seats && problem.machines.iter().any(|one| !one.seats.is_empty());
        if has_seats && !sim.opened.is_empty() && !lies_evenly(&mut sim, 0) {
            waiting.spreads_keep_seats = false;
            continue;
        }
        let placed = sim.placed.iter().map(|&(pod, _)| &cluster.pods[pod]).filter(|pod| pod.waits());
        let placed = count(placed.filter_map(|pod| group(pod.spec)));
        let is_partial = |left: &&Unplaced| {
            let Some((one, placed)) = group(left.spec).and_then(|one| placed.get_key_value(&one)) else {
                return false;
            };
            let running = running.get(one).copied().unwrap_or(0);
            // A group that could not be read is taken to need all of its pods, until one of them runs.
            min_counts.get(one).map_or(running == 0, |&min_count| running + placed < min_count)
        };
        let mut partial: Vec<&Unplaced> = grown.unplaced.iter().filter(is_partial).collect();
        if partial.is_empty() {
            grown.unplaced.append(&mut left_out);
            return (sim, grown);
        }
        attempts += 1;
        partial.sort_by_key(|left| (cluster.specs[left.spec as usize].priority, Reverse(left.count)));
        partial.truncate(if attempts > ONE_BY_ONE { usize::MAX } else { 1 });
        let why: BTreeMap<_, _> = partial.iter().map(|left| (group(left.spec), &left.why)).collect();
        let mut counts: BTreeMap<u32, u64> = BTreeMap::new();
        waiting.ours.retain(|&pod| {
            let spec = cluster.pods[pod as usize].spec;
            let stays = !why.contains_key(&group(spec));
            if !stays {
                *counts.entry(spec).or_default() += 1;
            }
            stays
        });
        left_out.extend(counts.into_iter().map(|(spec, count)| Unplaced {
            spec,
            count,
            why: why[&group(spec)].clone(),
        }));
    }
}

fn count<'a>(groups: impl Iterator<Item = GroupName<'a>>) -> BTreeMap<GroupName<'a>, u32> {
    let mut counts = BTreeMap::new();
    for group in groups {
        *counts.entry(group).or_default() += 1;
    }
    counts
}
