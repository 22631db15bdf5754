//! A test harness with a single simulated Kubernetes cluster, which a test can inspect and change at any time.

use ostler_config::scenario::{MachineBehaviour, SurvivingRecords, load_scenario};
use ostler_lifecycle::StateName;
use ostler_model::kube::{KubePolicy, PODS};
use ostler_model::{
    Millis, NodeId, Offering, Policy, Pool, PoolName, Price, ProviderId, Quantity, Resources, Timeouts,
    Timestamp, WorkloadId, WorkloadPolicy,
};
use ostler_planner::{Plan, Vocabulary};
use ostler_sim::cluster::AnyCluster;
use ostler_sim::kube::{App, SimKube};
use ostler_sim::{Simulation, WorkloadEnv};
use std::path::Path;
use std::sync::Arc;

/// The cluster and its Ostler.
#[derive(Debug)]
pub(crate) struct KubeWorld {
    /// How it is scaled.
    pub(crate) policy: Policy,
    pub(crate) offerings: Vec<Offering>,
    /// The world around it.
    pub(crate) simulation: Simulation,
}

/// Calls take no time, and each look is followed by a pass.
const SCENARIO: &str = "
workloads: {prod: {kind: kubernetes, pools: {}}}
providers: {cloud: {appears: 0s, boots: 0s, stops: 0s}}
speed: {poll: 5s, call: 0s, restart: 0s}
";
const STEP: Millis = Millis::secs(5);

impl KubeWorld {
    /// An empty cluster with patient defaults made quick: what takes ten minutes takes one.
    pub(crate) fn new() -> Self {
        let kube = KubePolicy {
            unneeded: Millis::secs(60),
            empty: None,
            unready: Millis::secs(120),
            delay_after_add: Millis::secs(30),
            delay_after_failure: Millis::secs(60),
            ..KubePolicy::default()
        };
        let policy = Policy {
            workload: WorkloadPolicy::Kubernetes(Box::new(kube)),
            upscaling_speed_percent: u32::MAX,
            max_concurrent_launches: 1000,
            launch_backoff: Millis::secs(60),
            launch_backoff_max: Millis::secs(1800),
            drain_grace: Millis::secs(120),
            timeouts: Timeouts {
                request: Millis::secs(120),
                allocate: Millis::secs(300),
                ..Timeouts::default()
            },
            ..Policy::default()
        };
        let scenario = load_scenario(SCENARIO, Path::new("bench.yaml")).expect("the scenario is in order");
        let mut simulation = Simulation::new(scenario);
        simulation.notes = Some(Vec::new());
        // Many tests are about pods that have to wait.
        simulation.disable_check("neglected");
        Self { policy, offerings: Vec::new(), simulation }
    }

    /// How a machine behaves unless something else is said.
    pub(crate) fn usual() -> MachineBehaviour {
        MachineBehaviour { boot: Millis::secs(60), ..MachineBehaviour::default() }
    }

    /// The knobs about Kubernetes.
    pub(crate) fn kube(&mut self) -> &mut KubePolicy {
        let WorkloadPolicy::Kubernetes(kube) = &mut self.policy.workload else {
            panic!("it is a Kubernetes cluster")
        };
        kube
    }

    /// Adds a pool of nodes with `cpu` cores and `memory` GiB that cost `price` thousandths.
    pub(crate) fn pool(&mut self, id: &str, cpu: i64, memory: i64, price: u64, max: u32) -> &mut Offering {
        let resources: Resources = [
            ("cpu", Quantity::units(cpu)),
            ("memory", Quantity::units(memory << 30)),
            (PODS, Quantity::units(110)),
        ]
        .into_iter()
        .collect();
        self.habits(id, Self::usual());
        self.offerings.push(Offering {
            resources,
            max,
            price: Price(price * 1000),
            node: Some(Default::default()),
            ..Offering::from_plain_pool(Pool::new(PoolName::new(id), workload(), ProviderId::new("cloud")))
        });
        self.offerings.last_mut().expect("it was just added")
    }

    /// Machines of a pool behave so from now on.
    pub(crate) fn habits(&mut self, pool: &str, habits: MachineBehaviour) {
        self.site_mut().behaviours.insert(pool.into(), habits);
    }

    /// Adds an app, or changes it.
    pub(crate) fn app(&mut self, name: &str, app: App) {
        self.cluster_mut().apps.insert(name.into(), app);
    }

    /// Changes how many pods of an app there are to be.
    pub(crate) fn scale(&mut self, name: &str, replicas: usize) {
        self.cluster_mut().apps.get_mut(name).expect("the app is there").replicas = replicas;
    }

    /// Lets time pass.
    ///
    /// # Panics
    /// If a promise does not hold.
    pub(crate) fn run(&mut self, span: Millis) {
        self.configure();
        let end = self.simulation.env.now + span;
        if let Err(broken) = self.simulation.run_until(end) {
            panic!("{broken}\n{}", self.picture());
        }
    }

    /// Lets time pass until something holds.
    ///
    /// # Panics
    /// As [`run`](Self::run), and if it does not hold within `patience`.
    pub(crate) fn until(&mut self, what: &str, patience: Millis, holds: impl Fn(&Self) -> bool) {
        let end = self.now() + patience;
        while !holds(self) {
            assert!(self.now() < end, "{what}: not within {patience}\n{}", self.picture());
            self.run(STEP);
        }
    }

    /// Ostler reads its configuration if that has changed.
    fn configure(&mut self) {
        let (policy, offerings) = (self.policy.clone(), self.offerings.clone());
        let site = self.site_mut();
        let changed = site.setup.policy != policy || site.setup.offerings != offerings;
        (site.setup.policy, site.setup.offerings) = (policy, offerings);
        site.apply_config();
        if changed {
            self.simulation.reload_config();
        }
    }

    /// Ostler is killed and started again.
    pub(crate) fn crash(&mut self) {
        self.simulation.kill(SurvivingRecords::All);
    }

    /// The same, and its store is lost.
    pub(crate) fn lose_store(&mut self) {
        self.simulation.kill(SurvivingRecords::Nothing);
    }

    /// The moment.
    pub(crate) fn now(&self) -> Timestamp {
        self.simulation.env.now
    }

    /// The workload, its machines and its records.
    pub(crate) fn site(&self) -> &WorkloadEnv {
        &self.simulation.env.workloads[&workload()]
    }

    fn site_mut(&mut self) -> &mut WorkloadEnv {
        self.simulation.env.workloads.get_mut(&workload()).expect("the workload is there")
    }

    /// Pods, controllers, scheduler.
    pub(crate) fn cluster(&self) -> &SimKube {
        match &self.site().cluster {
            AnyCluster::Kube(cluster) => cluster,
            other => panic!("{other:?}"),
        }
    }

    /// The same, to change it.
    pub(crate) fn cluster_mut(&mut self) -> &mut SimKube {
        match &mut self.site_mut().cluster {
            AnyCluster::Kube(cluster) => {
                cluster.mark_changed();
                cluster
            }
            other => panic!("{other:?}"),
        }
    }

    /// Machines that were ever made.
    pub(crate) fn made(&self) -> u64 {
        self.simulation.env.totals.machines
    }

    /// Machines that exist.
    pub(crate) fn machines(&self) -> usize {
        self.site().machines.len()
    }

    /// Machines of a pool.
    pub(crate) fn count(&self, pool: &str) -> usize {
        self.site().machines.iter().filter(|machine| machine.offering.as_str() == pool).count()
    }

    /// Launches that were asked for, refused ones too, of pools whose names begin so.
    pub(crate) fn asked(&self, pool: &str) -> u32 {
        let asked = self.site().launch_calls.iter().filter(|(id, _)| id.as_str().starts_with(pool));
        asked.map(|(_, count)| count).sum()
    }

    /// The last plan.
    pub(crate) fn last(&self) -> &Arc<Plan> {
        self.simulation.plans.get(&workload()).expect("there is a plan")
    }

    /// What plans have said.
    pub(crate) fn said(&self) -> Vec<String> {
        let notes = self.simulation.notes.iter().flatten();
        notes.map(|note| note.reason.text(Vocabulary::Kubernetes, self.now())).collect()
    }

    /// Records in a state.
    pub(crate) fn in_state(&self, state: StateName) -> usize {
        self.site().records.values().filter(|record| record.state().name() == state).count()
    }

    /// Everything, for the message of a failed test.
    pub(crate) fn picture(&self) -> String {
        let mut text = format!("pods waiting: {}\n", self.cluster().pending_count());
        let plan = self.simulation.plans.get(&workload());
        for record in self.site().records.values().filter(|record| !record.state().name().is_final()) {
            let node = record.state().node().map(NodeId::as_str).unwrap_or_default();
            let pods = self
                .cluster()
                .pods
                .values()
                .filter(|pod| !node.is_empty() && pod.node.as_ref().map(NodeId::as_str) == Some(node));
            let why = plan.and_then(|plan| {
                let found = plan.report.instances.iter().find(|report| report.instance == *record.id())?;
                Some(found.reason.as_ref()?.text(Vocabulary::Kubernetes, self.now()))
            });
            let (pool, state, why) = (record.offering(), record.state().name(), why.unwrap_or_default());
            text += &format!("{pool} {state} {node} ({} pods) {why}\n", pods.count());
        }
        for left in plan.into_iter().flat_map(|plan| &plan.report.unplaced) {
            text += &format!("{} × {}: {:?}\n", left.count, left.demand, left.why);
        }
        text
    }
}

fn workload() -> WorkloadId {
    WorkloadId::new("prod")
}
