//! The interface that the simulated Ray, Kubernetes and Polars clusters implement, and the helpers that they share.
//!
//! An [`Offering`] is one kind of machine that a pool can launch. A *request* is a Ray task or placement group, a pod,
//! or a Polars query.

use crate::kube::SimKube;
use crate::polars::SimPolars;
use crate::ray::SimRay;
use ostler_config::scenario::{Event, MachineBehaviour, OddNodes, Scenario};
use ostler_config::{WorkloadConfig, WorkloadKind};
use ostler_engine::WorkloadSetup;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Failure, Millis, NodeId, Offering, OfferingId, PoolRef, RemovalCause,
    Resources, Timestamp, WorkloadState,
};
use ostler_workload::{DrainRequest, DrainResponse, WorkloadError};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::{Deref, DerefMut};

/// A simulated cluster. It schedules its own work, and has no clock: the caller passes the time.
pub trait Cluster: Debug {
    /// Applies a new configuration. Existing nodes keep the resources and labels that they were created with.
    fn configure(&mut self, setup: &WorkloadSetup, behaviours: &BTreeMap<OfferingId, MachineBehaviour>);

    /// Runs everything that is due at `now`. `machines` are the cluster's machines that exist, and `terminated` has the
    /// cause for each machine that Ostler has terminated.
    fn advance(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        terminated: &BTreeMap<CloudId, RemovalCause>,
    );

    /// Returns the state of the cluster, like `Workload::observe`.
    ///
    /// # Errors
    /// The control plane is unreachable.
    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure>;

    /// Starts to drain a node, like `Workload::drain`. `cause` is used only for statistics and checks.
    ///
    /// # Errors
    /// The control plane or the node is unreachable.
    fn drain(
        &mut self,
        now: Timestamp,
        node: &NodeId,
        request: &DrainRequest,
        cause: RemovalCause,
    ) -> Result<DrainResponse, WorkloadError>;

    /// Cancels the drain of a node, like `Workload::undrain`.
    ///
    /// # Errors
    /// The control plane is unreachable, or this kind of cluster cannot cancel drains.
    fn undrain(&mut self, now: Timestamp, node: &NodeId) -> Result<(), WorkloadError>;

    /// Applies an event of the scenario. Returns when the injected fault ends, or `now` if the event has no duration.
    fn apply_event(&mut self, now: Timestamp, event: &Event) -> Timestamp;

    /// Ends all injected faults.
    fn clear_faults(&mut self, now: Timestamp);

    /// Withdraws all demand. Running tasks and queries continue until they finish.
    fn clear_demand(&mut self);

    /// All work that has failed because its node was removed, oldest first.
    fn lost_work(&self) -> &[LostWork];

    /// Whether any work has ever run on the machine.
    fn has_worked(&self, machine: &CloudId) -> bool;

    /// Describes each pending request that a new machine could serve. `has_room(offering, count)` returns whether the
    /// limits allow `count` more machines of the offering.
    fn servable_requests(&self, now: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String>;

    /// Whether work is running that will finish by itself.
    fn is_busy(&self) -> bool;

    /// The wait and the progress of each request so far, including pending ones.
    fn request_stats(&self, now: Timestamp) -> Vec<RequestStats>;

    /// The number of worker nodes that are up, by offering.
    fn workers(&self, now: Timestamp) -> BTreeMap<OfferingId, u64>;

    /// The used capacity of all workers, in thousandths of a machine.
    fn in_use(&self) -> u64;
}

/// The utilization of a machine's most used resource, in thousandths. The resource `ignored` is left out, which is
/// meant for counters such as Kubernetes' `pods`.
pub(crate) fn utilization_permille(used: &Resources, total: &Resources, ignored: &str) -> u64 {
    let mut highest = 0;
    for (name, capacity) in total.iter() {
        let capacity = capacity.as_ten_thousandths();
        if capacity > 0 && **name != *ignored {
            let permille = used.get(name).as_ten_thousandths().saturating_mul(1000) / capacity;
            highest = highest.max(permille.clamp(0, 1000) as u64);
        }
    }
    highest
}

/// Finds the `odd_nodes` fault that applies to the next node of the offering, and decrements its count. Such a fault
/// gives nodes other resources or taints than their offering declares.
pub(crate) fn take_node_fault<'f>(faults: &'f mut [OddNodes], offering: &Offering) -> Option<&'f OddNodes> {
    let fault = faults.iter_mut().find(|fault| fault.count > 0 && fault_applies_to(fault, offering))?;
    fault.count -= 1;
    Some(fault)
}

/// Finds an `odd_nodes` fault that affects so many new nodes of the offering that Ostler cannot be expected to get a
/// normal one by retrying.
pub(crate) fn persistent_node_fault<'f>(faults: &'f [OddNodes], offering: &Offering) -> Option<&'f OddNodes> {
    const TRIES_MAX: u32 = 10;
    faults.iter().find(|fault| fault.count > TRIES_MAX && fault_applies_to(fault, offering))
}

/// Whether the pool and the labels of an `odd_nodes` fault select the offering.
pub(crate) fn fault_applies_to(fault: &OddNodes, offering: &Offering) -> bool {
    let labels = ostler_model::kube::node_labels(offering);
    PoolRef::from(fault.pool.as_str()).selects(offering)
        && fault.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// The ids of the machines in the `Running` phase.
pub(crate) fn running_ids(machines: &[CloudInstance]) -> impl Iterator<Item = &CloudId> {
    machines.iter().filter(|machine| machine.phase == CloudPhase::Running).map(|machine| &machine.id)
}

/// Work that failed because its node was removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostWork {
    pub at: Timestamp,
    pub node: NodeId,
    /// How many tasks, pods or queries failed.
    pub count: u64,
    /// Why Ostler removed the node. `None` if Ostler did not remove it, or is not to blame for the failure.
    pub ostler_cause: Option<RemovalCause>,
}

/// The statistics of one task, placement group, pod or query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestStats {
    /// How long the request was pending, or has been pending so far.
    pub waited: Millis,
    pub progress: Progress,
}

/// How far a task, placement group, pod or query has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    Waiting,
    Running,
    Done,
}

/// A simulated cluster of any kind. Dereferences to [`Cluster`].
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "there are three of them")]
pub enum AnyCluster {
    Ray(SimRay),
    Kube(SimKube),
    Polars(SimPolars),
}

impl AnyCluster {
    /// Creates an empty cluster of the workload's kind.
    pub(crate) fn new(config: &WorkloadConfig, scenario: &Scenario) -> Self {
        match &config.kind {
            WorkloadKind::Ray(_) => Self::Ray(SimRay::new(&scenario.speed)),
            WorkloadKind::Kubernetes(kind) => Self::Kube(SimKube::new(scenario.scoring, kind)),
            WorkloadKind::Polars(..) => Self::Polars(SimPolars::default()),
        }
    }

    pub const fn kube(&self) -> Option<&SimKube> {
        if let Self::Kube(cluster) = self { Some(cluster) } else { None }
    }

    pub const fn kube_mut(&mut self) -> Option<&mut SimKube> {
        if let Self::Kube(cluster) = self { Some(cluster) } else { None }
    }
}

impl Deref for AnyCluster {
    type Target = dyn Cluster;
    fn deref(&self) -> &Self::Target {
        match self {
            Self::Ray(cluster) => cluster,
            Self::Kube(cluster) => cluster,
            Self::Polars(cluster) => cluster,
        }
    }
}

impl DerefMut for AnyCluster {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Self::Ray(cluster) => cluster,
            Self::Kube(cluster) => cluster,
            Self::Polars(cluster) => cluster,
        }
    }
}
