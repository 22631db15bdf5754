//! Cluster Autoscaler's ProvisioningRequests: all-or-nothing requests for capacity for pods that do not exist yet.

use crate::index::SpecIx;
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A ProvisioningRequest that Ostler still has to act on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProvisioningRequest {
    pub uid: Arc<str>,
    pub stage: RequestStage,
    /// The pods that have yet to be created, as an index into [`super::Cluster::specs`] and a count.
    pub pod_sets: Vec<(SpecIx, u32)>,
}

/// What Ostler has to do next for a ProvisioningRequest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestStage {
    /// Check for capacity on the running nodes.
    CheckCapacity,
    /// Provide the capacity, launching nodes if necessary.
    ScaleUp,
    /// Keep the capacity reserved, because the request has been provisioned.
    Booked,
    /// Update the request's status, which does not show yet that its booking has expired.
    Expired,
}

/// The status that Ostler reports for a ProvisioningRequest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ProvisioningStatus {
    /// There is no capacity for all of the pods, so none is reserved.
    NoCapacity,
    /// The pods would not fit even if the cluster were empty and every pool at its maximum.
    Impossible,
    /// Nodes are starting for the request.
    Launching,
    /// The capacity is available on running nodes.
    Provisioned,
    /// The capacity is no longer reserved.
    Expired,
}
