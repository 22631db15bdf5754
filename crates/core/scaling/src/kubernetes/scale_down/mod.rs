//! Removes machines whose pods all fit elsewhere, and replaces others by cheaper ones.
//!
//! Both are a [`Change`](super::problem::Change), which is possible if kube-scheduler would find a place for every pod.
//!
//! [`shrink`] runs the passes in order. A pass reads the [`Review`], tries changes on the ledger, and returns
//! [proposals](proposal). The removals that it proposes stay on the ledger, so the next pass starts from them.
//! [`Review::judge`] turns proposals into a [`verdict`] for each machine, and [`closing`] follows from those.
//! `docs/internals/scale-down.md` describes the whole.

mod change;
mod closing;
pub(super) mod keep;
mod parts;
mod proposal;
mod remove;
mod replace;
mod reserve;
mod review;
mod spread;
mod steering;
mod target_price;
mod targets;
mod verdict;
mod waiting;
mod withdraw;

use super::problem::{Decision, Keep};
use super::scale_up::Grown;
use super::scale_up::probe::Probes;
use super::simulation::Simulation;
use change::Mover;
use keep::{Sizes, used};
use replace::Unsettled;
use reserve::Reserve;
use review::Review;

/// Decides which machines are removed or replaced, and why each of the others stays.
pub(super) fn shrink(sim: &mut Simulation<'_>, grown: &Grown, decision: &mut Decision) {
    let problem = sim.problem;
    if !problem.policy.scale_down {
        decision.kept = problem.each_machine().map(|machine| (machine, Keep::Off)).collect();
        return;
    }

    let mut probes = Probes::of(sim);
    let mut review = Review::of(sim, &mut probes, grown, decision);
    let mut reserve = Reserve::of(grown);
    let mut sizes = Sizes::of(sim).make_way(sim, &grown.unplaced);

    // Pending pods come before all removals, which would otherwise count on the same room.
    let proposal = replace::followers::propose(sim, &mut probes, &mut reserve, &sizes, &review, grown);
    review.judge(sim, proposal);

    let mut mover = Mover::of(sim, grown, &review, reserve);
    let proposals = remove::propose(sim, &mut probes, &mut mover, &mut sizes, &review);
    review.judge(sim, proposals);

    let proposals = withdraw::propose(sim, &mut sizes, &review);
    review.judge(sim, proposals);

    // The parts share the budgets, so each part is judged before the next is searched.
    let mut unsettled = Unsettled::of(sim, &review);
    for stuck in replace::candidates_by_part(sim, &review) {
        let proposals =
            replace::propose(sim, &mut probes, &mut mover, &mut unsettled, &review, grown, &stuck);
        review.judge(sim, proposals);
    }

    decision.closed = closing::machines(sim, &mut probes, &review, &mover, decision);
    decision.emptying = review.emptying_order(sim, &decision.closed);
    review.write_to(problem, decision);
    decision.used =
        decision.unneeded.iter().copied().filter(|&machine| !used::is_little(sim, machine)).collect();
}
