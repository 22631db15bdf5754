//! Ray node types that declare no resources: those of `type: local`, and those whose provider could not be asked. Their
//! size is measured on their nodes. So is the memory of a type that declares all but that, since Ray Data asks for memory
//! by itself.

use crate::draft::Draft;
use crate::plan::Subject;
use crate::reason::Reason;
use crate::report::demand_key::DemandKey;
use crate::snapshot::Snapshot;
use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Instance;
use ostler_model::{Offering, OfferingId, OfferingIx, Resources, Want};

const MEMORY: &str = "memory";

/// The size of a pool's last nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Measured {
    /// The largest amount of each resource.
    pub resources: Resources,
    /// A whole size holds only for this launch hash.
    pub launch_hash: String,
}

impl Measured {
    fn of(offering: &Offering, resources: Resources) -> Option<Self> {
        (!resources.0.is_empty()).then(|| Self { resources, launch_hash: offering.launch_hash.clone() })
    }
}

/// What has been measured of the offerings that may have workers.
#[derive(Default)]
pub(crate) struct Sizes {
    /// Those that declare no resources, each with its size if that is known.
    whole: BTreeMap<OfferingId, Option<Measured>>,
    /// Those that declare no memory, and have had a node.
    memory: BTreeMap<OfferingId, Measured>,
    /// The requests that ask for memory. Without prices, memory makes a type look larger than those that
    /// were never launched. So it counts only while there are any.
    wants_of_memory: BTreeSet<DemandKey>,
}

impl Sizes {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let mut sizes = Self::default();
        if snapshot.policy.ray().is_none() {
            return sizes;
        }

        let workers = workers_by_offering(snapshot);
        for offering in snapshot.offerings.iter().filter(|offering| offering.max > 0) {
            let remembered = snapshot.memory.ray.measured.get(&offering.id);
            let totals = workers.get(&offering.id).into_iter().flatten().copied();
            if offering.resources.0.is_empty() {
                let remembered = remembered.filter(|size| size.launch_hash == offering.launch_hash);
                let size = Measured::of(offering, largest(totals)).or_else(|| remembered.cloned());
                sizes.whole.insert(offering.id.clone(), size);
            } else if offering.resources.get(MEMORY).is_zero() {
                // An older configuration is a better guess than none, and its first new node corrects it.
                let size = most_memory(offering, totals)
                    .or_else(|| most_memory(offering, remembered.map(|size| &size.resources).into_iter()));
                sizes.memory.extend(size.map(|size| (offering.id.clone(), size)));
            }
        }

        if !sizes.memory.is_empty() {
            sizes.wants_of_memory = wants_of_memory(snapshot);
        }
        sizes
    }

    /// The snapshot with the measured sizes in place of the missing ones. Ray's own autoscaler measures nothing.
    pub(crate) fn fill<'a>(&self, mut snapshot: Cow<'a, Snapshot>) -> Cow<'a, Snapshot> {
        if snapshot.policy.is_ray_exact() {
            return snapshot;
        }

        for n in OfferingIx::all(snapshot.offerings.len()) {
            let id = &snapshot.offerings[n].id;
            let memory = self.memory.get(id).filter(|_| !self.wants_of_memory.is_empty());
            if let Some(size) = self.whole.get(id).and_then(Option::as_ref).or(memory) {
                snapshot.to_mut().offerings[n].resources.overwrite(&size.resources);
            }
        }
        snapshot
    }

    /// Remembers the sizes, and says which are unknown. Ray cancels tasks that are reported as impossible, and the next
    /// machine of a measured offering may be large enough for any task.
    pub(crate) fn review(self, draft: &mut Draft<'_>) {
        for demand in &mut draft.report.unplaced {
            let asks_for_memory = self.wants_of_memory.contains(&demand.key);
            demand.impossible &= self.whole.is_empty() && !asks_for_memory;
        }
        for (offering, _) in self.whole.iter().filter(|(_, size)| size.is_none()) {
            if !draft.report.unplaced.is_empty() {
                draft.warn(Subject::Pool(offering.as_str().into()), Reason::SizeUnknown);
                probe(draft, offering);
            }
        }

        let known = self.whole.into_iter().filter_map(|(offering, size)| Some((offering, size?)));
        draft.memory.ray.measured = known.chain(self.memory).collect();
    }
}

impl Snapshot {
    /// The offerings with the memory that their nodes have had, where they declare none.
    pub fn offerings_with_measured_memory(&self) -> Vec<Offering> {
        let mut offerings = self.offerings.clone();
        for offering in offerings.iter_mut().filter(|offering| offering.resources.get(MEMORY).is_zero()) {
            let measured = self.memory.ray.measured.get(&offering.id).map(|size| &size.resources);
            if let Some(size) = most_memory(offering, measured.into_iter()) {
                offering.resources.overwrite(&size.resources);
            }
        }
        offerings
    }
}

fn wants_of_memory(snapshot: &Snapshot) -> BTreeSet<DemandKey> {
    let Some((state, _)) = snapshot.seen() else { return BTreeSet::new() };
    let asks_for_memory = |want: &Want<'_>| {
        want.versions().flatten().any(|bundle| !bundle.shape.resources.get(MEMORY).is_zero())
    };

    let wants = Want::all(&state.demand.tasks, &state.demand.gangs, &state.demand.floors);
    wants.filter(asks_for_memory).map(DemandKey::of_want).collect()
}

/// The resources of each worker that is up.
fn workers_by_offering(snapshot: &Snapshot) -> BTreeMap<&OfferingId, Vec<&Resources>> {
    let nodes = snapshot.seen().into_iter().flat_map(|(state, _)| state.nodes.iter());
    let mut workers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for node in nodes.filter(|node| !node.head && node.status.is_up()) {
        if let Some(offering) = &node.pool {
            workers.entry(offering).or_default().push(&node.total);
        }
    }
    workers
}

fn most_memory<'r>(offering: &Offering, machines: impl Iterator<Item = &'r Resources>) -> Option<Measured> {
    let memory = machines.map(|total| total.get(MEMORY)).max().filter(|memory| !memory.is_zero())?;
    Measured::of(offering, [(MEMORY, memory)].into_iter().collect())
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
fn probe(draft: &mut Draft<'_>, offering: &OfferingId) {
    let policy = &draft.snapshot.policy;
    let existing: Vec<&Instance> =
        draft.instances.values().filter(|one| !one.state().name().is_final()).collect();
    let has_room = policy.max_workers.is_none_or(|max| existing.len() < max as usize);
    let is_free =
        draft.report.hold.is_none() && draft.is_seen(offering) && draft.unavailable(offering).is_none();
    if policy.head_pool() != Some(offering) || policy.is_ray_exact() || !has_room || !is_free {
        return;
    }
    if existing.iter().all(|one| one.offering() != offering) {
        let (cause, (serial, id)) = (draft.report.unplaced[0].kind, draft.memory.next_id());
        let instance = Instance::queued(id, serial, offering.clone(), cause, draft.snapshot.now);
        draft.create(instance, Reason::Wanted { cause });
    }
}
