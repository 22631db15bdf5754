//! The JSON that a running Ostler sends in response to a request of `ostler handover`. The command and the daemon may
//! be of different releases, so the serialized names must not change.

use ostler_model::kube::HandoverResponse;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Ostler's response: whether it can place the pods of the nodes in the request, and what its pools cover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Response {
    #[serde(flatten)]
    pub about_nodes: HandoverResponse,
    /// `None` in the response of an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
}

/// The NodePools and Auto Scaling groups for which Ostler can launch nodes. A pool counts only if the last call that
/// listed its provider's machines succeeded.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    /// The NodePools for which Ostler has a pool.
    pub node_pools: BTreeSet<String>,
    /// The NodePools for which Ostler currently launches nothing, because Karpenter still scales them.
    pub suspended: BTreeSet<String>,
    /// The Auto Scaling groups for which Ostler has a pool.
    pub groups: BTreeSet<String>,
    /// The pods that would get no node after Ostler has taken over. Only filled in the first page of the response to a
    /// request for that forecast.
    pub stranded: Vec<StrandedPods>,
}

/// A set of equivalent pods for which no pool of Ostler could launch a node after the takeover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StrandedPods {
    /// One of the pods, as `NAMESPACE/NAME`.
    pub pod: String,
    /// The number of other pods with the same scheduling requirements.
    #[serde(rename = "alike")]
    pub equivalent_count: usize,
    /// Why no pool suits the pods.
    pub why: String,
}
