//! Makes machines of the workers that a cluster has on our hosts already, without touching them.

use crate::inventory::{Spot, State};
use crate::map::{Claim, Record};
use crate::provider::{Inner, SshProvider};
use ostler_install::Recipe;
use ostler_model::{CloudId, InstanceId, LaunchToken, Node, NodeStatus, OfferingId};
use ostler_provider::{LaunchSpec, ProviderError, ServedPool, tags};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::task::JoinSet;

/// A Ray cluster that uses the hosts.
#[derive(Debug, Clone, Default)]
pub struct RayCluster {
    /// Its pools at this provider.
    pub pools: Vec<ServedPool>,
    /// Pools take over no workers above these numbers, because those would have to go.
    pub maximums: BTreeMap<OfferingId, u32>,
    /// The nodes that it reports.
    pub nodes: Vec<Node>,
}

impl SshProvider {
    /// Claims the hosts on which workers of this cluster run, each under a new `name`, and returns how many there are. It can be repeated
    /// at any time, and then finds the hosts that did not answer before.
    ///
    /// # Errors
    /// The template of a pool is invalid.
    pub async fn take_over(
        &self,
        cluster: &RayCluster,
        mut name: impl FnMut() -> InstanceId,
    ) -> Result<usize, ProviderError> {
        let inner = &self.0;
        // Free hosts are asked only now and then, so a new node without a machine is a reason to ask at once.
        if inner.has_new_workers(cluster) {
            inner.look(|spot| matches!(*spot.state(), State { record: None, trouble: None, .. })).await;
        }
        let mut count = 0;
        for spot in &inner.spots {
            cluster.recognize(spot);
            let Some((pool, nodes)) = inner.candidate(cluster, spot) else { continue };
            let spec = LaunchSpec { instance: name(), ..pool.trial() };
            let token = LaunchToken::of(&spec.instance, spec.attempt);
            let claim = Claim {
                // The planner finds the machine of a node by the id that the node reports, or else by its address.
                id: nodes[0].cloud.clone().unwrap_or_else(|| CloudId::new(format!("{token}@{}", spot.name))),
                tags: tags::write(&inner.config.site, &spec, &token)?,
                stop: Recipe::of(pool.pool.as_str(), &pool.template)?.stop_command(),
                address: Some(nodes[0].address.clone()),
            };
            let nodes = nodes.iter().map(|node| node.id.clone()).collect();
            let record = Record { nodes, ..Record::new(claim, &spot.name) };
            count += usize::from(spot.claim(inner.installer.ssh(), &inner.config.site, record, false).await);
        }
        Ok(count)
    }

    /// Names the hosts that would be neither used nor taken over for these clusters. It changes nothing.
    pub async fn skipped(&self, clusters: &[RayCluster]) -> Vec<String> {
        let mut questions = JoinSet::new();
        for spot in &self.0.spots {
            let (inner, spot) = (self.0.clone(), spot.clone());
            questions.spawn(async move {
                let _slot = inner.looks.acquire().await;
                spot.ask(inner.installer.ssh())
                    .await
                    .is_ok_and(|answer| answer.claim.is_none())
                    .then_some(spot)
            });
        }
        let unclaimed: Vec<_> = questions.join_all().await.into_iter().flatten().collect();
        let warning = |spot: &Arc<Spot>| {
            unclaimed.iter().find(|other| Arc::ptr_eq(other, spot))?;
            clusters.iter().for_each(|cluster| cluster.note_head(spot));
            let is_taken_over = clusters.iter().any(|cluster| self.0.candidate(cluster, spot).is_some());
            self.0.warning(spot).filter(|_| !is_taken_over)
        };
        self.0.spots.iter().filter_map(warning).collect()
    }
}

impl Inner {
    /// Has the cluster got a worker since the last call that is on none of our machines?
    fn has_new_workers(&self, cluster: &RayCluster) -> bool {
        let Some(pool) = cluster.pools.first() else { return false };
        let has_no_machine = |node: &&Node| node.cloud.as_ref().is_none_or(|id| self.spot_of(id).is_none());
        let now: BTreeSet<_> = cluster.workers().filter(has_no_machine).map(|node| node.id.clone()).collect();
        let before = self.unplaced.lock().insert(pool.workload.clone(), now.clone());
        !now.is_subset(&before.unwrap_or_default())
    }

    /// The pool that takes over this host, with the nodes on it.
    fn candidate<'c>(
        &self,
        cluster: &'c RayCluster,
        spot: &Arc<Spot>,
    ) -> Option<(&'c ServedPool, Vec<&'c Node>)> {
        let nodes = cluster.nodes_on(&spot.name, &spot.state())?;
        if nodes[0].cloud.as_ref().is_some_and(|id| self.spot_of(id).is_some()) {
            return None;
        }
        let can_take = |pool: &&ServedPool| {
            let owner = Some((pool.workload.clone(), pool.pool.clone()));
            let machines = self.spots.iter().filter(|spot| spot.state().owner() == owner).count();
            let has_room = cluster.maximums.get(&pool.pool).is_none_or(|max| machines < *max as usize);
            has_room && self.is_allowed(pool, spot)
        };
        let own = cluster.pools.iter().find(|pool| nodes[0].pool.as_ref() == Some(&pool.pool));
        let pool = match own {
            Some(own) => Some(own).filter(can_take),
            None => cluster.pools.iter().find(can_take),
        };
        Some((pool?, nodes))
    }
}

impl RayCluster {
    fn workers(&self) -> impl Iterator<Item = &Node> {
        self.nodes.iter().filter(|node| !node.head && node.status.is_up())
    }

    fn note_head(&self, spot: &Spot) {
        let head = self.nodes.iter().find(|node| node.head && node.status != NodeStatus::Dead);
        if let Some((pool, head)) = self.pools.first().zip(head) {
            spot.state().heads.insert(pool.workload.clone(), head.id.clone());
        }
    }

    /// Notes which Ray nodes on a host are the head or those of its machine. A process in a container cannot tell that itself.
    fn recognize(&self, spot: &Spot) {
        self.note_head(spot);
        spot.amend(|record| {
            let claim = &record.claim;
            let is_its = |node: &&Node| match &node.cloud {
                Some(cloud) => *cloud == claim.id,
                None => claim.address.as_ref() == Some(&node.address),
            };
            let nodes: BTreeSet<_> = self.workers().filter(is_its).map(|node| node.id.clone()).collect();
            if !nodes.is_empty() {
                record.nodes = nodes;
            }
        });
    }

    /// The workers on an unclaimed host, if they are all of this cluster and can be matched to one machine. The list is never empty.
    fn nodes_on(&self, host: &str, state: &State) -> Option<Vec<&Node>> {
        if state.record.is_some() || state.taken || state.trouble.is_some() {
            return None;
        }
        let raylets = state.workers.raylets.iter().filter(|raylet| !state.is_head(raylet));
        let nodes = raylets.map(|raylet| self.workers().find(|node| node.id == raylet.node));
        let mut nodes: Vec<&Node> = nodes.collect::<Option<_>>()?;
        if nodes.is_empty() {
            // A host may hide the processes of other users.
            let has_address =
                |node: &Node| node.address == host || state.address.as_ref() == Some(&node.address);
            let is_here = |node: &&Node| match node.cloud.as_ref().map(CloudId::as_str) {
                Some(id) => id == host || id == node.address && has_address(node),
                None => has_address(node),
            };
            nodes = self.workers().filter(is_here).collect();
        }
        let first = *nodes.first()?;
        let is_one_machine =
            nodes.iter().all(|node| node.cloud == first.cloud && node.address == first.address);
        let shares_address = |other: &Node| {
            other.status.is_up()
                && other.address == first.address
                && nodes.iter().all(|node| node.id != other.id)
        };
        let can_be_matched = first.cloud.is_some() || !self.nodes.iter().any(shares_address);
        // A worker that an Ostler has launched elsewhere, such as a process on this host, has a machine already.
        let is_for_host = |token| first.cloud == Some(CloudId::new(format!("{token}@{host}")));
        (is_one_machine && can_be_matched && state.workers.tokens.iter().all(is_for_host)).then_some(nodes)
    }
}
