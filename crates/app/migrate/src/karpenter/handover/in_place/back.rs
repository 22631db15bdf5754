//! From Ostler to Karpenter.

use super::{Machine, Write, begin, machines, marks, summary, write_all};
use crate::common::handover::{Halt, Ostler, Outcome, removals, section};
use crate::karpenter::handover::POLL;
use crate::karpenter::handover::stop;
use crate::karpenter::handover::switch::{self, Names, Problems, Remainder, origin_of};
use kube::ResourceExt;
use ostler_kube_client::fields::name;
use ostler_provider_nodeclaims::node_pool::{self, HASH, HASH_VERSION};
use ostler_provider_nodeclaims::origin::NodePools;
use ostler_provider_nodeclaims::renewal;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// Karpenter checks a claim for drift whenever it changes. A node that registers meanwhile gets the old metadata.
const SETTLE: Duration = Duration::from_secs(2);

/// A way back that has been checked, and has changed nothing yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct GiveBack {
    ostler: Ostler,
    pools: NodePools,
    /// The NodePools to give back.
    chosen: Names,
    /// Ostler's nodes count even if they have no NodePool.
    takes_all_nodes: bool,
    machines: Vec<Machine>,
}

/// The nodes on which Ostler's taints and deletion costs can be removed.
#[derive(Debug)]
pub enum Released {
    All,
    /// Ostler keeps running for other nodes.
    Only(BTreeSet<String>),
}

impl GiveBack {
    /// Without `names`, it takes all NodePools.
    ///
    /// # Errors
    /// A permission is missing, there is no such NodePool, or the API server failed.
    pub async fn prepare(ostler: Ostler, names: &Names) -> Result<Self, Halt> {
        let pools = begin(ostler.client()).await?;
        if pools.0.is_empty() {
            return Err(Halt::Refused("there is no NodePool that could take over".to_owned()));
        }

        let (chosen, machines) = (switch::choose(&pools, names)?, machines(ostler.client()).await?);
        Ok(Self { ostler, pools, chosen, takes_all_nodes: names.is_empty(), machines })
    }

    /// Whether Ostler must stop first. It keeps running as long as it has other NodePools.
    pub fn ends_ostler(&self) -> bool {
        self.pools.names(node_pool::is_handed_over).is_subset(&self.chosen)
    }

    /// What it will do, for people.
    pub fn preview(&self) -> Vec<String> {
        let restored = self.pools.among(&self.chosen).filter_map(|pool| match stop::reverse_patch(pool) {
            Ok(None) => None,
            Ok(Some(_)) => Some(match node_pool::budgets(pool) {
                Ok(_) => name(pool).to_owned(),
                Err(why) => format!("{}: only its limits, because {why}", name(pool)),
            }),
            Err(why) => Some(format!("{}: not possible, because {why}", name(pool))),
        });
        let kept = &self.pools.names(node_pool::is_handed_over) - &self.chosen;
        let returned = self.returnable().map(|(machine, pool)| {
            format!("nodeclaim/{} to NodePool {}", machine.claim.name_any(), name(pool))
        });
        let left = self.left().into_iter().map(|(claim, why)| format!("{claim}: {why}"));
        [
            section("NodePools to restore", restored),
            section("NodePools that stay with Ostler", kept),
            section("Nodes to give back", returned),
            section("Nodes to leave as they are", left),
            removals("Karpenter", self.drifted()),
            vec!["Karpenter also consolidates as usual, which this command cannot predict.".to_owned()],
        ]
        .concat()
    }

    /// Restores the NodePools, gives the nodes back, and checks that Karpenter has taken over. The NodePools come first, so
    /// that pods get nodes whatever fails later.
    ///
    /// # Errors
    /// The API server failed.
    pub async fn carry_out(mut self) -> Result<(Outcome, Released), Halt> {
        let (client, patience) = (self.ostler.client().clone(), self.ostler.patience());
        let (known, chosen) = (self.drifted(), self.chosen.clone());
        let restored = switch::restore(&client, &chosen).await?;

        let remainder = if self.ends_ostler() {
            Remainder::default()
        } else {
            Remainder::of(&self.ostler, &chosen).await?
        };
        self.pools = switch::read(&client).await?;
        if remainder.is_running {
            // A running Ostler keeps the nodes of the NodePools that it still scales.
            self.chosen = &(&chosen - &remainder.contested) - &self.pools.names(node_pool::is_handed_over);
        }

        self.machines = machines(&client).await?;
        let (changed, immortal) = (self.returnable().count(), self.immortal());
        write_all(&client, self.returnable().map(writes).collect()).await?;
        tokio::time::sleep(SETTLE).await;
        self.machines = machines(&client).await?;
        write_all(&client, self.returnable().map(writes).collect()).await?;
        if let Some(failure) = restored.failure {
            return Err(failure.into());
        }

        let mut problems = self.left();
        let summary = summary("Karpenter", changed, problems.len());
        problems.extend(switch::karpenters_problems(&client, &chosen, &restored, patience).await?);
        problems.extend(remainder.problems);
        if !remainder.is_running {
            problems.extend(self.stranded());
        }

        let renew = (!immortal.is_empty())
            .then(|| format!("kubectl annotate --overwrite nodeclaim {} {HASH}=renew", immortal.join(" ")));
        let advice = [
            section("Karpenter will also replace", &self.drifted() - &known),
            section(
                "The nodes that Ostler has launched never expire. To have Karpenter replace them within its budgets, run",
                renew,
            ),
            restored.advice(),
        ];
        let released = if remainder.is_running { self.until_released().await } else { Released::All };
        Ok((Outcome { summary, problems, advice: advice.concat() }, released))
    }

    /// Ostler may still taint a node until its next listing shows that the node is Karpenter's.
    async fn until_released(&self) -> Released {
        let chosen = self.machines.iter().filter(|machine| self.chosen.contains(origin_of(&machine.claim)));
        let mut nodes: BTreeSet<String> =
            chosen.filter_map(|machine| machine.node.as_ref()).map(ResourceExt::name_any).collect();

        let deadline = Instant::now() + self.ostler.patience();
        while let Ok(forecast) = self.ostler.forecast(Names::new()).await {
            if Instant::now() >= deadline {
                nodes.retain(|node| !forecast.manages(node));
            }
            if !nodes.iter().any(|node| forecast.manages(node)) {
                break;
            }
            tokio::time::sleep(POLL).await;
        }
        Released::Only(nodes)
    }

    /// Ostler's nodes outside of the chosen NodePools, unless their NodePool is reported itself.
    fn stranded(&self) -> Problems {
        let is_stranded = |machine: &&Machine| {
            let origin = origin_of(&machine.claim);
            marks::is_marked(&machine.claim)
                && !self.is_chosen(origin)
                && !self.pools.get(origin).is_some_and(node_pool::is_handed_over)
        };
        let why = "it is still Ostler's, and no Ostler runs. Repeat the command without names";
        self.machines.iter().filter(is_stranded).map(|machine| (title(machine), why.to_owned())).collect()
    }

    fn is_chosen(&self, node_pool: &str) -> bool {
        self.takes_all_nodes || self.chosen.contains(node_pool)
    }

    /// Each of Ostler's machines with its NodePool, or with the reason why it has none.
    fn ours(&self) -> impl Iterator<Item = (&Machine, Result<&Value, String>)> {
        let is_ours = |machine: &&Machine| {
            let is_marked =
                marks::is_marked(&machine.claim) || machine.node.as_ref().is_some_and(marks::is_marked);
            is_marked && self.is_chosen(origin_of(&machine.claim))
        };

        self.machines.iter().filter(is_ours).map(|machine| {
            let name = origin_of(&machine.claim);
            let pool = self.pools.get(name);
            let objection = node_pool::objection(pool, &machine.claim.data["spec"]["nodeClassRef"]);
            let why = || {
                format!(
                    "NodePool {name} {}. Without --in-place, its pods move to other nodes",
                    objection.unwrap_or_default()
                )
            };
            (machine, pool.filter(|_| objection.is_none()).ok_or_else(why))
        })
    }

    fn returnable(&self) -> impl Iterator<Item = (&Machine, &Value)> {
        self.ours().filter_map(|(machine, pool)| Some((machine, pool.ok()?)))
    }

    fn left(&self) -> Problems {
        self.ours().filter_map(|(machine, pool)| Some((title(machine), pool.err()?))).collect()
    }

    fn drifted(&self) -> BTreeSet<String> {
        let line = |Machine { claim, .. }: &Machine| {
            Some(format!(
                "nodeclaim/{}: it has drifted ({})",
                claim.name_any(),
                renewal::drift(claim)?.reason
            ))
        };
        let chosen = self.machines.iter().filter(|machine| self.is_chosen(origin_of(&machine.claim)));
        chosen.filter_map(line).collect()
    }

    /// The claims that never expire, although those of their NodePool do.
    fn immortal(&self) -> Vec<String> {
        let is_never = |spec: &Value| spec["expireAfter"] == "Never";
        let unlike = self.returnable().filter(|(machine, pool)| {
            is_never(&machine.claim.data["spec"]) && !is_never(&pool["spec"]["template"]["spec"])
        });
        unlike.map(|(machine, _)| machine.claim.name_any()).collect()
    }
}

fn title(machine: &Machine) -> String {
    format!("nodeclaim/{}", machine.claim.name_any())
}

fn writes((Machine { claim, node }, pool): (&Machine, &Value)) -> Vec<Write> {
    let mut patch = marks::remove(claim, pool);
    patch["metadata"]["ownerReferences"] = node_pool::owner_references(pool);
    for key in [HASH, HASH_VERSION].into_iter().filter(|_| !claim.annotations().contains_key(HASH)) {
        patch["metadata"]["annotations"][key] = pool["metadata"]["annotations"][key].clone();
    }

    let of_claim = marks::is_marked(claim).then(|| Write::Claim(claim.name_any(), patch));
    let of_node = node
        .as_ref()
        .filter(|node| marks::is_marked(*node))
        .map(|node| Write::Node(node.name_any(), marks::remove(node, pool)));
    of_claim.into_iter().chain(of_node).collect()
}
