//! The simulated environment: everything outside the Ostler process, which therefore survives a crash. That is the
//! clock, the cloud providers, the clusters, the store and the configuration.
//!
//! This file holds the state and advances the time. The `call` module serves Ostler's calls, and the `events` module
//! applies the events of a scenario.
//!
//! A *workload* is one cluster that Ostler scales, and an [`Offering`] is one kind of machine of a pool. The *store*
//! holds Ostler's persistent state: an instance record for each machine that Ostler tracks, and the planner state.

use crate::cluster::AnyCluster;
use crate::kube::{SimKube, Spending};
use crate::mistakes::Mistakes;
use crate::prices::Market;
use crate::store::SimStore;
use ostler_config::scenario::{MachineBehaviour, Scenario};
use ostler_engine::WorkloadSetup;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, FailureClass, InstanceId, Millis, Offering, OfferingId, Pool,
    PoolName, PoolRef, Price, ProviderId, RayPolicy, RemovalCause, Timestamp, WorkloadId, WorkloadPolicy,
};
use ostler_planner::Memory;
use ostler_provider::fake::{self, FakeCloud};
use std::collections::{BTreeMap, BTreeSet};

/// The time at which every scenario starts. It is far from zero, so that a scenario can set Ostler's clock back.
pub const START: Timestamp = Timestamp(1_000_000_000);

/// The state of everything outside the Ostler process.
#[derive(Debug)]
pub struct Environment {
    /// The simulated time. Ostler's own clock may be skewed against it.
    pub now: Timestamp,
    pub workloads: BTreeMap<WorkloadId, WorkloadEnv>,
    pub totals: RunTotals,
    /// When the last injected fault ended or will end. Liveness checks wait until after this time.
    pub faults_until: Timestamp,
    /// When the simulated operator undoes all manual actions, or `None` if there have been none.
    pub(crate) operator_actions_until: Option<Timestamp>,
    /// Until when some cluster is unreachable or reports invalid nodes.
    pub bad_observations_until: Timestamp,
    pub(crate) clouds: BTreeMap<ProviderId, FakeCloud>,
    /// Machines of another Ostler installation that appear in each provider's listing, with the same tags.
    pub(crate) neighbours: BTreeMap<ProviderId, Vec<CloudInstance>>,
    /// The state of simulated operator mistakes, such as connecting Ostler to the wrong cluster.
    pub(crate) mistakes: Mistakes,
    /// The providers' current prices.
    pub(crate) market: Market,
    pub(crate) store: SimStore,
    /// Until when the launches of an offering are refused, and with which error.
    pub(crate) refused_launches: BTreeMap<(WorkloadId, OfferingId), (Timestamp, FailureClass)>,
    /// Until when the listings of each provider fail.
    pub(crate) outage_until: BTreeMap<ProviderId, Timestamp>,
    /// Until when each provider lists all of its machines as strays: machines with the workload's tags, but outside of
    /// the configured groups or locations.
    pub(crate) strays_until: BTreeMap<ProviderId, Timestamp>,
    /// The pools that their providers report as run by another autoscaler.
    pub(crate) suspended: BTreeMap<(WorkloadId, PoolName), Suspension>,
    /// The providers that declare that their listings may be incomplete.
    pub(crate) providers_omitting_machines: BTreeSet<ProviderId>,
    /// The machines that Ostler has terminated, each with the cause.
    pub(crate) terminated: BTreeMap<CloudId, RemovalCause>,
    /// Offerings whose machines appear in no listing, as when their provider is removed from the configuration.
    pub hidden_offerings: BTreeSet<OfferingId>,
    /// Whether to measure the utilization of machines, which slows the run down.
    pub measures_utilization: bool,
    /// Incremented when machines, records or suspensions change, so that checks can skip an unchanged state.
    pub(crate) changes: u64,
    /// The [`FakeCloud::version`] of each cloud at the last [`Self::refresh_machines`].
    cloud_versions: Vec<(u64, usize)>,
}

/// A period in which another autoscaler runs a pool. It ends with the first listing after `until`.
#[derive(Debug, Clone)]
pub(crate) struct Suspension {
    pub(crate) provider: ProviderId,
    pub(crate) until: Timestamp,
}

/// The part of the environment that belongs to one workload: its configuration, cluster, machines and stored state.
#[derive(Debug, Clone)]
pub struct WorkloadEnv {
    /// The current configuration.
    pub setup: WorkloadSetup,
    /// Offerings of pools that were removed or renamed. Their machines still count toward limits.
    pub(crate) removed_offerings: Vec<Offering>,
    /// Whether the store was ever lost or restored from a backup. Ostler may then not know the size and price of
    /// removed offerings.
    pub(crate) has_lost_a_store: bool,
    /// The policy to restore, while an operator has changed it to stop drains.
    pub(crate) original_policy: Option<WorkloadPolicy>,
    /// The pools or offerings that the scenario's `outdate` events have named so far, with one entry per event. Each
    /// such event changes the launch configuration, so that the existing machines are due for replacement.
    pub(crate) outdated: Vec<PoolRef>,
    /// How the machines of each offering behave.
    pub behaviours: BTreeMap<OfferingId, MachineBehaviour>,
    pub cluster: AnyCluster,
    /// A decoded copy of the instance records in the store.
    pub records: BTreeMap<InstanceId, Instance>,
    /// A decoded copy of the planner state in the store.
    pub memory: Memory,
    /// The machines that really exist, whether or not their provider lists them.
    pub machines: Vec<CloudInstance>,
    /// The position of each offering in `setup`, which may have thousands. Stale until [`Self::apply_config`] runs.
    offering_indexes: BTreeMap<OfferingId, usize>,
    /// The number of launch calls for each offering, including refused ones.
    pub launch_calls: BTreeMap<OfferingId, u32>,
    /// When the configuration last changed.
    pub reconfigured_at: Timestamp,
    /// The launches that had no outcome yet at `reconfigured_at`, as record id and attempt number. Timestamps alone
    /// cannot identify them if Ostler's clock was set back.
    pub(crate) launches_before_reconfiguration: BTreeSet<(InstanceId, u32)>,
    /// The total hourly price of `machines`.
    pub price: Price,
    /// The used capacity of `machines`, in thousandths of a machine.
    in_use: u64,
    /// For each machine id, the instance record that last contained it. A cache for
    /// [`record_of`](crate::check::record_of).
    pub(crate) owners: BTreeMap<CloudId, InstanceId>,
}

/// Running totals over a run, from which the [`Score`](crate::Score) is computed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RunTotals {
    /// The summed lifetimes of all machines, in milliseconds.
    pub machine_ms: u64,
    /// The cost of all machines, as hourly price in millionths times milliseconds.
    pub cost_ms: u128,
    /// A lower bound on the cost of the Kubernetes clusters, in the unit of `cost_ms`: the cheapest fractions of
    /// machines that have the resources of the running pods.
    pub floor_ms: u128,
    /// The cost of the Kubernetes clusters by category, in the unit of `cost_ms`.
    pub spending_ms: Spending<u128>,
    /// The number of machines launched.
    pub machines: u64,
    /// The used capacity, as thousandths of a machine times milliseconds.
    pub used_capacity_ms: u64,
}

impl WorkloadEnv {
    fn new(scenario: &Scenario, config: &ostler_config::WorkloadConfig) -> Self {
        let mut offerings: Vec<Offering> =
            config.offerings.iter().map(|config| config.offering.clone()).collect();
        let mut policy = config.policy.clone();

        // A Ray workload needs a head pool. The simulated head exists from the start, so that pool launches nothing.
        if let WorkloadPolicy::Ray(RayPolicy { head_pool: head @ None, .. }) = &mut policy.workload {
            *head = Some(OfferingId::from("head"));
            let provider = scenario.providers.keys().next().cloned();
            offerings.insert(0, head_offering(&config.id, provider.unwrap_or_else(|| ProviderId::from(""))));
        }

        let behaviours =
            scenario.machine_behaviours.iter().filter(|((workload, _), _)| *workload == config.id);
        Self {
            offering_indexes: BTreeMap::new(),
            cluster: AnyCluster::new(config, scenario),
            setup: WorkloadSetup {
                workload: config.id.clone(),
                policy,
                offerings,
                sources: Default::default(),
            },
            removed_offerings: Vec::new(),
            has_lost_a_store: false,
            original_policy: None,
            outdated: Vec::new(),
            behaviours: behaviours
                .map(|((_, offering), behaviour)| (offering.clone(), behaviour.clone()))
                .collect(),
            records: BTreeMap::new(),
            memory: Memory::default(),
            machines: Vec::new(),
            launch_calls: BTreeMap::new(),
            reconfigured_at: START,
            launches_before_reconfiguration: BTreeSet::new(),
            price: Price::ZERO,
            in_use: 0,
            owners: BTreeMap::new(),
        }
    }

    /// The record id and attempt of each launch that has been requested and has no outcome yet.
    pub(crate) fn open_launches(&self) -> BTreeSet<(InstanceId, u32)> {
        let requested = self.records.values().filter(|record| record.state().name() == StateName::Requested);
        requested.map(|record| (record.id().clone(), record.attempt())).collect()
    }

    /// The instance records that are not in a terminal state, and whose machine does not exist.
    pub(crate) fn records_without_machine(&self) -> impl Iterator<Item = &Instance> {
        self.records.values().filter(|record| {
            let cloud_id = record.state().cloud_id();
            !record.state().name().is_final()
                && !self.machines.iter().any(|machine| Some(&machine.id) == cloud_id)
        })
    }

    /// Finds an offering in the current configuration.
    pub fn offering(&self, id: &OfferingId) -> Option<&Offering> {
        // Try the cached position first, then fall back to a linear search.
        let cached = self.offering_indexes.get(id).and_then(|&index| self.setup.offerings.get(index));
        cached.into_iter().chain(&self.setup.offerings).find(|offering| offering.id == *id)
    }

    /// The machines that exist and are not stopping.
    pub fn live_machines(&self) -> impl Iterator<Item = &CloudInstance> {
        self.machines.iter().filter(|machine| machine.phase != CloudPhase::Stopping)
    }

    /// Updates the cluster and the cached values after a change of `setup` or of the machine behaviours.
    pub fn apply_config(&mut self) {
        // Reversed, so that the first offering wins if an id occurs twice.
        let offerings = self.setup.offerings.iter().enumerate().rev();
        self.offering_indexes = offerings.map(|(index, offering)| (offering.id.clone(), index)).collect();
        self.cluster.configure(&self.setup, &self.behaviours);
        self.update_price();
    }

    fn update_price(&mut self) {
        self.price = self.machines.iter().map(|machine| self.offering_price(&machine.offering)).sum();
    }

    /// The hourly price of a configured or removed offering, or zero for an unknown one.
    fn offering_price(&self, id: &OfferingId) -> Price {
        let offering =
            self.offering(id).or_else(|| self.removed_offerings.iter().find(|offering| offering.id == *id));
        offering.map_or(Price::ZERO, |offering| offering.price)
    }
}

impl Environment {
    /// Builds the environment as it is at [`START`].
    pub fn new(scenario: &Scenario) -> Self {
        let mut clouds = BTreeMap::new();
        for (id, config) in &scenario.providers {
            let timings = fake::Latencies {
                appears_in: config.appears,
                boots_in: config.boots,
                stops_in: config.stops,
            };
            let mut cloud = FakeCloud::new("sim", timings);
            if config.renames {
                cloud.rename_machines();
            }
            clouds.insert(id.clone(), cloud);
        }

        let incomplete = scenario.providers.iter().filter(|(_, cloud)| cloud.may_omit_machines);
        let mut env = Self {
            now: START,
            workloads: scenario
                .workloads
                .iter()
                .map(|config| (config.id.clone(), WorkloadEnv::new(scenario, config)))
                .collect(),
            totals: RunTotals::default(),
            faults_until: START,
            operator_actions_until: None,
            bad_observations_until: START,
            clouds,
            neighbours: BTreeMap::new(),
            mistakes: Mistakes::new(scenario),
            market: Market::new(scenario),
            store: SimStore::default(),
            refused_launches: BTreeMap::new(),
            outage_until: BTreeMap::new(),
            strays_until: BTreeMap::new(),
            suspended: BTreeMap::new(),
            providers_omitting_machines: incomplete.map(|(id, _)| id.clone()).collect(),
            terminated: BTreeMap::new(),
            hidden_offerings: BTreeSet::new(),
            measures_utilization: false,
            changes: 0,
            cloud_versions: Vec::new(),
        };
        env.configure_for_mistakes();
        for workload_env in env.workloads.values_mut() {
            workload_env.apply_config();
        }
        env.advance(START);
        env.inherit_machines(scenario);
        env
    }

    /// Makes an independent copy, with its own store.
    pub(crate) fn fork(&self) -> Self {
        Self {
            workloads: self.workloads.clone(),
            clouds: self.clouds.clone(),
            neighbours: self.neighbours.clone(),
            mistakes: self.mistakes.clone(),
            market: self.market.clone(),
            store: self.store.fork(),
            refused_launches: self.refused_launches.clone(),
            outage_until: self.outage_until.clone(),
            strays_until: self.strays_until.clone(),
            suspended: self.suspended.clone(),
            providers_omitting_machines: self.providers_omitting_machines.clone(),
            terminated: self.terminated.clone(),
            hidden_offerings: self.hidden_offerings.clone(),
            cloud_versions: self.cloud_versions.clone(),
            ..*self
        }
    }

    /// The configuration of each workload, in the form that the engine takes.
    pub fn setups(&self) -> Vec<WorkloadSetup> {
        self.workloads.values().map(|workload_env| workload_env.setup.clone()).collect()
    }

    pub(crate) fn kube_clusters(&mut self) -> impl Iterator<Item = &mut SimKube> {
        self.workloads.values_mut().filter_map(|workload_env| workload_env.cluster.kube_mut())
    }

    pub(crate) fn polars_workloads(&self) -> Vec<WorkloadId> {
        let polars = self
            .workloads
            .iter()
            .filter(|(_, workload_env)| matches!(workload_env.cluster, AnyCluster::Polars(_)));
        polars.map(|(id, _)| id.clone()).collect()
    }

    /// Every machine that exists, whether or not its provider lists it.
    pub fn machines(&self) -> impl Iterator<Item = &CloudInstance> {
        self.workloads.values().flat_map(|workload_env| &workload_env.machines)
    }

    /// The number of machines of each offering, without those that are stopping.
    pub fn fleet(&self) -> BTreeMap<OfferingId, u32> {
        let mut fleet = BTreeMap::new();
        for machine in self.workloads.values().flat_map(WorkloadEnv::live_machines) {
            *fleet.entry(machine.offering.clone()).or_default() += 1;
        }
        fleet
    }

    /// Advances the time to `now`, and adds the elapsed time to the running totals.
    pub fn advance(&mut self, now: Timestamp) {
        let elapsed_ms = now.since(self.now).0;
        if elapsed_ms > 0 {
            self.accumulate_totals(elapsed_ms);
        }
        self.now = self.now.max(now);

        // A launch that the provider has queued may produce its machine now.
        let mut launched = 0;
        for cloud in self.clouds.values_mut().filter(|cloud| cloud.now() < now) {
            let before = cloud.launched_count();
            cloud.set_now(now);
            launched += cloud.launched_count() - before;
        }
        if launched > 0 {
            self.totals.machines += launched as u64;
            self.refresh_machines();
        }
    }

    fn accumulate_totals(&mut self, elapsed_ms: u64) {
        let cost = |hourly_price: u64| u128::from(hourly_price) * u128::from(elapsed_ms);
        for workload_env in self.workloads.values() {
            self.totals.machine_ms += elapsed_ms * workload_env.machines.len() as u64;
            self.totals.cost_ms += cost(workload_env.price.0);
            if let Some(cluster) = workload_env.cluster.kube() {
                self.totals.floor_ms += cost(cluster.floor().0);
                let spending = cluster.spending(workload_env.price);
                self.totals.spending_ms =
                    self.totals.spending_ms.zip_with(spending, |sum, price| sum + cost(price));
            }
            self.totals.used_capacity_ms += elapsed_ms * workload_env.in_use;
        }
    }

    /// Runs one step of every cluster: nodes join, controllers create pods, and schedulers place work.
    pub fn step_clusters(&mut self) {
        self.refresh_machines();
        for workload_env in self.workloads.values_mut() {
            workload_env.cluster.advance(
                self.now,
                &self.mistakes.joining_machines(&workload_env.machines),
                &self.terminated,
            );
            if self.measures_utilization {
                workload_env.in_use = workload_env.cluster.in_use();
            }
        }
    }

    /// Rebuilds each workload's list of machines, if any cloud has changed.
    pub(crate) fn refresh_machines(&mut self) {
        let versions = self.clouds.values().map(FakeCloud::version);
        if versions.clone().eq(self.cloud_versions.iter().copied()) {
            return;
        }
        self.cloud_versions = versions.collect();
        self.changes += 1;

        for workload_env in self.workloads.values_mut() {
            workload_env.machines.clear();
        }
        for (provider, cloud) in &self.clouds {
            for machine in cloud.existing() {
                if let Some(workload_env) = self.workloads.get_mut(&machine.workload) {
                    workload_env.machines.push(qualify_machine(provider, machine));
                }
            }
        }
        for workload_env in self.workloads.values_mut() {
            workload_env.update_price();
        }
    }
}

/// The offering of a Ray head pool that launches nothing, because its maximum is zero.
fn head_offering(workload: &WorkloadId, provider: ProviderId) -> Offering {
    Offering::from_plain_pool(Pool::new(PoolName::from("head"), workload.clone(), provider))
}

/// Gives a machine of a fake cloud its [`qualified_id`], and clears its address.
fn qualify_machine(provider: &ProviderId, machine: CloudInstance) -> CloudInstance {
    CloudInstance { id: qualified_id(provider, &machine.id), address: String::new(), ..machine }
}

pub(crate) fn qualify_machines(provider: &ProviderId, machines: Vec<CloudInstance>) -> Vec<CloudInstance> {
    machines.into_iter().map(|machine| qualify_machine(provider, machine)).collect()
}

/// Returns `PROVIDER/ID`. The ids that a fake cloud assigns are unique only within that cloud.
pub(crate) fn qualified_id(provider: &ProviderId, id: &CloudId) -> CloudId {
    CloudId::new([provider.as_str(), id.as_str()].join("/"))
}

/// Splits a [`qualified_id`] into the provider and the provider's own id of the machine.
pub(crate) fn split_qualified_id(id: &CloudId) -> Option<(ProviderId, CloudId)> {
    let (provider, local_id) = id.as_str().split_once('/')?;
    Some((ProviderId::from(provider), CloudId::from(local_id)))
}

/// Formats a time as the seconds since [`START`], such as `12.500 s`.
pub(crate) fn format_elapsed(at: Timestamp) -> String {
    let Millis(ms) = at.since(START);
    format!("{}.{:03} s", ms / 1000, ms % 1000)
}
