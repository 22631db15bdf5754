//! Simulates an operator's mistake, such as starting Ostler with the kubeconfig of another cluster, and its later
//! correction. The real clusters keep running meanwhile, and Ostler must harm neither them nor others.
//!
//! This file starts and ends mistakes, whose kinds are described at [`MistakeKind`]. [`observations`] changes what
//! Ostler observes during a mistake, and [`calls`] changes the outcome of its launches, drains and terminations. The
//! *store* is Ostler's persistent state, which includes the identity of the cluster that it last observed.

mod calls;
mod observations;

use crate::crash::InFlightCalls;
use crate::environment::{Environment, WorkloadEnv};
use crate::simulation::Simulation;
use ostler_config::scenario::{Cloud, Event, Mistake, MistakeKind, Scenario, SurvivingRecords};
use ostler_effective_config::apply_capabilities;
use ostler_model::location::ObserverLocation;
use ostler_model::{ClusterMark, InstanceId, Millis, ProviderId, ScaleRequest, Timestamp, WorkloadId};
use ostler_planner::{Action, HeldMachine};
use ostler_provider::Capabilities;
use std::collections::{BTreeMap, BTreeSet};

/// How long after the last fault the operator reads `ostler status` and acts on it.
const STATUS_CHECK_DELAY: Millis = Millis::secs(20);

/// The state of a scenario's `mistake` events.
#[derive(Debug, Clone, Default)]
pub(crate) struct Mistakes {
    /// Whether the scenario has any `mistake` event. Only then are cluster identities and head addresses simulated.
    is_enabled: bool,
    /// The mistake that is in force. There is at most one at a time.
    active: Option<ActiveMistake>,
    /// The scenario's settings for each provider.
    pub(crate) clouds: BTreeMap<ProviderId, Cloud>,
    /// The launches whose machines never join the real cluster, each by the id of Ostler's record of the machine.
    never_joining: BTreeSet<InstanceId>,
    /// For each workload, the raylet address of the previous Ray head, if the latest plan asks for a connection attempt
    /// to it. The result tells Ostler whether the head was replaced, or whether it now observes a different cluster.
    probed_heads: BTreeMap<WorkloadId, String>,
    /// Whether Ostler has lost its store or has switched to the wrong cluster. Only then may it need an operator's
    /// help.
    may_need_operator: bool,
    /// The times of the restarts that lose the store or restore a backup.
    store_losses: Vec<Timestamp>,
    /// The hash of the real clusters' identity that ends the names of their machines. Set only if another installation
    /// shares their cloud accounts.
    pub(crate) mark: Option<ClusterMark>,
    /// A description of harm that Ostler has done. The `harmless` check reports it.
    pub(crate) harm: Option<String>,
    /// A defect that all providers have, for testing that the checks catch the resulting harm.
    pub(crate) provider_fault: Option<ProviderFault>,
}

/// A mistake that the operator has made at `since`, and corrects at `until`.
#[derive(Debug, Clone)]
struct ActiveMistake {
    kind: MistakeKind,
    workload: WorkloadId,
    /// The index of the mistake's event in the timeline.
    event_index: usize,
    since: Timestamp,
    until: Timestamp,
    /// For a `busy_host` mistake, in which the provider hands out a host that already runs a Ray worker: the record
    /// whose launch was given that host.
    busy_host_launch: Option<InstanceId>,
}

/// A defect in a provider's listings that defeats one of Ostler's safeguards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProviderFault {
    /// The provider reports every machine that has a pool's tags as a member of the pool's group (such as an Auto
    /// Scaling group), which Ostler takes as proof of ownership.
    ClaimsByName,
    /// The provider does not report which machines have joined a cluster.
    HidesNodes,
    /// The provider does not report that it cannot terminate machines.
    HidesRefusals,
}

impl Mistakes {
    pub(crate) fn new(scenario: &Scenario) -> Self {
        let is_enabled =
            scenario.timeline.iter().any(|scheduled| matches!(scheduled.event, Event::Mistake(_)));
        let losses = scenario.timeline.iter().filter_map(|scheduled| match &scheduled.event {
            Event::Restart(restart) if restart.records != SurvivingRecords::All => {
                Some(crate::START + restart.when.at)
            }
            _ => None,
        });
        Self {
            is_enabled,
            clouds: scenario.providers.clone(),
            store_losses: losses.collect(),
            ..Self::default()
        }
    }

    /// The active mistake, if it is of this kind and affects the workload. A copied store affects all workloads.
    fn active_for(&self, kind: MistakeKind, workload: &WorkloadId) -> Option<&ActiveMistake> {
        let active = self.active.as_ref()?;
        let affects_workload = active.workload == *workload || kind == MistakeKind::CopiedStore;
        (active.kind == kind && affects_workload).then_some(active)
    }

    /// Whether Ostler is connected to another cluster than the workload's real one.
    pub(crate) fn uses_wrong_cluster(&self, workload: &WorkloadId) -> bool {
        let kinds = [MistakeKind::WrongCluster, MistakeKind::CopiedStore, MistakeKind::DownElsewhere];
        kinds.into_iter().any(|kind| self.active_for(kind, workload).is_some())
    }

    /// Whether Ostler is connected to another cloud account than the one that has the workload's machines.
    fn uses_wrong_account(&self, workload: &WorkloadId) -> bool {
        self.active_for(MistakeKind::WrongAccount, workload).is_some()
            || self.active_for(MistakeKind::DownElsewhere, workload).is_some()
    }

    /// Whether the store will be lost between `now` and the correction of the mistake.
    fn will_lose_store(&self, now: Timestamp) -> bool {
        let until = self.active.as_ref().map_or(now, |active| active.until);
        self.store_losses.iter().any(|at| (now..=until).contains(at))
    }

    /// Returns which records really survive a restart for which the scenario specifies `surviving`, and records a loss.
    pub(crate) fn on_restart(&mut self, surviving: SurvivingRecords) -> SurvivingRecords {
        // Losing the original store does not affect an Ostler that runs on a copy. `ostler down` (`DownElsewhere`) also
        // keeps the store that it began with.
        let kind = self.active.as_ref().map(|active| active.kind);
        if matches!(kind, Some(MistakeKind::CopiedStore | MistakeKind::DownElsewhere)) {
            return SurvivingRecords::All;
        }
        self.may_need_operator |= surviving != SurvivingRecords::All;
        surviving
    }

    /// Fills in the parts of a workload's policy that the daemon derives from its providers and its host, as they are
    /// under the active mistake.
    pub(crate) fn configure(&self, workload: &WorkloadId, workload_env: &mut WorkloadEnv) {
        // With a `sets_up` provider, Ostler must install Ray on each machine, as over SSH.
        if workload_env.setup.policy.ray().is_some() && self.clouds.values().any(|cloud| cloud.sets_up) {
            let capabilities = self.clouds.iter().map(|(id, cloud)| {
                (id.clone(), Capabilities { joins_by_itself: !cloud.sets_up, ..Capabilities::default() })
            });
            workload_env.setup.policy.install = true;
            apply_capabilities(&mut workload_env.setup, &capabilities.collect());
        }

        let policy = &mut workload_env.setup.policy;
        // Providers with existing groups, such as Auto Scaling groups, may also list the machines of other clusters.
        let with_groups = self.clouds.iter().filter(|(_, cloud)| cloud.groups);
        policy.ownership.shared_providers.extend(with_groups.map(|(id, _)| id.clone()));
        // The mark is a hash of the cluster's identity in machine names, so a wrong cluster has another mark.
        policy.ownership.mark = match self.mark {
            Some(own) if self.uses_wrong_cluster(workload) => {
                Some(ClusterMark::from_identity(&format!("another cluster than {own}")))
            }
            mark => mark,
        };
        if !self.is_enabled {
            return;
        }

        // `ostler down` has a deadline for running work. Put it halfway through the mistake, so that the run covers the
        // time before and after it.
        let shutdown = self.active_for(MistakeKind::DownElsewhere, workload);
        policy.shutdown =
            shutdown.map(|active| active.since + Millis(active.until.since(active.since).0 / 2));
        policy.ownership.reachable_providers = self.clouds.keys().cloned().collect();

        // Ostler stores its host and the address that it observes (together, the `observer`), to detect these mistakes.
        // A copied store runs on another host, and a wrong cluster has another address. Kubernetes needs neither to
        // identify its cluster.
        let is_copy = self.active_for(MistakeKind::CopiedStore, workload).is_some();
        let host = ClusterMark::from_identity(if is_copy { "clone" } else { "original" });
        let is_wrong_address = self.active_for(MistakeKind::WrongCluster, workload).is_some();
        let endpoint = if is_wrong_address { "other:6379" } else { "head:6379" };
        policy.ownership.observer = match policy.kubernetes() {
            Some(_) => None,
            None => Some(ObserverLocation { host, endpoint: endpoint.to_owned(), store: Some(host) }),
        };
    }
}

impl Environment {
    /// Gives every provider this defect.
    pub fn set_provider_fault(&mut self, fault: ProviderFault) {
        self.mistakes.provider_fault = Some(fault);
    }

    /// Calls [`Mistakes::configure`] for every workload.
    pub(crate) fn configure_for_mistakes(&mut self) {
        for (id, workload_env) in &mut self.workloads {
            self.mistakes.configure(id, workload_env);
        }
    }
}

impl Simulation {
    /// Applies a `mistake` event, by default to the first workload. The event is skipped while another mistake is in
    /// force or Ostler is down, and if the store lacks what Ostler needs to detect the mistake. A mistake that connects
    /// Ostler to another cluster also restarts Ostler.
    pub(crate) fn begin_mistake(
        &mut self,
        event_index: usize,
        workload: Option<&WorkloadId>,
        mistake: &Mistake,
    ) {
        if self.env.mistakes.active.is_some() || self.process.is_none() {
            return;
        }
        let Some(workload) = workload.or(self.env.workloads.keys().next()).cloned() else { return };
        let kind = mistake.kind;

        // A store can be copied only after Ostler has written its own location to it.
        let is_unwritten = |workload_env: &WorkloadEnv| {
            workload_env.setup.policy.ownership.observer.is_some()
                && workload_env.memory.identity.observer.is_none()
        };
        if kind == MistakeKind::CopiedStore && self.env.workloads.values().any(is_unwritten) {
            return;
        }
        // `DownElsewhere` is `ostler down` against the wrong cluster and account. Skip it if the store has no cluster
        // identity (`session`) yet, because only the operator could then tell which cluster the machines belong to.
        let is_store_empty = self
            .env
            .workloads
            .get(&workload)
            .is_none_or(|workload_env| workload_env.memory.session.is_empty());
        if kind == MistakeKind::DownElsewhere && is_store_empty {
            return;
        }

        let since = self.env.now;
        let until = since + mistake.lasts;
        self.env.faults_until = self.env.faults_until.max(until);
        self.env.mistakes.active =
            Some(ActiveMistake { kind, workload, event_index, since, until, busy_host_launch: None });

        // Ostler continues on the current store, which now plays the copy. The backup plays the original, and is
        // restored when the mistake is corrected.
        if kind == MistakeKind::CopiedStore {
            self.env.store.back_up(event_index);
        }
        if matches!(kind, MistakeKind::WrongCluster | MistakeKind::CopiedStore | MistakeKind::DownElsewhere) {
            self.env.configure_for_mistakes();
            self.restart(event_index, SurvivingRecords::All, InFlightCalls::Lost);
        }
    }

    /// Runs on every tick, and corrects the active mistake once it has expired. While Ostler runs on a copied store,
    /// the wrong cluster's Polars scheduler asks for zero workers. Without an active mistake, the operator may adopt
    /// machines.
    pub(crate) fn advance_mistake(&mut self) {
        let Some(active) = self.env.mistakes.active.clone() else {
            self.adopt_held_machines();
            return;
        };
        let has_switched =
            |workload_env: &WorkloadEnv| workload_env.memory.session == observations::OTHER_SESSION;
        self.env.mistakes.may_need_operator |= self.env.workloads.values().any(has_switched);
        if self.process.is_none() {
            return;
        }

        if self.env.now >= active.until {
            self.correct_mistake(&active);
        } else if active.kind == MistakeKind::CopiedStore && self.env.now >= self.paused_until {
            self.request_zero_workers();
        }
    }

    /// Makes the operator correct the active mistake at the next tick.
    pub(crate) fn end_mistake(&mut self) {
        if let Some(active) = &mut self.env.mistakes.active {
            active.until = active.until.min(self.env.now);
        }
    }

    /// Restores the right configuration, and restarts Ostler if it was connected to the wrong cluster. After a copied
    /// store, Ostler restarts on the original store.
    fn correct_mistake(&mut self, active: &ActiveMistake) {
        self.trace.log(self.env.now, || "the operator corrects the mistake".to_owned());
        self.env.mistakes.active = None;
        self.env.faults_until = self.env.faults_until.max(self.env.now);
        self.env.configure_for_mistakes();
        match active.kind {
            MistakeKind::WrongCluster | MistakeKind::DownElsewhere => {
                self.restart(active.event_index, SurvivingRecords::All, InFlightCalls::Lost)
            }
            MistakeKind::CopiedStore => {
                self.restart(active.event_index, SurvivingRecords::Old, InFlightCalls::Lost)
            }
            _ => {}
        }
    }

    /// Sends the request of another Polars cluster's scheduler, which has no queries and so wants no workers.
    fn request_zero_workers(&mut self) {
        for workload in self.env.polars_workloads() {
            let clock = self.clock();
            if let Some(process) = &mut self.process {
                let input = process.foreign_scale_request(clock, &workload, ScaleRequest::default());
                self.feed_engine(input);
            }
        }
    }

    /// Runs `ostler adopt` for the machines that Ostler leaves alone, as `ostler status` suggests: *held* ones, on
    /// which work may be running, and *unowned* ones, which may belong to another cluster. The operator does that only
    /// if Ostler cannot be expected to identify its machines by itself.
    fn adopt_held_machines(&mut self) {
        if !self.env.mistakes.may_need_operator || !self.env.is_fault_free_for(STATUS_CHECK_DELAY) {
            return;
        }

        let mut to_adopt = Vec::new();
        for (workload, plan) in &self.plans {
            for held in plan.report.held.iter().filter(|held| HeldMachine::is_adoptable(held)) {
                to_adopt.push((workload.clone(), held.cloud.clone()));
            }

            // The operator knows which of the unowned machines really belong to this workload.
            let Some(workload_env) = self.env.workloads.get(workload) else { continue };
            for unowned in &plan.report.unowned {
                if workload_env.machines.iter().any(|machine| machine.id == unowned.cloud) {
                    to_adopt.push((workload.clone(), unowned.cloud.clone()));
                }
            }
        }
        for (workload, machine) in to_adopt {
            self.env.faults_until = self.env.now;
            self.send_action(&workload, Action::Adopt(machine));
        }
    }
}
