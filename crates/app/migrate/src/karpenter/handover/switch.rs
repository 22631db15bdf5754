//! Switches a set of NodePools between Karpenter and Ostler by stopping or restoring them, and verifies that each has
//! exactly one autoscaler afterwards.
//!
//! Stopping a NodePool sets its limit and disruption budget to zero, which hands it over to Ostler; restoring undoes
//! that. The running Ostler reports its [`Coverage`]: the NodePools for which it has a pool, and which of those are
//! `suspended`, meaning that it launches nothing for them because Karpenter still scales them.

use super::POLL_INTERVAL;
use crate::common::handover::{Coverage, HandoverError, OstlerClient, Reply, failed, section};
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
pub type NodePoolNames = BTreeSet<String>;
/// The objects that have no autoscaler or two, such as `nodepool/general`, each with the reason.
pub(super) type Problems = BTreeMap<String, String>;

/// The problem of a stopped NodePool that Ostler does not serve.
pub(super) const NO_POOL: &str = "it is stopped, and Ostler has no pool for it";

/// The result of [`restore`].
#[derive(Default)]
pub(super) struct Restored {
    /// The merge patch of each NodePool that was changed.
    pub(super) patches: BTreeMap<String, Value>,
    /// The NodePools whose saved budgets are lost.
    pub(super) without_budgets: NodePoolNames,
    /// The first patch that has failed. The other NodePools were still restored.
    pub(super) failure: Option<KubeError>,
}

/// Lists all NodePools.
pub(super) async fn read(client: &Client) -> Result<NodePools, KubeError> {
    NodePools::read(client).await.map_err(failed("list the NodePools"))
}

/// Resolves the names on the command line: all NodePools if there are none. Fails if a named NodePool does not exist.
pub(super) fn select(pools: &NodePools, names: &NodePoolNames) -> Result<NodePoolNames, HandoverError> {
    let existing = pools.names(|_| true);
    if let Some(unknown) = names.difference(&existing).next() {
        let others =
            if existing.is_empty() { "none".to_owned() } else { Vec::from_iter(existing.clone()).join(", ") };
        return Err(HandoverError::Refused(format!(
            "there is no NodePool {unknown:?}. The cluster has {others}"
        )));
    }
    Ok(if names.is_empty() { existing } else { names.clone() })
}

/// The name of the NodePool that a claim belongs to, or would belong to under Karpenter. It is taken from the claim's
/// labels, or else from the name of its pool, and is empty if the claim has neither.
pub(super) fn node_pool_name(claim: &DynamicObject) -> &str {
    let labels = [NODE_POOL, CONVERTED_FROM].into_iter().filter_map(|key| claim.labels().get(key));
    let offering = claim.annotations().get(ostler_provider::tags::POOL);
    let ostler_pool = offering.and_then(|offering| offering.split('/').next());
    labels.map(String::as_str).chain(ostler_pool).find(|name| !name.is_empty()).unwrap_or_default()
}

/// Fails if the API server would refuse to stop one of the selected NodePools. Changes nothing.
pub(super) async fn check_stoppable(client: &Client, selected: &NodePoolNames) -> Result<(), KubeError> {
    for pool in read(client).await?.with_names(selected) {
        stop::dry_run(client, pool).await?;
    }
    Ok(())
}

/// Stops the selected NodePools, and returns the lines that show their patches to GitOps users.
///
/// The NodePools are read again, because someone may have edited them while the command was waiting.
pub(super) async fn stop(client: &Client, selected: &NodePoolNames) -> Result<Vec<String>, KubeError> {
    let mut patches = BTreeMap::new();
    for pool in read(client).await?.with_names(selected) {
        stop::stop(client, pool).await?;
        patches.insert(name(pool).to_owned(), node_pool::stop_patch(pool));
    }
    Ok(patch_section("If GitOps manages the NodePools, add this to their manifests", &patches))
}

/// Restores the known settings of each selected NodePool. [`verify_karpenter_took_over`] reports the unknown ones.
pub(super) async fn restore(client: &Client, selected: &NodePoolNames) -> Result<Restored, KubeError> {
    let mut restored = Restored::default();
    for pool in read(client).await?.with_names(selected) {
        if node_pool::has_lost_budgets(pool) {
            restored.without_budgets.insert(name(pool).to_owned());
        }
        let Ok(Some(patch)) = stop::restore_patch(pool) else { continue };
        match stop::restore(client, pool, patch.clone()).await {
            Ok(()) => {
                restored.patches.insert(name(pool).to_owned(), patch);
            }
            Err(error) => {
                restored.failure.get_or_insert(error);
            }
        }
    }
    Ok(restored)
}

impl Restored {
    /// The lines that show the applied patches to GitOps users.
    pub(super) fn advice(&self) -> Vec<String> {
        let title =
            "If GitOps manages the NodePools, its next sync stops them again. Apply this to their manifests";
        patch_section(title, &self.patches)
    }
}

fn patch_section(title: &str, patches: &BTreeMap<String, Value>) -> Vec<String> {
    section(title, patches.iter().map(|(name, patch)| format!("{name}: {patch}")))
}

/// An entry of [`Problems`] for a NodePool.
pub(super) fn node_pool_problem(node_pool: &str, why: impl Into<String>) -> (String, String) {
    (format!("nodepool/{node_pool}"), why.into())
}

/// Returns the selected NodePools for which Ostler is not the only autoscaler. It first waits for Ostler to observe
/// that they are stopped, which takes seconds.
pub(super) async fn verify_ostler_took_over(
    ostler: &OstlerClient,
    selected: &NodePoolNames,
) -> Result<Problems, KubeError> {
    let reply = ostler.poll_coverage(|coverage| coverage.suspended.is_disjoint(selected)).await?;
    let pools = read(ostler.client()).await?;

    let problems = pools
        .with_names(selected)
        .filter_map(|pool| Some(node_pool_problem(name(pool), why_not_with_ostler(pool, &reply)?)));
    Ok(problems.collect())
}

/// Why Ostler is not the only autoscaler of a NodePool that should be stopped. `None` if it is.
fn why_not_with_ostler(pool: &Value, reply: &Reply) -> Option<String> {
    if !node_pool::is_stopped(pool) {
        return Some("something has started it again, so Karpenter scales it too".to_owned());
    }
    // `LaunchesSuspended` means that Ostler has not responded, or launches no nodes at the moment.
    if let HandoverVerdict::LaunchesSuspended(why) = reply.verdict() {
        return Some(why);
    }

    let Coverage { node_pools, suspended, .. } = reply.coverage()?;
    if !node_pools.contains(name(pool)) {
        return Some(NO_POOL.to_owned());
    }
    if suspended.contains(name(pool)) {
        return Some("Ostler launches nothing for it; see `ostler status`".to_owned());
    }
    None
}

/// Returns the selected NodePools that Karpenter does not fully scale. It first waits up to `timeout` for Karpenter to
/// reconcile them.
pub(super) async fn verify_karpenter_took_over(
    client: &Client,
    selected: &NodePoolNames,
    restored: &Restored,
    timeout: Duration,
) -> Result<Problems, KubeError> {
    let pools = wait_until_reconciled(client, selected, timeout).await?;
    let problems = pools
        .with_names(selected)
        .filter_map(|pool| Some(node_pool_problem(name(pool), why_not_with_karpenter(pool, restored)?)));
    Ok(problems.collect())
}

/// Why Karpenter does not fully scale a NodePool that should be restored. `None` if it does.
fn why_not_with_karpenter(pool: &Value, restored: &Restored) -> Option<String> {
    if let Err(why) = stop::restore_patch(pool) {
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
    if is_unreconciled(pool) {
        return Some("Karpenter has not noticed its last change. Is Karpenter running?".to_owned());
    }
    if restored.patches.contains_key(name(pool)) && is_unready(pool) {
        return Some(format!("it is not ready; see `kubectl describe nodepool {}`", name(pool)));
    }
    None
}

/// The state of Ostler after some NodePools were given back to Karpenter.
#[derive(Default)]
pub(super) struct OstlerState {
    pub(super) is_running: bool,
    /// The restored NodePools that Ostler still scales.
    pub(super) contested: NodePoolNames,
    /// The contested NodePools or, if Ostler does not run, the NodePools that are still handed over to it.
    pub(super) problems: Problems,
}

impl OstlerState {
    /// Checks whether Ostler runs. If it does, this waits for it to suspend its pools for the restored NodePools.
    pub(super) async fn check(ostler: &OstlerClient, restored: &NodePoolNames) -> Result<Self, KubeError> {
        let pools = read(ostler.client()).await?;
        let handed_over = pools.names(node_pool::is_handed_over);
        if !ostler.is_running().await? {
            let why = "it is still handed over, and no Ostler runs. Start Ostler, or give it back too";
            let problems =
                handed_over.difference(restored).map(|name| node_pool_problem(name, why)).collect();
            return Ok(Self { problems, ..Self::default() });
        }

        let restored = restored - &handed_over;
        let still_scaled = |coverage: &Coverage| {
            let served = &coverage.node_pools & &restored;
            &served - &coverage.suspended
        };
        let reply = ostler.poll_coverage(|coverage| still_scaled(coverage).is_empty()).await?;

        // If the reply has no coverage, assume that Ostler still scales all of them.
        let contested = reply.coverage().map_or_else(|| restored.clone(), still_scaled);
        let problems = contested
            .iter()
            .map(|name| node_pool_problem(name, "Ostler scales it too. Stop Ostler"))
            .collect();
        Ok(Self { is_running: true, contested, problems })
    }
}

/// Waits until Karpenter has reconciled the selected NodePools or the timeout has passed, and returns all NodePools.
pub(super) async fn wait_until_reconciled(
    client: &Client,
    selected: &NodePoolNames,
    timeout: Duration,
) -> Result<NodePools, KubeError> {
    let deadline = Instant::now() + timeout;
    loop {
        let pools = read(client).await?;
        if !pools.with_names(selected).any(is_unreconciled) || Instant::now() >= deadline {
            return Ok(pools);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether Karpenter has yet to reconcile the NodePool's latest generation. The first releases of Karpenter set no
/// `observedGeneration`, so a condition without one counts as current.
pub(super) fn is_unreconciled(pool: &Value) -> bool {
    let Some(generation) = pool["metadata"]["generation"].as_u64() else { return false };
    conditions(pool).all(|condition| {
        condition["observedGeneration"].as_u64().is_some_and(|observed| observed < generation)
    })
}

/// Whether the NodePool's `Ready` condition is false. A NodePool without that condition does not count.
pub(super) fn is_unready(pool: &Value) -> bool {
    conditions(pool).any(|condition| condition["type"] == "Ready" && condition["status"] == "False")
}

fn conditions(pool: &Value) -> impl Iterator<Item = &Value> {
    pool["status"]["conditions"].as_array().into_iter().flatten()
}
