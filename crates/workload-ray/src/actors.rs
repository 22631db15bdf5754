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
    /// Marks the busy workers that have actors. If Ray does not say which do, that is all of them.
    pub(crate) async fn mark(&mut self, caller: &Caller, nodes: &mut [Node]) {
        let is_in_doubt = |node: &Node| node.status == NodeStatus::Running && !node.head && !node.is_stateful;
        if !nodes.iter().any(is_in_doubt) {
            return;
        }

        let began = Instant::now();
        if self.reuse_until.is_none_or(|until| until <= began) {
            self.hosts = timeout(DEADLINE, list_hosts(caller)).await.ok().flatten();
            self.reuse_until = Some(began + began.elapsed() * REUSE_FACTOR);
        }

        for node in nodes.iter_mut().filter(|node| is_in_doubt(node)) {
            let actors = self.hosts.as_ref().and_then(|hosts| hosts.get(&node.id));
            node.is_stateful = self.hosts.is_none() || actors.is_some();
            node.activity.extend(actors.map(|names| activity(names)));
        }
    }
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
