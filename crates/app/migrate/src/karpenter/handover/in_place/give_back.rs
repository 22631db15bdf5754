//! The in-place handover from Ostler back to Karpenter, which transfers the running nodes without evicting pods.
//!
//! The earlier handover to Ostler "stopped" each NodePool by setting its limit and disruption budget to zero. This one
//! restores the NodePools, removes Ostler's metadata from the nodes and their NodeClaims, and makes each NodePool the
//! owner of its claims. Ostler may keep running if it still scales other NodePools.

use super::{Machine, Write, check_permissions, list_machines, metadata, summary, write_all};
use crate::common::handover::{HandoverError, OstlerClient, Outcome, removals_section, section};
use crate::karpenter::handover::POLL_INTERVAL;
use crate::karpenter::handover::stop;
use crate::karpenter::handover::switch::{self, NodePoolNames, OstlerState, Problems, node_pool_name};
use kube::ResourceExt;
use ostler_kube_client::fields::name;
use ostler_provider_nodeclaims::node_pool::{self, HASH, HASH_VERSION};
use ostler_provider_nodeclaims::origin::NodePools;
use ostler_provider_nodeclaims::renewal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The pause between the two passes over the machines. It lets Karpenter check the patched claims for drift. The second
/// pass catches nodes that registered during the first, and so got Ostler's metadata.
const SETTLE: Duration = Duration::from_secs(2);

/// A handover to Karpenter that has passed its checks, and has not changed the cluster yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct GiveBack {
    ostler: OstlerClient,
    pools: NodePools,
    /// The NodePools to give back.
    selected: NodePoolNames,
    /// Whether all of Ostler's nodes are included, even those that belong to no NodePool.
    takes_all_nodes: bool,
    machines: Vec<Machine>,
}

/// The nodes on which Ostler's taints and deletion costs can be removed.
#[derive(Debug)]
pub enum ReleasedNodes {
    All,
    /// Only the nodes with these names, because Ostler keeps running for the others.
    Only(BTreeSet<String>),
}

impl GiveBack {
    /// Reads the cluster. If `names` is empty, all NodePools are given back.
    ///
    /// # Errors
    /// A permission is missing, there is no such NodePool, or the API server failed.
    pub async fn prepare(ostler: OstlerClient, names: &NodePoolNames) -> Result<Self, HandoverError> {
        check_permissions(ostler.client()).await?;
        let pools = switch::read(ostler.client()).await?;
        if pools.0.is_empty() {
            return Err(HandoverError::Refused("there is no NodePool that could take over".to_owned()));
        }

        let selected = switch::select(&pools, names)?;
        let machines = list_machines(ostler.client()).await?;
        Ok(Self { ostler, pools, selected, takes_all_nodes: names.is_empty(), machines })
    }

    /// Whether Ostler must stop first, because it keeps no other NodePool.
    pub fn requires_stopped_ostler(&self) -> bool {
        self.pools.names(node_pool::is_handed_over).is_subset(&self.selected)
    }

    /// The lines that show the user what the handover would do.
    pub fn preview(&self) -> Vec<String> {
        let restored =
            self.pools.with_names(&self.selected).filter_map(|pool| match stop::restore_patch(pool) {
                Ok(None) => None,
                Ok(Some(_)) => Some(match node_pool::budgets(pool) {
                    Ok(_) => name(pool).to_owned(),
                    Err(why) => format!("{}: only its limits, because {why}", name(pool)),
                }),
                Err(why) => Some(format!("{}: not possible, because {why}", name(pool))),
            });
        let kept = &self.pools.names(node_pool::is_handed_over) - &self.selected;
        let returned = self.returnable().map(|(machine, pool)| {
            format!("nodeclaim/{} to NodePool {}", machine.claim.name_any(), name(pool))
        });
        let left = self.unreturnable().into_iter().map(|(claim, why)| format!("{claim}: {why}"));
        [
            section("NodePools to restore", restored),
            section("NodePools that stay with Ostler", kept),
            section("Nodes to give back", returned),
            section("Nodes to leave as they are", left),
            removals_section("Karpenter", self.drifted()),
            vec!["Karpenter also consolidates as usual, which this command cannot predict.".to_owned()],
        ]
        .concat()
    }

    /// Restores the NodePools, gives the nodes back, and checks that Karpenter has taken over. The NodePools come
    /// first, so that pods get nodes whatever fails later.
    ///
    /// # Errors
    /// The API server failed.
    pub async fn execute(mut self) -> Result<(Outcome, ReleasedNodes), HandoverError> {
        let client = self.ostler.client().clone();
        let timeout = self.ostler.response_timeout();
        let drifted_before = self.drifted();
        let selected = self.selected.clone();
        let restored = switch::restore(&client, &selected).await?;

        // If Ostler keeps other NodePools, wait until it has stopped launching nodes for the restored ones.
        let ostler_state = if self.requires_stopped_ostler() {
            OstlerState::default()
        } else {
            OstlerState::check(&self.ostler, &selected).await?
        };
        self.pools = switch::read(&client).await?;
        if ostler_state.is_running {
            // A running Ostler keeps the nodes of the NodePools that it still scales: those that it has not let go of
            // (`contested`), and those that could not be restored.
            let released_by_ostler = &selected - &ostler_state.contested;
            self.selected = &released_by_ostler - &self.pools.names(node_pool::is_handed_over);
        }

        // Patch the machines in two passes, to catch nodes that register during the first.
        self.machines = list_machines(&client).await?;
        let returned_count = self.returnable().count();
        let never_expiring = self.never_expiring();
        write_all(&client, self.writes()).await?;
        tokio::time::sleep(SETTLE).await;
        self.machines = list_machines(&client).await?;
        write_all(&client, self.writes()).await?;

        // A failure to restore one NodePool is returned only now, so that it does not keep the nodes from Karpenter.
        if let Some(failure) = restored.failure {
            return Err(failure.into());
        }

        // Collect the claims and NodePools that now have no autoscaler or two.
        let mut problems = self.unreturnable();
        let summary = summary("Karpenter", returned_count, problems.len());
        problems.extend(switch::verify_karpenter_took_over(&client, &selected, &restored, timeout).await?);
        problems.extend(ostler_state.problems);
        if !ostler_state.is_running {
            problems.extend(self.unmanaged_machines());
        }

        // Suggest a command that replaces the nodes that never expire: with a wrong NodePool hash, Karpenter treats a
        // claim as drifted.
        let renew_command = if never_expiring.is_empty() {
            None
        } else {
            Some(format!("kubectl annotate --overwrite nodeclaim {} {HASH}=renew", never_expiring.join(" ")))
        };
        let advice = [
            section("Karpenter will also replace", &self.drifted() - &drifted_before),
            section(
                "The nodes that Ostler has launched never expire. To have Karpenter replace them within its budgets, run",
                renew_command,
            ),
            restored.advice(),
        ];
        let released =
            if ostler_state.is_running { self.wait_until_released().await } else { ReleasedNodes::All };
        Ok((Outcome { summary, problems, advice: advice.concat() }, released))
    }

    /// Waits until Ostler no longer manages the returned nodes, because it may taint them until its next listing.
    /// Nodes that it still manages after the timeout are left out of the result.
    async fn wait_until_released(&self) -> ReleasedNodes {
        let selected =
            self.machines.iter().filter(|machine| self.selected.contains(node_pool_name(&machine.claim)));
        let mut nodes: BTreeSet<String> =
            selected.filter_map(|machine| machine.node.as_ref()).map(ResourceExt::name_any).collect();

        let deadline = Instant::now() + self.ostler.response_timeout();
        while let Ok(forecast) = self.ostler.forecast(NodePoolNames::new()).await {
            if Instant::now() >= deadline {
                nodes.retain(|node| !forecast.manages(node));
            }
            if !nodes.iter().any(|node| forecast.manages(node)) {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        ReleasedNodes::Only(nodes)
    }

    /// Ostler's machines outside of the selected NodePools, which have no autoscaler once Ostler has stopped. Those of
    /// a NodePool that is still handed over are left out, because that NodePool is reported instead.
    fn unmanaged_machines(&self) -> Problems {
        let is_unmanaged = |machine: &&Machine| {
            let origin = node_pool_name(&machine.claim);
            metadata::is_owned_by_ostler(&machine.claim)
                && !self.is_selected(origin)
                && !self.pools.get(origin).is_some_and(node_pool::is_handed_over)
        };
        let why = "it is still Ostler's, and no Ostler runs. Repeat the command without names";
        self.machines
            .iter()
            .filter(is_unmanaged)
            .map(|machine| (claim_reference(machine), why.to_owned()))
            .collect()
    }

    fn is_selected(&self, node_pool: &str) -> bool {
        self.takes_all_nodes || self.selected.contains(node_pool)
    }

    /// Each of Ostler's machines in the selection, with the NodePool that can take it or the reason why none can.
    fn ostler_machines(&self) -> impl Iterator<Item = (&Machine, Result<&Value, String>)> {
        let is_included = |machine: &&Machine| {
            let is_owned_by_ostler = metadata::is_owned_by_ostler(&machine.claim)
                || machine.node.as_ref().is_some_and(metadata::is_owned_by_ostler);
            is_owned_by_ostler && self.is_selected(node_pool_name(&machine.claim))
        };
        self.machines.iter().filter(is_included).map(|machine| (machine, self.target_node_pool(machine)))
    }

    /// The NodePool that can take the machine, or a message that says why it cannot.
    fn target_node_pool(&self, machine: &Machine) -> Result<&Value, String> {
        let name = node_pool_name(&machine.claim);
        let pool = self.pools.get(name);
        match (pool, node_pool::membership_blocker(pool, &machine.claim.data["spec"]["nodeClassRef"])) {
            (Some(pool), None) => Ok(pool),
            (_, why) => Err(format!(
                "NodePool {name} {}. Without --in-place, its pods move to other nodes",
                why.unwrap_or_default()
            )),
        }
    }

    /// The machines that can be given back, each with its NodePool.
    fn returnable(&self) -> impl Iterator<Item = (&Machine, &Value)> {
        self.ostler_machines().filter_map(|(machine, pool)| Some((machine, pool.ok()?)))
    }

    /// The machines that cannot be given back, each with the reason.
    fn unreturnable(&self) -> Problems {
        self.ostler_machines()
            .filter_map(|(machine, pool)| Some((claim_reference(machine), pool.err()?)))
            .collect()
    }

    /// The patches of each returnable machine.
    fn writes(&self) -> Vec<Vec<Write>> {
        self.returnable().map(|(machine, pool)| release_writes(machine, pool)).collect()
    }

    /// One line for each claim in the selection that Karpenter reports as drifted.
    fn drifted(&self) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        for Machine { claim, .. } in &self.machines {
            if self.is_selected(node_pool_name(claim))
                && let Some(drift) = renewal::drift(claim)
            {
                lines.insert(format!("nodeclaim/{}: it has drifted ({})", claim.name_any(), drift.reason));
            }
        }
        lines
    }

    /// The names of the returnable claims that never expire, although their NodePool's claims do.
    fn never_expiring(&self) -> Vec<String> {
        let is_never = |spec: &Value| spec["expireAfter"] == "Never";
        let mismatched = self.returnable().filter(|(machine, pool)| {
            is_never(&machine.claim.data["spec"]) && !is_never(&pool["spec"]["template"]["spec"])
        });
        mismatched.map(|(machine, _)| machine.claim.name_any()).collect()
    }
}

fn claim_reference(machine: &Machine) -> String {
    format!("nodeclaim/{}", machine.claim.name_any())
}

/// The patches that give one machine to its NodePool: first that of the claim, and then that of the node.
fn release_writes(Machine { claim, node }: &Machine, pool: &Value) -> Vec<Write> {
    let mut writes = Vec::new();
    if metadata::is_owned_by_ostler(claim) {
        let mut patch = metadata::release_patch(claim, pool);
        patch["metadata"]["ownerReferences"] = node_pool::owner_references(pool);
        // Karpenter needs the hashes to detect that the NodePool changes later.
        if !claim.annotations().contains_key(HASH) {
            for key in [HASH, HASH_VERSION] {
                patch["metadata"]["annotations"][key] = pool["metadata"]["annotations"][key].clone();
            }
        }
        writes.push(Write::Claim(claim.name_any(), patch));
    }
    if let Some(node) = node
        && metadata::is_owned_by_ostler(node)
    {
        writes.push(Write::Node(node.name_any(), metadata::release_patch(node, pool)));
    }
    writes
}
