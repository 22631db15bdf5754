//! Removes machines whose pods all fit elsewhere, and replaces others by cheaper ones.
//!
//! Both are a [`Change`](super::problem::Change), which is possible if kube-scheduler would find a place for every pod.
//! [`remove`] and [`replace`] propose changes, each machine gets one [`verdict`], and [`closing`] follows from those.
//! `docs/internals/scale-down.md` describes the whole.

mod change;
mod closing;
mod coming;
mod market;
mod parts;
mod remove;
mod replace;
mod reserve;
mod spread;
mod steering;
mod targets;
mod verdict;

use super::keep::used;
use super::problem::{Decision, Keep};
use super::scale_up::Grown;
use super::scale_up::probe::Probes;
use super::simulation::Simulation;
use verdict::Review;

/// Decides what goes, and says of every machine that does not why it stays.
pub(super) fn shrink(sim: &mut Simulation<'_>, grown: &Grown, decision: &mut Decision) {
    let problem = sim.problem;
    if !problem.policy.scale_down {
        decision.kept = problem.each_machine().map(|machine| (machine, Keep::Off)).collect();
        return;
    }
    let mut probes = Probes::of(sim);
    let mut review = Review::of(sim, &mut probes, grown, decision);
    replace::for_followers(sim, &mut probes, grown, &mut review, decision);
    let mut mover = remove::machines(sim, &mut probes, grown, &mut review);
    coming::unneeded(sim, decision, &mut review);
    replace::machines(sim, &mut probes, &mut mover, &mut review, decision);
    decision.closed = closing::machines(sim, &mut probes, &review, &mover.received, decision);
    decision.emptying = review.emptying_order(sim, &decision.closed);
    review.write_to(decision);
    decision.used =
        decision.unneeded.iter().copied().filter(|&machine| !used::is_little(sim, machine)).collect();
}
