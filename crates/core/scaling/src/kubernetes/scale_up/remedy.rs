//! The smallest change after which a pending pod gets a node.

use crate::decision::Unfit;
use crate::kubernetes::problem::Remedy;
use crate::kubernetes::simulation::Simulation;
use alloc::vec::Vec;
use ostler_model::kube::{PODS, PodSpec};
use ostler_model::{OfferingIx, Quantity, SpecIx};

/// `None` if no change is known to be enough.
pub(super) fn smallest(sim: &mut Simulation<'_>, number: SpecIx) -> Option<Remedy> {
    let problem = sim.problem;
    // A group starts as a whole, so a node for one of its pods is not enough.
    let spec = sim.ledger.spec(number).filter(|spec| spec.group.is_none())?;

    let offerings = problem.each_offering().filter(|&offering| !problem.offerings[offering].gone);
    let candidates = offerings.filter_map(|offering| {
        let obstacles = obstacles(sim, number, offering);
        let effort = obstacles.iter().map(|obstacle| effort(obstacle, spec)).sum::<Option<i128>>()?;
        (!obstacles.is_empty()).then_some((effort, offering, obstacles))
    });

    let (_, offering, obstacles) = candidates.min_by_key(|&(effort, ..)| effort)?;
    Some(Remedy { offering: problem.offerings[offering].id.clone(), obstacles })
}

fn obstacles(sim: &mut Simulation<'_>, spec: SpecIx, offering: OfferingIx) -> Vec<Unfit> {
    let option = &sim.problem.offerings[offering];
    let mark = sim.ledger.mark();
    let node = sim.ledger.add_node(&option.template);
    let mut obstacles = sim.ledger.obstacles(spec, node);
    sim.ledger.back_to(mark);

    obstacles.extend(sim.supply.blockers(offering));
    if option.unavailable {
        obstacles.push(Unfit::BackingOff);
    }
    obstacles
}

/// How reluctant an owner is to remove the obstacle. `None` if that is impossible, or may reveal another one.
fn effort(obstacle: &Unfit, spec: &PodSpec) -> Option<i128> {
    Some(match obstacle {
        Unfit::BackingOff => 100,
        Unfit::PoolAtMax { .. }
        | Unfit::GroupAtMax { .. }
        | Unfit::TotalAtMax { .. }
        | Unfit::AtLimit { .. } => 200,

        // More nodes would then count as domains of the spread, and these may have fewer replicas.
        Unfit::Taint { .. } if spec.spread.iter().any(|spread| spread.honor_taints) => return None,
        Unfit::NodeSelector { .. } if spec.spread.iter().any(|spread| spread.honor_affinity) => return None,
        Unfit::Taint { .. } => 300,
        Unfit::NodeSelector { .. } => 400,

        Unfit::Port { .. } | Unfit::Spread { .. } | Unfit::Affinity { .. } | Unfit::AntiAffinity { .. } => {
            500
        }
        Unfit::VolumeMissing { .. } | Unfit::VolumeInUse { .. } => 500,
        Unfit::VolumePlace { .. } | Unfit::VolumeLimit { .. } => 800,

        Unfit::NoRoom { resource, .. } if resource == PODS => return None,
        // A pod that gives up all of a resource, such as its GPUs, can hardly do its work.
        Unfit::NoRoom { free, .. } if *free <= Quantity::ZERO => 2000,
        Unfit::NoRoom { asked, free, .. } => {
            700 - 100 * free.as_ten_thousandths() / asked.as_ten_thousandths()
        }
        _ => return None,
    })
}
