//! Room that is kept free, so that new work need not wait for a boot.

use crate::id::PoolRef;
use crate::quantity::Resources;
use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// `count` free places of this shape on nodes of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolHeadroom {
    /// The pool, or one of its offerings: room on any of them will do.
    pub pool: PoolRef,
    /// One place.
    pub shape: Resources,
    pub count: u32,
}

/// Headroom that follows the recent growth of demand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoHeadroom {
    /// A place is kept free if it would recently have been used at least this often.
    pub used_every: Millis,
}
