//! Prepares the input of bin packing for its inner loops.
//!
//! Amounts are also stored *scaled*, as fractions of the largest capacity of their resource, so that CPU and memory can
//! be compared. Prices are normalized. Each request gets a *value*: its share of the price of the most economical
//! machines.
//!
//! A *group* is a number of equal requests, and a *load* is the requests on one machine. The caller packs machine types
//! in tiers of preference, and *activates* the types of one tier at a time.

use super::{MachineType, PackingInput, dual_prices};
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// The fractional bits of a scaled amount. The largest capacity of a resource becomes `1 << SCALE_BITS`.
const SCALE_BITS: u32 = 20;

/// Normalized prices are capped here, because higher ones would overflow.
pub(super) const PRICE_MAX: u64 = 1 << 36;

/// The packing input, with the tables that all steps of bin packing share. Groups are identified by their index.
pub(super) struct Packer<'a> {
    pub(super) input: &'a PackingInput<'a>,
    pub(super) resource_count: usize,
    /// For each resource, the largest capacity of any machine type, and at least 1.
    largest_capacity: Vec<i64>,
    /// One row of `resource_count` amounts for each group.
    requests: Vec<i64>,
    /// The same rows, scaled.
    scaled_requests: Vec<i64>,
    /// A compact copy of the first two scaled amounts of each group, for [`super::fill::FillRule::Balanced`].
    pub(super) scaled_cpu_and_memory: Vec<[i64; 2]>,
    /// The value of one request of each group, as a normalized price with [`dual_prices::VALUE_FRACTION_BITS`]. It is
    /// zero if no active type accepts the group. Set by [`Self::activate_types`].
    pub(super) values: Vec<i64>,
    /// One entry for each machine type of the input.
    pub(super) types: Vec<PreparedType>,
}

/// What the packer has computed for one machine type.
pub(super) struct PreparedType {
    /// The capacity that may be filled. For interchangeable types it is their minimum, so that a load fits on all of
    /// them.
    pub(super) capacity: Vec<i64>,
    pub(super) scaled_capacity: Vec<i64>,
    /// The normalized price. Never zero.
    pub(super) price: u64,
    /// The groups that allow this type and of which one request fits, sorted.
    pub(super) accepted_groups: Vec<usize>,
    /// An upper bound on the value of any load.
    pub(super) max_value: i64,
    /// Whether machines of this type may be added in the current tier.
    pub(super) is_active: bool,
    /// The types that can replace this one at the same price, including itself, in ascending order. Shared, because
    /// each of many equal pools adds its types to the list.
    pub(super) interchangeable: Rc<[OfferingIx]>,
}

impl PreparedType {
    /// The scaled CPU plus the scaled memory.
    pub(super) fn size(&self) -> i64 {
        self.scaled_capacity.iter().take(2).sum()
    }

    /// Whether the group is one of [`Self::accepted_groups`].
    pub(super) fn accepts(&self, group: usize) -> bool {
        self.accepted_groups.binary_search(&group).is_ok()
    }
}

impl<'a> Packer<'a> {
    /// Builds the tables. No type is active until [`Self::activate_types`] is called.
    pub(super) fn new(input: &'a PackingInput<'a>) -> Self {
        let resource_count =
            input.machine_types.first().map_or(0, |machine_type| machine_type.capacity.len());
        let mut largest_capacity = alloc::vec![1; resource_count];
        for machine_type in input.machine_types {
            for (largest, &capacity) in largest_capacity.iter_mut().zip(&machine_type.capacity) {
                *largest = capacity.max(*largest);
            }
        }

        let prices = normalize_prices(input.machine_types);
        let mut types = Vec::with_capacity(input.machine_types.len());
        for (type_ix, machine_type) in OfferingIx::enumerate(input.machine_types) {
            let scaled_capacity = scale(&machine_type.capacity, &largest_capacity);
            let price = match &prices {
                Some(prices) => prices[type_ix],
                // Without any prices, a machine costs as much as its size.
                None => scaled_capacity.iter().take(2).sum::<i64>().unsigned_abs(),
            };
            let accepted_groups = (0..input.groups.len()).filter(|&group| {
                let group = &input.groups[group];
                group.allowed_types.contains(type_ix) && fits_within(&group.request, &machine_type.capacity)
            });
            types.push(PreparedType {
                capacity: machine_type.capacity.clone(),
                scaled_capacity,
                price: price.clamp(1, PRICE_MAX),
                accepted_groups: accepted_groups.collect(),
                max_value: 0,
                is_active: false,
                interchangeable: Rc::new([type_ix]),
            });
        }

        let mut scaled_requests = Vec::with_capacity(input.groups.len() * resource_count);
        let mut scaled_cpu_and_memory = Vec::with_capacity(input.groups.len());
        for group in input.groups {
            let scaled = scale(&group.request, &largest_capacity);
            scaled_cpu_and_memory.push(cpu_and_memory(&scaled));
            scaled_requests.extend(scaled);
        }
        Self {
            input,
            resource_count,
            largest_capacity,
            requests: input.groups.iter().flat_map(|group| group.request.iter().copied()).collect(),
            scaled_requests,
            scaled_cpu_and_memory,
            values: Vec::new(),
            types,
        }
    }

    /// Finds the types that have the same price, nearly the same size and the same accepted groups, and lowers their
    /// capacities to a common one. A machine can then be moved between those types after packing.
    pub(super) fn find_interchangeable_types(&mut self) {
        let originals = self.input.machine_types;
        let mut by_price: Vec<OfferingIx> = OfferingIx::all(self.types.len()).collect();
        // In a cluster with many pools, most types accept none of the groups, and never get a machine.
        by_price.retain(|&type_ix| !self.types[type_ix].accepted_groups.is_empty());
        by_price.sort_by_key(|&type_ix| (originals[type_ix].price, type_ix));

        for same_price in by_price.chunk_by(|&a, &b| originals[a].price == originals[b].price) {
            for (position, &type_ix) in same_price.iter().enumerate() {
                // An earlier type may have exactly this capacity, and already list this type as interchangeable. That
                // is typically the same instance type in another zone. The result would be the same, so copy it.
                let twin = same_price[..position].iter().rfind(|&&earlier| {
                    self.types[earlier].interchangeable.binary_search(&type_ix).is_ok()
                        && originals[earlier].capacity == originals[type_ix].capacity
                });
                if let Some(&twin) = twin {
                    self.types[type_ix].scaled_capacity = self.types[twin].scaled_capacity.clone();
                    self.types[type_ix].capacity = self.types[twin].capacity.clone();
                    self.types[type_ix].interchangeable = self.types[twin].interchangeable.clone();
                } else {
                    self.link_interchangeable(type_ix, same_price);
                }
            }
        }
    }

    /// Finds the types among `same_price` that can replace this one, and lowers its capacity to their minimum. Changes
    /// nothing if a request that the type accepts would not fit into that minimum.
    fn link_interchangeable(&mut self, type_ix: OfferingIx, same_price: &[OfferingIx]) {
        let originals = self.input.machine_types;
        let accepted_groups = &self.types[type_ix].accepted_groups;
        let interchangeable: Vec<OfferingIx> = same_price
            .iter()
            .copied()
            .filter(|&other| are_interchangeable(&originals[type_ix], &originals[other]))
            .filter(|&other| self.types[other].accepted_groups == *accepted_groups)
            .collect();
        if interchangeable.len() < 2 {
            return;
        }

        let common_capacity: Vec<i64> = (0..self.resource_count)
            .map(|resource| {
                interchangeable.iter().map(|&other| originals[other].capacity[resource]).min().unwrap_or(0)
            })
            .collect();
        if accepted_groups.iter().all(|&group| self.fits(group, &common_capacity)) {
            let prepared = &mut self.types[type_ix];
            prepared.scaled_capacity = scale(&common_capacity, &self.largest_capacity);
            prepared.capacity = common_capacity;
            prepared.interchangeable = interchangeable.into();
        }
    }

    /// Activates the wanted types that accept a group and may still add a machine. Deactivates all others, and
    /// recomputes the values.
    pub(super) fn activate_types(&mut self, is_wanted: impl Fn(&MachineType) -> bool) {
        for (prepared, original) in self.types.iter_mut().zip(self.input.machine_types) {
            prepared.is_active =
                is_wanted(original) && original.max_new > 0 && !prepared.accepted_groups.is_empty();
        }
        self.deactivate_duplicates();
        self.compute_values();
    }

    /// Keeps only the first of several interchangeable types that share their limits, such as one instance type in each
    /// zone. That is enough for the search, because [`super::balance`] spreads the machines afterwards.
    fn deactivate_duplicates(&mut self) {
        for type_ix in OfferingIx::all(self.types.len()) {
            let interchangeable = &self.types[type_ix].interchangeable;
            // Search backward, because the types of one pool are next to each other.
            let earlier = &interchangeable[..interchangeable.partition_point(|&other| other < type_ix)];
            let is_duplicate = earlier.iter().rev().any(|&other| {
                self.types[other].is_active
                    && self.input.limits.can_replace_within_pool(type_ix, other)
                    && self.types[other].interchangeable == *interchangeable
            });
            if is_duplicate {
                self.types[type_ix].is_active = false;
            }
        }
    }

    /// Sets [`Self::values`] and [`PreparedType::max_value`] from the prices of the active types.
    fn compute_values(&mut self) {
        let group_count = self.input.groups.len();
        let mut types_of_group: Vec<Vec<OfferingIx>> = alloc::vec![Vec::new(); group_count];
        for (type_ix, prepared) in
            OfferingIx::enumerate(&self.types).filter(|(_, prepared)| prepared.is_active)
        {
            for &group in &prepared.accepted_groups {
                types_of_group[group].push(type_ix);
            }
        }
        let mut groups: Vec<usize> =
            (0..group_count).filter(|&group| !types_of_group[group].is_empty()).collect();
        groups.sort_by_key(|&group| (&types_of_group[group], group));

        // Resources are priced separately for each set of groups that run on the same types. For example, a CPU may
        // cost more for pods that need a GPU machine than for others. `highest_prices` has, for each type, the highest
        // price that any of its groups pays for each resource.
        self.values = alloc::vec![0; group_count];
        let mut highest_prices = alloc::vec![alloc::vec![0_i64; self.resource_count]; self.types.len()];
        for same_types in groups.chunk_by(|&a, &b| types_of_group[a] == types_of_group[b]) {
            let types = &types_of_group[same_types[0]];
            let prices = self.resource_prices(same_types, types);
            for &group in same_types {
                self.values[group] = value_at_prices(self.scaled_request(group), &prices).max(1);
            }
            for &type_ix in types {
                for (highest, &price) in highest_prices[type_ix].iter_mut().zip(&prices) {
                    *highest = price.max(*highest);
                }
            }
        }

        for (prepared, prices) in self.types.iter_mut().zip(highest_prices) {
            prepared.max_value = value_at_prices(&prepared.scaled_capacity, &prices);
        }
    }

    /// The price of each resource, if all requests of `groups` run on the cheapest mix of `types`.
    fn resource_prices(&self, groups: &[usize], types: &[OfferingIx]) -> Vec<i64> {
        let machines: Vec<dual_prices::Machine<'_>> = types
            .iter()
            .map(|&type_ix| &self.types[type_ix])
            .map(|prepared| dual_prices::Machine {
                capacity: &prepared.scaled_capacity,
                price: prepared.price,
            })
            .collect();
        let mut demand = alloc::vec![0_i128; self.resource_count];
        for &group in groups {
            for (total, &request) in demand.iter_mut().zip(self.scaled_request(group)) {
                *total += i128::from(request) * i128::from(self.input.groups[group].count);
            }
        }
        dual_prices::resource_prices(&machines, &demand)
    }

    pub(super) fn active_types(&self) -> impl Iterator<Item = OfferingIx> {
        OfferingIx::all(self.types.len()).filter(|&type_ix| self.types[type_ix].is_active)
    }

    /// The active types, the cheapest first.
    pub(super) fn active_types_by_price(&self) -> Vec<OfferingIx> {
        let mut active: Vec<OfferingIx> = self.active_types().collect();
        active.sort_by_key(|&type_ix| (self.types[type_ix].price, type_ix));
        active
    }

    pub(super) fn has_active_type_for(&self, group: usize) -> bool {
        self.types.iter().any(|prepared| prepared.is_active && prepared.accepts(group))
    }

    /// The same result as [`PreparedType::accepts`], without a binary search.
    pub(super) fn type_accepts(&self, type_ix: OfferingIx, group: usize) -> bool {
        self.input.groups[group].allowed_types.contains(type_ix)
            && self.fits(group, &self.types[type_ix].capacity)
    }

    /// Whether one request of the group fits into `free`.
    pub(super) fn fits(&self, group: usize, free: &[i64]) -> bool {
        fits_within(self.request(group), free)
    }

    /// How many requests of the group fit into `free`, up to `count`.
    pub(super) fn how_many_fit(&self, group: usize, mut count: u64, free: &[i64]) -> u64 {
        for (&request, &free) in self.request(group).iter().zip(free) {
            if count == 0 || request > free {
                return 0;
            }
            // Divide only if this resource is the bottleneck, because division is slow.
            if request.saturating_mul(count as i64) > free {
                count = (free / request).unsigned_abs();
            }
        }
        count
    }

    /// Subtracts `count` requests of the group from `free`. A negative count adds them back.
    pub(super) fn subtract_requests(&self, group: usize, count: i64, free: &mut [i64]) {
        for (free, request) in free.iter_mut().zip(self.request(group)) {
            *free -= request * count;
        }
    }

    /// The amount of each resource that one request of the group needs.
    pub(super) fn request(&self, group: usize) -> &[i64] {
        &self.requests[group * self.resource_count..][..self.resource_count]
    }

    pub(super) fn scaled_request(&self, group: usize) -> &[i64] {
        &self.scaled_requests[group * self.resource_count..][..self.resource_count]
    }
}

fn fits_within(request: &[i64], free: &[i64]) -> bool {
    request.iter().zip(free).all(|(request, free)| request <= free)
}

/// Converts amounts to fractions of `largest_capacity`. Results are capped at 16 times that capacity.
fn scale(amounts: &[i64], largest_capacity: &[i64]) -> Vec<i64> {
    let mut scaled = Vec::with_capacity(amounts.len());
    for (resource, &amount) in amounts.iter().enumerate() {
        let fraction = (i128::from(amount.max(0)) << SCALE_BITS) / i128::from(largest_capacity[resource]);
        scaled.push(i64::try_from(fraction).unwrap_or(i64::MAX).min(1 << (SCALE_BITS + 4)));
    }
    scaled
}

/// What scaled amounts cost at the given price of each resource.
fn value_at_prices(scaled: &[i64], prices: &[i64]) -> i64 {
    let total: i128 =
        scaled.iter().zip(prices).map(|(&amount, &price)| i128::from(amount) * i128::from(price)).sum();
    i64::try_from(total >> SCALE_BITS).unwrap_or(i64::MAX >> 16)
}

/// Rescales prices so that only their ratios matter, and the packing is the same in any currency. For example, both
/// `[2, 6]` and `[50, 150]` become `[1_000_000, 3_000_000]`. `None` if all prices are zero.
fn normalize_prices(types: &[MachineType]) -> Option<Vec<u64>> {
    let prices = types.iter().map(|machine_type| machine_type.price);
    let divisor = prices.clone().fold(0, gcd);
    let highest = prices.clone().max()?.checked_div(divisor)?;

    // The highest price gets at least seven digits, so that the value of a small request is still precise.
    let factor = 10_u64.pow(6_u32.saturating_sub(highest.ilog10()));
    Some(prices.map(|price| price / divisor * factor).collect())
}

/// The greatest common divisor.
pub(super) const fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

/// The first two amounts of a row. A missing one is zero.
pub(super) fn cpu_and_memory(amounts: &[i64]) -> [i64; 2] {
    [0, 1].map(|resource| amounts.get(resource).copied().unwrap_or(0))
}

/// Whether two amounts differ by at most 5 % (a twentieth) of the larger one.
fn are_nearly_equal(a: i64, b: i64) -> bool {
    (i128::from(a) - i128::from(b)).abs() * 20 <= i128::from(a.max(b))
}

/// Whether both types can be launched, are both a last resort or both not, have the same price and priority, and
/// differ by at most 5 % in each resource.
pub(crate) fn are_interchangeable(a: &MachineType, b: &MachineType) -> bool {
    a.price == b.price
        && a.priority == b.priority
        && a.is_last_resort == b.is_last_resort
        && a.max_new > 0
        && b.max_new > 0
        && a.capacity.iter().zip(&b.capacity).all(|(&a, &b)| are_nearly_equal(a, b))
}
