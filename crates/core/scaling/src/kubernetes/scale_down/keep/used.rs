//! How much a node is used.
//!
//! The largest part of CPU, memory and of each extended resource that the node has (GPUs) that its pods ask
//! for. Pods that belong to their node (daemons and mirror pods) are left out on both sides: every node has
//! them, so they say nothing about whether this one is needed, and on a small node they would hide that
//! nothing else is there. Pods that are leaving and those that may be lost are left out too.

use crate::fleet::MachineIx;
use crate::kubernetes::bound::Role;
use crate::kubernetes::problem::Keep;
use crate::kubernetes::simulation::Simulation;

/// Parts of a whole: a thousandth of a percent, so that "strictly less" is exact where it matters.
pub(in crate::kubernetes) const WHOLE: u128 = 100_000;

/// How much the machine is used, in thousandths of a percent.
pub(in crate::kubernetes) fn share(sim: &Simulation<'_>, machine: MachineIx) -> u32 {
    let Some(node) = sim.nodes[machine] else { return 0 };
    let names = sim.ledger.resource_names();
    let mut usable = sim.ledger.capacity(node).to_vec();
    let mut used = alloc::vec![0_i64; usable.len()];
    for pod in &sim.pods[machine] {
        let ask = sim.ledger.request(pod.spec);
        match pod.role {
            Role::OfNode => usable.iter_mut().zip(ask).for_each(|(sum, ask)| *sum = sum.saturating_sub(*ask)),
            Role::Movable => used.iter_mut().zip(ask).for_each(|(sum, ask)| *sum = sum.saturating_add(*ask)),
            Role::Terminating | Role::Expendable => {}
        }
    }
    let counts = |column: usize| column < 2 || names.get(column).is_some_and(|name| name.contains('/'));
    let part = |column: usize| match (used[column], usable[column]) {
        (0, _) => 0,
        (_, ..=0) => WHOLE,
        (used, usable) => u128::from(used.unsigned_abs()) * WHOLE / u128::from(usable.unsigned_abs()),
    };
    let most = (0..used.len()).filter(|&column| counts(column)).map(part).max().unwrap_or(0);
    u32::try_from(most).unwrap_or(u32::MAX)
}

/// The reason of a machine that stays because it is above its threshold.
pub(in crate::kubernetes) fn reason(sim: &Simulation<'_>, machine: MachineIx) -> Keep {
    Keep::Used { percent: share(sim, machine).div_ceil(1000) }
}

/// Is the machine used less than its threshold?
pub(in crate::kubernetes) fn is_little(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    u64::from(share(sim, machine)) < u64::from(sim.problem.threshold(machine)) * 1000
}
