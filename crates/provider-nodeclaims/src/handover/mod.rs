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
mod successor;

use crate::claim::{POOL, kind};
use crate::init::node_pools;
use crate::node_pool;
use drain::Drain;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use old::{Old, cordon};
use ostler_kube_client::convert::name;
use ostler_kube_client::handover::{failed, patience, unless_gone};
use ostler_kube_client::{Connection, KubeError};
use ostler_model::counted;
use ostler_model::kube::{HandoverVerdict, NODE_POOL};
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
}

/// One run of a handover.
struct Run<'a> {
    options: Handover,
    connection: &'a Connection,
    client: Client,
    claims: Api<DynamicObject>,
    say: &'a dyn Fn(&str),
    outcome: Outcome,
    deleted: BTreeSet<String>,
}

type Interrupt<'a> = Pin<&'a mut dyn Future<Output = ()>>;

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
        let claims = Api::all_with(client.clone(), &kind());
        let (outcome, deleted) = (Outcome::default(), BTreeSet::new());
        let mut run = Run { options: *self, connection, client, claims, say, outcome, deleted };
        let interrupt = std::pin::pin!(interrupt);
        match run.hand_over(interrupt).await {
            Ok(()) => Ok(run.outcome),
            Err(error) if run.outcome.has_stopped_pools => {
                Err(KubeError { message: format!("{error}. {WAY_BACK}"), ..error })
            }
            Err(error) => Err(error),
        }
    }

    fn patience(&self) -> Duration {
        patience(self.timeout)
    }
}

impl Run<'_> {
    async fn hand_over(&mut self, mut interrupt: Interrupt<'_>) -> Result<(), KubeError> {
        let Handover { is_back, keep_nodes, .. } = self.options;
        let pools = node_pools(self.connection).await?;
        if is_back && pools.is_empty() {
            self.outcome.stopped = Some("there is no NodePool that could take over".to_owned());
            return Ok(());
        }
        let first = self.old_claims().await?;
        self.outcome.has_stopped_pools =
            !is_back && pools.iter().any(|pool| node_pool::restore(pool).is_some());
        if !is_back && !keep_nodes {
            self.outcome.stopped = tokio::select! {
                why = ostler::why_absent(&self.client, self.options.patience(), self.say) => why?,
                () = &mut interrupt => Some(INTERRUPTED.to_owned()),
            };
        }
        if self.outcome.stopped.is_none() {
            self.switch(&pools).await?;
        }
        while !keep_nodes && self.outcome.stopped.is_none() {
            let all = self.old_claims().await?;
            if is_back && all.keys().any(|claim| !first.contains_key(claim)) {
                self.outcome.stopped = Some("Ostler is still launching nodes; stop it first".to_owned());
                break;
            }
            let batch = tokio::select! {
                batch = self.choose(&all, &pools) => Some(batch?),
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
        self.conclude(interrupt).await
    }

    async fn switch(&mut self, pools: &[Value]) -> Result<(), KubeError> {
        let is_back = self.options.is_back;
        for pool in pools {
            let patch = if is_back { node_pool::restore(pool) } else { Some(node_pool::stop(pool)) };
            let (name, Some(patch)) = (name(pool), patch) else { continue };
            let patched = node_pool::api(self.client.clone())
                .patch(name, &PatchParams::default(), &Patch::Merge(patch))
                .await;
            patched.map_err(failed(&format!("change NodePool {name}")))?;
            self.outcome.has_stopped_pools = !is_back;
            let lost = if node_pool::budgets(pool).is_none() {
                "; its own budgets were not saved, so set them again"
            } else {
                ""
            };
            (self.say)(&format!("NodePool {name} is {}{lost}", if is_back { "restored" } else { "stopped" }));
        }
        Ok(())
    }

    /// The claims of the side that hands over, by name.
    async fn old_claims(&self) -> Result<BTreeMap<String, DynamicObject>, KubeError> {
        let selector = if self.options.is_back { POOL.to_owned() } else { format!("{NODE_POOL},!{POOL}") };
        let listed = self.claims.list(&ListParams::default().labels(&selector)).await;
        let listed = listed.map_err(failed("list the NodeClaims"))?;
        Ok(listed.into_iter().map(|claim| (claim.name_any(), claim)).collect())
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
                    karpenter::judge(self.connection, &self.client, &old, self.options.patience()).await?
                }
                None => ostler::judge(&self.client, &old, &batch, self.options.patience()).await?,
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
            match ostler::launch_first(&self.client, batch, limit).await? {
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
