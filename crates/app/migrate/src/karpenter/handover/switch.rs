//! Stops or restores some NodePools, and checks that each has exactly one autoscaler afterwards.

use super::POLL;
use crate::common::handover::{Coverage, Halt, Ostler, failed, section};
use crate::karpenter::handover::stop;
use kube::api::DynamicObject;
use kube::{Client, ResourceExt};
use ostler_kube_client::KubeError;
use ostler_kube_client::fields::name;
use ostler_model::kube::{CONVERTED_FROM, HandoverVerdict, NODE_POOL};
use ostler_provider_nodeclaims::node_pool;
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Names of NodePools.
pub type Names = BTreeSet<String>;
/// What does not have exactly one autoscaler, such as `nodepool/general`, each with the reason.
pub(super) type Problems = BTreeMap<String, String>;

/// What [`restore`] has done.
#[derive(Default)]
pub(super) struct Restored {
    /// The merge patch of each NodePool that was changed.
    pub(super) patches: BTreeMap<String, Value>,
    /// The NodePools whose saved budgets are lost.
    pub(super) without_budgets: Names,
    /// The first write that has failed. The other NodePools were restored nevertheless.
    pub(super) failure: Option<KubeError>,
}

pub(super) async fn read(client: &Client) -> Result<NodePools, KubeError> {
    NodePools::read(client).await.map_err(failed("list the NodePools"))
}

/// The NodePools with these names, or all if there are no names.
pub(super) fn choose(pools: &NodePools, names: &Names) -> Result<Names, Halt> {
    let existing = pools.names(|_| true);
    if let Some(unknown) = names.difference(&existing).next() {
        let others =
            if existing.is_empty() { "none".to_owned() } else { Vec::from_iter(existing.clone()).join(", ") };
        return Err(Halt::Refused(format!("there is no NodePool {unknown:?}. The cluster has {others}")));
    }
    Ok(if names.is_empty() { existing } else { names.clone() })
}

/// The NodePool that a claim belongs to, or would belong to under Karpenter.
pub(super) fn origin_of(claim: &DynamicObject) -> &str {
    let labels = [NODE_POOL, CONVERTED_FROM].into_iter().filter_map(|key| claim.labels().get(key));
    let offering = claim.annotations().get(ostler_provider::tags::POOL);
    let own_pool = offering.and_then(|offering| offering.split('/').next());
    labels.map(String::as_str).chain(own_pool).find(|name| !name.is_empty()).unwrap_or_default()
}

/// Returns the lines about GitOps. The NodePools are read anew, because someone may have edited them while the command waited.
pub(super) async fn stop(client: &Client, chosen: &Names) -> Result<Vec<String>, KubeError> {
    let mut patches = BTreeMap::new();
    for pool in read(client).await?.among(chosen) {
        stop::stop(client, pool).await?;
        patches.insert(name(pool).to_owned(), node_pool::patch_for_git(pool));
    }
    Ok(patch_section("If GitOps manages the NodePools, add this to their manifests", &patches))
}

/// Restores as much of each NodePool as is known. [`karpenters_problems`] reports the rest.
pub(super) async fn restore(client: &Client, chosen: &Names) -> Result<Restored, KubeError> {
    let mut restored = Restored::default();
    for pool in read(client).await?.among(chosen) {
        if node_pool::has_lost_budgets(pool) {
            restored.without_budgets.insert(name(pool).to_owned());
        }
        let Ok(Some(patch)) = stop::reverse_patch(pool) else { continue };
        match stop::restore(client, pool, patch.clone()).await {
            Ok(()) => drop(restored.patches.insert(name(pool).to_owned(), patch)),
            Err(error) => restored.failure = restored.failure.or(Some(error)),
        }
    }
    Ok(restored)
}

impl Restored {
    pub(super) fn advice(&self) -> Vec<String> {
        let title =
            "If GitOps manages the NodePools, its next sync stops them again. Apply this to their manifests";
        patch_section(title, &self.patches)
    }
}

fn patch_section(title: &str, patches: &BTreeMap<String, Value>) -> Vec<String> {
    section(title, patches.iter().map(|(name, patch)| format!("{name}: {patch}")))
}

pub(super) fn problem(node_pool: &str, why: impl Into<String>) -> (String, String) {
    (format!("nodepool/{node_pool}"), why.into())
}

/// Why Ostler is not the one autoscaler of these NodePools. It notices within seconds that they are stopped.
pub(super) async fn ostlers_problems(ostler: &Ostler, chosen: &Names) -> Result<Problems, KubeError> {
    let reply = ostler.ask_until(|coverage| coverage.suspended.is_disjoint(chosen)).await?;
    let why_not = |pool: &Value| {
        if !node_pool::is_stopped(pool) {
            return Some("something has started it again, so Karpenter scales it too".to_owned());
        }
        if let HandoverVerdict::Held(why) = reply.verdict() {
            return Some(why);
        }

        let Coverage { node_pools, suspended, .. } = reply.coverage()?;
        if !node_pools.contains(name(pool)) {
            return Some(NO_POOL.to_owned());
        }
        suspended
            .contains(name(pool))
            .then(|| "Ostler launches nothing for it; see `ostler status`".to_owned())
    };

    let pools = read(ostler.client()).await?;
    Ok(pools.among(chosen).filter_map(|pool| Some(problem(name(pool), why_not(pool)?))).collect())
}

pub(super) const NO_POOL: &str = "it is stopped, and Ostler has no pool for it";

/// Why Karpenter does not fully scale these NodePools.
pub(super) async fn karpenters_problems(
    client: &Client,
    chosen: &Names,
    restored: &Restored,
    patience: Duration,
) -> Result<Problems, KubeError> {
    let pools = once_noticed(client, chosen, patience).await?;
    let why_not = |pool: &Value| {
        if let Err(why) = stop::reverse_patch(pool) {
            return Some(format!("it is not restored, because {why}, or set them in its spec"));
        }
        if let Err(why) = node_pool::budgets(pool) {
            return Some(format!(
                "only its limits are restored, and Karpenter removes none of its nodes, because {why}, or set them in its spec"
            ));
        }
        if node_pool::launches_nothing(pool) {
            return Some("its limit is 0, so Karpenter launches no nodes. Raise it, also in Git".to_owned());
        }
        if is_unnoticed(pool) {
            return Some("Karpenter has not noticed its last change. Is Karpenter running?".to_owned());
        }
        (restored.patches.contains_key(name(pool)) && is_unready(pool))
            .then(|| format!("it is not ready; see `kubectl describe nodepool {}`", name(pool)))
    };
    Ok(pools.among(chosen).filter_map(|pool| Some(problem(name(pool), why_not(pool)?))).collect())
}

/// What Ostler still does after some NodePools were restored.
#[derive(Default)]
pub(super) struct Remainder {
    pub(super) is_running: bool,
    /// The restored NodePools that it has not left to Karpenter.
    pub(super) contested: Names,
    /// Those, and the NodePools that are still handed over although Ostler does not run.
    pub(super) problems: Problems,
}

impl Remainder {
    pub(super) async fn of(ostler: &Ostler, restored: &Names) -> Result<Self, KubeError> {
        let pools = read(ostler.client()).await?;
        let kept = pools.names(node_pool::is_handed_over);
        if !ostler.is_running().await? {
            let why = "it is still handed over, and no Ostler runs. Start Ostler, or give it back too";
            let problems = kept.difference(restored).map(|name| problem(name, why)).collect();
            return Ok(Self { problems, ..Self::default() });
        }

        let restored = restored - &kept;
        let still_scaled = |coverage: &Coverage| &(&coverage.node_pools & &restored) - &coverage.suspended;
        let reply = ostler.ask_until(|coverage| still_scaled(coverage).is_empty()).await?;

        let contested = reply.coverage().map_or_else(|| restored.clone(), still_scaled);
        let problems =
            contested.iter().map(|name| problem(name, "Ostler scales it too. Stop Ostler")).collect();
        Ok(Self { is_running: true, contested, problems })
    }
}

/// All NodePools, once Karpenter has noticed the last change of the chosen ones, or the time is up.
pub(super) async fn once_noticed(
    client: &Client,
    chosen: &Names,
    patience: Duration,
) -> Result<NodePools, KubeError> {
    let deadline = Instant::now() + patience;
    loop {
        let pools = read(client).await?;
        if !pools.among(chosen).any(is_unnoticed) || Instant::now() >= deadline {
            return Ok(pools);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Karpenter notes in a NodePool's conditions which version of it they are about. Its first releases did not.
pub(super) fn is_unnoticed(pool: &Value) -> bool {
    let Some(generation) = pool["metadata"]["generation"].as_u64() else { return false };
    conditions(pool).all(|one| one["observedGeneration"].as_u64().is_some_and(|seen| seen < generation))
}

pub(super) fn is_unready(pool: &Value) -> bool {
    conditions(pool).any(|one| one["type"] == "Ready" && one["status"] == "False")
}

fn conditions(pool: &Value) -> impl Iterator<Item = &Value> {
    pool["status"]["conditions"].as_array().into_iter().flatten()
}
