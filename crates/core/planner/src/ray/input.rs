//! Builds the input of the Ray scaling policies from the instance records, the planner's memory and the observed
//! cluster: the machines with their idle times, the pending demand, and the offerings with their recent failures.
//!
//! An *instance record* is Ostler's stored state of one machine, a `Serial` is its key, and `cloud` is the provider's
//! id of the machine. An *offering* is one node type or other kind of machine. A *gang* is a placement group.
//! `Scoring::Ray` is Ostler's default policy, and `Scoring::RayExact` (`ray-exact`) reproduces Ray's own autoscaler.
//!
//! The input has two idle times for each node. `unused` is the time since the node last ran anything, which Ray reports
//! as `Node::idle`. `idle` is the time since it last ran anything or was needed for pending demand or headroom. A node
//! whose last task ended 10 minutes ago, and that headroom needed until 2 minutes ago, has 10 and 2 minutes.
//!
//! A [`Stage`] is the coarse lifecycle state that the policies see. `draft.notices` has the providers' interruption
//! notices, and the machines that they would refuse to terminate.

use super::slices::Slices;
use super::unscheduled_tasks::Exclusions;
use super::{
    closing, consolidation, displaced, fractional_gpus, needed_nodes, never_needed, parked_groups,
    undersized_nodes,
};
use crate::draft::{Draft, Serial};
use crate::fleet::{is_outdated, is_starting_or_running};
use crate::memory::former_offerings::{self, FormerOffering};
use crate::steps::scale::samples::Samples;
use crate::steps::scale::trials;
use crate::steps::sync_nodes::awaits_setup;
use crate::supply::{generations, machine_slots, minimum};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cell::LazyCell;
use ostler_lifecycle::{Instance, State, StateName};
use ostler_model::{
    CloudId, Demand, InstanceId, LaunchCause, Millis, Node, NodeKind, NodeStatus, Offering, OfferingId,
    OfferingIx, Pool, Quantity, RayPolicy, Resources, Scoring, Task, WorkloadState,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::types::{Headroom, Machine, OfferingState, RunningNode, ScalingInput};

/// The input of the scaling policy, with the mappings from its indexes back to instance records and Ray's demand.
pub(crate) struct PreparedInput {
    pub(crate) input: ScalingInput,
    /// The instance record of each machine in the input, by the same index. `None` for the head and unmanaged nodes.
    pub(crate) serials: Vec<Option<Serial>>,
    pub(crate) demand_order: DemandOrder,
}

/// For each task and placement group in the policy's input, its index in the lists that Ray reported.
///
/// Ray lists demand in no meaningful order, so it is sorted to make plans reproducible. `ray-exact` keeps Ray's order.
pub(crate) struct DemandOrder {
    tasks: Vec<usize>,
    gangs: Vec<usize>,
}

impl DemandOrder {
    fn new(policy: &RayPolicy, demand: &Demand) -> Self {
        let mut tasks: Vec<usize> = (0..demand.tasks.len()).collect();
        let mut gangs: Vec<usize> = (0..demand.gangs.len()).collect();
        if policy.scoring == Scoring::Ray {
            tasks.sort_by_key(|&index| (&demand.tasks[index].shape, demand.tasks[index].count));
            gangs.sort_by_key(|&index| &demand.gangs[index].id);
        }
        Self { tasks, gangs }
    }

    /// Drops the demand that Ray has failed to start on one node after another (see [`Exclusions`]), and returns the
    /// remaining tasks with their reduced counts.
    fn drop_excluded(&mut self, demand: &Demand, exclusions: &mut Exclusions<'_>) -> Vec<Task> {
        let mut tasks = Vec::new();
        for index in core::mem::take(&mut self.tasks) {
            if let Some(count) = exclusions.subtract_excluded(&demand.tasks[index]) {
                tasks.push(Task { count, ..demand.tasks[index].clone() });
                self.tasks.push(index);
            }
        }

        // A placement group needs all of its bundles, so one excluded bundle drops the whole group.
        for index in core::mem::take(&mut self.gangs) {
            let mut bundles = demand.gangs[index].bundles.iter();
            if bundles.all(|bundle| exclusions.subtract_excluded(bundle).is_some()) {
                self.gangs.push(index);
            }
        }
        tasks
    }

    /// How many entries of the input's task list were reported by Ray. They precede the entries that the planner adds.
    pub(crate) const fn task_count(&self) -> usize {
        self.tasks.len()
    }

    /// Translates an index into the input's list of this `kind` of demand to an index into Ray's list.
    pub(crate) fn original_index(&self, kind: LaunchCause, index: usize) -> usize {
        match kind {
            LaunchCause::Gang => self.gangs[index],
            LaunchCause::Demand => self.tasks[index],
            _ => index,
        }
    }
}

impl PreparedInput {
    /// Builds the input from the observed `state`. `headroom` is the spare capacity to keep free.
    pub(crate) fn new(
        draft: &Draft<'_>,
        policy: &RayPolicy,
        state: &WorkloadState,
        headroom: Vec<Headroom>,
    ) -> Self {
        let snapshot = draft.snapshot;
        let mut exclusions = Exclusions::new(&draft.memory, policy, snapshot.now);

        // Capacity on which pending tasks have failed to start does not count.
        let (mut machines, serials) = describe_machines(draft, policy);
        for node in machines.iter_mut().filter_map(|machine| machine.node.as_mut()) {
            fractional_gpus::hide_fragmented_accelerators(draft, node);
            if exclusions.is_node_excluded(&node.id) {
                node.total = Resources::default();
                node.available = Resources::default();
            }
        }

        let mut demand_order = DemandOrder::new(policy, &state.demand);
        let tasks = demand_order.drop_excluded(&state.demand, &mut exclusions);

        // Keep the machines that are needed for a reason that the policy cannot see: a label, a launch that tests an
        // offering (a trial), a cheaper replacement that is starting, a parked placement group, or a pool's minimum.
        let labelled = kept_by_label(draft, state);
        for (machine, &serial) in machines.iter_mut().zip(&serials) {
            let Some(serial) = serial else { continue };
            let instance = &draft.instances[&serial];
            machine.protected |= labelled.contains(&serial)
                || trials::is_on_trial(draft, instance)
                || consolidation::awaits(draft, instance)
                || parked_groups::awaits(draft, instance)
                || minimum::is_starting_for_minimum(draft, instance);
        }

        // Tell the policy about the recent failures of each offering:
        // - `shortages`: how placement groups should treat an offering whose provider delivers only so many machines.
        // - `refused`: the provider has refused a launch, so the next one is only a probe of its availability.
        // - `last_resort`: launched only if no other offering suits the work. While tasks are pending, this includes
        //   small offerings that would use up the last machines below a maximum.
        let mut shortages = BTreeMap::new();
        let mut refused = BTreeSet::new();
        let mut last_resort =
            if tasks.is_empty() { BTreeSet::new() } else { machine_slots::undersized_offerings(draft) };
        for (index, offering) in OfferingIx::enumerate(&snapshot.offerings) {
            let health = draft.health(offering);
            if let Some(shortage) =
                health.placement_group_advice(|| count_active_machines(draft, &offering.id))
            {
                shortages.insert(index, shortage);
            }
            if health.refusals().next().is_some() {
                refused.insert(index);
            }
            if health.is_last_resort() {
                last_resort.insert(index);
            }
        }

        // Former offerings were removed from the configuration, but still have machines. Ray's own autoscaler knows
        // only the configured node types, so `ray-exact` gets none.
        let former = if policy.scoring == Scoring::Ray { draft.former_offerings() } else { Vec::new() };
        let input = ScalingInput {
            former_offerings: former.len(),
            offerings: offering_states(draft, policy, &machines, former),
            // What remains of the limits that offerings share, such as total CPUs or cost, counting all machines.
            weighted_limits: draft.weighted_limits(|_| true),
            shortages,
            refused_offerings: refused,
            last_resort,
            reserved: policy.reserved.clone(),
            head_offering: policy.head_pool.clone(),
            max_machines: snapshot
                .policy
                .max_workers
                .map(|workers| u64::from(workers) + head_count(policy, state)),
            machines,
            // The tasks that Ray reported must come first. See `DemandOrder::task_count`.
            tasks: [tasks, displaced::estimate_displaced_tasks(draft)].concat(),
            gangs: demand_order.gangs.iter().map(|&index| state.demand.gangs[index].clone()).collect(),
            explicit_requests: state.demand.explicit_requests.clone(),
            is_launching: !headroom.is_empty() && is_launching(draft),
            headroom,
            idle_timeout: policy.idle_timeout,
            pending_idle_timeout: policy.pending_idle_timeout,
            replace_outdated: snapshot.policy.replace_outdated,
            conserve_gpu: policy.conserve_gpu,
        };
        Self { input, serials, demand_order }
    }
}

/// How many machines of the offering are starting or running, and are not being removed.
fn count_active_machines(draft: &Draft<'_>, offering: &OfferingId) -> usize {
    draft
        .instances
        .values()
        .filter(|instance| instance.offering() == offering && is_starting_or_running(instance.state().name()))
        .count()
}

/// Whether a launch is queued, or was requested within the last second. Launches for headroom wait while this is so.
fn is_launching(draft: &Draft<'_>) -> bool {
    draft.instances.values().any(|instance| match instance.state().name() {
        StateName::Queued => true,
        StateName::Requested => draft.snapshot.now.since(instance.since()) < Millis::secs(1),
        _ => false,
    })
}

/// The machines whose node has the label `ostler.dev/keep`, and the other machines of their TPU slices.
pub(super) fn kept_by_label(draft: &Draft<'_>, state: &WorkloadState) -> BTreeSet<Serial> {
    let mut nodes = state.nodes.iter().filter(|node| node.status.is_up() && node.is_marked_keep()).peekable();
    if nodes.peek().is_none() {
        return BTreeSet::new();
    }

    let owners = draft.owners();
    let slices = Slices::new(draft);
    nodes
        .filter_map(|node| owners.owner_of_node(node))
        .flat_map(|serial| slices.slice_members(serial))
        .collect()
}

/// How many head nodes to add to `max_workers`. A configured head counts even while it is down.
fn head_count(policy: &RayPolicy, state: &WorkloadState) -> u64 {
    let running = state.nodes.iter().filter(|node| node.head && node.status.is_up()).count() as u64;
    running.max(u64::from(policy.head_pool.is_some()))
}

/// The configured offerings in their order, followed by the `former` ones, which were removed from the configuration
/// but still have machines.
fn offering_states(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    machines: &[Machine],
    former: Vec<FormerOffering>,
) -> Vec<OfferingState> {
    let samples = undersized_nodes::size_samples(draft);
    let prices = generations::ranking_prices(&draft.snapshot.offerings);

    let mut states = Vec::with_capacity(prices.len() + former.len());
    for (offering, price) in draft.snapshot.offerings.iter().zip(prices) {
        let mut state = offering_state(draft, policy, &samples, offering);
        state.offering.price = price;

        // The configured minimum counts only workers, but the policy counts the head too.
        if policy.scoring == Scoring::Ray && offering.min > 0 {
            let heads = machines
                .iter()
                .filter(|machine| machine.offering == offering.id && machine.kind == NodeKind::Head);
            state.offering.min = offering.min.saturating_add(heads.count() as u32);
        }
        states.push(state);
    }
    states.extend(former.into_iter().map(|former| former_offering_state(draft, policy, &samples, former)));
    states
}

/// Describes an offering with the resources that its next node is expected to have, and with its recent failures.
fn offering_state(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    samples: &Samples<'_, Resources>,
    offering: &Offering,
) -> OfferingState {
    let unneeded_since =
        draft.memory.offerings.get(&offering.id).and_then(|memory| memory.pending_unneeded_since);
    let resources = match policy.scoring {
        Scoring::RayExact => offering.resources.clone(),
        Scoring::Ray => undersized_nodes::expected_resources(draft, samples, offering),
    };
    OfferingState {
        offering: Offering { resources, ..offering.clone() },
        availability: availability_score(draft, offering),
        recoverable_availability: recovery_score(draft, offering),
        // Ray's own autoscaler has no backoff. Only its scores steer demand to other node types.
        backing_off: policy.scoring == Scoring::Ray
            && (draft.active_backoff(&offering.id).is_some() || !draft.has_listing(&offering.id)),
        unneeded_launches_for: unneeded_since.map(|since| draft.snapshot.now.since(since)),
    }
}

/// Describes an offering that is no longer configured. It launches nothing, and has no maximum that removes machines.
fn former_offering_state(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    samples: &Samples<'_, Resources>,
    former: FormerOffering,
) -> OfferingState {
    let offering = former.offering;
    // If the size is only a guess, demand must not wait for a starting machine that may be too small for it.
    let resources = if former.is_unknown { Resources::default() } else { offering.resources };
    // Without a configured offering, the timeout is the workload's, or 5 minutes if that is `never`.
    let idle_timeout = former_offerings::idle_timeout_of(None, policy);
    let pool = Pool { idle_timeout, ..offering.pool.without_bounds() }.into();
    let offering = Offering { pool, resources, min: 0, max: u32::MAX, ..offering };
    OfferingState { backing_off: true, ..offering_state(draft, policy, samples, &offering) }
}

/// Ranks offerings by their last start timeout. The score is 1 without a timeout, 0 for the most recent timeout, and
/// 0.0001 more for each older one. Ray computes `1 - t/t_newest` from Unix seconds, but only the order matters.
fn availability_score(draft: &Draft<'_>, offering: &Offering) -> Quantity {
    let Some(age) = draft.health(offering).since_timeout() else { return Quantity::ONE };
    let all_ages = draft.snapshot.offerings.iter().filter_map(|other| draft.health(other).since_timeout());
    let more_recent: BTreeSet<Millis> = all_ages.filter(|&other| other < age).collect();
    Quantity::ten_thousandths(more_recent.len().min(9_999) as i128)
}

/// How far the offering has recovered from its last start timeout, from 0 to 1. As in Ray, the score is 0 for 10
/// seconds or a tenth of `availability_recovery`, whichever is shorter, and `age / availability_recovery` after that.
fn recovery_score(draft: &Draft<'_>, offering: &Offering) -> Quantity {
    let recovery = draft.snapshot.policy.availability_recovery;
    let Some(age) = draft.health(offering).since_timeout() else { return Quantity::ONE };
    let dead_time = Millis::secs(10).min(Millis(recovery.0 / 10));
    if age < dead_time {
        return Quantity::ZERO;
    }
    if age >= recovery {
        return Quantity::ONE;
    }
    Quantity::ten_thousandths(i128::from(age.0) * 10_000 / i128::from(recovery.0))
}

/// Returns the machines and, by the same index, their instance records. A head without a record comes first, as the
/// oldest machine. Managed machines follow, oldest first, and then unmanaged workers.
fn describe_machines(draft: &Draft<'_>, policy: &RayPolicy) -> (Vec<Machine>, Vec<Option<Serial>>) {
    let without_record = draft.unrecorded_nodes().into_iter().filter(|node| node.status.is_up());
    let (heads, mut unmatched): (Vec<&Node>, Vec<&Node>) = without_record.partition(|node| node.head);

    let mut machines = Vec::new();
    let mut serials = Vec::new();
    for head in heads {
        machines.push(unmanaged_machine(policy, head));
        serials.push(None);
    }
    for instance in draft.instances.values().filter(|instance| !instance.state().name().is_final()) {
        machines.push(managed_machine(draft, policy, instance));
        serials.push(Some(instance.serial()));
    }

    // Removing a machine also removes its further Ray nodes and the rest of its TPU slice. So a machine is only as idle
    // as the busiest of those.
    merge_usage_of_colocated_nodes(draft, policy, &unmatched, &mut machines, &serials);
    merge_usage_within_slices(draft, policy, &mut machines, &serials);

    let terminating = LazyCell::new(|| terminating_machines(draft));
    unmatched.retain(|node| node.cloud.as_ref().is_none_or(|cloud| !terminating.contains(cloud)));
    for node in without_early_joiners(draft, unmatched) {
        machines.push(unmanaged_machine(policy, node));
        serials.push(None);
    }
    (machines, serials)
}

/// Drops the nodes that probably belong to a starting instance, so that they do not count twice. A node can join before
/// the provider lists its machine, or before it lists the machine under its final id.
fn without_early_joiners<'n>(draft: &Draft<'_>, nodes: Vec<&'n Node>) -> Vec<&'n Node> {
    let mut starting: Vec<&OfferingId> = draft
        .instances
        .values()
        .filter(|instance| may_have_joined_early(draft, instance))
        .map(Instance::offering)
        .collect();

    // Each starting instance accounts for at most one node of its offering.
    let mut unmanaged = Vec::new();
    for node in nodes {
        match starting
            .iter()
            .position(|&offering| node.cloud.is_some() && node.offering.as_ref() == Some(offering))
        {
            Some(index) => {
                starting.swap_remove(index);
            }
            None => unmanaged.push(node),
        }
    }
    unmanaged
}

/// Whether the instance has never been matched with a node, but its machine may already exist.
fn may_have_joined_early(draft: &Draft<'_>, instance: &Instance) -> bool {
    let was_requested_before_observation = !draft.snapshot.policy.is_ray_exact()
        && instance.state().name() == StateName::Requested
        && draft.snapshot.observed_state().is_some_and(|(_, observed_at)| instance.since() < observed_at);

    (was_requested_before_observation || instance.state().cloud_id().is_some())
        && instance.state().node().is_none()
        && instance.history().iter().all(|entered| entered.state != StateName::Running)
}

/// The index of an instance in the list of machines. This is a binary search, so it must be called before the unmanaged
/// workers are appended: until then `serials` is sorted, with `None` for the head first.
fn machine_index(serials: &[Option<Serial>], serial: Serial) -> Option<usize> {
    serials.binary_search(&Some(serial)).ok()
}

/// Counts the activity of each node in `unmatched` toward the managed machine that it runs on, if there is one.
fn merge_usage_of_colocated_nodes(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    unmatched: &[&Node],
    machines: &mut [Machine],
    serials: &[Option<Serial>],
) {
    let owners = LazyCell::new(|| draft.owners());
    for node in unmatched {
        let Some(serial) = owners.owner_of_node(node) else { continue };
        if let Some(usage) = machine_index(serials, serial).and_then(|index| machines[index].node.as_mut()) {
            usage.busy |= node.status == NodeStatus::Running;
            usage.unused = usage.unused.min(node.idle);
            usage.idle = usage.idle.min(idle_time(draft, policy, &draft.instances[&serial], node));
        }
    }
}

/// Gives all machines of a TPU slice the activity of the slice's busiest machine.
fn merge_usage_within_slices(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    machines: &mut [Machine],
    serials: &[Option<Serial>],
) {
    for slice in Slices::new(draft).iter() {
        let members = slice.iter().filter_map(|&serial| machine_index(serials, serial));

        let mut is_busy = false;
        let mut idle = Millis(u64::MAX);
        let mut unused = Millis(u64::MAX);
        for usage in members.clone().filter_map(|index| machines[index].node.as_ref()) {
            is_busy |= usage.busy;
            idle = idle.min(usage.idle);
            unused = unused.min(usage.unused);
        }

        // The policy may remove an idle machine before its timeout to make room. A slice can only be removed as a
        // whole, so its machines show no idle time until the timeout has passed.
        for index in members {
            let timeout =
                former_offerings::idle_timeout_of(draft.offering(&machines[index].offering), policy);
            let zero_until_timeout =
                |time| if timeout.is_some_and(|timeout| time > timeout) { time } else { Millis(0) };
            if let Some(usage) = &mut machines[index].node {
                usage.busy = is_busy;
                usage.idle = zero_until_timeout(idle);
                usage.unused = zero_until_timeout(unused);
            }
        }
    }
}

/// For how long nothing has run on the node or needed it. The policy compares this with the idle timeout. There are
/// three exceptions: `ray-exact` gets the time that Ray reports, an empty closed node the time for which it has been
/// underused, and an unused node whose demand disappeared early in its boot `Millis::NEVER`, which removes it at once.
fn idle_time(draft: &Draft<'_>, policy: &RayPolicy, instance: &Instance, node: &Node) -> Millis {
    if policy.scoring == Scoring::RayExact {
        return node.idle;
    }

    let unused = unused_time(draft, instance, node);
    if unused > Millis(0) && never_needed::skips_idle_timeout(draft, instance) {
        // This exceeds every idle timeout except `never`.
        return Millis::NEVER;
    }

    // A closed node would have been idle all along, had its last work run elsewhere.
    let idle = needed_nodes::idle_time(draft, node).min(unused);
    if idle > Millis(0) && closing::is_empty(node) {
        return idle.max(draft.memory.ray.spare_time(node, draft.snapshot.now));
    }
    idle
}

/// For how long nothing has run on the node. The result is zero until the node has been observed since its record last
/// changed: it cannot be drained before then, so no launch may count on its removal.
fn unused_time(draft: &Draft<'_>, instance: &Instance, node: &Node) -> Millis {
    if draft.is_observed_since_transition(instance) { node.idle } else { Millis(0) }
}

/// The machines that are draining, terminating or gone. Their nodes are not capacity, even if Ray still lists them.
fn terminating_machines(draft: &Draft<'_>) -> BTreeSet<CloudId> {
    let mut terminating = BTreeSet::new();
    let mut in_service = BTreeSet::new();
    for instance in draft.instances.values() {
        let cloud = match instance.state() {
            State::Terminated { cloud, .. } => cloud.as_ref(),
            state => state.cloud_id(),
        };
        let Some(cloud) = cloud else { continue };

        // A machine is in service while it starts or runs, and until a requested drain has begun.
        if draft.notices.stage(instance) <= Stage::DrainRequested {
            in_service.insert(cloud.clone());
        } else {
            terminating.insert(cloud.clone());
        }
    }

    // The machine of a terminated record may be in use again under another record.
    terminating.retain(|cloud| !in_service.contains(cloud));
    terminating
}

/// Describes a machine that has an instance record. Its node is included only while that is up.
fn managed_machine(draft: &Draft<'_>, policy: &RayPolicy, instance: &Instance) -> Machine {
    let node = draft.node_of(instance).filter(|node| node.status.is_up());
    // A machine that will be set up again for a new head counts as starting, so no other is launched for the same work.
    let awaits_setup = awaits_setup(draft, instance);
    Machine {
        instance: instance.id().clone(),
        offering: instance.offering().clone(),
        kind: instance.kind(),
        stage: if awaits_setup { Stage::Installing } else { draft.stage(instance) },
        outdated: draft.offering(instance.offering()).is_some_and(|offering| is_outdated(instance, offering)),
        // The machine also stays if its provider could not be listed or would refuse to terminate it, or if an operator
        // has protected it or paused removals.
        protected: awaits_setup
            || !draft.has_listing(instance.offering())
            || draft.notices.cannot_terminate(instance)
            || draft.memory.overrides.forbids_removal(instance),
        node: node.map(|node| RunningNode {
            idle: idle_time(draft, policy, instance, node),
            unused: unused_time(draft, instance, node),
            ..describe_node(node)
        }),
    }
}

/// Describes a node without an instance record: the head, or an unmanaged worker. It is capacity, and is never removed.
fn unmanaged_machine(policy: &RayPolicy, node: &Node) -> Machine {
    let head_pool = if node.head { policy.head_pool.clone() } else { None };
    Machine {
        instance: InstanceId::new(alloc::format!("node:{}", node.id)),
        // An empty id matches no offering, and stands for an unknown node type.
        offering: node.offering.clone().or(head_pool).unwrap_or_else(|| OfferingId::new("")),
        kind: if node.head { NodeKind::Head } else { NodeKind::Worker },
        stage: Stage::Running,
        outdated: false,
        protected: true,
        node: Some(describe_node(node)),
    }
}

/// The resources and the activity of a running node, as Ray reports them.
fn describe_node(node: &Node) -> RunningNode {
    RunningNode {
        id: node.id.clone(),
        total: node.total.clone(),
        available: node.available.clone(),
        labels: node.labels.clone(),
        idle: node.idle,
        unused: node.idle,
        // Ray calls a node idle although one of its workers owns objects, actors or tasks.
        busy: node.status == NodeStatus::Running || node.holds_results(),
        stateful: node.is_stateful,
        closed: node.is_closed(),
        holds_queue: node.holds_queue(),
    }
}
