//! When a node that nothing needs will go, if nothing needs it until then.

use crate::draft::Explained;
use crate::memory::Memory;
use crate::memory::former_offerings::idle_timeout_of;
use crate::reason::Reason;
use crate::snapshot::Snapshot;
use alloc::collections::BTreeMap;
use core::cell::OnceCell;
use ostler_lifecycle::Instance;
use ostler_model::{Millis, NodeId, NodeStatus, Timestamp};
use ostler_scaling::kubernetes::problem::Keep as NodeStays;
use ostler_scaling::ray::problem::Keep;

pub(crate) struct GoesAt<'a> {
    snapshot: &'a Snapshot,
    memory: &'a Memory,
    /// How long each node has been idle; only needed if one is.
    idle: OnceCell<BTreeMap<&'a NodeId, Millis>>,
}

impl<'a> GoesAt<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, memory: &'a Memory) -> Self {
        Self { snapshot, memory, idle: OnceCell::new() }
    }

    pub(crate) fn of(&self, instance: &Instance, why: &Explained) -> Option<Timestamp> {
        let node = instance.state().node()?;
        match (why.kept, why.reason.as_deref()) {
            _ if self.memory.overrides.has_a_pause() => None,
            (_, Some(Reason::Protected)) => None,
            (_, Some(Reason::NodeKept { why: NodeStays::NotLongEnough })) => Some(why.waste?.until),
            (Some(Keep::NotIdleLongEnough), _) => {
                let (_, seen_at) = self.snapshot.seen()?;
                let offering =
                    self.snapshot.offerings.iter().find(|offering| offering.id == *instance.offering());
                let timeout = idle_timeout_of(offering, self.snapshot.policy.ray()?)?;
                Some(seen_at - *self.idle().get(node)? + timeout)
            }
            _ => None,
        }
    }

    fn idle(&self) -> &BTreeMap<&'a NodeId, Millis> {
        self.idle.get_or_init(|| {
            let nodes = self.snapshot.seen().into_iter().flat_map(|(state, _)| state.nodes.iter());
            nodes
                .filter(|node| node.status != NodeStatus::Running)
                .map(|node| (&node.id, node.idle))
                .collect()
        })
    }
}
