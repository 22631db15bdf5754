//! Reads the objects of dynamic resource allocation. `device_use.rs` says what they mean for pods and nodes.

use super::device_class::{DRIVER, DeviceClassFacts};
use super::facts::Named;
use super::{annotation, typed};
use k8s_openapi::api::{core::v1 as core, resource::v1 as resource};
use serde_json::Value;
use std::collections::BTreeMap;

/// Marks a claim that was created from a template, for one pod.
const OF_POD: &str = "resource.kubernetes.io/pod-claim-name";
/// Marks a claim that the scheduler has created for the extended resources of a pod.
const OF_EXTENDED: &str = "resource.kubernetes.io/extended-resource-claim";

/// Driver and name of a pool of devices.
pub(super) type Pool = (String, String);
/// Class and count of each request by its name, or why that does not describe the claim. Without a count, it is for all devices of a node.
pub(super) type Requests = Result<BTreeMap<String, (String, Option<i64>)>, &'static str>;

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
    pub(super) name: String,
    pub(super) template: Option<String>,
    /// The ResourceClaim that it names, or that was created from the template.
    pub(super) claim: Option<String>,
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
    pub(super) requests: Requests,
    /// Its devices by pool and name, each with the class under which the requests of its pod count it.
    pub(super) allocated: Vec<(Pool, String, Option<String>)>,
    /// Its pod requests the devices as a resource of its containers.
    pub(super) is_extended: bool,
}

/// What is kept of a ResourceSlice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SliceFacts {
    pub(super) pool: Pool,
    pub(super) generation: i64,
    pub(super) devices: Vec<Device>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Device {
    pub(super) name: String,
    pub(super) attributes: BTreeMap<String, Value>,
    /// `None` unless it is a whole device for one claim on one node.
    pub(super) node: Option<String>,
}

pub(super) fn device_claims(spec: &core::PodSpec, status: Option<&core::PodStatus>) -> Vec<DeviceClaim> {
    let statuses = status.and_then(|status| status.resource_claim_statuses.as_deref()).unwrap_or_default();
    let read = |claim: &core::PodResourceClaim| {
        let status = statuses.iter().find(|status| status.name == claim.name);
        DeviceClaim {
            name: claim.name.clone(),
            template: claim.resource_claim_template_name.clone(),
            claim: claim.resource_claim_name.clone().or_else(|| status?.resource_claim_name.clone()),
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
        Some(one) if one.allocation_mode.as_deref() == Some("All") => {
            Ok((request.name, (one.device_class_name, None)))
        }
        Some(one) if one.allocation_mode.as_ref().is_some_and(|mode| mode != "ExactCount") => {
            Err("requests no exact count")
        }
        Some(one) => Ok((request.name, (one.device_class_name, Some(one.count.unwrap_or(1).max(1))))),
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
