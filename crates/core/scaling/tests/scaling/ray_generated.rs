//! Runs the policies `ray` and `ray-exact` on generated inputs with priorities, GPUs and placement groups.

use crate::ray_brute_force::resources;
use ostler_model::{Bundle, Gang, Offering, Pool, Price, Quantity, Shape, Strategy};
use ostler_scaling::ray::types::{Decision, OfferingState, ScalingInput};
use ostler_scaling::{ray, ray_exact};
use ostler_testkit::Dice;

const PROBLEMS: u64 = 5_000;

fn problem(dice: &mut Dice) -> ScalingInput {
    let mut problem = ScalingInput { conserve_gpu: true, ..ScalingInput::default() };
    let has_prices = dice.below(2);
    for _ in 0..2 + dice.below(2) {
        let (cpus, gpus) =
            dice.one_of(&[(8, 0), (32, 0), (4, 1), (16, 1), (24, 2), (32, 4), (48, 4), (96, 8)]);
        for _ in 0..=dice.below(2) {
            let name = format!("type-{}", problem.offerings.len());
            let pool = Pool {
                priority: dice.one_of(&[0, 0, 5, 10]),
                ..Pool::new(name.into(), "ray".into(), "none".into())
            };
            let mut offering = Offering {
                resources: resources(cpus, gpus),
                max: dice.one_of(&[1, 4, 50]),
                ..Offering::from_plain_pool(pool)
            };
            offering.resources.0.insert("memory".into(), Quantity::units(dice.one_of(&[60, 64, 128]) << 30));
            offering.price = Price(has_prices * (cpus + 20 * gpus) as u64 * (30_000 + dice.below(20_000)));
            problem.offerings.push(OfferingState {
                offering,
                availability: Quantity::ONE,
                recoverable_availability: Quantity::ONE,
                backing_off: false,
                unneeded_launches_for: None,
            });
        }
    }

    let bundle = |dice: &mut Dice, gpus| {
        let shape = Shape { resources: resources(dice.one_of(&[1, 2, 4]), gpus), selectors: Vec::new() };
        Bundle { shape, count: 1 + dice.below(12) }
    };
    for gpus in [0, 1] {
        if dice.below(3) == 0 {
            problem.tasks.push(bundle(dice, gpus));
        }
    }
    for n in 0..dice.below(3) {
        let strategy = dice.one_of(&[Strategy::Pack, Strategy::Pack, Strategy::Spread, Strategy::StrictPack]);
        let (id, bundles) = (format!("group-{n}").into(), vec![bundle(dice, 1)]);
        problem.gangs.push(Gang {
            id,
            strategy,
            bundles,
            fallbacks: Vec::new(),
            details: String::new(),
            topology: None,
        });
    }
    problem
}

/// The new machines of each offering, if all demand is served.
fn launches(problem: &ScalingInput, decide: fn(&ScalingInput) -> Decision) -> Option<Vec<u64>> {
    let decision = decide(problem);
    let mut counts = vec![0; problem.offerings.len()];
    decision.launches.iter().for_each(|launch| counts[launch.offering] += launch.count);
    (decision.unplaced_tasks.is_empty() && decision.unplaced_gangs.is_empty()).then_some(counts)
}

fn both(problem: &ScalingInput) -> Option<(Vec<u64>, Vec<u64>)> {
    launches(problem, ray::decide).zip(launches(problem, ray_exact::adapter::decide))
}

#[test]
fn a_type_that_ray_chose_by_priority_is_not_replaced_by_a_lower_one() {
    let mut choices = 0;
    let mut failed = Vec::new();
    for seed in 0..PROBLEMS {
        let problem = problem(&mut Dice(seed));
        let mut equal = problem.clone();
        equal.offerings.iter_mut().for_each(|option| option.offering.pool_mut().priority = 0);
        let Some(((ours, rays), without)) = both(&problem).zip(launches(&equal, ray_exact::adapter::decide))
        else {
            continue;
        };

        let priority = |n: usize| problem.offerings[n].offering.pool.priority;
        for chosen in (0..rays.len()).filter(|&n| rays[n] > without[n]) {
            choices += 1;
            let has_more_lower = (0..rays.len()).any(|n| priority(n) < priority(chosen) && ours[n] > rays[n]);
            failed.extend((ours[chosen] < rays[chosen] && has_more_lower).then_some(seed));
        }
    }
    assert!(choices > PROBLEMS / 10 && failed.is_empty(), "of {choices} choices: {failed:?}");
}

#[test]
fn a_pack_group_with_gpus_has_no_more_nodes_than_under_ray() {
    let mut groups = 0;
    for seed in 0..PROBLEMS {
        let whole = problem(&mut Dice(seed));
        for gang in whole.gangs.iter().filter(|gang| gang.strategy == Strategy::Pack) {
            let Some((ours, rays)) =
                both(&ScalingInput { tasks: Vec::new(), gangs: vec![gang.clone()], ..whole.clone() })
            else {
                continue;
            };
            groups += 1;
            assert!(ours.iter().sum::<u64>() <= rays.iter().sum(), "seed {seed}: {ours:?} and {rays:?}");
        }
    }
    assert!(groups > PROBLEMS / 4, "{groups}");
}
