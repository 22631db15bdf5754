//! Finds the reasons why a handover must not drain a node. A handover (`ostler handover`) moves pods from Karpenter's
//! nodes to Ostler's, or back.
//!
//! Each pod must pass [the eviction rules](ostler_model::kube::Pod::eviction_blocker) of any voluntary drain, and also
//! the stricter conditions of a handover.

use super::Handover;
use super::old_node::OldNode;
use super::pods::{self, Replicas, controller, controller_name, full_name, is_ostler, is_terminating};
use k8s_openapi::api::core::v1::Pod;
use kube::api::DynamicObject;
use kube::{Client, ResourceExt};
use ostler_drain::{DrainPod, Settings, last_ready_replica};
use ostler_kube_client::fields::name;
use ostler_kube_client::{KubeError, now};
use ostler_model::DrainMotive;
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{CONVERTED_FROM, DrainRules, NODE_POOL};
use ostler_provider_nodeclaims::claim::DO_NOT_DISRUPT;
use ostler_provider_nodeclaims::node_pool;
use ostler_workload_kubernetes::map::SCALE_DOWN_DISABLED;
use serde_json::Value;

/// The prefixes of the annotations that restrict evictions.
const ANNOTATION_PREFIXES: [&str; 3] = ["ostler.dev", "karpenter.sh", "cluster-autoscaler.kubernetes.io"];
/// The annotation that protects a pod or a node from Ostler's drains.
pub(super) const OSTLER_DO_NOT_DISRUPT: &str = "ostler.dev/do-not-disrupt";

/// A handover is voluntary, and cannot ask a Ray worker to move. So it uses the eviction rules of a consolidation
/// drain, which only saves money.
pub(super) const MOTIVE: DrainMotive = DrainMotive::Saving;

/// Ostler's default drain settings, except that pods with local storage are evicted. Karpenter evicts those pods, and
/// so does a converted configuration.
pub(super) fn drain_settings() -> Settings {
    let defaults = Settings::default();
    Settings { rules: DrainRules { evict_local_storage: true, ..defaults.rules }, ..defaults }
}

/// The first reason why the node must not be drained, or `None` if it may be. `pools` are all NodePools.
pub(super) async fn find(
    client: &Client,
    options: &Handover,
    old_node: &OldNode,
    claim: &DynamicObject,
    pools: &[Value],
) -> Result<Option<String>, KubeError> {
    if let Some(why) = annotation_blocker(options, old_node) {
        return Ok(Some(why));
    }
    let evictable = match evictable(client, options, &old_node.pods).await {
        Ok(evictable) => evictable,
        Err(why) => return Ok(Some(why)),
    };
    if !old_node.pods.is_empty()
        && let Some(why) = node_pool_blocker(options, claim, pools)
    {
        return Ok(Some(why));
    }

    let namespaces = old_node.pods.iter().filter_map(ResourceExt::namespace).collect();
    let namespace_pods = pods::in_namespaces(client, &namespaces).await?;
    if let Some(why) = controller_blocker(client, &old_node.pods, &namespace_pods).await {
        return Ok(Some(why));
    }

    // Refuse a node with the only ready replica of an app before the drain starts. Otherwise the drain would evict the
    // other pods, and then wait in vain for a second replica.
    let last = last_ready_replica(
        &evictable,
        &pods::to_cluster_facts(&namespace_pods),
        &drain_settings(),
        MOTIVE,
        now(),
    );
    Ok(last.map(|pod| format!("{pod} is the only ready replica of its app")))
}

/// The reason if the node has an annotation that protects it.
fn annotation_blocker(options: &Handover, old_node: &OldNode) -> Option<String> {
    let mut keys = vec![OSTLER_DO_NOT_DISRUPT];
    keys.extend(SCALE_DOWN_DISABLED.iter().copied());
    // Karpenter's annotation does not count on Ostler's nodes, which all have it to keep Karpenter from disrupting
    // them.
    if !options.is_to_karpenter {
        keys.push(DO_NOT_DISRUPT);
    }

    let annotations = old_node.node.as_ref()?.annotations();
    let key = keys.into_iter().find(|key| annotations.get(*key).is_some_and(|value| value == "true"))?;
    Some(format!("its node has the annotation {key}"))
}

/// The reason if the claim's NodePool forbids consolidation, and `--all` does not override that.
fn node_pool_blocker(options: &Handover, claim: &DynamicObject, pools: &[Value]) -> Option<String> {
    let pool_name = claim.labels().get(if options.is_to_karpenter { CONVERTED_FROM } else { NODE_POOL })?;
    let pool = pools.iter().find(|pool| name(pool) == pool_name)?;
    let is_protected = node_pool::keeps_empty_nodes(pool) || node_pool::keeps_nodes_with_pods(pool);
    (is_protected && !options.all).then(|| {
        format!(
            "NodePool {pool_name} does not let pods be moved; --all moves them, within their disruption budgets"
        )
    })
}

/// Converts the pods to the input of `ostler_drain`, if all of them may be evicted. The error explains the first pod
/// that must stay.
pub(super) async fn evictable(
    client: &Client,
    options: &Handover,
    pods: &[Pod],
) -> Result<Vec<DrainPod>, String> {
    let mut evictable = Vec::new();
    for pod in pods {
        evictable.extend(evictable_pod(client, pod, options.is_to_karpenter).await?);
    }
    Ok(evictable)
}

/// Like [`evictable`] for one pod. `None` if the pod has terminated.
async fn evictable_pod(
    client: &Client,
    pod: &Pod,
    is_to_karpenter: bool,
) -> Result<Option<DrainPod>, String> {
    // Ostler's own pods are annotated so that it does not evict itself. A handover may evict them, because another
    // replica keeps scaling meanwhile.
    let mut pod = pod.clone();
    if !is_to_karpenter && is_ostler(&pod) {
        pod.annotations_mut().remove(OSTLER_DO_NOT_DISRUPT);
    }
    let name = full_name(&pod);
    let facts = pods::facts(&pod).map_err(|why| format!("pod {name} cannot be read: {why}"))?;
    let Some(facts) = facts else { return Ok(None) };

    // A surge starts an extra replica before a pod is evicted, and `facts.surge` is set if the pod requires one. Only
    // the daemon can surge, so a ready pod with that requirement is evicted only if it has other replicas.
    let mut surge = None;
    if facts.surge.is_some() && facts.is_ready {
        let has_other_replicas =
            pods::replicas(client, &pod).await.is_some_and(|replicas| replicas.desired > 1);
        if !has_other_replicas {
            surge = Some(Surge::Impossible);
        }
    }
    let drain_pod = facts.to_drain_pod(surge);

    if !is_terminating(&pod)
        && let Some(why) = handover_blocker(&pod, &drain_pod, is_to_karpenter)
    {
        return Err(format!("pod {name} {why}"));
    }
    let must_be_empty = false;
    match drain_settings().reason_not_to_drain(&drain_pod, MOTIVE, must_be_empty, now()) {
        None => Ok(Some(drain_pod)),
        // For a pod of a PodGroup, the group is a more helpful reason than the general one.
        Some(_) if drain_pod.spec.pod_group.is_some() && drain_pod.pod.eviction.on_completion => {
            Err(format!("pod {name} belongs to a PodGroup, whose other pods would probably restart with it"))
        }
        Some(why) => Err(why),
    }
}

/// Whether a pod annotation of any autoscaler restricts evictions. A time limit or a disruption window counts even if
/// it would allow an eviction now.
fn restricts_eviction(key: &str, value: &str) -> bool {
    match key.split_once('/') {
        Some((prefix, name)) if ANNOTATION_PREFIXES.contains(&prefix) => match name {
            "do-not-disrupt" => value != "false",
            "safe-to-evict" => value != "true",
            name => name == "disruption-window",
        },
        _ => false,
    }
}

/// Why a handover does not evict a pod that a normal drain might, as a phrase that follows the pod's name.
fn handover_blocker(pod: &Pod, drain_pod: &DrainPod, is_to_karpenter: bool) -> Option<&'static str> {
    if pod.annotations().iter().any(|(key, value)| restricts_eviction(key, value)) {
        return Some("has an annotation that restricts evictions");
    }

    // A handover waits for each pod's replacement, so `safe-to-evict` does not help a pod that may get none.
    let Some(owner) = controller(pod) else { return Some("has no controller that would create it again") };
    if owner.kind == "Job" {
        return Some("belongs to a Job that has not finished");
    }
    if drain_pod.pod.eviction.runs_once {
        return Some("runs only once, because its restartPolicy is not Always");
    }

    if !is_to_karpenter && pod.annotations().contains_key("ostler.dev/no-scale-up") {
        return Some("would get no node, because it has the annotation ostler.dev/no-scale-up");
    }
    None
}

/// The reason if a controller already misses pods and so may not recreate an evicted one, or if a pod is the only ready
/// Ostler. `namespace_pods` are all pods in the namespaces of `pods`.
async fn controller_blocker(client: &Client, pods: &[Pod], namespace_pods: &[Pod]) -> Option<String> {
    for pod in pods::one_per_controller(pods) {
        if let Some(Replicas { desired, created }) = pods::replicas(client, pod).await
            && created < desired
        {
            let owner = controller_name(pod);
            let pod = full_name(pod);
            return Some(format!(
                "{owner} has only {created} of its {desired} pods, so it may not create pod {pod} again"
            ));
        }
        if is_ostler(pod) && !pods::has_ready_sibling(pod, namespace_pods) {
            return Some(format!(
                "pod {} is the only Ostler that is ready, so nobody would launch a node for it. Run two replicas, or move it yourself",
                full_name(pod)
            ));
        }
    }
    None
}
