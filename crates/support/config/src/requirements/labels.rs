//! The labels that the nodes of an instance type have.

use ostler_catalogue::{AZURE, GOOGLE, Label, MachineType, Requirement, describes_type};
use ostler_model::Labels;
use ostler_model::kube::{ARCH, INSTANCE_TYPE};
use std::collections::BTreeSet;

pub(super) const ZONE_ID: &str = "topology.k8s.aws/zone-id";

/// The labels of AWS that a NodeClaim requires, each without its `DOMAIN/instance-`.
const REQUIRED: [&str; 11] = [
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
/// Pods can select these too. A claim does not require them, so a launch succeeds even if Karpenter has another figure.
const EXPECTED: [&str; 10] = [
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
/// The same on other clouds, each with its domain. They follow from the name and the size of a type.
const EXPECTED_ELSEWHERE: [(&str, &str); 5] = [
    (AZURE, "sku-name"),
    (AZURE, "sku-family"),
    (AZURE, "sku-version"),
    (AZURE, "sku-cpu"),
    (GOOGLE, "instance-family"),
];

/// Which labels of their type the machines of one pool get.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct TypeLabels {
    required: BTreeSet<String>,
    expected: BTreeSet<String>,
    /// These are expected on every type.
    fixed: Labels,
}

impl TypeLabels {
    /// Nobody but the kubelet labels the nodes of plain instances.
    pub(super) fn of_a_kubelet() -> Self {
        Self { required: [ARCH.to_owned()].into(), ..Self::default() }
    }

    /// `aws` is the domain of the labels, if the types are EC2's.
    pub(super) fn of_karpenter(aws: Option<&str>, requirements: &[Requirement]) -> Self {
        let mut labels = Self::of_a_kubelet();
        let is_speed = |key: &str| key.ends_with("-bandwidth") || key.ends_with("-mhz");
        let named = requirements.iter().map(|one| one.key.clone());
        labels
            .required
            .extend(named.filter(|key| describes_type(key) && key != INSTANCE_TYPE && !is_speed(key)));

        let Some(domain) = aws else { return labels };
        let key = |name: &str| format!("{domain}/instance-{name}");
        labels.required.extend(REQUIRED.map(key));
        labels.expected.extend(EXPECTED.map(key));

        let tenancy = key("tenancy");
        let value =
            if ostler_catalogue::allow(requirements, &tenancy, "default") { "default" } else { "dedicated" };
        labels.fixed.insert(tenancy.into(), value.into());
        labels
    }

    /// Karpenter names the node class in a label that is called after its group and kind.
    pub(super) fn with_class(mut self, class: &serde_json::Value) -> Self {
        if let [Some(group), Some(kind), Some(name)] =
            ["group", "kind", "name"].map(|key| class[key].as_str())
        {
            self.fixed.insert(format!("{group}/{}", kind.to_lowercase()).into(), name.into());
            self.fixed.extend(
                ["karpenter.sh/registered", "karpenter.sh/initialized"]
                    .map(|key| (key.into(), "true".into())),
            );

            let of_cloud = EXPECTED_ELSEWHERE.iter().filter(|(domain, _)| *domain == group);
            self.expected.extend(of_cloud.map(|(domain, name)| format!("{domain}/{name}")));
        }
        self
    }

    /// A launch asks for these.
    pub(super) fn required(&self, machine: &MachineType) -> Labels {
        let mut labels = known(machine, &self.required);
        labels.extend(machine.labels.clone());
        labels.retain(|_, value| !value.is_empty());
        labels
    }

    /// The node gets these without being asked.
    pub(super) fn expected(&self, machine: &MachineType) -> Labels {
        let mut labels = known(machine, &self.expected);
        labels.extend(self.fixed.clone());
        if !self.expected.is_empty() {
            labels.insert("beta.kubernetes.io/instance-type".into(), machine.name.as_str().into());
        }
        labels
    }
}

fn known(machine: &MachineType, keys: &BTreeSet<String>) -> Labels {
    let label = |key: &String| match machine.label(key) {
        Label::Is(value) => Some((key.as_str().into(), value.into())),
        _ => None,
    };
    keys.iter().filter_map(label).collect()
}
