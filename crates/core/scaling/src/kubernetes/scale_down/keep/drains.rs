//! How many drains there may be, at once or over time: the tightest budget that applies counts.

use super::blocked::Budgets;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::problem::Keep;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::EndCause;
use ostler_model::kube::{DrainBudget, DrainReason, EvictionBlocker};

/// What the budgets that hold now still allow.
#[derive(Clone)]
pub(in crate::kubernetes) struct Drains<'a> {
    budgets: Vec<Left<'a>>,
    pub(in crate::kubernetes) covering: Budgets,
    /// What each PodDisruptionBudget allows beside the pods on machines that are draining.
    disruptions: Vec<u32>,
    /// A node that has the [default budget](Self::has_default_budget) is being drained or terminated.
    is_default_used: bool,
}

#[derive(Clone)]
struct Left<'a> {
    rule: &'a DrainBudget,
    /// By the value of its label; one entry without a name if it has none.
    left: BTreeMap<Option<&'a Arc<str>>, i64>,
}

impl<'a> Drains<'a> {
    pub(in crate::kubernetes) fn of(sim: &Simulation<'a>, covering: Budgets) -> Self {
        let problem = sim.problem;
        let active = problem.policy.budgets.iter().filter(|budget| budget.applies_at(problem.now));
        let budgets = active.map(|rule| Left::of(sim, rule)).collect();
        let disruptions = problem.cluster.budgets.iter().map(|budget| budget.allowed).collect();
        let mut drains = Self { budgets, covering, disruptions, is_default_used: false };
        for machine in problem.each_machine().filter(|&machine| sim.machine(machine).stage.is_leaving()) {
            drains.disrupt(sim, machine);
        }

        let is_drained = |machine: MachineIx| {
            sim.machine(machine).stage.is_leaving() || problem.node(machine).is_some_and(|node| node.draining)
        };
        drains.is_default_used = problem
            .each_machine()
            .any(|machine| is_drained(machine) && drains.has_default_budget(sim, machine));
        drains
    }

    /// The budget of a removed or renamed pool may have gone with its name. Its nodes are then drained one at a time.
    fn has_default_budget(&self, sim: &Simulation<'a>, machine: MachineIx) -> bool {
        let offering =
            sim.machine(machine).offering.and_then(|offering| sim.problem.offerings.get(offering.0));
        offering.is_some_and(|offering| offering.gone) && !self.has_budget(sim, machine, EndCause::PoolGone)
    }

    fn needs_default_budget(&self, sim: &Simulation<'a>, machine: MachineIx) -> bool {
        self.has_default_budget(sim, machine) && sim.foreign(machine).next().is_some()
    }

    /// Whether the user has said how many such drains there may be at once.
    pub(in crate::kubernetes) fn has_budget(
        &self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
    ) -> bool {
        self.budgets
            .iter()
            .any(|budget| budget.rule.within.is_none() && limits(sim, budget.rule, machine, cause))
    }

    /// What the budgets leave for further renewals. Old nodes count from the launch of their replacements, and new ones
    /// do not raise a percentage.
    pub(in crate::kubernetes) fn for_renewals(&self, sim: &Simulation<'a>) -> Self {
        let mut drains = self.clone();
        for Left { rule, left } in &mut drains.budgets {
            let domains = count_by_domain(sim, rule, |n| {
                let machine = sim.machine(n);
                let is_leaving = machine.stage.is_leaving();
                [!is_leaving && !machine.replaces_others(), is_leaving || machine.is_being_replaced()]
            });
            for (domain, [nodes, in_progress]) in domains {
                let free = rule.nodes.of(nodes).saturating_sub(in_progress).cast_signed();
                left.entry(domain).and_modify(|left| *left = free.min(*left));
            }
        }
        drains
    }

    /// Counts the drain if all budgets allow it.
    pub(in crate::kubernetes) fn take(
        &mut self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
    ) -> Result<(), Keep> {
        self.check(sim, machine, cause)?;
        self.count(sim, machine, cause);
        self.disrupt(sim, machine);
        Ok(())
    }

    /// Fails if a budget forbids the drain. Drains that need one PodDisruptionBudget take turns, or the last ones would
    /// time out.
    pub(in crate::kubernetes) fn check(
        &self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
    ) -> Result<(), Keep> {
        let pods = sim.movable(machine).filter(|pod| !pod.surges).map(|pod| pod.whole(sim.problem));
        let waiting = pods
            .filter(|pod| !pod.eviction.is_exempt_from_budget)
            .find(|pod| self.covering.covering(pod.spec).iter().any(|&budget| self.disruptions[budget] == 0));
        if let Some(pod) = waiting.filter(|_| cause != EndCause::Unready) {
            return Err(Keep::Blocked { pod: pod.name.clone(), by: EvictionBlocker::Budget });
        }
        if self.allow(sim, machine, cause) { Ok(()) } else { Err(Keep::DrainBudget) }
    }

    fn disrupt(&mut self, sim: &Simulation<'a>, machine: MachineIx) {
        for &budget in sim.budgeted_specs_on(machine).flat_map(|spec| self.covering.covering(spec)) {
            self.disruptions[budget] = self.disruptions[budget].saturating_sub(1);
        }
    }

    /// Does every budget that has to do with the cause allow a drain of this machine?
    pub(in crate::kubernetes) fn allow(
        &self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
    ) -> bool {
        if self.is_default_used && self.needs_default_budget(sim, machine) {
            return false;
        }

        let mut budgets = self.budgets.iter().filter(|budget| limits(sim, budget.rule, machine, cause));
        budgets.all(|budget| budget.left.get(&value(sim, budget.rule, machine)).is_none_or(|&left| left > 0))
    }

    /// Counts the drain if Ostler's own budgets allow it.
    pub(in crate::kubernetes) fn count(
        &mut self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
    ) -> bool {
        if !self.allow(sim, machine, cause) {
            return false;
        }
        self.is_default_used |= self.needs_default_budget(sim, machine);
        for budget in self.budgets.iter_mut().filter(|budget| limits(sim, budget.rule, machine, cause)) {
            if let Some(left) = budget.left.get_mut(&value(sim, budget.rule, machine)) {
                *left -= 1;
            }
        }
        true
    }
}

impl<'a> Left<'a> {
    fn of(sim: &Simulation<'a>, rule: &'a DrainBudget) -> Self {
        let mut all = count_by_domain(sim, rule, |n| {
            let counts = rule.covers(DrainReason::Empty) || sim.movable(n).next().is_some();
            [true, sim.machine(n).stage.is_leaving() && counts && rule.within.is_none()]
        });
        for drain in sim.problem.disruptions.iter().filter(|drain| rule.counts(drain, sim.problem.now)) {
            let [_, drained] =
                all.entry(rule.per.as_ref().and_then(|key| drain.labels.get(key))).or_default();
            *drained += 1;
        }
        let left = all.into_iter().map(|(value, [nodes, leaving])| {
            (value, rule.nodes.of(nodes).cast_signed() - leaving.cast_signed())
        });
        Self { rule, left: left.collect() }
    }
}

/// For each domain of the budget, the nodes that a percentage refers to and the nodes that use the budget up. `counts_as`
/// says which of the two a machine is among.
fn count_by_domain<'a>(
    sim: &Simulation<'a>,
    rule: &DrainBudget,
    counts_as: impl Fn(MachineIx) -> [bool; 2],
) -> BTreeMap<Option<&'a Arc<str>>, [u64; 2]> {
    let mut domains: BTreeMap<_, [u64; 2]> = BTreeMap::new();
    for n in sim.problem.each_machine().filter(|&n| is_counted(sim, rule, n)) {
        let [is_node, uses_budget] = counts_as(n);
        let [nodes, used] = domains.entry(value(sim, rule, n)).or_default();
        *nodes += u64::from(is_node);
        *used += u64::from(uses_budget);
    }
    domains
}

fn is_counted(sim: &Simulation<'_>, rule: &DrainBudget, n: MachineIx) -> bool {
    let machine = sim.machine(n);
    machine.offering.is_some()
        && (machine.stage == Stage::Up || machine.stage.is_leaving())
        && selects(sim, rule, n)
}

fn limits(sim: &Simulation<'_>, rule: &DrainBudget, machine: MachineIx, cause: EndCause) -> bool {
    rule.covers(cause.into()) && selects(sim, rule, machine)
}

fn selects(sim: &Simulation<'_>, rule: &DrainBudget, machine: MachineIx) -> bool {
    rule.labels.is_empty() || sim.problem.node(machine).is_some_and(|node| rule.selects(&node.labels))
}

fn value<'a>(sim: &Simulation<'a>, rule: &DrainBudget, machine: MachineIx) -> Option<&'a Arc<str>> {
    let key = rule.per.as_ref()?;
    sim.problem.node(machine)?.labels.get(key)
}
