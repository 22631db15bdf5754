//! Chooses the cheapest new machines for a batch of Ray requests with [`binpack`], which also packs Kubernetes pods.
//!
//! The bin packer has no notion of preferences, so each round offers a request only the offerings (kinds of machine)
//! that suit it best. If those reach their limits, the next round offers the next best.
//!
//! A *batch* is a list of pending requests, and a request is identified by its position in that list. The bin packer's
//! own `Batch` is a number of machines with the same requests. The *template* of an offering describes its new nodes:
//! their resources and labels.

use super::context::Context;
use super::fit::{PendingRequest, RequestBatch, fits};
use super::placement::Assignment;
use crate::binpack;
use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{Millis, OfferingIx};

/// The bin packer's budget for improving one packing. A decision makes several packings.
pub(super) const SEARCH_BUDGET: Millis = Millis(200);
/// At most this many identical requests are packed in one round, so that sums stay within 64 bits.
pub(super) const REQUESTS_PER_ROUND_MAX: u64 = 1 << 40;
/// Capacities are scaled down to at most this many bits, so that sums stay within 64 bits.
const AMOUNT_BITS: u32 = 50;

/// Chooses new machines for as much of `batch` as possible, and reserves them in `limits`.
pub(super) fn pack_batch(
    ctx: &Context<'_>,
    limits: &mut LaunchLimits,
    batch: &mut RequestBatch,
) -> Vec<Assignment<OfferingIx>> {
    let mut launches = Vec::new();
    loop {
        let packed = pack_one_round(ctx, limits, batch);
        if packed.is_empty() {
            return launches;
        }
        for machines in packed {
            let launch =
                Assignment { target: machines.machine_type, count: machines.count, load: machines.load };
            limits.reserve(launch.target, launch.count);
            batch.mark_placed(&launch.load, launch.count);
            launches.push(launch);
        }
        batch.refresh(ctx);
    }
}

/// Calls the bin packer once. The result refers to the input's offerings and to positions in `batch`.
fn pack_one_round(ctx: &Context<'_>, limits: &LaunchLimits, batch: &RequestBatch) -> Vec<binpack::Batch> {
    let positions: Vec<usize> =
        (0..batch.pending.len()).filter(|&position| batch.pending[position].count > 0).collect();
    let mut offerings: Vec<OfferingIx> =
        ctx.offerings().filter(|&offering| limits.remaining(offering) > 0).collect();
    if positions.is_empty() || offerings.is_empty() {
        return Vec::new();
    }

    // The bin packer takes the first of equally good offerings, so put those first whose launches have not timed out
    // recently, and then those with a higher priority.
    offerings.sort_by_key(|&offering| Reverse(ctx.templates[offering].offering_rank));

    let dimensions = Dimensions::new(ctx, positions.iter().map(|&position| batch.pending[position].request));
    let groups: Vec<binpack::RequestGroup> = positions
        .iter()
        .map(|&position| request_group(ctx, &dimensions, &offerings, &batch.pending[position]))
        .collect();
    let machine_types: Vec<binpack::MachineType> = offerings
        .iter()
        .enumerate()
        .map(|(index, &offering)| binpack::MachineType {
            capacity: dimensions.scale_capacity(&ctx.templates[offering].total),
            price: ctx.cost(offering),
            max_new: limits.remaining_in_offering(offering),
            // The bin packer spreads machines evenly over equal offerings, unless their priorities differ. Distinct
            // priorities make it fill them one after the other. With `Objective::Cost`, they have no other effect.
            priority: index as i32,
            is_last_resort: false,
            existing: 0,
        })
        .collect();
    let packing = binpack::pack(&binpack::PackingInput {
        groups: &groups,
        machine_types: &machine_types,
        limits: &limits.select_offerings(&offerings),
        objective: binpack::Objective::Cost,
        // Without prices, costs are only estimated from sizes, so no time is spent on improving the packing.
        search_time: Some(if ctx.has_prices { SEARCH_BUDGET } else { Millis(0) }),
    });

    // Translate the bin packer's indices back, and expand the requests that were packed as a single one.
    let mut packed = packing.batches;
    for machines in &mut packed {
        machines.machine_type = offerings[machines.machine_type];
        for (position, count) in &mut machines.load {
            *position = positions[*position];
            if batch.request(ctx, *position).amounts.is_empty() {
                *count = batch.pending[*position].count;
            }
        }
    }
    packed
}

/// Describes identical requests to the bin packer, and restricts them to those of `offerings` that suit them best.
fn request_group(
    ctx: &Context<'_>,
    dimensions: &Dimensions,
    offerings: &[OfferingIx],
    pending: &PendingRequest,
) -> binpack::RequestGroup {
    let request = &ctx.requests.all[pending.request];
    let drawbacks = |offering: OfferingIx| Drawbacks::new(ctx, pending.request, offering);
    let fewest = offerings.iter().copied().filter_map(drawbacks).min();

    binpack::RequestGroup {
        request: dimensions.scale_request(&request.amounts),
        // Any number of requests without resources fit on one machine, so they are packed as a single request.
        count: if request.amounts.is_empty() { 1 } else { pending.count.min(REQUESTS_PER_ROUND_MAX) },
        allowed_types: OfferingIx::all(offerings.len())
            .filter(|&index| fewest.is_some() && drawbacks(offerings[index]) == fewest)
            .collect(),
    }
}

/// What speaks against running a request on an offering. The fields are compared in order, and less is better.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Drawbacks {
    /// The position of the first of the request's label selectors that the offering matches.
    selector_rank: u32,
    /// Whether the offering has a kind of accelerator that the request does not need.
    wastes_accelerators: bool,
    /// Whether the offering has a custom resource that the request does not need, although the request fits another
    /// offering that has none to spare.
    wastes_custom_resource: bool,
}

impl Drawbacks {
    /// Returns `None` if the request cannot run on the offering at all.
    fn new(ctx: &Context<'_>, request: usize, offering: OfferingIx) -> Option<Self> {
        let spec = &ctx.templates[offering];
        if !fits(&ctx.requests.all[request], &spec.total) {
            return None;
        }
        let mask = ctx.requests.all[request].resource_mask;
        Some(Self {
            selector_rank: ctx.selector_rank(request, spec.label_class)?,
            // Without prices, avoid accelerators that the request does not need. With prices, the cost decides, so a
            // request may share the machine of another request that needs them.
            wastes_accelerators: !ctx.has_prices && ctx.wastes_accelerators(offering, mask),
            wastes_custom_resource: ctx.wastes_custom_resource(
                offering,
                mask,
                ctx.fits_without_waste[request],
            ),
        })
    }
}

/// Converts 128-bit amounts by resource index to the bin packer's 64-bit vectors. The vectors have only the requested
/// resources, with CPU and memory first.
pub(super) struct Dimensions(Vec<Dimension>);

/// One resource of the bin packer's vectors.
struct Dimension {
    resource: usize,
    /// How many low bits are dropped, so that the largest capacity has at most [`AMOUNT_BITS`] bits.
    shift: u32,
}

impl Dimensions {
    pub(super) fn new(ctx: &Context<'_>, requests: impl Iterator<Item = usize>) -> Self {
        let amounts = requests.flat_map(|request| &ctx.requests.all[request].amounts);
        let mut resources: Vec<usize> = amounts.map(|&(resource, _)| resource).collect();
        resources.sort_unstable();
        resources.dedup();
        let leading = [ctx.resources.get("CPU"), ctx.resources.get("memory")];
        resources.sort_by_key(|&resource| {
            leading.iter().position(|&other| other == Some(resource)).unwrap_or(leading.len())
        });

        let mut dimensions = Vec::with_capacity(resources.len());
        for resource in resources {
            let max_capacity = ctx.templates.iter().map(|spec| spec.total[resource]).max().unwrap_or(0);
            let shift = (i128::BITS - max_capacity.leading_zeros()).saturating_sub(AMOUNT_BITS);
            dimensions.push(Dimension { resource, shift });
        }
        Self(dimensions)
    }

    /// Scales the capacity of a machine, rounding down.
    pub(super) fn scale_capacity(&self, total: &[i128]) -> Vec<i64> {
        self.0.iter().map(|dimension| (total[dimension.resource] >> dimension.shift) as i64).collect()
    }

    /// Scales the amounts of a request, rounding up. An amount that no machine has is capped, but still fits nowhere.
    pub(super) fn scale_request(&self, amounts: &[(usize, i128)]) -> Vec<i64> {
        let mut scaled = Vec::with_capacity(self.0.len());
        for &Dimension { resource, shift } in &self.0 {
            let amount =
                amounts.iter().find(|&&(other, _)| other == resource).map_or(0, |&(_, amount)| amount);
            // Round up if the shift drops a bit that is set, so that scaling never makes a request fit.
            let dropped_bits = amount & ((1 << shift) - 1);
            let rounded_up = (amount >> shift) + i128::from(dropped_bits != 0);
            scaled.push(rounded_up.min(1 << (AMOUNT_BITS + 1)) as i64);
        }
        scaled
    }
}
