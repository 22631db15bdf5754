//! `busy`: no work fails because Ostler ended its machine without a drain that was allowed.

use super::Check;
use crate::cluster::AnyCluster;
use crate::world::{Site, World};
use ostler_model::{EndCause, Millis, NodeId, Timestamp, WorkloadId};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Busy {
    seen: BTreeMap<WorkloadId, usize>,
    /// Polars workers that Ostler let go right after their scheduler had spared them. The protocol has no drain, so
    /// nothing can keep the scheduler from starting a query on one while it is being terminated.
    released: BTreeMap<NodeId, Timestamp>,
}

/// From a request for fewer workers until the decision is in the store.
const RIGHT_AFTER: Millis = Millis::secs(30);

/// From that decision, or from the end of the faults that delayed it, until the machine is gone.
const ENDS_WITHIN: Millis = Millis::secs(120);

impl Check for Busy {
    fn name(&self) -> &'static str {
        "busy"
    }

    fn after(&mut self, world: &World) -> Result<(), String> {
        for (id, site) in &world.sites {
            if let AnyCluster::Polars(polars) = &site.cluster {
                let ending = site.records.values().filter(|record| record.state().end_cause().is_some());
                let names = ending
                    .filter(|record| record.state().cloud().is_some())
                    .map(|record| record.name().as_str());
                self.released.extend(
                    names
                        .filter(|name| polars.has_spared(name, world.now - RIGHT_AFTER))
                        .map(|name| (name.into(), world.now)),
                );
            }
            let killed = site.cluster.killed();
            let seen = self.seen.get(id).copied().unwrap_or(0);
            if killed.len() == seen {
                continue;
            }
            self.seen.insert(id.clone(), killed.len());
            let is_excused = |node: &NodeId| {
                self.released
                    .get(node)
                    .is_some_and(|&at| world.now <= at.max(world.troubled_until) + ENDS_WITHIN)
            };
            for one in killed[seen..].iter().filter(|one| !is_excused(&one.node)) {
                if let Some(cause) = one.by_us.filter(|cause| !is_allowed(world, site, *cause)) {
                    return Err(format!(
                        "{} at work on {} failed: it was ended as {cause}",
                        one.work, one.node
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Pods are moved, and a Polars scheduler names workers that are free. Work on a Ray node that has to go has its time.
fn is_allowed(world: &World, site: &Site, cause: EndCause) -> bool {
    let by_order = matches!(
        cause,
        EndCause::MaxPerPool
            | EndCause::MaxTotal
            | EndCause::Outdated
            | EndCause::PoolGone
            | EndCause::Asked
            | EndCause::Reclaimed
    );
    let is_moved = matches!(site.cluster, AnyCluster::Kube(_));
    matches!(site.cluster, AnyCluster::Ray(_)) && by_order || !is_moved && is_unseen(world, cause)
}

/// A node that does not show, or shows no status that we know, has never joined for us.
fn is_unseen(world: &World, cause: EndCause) -> bool {
    cause == EndCause::NeverJoined && world.now < world.odd_until + LONG_AFTER
}

/// The time-out of a machine without a node, and the time for its end to arrive.
const LONG_AFTER: Millis = Millis::secs(60);
