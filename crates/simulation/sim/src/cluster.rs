//! What the simulated clusters have in common.

use crate::kube::VirtualKube;
use crate::polars::VirtualPolars;
use crate::ray::VirtualRay;
use ostler_config::scenario::{Event, Habits, OddNodes, Scenario};
use ostler_config::{WorkloadConfig, WorkloadKind};
use ostler_engine::Setup;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, Failure, Millis, NodeId, Offering, OfferingId, PoolRef,
    Quantity, Resources, Timestamp, WorkloadState,
};
use ostler_workload::{DrainAnswer, DrainRequest, WorkloadError};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// A cluster that places its own work and knows nothing of Ostler. Time is an argument.
pub trait Cluster: Debug {
    /// Takes over the pools of the configuration. Machines that exist stay as they were made.
    fn configure(&mut self, setup: &Setup, habits: &BTreeMap<OfferingId, Habits>);

    /// Lets happen what is due, given its machines and why Ostler ended those that it did.
    fn advance(&mut self, now: Timestamp, machines: &[CloudInstance], ended: &BTreeMap<CloudId, EndCause>);

    /// One look at everything, as `Workload::observe`.
    ///
    /// # Errors
    /// While its control plane does not answer.
    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure>;

    /// Asks it to let a node go, as `Workload::drain`. `cause` is for the books only.
    ///
    /// # Errors
    /// While its control plane does not answer, and for a node that does not.
    fn drain(
        &mut self,
        now: Timestamp,
        node: &NodeId,
        request: &DrainRequest,
        cause: EndCause,
    ) -> Result<DrainAnswer, WorkloadError>;

    /// Takes a drain back, as `Workload::undrain`.
    ///
    /// # Errors
    /// While its control plane does not answer, and if it never takes a drain back.
    fn undrain(&mut self, now: Timestamp, node: &NodeId) -> Result<(), WorkloadError>;

    /// Lets an event happen to it. Returns when the trouble is over.
    fn happen(&mut self, now: Timestamp, event: &Event) -> Timestamp;

    /// Ends all trouble.
    fn heal(&mut self, now: Timestamp);

    /// Nobody asks for anything any more. What runs goes on to its end.
    fn forget_demand(&mut self);

    /// Machines that ended with work on them, oldest first.
    fn killed(&self) -> &[Killed];

    /// Has anything ever run on this machine?
    fn has_worked(&self, machine: &CloudId) -> bool;

    /// Requests that wait although a pool could serve them. `has_room` says whether so many machines can be added to
    /// a pool.
    fn neglected(&self, now: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String>;

    /// Does anything run that comes to its end?
    fn is_busy(&self) -> bool;

    /// How its requests fared.
    fn served(&self, now: Timestamp) -> Vec<Request>;

    /// Nodes of workers that are up, pool by pool.
    fn workers(&self, now: Timestamp) -> BTreeMap<OfferingId, u64>;

    /// How much of its machines is in use, in thousandths of a machine, added up.
    fn in_use(&self) -> u64;
}

/// How much of a machine is in use, in thousandths: of the resource that is used most, without those that only count.
pub(crate) fn used_share(used: &Resources, total: &Resources, count: &str) -> u64 {
    let share = |(name, total): (&Arc<str>, Quantity)| {
        let (used, total) = (used.get(name).as_ten_thousandths(), total.as_ten_thousandths());
        if total > 0 && **name != *count {
            (used.saturating_mul(1000) / total).clamp(0, 1000) as u64
        } else {
            0
        }
    };
    total.iter().map(share).max().unwrap_or(0)
}

/// The order that makes the next node of this pool an odd one, if there is one.
pub(crate) fn take_oddity<'o>(orders: &'o mut [OddNodes], offering: &Offering) -> Option<&'o OddNodes> {
    let order = orders.iter_mut().find(|order| order.count > 0 && concerns(order, offering))?;
    order.count -= 1;
    Some(order)
}

/// The order that makes more new nodes of the offering odd than anybody should try.
pub(crate) fn lasting_oddity<'o>(orders: &'o [OddNodes], offering: &Offering) -> Option<&'o OddNodes> {
    const TRIES_MAX: u32 = 10;
    orders.iter().find(|order| order.count > TRIES_MAX && concerns(order, offering))
}

pub(crate) fn concerns(order: &OddNodes, offering: &Offering) -> bool {
    let labels = ostler_model::kube::node_labels(offering);
    PoolRef::from(order.pool.as_str()).selects(offering)
        && order.labels.iter().all(|(key, value)| labels.get(key) == Some(value))
}

/// The ids of the machines that run.
pub(crate) fn running(machines: &[CloudInstance]) -> impl Iterator<Item = &CloudId> {
    machines.iter().filter(|machine| machine.phase == CloudPhase::Running).map(|machine| &machine.id)
}

/// A machine that ended with work on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Killed {
    pub at: Timestamp,
    pub node: NodeId,
    /// How many tasks, pods or queries failed.
    pub work: u64,
    /// Why Ostler ended it; `None`: it was not Ostler, or it was allowed to.
    pub by_us: Option<EndCause>,
}

/// A task, a placement group, a pod or a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request {
    /// How long it waited, or has waited so far.
    pub waited: Millis,
    /// How far it is.
    pub progress: Progress,
}

/// How far a request is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// It waits.
    Waiting,
    /// It runs.
    Running,
    /// It came to its end.
    Done,
}

/// A simulated cluster of any kind.
#[derive(Debug, Clone)]
#[allow(clippy::large_enum_variant, reason = "there are three of them")]
pub enum AnyCluster {
    /// Ray.
    Ray(VirtualRay),
    /// Kubernetes.
    Kube(VirtualKube),
    /// Polars.
    Polars(VirtualPolars),
}

impl AnyCluster {
    /// An empty cluster of the kind that a workload has.
    pub(crate) fn new(config: &WorkloadConfig, scenario: &Scenario) -> Self {
        match &config.kind {
            WorkloadKind::Ray(_) => Self::Ray(VirtualRay::new(&scenario.speed)),
            WorkloadKind::Kubernetes(kind) => Self::Kube(VirtualKube::new(scenario.scoring, kind)),
            WorkloadKind::Polars(..) => Self::Polars(VirtualPolars::default()),
        }
    }
}

impl AnyCluster {
    pub const fn kube(&self) -> Option<&VirtualKube> {
        if let Self::Kube(cluster) = self { Some(cluster) } else { None }
    }

    pub const fn kube_mut(&mut self) -> Option<&mut VirtualKube> {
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
