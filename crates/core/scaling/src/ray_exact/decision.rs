//! The result of the `ray-exact` policy in Ray's own terms, and the state that it keeps between decisions.
//!
//! As in Ray's autoscaler, a *gang* is a placement group, the *cluster resource constraint* is what `request_resources`
//! asks for, and a *pending* node is one that is still starting.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::input::InstanceStatus;

/// The nodes to launch and to terminate, and the demand that is infeasible. All indices refer to the lists of the
/// [`Input`](super::Input).
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Decision {
    /// At most one entry for each node type, in the order of Ray's launch requests.
    pub launches: Vec<Launch>,
    /// The nodes to terminate, in the order of Ray's termination requests.
    pub terminations: Vec<Termination>,
    /// The requests that fit on no existing or new node.
    pub infeasible_requests: Vec<Unplaced>,
    /// The gangs that were not placed, in the order in which they were tried.
    pub infeasible_gangs: Vec<usize>,
    /// Whether the cluster cannot grow to hold the cluster resource constraint. If so, nothing is launched for it.
    pub infeasible_constraint: bool,
    /// Which node received which demand, in the order in which the nodes were chosen.
    pub placed: Vec<Placed>,
    /// The items of the input on which Ray would raise an exception. The decision was made without them.
    pub faults: Vec<Fault>,
}

/// New nodes of one type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Launch {
    /// The index of the node type.
    pub node_type: usize,
    pub count: u64,
}

/// The termination of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Termination {
    /// The index of the instance. `None` if Ray terminates a node that it was only about to launch.
    pub instance: Option<usize>,
    pub cause: TerminationCause,
    /// The status of the instance. `None` if there is no instance.
    pub status: Option<InstanceStatus>,
}

/// Why a node is terminated, with the details that Ray reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TerminationCause {
    /// Ray's `IDLE`: nothing has needed the node for longer than its timeout.
    Idle { idle_ms: i64 },
    /// Ray's `MAX_NUM_NODE_PER_TYPE`: the node's type has too many nodes.
    MaxNodesPerPool {
        /// The maximum of the node type, including the head.
        max: u64,
    },
    /// Ray's `MAX_NUM_NODES`: the cluster has too many nodes.
    MaxNodes {
        /// The maximum of the cluster, including the head.
        max: u64,
    },
    /// Ray's `OUTDATED`: the node was launched with another configuration, or its type is no longer configured.
    Outdated,
}

/// The part of an entry of [`Input::requests`](super::Input::requests) that fits on no node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unplaced {
    /// The index of the entry.
    pub request: usize,
    pub count: u64,
}

/// A number of requests of one demand that were placed on one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Placed {
    pub node: NodeRef,
    pub demand: Demand,
    /// The number of requests. Bundles that must share a node count as one.
    pub count: u64,
}

/// A node that exists, or one that the decision launches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeRef {
    /// The index of an instance.
    Instance(usize),
    /// A number that identifies a new node within the decision, and the index of its node type.
    New(usize, usize),
}

/// Identifies one demand of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Demand {
    /// The index of a request of tasks or actors.
    Request(usize),
    /// The index of a gang.
    Gang(usize),
    /// The index of a request within the cluster resource constraint.
    Constraint(usize),
}

/// An item of the input on which Ray would raise an exception, and so decide nothing in that round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fault {
    pub item: InputItem,
    pub code: FaultCode,
}

/// Identifies a node type, an instance or a demand of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum InputItem {
    /// The index of a node type.
    NodeType(usize),
    /// The index of an instance.
    Instance(usize),
    /// A request, a gang, or a part of the cluster resource constraint.
    Demand(Demand),
}

/// What is wrong with an item of the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultCode {
    /// `min_workers` is above `max_workers`.
    MinAboveMax,
    /// A running node has a type that is not configured.
    NodeTypeUnknown,
    /// A node's utilization of some resource is below 0 or above 1.
    UtilizationOutOfRange,
    /// An amount is not finite, or a request has a negative amount.
    AmountInvalid,
    /// A bundle of a gang has more than one placement constraint.
    ConstraintsTooMany,
    /// A node would carry one label with two values.
    LabelConflict,
}

impl FaultCode {
    /// The stable code that appears in messages and logs.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::MinAboveMax => "RAY-MIN-ABOVE-MAX",
            Self::NodeTypeUnknown => "RAY-POOL-UNKNOWN",
            Self::UtilizationOutOfRange => "RAY-USED-OUT-OF-RANGE",
            Self::AmountInvalid => "RAY-AMOUNT-INVALID",
            Self::ConstraintsTooMany => "RAY-CONSTRAINTS-TOO-MANY",
            Self::LabelConflict => "RAY-LABEL-CONFLICT",
        }
    }
}

impl fmt::Display for FaultCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The state that the scheduler keeps between decisions: since when pending nodes have been unneeded.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Memory {
    /// For each node type, one timer for each unneeded pending node, oldest first. A timer is a start time in seconds
    /// on the clock of [`PendingIdle`](super::PendingIdle). For example, `[10, 40]` means that at least one node has
    /// been unneeded since time 10, and at least two since time 40.
    pub unneeded_since_s: BTreeMap<String, Vec<f64>>,
}
