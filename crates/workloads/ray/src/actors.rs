//! Finds the Ray nodes that host actors, and marks them as stateful so that they are not drained voluntarily. The
//! cluster state does not distinguish actors from tasks, so this needs separate `GetAllActorInfo` calls.

use crate::config::MESSAGE_BYTES_MAX;
use crate::connection::GcsClient;
use crate::map::encode_hex;
use crate::proto::gcs::actor_info_gcs_service_client::ActorInfoGcsServiceClient;
use crate::proto::gcs::{ActorFilters, ActorTableData, GetAllActorInfoRequest};
use ostler_model::{Node, NodeId, NodeStatus};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The `ActorState` values `PENDING_CREATION`, `RESTARTING` and `ALIVE`. They are queried in the order in which an
/// actor passes through them, so that an actor whose state changes between two calls is not missed. Without a filter,
/// the GCS would also return up to 100,000 dead actors.
const LIVE_ACTOR_STATES: [i32; 3] = [1, 3, 2];
/// The timeout for listing actors. It is short because the listing delays the observation, and thereby launches.
const LIST_TIMEOUT: Duration = Duration::from_secs(2);
/// A listing is cached for this multiple of its duration, so a GCS with many actors is queried less often.
const CACHE_TIME_FACTOR: u32 = 20;
/// How many actors are named in a node's activity: the text that tells users what keeps the node busy.
const NAMED_MAX: usize = 3;
/// Longer actor names are truncated to this many characters.
const NAME_LENGTH_MAX: usize = 100;

/// The sorted names of the actors on each node.
type ActorsByNode = BTreeMap<NodeId, Vec<String>>;

/// Caches the most recent listing of actors between observations.
#[derive(Debug, Default)]
pub(crate) struct ActorCache {
    /// `None` if the last listing failed.
    actors_by_node: Option<ActorsByNode>,
    expires_at: Option<Instant>,
}

impl ActorCache {
    /// Marks the workers that host actors as stateful. Does nothing unless some unmarked worker is busy.
    pub(crate) async fn mark_stateful_nodes(&mut self, gcs_client: &GcsClient, nodes: &mut [Node]) {
        if !nodes.iter().any(|node| is_unmarked_worker(node) && node.status == NodeStatus::Running) {
            return;
        }

        let started_at = Instant::now();
        if self.expires_at.is_none_or(|until| until <= started_at) {
            self.actors_by_node = list_actors_with_timeout(gcs_client).await;
            self.expires_at = Some(started_at + started_at.elapsed() * CACHE_TIME_FACTOR);
        }
        apply_listing(self.actors_by_node.as_ref(), nodes);
    }
}

/// Marks the workers that host actors as stateful, from a new listing. The listing is made even if all workers seem
/// idle, because the GCS reports a node as idle for up to a second after an actor has arrived.
pub(crate) async fn mark_stateful_nodes_uncached(gcs_client: &GcsClient, nodes: &mut [Node]) {
    apply_listing(list_actors_with_timeout(gcs_client).await.as_ref(), nodes);
}

/// Applies a listing of actors to the nodes. If the listing failed, every busy worker is assumed to be stateful.
fn apply_listing(actors_by_node: Option<&ActorsByNode>, nodes: &mut [Node]) {
    for node in nodes.iter_mut().filter(|node| is_unmarked_worker(node)) {
        let Some(actors_by_node) = actors_by_node else {
            node.is_stateful = node.status == NodeStatus::Running;
            continue;
        };
        if let Some(names) = actors_by_node.get(&node.id) {
            node.is_stateful = true;
            node.activity.push(describe_actors(names));
        }
    }
}

/// Whether the node is a live worker that is not known to be stateful yet.
fn is_unmarked_worker(node: &Node) -> bool {
    node.status.is_up() && !node.head && !node.is_stateful
}

async fn list_actors_with_timeout(gcs_client: &GcsClient) -> Option<ActorsByNode> {
    timeout(LIST_TIMEOUT, list_actors(gcs_client)).await.ok().flatten()
}

/// Lists the live actors by node. Returns `None` if any call fails.
async fn list_actors(gcs_client: &GcsClient) -> Option<ActorsByNode> {
    let mut client = ActorInfoGcsServiceClient::new(gcs_client.channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut actors_by_node = ActorsByNode::new();

    for state in LIVE_ACTOR_STATES {
        let request = GetAllActorInfoRequest { filters: Some(ActorFilters { state: Some(state) }) };
        let reply = match client.get_all_actor_info(gcs_client.request(request)).await {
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
            actors_by_node
                .entry(NodeId::new(encode_hex(&address.node_id)))
                .or_default()
                .push(display_name(actor));
        }
    }

    for names in actors_by_node.values_mut() {
        names.sort();
    }
    Some(actors_by_node)
}

/// Formats an actor as `NAME (CLASS)`, or as `CLASS` if it is unnamed.
fn display_name(ActorTableData { name, class_name, .. }: &ActorTableData) -> String {
    let full_name = if name.is_empty() { class_name.clone() } else { format!("{name} ({class_name})") };
    full_name.chars().filter(|character| !character.is_control()).take(NAME_LENGTH_MAX).collect()
}

/// Describes a node's actors for its activity text, such as `Actors: A, B, C and 2 more.`
fn describe_actors(names: &[String]) -> String {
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

    /// Returns whether an idle worker and a busy worker are marked as stateful.
    fn marks(actors_by_node: Option<&ActorsByNode>) -> Vec<bool> {
        let workers = [(1, ray::NodeStatus::Idle), (2, ray::NodeStatus::Running)]
            .map(|(id, status)| NodeState { node_id: vec![id], status: status.into(), ..Default::default() });
        let state = ClusterResourceState { node_states: workers.into(), ..Default::default() };
        let mut nodes = workload_state(state).nodes.to_vec();

        apply_listing(actors_by_node, &mut nodes);
        nodes.iter().map(|node| node.is_stateful).collect()
    }

    #[test]
    fn an_actor_counts_on_a_node_that_is_still_reported_idle() {
        let actors_by_node = ActorsByNode::from([(NodeId::new("01"), vec!["Counter".to_owned()])]);
        assert_eq!(marks(Some(&actors_by_node)), [true, false]);
    }

    #[test]
    fn without_a_listing_only_busy_nodes_count() {
        assert_eq!(marks(None), [false, true]);
    }
}
