//! Parses a Pod: its scheduling constraints, its state, and the annotations that control its eviction and scale-up.

use super::affinity::{host_ports, set_affinity, spread_constraints, tolerations};
use super::devices::{ResourceClaimRef, device_claims};
use super::moves::{self, SurgeFacts, user_annotation};
use super::names::{
    CONSUME_PROVISIONING_REQUEST, DAEMON_SET_POD, DISRUPTION_WINDOW, DO_NOT_DISRUPT, EVICT_DAEMON_SET_POD,
    NO_SCALE_UP, SAFE_TO_EVICT, SAFE_VOLUMES, SCALE_UP_DELAY,
};
use super::requests::effective_requests;
use super::{
    Release, annotation, creation_time, deserialize, name_of, namespace_of, to_labels, to_timestamp,
};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::kube::moves::LEAVE_BY;
use ostler_model::kube::{Eviction, Owner, PodSpec, Window, duration};
use ostler_model::{Millis, NodeId, Timestamp};
use ostler_workload::PodNoticeReason;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Kubernetes' default for `terminationGracePeriodSeconds`.
const DEFAULT_GRACE_PERIOD: Millis = Millis::secs(30);
const DEFAULT_SCHEDULER: &str = "default-scheduler";
/// The pod labels with the template hash. A Deployment or an Argo Rollout names its ReplicaSets `NAME-HASH`.
const TEMPLATE_HASH_LABELS: [&str; 2] = ["pod-template-hash", "rollouts-pod-template-hash"];

/// The fields that Ostler needs of a pod that has not finished.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodFacts {
    /// The pod's name. Its namespace is in `spec`.
    pub name: Arc<str>,
    pub uid: Arc<str>,
    /// The pod's requests and constraints, without those that follow from `claims` and `devices`.
    pub spec: Arc<PodSpec>,
    /// The PersistentVolumeClaims that the pod uses.
    pub claims: Vec<VolumeClaim>,
    /// The pod's `resourceClaims`.
    pub devices: Vec<ResourceClaimRef>,
    /// The name of the ProvisioningRequest whose capacity the pod consumes.
    pub provisioning_request: Option<Arc<str>>,
    /// The node that the pod is bound to.
    pub node: Option<NodeId>,
    /// The `nominatedNodeName` of a pending pod.
    pub nominated: Option<NodeId>,
    pub created_at: Timestamp,
    /// The end of the pod's grace period. `None` if the pod is not being deleted.
    pub deletion_timestamp: Option<Timestamp>,
    /// Whether the condition `Ready` is true.
    pub is_ready: bool,
    /// Set only while the pod is in the phase `Pending`, one of its containers is waiting, and none is running.
    pub unstarted: Option<Box<Unstarted>>,
    /// Why the pod triggers no scale-up while it is pending, for example because it has scheduling gates.
    pub hold_reason: Option<Arc<str>>,
    /// The end of a pending pod's scale-up delay.
    pub scale_up_delay_end: Option<Timestamp>,
    /// The pod's controller. For a mirror pod, this is its node.
    pub owner: Option<Arc<Owner>>,
    /// The rules for evicting the pod. Their fields `surge` and `is_exempt_from_budget` depend on other objects, and
    /// are filled in later.
    pub eviction: Eviction,
    /// Whether this is a DaemonSet pod that requests to be evicted before its machine is terminated.
    pub wants_daemon_eviction: bool,
    /// Set if the pod has opted in to surges: being moved by starting its replacement first.
    pub surge: Option<Arc<SurgeFacts>>,
    /// Whether the pod is a Ray worker that Ostler has already annotated with the time at which its machine will be
    /// reclaimed.
    pub has_leave_deadline: bool,
    /// If the pod is a Ray worker: the annotation with which Ostler has told it whether a node is being launched for
    /// it.
    pub scale_up_notice: Option<PodNoticeReason>,
    /// The `pod-deletion-cost` that Ostler has set, or 0 if there is none. `None` if somebody else manages the cost.
    pub deletion_cost: Option<i32>,
}

/// Why a pod's containers have not started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unstarted {
    /// The kubelet's reason for waiting, such as `ImagePullBackOff`.
    pub reason: Arc<str>,
    /// The pod's `startTime`, or else its creation time.
    pub since: Timestamp,
}

/// A pod's reference to a PersistentVolumeClaim.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct VolumeClaim {
    pub name: Arc<str>,
    /// Set for a generic ephemeral volume, whose claim is created with the pod and may not exist yet.
    pub ephemeral: Option<EphemeralClaim>,
}

/// The `volumeClaimTemplate` of a generic ephemeral volume.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EphemeralClaim {
    /// `None` if the template names no StorageClass.
    pub storage_class: Option<Arc<str>>,
}

/// Parses a pod by the scheduling rules of a Kubernetes release. Returns `None` if the pod has succeeded or failed.
pub fn parse_pod(object: Value, release: Release) -> Result<Option<PodFacts>, String> {
    let core::Pod { metadata, spec, status } = deserialize(object)?;
    let status = status.as_ref();
    if matches!(status.and_then(|status| status.phase.as_deref()), Some("Succeeded" | "Failed")) {
        return Ok(None);
    }
    let spec = spec.ok_or("it has no spec")?;
    let name = name_of(&metadata)?;

    let node = spec.node_name.as_deref().filter(|node| !node.is_empty()).map(NodeId::from);
    let owner = owner(&metadata, node.as_ref());
    let is_daemon_set_pod = owner.as_ref().is_some_and(|owner| &*owner.kind == "DaemonSet")
        || annotation(&metadata, DAEMON_SET_POD) == Some("true");
    let created_at = creation_time(&metadata);
    let started_at = status.and_then(|status| to_timestamp(status.start_time.as_ref())).unwrap_or(created_at);
    let mut conditions = status.iter().flat_map(|status| status.conditions.iter().flatten());
    let ready_condition = conditions.find(|condition| condition.type_ == "Ready");
    let is_ready = ready_condition.is_some_and(|condition| condition.status == "True");
    let readiness_changed_at =
        ready_condition.and_then(|condition| to_timestamp(condition.last_transition_time.as_ref()));
    let deletion_timestamp = to_timestamp(metadata.deletion_timestamp.as_ref());
    let waiting_reason = status.and_then(super::unstarted::waiting_reason);

    // A nomination and a scale-up delay matter only for a pending pod, and resizes only for a bound one.
    let mut nominated = None;
    let mut delay_end = None;
    let mut resize_status = None;
    if node.is_some() {
        resize_status = status;
    } else {
        let nominated_name = status.and_then(|status| status.nominated_node_name.as_deref());
        nominated = nominated_name.filter(|node| !node.is_empty()).map(NodeId::from);
        delay_end = annotation(&metadata, SCALE_UP_DELAY)
            .and_then(duration::parse_millis)
            .map(|delay| created_at + delay);
    }

    let is_template = false;
    Ok(Some(PodFacts {
        uid: metadata.uid.as_deref().unwrap_or_default().into(),
        claims: volume_claims(&spec, &name),
        devices: device_claims(&spec, status),
        provisioning_request: annotation(&metadata, CONSUME_PROVISIONING_REQUEST).map(Arc::from),
        hold_reason: declared_hold_reason(&metadata, &spec).or_else(|| scheduler_hold_reason(&spec, status)),
        wants_daemon_eviction: annotation(&metadata, EVICT_DAEMON_SET_POD) == Some("true")
            && is_daemon_set_pod,
        surge: moves::surge_facts(&metadata, owner.as_ref()),
        has_leave_deadline: annotation(&metadata, &[LEAVE_BY]).is_some(),
        scale_up_notice: moves::scale_up_notice(&metadata),
        deletion_cost: moves::deletion_cost(&metadata),
        eviction: Eviction {
            deployment: owner.as_ref().and_then(|owner| deployment_name(owner, &metadata)),
            unready_since: if is_ready { None } else { Some(readiness_changed_at.unwrap_or(created_at)) },
            stops_by: deletion_timestamp,
            ..eviction_rules(&metadata, &spec, started_at)
        },
        owner: owner.map(Arc::new),
        is_ready,
        unstarted: waiting_reason.map(|reason| Box::new(Unstarted { reason, since: started_at })),
        deletion_timestamp,
        scale_up_delay_end: delay_end,
        nominated,
        spec: Arc::new(pod_spec(&metadata, spec, resize_status, is_template, release)?),
        name,
        node,
        created_at,
    }))
}

/// Converts everything that affects where a pod is scheduled. `status` is given for a bound pod, whose resources may
/// have been resized. For a template, the defaults that the API server would apply to its pods are added.
///
/// A required rule that Ostler cannot simulate is no error. The first one is described in the result's `unsupported`.
pub(super) fn pod_spec(
    meta: &ObjectMeta,
    spec: core::PodSpec,
    status: Option<&core::PodStatus>,
    is_template: bool,
    release: Release,
) -> Result<PodSpec, String> {
    let mut unsupported = unsupported_volume(&spec);
    let mut converted = PodSpec {
        namespace: namespace_of(meta),
        labels: to_labels(meta.labels.clone()),
        requests: effective_requests(&spec, status, is_template, release)?,
        ports: host_ports(&spec, is_template),
        features: if release.declares_features() { required_node_features(&spec) } else { BTreeSet::new() },
        priority: spec
            .priority
            .or_else(|| built_in_priority(spec.priority_class_name.as_deref()))
            .unwrap_or(0),
        never_preempts: spec.preemption_policy.as_deref() == Some("Never"),
        scheduler: spec.scheduler_name.as_deref().unwrap_or(DEFAULT_SCHEDULER).into(),
        pod_group: spec.scheduling_group.and_then(|group| group.pod_group_name).map(Arc::from),
        tolerations: tolerations(spec.tolerations, &mut unsupported),
        node_selector: to_labels(spec.node_selector),
        ..PodSpec::default()
    };

    // An unsupported `ScheduleAnyway` constraint is ignored, because it cannot keep the pod pending.
    let constraints = spec.topology_spread_constraints.into_iter().flatten();
    let (hard, soft) = constraints.partition(|constraint| constraint.when_unsatisfiable == "DoNotSchedule");
    converted.spread = spread_constraints(hard, &converted.labels, &mut unsupported);
    converted.soft_spread = spread_constraints(soft, &converted.labels, &mut None);

    if let Some(affinity) = spec.affinity {
        set_affinity(affinity, is_template, release, &mut converted, &mut unsupported);
    }
    converted.unsupported = unsupported.map(Arc::from);
    Ok(converted)
}

/// The values of the PriorityClasses that every cluster has. For others, the API server writes the value into each pod.
fn built_in_priority(class: Option<&str>) -> Option<i32> {
    match class {
        Some("system-node-critical") => Some(2_000_001_000),
        Some("system-cluster-critical") => Some(2_000_000_000),
        _ => None,
    }
}

/// Describes the first volume that names a disk inline. Ostler does not simulate the scheduler's rules for those.
fn unsupported_volume(spec: &core::PodSpec) -> Option<String> {
    for volume in spec.volumes.iter().flatten() {
        let source = if volume.gce_persistent_disk.is_some() {
            "gcePersistentDisk"
        } else if volume.aws_elastic_block_store.is_some() {
            "awsElasticBlockStore"
        } else if volume.iscsi.is_some() {
            "iscsi"
        } else if volume.rbd.is_some() {
            "rbd"
        } else {
            continue;
        };
        return Some(format!("its volume {} refers to a disk directly ({source})", volume.name));
    }
    None
}

/// The features that a node must list in `status.declaredFeatures` to run the pod.
fn required_node_features(spec: &core::PodSpec) -> BTreeSet<Arc<str>> {
    let containers = || spec.init_containers.iter().flatten().chain(&spec.containers);
    let mut features = BTreeSet::new();

    let mut restart_rules =
        containers().flat_map(|container| container.restart_policy_rules.iter().flatten());
    if restart_rules.any(|rule| rule.action == "RestartAllContainers") {
        features.insert("RestartAllContainersOnContainerExits".into());
    }
    if spec.host_network == Some(true) && spec.host_users == Some(false) {
        features.insert("UserNamespacesHostNetworkSupport".into());
    }
    let mut mounts = containers().flat_map(|container| container.volume_mounts.iter().flatten());
    if mounts.any(|mount| mount.bind_mount_options.as_ref().is_some_and(|options| !options.is_empty())) {
        features.insert("VolumeBindMountOptions".into());
    }
    features
}

/// Describes the scheduling gates or the annotation because of which the pod must not trigger a scale-up.
fn declared_hold_reason(meta: &ObjectMeta, spec: &core::PodSpec) -> Option<Arc<str>> {
    let gates: Vec<_> = spec.scheduling_gates.iter().flatten().map(|gate| gate.name.as_str()).collect();
    if !gates.is_empty() {
        return Some(format!("scheduling gates: {}", gates.join(", ")).into());
    }
    let reason = annotation(meta, NO_SCALE_UP)?;
    // Without a reason in the annotation's value, show the annotation's name.
    Some(if reason.is_empty() { NO_SCALE_UP[0].into() } else { reason.into() })
}

/// Describes why the scheduler holds the pod back, if a new node would not help. Only the reason `Unschedulable` means
/// that a node is missing. YuniKorn, for example, reports another one for an exhausted quota.
fn scheduler_hold_reason(spec: &core::PodSpec, status: Option<&core::PodStatus>) -> Option<Arc<str>> {
    let mut conditions = status.iter().flat_map(|status| status.conditions.iter().flatten());
    let unscheduled =
        conditions.find(|condition| condition.type_ == "PodScheduled" && condition.status == "False");
    let reason = unscheduled.and_then(|condition| condition.reason.as_deref()).unwrap_or_default();
    let scheduler =
        spec.scheduler_name.as_deref().filter(|name| !name.is_empty()).unwrap_or(DEFAULT_SCHEDULER);
    let is_bound = spec.node_name.as_ref().is_some_and(|node| !node.is_empty());

    match reason {
        "Unschedulable" => None,
        // The scheduler has not tried the pod yet. `SchedulingGated` stays for a moment after the last gate is removed.
        // Ostler can predict the default scheduler's answer, but another one may have machines of its own, like
        // Fargate.
        "" | "SchedulingGated" if scheduler == DEFAULT_SCHEDULER || is_bound => None,
        "" | "SchedulingGated" => {
            Some(format!("its scheduler {scheduler} has not called it unschedulable").into())
        }
        reason => Some(format!("its scheduler holds it back with the reason {reason}").into()),
    }
}

/// The pod's controller. A static pod and its mirror pod are owned by their node.
fn owner(meta: &ObjectMeta, node: Option<&NodeId>) -> Option<Owner> {
    let controller = meta.owner_references.iter().flatten().find(|owner| owner.controller == Some(true));
    let source = annotation(meta, &["kubernetes.io/config.source"]);
    let is_mirror = annotation(meta, &["kubernetes.io/config.mirror"]).is_some();
    if is_mirror || source.is_some_and(|source| source != "api") {
        let uid = controller.filter(|owner| owner.kind == "Node").map_or("", |owner| &owner.uid);
        let name = node.map_or("", NodeId::as_str);
        return Some(Owner { kind: "Node".into(), name: name.into(), uid: uid.into() });
    }

    let controller = controller?;
    Some(Owner {
        kind: controller.kind.as_str().into(),
        name: controller.name.as_str().into(),
        uid: controller.uid.as_str().into(),
    })
}

/// Collects what the pod's spec and annotations say about evicting it.
fn eviction_rules(meta: &ObjectMeta, spec: &core::PodSpec, started_at: Timestamp) -> Eviction {
    // If the two annotations disagree, the one that forbids the eviction wins.
    let safe_to_evict = user_annotation(meta, SAFE_TO_EVICT);
    let do_not_disrupt = user_annotation(meta, DO_NOT_DISRUPT);
    let is_safe_to_evict = match (do_not_disrupt, safe_to_evict) {
        (Some("true"), _) | (_, Some("false")) => Some(false),
        (_, Some("true")) => Some(true),
        _ => None,
    };

    // A pod of a PodGroup is left to finish unless an annotation decides, because evicting it would usually restart all
    // pods of the group.
    let is_protected_by_group = spec.scheduling_group.is_some() && is_safe_to_evict.is_none();

    let grace_secs = spec.termination_grace_period_seconds.and_then(|secs| u64::try_from(secs).ok());
    let local_volumes = protected_local_volumes(meta, spec);
    Eviction {
        local_storage: !local_volumes.is_empty(),
        only_empty_dir: !local_volumes.is_empty()
            && local_volumes.iter().all(|volume| volume.host_path.is_none()),
        safe_to_evict: is_safe_to_evict,
        // `do-not-disrupt` can also be a duration, such as `2h`, that protects the pod from its start.
        not_before: do_not_disrupt.and_then(duration::parse_millis).map(|duration| started_at + duration),
        // An invalid window becomes the default one, which has no length and so never allows the eviction.
        window: annotation(meta, DISRUPTION_WINDOW)
            .map(|text| Arc::new(Window::parse(text).unwrap_or_default())),
        on_completion: safe_to_evict == Some("on-completion") || is_protected_by_group,
        runs_once: spec.restart_policy.as_deref().is_some_and(|policy| policy != "Always"),
        grace: grace_secs.map_or(DEFAULT_GRACE_PERIOD, Millis::secs),
        ray_worker: moves::ray_worker(meta),
        // A pod that is protected keeps its node all the same.
        counts_as_daemon: annotation(meta, DAEMON_SET_POD) == Some("true")
            && is_safe_to_evict != Some(false)
            && do_not_disrupt.and_then(duration::parse_millis).is_none(),
        ..Eviction::default()
    }
}

/// The name of the Deployment or Argo Rollout that controls the pod's `owner`, if that is a ReplicaSet.
fn deployment_name(owner: &Owner, meta: &ObjectMeta) -> Option<Arc<str>> {
    if &*owner.kind != "ReplicaSet" {
        return None;
    }
    let labels = meta.labels.as_ref()?;
    let mut hashes = TEMPLATE_HASH_LABELS.iter().filter_map(|label| labels.get(*label));
    hashes.find_map(|hash| owner.name.strip_suffix(&**hash)?.strip_suffix('-')).map(Arc::from)
}

/// The `hostPath` and disk-backed `emptyDir` volumes, whose data an eviction would lose, except for those that an
/// annotation declares safe.
fn protected_local_volumes<'s>(meta: &ObjectMeta, spec: &'s core::PodSpec) -> Vec<&'s core::Volume> {
    let safe_names = annotation(meta, SAFE_VOLUMES).unwrap_or_default();
    let safe_names: BTreeSet<_> = safe_names.split(',').map(str::trim).collect();
    let volumes = spec.volumes.iter().flatten();
    volumes.filter(|volume| is_on_local_disk(volume) && !safe_names.contains(volume.name.as_str())).collect()
}

fn is_on_local_disk(volume: &core::Volume) -> bool {
    volume.host_path.is_some()
        || volume.empty_dir.as_ref().is_some_and(|dir| dir.medium.as_deref() != Some("Memory"))
}

/// The PersistentVolumeClaims that a pod uses, sorted and deduplicated.
pub(super) fn volume_claims(spec: &core::PodSpec, pod_name: &str) -> Vec<VolumeClaim> {
    let mut claims: Vec<_> =
        spec.volumes.iter().flatten().filter_map(|volume| claim_of_volume(volume, pod_name)).collect();
    claims.sort();
    claims.dedup();
    claims
}

fn claim_of_volume(volume: &core::Volume, pod_name: &str) -> Option<VolumeClaim> {
    if let Some(claim) = &volume.persistent_volume_claim {
        return Some(VolumeClaim { name: claim.claim_name.as_str().into(), ephemeral: None });
    }

    // Kubernetes names the claim of an ephemeral volume after the pod and the volume.
    let template = volume.ephemeral.as_ref()?.volume_claim_template.as_ref()?;
    let class = template.spec.storage_class_name.as_deref().filter(|class| !class.is_empty());
    let name = format!("{pod_name}-{}", volume.name).into();
    Some(VolumeClaim { name, ephemeral: Some(EphemeralClaim { storage_class: class.map(Arc::from) }) })
}
