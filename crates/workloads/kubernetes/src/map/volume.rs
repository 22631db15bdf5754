//! Parses PersistentVolumeClaims, PersistentVolumes, StorageClasses and CSINodes, and derives from them on which nodes
//! a pod with a claim can run.
//!
//! A set of nodes is an `Option<NodeSelector>` here. `None` means all nodes, and a selector without terms means none.

use super::capacity::Capacities;
use super::pod::VolumeClaim;
use super::quantity::{parse_amounts, parse_nanos};
use super::selector::{label_selector, node_selector};
use super::{ObjectStore, annotation, creation_time, deserialize, name_of, to_labels};
use k8s_openapi::api::{core::v1 as core, storage::v1 as storage};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::kube::{
    Field, LabelSelector, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm, VolumeConstraint,
    ZONE,
};
use ostler_model::{Labels, Timestamp};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The provisioner of a StorageClass whose volumes are created manually.
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";
/// The access mode of a volume that only one pod may use.
const READ_WRITE_ONCE_POD: &str = "ReadWriteOncePod";
const LEGACY_CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";
const LEGACY_ZONE: &str = "failure-domain.beta.kubernetes.io/zone";
const LEGACY_REGION: &str = "failure-domain.beta.kubernetes.io/region";
const REGION: &str = "topology.kubernetes.io/region";
const TOPOLOGY_LABELS: [&str; 4] = [LEGACY_ZONE, LEGACY_REGION, ZONE, REGION];

/// The fields of a PersistentVolumeClaim that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeClaimFacts {
    /// The claim's `volumeName`.
    pub(super) volume: Option<Arc<str>>,
    /// Whether the binding to that volume is complete.
    is_bound: bool,
    /// Whether the claim is being deleted, or its volume is lost.
    is_unusable: bool,
    pub(super) created_at: Timestamp,
    pub(super) class: Arc<str>,
    /// The node for which the scheduler has requested the volume to be provisioned.
    pub(super) selected_node: Option<Arc<str>>,
    access_modes: BTreeSet<Arc<str>>,
    /// Whether the `volumeMode` is `Block`.
    is_block: bool,
    /// The requested size, in billionths of a byte.
    pub(super) size: i128,
    selector: Option<LabelSelector>,
}

impl VolumeClaimFacts {
    /// Whether pods on different nodes can use the claim at the same time.
    pub(super) fn allows_many_nodes(&self) -> bool {
        self.access_modes.contains("ReadWriteMany") || self.access_modes.contains("ReadOnlyMany")
    }

    /// Whether only one pod may use the claim.
    fn is_exclusive(&self) -> bool {
        self.access_modes.contains(READ_WRITE_ONCE_POD)
    }
}

/// The fields of a PersistentVolume that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeFacts {
    /// Identifies the underlying disk, which counts once toward a node's attach limit.
    attachment_id: Arc<str>,
    /// The CSI driver that attaches the volume. Empty if it needs no attachment.
    driver: Arc<str>,
    /// The volume's node affinity. `None` means all nodes.
    nodes: Option<NodeSelector>,
    /// The nodes that match the volume's zone and region labels. `None` if it has no such label.
    zones: Option<NodeSelector>,
    /// What Ostler does not understand in the node affinity.
    unsupported: Option<Arc<str>>,
    class: Arc<str>,
    /// Whether any claim may bind to the volume.
    is_available: bool,
    /// The volume's `claimRef`, as `namespace/name`.
    reserved_for: Option<Arc<str>>,
    access_modes: BTreeSet<Arc<str>>,
    is_block: bool,
    /// The capacity, in billionths of a byte.
    size: i128,
    labels: Labels,
}

/// The fields of a StorageClass that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StorageClassFacts {
    pub(super) driver: Arc<str>,
    /// Whether the class has no provisioner, so that its volumes must be created manually.
    is_static: bool,
    /// Whether the `volumeBindingMode` is `WaitForFirstConsumer`.
    waits_for_consumer: bool,
    /// The class's `allowedTopologies`. `None` means all nodes.
    nodes: Option<NodeSelector>,
}

/// The attach limits of a CSINode: the maximum number of volumes, by driver.
pub type AttachLimits = BTreeMap<Arc<str>, u32>;

fn access_modes(list: Option<Vec<String>>) -> BTreeSet<Arc<str>> {
    list.into_iter().flatten().map(Arc::from).collect()
}

/// The StorageClass of a claim or volume, or an empty string. The legacy annotation takes precedence over the spec.
fn storage_class_name(meta: &ObjectMeta, from_spec: Option<String>) -> Arc<str> {
    annotation(meta, &[LEGACY_CLASS_ANNOTATION])
        .map(Arc::from)
        .or(from_spec.map(Arc::from))
        .unwrap_or_default()
}

/// Parses a PersistentVolumeClaim.
pub fn parse_volume_claim(object: Value) -> Result<VolumeClaimFacts, String> {
    let core::PersistentVolumeClaim { metadata, spec, status } = deserialize(object)?;
    let spec = spec.unwrap_or_default();
    let volume = spec.volume_name.filter(|name| !name.is_empty()).map(Arc::from);
    let phase = status.and_then(|status| status.phase);
    let requests = spec.resources.and_then(|resources| resources.requests);
    Ok(VolumeClaimFacts {
        is_bound: volume.is_some() && annotation(&metadata, &["pv.kubernetes.io/bind-completed"]).is_some(),
        is_unusable: metadata.deletion_timestamp.is_some() || phase.as_deref() == Some("Lost"),
        created_at: creation_time(&metadata),
        class: storage_class_name(&metadata, spec.storage_class_name),
        selected_node: annotation(&metadata, &["volume.kubernetes.io/selected-node"]).map(Arc::from),
        access_modes: access_modes(spec.access_modes),
        is_block: spec.volume_mode.as_deref() == Some("Block"),
        size: parse_amounts(requests.as_ref())?.get("storage").copied().unwrap_or(0),
        selector: spec.selector.map(label_selector).transpose()?,
        volume,
    })
}

/// Parses a PersistentVolume.
pub fn parse_volume(object: Value) -> Result<VolumeFacts, String> {
    let core::PersistentVolume { metadata, spec, status } = deserialize(object)?;
    let name = name_of(&metadata)?;
    let spec = spec.ok_or("it has no spec")?;
    let phase = status.and_then(|status| status.phase);

    let (driver, attachment_id) = match &spec.csi {
        Some(csi) => (csi.driver.as_str().into(), format!("{}^{}", csi.driver, csi.volume_handle).into()),
        None => {
            (in_tree_plugin(&spec).map(|plugin| csi_driver_name(plugin).into()).unwrap_or_default(), name)
        }
    };

    let mut unsupported = None;
    let required_nodes = spec.node_affinity.and_then(|affinity| affinity.required);
    let nodes = required_nodes.map(|required| node_selector(required, &mut unsupported));
    let size = spec.capacity.as_ref().and_then(|capacity| capacity.get("storage"));
    let reserved_for = spec.claim_ref.map(|claim| {
        format!("{}/{}", claim.namespace.unwrap_or_default(), claim.name.unwrap_or_default()).into()
    });
    Ok(VolumeFacts {
        attachment_id,
        driver,
        nodes,
        zones: zone_selector(&metadata),
        unsupported: unsupported.map(Arc::from),
        class: storage_class_name(&metadata, spec.storage_class_name),
        is_available: reserved_for.is_none() && phase.as_deref() == Some("Available"),
        reserved_for,
        access_modes: access_modes(spec.access_modes),
        is_block: spec.volume_mode.as_deref() == Some("Block"),
        size: size.map_or(Ok(0), |size| parse_nanos(&size.0))?,
        labels: to_labels(metadata.labels),
    })
}

/// The name of the volume's in-tree plugin, if that has been migrated to a CSI driver.
fn in_tree_plugin(spec: &core::PersistentVolumeSpec) -> Option<&'static str> {
    let plugins = [
        (spec.aws_elastic_block_store.is_some(), "kubernetes.io/aws-ebs"),
        (spec.gce_persistent_disk.is_some(), "kubernetes.io/gce-pd"),
        (spec.azure_disk.is_some(), "kubernetes.io/azure-disk"),
        (spec.azure_file.is_some(), "kubernetes.io/azure-file"),
        (spec.cinder.is_some(), "kubernetes.io/cinder"),
        (spec.vsphere_volume.is_some(), "kubernetes.io/vsphere-volume"),
        (spec.portworx_volume.is_some(), "kubernetes.io/portworx-volume"),
    ];
    plugins.into_iter().find(|&(is_used, _)| is_used).map(|(_, plugin)| plugin)
}

/// The CSI driver to which an in-tree provisioner has been migrated. Other names are returned unchanged.
fn csi_driver_name(provisioner: &str) -> &str {
    match provisioner {
        "kubernetes.io/aws-ebs" => "ebs.csi.aws.com",
        "kubernetes.io/gce-pd" => "pd.csi.storage.gke.io",
        "kubernetes.io/azure-disk" => "disk.csi.azure.com",
        "kubernetes.io/azure-file" => "file.csi.azure.com",
        "kubernetes.io/cinder" => "cinder.csi.openstack.org",
        "kubernetes.io/vsphere-volume" => "csi.vsphere.vmware.com",
        "kubernetes.io/portworx-volume" => "pxd.portworx.com",
        other => other,
    }
}

/// Parses a StorageClass.
pub fn parse_storage_class(object: Value) -> Result<StorageClassFacts, String> {
    let class: storage::StorageClass = deserialize(object)?;

    let mut terms = Vec::new();
    for topology in class.allowed_topologies.unwrap_or_default() {
        let mut requirements = Vec::new();
        for expression in topology.match_label_expressions.unwrap_or_default() {
            let values: Vec<Arc<str>> = expression.values.into_iter().map(Arc::from).collect();
            requirements.push(label_requirement(&expression.key, NodeOperator::In, &values));
        }
        terms.push(NodeSelectorTerm { requirements });
    }

    Ok(StorageClassFacts {
        driver: csi_driver_name(&class.provisioner).into(),
        is_static: class.provisioner == NO_PROVISIONER,
        waits_for_consumer: class.volume_binding_mode.as_deref() == Some("WaitForFirstConsumer"),
        nodes: if terms.is_empty() { None } else { Some(NodeSelector(terms)) },
    })
}

/// Parses a CSINode. A driver without an attach limit is left out.
pub fn parse_csi_node(object: Value) -> Result<AttachLimits, String> {
    let node: storage::CSINode = deserialize(object)?;
    let limit = |driver: storage::CSINodeDriver| {
        let count = driver.allocatable?.count?;
        Some((driver.name.into(), u32::try_from(count).unwrap_or(0)))
    };
    Ok(node.spec.drivers.into_iter().filter_map(limit).collect())
}

pub(super) fn label_requirement(label: &str, operator: NodeOperator, values: &[Arc<str>]) -> NodeRequirement {
    NodeRequirement { field: Field::Label(label.into()), operator, values: values.to_vec() }
}

/// The nodes that the scheduler's VolumeZone filter accepts for a volume with these labels. `None` if the volume has no
/// zone or region label.
fn zone_selector(meta: &ObjectMeta) -> Option<NodeSelector> {
    let labels = meta.labels.as_ref()?;
    if !TOPOLOGY_LABELS.iter().any(|label| labels.contains_key(*label)) {
        return None;
    }

    // The node must match each of the volume's labels. A value can list several zones, separated by `__`.
    let mut terms = vec![Vec::new()];
    for label in TOPOLOGY_LABELS {
        let Some(value) = labels.get(label) else { continue };
        let values: Vec<Arc<str>> = value.split("__").map(Arc::from).collect();
        let mut alternatives = vec![vec![label_requirement(label, NodeOperator::In, &values)]];

        // A node without a legacy label is matched by the label that has replaced it.
        let current_label = match label {
            LEGACY_ZONE => ZONE,
            LEGACY_REGION => REGION,
            other => other,
        };
        if current_label != label {
            alternatives.push(vec![
                label_requirement(label, NodeOperator::DoesNotExist, &[]),
                label_requirement(current_label, NodeOperator::In, &values),
            ]);
        }
        terms = cross_product(&terms, &alternatives);
    }

    // A node without any topology label is accepted too, as in a single-zone cluster.
    terms.push(
        TOPOLOGY_LABELS
            .iter()
            .map(|label| label_requirement(label, NodeOperator::DoesNotExist, &[]))
            .collect(),
    );
    Some(NodeSelector(terms.into_iter().map(|requirements| NodeSelectorTerm { requirements }).collect()))
}

/// Combines each term of `left` with each term of `right`: `(a or b) and c` becomes `(a and c) or (b and c)`.
fn cross_product(left: &[Vec<NodeRequirement>], right: &[Vec<NodeRequirement>]) -> Vec<Vec<NodeRequirement>> {
    let mut terms = Vec::new();
    for left_term in left {
        for right_term in right {
            terms.push(left_term.iter().chain(right_term).cloned().collect());
        }
    }
    terms
}

/// Selects the nodes that match both selectors. `None` means all nodes.
fn intersection(left: Option<NodeSelector>, right: Option<NodeSelector>) -> Option<NodeSelector> {
    let (Some(left), Some(right)) = (&left, &right) else { return left.or(right) };

    // An empty term matches no node, so it must not be combined with another.
    let non_empty_terms = |selector: &NodeSelector| -> Vec<Vec<NodeRequirement>> {
        let terms = selector.0.iter().filter(|term| !term.requirements.is_empty());
        terms.map(|term| term.requirements.clone()).collect()
    };
    let terms = cross_product(&non_empty_terms(left), &non_empty_terms(right));
    Some(NodeSelector(terms.into_iter().map(|requirements| NodeSelectorTerm { requirements }).collect()))
}

/// Selects the nodes that match either selector. `None` means all nodes.
fn union(left: Option<NodeSelector>, right: Option<NodeSelector>) -> Option<NodeSelector> {
    let mut left = left?;
    let new_terms: Vec<_> = right?.0.into_iter().filter(|term| !left.0.contains(term)).collect();
    left.0.extend(new_terms);
    Some(left)
}

/// Turns a pod's volume claims into scheduling constraints.
#[derive(Debug, Clone, Copy)]
pub(super) struct VolumeResolver<'a> {
    pub(super) claims: &'a ObjectStore<VolumeClaimFacts>,
    pub(super) volumes: &'a ObjectStore<VolumeFacts>,
    pub(super) classes: &'a ObjectStore<StorageClassFacts>,
    pub(super) capacities: &'a Capacities,
}

impl VolumeResolver<'_> {
    /// The constraint that a claim puts on the pod's node:
    ///
    /// - `Bound` if the claim has a usable volume: the node must match the volume's node affinity.
    /// - `Unbound` if the claim waits for its first consumer: a volume must exist or be provisionable for the node.
    /// - `Missing` otherwise: no node can run the pod, so a scale-up would not help.
    ///
    /// If Ostler does not understand the volume's node affinity, that is described in `unsupported`, unless that is
    /// already set.
    pub(super) fn constraint(
        &self,
        namespace: &str,
        claim: &VolumeClaim,
        unsupported: &mut Option<Arc<str>>,
    ) -> VolumeConstraint {
        let name: Arc<str> = format!("{namespace}/{}", claim.name).into();
        let missing =
            |reason: &str| VolumeConstraint::Missing { what: format!("claim {name} {reason}").into() };

        // The claim of an ephemeral volume may not exist yet, but its class already says where it can be provisioned.
        let Some(facts) = self.claims.get(namespace, &claim.name) else {
            let class_name = claim.ephemeral.as_ref().and_then(|ephemeral| ephemeral.storage_class.as_ref());
            let Some(class_name) = class_name else { return missing("does not exist") };
            return match self.classes.get("", class_name) {
                Some(class) if class.waits_for_consumer => {
                    let exclusive = false;
                    unbound_constraint(name, class, class.nodes.clone(), exclusive)
                }
                Some(_) => missing("does not exist yet"),
                None => missing(&format!("needs StorageClass {class_name}, which does not exist")),
            };
        };
        if facts.is_unusable {
            return missing("is being deleted, or its volume is lost");
        }

        // With immediate binding, the pod cannot be scheduled until its claim is bound.
        let Some(volume_name) = &facts.volume else {
            return match self.classes.get("", &facts.class) {
                Some(class) if class.waits_for_consumer => {
                    self.delayed_binding_constraint(name, facts, class)
                }
                _ => missing("is not bound yet"),
            };
        };
        if !facts.is_bound {
            return missing(&format!("is not bound to its volume {volume_name} yet"));
        }
        let Some(volume) = self.volumes.get("", volume_name) else {
            return missing(&format!("is bound to volume {volume_name}, which does not exist"));
        };

        if unsupported.is_none() {
            unsupported.clone_from(&volume.unsupported);
        }
        VolumeConstraint::Bound {
            volume: volume.attachment_id.clone(),
            driver: volume.driver.clone(),
            nodes: volume.nodes.clone(),
            exclusive: facts.is_exclusive(),
        }
    }

    /// A second constraint for the claim, in addition to that of [`Self::constraint`]. There are two cases:
    ///
    /// - The claim is bound to a usable volume with zone or region labels. The node must match these labels too.
    /// - No new pod can use the claim, for example because it is being deleted. It still counts toward the attach limit
    ///   of a node on which a pod already uses it, so it gets a constraint that names its driver and allows all nodes.
    pub(super) fn additional_constraint(
        &self,
        namespace: &str,
        claim: &VolumeClaim,
    ) -> Option<VolumeConstraint> {
        let facts = self.claims.get(namespace, &claim.name)?;
        let volume = facts.volume.as_ref().and_then(|name| self.volumes.get("", name));
        let exclusive = facts.is_exclusive();
        match volume {
            Some(volume) if facts.is_bound && !facts.is_unusable => {
                let nodes = volume.zones.clone()?;
                Some(VolumeConstraint::Zone { volume: volume.attachment_id.clone(), nodes })
            }
            Some(volume) => Some(VolumeConstraint::Bound {
                volume: volume.attachment_id.clone(),
                driver: volume.driver.clone(),
                nodes: None,
                exclusive,
            }),
            None => {
                // `constraint` has already counted a claim that is only waiting for its first consumer.
                let class = self.classes.get("", &facts.class)?;
                if class.waits_for_consumer && !facts.is_unusable && facts.volume.is_none() {
                    return None;
                }
                Some(unbound_constraint(format!("{namespace}/{}", claim.name).into(), class, None, exclusive))
            }
        }
    }

    /// The constraint of an unbound `WaitForFirstConsumer` claim: the node must be able to reach a matching existing
    /// volume, or to have one provisioned. If the scheduler has already selected a node, only that node is allowed.
    fn delayed_binding_constraint(
        &self,
        name: Arc<str>,
        claim: &VolumeClaimFacts,
        class: &StorageClassFacts,
    ) -> VolumeConstraint {
        let no_nodes = Some(NodeSelector::default());

        // Once the scheduler has selected a node, a new volume is provisioned there, and existing ones do not count.
        let mut with_existing_volume = no_nodes.clone();
        if claim.selected_node.is_none() {
            for (_, volume) in self.volumes.iter().filter(|(_, volume)| can_bind(volume, claim, &name)) {
                with_existing_volume = union(with_existing_volume, volume.nodes.clone());
            }
        }

        let provisionable = if class.is_static { no_nodes.clone() } else { class.nodes.clone() };
        let provisionable = intersection(provisionable, self.capacities.nodes_with_capacity(claim));
        let nodes = union(with_existing_volume, provisionable);
        if nodes == no_nodes {
            let what =
                format!("no volume matches claim {name}, and its StorageClass does not create volumes")
                    .into();
            return VolumeConstraint::Missing { what };
        }

        let selected_node = claim.selected_node.as_ref().map(|node| {
            let requirement = NodeRequirement {
                field: Field::Name,
                operator: NodeOperator::In,
                values: vec![node.clone()],
            };
            NodeSelector(vec![NodeSelectorTerm { requirements: vec![requirement] }])
        });
        unbound_constraint(name, class, intersection(nodes, selected_node), claim.is_exclusive())
    }
}

/// The constraint of a claim that has no volume yet. A class without a provisioner has no driver, and so no attach
/// limit.
fn unbound_constraint(
    claim: Arc<str>,
    class: &StorageClassFacts,
    nodes: Option<NodeSelector>,
    exclusive: bool,
) -> VolumeConstraint {
    let driver = if class.is_static { Arc::default() } else { class.driver.clone() };
    VolumeConstraint::Unbound { claim, driver, nodes, exclusive }
}

/// Whether a claim could be bound to an existing volume. `claim_name` is `namespace/name`.
fn can_bind(volume: &VolumeFacts, claim: &VolumeClaimFacts, claim_name: &Arc<str>) -> bool {
    (volume.is_available || volume.reserved_for.as_ref() == Some(claim_name))
        && volume.class == claim.class
        && volume.is_block == claim.is_block
        && volume.size >= claim.size
        && claim.access_modes.is_subset(&volume.access_modes)
        && claim.selector.as_ref().is_none_or(|selector| selector.matches(&volume.labels))
}
