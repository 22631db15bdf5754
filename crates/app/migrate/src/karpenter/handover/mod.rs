//! Hands a cluster over from Karpenter's NodePools to Ostler, or back. [`in_place`] keeps the running nodes. This file
//! implements the handover that replaces them.
//!
//! It first "stops" the NodePools by setting their limit and disruption budget to zero, or restores them, and then
//! drains the old autoscaler's nodes in batches. A pod is evicted only if its controller will recreate it (`blocker`),
//! and the new autoscaler will have a node for it (`ostler_check`, `karpenter_check`). A NodeClaim is deleted only when
//! its pods run elsewhere (`drain`). Until then its node is only cordoned, so every failure can be undone.
//!
//! The checks return a [`HandoverVerdict`]: `Placed` if a node's pods can move, `Unplaced` if they cannot, and
//! `LaunchesSuspended` if the new autoscaler launches no nodes at all, which ends the handover.

mod blocker;
mod drain;
pub mod in_place;
mod karpenter_check;
mod old_node;
mod ostler_check;
mod pods;
mod preview;
mod replacement;
mod stop;
mod switch;
#[cfg(test)]
mod tests;

pub use switch::NodePoolNames;

use crate::common::handover::{HandoverError, OstlerClient, Reply, failed, ignore_not_found, section};
use drain::DrainOutcome;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams};
use kube::{Client, ResourceExt};
use old_node::{OldNode, uncordon};
use ostler_kube_client::{Connection, KubeError};
use ostler_model::kube::{HandoverRequest, HandoverVerdict, NODE_POOL};
use ostler_model::pluralize;
use ostler_provider_nodeclaims::claim::{POOL_LABEL, api_resource};
use ostler_provider_nodeclaims::node_pool;
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The least time to wait for a replacement node, even if `--timeout` is shorter.
const NODE_WAIT_MIN: Duration = Duration::from_secs(60);
const INTERRUPTED: &str = "interrupted";

/// The advice after a handover that has failed and left NodePools stopped.
pub const RESTORE_ADVICE: &str = "The NodePools are stopped, so Karpenter launches no nodes. To restore them, run `ostler handover --to-karpenter --keep-nodes`";

/// The options of a handover that replaces the nodes.
#[derive(Debug, Clone, Copy)]
pub struct Handover {
    /// Whether the handover is from Ostler to Karpenter, instead of from Karpenter to Ostler.
    pub is_to_karpenter: bool,
    /// Only stop or restore the NodePools, and drain no node.
    pub keep_nodes: bool,
    /// Also drain the nodes of NodePools that forbid consolidation.
    pub all: bool,
    /// How many nodes are drained at the same time.
    pub parallel: usize,
    /// How long evicted pods may take to become ready elsewhere.
    pub timeout: Duration,
}

/// The result of a handover that replaces the nodes.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The number of nodes that were removed.
    pub removed_count: usize,
    /// The old autoscaler's NodeClaims that still exist, each with the reason.
    pub remaining: BTreeMap<String, String>,
    /// Why the handover ended early. `None` if it has tried every node.
    pub abort_reason: Option<String>,
    /// Whether this or an earlier handover has stopped a NodePool. Always false for a handover to Karpenter.
    pub has_stopped_pools: bool,
    /// The NodePools that have no autoscaler or two, each with the reason.
    pub problems: BTreeMap<String, String>,
    /// Whether the budgets of a NodePool could not be restored. That NodePool is also listed in `problems`.
    pub has_lost_budgets: bool,
    /// Further lines to print, such as the patches for GitOps.
    pub advice: Vec<String>,
    /// Whether only some NodePools were given back to Karpenter, so that Ostler keeps running for the others.
    pub is_partial: bool,
}

/// The state of a handover in progress.
struct Run<'a> {
    options: Handover,
    client: Client,
    ostler: OstlerClient,
    /// The NodePools that are handed over.
    selected: NodePoolNames,
    /// Whether all of Ostler's nodes are drained, even those that belong to no NodePool.
    takes_all_nodes: bool,
    claims: Api<DynamicObject>,
    /// Prints a progress message.
    report: &'a dyn Fn(&str),
    outcome: Outcome,
    /// The names of the NodeClaims that this run has deleted.
    deleted: BTreeSet<String>,
}

/// A future that completes when the user presses Ctrl-C.
type Interrupt<'a> = Pin<&'a mut dyn Future<Output = ()>>;

impl Handover {
    /// Stops or restores the NodePools, and then drains and deletes the old autoscaler's nodes. A repeated call resumes
    /// an unfinished handover. If `names` is empty, all eligible NodePools are handed over.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn run(
        &self,
        connection: &Connection,
        names: &NodePoolNames,
        report: &dyn Fn(&str),
        interrupt: impl Future<Output = ()>,
    ) -> Result<Outcome, HandoverError> {
        let mut run = Run::new(*self, connection.client()?, names, report);
        let interrupt = std::pin::pin!(interrupt);
        match run.hand_over(names, interrupt).await {
            Ok(()) => Ok(run.outcome),
            Err(error) if run.outcome.has_stopped_pools => {
                Err(HandoverError::Failed(format!("{error}. {RESTORE_ADVICE}")))
            }
            Err(error) => Err(error),
        }
    }
}

impl<'a> Run<'a> {
    fn new(options: Handover, client: Client, names: &NodePoolNames, report: &'a dyn Fn(&str)) -> Self {
        Self {
            options,
            ostler: OstlerClient::new(
                &client,
                if options.keep_nodes { Duration::ZERO } else { options.timeout },
            ),
            selected: NodePoolNames::new(),
            takes_all_nodes: options.is_to_karpenter && names.is_empty(),
            claims: Api::all_with(client.clone(), &api_resource()),
            client,
            report,
            outcome: Outcome::default(),
            deleted: BTreeSet::new(),
        }
    }

    /// Runs all steps of the handover, and records their results in `self.outcome`.
    async fn hand_over(
        &mut self,
        names: &NodePoolNames,
        mut interrupt: Interrupt<'_>,
    ) -> Result<(), HandoverError> {
        let pools = switch::read(&self.client).await?;
        self.outcome.has_stopped_pools =
            !self.options.is_to_karpenter && pools.0.iter().any(node_pool::is_handed_over);

        let prepared = tokio::select! {
            prepared = self.prepare(&pools, names) => prepared,
            () = &mut interrupt => Err(HandoverError::Refused(INTERRUPTED.to_owned())),
        };
        // A refusal is a normal outcome, which lists the nodes that are left. Only a failed API call is an error.
        match prepared {
            Ok(()) => {}
            Err(HandoverError::Refused(why)) => {
                self.outcome.abort_reason = Some(why);
                return Ok(self.finish(interrupt).await?);
            }
            Err(failed) => return Err(failed),
        }

        let initial_claims = self.old_claims().await?;
        if self.options.is_to_karpenter {
            self.restore_node_pools().await?;
        } else {
            self.stop_node_pools().await?;
        }

        while !self.options.keep_nodes && self.outcome.abort_reason.is_none() {
            // If Ostler keeps creating claims, draining its nodes would never end.
            let claims = self.old_claims().await?;
            let has_new_claims = claims.keys().any(|claim| !initial_claims.contains_key(claim));
            if self.options.is_to_karpenter && has_new_claims {
                self.outcome.abort_reason = Some("Ostler is still launching nodes; stop it first".to_owned());
                break;
            }

            let batch = tokio::select! {
                batch = self.next_batch(&claims, &pools.0) => Some(batch?),
                () = &mut interrupt => None,
            };
            match batch {
                None => self.outcome.abort_reason = Some(INTERRUPTED.to_owned()),
                Some(batch) if batch.is_empty() => break,
                Some(batch) => self.remove_batch(batch, &claims, interrupt.as_mut()).await?,
            }
        }

        if self.options.is_to_karpenter {
            replacement::remove_protection(&self.client).await?;
        }
        Ok(self.finish(interrupt).await?)
    }

    /// Selects the NodePools. If nodes will be drained, it also checks that Ostler is running (to take over) or has
    /// stopped (to give all NodePools back).
    async fn prepare(&mut self, pools: &NodePools, names: &NodePoolNames) -> Result<(), HandoverError> {
        self.selected = switch::select(pools, names)?;
        if self.options.is_to_karpenter && pools.0.is_empty() {
            return Err(HandoverError::Refused("there is no NodePool that could take over".to_owned()));
        }

        self.outcome.is_partial =
            self.options.is_to_karpenter && !pools.names(node_pool::is_handed_over).is_subset(&self.selected);
        if self.options.keep_nodes || self.outcome.is_partial {
            return Ok(());
        }
        if self.options.is_to_karpenter {
            (self.report)("waiting for Ostler to stop");
            return self.ostler.wait_until_stopped().await;
        }

        (self.report)("waiting for Ostler to answer");
        let reply = self.ostler.send_to_any_node(&HandoverRequest::default()).await?;
        if let HandoverVerdict::LaunchesSuspended(why) = reply.verdict() {
            return Err(HandoverError::Refused(why));
        }
        if matches!(reply, Reply::NoNode) {
            (self.report)(
                "the cluster has no node through which Ostler could be asked; make sure that it runs",
            );
        }

        // Without names, hand over only the NodePools for which Ostler has a converted pool. If there are none, the
        // user has written Ostler's pools without the converter. Then all NodePools stay selected, and only the check
        // of each node shows whether its pods fit those pools.
        // `coverage.node_pools` are the NodePools that Ostler reports a pool for.
        let served =
            reply.coverage().map(|coverage| &coverage.node_pools & &self.selected).unwrap_or_default();
        if names.is_empty() && !served.is_empty() {
            let others = &self.selected - &served;
            self.outcome.advice =
                section("Ostler has no pool for these NodePools, so they stay as they are", others);
            self.selected = served;
        }
        Ok(())
    }

    /// Stops the selected NodePools, and checks that Ostler has taken them over.
    async fn stop_node_pools(&mut self) -> Result<(), KubeError> {
        self.outcome.has_stopped_pools |= !self.selected.is_empty();
        self.outcome.advice.extend(switch::stop(&self.client, &self.selected).await?);
        for name in &self.selected {
            (self.report)(&format!("NodePool {name} is stopped"));
        }

        let checked = switch::verify_ostler_took_over(&self.ostler, &self.selected).await;
        for (pool, why) in self.warn_if_keeping_nodes(checked)? {
            if why == switch::NO_POOL && !self.options.keep_nodes {
                (self.report)(&format!(
                    "warning: no pool of Ostler is made from {pool}, so other pools must suit its pods"
                ));
            } else {
                self.outcome.problems.insert(pool, why);
            }
        }
        Ok(())
    }

    /// Restores the selected NodePools, and checks that Karpenter has taken them over.
    async fn restore_node_pools(&mut self) -> Result<(), KubeError> {
        let restored = switch::restore(&self.client, &self.selected).await?;
        for name in restored.patches.keys() {
            let remark =
                if restored.without_budgets.contains(name) { ", except for its budgets" } else { "" };
            (self.report)(&format!("NodePool {name} is restored{remark}"));
        }
        self.outcome.has_lost_budgets = !restored.without_budgets.is_empty();
        if let Some(failure) = restored.failure {
            return Err(failure);
        }

        self.outcome.advice.extend(restored.advice());
        self.outcome.problems = switch::verify_karpenter_took_over(
            &self.client,
            &self.selected,
            &restored,
            self.ostler.response_timeout(),
        )
        .await?;
        if self.options.keep_nodes || self.outcome.is_partial {
            let checked = switch::OstlerState::check(&self.ostler, &self.selected).await;
            let ostler_state = self.warn_if_keeping_nodes(checked)?;
            self.outcome.problems.extend(ostler_state.problems);
        }
        Ok(())
    }

    /// With `--keep-nodes`, turns a failed check into a warning. That option is the last resort, so it must work even
    /// if Ostler cannot be queried.
    fn warn_if_keeping_nodes<T: Default>(&self, checked: Result<T, KubeError>) -> Result<T, KubeError> {
        match checked {
            Err(error) if self.options.keep_nodes => {
                (self.report)(&format!("warning: the result is not checked: {error}"));
                Ok(T::default())
            }
            checked => checked,
        }
    }

    /// Lists the old autoscaler's NodeClaims in the selected NodePools, by name.
    async fn old_claims(&self) -> Result<BTreeMap<String, DynamicObject>, KubeError> {
        let selector = if self.options.is_to_karpenter {
            POOL_LABEL.to_owned()
        } else {
            format!("{NODE_POOL},!{POOL_LABEL}")
        };
        let listed = self.claims.list(&ListParams::default().labels(&selector)).await;
        let listed = listed.map_err(failed("list the NodeClaims"))?;
        let is_selected = |claim: &DynamicObject| {
            self.takes_all_nodes || self.selected.contains(switch::node_pool_name(claim))
        };
        Ok(listed.into_iter().filter(is_selected).map(|claim| (claim.name_any(), claim)).collect())
    }

    /// Picks up to `parallel` nodes whose pods can move, and records why the skipped nodes stay. The batch is empty if
    /// all nodes have been tried, or if the new autoscaler launches no nodes.
    async fn next_batch(
        &mut self,
        claims: &BTreeMap<String, DynamicObject>,
        pools: &[Value],
    ) -> Result<Vec<OldNode>, KubeError> {
        let mut batch = Vec::new();
        for (name, claim) in claims {
            if batch.len() == self.options.parallel {
                break;
            }
            if self.deleted.contains(name) || self.outcome.remaining.contains_key(name) {
                continue;
            }

            let old_node = OldNode::read(&self.client, claim).await?;
            let blocker = blocker::find(&self.client, &self.options, &old_node, claim, pools).await?;
            let verdict = if let Some(why) = blocker {
                HandoverVerdict::Unplaced(why)
            } else if old_node.pods.is_empty() {
                HandoverVerdict::Placed
            } else if self.options.is_to_karpenter {
                karpenter_check::check_placement(
                    &self.client,
                    &self.selected,
                    &old_node,
                    self.ostler.response_timeout(),
                )
                .await?
            } else {
                ostler_check::check_placement(&self.ostler, &old_node, &batch).await?
            };
            match verdict {
                HandoverVerdict::Placed => batch.push(old_node),
                HandoverVerdict::Unplaced(why) => {
                    self.outcome.remaining.insert(name.clone(), why);
                }
                HandoverVerdict::LaunchesSuspended(why) => {
                    self.outcome.abort_reason = Some(why);
                    return Ok(Vec::new());
                }
            }
        }
        Ok(batch)
    }

    /// Drains the nodes and deletes their claims. If the drain fails or is interrupted, the nodes are uncordoned.
    async fn remove_batch(
        &mut self,
        batch: Vec<OldNode>,
        claims: &BTreeMap<String, DynamicObject>,
        interrupt: Interrupt<'_>,
    ) -> Result<(), KubeError> {
        let drained = tokio::select! {
            drained = self.launch_and_drain(&batch, claims) => drained,
            () = interrupt => Ok(DrainOutcome::Failed(INTERRUPTED.to_owned())),
        };
        if !matches!(drained, Ok(DrainOutcome::Done)) {
            uncordon(&self.client, &batch).await?;
        }
        match drained? {
            DrainOutcome::Done => {
                for old_node in batch {
                    let result =
                        self.claims.delete(&old_node.claim, &DeleteParams::default()).await.map(drop);
                    ignore_not_found(result).map_err(failed("delete a NodeClaim"))?;
                    self.deleted.insert(old_node.claim);
                }
            }
            DrainOutcome::Refused(why) => {
                self.outcome.remaining.extend(batch.into_iter().map(|old_node| (old_node.claim, why.clone())))
            }
            DrainOutcome::Failed(why) => self.outcome.abort_reason = Some(why),
        }
        Ok(())
    }

    /// Gets replacement nodes from the new autoscaler, and then drains the batch.
    async fn launch_and_drain(
        &self,
        batch: &[OldNode],
        claims: &BTreeMap<String, DynamicObject>,
    ) -> Result<DrainOutcome, KubeError> {
        let timeout = self.options.timeout.max(NODE_WAIT_MIN);
        let nonempty: Vec<_> = batch
            .iter()
            .filter(|old_node| !old_node.pods.is_empty())
            .map(|old_node| &claims[&old_node.claim])
            .collect();
        for claim in &nonempty {
            (self.report)(&format!("making room for the pods of {}", claim.name_any()));
        }

        if !self.options.is_to_karpenter {
            match ostler_check::launch_replacements(&self.ostler.with_timeout(timeout), batch).await? {
                HandoverVerdict::Placed => {}
                HandoverVerdict::Unplaced(why) => return Ok(DrainOutcome::Refused(why)),
                HandoverVerdict::LaunchesSuspended(why) => return Ok(DrainOutcome::Failed(why)),
            }
        } else if !replacement::launch(&self.client, &nonempty, Instant::now() + timeout).await? {
            (self.report)("no node could be launched ahead, so the pods wait for Karpenter to launch one");
        }

        for old_node in batch {
            (self.report)(&format!(
                "draining {}, which has {}",
                old_node.claim,
                pluralize(old_node.pods.len(), "pod")
            ));
        }
        drain::drain(&self.client, &self.options, batch).await
    }

    /// Waits until the deleted claims have disappeared, and records the remaining claims in the outcome.
    async fn finish(&mut self, mut interrupt: Interrupt<'_>) -> Result<(), KubeError> {
        let deadline = Instant::now() + self.options.timeout;
        let mut remaining = self.old_claims().await?;
        while self.outcome.abort_reason.is_none()
            && Instant::now() < deadline
            && remaining.keys().any(|claim| self.deleted.contains(claim))
        {
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                () = &mut interrupt => break,
            }
            remaining = self.old_claims().await?;
        }

        self.outcome.removed_count =
            self.deleted.iter().filter(|claim| !remaining.contains_key(*claim)).count();
        self.outcome.remaining.retain(|claim, _| remaining.contains_key(claim));
        for claim in remaining.into_keys() {
            let why =
                if self.deleted.contains(&claim) { "Karpenter is still deleting it" } else { "not drained" };
            self.outcome.remaining.entry(claim).or_insert_with(|| why.to_owned());
        }
        Ok(())
    }
}
