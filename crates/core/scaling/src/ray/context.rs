//! Converts the input of the Ray policy to a form in which placement is fast.
//!
//! Resource names, requests and label sets become indices, and identical machines share one [`MachineSpec`]. Amounts
//! are integers in ten-thousandths of a unit. A set of resources is a *mask*, with one [bit](resource_bit) for each.
//! Every step of the policy reads the resulting [`Context`].
//!
//! A *gang* is a placement group, and *headroom* is spare capacity that is kept free. An *offering* is a kind of
//! machine that a pool can launch.
//!
//! A new machine *wastes* a custom resource or an accelerator if none of its work requests it. Accelerators count as
//! waste only with the setting `conserve_gpu`.

use super::demand::{self, DemandId};
use super::fit::{PendingRequest, fits};
use super::idle::is_unused_past_timeout;
use super::labels::{LabelClass, LabelClassifier};
use super::request::{Request, RequestTable};
use super::resource_index::{ResourceIndex, requested_shapes, resource_bit};
use super::types::{OfferingState, ScalingInput};
use crate::decision::Removal;
use crate::fleet::Stage;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cell::Cell;
use ostler_model::{LaunchCause, NodeKind, OfferingId, OfferingIx, Strategy};

/// A machine's size is a fixed-point number of ten-thousandths of a CPU, with this many bits after the point.
const SIZE_FRACTION_BITS: u32 = 20;
/// The weight of a resource is a fixed-point number of CPUs, with this many bits after the point.
const WEIGHT_FRACTION_BITS: u32 = 40;
/// The highest cost that is derived from a size, about 7 million CPUs. It keeps sums of costs from overflowing.
const COST_FROM_SIZE_MAX: i128 = 1 << 36;

/// The properties of a machine that placing requests does not change.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MachineSpec {
    /// `None` if the input does not list the machine's offering.
    pub(super) offering: Option<OfferingIx>,
    /// The capacity, by resource index.
    pub(super) total: Vec<i128>,
    /// The resources of which the machine has more than zero.
    pub(super) resource_mask: u128,
    /// The part of `resource_mask` that the offering declares. Utilization is measured over these resources.
    pub(super) declared_mask: u128,
    /// An index into [`Context::label_classes`].
    pub(super) label_class: usize,
    /// The offering's rank by how long ago its launches last timed out, and by its priority. Higher is better. See
    /// [`offering_rank`].
    pub(super) offering_rank: u32,
}

/// The spec and the free resources of a running or starting machine.
pub(super) struct Capacity {
    /// An index into [`Context::existing_specs`].
    pub(super) spec: usize,
    /// The free amounts, by resource index.
    pub(super) free: Vec<i128>,
}

/// Whether plans may cost more to avoid two things: launching machines whose custom resources nothing requests, and
/// waiting for the room of a terminating machine.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SoftPreferences {
    /// Avoid both, even at a higher price.
    Honour,
    /// Avoid neither. The resulting decision shows what the preferences cost.
    Ignore,
}

/// The input of one decision, indexed for placement. A machine is identified by its index in `input.machines`.
pub(super) struct Context<'a> {
    pub(super) input: &'a ScalingInput,
    pub(super) soft_preferences: SoftPreferences,
    pub(super) resources: ResourceIndex<'a>,

    /// The distinct requests (resources and label selectors). A *request index* is a position in this table.
    pub(super) requests: RequestTable<'a>,
    /// For each task, gang and `request_resources` call, the alternative lists of requests that satisfy it, in order of
    /// preference.
    pub(super) demands: BTreeMap<DemandId, Vec<Vec<PendingRequest>>>,
    /// The request index of each entry of `input.headroom`.
    pub(super) headroom_requests: Vec<usize>,
    /// For each request, whether [some offering can run it without waste](Self::has_offering_without_waste).
    pub(super) fits_without_waste: Vec<bool>,
    /// Requests for these resources are bin-packed before the others: the custom resources and, if there are no
    /// prices and GPUs are conserved, the accelerators.
    pub(super) packed_first_mask: u128,

    /// For each offering, the spec of a new machine.
    pub(super) templates: Vec<MachineSpec>,
    /// Whether any offering has a price.
    pub(super) has_prices: bool,
    /// For each offering, the hourly price of one machine. All are zero if there are no prices.
    pub(super) prices: Vec<u64>,
    /// For each offering, the [size](machine_size) of one machine. Sizes are compared if prices are missing or equal.
    pub(super) sizes: Vec<i128>,

    /// The distinct label classes. Machines are in the same class if the same requests may run on them.
    pub(super) label_classes: Vec<LabelClass>,
    /// The distinct specs of the running and starting machines.
    pub(super) existing_specs: Vec<MachineSpec>,
    /// For each machine, its capacity. `None` if no request may be placed on the machine.
    pub(super) capacities: Vec<Option<Capacity>>,
    /// For each machine, its offering. `None` if the input does not list that offering.
    pub(super) offering_of: Vec<Option<OfferingIx>>,
    /// All machines, sorted by instance id. Iterating in this order makes the result independent of the input's order.
    pub(super) machines_by_id: Vec<usize>,

    /// Machines that plans treat as removed: idle ones that this decision has already chosen, and those that a step
    /// leaves out temporarily to see whether the plan improves.
    pub(super) assumed_removals: Vec<Removal>,
    /// How many steps the backtracking searches of the current plan may still take. It is a `Cell` because placement
    /// has only a shared reference to the context.
    pub(super) search_steps_left: Cell<u32>,
}

impl<'a> Context<'a> {
    pub(super) fn new(input: &'a ScalingInput, soft_preferences: SoftPreferences) -> Self {
        // The order is reversed so that the first of two offerings with the same id wins.
        let offerings_by_id: BTreeMap<&OfferingId, OfferingIx> = OfferingIx::all(input.offerings.len())
            .rev()
            .map(|offering| (&input.offerings[offering].offering.id, offering))
            .collect();
        let mut machines_by_id: Vec<usize> = (0..input.machines.len()).collect();
        machines_by_id.sort_by_key(|&machine| &input.machines[machine].instance);

        let mut ctx = Self {
            input,
            soft_preferences,
            resources: ResourceIndex::new(input),
            requests: RequestTable::default(),
            demands: BTreeMap::new(),
            headroom_requests: Vec::new(),
            fits_without_waste: Vec::new(),
            packed_first_mask: 0,
            templates: Vec::new(),
            has_prices: input.offerings.iter().any(|state| state.offering.price.0 > 0),
            prices: input.offerings.iter().map(|state| state.offering.price.0).collect(),
            sizes: Vec::new(),
            label_classes: Vec::new(),
            existing_specs: Vec::new(),
            capacities: Vec::new(),
            offering_of: input
                .machines
                .iter()
                .map(|machine| offerings_by_id.get(&machine.offering).copied())
                .collect(),
            machines_by_id,
            assumed_removals: Vec::new(),
            search_steps_left: Cell::new(0),
        };

        // Label classes depend on the selectors of all requests, so demand is indexed first.
        ctx.index_demand();
        let mut classifier = LabelClassifier::new(input);
        ctx.index_offerings(&mut classifier);
        ctx.index_machines(&mut classifier);
        ctx.label_classes = classifier.classes;

        let weights = size_weights(&ctx.resources);
        ctx.sizes = ctx.templates.iter().map(|spec| machine_size(&spec.total, &weights)).collect();
        ctx.packed_first_mask = if ctx.has_prices { ctx.resources.custom_mask } else { ctx.conserved_mask() };
        ctx.fits_without_waste =
            ctx.requests.all.iter().map(|request| ctx.has_offering_without_waste(request)).collect();
        ctx
    }

    /// Fills `requests`, `demands` and `headroom_requests`.
    fn index_demand(&mut self) {
        let max_capacity = max_capacity(self.input, &self.resources);
        for shape in requested_shapes(self.input) {
            self.requests.intern(shape, &self.resources, &max_capacity);
        }
        for demand in self.input.demands() {
            let alternatives =
                demand::alternatives(demand, &mut self.requests, &self.resources, &max_capacity);
            self.demands.insert(DemandId { cause: demand.cause, index: demand.index }, alternatives);
        }
        for headroom in &self.input.headroom {
            let request = self.requests.intern(&headroom.tasks.shape, &self.resources, &max_capacity);
            self.headroom_requests.push(request);
        }
    }

    /// Fills `templates`.
    fn index_offerings(&mut self, classifier: &mut LabelClassifier) {
        for (offering, state) in OfferingIx::enumerate(&self.input.offerings) {
            let total = self.resources.amounts(&state.offering.resources);
            let declared_mask = positive_mask(&total);
            let reserved_mask = self.reserved_mask(Some(offering), declared_mask);
            self.templates.push(MachineSpec {
                offering: Some(offering),
                total,
                resource_mask: declared_mask,
                declared_mask,
                label_class: classifier.classify(&state.offering.labels, reserved_mask, &self.requests),
                offering_rank: offering_rank(self.input, state),
            });
        }
    }

    /// Fills `capacities` and `existing_specs`.
    fn index_machines(&mut self, classifier: &mut LabelClassifier) {
        let mut spec_indices: BTreeMap<MachineSpec, usize> = BTreeMap::new();
        for machine in 0..self.input.machines.len() {
            let Some((spec, free)) = self.spec_and_free(machine, classifier) else {
                self.capacities.push(None);
                continue;
            };
            let next_index = spec_indices.len();
            let spec = *spec_indices.entry(spec).or_insert(next_index);
            self.capacities.push(Some(Capacity { spec, free }));
        }

        let mut specs: Vec<(MachineSpec, usize)> = spec_indices.into_iter().collect();
        specs.sort_unstable_by_key(|&(_, index)| index);
        self.existing_specs = specs.into_iter().map(|(spec, _)| spec).collect();
    }

    /// The spec and the free amounts of a machine. `None` if no request may be placed on it.
    fn spec_and_free(
        &self,
        index: usize,
        classifier: &mut LabelClassifier,
    ) -> Option<(MachineSpec, Vec<i128>)> {
        let machine = &self.input.machines[index];
        let offering = self.offering_of[index];

        // A starting machine counts as an empty machine of its offering.
        if machine.stage.is_starting() {
            let spec = self.templates[offering?].clone();
            let free = spec.total.clone();
            return Some((spec, free));
        }
        if machine.stage != Stage::Running {
            return None;
        }

        let node = machine.node.as_ref()?;
        let total = self.resources.amounts(&node.total);
        // `available` is not capped at the total, so that a briefly inconsistent report causes no launch.
        let free = self.resources.amounts(&node.available);
        let resource_mask = positive_mask(&total);

        // A reserved pool launches machines only for work that requests its accelerators or custom resources. But Ray
        // runs any work on an existing node, so plans may use the node for any request at first. Once the node has run
        // nothing for its idle timeout, it counts as reserved, so that unrelated requests do not prevent its removal.
        let reserved_mask =
            if is_unused_past_timeout(self, index) { self.reserved_mask(offering, resource_mask) } else { 0 };
        let template = offering.map(|offering| &self.templates[offering]);
        let spec = MachineSpec {
            offering,
            total,
            resource_mask,
            declared_mask: template.map_or(resource_mask, |template| template.declared_mask & resource_mask),
            label_class: classifier.classify(&node.labels, reserved_mask, &self.requests),
            offering_rank: template.map_or(0, |template| template.offering_rank),
        };
        Some((spec, free))
    }

    /// The resources of which work must request one to use the machine: the custom resources and accelerators in
    /// `resource_mask` if the offering's pool is reserved. Otherwise 0, which allows any work.
    fn reserved_mask(&self, offering: Option<OfferingIx>, resource_mask: u128) -> u128 {
        let pool = offering.map(|offering| &self.input.offerings[offering].offering.pool);
        if pool.is_some_and(|pool| self.input.reserved.contains(&pool.name)) {
            resource_mask & (self.resources.custom_mask | self.resources.accelerator_mask)
        } else {
            0
        }
    }

    /// Whether the offering's machines have any accelerator, and `conserve_gpu` is on.
    pub(super) fn has_conserved_accelerators(&self, offering: OfferingIx) -> bool {
        // Work that requests nothing wastes every accelerator.
        let requested_mask = 0;
        self.wastes_accelerators(offering, requested_mask)
    }

    /// The resources whose machines should be left to the work that requests them: the custom resources and, with
    /// `conserve_gpu`, the accelerators.
    fn conserved_mask(&self) -> u128 {
        let accelerators = if self.input.conserve_gpu { self.resources.accelerator_mask } else { 0 };
        self.resources.custom_mask | accelerators
    }

    /// Whether the request fits an offering that has no [conserved](Self::conserved_mask) resource beyond those that it
    /// requests. The offering must also be configured, allow workers, and match the request's label selectors.
    ///
    /// Always false with [`SoftPreferences::Ignore`], so that no custom resource counts as wasted.
    fn has_offering_without_waste(&self, request: &Request) -> bool {
        if self.soft_preferences == SoftPreferences::Ignore {
            return false;
        }
        let unwanted_mask = self.conserved_mask() & !request.resource_mask;
        self.templates.iter().zip(self.input.configured_offerings()).any(|(spec, state)| {
            state.offering.max > 0
                && spec.resource_mask & unwanted_mask == 0
                && fits(request, &spec.total)
                && self.label_classes[spec.label_class].selector_rank(request).is_some()
        })
    }

    /// The indices of all offerings, including those that are no longer configured.
    pub(super) fn offerings(&self) -> impl Iterator<Item = OfferingIx> + Clone + use<> {
        (0..self.templates.len()).map(OfferingIx)
    }

    /// Whether the configured pools differ in their `priority`.
    pub(super) fn has_priorities(&self) -> bool {
        self.input
            .configured_offerings()
            .windows(2)
            .any(|pair| pair[0].offering.pool.priority != pair[1].offering.pool.priority)
    }

    /// The `priority` of the offering's pool. Higher is preferred.
    pub(super) fn priority(&self, offering: OfferingIx) -> i32 {
        self.input.offerings[offering].offering.pool.priority
    }

    /// The mask of the accelerators that a gang requests, or 0 if its strategy is not PACK. The accelerators of a PACK
    /// group work together, which is much faster within one node.
    pub(super) fn pack_accelerator_mask(&self, gang: usize) -> u128 {
        if self.input.gangs[gang].strategy != Strategy::Pack {
            return 0;
        }
        let mut mask = 0;
        for pending in self.first_alternative(DemandId::gang(gang)) {
            mask |= self.requests.all[pending.request].resource_mask;
        }
        mask & self.resources.accelerator_mask
    }

    /// The sum of the amounts that a new machine of the offering has of the resources in `mask`.
    pub(super) fn total_amount(&self, offering: OfferingIx, mask: u128) -> i128 {
        let amounts = self.templates[offering].total.iter().enumerate();
        amounts.filter(|&(resource, _)| mask & resource_bit(resource) != 0).map(|(_, amount)| amount).sum()
    }

    /// Whether a gang is pending while a provider has refused to launch machines.
    pub(super) fn has_gangs_during_shortage(&self) -> bool {
        !self.input.shortages.is_empty() && !self.input.gangs.is_empty()
    }

    /// The price of one machine of the offering. If no offering has a price, its size in ten-thousandths of a CPU.
    pub(super) fn cost(&self, offering: OfferingIx) -> u64 {
        if self.has_prices {
            self.prices[offering]
        } else {
            (self.sizes[offering] >> SIZE_FRACTION_BITS).clamp(1, COST_FROM_SIZE_MAX) as u64
        }
    }

    /// Whether a new machine of the offering has a custom resource that its work does not request, although that could
    /// be avoided. `fits_without_waste` says whether each request of that work [could run on some offering without
    /// waste](Self::has_offering_without_waste).
    pub(super) fn wastes_custom_resource(
        &self,
        offering: OfferingIx,
        requested_mask: u128,
        fits_without_waste: bool,
    ) -> bool {
        fits_without_waste
            && self.unrequested_mask(offering, requested_mask) & self.resources.custom_mask != 0
    }

    /// Whether a new machine of the offering has a kind of accelerator that its work does not request. Always false
    /// if `conserve_gpu` is off.
    pub(super) fn wastes_accelerators(&self, offering: OfferingIx, requested_mask: u128) -> bool {
        self.input.conserve_gpu
            && self.unrequested_mask(offering, requested_mask) & self.resources.accelerator_mask != 0
    }

    /// The resources that a new machine of the offering has, and that are not in `requested_mask`.
    fn unrequested_mask(&self, offering: OfferingIx, requested_mask: u128) -> u128 {
        self.templates[offering].resource_mask & !requested_mask
    }

    /// The preferred list of requests that satisfies the demand.
    pub(super) fn first_alternative(&self, demand: DemandId) -> &[PendingRequest] {
        &self.demands[&demand][0]
    }

    /// All tasks, all gangs or all `request_resources` calls, each with its first alternative.
    pub(super) fn demands_of_kind(
        &self,
        cause: LaunchCause,
    ) -> impl DoubleEndedIterator<Item = (DemandId, &[PendingRequest])> {
        let range = DemandId { cause, index: 0 }..=DemandId { cause, index: usize::MAX };
        self.demands.range(range).map(|(&demand, alternatives)| (demand, &alternatives[0][..]))
    }

    /// The requests of [`Self::demands_of_kind`] as one sequence.
    pub(super) fn requests_of_kind(&self, cause: LaunchCause) -> impl Iterator<Item = PendingRequest> {
        self.demands_of_kind(cause).flat_map(|(_, requests)| requests).copied()
    }

    /// Whether the machine's offering is still in the configuration.
    pub(super) fn is_configured(&self, machine: usize) -> bool {
        // The input lists the configured offerings first, followed by removed ones that still have machines.
        self.offering_of[machine].is_some_and(|offering| offering.0 < self.input.configured_offerings().len())
    }

    pub(super) fn is_head(&self, machine: usize) -> bool {
        self.input.machines[machine].kind == NodeKind::Head
    }

    /// Whether the machine has been decided on or launched, but its node is not running yet.
    pub(super) fn is_starting(&self, machine: usize) -> bool {
        self.input.machines[machine].stage.is_starting()
    }

    /// Whether Ray reports that the machine is running work.
    pub(super) fn is_busy(&self, machine: usize) -> bool {
        self.input.machines[machine].node.as_ref().is_some_and(|node| node.busy)
    }

    /// Whether the machine is a worker that has no actors or bundles (is not `stateful`), and is not `protected`. A
    /// machine is protected if Ostler does not manage it, or cannot reach its provider.
    pub(super) fn is_removable(&self, machine: usize) -> bool {
        let machine = &self.input.machines[machine];
        machine.kind == NodeKind::Worker
            && !machine.protected
            && !machine.node.as_ref().is_some_and(|node| node.stateful)
    }

    /// The offering of the head node, if the input lists it.
    pub(super) fn head_offering(&self) -> Option<OfferingIx> {
        let head = self.input.head_offering.as_ref()?;
        OfferingIx::find(&self.input.offerings, |state| state.offering.id == *head)
    }

    /// How many machines the offering may have. Its `max` counts only workers, so the head's offering may have one
    /// more.
    pub(super) fn max_machines(&self, offering: OfferingIx) -> u64 {
        let has_head = self.head_offering() == Some(offering);
        u64::from(self.input.offerings[offering].offering.max) + u64::from(has_head)
    }

    /// [`LabelClass::selector_rank`] for the indices of a request and a label class.
    pub(super) fn selector_rank(&self, request: usize, label_class: usize) -> Option<u32> {
        self.label_classes[label_class].selector_rank(&self.requests.all[request])
    }
}

/// The size of a machine, which estimates its cost in CPUs if there are no prices. The machine itself counts as two
/// CPUs, for its system processes and because more machines fragment the free capacity. For example, 8 CPUs with 32 GiB
/// have the size 2 + 8 + 4 = 14. The result is in 2⁻²⁰ ten-thousandths of a CPU.
fn machine_size(total: &[i128], weights: &[i128]) -> i128 {
    /// Two CPUs, in ten-thousandths.
    const OVERHEAD: i128 = 20_000;

    let mut size = OVERHEAD << SIZE_FRACTION_BITS;
    for (amount, &weight) in total.iter().zip(weights) {
        size =
            size.saturating_add(amount.saturating_mul(weight) >> (WEIGHT_FRACTION_BITS - SIZE_FRACTION_BITS));
    }
    size
}

/// What one unit of each resource adds to a machine's size, in 2⁻⁴⁰ CPUs. 8 GiB of memory count as one CPU and an
/// accelerator as 16, which is about what clouds charge. Other resources, such as custom ones, add nothing.
fn size_weights(resources: &ResourceIndex<'_>) -> Vec<i128> {
    const ONE_CPU: i128 = 1 << WEIGHT_FRACTION_BITS;
    const MEMORY_BYTES_PER_CPU: i128 = 8 << 30;
    const CPUS_PER_ACCELERATOR: i128 = 16;

    let mut weights = alloc::vec![0; resources.len()];
    if let Some(cpu) = resources.get("CPU") {
        weights[cpu] = ONE_CPU;
    }
    if let Some(memory) = resources.get("memory") {
        weights[memory] = ONE_CPU / MEMORY_BYTES_PER_CPU;
    }
    for (resource, weight) in weights.iter_mut().enumerate() {
        if resources.accelerator_mask & resource_bit(resource) != 0 {
            *weight = CPUS_PER_ACCELERATOR * ONE_CPU;
        }
    }
    weights
}

/// For each resource, the largest amount that any offering has.
fn max_capacity(input: &ScalingInput, resources: &ResourceIndex<'_>) -> Vec<i128> {
    let max_amount = |name| {
        input.offerings.iter().map(|state| state.offering.resources.get(name).as_ten_thousandths()).max()
    };
    resources.names().map(|name| max_amount(name).unwrap_or(0)).collect()
}

/// The number of offerings that rank below this one by recoverable availability, then priority, then availability. Both
/// availabilities are scores that drop when a launch times out, and rise again with time.
fn offering_rank(input: &ScalingInput, state: &OfferingState) -> u32 {
    let key = |state: &OfferingState| {
        (state.recoverable_availability, state.offering.pool.priority, state.availability)
    };
    input.offerings.iter().filter(|other| key(other) < key(state)).count() as u32
}

/// The mask of the resources whose amount is above zero.
fn positive_mask(amounts: &[i128]) -> u128 {
    let mut mask = 0;
    for (resource, &amount) in amounts.iter().enumerate() {
        if amount > 0 {
            mask |= resource_bit(resource);
        }
    }
    mask
}
