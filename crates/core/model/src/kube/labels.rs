//! The labels that a node has without its pool declaring them.

use super::INSTANCE_TYPE;
use crate::label::Labels;
use crate::offering::Offering;
use alloc::string::String;
use alloc::sync::Arc;

/// The label of a node's operating system.
pub const OS: &str = "kubernetes.io/os";
/// The label of a node's processor architecture.
pub const ARCH: &str = "kubernetes.io/arch";
/// The label that names the NodePool of a node. Ostler's nodes may have it too, or have it with an empty value.
pub const NODE_POOL: &str = "karpenter.sh/nodepool";
/// The label that names the NodePool from which a node's pool was converted. Converted budgets select by it.
pub const CONVERTED_FROM: &str = "ostler.dev/nodepool";
/// The label with which Ostler names the pool of a node that it creates.
pub const OWN_POOL: &str = "ostler.dev/pool";
const VALUE_LENGTH_MAX: usize = 63;
/// Google Cloud's machine series with Arm processors.
const GOOGLE_ARM: [&str; 4] = ["t2a", "c4a", "n4a", "a4x"];

/// The closest valid value of a label.
pub fn label_value(text: &str) -> String {
    let valid = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '.' };
    let text: String = text.chars().map(valid).take(VALUE_LENGTH_MAX).collect();
    text.trim_matches(['-', '_', '.']).into()
}

/// The labels of a pool's next node: those that the pool declares, and those that the kubelet and the cloud set on every node.
/// Unless the pool says otherwise, that is Linux, on the architecture of its instance type or else on amd64.
pub fn node_labels(offering: &Offering) -> Labels {
    let mut labels = offering.labels.clone();
    // The labels are copied only if one is missing.
    for (key, value) in offering.node.iter().flat_map(|node| &node.provider_labels) {
        if !labels.contains_key(key) {
            labels.insert(key.clone(), value.clone());
        }
    }
    let mut assume = |key: &str, value: &str| -> Arc<str> {
        labels.get(key).cloned().unwrap_or_else(|| labels.entry(key.into()).or_insert(value.into()).clone())
    };
    let instance_type = match offering.instance_type.as_str() {
        "" => offering.labels.get(INSTANCE_TYPE).cloned().unwrap_or_default(),
        name => assume(INSTANCE_TYPE, name),
    };
    let os = assume(OS, "linux");
    let arch = assume(ARCH, architecture(&instance_type).unwrap_or("amd64"));
    assume("beta.kubernetes.io/os", &os);
    assume("beta.kubernetes.io/arch", &arch);
    labels
}

/// The architecture of an instance type, if its name follows the scheme of AWS or Azure, or is an Arm series of Google Cloud.
pub fn architecture(instance_type: &str) -> Option<&'static str> {
    let is_digit = |c: char| c.is_ascii_digit();
    // Both AWS and Azure put letters for the processor after the first number: `m7g.large`, `Standard_D4ps_v5`.
    let features =
        |name: &'_ str| Some(name.len() - name[name.find(is_digit)?..].trim_start_matches(is_digit).len());
    let is_arm = if let Some(size) = instance_type.strip_prefix("Standard_") {
        let size = size.split('_').next()?;
        size[features(size)?..].contains('p')
    } else if let Some((family, _)) = instance_type.split_once('.') {
        family == "a1" || family.contains("-gb") || family[features(family)?..].starts_with('g')
    } else {
        instance_type.split('-').next().filter(|series| GOOGLE_ARM.contains(series)).map(|_| true)?
    };
    Some(if is_arm { "arm64" } else { "amd64" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_instance_types_tell_their_architecture() {
        for arm in
            ["m7g.large", "c6gn.xlarge", "a1.medium", "g5g.xlarge", "Standard_D4pds_v5", "t2a-standard-4"]
        {
            assert_eq!(architecture(arm), Some("arm64"), "{arm}");
        }
        for intel in ["m7i.large", "g5.xlarge", "m7i-flex.large", "Standard_D4s_v5", "Standard_NP10s"] {
            assert_eq!(architecture(intel), Some("amd64"), "{intel}");
        }
        for unknown in ["", "big", "n2-standard-4", "ecs.g8y.large"] {
            assert_eq!(architecture(unknown), None, "{unknown}");
        }
    }
}
