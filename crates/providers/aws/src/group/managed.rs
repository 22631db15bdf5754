//! The managed node groups of EKS. EKS owns their Auto Scaling groups, and replaces their instances during an update.

use crate::api::Api;
use ostler_provider::ProviderError;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// A managed node group as EKS describes it.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeGroup {
    pub nodegroup_name: String,
    status: String,
    pub capacity_type: Option<String>,
    pub ami_type: Option<String>,
    pub instance_types: Option<Vec<String>>,
    /// In GiB. A node group with a launch template of its own has none.
    pub disk_size: Option<u32>,
    pub labels: Option<BTreeMap<String, String>>,
    /// Their effects are written as in `NO_SCHEDULE`.
    pub taints: Option<Vec<Value>>,
    pub tags: Option<BTreeMap<String, String>>,
}

#[derive(Deserialize)]
struct Answer {
    nodegroup: NodeGroup,
}

impl NodeGroup {
    pub(super) async fn read(eks: &Api, (cluster, name): (&str, &str)) -> Result<Self, ProviderError> {
        let answer: Answer =
            eks.get("DescribeNodegroup", &["clusters", cluster, "node-groups", name]).await?;
        Ok(answer.nodegroup)
    }

    pub(super) fn update(&self) -> Update {
        match &*self.status {
            "UPDATING" => Update::InProgress,
            "CREATING" | "DELETING" => Update::Unavailable,
            _ => Update::None,
        }
    }
}

/// Whether EKS is at work in a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) enum Update {
    #[default]
    None,
    /// The group may grow meanwhile, as it does under Cluster Autoscaler.
    InProgress,
    /// It is being created or deleted.
    Unavailable,
    /// EKS cannot be asked, for this reason.
    Unknown(String),
}

impl Update {
    /// A removal during an update can make it fail. The text continues a sentence about the group.
    pub(super) fn blocker(&self) -> Option<String> {
        match self {
            Self::None => None,
            Self::InProgress => Some("is being updated by EKS".to_owned()),
            Self::Unavailable => Some("is being created or deleted by EKS".to_owned()),
            Self::Unknown(why) => {
                Some(format!("may be being updated by EKS. Allow eks:DescribeNodegroup ({why})"))
            }
        }
    }
}
