//! Reasons to leave a node alone that do not depend on the new autoscaler.
//!
//! A pod must pass [the gate](ostler_model::kube::Pod::eviction_blocker), as in any drain by choice, and also the further
//! conditions of a handover.

use super::Handover;
use super::old::Old;
use super::pods::{self, Replicas, controller, controller_name, full_name, is_leaving, is_ostler};
use k8s_openapi::api::core::v1::Pod;
use kube::api::DynamicObject;
use kube::{Client, ResourceExt};
use ostler_drain::{DrainPod, Settings, last_ready_replica};
use ostler_kube_client::fields::name;
use ostler_kube_client::{KubeError, now};
use ostler_model::Motive;
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{CONVERTED_FROM, DrainRules, NODE_POOL};
use ostler_provider_nodeclaims::claim::DO_NOT_DISRUPT;
use ostler_provider_nodeclaims::node_pool;
use ostler_workload_kubernetes::map::SCALE_DOWN_DISABLED;
use serde_json::Value;

/// The prefixes of the annotations that restrict evictions.
const PREFIXES: [&str; 3] = ["ostler.dev", "karpenter.sh", "cluster-autoscaler.kubernetes.io"];
pub(super) const OUR_HOLD: &str = "ostler.dev/do-not-disrupt";

/// Nobody forces a handover, and it cannot ask a Ray worker to leave. So it disturbs no more than a drain that saves money.
pub(super) const MOTIVE: Motive = Motive::Saving;

/// Ostler's default rules, except that pods with local storage move. They do under Karpenter, and in a converted configuration.
pub(super) fn drain_settings() -> Settings {
    let defaults = Settings::default();
    Settings { rules: DrainRules { evict_local_storage: true, ..defaults.rules }, ..defaults }
}

pub(super) async fn of_node(
    client: &Client,
    options: &Handover,
    old: &Old,
    claim: &DynamicObject,
    pools: &[Value],
) -> Result<Option<String>, KubeError> {
    if let Some(why) = annotated(options, old) {
        return Ok(Some(why));
    }
    let evictable = match evictable(client, options, &old.pods).await {
        Ok(evictable) => evictable,
        Err(why) => return Ok(Some(why)),
    };
    if !old.pods.is_empty()
        && let Some(why) = of_pool(options, claim, pools)
    {
        return Ok(Some(why));
    }

    let namespaces = old.pods.iter().filter_map(ResourceExt::namespace).collect();
    let neighbours = pods::in_namespaces(client, &namespaces).await?;
    if let Some(why) = of_controllers(client, &old.pods, &neighbours).await {
        return Ok(Some(why));
    }

    // The drain would wait for another replica in vain, after it has evicted the node's other pods.
    let last =
        last_ready_replica(&evictable, &pods::as_cluster(&neighbours), &drain_settings(), MOTIVE, now());
    Ok(last.map(|pod| format!("{pod} is the only ready replica of its app")))
}

fn annotated(options: &Handover, old: &Old) -> Option<String> {
    // Ostler's nodes all have Karpenter's annotation, which only keeps Karpenter away.
    let mut holds = [OUR_HOLD]
        .into_iter()
        .chain(SCALE_DOWN_DISABLED.iter().copied())
        .chain((!options.is_back).then_some(DO_NOT_DISRUPT));
    let annotations = old.node.as_ref()?.annotations();
    let key = holds.find(|key| annotations.get(*key).is_some_and(|value| value == "true"))?;
    Some(format!("its node has the annotation {key}"))
}

fn of_pool(options: &Handover, claim: &DynamicObject, pools: &[Value]) -> Option<String> {
    let own = claim.labels().get(if options.is_back { CONVERTED_FROM } else { NODE_POOL })?;
    let pool = pools.iter().find(|pool| name(pool) == own)?;
    let is_protected = node_pool::keeps_nodes(pool)
        || node_pool::forbids(pool, "Underutilized")
        || pool["spec"]["disruption"]["consolidationPolicy"] == "WhenEmpty";
    (is_protected && !options.all).then(|| {
        format!(
            "NodePool {own} does not let pods be moved; --all moves them, within their disruption budgets"
        )
    })
}

/// The pods as a drain sees them, if all of them may be evicted. The error names the first one that must stay.
pub(super) async fn evictable(
    client: &Client,
    options: &Handover,
    pods: &[Pod],
) -> Result<Vec<DrainPod>, String> {
    let mut evictable = Vec::new();
    for pod in pods {
        evictable.extend(evictable_pod(client, pod, options.is_back).await?);
    }
    Ok(evictable)
}

/// `None` if the pod has ended.
async fn evictable_pod(client: &Client, pod: &Pod, is_back: bool) -> Result<Option<DrainPod>, String> {
    // Ostler's annotation on its own pods keeps it from evicting itself. Here, another replica does its work meanwhile.
    let mut pod = pod.clone();
    if !is_back && is_ostler(&pod) {
        pod.annotations_mut().remove(OUR_HOLD);
    }
    let name = full_name(&pod);
    let facts = pods::facts(&pod).map_err(|why| format!("pod {name} cannot be read: {why}"))?;
    let Some(facts) = facts else { return Ok(None) };

    // A handover starts no successor ahead, so a pod that asks for one moves only if it has other replicas.
    let mut surge = None;
    if facts.surge.is_some() && facts.is_ready {
        let has_others = pods::replicas(client, &pod).await.is_some_and(|replicas| replicas.wanted > 1);
        surge = (!has_others).then_some(Surge::Impossible);
    }
    let mapped = facts.for_a_drain(surge);

    if !is_leaving(&pod)
        && let Some(why) = further_condition(&pod, &mapped, is_back)
    {
        return Err(format!("pod {name} {why}"));
    }
    match drain_settings().objection(&mapped, MOTIVE, false, now()) {
        None => Ok(Some(mapped)),
        Some(_) if mapped.spec.group.is_some() && mapped.pod.eviction.on_completion => {
            Err(format!("pod {name} belongs to a PodGroup, whose other pods would probably restart with it"))
        }
        Some(why) => Err(why),
    }
}

/// Why a handover leaves a pod alone even if the gate allows its eviction.
fn further_condition(pod: &Pod, mapped: &DrainPod, is_back: bool) -> Option<&'static str> {
    // The annotations of all autoscalers count, and so does a time limit or a window that would allow an eviction now.
    let restricts = |(key, value): (&String, &String)| match key.split_once('/') {
        Some((prefix, name)) if PREFIXES.contains(&prefix) => match name {
            "do-not-disrupt" => value != "false",
            "safe-to-evict" => value != "true",
            name => name == "disruption-window",
        },
        _ => false,
    };
    if pod.annotations().iter().any(restricts) {
        return Some("has an annotation that restricts evictions");
    }

    // A handover waits for each pod's replacement, so `safe-to-evict` does not help a pod that may get none.
    let Some(owner) = controller(pod) else { return Some("has no controller that would create it again") };
    if owner.kind == "Job" {
        return Some("belongs to a Job that has not finished");
    }
    if mapped.pod.eviction.runs_once {
        return Some("runs only once, because its restartPolicy is not Always");
    }

    if !is_back && pod.annotations().contains_key("ostler.dev/no-scale-up") {
        return Some("would get no node, because it has the annotation ostler.dev/no-scale-up");
    }
    None
}

/// The first pod that would not be back, to judge by the other pods of its controller. `neighbours` includes those.
async fn of_controllers(client: &Client, pods: &[Pod], neighbours: &[Pod]) -> Option<String> {
    for pod in pods::examples(pods) {
        if let Some(Replicas { wanted, created }) = pods::replicas(client, pod).await
            && created < wanted
        {
            let (owner, pod) = (controller_name(pod), full_name(pod));
            return Some(format!(
                "{owner} has only {created} of its {wanted} pods, so it may not create pod {pod} again"
            ));
        }
        if is_ostler(pod) && !pods::has_stand_in(pod, neighbours) {
            return Some(format!(
                "pod {} is the only Ostler that is ready, so nobody would launch a node for it. Run two replicas, or move it yourself",
                full_name(pod)
            ));
        }
    }
    None
}
