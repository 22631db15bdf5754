//! An operator gets one thing wrong, and corrects it later. The real clusters go on working meanwhile.
//!
//! This file begins and ends mistakes. [`shown`] is what Ostler sees during one, and [`calls`] what becomes of its calls.

mod calls;
mod shown;

use crate::cluster::AnyCluster;
use crate::simulation::Simulation;
use crate::world::{Site, World};
use ostler_config::scenario::{Cloud, Event, Found, Mistake, MistakeKind, Scenario};
use ostler_effective_config::apply_capabilities;
use ostler_model::whereabouts::Vantage;
use ostler_model::{ClusterMark, InstanceId, Millis, ProviderId, ScaleRequest, Timestamp, WorkloadId};
use ostler_planner::{Action, HeldMachine};
use ostler_provider::Capabilities;
use std::collections::{BTreeMap, BTreeSet};

/// An operator who has corrected a mistake reads `ostler status` again after this time.
const READS_STATUS_AFTER: Millis = Millis::secs(20);

/// The mistakes of a scenario.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mistakes {
    /// The scenario has some. Only then do its clusters say who and where they are.
    can_happen: bool,
    /// One at a time is in force.
    active: Option<Active>,
    pub(crate) clouds: BTreeMap<ProviderId, Cloud>,
    /// Machines that never join the real cluster, by the records that they were launched for.
    astray: BTreeSet<InstanceId>,
    /// The former head that the last plan of each workload asks about.
    asked_about: BTreeMap<WorkloadId, String>,
    /// Ostler has lost its store, or has taken another cluster for its own. Only then may it need an operator's word.
    has_lost_track: bool,
    /// When a restart finds no store, or an old one.
    store_losses: Vec<Timestamp>,
    /// The mark of the real clusters, if a neighbour shares their clouds.
    pub(crate) mark: Option<ClusterMark>,
    /// What Ostler did to others, or in vain.
    pub(crate) harm: Option<String>,
    /// A provider that does not say what it knows, as a test of the checks.
    pub(crate) careless: Option<Careless>,
}

#[derive(Debug, Clone)]
struct Active {
    kind: MistakeKind,
    workload: WorkloadId,
    /// The number of its event.
    number: usize,
    since: Timestamp,
    until: Timestamp,
    /// For `busy_host`: the launch that got that host.
    occupied: Option<InstanceId>,
}

/// What a provider gets wrong.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Careless {
    /// It takes every machine with the tags of a pool for a member of the pool's group.
    ClaimsByName,
    /// It does not say which machines have joined a cluster.
    HidesNodes,
    /// It does not say that it cannot terminate machines.
    HidesRefusals,
}

impl Mistakes {
    pub(crate) fn of(scenario: &Scenario) -> Self {
        let can_happen = scenario.timeline.iter().any(|one| matches!(one.event, Event::Mistake(_)));
        let losses = scenario.timeline.iter().filter_map(|one| match &one.event {
            Event::Restart(restart) if restart.records != Found::All => Some(crate::START + restart.when.at),
            _ => None,
        });
        Self {
            can_happen,
            clouds: scenario.providers.clone(),
            store_losses: losses.collect(),
            ..Self::default()
        }
    }

    /// The mistake of this kind, if it is in force for the workload.
    fn is(&self, kind: MistakeKind, workload: &WorkloadId) -> Option<&Active> {
        let applies = |active: &&Active| active.workload == *workload || kind == MistakeKind::CopiedStore;
        self.active.as_ref().filter(|active| active.kind == kind).filter(applies)
    }

    /// Does Ostler talk to another cluster than the workload's real one?
    pub(crate) fn misdirects(&self, workload: &WorkloadId) -> bool {
        let kinds = [MistakeKind::WrongCluster, MistakeKind::CopiedStore, MistakeKind::DownElsewhere];
        kinds.into_iter().any(|kind| self.is(kind, workload).is_some())
    }

    /// Does Ostler talk to another cloud than that of the workload's machines?
    fn hides_machines(&self, workload: &WorkloadId) -> bool {
        self.is(MistakeKind::WrongAccount, workload)
            .or(self.is(MistakeKind::DownElsewhere, workload))
            .is_some()
    }

    /// Will the store be lost before the mistake is corrected?
    fn loses_the_store(&self, now: Timestamp) -> bool {
        let until = self.active.as_ref().map_or(now, |active| active.until);
        self.store_losses.iter().any(|at| (now..=until).contains(at))
    }

    /// What the next Ostler finds. Trouble with the original store is out of sight while a copy of it runs, and a
    /// shutdown keeps the store that it began with.
    pub(crate) fn found(&mut self, found: Found) -> Found {
        let kind = self.active.as_ref().map(|active| active.kind);
        let keeps_the_store = matches!(kind, Some(MistakeKind::CopiedStore | MistakeKind::DownElsewhere));
        self.has_lost_track |= found != Found::All && !keeps_the_store;
        if keeps_the_store { Found::All } else { found }
    }

    /// Puts into a workload's settings what the daemon derives from its providers and its host.
    pub(crate) fn configure(&self, id: &WorkloadId, site: &mut Site) {
        let with = |has: fn(&Cloud) -> bool| {
            self.clouds.iter().filter(move |(_, cloud)| has(cloud)).map(|(id, _)| id)
        };
        if site.setup.policy.ray().is_some() && with(|cloud| cloud.sets_up).next().is_some() {
            let of_cloud =
                |cloud: &Cloud| Capabilities { joins_by_itself: !cloud.sets_up, ..Capabilities::default() };
            let capabilities = self.clouds.iter().map(|(id, cloud)| (id.clone(), of_cloud(cloud)));
            site.setup.policy.install = true;
            apply_capabilities(&mut site.setup, &capabilities.collect());
        }

        let policy = &mut site.setup.policy;
        policy.ownership.shared.extend(with(|cloud| cloud.groups).cloned());
        let of_the_other = |own: ClusterMark| ClusterMark::of(&format!("another cluster than {own}"));
        policy.ownership.mark =
            self.mark.map(|own| if self.misdirects(id) { of_the_other(own) } else { own });
        if !self.can_happen {
            return;
        }
        // The deadline comes in the middle, so that both halves of a shutdown are played.
        let down = self.is(MistakeKind::DownElsewhere, id);
        policy.shutdown = down.map(|active| active.since + Millis(active.until.since(active.since).0 / 2));
        policy.ownership.reachable = self.clouds.keys().cloned().collect();
        let host = ClusterMark::of(if self.is(MistakeKind::CopiedStore, id).is_some() {
            "clone"
        } else {
            "original"
        });
        let endpoint =
            if self.is(MistakeKind::WrongCluster, id).is_some() { "other:6379" } else { "head:6379" };
        let vantage = Vantage { host, endpoint: endpoint.to_owned(), store: Some(host) };
        policy.ownership.vantage = policy.kubernetes().is_none().then_some(vantage);
    }
}

impl World {
    /// Lets every provider make this error.
    pub fn make_providers_careless(&mut self, careless: Careless) {
        self.mistakes.careless = Some(careless);
    }

    pub(crate) fn configure_for_mistakes(&mut self) {
        for (id, site) in &mut self.sites {
            self.mistakes.configure(id, site);
        }
    }
}

impl Simulation {
    /// A mistake is left out if another one is in force, or while Ostler does not run. A store that has not been written
    /// yet cannot be copied.
    pub(crate) fn make_mistake(&mut self, number: usize, workload: Option<&WorkloadId>, mistake: &Mistake) {
        let workload = workload.or(self.world.sites.keys().next()).cloned();
        let Some(workload) =
            workload.filter(|_| self.world.mistakes.active.is_none() && self.shell.is_some())
        else {
            return;
        };
        let is_unwritten = |site: &Site| {
            site.setup.policy.ownership.vantage.is_some() && site.memory.identity.vantage.is_none()
        };
        if mistake.kind == MistakeKind::CopiedStore && self.world.sites.values().any(is_unwritten) {
            return;
        }
        let (kind, since, until) = (mistake.kind, self.world.now, self.world.now + mistake.lasts);
        // With an empty store, only the operator can tell whose machines they are.
        let is_new = self.world.sites.get(&workload).is_none_or(|site| site.memory.session.is_empty());
        if kind == MistakeKind::DownElsewhere && is_new {
            return;
        }
        self.world.troubled_until = self.world.troubled_until.max(until);
        self.world.mistakes.active = Some(Active { kind, workload, number, since, until, occupied: None });
        if kind == MistakeKind::CopiedStore {
            self.world.stores.back_up(number);
        }
        if matches!(kind, MistakeKind::WrongCluster | MistakeKind::CopiedStore | MistakeKind::DownElsewhere) {
            self.world.configure_for_mistakes();
            self.restart(number, Found::All, false);
        }
    }

    /// What the operator and the other cluster do as time passes.
    pub(crate) fn follow_mistakes(&mut self) {
        let Some(active) = self.world.mistakes.active.clone() else { return self.settle_holds() };
        let has_switched = |site: &Site| site.memory.session == shown::OTHER_SESSION;
        self.world.mistakes.has_lost_track |= self.world.sites.values().any(has_switched);
        if self.shell.is_none() {
            return;
        }
        if self.world.now >= active.until {
            self.correct(&active);
        } else if active.kind == MistakeKind::CopiedStore && self.world.now >= self.paused_until {
            self.ask_for_no_workers();
        }
    }

    /// When the faults of a day end, so does its mistake.
    pub(crate) fn end_mistake(&mut self) {
        if let Some(active) = &mut self.world.mistakes.active {
            active.until = active.until.min(self.world.now);
        }
    }

    fn correct(&mut self, active: &Active) {
        self.trace.say(self.world.now, || "the operator corrects the mistake".to_owned());
        self.world.mistakes.active = None;
        self.world.troubled_until = self.world.troubled_until.max(self.world.now);
        self.world.configure_for_mistakes();
        match active.kind {
            MistakeKind::WrongCluster | MistakeKind::DownElsewhere => {
                self.restart(active.number, Found::All, false)
            }
            MistakeKind::CopiedStore => self.restart(active.number, Found::Old, false),
            _ => {}
        }
    }

    /// The scheduler of a second Polars cluster has no queries.
    fn ask_for_no_workers(&mut self) {
        let polars =
            self.world.sites.iter().filter(|(_, site)| matches!(site.cluster, AnyCluster::Polars(_)));
        let workloads: Vec<WorkloadId> = polars.map(|(id, _)| id.clone()).collect();
        for workload in workloads {
            let clock = self.clock();
            if let Some(input) =
                self.shell.as_mut().map(|one| one.ask_for_another(clock, &workload, ScaleRequest::default()))
            {
                self.tell(input);
            }
        }
    }

    /// Runs the command that `ostler status` shows, but only where Ostler cannot know better.
    fn settle_holds(&mut self) {
        if !self.world.mistakes.has_lost_track || !self.world.is_calm(READS_STATUS_AFTER) {
            return;
        }
        let held = self.plans.iter().flat_map(|(id, plan)| {
            let machines = plan.report.held.iter().filter(|one| HeldMachine::is_adoptable(one));
            let real = self.world.sites.get(id).map_or(&[][..], |site| &site.machines);
            let own =
                plan.report.unowned.iter().filter(|one| real.iter().any(|machine| machine.id == one.cloud));
            machines
                .map(|one| &one.cloud)
                .chain(own.map(|one| &one.cloud))
                .map(|cloud| (id.clone(), cloud.clone()))
        });
        for (workload, machine) in held.collect::<Vec<_>>() {
            self.world.troubled_until = self.world.now;
            self.send(&workload, Action::Adopt(machine));
        }
    }
}
