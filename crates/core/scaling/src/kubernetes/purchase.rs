//! The machines that a decision launches for pods, and how close their price is to the lowest possible.

use super::problem::{Decision, Problem};
use super::scale_up::{new_nodes, probe::Probes};
use super::simulation::Simulation;
use crate::binpack::{self, Ask, Batch, Choice, Group, Kind};
use crate::supply::Supply;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, SpecIx};

pub(super) struct Purchase {
    /// Each with one of its specs. Constraints between pods are left out, which can only lower the bound.
    groups: Vec<(SpecIx, Group)>,
    kinds: Vec<Kind>,
    /// Without these machines.
    supply: Supply,
    machines: Vec<Batch>,
}

impl Purchase {
    pub(super) fn of(sim: &mut Simulation<'_>, probes: &mut Probes) -> Option<Self> {
        let opened: Vec<_> = sim.opened.iter().copied().filter(|one| one.cause != LaunchCause::Min).collect();
        if opened.is_empty() || sim.problem.offerings.iter().all(|offering| offering.price.is_zero()) {
            return None;
        }
        let (mut kinds, mut supply) = (new_nodes::kinds(sim, probes), sim.supply.clone());
        opened.iter().for_each(|one| supply.give_back(one.offering, 1));
        for (offering, kind) in OfferingIx::enumerate(&mut kinds) {
            kind.room = if sim.problem.offerings[offering].unavailable {
                0
            } else {
                supply.left_in_offering(offering)
            };
        }
        let mut this = Self { groups: Vec::new(), kinds, supply, machines: Vec::new() };
        // Pods fit although daemons overcommit a resource, if they ask for none of it.
        this.kinds.iter_mut().flat_map(|kind| &mut kind.has).for_each(|has| *has = (*has).max(0));
        let daemons: BTreeSet<SpecIx> =
            sim.problem.cluster.daemons.iter().map(|daemon| daemon.spec).collect();
        let mut known = BTreeMap::new();
        for one in opened {
            let specs = sim.ledger.pods_on(one.node).map(|(spec, _)| spec);
            let mut specs: Vec<SpecIx> = specs.filter(|spec| !daemons.contains(spec)).collect();
            specs.sort_by_key(|&spec| sim.rank[spec]);
            let mut holds: BTreeMap<usize, u64> = BTreeMap::new();
            for equal in specs.chunk_by(|a, b| a == b) {
                let (ask, mut kinds) =
                    (sim.ledger.request(equal[0]).to_vec(), probes.suits(sim, equal[0]).clone());
                kinds.set(one.offering);
                let group = known.entry((ask, kinds)).or_insert_with_key(|(ask, kinds)| {
                    this.groups.push((equal[0], Group { ask: ask.clone(), count: 0, kinds: kinds.clone() }));
                    this.groups.len() - 1
                });
                *holds.entry(*group).or_default() += equal.len() as u64;
            }
            this.machines.push(Batch { kind: one.offering, count: 1, holds: holds.into_iter().collect() });
        }
        Some(this)
    }

    pub(super) fn quote(self, problem: &Problem<'_>, decision: &mut Decision) {
        let (specs, mut groups): (Vec<SpecIx>, Vec<Group>) = self.groups.into_iter().unzip();
        let batches = self.machines;
        batches.iter().flat_map(|batch| &batch.holds).for_each(|&(g, count)| groups[g].count += count);
        let ask = Ask {
            groups: &groups,
            kinds: &self.kinds,
            supply: &self.supply,
            choice: Choice::Cost,
            search: Some(search(problem)),
        };
        let (quote, values) = binpack::quote(&ask, batches);
        decision.ceilings = values.iter().copied().skip(specs.len()).collect();
        (decision.quote, decision.proof) = (Some(quote), specs.into_iter().zip(values).collect());
    }
}

/// The search for a cheaper plan and that for a bound each get half of the time.
pub(super) const fn search(problem: &Problem<'_>) -> Millis {
    Millis(problem.policy.cost.search.0 / 2)
}
