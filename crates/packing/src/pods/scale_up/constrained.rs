//! New machines for pods that look at other pods, ports or volumes: one machine after the other, each judged
//! by all filters beside those that are there and those that were just opened.

use super::existing_nodes::{self, has_room, how_many_fit, seek};
use super::new_nodes;
use super::pending::PendingGroup;
use super::probe::Probes;
use crate::pods::binpack;
use crate::pods::ledger::{Dislike, NodeIx};
use crate::pods::simulation::{Checkpoint, Simulation};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::LaunchCause;
use ostler_model::kube::{Expander, HOSTNAME, PodSpec};

/// Opens machines until the group has its places, or no new machine would take one.
pub(super) fn open(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    group: &mut PendingGroup,
    cause: LaunchCause,
) {
    let (checkpoint, before) = (sim.mark(), group.clone());
    let chooses = existing_nodes::chooses_its_place(sim, group);
    one_by_one(sim, probes, group, cause, None);
    if group.left() > 0 && chooses {
        elsewhere(sim, probes, group, cause, (&checkpoint, &before));
    }
    let even = sim.ledger.spec(group.spec).is_some_and(|spec| !spec.spread.is_empty());
    if even && sim.opened.len() > checkpoint.opened {
        level(sim, probes, group, cause, (&checkpoint, &before));
    }
}

/// The place of the first cannot hold all: another may hold more.
fn elsewhere(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    group: &mut PendingGroup,
    cause: LaunchCause,
    (checkpoint, before): (&Checkpoint, &PendingGroup),
) {
    let spec = sim.ledger.spec(group.spec);
    let Some(topology) = spec.and_then(|spec| Some(&spec.affinity.first()?.topology)) else { return };
    let pools = &sim.problem.pools;
    let (mut best, mut fewest) = (None, group.left());
    let mut tried = BTreeSet::new();
    for pool in suits(sim, probes, group) {
        if fewest == 0 || !tried.insert(pools[pool].template.labels.get(topology)) {
            continue;
        }
        sim.back_to(checkpoint);
        group.clone_from(before);
        one_by_one(sim, probes, group, cause, Some(pool));
        if group.left() < fewest {
            (best, fewest) = (Some(pool), group.left());
        }
    }
    sim.back_to(checkpoint);
    group.clone_from(before);
    one_by_one(sim, probes, group, cause, best);
}

/// Places pods that must lie evenly once more, all machines that were opened for them there from the beginning: the
/// scheduler will see them all, and the first pods were placed before the last machine was thought of.
fn level(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    group: &mut PendingGroup,
    cause: LaunchCause,
    (checkpoint, before): (&Checkpoint, &PendingGroup),
) {
    let pools: Vec<usize> = sim.opened[checkpoint.opened..].iter().map(|opened| opened.pool).collect();
    let left = group.left();
    sim.back_to(checkpoint);
    group.clone_from(before);
    for pool in pools {
        sim.open(pool, cause);
    }
    let targets = targets(sim, group.spec);
    seek(sim, group, &targets);
    if group.left() > left {
        sim.back_to(checkpoint);
        group.clone_from(before);
        one_by_one(sim, probes, group, cause, None);
    }
}

/// Machines that may take such pods after others were opened: what is not up yet, and what is up where a pod elsewhere
/// may let them in.
fn targets(sim: &Simulation<'_>, spec: u32) -> Vec<NodeIx> {
    if looks_beyond_hosts(sim, spec) { existing_nodes::all(sim) } else { existing_nodes::to_be(sim) }
}

fn looks_beyond_hosts(sim: &Simulation<'_>, spec: u32) -> bool {
    sim.ledger.spec(spec).is_some_and(|spec| {
        !spec.affinity.is_empty() || spec.spread.iter().any(|rule| &*rule.topology != HOSTNAME)
    })
}

/// Pools of which a new machine would suit the group and can be had at all.
fn suits(sim: &mut Simulation<'_>, probes: &mut Probes, group: &PendingGroup) -> Vec<usize> {
    let mut suits: Vec<usize> = probes.suits(sim, group.spec).iter().collect();
    suits.retain(|&pool| {
        group.may_launch(sim, pool)
            && !sim.problem.pools[pool].unavailable
            && has_room(sim.ledger.request(group.spec), &probes.free[pool])
    });
    suits
}

/// One machine after the other. `first`: the pool of the first one, if that is given.
fn one_by_one(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    group: &mut PendingGroup,
    cause: LaunchCause,
    mut first: Option<usize>,
) {
    if first.is_none() {
        // Machines that are coming let nodes that are up take more of what must lie evenly.
        let there = existing_nodes::all(sim);
        seek(sim, group, &there);
    }
    let suits = suits(sim, probes, group);
    let even = sim.ledger.spec(group.spec).is_some_and(|spec| !spec.spread.is_empty());
    let beyond = looks_beyond_hosts(sim, group.spec);
    let merits = Merits::of(sim, probes, group, &suits);
    while group.left() > 0 {
        let forced = first.take();
        let mut order: Vec<usize> = suits
            .iter()
            .copied()
            .filter(|&pool| forced.is_none_or(|forced| forced == pool) && sim.supply.left(pool) > 0)
            .collect();
        order.sort_by_cached_key(|&pool| merits.key(sim, group, pool));
        let took = order.into_iter().any(|pool| {
            let checkpoint = sim.mark();
            let node = sim.open(pool, cause);
            if sim.ledger.fits(group.spec, node) {
                group.seat(sim, node, 1);
                return true;
            }
            sim.back_to(&checkpoint);
            false
        });
        if !took {
            break;
        }
        // The older ones have said no, unless a pod elsewhere counts for them.
        let newest = sim.opened.last().map(|one| one.node);
        let again = if even || beyond { targets(sim, group.spec) } else { newest.into_iter().collect() };
        seek(sim, group, &again);
    }
}

/// What speaks for the pools that would do for a group.
struct Merits {
    /// How many of the group one host takes, whatever its size.
    most: u64,
    /// What is free on a new machine, by pool; pools that are alike share that of the first.
    free: BTreeMap<usize, Vec<i64>>,
}

/// The smallest is the best.
type Key = (bool, [i128; 3], Dislike, u64, usize);

impl Merits {
    fn of(sim: &Simulation<'_>, probes: &Probes, group: &PendingGroup, suits: &[usize]) -> Self {
        let kinds = new_nodes::kinds(sim, probes);
        let first_like =
            |pool: usize| suits.iter().find(|&&one| binpack::are_alike(&kinds[one], &kinds[pool]));
        let free = |pool: usize| probes.free[first_like(pool).copied().unwrap_or(pool)].clone();
        Self {
            most: sim.ledger.spec(group.spec).map_or(u64::MAX, most_on_a_host),
            free: suits.iter().map(|&pool| (pool, free(pool))).collect(),
        }
    }

    fn key(&self, sim: &Simulation<'_>, group: &PendingGroup, pool: usize) -> Key {
        let option = &sim.problem.pools[pool];
        let (ask, free) = (sim.ledger.request(group.spec), &self.free[&pool]);
        let by_size = how_many_fit(ask, free).unwrap_or(1);
        let count = by_size.min(self.most).min(group.left()).max(1);
        // What would be left of CPU and memory, in 2^-20 of the machine.
        let left = |(&ask, &free): (&i64, &i64)| {
            let left = i128::from(free) - i128::from(ask) * i128::from(count);
            (left.max(0) << 20) / i128::from(free.max(1))
        };
        let waste: i128 = ask.iter().zip(free).take(2).map(left).sum();
        let cost = (i128::from(option.price.0) << 32) / i128::from(count);
        let chosen = match sim.problem.policy.expander {
            Expander::Cost => [cost, waste, 0],
            Expander::LeastWaste => [waste, cost, 0],
            Expander::Priority => [-i128::from(option.priority), cost, waste],
            Expander::MostPods => [-i128::from(count), cost, 0],
        };
        let dislike = sim.ledger.dislike(&[(group.spec, 1)], &option.template);
        (option.recently_failed, chosen, dislike, sim.size_of(pool), pool)
    }
}

/// How many pods of one spec a host takes, by their ports, and by what they say about each other.
pub(in crate::pods) fn most_on_a_host(spec: &PodSpec) -> u64 {
    let like = |selector: &Option<ostler_model::kube::LabelSelector>| {
        selector.as_ref().is_some_and(|selector| selector.matches(&spec.labels))
    };
    let apart = spec.anti_affinity.iter().any(|term| &*term.topology == HOSTNAME && like(&term.selector));
    if apart || !spec.ports.is_empty() {
        return 1;
    }
    let even = spec.spread.iter().filter(|rule| &*rule.topology == HOSTNAME && like(&rule.selector));
    even.map(|rule| u64::from(rule.max_skew.max(1))).min().unwrap_or(u64::MAX)
}
