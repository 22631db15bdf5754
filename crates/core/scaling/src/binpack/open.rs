//! Opens the best filled machine, again and again.

use super::fill::{Load, Rule, Scene, Scratch, Sort};
use super::{Batch, Choice, Packed};
use crate::supply::Supply;
use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// One way of opening machines.
pub(super) struct Way {
    /// The rules by which the machines that compete are filled.
    pub(super) rules: &'static [Rule],
    /// Machines count as equally good if they differ by less than this power of two, in millionths.
    pub(super) coarse: u32,
    /// Of equally good ones the largest, not the one with the least left over.
    pub(super) large: bool,
}

/// Opens machines for what is left, until nothing is, or nothing more can be had.
///
/// A kind is judged again only when it would be the best by what it last held: with less left to choose from
/// it hardly holds more, and it certainly holds the same as long as all of that is left.
pub(super) fn all(scene: &Scene<'_>, supply: &mut Supply, packed: &mut Packed, way: &Way) {
    let mut scratch = Scratch::default();
    let mut loads: Vec<Load> = scene.kinds.iter().map(|_| Load::default()).collect();
    let mut queue: BinaryHeap<(Merit, Reverse<OfferingIx>)> = BinaryHeap::new();
    for (k, sort) in OfferingIx::enumerate(&scene.kinds).filter(|(_, sort)| sort.open) {
        queue.push((Merit::at_most(scene, sort, way), Reverse(k)));
    }
    while let Some((_, Reverse(k))) = queue.pop() {
        if supply.left(k) == 0 {
            continue;
        }
        let holds = &loads[k].holds;
        if holds.is_empty() || holds.iter().any(|&(g, count)| packed.left[g] < count) {
            let mut best: Option<(Merit, Load)> = None;
            for &rule in way.rules {
                let load = scene.load(k, &packed.left, rule, &mut scratch);
                let merit = Merit::of(scene, k, &load, way);
                if load.pods > 0 && best.as_ref().is_none_or(|(most, _)| merit > *most) {
                    best = Some((merit, load));
                }
            }
            if let Some((merit, load)) = best {
                loads[k] = load;
                queue.push((merit, Reverse(k)));
            }
            continue;
        }
        let load = &loads[k];
        let times = load.holds.iter().map(|&(g, count)| packed.left[g] / count).min().unwrap_or(1);
        let count = times.clamp(1, supply.left(k));
        supply.take(k, count);
        load.holds.iter().for_each(|&(g, held)| packed.left[g] -= held * count);
        packed.batches.push(Batch { kind: k, count, holds: load.holds.clone() });
        queue.push((Merit::of(scene, k, load, way), Reverse(k)));
    }
}

/// How good a choice a machine is; the greatest is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Merit(i64, i64, i64);

impl Merit {
    fn of(scene: &Scene<'_>, k: OfferingIx, load: &Load, way: &Way) -> Self {
        let sort = &scene.kinds[k];
        // Close ones count as equal: a worth is a rounded number.
        let ratio = ((i128::from(load.worth) << 8) / i128::from(sort.price)) as i64;
        let spared = (1 << 20) - ((i128::from(load.waste) << 20) / i128::from(sort.size().max(1))) as i64;
        match scene.ask.choice {
            Choice::Cost | Choice::Priority if way.large => Self(ratio >> way.coarse, load.worth, spared),
            Choice::Cost | Choice::Priority => Self(ratio >> way.coarse, spared, load.worth),
            Choice::LeastWaste => Self(spared, ratio, load.worth),
            Choice::MostPods => Self(load.pods as i64, ratio, spared),
        }
    }

    /// No load of the kind is better than this.
    fn at_most(scene: &Scene<'_>, sort: &Sort, way: &Way) -> Self {
        match scene.ask.choice {
            Choice::Cost | Choice::Priority => {
                let ratio = ((i128::from(sort.most) << 8) / i128::from(sort.price)) as i64;
                Self((ratio >> way.coarse) + 1, i64::MAX, i64::MAX)
            }
            Choice::LeastWaste | Choice::MostPods => Self(i64::MAX, i64::MAX, i64::MAX),
        }
    }
}
