//! How many drains there may be, at once or over time: the tightest budget that applies counts.

use super::blocked::Budgets;
use crate::fleet::{MachineIx, Stage};
use crate::pods::problem::Keep;
use crate::pods::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{DrainBudget, DrainReason, EvictionBlocker, Share};
use ostler_model::{EndCause, Timestamp};

/// What the budgets that hold now still allow.
#[derive(Clone)]
pub(in crate::pods) struct Drains<'a> {
    budgets: Vec<Left<'a>>,
    pub(in crate::pods) covering: Budgets,
    /// What each PodDisruptionBudget allows beside the pods on machines that are draining.
    disruptions: Vec<u32>,
}

#[derive(Clone)]
struct Left<'a> {
    rule: &'a DrainBudget,
    /// By the value of its label; one entry without a name if it has none.
    left: BTreeMap<Option<&'a Arc<str>>, i64>,
}

impl<'a> Drains<'a> {
    pub(in crate::pods) fn of(sim: &Simulation<'a>, covering: Budgets) -> Self {
        let problem = sim.problem;
        let active = problem.policy.budgets.iter().filter(|budget| holds(budget, problem.now));
        let budgets = active.map(|rule| Left::of(sim, rule)).collect();
        let disruptions = problem.cluster.budgets.iter().map(|budget| budget.allowed).collect();
        let mut drains = Self { budgets, covering, disruptions };
        let leaving = problem.each_machine().filter(|&machine| sim.machine(machine).stage.is_leaving());
        leaving.for_each(|machine| drains.disrupt(sim, machine));
        drains
    }

    /// Counts the drain if all budgets allow it. Drains that need one PodDisruptionBudget take turns, or the last ones would
    /// time out.
    pub(in crate::pods) fn take(
        &mut self,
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
        self.count(sim, machine, cause).then(|| self.disrupt(sim, machine)).ok_or(Keep::DrainBudget)
    }

    fn disrupt(&mut self, sim: &Simulation<'a>, machine: MachineIx) {
        for &budget in sim.budgeted_specs_on(machine).flat_map(|spec| self.covering.covering(spec)) {
            self.disruptions[budget] = self.disruptions[budget].saturating_sub(1);
        }
    }

    /// Does every budget that has to do with the cause allow a drain of this machine?
    pub(in crate::pods) fn allow(&self, sim: &Simulation<'a>, machine: MachineIx, cause: EndCause) -> bool {
        let mut budgets = self.budgets.iter().filter(|budget| limits(sim, budget.rule, machine, cause));
        budgets.all(|budget| budget.left.get(&value(sim, budget.rule, machine)).is_none_or(|&left| left > 0))
    }

    /// Counts the drain if Ostler's own budgets allow it.
    pub(in crate::pods) fn count(
        &mut self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: EndCause,
    ) -> bool {
        if !self.allow(sim, machine, cause) {
            return false;
        }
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
        let mut all: BTreeMap<Option<&Arc<str>>, (i64, i64)> = BTreeMap::new();
        for n in sim.problem.each_machine().filter(|&n| selects(sim, rule, n)) {
            let machine = sim.machine(n);
            if machine.offering.is_none() || !(machine.stage == Stage::Up || machine.stage.is_leaving()) {
                continue;
            }
            let (nodes, leaving) = all.entry(value(sim, rule, n)).or_default();
            *nodes += 1;
            let counts = rule.covers(DrainReason::Empty) || sim.movable(n).next().is_some();
            *leaving += i64::from(machine.stage.is_leaving() && counts && rule.within.is_none());
        }
        for drain in sim.problem.disruptions.iter().filter(|drain| rule.counts(drain, sim.problem.now)) {
            let (_, drained) =
                all.entry(rule.per.as_ref().and_then(|key| drain.labels.get(key))).or_default();
            *drained += 1;
        }
        let left = all.into_iter().map(|(value, (nodes, leaving))| {
            let most = match rule.nodes {
                Share::Count(count) => i64::from(count),
                // Rounded up, so that a share above nothing always lets one go.
                Share::Percent(percent) => (nodes.saturating_mul(i64::from(percent)) + 99) / 100,
            };
            (value, most - leaving)
        });
        Self { rule, left: left.collect() }
    }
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

fn holds(budget: &DrainBudget, now: Timestamp) -> bool {
    budget.windows.is_empty() || budget.windows.iter().any(|window| window.contains(now))
}
