//! The scaling requests of a Polars scheduler: how many workers it needs, and which ones to keep or delete.

use crate::id::InstanceId;
use crate::time::Timestamp;
use alloc::collections::BTreeSet;
use serde::{Deserialize, Serialize};

/// A `scale_to` request. A worker's name is the id that Ostler chose when it launched the worker's machine, so names
/// are never reused.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ScaleRequest {
    /// The total number of workers, not a difference.
    pub amount: u32,
    /// Workers that must not be removed.
    pub keep: BTreeSet<InstanceId>,
    /// Workers that are removed first, and replaced if `amount` requires it. `keep` takes precedence.
    pub delete: BTreeSet<InstanceId>,
}

/// An accepted [`ScaleRequest`]. It is stored, and applies until the next request, even across restarts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "TargetFields", try_from = "TargetFields")]
pub struct Target {
    /// The request without limits applied. Limits can change, so they are applied each time the request is used.
    pub request: ScaleRequest,
    /// A sequence number that increases with each accepted request that differs from the previous one.
    pub seq: u64,
    pub accepted_at: Timestamp,
    /// Whether there were more workers than requested at `accepted_at`. Only then may Ostler remove workers that are in
    /// neither `keep` nor `delete`.
    pub is_scale_down: bool,
    /// Whether Ostler was paused for several seconds just after accepting the request. The scheduler may then have
    /// timed out waiting for the reply, and kept its previous size.
    pub reply_may_be_lost: bool,
}

/// The serialized form of a [`Target`]. Releases have stored the request under two names, so both are written and
/// either is read.
#[derive(Serialize, Deserialize)]
struct TargetFields {
    request: Option<ScaleRequest>,
    #[serde(rename = "wish")]
    legacy_request: Option<ScaleRequest>,
    seq: u64,
    accepted_at: Timestamp,
    #[serde(rename = "fewer", default, skip_serializing_if = "core::ops::Not::not")]
    is_scale_down: bool,
    #[serde(rename = "is_in_doubt", default, skip_serializing_if = "core::ops::Not::not")]
    reply_may_be_lost: bool,
}

impl From<Target> for TargetFields {
    fn from(target: Target) -> Self {
        Self {
            legacy_request: Some(target.request.clone()),
            request: Some(target.request),
            seq: target.seq,
            accepted_at: target.accepted_at,
            is_scale_down: target.is_scale_down,
            reply_may_be_lost: target.reply_may_be_lost,
        }
    }
}

impl TryFrom<TargetFields> for Target {
    type Error = &'static str;

    fn try_from(fields: TargetFields) -> Result<Self, Self::Error> {
        Ok(Self {
            request: fields.request.or(fields.legacy_request).ok_or("missing field `request`")?,
            seq: fields.seq,
            accepted_at: fields.accepted_at,
            is_scale_down: fields.is_scale_down,
            reply_may_be_lost: fields.reply_may_be_lost,
        })
    }
}

/// The response to a `scale_config` request. All fields count workers, and `min` never exceeds `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Scale {
    /// The number of workers that Ostler aims for.
    pub desired: u32,
    /// Workers that are ready and not about to be removed.
    pub available: u32,
    pub min: u32,
    pub max: u32,
}
