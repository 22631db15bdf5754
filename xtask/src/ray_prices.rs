//! `cargo xtask ray-prices`: what the machines for Ray's demand cost, beside what Ray would launch and a lower bound.
//!
//! The problems are generated: node types with prices like those of a cloud, an empty cluster, and tasks of many
//! shapes. Each is also planned as pods, which gives the bound; the checker of `race` confirms it.

use crate::race::{self, cpu_time};
use clap::Args;
use ostler_kube_sim::random::Random;
use ostler_model::{Offering, Pool, Price, Quantity, Resources, Shape, Task};
use ostler_scaling::ray::types::{Decision, OfferingState, ScalingInput};
use ostler_scaling::{ray, ray_exact};
use serde_json::{Value, json};

/// What to generate.
#[derive(Debug, Args)]
pub(crate) struct Prices {
    /// Problems of each class; there are 9 classes.
    #[arg(long, default_value_t = 25)]
    problems: u64,
    /// Another seed gives other problems.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Problems that are alike.
struct Class {
    name: &'static str,
    types: usize,
    /// How many of the types have GPUs.
    gpu_types: usize,
    shapes: usize,
    requests: u64,
    /// Percentage of shapes that ask for GPUs.
    gpu: u64,
    /// Do tasks ask for memory?
    memory: bool,
    /// Are some node types cheaper than their size tells?
    spot: bool,
}

const USUAL: Class = Class {
    name: "20 types",
    types: 20,
    gpu_types: 5,
    shapes: 30,
    requests: 2_000,
    gpu: 15,
    memory: true,
    spot: false,
};

const ONLY_GPU_TYPES: Class = Class { name: "12 types, all with GPUs", types: 12, gpu_types: 12, ..USUAL };

const CLASSES: [Class; 9] = [
    Class {
        name: "4 types of one family",
        types: 4,
        gpu_types: 0,
        shapes: 10,
        requests: 300,
        gpu: 0,
        ..USUAL
    },
    Class { name: "5 types", types: 5, gpu_types: 1, shapes: 10, requests: 300, ..USUAL },
    Class { shapes: 10, requests: 100, ..USUAL },
    Class {
        name: "20 types, tasks name no memory",
        shapes: 10,
        requests: 1_000,
        gpu: 20,
        memory: false,
        ..USUAL
    },
    Class { name: "20 types, no GPUs", gpu_types: 0, gpu: 0, ..USUAL },
    ONLY_GPU_TYPES,
    Class { requests: 10_000, ..USUAL },
    Class { name: "20 types, some at spot prices", requests: 10_000, spot: true, ..USUAL },
    Class { name: "60 types", types: 60, gpu_types: 12, ..USUAL },
];

/// CPUs, GiB of memory, GPUs.
type Amounts = [f64; 3];

/// A node type: what a node has, and what it costs per hour.
#[derive(Clone, Copy)]
struct Machine {
    has: Amounts,
    price: f64,
}

/// What became of one problem.
struct Outcome {
    /// The price over the lower bound: Ostler's, Ray's, and Ostler's for pods.
    over: [f64; 3],
    /// Requests that Ray places and Ostler leaves waiting.
    left: u64,
    seconds: f64,
}

/// Prints the table; `false` if a plan costs more than Ray's, or leaves waiting what Ray places.
pub(crate) fn run(prices: &Prices) -> Result<bool, String> {
    println!(
        "| node types | requests | pods: median, 90 % | tasks: median, 90 % | Ray: median, 90 % | dearer than Ray | left waiting | CPU time |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    let mut good = true;
    for (n, class) in CLASSES.iter().enumerate() {
        let seeds = (0..prices.problems).map(|k| (prices.seed << 32) + ((n as u64) << 16) + k);
        let outcomes: Vec<Outcome> = seeds.map(|seed| outcome(class, seed)).collect::<Result<_, _>>()?;
        let dearer = outcomes.iter().filter(|one| one.over[0] > one.over[1] + 1e-9).count();
        let left: u64 = outcomes.iter().map(|one| one.left).sum();
        good &= dearer == 0 && left == 0;
        let over = |who: usize, part: f64| {
            let above = outcomes.iter().map(|one| (one.over[who] - 1.0) * 100.0);
            quantile(above.collect(), part)
        };
        println!(
            "| {} | {} | {:.2} %, {:.2} % | {:.2} %, {:.2} % | {:.0} %, {:.0} % | {dearer} | {left} | {:.0} ms |",
            class.name,
            class.requests,
            over(2, 0.5),
            over(2, 0.9),
            over(0, 0.5),
            over(0, 0.9),
            over(1, 0.5),
            over(1, 0.9),
            quantile(outcomes.iter().map(|one| one.seconds * 1000.0).collect(), 0.5),
        );
    }
    Ok(good)
}

fn quantile(mut values: Vec<f64>, part: f64) -> f64 {
    values.sort_by(f64::total_cmp);
    let at = ((values.len().saturating_sub(1)) as f64 * part).round() as usize;
    values.get(at).copied().unwrap_or(f64::NAN)
}

fn outcome(class: &Class, seed: u64) -> Result<Outcome, String> {
    let mut dice = Random::new(seed);
    let machines = machines(class, &mut dice);
    let demand = demand(class, &machines, &mut dice);
    let problem = problem(&machines, &demand);
    let start = cpu_time();
    let ours = ray::decide(&problem);
    let seconds = (cpu_time() - start).as_secs_f64();
    let rays = ray_exact::adapter::decide(&problem);
    let left = |decision: &Decision| decision.unplaced_tasks.iter().map(|left| left.count).sum::<u64>();
    let (pods, bound) = race::checked(&as_pods(&machines, &demand))?;
    let price = |decision: &Decision| {
        let each =
            decision.launches.iter().map(|launch| machines[launch.offering].price * launch.count as f64);
        each.sum::<f64>() / bound
    };
    if ours.quote.is_none_or(|quote| quote.lower_bound.0 as f64 > (pods * 1e6).round()) {
        return Err(format!("seed {seed}: {:?} is no bound for a plan that costs {pods}", ours.quote));
    }
    let over = [price(&ours), price(&rays), pods / bound];
    Ok(Outcome { over, left: left(&ours).saturating_sub(left(&rays)), seconds })
}

/// Node types like those of a cloud: what a CPU costs goes by the memory beside it, and GPUs by their kind.
fn catalogue() -> (Vec<Machine>, Vec<Machine>) {
    let mut plain = Vec::new();
    // GiB for each CPU, and the price of one CPU with them.
    let families =
        [(4.0, 0.048), (2.0, 0.0425), (8.0, 0.063), (4.0, 0.043), (2.0, 0.0385), (8.0, 0.0565), (3.0, 0.046)];
    for (memory, price) in families {
        for cpus in [2.0, 4.0, 8.0, 16.0, 32.0, 48.0, 64.0, 96.0] {
            plain.push(Machine { has: [cpus, cpus * memory, 0.0], price: cpus * price });
        }
    }
    let gpu = |cpus, memory, gpus, price| Machine { has: [cpus, memory, gpus], price };
    let with_gpu = vec![
        gpu(4.0, 16.0, 1.0, 0.53),
        gpu(8.0, 32.0, 1.0, 0.75),
        gpu(16.0, 64.0, 1.0, 1.20),
        gpu(48.0, 192.0, 4.0, 3.91),
        gpu(4.0, 16.0, 1.0, 1.01),
        gpu(8.0, 32.0, 1.0, 1.21),
        gpu(16.0, 64.0, 1.0, 1.62),
        gpu(32.0, 128.0, 1.0, 2.45),
        gpu(48.0, 192.0, 4.0, 5.67),
        gpu(192.0, 768.0, 8.0, 16.29),
        gpu(8.0, 61.0, 1.0, 3.06),
        gpu(32.0, 244.0, 4.0, 12.24),
    ];
    (plain, with_gpu)
}

fn machines(class: &Class, dice: &mut Random) -> Vec<Machine> {
    let (mut plain, mut with_gpu) = catalogue();
    if class.types == 4 {
        plain.truncate(8);
    }
    let mut out = Vec::new();
    while out.len() < class.types {
        let from = if out.len() < class.gpu_types { &mut with_gpu } else { &mut plain };
        let mut machine = from.swap_remove(dice.below(from.len() as u64) as usize);
        if class.spot && dice.below(3) == 0 {
            machine.price *= 0.25 + 0.45 * fraction(dice);
        }
        // Prices are known to the hundredth of a cent.
        machine.price = (machine.price * 10_000.0).round() / 10_000.0;
        out.push(machine);
    }
    out
}

/// Shapes with counts; each shape fits some machine.
fn demand(class: &Class, machines: &[Machine], dice: &mut Random) -> Vec<(Amounts, u64)> {
    let mut shapes: Vec<Amounts> = Vec::new();
    while shapes.len() < class.shapes {
        let gpu = dice.below(100) < class.gpu;
        let shape = if gpu {
            let cpus = dice.one_of(&[1.0, 2.0, 4.0, 4.0, 8.0]);
            [cpus, cpus * dice.one_of(&[2.0, 3.0, 4.0]), dice.one_of(&[0.25, 0.5, 1.0, 1.0, 1.0, 2.0, 4.0])]
        } else {
            let cpus = dice.one_of(&[0.25, 0.5, 1.0, 1.0, 1.0, 2.0, 2.0, 4.0, 4.0, 8.0, 16.0]);
            // About 4 GiB for each CPU, now and then a quarter or four times that.
            let memory = (cpus * 4.0 * (0.8 * normal(dice)).exp()).clamp(0.25, 256.0);
            [cpus, (memory * 4.0).round() / 4.0, 0.0]
        };
        let shape = if class.memory { shape } else { [shape[0], 0.0, shape[2]] };
        if machines.iter().any(|machine| (0..3).all(|r| shape[r] <= machine.has[r])) {
            shapes.push(shape);
        }
    }
    // A few shapes make up most of the demand, small ones rather than large ones.
    let weights: Vec<f64> =
        shapes.iter().map(|shape| (-fraction(dice).ln()).powf(1.4) / (1.0 + shape[0])).collect();
    let sum: f64 = weights.iter().sum();
    let count = |weight: &f64| ((weight / sum * class.requests as f64).round() as u64).max(1);
    shapes.into_iter().zip(weights.iter().map(count)).collect()
}

fn problem(machines: &[Machine], demand: &[(Amounts, u64)]) -> ScalingInput {
    let offering = |(n, machine): (usize, &Machine)| OfferingState {
        offering: Offering {
            resources: resources(&machine.has),
            max: 100_000,
            price: Price((machine.price * 1e6).round() as u64),
            ..Offering::from_plain_pool(Pool::new(format!("type-{n}").into(), "ray".into(), "none".into()))
        },
        availability: Quantity::ONE,
        recoverable_availability: Quantity::ONE,
        backing_off: false,
        unneeded_launches_for: None,
    };
    let task = |(shape, count): &(Amounts, u64)| Task {
        shape: Shape { resources: resources(shape), selectors: Vec::new() },
        count: *count,
    };
    ScalingInput {
        offerings: machines.iter().enumerate().map(offering).collect(),
        tasks: demand.iter().map(task).collect(),
        conserve_gpu: true,
        ..ScalingInput::default()
    }
}

fn resources(amounts: &Amounts) -> Resources {
    let units = [1.0, f64::from(1 << 30), 1.0];
    let amount = |r: usize| Quantity::from_f64(amounts[r] * units[r]).unwrap_or_default();
    let named = ["CPU", "memory", "GPU"].into_iter().enumerate();
    named.filter(|(r, _)| amounts[*r] > 0.0).map(|(r, name)| (name, amount(r))).collect()
}

/// The same problem for Kubernetes, as a scenario of `race`.
fn as_pods(machines: &[Machine], demand: &[(Amounts, u64)]) -> String {
    let sized = |n: usize, [cpu, memory, gpu]: Amounts, mut entry: Value| {
        entry["name"] = json!(format!("n{n}"));
        for (key, amount) in [("cpu_m", cpu * 1000.0), ("mem_mi", memory * 1024.0), ("gpu_m", gpu * 1000.0)] {
            entry[key] = json!(amount as i64);
        }
        entry
    };
    let kind =
        |price| json!({"price": price, "pods": 1000, "min": 0, "max": 100_000, "labels": {}, "taints": []});
    let types: Value =
        machines.iter().enumerate().map(|(n, one)| sized(n, one.has, kind(one.price))).collect();
    let apps: Value = demand.iter().enumerate().map(|(n, (shape, _))| sized(n, *shape, json!({}))).collect();
    let pods: Value = (0..demand.len()).flat_map(|n| (0..demand[n].1).map(move |_| json!([n, -1]))).collect();
    json!({"version": 1, "name": "generated", "kind": "scale_up", "types": types, "apps": apps, "nodes": [], "pods": pods}).to_string()
}

/// Above 0, at most 1.
fn fraction(dice: &mut Random) -> f64 {
    ((dice.next() >> 11) + 1) as f64 / (1_u64 << 53) as f64
}

/// About normal: the sum of twelve even ones.
fn normal(dice: &mut Random) -> f64 {
    (0..12).map(|_| fraction(dice)).sum::<f64>() - 6.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_plan_costs_more_than_rays_or_leaves_more_waiting() {
        assert_eq!(run(&Prices { problems: 2, seed: 7 }), Ok(true));
    }

    #[test]
    fn cpu_work_that_cannot_avoid_gpus_gets_the_cheapest_machines() {
        for seed in 0..25 {
            let over = outcome(&ONLY_GPU_TYPES, seed).expect("a plan").over[0];
            assert!(over < 1.05, "seed {seed} costs {over} times the bound");
        }
    }
}
