//! Steers a moving pod that others must run beside. The scheduler places this leader first, and leaves no room for
//! its followers. So while the leader moves, Ostler closes the nodes that would hold it but not them.

use crate::fleet::MachineIx;
use crate::kubernetes::bound::Role;
use crate::kubernetes::scale_up::has_room;
use crate::kubernetes::scheduler::ledger::NodeIx;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::SpecIx;
use ostler_model::kube::HOSTNAME;

/// Each closed node takes two writes, so pods are not steered in a cluster in which Ostler has more nodes than this.
const NODES_MAX: usize = 500;

#[derive(Default)]
pub(super) struct Steering {
    leaders: BTreeMap<MachineIx, Vec<Leader>>,
    /// What is free on each of Ostler's nodes, without the pods that this plan expects there.
    free: BTreeMap<NodeIx, Vec<i64>>,
}

struct Leader {
    spec: SpecIx,
    /// What it requests together with the followers on its node, and with one of each kind that is pending.
    with_followers: Vec<i64>,
}

impl Steering {
    pub(super) fn of(sim: &Simulation<'_>) -> Self {
        let problem = sim.problem;
        let specs = SpecIx::enumerate(&problem.cluster.specs);
        let followers: BTreeSet<SpecIx> = specs
            .filter(|(_, spec)| spec.affinity.iter().any(|term| &*term.topology == HOSTNAME))
            .map(|(number, _)| number)
            .collect();
        let ours = || problem.each_machine().filter(|&machine| sim.machine(machine).offering.is_some());
        if followers.is_empty()
            || !problem.policy.close
            || !problem.tuning.steers_leaders
            || ours().count() > NODES_MAX
        {
            return Self::default();
        }

        let pending = problem.cluster.pods.iter().filter(|pod| pod.waits() && followers.contains(&pod.spec));
        let pending: BTreeSet<SpecIx> = pending.map(|pod| pod.spec).collect();
        let mut steering = Self::default();
        for machine in ours() {
            let Some(node) = sim.nodes[machine] else { continue };
            let used = sum(sim, sim.pods[machine].iter().map(|pod| pod.spec));
            let free = sim.ledger.capacity(node).iter().zip(used).map(|(has, used)| has - used);
            steering.free.insert(node, free.collect());

            let leaders = leaders_on(sim, machine, &followers, &pending);
            if !leaders.is_empty() {
                steering.leaders.insert(machine, leaders);
            }
        }
        steering
    }

    pub(super) fn has_leaders(&self, machine: MachineIx) -> bool {
        self.leaders.contains_key(&machine)
    }

    /// Whether the node is closed while the machine is drained.
    pub(super) fn closes(&self, sim: &Simulation<'_>, drained: MachineIx, node: NodeIx) -> bool {
        let Some((leaders, free)) = self.leaders.get(&drained).zip(self.free.get(&node)) else {
            return false;
        };
        leaders.iter().any(|leader| {
            has_room(sim.ledger.request(leader.spec), free)
                && !has_room(&leader.with_followers, free)
                && sim.ledger.static_fit(leader.spec, node)
        })
    }
}

fn leaders_on(
    sim: &Simulation<'_>,
    machine: MachineIx,
    followers: &BTreeSet<SpecIx>,
    pending: &BTreeSet<SpecIx>,
) -> Vec<Leader> {
    // An evicted pod counts until it is gone, because its successor may not have a node yet.
    let here = sim.pods[machine].iter().filter(|pod| pod.role != Role::OfNode).map(|pod| pod.spec);
    let followers: Vec<SpecIx> =
        here.clone().filter(|spec| followers.contains(spec)).chain(pending.iter().copied()).collect();

    let leader = |spec: SpecIx| {
        let own = followers.iter().copied().filter(|&other| other != spec && sim.ledger.follows(other, spec));
        own.clone().next().map(|_| Leader { spec, with_followers: sum(sim, own.chain([spec])) })
    };
    here.collect::<BTreeSet<SpecIx>>().into_iter().filter_map(leader).collect()
}

fn sum(sim: &Simulation<'_>, specs: impl Iterator<Item = SpecIx>) -> Vec<i64> {
    let mut sum = alloc::vec![0_i64; sim.ledger.resource_names().len()];
    for spec in specs {
        sum.iter_mut().zip(sim.ledger.request(spec)).for_each(|(sum, &more)| *sum = sum.saturating_add(more));
    }
    sum
}
