//! Replacements for pending pods that must run beside others. A new node is of no use to such a follower, unless its leader
//! moves there too.

use super::finder::{Finder, Replacement, SearchOptions};
use super::{SINGLE_NODES_MAX, Search, Unsettled, same_priority};
use crate::decision::{Removal, Unfit};
use crate::fleet::MachineIx;
use crate::kubernetes::problem::{Change, Unplaced};
use crate::kubernetes::scale_down::change::{Mover, place_followers};
use crate::kubernetes::scale_down::keep::Sizes;
use crate::kubernetes::scale_down::proposal::Proposal;
use crate::kubernetes::scale_down::reserve::Reserve;
use crate::kubernetes::scale_down::review::Review;
use crate::kubernetes::scale_down::verdict::Verdict;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::scale_up::{Grown, has_room};
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{EndCause, SpecIx};

/// So many of the leaders' machines are tried on their own.
const LEADERS_MAX: usize = 8;

/// Proposes at most one change that makes room for pending pods beside their leader.
pub(in crate::kubernetes::scale_down) fn propose<'a>(
    sim: &mut Simulation<'a>,
    probes: &mut Probes,
    reserve: &mut Reserve,
    sizes: &Sizes,
    review: &Review<'a>,
    grown: &Grown,
) -> Option<Proposal> {
    let stranded: Vec<_> = grown.unplaced.iter().filter(|left| is_stranded(left)).collect();
    if stranded.is_empty() {
        return None;
    }

    let mover = &mut Mover::of(sim, grown, review, reserve.clone());
    let unsettled = &mut Unsettled::of(sim, review);
    let mut search = Search { sim, review, finder: Finder { mover, probes }, unsettled };

    let replacement =
        stranded.into_iter().take(SINGLE_NODES_MAX).find_map(|left| search.for_followers(left, sizes))?;
    if replacement.change.add.is_empty() {
        let proposal = search.move_leader(&replacement);
        reserve.clone_from(&mover.reserve);
        return proposal;
    }
    Some(search.commit(replacement))
}

/// A pod that a new node would take is only kept out by a limit.
fn is_stranded(left: &Unplaced) -> bool {
    left.why.iter().any(|(_, why)| matches!(why, Unfit::Affinity { .. }))
}

impl Search<'_, '_> {
    /// The replacement under which the most of these pods get a node, and of those the cheapest.
    fn for_followers(&mut self, left: &Unplaced, sizes: &Sizes) -> Option<Replacement> {
        let count = usize::try_from(left.count).ok()?;
        let old = self.too_full_for(left.spec, sizes);

        // One node may do for all. Followers that avoid each other need one each.
        let several = &old[..old.len().min(count).min(SINGLE_NODES_MAX)];
        let mut together = alloc::vec![(old.get(..1)?, count), (several, count), (several, several.len())];
        together.dedup();
        let mut replacements = Vec::new();
        for (old, count) in together {
            let options = SearchOptions { pending: Some((left.spec, count)), ..same_priority(self.sim, old) };
            replacements.extend(self.finder.cheapest(self.sim, old, options, |_| true));
        }

        for &machine in old.iter().take(LEADERS_MAX) {
            let options = SearchOptions { pending: Some((left.spec, count)), ..SearchOptions::default() };
            replacements.push(Replacement { change: Change::removal(machine), options, is_searched: false });
            // The scheduler does not know the replacement. A larger machine than the pods need may be what
            // draws the leader.
            if self.sim.problem.tuning.tries_each_offering_for_a_leader {
                replacements.extend(self.swaps(machine, left.spec));
            }
        }

        let judged = replacements.into_iter().filter_map(|replacement| {
            let served = self.finder.mover.followers_after(self.sim, &replacement.change, left.spec, count);
            (served > 0).then(|| ((Reverse(served), replacement.change.rise(self.sim)), replacement))
        });
        judged.min_by_key(|(rank, _)| *rank).map(|(_, replacement)| replacement)
    }

    /// Commits a replacement that needs no new machine, because another node has room for the leader and its followers.
    fn move_leader(&mut self, Replacement { change, options, .. }: &Replacement) -> Option<Proposal> {
        let machine = change.remove[0];
        let cause = EndCause::Consolidated;
        let mover = &mut *self.finder.mover;

        let trial = mover.try_change(self.sim, change).ok()?;
        if let Err(reason) = self.review.drains.check(self.sim, machine, cause) {
            mover.undo(self.sim, trial);
            return Some(Proposal::Wait { machine, reason, waste: None });
        }

        if let Some((spec, count)) = options.pending {
            place_followers(self.sim, &Vec::from_iter(trial.targets()), spec, count);
        }
        let moves = mover.commit(self.sim, trial);
        self.sim.takes[machine] = false;
        Some(Proposal::MakeRoom { removal: Removal { machine, cause }, moves })
    }

    /// The machines that have a leader of such a pod, no room for it, and no reason to stay.
    fn too_full_for(&mut self, spec: SpecIx, sizes: &Sizes) -> Vec<MachineIx> {
        let sim = &*self.sim;
        let is_too_full = |&machine: &MachineIx| {
            let lacks_room = |node| !has_room(sim.ledger.request(spec), sim.ledger.free(node));
            sim.specs_on(machine).any(|other| sim.ledger.follows(spec, other))
                && sim.nodes[machine].is_some_and(lacks_room)
        };
        let may_go = |&machine: &MachineIx| {
            let (record, state) = (sim.machine(machine), &self.review.machines[machine]);
            state.verdict == Verdict::Undecided
                && state.blocker.is_none()
                && !record.needs_renewal()
                && record.offering.is_some_and(|offering| sizes.keep(offering).is_none())
                && self.is_candidate(machine)
        };

        let mut old: Vec<MachineIx> = sim.order.iter().copied().filter(may_go).filter(is_too_full).collect();
        old.retain(|&machine| self.reason_to_delay_launch(machine, EndCause::Consolidated).is_none());
        old.sort_by_cached_key(|&machine| self.review.removal_order(self.sim, machine));
        old
    }

    /// One machine of each offering that could take such a pod, in the place of this one.
    fn swaps(&mut self, machine: MachineIx, spec: SpecIx) -> Vec<Replacement> {
        let options = same_priority(self.sim, &[machine]);
        let offerings = self.finder.probes.holds(self.sim, spec);
        let swap = |offering| Replacement {
            change: Change { remove: alloc::vec![machine], add: alloc::vec![(offering, 1)] },
            options,
            is_searched: false,
        };
        offerings.iter().filter(|&offering| options.admit(self.sim, offering)).map(swap).collect()
    }
}
