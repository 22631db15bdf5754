//! Why a shape has no place: pool by pool, for people.

use crate::decision::Unfit;
use crate::fleet::Stage;
use crate::ray::problem::{Machine, PoolOption, Problem};
use crate::supply::{PoolLimit, Supply};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{NodeKind, PoolId, Shape};

/// The first thing that stands against each pool, in the order of the configuration. `launched`: new machines of
/// each pool that the decision brings, by index.
pub(super) fn pools(problem: &Problem, launched: &[u64], shape: &Shape) -> Vec<(PoolId, Unfit)> {
    let limits = limits(problem, launched);
    let why = |n: usize| pool(problem, &limits, n, shape);
    problem.pools.iter().enumerate().map(|(n, option)| (option.pool.id.clone(), why(n))).collect()
}

/// The limits, with the workers counted that there will be, and the head.
fn limits(problem: &Problem, launched: &[u64]) -> Supply {
    let maximum = |option: &PoolOption| PoolLimit { max: option.pool.max.into(), ..PoolLimit::default() };
    let mut limits = Supply::new(problem.pools.iter().map(maximum), problem.max_machines);
    limits.take(None, 1);
    let counts = |m: &&Machine| m.stage <= Stage::DrainRequested && m.kind == NodeKind::Worker;
    for machine in problem.machines.iter().filter(counts) {
        limits.take(problem.pools.iter().position(|option| option.pool.id == machine.pool), 1);
    }
    launched.iter().enumerate().for_each(|(pool, &machines)| limits.take(Some(pool), machines));
    limits
}

fn pool(problem: &Problem, limits: &Supply, n: usize, shape: &Shape) -> Unfit {
    let option = &problem.pools[n];
    let pool = &option.pool;
    for (resource, asked) in shape.resources.iter() {
        let has = pool.resources.get(resource);
        if asked > has {
            return Unfit::TooLarge { resource: resource.to_string(), asked, has };
        }
    }
    let selectors = &shape.selectors;
    if !selectors.is_empty() && !selectors.iter().any(|s| s.matches(&pool.labels)) {
        return Unfit::Labels;
    }
    if option.backing_off {
        return Unfit::BackingOff;
    }
    if pool.max == 0 && problem.head_pool.as_ref() == Some(&pool.id) {
        return Unfit::HeadPool;
    }
    match problem.max_machines {
        _ if limits.left_in_pool(n) == 0 => Unfit::PoolAtMax { max: pool.max },
        Some(max) if limits.left_in_total() == 0 => Unfit::TotalAtMax { max },
        _ => Unfit::Strategy,
    }
}
