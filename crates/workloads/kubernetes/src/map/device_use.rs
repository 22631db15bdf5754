//! Models dynamic resource allocation (DRA) with ordinary resources, so that the planner needs no special support.
//!
//! A claim for whole devices of a class becomes a request for a resource that is named after the class (the *class
//! resource*). Each node has as much of that resource as its ResourceSlices list. For example, a node with four GPUs
//! has 4, and a pod with a claim for two of them requests 2.
//!
//! A claim is *shared* if pods name it directly, instead of each getting its own from a template. Shared claims, and
//! claims for all devices of a node, also become affinity rules. A pod with any other kind of claim is marked as
//! unsupported.

use super::devices::{
    Device, DeviceFacts, DevicePool, DeviceRequest, ResourceClaimFacts, ResourceClaimRef, ResourceSliceFacts,
};
use super::facts::{Facts, Key, ObjectStore};
use ostler_model::kube::{
    AffinityTerm, DEVICE_CLASS, DeviceClasses, Field, HOSTNAME, KubeNode, LabelOperator, LabelRequirement,
    LabelSelector, NodeOperator, NodeRequirement, NodeSelector, NodeSelectorTerm, PodSpec,
};
use ostler_model::{NodeId, Quantity, Resources};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The number of pending pods that share each ResourceClaim, by naming it directly instead of through a template.
pub(super) type SharerCounts = BTreeMap<Key, usize>;

/// Counts the pending pods of each shared claim. The result is empty if all claims are allocated.
pub(super) fn count_sharers(facts: &Facts) -> SharerCounts {
    // The counts matter only for unallocated claims, so skip the scan of all pods if there is none.
    let mut sharers = SharerCounts::new();
    if facts.devices.claims.iter().all(|(_, claim)| !claim.allocated.is_empty()) {
        return sharers;
    }

    for ((namespace, _), pod) in facts.pods.iter().filter(|(_, pod)| pod.node.is_none()) {
        for entry in pod.devices.iter().filter(|entry| entry.is_shared()) {
            if let Some(name) = entry.claim.as_deref() {
                *sharers.entry((namespace.clone(), name.into())).or_default() += 1;
            }
        }
    }
    sharers
}

/// The devices of all nodes, counted as resources.
#[derive(Debug, Default)]
pub(super) struct DeviceInventory {
    /// The objects from which the other fields were computed.
    facts: DeviceFacts,
    sharers: SharerCounts,
    /// The devices of each node, under the names of their classes and as extended resources. Excludes `withheld`.
    offered: BTreeMap<String, Resources>,
    /// The devices of each node that are hidden from the planner, because they are in use although no pod's requests
    /// show that, such as those of a shared claim.
    withheld: BTreeMap<String, Resources>,
    /// The node of each allocated device, by its pool and name.
    node_by_device: BTreeMap<(DevicePool, String), String>,
    /// The classes that have a device that is shareable, partitioned or not local to one node.
    uncountable_classes: BTreeSet<Arc<str>>,
}

/// How the pod that holds an allocated device requests it. Only under such a resource does the planner see that the
/// device is in use.
struct Usage<'a> {
    /// The class whose resource the pod requests, if any.
    class: Option<&'a str>,
    /// Whether the pod requests the device as an extended resource.
    is_extended: bool,
}

impl DeviceInventory {
    /// Recomputes the inventory if its inputs have changed, and returns whether they have.
    pub(super) fn update(&mut self, facts: &DeviceFacts, sharers: SharerCounts) -> bool {
        if self.facts == *facts && self.sharers == sharers {
            return false;
        }
        *self = Self { facts: facts.clone(), sharers, ..Self::default() };

        let mut usages = BTreeMap::new();
        for (_, claim) in facts.claims.iter() {
            for device in &claim.allocated {
                let usage =
                    Usage { class: device.requested_class.as_deref(), is_extended: claim.is_extended };
                usages.insert((&device.pool, &device.name), usage);
            }
        }

        for (pool, device) in current_devices(&facts.slices) {
            let usage = usages.get(&(pool, &device.name));
            if usage.is_some()
                && let Some(node) = &device.node
            {
                self.node_by_device.insert((pool.clone(), device.name.clone()), node.clone());
            }

            let classes = facts.classes.iter().filter(|(_, class)| class.selects(&device.attributes));
            for ((_, class_name), class) in classes {
                let Some(node) = &device.node else {
                    self.uncountable_classes.insert(class_name.clone());
                    continue;
                };

                // A device can count under several resources. Once allocated, it stays offered only under the one that
                // its pod requests, so that it is not handed out again under another. For example, a GPU that belongs
                // to the classes `gpu` and `a100`, and is claimed as `gpu`, is withheld from `a100`.
                let is_offered = usage.is_none_or(|usage| usage.class == Some(&**class_name));
                self.count_device(node, class_resource(class_name), is_offered);
                if let Some(extended) = class.extended_resource.as_deref() {
                    let is_offered = usage.is_none_or(|usage| usage.is_extended);
                    self.count_device(node, extended.into(), is_offered);
                }
            }
        }
        true
    }

    /// Adds one device to the node's offered or withheld amount of `resource`.
    fn count_device(&mut self, node: &str, resource: Arc<str>, is_offered: bool) {
        let devices = if is_offered { &mut self.offered } else { &mut self.withheld };
        devices.entry(node.to_owned()).or_default().add(&Resources([(resource, Quantity::ONE)].into()));
    }

    /// The extended resource of each DeviceClass that has one, by the class's own resource name.
    pub(super) fn extended_resources(&self) -> DeviceClasses {
        let classes = self.facts.classes.iter();
        classes
            .filter_map(|((_, name), class)| {
                Some((class_resource(name), class.extended_resource.as_deref()?.into()))
            })
            .collect()
    }

    /// The withheld devices of each existing node. A resource that a device plugin provides is never withheld.
    pub(super) fn withheld(&self, facts: &Facts) -> BTreeMap<NodeId, Resources> {
        let mut withheld = BTreeMap::new();
        for (node_name, devices) in &self.withheld {
            let Some(node_facts) = facts.nodes.get("", node_name) else { continue };
            let node = &node_facts.node;
            let mut devices = devices.clone();
            devices
                .0
                .retain(|name, _| name.starts_with(DEVICE_CLASS) || node.allocatable.get(name).is_zero());
            withheld.insert(node.id.clone(), devices);
        }
        withheld
    }

    /// Returns the node with its offered devices added to its allocatable resources.
    pub(super) fn add_to_node(&self, mut node: KubeNode) -> KubeNode {
        // Only ResourceSlices determine the class resources. Check before removing any, because every write copies the
        // map, which nodes of the same size share.
        if node.allocatable.0.keys().any(|name| name.starts_with(DEVICE_CLASS)) {
            node.allocatable.0.retain(|name, _| !name.starts_with(DEVICE_CLASS));
        }

        // If a device plugin provides the same extended resource, the scheduler uses the plugin's count.
        for (name, count) in self.offered.get(node.id.as_str()).into_iter().flat_map(|offered| &offered.0) {
            if node.allocatable.get(name).is_zero() {
                node.allocatable.0.insert(name.clone(), *count);
            }
        }
        node
    }

    /// Adds the requests and affinity rules for a pod's `resourceClaims` to its spec, or marks the spec as unsupported.
    pub(super) fn add_claims(&self, claims: &[ResourceClaimRef], spec: &mut PodSpec) {
        for claim in claims {
            if let Err(reason) = self.add_claim(claim, spec) {
                spec.unsupported
                    .get_or_insert_with(|| format!("its device claim {} {reason}", claim.name).into());
            }
        }
    }

    /// Adds the requests and affinity rules for one claim. An error completes the sentence "its device claim NAME …".
    fn add_claim(&self, entry: &ResourceClaimRef, spec: &mut PodSpec) -> Result<(), String> {
        // Use the template until the pod's ResourceClaim has been created from it.
        let name = entry.claim.as_deref().unwrap_or_default();
        let claim = self.facts.claims.get(&spec.namespace, name);
        let requests = match (claim, &entry.template) {
            (Some(claim), _) => &claim.requests,
            (None, None) => return Err(format!("needs ResourceClaim {name}, which does not exist")),
            (None, Some(template)) => {
                let found = self.facts.templates.get(&spec.namespace, template);
                &**found
                    .ok_or_else(|| format!("needs ResourceClaimTemplate {template}, which does not exist"))?
            }
        };
        let requests = requests.as_ref().map_err(|reason| *reason)?;

        // Label the pod with each class that it uses, for the anti-affinity below. The label's value is the shared
        // claim's `NAMESPACE/NAME`, or empty for an unshared claim. Labels that no selector reads are dropped later.
        let shared_claim =
            if entry.is_shared() { format!("{}/{name}", spec.namespace) } else { String::new() };
        for request in requests.values() {
            spec.labels.insert(class_resource(&request.class), shared_claim.as_str().into());
        }

        if let Some(claim) = claim
            && entry.is_shared()
            && !claim.allocated.is_empty()
        {
            return self.pin_to_claim_node(claim, spec);
        }

        // Pods that share an unallocated claim must be placed on one node, so they get a common label and an affinity
        // to it. Each requests its share of the devices: four pods that share two GPUs request 0.5 each.
        let sharers =
            self.sharers.get(&(spec.namespace.clone(), name.into())).map_or(1, |&count| count.max(1));
        if sharers > 1 {
            let label = (Arc::from(format!("resourceclaim/{shared_claim}")), Arc::from(""));
            spec.labels.extend([label.clone()]);
            spec.affinity
                .push(same_node_term(LabelSelector { labels: [label].into(), ..LabelSelector::default() }));
        }

        for DeviceRequest { class, count } in requests.values() {
            // A request for all devices of a node counts as those that it was allocated, or else as one.
            let allocated = claim
                .iter()
                .flat_map(|claim| &claim.allocated)
                .filter(|device| device.requested_class.as_ref() == Some(class));
            let devices = Quantity::units(count.unwrap_or_else(|| allocated.count().max(1) as i64));
            // The share is rounded down so that all shares fit together, but never to zero.
            let share = Quantity::ten_thousandths((devices.as_ten_thousandths() / sharers as i128).max(1));
            spec.requests.add(&Resources([(class_resource(class), share)].into()));

            // A request for all devices also excludes every other user of the class from the node.
            if count.is_none() {
                spec.anti_affinity.push(same_node_term(other_users_selector(class, &shared_claim)));
            }
        }

        for request in requests.values() {
            self.check_class(&request.class)?;
        }
        Ok(())
    }

    /// Requires the pod to run on the node of a shared claim that is already allocated. The claim's devices are
    /// withheld from that node, so the pod requests none.
    fn pin_to_claim_node(&self, claim: &ResourceClaimFacts, spec: &mut PodSpec) -> Result<(), String> {
        let node = claim
            .allocated
            .iter()
            .find_map(|device| self.node_by_device.get(&(device.pool.clone(), device.name.clone())))
            .ok_or("holds devices that are not on one node")?;
        let requirement = NodeRequirement {
            field: Field::Name,
            operator: NodeOperator::In,
            values: vec![node.as_str().into()],
        };

        // The terms of a node affinity are alternatives, so each of them needs the requirement.
        let selector =
            spec.node_affinity.get_or_insert_with(|| NodeSelector(vec![NodeSelectorTerm::default()]));
        for term in &mut selector.0 {
            term.requirements.push(requirement.clone());
        }
        Ok(())
    }

    /// Fails if the devices of this class cannot be counted as a resource.
    fn check_class(&self, class: &str) -> Result<(), String> {
        if self.facts.classes.get("", class).is_none() {
            return Err(format!(
                "needs DeviceClass {class}, which is missing or has an unsupported selector"
            ));
        }
        if self.uncountable_classes.contains(class) {
            return Err(format!("needs DeviceClass {class}, which has shared or partitioned devices"));
        }
        Ok(())
    }
}

/// Selects the pods that use devices of the class, except through `shared_claim`. That is empty for an unshared claim.
fn other_users_selector(class: &str, shared_claim: &str) -> LabelSelector {
    let key = class_resource(class);
    let mut requirements = Vec::new();
    if !shared_claim.is_empty() {
        let values = vec![shared_claim.into()];
        requirements.push(LabelRequirement { key: key.clone(), operator: LabelOperator::NotIn, values });
    }
    requirements.push(LabelRequirement { key, operator: LabelOperator::Exists, values: Vec::new() });
    LabelSelector { requirements, ..LabelSelector::default() }
}

/// An affinity term for the selected pods of any namespace on the same node.
fn same_node_term(selector: LabelSelector) -> AffinityTerm {
    AffinityTerm {
        selector: Some(selector),
        namespaces: BTreeSet::new(),
        namespace_selector: Some(LabelSelector::default()),
        topology: HOSTNAME.into(),
    }
}

/// The devices of the newest generation of each device pool.
fn current_devices(slices: &ObjectStore<ResourceSliceFacts>) -> impl Iterator<Item = (&DevicePool, &Device)> {
    let mut newest = BTreeMap::new();
    for (_, slice) in slices.iter() {
        let generation = newest.entry(&slice.pool).or_insert(slice.generation);
        *generation = slice.generation.max(*generation);
    }

    let slices = slices.iter().filter(move |(_, slice)| newest[&slice.pool] == slice.generation);
    slices.flat_map(|(_, slice)| slice.devices.iter().map(|device| (&slice.pool, device)))
}

/// The name of the resource that stands for the devices of a class.
fn class_resource(class: &str) -> Arc<str> {
    format!("{DEVICE_CLASS}{class}").into()
}
