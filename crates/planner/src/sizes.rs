//! Ray node types that declare no resources: those of `type: local`, and those whose provider could not be asked. Their
//! size is measured on their nodes.

use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::snapshot::Snapshot;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{Node, Pool, PoolId, Resources};
use serde::{Deserialize, Serialize};

/// The size of a pool's last nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    /// The largest amount of each resource.
    pub resources: Resources,
    /// The measurement holds only for this launch hash.
    pub launch_hash: String,
}

/// The pools that may have workers and declare no resources, each with its size if that is known.
pub(crate) struct Sizes(BTreeMap<PoolId, Option<Measured>>);

impl Sizes {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let is_undeclared =
            |pool: &&Pool| snapshot.policy.ray().is_some() && pool.max > 0 && pool.resources.0.is_empty();
        let size = |pool: &Pool| {
            let remembered =
                snapshot.memory.measured.get(&pool.id).filter(|size| size.launch_hash == pool.launch_hash);
            (pool.id.clone(), measure(snapshot, pool).or_else(|| remembered.cloned()))
        };
        Self(snapshot.pools.iter().filter(is_undeclared).map(size).collect())
    }

    /// The snapshot with the measured sizes in place of the missing ones. Ray's own autoscaler measures nothing.
    pub(crate) fn fill<'a>(&self, mut snapshot: Cow<'a, Snapshot>) -> Cow<'a, Snapshot> {
        for n in 0..snapshot.pools.len() {
            if let Some(Some(size)) =
                self.0.get(&snapshot.pools[n].id).filter(|_| !snapshot.policy.is_ray_exact())
            {
                snapshot.to_mut().pools[n].resources = size.resources.clone();
            }
        }
        snapshot
    }

    /// Remembers the sizes, and says which are unknown. Ray cancels tasks that are reported as impossible, and the next
    /// machine of such a pool may be large enough for any task.
    pub(crate) fn review(self, draft: &mut Draft<'_>) {
        if !self.0.is_empty() {
            draft.report.unplaced.iter_mut().for_each(|demand| demand.impossible = false);
        }
        for (pool, _) in self.0.iter().filter(|(_, size)| size.is_none()) {
            if !draft.report.unplaced.is_empty() {
                draft.warn(Subject::Pool(pool.clone()), Reason::SizeUnknown);
                probe(draft, pool);
            }
        }
        draft.memory.measured = self.0.into_iter().filter_map(|(pool, size)| Some((pool, size?))).collect();
    }
}

fn measure(snapshot: &Snapshot, pool: &Pool) -> Option<Measured> {
    let (state, _) = snapshot.seen()?;
    let is_worker = |node: &&Node| !node.head && node.status.is_up() && node.pool.as_ref() == Some(&pool.id);
    let resources = largest(state.nodes.iter().filter(is_worker).map(|node| &node.total));
    (!resources.0.is_empty()).then(|| Measured { resources, launch_hash: pool.launch_hash.clone() })
}

/// The largest amount of each resource that any of these machines has.
pub(crate) fn largest<'r>(machines: impl Iterator<Item = &'r Resources>) -> Resources {
    let mut largest = BTreeMap::new();
    for (name, amount) in machines.flat_map(Resources::iter) {
        // Ray adds resources that stand for the node itself and for the placement groups on it.
        if !name.starts_with("node:") && !name.contains("_group_") {
            let known = largest.entry(name.clone()).or_insert(amount);
            *known = amount.max(*known);
        }
    }
    largest.into_iter().collect()
}

/// Starts one host of `type: local` to measure it. That type is known by its workers having the head's node type. No
/// other machine is launched blindly: it may be expensive, and its provider will tell its size.
fn probe(draft: &mut Draft<'_>, pool: &PoolId) {
    let policy = &draft.snapshot.policy;
    let existing: Vec<&Instance> =
        draft.instances.values().filter(|one| !one.state().name().is_final()).collect();
    let has_room = policy.max_workers.is_none_or(|max| existing.len() < max as usize);
    let is_free = draft.report.hold.is_none() && draft.is_seen(pool) && draft.unavailable(pool).is_none();
    if policy.head_pool() != Some(pool) || policy.is_ray_exact() || !has_room || !is_free {
        return;
    }
    if existing.iter().all(|one| one.pool() != pool) {
        let (cause, (serial, id)) = (draft.report.unplaced[0].kind, draft.memory.next_id());
        let instance = Instance::queued(id, serial, pool.clone(), cause, draft.snapshot.now);
        draft.create(instance, Reason::Wanted { cause });
    }
}
