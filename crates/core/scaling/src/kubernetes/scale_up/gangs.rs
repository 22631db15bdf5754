//! The pods of a PodGroup start together, so they get nodes only if enough of them would have a place.

use super::attempts::{lies_evenly, spreads};
use super::{Grown, Waiting, grow, waiting};
use crate::kubernetes::problem::{Problem, Unplaced};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;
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
    let group = |spec: SpecIx| {
        let spec = cluster.spec(spec)?;
        Some((&spec.namespace, spec.group.as_ref()?))
    };
    let min_counts: BTreeMap<_, _> =
        cluster.groups.iter().map(|one| ((&one.namespace, &one.name), one.min_count)).collect();
    let running = cluster.pods.iter().filter(|pod| pod.node.is_some() && !pod.terminating);
    let running = count(running.filter_map(|pod| group(pod.spec)));
    let (mut left_out, mut attempts) = (Vec::new(), 0);
    loop {
        let (sim, mut grown) = grow_with_or_without_seats(problem, shapes, finishes_drains, &mut waiting);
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
        partial.sort_by_key(|left| (cluster.specs[left.spec].priority, Reverse(left.count)));
        partial.truncate(if attempts > ONE_BY_ONE { usize::MAX } else { 1 });
        let why: BTreeMap<_, _> = partial.iter().map(|left| (group(left.spec), &left.why)).collect();
        let mut counts: BTreeMap<SpecIx, u64> = BTreeMap::new();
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
            remedy: None,
        }));
    }
}

/// The pods of a topology spread depend on the order in which they are placed. So before machines are launched, they are
/// also placed without their seats.
fn grow_with_or_without_seats<'a>(
    problem: &'a Problem<'a>,
    shapes: &'a [PodSpec],
    finishes_drains: bool,
    waiting: &mut Waiting,
) -> (Simulation<'a>, Grown) {
    let mut attempt = |spreads_keep_seats| {
        waiting.spreads_keep_seats = spreads_keep_seats;
        let mut sim = Simulation::of(problem, shapes);
        sim.finishes_drains = finishes_drains;
        let grown = grow(&mut sim, waiting);
        (sim, grown)
    };

    let (mut seated, grown) = attempt(true);
    let has_seats = problem.machines.iter().any(|one| !one.seats.is_empty());
    let has_spread = seated.placed.iter().any(|&(pod, _)| spreads(&seated, problem.cluster.pods[pod].spec));
    if seated.opened.is_empty() || !has_seats || !has_spread {
        return (seated, grown);
    }

    let unseated = attempt(false);
    let needs_no_launch = unseated.0.opened.is_empty() && unseated.0.placed.len() >= seated.placed.len();
    // A new machine can add a domain, after which the seats are no longer spread evenly.
    if needs_no_launch || !lies_evenly(&mut seated, 0) { unseated } else { (seated, grown) }
}

fn count<'a>(groups: impl Iterator<Item = GroupName<'a>>) -> BTreeMap<GroupName<'a>, u32> {
    let mut counts = BTreeMap::new();
    for group in groups {
        *counts.entry(group).or_default() += 1;
    }
    counts
}
