//! Follows the headroom through the changes of one plan.
//!
//! kube-scheduler does not see headroom, and prefers the very nodes that it leaves empty. So a change lifts the headroom
//! off the ledger, moves its pods, and then places the headroom again as the next scale-up would.

use super::targets::{OutOfWork, Targets};
use crate::fleet::MachineIx;
use crate::kubernetes::headroom::{self, Claim, Hosts, Kept, Placement};
use crate::kubernetes::problem::Change;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::scale_up::{Grown, new_nodes};
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis};

/// With more places than this, lifting all of them for each change would use up the work of a plan.
const PLACES_MAX: usize = 1_000;

/// Judging a node for a claim takes about as long as this many looks at a node for a pod.
const WORK_PER_HOST: usize = 16;

/// Where the headroom is after the changes that were kept.
#[derive(Clone)]
pub(super) struct Reserve {
    by_node: BTreeMap<NodeIx, Vec<Kept>>,
    /// Whether there are few enough places to lift them all.
    pub(super) is_small: bool,
    /// The nodes that those changes remove. They are still on the ledger.
    emptied: Vec<NodeIx>,
    dearer_than_spares: BTreeSet<MachineIx>,
}

impl Reserve {
    pub(super) fn of(grown: &Grown) -> Self {
        let mut reserve = Self {
            by_node: BTreeMap::new(),
            is_small: grown.headroom.len() <= PLACES_MAX,
            emptied: Vec::new(),
            dearer_than_spares: grown.dearer_than_spares.clone(),
        };
        reserve.record(&[], &grown.headroom, []);
        reserve
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeIx> {
        self.by_node.keys().copied()
    }

    pub(super) fn is_on(&self, node: NodeIx) -> bool {
        self.by_node.contains_key(&node)
    }

    pub(super) fn on(&self, node: NodeIx) -> &[Kept] {
        self.by_node.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Whether headroom takes more than half of any resource of the node.
    pub(super) fn fills_most_of(&self, sim: &Simulation<'_>, node: NodeIx) -> bool {
        sim.ledger.capacity(node).iter().enumerate().any(|(resource, &has)| {
            self.on(node).iter().map(|kept| sim.ledger.request(kept.spec)[resource]).sum::<i64>() > has / 2
        })
    }

    /// Notes a change that is kept. It has `lifted` either all of a node's headroom or none.
    pub(super) fn record(
        &mut self,
        lifted: &[Kept],
        placed: &[Kept],
        emptied: impl IntoIterator<Item = NodeIx>,
    ) {
        for kept in lifted {
            self.by_node.remove(&kept.node);
        }
        for &kept in placed {
            self.by_node.entry(kept.node).or_default().push(kept);
        }
        self.emptied.extend(emptied);
    }

    /// Places lifted headroom on the nodes that stay when the `old` machines are removed.
    pub(super) fn place_again(
        &self,
        sim: &mut Simulation<'_>,
        targets: &mut Targets,
        old: &[MachineIx],
        claims: Vec<Claim>,
    ) -> Result<Placement, OutOfWork> {
        if claims.is_empty() {
            return Ok(Placement::default());
        }

        // Headroom is for the time after the drains, when their nodes are no domains of a topology spread any more.
        let mut gone = Vec::new();
        if claims.iter().flat_map(|claim| &claim.groups).any(|group| !sim.is_plain(group.spec)) {
            gone.extend(&self.emptied);
            gone.extend(old.iter().filter_map(|&machine| sim.nodes[machine]));
        }

        let up = targets.for_headroom(sim, old[0], &claims)?;
        targets.spend((up.len() * claims.len() + gone.len()) * WORK_PER_HOST)?;
        let hosts = Hosts {
            up,
            last_resort: Vec::new(),
            starting: Vec::new(),
            dearer_than_spares: &self.dearer_than_spares,
        };

        gone.retain(|&node| sim.ledger.remove_node(node));
        let placement = headroom::place(sim, claims, &hosts, |_, _| {});
        for node in gone {
            sim.ledger.restore_node(node);
        }
        Ok(placement)
    }
}

/// Whether the change still saves enough after the launches for the headroom that it displaces. Nothing is changed.
pub(super) fn can_afford(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    targets: &mut Targets,
    change: &Change,
    displaced: &[Claim],
) -> bool {
    if displaced.is_empty() {
        return true;
    }

    // No launch makes up for the room that a request has booked.
    if displaced.iter().any(Claim::is_request) || targets.spend(sim.ledger.len() * displaced.len()).is_err() {
        return false;
    }

    let before = sim.mark();
    for &machine in &change.remove {
        sim.supply.give_back(sim.machine(machine).offering, 1);
    }
    for &(offering, count) in &change.add {
        sim.supply.take(offering, count);
    }
    let is_served = displaced.iter().cloned().all(|mut claim| {
        new_nodes::open(sim, probes, &mut claim.groups, LaunchCause::Headroom, Some(Millis(0)));
        claim.left() == 0
    });

    let mut whole = change.clone();
    whole.add.extend(sim.opened[before.opened..].iter().map(|one| (one.offering, 1)));
    sim.back_to(&before);

    // Room that was found without a launch is on nodes that the change may not count on.
    is_served && whole.add.len() > change.add.len() && whole.pays(sim, sim.problem.policy.min_saving_percent)
}
