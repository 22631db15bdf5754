//! ProvisioningRequests: room for a group of pods that do not exist yet, for all of them or for none.

use crate::index::SpecIx;
use alloc::sync::Arc;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A request that is not finished.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProvisioningRequest {
    /// Its unique id.
    pub uid: Arc<str>,
    /// What it needs now.
    pub stage: RequestStage,
    /// The pods that are still to come: a place in [`super::Cluster::specs`], and how many.
    pub pod_sets: Vec<(SpecIx, u32)>,
}

/// What a request needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RequestStage {
    /// Room on the nodes that are up.
    CheckCapacity,
    /// Room, on new nodes if necessary.
    ScaleUp,
    /// It was provisioned, and its room is kept.
    Booked,
    /// Its room is no longer kept, and its status does not say so yet.
    Expired,
}

/// The answer to a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Provisioning {
    /// Not all of its pods can get room, so none do.
    NoCapacity,
    /// Its pods would not fit even if the cluster were empty and every pool at its maximum.
    Impossible,
    /// Nodes are starting for it.
    Launching,
    /// Its room is on nodes that are up.
    Provisioned,
    /// Its room is no longer kept.
    Expired,
}
