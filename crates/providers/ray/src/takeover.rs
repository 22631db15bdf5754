//! Takes over the workers that Ray's autoscaler or an earlier Ostler has launched under this cluster name.

use crate::map::{self, Machine};
use crate::provider::{Inner, RayNodesProvider, host_id};
use ostler_model::{CloudId, InstanceId, LaunchToken, Node};
use ostler_provider::ProviderError;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

/// Machines that are logged in to together.
const LOGINS: usize = 32;
/// Machines that have not answered by then are left for the next call.
const PATIENCE: Duration = Duration::from_secs(30);

impl RayNodesProvider {
    /// From now on, these machines count as launched for the cluster with these `nodes`, each under a new `name`:
    ///
    /// - the workers of Ray's own autoscaler;
    /// - those among `earlier` that an Ostler of this site has set up, and that show at a login that no Ray runs on them.
    ///
    /// If another head has the same cluster name, only machines whose nodes are in this cluster count. Returns the machines that are new.
    ///
    /// # Errors
    /// The machines cannot be listed.
    pub async fn take_over(
        &self,
        nodes: &[Node],
        earlier: &BTreeSet<CloudId>,
        mut name: impl FnMut() -> InstanceId,
    ) -> Result<Vec<CloudId>, ProviderError> {
        let (inner, mut taken) = (&self.0, Vec::new());
        let machines = inner.machines().await?;
        let is_only_cluster = has_no_other_head(&machines, nodes);
        let has_joined = |id: &CloudId| nodes.iter().any(|node| node.cloud.as_ref() == Some(id));
        for machine in machines.iter().filter(|machine| inner.memory.tags(&machine.id).is_none()) {
            if (is_only_cluster || has_joined(&machine.id))
                && let Some(tags) = inner.tags_for_rays(machine, &mut name)
            {
                inner.memory.remember(&machine.id, tags);
                taken.push(machine.id.clone());
            }
        }
        let earlier = machines.iter().filter(|machine| is_only_cluster && earlier.contains(&machine.id));
        let earlier = earlier.filter(|machine| !taken.contains(&machine.id)).collect();
        for machine in self.abandoned(earlier, nodes).await {
            let tags = machine.tags(inner.memory.tags(&machine.id));
            inner.memory.remember(&machine.id, map::renamed(tags, &name()));
            taken.push(machine.id.clone());
        }
        Ok(taken)
    }

    async fn abandoned<'m>(&self, machines: Vec<&'m Machine>, nodes: &[Node]) -> Vec<&'m Machine> {
        let (slots, nodes) = (Arc::new(Semaphore::new(LOGINS)), Arc::<[Node]>::from(nodes));
        let mut logins = JoinSet::new();
        for (n, machine) in machines.iter().enumerate() {
            let Some(token) = machine.token(&self.0.config.site, self.0.memory.tags(&machine.id)) else {
                continue;
            };
            let (inner, slots, nodes) = (self.0.clone(), slots.clone(), nodes.clone());
            let (id, addresses) = (machine.id.clone(), machine.addresses());
            logins.spawn(async move {
                let _slot = slots.acquire().await;
                inner.reclaim(&id, &addresses, &token, &nodes).await.then_some(n)
            });
        }
        let (deadline, mut abandoned) = (Instant::now() + PATIENCE, Vec::new());
        while let Ok(Some(answer)) = timeout_at(deadline, logins.join_next()).await {
            abandoned.extend(answer.ok().flatten().map(|n| machines[n]));
        }
        abandoned
    }
}

impl Inner {
    async fn reclaim(&self, id: &CloudId, addresses: &[String], token: &LaunchToken, nodes: &[Node]) -> bool {
        let Some(installer) = &self.installer else { return false };
        for (index, address) in addresses.iter().enumerate() {
            let Ok(host) = address.parse() else { return false };
            if installer.reclaim(&host_id(id, index), &host, token, nodes).await != Ok(true) {
                return false;
            }
        }
        !addresses.is_empty()
    }
}

/// `ray up` keeps one head for each cluster name, so another head means that the name is not ours alone.
fn has_no_other_head(machines: &[Machine], nodes: &[Node]) -> bool {
    let is_ours = |machine: &Machine, head: &Node| match &head.cloud {
        Some(cloud) => *cloud == machine.id,
        // The head of autoscaler v1 does not name its machine, and a loopback address could be that of any.
        None => machine.addresses().contains(&head.address) || head.address.starts_with("127."),
    };
    match machines.iter().filter(|machine| machine.is_running_head()).collect::<Vec<_>>()[..] {
        [] => true,
        [only] => nodes.iter().any(|node| node.head && is_ours(only, node)),
        _ => false,
    }
}
