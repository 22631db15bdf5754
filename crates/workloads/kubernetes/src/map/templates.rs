//! Parses the objects that describe future pods: DaemonSets, PodTemplates, and CapacityBuffers with the workloads that
//! they refer to.

use super::affinity::daemon_set_tolerations;
use super::devices::{ResourceClaimRef, device_claims};
use super::pod::{VolumeClaim, pod_spec, volume_claims};
use super::quantity::parse_nanos;
use super::{Release, deserialize, namespace_of};
use k8s_openapi::api::{apps::v1 as apps, core::v1 as core};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as KubeQuantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::kube::PodSpec;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The only provisioning strategy of a CapacityBuffer that Ostler supports.
const ACTIVE_CAPACITY: &str = "buffer.x-k8s.io/active-capacity";
/// The maximum number of pods for which one CapacityBuffer gets room. A larger number is probably a typo.
const BUFFER_PODS_MAX: u32 = 100_000;

/// The fields of a DaemonSet that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DaemonSetFacts {
    pub(super) uid: Arc<str>,
    /// The spec of its pods, with the tolerations that the DaemonSet controller adds.
    pub(super) spec: Arc<PodSpec>,
    pub(super) claims: Vec<VolumeClaim>,
    pub(super) devices: Vec<ResourceClaimRef>,
    /// Whether the template determines the pods' priority. Otherwise the priority is taken from an existing pod.
    pub(super) has_priority: bool,
}

/// Parses a DaemonSet. Returns `None` if it is being deleted.
pub fn parse_daemon_set(object: Value, release: Release) -> Result<Option<DaemonSetFacts>, String> {
    let apps::DaemonSet { metadata, spec, .. } = deserialize(object)?;
    if metadata.deletion_timestamp.is_some() {
        return Ok(None);
    }
    let template = spec.template;
    let host_network = template.spec.as_ref().is_some_and(|spec| spec.host_network == Some(true));
    let has_priority = template.spec.as_ref().is_some_and(|spec| spec.priority.is_some());
    let TemplateFacts { mut spec, claims, devices } = convert_template(&metadata, template, release)?;
    let tolerations = &mut Arc::make_mut(&mut spec).tolerations;
    tolerations.extend(daemon_set_tolerations(host_network));
    tolerations.sort();
    tolerations.dedup();
    Ok(Some(DaemonSetFacts {
        uid: metadata.uid.unwrap_or_default().into(),
        // A nonzero priority at this point comes from a built-in PriorityClass, such as `system-node-critical`.
        has_priority: has_priority || spec.priority != 0,
        spec,
        claims,
        devices,
    }))
}

/// A pod template, converted like a pod that would be created from it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TemplateFacts {
    pub(super) spec: Arc<PodSpec>,
    pub(super) claims: Vec<VolumeClaim>,
    pub(super) devices: Vec<ResourceClaimRef>,
}

/// Parses a PodTemplate.
pub fn parse_pod_template(object: Value, release: Release) -> Result<TemplateFacts, String> {
    let core::PodTemplate { metadata, template } = deserialize(object)?;
    convert_template(&metadata, template.ok_or("it has no template")?, release)
}

/// Converts the pod template of the object whose metadata is `owner`.
fn convert_template(
    owner: &ObjectMeta,
    template: core::PodTemplateSpec,
    release: Release,
) -> Result<TemplateFacts, String> {
    let meta = template.metadata.unwrap_or_default();
    let meta =
        ObjectMeta { namespace: owner.namespace.clone(), labels: meta.labels, ..ObjectMeta::default() };
    let spec = template.spec.ok_or("its template has no spec")?;
    let claims = volume_claims(&spec, owner.name.as_deref().unwrap_or_default());
    let devices = device_claims(&spec, None);
    let is_template = true;
    let spec = pod_spec(&meta, spec, None, is_template, release)?;
    Ok(TemplateFacts { spec: Arc::new(spec), claims, devices })
}

/// The pod template and replica count of a workload that a CapacityBuffer refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScalableFacts {
    pub(super) template: TemplateFacts,
    pub(super) replicas: u32,
}

/// Parses a Deployment, a Job, or any other object with `spec.template` and `spec.replicas` or `spec.parallelism`.
pub fn parse_scalable(object: Value, release: Release) -> Result<ScalableFacts, String> {
    #[derive(Deserialize)]
    struct Scalable {
        metadata: ObjectMeta,
        spec: Spec,
    }
    #[derive(Deserialize)]
    struct Spec {
        template: core::PodTemplateSpec,
        replicas: Option<u32>,
        parallelism: Option<u32>,
    }
    let Scalable { metadata, spec } = deserialize(object)?;
    let replicas = spec.replicas.or(spec.parallelism).unwrap_or(1);
    Ok(ScalableFacts { template: convert_template(&metadata, spec.template, release)?, replicas })
}

/// A CapacityBuffer's `scalableRef`, with the buffer's namespace.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScalableRef {
    /// The API group, which is empty for the core group.
    pub group: Arc<str>,
    pub kind: Arc<str>,
    pub namespace: Arc<str>,
    pub name: Arc<str>,
}

/// The fields of a CapacityBuffer that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BufferFacts {
    /// The name of the PodTemplate for whose pods room is requested.
    pub(super) template: Option<Arc<str>>,
    /// The workload for whose pods room is requested. This takes precedence over `template`.
    pub scalable: Option<ScalableRef>,
    replicas: Option<u32>,
    /// A percentage of the replicas of `scalable`.
    percent: Option<u32>,
    /// The maximum total requests of the buffer's pods, in billionths of each resource's unit.
    limits: BTreeMap<String, i128>,
}

/// Parses a CapacityBuffer. Returns `None` if it is being deleted or has an unsupported provisioning strategy.
pub fn parse_buffer(object: Value) -> Result<Option<BufferFacts>, String> {
    #[derive(Deserialize)]
    struct Buffer {
        metadata: ObjectMeta,
        spec: Spec,
        status: Option<Status>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Spec {
        pod_template_ref: Option<LocalRef>,
        scalable_ref: Option<Scalable>,
        replicas: Option<u32>,
        percentage: Option<u32>,
        provisioning_strategy: Option<String>,
        limits: Option<BTreeMap<String, KubeQuantity>>,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Status {
        replicas: Option<u32>,
        pod_template_ref: Option<LocalRef>,
    }
    #[derive(Deserialize)]
    struct LocalRef {
        name: String,
    }
    #[derive(Deserialize)]
    #[serde(rename_all = "camelCase")]
    struct Scalable {
        api_group: Option<String>,
        kind: String,
        name: String,
    }
    let Buffer { metadata, spec, status } = deserialize(object)?;
    let is_unsupported = spec.provisioning_strategy.is_some_and(|strategy| strategy != ACTIVE_CAPACITY);
    if metadata.deletion_timestamp.is_some() || is_unsupported {
        return Ok(None);
    }

    let mut limits = BTreeMap::new();
    for (name, quantity) in spec.limits.unwrap_or_default() {
        limits.insert(name, parse_nanos(&quantity.0).map_err(|error| format!("limits: {error}"))?);
    }

    // If a buffer controller has resolved the spec to a template and a count, use its result.
    if let Some(Status { replicas: Some(replicas), pod_template_ref: Some(template) }) = status {
        let template = Some(template.name.into());
        return Ok(Some(BufferFacts {
            template,
            scalable: None,
            replicas: Some(replicas),
            percent: None,
            limits,
        }));
    }

    let scalable = spec.scalable_ref.map(|reference| ScalableRef {
        group: reference.api_group.unwrap_or_default().into(),
        kind: reference.kind.into(),
        namespace: namespace_of(&metadata),
        name: reference.name.into(),
    });
    Ok(Some(BufferFacts {
        template: spec.pod_template_ref.map(|reference| reference.name.into()),
        scalable,
        replicas: spec.replicas,
        percent: spec.percentage,
        limits,
    }))
}

impl BufferFacts {
    /// For how many pods of this spec the buffer requests room. `workload_replicas` is the size of its `scalable`.
    ///
    /// This is the larger of `replicas` and `percent`, capped by `limits`. With neither, it is as many as `limits`
    /// allow. For example, `replicas: 2` and `percentage: 25` of 10 replicas give 3.
    pub(super) fn pod_count(&self, spec: &PodSpec, workload_replicas: Option<u32>) -> u32 {
        // A percentage is rounded up, and gives at least one pod.
        let from_percent = self.percent.zip(workload_replicas).map(|(percent, replicas)| {
            let count = (u64::from(replicas) * u64::from(percent)).div_ceil(100).max(1);
            u32::try_from(count).unwrap_or(u32::MAX)
        });
        let within_limits = self.pods_within_limits(spec);

        // `None` is less than any `Some`, so `max` picks whichever of the two is set.
        let requested = self.replicas.max(from_percent).or(within_limits).unwrap_or(0);
        requested.min(within_limits.unwrap_or(u32::MAX)).min(BUFFER_PODS_MAX)
    }

    /// How many pods of this spec fit within `limits`. `None` if the pod requests none of the limited resources.
    fn pods_within_limits(&self, spec: &PodSpec) -> Option<u32> {
        let counts = self.limits.iter().filter_map(|(name, &limit)| {
            // Convert ten-thousandths to billionths, the unit of `limits`.
            let request_nanos = spec.requests.get(name).as_ten_thousandths().checked_mul(100_000)?;
            (request_nanos > 0).then(|| u32::try_from(limit.max(0) / request_nanos).unwrap_or(u32::MAX))
        });
        counts.min()
    }
}
