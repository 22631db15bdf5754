//! Adds nodes for pods with topology spread constraints, affinities, host ports or volumes, and for the simple pods
//! (those without such constraints) that can share their nodes.
//!
//! A node that is sized for one app is too small for the apps that could share it, so instance types are chosen last:
//!
//! 1. [`fill`] places the pods in a [`draft`], whose nodes grow to larger types as needed, up to a cap on their cost.
//! 2. The draft is checked with all of the scheduler's filters, and filled again if it fails.
//! 3. Both steps are repeated with lower caps and with other orders of the pods, until the work limit is reached.
//! 4. [`leftovers`] simulates the scheduler on the cheapest candidates, and the best one is applied.
//!
//! An *app* is the pending pods with one spec. A *draft* is a set of new nodes whose offerings (kinds of machine) are
//! not final. A [`Tier`] ranks offerings ahead of their price, for example by recent failures and by pool priority.

mod demand;
mod draft;
mod fill;
mod leftovers;

use super::new_nodes;
use super::pending::PendingGroup;
use super::template_nodes::TemplateNodes;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use demand::{Demand, Tier};
use draft::NodePlan;
use fill::{DraftOptions, Filler, HostSpread};
use ostler_model::kube::Expander;
use ostler_model::{LaunchCause, Millis, OfferingIx};

/// No further draft begins after this many nodes have been examined.
const WORK_LIMIT: u64 = 2_000_000;
/// The work limit for an estimate. One plan makes hundreds of estimates for scale-down.
const ESTIMATE_WORK_LIMIT: u64 = 5_000;

/// A new node adds a domain, which can violate the topology spread constraints of pods that were placed before it. So a
/// rejected draft is filled again with its nodes there from the start, once for each of these modes.
const RETRIES: [HostSpread; 3] = [HostSpread::Enforced, HostSpread::Enforced, HostSpread::AssumeEmptyHost];

/// How many of the cheapest candidates are checked against the simulated scheduler.
const FINALISTS_MAX: usize = 12;

/// Adds machines for the groups with constraints, and places their pods. Simple pods are placed too if that is cheaper
/// than bin-packing them afterwards. Does nothing if all unplaced pods are simple.
///
/// `search_time` only selects the work limit: `None` gives a quick estimate, and any duration gives the full search.
/// The search also tries fewer options if `cause` is a replacement of existing nodes.
pub(super) fn add_nodes(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    groups: &mut [PendingGroup],
    cause: LaunchCause,
    search_time: Option<Millis>,
) {
    if groups.iter().all(|group| group.unplaced_count() == 0 || sim.has_simple_constraints(group.spec)) {
        return;
    }

    let demand = &Demand::new(sim, templates, groups, cause);
    let initial_options = DraftOptions {
        cost_cap: u64::MAX,
        app_order: demand.most_constrained_first(sim),
        skipped_domains: alloc::vec![0; groups.len()],
        includes_simple_pods: true,
        uses_preferred_offerings: true,
        grows_largest_node: false,
    };

    let work_left = if search_time.is_some() { WORK_LIMIT } else { ESTIMATE_WORK_LIMIT };
    let mut search = Search { sim, templates, groups, demand, cause, work_left };
    let candidates = search.find_candidates(initial_options);
    let best = search.choose(candidates);
    best.plan.apply(sim, groups, cause);
}

/// The state of the search. Every method leaves the simulation as it found it.
struct Search<'s, 'a> {
    sim: &'s mut Simulation<'a>,
    templates: &'s mut TemplateNodes,
    groups: &'s [PendingGroup],
    demand: &'s Demand,
    cause: LaunchCause,
    /// How many more nodes may be examined.
    work_left: u64,
}

/// A finished draft, and what applying it would achieve.
struct Candidate {
    options: DraftOptions,
    plan: NodePlan,
    /// The number of unplaced pods of each app.
    unplaced: Vec<u64>,
    /// The offering of each new machine, sorted. Includes the machines that bin packing adds for the remaining simple
    /// pods.
    offerings: Vec<OfferingIx>,
    score: Score,
}

/// Compares candidates field by field. The lowest is the best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Score {
    /// Whether a pod fails the scheduler's filters on its planned node once all new nodes exist.
    is_rejected: bool,
    unplaced_pods: u64,
    /// The cost of the machines in each tier that is used, the worst tier first.
    cost_by_tier: Vec<(Tier, u128)>,
    machines: usize,
}

impl Score {
    fn total_cost(&self) -> u128 {
        self.cost_by_tier.iter().map(|(_, cost)| cost).sum()
    }

    fn worst_tier(&self) -> Option<Tier> {
        self.cost_by_tier.first().map(|&(tier, _)| tier)
    }

    /// Whether both scores agree in `is_rejected`, in the number of unplaced pods, and in the worst tier that they use.
    fn differs_only_in_cost(&self, other: &Self) -> bool {
        self.is_rejected == other.is_rejected
            && self.unplaced_pods == other.unplaced_pods
            && self.worst_tier() == other.worst_tier()
    }

    /// Whether this score's total cost is more than `percent` above that of `other`.
    fn exceeds_cost(&self, other: &Self, percent: u128) -> bool {
        self.total_cost() * 100 > other.total_cost() * (100 + percent)
    }
}

/// Compares finalists field by field, after simulating the scheduler. The lowest is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct FinalistRank {
    /// Whether the scheduler may leave a pod pending that no further machine can help.
    strands_pod: bool,
    /// The cost of the planned machines, and of further machines for the pods that the scheduler leaves over.
    cost: u128,
    index: usize,
}

impl Search<'_, '_> {
    /// Fills drafts with as many different options as the work limit allows. Returns at least one candidate.
    fn find_candidates(&mut self, initial_options: DraftOptions) -> Vec<Candidate> {
        // First find options with which as many pods as possible are placed.
        let first = self.fill_until_accepted(initial_options);
        let first = self.retry_unplaced_apps(first);
        let variants = self.option_variants(&first);

        // Then vary those options, and try smaller nodes with each variant.
        let mut candidates = Vec::new();
        self.try_lower_caps(first, &mut candidates);
        for options in variants {
            if self.work_left > 0 {
                let uncapped = self.fill_until_accepted(options);
                self.try_lower_caps(uncapped, &mut candidates);
            }
        }
        if self.cause != LaunchCause::Replacement {
            self.try_each_app_first(&mut candidates);
        }
        candidates
    }

    /// The first app decides which domains get nodes, and the other apps may be unable to use them. So the best options
    /// so far are tried with each app in first place.
    fn try_each_app_first(&mut self, candidates: &mut Vec<Candidate>) {
        let apps = &self.demand.apps;
        for first in (0..apps.len()).filter(|&app| apps[app].count > 0) {
            let Some(best) = candidates.iter().min_by_key(|candidate| &candidate.score) else { return };
            if self.work_left == 0 || best.offerings.len() <= 1 {
                return;
            }

            let mut options = best.options.clone();
            // `false` sorts first and the sort is stable, so this moves only `first` to the front.
            options.app_order.sort_by_key(|&app| app != first);
            if options.app_order != best.options.app_order {
                candidates.push(self.fill_until_accepted(options));
            }
        }
    }

    /// Other options that may give cheaper machines than those of `first`.
    fn option_variants(&self, first: &Candidate) -> Vec<DraftOptions> {
        let options = &first.options;
        let mut variants = Vec::new();
        if first.offerings.is_empty() {
            return variants;
        }

        if self.demand.apps.iter().any(|app| app.is_simple && app.count > 0) {
            variants.push(DraftOptions { includes_simple_pods: false, ..options.clone() });
        }
        if self.cause == LaunchCause::Replacement {
            return variants;
        }

        // Try the other combinations of the two orders of the apps and the two ways to grow nodes.
        let mut largest_first = options.clone();
        largest_first
            .app_order
            .sort_by_key(|&app| Reverse(self.sim.cluster.request(self.demand.apps[app].spec)));
        variants.push(DraftOptions { grows_largest_node: true, ..largest_first.clone() });
        if largest_first.app_order != options.app_order {
            variants.push(largest_first);
            variants.push(DraftOptions { grows_largest_node: true, ..options.clone() });
        }
        variants
    }

    /// Adds `current` to the candidates, followed by drafts with ever lower cost caps, which have more and smaller
    /// nodes.
    fn try_lower_caps(&mut self, mut current: Candidate, candidates: &mut Vec<Candidate>) {
        while self.work_left > 0
            && let Some(cost_cap) = self.next_lower_cap(&current)
        {
            let next = self.fill_until_accepted(DraftOptions { cost_cap, ..current.options.clone() });
            candidates.push(current);
            current = next;
        }
        candidates.push(current);
    }

    /// Chooses the candidate that costs the least after the scheduler has placed the pods in its own way.
    fn choose(&mut self, mut candidates: Vec<Candidate>) -> Candidate {
        // The finalists are the cheapest candidates among those that place the most pods on the best tier.
        candidates.sort_by(|a, b| (&a.score, &a.offerings).cmp(&(&b.score, &b.offerings)));
        candidates.dedup_by(|a, b| a.score == b.score);
        let cheapest = &candidates[0].score;
        let finalists = candidates
            .iter()
            .take_while(|candidate| candidate.score.differs_only_in_cost(cheapest))
            .take(FINALISTS_MAX)
            .count();

        // A replacement needs no simulation here, because scale-down simulates each of its evictions.
        if finalists == 1 || self.cause == LaunchCause::Replacement || self.work_left == 0 {
            return candidates.swap_remove(0);
        }

        let tuning = &self.sim.input.tuning;
        let mut best = FinalistRank { strands_pod: true, cost: u128::MAX, index: 0 };
        for (index, candidate) in candidates[..finalists].iter().enumerate() {
            // A small premium may be paid for fewer leftover pods. A larger one is paid only to avoid stranding a pod,
            // which happens if the pod to which it has a required affinity is on a full node. For example, with
            // premiums of 3 % and 20 % and a cheapest cost of 100, a candidate at 102 always competes. One at 110 wins
            // only if it strands no pod and all cheaper ones do.
            let is_expensive = candidate.score.exceeds_cost(cheapest, tuning.premium_percent);
            let is_too_expensive = candidate.score.exceeds_cost(cheapest, tuning.dependent_premium_percent);
            if is_too_expensive || (is_expensive && !best.strands_pod) {
                break;
            }

            let placed: Vec<u64> = self
                .demand
                .apps
                .iter()
                .zip(&candidate.unplaced)
                .map(|(app, unplaced)| app.count - unplaced)
                .collect();
            let leftovers =
                leftovers::predict_leftovers(self.sim, self.demand, &candidate.offerings, &placed);
            if is_expensive && leftovers.strands_pod {
                continue;
            }
            let cost = candidate.score.total_cost() + leftovers.cost;
            best = best.min(FinalistRank { strands_pod: leftovers.strands_pod, cost, index });
        }
        candidates.swap_remove(best.index)
    }

    /// Tries to place the pods that `best` leaves over. Their apps go first and may use any offering. If that is not
    /// enough, their topology spread constraints stop expecting nodes in one of the possible domains, and then in all
    /// of them.
    fn retry_unplaced_apps(&mut self, mut best: Candidate) -> Candidate {
        // Each site, such as a zone, adds at most one domain to a constraint.
        let all_new_domains = self.demand.sites.len() as u32;
        for skipped_domains in [0, 1, all_new_domains] {
            if best.score.unplaced_pods == 0 {
                break;
            }

            let mut options = DraftOptions { uses_preferred_offerings: false, ..best.options.clone() };
            let is_unplaced = |app: &usize| best.unplaced[*app] > 0;
            // A pod to which unplaced pods have a required affinity moves to the front too, because it determines where
            // they can go.
            options.app_order.sort_by_key(|app| {
                let goes_first =
                    is_unplaced(app) || self.demand.apps[*app].dependents.iter().any(is_unplaced);
                !goes_first
            });
            for app in (0..best.unplaced.len()).filter(is_unplaced) {
                options.skipped_domains[app] = options.skipped_domains[app].max(skipped_domains);
            }

            let candidate = self.fill_until_accepted(options);
            if candidate.score.unplaced_pods < best.score.unplaced_pods {
                best = candidate;
            }
        }
        best
    }

    /// Three quarters of the cost of the most expensive node whose pods allow a cheaper offering. `None` if there is no
    /// such node, or if the expander wants large nodes.
    ///
    /// A node above the current cap counts as costing the cap, so that the caps always fall. For example, nodes that
    /// cost 40 and 80 give a cap of 60. If the node at 80 remains, the next cap is 45.
    fn next_lower_cap(&self, candidate: &Candidate) -> Option<u64> {
        if self.sim.input.policy.expander == Expander::MostPods {
            return None;
        }

        let costs = &self.demand.costs;
        let mut highest = None;
        for (offering, node) in &candidate.plan.nodes {
            let cost = costs[*offering].min(candidate.options.cost_cap);
            if node.allowed_offerings.iter().any(|other| costs[other] < cost) {
                highest = highest.max(Some(cost));
            }
        }
        highest.map(|cost| cost / 4 * 3)
    }

    /// Fills a draft, and fills it again for as long as the scheduler's filters reject it and [`RETRIES`] remain.
    fn fill_until_accepted(&mut self, options: DraftOptions) -> Candidate {
        let mut candidate = self.fill_and_score(options, HostSpread::Deferred, None);
        for host_spread in RETRIES {
            if !candidate.score.is_rejected {
                break;
            }
            candidate = self.fill_and_score(candidate.options, host_spread, Some(candidate.plan));
        }
        candidate
    }

    /// Fills one draft, beginning with the nodes of `previous`, and scores it.
    fn fill_and_score(
        &mut self,
        options: DraftOptions,
        host_spread: HostSpread,
        previous: Option<NodePlan>,
    ) -> Candidate {
        let plan =
            Filler::new(self.sim, self.demand, &options, host_spread, &mut self.work_left).fill(previous);

        // Apply the plan only to score it, and revert it afterwards. The remaining simple pods are packed too, so that
        // all candidates cover the same pods.
        let checkpoint = self.sim.checkpoint();
        let mut groups = self.groups.to_vec();
        let placed = plan.apply(self.sim, &mut groups, self.cause);
        new_nodes::add_for_simple_pods(self.sim, self.templates, &mut groups, self.cause, None);

        // `apply` skips a pod that fails a filter. A pod that passed may still exceed its maximum skew by now.
        let is_rejected = placed.len() < plan.pods.len()
            || placed.iter().any(|&(spec, node)| {
                self.sim.cluster.has_required_spread(spec) && !self.sim.cluster.still_fits(spec, node)
            });
        let unplaced: Vec<u64> = groups.iter().map(PendingGroup::unplaced_count).collect();
        let mut offerings: Vec<OfferingIx> = self.sim.new_machines[checkpoint.new_machine_count..]
            .iter()
            .map(|machine| machine.offering)
            .collect();
        offerings.sort_unstable();
        self.sim.revert(&checkpoint);

        let score = Score {
            is_rejected,
            unplaced_pods: unplaced.iter().sum(),
            cost_by_tier: self.cost_by_tier(&offerings),
            machines: offerings.len(),
        };
        Candidate { options, plan, unplaced, offerings, score }
    }

    /// The cost of one machine for each entry of `offerings`, summed by tier, the worst tier first.
    fn cost_by_tier(&self, offerings: &[OfferingIx]) -> Vec<(Tier, u128)> {
        let mut by_tier: BTreeMap<Tier, u128> = BTreeMap::new();
        for &offering in offerings {
            *by_tier.entry(Tier::new(self.sim, offering)).or_default() +=
                u128::from(self.demand.costs[offering]);
        }
        by_tier.into_iter().rev().collect()
    }
}
