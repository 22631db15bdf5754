//! Measures the size of Ray node types that declare no resources, from their running nodes. That is the case for
//! `type: local`, and when the provider could not be queried. For a type that declares everything but memory, the
//! memory is measured too, since Ray Data requests memory without being told to.
//!
//! In the code, a node type is an *offering*, and its *launch hash* is a hash of its launch settings.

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
use ostler_model::{DemandRequest, Offering, OfferingId, OfferingIx, Resources};

const MEMORY: &str = "memory";

/// The size that was measured on the most recent nodes of an offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MeasuredSize {
    /// The largest amount of each resource on any of the nodes.
    pub resources: Resources,
    /// The offering's launch hash at the time. A full measurement is discarded when the hash changes.
    pub launch_hash: String,
}

impl MeasuredSize {
    /// Returns `None` if no resource was measured.
    fn new(offering: &Offering, resources: Resources) -> Option<Self> {
        (!resources.0.is_empty()).then(|| Self { resources, launch_hash: offering.launch_hash.clone() })
    }
}

/// The current measurements of the offerings that may have workers.
#[derive(Default)]
pub(crate) struct MeasuredSizes {
    /// The offerings that declare no resources, each with its size. `None` until one of its nodes has been observed.
    full_sizes: BTreeMap<OfferingId, Option<MeasuredSize>>,
    /// The memory of the offerings that declare other resources but no memory, and have had a node.
    memory_sizes: BTreeMap<OfferingId, MeasuredSize>,
    /// The pending demand that requests memory. Measured memory is used only while there is any: without prices, it
    /// would make a node type look larger than those that were never launched.
    memory_requests: BTreeSet<DemandKey>,
}

impl MeasuredSizes {
    /// Measures the running workers. For an offering without any, uses the stored measurement.
    pub(crate) fn from_snapshot(snapshot: &Snapshot) -> Self {
        let mut sizes = Self::default();
        if snapshot.policy.ray().is_none() {
            return sizes;
        }

        let workers = worker_resources_by_offering(snapshot);
        for offering in snapshot.offerings.iter().filter(|offering| offering.max > 0) {
            let stored = snapshot.memory.ray.measured.get(&offering.id);
            let observed = workers.get(&offering.id).into_iter().flatten().copied();

            if offering.resources.0.is_empty() {
                let stored = stored.filter(|size| size.launch_hash == offering.launch_hash);
                let size = MeasuredSize::new(offering, max_resources(observed)).or_else(|| stored.cloned());
                sizes.full_sizes.insert(offering.id.clone(), size);
            } else if offering.resources.get(MEMORY).is_zero() {
                // Memory from an older configuration is a better guess than none, and the first new node corrects it.
                let size = max_memory(offering, observed)
                    .or_else(|| max_memory(offering, stored.map(|size| &size.resources).into_iter()));
                if let Some(size) = size {
                    sizes.memory_sizes.insert(offering.id.clone(), size);
                }
            }
        }

        if !sizes.memory_sizes.is_empty() {
            sizes.memory_requests = demand_requesting_memory(snapshot);
        }
        sizes
    }

    /// Fills the measured sizes into the snapshot's offerings. `ray-exact` gets none, because it reproduces Ray's own
    /// autoscaler, which measures nothing.
    pub(crate) fn apply_to_snapshot<'a>(&self, mut snapshot: Cow<'a, Snapshot>) -> Cow<'a, Snapshot> {
        if snapshot.policy.is_ray_exact() {
            return snapshot;
        }

        for index in OfferingIx::all(snapshot.offerings.len()) {
            let id = &snapshot.offerings[index].id;
            let memory_size = if self.memory_requests.is_empty() { None } else { self.memory_sizes.get(id) };
            if let Some(size) = self.full_sizes.get(id).and_then(Option::as_ref).or(memory_size) {
                snapshot.to_mut().offerings[index].resources.overwrite(&size.resources);
            }
        }
        snapshot
    }

    /// Finishes a plan: clears the flag `impossible` of demand that a larger machine might run, and stores the
    /// measurements. While demand has no node, also warns of each offering whose size is unknown, and may launch one
    /// machine to measure it.
    pub(crate) fn store_and_report(self, draft: &mut Draft<'_>) {
        // Ray cancels tasks that are reported as infeasible. But a measured size is no upper bound: the offering's next
        // machine may be large enough for any task.
        for demand in &mut draft.report.unplaced {
            if !self.full_sizes.is_empty() || self.memory_requests.contains(&demand.key) {
                demand.impossible = false;
            }
        }

        for (offering, size) in &self.full_sizes {
            if size.is_none() && !draft.report.unplaced.is_empty() {
                draft.warn(Subject::Pool(offering.as_str().into()), Reason::SizeUnknown);
                launch_host_to_measure(draft, offering);
            }
        }

        let known = self.full_sizes.into_iter().filter_map(|(offering, size)| Some((offering, size?)));
        draft.memory.ray.measured = known.chain(self.memory_sizes).collect();
    }
}

impl Snapshot {
    /// The offerings, with the measured memory filled in for those that declare none.
    pub fn offerings_with_measured_memory(&self) -> Vec<Offering> {
        let mut offerings = self.offerings.clone();
        for offering in offerings.iter_mut().filter(|offering| offering.resources.get(MEMORY).is_zero()) {
            let measured = self.memory.ray.measured.get(&offering.id).map(|size| &size.resources);
            if let Some(size) = max_memory(offering, measured.into_iter()) {
                offering.resources.overwrite(&size.resources);
            }
        }
        offerings
    }
}

fn demand_requesting_memory(snapshot: &Snapshot) -> BTreeSet<DemandKey> {
    let Some((state, _)) = snapshot.observed_state() else { return BTreeSet::new() };
    DemandRequest::all(&state.demand.tasks, &state.demand.gangs, &state.demand.explicit_requests)
        .filter(|request| {
            request.alternatives().flatten().any(|bundle| !bundle.shape.resources.get(MEMORY).is_zero())
        })
        .map(DemandKey::from_ray_demand)
        .collect()
}

/// The total resources of each running worker, grouped by offering.
fn worker_resources_by_offering(snapshot: &Snapshot) -> BTreeMap<&OfferingId, Vec<&Resources>> {
    let nodes = snapshot.observed_state().into_iter().flat_map(|(state, _)| state.nodes.iter());
    let mut workers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for node in nodes.filter(|node| !node.head && node.status.is_up()) {
        if let Some(offering) = &node.offering {
            workers.entry(offering).or_default().push(&node.total);
        }
    }
    workers
}

/// A measurement of memory alone: the most that any of the machines has. `None` if none has any.
fn max_memory<'r>(
    offering: &Offering,
    machines: impl Iterator<Item = &'r Resources>,
) -> Option<MeasuredSize> {
    let memory = machines.map(|total| total.get(MEMORY)).max().filter(|memory| !memory.is_zero())?;
    MeasuredSize::new(offering, [(MEMORY, memory)].into_iter().collect())
}

/// The largest amount of each resource that any of the machines has.
pub(crate) fn max_resources<'r>(machines: impl Iterator<Item = &'r Resources>) -> Resources {
    let mut maximums = BTreeMap::new();
    for (name, amount) in machines.flat_map(Resources::iter) {
        // Skip the resources that Ray adds for the node itself and for its placement groups. No new node has them.
        if !name.starts_with("node:") && !name.contains("_group_") {
            let maximum = maximums.entry(name.clone()).or_insert(amount);
            *maximum = amount.max(*maximum);
        }
    }
    maximums.into_iter().collect()
}

/// Launches one host of `type: local` in order to measure it. No other kind of machine is launched without knowing its
/// size: it may be expensive, and its provider will report the size eventually.
fn launch_host_to_measure(draft: &mut Draft<'_>, offering: &OfferingId) {
    // With `type: local`, the workers have the same node type as the head.
    let policy = &draft.snapshot.policy;
    if policy.head_pool() != Some(offering) || policy.is_ray_exact() {
        return;
    }

    let live: Vec<&Instance> =
        draft.instances.values().filter(|instance| !instance.state().name().is_final()).collect();
    let has_room = policy.max_workers.is_none_or(|max| live.len() < max as usize);
    // `hold` is set while scaling is stopped for the whole workload.
    let may_launch = draft.report.hold.is_none()
        && draft.has_listing(offering)
        && draft.active_backoff(offering).is_none();
    if !has_room || !may_launch || live.iter().any(|instance| instance.offering() == offering) {
        return;
    }

    // The caller has checked that some demand is unplaced. The launch is attributed to the first such demand.
    let cause = draft.report.unplaced[0].kind;
    let (serial, id) = draft.memory.next_id();
    let instance = Instance::queued(id, serial, offering.clone(), cause, draft.snapshot.now);
    draft.create(instance, Reason::Wanted { cause });
}
