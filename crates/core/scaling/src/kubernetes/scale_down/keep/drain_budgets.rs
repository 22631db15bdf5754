//! Limits how many nodes are drained, either at once or within a period of time.
//!
//! There are two kinds of limit. Ostler's drain budgets, like Karpenter's disruption budgets, count nodes.
//! PodDisruptionBudgets (PDBs) count pods, and so does the [default limit](crate::kubernetes::app_budgets) of an app
//! without one. A drain may begin only if every budget that applies to it has room. It is then that machine's *turn*.
//!
//! In a drain budget, `within` is the period over which it counts drains, if any, and `per` is a label for whose values
//! it counts separately.

use super::blocked::PdbIndex;
use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::app_budgets::app_at_limit;
use crate::kubernetes::bound_pods::BoundPod;
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::RemovalCause;
use ostler_model::kube::{DrainBudget, DrainReason, EvictionBlocker};

/// A value of the label by which a budget counts nodes separately, such as a zone. `None` if the budget has no such
/// label, or the node lacks it.
type Domain<'a> = Option<&'a Arc<str>>;

/// What is left of the drain budgets that are active now, and of the PDBs.
#[derive(Clone)]
pub(in crate::kubernetes) struct DrainBudgets<'a> {
    budgets: Vec<ActiveBudget<'a>>,
    pub(in crate::kubernetes) pdbs: PdbIndex,
    /// For each PDB, how many disruptions it allows after deducting the pods on draining machines.
    pdb_disruptions_left: Vec<u32>,
    /// The same for each app without a PDB.
    app_disruptions_left: Vec<u32>,
    /// Whether one of the nodes that are [drained one at a time](Self::is_unconfigured_without_budget) is draining.
    has_one_at_a_time_drain: bool,
}

/// A drain budget, and how many more drains it allows.
#[derive(Clone)]
struct ActiveBudget<'a> {
    config: &'a DrainBudget,
    /// The drains left in each domain. Negative if the budget is already exceeded.
    drains_left: BTreeMap<Domain<'a>, i64>,
}

/// The nodes of one domain of a budget.
#[derive(Default)]
struct NodeCounts {
    /// The nodes to which a budget's percentage refers.
    total: u64,
    /// The nodes that use up the budget.
    disrupted: u64,
}

impl<'a> DrainBudgets<'a> {
    /// Computes what the budgets allow after the drains that are already in progress.
    pub(in crate::kubernetes) fn new(sim: &Simulation<'a>, pdbs: PdbIndex) -> Self {
        let input = sim.input;
        let active = input.policy.drain_budgets.iter().filter(|config| config.applies_at(input.now));
        let mut budgets = Self {
            budgets: active.map(|config| ActiveBudget::new(sim, config)).collect(),
            pdbs,
            pdb_disruptions_left: input.cluster.pdbs.iter().map(|pdb| pdb.allowed).collect(),
            app_disruptions_left: sim.app_allowances.clone(),
            has_one_at_a_time_drain: false,
        };
        for machine in input.machine_indices().filter(|&machine| sim.machine(machine).stage.is_draining()) {
            budgets.deduct_pods(sim, machine);
        }

        budgets.has_one_at_a_time_drain = input
            .machine_indices()
            .any(|machine| is_draining(sim, machine) && budgets.is_unconfigured_without_budget(sim, machine));
        budgets
    }

    /// Whether the machine's offering (its kind of machine in a pool) is no longer configured, and no budget limits
    /// concurrent drains of it. The budget of a removed or renamed pool may have been removed with it, so its nodes are
    /// drained one at a time by default.
    fn is_unconfigured_without_budget(&self, sim: &Simulation<'a>, machine: MachineIx) -> bool {
        let offering = sim.machine(machine).offering.and_then(|offering| sim.input.offerings.get(offering.0));
        offering.is_some_and(|offering| offering.removed_from_config)
            && !self.has_concurrency_budget(sim, machine, RemovalCause::RemovedFromConfig)
    }

    /// Whether the limit of one drain at a time applies to the machine. Empty nodes are exempt.
    fn must_drain_one_at_a_time(&self, sim: &Simulation<'a>, machine: MachineIx) -> bool {
        self.is_unconfigured_without_budget(sim, machine) && sim.workload_pods(machine).next().is_some()
    }

    /// Whether an active budget limits how many drains like this one may be in progress at once.
    pub(in crate::kubernetes) fn has_concurrency_budget(
        &self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: RemovalCause,
    ) -> bool {
        self.budgets
            .iter()
            .any(|budget| budget.config.within.is_none() && budget.applies_to(sim, machine, cause))
    }

    /// Returns what the budgets leave for further replacements. A draining node and its replacement count as one in the
    /// total to which a percentage refers, or 30 % of 30 nodes would grow from 9 to 12 during a renewal.
    pub(in crate::kubernetes) fn remaining_for_replacements(&self, sim: &Simulation<'a>) -> Self {
        let mut budgets = self.clone();
        if !sim.input.machines.iter().any(|machine| machine.stage.is_draining()) {
            return budgets;
        }

        for ActiveBudget { config, drains_left } in &mut budgets.budgets {
            let mut domains: BTreeMap<Domain<'a>, NodeCounts> = BTreeMap::new();
            for machine in counted_machines(sim, config) {
                let counts = domains.entry(domain_of(sim, config, machine)).or_default();
                counts.total += 1;
                counts.disrupted += u64::from(sim.machine(machine).stage.is_draining());
            }

            for (domain, NodeCounts { total, disrupted }) in domains {
                let excess = config.nodes.resolve(total) - config.nodes.resolve(total - disrupted);
                if let Some(left) = drains_left.get_mut(&domain) {
                    *left -= excess.cast_signed();
                }
            }
        }
        budgets
    }

    /// Deducts the drain from all budgets if they allow it. Otherwise returns why not.
    pub(in crate::kubernetes) fn reserve(
        &mut self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: RemovalCause,
    ) -> Result<(), KeepReason> {
        self.check(sim, machine, cause)?;

        self.deduct_pods(sim, machine);
        self.has_one_at_a_time_drain |= self.must_drain_one_at_a_time(sim, machine);
        for budget in self.budgets.iter_mut().filter(|budget| budget.applies_to(sim, machine, cause)) {
            if let Some(left) = budget.drains_left.get_mut(&domain_of(sim, budget.config, machine)) {
                *left -= 1;
            }
        }
        Ok(())
    }

    /// Checks that all budgets allow the drain, without deducting anything.
    pub(in crate::kubernetes) fn check(
        &self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: RemovalCause,
    ) -> Result<(), KeepReason> {
        // A drain waits while earlier drains have used up a PDB of its pods, or it could time out. The pods of a
        // NotReady node are not evicted, so PDBs do not delay its removal. A pod that moves by a surge, which starts
        // its replacement first, is not evicted either.
        let is_exhausted = |&pdb: &usize| self.pdb_disruptions_left[pdb] == 0;
        let blocked_pod = sim
            .movable_pods(machine)
            .filter(|pod| !pod.moves_by_surge && !pod.is_exempt_from_budget)
            .find(|pod| self.pdbs.covering(pod.spec).iter().any(is_exhausted));
        if let Some(pod) = blocked_pod
            && cause != RemovalCause::Unready
        {
            return Err(KeepReason::UnevictablePod {
                pod: pod.full_pod(sim.input).name.clone(),
                by: EvictionBlocker::PdbExhausted,
            });
        }

        let is_at_limit =
            |pod: &BoundPod| pod.app_budget.is_some_and(|app| self.app_disruptions_left[app as usize] == 0);
        if let Some(pod) = sim.movable_pods(machine).find(is_at_limit)
            && cause != RemovalCause::Unready
        {
            return Err(app_at_limit(sim.input, pod.full_pod(sim.input)));
        }

        if self.allows(sim, machine, cause) { Ok(()) } else { Err(KeepReason::DrainBudgetExhausted) }
    }

    /// Counts each pod of the machine as one disruption in the PDBs that cover it, or else in the limit of its app.
    fn deduct_pods(&mut self, sim: &Simulation<'a>, machine: MachineIx) {
        for &pdb in sim.specs_subject_to_pdbs(machine).flat_map(|spec| self.pdbs.covering(spec)) {
            self.pdb_disruptions_left[pdb] = self.pdb_disruptions_left[pdb].saturating_sub(1);
        }
        for app in sim.movable_pods(machine).filter_map(|pod| pod.app_budget) {
            let left = &mut self.app_disruptions_left[app as usize];
            *left = left.saturating_sub(1);
        }
    }

    /// Whether the drain budgets allow draining the machine for this cause. Its pods are not checked.
    pub(in crate::kubernetes) fn allows(
        &self,
        sim: &Simulation<'a>,
        machine: MachineIx,
        cause: RemovalCause,
    ) -> bool {
        if self.has_one_at_a_time_drain && self.must_drain_one_at_a_time(sim, machine) {
            return false;
        }

        self.budgets.iter().filter(|budget| budget.applies_to(sim, machine, cause)).all(|budget| {
            budget.drains_left.get(&domain_of(sim, budget.config, machine)).is_none_or(|&left| left > 0)
        })
    }
}

impl<'a> ActiveBudget<'a> {
    /// Computes how many more drains the budget allows in each domain.
    fn new(sim: &Simulation<'a>, config: &'a DrainBudget) -> Self {
        // A budget without a period counts the drains in progress. Drains of empty nodes count only if the budget's
        // reasons include `Empty`.
        let mut domains: BTreeMap<Domain<'a>, NodeCounts> = BTreeMap::new();
        for machine in counted_machines(sim, config) {
            let counts = domains.entry(domain_of(sim, config, machine)).or_default();
            counts.total += 1;
            if config.within.is_none()
                && is_draining(sim, machine)
                && (config.covers(DrainReason::Empty) || sim.has_movable_pods(machine))
            {
                counts.disrupted += 1;
            }
        }

        // A budget with a period counts the drains that began within it.
        for drain in sim.input.recent_disruptions.iter().filter(|drain| config.counts(drain, sim.input.now)) {
            let domain = config.per.as_ref().and_then(|label| drain.labels.get(label));
            domains.entry(domain).or_default().disrupted += 1;
        }

        let mut drains_left = BTreeMap::new();
        for (domain, counts) in domains {
            drains_left.insert(
                domain,
                config.nodes.resolve(counts.total).cast_signed() - counts.disrupted.cast_signed(),
            );
        }
        Self { config, drains_left }
    }

    /// Whether the budget limits a drain of the machine for this cause.
    fn applies_to(&self, sim: &Simulation<'_>, machine: MachineIx, cause: RemovalCause) -> bool {
        self.config.covers(cause.into()) && selects_machine(sim, self.config, machine)
    }
}

/// Whether the machine is being drained, or still has the taint of a cancelled drain and so takes no pods.
fn is_draining(sim: &Simulation<'_>, machine: MachineIx) -> bool {
    sim.machine(machine).stage.is_draining() || sim.input.node(machine).is_some_and(|node| node.draining)
}

/// The managed machines that are running or draining, and that the budget's labels select.
fn counted_machines(sim: &Simulation<'_>, config: &DrainBudget) -> impl Iterator<Item = MachineIx> {
    sim.input.machine_indices().filter(move |&machine| {
        let machine_info = sim.machine(machine);
        machine_info.offering.is_some()
            && (machine_info.stage == Stage::Running || machine_info.stage.is_draining())
            && selects_machine(sim, config, machine)
    })
}

/// Whether the machine's node has the budget's labels. A budget without labels selects every machine.
fn selects_machine(sim: &Simulation<'_>, config: &DrainBudget, machine: MachineIx) -> bool {
    config.labels.is_empty() || sim.input.node(machine).is_some_and(|node| config.selects(&node.labels))
}

/// The machine's value of the label by which the budget counts nodes separately.
fn domain_of<'a>(sim: &Simulation<'a>, config: &DrainBudget, machine: MachineIx) -> Domain<'a> {
    let label = config.per.as_ref()?;
    sim.input.node(machine)?.labels.get(label)
}
