//! New machines for pods with spreads, affinities, ports or volumes, and for the plain pods beside them.
//!
//! The type of a node is chosen last. [`fill`] puts all pods into a [`draft`], whose nodes grow up to a cap. This file tries
//! several caps, and keeps the best plan that passes the scheduler's filters.

mod demand;
mod draft;
mod fill;
mod rehearse;

use super::attempts::spreads;
use super::new_nodes;
use super::pending::PendingGroup;
use super::probe::Probes;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use demand::{Demand, Tier};
use draft::Plan;
use fill::{Fill, Hosts, Recipe};
use ostler_model::kube::Expander;
use ostler_model::{LaunchCause, Millis, OfferingIx};

/// No further draft begins once so many nodes have been looked at.
const WORK: u64 = 2_000_000;
/// The same for an estimate, of which one plan makes hundreds.
const ESTIMATE_WORK: u64 = 5_000;

/// A new node is a new domain, which can spoil the spreads that were placed before it. So a draft that the filters refuse is
/// filled again, with its nodes there from the start.
const ROUNDS: [Hosts; 4] = [Hosts::Later, Hosts::AsTheyAre, Hosts::AsTheyAre, Hosts::OneEmpty];

/// So many of the cheapest plans are rehearsed.
const FINALISTS: usize = 12;

/// Opens machines for the groups that are not plain. Plain ones are placed too if that is cheaper than packing them afterwards.
pub(super) fn open(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    pending: &mut [PendingGroup],
    cause: LaunchCause,
    search: Option<Millis>,
) {
    if pending.iter().all(|group| group.left() == 0 || sim.is_plain(group.spec)) {
        return;
    }

    let demand = &Demand::of(sim, probes, pending, cause);
    let recipe = Recipe {
        cap: u64::MAX,
        order: demand.hardest_first(sim),
        forgone: alloc::vec![0; pending.len()],
        takes_plain: true,
        keeps_to_mix: true,
        grows_in_turn: false,
    };

    let work = if search.is_some() { WORK } else { ESTIMATE_WORK };
    let mut search = Search { sim, probes, pending, demand, cause, work };
    let found = search.all(recipe);
    let best = search.choose(found);
    best.plan.carry_out(sim, pending, cause);
}

struct Search<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    probes: &'s mut Probes,
    pending: &'s [PendingGroup],
    demand: &'s Demand,
    cause: LaunchCause,
    work: u64,
}

struct Candidate {
    recipe: Recipe,
    plan: Plan,
    /// By app.
    left: Vec<u64>,
    /// The offering of each new machine, also of those for plain pods.
    offerings: Vec<OfferingIx>,
    score: Score,
}

/// The lowest is the best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Score {
    /// With all nodes there, the scheduler would refuse a pod its place.
    is_refused: bool,
    missing: u64,
    /// Of the tiers that are used, the worst first.
    costs: Vec<(Tier, u128)>,
    machines: usize,
}

impl Score {
    fn cost(&self) -> u128 {
        self.costs.iter().map(|(_, cost)| cost).sum()
    }

    fn differs_only_in_cost(&self, other: &Self) -> bool {
        let worst_tier = |score: &Self| score.costs.first().map(|&(tier, _)| tier);
        self.is_refused == other.is_refused
            && self.missing == other.missing
            && worst_tier(self) == worst_tier(other)
    }
}

impl Search<'_, '_> {
    /// The outcomes of as many recipes as the work allows.
    fn all(&mut self, recipe: Recipe) -> Vec<Candidate> {
        let first = self.attempt(recipe);
        let first = self.serve_more(first);
        let variants = self.variants(&first);

        let mut found = Vec::new();
        self.lower_the_cap(first, &mut found);
        for recipe in variants {
            if self.work > 0 {
                let uncapped = self.attempt(recipe);
                self.lower_the_cap(uncapped, &mut found);
            }
        }
        if self.cause != LaunchCause::Replacement {
            self.reorder(&mut found);
        }
        found
    }

    /// The first app decides where nodes are, and the others may have no use for them. So each one goes first in the best plan so far.
    fn reorder(&mut self, found: &mut Vec<Candidate>) {
        let apps = &self.demand.apps;
        for first in (0..apps.len()).filter(|&app| apps[app].count > 0) {
            let best = found.iter().min_by_key(|one| &one.score);
            let Some(best) = best.filter(|best| self.work > 0 && best.offerings.len() > 1) else { return };

            let mut recipe = best.recipe.clone();
            recipe.order.sort_by_key(|&app| app != first);
            if recipe.order != best.recipe.order {
                found.push(self.attempt(recipe));
            }
        }
    }

    fn variants(&self, Candidate { recipe, offerings, .. }: &Candidate) -> Vec<Recipe> {
        let mut variants = Vec::new();
        if !offerings.is_empty() && self.demand.apps.iter().any(|app| app.is_plain && app.count > 0) {
            variants.push(Recipe { takes_plain: false, ..recipe.clone() });
        }
        if self.cause == LaunchCause::Replacement || offerings.is_empty() {
            return variants;
        }

        let mut largest_first = recipe.clone();
        largest_first.order.sort_by_key(|&app| Reverse(self.sim.ledger.request(self.demand.apps[app].spec)));
        variants.push(Recipe { grows_in_turn: true, ..largest_first.clone() });
        if largest_first.order != recipe.order {
            variants.extend([largest_first, Recipe { grows_in_turn: true, ..recipe.clone() }]);
        }
        variants
    }

    fn lower_the_cap(&mut self, mut last: Candidate, found: &mut Vec<Candidate>) {
        while let Some(cap) = self.cap_below(&last).filter(|_| self.work > 0) {
            let next = self.attempt(Recipe { cap, ..last.recipe.clone() });
            found.push(core::mem::replace(&mut last, next));
        }
        found.push(last);
    }

    /// The plan that costs the least once the scheduler has had its way. A replacement is checked move by move instead.
    fn choose(&mut self, mut found: Vec<Candidate>) -> Candidate {
        found.sort_by(|a, b| (&a.score, &a.offerings).cmp(&(&b.score, &b.offerings)));
        found.dedup_by(|a, b| a.score == b.score);
        let cheapest = &found[0].score;
        let rivals =
            found.iter().take_while(|one| one.score.differs_only_in_cost(cheapest)).take(FINALISTS).count();
        if rivals == 1 || self.cause == LaunchCause::Replacement || self.work == 0 {
            return found.swap_remove(0);
        }

        let mut best = (true, u128::MAX, 0);
        for (n, one) in found[..rivals].iter().enumerate() {
            let exceeds = |premium: u128| one.score.cost() * 100 > cheapest.cost() * (100 + premium);
            let is_dear = exceeds(self.sim.problem.tuning.premium_percent);
            if exceeds(self.sim.problem.tuning.follower_premium_percent) || is_dear && !best.0 {
                break;
            }

            let placed: Vec<u64> =
                self.demand.apps.iter().zip(&one.left).map(|(app, left)| app.count - left).collect();
            let left = rehearse::leftovers(self.sim, self.demand, &one.offerings, &placed);
            if !(is_dear && left.any_is_stranded) {
                best = best.min((left.any_is_stranded, one.score.cost() + left.cost, n));
            }
        }
        found.swap_remove(best.2)
    }

    /// Apps that were left out choose first, and then do without more and more of the domains that offerings offer.
    fn serve_more(&mut self, mut best: Candidate) -> Candidate {
        for forgone in [0, 1, self.demand.sites.len() as u32] {
            if best.score.missing == 0 {
                break;
            }

            let mut recipe = Recipe { keeps_to_mix: false, ..best.recipe.clone() };
            let is_missed = |app: &usize| best.left[*app] > 0;
            recipe.order.sort_by_key(|app| {
                !is_missed(app) && !self.demand.apps[*app].followers.iter().any(is_missed)
            });
            for app in (0..best.left.len()).filter(is_missed) {
                recipe.forgone[app] = recipe.forgone[app].max(forgone);
            }

            let found = self.attempt(recipe);
            if found.score.missing < best.score.missing {
                best = found;
            }
        }
        best
    }

    /// A cap that the dearest node of this plan exceeds, unless all of its nodes are as small as they can be.
    fn cap_below(&self, Candidate { plan, recipe, .. }: &Candidate) -> Option<u64> {
        if self.sim.problem.policy.expander == Expander::MostPods {
            return None;
        }

        let cost = &self.demand.cost;
        let could_shrink = plan.nodes.iter().filter_map(|(offering, node)| {
            let reached = cost[*offering].min(recipe.cap);
            node.offerings.iter().any(|other| cost[other] < reached).then_some(reached)
        });
        could_shrink.max().map(|dearest| dearest / 4 * 3)
    }

    fn attempt(&mut self, recipe: Recipe) -> Candidate {
        let mut outcome = self.round(recipe, ROUNDS[0], None);
        for &hosts in &ROUNDS[1..] {
            if !outcome.score.is_refused {
                break;
            }
            outcome = self.round(outcome.recipe, hosts, Some(outcome.plan));
        }
        outcome
    }

    /// The simulation is as before afterwards.
    fn round(&mut self, recipe: Recipe, hosts: Hosts, earlier: Option<Plan>) -> Candidate {
        let plan = Fill::new(self.sim, self.demand, &recipe, hosts, &mut self.work).plan(earlier);

        let start = self.sim.mark();
        let mut pending = self.pending.to_vec();
        let seated = plan.carry_out(self.sim, &mut pending, self.cause);
        new_nodes::open_for_plain(self.sim, self.probes, &mut pending, self.cause, None);

        let is_uneven =
            |&(spec, node): &_| spreads(self.sim, spec) && !self.sim.ledger.still_fits(spec, node);
        let is_refused = seated.len() < plan.pods.len() || seated.iter().any(is_uneven);
        let left: Vec<u64> = pending.iter().map(PendingGroup::left).collect();
        let mut offerings: Vec<OfferingIx> =
            self.sim.opened[start.opened..].iter().map(|one| one.offering).collect();
        offerings.sort_unstable();
        self.sim.back_to(&start);

        let score = Score {
            is_refused,
            missing: left.iter().sum(),
            costs: self.costs(&offerings),
            machines: offerings.len(),
        };
        Candidate { recipe, plan, left, offerings, score }
    }

    fn costs(&self, offerings: &[OfferingIx]) -> Vec<(Tier, u128)> {
        let mut costs: BTreeMap<Tier, u128> = BTreeMap::new();
        for &offering in offerings {
            *costs.entry(demand::tier(self.sim, offering)).or_default() +=
                u128::from(self.demand.cost[offering]);
        }
        costs.into_iter().rev().collect()
    }
}
