//! Dynamic resource allocation. A pod's own claim for whole devices of a class becomes a request for a resource, and nodes
//! have as much of it as their ResourceSlices list. Any other claim cannot be judged.

use super::device_class::{DRIVER, DeviceClassFacts};
use super::facts::Named;
use super::{annotation, typed};
use k8s_openapi::api::{core::v1 as core, resource::v1 as resource};
use ostler_model::kube::{KubeNode, PodSpec};
use ostler_model::{Quantity, Resources};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Kubernetes' own name for the devices of a class as a resource begins with this.
const RESOURCE: &str = "deviceclass.resource.kubernetes.io/";
/// Marks a claim that was created from a template, for one pod.
const OF_POD: &str = "resource.kubernetes.io/pod-claim-name";
/// Marks a claim that the scheduler has created for the extended resources of a pod.
const OF_EXTENDED: &str = "resource.kubernetes.io/extended-resource-claim";

/// Driver and name of a pool of devices.
type Pool = (String, String);
/// Class and count of each request by its name, or why that does not describe the claim.
type Requests = Result<BTreeMap<String, (String, i64)>, &'static str>;

/// All objects of `resource.k8s.io`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeviceFacts {
    pub classes: Named<DeviceClassFacts>,
    pub slices: Named<SliceFacts>,
    pub claims: Named<DeviceClaimFacts>,
    pub templates: Named<Requests>,
}

/// An entry of a pod's `resourceClaims`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceClaim {
    name: String,
    template: Option<String>,
    /// The ResourceClaim that was created from the template.
    created: Option<String>,
}

impl DeviceClaim {
    /// Do all pods of its template use the same devices?
    pub(super) const fn is_shared(&self) -> bool {
        self.template.is_none()
    }
}

/// What is kept of a ResourceClaim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceClaimFacts {
    requests: Requests,
    /// Its devices by pool and name, each with the class under which the requests of its pod count it.
    allocated: Vec<(Pool, String, Option<String>)>,
    /// Its pod requests the devices as a resource of its containers.
    is_extended: bool,
}

/// What is kept of a ResourceSlice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SliceFacts {
    pool: Pool,
    generation: i64,
    devices: Vec<Device>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Device {
    name: String,
    attributes: BTreeMap<String, Value>,
    /// `None` unless it is a whole device for one claim on one node.
    node: Option<String>,
}

pub(super) fn device_claims(spec: &core::PodSpec, status: Option<&core::PodStatus>) -> Vec<DeviceClaim> {
    let statuses = status.and_then(|status| status.resource_claim_statuses.as_deref()).unwrap_or_default();
    let read = |claim: &core::PodResourceClaim| {
        let status = statuses.iter().find(|status| status.name == claim.name);
        DeviceClaim {
            name: claim.name.clone(),
            template: claim.resource_claim_template_name.clone(),
            created: status.and_then(|status| status.resource_claim_name.clone()),
        }
    };
    spec.resource_claims.iter().flatten().map(read).collect()
}

/// Reads a ResourceClaimTemplate.
pub fn claim_template(object: Value) -> Result<Option<Requests>, String> {
    let template: resource::ResourceClaimTemplate = typed(object)?;
    Ok(Some(requests(template.spec.and_then(|spec| spec.spec))))
}

/// Reads a ResourceClaim.
pub fn device_claim(object: Value) -> Result<Option<DeviceClaimFacts>, String> {
    let resource::ResourceClaim { metadata, spec, status } = typed(object)?;
    let requests = requests(spec);
    let counted = requests.as_ref().ok().filter(|_| annotation(&metadata, &[OF_POD]).is_some());
    let results = status.and_then(|status| status.allocation?.devices?.results).into_iter().flatten();
    let allocated = results.filter(|one| one.admin_access != Some(true)).map(|one| {
        let class = counted.and_then(|requests| requests.get(&one.request)).map(|(class, _)| class.clone());
        ((one.driver, one.pool), one.device, class)
    });
    let is_extended = annotation(&metadata, &[OF_EXTENDED]).is_some();
    Ok(Some(DeviceClaimFacts { allocated: allocated.collect(), requests, is_extended }))
}

fn requests(spec: Option<resource::ResourceClaimSpec>) -> Requests {
    let claim = spec.and_then(|spec| spec.devices).unwrap_or_default();
    if has_any(&claim.constraints) {
        return Err("has constraints");
    }
    let read = |request: resource::DeviceRequest| match request.exactly {
        None => Err("lists alternatives"),
        Some(one) if has_any(&one.selectors) => Err("has selectors"),
        Some(one) if has_any(&one.tolerations) => Err("has tolerations"),
        Some(one) if one.capacity.is_some() => Err("requests capacity of a device"),
        Some(one) if one.admin_access == Some(true) => Err("requests admin access"),
        Some(one) if one.allocation_mode.as_ref().is_some_and(|mode| mode != "ExactCount") => {
            Err("requests no exact count")
        }
        Some(one) => Ok((request.name, (one.device_class_name, one.count.unwrap_or(1).max(1)))),
    };
    claim.requests.into_iter().flatten().map(read).collect()
}

fn has_any<T>(list: &Option<Vec<T>>) -> bool {
    list.as_ref().is_some_and(|list| !list.is_empty())
}

/// Reads a ResourceSlice, without its tainted devices.
pub fn slice(object: Value) -> Result<Option<SliceFacts>, String> {
    let resource::ResourceSlice { spec, .. } = typed(object)?;
    let read = |device: resource::Device| {
        let qualified = |key: String| if key.contains('/') { key } else { format!("{}/{key}", spec.driver) };
        let attributes = device.attributes.into_iter().flatten();
        let attributes = attributes.filter_map(|(key, value)| {
            let value =
                value.string.map(Value::from).or(value.int.map(Value::from)).or(value.bool.map(Value::from));
            Some((qualified(key), value?))
        });
        let whole = device.allow_multiple_allocations != Some(true) && !has_any(&device.consumes_counters);
        Device {
            name: device.name,
            attributes: attributes.chain([(DRIVER.to_owned(), spec.driver.as_str().into())]).collect(),
            node: device.node_name.or_else(|| spec.node_name.clone()).filter(|_| whole),
        }
    };
    let usable =
        |device: &resource::Device| device.taints.iter().flatten().all(|taint| taint.effect == "None");
    let devices = spec.devices.into_iter().flatten().filter(usable).map(read).collect();
    Ok(Some(SliceFacts { pool: (spec.driver, spec.pool.name), generation: spec.pool.generation, devices }))
}

/// What the facts mean for pods and nodes.
#[derive(Debug, Default)]
pub(super) struct Devices {
    facts: DeviceFacts,
    /// By node, without devices that are in use in a way that the requests of pods do not show.
    allocatable: BTreeMap<String, Resources>,
    /// The same under the extended resource names of the classes.
    extended: BTreeMap<String, Resources>,
    /// Classes with a device that is shared, partitioned or not on one node.
    uncountable: BTreeSet<Arc<str>>,
}

impl Devices {
    /// Takes in the facts, and says whether they have changed.
    pub(super) fn follow(&mut self, facts: &DeviceFacts) -> bool {
        if self.facts == *facts {
            return false;
        }
        *self = Self { facts: facts.clone(), ..Self::default() };
        let mut in_use = BTreeMap::new();
        for (_, claim) in facts.claims.iter() {
            let held = claim.allocated.iter();
            in_use.extend(
                held.map(|(pool, name, class)| ((pool, name), (class.as_deref(), claim.is_extended))),
            );
        }
        for (pool, device) in current(&facts.slices) {
            let used = in_use.get(&(pool, &device.name));
            for ((_, name), class) in
                facts.classes.iter().filter(|(_, class)| class.selects(&device.attributes))
            {
                let Some(node) = &device.node else {
                    self.uncountable.insert(name.clone());
                    continue;
                };
                if used.is_none_or(|(as_class, _)| *as_class == Some(&**name)) {
                    self.allocatable.entry(node.clone()).or_default().add(&amount(name, 1));
                }
                if let Some(resource) =
                    class.extended_resource.as_deref().filter(|_| used.is_none_or(|(_, extended)| *extended))
                {
                    self.extended
                        .entry(node.clone())
                        .or_default()
                        .add(&Resources([(resource.into(), Quantity::ONE)].into()));
                }
            }
        }
        true
    }

    /// Only ResourceSlices say which devices a node has.
    pub(super) fn equip(&self, mut node: KubeNode) -> KubeNode {
        // Any write would copy the map, which nodes of one size share.
        if node.allocatable.0.keys().any(|name| name.starts_with(RESOURCE)) {
            node.allocatable.0.retain(|name, _| !name.starts_with(RESOURCE));
        }
        if let Some(devices) = self.allocatable.get(node.id.as_str()) {
            node.allocatable.add(devices);
        }
        // Where a device plugin provides the resource, the scheduler uses that.
        for (name, count) in self.extended.get(node.id.as_str()).into_iter().flat_map(|extended| &extended.0)
        {
            if node.allocatable.get(name).is_zero() {
                node.allocatable.0.insert(name.clone(), *count);
            }
        }
        node
    }

    /// Adds the devices of these claims to the requests of their pod.
    pub(super) fn request(&self, claims: &[DeviceClaim], spec: &mut PodSpec) {
        for claim in claims {
            if let Err(why) = self.add(claim, spec) {
                spec.unjudged.get_or_insert_with(|| format!("its device claim {} {why}", claim.name).into());
            }
        }
    }

    fn add(&self, claim: &DeviceClaim, spec: &mut PodSpec) -> Result<(), String> {
        let template = claim.template.as_ref().ok_or("names a ResourceClaim that pods can share")?;
        let created = claim.created.as_ref().and_then(|name| self.facts.claims.get(&spec.namespace, name));
        let requests = match (created, self.facts.templates.get(&spec.namespace, template)) {
            (Some(claim), _) => &claim.requests,
            (None, Some(requests)) => &**requests,
            (None, None) => {
                return Err(format!("needs ResourceClaimTemplate {template}, which does not exist"));
            }
        };
        let requests = requests.as_ref().map_err(|why| *why)?;
        requests.values().for_each(|(class, count)| spec.requests.add(&amount(class, *count)));
        requests.values().try_for_each(|(class, _)| self.check(class))
    }

    fn check(&self, class: &str) -> Result<(), String> {
        if self.facts.classes.get("", class).is_none() {
            return Err(format!(
                "needs DeviceClass {class}, which is missing or has an unsupported selector"
            ));
        }
        if self.uncountable.contains(class) {
            return Err(format!("needs DeviceClass {class}, which has shared or partitioned devices"));
        }
        Ok(())
    }
}

/// The devices of the newest generation of each pool.
fn current(slices: &Named<SliceFacts>) -> impl Iterator<Item = (&Pool, &Device)> {
    let mut newest = BTreeMap::new();
    for (_, slice) in slices.iter() {
        let generation = newest.entry(&slice.pool).or_insert(slice.generation);
        *generation = slice.generation.max(*generation);
    }
    let slices = slices.iter().filter(move |(_, slice)| newest[&slice.pool] == slice.generation);
    slices.flat_map(|(_, slice)| slice.devices.iter().map(|device| (&slice.pool, device)))
}

fn amount(class: &str, count: i64) -> Resources {
    Resources([(format!("{RESOURCE}{class}").into(), Quantity::units(count))].into())
}
