//! Tests the `ray` policy on inputs that are known to be feasible. Each is generated from a fleet, whose machines are
//! filled with tasks, bundles and a standing resource request. The limits are exactly what that fleet needs.

use crate::ray_brute_force::{pool, resources};
use ostler_model::{
    Bundle, ExplicitRequest, Gang, LimitKind, Millis, NodeKind, Offering, OfferingIx, Price, Quantity,
    Resources, Shape, Strategy,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::limits::WeightedLimit;
use ostler_scaling::ray::decide;
use ostler_scaling::ray::types::{Decision, KeepReason, Machine, RunningNode, ScalingInput};
use ostler_testkit::Dice;

const PROBLEMS: u64 = 2_000;

fn bundle(dice: &mut Dice) -> Bundle {
    let resources = resources(dice.one_of(&[1, 2, 3, 4, 6]), dice.one_of(&[0, 0, 0, 1]));
    Bundle { shape: Shape { resources, selectors: Vec::new() }, count: 0 }
}

/// Adds up to `most` requests to the bundle, as far as they fit into what is free.
fn put(bundle: &mut Bundle, free: &mut Resources, most: u64) {
    for _ in 0..most {
        if bundle.shape.resources.iter().any(|(name, amount)| free.get(name) < amount) {
            return;
        }
        for (name, amount) in bundle.shape.resources.iter() {
            let left = free.get(name) - amount;
            free.0.insert(name.clone(), left);
        }
        bundle.count += 1;
    }
}

fn idle_machine(n: usize, offering: &Offering) -> Machine {
    let up = RunningNode {
        id: format!("node-{n}").into(),
        total: offering.resources.clone(),
        available: offering.resources.clone(),
        labels: offering.labels.clone(),
        idle: Millis::secs(10),
        unused: Millis::secs(10),
        busy: false,
        stateful: false,
        closed: false,
        holds_queue: false,
    };
    let (instance, offering) = (format!("i-{n}").into(), offering.id.clone());
    Machine {
        instance,
        offering,
        kind: NodeKind::Worker,
        stage: Stage::Running,
        outdated: false,
        protected: false,
        node: Some(up),
    }
}

fn add_demand(dice: &mut Dice, problem: &mut ScalingInput, fleet: &[Offering]) {
    let gang = |n: u64, dice: &mut Dice| Gang {
        id: format!("gang-{n}").into(),
        strategy: dice.one_of(&[
            Strategy::Pack,
            Strategy::Spread,
            Strategy::StrictPack,
            Strategy::StrictSpread,
        ]),
        bundles: (0..1 + dice.below(2)).map(|_| bundle(dice)).collect(),
        fallbacks: Vec::new(),
        topology: None,
        details: String::new(),
    };
    problem.gangs = (0..1 + dice.below(2)).map(|n| gang(n, dice)).collect();
    problem.tasks = (0..dice.below(2)).map(|_| bundle(dice)).collect();
    let mut standing = bundle(dice);
    for machine in fleet {
        let mut free = machine.resources.clone();
        for gang in &mut problem.gangs {
            let (most, n) = match gang.strategy {
                Strategy::StrictPack if gang.size() > 0 => continue,
                Strategy::StrictSpread => (1, dice.below(gang.bundles.len() as u64) as usize),
                _ => (1 + dice.below(4), dice.below(gang.bundles.len() as u64) as usize),
            };
            put(&mut gang.bundles[n], &mut free, most);
        }
        problem.tasks.iter_mut().for_each(|task| put(task, &mut free, dice.below(4)));
        put(&mut standing, &mut machine.resources.clone(), dice.below(8));
    }
    problem.gangs.iter_mut().for_each(|gang| gang.bundles.retain(|bundle| bundle.count > 0));
    problem.gangs.retain(|gang| gang.size() > 0);
    problem.explicit_requests.extend((dice.below(4) == 0).then(|| ExplicitRequest { tasks: vec![standing] }));
}

fn planted(seed: u64) -> ScalingInput {
    let dice = &mut Dice(seed);
    let mut problem =
        ScalingInput { conserve_gpu: true, idle_timeout: Some(Millis::secs(300)), ..ScalingInput::default() };
    let (mut fleet, mut existing) = (Vec::new(), Vec::new());
    for n in 0..2 + dice.below(3) {
        let (cpus, gpus, count) = (dice.one_of(&[2, 4, 8, 16]), dice.one_of(&[0, 0, 1, 2]), dice.below(3));
        let mut option = pool(n, resources(cpus, gpus));
        option.offering.price = Price((cpus as u64 * (3 + dice.below(5)) + gpus as u64 * 30) * 10_000);
        option.offering.max = (count + dice.below(4)) as u32;
        fleet.extend((0..count).map(|_| option.offering.clone()));
        existing.extend((option.offering.max > 0 && dice.below(3) == 0).then(|| option.offering.clone()));
        problem.offerings.push(option);
    }
    add_demand(dice, &mut problem, &fleet);
    problem.machines = existing.iter().enumerate().map(|(n, offering)| idle_machine(n, offering)).collect();
    problem.max_machines = (dice.below(2) == 0).then_some(fleet.len() as u64);
    for limit in
        [LimitKind::PerHour, LimitKind::Resource("CPU".into())].into_iter().filter(|_| dice.below(2) == 0)
    {
        let takes = |offering: &Offering| match limit {
            LimitKind::PerHour => i128::from(offering.price.0),
            _ => Quantity::as_ten_thousandths(offering.resources.get("CPU")),
        };
        let left = fleet.iter().map(takes).sum::<i128>() - existing.iter().map(takes).sum::<i128>();
        let each = problem.offerings.iter().map(|option| takes(&option.offering)).collect();
        problem.weighted_limits.push(WeightedLimit {
            limit,
            remaining: left,
            first_offering: OfferingIx(0),
            per_machine: each,
        });
    }
    problem
}

/// Do the launches keep every limit, once the removed machines are gone?
fn keeps_the_limits(problem: &ScalingInput, decision: &Decision) -> bool {
    let place = |machine: &Machine| {
        problem.offerings.iter().position(|one| one.offering.id == machine.offering).unwrap()
    };
    let mut added = vec![0_i128; problem.offerings.len()];
    decision.launches.iter().for_each(|launch| added[launch.offering] += i128::from(launch.count));
    decision.removals.iter().for_each(|removal| added[place(&problem.machines[removal.machine])] -= 1);
    let mut after = added.clone();
    problem.machines.iter().for_each(|machine| after[place(machine)] += 1);
    let is_kept = |one: &WeightedLimit| {
        added.iter().zip(&*one.per_machine).map(|(n, each)| n * each).sum::<i128>() <= one.remaining
    };
    after.iter().zip(&problem.offerings).all(|(count, one)| *count <= one.offering.max.into())
        && problem.max_machines.is_none_or(|most| after.iter().sum::<i128>() <= most.into())
        && (decision.launches.is_empty() || problem.weighted_limits.iter().all(is_kept))
}

#[test]
fn nothing_waits_that_some_fleet_holds() {
    let mut waiting = Vec::new();
    for seed in 0..PROBLEMS {
        let mut problem = planted(seed);
        let mut decision = decide(&problem);
        assert!(keeps_the_limits(&problem, &decision), "seed {seed}: {decision:?}");
        let waits = |one: &Decision| {
            one.unplaced_tasks.len() + one.unplaced_gangs.len() + one.unmet_explicit_requests.len() > 0
        };
        if waits(&decision) && decision.kept.iter().any(|(_, why)| *why == KeepReason::NeededByDemand) {
            // Work that fits on an idle machine starts there at once, so such a machine cannot make room.
            for machine in std::mem::take(&mut problem.machines) {
                let offering =
                    problem.offerings.iter().position(|one| one.offering.id == machine.offering).unwrap();
                problem.weighted_limits.iter_mut().for_each(|one| one.remaining += one.per_machine[offering]);
            }
            decision = decide(&problem);
        }
        waiting.extend(waits(&decision).then_some(seed));
    }
    assert_eq!(waiting, [0; 0]);
}
