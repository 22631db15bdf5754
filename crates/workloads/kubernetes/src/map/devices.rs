//! Parses the ResourceClaims, ResourceClaimTemplates and ResourceSlices of dynamic resource allocation (DRA).
//! `device_use` turns them into the resources of pods and nodes.
//!
//! The "facts" of an object are the few fields of it that Ostler needs. The `parse_*` functions never return
//! `Ok(None)`. They have the signature that the watches expect, in which `None` means an object to ignore.

use super::device_class::{DRIVER, DeviceClassFacts};
use super::facts::ObjectStore;
use super::{annotation, deserialize};
use k8s_openapi::api::{core::v1 as core, resource::v1 as resource};
use serde_json::Value;
use std::collections::BTreeMap;

/// The annotation of a claim that was created from a template, for one pod.
const POD_CLAIM_ANNOTATION: &str = "resource.kubernetes.io/pod-claim-name";
/// The annotation of a claim that the scheduler has created for a pod's extended resources.
const EXTENDED_CLAIM_ANNOTATION: &str = "resource.kubernetes.io/extended-resource-claim";

/// Identifies a pool of devices as `(driver, pool name)`.
pub(super) type DevicePool = (String, String);
/// The requests of a claim by name, or why Ostler does not support the claim.
pub(super) type DeviceRequests = Result<BTreeMap<String, DeviceRequest>, &'static str>;

/// A request for whole devices of one class.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeviceRequest {
    pub(super) class: String,
    /// `None` requests all such devices of a node.
    pub(super) count: Option<i64>,
}

/// The parsed objects of the API group `resource.k8s.io`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeviceFacts {
    pub classes: ObjectStore<DeviceClassFacts>,
    pub slices: ObjectStore<ResourceSliceFacts>,
    pub claims: ObjectStore<ResourceClaimFacts>,
    pub templates: ObjectStore<DeviceRequests>,
}

/// An entry of a pod's `resourceClaims`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceClaimRef {
    pub(super) name: String,
    /// The name of the ResourceClaimTemplate, unless the entry names a claim directly.
    pub(super) template: Option<String>,
    /// The ResourceClaim that the entry names, or that was created from its template.
    pub(super) claim: Option<String>,
}

impl ResourceClaimRef {
    /// Whether the entry names a claim directly, so that all replicas of the pod use the same devices.
    pub(super) const fn is_shared(&self) -> bool {
        self.template.is_none()
    }
}

/// The fields of a ResourceClaim that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceClaimFacts {
    pub(super) requests: DeviceRequests,
    /// Excludes devices that are allocated for admin access, which stay available to others.
    pub(super) allocated: Vec<AllocatedDevice>,
    /// Whether the claim's pod requests the devices as an extended resource of its containers.
    pub(super) is_extended: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AllocatedDevice {
    pub(super) pool: DevicePool,
    pub(super) name: String,
    /// The DeviceClass whose count in the pod's requests already includes this device. `None` if no pod requests the
    /// device as a resource of its class, because the claim is unsupported or was not created from a template.
    pub(super) requested_class: Option<String>,
}

/// The fields of a ResourceSlice that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResourceSliceFacts {
    pub(super) pool: DevicePool,
    pub(super) generation: i64,
    pub(super) devices: Vec<Device>,
}

/// A device in a ResourceSlice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Device {
    pub(super) name: String,
    /// The attributes by `DOMAIN/NAME`, and the driver's name under [`DRIVER`].
    pub(super) attributes: BTreeMap<String, Value>,
    /// The device's node. `None` if the device is shareable, partitioned or not local to one node.
    pub(super) node: Option<String>,
}

/// Converts a pod's `resourceClaims`. The status names the claims that were created from templates.
pub(super) fn device_claims(spec: &core::PodSpec, status: Option<&core::PodStatus>) -> Vec<ResourceClaimRef> {
    let statuses = status.and_then(|status| status.resource_claim_statuses.as_deref()).unwrap_or_default();
    let convert = |claim: &core::PodResourceClaim| {
        let status = statuses.iter().find(|status| status.name == claim.name);
        ResourceClaimRef {
            name: claim.name.clone(),
            template: claim.resource_claim_template_name.clone(),
            claim: claim.resource_claim_name.clone().or_else(|| status?.resource_claim_name.clone()),
        }
    };
    spec.resource_claims.iter().flatten().map(convert).collect()
}

/// Parses a ResourceClaimTemplate.
pub fn parse_claim_template(object: Value) -> Result<Option<DeviceRequests>, String> {
    let template: resource::ResourceClaimTemplate = deserialize(object)?;
    Ok(Some(device_requests(template.spec.and_then(|spec| spec.spec))))
}

/// Parses a ResourceClaim.
pub fn parse_resource_claim(object: Value) -> Result<Option<ResourceClaimFacts>, String> {
    let resource::ResourceClaim { metadata, spec, status } = deserialize(object)?;
    let requests = device_requests(spec);
    let is_from_template = annotation(&metadata, &[POD_CLAIM_ANNOTATION]).is_some();
    let is_extended = annotation(&metadata, &[EXTENDED_CLAIM_ANNOTATION]).is_some();

    let mut allocated = Vec::new();
    let results = status.and_then(|status| status.allocation?.devices?.results).unwrap_or_default();
    for result in results.into_iter().filter(|result| result.admin_access != Some(true)) {
        let requested_class = match &requests {
            Ok(requests) if is_from_template => {
                requests.get(&result.request).map(|request| request.class.clone())
            }
            _ => None,
        };
        allocated.push(AllocatedDevice {
            pool: (result.driver, result.pool),
            name: result.device,
            requested_class,
        });
    }
    Ok(Some(ResourceClaimFacts { requests, allocated, is_extended }))
}

/// Converts the requests of a claim or template. The error names the first unsupported feature.
fn device_requests(spec: Option<resource::ResourceClaimSpec>) -> DeviceRequests {
    let claim = spec.and_then(|spec| spec.devices).unwrap_or_default();
    if has_any(&claim.constraints) {
        return Err("has constraints");
    }

    let mut requests = BTreeMap::new();
    for request in claim.requests.unwrap_or_default() {
        let exact = request.exactly.ok_or("lists alternatives")?;
        requests.insert(request.name, device_request(exact)?);
    }
    Ok(requests)
}

/// Converts a request, or says which unsupported feature it uses.
fn device_request(request: resource::ExactDeviceRequest) -> Result<DeviceRequest, &'static str> {
    if has_any(&request.selectors) {
        return Err("has selectors");
    }
    if has_any(&request.tolerations) {
        return Err("has tolerations");
    }
    if request.capacity.is_some() {
        return Err("requests capacity of a device");
    }
    if request.admin_access == Some(true) {
        return Err("requests admin access");
    }

    let count = match request.allocation_mode.as_deref() {
        Some("All") => None,
        None | Some("ExactCount") => Some(request.count.unwrap_or(1).max(1)),
        Some(_) => return Err("requests no exact count"),
    };
    Ok(DeviceRequest { class: request.device_class_name, count })
}

fn has_any<T>(list: &Option<Vec<T>>) -> bool {
    list.as_ref().is_some_and(|list| !list.is_empty())
}

/// Parses a ResourceSlice. Tainted devices are left out, unless all their taints have the informational effect `None`.
pub fn parse_resource_slice(object: Value) -> Result<Option<ResourceSliceFacts>, String> {
    let resource::ResourceSlice { spec, .. } = deserialize(object)?;
    let devices = spec
        .devices
        .into_iter()
        .flatten()
        .filter(|device| device.taints.iter().flatten().all(|taint| taint.effect == "None"))
        .map(|device| convert_device(device, &spec.driver, spec.node_name.as_ref()))
        .collect();
    Ok(Some(ResourceSliceFacts {
        pool: (spec.driver, spec.pool.name),
        generation: spec.pool.generation,
        devices,
    }))
}

/// Converts a device of a ResourceSlice. `slice_node` is the slice's `nodeName`, which applies unless the device has
/// its own.
fn convert_device(device: resource::Device, driver: &str, slice_node: Option<&String>) -> Device {
    let mut attributes = BTreeMap::new();
    for (name, attribute) in device.attributes.unwrap_or_default() {
        let value = attribute
            .string
            .map(Value::from)
            .or(attribute.int.map(Value::from))
            .or(attribute.bool.map(Value::from));
        // Other attributes, such as versions, are dropped, because no supported DeviceClass selector compares them.
        let Some(value) = value else { continue };

        // An attribute without a domain belongs to the driver's domain.
        let key = if name.contains('/') { name } else { format!("{driver}/{name}") };
        attributes.insert(key, value);
    }
    attributes.insert(DRIVER.to_owned(), driver.into());

    // Only a device that one claim gets as a whole can be counted as a resource of its node.
    let is_whole = device.allow_multiple_allocations != Some(true) && !has_any(&device.consumes_counters);
    let node = if is_whole { device.node_name.or_else(|| slice_node.cloned()) } else { None };
    Device { name: device.name, attributes, node }
}
