//! From Karpenter to Ostler.

use super::{Machine, Write, begin, machines, marks, pods, summary, write_all};
use crate::common::handover::{
    Coverage, Forecast, Halt, Ostler, Outcome, placement_warning, removals, section,
};
use crate::karpenter::handover::POLL;
use crate::karpenter::handover::switch::{self, Names, Problems};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use ostler_kube_client::fields::name;
use ostler_kube_client::{age, condition, now};
use ostler_model::kube::{Adoption, NODE_POOL, Prospect};
use ostler_model::{Millis, counted};
use ostler_provider_nodeclaims::origin::NodePools;
use ostler_provider_nodeclaims::{node_pool, renewal};
use serde_json::Value;
use std::time::Duration;
use tokio::time::Instant;

/// Karpenter gives up on a node that has not registered within this time.
const STARTS_WITHIN: Millis = Millis::secs(900);

/// A takeover that has been checked, and has changed nothing yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct TakeOver {
    ostler: Ostler,
    timeout: Duration,
    pools: NodePools,
    /// The NodePools to take over.
    chosen: Names,
    /// Those that were to be taken over too, but for which Ostler has no pool.
    unserved: Names,
    machines: Vec<Machine>,
    forecast: Forecast,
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
}

impl TakeOver {
    /// Without `names`, it takes all NodePools for which Ostler has a pool.
    ///
    /// # Errors
    /// A permission is missing, no Ostler would take over, or the API server failed.
    pub async fn prepare(ostler: Ostler, names: &Names, timeout: Duration) -> Result<Self, Halt> {
        let pools = begin(ostler.client()).await?;
        let fixed = pools.names(node_pool::is_static);
        let wanted = &switch::choose(&pools, names)? - &fixed;
        if let Some(name) = names.intersection(&fixed).next() {
            let why = format!("NodePool {name} is static. Without --in-place, its pods move to other nodes");
            return Err(Halt::Refused(why));
        }

        // An Ostler that follows the NodePools needs a moment for a new one.
        let missing = |coverage: &Coverage| {
            let required = if wanted.is_disjoint(&coverage.node_pools) { &wanted } else { names };
            required.difference(&coverage.node_pools).next().cloned()
        };
        let coverage = ostler.coverage(|coverage| missing(coverage).is_none()).await?;
        if let Some(name) = missing(&coverage) {
            let why = format!(
                "Ostler has no pool that can launch the nodes of NodePool {name}; see `ostler status`"
            );
            return Err(Halt::Refused(why));
        }

        let mut takeover = Self {
            chosen: &wanted & &coverage.node_pools,
            unserved: &wanted - &coverage.node_pools,
            machines: machines(ostler.client()).await?,
            forecast: Forecast::default(),
            asked_at: now(),
            ostler,
            timeout,
            pools,
        };
        takeover.ask_ostler().await?;
        Ok(takeover)
    }

    /// What it will do, for people.
    pub async fn preview(&self) -> Vec<String> {
        let (client, ostlers) = (self.ostler.client(), self.ostlers());
        [
            self.preview_of_node_pools(),
            self.preview_of_nodes(),
            pods::preview(client, &self.pools, &ostlers, &self.forecast.coverage.stranded).await,
            Vec::from_iter(placement_warning(client, &self.forecast).await),
        ]
        .concat()
    }

    fn preview_of_node_pools(&self) -> Vec<String> {
        let stopped = self.pools.among(&self.chosen).map(|pool| match node_pool::unknown_settings(pool) {
            Some(why) => format!("{}: the way back cannot restore it, because {why}", name(pool)),
            None => name(pool).to_owned(),
        });

        let others = &self.pools.names(|_| true) - &self.ostlers();
        let fixed = &others & &self.pools.names(node_pool::is_static);
        let staying = others.difference(&fixed).map(|name| {
            let remark = if self.unserved.contains(name) { ": Ostler has no pool for it" } else { "" };
            format!("{name}{remark}")
        });
        [
            section("NodePools to stop", stopped),
            section("NodePools that stay with Karpenter", staying),
            section("Static NodePools, which stay with Karpenter", fixed),
        ]
        .concat()
    }

    fn preview_of_nodes(&self) -> Vec<String> {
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
            }
        }

        let expiry = deadlines.into_iter().min().map(|(at, claim)| {
            let hours = counted((at.since(now()).0 / 3_600_000) as usize, "hour");
            format!("Karpenter still ends these nodes at their expireAfter, first {claim} in {hours}. Ostler renews them earlier, unless something keeps them.")
        });
        [
            section("Nodes to adopt", adopted),
            Vec::from_iter(expiry),
            section("Nodes to leave as they are", left),
            removals("Ostler", due),
        ]
        .concat()
    }

    /// Stops the NodePools, adopts their nodes, and checks that Ostler has taken over.
    ///
    /// # Errors
    /// Ostler has stopped answering, or the API server failed.
    pub async fn carry_out(mut self) -> Result<Outcome, Halt> {
        let advice = switch::stop(self.ostler.client(), &self.chosen).await?;
        let changed = self.adopt_nodes().await?;

        let mut problems = Problems::new();
        for (machine, _, fate) in self.fates() {
            if let Fate::Later(why) | Fate::Left(why) = fate {
                problems.insert(format!("nodeclaim/{}", machine.claim.name_any()), why.to_owned());
            }
        }
        let summary = summary("Ostler", changed, problems.len());

        let abandoned = &self.unserved & &self.pools.names(node_pool::is_stopped);
        problems.extend(abandoned.iter().map(|name| switch::problem(name, switch::NO_POOL)));
        problems.extend(switch::ostlers_problems(&self.ostler, &self.chosen).await?);
        Ok(Outcome { summary, problems, advice })
    }

    /// Goes on until no node is new or may still be adopted. Returns how many were adopted.
    async fn adopt_nodes(&mut self) -> Result<usize, Halt> {
        let deadline = Instant::now() + self.timeout;
        let mut changed = 0;
        loop {
            // Karpenter needs a moment to notice that the NodePools are stopped.
            tokio::time::sleep(POLL).await;
            self.machines = machines(self.ostler.client()).await?;

            let writes = self.writes();
            let is_waiting = self.fates().any(|(.., fate)| matches!(fate, Fate::Later(_)));
            let is_done = writes.is_empty() && !is_waiting;
            changed += writes.len();
            write_all(self.ostler.client(), writes).await?;

            if is_done || Instant::now() >= deadline {
                return Ok(changed);
            }
            if is_waiting {
                self.ask_ostler().await?;
            }
        }
    }

    async fn ask_ostler(&mut self) -> Result<(), Halt> {
        self.asked_at = now();
        self.forecast = self.ostler.forecast(self.ostlers()).await?;
        Ok(())
    }

    /// The NodePools that are Ostler's afterwards.
    fn ostlers(&self) -> Names {
        &self.chosen | &self.pools.names(node_pool::is_handed_over)
    }

    fn fates(&self) -> impl Iterator<Item = (&Machine, &Value, Fate<'_>)> {
        self.machines.iter().filter(|machine| !marks::is_marked(&machine.claim)).filter_map(|machine| {
            let own = self.chosen.get(machine.claim.labels().get(NODE_POOL)?)?;
            Some((machine, self.pools.get(own)?, self.fate(machine)))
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
            // Karpenter gives a disruption up if the replacement fails, and then keeps the node.
            return Fate::Later("Karpenter has begun to remove it");
        }
        match self.forecast.nodes.get(node.name_any().as_str()) {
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
