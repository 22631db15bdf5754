//! All that is outside of Ostler, and outlives it: the clock, the clouds, the clusters, the store, and the
//! configuration. Nothing in here knows how Ostler decides.

use crate::cluster::AnyCluster;
use crate::kube::{Spending, VirtualKube};
use crate::mistakes::Mistakes;
use crate::prices::Market;
use crate::store::Stores;
use ostler_config::scenario::{Habits, Scenario};
use ostler_engine::Setup;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, FailureClass, InstanceId, Millis, Offering, OfferingId,
    Pool, PoolName, PoolRef, Price, ProviderId, RayPolicy, Timestamp, WorkloadId, WorkloadPolicy,
};
use ostler_planner::Memory;
use ostler_provider::fake::{self, FakeCloud};
use std::collections::{BTreeMap, BTreeSet};

/// The time at which every scenario starts. Clocks can be set back from here.
pub const START: Timestamp = Timestamp(1_000_000_000);

/// The world at one moment.
#[derive(Debug)]
pub struct World {
    /// The moment.
    pub now: Timestamp,
    /// What is scaled.
    pub sites: BTreeMap<WorkloadId, Site>,
    /// What is counted for the score.
    pub tally: Tally,
    /// When something last went wrong, or a fault that lasts ends.
    pub troubled_until: Timestamp,
    /// When the actions of operators are taken back, if there were any.
    pub(crate) operated_until: Option<Timestamp>,
    /// Until when a cluster shows no nodes, or nodes that make no sense.
    pub odd_until: Timestamp,
    pub(crate) clouds: BTreeMap<ProviderId, FakeCloud>,
    /// Machines of another Ostler that the clouds list too, with the same tags.
    pub(crate) neighbours: BTreeMap<ProviderId, Vec<CloudInstance>>,
    pub(crate) mistakes: Mistakes,
    pub(crate) market: Market,
    pub(crate) stores: Stores,
    pub(crate) refusing: BTreeMap<(WorkloadId, OfferingId), (Timestamp, FailureClass)>,
    pub(crate) unlisted: BTreeMap<ProviderId, Timestamp>,
    /// Until when each provider lists all of its machines as strays.
    pub(crate) straying: BTreeMap<ProviderId, Timestamp>,
    /// The pools that their providers report as run by another autoscaler.
    pub(crate) suspended: BTreeMap<(WorkloadId, PoolName), Suspension>,
    /// The providers whose listings Ostler knows may be incomplete.
    pub(crate) omitting: BTreeSet<ProviderId>,
    /// Why Ostler ended machines.
    pub(crate) ended: BTreeMap<CloudId, EndCause>,
    /// Pools whose provider has left the configuration: nobody lists their machines.
    pub hidden: BTreeSet<OfferingId>,
    /// Measure how much of the machines is in use? That takes some time.
    pub measure_use: bool,
    /// Counts changes of machines and records.
    pub(crate) changes: u64,
    /// What the clouds were like when machines were last looked at.
    seen: Vec<(u64, usize)>,
}

/// A pool is suspended until the first listing after `until`.
#[derive(Debug, Clone)]
pub(crate) struct Suspension {
    pub(crate) provider: ProviderId,
    pub(crate) until: Timestamp,
}

/// A workload and what is known of it outside of Ostler's memory.
#[derive(Debug, Clone)]
pub struct Site {
    /// The configuration as it is now.
    pub setup: Setup,
    /// Pools that were removed or renamed. Their machines still count toward limits.
    pub(crate) removed_pools: Vec<Offering>,
    /// A store was lost or replaced by an old copy, so Ostler may not know what the removed pools were like.
    pub(crate) has_lost_a_store: bool,
    /// The policy before an operator changed it to stop drains.
    pub(crate) usual_policy: Option<WorkloadPolicy>,
    /// The pools and offerings that events have outdated, once for each time.
    pub(crate) outdated: Vec<PoolRef>,
    /// How machines of its pools behave.
    pub habits: BTreeMap<OfferingId, Habits>,
    pub cluster: AnyCluster,
    /// Records as the store has them.
    pub records: BTreeMap<InstanceId, Instance>,
    /// What Ostler remembers, as the store has it.
    pub memory: Memory,
    /// The truth: its machines, listed or not.
    pub machines: Vec<CloudInstance>,
    /// Where each pool was in `setup` when it was last configured. There may be thousands.
    places: BTreeMap<OfferingId, usize>,
    /// Launches that were asked for, refused ones too.
    pub asked: BTreeMap<OfferingId, u32>,
    /// When its configuration last changed.
    pub reconfigured_at: Timestamp,
    /// The records and attempts that had been requested by then. Their times do not show that if the clock was set back.
    pub(crate) launches_before_reconfiguration: BTreeSet<(InstanceId, u32)>,
    /// What its machines cost for an hour.
    pub price: Price,
    /// How much of them is in use, in thousandths of a machine.
    in_use: u64,
    /// The record of each machine, as far as it is known: [`record_of`](crate::check) looks here first.
    pub(crate) owners: BTreeMap<CloudId, InstanceId>,
}

/// What is counted for the score.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Tally {
    /// Milliseconds of machines that existed, added up.
    pub machine_ms: u64,
    /// What they cost, in millionths for an hour times milliseconds.
    pub cost_ms: u128,
    /// The floor of the Kubernetes clusters, in the same unit.
    pub floor_ms: u128,
    /// Where the money for them went, in the same unit.
    pub spending_ms: Spending<u128>,
    /// Machines that were made.
    pub machines: u64,
    /// Thousandths of machines that were in use, times milliseconds.
    pub used: u64,
}

impl Site {
    /// The records whose launch has been requested and not answered, each with its attempt.
    pub(crate) fn open_launches(&self) -> BTreeSet<(InstanceId, u32)> {
        let requested = self.records.values().filter(|record| record.state().name() == StateName::Requested);
        requested.map(|record| (record.id().clone(), record.attempt())).collect()
    }

    /// A pool of the present configuration.
    pub fn pool(&self, id: &OfferingId) -> Option<&Offering> {
        let expected = self.places.get(id).and_then(|&place| self.setup.offerings.get(place));
        expected.into_iter().chain(&self.setup.offerings).find(|offering| offering.id == *id)
    }

    /// Machines that exist and do not stop.
    pub fn live_machines(&self) -> impl Iterator<Item = &CloudInstance> {
        self.machines.iter().filter(|machine| machine.phase != CloudPhase::Stopping)
    }

    /// The cluster gets to know the present configuration.
    pub fn configured(&mut self) {
        self.places = self
            .setup
            .offerings
            .iter()
            .enumerate()
            .rev()
            .map(|(n, offering)| (offering.id.clone(), n))
            .collect();
        self.cluster.configure(&self.setup, &self.habits);
        self.add_prices();
    }

    fn add_prices(&mut self) {
        let pool =
            |id: &OfferingId| self.pool(id).or_else(|| self.removed_pools.iter().find(|pool| pool.id == *id));
        let price = |machine: &CloudInstance| pool(&machine.pool).map_or(Price::ZERO, |pool| pool.price);
        self.price = self.machines.iter().map(price).sum();
    }
}

impl World {
    /// The world at its start.
    pub fn new(scenario: &Scenario) -> Self {
        let clouds = scenario.providers.iter().map(|(id, cloud)| {
            let habits =
                fake::Habits { appears_in: cloud.appears, boots_in: cloud.boots, stops_in: cloud.stops };
            let mut fake = FakeCloud::new("sim", habits);
            if cloud.renames {
                fake.rename_machines();
            }
            (id.clone(), fake)
        });
        let omitting = scenario.providers.iter().filter(|(_, cloud)| cloud.may_omit_machines);
        let mut world = Self {
            now: START,
            sites: scenario
                .workloads
                .iter()
                .map(|config| (config.id.clone(), site(scenario, config)))
                .collect(),
            tally: Tally::default(),
            troubled_until: START,
            operated_until: None,
            odd_until: START,
            clouds: clouds.collect(),
            neighbours: BTreeMap::new(),
            mistakes: Mistakes::of(scenario),
            market: Market::of(scenario),
            stores: Stores::default(),
            refusing: BTreeMap::new(),
            unlisted: BTreeMap::new(),
            straying: BTreeMap::new(),
            suspended: BTreeMap::new(),
            omitting: omitting.map(|(id, _)| id.clone()).collect(),
            ended: BTreeMap::new(),
            hidden: BTreeSet::new(),
            measure_use: false,
            changes: 0,
            seen: Vec::new(),
        };
        world.configure_for_mistakes();
        world.sites.values_mut().for_each(Site::configured);
        world.advance(START);
        world.inherit_machines(scenario);
        world
    }

    /// The same world a second time.
    pub(crate) fn fork(&self) -> Self {
        Self {
            sites: self.sites.clone(),
            clouds: self.clouds.clone(),
            neighbours: self.neighbours.clone(),
            mistakes: self.mistakes.clone(),
            market: self.market.clone(),
            stores: self.stores.fork(),
            refusing: self.refusing.clone(),
            unlisted: self.unlisted.clone(),
            straying: self.straying.clone(),
            suspended: self.suspended.clone(),
            omitting: self.omitting.clone(),
            ended: self.ended.clone(),
            hidden: self.hidden.clone(),
            seen: self.seen.clone(),
            ..*self
        }
    }

    /// The configuration as the engine reads it.
    pub fn setups(&self) -> Vec<Setup> {
        self.sites.values().map(|site| site.setup.clone()).collect()
    }

    pub(crate) fn kube_clusters(&mut self) -> impl Iterator<Item = &mut VirtualKube> {
        self.sites.values_mut().filter_map(|site| site.cluster.kube_mut())
    }

    /// Every machine that exists, listed or not.
    pub fn machines(&self) -> impl Iterator<Item = &CloudInstance> {
        self.sites.values().flat_map(|site| &site.machines)
    }

    /// How many machines each pool or offering has that do not stop.
    pub fn fleet(&self) -> BTreeMap<OfferingId, u32> {
        let mut fleet = BTreeMap::new();
        for machine in self.sites.values().flat_map(Site::live_machines) {
            *fleet.entry(machine.pool.clone()).or_default() += 1;
        }
        fleet
    }

    /// Moves time forward.
    pub fn advance(&mut self, now: Timestamp) {
        let span = now.since(self.now).0;
        if span > 0 {
            for site in self.sites.values() {
                self.tally.machine_ms += span * site.machines.len() as u64;
                self.tally.cost_ms += u128::from(site.price.0) * u128::from(span);
                let floor = site.cluster.kube().map_or(Price::ZERO, VirtualKube::floor);
                self.tally.floor_ms += u128::from(floor.0) * u128::from(span);
                if let Some(spending) = site.cluster.kube().map(|cluster| cluster.spending(site.price)) {
                    let add = |sum: u128, price: u64| sum + u128::from(price) * u128::from(span);
                    self.tally.spending_ms = self.tally.spending_ms.with(spending, add);
                }
                self.tally.used += span * site.in_use;
            }
        }
        self.now = self.now.max(now);

        // Open launches may become machines.
        let mut launched = 0;
        for cloud in self.clouds.values_mut().filter(|cloud| cloud.now() < now) {
            let before = cloud.launched();
            cloud.set_now(now);
            launched += cloud.launched() - before;
        }
        if launched > 0 {
            self.tally.machines += launched as u64;
            self.look_around();
        }
    }

    /// Lets happen in the clusters what is due: controllers make pods, schedulers place them.
    pub fn turn(&mut self) {
        self.look_around();
        for site in self.sites.values_mut() {
            site.cluster.advance(self.now, &self.mistakes.joining(&site.machines), &self.ended);
            if self.measure_use {
                site.in_use = site.cluster.in_use();
            }
        }
    }

    /// Learns the truth about machines again, after something was done to a cloud.
    pub(crate) fn look_around(&mut self) {
        let versions = self.clouds.values().map(FakeCloud::version);
        if versions.clone().eq(self.seen.iter().copied()) {
            return;
        }
        self.seen = versions.collect();
        self.changes += 1;
        self.sites.values_mut().for_each(|site| site.machines.clear());
        for (provider, cloud) in &self.clouds {
            for machine in cloud.existing() {
                if let Some(site) = self.sites.get_mut(&machine.workload) {
                    site.machines.push(named(provider, machine));
                }
            }
        }
        self.sites.values_mut().for_each(Site::add_prices);
    }
}

fn site(scenario: &Scenario, config: &ostler_config::WorkloadConfig) -> Site {
    let mut offerings: Vec<Offering> = config.offerings.iter().map(|one| one.offering.clone()).collect();
    let mut policy = config.policy.clone();
    if let WorkloadPolicy::Ray(RayPolicy { head_pool: head @ None, .. }) = &mut policy.workload {
        // The head is there from the beginning, and nothing is launched of its pool.
        *head = Some(OfferingId::from("head"));
        let provider = scenario.providers.keys().next().cloned();
        offerings.insert(0, head_pool(&config.id, provider.unwrap_or_else(|| ProviderId::from(""))));
    }
    let habits = scenario.habits.iter().filter(|((workload, _), _)| *workload == config.id);
    let setup = Setup { workload: config.id.clone(), policy, offerings };
    Site {
        places: BTreeMap::new(),
        cluster: AnyCluster::new(config, scenario),
        setup,
        removed_pools: Vec::new(),
        has_lost_a_store: false,
        usual_policy: None,
        outdated: Vec::new(),
        habits: habits.map(|((_, offering), habits)| (offering.clone(), habits.clone())).collect(),
        records: BTreeMap::new(),
        memory: Memory::default(),
        machines: Vec::new(),
        asked: BTreeMap::new(),
        reconfigured_at: START,
        launches_before_reconfiguration: BTreeSet::new(),
        price: Price::ZERO,
        in_use: 0,
        owners: BTreeMap::new(),
    }
}

fn head_pool(workload: &WorkloadId, provider: ProviderId) -> Offering {
    Offering::only_one_of(Pool::new(PoolName::from("head"), workload.clone(), provider))
}

/// Ids of the fake cloud are unique within one cloud; ours say which.
fn named(provider: &ProviderId, machine: CloudInstance) -> CloudInstance {
    CloudInstance { id: named_id(provider, &machine.id), address: String::new(), ..machine }
}

pub(crate) fn named_id(provider: &ProviderId, id: &CloudId) -> CloudId {
    CloudId::new([provider.as_str(), id.as_str()].join("/"))
}

pub(crate) fn named_all(provider: &ProviderId, machines: Vec<CloudInstance>) -> Vec<CloudInstance> {
    machines.into_iter().map(|machine| named(provider, machine)).collect()
}

/// The cloud of an id of ours, and what it calls the machine.
pub(crate) fn split(id: &CloudId) -> Option<(ProviderId, CloudId)> {
    let (provider, rest) = id.as_str().split_once('/')?;
    Some((ProviderId::from(provider), CloudId::from(rest)))
}

/// A length of time as people read it in a trace.
pub(crate) fn seconds(at: Timestamp) -> String {
    let Millis(ms) = at.since(START);
    format!("{}.{:03} s", ms / 1000, ms % 1000)
}
