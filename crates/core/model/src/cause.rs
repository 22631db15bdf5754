//! The causes of launching and of removing a machine. They are stored in Ostler's record of the machine, and their
//! codes are shown to users.

use core::fmt;
use serde::{Deserialize, Serialize};

/// Why a machine is launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaunchCause {
    /// The pool is below its minimum.
    Min,
    /// Capacity was requested explicitly, with Ray's `request_resources`.
    #[serde(rename = "floor")]
    ExplicitRequest,
    /// A Ray placement group is pending.
    Gang,
    /// Tasks, actors or pods are pending.
    Demand,
    /// A Polars scheduler requested more workers.
    #[serde(rename = "target")]
    PolarsTarget,
    /// Spare capacity is below the configured headroom.
    Headroom,
    /// The machine replaces more expensive ones, which are removed once it is up.
    Replacement,
}

/// Why a machine is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RemovalCause {
    /// The machine was launched with an older configuration.
    Outdated,
    /// The machine has reached its pool's maximum age.
    Expired,
    /// The node is ready, but has lost a device or reports a fault.
    Broken,
    /// The pool was removed from the configuration.
    #[serde(rename = "pool_gone")]
    RemovedFromConfig,
    /// The pool exceeds its maximum.
    MaxPerPool,
    /// All pools together exceed the workload's maximum.
    MaxTotal,
    /// The node has been idle for longer than the timeout, and no demand needs it.
    Idle,
    /// The machine is still starting, and is no longer needed.
    #[serde(rename = "pending_idle")]
    UnneededWhileStarting,
    /// The provider refused a launch for the pool, so other pools take over the demand.
    PoolRefused,
    /// The workload reports the node as dead.
    NodeDead,
    /// The workload no longer lists the node.
    NodeLost,
    /// The workload is draining the node without a request from Ostler.
    NodeDraining,
    /// The machine's node never joined the cluster.
    NeverJoined,
    /// Setting up the machine failed.
    InstallFailed,
    /// The provider no longer lists the machine.
    Vanished,
    /// Another node now runs on the same machine.
    Replaced,
    /// A Polars scheduler or an operator requested the removal.
    #[serde(rename = "asked")]
    Requested,
    /// There are more workers than the Polars scheduler requested.
    Surplus,
    /// The node is underutilized, and its pods fit on other nodes.
    Underused,
    /// Cheaper machines replace this one.
    Consolidated,
    /// The node was not ready for too long.
    Unready,
    /// The provider announced that it will reclaim the machine, as in a spot interruption.
    Reclaimed,
    /// `ostler down` removes all machines.
    Shutdown,
    /// The node is idle, and the pool's maximum blocks a launch for pending work.
    RoomInPool,
    /// The node is idle, and the workload's maximum blocks a launch for pending work.
    RoomInCluster,
    /// The node is idle, and one of the workload's `limits` blocks a launch for pending work.
    RoomInLimits,
    /// The node has just joined, and the demand for which it was launched was gone for most of its boot time.
    NeverNeeded,
    /// Ostler stops managing the node, which keeps running and returns to Karpenter.
    HandedBack,
}

impl LaunchCause {
    /// The name that users see. It is stable across releases.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Min => "min",
            Self::ExplicitRequest => "floor",
            Self::Gang => "gang",
            Self::Demand => "demand",
            Self::PolarsTarget => "target",
            Self::Headroom => "headroom",
            Self::Replacement => "replacement",
        }
    }
}

impl RemovalCause {
    /// Whether the node is removed only if nothing runs on it.
    pub const fn is_idle(self) -> bool {
        matches!(
            self,
            Self::Idle | Self::NeverNeeded | Self::RoomInPool | Self::RoomInCluster | Self::RoomInLimits
        )
    }

    /// Whether an operator can stop a drain with this cause. That covers the drains that Ostler chose itself, those of
    /// broken nodes, and [`Self::NodeDraining`], a drain that Ostler found in progress without having requested it.
    pub const fn is_voluntary(self) -> bool {
        crate::DrainMotive::from_cause(self).is_discretionary()
            || matches!(self, Self::Broken | Self::NodeDraining)
    }

    /// The name that users see. It is stable across releases, and related causes share one.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Outdated => "outdated",
            Self::Expired => "expired",
            Self::Broken => "broken",
            Self::RemovedFromConfig => "pool_gone",
            Self::MaxPerPool => "max_per_pool",
            Self::MaxTotal => "max_total",
            Self::Idle | Self::RoomInPool | Self::RoomInCluster | Self::RoomInLimits => "idle",
            Self::UnneededWhileStarting | Self::NeverNeeded => "pending_idle",
            Self::PoolRefused => "pool_refused",
            Self::NodeDead => "node_dead",
            Self::NodeLost => "node_lost",
            Self::NodeDraining => "node_draining",
            Self::NeverJoined => "never_joined",
            Self::InstallFailed => "install_failed",
            Self::Vanished => "vanished",
            Self::HandedBack => "handed_back",
            Self::Replaced => "replaced",
            Self::Requested => "asked",
            Self::Surplus => "surplus",
            Self::Underused => "underused",
            Self::Consolidated => "consolidated",
            Self::Unready => "unready",
            Self::Reclaimed => "reclaimed",
            Self::Shutdown => "shutdown",
        }
    }
}

impl fmt::Display for LaunchCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
impl fmt::Display for RemovalCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
