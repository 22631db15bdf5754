//! The search for savings in a Kubernetes cluster, which the engine runs beside the plans.
//!
//! A search is a plan that tries to remove or replace every node, and of which only the findings are kept. A snapshot
//! that has such a [`SearchResult`] is planned without a search. One that has none is searched by its own plan.

use crate::memory::ScanProgress;
use crate::plan::run_steps;
use crate::shortlist;
use crate::snapshot::Snapshot;
use ostler_scaling::kubernetes::findings::Findings;
use serde::{Deserialize, Serialize};

/// What a search for savings has found. It is not stored, because a restart only has to repeat one search.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SearchResult {
    pub findings: Findings,
    /// The nodes that were examined, if the cluster is too large for one search.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scan: Option<ScanProgress>,
}

/// Searches the snapshot's cluster for nodes to remove or replace. The result is empty for other workloads than
/// Kubernetes, and if a plan could not scale the cluster either.
pub fn search_for_savings(snapshot: &Snapshot) -> SearchResult {
    let last_search = None;
    run_steps(&shortlist::narrow_listed_offerings(snapshot), last_search).search
}
