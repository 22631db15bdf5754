//! Whole machines from a fractional solution: take what it is surest about, and solve again for the rest.

use super::relaxation::{Relaxation, clip};
use super::{GAP, Steps, obstacle};
use crate::binpack::fill::Scene;
use crate::binpack::{Batch, Packed, local_search};
use crate::supply::Supply;
use alloc::vec::Vec;

/// The percentage of the plan that is given up in each round.
const GIVEN_UP_PERCENT: [u64; 8] = [100, 10, 30, 5, 60, 20, 100, 10];
/// Each machine counts this share of an average one more, so that a trifle is not saved with many small machines.
const FEE_PER_MACHINE: f64 = 0.002;

/// Replaces the machines of this tier with cheaper ones, if it finds any.
pub(in crate::binpack) fn improve(
    scene: &Scene<'_>,
    supply: &mut Supply,
    best: &mut Packed,
    steps: &mut Steps,
) {
    if steps.left() == 0 || obstacle(scene).is_some() {
        return;
    }
    let with_fee = |plan: &Packed, fee: f64| -> f64 {
        let ours = plan.batches.iter().filter(|batch| scene.kinds[batch.kind].open);
        ours.map(|batch| (scene.kinds[batch.kind].price as f64 + fee) * batch.count as f64).sum()
    };
    let first = best.price(scene.ask.kinds);
    let fee = with_fee(best, 0.0) * FEE_PER_MACHINE / best.machines().max(1) as f64;
    let price = |plan: &Packed| with_fee(plan, fee);
    let (mut bound, mut worth) = (0.0, scene.worth.clone());
    // In a small plan, further rounds would give up the same machines.
    for part in GIVEN_UP_PERCENT.into_iter().take(best.batches.len()) {
        if steps.left() == 0 || price(best) <= bound * (1.0 + 2.0 * GAP) {
            return;
        }
        // What has no place stays out of the linear program, which would have no solution.
        let (mut plan, mut room, unplaced) = (best.clone(), supply.clone(), best.left.clone());
        plan.left.fill(0);
        let mut rest = local_search::give_up(scene, &worth, &mut room, &mut plan, part);
        let mut lp = Relaxation::of(scene, &room, &rest, fee, steps);
        let gap = price(best) / lp.unit * GAP;
        lp.restrict(&plan.left, &room, &rest);
        lp.solve(gap, steps.left() / 2, steps);
        if bound == 0.0 {
            bound = lp.bound() * lp.unit;
            worth = lp.proof.iter().map(|value| (value * 1e12) as i64).collect();
        }
        while price(best) > (price(&plan) + lp.bound() * lp.unit).max(bound * (1.0 + GAP))
            && take(&lp, &mut room, &mut plan)
        {
            let (mut whole, mut free) = (plan.clone(), room.clone());
            whole.left.iter_mut().zip(&unplaced).for_each(|(left, unplaced)| *left += unplaced);
            local_search::complete(scene, &mut free, &mut whole, &local_search::WAYS[2]);
            rest = whole.batches[plan.batches.len()..].to_vec();
            steps.spend(20 * (whole.batches.len() + 10 * rest.len()) * (scene.kinds.len() + plan.left.len()));
            let places_all = whole.left.iter().zip(&unplaced).all(|(left, before)| left <= before);
            if places_all && whole.price(scene.ask.kinds) < first && price(&whole) < price(best) {
                (*best, *supply) = (whole, free);
            }
            lp.restrict(&plan.left, &room, &rest);
            lp.solve(gap, steps.left() / 8, steps);
        }
    }
}

/// Moves the whole machines of the solution into the plan, or else about a quarter of its fractions, the largest
/// first. `false` if there are none.
fn take(lp: &Relaxation<'_>, supply: &mut Supply, plan: &mut Packed) -> bool {
    let mut solution: Vec<_> = lp.master.solution().collect();
    solution.sort_by(|a, b| b.1.total_cmp(&a.1));
    let before = plan.batches.len();
    let enough = before + 1 + (solution.iter().map(|(_, count)| count % 1.0).sum::<f64>() / 4.0) as usize;
    for ((kind, holds), count) in solution {
        let holds = if plan.batches.len() == before { clip(holds, &plan.left) } else { holds.clone() };
        let wanted = holds.iter().map(|&(g, held)| plan.left[g] / held).min().unwrap_or(0);
        let rounded = ((count + 1e-4) as u64).max(u64::from(plan.batches.len() < enough));
        let count = rounded.min(wanted).min(supply.left(*kind));
        if count > 0 {
            supply.take(*kind, count);
            holds.iter().for_each(|&(g, held)| plan.left[g] -= held * count);
            plan.batches.push(Batch { kind: *kind, count, holds });
        }
    }
    plan.batches.len() > before
}
