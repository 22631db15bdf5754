//! Describes a Ray cluster as a question for `scaling::ray`.

use super::not_taken::NotTaken;
use super::{consolidation, displaced::displaced, fractions, give_up, memory, slices::Slices};
use crate::draft::{Draft, Serial};
use crate::fleet::{is_outdated, stays};
use crate::memory::former_offerings::{self, FormerOffering};
use crate::steps::nodes::awaits_setup;
use crate::steps::scale::samples::Samples;
use crate::steps::scale::trials;
use crate::supply::{generations, minimum, places};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cell::LazyCell;
use ostler_lifecycle::{Instance, State, StateName};
use ostler_model::{
    CloudId, Demand, InstanceId, LaunchCause, Millis, Node, NodeKind, NodeStatus, Offering, OfferingId,
    OfferingIx, Pool, Quantity, RayPolicy, Resources, Scoring, Task, WorkloadState,
};
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::problem::{Headroom, Machine, OfferingOption, Problem, Up};

/// The question, and what its numbers mean to us.
pub(crate) struct Question {
    pub(crate) problem: Problem,
    /// Which record each of its machines is (`None`: the head, or a node that is not ours).
    pub(crate) serials: Vec<Option<Serial>>,
    /// Where its demand stands in the workload's lists.
    pub(crate) demand: Order,
}

/// The order of the demand in the question. Ray lists it in no meaningful order, so it is sorted, except for
/// `ray-exact`.
pub(crate) struct Order {
    tasks: Vec<usize>,
    gangs: Vec<usize>,
}

impl Order {
    fn of(policy: &RayPolicy, demand: &Demand) -> Self {
        let mut tasks: Vec<usize> = (0..demand.tasks.len()).collect();
        let mut gangs: Vec<usize> = (0..demand.gangs.len()).collect();
        if policy.scoring == Scoring::Ray {
            tasks.sort_by_key(|&n| (&demand.tasks[n].shape, demand.tasks[n].count));
            gangs.sort_by_key(|&n| &demand.gangs[n].id);
        }
        Self { tasks, gangs }
    }

    /// How many entries of the workload's list of tasks are in the question. They come first.
    pub(crate) const fn tasks(&self) -> usize {
        self.tasks.len()
    }

    /// The place in the workload's list.
    pub(crate) fn index(&self, kind: LaunchCause, n: usize) -> usize {
        match kind {
            LaunchCause::Gang => self.gangs[n],
            LaunchCause::Demand => self.tasks[n],
            _ => n,
        }
    }
}

/// Asks what should be.
pub(crate) fn problem(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    state: &WorkloadState,
    headroom: Vec<Headroom>,
) -> Question {
    let all = &draft.snapshot.policy;
    let mut not_taken = NotTaken::of(&draft.memory, policy, draft.snapshot.now);
    let (mut machines, serials) = machines(draft, policy);
    for up in machines.iter_mut().filter_map(|machine| machine.up.as_mut()) {
        fractions::discount(draft, up);
        if not_taken.is_by(&up.node) {
            (up.total, up.available) = Default::default();
        }
    }
    let mut demand = Order::of(policy, &state.demand);
    let mut tasks = Vec::new();
    demand.tasks.retain(|&n| {
        let left = not_taken.left(&state.demand.tasks[n]);
        left.map(|count| tasks.push(Task { count, ..state.demand.tasks[n].clone() })).is_some()
    });
    demand
        .gangs
        .retain(|&n| state.demand.gangs[n].bundles.iter().all(|bundle| not_taken.left(bundle).is_some()));
    let marked = marked(draft, state);
    for (machine, serial) in machines.iter_mut().zip(&serials) {
        machine.keep |= serial.is_some_and(|serial| {
            let record = &draft.instances[&serial];
            marked.contains(&serial)
                || trials::is_on_trial(draft, record)
                || consolidation::awaits(draft, record)
                || minimum::is_coming_for(draft, record)
        });
    }
    let samples = memory::samples(draft);
    let prices = generations::prices(&draft.snapshot.offerings);
    let with_head = |offering: &Offering, price| {
        let mut option = option(draft, policy, &samples, offering);
        option.offering.price = price;
        if policy.scoring == Scoring::Ray && offering.min > 0 {
            // The minimum is one of workers, and the policy counts the head too.
            let heads =
                machines.iter().filter(|one| one.offering == offering.id && one.kind == NodeKind::Head);
            option.offering.min = offering.min.saturating_add(heads.count() as u32);
        }
        option
    };
    let offerings = || OfferingIx::enumerate(&draft.snapshot.offerings);
    let shortage = |(n, offering): (OfferingIx, &Offering)| {
        let here =
            draft.instances.values().filter(|i| *i.offering() == offering.id && stays(i.state().name()));
        Some((n, draft.health(offering).shortage(|| here.count())?))
    };
    let refused = offerings().filter(|(_, offering)| draft.health(offering).refusals().next().is_some());
    let scarce = offerings().filter(|(_, offering)| draft.health(offering).is_last_resort());
    let too_small = if tasks.is_empty() { BTreeSet::new() } else { places::too_small(draft) };
    // Ray's own policy knows only the node types of the configuration.
    let former = if policy.scoring == Scoring::Ray { draft.former_offerings() } else { Vec::new() };
    let problem = Problem {
        former_offerings: former.len(),
        offerings: offerings()
            .map(|(n, offering)| with_head(offering, prices[n]))
            .chain(former.into_iter().map(|former| former_option(draft, policy, &samples, former)))
            .collect(),
        allowances: draft.allowances(|_| true),
        shortages: offerings().filter_map(shortage).collect(),
        probed: refused.map(|(n, _)| n).collect(),
        last_resort: scarce.map(|(n, _)| n).chain(too_small).collect(),
        reserved: policy.reserved.clone(),
        head_pool: policy.head_pool.clone(),
        max_machines: all.max_workers.map(|workers| u64::from(workers) + heads(policy, state)),
        machines,
        // What the workload asks for comes first.
        tasks: [tasks, displaced(draft)].concat(),
        gangs: demand.gangs.iter().map(|&n| state.demand.gangs[n].clone()).collect(),
        floors: state.demand.floors.clone(),
        is_launching: !headroom.is_empty() && is_launching(draft),
        headroom,
        idle_timeout: policy.idle_timeout,
        pending_idle_timeout: policy.pending_idle_timeout,
        replace_outdated: all.replace_outdated,
        conserve_gpu: policy.conserve_gpu,
    };
    Question { problem, serials, demand }
}

/// Does a launch wait for its turn, or has one been requested within the last second?
fn is_launching(draft: &Draft<'_>) -> bool {
    draft.instances.values().any(|instance| match instance.state().name() {
        StateName::Queued => true,
        StateName::Requested => draft.snapshot.now.since(instance.since()) < Millis::secs(1),
        _ => false,
    })
}

/// Machines that the label of a node keeps, with the rest of their slices.
pub(super) fn marked(draft: &Draft<'_>, state: &WorkloadState) -> BTreeSet<Serial> {
    let mut nodes = state.nodes.iter().filter(|node| node.status.is_up() && node.is_marked_keep()).peekable();
    if nodes.peek().is_none() {
        return BTreeSet::new();
    }
    let (owners, slices) = (draft.owners(), Slices::of(draft));
    nodes.filter_map(|node| owners.under(node)).flat_map(|serial| slices.with(serial)).collect()
}

/// How many heads the bound over all machines leaves room for: also for one that is not up just now.
fn heads(policy: &RayPolicy, state: &WorkloadState) -> u64 {
    let up = state.nodes.iter().filter(|node| node.head && node.status.is_up()).count() as u64;
    up.max(u64::from(policy.head_pool.is_some()))
}

fn option(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    samples: &Samples<'_, Resources>,
    offering: &Offering,
) -> OfferingOption {
    let now = draft.snapshot.now;
    let unneeded = draft.memory.offerings.get(&offering.id).and_then(|memory| memory.pending_unneeded_since);
    let resources = match policy.scoring {
        Scoring::RayExact => offering.resources.clone(),
        Scoring::Ray => memory::real_resources(draft, samples, offering),
    };
    OfferingOption {
        offering: Offering { resources, ..offering.clone() },
        availability: availability(draft, offering),
        recoverable: recoverable(draft, offering),
        // Ray knows no such hold, its score alone leads the demand elsewhere.
        backing_off: policy.scoring == Scoring::Ray
            && (draft.unavailable(&offering.id).is_some() || !draft.is_seen(&offering.id)),
        pending_unneeded: unneeded.map(|since| now.since(since)),
    }
}

/// A former offering launches nothing, and no bound of its own removes its machines.
fn former_option(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    samples: &Samples<'_, Resources>,
    former: FormerOffering,
) -> OfferingOption {
    let FormerOffering { offering, is_unknown } = former;
    // Work must not wait for a starting machine that may be too small for it.
    let resources = if is_unknown { Resources::default() } else { offering.resources };
    let idle_timeout = former_offerings::idle_timeout_of(None, policy);
    let pool = Pool { idle_timeout, ..offering.pool.without_bounds() }.into();
    let offering = Offering { pool, resources, min: 0, max: u32::MAX, ..offering };
    OfferingOption { backing_off: true, ..option(draft, policy, samples, &offering) }
}

/// 1 for an offering that never timed out; below that, the longer ago the better: newest 0, one ten-thousandth more
/// for each older one. Only the order matters (Ray: `1 - t/t_newest` of Unix seconds).
fn availability(draft: &Draft<'_>, offering: &Offering) -> Quantity {
    let Some(age) = draft.health(offering).since_timeout() else { return Quantity::ONE };
    let others = draft.snapshot.offerings.iter().filter_map(|other| draft.health(other).since_timeout());
    let newer: BTreeSet<Millis> = others.filter(|&other| other < age).collect();
    Quantity::ten_thousandths(newer.len().min(9_999) as i128)
}

/// None for the first tenth of a minute's rest, then growing in step with time to 1 (Ray: 0 for
/// `min(10, 10 %)` seconds, then `age / recovery`).
fn recoverable(draft: &Draft<'_>, offering: &Offering) -> Quantity {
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

/// The head first, as the oldest machine; nodes that are not ours last.
fn machines(draft: &Draft<'_>, policy: &RayPolicy) -> (Vec<Machine>, Vec<Option<Serial>>) {
    let others = draft.unknown_nodes().into_iter().filter(|node| node.status.is_up());
    let (heads, mut foreign): (Vec<&Node>, Vec<&Node>) = others.partition(|node| node.head);
    let records: Vec<&Instance> = draft.instances.values().filter(|i| !i.state().name().is_final()).collect();
    let heads = heads.into_iter().map(|node| (not_ours(policy, node), None));
    let ours =
        records.into_iter().map(|instance| (machine(draft, policy, instance), Some(instance.serial())));
    let (mut machines, mut serials): (Vec<_>, Vec<_>) = heads.chain(ours).unzip();
    share_use(draft, policy, &foreign, &mut machines, &serials);
    let left = LazyCell::new(|| left_machines(draft));
    foreign.retain(|node| node.cloud.as_ref().is_none_or(|cloud| !left.contains(cloud)));
    machines.extend(without_early(draft, foreign).into_iter().map(|node| not_ours(policy, node)));
    serials.resize(machines.len(), None);
    (machines, serials)
}

/// A node can join before its provider lists the machine, at all or under its final id. Its record already counts for it.
fn without_early<'n>(draft: &Draft<'_>, mut nodes: Vec<&'n Node>) -> Vec<&'n Node> {
    let seen_at = draft.snapshot.seen().map(|(_, at)| at).filter(|_| !draft.snapshot.policy.is_ray_exact());
    let was_requested = |i: &Instance| {
        i.state().name() == StateName::Requested && seen_at.is_some_and(|seen_at| i.since() < seen_at)
    };
    let starts = |i: &&Instance| {
        (was_requested(i) || i.state().cloud().is_some())
            && i.state().node().is_none()
            && i.history().iter().all(|entered| entered.state != StateName::Running)
    };
    let mut starting: Vec<&OfferingId> =
        draft.instances.values().filter(starts).map(Instance::offering).collect();
    nodes.retain(|node| {
        let record = starting
            .iter()
            .position(|&offering| node.cloud.is_some() && node.pool.as_ref() == Some(offering));
        record.map(|n| starting.swap_remove(n)).is_none()
    });
    nodes
}

/// Several nodes may run on one machine, and all of them go with it. So do the other machines of its slice. A machine is
/// only as idle as the busiest of these.
fn share_use(
    draft: &Draft<'_>,
    policy: &RayPolicy,
    others: &[&Node],
    machines: &mut [Machine],
    serials: &[Option<Serial>],
) {
    let place = |serial: &Serial| serials.binary_search(&Some(*serial)).ok();
    let owners = LazyCell::new(|| draft.owners());
    for node in others {
        let Some(serial) = owners.under(node) else { continue };
        if let Some(up) = place(&serial).and_then(|n| machines[n].up.as_mut()) {
            up.busy |= node.status == NodeStatus::Running;
            up.unused = up.unused.min(node.idle);
            up.idle = up.idle.min(idle(draft, policy, &draft.instances[&serial], node));
        }
    }
    for slice in Slices::of(draft).iter() {
        let uses = slice.iter().filter_map(|serial| machines[place(serial)?].up.as_ref());
        let (busy, idle, unused) = uses.fold((false, Millis(u64::MAX), Millis(u64::MAX)), |whole, up| {
            (whole.0 || up.busy, whole.1.min(up.idle), whole.2.min(up.unused))
        });
        for n in slice.iter().filter_map(place) {
            let timeout = former_offerings::idle_timeout_of(draft.offering(&machines[n].offering), policy);
            // A slice goes only as a whole, so none of its machines may make room before the timeout.
            let once_over =
                |time| if timeout.is_some_and(|timeout| time > timeout) { time } else { Millis(0) };
            if let Some(up) = &mut machines[n].up {
                (up.busy, up.idle, up.unused) = (busy, once_over(idle), once_over(unused));
            }
        }
    }
}

fn idle(draft: &Draft<'_>, policy: &RayPolicy, instance: &Instance, node: &Node) -> Millis {
    match policy.scoring {
        Scoring::RayExact => node.idle,
        // This is beyond every timeout but `never`.
        Scoring::Ray if unused(draft, instance, node) > Millis(0) && give_up::is_due(draft, instance) => {
            Millis::NEVER
        }
        Scoring::Ray => memory::idle(draft, node).min(unused(draft, instance, node)),
    }
}

/// Until it has been observed, a node cannot be drained, so nothing may count on its room.
fn unused(draft: &Draft<'_>, instance: &Instance, node: &Node) -> Millis {
    if draft.is_observed(instance) { node.idle } else { Millis(0) }
}

/// Machines that are gone or about to go. Their nodes are no capacity, even if the workload still lists them.
fn left_machines(draft: &Draft<'_>) -> BTreeSet<CloudId> {
    let (mut left, mut used) = (BTreeSet::new(), BTreeSet::new());
    for instance in draft.instances.values() {
        let cloud = match instance.state() {
            State::Terminated { cloud, .. } => cloud.as_ref(),
            state => state.cloud(),
        };
        let of_use = draft.notices.stage(instance) <= Stage::DrainRequested;
        cloud.map(|cloud| if of_use { &mut used } else { &mut left }.insert(cloud.clone()));
    }
    left.retain(|cloud| !used.contains(cloud));
    left
}

fn machine(draft: &Draft<'_>, policy: &RayPolicy, instance: &Instance) -> Machine {
    let node = draft.node_of(instance).filter(|node| node.status.is_up());
    // It is on its way to the new head, so no other machine is bought for the same work.
    let awaits_setup = awaits_setup(draft, instance);
    Machine {
        instance: instance.id().clone(),
        offering: instance.offering().clone(),
        kind: instance.kind(),
        stage: if awaits_setup { Stage::Installing } else { draft.stage(instance) },
        outdated: draft.offering(instance.offering()).is_some_and(|offering| is_outdated(instance, offering)),
        keep: awaits_setup
            || !draft.is_seen(instance.offering())
            || draft.notices.cannot_end(instance)
            || draft.memory.overrides.keeps(instance),
        up: node.map(|node| Up {
            idle: idle(draft, policy, instance, node),
            unused: unused(draft, instance, node),
            ..up(node)
        }),
    }
}

/// A node without a record of ours: the head, or one that somebody else looks after. It is capacity, and stays.
fn not_ours(policy: &RayPolicy, node: &Node) -> Machine {
    let head_pool = if node.head { policy.head_pool.clone() } else { None };
    Machine {
        instance: InstanceId::new(alloc::format!("node:{}", node.id)),
        offering: node.pool.clone().or(head_pool).unwrap_or_else(|| OfferingId::new("")),
        kind: if node.head { NodeKind::Head } else { NodeKind::Worker },
        stage: Stage::Up,
        outdated: false,
        keep: true,
        up: Some(up(node)),
    }
}

fn up(node: &Node) -> Up {
    Up {
        node: node.id.clone(),
        total: node.total.clone(),
        available: node.available.clone(),
        labels: node.labels.clone(),
        idle: node.idle,
        unused: node.idle,
        busy: node.status == NodeStatus::Running,
        stateful: node.is_stateful,
    }
}
