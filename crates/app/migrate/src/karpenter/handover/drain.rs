//! Evicts the pods of some nodes, and waits until their controllers have replaced them.

use super::old::{Old, cordon};
use super::pods::{self, are_siblings, controller_name, full_name, is_leaving, is_ostler, is_ready};
use super::{Handover, POLL, blocker, failed};
use k8s_openapi::api::core::v1::Pod;
use kube::api::Api;
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, evict, status};
use std::time::Instant;

/// How a drain ended.
pub(super) enum Drain {
    Done,
    /// A pod stays, but all evicted pods run. Other nodes can be tried.
    Refused(String),
    Failed(String),
}

pub(super) async fn drain(client: &Client, options: &Handover, batch: &[Old]) -> Result<Drain, KubeError> {
    cordon(client, batch, true).await?;
    // Pods may have arrived since the nodes were chosen.
    let mut moving = Vec::new();
    for node in batch.iter().filter_map(Old::name) {
        moving.extend(pods::on_node(client, &node).await?);
    }
    if let Err(why) = blocker::evictable(client, options, &moving).await {
        return Ok(Drain::Refused(why));
    }
    let before = pods::siblings(client, &moving).await?;
    let deadline = Instant::now() + options.timeout;
    let mut now = before.clone();
    loop {
        let is_moving = |pod: &&Pod| moving.iter().any(|old| old.uid() == pod.uid());
        let staying: Vec<&Pod> = now.iter().filter(is_moving).collect();
        let missing = missing(client, options, &moving, (&before, &now)).await;
        match (missing, staying.first()) {
            (None, None) => return Ok(Drain::Done),
            _ if Instant::now() < deadline => {}
            (Some(why), _) => return Ok(Drain::Failed(why)),
            (None, Some(pod)) => {
                let why = format!("pod {} did not leave in time; see its disruption budget", full_name(pod));
                return Ok(Drain::Refused(why));
            }
        }
        evict_all(client, &staying, &now).await?;
        tokio::time::sleep(POLL).await;
        now = pods::siblings(client, &moving).await?;
    }
}

/// Ostler's own pods go one at a time, and only while another one can launch nodes.
async fn evict_all(client: &Client, staying: &[&Pod], siblings: &[Pod]) -> Result<(), KubeError> {
    let due = || staying.iter().filter(|pod| !is_leaving(pod));
    let ostler = due().find(|pod| is_ostler(pod) && pods::has_stand_in(pod, siblings));
    for pod in due().filter(|pod| !is_ostler(pod)).chain(ostler) {
        let pods: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
        match evict(&pods, &pod.name_any(), &pod.uid().unwrap_or_default()).await {
            // The pod is gone (404, 409), its disruption budget allows nothing (429), or it has two budgets (500).
            Err(error) if matches!(status(&error), Some(404 | 409 | 429 | 500)) => {}
            answer => answer.map_err(failed("evict a pod"))?,
        }
    }
    Ok(())
}

/// What is not back yet. A controller must have as many pods as before and as many ready ones, unless it has been scaled down.
async fn missing(
    client: &Client,
    options: &Handover,
    moving: &[Pod],
    (before, now): (&[Pod], &[Pod]),
) -> Option<String> {
    for example in pods::examples(moving) {
        let count = |pods: &[Pod], counts: fn(&Pod) -> bool| {
            pods.iter().filter(|pod| are_siblings(example, pod) && counts(pod)).count() as u64
        };
        let lacks =
            |counts: fn(&Pod) -> bool, most: u64| count(now, counts) < count(before, counts).min(most);
        let exists = |pod: &Pod| !is_leaving(pod);
        if !lacks(exists, u64::MAX) && !lacks(is_ready, u64::MAX) {
            continue;
        }
        let most = pods::replicas(client, example).await.map_or(u64::MAX, |replicas| replicas.wanted);
        let owner = controller_name(example);
        if lacks(exists, most) {
            return Some(format!(
                "{owner} has not created its evicted pods again. Its events may name a quota or an admission policy"
            ));
        }
        if lacks(is_ready, most) {
            let unready =
                now.iter().filter(|pod| are_siblings(example, pod) && exists(pod) && !is_ready(pod));
            let pod = full_name(unready.max_by_key(|pod| pod.creation_timestamp()).unwrap_or(example));
            let advice = if options.is_back {
                "its events and Karpenter's log".to_owned()
            } else {
                format!("its events and `ostler explain {pod}`")
            };
            return Some(format!("pod {pod} of {owner} is not ready in time; see {advice}"));
        }
    }
    None
}
