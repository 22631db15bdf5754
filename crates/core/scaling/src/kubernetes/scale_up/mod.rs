//! The scale-up algorithm: finds a node for every pending pod, among running, starting and new nodes.
//!
//! 1. Pods that the scheduler has nominated keep their node.
//! 2. The pods of draining nodes are placed elsewhere. If they do not fit, the drain is cancelled ([`draining`]).
//! 3. New nodes bring each offering up to its minimum.
//! 4. Pending pods take the room that the previous plan assigned to them ([`planned_placements`]).
//! 5. From the highest priority to the lowest, pending pods use free room on running nodes, cancel drains, and
//!    [`preempt`] pods of lower priority.
//! 6. The remaining pods go to starting nodes and to new ones ([`attempts`]).
//! 7. Room is reserved for [`provisioning_requests`] and for [`headroom`], with more new nodes if necessary.
//!
//! Each step records its placements in the [`Simulation`], so later steps and scale-down see them. [`gangs`] repeats
//! all steps if only part of a PodGroup was placed. `docs/internals/scale-up.md` explains how new nodes are chosen.
//!
//! An *offering* is one kind of machine that a pool can launch. *Headroom* is room that is kept free for future pods.

mod attempts;
mod batches;
mod constrained;
mod costly_nodes;
mod draining;
pub(super) mod existing_nodes;
mod explain;
mod gangs;
mod headroom;
mod maximums;
pub(super) mod new_nodes;
pub(super) mod pending;
pub(super) mod planned_placements;
mod preempt;
mod provisioning_requests;
mod remedy;
mod spot;
pub(super) mod template_nodes;

pub(super) use existing_nodes::has_room;
pub(super) use headroom::{explain_headroom, headroom_specs};

use super::headroom::Reservation;
use super::launch_quote::QuoteInput;
use super::simulation::Simulation;
use super::types::{ScalingInput, UnplacedPods};
use crate::fleet::MachineIx;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use draining::Drains;
use ostler_model::kube::{PodSpec, ProvisioningStatus};
use ostler_model::{LaunchCause, Price};
use pending::{PendingGroup, PendingPods, PendingQueue};
use planned_placements::UnclaimedPlacements;
use template_nodes::TemplateNodes;

/// The results of scale-up, apart from the new machines and pod placements, which are in the [`Simulation`].
pub(super) struct ScaleUpResult {
    /// Draining machines that stay, because pods need their room.
    pub(super) cancelled_drains: Vec<MachineIx>,
    /// Machines that are expected to receive the pods of draining machines.
    pub(super) drain_receivers: BTreeSet<MachineIx>,
    /// Draining machines with a pod that fits on no running node.
    pub(super) drains_needing_new_nodes: BTreeSet<MachineIx>,
    /// The pods of draining machines that get another machine than was planned for them, by their index.
    pub(super) changed_moves: Vec<(usize, MachineIx)>,
    /// What is needed to quote the price of the new machines. `None` if none are launched beyond minimums, or without
    /// prices.
    pub(super) quote_input: Option<QuoteInput>,
    /// Pending pods that fit nowhere, with the reasons.
    pub(super) unplaced: Vec<UnplacedPods>,
    /// Whether a running pod that will be evicted or preempted fits nowhere.
    pub(super) has_displaced_pods: bool,
    /// Headroom that could not be provided, in the format of [`headroom::ReservedHeadroom::missing`].
    pub(super) missing_headroom: Vec<(usize, u32)>,
    /// The room that is reserved for headroom and for ProvisioningRequests.
    pub(super) reservations: Vec<Reservation>,
    /// Machines that waste more money than empty nodes for `headroom: auto` would cost, so that their free room does
    /// not count for it. See [`costly_nodes`].
    pub(super) costlier_than_spares: BTreeSet<MachineIx>,
    /// The status of each ProvisioningRequest of the cluster.
    pub(super) provisioning_statuses: Vec<ProvisioningStatus>,
    /// Scale-down uses the template nodes again, because measuring thousands of them is slow.
    pub(super) templates: TemplateNodes,
}

/// What a run does with a drain that has already caused launches or evictions, if pods need the node's room.
#[derive(Clone, Copy, PartialEq, Eq)]
enum AdvancedDrains {
    /// The drain is cancelled like any other.
    MayCancel,
    /// The drain continues, and machines are launched for the pods.
    Finish,
}

/// One complete run of the algorithm.
struct Outcome<'a> {
    sim: Simulation<'a>,
    result: ScaleUpResult,
}

/// Compares outcomes field by field. The lowest is the best.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct OutcomeRank {
    has_displaced_pods: bool,
    unplaced_pods: u64,
    /// Whether a new machine is of an offering that failed recently or is too small.
    uses_last_resort: bool,
    /// The price of the new machines, and of the machines whose drains are cancelled.
    price: Price,
}

impl Outcome<'_> {
    fn rank(&self) -> OutcomeRank {
        let input = self.sim.input;
        let launched = self.sim.new_machines.iter().map(|machine| &input.offerings[machine.offering]);
        let kept_prices = self.result.cancelled_drains.iter().map(|&machine| input.machines[machine].price);
        OutcomeRank {
            has_displaced_pods: self.result.has_displaced_pods,
            unplaced_pods: self.result.unplaced.iter().map(|pods| pods.count).sum(),
            uses_last_resort: launched.clone().any(|offering| offering.is_last_resort()),
            price: launched.map(|offering| offering.price).chain(kept_prices).sum(),
        }
    }
}

/// Runs scale-up, and returns the simulation with all placements. `specs_for_headroom` comes from [`headroom_specs`].
pub(super) fn run<'a>(
    input: &'a ScalingInput<'a>,
    specs_for_headroom: &'a [PodSpec],
) -> (Simulation<'a>, ScaleUpResult) {
    // `run_with_complete_gangs` calls `run_steps`, and repeats it if, for example, a PodGroup was placed only in part.
    let mut best = gangs::run_with_complete_gangs(input, specs_for_headroom, AdvancedDrains::MayCancel);

    // Pods that need room normally cancel a drain. But if that drain has already caused launches or evictions, it may
    // be cheaper to finish it and to launch machines for those pods.
    if best.result.cancelled_drains.iter().any(|&machine| draining::is_worth_finishing(&best.sim, machine)) {
        let finishing = gangs::run_with_complete_gangs(input, specs_for_headroom, AdvancedDrains::Finish);
        if finishing.rank() < best.rank() {
            best = finishing;
        }
    }
    (best.sim, best.result)
}

/// Runs the steps in the module comment once.
fn run_steps(sim: &mut Simulation<'_>, pending_pods: &PendingPods) -> ScaleUpResult {
    existing_nodes::place_nominated(sim, pending_pods);
    let mut queue = PendingQueue::new(sim, pending_pods);
    let mut planned = UnclaimedPlacements::new(sim, pending_pods);

    // Running pods get room before pending ones. Those that get none join the queue.
    let mut drains = Drains::simulate(sim, &mut queue, &mut planned);

    // The machines for minimums are launched in any case, so pending pods may use their room.
    let mut templates = TemplateNodes::new(sim);
    new_nodes::add_for_minimums(sim);
    // Put pending pods on the starting machines that the previous plan assigned to them.
    planned.claim(sim, &mut queue.all_groups());

    // Use the running nodes, one priority at a time, and set the remaining pods aside. `too_young` gets those that were
    // created within `new_pod_delay`. Both lists have one entry for each priority, the highest first.
    let mut need_new_nodes: Vec<Vec<PendingGroup>> = Vec::new();
    let mut too_young: Vec<Vec<PendingGroup>> = Vec::new();
    while let Some(mut groups) = queue.pop_highest_priority() {
        let running = existing_nodes::running(sim);
        existing_nodes::place(sim, &mut groups, &running);
        // A topology spread constraint may allow more planned placements now, which in turn allow more pods on running
        // nodes.
        while planned.claim(sim, &mut groups) {
            existing_nodes::place(sim, &mut groups, &running);
        }
        drains.cancel_for_pending(sim, &mut groups);
        preempt::place_by_preemption(sim, &mut groups, &mut queue);

        let (old_enough, young) = groups
            .into_iter()
            .filter(|group| group.unplaced_count() > 0)
            .partition(|group| group.triggers_scale_up);
        need_new_nodes.push(old_enough);
        too_young.push(young);
    }

    // The pods of all priorities are packed onto starting and new nodes together, which is the cheapest.
    let mut unplaceable =
        attempts::launch_for_pending(sim, &mut templates, &need_new_nodes, LaunchCause::Demand);
    // A new machine in one zone may allow pods with a topology spread constraint onto a draining machine in another.
    drains.cancel_for_pending(sim, &mut unplaceable);
    unplaceable.retain(|group| group.unplaced_count() > 0);

    // Pods younger than `new_pod_delay` cause no launches, but they may use room on starting and new nodes.
    for mut groups in too_young.into_iter().filter(|groups| !groups.is_empty()) {
        let upcoming = existing_nodes::upcoming(sim);
        existing_nodes::place(sim, &mut groups, &upcoming);
        // An unplaced pod may have a required affinity to one of the pods that were just placed.
        if unplaceable.iter().any(|group| has_required_affinity(sim, group)) {
            unplaceable =
                attempts::launch_for_pending(sim, &mut templates, &[unplaceable], LaunchCause::Demand);
        }
    }

    // Reserved room comes last, so that it never takes room from a real pod.
    let provisioned = provisioning_requests::reserve(sim, &mut templates, &mut planned);
    let costlier_than_spares =
        costly_nodes::costlier_than_spares(sim, &mut templates, headroom::auto_headroom(sim.input));
    let mut headroom =
        headroom::reserve(sim, &mut templates, &mut planned, &unplaceable, &costlier_than_spares);
    headroom.reservations.extend(provisioned.reservations);

    ScaleUpResult {
        unplaced: explain::explain_unplaced(sim, &unplaceable),
        // Unplaced pods beyond the real pending ones are the successors of evicted or preempted pods.
        has_displaced_pods: unplaceable
            .iter()
            .any(|group| group.unplaced_count() > group.unplaced_pending_pods()),
        drain_receivers: drains.receivers(sim),
        drains_needing_new_nodes: drains.needing_new_nodes(sim),
        changed_moves: drains.changed_moves(sim),
        quote_input: QuoteInput::from_new_machines(sim, &mut templates),
        cancelled_drains: drains.into_cancelled(),
        missing_headroom: headroom.missing,
        reservations: headroom.reservations,
        costlier_than_spares,
        provisioning_statuses: provisioned.statuses,
        templates,
    }
}

fn has_required_affinity(sim: &Simulation<'_>, group: &PendingGroup) -> bool {
    sim.cluster.spec(group.spec).is_some_and(|spec| !spec.affinity.is_empty())
}
