//! Ray node types that declare no resources: those of `type: local`, and those whose provider could not be asked. Their
//! size is measured on their nodes. So is the memory of a type that declares all but that, since Ray Data asks for memory
//! by itself.

use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::snapshot::Snapshot;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{Node, Pool, PoolId, Resources, Want};
use serde::{Deserialize, Serialize};

const MEMORY: &str = "memory";

/// The size of a pool's last nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Measured {
    /// The largest amount of each resource.
    pub resources: Resources,
    /// A whole size holds only for this launch hash.
    pub launch_hash: String,
}

/// What has been measured of the pools that may have workers.
pub(crate) struct Sizes {
    /// Those that declare no resources, each with its size if that is known.
    whole: BTreeMap<PoolId, Option<Measured>>,
    /// Those that declare no memory, and have had a node.
    memory: BTreeMap<PoolId, Measured>,
    /// Without prices, memory makes a type look larger than those that were never launched. So it counts only while
    /// demand asks for it.
    memory_counts: bool,
}

impl Sizes {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let mut sizes = Self { whole: BTreeMap::new(), memory: BTreeMap::new(), memory_counts: false };
        if snapshot.policy.ray().is_none() {
            return sizes;
        }

        for pool in snapshot.pools.iter().filter(|pool| pool.max > 0) {
            let remembered = snapshot.memory.measured.get(&pool.id);
            if pool.resources.0.is_empty() {
                let remembered = remembered.filter(|size| size.launch_hash == pool.launch_hash);
                sizes.whole.insert(pool.id.clone(), measure(snapshot, pool).or_else(|| remembered.cloned()));
            } else if pool.resources.get(MEMORY).is_zero() {
                // An older configuration is a better guess than none, and its first new node corrects it.
                let size = measure(snapshot, pool).or_else(|| remembered.cloned()).and_then(only_memory);
                sizes.memory.extend(size.map(|size| (pool.id.clone(), size)));
            }
        }

        sizes.memory_counts = !sizes.memory.is_empty() && asks_for_memory(snapshot);
        sizes
    }

    /// The snapshot with the measured sizes in place of the missing ones. Ray's own autoscaler measures nothing.
    pub(crate) fn fill<'a>(&self, mut snapshot: Cow<'a, Snapshot>) -> Cow<'a, Snapshot> {
        if snapshot.policy.is_ray_exact() {
            return snapshot;
        }

        for n in 0..snapshot.pools.len() {
            let id = &snapshot.pools[n].id;
            let memory = self.memory.get(id).filter(|_| self.memory_counts);
            if let Some(size) = self.whole.get(id).and_then(Option::as_ref).or(memory) {
                snapshot.to_mut().pools[n].resources.overwrite(&size.resources);
            }
        }
        snapshot
    }

    /// Remembers the sizes, and says which are unknown. Ray cancels tasks that are reported as impossible, and the next
    /// machine of a measured pool may be large enough for any task.
    pub(crate) fn review(self, draft: &mut Draft<'_>) {
        if !self.whole.is_empty() || self.memory_counts {
            draft.report.unplaced.iter_mut().for_each(|demand| demand.impossible = false);
        }
        for (pool, _) in self.whole.iter().filter(|(_, size)| size.is_none()) {
            if !draft.report.unplaced.is_empty() {
                draft.warn(Subject::Pool(pool.clone()), Reason::SizeUnknown);
                probe(draft, pool);
            }
        }

        let known = self.whole.into_iter().filter_map(|(pool, size)| Some((pool, size?)));
        draft.memory.measured = known.chain(self.memory).collect();
    }
}

impl Snapshot {
    /// The pools with the memory that their nodes have had, where they declare none.
    pub fn pools_with_measured_memory(&self) -> Vec<Pool> {
        let sizes = Sizes::of(self);
        let mut pools = self.pools.clone();
        for pool in &mut pools {
            if let Some(size) = sizes.memory.get(&pool.id) {
                pool.resources.overwrite(&size.resources);
            }
        }
        pools
    }
}

fn asks_for_memory(snapshot: &Snapshot) -> bool {
    let Some((state, _)) = snapshot.seen() else { return false };
    let demand = &state.demand;
    let mut bundles =
        Want::all(&demand.tasks, &demand.gangs, &demand.floors).flat_map(Want::versions).flatten();
    bundles.any(|bundle| !bundle.shape.resources.get(MEMORY).is_zero())
}

fn only_memory(size: Measured) -> Option<Measured> {
    let memory = size.resources.get(MEMORY);
    (!memory.is_zero()).then(|| Measured { resources: [(MEMORY, memory)].into_iter().collect(), ..size })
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
