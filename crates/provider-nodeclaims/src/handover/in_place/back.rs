//! From Ostler to Karpenter.

use super::{Machine, Outcome, Write, begin, machines, marks, patch_node_pool, write_all};
use crate::node_pool::{self, HASH, HASH_VERSION};
use crate::origin::NodePools;
use crate::renewal;
use kube::{Client, ResourceExt};
use ostler_kube_client::convert::name;
use ostler_kube_client::handover::{Halt, removals, require_no_ostler, section};
use ostler_model::kube::{CONVERTED_FROM, NODE_POOL};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Karpenter checks a claim for drift whenever it changes. A node that registers meanwhile gets the old metadata.
const SETTLE: Duration = Duration::from_secs(2);

/// A way back that has been checked, and has changed nothing yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct GiveBack {
    client: Client,
    pools: NodePools,
    machines: Vec<Machine>,
}

impl GiveBack {
    /// # Errors
    /// A permission is missing, Ostler still runs, there is no NodePool, or the API server failed.
    pub async fn prepare(client: Client) -> Result<Self, Halt> {
        let pools = begin(&client).await?;
        if pools.0.is_empty() {
            return Err(Halt::Refused("there is no NodePool that could take over".to_owned()));
        }

        require_no_ostler(&client).await?;
        Ok(Self { machines: machines(&client).await?, client, pools })
    }

    /// What it will do, for people.
    pub fn preview(&self) -> Vec<String> {
        let restored = self
            .pools
            .0
            .iter()
            .filter(|pool| node_pool::restore(pool).is_some())
            .map(|pool| name(pool).to_owned());
        let returned = self.returnable().map(|(machine, pool)| {
            format!("nodeclaim/{} to NodePool {}", machine.claim.name_any(), name(pool))
        });
        let left = self.left().into_iter().map(|(claim, why)| format!("nodeclaim/{claim}: {why}"));
        [
            section("NodePools to restore", restored),
            section("Nodes to give back", returned),
            section("Nodes to leave as they are", left),
            removals("Karpenter", self.drifted()),
            vec!["Karpenter also consolidates as usual, which this command cannot predict.".to_owned()],
        ]
        .concat()
    }

    /// Gives the nodes back, and then restores the NodePools.
    ///
    /// # Errors
    /// The API server failed.
    pub async fn carry_out(mut self) -> Result<Outcome, Halt> {
        let known = self.drifted();
        let changed = self.returnable().count();
        let immortal = self.immortal();

        write_all(&self.client, self.returnable().map(writes).collect()).await?;
        tokio::time::sleep(SETTLE).await;
        self.machines = machines(&self.client).await?;
        write_all(&self.client, self.returnable().map(writes).collect()).await?;

        for pool in &self.pools.0 {
            if let Some(patch) = node_pool::restore(pool) {
                patch_node_pool(&self.client, pool, patch).await?;
            }
        }

        let renew = (!immortal.is_empty())
            .then(|| format!("kubectl annotate --overwrite nodeclaim {} {HASH}=renew", immortal.join(" ")));
        let advice = [
            section("Karpenter will also replace", &self.drifted() - &known),
            section(
                "The nodes that Ostler has launched never expire. To have Karpenter replace them within its budgets, run",
                renew,
            ),
        ];
        Ok(Outcome { changed, left: self.left(), advice: advice.concat() })
    }

    /// Each of Ostler's machines with its NodePool, or with the reason why it has none.
    fn ours(&self) -> impl Iterator<Item = (&Machine, Result<&Value, String>)> {
        let is_ours = |machine: &&Machine| {
            marks::is_marked(&machine.claim) || machine.node.as_ref().is_some_and(marks::is_marked)
        };

        self.machines.iter().filter(is_ours).map(|machine| {
            let labels = [NODE_POOL, CONVERTED_FROM]
                .into_iter()
                .filter_map(|key| machine.claim.labels().get(key).map(String::as_str));
            let own_pool = machine
                .claim
                .annotations()
                .get(ostler_provider::tags::POOL)
                .and_then(|offering| offering.split('/').next());
            let name = labels.chain(own_pool).find(|name| !name.is_empty()).unwrap_or_default();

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

    fn left(&self) -> BTreeMap<String, String> {
        self.ours().filter_map(|(machine, pool)| Some((machine.claim.name_any(), pool.err()?))).collect()
    }

    fn drifted(&self) -> BTreeSet<String> {
        let line = |Machine { claim, .. }: &Machine| {
            Some(format!(
                "nodeclaim/{}: it has drifted ({})",
                claim.name_any(),
                renewal::drift(claim)?.reason
            ))
        };
        self.machines.iter().filter_map(line).collect()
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
