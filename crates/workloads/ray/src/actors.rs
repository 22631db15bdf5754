//! Which nodes have actors. The state of the cluster does not tell an actor from a task, so this takes calls of its own.

use crate::config::MESSAGE_BYTES_MAX;
use crate::link::Caller;
use crate::map::hex;
use crate::proto::gcs::actor_info_gcs_service_client::ActorInfoGcsServiceClient;
use crate::proto::gcs::{ActorFilters, ActorTableData, GetAllActorInfoRequest};
use ostler_model::{Node, NodeId, NodeStatus};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Being created, restarting and alive: the order in which an actor passes them, so that none slips between two calls.
/// Without a filter, the GCS would also send up to 100,000 dead actors.
const LIVING: [i32; 3] = [1, 3, 2];
/// The observation waits for the answer, and launches wait for the observation.
const DEADLINE: Duration = Duration::from_secs(2);
/// A listing is reused for this many times as long as it took, so a GCS with many actors is asked less often.
const REUSE_FACTOR: u32 = 20;
/// So many actors of a node are named, each with at most so many characters.
const NAMED_MAX: usize = 3;
const NAME_LENGTH_MAX: usize = 100;

/// The names of the actors on each node.
type Hosts = BTreeMap<NodeId, Vec<String>>;

#[derive(Debug, Default)]
pub(crate) struct Actors {
    /// `None` if the last listing failed.
    hosts: Option<Hosts>,
    reuse_until: Option<Instant>,
}

impl Actors {
    /// Asks Ray only while a worker is busy.
    pub(crate) async fn mark(&mut self, caller: &Caller, nodes: &mut [Node]) {
        if !nodes.iter().any(|node| is_in_doubt(node) && node.status == NodeStatus::Running) {
            return;
        }

        let began = Instant::now();
        if self.reuse_until.is_none_or(|until| until <= began) {
            self.hosts = hosts_in_time(caller).await;
            self.reuse_until = Some(began + began.elapsed() * REUSE_FACTOR);
        }
        mark_hosts(self.hosts.as_ref(), nodes);
    }
}

/// Asks Ray in any case, because the GCS calls a node idle for up to a second after an actor has arrived.
pub(crate) async fn mark_afresh(caller: &Caller, nodes: &mut [Node]) {
    mark_hosts(hosts_in_time(caller).await.as_ref(), nodes);
}

/// Marks the workers that have actors. If Ray does not say which do, that is all busy ones.
fn mark_hosts(hosts: Option<&Hosts>, nodes: &mut [Node]) {
    for node in nodes.iter_mut().filter(|node| is_in_doubt(node)) {
        let Some(hosts) = hosts else {
            node.is_stateful = node.status == NodeStatus::Running;
            continue;
        };
        if let Some(names) = hosts.get(&node.id) {
            node.is_stateful = true;
            node.activity.push(activity(names));
        }
    }
}

fn is_in_doubt(node: &Node) -> bool {
    node.status.is_up() && !node.head && !node.is_stateful
}

async fn hosts_in_time(caller: &Caller) -> Option<Hosts> {
    timeout(DEADLINE, list_hosts(caller)).await.ok().flatten()
}

async fn list_hosts(caller: &Caller) -> Option<Hosts> {
    let mut client =
        ActorInfoGcsServiceClient::new(caller.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut hosts = Hosts::new();

    for state in LIVING {
        let request = GetAllActorInfoRequest { filters: Some(ActorFilters { state: Some(state) }) };
        let reply = match client.get_all_actor_info(caller.request(request)).await {
            Ok(reply) => reply.into_inner(),
            Err(status) => {
                tracing::debug!(%status, "cannot list Ray's actors");
                return None;
            }
        };
        if reply.status.is_some_and(|status| status.code != 0) {
            return None;
        }

        for actor in &reply.actor_table_data {
            let Some(address) = &actor.address else { continue };
            hosts.entry(NodeId::new(hex(&address.node_id))).or_default().push(name(actor));
        }
    }

    hosts.values_mut().for_each(|names| names.sort());
    Some(hosts)
}

fn name(ActorTableData { name, class_name, .. }: &ActorTableData) -> String {
    let whole = if name.is_empty() { class_name.clone() } else { format!("{name} ({class_name})") };
    whole.chars().filter(|character| !character.is_control()).take(NAME_LENGTH_MAX).collect()
}

fn activity(names: &[String]) -> String {
    match names.split_at(names.len().min(NAMED_MAX)) {
        (named, []) => format!("Actors: {}.", named.join(", ")),
        (named, others) => format!("Actors: {} and {} more.", named.join(", "), others.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::workload_state;
    use crate::proto::autoscaler::{self as ray, ClusterResourceState, NodeState};

    /// Which of an idle and a busy worker count as stateful.
    fn marks(hosts: Option<&Hosts>) -> Vec<bool> {
        let workers = [(1, ray::NodeStatus::Idle), (2, ray::NodeStatus::Running)]
            .map(|(id, status)| NodeState { node_id: vec![id], status: status.into(), ..Default::default() });
        let state = ClusterResourceState { node_states: workers.into(), ..Default::default() };
        let mut nodes = workload_state(state).nodes.to_vec();

        mark_hosts(hosts, &mut nodes);
        nodes.iter().map(|node| node.is_stateful).collect()
    }

    #[test]
    fn an_actor_counts_on_a_node_that_is_still_reported_idle() {
        let hosts = Hosts::from([(NodeId::new("01"), vec!["Counter".to_owned()])]);
        assert_eq!(marks(Some(&hosts)), [true, false]);
    }

    #[test]
    fn without_a_listing_only_busy_nodes_count() {
        assert_eq!(marks(None), [false, true]);
    }
}
