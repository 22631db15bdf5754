//! Compares the `ray` policy with an exhaustive search on tiny random inputs. Everything that it reports as placed must
//! fit, and limits must hold. Unless a preference outranks the weight of a launch, its launches are nearly always the
//! smallest possible, and hardly ever more than twice that.
#![allow(clippy::print_stdout, reason = "figures, for who asks for them")]

use ostler_model::{
    Bundle, Gang, NodeKind, Offering, Operator, Pool, Quantity, Resources, Selector, Shape, Strategy, Task,
    Term,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::decide;
use ostler_scaling::ray::types::{Decision, Machine, OfferingState, RunningNode, ScalingInput};
use ostler_testkit::Dice;

const PROBLEMS: u64 = 3_000;

pub(crate) fn resources(cpu: i64, gpu: i64) -> Resources {
    [("CPU", cpu), ("GPU", gpu)]
        .into_iter()
        .filter(|(_, n)| *n > 0)
        .map(|(k, n)| (k, Quantity::units(n)))
        .collect()
}

fn zone(dice: &mut Dice) -> ostler_model::Labels {
    [("zone".into(), dice.one_of(&["a", "b"]).into())].into()
}

/// `wishes`: some would rather be elsewhere, which stands before the weight of a launch.
fn shape(dice: &mut Dice, wishes: bool) -> Shape {
    let term = |zone: &str| Term { key: "zone".into(), operator: Operator::In, values: vec![zone.into()] };
    let (cpu, gpu) = (dice.one_of(&[1, 1, 2, 3]), dice.one_of(&[0, 0, 0, 1]));
    let selectors = match dice.below(6) {
        0 => vec![Selector(vec![term("a")])],
        1 if wishes => vec![Selector(vec![term("b")]), Selector::default()],
        _ => Vec::new(),
    };
    Shape { resources: resources(cpu, gpu), selectors }
}

/// A pool without labels and a price, which may have no machine.
pub(crate) fn pool(n: u64, resources: Resources) -> OfferingState {
    let offering = Offering {
        resources,
        labels: ostler_model::Labels::new(),
        ..Offering::from_plain_pool(Pool::new(format!("pool-{n}").into(), "tiny".into(), "none".into()))
    };
    let (availability, recoverable) = (Quantity::ONE, Quantity::ONE);
    OfferingState {
        offering,
        availability,
        recoverable_availability: recoverable,
        backing_off: false,
        unneeded_launches_for: None,
    }
}

fn random(seed: u64) -> ScalingInput {
    let mut dice = Dice(seed);
    let wishes = dice.below(2) == 0;
    let mut problem = ScalingInput { conserve_gpu: wishes, ..ScalingInput::default() };
    for n in 0..1 + dice.below(4) {
        let has = resources(dice.one_of(&[1, 2, 4, 8]), dice.one_of(&[0, 0, 1, 2]));
        let mut option = pool(n, has);
        (option.offering.labels, option.offering.max) = (zone(&mut dice), dice.below(4) as u32);
        problem.offerings.push(option);
    }
    for n in 0..dice.below(3) {
        let offering = &problem.offerings[dice.below(problem.offerings.len() as u64) as usize].offering;
        if u64::from(offering.max)
            <= problem.machines.iter().filter(|m| m.offering == offering.id).count() as u64
        {
            continue;
        }
        let running = dice.below(2) == 0;
        let free = |dice: &mut Dice, total: &Resources| -> Resources {
            total
                .iter()
                .map(|(k, q)| (k.clone(), if dice.below(2) == 0 { q } else { Quantity::ZERO }))
                .collect()
        };
        let up = running.then(|| RunningNode {
            id: "node".into(),
            total: offering.resources.clone(),
            available: free(&mut dice, &offering.resources),
            labels: offering.labels.clone(),
            idle: ostler_model::Millis(0),
            unused: ostler_model::Millis(0),
            busy: true,
            stateful: false,
            closed: false,
            holds_queue: false,
        });
        problem.machines.push(Machine {
            instance: format!("i-{n}").into(),
            offering: offering.id.clone(),
            kind: NodeKind::Worker,
            stage: if running { Stage::Running } else { Stage::Requested },
            outdated: false,
            protected: false,
            node: up,
        });
    }
    if dice.below(2) == 0 {
        problem.max_machines = Some(problem.machines.len() as u64 + dice.below(4));
    }
    for _ in 0..dice.below(4) {
        problem.tasks.push(Task { shape: shape(&mut dice, wishes), count: 1 });
    }
    if dice.below(2) == 0 {
        let strategy =
            dice.one_of(&[Strategy::Pack, Strategy::Spread, Strategy::StrictPack, Strategy::StrictSpread]);
        let shape = Shape { selectors: Vec::new(), ..shape(&mut dice, wishes) };
        let bundles = vec![Bundle { shape, count: 1 + dice.below(3) }];
        let id = "gang".into();
        problem.gangs.push(Gang {
            id,
            strategy,
            bundles,
            fallbacks: Vec::new(),
            topology: None,
            details: String::new(),
        });
    }
    problem
}

/// A machine with what is free on it.
#[derive(Clone)]
struct Room {
    free: Resources,
    labels: ostler_model::Labels,
    taken_by: Vec<usize>,
}

/// One thing to place: its shape, and the group whose parts must lie apart (or together).
struct Part {
    shape: Shape,
    apart: Option<usize>,
}

/// Is there a place for every part? Tries all.
fn fits(parts: &[Part], rooms: &mut [Room]) -> bool {
    let Some((part, rest)) = parts.split_first() else { return true };
    for n in 0..rooms.len() {
        let room = &rooms[n];
        let labels = part.shape.selectors.is_empty()
            || part.shape.selectors.iter().any(|selector| selector.matches(&room.labels));
        let enough = part.shape.resources.iter().all(|(name, amount)| room.free.get(name) >= amount);
        let clear = part.apart.is_none_or(|group| !room.taken_by.contains(&group));
        if !(labels && enough && clear) {
            continue;
        }
        let before = rooms[n].clone();
        for (name, amount) in part.shape.resources.iter() {
            let left = before.free.get(name) - amount;
            rooms[n].free.0.insert(name.clone(), left);
        }
        rooms[n].taken_by.extend(part.apart);
        if fits(rest, rooms) {
            return true;
        }
        rooms[n] = before;
    }
    false
}

/// What the decision says is placed.
fn placed(problem: &ScalingInput, decision: &Decision) -> Vec<Part> {
    let mut parts = Vec::new();
    for (n, task) in problem.tasks.iter().enumerate() {
        if !decision.unplaced_tasks.iter().any(|left| left.index == n) {
            parts.push(Part { shape: task.shape.clone(), apart: None });
        }
    }
    for (n, gang) in problem.gangs.iter().enumerate() {
        if !decision.unplaced_gangs.iter().any(|left| left.index == n) {
            parts.extend(of_gang(n, gang));
        }
    }
    parts
}

fn of_gang(n: usize, gang: &Gang) -> Vec<Part> {
    let bundle = &gang.bundles[0];
    if gang.strategy == Strategy::StrictPack {
        let all = bundle.shape.resources.iter().map(|(k, q)| (k.clone(), q.times(bundle.count))).collect();
        return vec![Part { shape: Shape { resources: all, ..bundle.shape.clone() }, apart: None }];
    }
    let apart = (gang.strategy == Strategy::StrictSpread).then_some(n);
    (0..bundle.count).map(|_| Part { shape: bundle.shape.clone(), apart }).collect()
}

fn rooms(problem: &ScalingInput, launches: &[u64]) -> Vec<Room> {
    let whole = |option: &Offering| Room {
        free: option.resources.clone(),
        labels: option.labels.clone(),
        taken_by: vec![],
    };
    let option = |machine: &Machine| {
        &problem.offerings.iter().find(|p| p.offering.id == machine.offering).unwrap().offering
    };
    let mut rooms: Vec<Room> = problem
        .machines
        .iter()
        .map(|machine| match &machine.node {
            Some(up) => Room { free: up.available.clone(), labels: up.labels.clone(), taken_by: vec![] },
            None => whole(option(machine)),
        })
        .collect();
    for (option, &count) in problem.offerings.iter().zip(launches) {
        rooms.extend((0..count).map(|_| whole(&option.offering)));
    }
    rooms
}

/// CPUs, 16 for a GPU, 2 for the machine itself, as `ray` weighs them.
fn weight(problem: &ScalingInput, launches: &[u64]) -> i128 {
    let each = |offering: &Offering| {
        let of = |name: &str| offering.resources.get(name).as_ten_thousandths() / 10_000;
        of("CPU") + 16 * of("GPU") + 2
    };
    problem.offerings.iter().zip(launches).map(|(p, &n)| each(&p.offering) * i128::from(n)).sum()
}

/// All launches within the bounds.
fn all_launches(problem: &ScalingInput) -> Vec<Vec<u64>> {
    let mut all = vec![Vec::new()];
    for option in &problem.offerings {
        let there = problem.machines.iter().filter(|m| m.offering == option.offering.id).count() as u64;
        let room = u64::from(option.offering.max).saturating_sub(there);
        all = all.iter().flat_map(|l| (0..=room).map(|n| [l.as_slice(), &[n]].concat())).collect();
    }
    let there = problem.machines.len() as u64;
    all.retain(|l| problem.max_machines.is_none_or(|max| l.iter().sum::<u64>() + there <= max.max(there)));
    all
}

#[test]
fn tiny_problems_beside_all_that_could_be_decided() {
    let (mut heavier, mut twice) = (0, 0);
    for seed in 0..PROBLEMS {
        let problem = random(seed);
        let decision = decide(&problem);
        let mut launches = vec![0; problem.offerings.len()];
        decision.launches.iter().for_each(|launch| launches[launch.offering] += launch.count);
        let all = all_launches(&problem);
        assert!(all.contains(&launches), "seed {seed}: {launches:?} is out of bounds");
        assert!(decision.removals.is_empty(), "seed {seed}: nothing is idle or too many");
        let parts = placed(&problem, &decision);
        assert!(
            fits(&parts, &mut rooms(&problem, &launches)),
            "seed {seed}: not all that is placed has a place"
        );
        let everything = placed(&problem, &Decision::default());
        let possible = all.iter().any(|l| fits(&everything, &mut rooms(&problem, l)));
        assert!(!possible || parts.len() == everything.len(), "seed {seed}: something waits that fits");
        if problem.conserve_gpu {
            continue;
        }
        let could = |launches: &Vec<u64>| fits(&parts, &mut rooms(&problem, launches));
        let least = all.iter().filter(|l| could(l)).map(|l| weight(&problem, l)).min().unwrap();
        let mine = weight(&problem, &launches);
        assert!(mine <= 3 * least, "seed {seed}: {launches:?} weighs {mine}, {least} would do");
        twice += u64::from(mine > 2 * least);
        heavier += u64::from(mine > least);
    }
    // Greedy placing is no search; how often it falls short is watched, so that a change for the worse is seen.
    assert!(twice * 1000 < PROBLEMS, "{twice} of {PROBLEMS} launch more than twice the least");
    assert!(heavier * 20 < PROBLEMS, "{heavier} of {PROBLEMS} launch more than the least");
    println!("{heavier} launch more than the least, of {PROBLEMS}");
}
