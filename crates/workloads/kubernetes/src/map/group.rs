//! Parses PodGroups, with which kube-scheduler schedules pods as a gang.

use ostler_model::kube::PodGroup;
use serde_json::Value;

/// Parses a PodGroup. Returns `None` for a part of a CompositePodGroup, whose own policy does not say when it can
/// start.
pub fn parse_pod_group(object: Value) -> Result<Option<PodGroup>, String> {
    let metadata = &object["metadata"];
    let spec = &object["spec"];
    if spec["parentCompositePodGroupName"].is_string() {
        return Ok(None);
    }

    // The `basic` policy schedules each pod by itself, like a gang of one.
    let policy = &spec["schedulingPolicy"];
    let min_count = if policy["basic"].is_object() { Some(1) } else { policy["gang"]["minCount"].as_u64() };
    let min_count = min_count.and_then(|count| u32::try_from(count).ok());
    Ok(Some(PodGroup {
        namespace: metadata["namespace"].as_str().unwrap_or_default().into(),
        name: metadata["name"].as_str().ok_or("it has no name")?.into(),
        min_count: min_count
            .ok_or("its schedulingPolicy is neither `basic` nor a `gang` with a `minCount`")?,
    }))
}
