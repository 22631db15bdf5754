//! The pods of a PodGroup start together, so they get nodes for all of them or for none.

use super::{Grown, attempts::lies_evenly, grow, waiting};
use crate::pods::problem::{Problem, Unplaced};
use crate::pods::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::kube::PodSpec;

/// Groups are left out one at a time, because that may make room for another. Each time costs a whole attempt, so after
/// this many all that are incomplete are left out together.
const ONE_BY_ONE: usize = 8;

/// Finds a place for everything that waits, except for groups of which only a part would have one.
pub(in crate::pods) fn grow_whole<'a>(
    problem: &'a Problem<'a>,
    shapes: &'a [PodSpec],
) -> (Simulation<'a>, Grown) {
    let (cluster, mut waiting) = (problem.cluster, waiting(problem));
    let group = |spec: u32| {
        let spec = cluster.specs.get(spec as usize)?;
        Some((&spec.namespace, spec.group.as_ref()?))
    };
    // The scheduler places further pods of a group that has started one by one.
    let running = cluster.pods.iter().filter(|pod| pod.node.is_some() && !pod.terminating);
    let started: BTreeSet<_> = running.filter_map(|pod| group(pod.spec)).collect();
    let (mut left_out, mut attempts) = (Vec::new(), 0);
    loop {
        let mut sim = Simulation::of(problem, shapes);
        let mut grown = grow(&mut sim, &waiting);
        // A new machine can add a domain, after which the pods of a topology spread cannot keep their seats.
        let has_seats =
            waiting.spreads_keep_seats && problem.machines.iter().any(|one| !one.seats.is_empty());
        if has_seats && !sim.opened.is_empty() && !lies_evenly(&mut sim, 0) {
            waiting.spreads_keep_seats = false;
            continue;
        }
        let placed: BTreeSet<_> =
            sim.placed.iter().filter_map(|&(pod, _)| group(cluster.pods[pod].spec)).collect();
        let is_partial = |left: &&Unplaced| {
            group(left.spec).is_some_and(|one| placed.contains(&one) && !started.contains(&one))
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
