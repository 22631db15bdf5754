//! A NodePool as it stands in Git.

use crate::machines::nodeclaims::KUBELETS;
use ostler_model::kube::{CAPACITY_TYPE, INSTANCE_TYPE};
use ostler_provider_kwok::SITE_LABEL;
use serde_json::{Value, json};

pub(super) const SMALL: &str = "c-4x-amd64-linux";
pub(super) const LARGE: &str = "c-8x-amd64-linux";
pub(super) const CLASSES: [&str; 2] = ["default", "other"];
pub(super) const VERSION: &str = "example.com/version";
pub(super) const LIMITS: &str = "ostler.dev/limits";
pub(super) const BUDGETS: &str = "ostler.dev/budgets";
/// The CRD of Karpenter 1.16 gives these to every budget that has no reasons.
pub(super) const DEFAULT_REASONS: [&str; 3] = ["Empty", "Drifted", "Underutilized"];

pub(super) fn cores(instance_type: &str) -> u64 {
    if instance_type == LARGE { 8 } else { 4 }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    Cores(u64),
    Nodes(u64),
}

impl Limit {
    pub(super) const AMPLE: Self = Self::Cores(400);

    /// Whether it allows nodes of these sizes.
    pub(super) fn allows(self, cores: &[u64]) -> bool {
        match self {
            Self::Cores(most) => cores.iter().sum::<u64>() <= most,
            Self::Nodes(most) => cores.len() as u64 <= most,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct Manifest {
    pub(super) types: &'static [&'static str],
    pub(super) class: &'static str,
    pub(super) version: u64,
    pub(super) limit: Limit,
    pub(super) budget: usize,
    /// It has the patch that `handover` prints.
    pub(super) is_stopped: bool,
}

impl Default for Manifest {
    fn default() -> Self {
        Self {
            types: &[SMALL],
            class: CLASSES[0],
            version: 1,
            limit: Limit::AMPLE,
            budget: 1,
            is_stopped: false,
        }
    }
}

impl Manifest {
    /// As a merge patch. Like `kubectl apply`, it leaves the annotations that others have set.
    pub(super) fn patch(&self) -> Value {
        let one_of = |key: &str, values: &[&str]| json!({"key": key, "operator": "In", "values": values});
        let mut patch = json!({"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "spec": {
            "limits": {"cpu": null, "nodes": null},
            "disruption": {"consolidationPolicy": "WhenEmptyOrUnderutilized", "consolidateAfter": "2s"},
            "template": {"metadata": {"labels": {SITE_LABEL: KUBELETS, VERSION: self.version.to_string()}}, "spec": {
                "nodeClassRef": {"group": "karpenter.kwok.sh", "kind": "KWOKNodeClass", "name": self.class},
                "requirements": [one_of(INSTANCE_TYPE, self.types), one_of(CAPACITY_TYPE, &["on-demand"])],
            }},
        }});

        let (key, most) = match self.limit {
            Limit::Cores(most) => ("cpu", most),
            Limit::Nodes(most) => ("nodes", most),
        };
        let mut budgets = json!([{"nodes": self.budget.to_string()}]);
        patch["spec"]["limits"][key] = most.to_string().into();
        if self.is_stopped {
            let limits = json!({key: most.to_string()});
            patch["metadata"]["annotations"] =
                json!({LIMITS: limits.to_string(), BUDGETS: budgets.to_string()});
            patch["spec"]["limits"]["cpu"] = "0".into();
            budgets = json!([{"nodes": "0"}]);
        }
        patch["spec"]["disruption"]["budgets"] = budgets;
        patch
    }
}
