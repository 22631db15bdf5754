//! Parses PodDisruptionBudgets, which limit how many pods a drain can evict at once.

use super::selector::label_selector;
use super::{deserialize, name_of, namespace_of};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use ostler_model::kube::DisruptionBudget;
use serde_json::Value;

/// Parses a PodDisruptionBudget.
pub fn parse_budget(object: Value) -> Result<DisruptionBudget, String> {
    let PodDisruptionBudget { metadata, spec, status } = deserialize(object)?;
    let namespace = namespace_of(&metadata);
    let name = name_of(&metadata)?;
    let unhealthy_policy = spec.as_ref().and_then(|spec| spec.unhealthy_pod_eviction_policy.as_deref());
    let always_allows_unhealthy = unhealthy_policy == Some("AlwaysAllow");
    let selector = spec.and_then(|spec| spec.selector).map(label_selector).transpose()?;

    // Like the Eviction API, allow no disruption while the status is older than the spec.
    let allowed = match status {
        Some(status) if status.observed_generation >= metadata.generation => {
            u32::try_from(status.disruptions_allowed.unwrap_or(0)).unwrap_or(0)
        }
        _ => 0,
    };
    Ok(DisruptionBudget { namespace, name, selector, allowed, always_allows_unhealthy })
}
