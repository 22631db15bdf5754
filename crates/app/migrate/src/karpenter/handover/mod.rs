//! Moves a cluster from Karpenter's NodePools to Ostler, or back. [`in_place`] keeps the nodes. The rest replaces them.
//!
//! No pod is evicted unless it will be created again (`blocker`), and Ostler (`ostler`) or Karpenter (`karpenter`) will have a node for it.
//! A NodeClaim is deleted only when its pods run elsewhere (`drain`). Until then its node is only cordoned, so every failure can be undone.

mod blocker;
mod drain;
pub mod in_place;
mod karpenter;
mod old;
mod ostler;
mod pods;
mod stop;
mod successor;
mod switch;
#[cfg(test)]
mod tests;

pub use switch::Names;

use crate::common::handover::{Halt, Ostler, Reply, failed, section, unless_gone};
use drain::Drain;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams};
use kube::{Client, ResourceExt};
use old::{Old, cordon};
use ostler_kube_client::{Connection, KubeError};
use ostler_model::counted;
use ostler_model::kube::{HandoverQuestion, HandoverVerdict, NODE_POOL};
use ostler_provider_nodeclaims::claim::{POOL, kind};
use ostler_provider_nodeclaims::node_pool;
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_secs(1);
/// A new node may take this long even if `--timeout` is shorter.
const PATIENCE_FOR_NODES: Duration = Duration::from_secs(60);
const INTERRUPTED: &str = "interrupted";

/// What to tell a user who is left with stopped NodePools.
pub const WAY_BACK: &str = "The NodePools are stopped, so Karpenter launches no nodes. To restore them, run `ostler handover --to-karpenter --keep-nodes`";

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
    /// NodePools are stopped, by this handover or an earlier one.
    pub has_stopped_pools: bool,
    /// The NodePools that do not have exactly one autoscaler, each with the reason.
    pub problems: BTreeMap<String, String>,
    /// The way back could not restore the budgets of a NodePool, which is among the problems.
    pub has_lost_budgets: bool,
    /// Further lines for people.
    pub advice: Vec<String>,
    /// It was a way back after which Ostler keeps other NodePools.
    pub is_partial: bool,
}

/// One run of a handover.
struct Run<'a> {
    options: Handover,
    client: Client,
    ostler: Ostler,
    /// The NodePools that change hands.
    chosen: Names,
    /// On the way back, Ostler's nodes go even if they have no NodePool.
    takes_all_nodes: bool,
    claims: Api<DynamicObject>,
    say: &'a dyn Fn(&str),
    outcome: Outcome,
    deleted: BTreeSet<String>,
}

type Interrupt<'a> = Pin<&'a mut dyn Future<Output = ()>>;

impl Handover {
    /// Stops or restores the NodePools, and then retires the other side's nodes. Repeating it continues where it was.
    /// Without `names`, it takes all NodePools that it can.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn run(
        &self,
        connection: &Connection,
        names: &Names,
        say: &dyn Fn(&str),
        interrupt: impl Future<Output = ()>,
    ) -> Result<Outcome, Halt> {
        let client = connection.client()?;
        let mut run = Run {
            options: *self,
            ostler: Ostler::of(&client, if self.keep_nodes { Duration::ZERO } else { self.timeout }),
            chosen: Names::new(),
            takes_all_nodes: self.is_back && names.is_empty(),
            claims: Api::all_with(client.clone(), &kind()),
            client,
            say,
            outcome: Outcome::default(),
            deleted: BTreeSet::new(),
        };
        let interrupt = std::pin::pin!(interrupt);
        match run.hand_over(names, interrupt).await {
            Ok(()) => Ok(run.outcome),
            Err(error) if run.outcome.has_stopped_pools => Err(Halt::Failed(format!("{error}. {WAY_BACK}"))),
            Err(error) => Err(error),
        }
    }
}

impl Run<'_> {
    async fn hand_over(&mut self, names: &Names, mut interrupt: Interrupt<'_>) -> Result<(), Halt> {
        let Handover { is_back, keep_nodes, .. } = self.options;
        let pools = switch::read(&self.client).await?;
        self.outcome.has_stopped_pools = !is_back && pools.0.iter().any(node_pool::is_handed_over);

        let prepared = tokio::select! {
            prepared = self.prepare(&pools, names) => prepared,
            () = &mut interrupt => Err(Halt::Refused(INTERRUPTED.to_owned())),
        };
        match prepared {
            Ok(()) => {}
            Err(Halt::Refused(why)) => {
                self.outcome.stopped = Some(why);
                return Ok(self.conclude(interrupt).await?);
            }
            Err(failed) => return Err(failed),
        }

        let first = self.old_claims().await?;
        if is_back {
            self.restore().await?
        } else {
            self.stop().await?
        }

        while !keep_nodes && self.outcome.stopped.is_none() {
            let all = self.old_claims().await?;
            if is_back && all.keys().any(|claim| !first.contains_key(claim)) {
                self.outcome.stopped = Some("Ostler is still launching nodes; stop it first".to_owned());
                break;
            }
            let batch = tokio::select! {
                batch = self.choose(&all, &pools.0) => Some(batch?),
                () = &mut interrupt => None,
            };
            match batch {
                None => self.outcome.stopped = Some(INTERRUPTED.to_owned()),
                Some(batch) if batch.is_empty() => break,
                Some(batch) => self.retire(batch, &all, interrupt.as_mut()).await?,
            }
        }
        if is_back {
            successor::release(&self.client).await?;
        }
        Ok(self.conclude(interrupt).await?)
    }

    /// Chooses the NodePools, and makes sure that Ostler runs or has stopped.
    async fn prepare(&mut self, pools: &NodePools, names: &Names) -> Result<(), Halt> {
        self.chosen = switch::choose(pools, names)?;
        if self.options.is_back && pools.0.is_empty() {
            return Err(Halt::Refused("there is no NodePool that could take over".to_owned()));
        }

        self.outcome.is_partial =
            self.options.is_back && !pools.names(node_pool::is_handed_over).is_subset(&self.chosen);
        if self.options.keep_nodes || self.outcome.is_partial {
            return Ok(());
        }
        if self.options.is_back {
            (self.say)("waiting for Ostler to stop");
            return self.ostler.until_stopped().await;
        }

        (self.say)("waiting for Ostler to answer");
        let reply = self.ostler.ask_anywhere(&HandoverQuestion::default()).await?;
        if let HandoverVerdict::Held(why) = reply.verdict() {
            return Err(Halt::Refused(why));
        }
        if matches!(reply, Reply::NoNode) {
            (self.say)("the cluster has no node through which Ostler could be asked; make sure that it runs");
        }

        // Pools that were written by hand name no NodePool. Then only the question about each node shows what they cover.
        let served = reply.coverage().map(|coverage| &coverage.node_pools & &self.chosen).unwrap_or_default();
        if names.is_empty() && !served.is_empty() {
            let others = &self.chosen - &served;
            self.outcome.advice =
                section("Ostler has no pool for these NodePools, so they stay as they are", others);
            self.chosen = served;
        }
        Ok(())
    }

    async fn stop(&mut self) -> Result<(), KubeError> {
        self.outcome.has_stopped_pools |= !self.chosen.is_empty();
        self.outcome.advice.extend(switch::stop(&self.client, &self.chosen).await?);
        self.chosen.iter().for_each(|name| (self.say)(&format!("NodePool {name} is stopped")));

        let checked = switch::ostlers_problems(&self.ostler, &self.chosen).await;
        for (pool, why) in self.tolerate(checked)? {
            if why == switch::NO_POOL && !self.options.keep_nodes {
                (self.say)(&format!(
                    "warning: no pool of Ostler is made from {pool}, so other pools must suit its pods"
                ));
            } else {
                self.outcome.problems.insert(pool, why);
            }
        }
        Ok(())
    }

    async fn restore(&mut self) -> Result<(), KubeError> {
        let restored = switch::restore(&self.client, &self.chosen).await?;
        for name in restored.patches.keys() {
            let remark =
                if restored.without_budgets.contains(name) { ", except for its budgets" } else { "" };
            (self.say)(&format!("NodePool {name} is restored{remark}"));
        }
        self.outcome.has_lost_budgets = !restored.without_budgets.is_empty();
        if let Some(failure) = restored.failure {
            return Err(failure);
        }

        self.outcome.advice.extend(restored.advice());
        self.outcome.problems =
            switch::karpenters_problems(&self.client, &self.chosen, &restored, self.ostler.patience())
                .await?;
        if self.options.keep_nodes || self.outcome.is_partial {
            let checked = switch::Remainder::of(&self.ostler, &self.chosen).await;
            let remainder = self.tolerate(checked)?;
            self.outcome.problems.extend(remainder.problems);
        }
        Ok(())
    }

    /// `--keep-nodes` is the last resort, so it must work even if Ostler cannot be asked.
    fn tolerate<T: Default>(&self, checked: Result<T, KubeError>) -> Result<T, KubeError> {
        match checked {
            Err(error) if self.options.keep_nodes => {
                (self.say)(&format!("warning: the result is not checked: {error}"));
                Ok(T::default())
            }
            checked => checked,
        }
    }

    /// The claims of the side that hands over, by name.
    async fn old_claims(&self) -> Result<BTreeMap<String, DynamicObject>, KubeError> {
        let selector = if self.options.is_back { POOL.to_owned() } else { format!("{NODE_POOL},!{POOL}") };
        let listed = self.claims.list(&ListParams::default().labels(&selector)).await;
        let listed = listed.map_err(failed("list the NodeClaims"))?;
        let is_chosen =
            |claim: &DynamicObject| self.takes_all_nodes || self.chosen.contains(switch::origin_of(claim));
        Ok(listed.into_iter().filter(is_chosen).map(|claim| (claim.name_any(), claim)).collect())
    }

    /// The next nodes to drain. There are none if all have been tried, or if nobody would launch a node.
    async fn choose(
        &mut self,
        claims: &BTreeMap<String, DynamicObject>,
        pools: &[Value],
    ) -> Result<Vec<Old>, KubeError> {
        let mut batch = Vec::new();
        for (name, claim) in claims {
            if batch.len() == self.options.parallel {
                break;
            }
            if self.deleted.contains(name) || self.outcome.left.contains_key(name) {
                continue;
            }
            let old = Old::of(&self.client, claim).await?;
            let verdict = match blocker::of_node(&self.client, &self.options, &old, claim, pools).await? {
                Some(why) => HandoverVerdict::Unplaced(why),
                None if old.pods.is_empty() => HandoverVerdict::Placed,
                None if self.options.is_back => {
                    karpenter::judge(&self.client, &self.chosen, &old, self.ostler.patience()).await?
                }
                None => ostler::judge(&self.ostler, &old, &batch).await?,
            };
            match verdict {
                HandoverVerdict::Placed => batch.push(old),
                HandoverVerdict::Unplaced(why) => drop(self.outcome.left.insert(name.clone(), why)),
                HandoverVerdict::Held(why) => {
                    self.outcome.stopped = Some(why);
                    return Ok(Vec::new());
                }
            }
        }
        Ok(batch)
    }

    /// Drains the nodes, and deletes their claims. If that fails, they return to service.
    async fn retire(
        &mut self,
        batch: Vec<Old>,
        claims: &BTreeMap<String, DynamicObject>,
        interrupt: Interrupt<'_>,
    ) -> Result<(), KubeError> {
        let drained = tokio::select! {
            drained = self.launch_and_drain(&batch, claims) => drained,
            () = interrupt => Ok(Drain::Failed(INTERRUPTED.to_owned())),
        };
        if !matches!(drained, Ok(Drain::Done)) {
            cordon(&self.client, &batch, false).await?;
        }
        match drained? {
            Drain::Done => {
                for old in batch {
                    let gone = self.claims.delete(&old.claim, &DeleteParams::default()).await.map(drop);
                    unless_gone(gone).map_err(failed("delete a NodeClaim"))?;
                    self.deleted.insert(old.claim);
                }
            }
            Drain::Refused(why) => {
                self.outcome.left.extend(batch.into_iter().map(|old| (old.claim, why.clone())))
            }
            Drain::Failed(why) => self.outcome.stopped = Some(why),
        }
        Ok(())
    }

    async fn launch_and_drain(
        &self,
        batch: &[Old],
        claims: &BTreeMap<String, DynamicObject>,
    ) -> Result<Drain, KubeError> {
        let limit = self.options.timeout.max(PATIENCE_FOR_NODES);
        let busy: Vec<_> =
            batch.iter().filter(|old| !old.pods.is_empty()).map(|old| &claims[&old.claim]).collect();
        busy.iter()
            .for_each(|claim| (self.say)(&format!("making room for the pods of {}", claim.name_any())));

        if !self.options.is_back {
            match ostler::launch_first(&self.ostler.within(limit), batch).await? {
                HandoverVerdict::Placed => {}
                HandoverVerdict::Unplaced(why) => return Ok(Drain::Refused(why)),
                HandoverVerdict::Held(why) => return Ok(Drain::Failed(why)),
            }
        } else if !successor::launch(&self.client, &busy, Instant::now() + limit).await? {
            (self.say)("no node could be launched ahead, so the pods wait for Karpenter to launch one");
        }

        for old in batch {
            (self.say)(&format!("draining {}, which has {}", old.claim, counted(old.pods.len(), "pod")));
        }
        drain::drain(&self.client, &self.options, batch).await
    }

    /// Waits until the deleted claims are gone, and notes which claims are left.
    async fn conclude(&mut self, mut interrupt: Interrupt<'_>) -> Result<(), KubeError> {
        let deadline = Instant::now() + self.options.timeout;
        let mut remaining = self.old_claims().await?;
        while self.outcome.stopped.is_none()
            && Instant::now() < deadline
            && remaining.keys().any(|claim| self.deleted.contains(claim))
        {
            tokio::select! {
                () = tokio::time::sleep(POLL) => {}
                () = &mut interrupt => break,
            }
            remaining = self.old_claims().await?;
        }
        self.outcome.retired = self.deleted.iter().filter(|claim| !remaining.contains_key(*claim)).count();
        self.outcome.left.retain(|claim, _| remaining.contains_key(claim));
        for claim in remaining.into_keys() {
            let why =
                if self.deleted.contains(&claim) { "Karpenter is still deleting it" } else { "not drained" };
            self.outcome.left.entry(claim).or_insert_with(|| why.to_owned());
        }
        Ok(())
    }
}
