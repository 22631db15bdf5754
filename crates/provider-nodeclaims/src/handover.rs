//! Moves a cluster from Karpenter's NodePools to Ostler, or back. Whoever takes over launches nodes for the pods that are evicted here.
//!
//! A NodeClaim is deleted only when its pods run elsewhere. Until then its node is only cordoned, so every failure can be undone.

use crate::claim::{DO_NOT_DISRUPT, NODE_POOL, POOL, kind};
use crate::init::NODE_POOL_LABEL;
use crate::node_pool;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, DeleteParams, DynamicObject, EvictParams, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::convert::name;
use ostler_kube_client::{Connection, KubeError, status};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_secs(1);
const NEEDS: &str = "the permissions for `ostler handover` in docs/providers/karpenter.md";
/// The prefixes of the annotations `do-not-disrupt` and `safe-to-evict`.
const PREFIXES: [&str; 3] = ["ostler.dev", "karpenter.sh", "cluster-autoscaler.kubernetes.io"];

/// What to do.
#[derive(Debug, Clone, Copy)]
pub struct Handover {
    /// From Ostler to Karpenter, instead of the other way.
    pub is_back: bool,
    /// Change only the NodePools.
    pub keep_nodes: bool,
    /// Also drain the nodes of NodePools that forbid consolidation.
    pub all: bool,
    /// Nodes that are drained at the same time.
    pub parallel: usize,
    /// How long their pods may take to run elsewhere.
    pub timeout: Duration,
}

/// How far it came.
#[derive(Debug, Default)]
pub struct Outcome {
    /// Nodes that are gone.
    pub retired: usize,
    /// The NodeClaims that are left, each with the reason.
    pub left: BTreeMap<String, String>,
    /// Why it did not try all of them.
    pub stopped: Option<String>,
}

/// How a drain ended.
enum Drain {
    Done,
    /// An eviction is refused, but all evicted pods run. Other nodes can be tried.
    Refused(String),
    Failed(String),
}

/// A node that is about to be drained.
struct Old {
    claim: String,
    node: Option<Node>,
    pods: Vec<Pod>,
}

fn failed(what: &str) -> impl Fn(kube::Error) -> KubeError {
    move |error| KubeError::new(what, &error, NEEDS)
}

impl Handover {
    /// Stops or restores the NodePools, and then retires the other side's nodes. Repeating it continues where it was.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn run(
        &self,
        connection: &Connection,
        say: &dyn Fn(&str),
        interrupt: impl Future<Output = ()>,
    ) -> Result<Outcome, KubeError> {
        let client = connection.client()?;
        let pools = crate::init::node_pools(connection).await?;
        if self.is_back && pools.is_empty() {
            return Ok(Outcome {
                stopped: Some("there is no NodePool that could take over".to_owned()),
                ..Outcome::default()
            });
        }
        self.switch(&client, &pools, say).await?;
        let claims: Api<DynamicObject> = Api::all_with(client.clone(), &kind());
        let (mut outcome, mut deleted) = (Outcome::default(), BTreeSet::new());
        let mut interrupt = std::pin::pin!(interrupt);
        let first = self.old_claims(&claims).await?;
        while !self.keep_nodes && outcome.stopped.is_none() {
            let all = self.old_claims(&claims).await?;
            if self.is_back && all.keys().any(|claim| !first.contains_key(claim)) {
                outcome.stopped = Some("Ostler is still launching nodes; stop it first".to_owned());
                break;
            }
            let mut batch = Vec::new();
            for (name, claim) in all.iter().filter(|(name, _)| !deleted.contains(*name)) {
                if batch.len() < self.parallel && !outcome.left.contains_key(name) {
                    let old = Old::of(&client, claim).await?;
                    match self.blocker(&old, claim, &pools) {
                        Some(why) => drop(outcome.left.insert(name.clone(), why)),
                        None => batch.push(old),
                    }
                }
            }
            if batch.is_empty() {
                break;
            }
            batch
                .iter()
                .for_each(|old| say(&format!("draining {}, which has {} pods", old.claim, old.pods.len())));
            let drained = tokio::select! {
                drained = self.drain(&client, &batch) => drained,
                () = &mut interrupt => Ok(Drain::Failed("interrupted".to_owned())),
            };
            if !matches!(drained, Ok(Drain::Done)) {
                cordon(&client, &batch, false).await?;
            }
            match drained? {
                Drain::Done => {
                    for old in batch {
                        let gone = claims.delete(&old.claim, &DeleteParams::default()).await.map(drop);
                        unless_gone(gone).map_err(failed("delete a NodeClaim"))?;
                        deleted.insert(old.claim);
                    }
                }
                Drain::Refused(why) => {
                    outcome.left.extend(batch.into_iter().map(|old| (old.claim, why.clone())))
                }
                Drain::Failed(why) => outcome.stopped = Some(why),
            }
        }
        let deadline = Instant::now() + self.timeout;
        let mut remaining = self.old_claims(&claims).await?;
        while outcome.stopped.is_none()
            && Instant::now() < deadline
            && remaining.keys().any(|claim| deleted.contains(claim))
        {
            tokio::select! {
                () = tokio::time::sleep(POLL) => {}
                () = &mut interrupt => break,
            }
            remaining = self.old_claims(&claims).await?;
        }
        outcome.retired = deleted.iter().filter(|claim| !remaining.contains_key(*claim)).count();
        let mut reason = |claim: &String| {
            let otherwise =
                if deleted.contains(claim) { "Karpenter is still deleting it" } else { "not drained" };
            outcome.left.remove(claim).unwrap_or_else(|| otherwise.to_owned())
        };
        outcome.left = remaining.keys().map(|claim| (claim.clone(), reason(claim))).collect();
        Ok(outcome)
    }

    async fn switch(&self, client: &Client, pools: &[Value], say: &dyn Fn(&str)) -> Result<(), KubeError> {
        for pool in pools {
            let patch = if self.is_back { node_pool::restore(pool) } else { Some(node_pool::stop(pool)) };
            let (name, Some(patch)) = (name(pool), patch) else { continue };
            let patched = node_pool::api(client.clone())
                .patch(name, &PatchParams::default(), &Patch::Merge(patch))
                .await;
            patched.map_err(failed(&format!("change NodePool {name}")))?;
            let lost = if node_pool::budgets(pool).is_none() {
                "; its own budgets were not saved, so set them again"
            } else {
                ""
            };
            say(&format!("NodePool {name} is {}{lost}", if self.is_back { "restored" } else { "stopped" }));
        }
        Ok(())
    }

    /// The claims of the side that hands over, by name.
    async fn old_claims(
        &self,
        claims: &Api<DynamicObject>,
    ) -> Result<BTreeMap<String, DynamicObject>, KubeError> {
        let selector = if self.is_back { POOL.to_owned() } else { format!("{NODE_POOL},!{POOL}") };
        let listed = claims
            .list(&ListParams::default().labels(&selector))
            .await
            .map_err(failed("list the NodeClaims"))?;
        Ok(listed.into_iter().map(|claim| (claim.name_any(), claim)).collect())
    }

    /// Why a node is not drained.
    fn blocker(&self, old: &Old, claim: &DynamicObject, pools: &[Value]) -> Option<String> {
        // Ostler's nodes all have Karpenter's annotation, which only keeps Karpenter away.
        let mut holds = ["ostler.dev/do-not-disrupt", "cluster-autoscaler.kubernetes.io/scale-down-disabled"]
            .into_iter()
            .chain((!self.is_back).then_some(DO_NOT_DISRUPT));
        let annotations = old.node.as_ref()?.annotations();
        if let Some(key) = holds.find(|key| annotations.get(*key).is_some_and(|value| value == "true")) {
            return Some(format!("its node has the annotation {key}"));
        }
        if let Some(why) =
            old.pods.iter().find_map(|pod| Some(format!("pod {} {}", full_name(pod), must_stay(pod)?)))
        {
            return Some(why);
        }
        let own = claim.labels().get(if self.is_back { NODE_POOL_LABEL } else { NODE_POOL })?;
        let pool = pools.iter().find(|pool| name(pool) == own)?;
        let is_protected = node_pool::keeps_nodes(pool)
            || node_pool::forbids(pool, "Underutilized")
            || pool["spec"]["disruption"]["consolidationPolicy"] == "WhenEmpty";
        (is_protected && !self.all && !old.pods.is_empty()).then(|| {
            format!(
                "NodePool {own} does not let pods be moved; --all moves them, within their disruption budgets"
            )
        })
    }

    /// Evicts the pods, and waits until their controllers have replaced them.
    async fn drain(&self, client: &Client, batch: &[Old]) -> Result<Drain, KubeError> {
        cordon(client, batch, true).await?;
        let evicted: Vec<&Pod> = batch.iter().flat_map(|old| &old.pods).collect();
        let before = siblings(client, &evicted).await?;
        let known: BTreeSet<_> = before.iter().map(ResourceExt::uid).collect();
        let (deadline, mut was_done) = (Instant::now() + self.timeout, evicted.is_empty());
        loop {
            let now = siblings(client, &evicted).await?;
            let staying: Vec<&Pod> =
                now.iter().filter(|pod| evicted.iter().any(|old| old.uid() == pod.uid())).collect();
            for pod in staying.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
                let pods: Api<Pod> = Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
                // A disruption budget answers 429, and two budgets for one pod 500.
                let answer = pods.evict(&pod.name_any(), &EvictParams::default()).await.map(drop);
                let answer = answer.or_else(|error| {
                    if matches!(status(&error), Some(429 | 500)) { Ok(()) } else { Err(error) }
                });
                unless_gone(answer).map_err(failed("evict a pod"))?;
            }
            let ready = |pods: &[Pod], like: &Pod| {
                pods.iter().filter(|pod| controller(pod) == controller(like) && is_ready(pod)).count()
            };
            let waiting = now.iter().find(|pod| {
                !known.contains(&pod.uid()) && !is_ready(pod) && ready(&now, pod) < ready(&before, pod)
            });
            // A controller needs a moment to create the next pod, so this must hold twice in a row.
            let is_done = staying.is_empty() && waiting.is_none();
            if is_done && was_done {
                return Ok(Drain::Done);
            }
            match (waiting, staying.first()) {
                _ if Instant::now() < deadline => {}
                (Some(pod), _) => {
                    let other = if self.is_back {
                        "Karpenter launch a node for it"
                    } else {
                        "Ostler run without --shadow, and has it a pool for it"
                    };
                    return Ok(Drain::Failed(format!(
                        "pod {} is not ready in time. Does {other}?",
                        full_name(pod)
                    )));
                }
                (None, Some(pod)) => {
                    return Ok(Drain::Refused(format!(
                        "pod {} did not leave in time; see its disruption budget",
                        full_name(pod)
                    )));
                }
                (None, None) => {}
            }
            was_done = is_done;
            tokio::time::sleep(POLL).await;
        }
    }
}

impl Old {
    async fn of(client: &Client, claim: &DynamicObject) -> Result<Self, KubeError> {
        let mut old = Self { claim: claim.name_any(), node: None, pods: Vec::new() };
        let Some(name) = claim.data["status"]["nodeName"].as_str() else { return Ok(old) };
        old.node = Api::all(client.clone()).get_opt(name).await.map_err(failed("read a node"))?;
        let here = ListParams::default()
            .fields(&format!("spec.nodeName={name},status.phase!=Succeeded,status.phase!=Failed"));
        old.pods = Api::all(client.clone()).list(&here).await.map_err(failed("list pods"))?.items;
        old.pods.retain(|pod| {
            pod.metadata.deletion_timestamp.is_none()
                && !matches!(controller(pod), Some(("DaemonSet" | "Node", _)))
        });
        Ok(old)
    }
}

/// Cordons or uncordons the nodes that someone else had not cordoned before.
async fn cordon(client: &Client, batch: &[Old], is_on: bool) -> Result<(), KubeError> {
    let (nodes, patch): (Api<Node>, _) =
        (Api::all(client.clone()), Patch::Merge(json!({"spec": {"unschedulable": is_on}})));
    let was_open = |node: &&Node| node.spec.as_ref().is_none_or(|spec| spec.unschedulable != Some(true));
    for node in batch.iter().filter_map(|old| old.node.as_ref()).filter(was_open) {
        let patched = nodes.patch(&node.name_any(), &PatchParams::default(), &patch).await.map(drop);
        unless_gone(patched).map_err(failed(&format!(
            "{} node {}",
            if is_on { "cordon" } else { "uncordon" },
            node.name_any()
        )))?;
    }
    Ok(())
}

/// All pods that have the same controller as one of these.
async fn siblings(client: &Client, pods: &[&Pod]) -> Result<Vec<Pod>, KubeError> {
    let controllers: BTreeSet<_> = pods.iter().map(|pod| controller(pod)).collect();
    let mut found = Vec::new();
    for namespace in pods.iter().filter_map(|pod| pod.namespace()).collect::<BTreeSet<_>>() {
        let all = Api::<Pod>::namespaced(client.clone(), &namespace).list(&ListParams::default()).await;
        found.extend(
            all.map_err(failed("list pods"))?
                .into_iter()
                .filter(|pod| controllers.contains(&controller(pod))),
        );
    }
    Ok(found)
}

fn unless_gone(result: Result<(), kube::Error>) -> Result<(), kube::Error> {
    result.or_else(|error| if status(&error) == Some(404) { Ok(()) } else { Err(error) })
}

/// Its kind and its id.
fn controller(pod: &Pod) -> Option<(&str, &str)> {
    let owner = pod.owner_references().iter().find(|owner| owner.controller == Some(true))?;
    Some((&owner.kind, &owner.uid))
}

/// Why an eviction would lose it, or is forbidden.
fn must_stay(pod: &Pod) -> Option<&'static str> {
    let has = |name: &str, is_it: fn(&str) -> bool| {
        PREFIXES
            .iter()
            .filter_map(|prefix| pod.annotations().get(&format!("{prefix}/{name}")))
            .any(|value| is_it(value))
    };
    match controller(pod) {
        _ if has("do-not-disrupt", |value| value != "false")
            || has("safe-to-evict", |value| value != "true")
            || has("disruption-window", |_| true) =>
        {
            Some("has an annotation that restricts evictions")
        }
        None => Some("has no controller that would create it again"),
        Some(("Job", _)) => Some("belongs to a Job that has not finished"),
        Some(_) => None,
    }
}

fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    pod.metadata.deletion_timestamp.is_none()
        && conditions.any(|one| one.type_ == "Ready" && one.status == "True")
}

fn full_name(pod: &Pod) -> String {
    format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())
}
