//! The report that each plan produces: the state of every pool, instance and pending request, with the reasons. `ostler
//! status`, `ostler explain` and the web console show it, and the workload publishes parts of it to its cluster.
//!
//! An *instance* is Ostler's record of one machine, and is *live* until that is terminated or its launch has failed. An
//! *offering* is one kind of machine of a pool. *Shadow mode* is a dry run.

pub(crate) mod demand_key;
pub(crate) mod pool_rows;
pub(crate) mod removal_times;

use crate::action::Overrides;
use crate::draft::{Explanation, Serial};
use crate::evidence::ownership::UnownedMachine;
use crate::headroom::HeadroomReport;
use crate::memory::{LastLaunch, RefusedRequest};
use crate::plan::Note;
use crate::polars::snapshot_view::SnapshotView;
use crate::reason::{HoldReason, Reason};
use crate::snapshot::Snapshot;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use demand_key::DemandKey;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::ProvisioningStatus;
use ostler_model::{
    CloudId, Failure, InstanceId, LaunchCause, NodeId, Offering, OfferingId, Price, Resources, Scale, Target,
    Timestamp,
};
use ostler_scaling::decision::Unfit;
use ostler_scaling::kubernetes::overspend::Overspend;
use ostler_scaling::kubernetes::types::RemovalWait;
use ostler_scaling::polars::Decision;
use ostler_scaling::ray::types::{Fault, KeepReason};
use removal_times::RemovalTimes;
use serde::{Deserialize, Serialize};

/// The state of one workload after a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The time of the plan.
    pub at: Timestamp,
    /// Why scaling is on hold for the whole workload. `None` if it is not.
    pub hold: Option<HoldReason>,
    /// The manual overrides of operators, such as pauses and protected nodes.
    #[serde(default, skip_serializing_if = "Overrides::is_empty")]
    pub overrides: Overrides,
    /// The warnings that currently apply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Note>,
    /// The configured pools and offerings in their order, followed by removed ones that still have nodes.
    pub pools: Vec<PoolReport>,
    /// The live instance records, oldest first.
    pub instances: Vec<InstanceReport>,
    /// Machines that have the workload's tags, but are left alone because they may belong to another cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unowned: Vec<UnownedMachine>,
    /// Managed machines that would be terminated or set up again if Ostler could tell that nothing runs on them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<HeldMachine>,
    /// The demand that fits on no existing or new node.
    pub unplaced: Vec<DemandReport>,
    /// Inconsistencies that the scaling policy found in its input. Ray only.
    pub faults: Vec<Fault>,
    /// The requested number of workers. Polars only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<TargetReport>,
    /// A summary of the pending pods. Kubernetes only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodsReport>,
    /// The cost of the last scale-up. In shadow mode, the cost of the scale-up that Ostler would make.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_launch: Option<LastLaunch>,
    /// The spare capacity that is kept free, and its cost. `None` without `headroom`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headroom: Option<HeadroomReport>,
    /// The actions that Ostler would take now, as text. Shadow mode only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub would: Vec<String>,
    /// The launches and removals that Ostler would make now, in machine-readable form. Shadow mode only.
    #[serde(default, skip_serializing_if = "WouldChange::is_empty")]
    pub would_change: WouldChange,
    /// The order in which nodes should become empty. The workload derives pod deletion costs from it. Not serialized.
    #[serde(skip)]
    pub emptying_order: Vec<NodeId>,
    /// The Ray nodes that should be closed to new work. The workload reopens all others. Not serialized.
    #[serde(skip)]
    pub closed_nodes: Vec<NodeId>,
    /// The launches in progress that should be cancelled if their provider supports that. Not serialized.
    #[serde(skip)]
    pub unneeded_launches: Vec<InstanceId>,
}

/// The nodes that Ostler would launch and remove if it were not in shadow mode.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct WouldChange {
    /// The number of nodes to launch, by offering.
    pub launch: BTreeMap<OfferingId, u64>,
    /// The nodes to remove, each with its offering.
    pub remove: BTreeMap<NodeId, OfferingId>,
}

impl WouldChange {
    fn is_empty(&self) -> bool {
        self.launch.is_empty() && self.remove.is_empty()
    }
}

/// A machine that Ostler neither terminates nor sets up, because work that Ostler cannot observe may be running on it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldMachine {
    pub instance: InstanceId,
    /// The provider's id of the machine.
    pub cloud: CloudId,
    #[serde(rename = "pool")]
    pub offering: OfferingId,
    /// The price per hour. Zero if the offering has no price.
    pub price: Price,
    pub reason: Reason,
}

impl HeldMachine {
    /// Whether `ostler adopt` would end the hold. It does not if a node of this cluster may be running on the machine.
    pub const fn is_adoptable(&self) -> bool {
        !matches!(self.reason, Reason::NodeUnmatched { .. })
    }
}

/// A summary of the pending pods of a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PodsReport {
    /// The number of pending pods.
    #[serde(rename = "waiting")]
    pub pending: u64,
    /// How many pending pods fit on a node that exists, is starting, or is launched by this plan.
    pub placed: u64,
    /// The first few hundred pods that wait for a new or starting node: the pod's UID, and the node's offering.
    #[serde(rename = "bring_nodes")]
    pub triggering_scale_up: Vec<(String, OfferingId)>,
    /// The first few hundred pods that do not trigger a scale-up: the pod's name, and the reason.
    pub ignored: Vec<(String, String)>,
    /// The number of unneeded nodes, whether or not they may be removed yet.
    #[serde(default)]
    pub unneeded_nodes: u64,
    /// The instances that must be replaced because they are outdated, too old or no longer configured.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub due_for_renewal: Vec<InstanceId>,
    /// The UID and the outcome of each ProvisioningRequest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<(String, ProvisioningStatus)>,
    /// How many nodes of each offering would be launched now. Shadow mode only.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub would_launch: BTreeMap<OfferingId, u64>,
    /// The nodes that would be removed or replaced now, each with its offering. Shadow mode only.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub would_remove: BTreeMap<NodeId, OfferingId>,
}

/// The last request of a Polars scheduler, and how far it is met.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TargetReport {
    /// The last accepted request. `None` before the first.
    pub target: Option<Target>,
    /// The last refused request, if it came after `target`.
    pub refused: Option<RefusedRequest>,
    /// The scale that is reported to the scheduler.
    pub scale: Scale,
    /// How many requested workers no offering can provide at the moment.
    pub short: u32,
    /// How many surplus workers cannot be removed at the moment.
    pub held: u32,
}

impl TargetReport {
    pub(crate) fn new(view: &SnapshotView<'_>, decision: &Decision) -> Self {
        Self {
            target: view.memory.polars.target.clone(),
            refused: view.memory.polars.refused.clone(),
            scale: view.scale(),
            short: decision.shortfall,
            held: decision.unremovable_surplus,
        }
    }
}

/// One row in the table of pools. It describes a whole pool, or one offering of a pool with `requirements`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolReport {
    /// The name of a pool, or `POOL/OFFERING`.
    pub pool: OfferingId,
    /// Whether the pool's own name contains a `/`, as a node type of `ray up` may. The row is then not an offering's.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub has_slash_in_name: bool,
    /// The capacity of each machine.
    pub resources: Resources,
    /// The minimum number of workers.
    pub min: u32,
    /// The maximum number of workers.
    pub max: u32,
    /// The price of one machine per hour.
    #[serde(default, skip_serializing_if = "Price::is_zero")]
    pub price: Price,
    /// The number of live instance records in each state.
    pub states: BTreeMap<StateName, u32>,
    /// After failed launches, the time before which no further launch is attempted.
    pub backing_off_until: Option<Timestamp>,
    /// The provider's last error. Cleared when the provider delivers a machine.
    pub last_refusal: Option<Failure>,
    /// The schedules and limits that currently determine the size.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reasons: Vec<Reason>,
}

/// The state of one instance record.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstanceReport {
    pub instance: InstanceId,
    #[serde(rename = "pool")]
    pub offering: OfferingId,
    pub state: StateName,
    /// When the instance entered its state or, if its termination keeps failing, since when that has been so.
    pub since: Timestamp,
    /// The provider's id of the machine. `None` until the provider lists it.
    pub cloud: Option<CloudId>,
    /// The workload's id of the node. `None` while the instance has no node.
    pub node: Option<NodeId>,
    /// Why the machine was launched. `None` if it was adopted.
    pub launched_for: Option<LaunchCause>,
    /// Why the machine is not removed. Ray and Polars only; Kubernetes uses `reason`.
    pub kept: Option<KeepReason>,
    /// What the instance is waiting for, or why it is kept or being removed.
    pub reason: Option<Reason>,
    /// The earliest time at which the node is removed if it stays unneeded.
    #[serde(default, rename = "goes_at", skip_serializing_if = "Option::is_none")]
    pub removal_at: Option<Timestamp>,
    /// Why the node is closed, that is, tainted so that kube-scheduler uses it only if no other node has room.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closed: Option<Reason>,
    /// If the node is unneeded: how long it waits for its removal or replacement, and what that will save.
    #[serde(rename = "waste", default, skip_serializing_if = "Option::is_none")]
    pub removal_wait: Option<RemovalWait>,
    /// How much the node has cost beyond the value of its pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overspend: Option<Overspend>,
}

/// Equal pods, tasks or other requests that fit on no existing or new node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DemandReport {
    /// The kind of demand: tasks or pods, a placement group, or `request_resources`.
    pub kind: LaunchCause,
    /// Identifies the demand across observations. Not serialized, so a report that was read from JSON has only `index`.
    #[serde(skip)]
    pub key: DemandKey,
    /// The index in the workload's list of this kind, in the observation that the report was planned from or is
    /// published with.
    pub index: usize,
    /// A description of the request, for display.
    pub demand: String,
    /// How many such requests have no node.
    pub count: u64,
    /// Whether no node could ever run the request, regardless of limits and of current usage.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub impossible: bool,
    /// For each offering, why no node of it is launched.
    pub why: Vec<(OfferingId, Unfit)>,
    /// The offering that comes closest, and what would have to change for it. Kubernetes only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<ostler_scaling::kubernetes::types::Remedy>,
}

impl Report {
    /// The report at the start of a plan, with one row for each offering.
    pub(crate) fn new(snapshot: &Snapshot) -> Self {
        Self {
            overrides: snapshot.memory.overrides.clone(),
            pools: snapshot.offerings.iter().map(PoolReport::new).collect(),
            last_launch: snapshot.memory.last_launch,
            ..Self::empty(snapshot.now)
        }
    }

    /// An empty report, for plans that only update the memory.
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
            emptying_order: Vec::new(),
            closed_nodes: Vec::new(),
            unneeded_launches: Vec::new(),
        }
    }

    /// The rank of each node in the order in which nodes should become empty.
    pub fn node_order(&self) -> ostler_model::kube::deletion_costs::NodeOrder {
        self.emptying_order.iter().cloned().zip(0..).collect()
    }

    /// The price of one machine of the offering per hour. Zero if it is unknown.
    pub fn price_of(&self, offering: &OfferingId) -> Price {
        self.pools.iter().find(|row| row.pool == *offering).map_or(Price::ZERO, |row| row.price)
    }

    /// Adds the live instance records as they are after the plan, and counts them in the rows of their offerings.
    pub(crate) fn add_instances(
        &mut self,
        instances: &BTreeMap<Serial, Instance>,
        mut explanations: BTreeMap<Serial, Explanation>,
        removal_times: &RemovalTimes<'_>,
    ) {
        self.instances.reserve(explanations.len());
        let mut states_by_offering: BTreeMap<&OfferingId, BTreeMap<StateName, u32>> = BTreeMap::new();
        for (serial, instance) in instances.iter().filter(|(_, instance)| !instance.state().name().is_final())
        {
            let states = states_by_offering.entry(instance.offering()).or_default();
            *states.entry(instance.state().name()).or_default() += 1;

            let explanation = explanations.get_mut(serial).map(core::mem::take).unwrap_or_default();
            let mut report = InstanceReport::new(instance);
            report.removal_at = removal_times.expected_removal(instance, &explanation);
            report.overspend = explanation.overspend;
            report.reason = explanation.reason.map(|reason| *reason);

            // Once a machine is being removed, the reasons for keeping or closing it are dropped. The cause of the
            // removal is shown unless a step has given a more specific reason.
            if let Some(cause) = instance.state().removal_cause() {
                report.reason.get_or_insert(Reason::Removed { cause });
            } else {
                report.kept = explanation.kept;
                report.removal_wait = explanation.removal_wait;
                report.closed = explanation.closed.map(|why| Reason::NodeClosed { why });
            }
            self.instances.push(report);
        }

        for row in &mut self.pools {
            row.states = states_by_offering.remove(&row.pool).unwrap_or_default();
        }
        self.sum_headroom_cost();
    }
}

impl InstanceReport {
    /// Describes the instance record, without any reasons.
    fn new(instance: &Instance) -> Self {
        Self {
            instance: instance.id().clone(),
            offering: instance.offering().clone(),
            state: instance.state().name(),
            since: instance.failed_termination().map_or(instance.since(), |failed| failed.since),
            cloud: instance.state().cloud_id().cloned(),
            node: instance.state().node().cloned(),
            launched_for: instance.launch_cause(),
            kept: None,
            reason: None,
            removal_at: None,
            closed: None,
            removal_wait: None,
            overspend: None,
        }
    }

    /// The keys of the taints that the node should have because it is closed to new pods.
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
