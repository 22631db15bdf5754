//! What Ostler tells its users about the Karpenter NodePools that it follows.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// The most NodePools that the line for a difference names.
const NAMED_MAX: usize = 5;

/// One way in which Ostler treats NodePools differently from Karpenter.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodePoolDifference {
    pub text: String,
    /// The names of the NodePools that it concerns.
    pub node_pools: Vec<String>,
    /// Whether it comes from how Ostler works, and not from a setting that the NodePool's author has chosen.
    pub is_general: bool,
}

impl NodePoolDifference {
    /// The heading of a list of differences.
    pub const HEADING: &str =
        "Differences from Karpenter, at Ostler's defaults (see docs/providers/karpenter.md)";
}

impl fmt::Display for NodePoolDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let noun = if self.node_pools.len() == 1 { "NodePool" } else { "NodePools" };
        // Few NodePools have the setting behind a specific difference, and their owners must find themselves.
        let named =
            if self.is_general { self.node_pools.len().min(NAMED_MAX) } else { self.node_pools.len() };
        write!(f, "{noun} {}", self.node_pools[..named].join(", "))?;
        if named < self.node_pools.len() {
            write!(f, " and {} more", self.node_pools.len() - named)?;
        }
        write!(f, ": {}", self.text)
    }
}

/// Where the limits of a followed pool are written, which is where a user must change them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LimitOrigin {
    /// In `spec.limits` of a NodePool that Karpenter still scales.
    Spec,
    /// In the annotation of a NodePool that was handed over to Ostler.
    Annotation,
    /// Nowhere: the pool launches nothing because its NodePool was deleted, or has never had valid settings.
    Missing,
}

/// The fake resource of an offering that its NodePool no longer allows. The pool has a limit of zero on it.
pub const EXCLUDED_RESOURCE: &str = "excluded-by-nodepool";
