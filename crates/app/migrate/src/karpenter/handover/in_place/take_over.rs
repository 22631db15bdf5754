//! The in-place handover from Karpenter to Ostler (a takeover), which transfers the running nodes without evicting
//! pods.
//!
//! It asks the running Ostler for a [`Forecast`]: which offering (kind of machine of a pool) each node matches. It then
//! "adopts" the nodes by adding Ostler's metadata to them and their NodeClaims, and "stops" the NodePools by setting
//! their limit and disruption budget to zero. Nodes that are still starting are retried until the timeout.

use super::{Machine, Write, check_permissions, list_machines, metadata, pod_preview, summary, write_all};
use crate::common::handover::{
    Coverage, Forecast, HandoverError, OstlerClient, Outcome, placement_warning, removals_section, section,
};
use crate::karpenter::differences;
use crate::karpenter::handover::POLL_INTERVAL;
use crate::karpenter::handover::switch::{self, NodePoolNames, Problems};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use ostler_kube_client::fields::name;
use ostler_kube_client::{age, condition, now};
use ostler_model::kube::{Adoption, NODE_POOL, TakeoverOutcome};
use ostler_model::{Millis, pluralize};
use ostler_provider_nodeclaims::origin::NodePools;
use ostler_provider_nodeclaims::{node_pool, renewal};
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// Karpenter deletes a claim whose node has not registered within this time.
const STARTS_WITHIN: Millis = Millis::secs(900);
/// How long Ostler gets to notice an adopted node. It usually needs a few seconds.
const NOTICED_WITHIN: Duration = Duration::from_secs(30);

/// A takeover that has passed its checks, and has not changed the cluster yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct TakeOver {
    ostler: OstlerClient,
    /// How long to wait for nodes that cannot be adopted yet.
    timeout: Duration,
    /// All NodePools, as they were before the takeover.
    pools: NodePools,
    /// The NodePools to take over.
    selected: NodePoolNames,
    /// The NodePools that are skipped because Ostler has no pool for them.
    unserved: NodePoolNames,
    machines: Vec<Machine>,
    forecast: Forecast,
    /// When `forecast` was requested.
    forecast_at: ostler_model::Timestamp,
}

/// What the takeover does with one of Karpenter's machines.
enum Action<'t> {
    /// The machine can be adopted now.
    Adopt {
        node: &'t Node,
        adoption: &'t Adoption,
        /// Why Ostler would remove the node after adopting it, if it would.
        removal: Option<&'t str>,
    },
    /// The machine cannot be adopted yet for this reason, but probably can be soon.
    Retry(&'t str),
    /// Ostler refuses the machine for this reason.
    Skip(&'t str),
}

impl TakeOver {
    /// Checks that Ostler can take over the named NodePools. If `names` is empty, it selects all for which Ostler has a
    /// pool.
    ///
    /// # Errors
    /// A permission is missing, no Ostler would take over, or the API server failed.
    pub async fn prepare(
        ostler: OstlerClient,
        names: &NodePoolNames,
        timeout: Duration,
    ) -> Result<Self, HandoverError> {
        check_permissions(ostler.client()).await?;
        let pools = switch::read(ostler.client()).await?;
        let static_pools = pools.names(node_pool::is_static);
        let wanted = &switch::select(&pools, names)? - &static_pools;
        if let Some(name) = names.intersection(&static_pools).next() {
            let why = format!("NodePool {name} is static. Without --in-place, its pods move to other nodes");
            return Err(HandoverError::Refused(why));
        }

        // Ostler must have a pool for every named NodePool, and for at least one NodePool in any case. Wait for that,
        // because an Ostler that converts NodePools continuously (`follow_node_pools`) needs a moment to see a new one.
        //
        // `coverage.node_pools` are the NodePools that Ostler has a pool for.
        let first_unserved = |coverage: &Coverage| {
            let serves_none = wanted.is_disjoint(&coverage.node_pools);
            let required = if serves_none { &wanted } else { names };
            required.difference(&coverage.node_pools).next().cloned()
        };
        let coverage = ostler.coverage(|coverage| first_unserved(coverage).is_none()).await?;
        if let Some(name) = first_unserved(&coverage) {
            let why = format!(
                "Ostler has no pool that can launch the nodes of NodePool {name}; see `ostler status`"
            );
            return Err(HandoverError::Refused(why));
        }

        let mut takeover = Self {
            selected: &wanted & &coverage.node_pools,
            unserved: &wanted - &coverage.node_pools,
            machines: list_machines(ostler.client()).await?,
            forecast: Forecast::default(),
            forecast_at: now(),
            ostler,
            timeout,
            pools,
        };
        takeover.update_forecast().await?;
        Ok(takeover)
    }

    /// Checks that the NodePools can be stopped, because their nodes are adopted before that. Changes nothing.
    ///
    /// # Errors
    /// The API server would refuse to stop a NodePool, or has failed.
    pub async fn check_stoppable(&self) -> Result<(), HandoverError> {
        Ok(switch::check_stoppable(self.ostler.client(), &self.selected).await?)
    }

    /// The lines that show the user what the takeover would do.
    pub async fn preview(&self) -> Vec<String> {
        let client = self.ostler.client();
        let ostler_pools = self.ostler_pools();
        [
            self.preview_of_node_pools(),
            self.preview_of_nodes(),
            pod_preview::preview(client, &self.pools, &ostler_pools, &self.forecast.coverage.stranded).await,
            Vec::from_iter(placement_warning(client, &self.forecast).await),
            differences::preview(client, self.pools.with_names(&self.selected)).await,
        ]
        .concat()
    }

    /// The preview sections that say which NodePools are stopped, and which stay with Karpenter.
    fn preview_of_node_pools(&self) -> Vec<String> {
        let stopped =
            self.pools.with_names(&self.selected).map(|pool| match node_pool::unknown_settings(pool) {
                Some(why) => format!("{}: the way back cannot restore it, because {why}", name(pool)),
                None => name(pool).to_owned(),
            });

        let others = &self.pools.names(|_| true) - &self.ostler_pools();
        let static_pools = &others & &self.pools.names(node_pool::is_static);
        let staying = others.difference(&static_pools).map(|name| {
            let remark = if self.unserved.contains(name) { ": Ostler has no pool for it" } else { "" };
            format!("{name}{remark}")
        });
        [
            section("NodePools to stop", stopped),
            section("NodePools that stay with Karpenter", staying),
            section("Static NodePools, which stay with Karpenter", static_pools),
        ]
        .concat()
    }

    /// The preview sections that say which nodes are adopted or skipped, and which would soon be removed.
    fn preview_of_nodes(&self) -> Vec<String> {
        let mut adopted = Vec::new();
        let mut due_for_removal = Vec::new();
        let mut skipped = Vec::new();
        let mut expiries = Vec::new();
        for (machine, pool, action) in self.actions() {
            let claim = machine.claim.name_any();
            match action {
                Action::Adopt { node, adoption, removal } => {
                    let is_protected = !metadata::user_protections(node, pool).is_empty();
                    let remark = if is_protected { ", protected by ostler.dev/do-not-disrupt" } else { "" };
                    adopted.push(format!("node/{} as {}{remark}", node.name_any(), adoption.offering));

                    if !is_protected
                        && let Some(why) = why_replaced(machine, pool).or(removal.map(str::to_owned))
                    {
                        due_for_removal.push(format!("node/{}: {why}", node.name_any()));
                    }
                    if let Some(at) = renewal::expires_at(&machine.claim) {
                        expiries.push((at, claim));
                    }
                }
                Action::Retry(why) => adopted.push(format!("nodeclaim/{claim}, later: {why}")),
                Action::Skip(why) => skipped.push(format!("nodeclaim/{claim}: {why}")),
            }
        }

        let expiry = expiries.into_iter().min().map(|(at, claim)| {
            let hours = pluralize((at.since(now()).0 / 3_600_000) as usize, "hour");
            format!("Karpenter still terminates these nodes at their expireAfter, first {claim} in {hours}. Ostler renews them earlier, unless something keeps them.")
        });
        [
            section("Nodes to adopt", adopted),
            Vec::from_iter(expiry),
            section("Nodes to leave as they are", skipped),
            removals_section("Ostler", due_for_removal),
        ]
        .concat()
    }

    /// Adopts the nodes, stops their NodePools, and checks that Ostler has taken over. Progress messages and warnings
    /// are passed to `report`.
    ///
    /// # Errors
    /// Ostler has stopped responding, or the API server failed.
    pub async fn execute(mut self, report: &dyn Fn(&str)) -> Result<Outcome, HandoverError> {
        // Ostler launches for a NodePool as soon as it is stopped, and counts only adopted nodes toward its limits. So
        // it must have the ready nodes first.
        let mut adopted_count = self.adopt_ready_nodes().await?;
        self.wait_until_managed(report).await?;
        let advice = switch::stop(self.ostler.client(), &self.selected).await?;
        adopted_count += self.adopt_remaining_nodes(report).await?;

        let mut problems = Problems::new();
        for (machine, _, action) in self.actions() {
            if let Action::Retry(why) | Action::Skip(why) = action {
                problems.insert(format!("nodeclaim/{}", machine.claim.name_any()), why.to_owned());
            }
        }
        let summary = summary("Ostler", adopted_count, problems.len());

        // A skipped NodePool that was already stopped has no autoscaler at all.
        let abandoned = &self.unserved & &self.pools.names(node_pool::is_stopped);
        problems.extend(abandoned.iter().map(|name| switch::node_pool_problem(name, switch::NO_POOL)));
        problems.extend(switch::verify_ostler_took_over(&self.ostler, &self.selected).await?);
        Ok(Outcome { summary, problems, advice })
    }

    /// Adopts the nodes that can be adopted now, and returns their number.
    async fn adopt_ready_nodes(&mut self) -> Result<usize, HandoverError> {
        self.machines = list_machines(self.ostler.client()).await?;
        let writes = self.writes();
        let count = writes.len();
        write_all(self.ostler.client(), writes).await?;
        Ok(count)
    }

    /// Waits until Ostler manages the adopted nodes of the NodePools that still run, including those that an
    /// interrupted command has adopted. Gives up after [`NOTICED_WITHIN`], and tells `report`.
    async fn wait_until_managed(&mut self, report: &dyn Fn(&str)) -> Result<(), HandoverError> {
        let running = &self.selected - &self.pools.names(node_pool::is_handed_over);
        if running.is_empty() {
            return Ok(());
        }

        let deadline = Instant::now() + NOTICED_WITHIN;
        loop {
            self.machines = list_machines(self.ostler.client()).await?;
            let Some(node) = self.first_unnoticed_node(&running) else { return Ok(()) };
            if Instant::now() >= deadline {
                report(&format!("warning: Ostler does not count node/{node} toward its limits yet"));
                return Ok(());
            }

            tokio::time::sleep(POLL_INTERVAL).await;
            self.update_forecast().await?;
        }
    }

    /// An adopted node of these NodePools that Ostler does not manage according to the latest forecast.
    fn first_unnoticed_node(&self, node_pools: &NodePoolNames) -> Option<String> {
        for Machine { claim, node } in &self.machines {
            let Some(node) = node else { continue };
            let is_adopted =
                metadata::is_owned_by_ostler(claim) && node_pools.contains(switch::node_pool_name(claim));
            let outcome = self.forecast.nodes.get(node.name_any().as_str());
            if is_adopted && !matches!(outcome, Some(TakeoverOutcome::Managed { adoption: None, .. })) {
                return Some(node.name_any());
            }
        }
        None
    }

    /// Adopts nodes in rounds, until none is left to adopt or the timeout has passed. Returns how many were adopted.
    async fn adopt_remaining_nodes(&mut self, report: &dyn Fn(&str)) -> Result<usize, HandoverError> {
        let deadline = Instant::now() + self.timeout;
        let mut adopted_count = 0;
        let mut reported = BTreeSet::new();
        loop {
            // Karpenter needs a moment to notice that the NodePools are stopped.
            tokio::time::sleep(POLL_INTERVAL).await;
            let adopted_now = self.adopt_ready_nodes().await?;
            adopted_count += adopted_now;

            let is_waiting = self.actions().any(|(.., action)| matches!(action, Action::Retry(_)));
            let is_done = adopted_now == 0 && !is_waiting;
            if is_done || Instant::now() >= deadline {
                return Ok(adopted_count);
            }
            if is_waiting {
                for (machine, _, action) in self.actions() {
                    let claim = machine.claim.name_any();
                    if let Action::Retry(why) = action
                        && reported.insert((claim.clone(), why.to_owned()))
                    {
                        let left = Millis::secs(deadline.duration_since(Instant::now()).as_secs());
                        report(&format!("waiting up to {left} for nodeclaim/{claim}: {why}"));
                    }
                }
                self.update_forecast().await?;
            }
        }
    }

    async fn update_forecast(&mut self) -> Result<(), HandoverError> {
        self.forecast_at = now();
        self.forecast = self.ostler.forecast(self.ostler_pools()).await?;
        Ok(())
    }

    /// The NodePools that Ostler scales after the takeover, including those of earlier handovers.
    fn ostler_pools(&self) -> NodePoolNames {
        &self.selected | &self.pools.names(node_pool::is_handed_over)
    }

    /// Each machine of the selected NodePools that is not adopted yet, with its NodePool and the action for it.
    fn actions(&self) -> impl Iterator<Item = (&Machine, &Value, Action<'_>)> {
        let unadopted = self.machines.iter().filter(|machine| !metadata::is_owned_by_ostler(&machine.claim));
        unadopted.filter_map(|machine| {
            let pool_name = self.selected.get(machine.claim.labels().get(NODE_POOL)?)?;
            Some((machine, self.pools.get(pool_name)?, self.action(machine)))
        })
    }

    /// Decides whether a machine can be adopted now, from its state and the latest forecast.
    fn action<'t>(&'t self, Machine { claim, node }: &'t Machine) -> Action<'t> {
        let is_starting = condition(claim, "Initialized")
            .is_some_and(|initialized| initialized.status != Some(true))
            && age(claim) < STARTS_WITHIN;
        let node = match node {
            Some(node) if !is_starting => node,
            _ => return Action::Retry("it is still starting"),
        };

        // Karpenter cancels a disruption if the replacement fails, and then keeps the node.
        let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
        if taints.any(|taint| taint.key == "karpenter.sh/disrupted") {
            return Action::Retry("Karpenter has begun to remove it");
        }
        match self.forecast.nodes.get(node.name_any().as_str()) {
            Some(TakeoverOutcome::Managed { adoption: Some(adoption), removal }) => {
                Action::Adopt { node, adoption, removal: removal.as_deref() }
            }
            Some(TakeoverOutcome::Refused(why)) if self.was_ready_before_forecast(claim) => Action::Skip(why),
            _ => Action::Retry("Ostler has not seen its node yet"),
        }
    }

    /// Whether the claim was initialized a few seconds before the forecast. Ostler also refuses a node that is still
    /// starting, so only then is a refusal final.
    fn was_ready_before_forecast(&self, claim: &kube::api::DynamicObject) -> bool {
        let ready_at = condition(claim, "Initialized").and_then(|initialized| initialized.since);
        ready_at.is_none_or(|at| at + Millis::secs(3) < self.forecast_at)
    }

    /// The patches of each machine that can be adopted now: first that of the node, and then that of the claim.
    fn writes(&self) -> Vec<Vec<Write>> {
        let mut writes = Vec::new();
        for (machine, pool, action) in self.actions() {
            let Action::Adopt { node, adoption, .. } = action else { continue };
            let claim = machine.claim.name_any();

            // Remove the owner, because deleting a NodePool deletes the claims that it owns.
            let mut claim_patch = metadata::adopt_patch(&machine.claim, &claim, pool, adoption);
            claim_patch["metadata"]["ownerReferences"] = Value::Null;
            writes.push(vec![
                Write::Node(node.name_any(), metadata::adopt_patch(node, &claim, pool, adoption)),
                Write::Claim(claim, claim_patch),
            ]);
        }
        writes
    }
}

/// Why Ostler would replace the machine after adopting it. The forecast does not include expiry and drift, because
/// Ostler reads those from the claim, which it does not list yet.
fn why_replaced(Machine { claim, .. }: &Machine, pool: &Value) -> Option<String> {
    if renewal::expires_soon(claim, now()) {
        return Some("it will soon expire".to_owned());
    }

    if node_pool::keeps_drifted_nodes(pool) {
        return None;
    }

    let drift = renewal::drift(claim)?;
    let condition = if renewal::is_cloud_drift(&drift) {
        ""
    } else {
        ". With a converted file, it is renewed only with `replace_outdated`"
    };
    Some(format!("it has drifted ({}){condition}", drift.reason))
}
