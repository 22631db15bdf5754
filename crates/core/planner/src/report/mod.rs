//! The complete state after a plan, for `status`, `explain` and the workload.

pub(crate) mod demand_key;
pub(crate) mod goes_at;
pub(crate) mod pool_rows;

use crate::action::Overrides;
use crate::draft::{Explained, Serial};
use crate::evidence::ownership::UnownedMachine;
use crate::headroom::HeadroomReport;
use crate::memory::{LastLaunch, RefusedRequest};
use crate::plan::Note;
use crate::polars::target_status::TargetStatus;
use crate::reason::{HoldReason, Reason};
use crate::snapshot::Snapshot;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use demand_key::DemandKey;
use goes_at::GoesAt;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::Provisioning;
use ostler_model::{
    CloudId, Failure, InstanceId, LaunchCause, NodeId, Offering, OfferingId, Price, Resources, Scale, Target,
    Timestamp,
};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::overspend::Overspend;
use ostler_scaling::kubernetes::problem::Waste;
use ostler_scaling::polars::Answer;
use ostler_scaling::ray::problem::{Fault, Keep};
use serde::{Deserialize, Serialize};

/// What is, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// When it was made.
    pub at: Timestamp,
    /// Why nothing is decided for the workload, if nothing is.
    pub hold: Option<HoldReason>,
    /// What operators asked for by hand.
    #[serde(default, skip_serializing_if = "Overrides::is_empty")]
    pub overrides: Overrides,
    /// Warnings that still apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Note>,
    /// Its pools, in the order of the configuration; then those that have left it and still have nodes.
    pub pools: Vec<PoolReport>,
    /// Its records that are not final, oldest first.
    pub instances: Vec<InstanceReport>,
    /// Machines with its tags that are left alone, because they may belong to another cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unowned: Vec<UnownedMachine>,
    /// Machines on record that would be terminated or set up, if Ostler could tell that nothing runs on them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<HeldMachine>,
    /// Demand that fits nowhere.
    pub unplaced: Vec<DemandReport>,
    /// Records that are wrong.
    pub faults: Vec<Fault>,
    /// The requested number of workers. Polars only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<TargetReport>,
    /// Pending pods. Kubernetes only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodsReport>,
    /// The cost of the last launch for demand; in shadow mode, of the one that Ostler would make.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_launch: Option<LastLaunch>,
    /// The room that is kept free, and what it costs. Only with `headroom`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headroom: Option<HeadroomReport>,
    /// What Ostler would do now. Shadow mode only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub would: Vec<String>,
    /// The same for programs.
    #[serde(default, skip_serializing_if = "WouldChange::is_empty")]
    pub would_change: WouldChange,
    /// The order in which nodes should become empty. It is for the workload, and is not published.
    #[serde(skip)]
    pub emptying: Vec<NodeId>,
    /// Launches in progress that should be cancelled if their provider can. This is not published either.
    #[serde(skip)]
    pub unneeded_launches: Vec<InstanceId>,
}

/// What a shadow would launch and remove now.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WouldChange {
    /// How many nodes of each pool.
    pub launch: BTreeMap<OfferingId, u64>,
    /// Which nodes, each with its pool.
    pub remove: BTreeMap<NodeId, OfferingId>,
}

impl WouldChange {
    fn is_empty(&self) -> bool {
        self.launch.is_empty() && self.remove.is_empty()
    }
}

/// A machine that is left alone because work may run on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldMachine {
    pub instance: InstanceId,
    /// The provider's id.
    pub cloud: CloudId,
    pub pool: OfferingId,
    /// What it costs for an hour; zero if its pool has no price.
    pub price: Price,
    pub reason: Reason,
}

impl HeldMachine {
    /// Does `ostler adopt` end the hold? It does not if a node of this cluster may run on the machine.
    pub const fn is_adoptable(&self) -> bool {
        !matches!(self.reason, Reason::NodeUnmatched { .. })
    }
}

/// Pending pods, and what happens to them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PodsReport {
    /// The number of pending pods.
    pub waiting: u64,
    /// How many of them fit on a node that exists, is on its way, or is launched now.
    pub placed: u64,
    /// Pods for which a node is launched now or on its way: unique id, and the pool of that node. The first few
    /// hundred.
    pub bring_nodes: Vec<(String, OfferingId)>,
    /// Pods for which Ostler launches no node: name, and why. The first few hundred.
    pub ignored: Vec<(String, String)>,
    /// Nodes that nothing needs, whether or not they may go yet.
    #[serde(default)]
    pub unneeded_nodes: u64,
    /// The answer to each ProvisioningRequest, by its unique id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<(String, Provisioning)>,
    /// How many nodes would be launched now. Shadow mode only.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub would_launch: BTreeMap<OfferingId, u64>,
    /// The nodes that would be removed or replaced now. Shadow mode only.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub would_remove: BTreeMap<NodeId, OfferingId>,
}

/// The last request of a Polars scheduler, and its result.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetReport {
    /// The request; `None` before the first.
    pub target: Option<Target>,
    /// A later request that was refused.
    pub refused: Option<RefusedRequest>,
    /// The scale as the scheduler sees it.
    pub scale: Scale,
    /// Workers that no pool can give at the moment.
    pub short: u32,
    /// Workers that are too many but cannot go.
    pub held: u32,
}

impl TargetReport {
    pub(crate) fn new(target_status: &TargetStatus<'_>, answer: &Answer) -> Self {
        Self {
            target: target_status.memory.polars.target.clone(),
            refused: target_status.memory.polars.refused.clone(),
            scale: target_status.scale(),
            short: answer.short,
            held: answer.held,
        }
    }
}

/// One pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolReport {
    /// The name of a pool, or `POOL/OFFERING`.
    pub pool: OfferingId,
    /// The name has a `/` and is yet that of a whole pool, as a node type of `ray up` may be.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub has_slash_in_name: bool,
    /// Capacity of each machine.
    pub resources: Resources,
    /// Workers at least.
    pub min: u32,
    /// Workers at most.
    pub max: u32,
    /// Price of one machine for an hour.
    #[serde(default, skip_serializing_if = "Price::is_zero")]
    pub price: Price,
    /// Records of it by state, without final ones.
    pub states: BTreeMap<StateName, u32>,
    /// The provider refused it and is not asked again before this time.
    pub backing_off_until: Option<Timestamp>,
    /// What the provider said last, until it gave a machine.
    pub last_refusal: Option<Failure>,
    /// Schedules and limits that decide its size at the moment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reasons: Vec<Reason>,
}

/// One record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceReport {
    /// Its id.
    pub instance: InstanceId,
    pub pool: OfferingId,
    /// Where it is.
    pub state: StateName,
    pub since: Timestamp,
    /// Its machine.
    pub cloud: Option<CloudId>,
    pub node: Option<NodeId>,
    /// What it was made for.
    pub launched_for: Option<LaunchCause>,
    /// Why it stays.
    pub kept: Option<Keep>,
    /// What it waits for, or why it goes.
    pub reason: Option<Reason>,
    /// When it goes if nothing needs it until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub goes_at: Option<Timestamp>,
    /// Why its node is closed: the scheduler places a pod there only if no open node has room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<Reason>,
    /// What its node costs for nothing, if it is unneeded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waste: Option<Waste>,
    /// What its node has cost beyond the worth of its pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overspend: Option<Overspend>,
}

/// Demand that fits nowhere.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DemandReport {
    /// Which list of the workload's demand it is from.
    pub kind: LaunchCause,
    /// Names the demand for as long as it lasts. A report that was read from JSON has only `index`.
    #[serde(skip)]
    pub key: DemandKey,
    /// The position in that list, in the observation that the report was planned from or is published with.
    pub index: usize,
    /// What it asks for, in words.
    pub demand: String,
    /// How many of it.
    pub count: u64,
    /// No node could ever run it, whatever the limits are and however little is in use.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub impossible: bool,
    /// Why no pool can take it.
    pub why: Vec<(OfferingId, Unfit)>,
    /// What would get such a pod a node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<ostler_scaling::kubernetes::problem::Remedy>,
}

impl Report {
    pub(crate) fn new(snapshot: &Snapshot) -> Self {
        Self {
            at: snapshot.now,
            hold: None,
            overrides: snapshot.memory.overrides.clone(),
            warnings: Vec::new(),
            pools: snapshot.offerings.iter().map(PoolReport::new).collect(),
            instances: Vec::new(),
            unowned: Vec::new(),
            held: Vec::new(),
            unplaced: Vec::new(),
            faults: Vec::new(),
            target: None,
            pods: None,
            last_launch: snapshot.memory.last_launch,
            headroom: None,
            would: Vec::new(),
            would_change: WouldChange::default(),
            emptying: Vec::new(),
            unneeded_launches: Vec::new(),
        }
    }

    /// A report of nothing, for plans that only take note of something.
    pub(crate) fn empty(at: Timestamp) -> Self {
        Self {
            at,
            hold: None,
            overrides: Overrides::default(),
            warnings: Vec::new(),
            pools: Vec::new(),
            instances: Vec::new(),
            unowned: Vec::new(),
            held: Vec::new(),
            unplaced: Vec::new(),
            faults: Vec::new(),
            target: None,
            pods: None,
            last_launch: None,
            headroom: None,
            would: Vec::new(),
            would_change: WouldChange::default(),
            emptying: Vec::new(),
            unneeded_launches: Vec::new(),
        }
    }

    pub fn node_order(&self) -> ostler_model::kube::deletion_costs::NodeOrder {
        self.emptying.iter().cloned().zip(0..).collect()
    }

    /// What a machine of this offering costs for an hour; zero if that is not known.
    pub fn price_of(&self, offering: &OfferingId) -> Price {
        self.pools.iter().find(|one| one.pool == *offering).map_or(Price::ZERO, |one| one.price)
    }

    /// Fills in the records as they are after the plan, and the counts of the offerings.
    pub(crate) fn fill(
        &mut self,
        instances: &BTreeMap<Serial, Instance>,
        mut explained: BTreeMap<Serial, Explained>,
        goes_at: &GoesAt<'_>,
    ) {
        self.instances.reserve(explained.len());
        for (serial, instance) in instances.iter().filter(|(_, i)| !i.state().name().is_final()) {
            if let Some(offering) = self.pools.iter_mut().find(|p| p.pool == *instance.offering()) {
                *offering.states.entry(instance.state().name()).or_insert(0) += 1;
            }
            let why = explained.get_mut(serial).map(core::mem::take).unwrap_or_default();
            let goes_at = goes_at.of(instance, &why);
            let Explained { kept, reason, closed, waste, overspend } = why;
            let ending = instance.state().end_cause().map(|cause| Reason::Removed { cause });
            self.instances.push(InstanceReport {
                kept: if ending.is_some() { None } else { kept },
                waste: waste.filter(|_| ending.is_none()),
                overspend,
                closed: closed.filter(|_| ending.is_none()).map(|why| Reason::NodeClosed { why }),
                reason: reason.map(|reason| *reason).or(ending),
                goes_at,
                ..describe(instance)
            });
        }
        self.add_up_headroom();
    }
}

impl InstanceReport {
    /// The keys of the taints that its node should have because it is closed.
    pub fn taints(&self) -> &'static [&'static str] {
        if let Some(Reason::NodeClosed { why }) = self.closed { why.taints() } else { &[] }
    }
}

impl PoolReport {
    pub(crate) fn new(offering: &Offering) -> Self {
        Self {
            pool: offering.id.clone(),
            has_slash_in_name: offering.pool.name.as_str().contains('/'),
            resources: offering.resources.clone(),
            min: offering.min,
            max: offering.max,
            price: offering.price,
            states: BTreeMap::new(),
            backing_off_until: None,
            last_refusal: None,
            reasons: Vec::new(),
        }
    }
}

fn describe(instance: &Instance) -> InstanceReport {
    InstanceReport {
        instance: instance.id().clone(),
        pool: instance.offering().clone(),
        state: instance.state().name(),
        since: instance.failed_termination().map_or(instance.since(), |failed| failed.since),
        cloud: instance.state().cloud().cloned(),
        node: instance.state().node().cloned(),
        launched_for: instance.launched_for(),
        kept: None,
        reason: None,
        goes_at: None,
        closed: None,
        waste: None,
        overspend: None,
    }
}
