//! Machines of one kind, with bounds.

use crate::id::{PoolId, ProviderId, WorkloadId};
use crate::kube::NodeTemplate;
use crate::label::Labels;
use crate::price::Price;
use crate::quantity::{Quantity, Resources};
use crate::time::Millis;
use crate::totals::MACHINES;
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};

/// One kind of machine that a workload may have (Ray: node type, worker group).
///
/// How the provider makes such a machine is not part of it: planning does not need that, and the daemon finds it in the
/// configuration by the pool's id.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pool {
    /// Its name, unique within the workload.
    pub id: PoolId,
    /// The workload that uses it.
    pub workload: WorkloadId,
    /// Where its machines come from.
    pub provider: ProviderId,
    /// Capacity of each machine.
    pub resources: Resources,
    /// Labels of each machine.
    pub labels: Labels,
    /// The minimum number of workers.
    pub min: u32,
    /// The maximum number of workers. The head does not count.
    pub max: u32,
    /// Overrides the workload's idle timeout.
    pub idle_timeout: Option<Millis>,
    /// Decides between pools that fit equally well and are equally available: the highest wins.
    pub priority: i32,
    /// What one machine costs for an hour; zero if no price is configured.
    #[serde(default, skip_serializing_if = "Price::is_zero")]
    pub price: Price,
    /// Identifies the launch configuration. Machines with another hash are outdated.
    pub launch_hash: String,
    /// The provider's machine type, for reports to the workload.
    pub instance_type: String,
    /// What the scheduler of Kubernetes sees of its nodes, and what the offerings of any workload's pool share.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Box<NodeTemplate>>,
}

impl Pool {
    /// Its name in the configuration, which all offerings of a pool share.
    pub fn group(&self) -> &str {
        self.node.as_ref().and_then(|node| node.group.as_deref()).unwrap_or(self.id.as_str())
    }

    /// Is this its id, or the name of the pool that it is an offering of?
    pub fn is_called(&self, name: &PoolId) -> bool {
        self.id == *name || self.group() == name.as_str()
    }

    /// Is it an offering of a pool with `requirements`?
    pub fn is_from_catalogue(&self) -> bool {
        self.capacity_type().is_some()
    }

    /// Known only for such an offering.
    pub fn capacity_type(&self) -> Option<&str> {
        self.node.as_ref()?.capacity_type.as_deref()
    }

    pub fn is_spot(&self) -> bool {
        self.capacity_type() == Some("spot")
    }

    /// The maximum that it shares with the other offerings of its pool.
    pub fn group_max(&self) -> Option<u32> {
        let node = self.node.as_ref()?;
        let as_a_limit =
            || node.limits.0.get(MACHINES)?.as_ten_thousandths().div_euclid(10_000).try_into().ok();
        node.group_max.or_else(as_a_limit)
    }

    /// The minimum that it shares with them.
    pub fn group_min(&self) -> u32 {
        self.node.as_ref().map_or(0, |node| node.group_min)
    }

    /// Does its provider say that it has no such machines?
    pub fn is_sold_out(&self) -> bool {
        self.node.as_ref().is_some_and(|node| node.is_sold_out)
    }

    /// The pool's own limits on resources.
    pub fn limits(&self) -> impl Iterator<Item = (&Arc<str>, Quantity)> {
        self.node.iter().flat_map(|node| node.limits.iter())
    }

    /// What one machine counts toward the pool's own limit on a resource.
    pub fn capacity(&self, resource: &str) -> Quantity {
        let declared = self.node.as_ref().map(|node| node.capacity.get(resource));
        declared.unwrap_or_default().max(self.resources.get(resource))
    }
}

/// Is a machine the workload's head or one of its workers?
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeKind {
    /// Runs the workload's control plane; never removed by us.
    Head,
    /// Everything else.
    #[default]
    Worker,
}
