//! Why a shape has no place: offering by offering, for people.

use crate::decision::Unfit;
use crate::fleet::Stage;
use crate::ray::problem::{Machine, OfferingOption, Problem};
use crate::supply::Supply;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{NodeKind, OfferingId, OfferingIx, Shape};

/// The first thing that stands against each offering, in the order of the configuration. `launched`: new machines of
/// each offering that the decision brings, by index.
pub(super) fn offerings(problem: &Problem, launched: &[u64], shape: &Shape) -> Vec<(OfferingId, Unfit)> {
    let limits = limits(problem, launched);
    let why = |n: OfferingIx| offering(problem, &limits, n, shape);
    OfferingIx::enumerate(&problem.offerings)
        .map(|(n, option)| (option.offering.id.clone(), why(n)))
        .collect()
}

/// The limits, with the workers counted that there will be, and the head.
fn limits(problem: &Problem, launched: &[u64]) -> Supply {
    let maximum = |option: &OfferingOption| option.offering.max.into();
    let mut limits = Supply::new(problem.offerings.iter().map(maximum), problem.max_machines);
    limits.take(None, 1);
    let counts = |m: &&Machine| m.stage <= Stage::DrainRequested && m.kind == NodeKind::Worker;
    for machine in problem.machines.iter().filter(counts) {
        limits.take(OfferingIx::find(&problem.offerings, |option| option.offering.id == machine.offering), 1);
    }
    OfferingIx::enumerate(launched).for_each(|(offering, &machines)| limits.take(Some(offering), machines));
    limits
}

fn offering(problem: &Problem, limits: &Supply, n: OfferingIx, shape: &Shape) -> Unfit {
    let option = &problem.offerings[n];
    let offering = &option.offering;
    for (resource, asked) in shape.resources.iter() {
        let has = offering.resources.get(resource);
        if asked > has {
            return Unfit::TooLarge { resource: resource.to_string(), asked, has, declared: None };
        }
    }
    let selectors = &shape.selectors;
    if !selectors.is_empty() && !selectors.iter().any(|s| s.matches(&offering.labels)) {
        return Unfit::Labels;
    }
    if option.backing_off {
        return Unfit::BackingOff;
    }
    if offering.max == 0 && problem.head_pool.as_ref() == Some(&offering.id) {
        return Unfit::HeadPool;
    }
    match problem.max_machines {
        _ if limits.left_in_offering(n) == 0 => Unfit::PoolAtMax { max: offering.max },
        Some(max) if limits.left_in_total() == 0 => Unfit::TotalAtMax { max },
        _ => Unfit::Strategy,
    }
}
