//! From Karpenter to Ostler.

use super::{Machine, Outcome, Write, begin, machines, marks, patch_node_pool, write_all};
use crate::handover::POLL;
use crate::origin::NodePools;
use crate::{node_pool, renewal};
use k8s_openapi::api::core::v1::Node;
use kube::{Client, ResourceExt};
use ostler_kube_client::convert::name;
use ostler_kube_client::handover::{Halt, patience, prospects, removals, section};
use ostler_kube_client::{age, condition, now};
use ostler_model::kube::{Adoption, NODE_POOL, Prospect};
use ostler_model::{Millis, NodeId, counted};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Karpenter gives up on a node that has not registered within this time.
const STARTS_WITHIN: Millis = Millis::secs(900);

/// A takeover that has been checked, and has changed nothing yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct TakeOver {
    client: Client,
    timeout: Duration,
    pools: NodePools,
    machines: Vec<Machine>,
    prospects: BTreeMap<NodeId, Prospect>,
    asked_at: ostler_model::Timestamp,
}

/// What happens to one of Karpenter's machines.
enum Fate<'t> {
    Adopted {
        node: &'t Node,
        adoption: &'t Adoption,
        removal: Option<&'t str>,
    },
    /// It can probably be adopted in a moment.
    Later(&'t str),
    Left(&'t str),
    /// A disruption that has begun goes on.
    Disrupted,
}

impl TakeOver {
    /// # Errors
    /// A permission is missing, no Ostler would take over, or the API server failed.
    pub async fn prepare(client: Client, timeout: Duration) -> Result<Self, Halt> {
        let pools = begin(&client).await?;
        let machines = machines(&client).await?;

        let mut takeover =
            Self { client, timeout, pools, machines, prospects: BTreeMap::new(), asked_at: now() };
        takeover.ask_ostler().await?;
        Ok(takeover)
    }

    /// What it will do, for people.
    pub fn preview(&self) -> Vec<String> {
        let (mut adopted, mut due, mut left, mut deadlines) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for (machine, pool, fate) in self.fates() {
            let claim = machine.claim.name_any();
            match fate {
                Fate::Adopted { node, adoption, removal } => {
                    let is_protected = !marks::own_protections(node, pool).is_empty();
                    let remark = if is_protected { ", protected by ostler.dev/do-not-disrupt" } else { "" };
                    adopted.push(format!("node/{} as {}{remark}", node.name_any(), adoption.offering));

                    let why =
                        why_renewed(machine, pool).or(removal.map(str::to_owned)).filter(|_| !is_protected);
                    due.extend(why.map(|why| format!("node/{}: {why}", node.name_any())));
                    deadlines.extend(renewal::expires_at(&machine.claim).map(|at| (at, claim)));
                }
                Fate::Later(why) => adopted.push(format!("nodeclaim/{claim}, later: {why}")),
                Fate::Left(why) => left.push(format!("nodeclaim/{claim}: {why}")),
                Fate::Disrupted => left.push(format!("nodeclaim/{claim}: Karpenter is removing it")),
            }
        }

        let stopped = self.dynamic_pools().map(|pool| name(pool).to_owned());
        let fixed =
            self.pools.0.iter().filter(|pool| node_pool::is_static(pool)).map(|pool| name(pool).to_owned());
        let expiry = deadlines.into_iter().min().map(|(at, claim)| {
            let hours = counted((at.since(now()).0 / 3_600_000) as usize, "hour");
            format!("Karpenter still ends these nodes at their expireAfter, first {claim} in {hours}. Ostler renews them earlier, unless something keeps them.")
        });
        [
            section("NodePools to stop", stopped),
            section("Static NodePools, which stay with Karpenter", fixed),
            section("Nodes to adopt", adopted),
            Vec::from_iter(expiry),
            section("Nodes to leave as they are", left),
            removals("Ostler", due),
        ]
        .concat()
    }

    /// Stops the NodePools, and adopts their nodes until none is new.
    ///
    /// # Errors
    /// Ostler has stopped answering, or the API server failed.
    pub async fn carry_out(mut self) -> Result<Outcome, Halt> {
        for pool in self.dynamic_pools() {
            patch_node_pool(&self.client, pool, node_pool::stop(pool)).await?;
        }

        let deadline = Instant::now() + self.timeout;
        let mut outcome = Outcome::default();
        loop {
            // Karpenter needs a moment to notice that the NodePools are stopped.
            tokio::time::sleep(POLL).await;
            self.machines = machines(&self.client).await?;

            let writes = self.writes();
            let is_waiting = self.fates().any(|(.., fate)| matches!(fate, Fate::Later(_)));
            let is_done = writes.is_empty() && !is_waiting;
            outcome.changed += writes.len();
            write_all(&self.client, writes).await?;

            if is_done || Instant::now() >= deadline {
                break;
            }
            if is_waiting {
                self.ask_ostler().await?;
            }
        }

        for (machine, _, fate) in self.fates() {
            if let Fate::Later(why) | Fate::Left(why) = fate {
                outcome.left.insert(machine.claim.name_any(), why.to_owned());
            }
        }
        let patch = self.dynamic_pools().next().map(node_pool::patch_for_git);
        outcome.advice = section("If GitOps manages the NodePools, add this to their manifests", patch);
        Ok(outcome)
    }

    async fn ask_ostler(&mut self) -> Result<(), Halt> {
        let names = self.dynamic_pools().map(|pool| name(pool).to_owned()).collect();
        self.asked_at = now();
        self.prospects = prospects(&self.client, names, patience(self.timeout)).await?;
        Ok(())
    }

    fn dynamic_pools(&self) -> impl Iterator<Item = &Value> {
        self.pools.0.iter().filter(|pool| !node_pool::is_static(pool))
    }

    fn fates(&self) -> impl Iterator<Item = (&Machine, &Value, Fate<'_>)> {
        self.machines.iter().filter(|machine| !marks::is_marked(&machine.claim)).filter_map(|machine| {
            let own = machine.claim.labels().get(NODE_POOL)?;
            Some((machine, self.dynamic_pools().find(|pool| name(pool) == own)?, self.fate(machine)))
        })
    }

    fn fate<'t>(&'t self, Machine { claim, node }: &'t Machine) -> Fate<'t> {
        let is_starting = condition(claim, "Initialized").is_some_and(|done| done.status != Some(true))
            && age(claim) < STARTS_WITHIN;
        let Some(node) = node.as_ref().filter(|_| !is_starting) else {
            return Fate::Later("it is still starting");
        };

        if node
            .spec
            .iter()
            .flat_map(|spec| spec.taints.iter().flatten())
            .any(|taint| taint.key == "karpenter.sh/disrupted")
        {
            return Fate::Disrupted;
        }
        match self.prospects.get(node.name_any().as_str()) {
            Some(Prospect::Managed { adoption: Some(adoption), removal }) => {
                Fate::Adopted { node, adoption, removal: removal.as_deref() }
            }
            Some(Prospect::Refused(why)) if self.was_ready_when_asked(claim) => Fate::Left(why),
            _ => Fate::Later("Ostler has not seen its node yet"),
        }
    }

    /// Ostler also refuses a node that is still starting, and sees a change a moment later.
    fn was_ready_when_asked(&self, claim: &kube::api::DynamicObject) -> bool {
        let ready_at = condition(claim, "Initialized").and_then(|done| done.since);
        ready_at.is_none_or(|at| at + Millis::secs(3) < self.asked_at)
    }

    fn writes(&self) -> Vec<Vec<Write>> {
        let of_machine = |(machine, pool, fate): (&Machine, &Value, Fate<'_>)| {
            let Fate::Adopted { node, adoption, .. } = fate else { return None };
            let claim = machine.claim.name_any();

            // Deleting a NodePool deletes the claims that it owns.
            let mut of_claim = marks::add(&machine.claim, &claim, pool, adoption);
            of_claim["metadata"]["ownerReferences"] = Value::Null;
            Some(vec![
                Write::Node(node.name_any(), marks::add(node, &claim, pool, adoption)),
                Write::Claim(claim, of_claim),
            ])
        };
        self.fates().filter_map(of_machine).collect()
    }
}

/// Ostler learns this from the claim, which it does not list yet.
fn why_renewed(Machine { claim, .. }: &Machine, pool: &Value) -> Option<String> {
    if renewal::expires_soon(claim, now()) {
        return Some("it will soon expire".to_owned());
    }

    let drift = renewal::drift(claim)
        .filter(|drift| renewal::is_of_the_cloud(drift) && !node_pool::forbids(pool, "Drifted"))?;
    Some(format!("it has drifted ({})", drift.reason))
}
