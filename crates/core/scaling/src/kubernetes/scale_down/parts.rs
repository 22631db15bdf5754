//! The parts of a cluster that have nothing to do with each other. A change waits only for what happens in its own part.
//!
//! Two offerings are in one part if they share a maximum, if a pod could run on both, or if a spread or an affinity ties their pods.

use crate::fleet::{MachineIx, Stage};
use crate::kubernetes::problem::{Decision, Place};
use crate::kubernetes::scale_down::keep;
use crate::kubernetes::scale_up::probe::Probes;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{EndCause, SpecIx, Timestamp};

/// What is under way in one part.
#[derive(Clone, Default)]
pub(super) struct Part {
    /// A drain has been ordered or cancelled, and the cluster does not show it yet.
    pub(super) is_settling: bool,
    /// A machine is coming for pods with a spread, which can change where all of them fit.
    awaits_a_domain: bool,
    /// A node with headroom is starting and may not be closed, so it would draw the pods of a drain.
    awaits_an_open_spare: bool,
    /// An evicted pod would wait in the scheduler's queue, which all parts share.
    has_backlog: bool,
    /// A machine that replaces others has yet to come up.
    pub(super) is_replacing: bool,
    /// It does not even exist yet. The next replacement waits for that, however often Ostler plans.
    pub(super) awaits_a_launch: bool,
    /// When the youngest pod of a service was created.
    newest_pod: Timestamp,
}

impl Part {
    /// Does a removal that only saves money rest on nodes and pods that are about to look different?
    pub(super) const fn is_about_to_change(&self, cause: EndCause) -> bool {
        match cause {
            EndCause::Underused | EndCause::Consolidated => {
                self.is_settling || self.awaits_a_domain || self.awaits_an_open_spare || self.has_backlog
            }
            EndCause::Idle => self.is_settling,
            _ => false,
        }
    }
}

pub(super) struct Parts {
    /// The number of each offering's part, and then of each spec's. The last is for the machines of no offering.
    numbers: Vec<usize>,
    offerings: usize,
    parts: Vec<Part>,
}

impl Parts {
    pub(super) fn of(sim: &mut Simulation<'_>, probes: &mut Probes, decision: &Decision) -> Self {
        let offerings = sim.problem.offerings.len();
        let count = offerings + sim.rank.len() + 1;
        let mut parts =
            Self { numbers: (0..count).collect(), offerings, parts: alloc::vec![Part::default(); count] };

        parts.join_all(sim, probes, decision);
        for n in 0..count {
            parts.numbers[n] = parts.root(n);
        }
        parts.note_machines(sim, decision);
        parts.note_pods(sim, decision);
        parts
    }

    pub(super) fn number(&self, sim: &Simulation<'_>, machine: MachineIx) -> usize {
        self.numbers[sim
            .machine(machine)
            .offering
            .map(usize::from)
            .filter(|&offering| offering < self.offerings)
            .unwrap_or(self.numbers.len() - 1)]
    }

    pub(super) fn around(&self, sim: &Simulation<'_>, machine: MachineIx) -> &Part {
        &self.parts[self.number(sim, machine)]
    }

    /// Whether a replica was created in the machine's part within `unneeded`.
    pub(super) fn has_new_pods(&self, sim: &Simulation<'_>, machine: MachineIx) -> bool {
        sim.problem.now.since(self.around(sim, machine).newest_pod) < sim.problem.unneeded_for(machine, false)
    }

    /// Whether none was for `cost.lifetime` either. Free room is then unlikely to be used.
    pub(super) fn is_steady(&self, sim: &Simulation<'_>, machine: MachineIx) -> bool {
        let calm = sim.problem.now.since(self.around(sim, machine).newest_pod);
        calm >= sim.problem.policy.cost.lifetime && !self.has_new_pods(sim, machine)
    }

    fn join_all(&mut self, sim: &mut Simulation<'_>, probes: &mut Probes, decision: &Decision) {
        let problem = sim.problem;
        for (_, offerings) in sim.pools.iter() {
            for offering in offerings {
                self.join(offering.0, offerings[0].0);
            }
        }

        let mut specs: BTreeSet<SpecIx> =
            decision.placed.iter().map(|&(pod, _)| problem.cluster.pods[pod].spec).collect();
        for machine in problem.each_machine().filter(|&machine| sim.machine(machine).offering.is_some()) {
            for spec in sim.specs_on(machine) {
                if self.join(self.number(sim, machine), self.offerings + spec.index()) {
                    specs.insert(spec);
                }
            }
        }

        let mut natures = BTreeMap::new();
        let mut counts = BTreeMap::new();
        for spec in specs {
            let own = self.offerings + spec.index();
            match natures.insert(sim.ledger.nature(spec), own) {
                Some(alike) => _ = self.join(own, alike),
                None => probes.suits(sim, spec).iter().for_each(|offering| _ = self.join(own, offering.0)),
            }
            for count in sim.ledger.kind(spec).into_iter().flat_map(|kind| kind.counts()) {
                self.join(own, *counts.entry(count).or_insert(own));
            }
        }
    }

    /// Returns whether they were apart.
    fn join(&mut self, one: usize, other: usize) -> bool {
        let one = self.root(one);
        let other = self.root(other);
        self.numbers[one.max(other)] = one.min(other);
        one != other
    }

    fn root(&mut self, mut n: usize) -> usize {
        while self.numbers[n] != n {
            self.numbers[n] = self.numbers[self.numbers[n]];
            n = self.numbers[n];
        }
        n
    }

    fn note_machines(&mut self, sim: &Simulation<'_>, decision: &Decision) {
        for machine in sim.problem.each_machine() {
            let record = sim.machine(machine);
            let is_marked =
                record.stage == Stage::Up && sim.problem.node(machine).is_some_and(|node| node.draining);
            let number = self.number(sim, machine);

            let part = &mut self.parts[number];
            part.is_settling |=
                is_marked || record.stage == Stage::DrainRequested || decision.stays.contains(&machine);
            part.awaits_an_open_spare |= !sim.problem.policy.close
                && record.stage.is_coming()
                && decision.with_headroom.contains(&machine);
            part.is_replacing |= record.replaces_others() && record.stage.is_coming();
            part.awaits_a_launch |=
                record.replaces_others() && matches!(record.stage, Stage::Queued | Stage::Requested);
        }
    }

    fn note_pods(&mut self, sim: &Simulation<'_>, decision: &Decision) {
        let problem = sim.problem;
        for pod in &problem.cluster.pods {
            let Some(&number) = self.numbers.get(self.offerings + pod.spec.index()) else { continue };
            let newest = &mut self.parts[number].newest_pod;
            if pod.created_at > *newest && pod.is_movable() && !problem.must_complete(pod) {
                *newest = pod.created_at;
            }
        }

        let mut queued = 0;
        for &(pod, place) in &decision.placed {
            let pod = &problem.cluster.pods[pod];
            let part = &mut self.parts[self.numbers[self.offerings + pod.spec.index()]];
            match place {
                Place::Machine(machine) if !sim.machine(machine).stage.is_coming() => {
                    queued += usize::from(
                        sim.machine(machine).stage == Stage::Up && keep::is_fresh(sim, pod, machine),
                    );
                }
                _ => {
                    part.awaits_a_domain |=
                        sim.ledger.spec(pod.spec).is_some_and(|spec| !spec.spread.is_empty());
                }
            }
        }

        for part in &mut self.parts {
            part.has_backlog = queued > problem.machines.len();
        }
    }
}
