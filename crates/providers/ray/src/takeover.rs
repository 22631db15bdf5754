//! Takes over the running workers that Ray's own autoscaler or an earlier Ostler has launched under the same cluster
//! name. A takeover writes new tags to the local tag store, and does not change the machine's tags in the cloud.
//!
//! The *tag store* is a local file whose tags count as if the machine had them in the cloud. With these tags, Ostler
//! manages the machine as if it had launched it. A *site* is one installation of Ostler, and a node's `cloud` is the id
//! of its machine.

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

/// How many machines are checked over SSH concurrently.
const CONCURRENT_LOGINS_MAX: usize = 32;
/// The timeout for checking all machines. Those that have not responded are left for the next takeover.
const CHECK_TIMEOUT: Duration = Duration::from_secs(30);

impl RayNodesProvider {
    /// Takes over machines for the cluster with these `nodes`, and returns their ids. `new_instance_id` supplies the id
    /// of Ostler's new record of each machine. `earlier` has the machines that already existed when this Ostler
    /// started, and that it cannot prove to be its own. Two kinds of machines qualify:
    ///
    /// - workers that Ray's own autoscaler launched;
    /// - machines in `earlier` that an Ostler of this site has set up, if a check over SSH shows that no Ray worker of
    ///   theirs is running.
    ///
    /// If another head has the same cluster name, only workers whose nodes have joined this cluster are taken over.
    ///
    /// # Errors
    /// The machines cannot be listed.
    pub async fn take_over(
        &self,
        nodes: &[Node],
        earlier: &BTreeSet<CloudId>,
        mut new_instance_id: impl FnMut() -> InstanceId,
    ) -> Result<Vec<CloudId>, ProviderError> {
        let inner = &self.0;
        let machines = inner.machines().await?;
        let is_only_cluster = has_no_other_head(&machines, nodes);
        let mut taken = Vec::new();

        // The workers of Ray's own autoscaler.
        let has_joined = |id: &CloudId| nodes.iter().any(|node| node.cloud.as_ref() == Some(id));
        for machine in machines.iter().filter(|machine| inner.tag_store.tags(&machine.id).is_none()) {
            if (is_only_cluster || has_joined(&machine.id))
                && let Some(tags) = inner.synthesize_tags(machine, &mut new_instance_id)
            {
                inner.tag_store.insert(&machine.id, tags);
                taken.push(machine.id.clone());
            }
        }

        // The machines that an earlier Ostler has left behind.
        let candidates = machines
            .iter()
            .filter(|machine| {
                is_only_cluster && earlier.contains(&machine.id) && !taken.contains(&machine.id)
            })
            .collect();
        for machine in self.reclaim_abandoned(candidates, nodes).await {
            let tags = machine.tags(inner.tag_store.tags(&machine.id));
            inner.tag_store.insert(&machine.id, map::tags_for_takeover(tags, &new_instance_id()));
            taken.push(machine.id.clone());
        }
        Ok(taken)
    }

    /// Checks the machines concurrently over SSH, and returns those that were abandoned and can be set up again.
    async fn reclaim_abandoned<'m>(&self, machines: Vec<&'m Machine>, nodes: &[Node]) -> Vec<&'m Machine> {
        let permits = Arc::new(Semaphore::new(CONCURRENT_LOGINS_MAX));
        let nodes = Arc::<[Node]>::from(nodes);
        let mut checks = JoinSet::new();
        for (index, machine) in machines.iter().enumerate() {
            let Some(token) = machine.token(&self.0.config.site, self.0.tag_store.tags(&machine.id)) else {
                continue;
            };
            let inner = self.0.clone();
            let permits = permits.clone();
            let nodes = nodes.clone();
            let id = machine.id.clone();
            let addresses = machine.addresses();
            checks.spawn(async move {
                let _permit = permits.acquire().await;
                inner.reclaim(&id, &addresses, &token, &nodes).await.then_some(index)
            });
        }

        let deadline = Instant::now() + CHECK_TIMEOUT;
        let mut abandoned = Vec::new();
        while let Ok(Some(result)) = timeout_at(deadline, checks.join_next()).await {
            if let Ok(Some(index)) = result {
                abandoned.push(machines[index]);
            }
        }
        abandoned
    }
}

impl Inner {
    /// Prepares each host of a machine for a new installation. Returns `false` unless all of them were abandoned.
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

/// Whether no running head among `machines` belongs to another cluster than the one with these `nodes`. `ray up` keeps
/// one head per cluster name, so another head means that two clusters share the name.
fn has_no_other_head(machines: &[Machine], nodes: &[Node]) -> bool {
    let is_machine_of = |machine: &Machine, head: &Node| match &head.cloud {
        Some(cloud) => *cloud == machine.id,
        // With autoscaler v1, the head reports no machine id. A loopback address could belong to any machine.
        None => machine.addresses().contains(&head.address) || head.address.starts_with("127."),
    };
    match machines.iter().filter(|machine| machine.is_running_head()).collect::<Vec<_>>()[..] {
        [] => true,
        [only] => nodes.iter().any(|node| node.head && is_machine_of(only, node)),
        _ => false,
    }
}
