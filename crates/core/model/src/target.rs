//! How many workers a Polars scheduler requests, and which of them it wants to keep or delete.

use crate::id::InstanceId;
use crate::time::Timestamp;
use alloc::collections::BTreeSet;
use serde::{Deserialize, Serialize};

/// A `scale_to` request. A worker's name is the id of the record that its machine was launched for. Names are never
/// reused.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ScaleRequest {
    /// The total number of workers, not a difference.
    pub amount: u32,
    /// Workers that must not be removed.
    pub keep: BTreeSet<InstanceId>,
    /// Workers that are removed first, and replaced if `amount` requires it. `keep` takes precedence.
    pub delete: BTreeSet<InstanceId>,
}

/// An accepted request. It applies until the next one, also after a restart.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "TargetFields", try_from = "TargetFields")]
pub struct Target {
    /// The request as it was made. Limits may change, so they are applied when it is used.
    pub request: ScaleRequest,
    /// Rises by one with each accepted request that differs from the last.
    pub seq: u64,
    /// When it was accepted.
    pub accepted_at: Timestamp,
    /// Were there more workers at that time? Only then do those go that it does not keep.
    pub fewer: bool,
    /// Ostler stalled right after it, so the scheduler may have given up on the answer and kept its former size.
    pub is_in_doubt: bool,
}

/// A [`Target`] in JSON. Its request was released under two names, so both are written and either is read.
#[derive(Serialize, Deserialize)]
struct TargetFields {
    request: Option<ScaleRequest>,
    wish: Option<ScaleRequest>,
    seq: u64,
    accepted_at: Timestamp,
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    fewer: bool,
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    is_in_doubt: bool,
}

impl From<Target> for TargetFields {
    fn from(Target { request, seq, accepted_at, fewer, is_in_doubt }: Target) -> Self {
        Self { wish: Some(request.clone()), request: Some(request), seq, accepted_at, fewer, is_in_doubt }
    }
}

impl TryFrom<TargetFields> for Target {
    type Error = &'static str;

    fn try_from(fields: TargetFields) -> Result<Self, Self::Error> {
        let TargetFields { request, wish, seq, accepted_at, fewer, is_in_doubt } = fields;
        Ok(Self {
            request: request.or(wish).ok_or("missing field `request`")?,
            seq,
            accepted_at,
            fewer,
            is_in_doubt,
        })
    }
}

/// The answer to `scale_config`. `min` is never above `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Scale {
    /// The number of workers that Ostler aims for.
    pub desired: u32,
    /// Workers that are ready and not about to be removed.
    pub available: u32,
    /// The minimum.
    pub min: u32,
    /// The maximum.
    pub max: u32,
}
