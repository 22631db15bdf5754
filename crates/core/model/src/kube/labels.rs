//! Well-known node labels, and the prediction of the labels that a new node will have beyond those its pool declares.

use super::INSTANCE_TYPE;
use crate::label::Labels;
use crate::offering::Offering;
use alloc::string::String;
use alloc::sync::Arc;

/// The label of a node's operating system.
pub const OS: &str = "kubernetes.io/os";
/// The label of a node's processor architecture.
pub const ARCH: &str = "kubernetes.io/arch";
/// The label that names a node's Karpenter NodePool. Ostler's nodes may have it too, possibly with an empty value.
pub const NODE_POOL: &str = "karpenter.sh/nodepool";
/// The label that names the Karpenter NodePool from which a node's pool was converted. The disruption budgets that were
/// converted with it select their nodes by this label.
pub const CONVERTED_FROM: &str = "ostler.dev/nodepool";
/// The label with which Ostler names the pool of a node that it creates.
pub const OSTLER_POOL_LABEL: &str = "ostler.dev/pool";
/// Kubernetes' limit on the length of a label value.
const VALUE_LENGTH_MAX: usize = 63;
/// Google Cloud's machine series with Arm processors.
const GOOGLE_ARM: [&str; 4] = ["t2a", "c4a", "n4a", "a4x"];

/// Turns text into a valid label value, by replacing invalid characters with dots and truncating it.
pub fn label_value(text: &str) -> String {
    let valid = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '.' };
    let text: String = text.chars().map(valid).take(VALUE_LENGTH_MAX).collect();
    text.trim_matches(['-', '_', '.']).into()
}

/// Predicts the labels of the next node of an offering (a kind of machine that a pool can launch): those that the pool
/// declares, and those that the kubelet and the cloud set on every node. Unless the pool declares otherwise, the node
/// runs Linux on the architecture of its instance type, or on amd64 if that is unknown.
pub fn node_labels(offering: &Offering) -> Labels {
    let mut labels = offering.labels.clone();
    if let Some(node) = &offering.node {
        labels.add_missing(&node.provider_labels);
    }

    let instance_type = match offering.instance_type.as_str() {
        "" => offering.labels.get(INSTANCE_TYPE).cloned().unwrap_or_default(),
        name => get_or_insert(&mut labels, INSTANCE_TYPE, name),
    };
    let os = get_or_insert(&mut labels, OS, "linux");
    let arch = get_or_insert(&mut labels, ARCH, architecture(&instance_type).unwrap_or("amd64"));
    get_or_insert(&mut labels, "beta.kubernetes.io/os", &os);
    get_or_insert(&mut labels, "beta.kubernetes.io/arch", &arch);
    labels
}

/// Returns the value of a label, after setting it to `default` if it is missing.
fn get_or_insert(labels: &mut Labels, key: &str, default: &str) -> Arc<str> {
    if let Some(value) = labels.get(key) {
        return value.clone();
    }
    let value: Arc<str> = default.into();
    labels.insert(key.into(), value.clone());
    value
}

/// Derives the architecture from the name of an instance type of AWS or Azure, or of an Arm series of Google Cloud.
/// Returns `None` for all other names.
pub fn architecture(instance_type: &str) -> Option<&'static str> {
    let is_arm = if let Some(size) = instance_type.strip_prefix("Standard_") {
        // Azure marks Arm with a `p`, as in `Standard_D4ps_v5`.
        let size = size.split('_').next()?;
        after_first_number(size)?.contains('p')
    } else if let Some((family, _)) = instance_type.split_once('.') {
        // AWS marks Graviton with a `g`, as in `m7g.large`. The exceptions are `a1`, the first Graviton, and families
        // with NVIDIA's Grace processors, such as `p6e-gb200`.
        family == "a1" || family.contains("-gb") || after_first_number(family)?.starts_with('g')
    } else if GOOGLE_ARM.contains(&instance_type.split('-').next()?) {
        true
    } else {
        return None;
    };
    Some(if is_arm { "arm64" } else { "amd64" })
}

/// The rest of a name after its first number: `gn` for `c6gn`. `None` if the name has no digit.
fn after_first_number(name: &str) -> Option<&str> {
    let is_digit = |c: char| c.is_ascii_digit();
    Some(name[name.find(is_digit)?..].trim_start_matches(is_digit))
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
