//! Predicts the labels that a node gets because of its instance type, such as `karpenter.k8s.aws/instance-family`, so
//! that pods which select them can be planned before the node exists.
//!
//! A label is *requested* if it is one of the pool's own labels for that instance type, which a NodeClaim asks for. It
//! is *expected* if Karpenter adds it to the node by itself.

use ostler_catalogue::{
    AWS_LABEL_DOMAINS, AZURE_LABEL_DOMAIN, GOOGLE_LABEL_DOMAIN, Label, MachineType, Requirement,
    is_instance_type_label,
};
use ostler_model::Labels;
use ostler_model::kube::{ARCH, INSTANCE_TYPE};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The label with the id of an AWS zone, such as `use1-az1`. Unlike its name, the id is the same in all accounts.
pub(super) const ZONE_ID: &str = "topology.k8s.aws/zone-id";

/// The AWS labels that a launch requests if only the request would set them, as on simulated nodes. They lack the
/// prefix `DOMAIN/instance-`.
const MAIN_AWS_LABELS: [&str; 11] = [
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
/// Further AWS labels that pods can select. A NodeClaim does not request them, so a launch succeeds even if Karpenter's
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
    requested: BTreeSet<Arc<str>>,
    /// The keys of the labels that a node gets without requesting them.
    expected: BTreeSet<Arc<str>>,
    /// Expected labels whose value is the same for every instance type.
    fixed: Labels,
}

impl TypeLabels {
    /// For instances that are launched without Karpenter. Only the kubelet labels their nodes, so only the
    /// architecture is predicted. It counts as requested because [`Self::for_karpenter`] starts from this set.
    pub(super) fn for_kubelet() -> Self {
        Self { requested: [Arc::from(ARCH)].into(), ..Self::default() }
    }

    /// For nodes that Karpenter launches. `aws_domain` is the domain of their labels, or `None` if they are not on EC2.
    pub(super) fn for_karpenter(aws_domain: Option<&str>, requirements: &[Requirement]) -> Self {
        // Request the type labels that the pool's requirements mention. Bandwidths and clock speeds are exempt, so that
        // a launch succeeds even if Karpenter's value differs from Ostler's.
        let mut labels = Self::for_kubelet();
        for Requirement { key, .. } in requirements {
            let is_speed = key.ends_with("-bandwidth") || key.ends_with("-mhz");
            if is_instance_type_label(key) && key != INSTANCE_TYPE && !is_speed {
                labels.requested.insert(key.as_str().into());
            }
        }

        let Some(domain) = aws_domain else { return labels };
        let full_key = |name: &str| Arc::<str>::from(format!("{domain}/instance-{name}"));
        labels.requested.extend(MAIN_AWS_LABELS.map(full_key));
        labels.expected.extend(EXPECTED_ON_AWS.map(full_key));

        // Tenancy does not depend on the instance type. Assume `default` unless the requirements exclude it.
        let tenancy = full_key("tenancy");
        let value = if ostler_catalogue::requirements_allow(requirements, &tenancy, "default") {
            "default"
        } else {
            "dedicated"
        };
        labels.fixed.insert(tenancy, value.into());
        labels
    }

    /// Adds the labels of a node that Karpenter launches from a node class: the name of the class, Karpenter's
    /// lifecycle labels, and the type labels of Azure or Google Cloud. Does nothing if `class`, the `node_class` of the
    /// pool's template, is missing or incomplete.
    pub(super) fn with_node_class(mut self, class: &serde_json::Value) -> Self {
        let [Some(group), Some(kind), Some(name)] = ["group", "kind", "name"].map(|key| class[key].as_str())
        else {
            return self;
        };

        // On AWS, Karpenter sets these labels from the instance type. Requiring them too would only add a way to fail,
        // because its releases disagree on some values, such as the accelerator of `trn1`.
        if AWS_LABEL_DOMAINS.contains(&group) {
            for key in MAIN_AWS_LABELS.map(|name| format!("{group}/instance-{name}")) {
                self.requested.remove(key.as_str());
                self.expected.insert(key.into());
            }
        }

        // Karpenter records the node class in a label such as `karpenter.k8s.aws/ec2nodeclass: default`.
        self.fixed.insert(format!("{group}/{}", kind.to_lowercase()).into(), name.into());
        for key in ["karpenter.sh/registered", "karpenter.sh/initialized"] {
            self.fixed.insert(key.into(), "true".into());
        }

        for (domain, label) in EXPECTED_ON_OTHER_CLOUDS {
            if domain == group {
                self.expected.insert(format!("{domain}/{label}").into());
            }
        }
        self
    }

    /// The labels that a launch of this instance type requests.
    pub(super) fn requested(&self, instance_type: &MachineType) -> Labels {
        let mut labels = known_labels(instance_type, &self.requested);
        // The labels from the user's price table are all requested. Those with an empty value are omitted.
        labels.extend(instance_type.labels.clone());
        labels.retain(|_, value| !value.is_empty());
        labels
    }

    /// The labels that a node of this instance type gets without requesting them.
    pub(super) fn expected(&self, instance_type: &MachineType) -> Labels {
        let mut labels = known_labels(instance_type, &self.expected);
        labels.extend(self.fixed.clone());

        // `expected` has keys only if Karpenter launches the node on AWS, Azure or Google Cloud. The node then gets the
        // deprecated instance type label too.
        let is_known_cloud = !self.expected.is_empty();
        if is_known_cloud {
            labels.insert("beta.kubernetes.io/instance-type".into(), instance_type.name.as_str().into());
        }
        labels
    }
}

/// The labels with these `keys` whose value the catalogue knows for an instance type.
fn known_labels(instance_type: &MachineType, keys: &BTreeSet<Arc<str>>) -> Labels {
    let label = |key: &Arc<str>| match instance_type.label(key) {
        Label::Is(value) => Some((key.clone(), value.into())),
        _ => None,
    };
    keys.iter().filter_map(label).collect()
}
