//! Why a machine is launched, and why it is removed.

use core::fmt;
use serde::{Deserialize, Serialize};

/// Why a machine is launched.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LaunchCause {
    /// Its pool is below its minimum.
    Min,
    /// Capacity that was requested explicitly (Ray: `request_resources`).
    Floor,
    /// A placement group.
    Gang,
    /// Pending tasks, actors or pods.
    Demand,
    /// The number of workers that a Polars scheduler requested.
    Target,
    /// Room that is kept free.
    Headroom,
    /// It is cheaper than the machines that it replaces, which are removed once it is up.
    Replacement,
}

/// Why a machine is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EndCause {
    /// Launched with an older configuration.
    Outdated,
    /// It has reached the maximum age of its pool.
    Expired,
    /// Its node is ready, but has lost a device or reports a fault.
    Broken,
    /// Its pool is no longer in the configuration.
    PoolGone,
    /// Its pool exceeds its maximum.
    MaxPerPool,
    /// All pools together exceed their maximum.
    MaxTotal,
    /// Idle for longer than the timeout, and nothing needs it.
    Idle,
    /// Still starting, and no longer needed.
    PendingIdle,
    /// The provider refused its pool. Other pools take over the demand.
    PoolRefused,
    /// The workload says that its node is dead.
    NodeDead,
    /// The workload no longer knows its node.
    NodeLost,
    /// The workload drains the node by itself.
    NodeDraining,
    /// Its node never came up.
    NeverJoined,
    /// Its setup failed.
    InstallFailed,
    /// The provider no longer lists it.
    Vanished,
    /// Another node runs on the same machine now.
    Replaced,
    /// The scheduler named it for deletion.
    Asked,
    /// There are more workers than the scheduler requested.
    Surplus,
    /// It is underutilized, and its pods fit on other nodes.
    Underused,
    /// Cheaper machines take its place.
    Consolidated,
    /// It was not ready for too long.
    Unready,
    /// Its provider announced that it will take it away.
    Reclaimed,
    /// `ostler down`.
    Shutdown,
    /// It is idle, and waiting work needs its place under the maximum of its pool.
    RoomInPool,
    /// The same under the maximum of all pools together.
    RoomInCluster,
    /// The same under one of the workload's `limits`.
    RoomInLimits,
    /// Its node has just joined, and nothing has needed it for most of its boot.
    NeverNeeded,
    /// Its node keeps running, and is Karpenter's again.
    HandedBack,
}

impl LaunchCause {
    /// The stable code.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Min => "min",
            Self::Floor => "floor",
            Self::Gang => "gang",
            Self::Demand => "demand",
            Self::Target => "target",
            Self::Headroom => "headroom",
            Self::Replacement => "replacement",
        }
    }
}

impl EndCause {
    /// Does the node go only if nothing runs on it?
    pub const fn is_idle(self) -> bool {
        matches!(
            self,
            Self::Idle | Self::NeverNeeded | Self::RoomInPool | Self::RoomInCluster | Self::RoomInLimits
        )
    }

    /// Whether an operator can stop a drain with this cause. A drain that Ostler has found without a record counts too.
    pub const fn is_voluntary(self) -> bool {
        crate::Motive::of(self).is_choice() || matches!(self, Self::Broken | Self::NodeDraining)
    }

    /// The stable code.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Outdated => "outdated",
            Self::Expired => "expired",
            Self::Broken => "broken",
            Self::PoolGone => "pool_gone",
            Self::MaxPerPool => "max_per_pool",
            Self::MaxTotal => "max_total",
            Self::Idle | Self::RoomInPool | Self::RoomInCluster | Self::RoomInLimits => "idle",
            Self::PendingIdle | Self::NeverNeeded => "pending_idle",
            Self::PoolRefused => "pool_refused",
            Self::NodeDead => "node_dead",
            Self::NodeLost => "node_lost",
            Self::NodeDraining => "node_draining",
            Self::NeverJoined => "never_joined",
            Self::InstallFailed => "install_failed",
            Self::Vanished => "vanished",
            Self::HandedBack => "handed_back",
            Self::Replaced => "replaced",
            Self::Asked => "asked",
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
impl fmt::Display for EndCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.code())
    }
}
