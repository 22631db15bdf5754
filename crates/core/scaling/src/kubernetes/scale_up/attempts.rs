//! Chooses the new machines for all pending pods. The first attempt packs them all at once. Further attempts begin at
//! the same checkpoint, and the one with the best [`Score`] is kept.
//!
//! For example, eight pods of 2 CPUs are pending, and their pool has `max: 2`. The first attempt adds two nodes of 4
//! CPUs, which are the cheapest per CPU, and leaves four pods over. `try_larger_machines` then rules out that size, and
//! the next attempt places all eight pods on two nodes of 8 CPUs.
//!
//! After the first attempt, the search tries in this order: other orders of the pods if they compete for a limit,
//! repairs of topology spread constraints, larger machines, caps for `cost.max_share`, and cheaper machines.
//!
//! The simulation always holds the most recent attempt. To return to an earlier one, that attempt is run again.
//!
//! An *offering* is one kind of machine that a pool can launch. The setting `cost.max_share` limits the percentage of
//! nodes that have the same value of a label, such as a zone.

use super::pending::PendingGroup;
use super::template_nodes::TemplateNodes;
use super::{constrained, maximums, new_nodes};
use crate::binpack;
use crate::binpack::BitSet;
use crate::kubernetes::scheduler::cluster::NodeIx;
use crate::kubernetes::simulation::{Checkpoint, Simulation};
use crate::kubernetes::types::PlannedNode;
use crate::kubernetes::{launch_quote, max_share};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, Price, SpecIx};

/// How often pods are placed again so that their topology spread constraints hold on the final set of nodes. Once is
/// nearly always enough.
const SPREAD_ROUNDS: usize = 4;
/// How often offerings are capped for `max_share`. Each round moves demand to the next cheapest offerings.
const SHARE_ROUNDS: usize = 24;

/// Adds machines for the pods, places the pods, and returns the groups that still have unplaced pods. `by_priority` has
/// the groups of each priority, the highest first.
pub(super) fn launch_for_pending(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    by_priority: &[Vec<PendingGroup>],
    cause: LaunchCause,
) -> Vec<PendingGroup> {
    let by_priority: Vec<Vec<PendingGroup>> =
        by_priority.iter().filter(|groups| !groups.is_empty()).cloned().collect();
    if by_priority.is_empty() {
        return Vec::new();
    }
    let mut search = LaunchSearch {
        start: sim.checkpoint(),
        cause,
        by_priority,
        caps: BTreeMap::new(),
        preferred_offerings: None,
        search_time: Millis(0),
    };

    // Packing all priorities together is the cheapest. The order matters only if limits leave some pods without a node.
    let all_groups = search.by_priority.iter().flatten().cloned().collect();
    let mut best = search.run(sim, templates, alloc::vec![all_groups]);
    if search.limit_went_to_other_pods(sim, templates, &best) {
        best = search.try_other_orders(sim, templates, best);
    }
    best = search.repair_spreads(sim, templates, best);

    // If the pods need new machines, look for a better choice of them.
    if sim.new_machines.len() > search.start.new_machine_count {
        best = search.try_larger_machines(sim, templates, best);
        best = search.enforce_max_share(sim, templates, best);
        best = search.search_cheaper(sim, templates, best);
    }
    best.unplaced
}

/// The pods to place, and the parameters of the next attempt.
#[derive(Clone)]
struct LaunchSearch {
    /// The state from which every attempt begins.
    start: Checkpoint,
    cause: LaunchCause,
    by_priority: Vec<Vec<PendingGroup>>,
    /// How many machines each of these offerings may add. A cap is lifted for pods that fit nowhere else.
    caps: BTreeMap<OfferingIx, u64>,
    /// If set, these offerings are tried first, instead of those that suit the cluster's whole
    /// [mix](crate::kubernetes::mix) of pods.
    preferred_offerings: Option<BitSet>,
    /// How long each step may search for cheaper machines.
    search_time: Millis,
}

/// The outcome of placing all groups once.
struct Attempt {
    /// The order in which the groups were placed. The groups of one step are packed together.
    steps: Vec<Vec<PendingGroup>>,
    /// The groups that still have unplaced pods.
    unplaced: Vec<PendingGroup>,
    score: Score,
}

/// Compares attempts field by field. The lowest is the best.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Score {
    /// The number of unplaced pods of each priority, the highest priority first.
    unplaced_by_priority: Vec<u64>,
    /// By how many machines the offerings exceed `max_share`.
    above_max_share: u64,
    /// Whether all pods are placed, but with so little slack that the scheduler might leave one pending, for which the
    /// limits allow no further machine.
    lacks_slack_at_limit: bool,
    /// The price of the new machines.
    price: Price,
}

impl LaunchSearch {
    /// Reverts the simulation to the start, and places the groups of `steps`.
    fn run(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        steps: Vec<Vec<PendingGroup>>,
    ) -> Attempt {
        self.run_with_machines(sim, templates, steps, &[])
    }

    /// Runs the steps of an earlier attempt with the current parameters, and repairs the topology spread.
    fn rerun(&self, sim: &mut Simulation<'_>, templates: &mut TemplateNodes, earlier: &Attempt) -> Attempt {
        let attempt = self.run(sim, templates, earlier.steps.clone());
        self.repair_spreads(sim, templates, attempt)
    }

    /// Lets higher priorities choose their machines first. Then also lets the pods that were left over choose before
    /// the others of their priority.
    fn try_other_orders(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        mut best: Attempt,
    ) -> Attempt {
        let mut orders = Vec::new();
        if self.by_priority.len() > 1 {
            orders.push(self.by_priority.clone());
        }
        let unplaced_first = self.order_unplaced_first(&best);
        if unplaced_first.len() > self.by_priority.len() {
            orders.push(unplaced_first);
        }

        for steps in orders {
            let attempt = self.run(sim, templates, steps);
            if attempt.score < best.score {
                best = attempt;
            }
        }
        self.run(sim, templates, best.steps)
    }

    /// Cheap small machines may use up a maximum within which larger ones would hold all pods. In that case, doubles
    /// the smallest preferred size until the pods fit with some slack, and keeps the best set of offerings in
    /// `self.preferred_offerings`.
    fn try_larger_machines(
        &mut self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        current: Attempt,
    ) -> Attempt {
        if !current.score.lacks_slack_at_limit && !self.limit_went_to_other_pods(sim, templates, &current) {
            return current;
        }
        let offering_sets = maximums::larger_offering_sets(sim, templates, &self.start);
        if offering_sets.is_empty() {
            return current;
        }

        let mut best_score = current.score.clone();
        let mut best_offerings = None;
        for offerings in offering_sets {
            self.preferred_offerings = Some(offerings);
            let attempt = self.rerun(sim, templates, &current);

            // A lower price alone does not count, because the original sizes were chosen on purpose, for future pods or
            // by the expander.
            let score_to_beat = Score { price: Price::ZERO, ..best_score.clone() };
            if attempt.score < score_to_beat {
                best_score = attempt.score.clone();
                best_offerings = self.preferred_offerings.clone();
            }
            if attempt.unplaced.is_empty() && !attempt.score.lacks_slack_at_limit {
                break;
            }
        }
        self.preferred_offerings = best_offerings;
        self.rerun(sim, templates, &current)
    }

    /// Caps the offerings that exceed `max_share`, until none does or the caps stop changing. Keeps the best caps.
    fn enforce_max_share(
        &mut self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        current: Attempt,
    ) -> Attempt {
        let mut best_score = current.score.clone();
        let mut best_caps = BTreeMap::new();
        for _ in 0..SHARE_ROUNDS {
            let previous_caps = self.caps.clone();
            max_share::lower_caps(sim, self.start.new_machine_count, &mut self.caps);
            if self.caps == previous_caps {
                break;
            }
            let score = self.rerun(sim, templates, &current).score;
            // Comparing the caps only breaks ties. No caps at all sort first.
            if (&score, &self.caps) < (&best_score, &best_caps) {
                best_score = score;
                best_caps = self.caps.clone();
            }
        }

        // If no cap was tried, the simulation still holds the current attempt.
        if self.caps.is_empty() {
            return current;
        }
        self.caps = best_caps;
        self.rerun(sim, templates, &current)
    }

    /// Runs the best attempt again, with time to search for cheaper machines. That search is too slow for every
    /// attempt. If the result scores worse, returns to `current`.
    fn search_cheaper(
        &mut self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        current: Attempt,
    ) -> Attempt {
        // Simple pods are those that can be bin-packed, because they do not depend on other pods.
        let simple_groups =
            self.by_priority.iter().flatten().filter(|group| sim.has_simple_constraints(group.spec));
        let simple_pods = simple_groups.map(PendingGroup::unplaced_count).sum();
        // The steps share the configured search time equally.
        self.search_time = Millis(launch_quote::search_time(sim.input).0 / current.steps.len() as u64);
        if self.search_time.0 == 0
            || !binpack::is_worth_searching(sim.input.policy.expander.into(), simple_pods)
        {
            return current;
        }

        let attempt = self.run(sim, templates, current.steps.clone());
        self.search_time = Millis(0);
        let attempt = self.repair_spreads(sim, templates, attempt);
        if attempt.score <= current.score { attempt } else { self.rerun(sim, templates, &current) }
    }

    /// Like [`Self::run`], but adds one machine for each entry of `machines` before any pod is placed.
    fn run_with_machines(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        steps: Vec<Vec<PendingGroup>>,
        machines: &[OfferingIx],
    ) -> Attempt {
        sim.revert(&self.start);
        let mut original_maximums = Vec::with_capacity(self.caps.len());
        for (&offering, &cap) in &self.caps {
            original_maximums.push((offering, sim.limits.cap(offering, cap)));
        }
        for &offering in machines {
            sim.add_machine(offering, self.cause);
        }

        let mut unplaced = Vec::new();
        for step in &steps {
            let mut groups = step.clone();
            for group in &mut groups {
                group.preferred_offerings.clone_from(&self.preferred_offerings);
            }
            new_nodes::add_for_pods(sim, templates, &mut groups, self.cause, Some(self.search_time));
            unplaced.extend(groups.into_iter().filter(|group| group.unplaced_count() > 0));
        }

        // No pod stays pending because of a cap, so try the remaining pods again without the caps.
        if !original_maximums.is_empty() {
            for (offering, max) in original_maximums {
                sim.limits.set_max(offering, max);
            }
            // A search time of zero packs in full, but skips the linear program. `None` would only estimate.
            new_nodes::add_for_pods(sim, templates, &mut unplaced, self.cause, Some(Millis(0)));
        }
        self.retry_dependent_pods(sim, templates, &mut unplaced);

        let score = self.score(sim, templates, &unplaced);
        Attempt { steps, unplaced, score }
    }

    /// Retries pods whose affinity or topology spread constraint depends on pods that were placed after them.
    fn retry_dependent_pods(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        unplaced: &mut Vec<PendingGroup>,
    ) {
        loop {
            let before = unplaced_pods(unplaced);
            constrained::add_nodes(sim, templates, unplaced, self.cause, None);
            unplaced.retain(|group| group.unplaced_count() > 0);
            if unplaced_pods(unplaced) == before {
                break;
            }
        }
    }

    /// Scores the attempt that the simulation holds.
    fn score(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        unplaced: &[PendingGroup],
    ) -> Score {
        let mut unplaced_by_priority = Vec::with_capacity(self.by_priority.len());
        for groups in &self.by_priority {
            let specs: BTreeSet<SpecIx> = groups.iter().map(|group| group.spec).collect();
            let with_priority = unplaced.iter().filter(|group| specs.contains(&group.spec));
            unplaced_by_priority.push(with_priority.map(PendingGroup::unplaced_count).sum());
        }

        let new_machines = &sim.new_machines[self.start.new_machine_count..];
        Score {
            unplaced_by_priority,
            above_max_share: max_share::total_excess(sim, &max_share::machine_counts(sim)),
            price: new_machines.iter().map(|machine| sim.input.offerings[machine.offering].price).sum(),
            lacks_slack_at_limit: unplaced.is_empty()
                && sim.input.tuning.leaves_room_at_a_maximum
                && maximums::lacks_slack_at_limit(
                    sim,
                    templates,
                    self.start.new_machine_count,
                    &self.specs(),
                ),
        }
    }

    /// Whether an unplaced pod fits an offering whose last allowed machine went to other pods.
    fn limit_went_to_other_pods(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        attempt: &Attempt,
    ) -> bool {
        // Pods also compete for machines that are starting, or that were added before this search.
        let starting = sim.input.machines.iter().filter(|machine| machine.stage.is_starting());
        let added_earlier =
            sim.new_machines[..self.start.new_machine_count].iter().map(|machine| machine.offering);
        let has_upcoming_machine: BTreeSet<OfferingIx> =
            starting.filter_map(|machine| machine.offering).chain(added_earlier).collect();

        for group in &attempt.unplaced {
            for offering in templates.fitting_offerings(sim, group.spec).iter() {
                let was_available =
                    self.start.limits.remaining(offering) > 0 || has_upcoming_machine.contains(&offering);
                if was_available && sim.limits.remaining(offering) == 0 {
                    return true;
                }
            }
        }
        false
    }

    /// Splits each priority into two steps: first the groups that `attempt` left unplaced, and then the others.
    fn order_unplaced_first(&self, attempt: &Attempt) -> Vec<Vec<PendingGroup>> {
        let unplaced_specs: BTreeSet<SpecIx> = attempt.unplaced.iter().map(|group| group.spec).collect();
        let mut steps: Vec<Vec<PendingGroup>> = Vec::new();
        for groups in &self.by_priority {
            let (unplaced, placed) =
                groups.iter().cloned().partition(|group| unplaced_specs.contains(&group.spec));
            steps.push(unplaced);
            steps.push(placed);
        }
        steps.retain(|step| !step.is_empty());
        steps
    }

    /// The specs of all pods to place.
    fn specs(&self) -> BTreeSet<SpecIx> {
        self.by_priority.iter().flatten().map(|group| group.spec).collect()
    }

    /// Makes the topology spread constraints hold on the final set of nodes. A pod may have been placed before a later
    /// machine added a domain, whereas the scheduler will see all nodes at once. So the pods are placed again with the
    /// used machines there from the start, until the constraints hold and no machine is empty. If the constraints
    /// still fail after [`SPREAD_ROUNDS`], [`Self::break_cycle`] takes over.
    fn repair_spreads(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        mut attempt: Attempt,
    ) -> Attempt {
        if !self.by_priority.iter().flatten().any(|group| sim.cluster.has_required_spread(group.spec)) {
            return attempt;
        }

        // For each offering that had an empty machine, how many of its machines were used.
        let mut used_counts = BTreeMap::new();
        for _ in 0..SPREAD_ROUNDS {
            // A new machine is empty if it has as much free as a node of its offering with only DaemonSet pods.
            let mut used = Vec::new();
            let mut empty = Vec::new();
            for machine in &sim.new_machines[self.start.new_machine_count..] {
                if sim.cluster.free(machine.node) == templates.free[machine.offering] {
                    empty.push(machine.offering);
                } else {
                    used.push(machine.offering);
                }
            }
            if empty.is_empty() && spreads_hold(sim, self.start.placed_count) {
                return attempt;
            }

            for offering in empty {
                used_counts.insert(offering, used.iter().filter(|&&other| other == offering).count() as u64);
            }
            attempt = self.run_with_machines(sim, templates, attempt.steps, &used);
        }

        if spreads_hold(sim, self.start.placed_count) {
            attempt
        } else {
            self.break_cycle(sim, templates, attempt.steps, used_counts)
        }
    }

    /// Ends an oscillation in [`Self::repair_spreads`]. A machine for other pods adds a domain, so fewer of the pods
    /// with a topology spread constraint fit, so the other pods take their room, and the machine is empty again.
    ///
    /// `caps` has, for each offering that had an empty machine, the number of its machines that were used. The result
    /// may still violate a constraint.
    fn break_cycle(
        &self,
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        steps: Vec<Vec<PendingGroup>>,
        caps: BTreeMap<OfferingIx, u64>,
    ) -> Attempt {
        // First cap the offerings whose machines ended up empty, so that the other pods try different ones.
        let attempt = Self { caps, ..self.clone() }.run(sim, templates, steps);
        if spreads_hold(sim, self.start.placed_count) {
            return attempt;
        }

        // Otherwise place the other pods first, and keep every machine from one round to the next.
        let (with_spread, others) =
            attempt.steps.concat().into_iter().partition(|group| sim.cluster.has_required_spread(group.spec));
        let mut attempt = self.run(sim, templates, alloc::vec![others, with_spread]);
        for _ in 0..SPREAD_ROUNDS {
            if spreads_hold(sim, self.start.placed_count) {
                break;
            }
            let machines: Vec<OfferingIx> = sim.new_machines[self.start.new_machine_count..]
                .iter()
                .map(|machine| machine.offering)
                .collect();
            attempt = self.run_with_machines(sim, templates, attempt.steps, &machines);
        }
        attempt
    }
}

fn unplaced_pods(groups: &[PendingGroup]) -> u64 {
    groups.iter().map(PendingGroup::unplaced_count).sum()
}

/// Whether every placed pod with a topology spread constraint still passes the filters, now that all new machines
/// exist. Checks only the entries of [`Simulation::placed`] from index `first_placed` on.
pub(super) fn spreads_hold(sim: &mut Simulation<'_>, first_placed: usize) -> bool {
    let new_nodes: BTreeMap<(OfferingIx, usize), NodeIx> = sim
        .new_machines
        .iter()
        .map(|machine| ((machine.offering, machine.index_in_offering), machine.node))
        .collect();

    // Pods of one spec on one node need only one check.
    let pods = &sim.input.cluster.pods;
    let placements: BTreeSet<(SpecIx, PlannedNode)> = sim.placed[first_placed..]
        .iter()
        .map(|&(pod, planned_node)| (pods[pod].spec, planned_node))
        .filter(|&(spec, _)| sim.cluster.has_required_spread(spec))
        .collect();

    for (spec, planned_node) in placements {
        let node = match planned_node {
            PlannedNode::Machine(machine) => sim.nodes[machine],
            PlannedNode::New(offering, index) => new_nodes.get(&(offering, index)).copied(),
        };
        if let Some(node) = node
            && !sim.cluster.still_fits(spec, node)
        {
            return false;
        }
    }
    true
}
