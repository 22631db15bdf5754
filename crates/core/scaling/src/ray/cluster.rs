//! The simulated cluster on which a plan places its requests.
//!
//! Machines with the same spec and the same free capacity form one [`MachineGroup`], so a thousand identical machines
//! cost as much time as one. A [`Placement`] is computed without changing the cluster, and applied only if the caller
//! accepts it. Applying splits the machines that receive requests off their groups.
//!
//! A machine's *spec* is what placement does not change, such as its total capacity and its labels. An *offering* is a
//! kind of machine that can be launched, and a *load* is the requests that one machine receives.

use super::context::{Context, MachineSpec};
use super::fit::{Load, RequestBatch, fits};
use super::idle::is_unused_past_timeout;
use super::placement::Placement;
use super::plan::NeededBy;
use super::usage::Usage;
use crate::fleet::Stage;
use crate::limits::LaunchLimits;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// The free capacity of existing and planned machines, and the limits on launching more.
#[derive(Clone)]
pub(super) struct SimulatedCluster {
    /// The order breaks ties between groups with equal scores.
    pub(super) groups: Vec<MachineGroup>,
    pub(super) limits: LaunchLimits,
}

/// Machines that are interchangeable for placement.
#[derive(Clone)]
pub(super) struct MachineGroup {
    pub(super) origin: Origin,
    /// The free amounts of each machine, by resource index.
    pub(super) free: Vec<i128>,
    /// The number of machines.
    pub(super) count: u64,
    /// Machine indices in the order in which to fill them. Groups that were split from one another share the list, so
    /// that splitting copies nothing. The list is empty for machines that the plan launches.
    members: Rc<[usize]>,
    /// This group's machines are the `count` entries of `members` from this position on.
    first_member: usize,
    pub(super) fill_order: FillOrder,
    /// A summary of the requests that the plan has placed on each machine.
    pub(super) usage: Usage,
    /// Why the plan launches the machines. `None` for existing machines.
    pub(super) launch_cause: Option<LaunchCause>,
}

/// Whether the machines of a group are in the input, or are launched by the plan.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// Running or starting machines, with an index into [`Context::existing_specs`].
    Existing(usize),
    /// New machines of this offering.
    New(OfferingIx),
}

/// The order in which groups receive requests. All groups of one value are filled before those of the next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FillOrder {
    /// Running machines, apart from those in `Closed` and `PastIdleTimeout`.
    Running,
    /// Running machines that are closed to new work. Each that receives a request is reopened.
    Closed,
    /// Machines that have run nothing for longer than their idle timeout, and are removed unless a `request_resources`
    /// call needs them. Used only with [`CapacityView::Total`]. The call keeps the cheapest first and, at the same
    /// price, those whose offering is still configured.
    PastIdleTimeout {
        /// The hourly price of one machine, or 0 if it is unknown.
        price: u64,
        /// Whether the machines' offering has been removed from the configuration.
        is_former_offering: bool,
    },
    /// Machines that are starting, or that the plan launches.
    Starting,
}

/// Which capacity of a machine [`group_machines`] treats as free.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CapacityView {
    /// The free capacity, for tasks and placement groups.
    Free,
    /// The total capacity, for `request_resources` calls.
    Total,
    /// The free capacity, but full machines are included too, because they can still serve a `request_resources` call.
    FreeIncludingFull,
}

impl SimulatedCluster {
    /// Subtracts a placement from the free capacity, adds its new machines, and records in `needed_by` which kind of
    /// demand needs each existing machine.
    ///
    /// Afterwards, the groups that received requests come first, in the order in which they were chosen, then the
    /// unchanged groups, then the new machines. Ray has the same order, and it breaks ties in later placements.
    pub(super) fn apply(
        &mut self,
        ctx: &Context<'_>,
        needed_by: &mut [NeededBy],
        batch: &RequestBatch,
        placement: &Placement,
    ) {
        let mut old_groups = core::mem::take(&mut self.groups);
        self.groups.reserve_exact(old_groups.len() + placement.on_groups.len() + placement.on_new.len());

        for assignment in &placement.on_groups {
            let mut group = old_groups[assignment.target].split_off_first(assignment.count);
            let need =
                batch.causes(&assignment.load).map(NeededBy::from_cause).max().unwrap_or(NeededBy::Nothing);
            for &machine in group.machines() {
                needed_by[machine] = needed_by[machine].max(need);
            }
            group.add_load(ctx, batch, &assignment.load);
            self.groups.push(group);
        }

        self.groups.extend(old_groups.into_iter().filter(|group| group.count > 0));

        for assignment in &placement.on_new {
            let cause = assignment.launch_cause(batch);
            let mut group = MachineGroup::from_launch(ctx, assignment.target, assignment.count, cause);
            self.limits.reserve(assignment.target, assignment.count);
            group.add_load(ctx, batch, &assignment.load);
            self.groups.push(group);
        }
    }
}

impl MachineGroup {
    /// A group of `count` new, empty machines.
    pub(super) fn from_launch(
        ctx: &Context<'_>,
        offering: OfferingIx,
        count: u64,
        cause: LaunchCause,
    ) -> Self {
        Self {
            origin: Origin::New(offering),
            free: ctx.templates[offering].total.clone(),
            count,
            members: Rc::new([]),
            first_member: 0,
            fill_order: FillOrder::Starting,
            usage: Usage::EMPTY,
            launch_cause: Some(cause),
        }
    }

    pub(super) fn spec<'c>(&self, ctx: &'c Context<'_>) -> &'c MachineSpec {
        match self.origin {
            Origin::Existing(spec) => &ctx.existing_specs[spec],
            Origin::New(offering) => &ctx.templates[offering],
        }
    }

    /// The indices of the group's machines. The slice is empty for machines that the plan launches.
    pub(super) fn machines(&self) -> &[usize] {
        let members = self.members.get(self.first_member..).unwrap_or_default();
        &members[..members.len().min(usize::try_from(self.count).unwrap_or(usize::MAX))]
    }

    /// Moves the first `count` machines into a group of their own.
    fn split_off_first(&mut self, count: u64) -> Self {
        let first = Self { count, ..self.clone() };
        self.count -= count;
        if !self.members.is_empty() {
            self.first_member += usize::try_from(count).unwrap_or(0);
        }
        first
    }

    /// Places the load on each machine of the group.
    fn add_load(&mut self, ctx: &Context<'_>, batch: &RequestBatch, load: &Load) {
        self.usage = self.usage.with_load(ctx, self.spec(ctx), batch, load);
        for &(position, count) in load {
            batch.request(ctx, position).subtract_from(&mut self.free, count);
        }
    }
}

/// Groups the machines that are not being removed (`is_retained`), and sorts the groups by their lowest instance id.
/// Except in [`CapacityView::FreeIncludingFull`], machines on which no request fits are left out.
pub(super) fn group_machines(
    ctx: &Context<'_>,
    is_retained: &[bool],
    view: CapacityView,
) -> Vec<MachineGroup> {
    // Machines are interchangeable if they have the same spec, fill order and free capacity.
    let mut members_by_key: BTreeMap<(usize, FillOrder, &[i128]), Vec<usize>> = BTreeMap::new();
    for &machine in &ctx.machines_by_id {
        if !is_retained[machine] {
            continue;
        }
        let Some(capacity) = &ctx.capacities[machine] else { continue };
        let free = if view == CapacityView::Total {
            &ctx.existing_specs[capacity.spec].total
        } else {
            &capacity.free
        };
        if view == CapacityView::FreeIncludingFull
            || ctx.requests.all.iter().any(|request| fits(request, free))
        {
            members_by_key
                .entry((capacity.spec, fill_order(ctx, machine, view), free))
                .or_default()
                .push(machine);
        }
    }

    // Order the groups and their members by instance id, so that the order of the input does not matter.
    let mut id_rank = alloc::vec![0; ctx.machines_by_id.len()];
    for (rank, &machine) in ctx.machines_by_id.iter().enumerate() {
        id_rank[machine] = rank;
    }

    let mut ranked_groups = Vec::with_capacity(members_by_key.len());
    for ((spec, fill_order, free), mut members) in members_by_key {
        let lowest_rank = members.iter().map(|&machine| id_rank[machine]).min().unwrap_or(0);
        members.sort_by_key(|&machine| (MemberOrder::new(ctx, machine), id_rank[machine]));
        let group = MachineGroup {
            origin: Origin::Existing(spec),
            free: free.to_vec(),
            count: members.len() as u64,
            members: members.into(),
            first_member: 0,
            fill_order,
            usage: Usage::EMPTY,
            launch_cause: None,
        };
        ranked_groups.push((lowest_rank, group));
    }
    ranked_groups.sort_by_key(|&(rank, _)| rank);
    ranked_groups.into_iter().map(|(_, group)| group).collect()
}

/// The [`FillOrder`] of a running or starting machine.
fn fill_order(ctx: &Context<'_>, machine: usize, view: CapacityView) -> FillOrder {
    if ctx.is_starting(machine) {
        return FillOrder::Starting;
    }

    // `request_resources` calls, which are placed on the total capacity, avoid machines that would otherwise be
    // removed. That gains something only if the machine has a price, or its offering is no longer configured.
    let price = ctx.offering_of[machine].map_or(0, |offering| ctx.prices[offering]);
    let is_former_offering = ctx.offering_of[machine].is_some() && !ctx.is_configured(machine);
    let is_worth_removing = price > 0 || is_former_offering;
    if view == CapacityView::Total && is_worth_removing && is_unused_past_timeout(ctx, machine) {
        FillOrder::PastIdleTimeout { price, is_former_offering }
    } else if ctx.input.machines[machine].node.as_ref().is_some_and(|node| node.closed) {
        FillOrder::Closed
    } else {
        FillOrder::Running
    }
}

/// A sort key for interchangeable machines. The one with the lowest key receives requests first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct MemberOrder {
    /// Protected machines, which Ostler may not remove, come first because they stay in any case.
    pub(super) is_unprotected: bool,
    /// From 0 for a running machine to 4 for a queued launch.
    pub(super) stages_until_running: u8,
    /// For how long the node has been idle, or 0 if it is busy or starting. The longest idle receives requests last, so
    /// that it can reach its idle timeout.
    idle_millis: u64,
}

impl MemberOrder {
    pub(super) fn new(ctx: &Context<'_>, machine: usize) -> Self {
        let machine = &ctx.input.machines[machine];
        Self {
            is_unprotected: !machine.protected,
            stages_until_running: match machine.stage {
                Stage::Installing | Stage::Settling => 1,
                Stage::Allocated => 2,
                Stage::Requested => 3,
                Stage::Queued => 4,
                _ => 0,
            },
            idle_millis: machine.node.as_ref().map_or(0, |node| if node.busy { 0 } else { node.idle.0 }),
        }
    }
}
