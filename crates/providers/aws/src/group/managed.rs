//! Reads EKS managed node groups. EKS owns their Auto Scaling groups and replaces their instances during an update, so
//! Ostler must not remove instances meanwhile.

use crate::api::Api;
use ostler_provider::ProviderError;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// The parts of a managed node group that Ostler reads from `DescribeNodegroup`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeGroup {
    pub nodegroup_name: String,
    status: String,
    pub capacity_type: Option<String>,
    pub ami_type: Option<String>,
    pub instance_types: Option<Vec<String>>,
    /// The size of the root disk in GiB. `None` for a node group with a custom launch template.
    pub disk_size: Option<u32>,
    pub labels: Option<BTreeMap<String, String>>,
    /// The taints in EKS's format, with effects such as `NO_SCHEDULE`.
    pub taints: Option<Vec<Value>>,
    pub tags: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct DescribeNodegroupResponse {
    nodegroup: NodeGroup,
}

impl NodeGroup {
    pub(super) async fn read(eks: &Api, (cluster, name): (&str, &str)) -> Result<Self, ProviderError> {
        let response: DescribeNodegroupResponse =
            eks.get("DescribeNodegroup", &["clusters", cluster, "node-groups", name]).await?;
        Ok(response.nodegroup)
    }

    pub(super) fn update_status(&self) -> UpdateStatus {
        match &*self.status {
            "UPDATING" => UpdateStatus::InProgress,
            "CREATING" | "DELETING" => UpdateStatus::Unavailable,
            _ => UpdateStatus::None,
        }
    }
}

/// Whether EKS is currently changing a node group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum UpdateStatus {
    #[default]
    None,
    /// EKS is updating the group. Ostler may still scale it up, as Cluster Autoscaler does.
    InProgress,
    /// EKS is creating or deleting the group.
    Unavailable,
    /// The call to EKS failed with this message.
    Unknown(String),
}

impl UpdateStatus {
    /// Why no instance may be removed now, worded to follow the group's name. A removal can make an update fail.
    pub(super) fn termination_blocker(&self) -> Option<String> {
        match self {
            Self::None => None,
            Self::InProgress => Some("is being updated by EKS".to_owned()),
            Self::Unavailable => Some("is being created or deleted by EKS".to_owned()),
            Self::Unknown(reason) => {
                Some(format!("may be being updated by EKS. Allow eks:DescribeNodegroup ({reason})"))
            }
        }
    }
}
