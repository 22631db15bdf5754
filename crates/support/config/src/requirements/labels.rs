//! Predicts the labels that a node gets because of its instance type, such as `karpenter.k8s.aws/instance-family`, so
//! that pods which select them can be planned before the node exists.
//!
//! A label is *required* if the launch requests it, for example in a NodeClaim. It is *expected* if Karpenter adds it
//! to the node by itself.

use ostler_catalogue::{
    AZURE_LABEL_DOMAIN, GOOGLE_LABEL_DOMAIN, Label, MachineType, Requirement, is_instance_type_label,
};
use ostler_model::Labels;
use ostler_model::kube::{ARCH, INSTANCE_TYPE};
use std::collections::BTreeSet;

pub(super) const ZONE_ID: &str = "topology.k8s.aws/zone-id";

/// The AWS labels that a NodeClaim requires, without the prefix `DOMAIN/instance-`.
const REQUIRED_ON_AWS: [&str; 11] = [
    "category",
    "family",
    "generation",
    "size",
    "cpu",
    "local-nvme",
    "gpu-name",
    "gpu-manufacturer",
    "gpu-count",
    "accelerator-name",
    "accelerator-manufacturer",
];
/// Further AWS labels that pods can select. A NodeClaim does not require them, so a launch succeeds even if Karpenter's
/// value differs from Ostler's.
const EXPECTED_ON_AWS: [&str; 10] = [
    "hypervisor",
    "cpu-manufacturer",
    "cpu-sustained-clock-speed-mhz",
    "memory",
    "gpu-memory",
    "accelerator-count",
    "encryption-in-transit-supported",
    "capability-flex",
    "ebs-bandwidth",
    "network-bandwidth",
];
/// The expected labels on other clouds, each with its domain. They follow from the name and the size of an instance
/// type.
const EXPECTED_ON_OTHER_CLOUDS: [(&str, &str); 5] = [
    (AZURE_LABEL_DOMAIN, "sku-name"),
    (AZURE_LABEL_DOMAIN, "sku-family"),
    (AZURE_LABEL_DOMAIN, "sku-version"),
    (AZURE_LABEL_DOMAIN, "sku-cpu"),
    (GOOGLE_LABEL_DOMAIN, "instance-family"),
];

/// Determines the instance type labels of the nodes in one pool.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct TypeLabels {
    /// The keys of the labels that a launch requests.
    required: BTreeSet<String>,
    /// The keys of the labels that a node gets without requesting them.
    expected: BTreeSet<String>,
    /// Expected labels whose value is the same for every instance type.
    fixed: Labels,
}

impl TypeLabels {
    /// For instances that are launched without Karpenter. Only the kubelet labels their nodes.
    pub(super) fn for_kubelet() -> Self {
        Self { required: [ARCH.to_owned()].into(), ..Self::default() }
    }

    /// For nodes that Karpenter launches. `aws_domain` is the domain of their labels, or `None` if they are not on EC2.
    pub(super) fn for_karpenter(aws_domain: Option<&str>, requirements: &[Requirement]) -> Self {
        // Require the type labels that the pool's requirements mention. Bandwidths and clock speeds are exempt, so that
        // a launch succeeds even if Karpenter's value differs from Ostler's.
        let mut labels = Self::for_kubelet();
        for Requirement { key, .. } in requirements {
            let is_speed = key.ends_with("-bandwidth") || key.ends_with("-mhz");
            if is_instance_type_label(key) && key != INSTANCE_TYPE && !is_speed {
                labels.required.insert(key.clone());
            }
        }

        let Some(domain) = aws_domain else { return labels };
        let full_key = |name: &str| format!("{domain}/instance-{name}");
        labels.required.extend(REQUIRED_ON_AWS.map(full_key));
        labels.expected.extend(EXPECTED_ON_AWS.map(full_key));

        // Tenancy does not depend on the instance type. Assume `default` unless the requirements exclude it.
        let tenancy = full_key("tenancy");
        let value = if ostler_catalogue::requirements_allow(requirements, &tenancy, "default") {
            "default"
        } else {
            "dedicated"
        };
        labels.fixed.insert(tenancy.into(), value.into());
        labels
    }

    /// Adds the labels that depend on the `node_class` of the pool's template, if it has a complete one.
    pub(super) fn with_node_class(mut self, class: &serde_json::Value) -> Self {
        let [Some(group), Some(kind), Some(name)] = ["group", "kind", "name"].map(|key| class[key].as_str())
        else {
            return self;
        };

        // Karpenter records the node class in a label such as `karpenter.k8s.aws/ec2nodeclass: default`.
        self.fixed.insert(format!("{group}/{}", kind.to_lowercase()).into(), name.into());
        for key in ["karpenter.sh/registered", "karpenter.sh/initialized"] {
            self.fixed.insert(key.into(), "true".into());
        }

        for (domain, label) in EXPECTED_ON_OTHER_CLOUDS {
            if domain == group {
                self.expected.insert(format!("{domain}/{label}"));
            }
        }
        self
    }

    /// The labels that a launch of this instance type requests.
    pub(super) fn required(&self, machine: &MachineType) -> Labels {
        let mut labels = known_labels(machine, &self.required);
        labels.extend(machine.labels.clone());
        labels.retain(|_, value| !value.is_empty());
        labels
    }

    /// The labels that a node of this instance type gets without requesting them.
    pub(super) fn expected(&self, machine: &MachineType) -> Labels {
        let mut labels = known_labels(machine, &self.expected);
        labels.extend(self.fixed.clone());
        if !self.expected.is_empty() {
            labels.insert("beta.kubernetes.io/instance-type".into(), machine.name.as_str().into());
        }
        labels
    }
}

/// The labels with these `keys` whose value the catalogue knows for an instance type.
fn known_labels(machine: &MachineType, keys: &BTreeSet<String>) -> Labels {
    let label = |key: &String| match machine.label(key) {
        Label::Is(value) => Some((key.as_str().into(), value.into())),
        _ => None,
    };
    keys.iter().filter_map(label).collect()
}
