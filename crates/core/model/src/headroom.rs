//! Headroom settings. Headroom is capacity that is kept free, so that new work need not wait for a machine to boot.

use crate::id::PoolRef;
use crate::quantity::Resources;
use crate::time::Millis;
use serde::{Deserialize, Serialize};

/// Fixed headroom: `count` slots of size `shape` are kept free on the nodes of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PoolHeadroom {
    /// A pool or one of its offerings (the kinds of machine that it can launch). For a pool, free slots on any of its
    /// offerings count.
    pub pool: PoolRef,
    /// The resources of one slot.
    pub shape: Resources,
    pub count: u32,
}

/// Headroom that is sized automatically from the recent growth of demand.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoHeadroom {
    /// A slot is kept free if it would recently have been used at least once in this interval. For example, with one
    /// hour, capacity that new work needed only once a day is not kept free.
    pub used_every: Millis,
}
