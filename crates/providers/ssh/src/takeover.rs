//! Takes over the Ray workers that already run on inventory hosts, by claiming their hosts without restarting them.
//!
//! A *claim* is a file on a host that reserves it for one of Ostler's *machines*, and a *record* is the local copy of
//! that file. A node's `cloud` is the machine id that the node reports, if any. Machines that Ostler launches have the
//! id `TOKEN@HOST`, where `TOKEN` is the launch token. An `offering` is the kind of machine of a pool.

use crate::claim::{Claim, ClaimRecord};
use crate::inventory::{HostState, InventoryHost};
use crate::preemption::Owner;
use crate::provider::{Inner, SshProvider};
use ostler_install::Recipe;
use ostler_model::{CloudId, InstanceId, LaunchToken, Node, NodeStatus, OfferingId};
use ostler_provider::{LaunchSpec, ProviderError, ServedPool, tags};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::task::JoinSet;

/// A Ray cluster whose workers may run on the inventory's hosts.
#[derive(Debug, Clone, Default)]
pub struct RayCluster {
    /// The cluster's pools that use this provider.
    pub pools: Vec<ServedPool>,
    /// The maximum size of each pool. No workers are taken over beyond it, since they would be removed right away.
    pub maximums: BTreeMap<OfferingId, u32>,
    /// The nodes that the cluster reports.
    pub nodes: Vec<Node>,
}

/// A host that can be taken over.
struct Candidate<'c> {
    /// The pool that gets the machine.
    pool: &'c ServedPool,
    /// The worker nodes on the host. There is at least one.
    nodes: Vec<&'c Node>,
}

impl SshProvider {
    /// Claims the unclaimed hosts on which workers of `cluster` run, and returns their number. Each machine is tagged
    /// as if Ostler had launched it, under a new id from `new_instance_id`. Repeating the call is safe, and picks up
    /// hosts that were unreachable before.
    ///
    /// # Errors
    /// The template of a pool is invalid.
    pub async fn take_over(
        &self,
        cluster: &RayCluster,
        mut new_instance_id: impl FnMut() -> InstanceId,
    ) -> Result<usize, ProviderError> {
        let inner = &self.0;
        // Free hosts are polled rarely, so poll them now if a new node has appeared without a machine.
        if inner.has_new_workers(cluster) {
            inner
                .poll_hosts(|host| matches!(*host.state(), HostState { record: None, last_error: None, .. }))
                .await;
        }

        let mut count = 0;
        for host in &inner.hosts {
            cluster.record_nodes(host);
            let Some(Candidate { pool, nodes }) = inner.candidate(cluster, host) else { continue };

            let spec = LaunchSpec { instance: new_instance_id(), ..pool.dry_run_spec() };
            let token = LaunchToken::from_attempt(&spec.instance, spec.attempt);
            let claim = Claim {
                // The planner matches a node to its machine by the id that the node reports, or else by its address.
                id: nodes[0].cloud.clone().unwrap_or_else(|| CloudId::new(format!("{token}@{}", host.name))),
                tags: tags::write(&inner.config.site, &spec, &token)?,
                stop: Recipe::from_template(pool.offering.as_str(), &pool.template)?.stop_command(),
                address: Some(nodes[0].address.clone()),
            };
            let nodes = nodes.iter().map(|node| node.id.clone()).collect();
            let record = ClaimRecord { nodes, ..ClaimRecord::new(claim, &host.name) };

            // A takeover runs no start commands, so a head on the same host is not at risk.
            let stops_ray = false;
            if host.try_claim(inner.installer.ssh(), &inner.config.site, record, stops_ray).await {
                count += 1;
            }
        }
        Ok(count)
    }

    /// Returns a warning for each unclaimed host that runs a worker which none of `clusters` can take over. Such a host
    /// is not used. No host is claimed or released.
    pub async fn unusable_host_warnings(&self, clusters: &[RayCluster]) -> Vec<String> {
        let mut queries = JoinSet::new();
        for host in &self.0.hosts {
            let inner = self.0.clone();
            let host = host.clone();
            queries.spawn(async move {
                let _permit = inner.poll_permits.acquire().await;
                let report = host.fetch_report(inner.installer.ssh()).await.ok()?;
                report.claim.is_none().then_some(host)
            });
        }
        let unclaimed: Vec<_> = queries.join_all().await.into_iter().flatten().collect();

        let mut warnings = Vec::new();
        for host in &self.0.hosts {
            if !unclaimed.iter().any(|other| Arc::ptr_eq(other, host)) {
                continue;
            }
            for cluster in clusters {
                cluster.record_head(host);
            }
            let is_taken_over = clusters.iter().any(|cluster| self.0.candidate(cluster, host).is_some());
            if !is_taken_over && let Some(warning) = self.0.foreign_worker_warning(host) {
                warnings.push(warning);
            }
        }
        warnings
    }
}

impl Inner {
    /// Whether the cluster has a worker without a machine that it did not have at the previous call.
    fn has_new_workers(&self, cluster: &RayCluster) -> bool {
        let Some(pool) = cluster.pools.first() else { return false };
        let current: BTreeSet<_> = cluster
            .workers()
            .filter(|node| node.cloud.as_ref().is_none_or(|id| self.host_of(id).is_none()))
            .map(|node| node.id.clone())
            .collect();
        let previous = self.unmatched_nodes.lock().insert(pool.workload.clone(), current.clone());
        !current.is_subset(&previous.unwrap_or_default())
    }

    /// Decides whether the cluster can take over the host, and for which pool.
    fn candidate<'c>(&self, cluster: &'c RayCluster, host: &Arc<InventoryHost>) -> Option<Candidate<'c>> {
        let nodes = cluster.nodes_on(&host.name, &host.state())?;
        let has_machine = nodes[0].cloud.as_ref().is_some_and(|id| self.host_of(id).is_some());
        if has_machine {
            return None;
        }

        // A node whose node type is one of the pools must go to that pool. Any other goes to the first one with room.
        let own_pool = cluster.pools.iter().find(|pool| nodes[0].offering.as_ref() == Some(&pool.offering));
        let pool = match own_pool {
            Some(pool) if self.can_take_over(cluster, pool, host) => pool,
            Some(_) => return None,
            None => cluster.pools.iter().find(|pool| self.can_take_over(cluster, pool, host))?,
        };
        Some(Candidate { pool, nodes })
    }

    /// Whether `pool` is below its maximum and may use the host.
    fn can_take_over(&self, cluster: &RayCluster, pool: &ServedPool, host: &Arc<InventoryHost>) -> bool {
        let owner = Some(Owner::from_pool(pool));
        let machines = self.hosts.iter().filter(|host| host.state().owner() == owner).count();
        let has_room = cluster.maximums.get(&pool.offering).is_none_or(|max| machines < *max as usize);
        has_room && self.is_allowed(pool, host)
    }
}

impl RayCluster {
    fn workers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !node.head && node.status.is_up())
    }

    /// Stores the id of the cluster's head in the host's state, so that the head is recognized if it runs there.
    fn record_head(&self, host: &InventoryHost) {
        let head = self.nodes.iter().find(|node| node.head && node.status != NodeStatus::Dead);
        if let Some((pool, head)) = self.pools.first().zip(head) {
            host.state().heads.insert(pool.workload.clone(), head.id.clone());
        }
    }

    /// Stores the ids of the cluster's head and of the nodes of the host's machine. A raylet in a container can be
    /// recognized only by its node id, because its environment cannot be read.
    fn record_nodes(&self, host: &InventoryHost) {
        self.record_head(host);
        host.update_record(|record| {
            let claim = &record.claim;
            let is_of_machine = |node: &&Node| match &node.cloud {
                Some(cloud) => *cloud == claim.id,
                None => claim.address.as_ref() == Some(&node.address),
            };
            let nodes: BTreeSet<_> =
                self.workers().filter(is_of_machine).map(|node| node.id.clone()).collect();
            if !nodes.is_empty() {
                record.nodes = nodes;
            }
        });
    }

    /// The worker nodes on an unclaimed host, if there are any, all of them belong to this cluster, and they can be
    /// matched to a single machine.
    fn nodes_on(&self, name: &str, state: &HostState) -> Option<Vec<&Node>> {
        if state.record.is_some() || state.has_foreign_claim || state.last_error.is_some() {
            return None;
        }

        // Every raylet on the host, other than a known head, must be a worker of this cluster.
        let mut nodes = Vec::new();
        for raylet in state.workers.raylets.iter().filter(|raylet| !state.is_head(raylet)) {
            nodes.push(self.workers().find(|node| node.id == raylet.node)?);
        }

        // A host may hide the processes of other users, so fall back to matching by machine id or address.
        if nodes.is_empty() {
            let has_address =
                |node: &Node| node.address == name || state.address.as_ref() == Some(&node.address);
            let is_on_host = |node: &&Node| match node.cloud.as_ref().map(CloudId::as_str) {
                Some(id) => id == name || (id == node.address && has_address(node)),
                None => has_address(node),
            };
            nodes = self.workers().filter(is_on_host).collect();
        }

        let first = *nodes.first()?;
        if !nodes.iter().all(|node| node.cloud == first.cloud && node.address == first.address) {
            return None;
        }

        // A node without a machine id is matched by its address, so no node elsewhere may have the same one.
        let shares_address = |other: &Node| {
            other.status.is_up()
                && other.address == first.address
                && nodes.iter().all(|node| node.id != other.id)
        };
        if first.cloud.is_none() && self.nodes.iter().any(shares_address) {
            return None;
        }

        // A launch token on the host that is not part of the node's machine id means that an Ostler launched a worker
        // there through another provider, such as a local process. That worker already has a machine.
        let is_for_host = |token| first.cloud == Some(CloudId::new(format!("{token}@{name}")));
        state.workers.tokens.iter().all(is_for_host).then_some(nodes)
    }
}
