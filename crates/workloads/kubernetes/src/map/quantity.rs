//! Exact integer arithmetic on Kubernetes resource lists, and their rounding as kube-scheduler does it.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as KubeQuantity;
use ostler_model::kube::quantity::NANO;
pub(crate) use ostler_model::kube::quantity::parse_nanos;
use ostler_model::{Quantity, Resources};
use std::collections::BTreeMap;

/// Resource amounts by name, in billionths, so that sums are exact before they are rounded.
pub(crate) type Amounts = BTreeMap<String, i128>;

/// Parses a resource list. The error for an invalid or negative quantity names its resource.
pub(crate) fn parse_amounts(list: Option<&BTreeMap<String, KubeQuantity>>) -> Result<Amounts, String> {
    let mut amounts = Amounts::new();
    for (name, quantity) in list.into_iter().flatten() {
        let value = parse_nanos(&quantity.0).map_err(|error| format!("{name}: {error}"))?;
        if value < 0 {
            return Err(format!("{name} is {}, below zero", quantity.0));
        }
        amounts.insert(name.clone(), value);
    }
    Ok(amounts)
}

/// Adds each amount of `other` to `sum`.
pub(crate) fn add(sum: &mut Amounts, other: &Amounts) {
    for (name, value) in other {
        let entry = sum.entry(name.clone()).or_default();
        *entry = entry.saturating_add(*value);
    }
}

/// Raises each amount of `max` to at least that of `other`.
pub(crate) fn raise_to(max: &mut Amounts, other: &Amounts) {
    for (name, value) in other {
        let entry = max.entry(name.clone()).or_insert(*value);
        *entry = (*entry).max(*value);
    }
}

/// Rounds the amounts as the scheduler does, and drops the resources that it ignores.
pub(crate) fn to_resources(amounts: &Amounts) -> Resources {
    let tracked = amounts.iter().filter(|(name, _)| is_tracked_by_scheduler(name));
    tracked.map(|(name, &nanos)| (name.as_str(), round_up(name, nanos))).collect()
}

/// Rounds CPU up to millicores, and every other resource up to whole units: 1.2 millicores become 2.
fn round_up(name: &str, nanos: i128) -> Quantity {
    // The input is in billionths and a `Quantity` in ten-thousandths, so the rounding step is needed in both units.
    let (nanos_per_step, ten_thousandths_per_step) =
        if name == "cpu" { (NANO / 1000, 10) } else { (NANO, 10_000) };
    let steps = (nanos + nanos_per_step - 1).div_euclid(nanos_per_step);
    Quantity::ten_thousandths(steps.saturating_mul(ten_thousandths_per_step))
}

/// Whether the scheduler checks this resource. This mirrors its `IsScalarResourceName`, plus the four built-in
/// resources.
fn is_tracked_by_scheduler(name: &str) -> bool {
    let is_built_in = matches!(name, "cpu" | "memory" | "ephemeral-storage" | "pods");
    let is_extended = name.contains('/') && !name.starts_with("requests.");
    is_built_in
        || is_extended
        || name.starts_with("hugepages-")
        || name.starts_with("attachable-volumes-")
        || name.contains("kubernetes.io/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_quantities_are_rejected() {
        for text in ["", "-", ".", "1.2.3", "1X", "1ki", "1KI", "abc", "1e", "1e1.5", "1 Gi", "--1", "0x1"] {
            assert!(parse_nanos(text).is_err(), "{text}");
        }
        let list = |text: &str| BTreeMap::from([("cpu".to_owned(), KubeQuantity(text.to_owned()))]);
        assert_eq!(parse_amounts(Some(&list("-1"))), Err("cpu is -1, below zero".to_owned()));
        assert_eq!(parse_amounts(Some(&list("?"))), Err("cpu: \"?\" is not an amount".to_owned()));
    }

    #[test]
    fn amounts_are_rounded_like_the_scheduler_does() {
        let quantities = [
            ("cpu", "1n"),
            ("memory", "100m"),
            ("nvidia.com/gpu", "2"),
            ("hugepages-2Mi", "1Ki"),
            ("attachable-volumes-aws-ebs", "25"),
            ("kubernetes.io/batch", "1"),
            ("requests.example.com/x", "1"),
            ("storage", "1"),
        ];
        let list = quantities.map(|(name, text)| (name.to_owned(), KubeQuantity(text.to_owned()))).into();
        let resources = to_resources(&parse_amounts(Some(&list)).unwrap());
        assert_eq!(
            resources.to_string(),
            "attachable-volumes-aws-ebs 25, cpu 0.001, hugepages-2Mi 1024, kubernetes.io/batch 1, memory 1, \
             nvidia.com/gpu 2"
        );
    }
}
