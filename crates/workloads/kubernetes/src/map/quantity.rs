//! Kubernetes' lists of amounts, as integers.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity as Written;
use ostler_model::kube::quantity::NANO;
pub(crate) use ostler_model::kube::quantity::nanos;
use ostler_model::{Quantity, Resources};
use std::collections::BTreeMap;

/// Amounts by name, in billionths, so that sums are exact before they are rounded.
pub(crate) type Amounts = BTreeMap<String, i128>;

/// A list of amounts; an error names the resource.
pub(crate) fn amounts(list: Option<&BTreeMap<String, Written>>) -> Result<Amounts, String> {
    let list = list.into_iter().flatten();
    list.map(|(name, written)| match nanos(&written.0) {
        Ok(value) if value >= 0 => Ok((name.clone(), value)),
        Ok(_) => Err(format!("{name} is {}, below zero", written.0)),
        Err(why) => Err(format!("{name}: {why}")),
    })
    .collect()
}

/// Adds amounts, name by name.
pub(crate) fn add(sum: &mut Amounts, more: &Amounts) {
    for (name, value) in more {
        let entry = sum.entry(name.clone()).or_default();
        *entry = entry.saturating_add(*value);
    }
}

/// The larger of the two, name by name.
pub(crate) fn largest(most: &mut Amounts, other: &Amounts) {
    for (name, value) in other {
        let entry = most.entry(name.clone()).or_insert(*value);
        *entry = (*entry).max(*value);
    }
}

/// As the scheduler counts: CPU up to thousandths, everything else up to whole units; what it does not
/// count is out.
pub(crate) fn counted(amounts: &Amounts) -> Resources {
    let counted = amounts.iter().filter(|(name, _)| is_counted(name));
    counted.map(|(name, &value)| (name.as_str(), rounded(name, value))).collect()
}

fn rounded(name: &str, value: i128) -> Quantity {
    let (step, parts) = if name == "cpu" { (NANO / 1000, 10) } else { (NANO, 10_000) };
    Quantity::ten_thousandths((value + step - 1).div_euclid(step).saturating_mul(parts))
}

/// Names that the scheduler has an account for.
fn is_counted(name: &str) -> bool {
    let native = !name.contains('/') || name.contains("kubernetes.io/");
    match name {
        "cpu" | "memory" | "ephemeral-storage" | "pods" => true,
        _ if name.starts_with("hugepages-") || name.starts_with("attachable-volumes-") => true,
        _ if native => name.contains("kubernetes.io/"),
        _ => !name.starts_with("requests."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_no_amount() {
        for text in ["", "-", ".", "1.2.3", "1X", "1ki", "1KI", "abc", "1e", "1e1.5", "1 Gi", "--1", "0x1"] {
            assert!(nanos(text).is_err(), "{text}");
        }
        let list = |text: &str| BTreeMap::from([("cpu".to_owned(), Written(text.to_owned()))]);
        assert_eq!(amounts(Some(&list("-1"))), Err("cpu is -1, below zero".to_owned()));
        assert_eq!(amounts(Some(&list("?"))), Err("cpu: \"?\" is not an amount".to_owned()));
    }

    #[test]
    fn counted_as_the_scheduler_counts() {
        let written = [
            ("cpu", "1n"),
            ("memory", "100m"),
            ("nvidia.com/gpu", "2"),
            ("hugepages-2Mi", "1Ki"),
            ("attachable-volumes-aws-ebs", "25"),
            ("kubernetes.io/batch", "1"),
            ("requests.example.com/x", "1"),
            ("storage", "1"),
        ];
        let list = written.map(|(name, text)| (name.to_owned(), Written(text.to_owned()))).into();
        let counted = counted(&amounts(Some(&list)).unwrap());
        assert_eq!(
            counted.to_string(),
            "attachable-volumes-aws-ebs 25, cpu 0.001, hugepages-2Mi 1024, kubernetes.io/batch 1, memory 1, \
             nvidia.com/gpu 2"
        );
    }
}
