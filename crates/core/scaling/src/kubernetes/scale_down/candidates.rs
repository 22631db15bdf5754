//! The state that the scale-down passes share: the facts about each machine, the order in which machines are
//! considered for removal, and the verdicts so far.
//!
//! [`Candidates::new`] applies the [keep rules](keep), which protect a machine whatever happens to the others, and
//! rates each machine by how well its pods use its price. The passes then only read this state, and
//! [`Candidates::apply_proposals`] updates it after each of them. At the end, [`Candidates::write_to`] copies the
//! result into the decision.

use super::affinity_steering::AffinitySteering;
use super::pool_groups::PoolGroups;
use super::target_price;
use super::topology_spread;
use super::verdict::Verdict;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::app_budgets::app_at_limit;
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::findings::Finding;
use crate::kubernetes::launch_quote::QuoteInput;
use crate::kubernetes::overspend::Overspend;
use crate::kubernetes::pod_costs::PodCosts;
use crate::kubernetes::scale_down::keep::drain_budgets::DrainBudgets;
use crate::kubernetes::scale_down::keep::{self, RuleContext, utilization};
use crate::kubernetes::scale_up::ScaleUpResult;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::scheduler::cluster::PreferenceLoss;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::{
    BlockedRemoval, Change, CloseReason, Decision, KeepReason, RemovalWait, ScalingInput, ScanCursor,
};
use crate::markets::SpotMarkets;
use alloc::boxed::Box;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::kube::{DrainBudget, DrainReason, EvictionBlocker};
use ostler_model::{RemovalCause, Timestamp};

/// What scale-down knows about one machine.
pub(super) struct Candidate {
    pub(super) verdict: Verdict,
    /// Why the machine must be removed regardless of cost, such as being outdated or above a maximum.
    pub(super) forced_removal: Option<RemovalCause>,
    /// The maximum that the machine exceeds, if scale-down does not even try to remove it because one of its pods will
    /// stay unevictable.
    pub(super) blocked_above_maximum: Option<RemovalCause>,
    /// Names a pod that may not be evicted now, but is likely to finish or become evictable soon.
    pub(super) temporary_blocker: Option<KeepReason>,
    /// Names a pending pod that could run on the machine, and so delays its removal.
    pub(super) blocking_pending_pod: Option<KeepReason>,
    /// Whether a drain that is in progress, or begins in this plan, moves pods to the machine.
    pub(super) receives_evicted_pods: bool,
    /// Whether the machine was chosen for removal or replacement before the cluster last changed, and its unneeded
    /// timer still has time on it. Such machines are examined first, so a choice stays for as long as it is possible.
    /// Otherwise similar nodes would take turns at being the unneeded one, and no timer would ever run out.
    pub(super) is_waiting: bool,
    /// Whether budgets of zero nodes always forbid removing the machine to save money, as for a NodePool with
    /// `consolidateAfter: Never`. Keeping new pods away from it would then only leave it empty.
    pub(super) is_never_consolidated: bool,
    /// Whether the machine's replacement has been launched, and the budgets are reserved for its drain.
    pub(super) holds_turn: bool,
    /// What the machine's pods would cost on the cheapest new nodes, in thousandths of a percent of its price. For
    /// example, 40,000 means that they could run for 40 % of the price.
    pub(super) efficiency: u64,
    /// Whether the machine wastes more money than empty nodes for `headroom: auto` would cost. Its free room then does
    /// not count as that headroom, so that it can become empty.
    pub(super) is_costlier_than_spares: bool,
    /// When the machine's wait ends, and what its removal would save per hour. `None` unless it could be removed or
    /// replaced.
    pub(super) removal_wait: Option<RemovalWait>,
    /// What the machine has cost so far beyond the best new nodes for its pods.
    pub(super) overspend: Option<Overspend>,
    /// What later plans need to know about the machine in order to do without a search for savings.
    pub(super) finding: Finding,
}

impl Candidate {
    /// Whether the node stays untainted while it is to receive the pods of other nodes. A node that should be removed
    /// itself is tainted even then.
    pub(super) fn stays_open_as_destination(&self) -> bool {
        self.forced_removal.is_none()
            && !self.is_costlier_than_spares
            && self.verdict != Verdict::Unneeded(KeepReason::AwaitsReplacement)
    }

    /// Whether the machine must be removed, but waits because its last drain has failed.
    pub(super) fn awaits_another_drain(&self) -> bool {
        self.forced_removal.is_some() && self.verdict == Verdict::KeptByRule(KeepReason::DrainFailed)
    }

    /// The report for a machine that must be removed, but whose drain a pod blocks. `None` for any other machine, and
    /// if the pod is blocked only by its PodDisruptionBudget.
    fn overdue(&self, machine: MachineIx) -> Option<BlockedRemoval> {
        let cause = self.forced_removal.or(self.blocked_above_maximum)?;
        match self.temporary_blocker.as_ref().or(self.verdict.reason())? {
            // Every drain uses up a PodDisruptionBudget for a moment, so that is normal while nodes are replaced.
            KeepReason::UnevictablePod { by: EvictionBlocker::PdbExhausted, .. } => None,
            KeepReason::UnevictablePod { pod, by } => {
                Some(BlockedRemoval { machine, cause, pod: pod.clone(), blocker: *by })
            }
            _ => None,
        }
    }
}

/// The sort key for removals. The machine with the smallest key is tried first, and fields compare from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RemovalOrder<'a> {
    /// Machines for which a replacement has already been launched come first.
    lacks_replacement: bool,
    /// Whether a pod blocks the drain. Pods that [only interrupt the wait](blockers_only_interrupt_wait) do not count.
    has_blocking_pod: bool,
    /// The priority of the machine's pool.
    priority: Option<i32>,
    /// False for a machine that [is waiting](Candidate::is_waiting), and for an empty one unless it is prepaid.
    is_new_candidate: bool,
    /// The machine that wastes the largest share of its price comes first.
    efficiency: u64,
    /// Which soft constraints of its pods the node meets. `None` if the machine has no node.
    preference_loss: Option<PreferenceLoss>,
    name: &'a str,
}

/// The sort key for emptying machines without evictions, by taints and pod deletion costs. The machine with the
/// smallest key should become empty first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct EmptyingRank {
    /// The priority of the machine's pool.
    priority: Option<i32>,
    /// False if the machine's spot market (one instance type in one zone) has more than its share of the pool. As
    /// nothing is evicted, even a well-used node is then emptied early.
    is_within_market_share: bool,
    /// False for a machine that [is waiting](Candidate::is_waiting).
    is_new_candidate: bool,
    efficiency: u64,
}

/// All machines with their verdicts so far, and the removals and replacements that have been accepted.
pub(super) struct Candidates<'a> {
    /// One entry for each machine of the input.
    pub(super) machines: Vec<Candidate>,
    /// What each pod would cost on the cheapest new nodes.
    pub(super) pod_costs: PodCosts,
    /// The spot markets before any removal.
    markets: SpotMarkets,
    /// A reason that delays all replacements, and all removals that are not forced.
    pub(super) global_delay: Option<KeepReason>,
    /// Whether any machine is draining or being terminated.
    pub(super) has_leaving_machines: bool,
    /// The groups of pools that can affect each other, with the launches and drains in progress in each.
    pub(super) groups: PoolGroups,
    /// Tells which nodes to taint during the move of a pod that other pods must share a host with.
    pub(super) steering: Rc<AffinitySteering>,
    /// What the drain budgets and PodDisruptionBudgets allow after the accepted drains.
    pub(super) budgets: DrainBudgets<'a>,
    pub(super) removals: Vec<Removal>,
    pub(super) replacements: Vec<Change>,
    /// The data from which the price of a replacement's new machines, and a lower bound on it, are reported. A decision
    /// has room for only one such quote, so the last replacement wins.
    pub(super) last_quote_input: Option<Box<QuoteInput>>,
    /// Where the next plan resumes, if this one cannot examine all machines.
    pub(super) scan_cursor: ScanCursor,
    /// The index of each pod of the drained machines, with the machine that it is expected to move to.
    pub(super) moved: Vec<(usize, MachineIx)>,
}

impl<'a> Candidates<'a> {
    /// Collects the facts about all machines. Those that a keep rule protects get their verdict at once.
    pub(super) fn new(
        sim: &mut Simulation<'a>,
        templates: &mut TemplateNodes,
        scale_up: &ScaleUpResult,
        decision: &Decision,
    ) -> Self {
        let pod_costs = PodCosts::new(sim, templates);
        let mut groups = PoolGroups::new(sim, templates, decision);
        let overspend = target_price::update_overspend(sim, templates, &pod_costs, &groups);
        let rules = RuleContext::new(sim, keep::machines_awaiting_pods(sim, &decision.placed));
        let mut blocking_pending_pods = keep::blocking_pending_pods(sim, &decision.placed);
        let stopping_replicas = topology_spread::StoppingReplicas::new(sim);
        let newest_pod_at = sim.input.cluster.pods.iter().map(|pod| pod.created_at).max().unwrap_or_default();

        let mut machines = Vec::with_capacity(sim.input.machines.len());
        for machine in sim.input.machine_indices() {
            // Scale-up cancels a drain only if pods need the machine.
            let is_drain_cancelled = decision.cancelled_drains.binary_search(&machine).is_ok();
            let keep_reason = if is_drain_cancelled {
                Some(KeepReason::NeededByPending)
            } else {
                rules.keep_reason(machine)
            };
            let temporary_blocker = if keep_reason.is_none() {
                rules.temporary_blocker(machine).or_else(|| stopping_replicas.blocker(sim, machine))
            } else {
                None
            };

            if overspend[machine].is_some() {
                groups.record_overspend(sim, machine);
            }
            machines.push(Candidate {
                verdict: keep_reason.map_or(Verdict::Undecided, Verdict::KeptByRule),
                forced_removal: sim.machine(machine).forced_replacement,
                blocked_above_maximum: None,
                temporary_blocker,
                blocking_pending_pod: blocking_pending_pods.remove(&machine),
                receives_evicted_pods: scale_up.drain_receivers.contains(&machine),
                is_waiting: is_waiting(sim, machine, newest_pod_at),
                is_never_consolidated: sim.input.node(machine).is_some_and(|node| {
                    let is_always_forbidden = |reason| {
                        let covers =
                            |budget: &DrainBudget| budget.windows.is_empty() && budget.covers(reason);
                        sim.input.policy.forbids_drains(&node.labels, sim.input.now, covers)
                    };
                    is_always_forbidden(DrainReason::Empty) && is_always_forbidden(DrainReason::Underused)
                }),
                holds_turn: false,
                efficiency: efficiency(sim, &pod_costs, machine),
                is_costlier_than_spares: scale_up.costlier_than_spares.contains(&machine),
                removal_wait: None,
                overspend: overspend[machine],
                finding: Finding::default(),
            });
        }

        Self {
            machines,
            global_delay: keep::global_delay(sim.input),
            has_leaving_machines: sim.input.machines.iter().any(|machine| machine.stage.is_leaving()),
            steering: Rc::new(AffinitySteering::new(sim)),
            groups,
            budgets: DrainBudgets::new(sim, rules.pdbs),
            removals: Vec::new(),
            replacements: Vec::new(),
            last_quote_input: None,
            scan_cursor: ScanCursor::default(),
            moved: Vec::new(),
            markets: sim.markets(),
            pod_costs,
        }
    }

    pub(super) fn removal_order<'s>(&self, sim: &Simulation<'s>, machine: MachineIx) -> RemovalOrder<'s> {
        let machine_info = sim.machine(machine);
        let node = sim.input.node(machine);
        let Candidate { is_waiting, efficiency, .. } = self.machines[machine];
        let unneeded_since = if is_waiting { machine_info.unneeded_since } else { None };
        // Removing an empty machine takes no room from the others. But a prepaid one should take their pods instead.
        let is_empty_and_costly =
            !sim.has_movable_pods(machine) && u128::from(efficiency) < utilization::HUNDRED_PERCENT;

        RemovalOrder {
            lacks_replacement: !machine_info.is_being_replaced(),
            has_blocking_pod: self.machines[machine].temporary_blocker.is_some()
                && !unneeded_since.is_some_and(|since| blockers_only_interrupt_wait(sim, machine, since)),
            priority: sim.input.machine_priority(machine),
            is_new_candidate: !is_waiting && !is_empty_and_costly,
            efficiency,
            preference_loss: node.map(|node| sim.cluster.preference_loss(sim.movable_specs(machine), node)),
            name: &machine_info.name,
        }
    }

    pub(super) fn emptying_rank(&self, sim: &Simulation<'_>, machine: MachineIx) -> EmptyingRank {
        let is_above_market_share =
            sim.machine(machine).offering.is_some_and(|offering| self.markets.is_above_share(offering));
        EmptyingRank {
            priority: sim.input.machine_priority(machine),
            is_within_market_share: !is_above_market_share,
            is_new_candidate: !self.machines[machine].is_waiting,
            efficiency: self.machines[machine].efficiency,
        }
    }

    /// The machines in the order in which they should become empty, starting with those that are about to be removed.
    /// `closed` lists the machines that get `PreferNoSchedule` taints, and must be sorted by machine.
    pub(super) fn emptying_order(
        &self,
        sim: &Simulation<'_>,
        closed: &[(MachineIx, CloseReason)],
    ) -> Vec<MachineIx> {
        // Leave out the machines that a rule keeps, unless only a pending pod or a PodDisruptionBudget does.
        let mut order = sim.machines_by_name.clone();
        order.retain(|&machine| match &self.machines[machine].verdict {
            Verdict::KeptByRule(reason) => {
                matches!(
                    reason,
                    KeepReason::NeededByPending
                        | KeepReason::UnevictablePod { by: EvictionBlocker::PdbExhausted, .. }
                )
            }
            _ => sim.machine(machine).stage == Stage::Running,
        });

        let is_removed_soon = |machine: MachineIx| {
            let index = closed.binary_search_by_key(&machine, |&(closed_machine, _)| closed_machine);
            index.is_ok_and(|index| {
                matches!(closed[index].1, CloseReason::Unneeded | CloseReason::MustBeRemoved { .. })
            })
        };
        order.sort_by_cached_key(|&machine| (!is_removed_soon(machine), self.emptying_rank(sim, machine)));
        order
    }

    /// The machines that are draining, or whose drain has just failed, and that have a replica of an app which can
    /// spare none. Their verdicts do not name that app.
    pub(super) fn drains_waiting_for_apps(&self, sim: &Simulation<'_>) -> Vec<(MachineIx, KeepReason)> {
        let is_at_limit =
            |pod: &BoundPod| pod.app_budget.is_some_and(|app| sim.app_allowances[app as usize] == 0);
        let mut waiting = Vec::new();
        for machine in sim.input.machine_indices() {
            let has_failed = self.machines[machine].verdict.reason() == Some(&KeepReason::DrainFailed);
            if (has_failed || sim.machine(machine).stage.is_draining())
                && let Some(pod) = sim.movable_pods(machine).find(is_at_limit)
            {
                waiting.push((machine, app_at_limit(sim.input, pod.full_pod(sim.input))));
            }
        }
        waiting
    }

    /// Why the machine is removed if it is replaced.
    pub(super) fn replacement_cause(&self, machine: MachineIx) -> RemovalCause {
        self.machines[machine].forced_removal.unwrap_or(RemovalCause::Consolidated)
    }

    /// Copies the verdicts and the accepted changes into the decision.
    pub(super) fn write_to(mut self, input: &ScalingInput<'_>, decision: &mut Decision) {
        for (machine, candidate) in input.machine_indices().zip(self.machines) {
            let is_unneeded = match candidate.verdict {
                Verdict::Unneeded(_) | Verdict::Drain => true,
                // A machine that must be removed, but has an unevictable pod, gets an unneeded timer too. Later plans
                // compare the timer's start with the age of its Jobs, to see whether they arrived despite the taint.
                _ => candidate.forced_removal.is_some() && candidate.temporary_blocker.is_some(),
            };
            if is_unneeded {
                decision.unneeded.push(machine);
            }
            if let Some(overdue) = candidate.overdue(machine) {
                decision.overdue.push(overdue);
            }
            if let Some(removal_wait) = candidate.removal_wait {
                decision.removal_waits.push((machine, removal_wait));
            }
            if let Some(overspend) = candidate.overspend {
                decision.overspend.push((machine, overspend));
            }
            if let Some(reason) = candidate.verdict.reason() {
                decision.kept.push((machine, reason.clone()));
            }
            if candidate.finding != Finding::default() {
                decision.findings.insert(input.machines[machine].name.clone(), candidate.finding);
            }
        }

        self.moved.sort_unstable();
        decision.moved = self.moved;
        decision.removals = self.removals;
        decision.replacements = self.replacements;
        decision.scan_cursor = self.scan_cursor;
        if let Some(quote_input) = self.last_quote_input {
            quote_input.write_quote(input, decision);
        }
    }
}

/// Computes [`Candidate::is_waiting`]. `newest_pod_at` is when the newest pod of the cluster was created.
///
/// The choice of machines depends on the order in which they are tried, so a choice that changed the order could undo
/// itself in the next plan. A machine therefore moves to the front only once a pod has been created since it was
/// chosen. Until then, each plan keeps the same order, and repeats the choice.
fn is_waiting(sim: &Simulation<'_>, machine: MachineIx, newest_pod_at: Timestamp) -> bool {
    sim.machine(machine).unneeded_since.is_some_and(|since| since < newest_pod_at.min(sim.input.now))
}

/// Computes [`Candidate::efficiency`]. If the machine's price or the cost of a pod is unknown, returns its utilization.
fn efficiency(sim: &Simulation<'_>, pod_costs: &PodCosts, machine: MachineIx) -> u64 {
    let price = u128::from(sim.machine(machine).price.0);
    match pod_costs.total_on_machine(sim, machine) {
        Some(cost) if price > 0 => {
            // The cost counts as at least 10 millionths. A prepaid machine, whose price is next to nothing, then has a
            // high efficiency even when it is empty, and is removed last.
            let cost = u128::from(cost.max(10));
            u64::try_from((cost * utilization::HUNDRED_PERCENT).div_ceil(price)).unwrap_or(u64::MAX)
        }
        _ => utilization::utilization(sim, machine).into(),
    }
}

/// Whether all pods that block the drain are younger than `cost.lifetime`, and either finish by themselves or were
/// created after the machine became unneeded. They are likely to be gone soon, so the machine keeps its place in the
/// order of removal.
fn blockers_only_interrupt_wait(sim: &Simulation<'_>, machine: MachineIx, unneeded_since: Timestamp) -> bool {
    let mut blockers = sim.movable_pods(machine).filter(|pod| pod.blocker.is_some());
    keep::all_blockers_are_young(sim, machine)
        && blockers.all(|pod| pod.must_complete() || pod.full_pod(sim.input).created_at > unneeded_since)
}
