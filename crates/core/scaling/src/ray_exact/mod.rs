//! The `ray-exact` policy: decides exactly as the scheduler of Ray 2.60.0's autoscaler v2 does, quirks included. The
//! default policy, [`crate::ray`], fixes those quirks. Unlike in Ray, the running time grows with the number of
//! distinct nodes and requests, not with their total.
//!
//! The steps are Ray's, and each sees what the earlier ones placed:
//!
//! 1. Terminate outdated nodes, and fill each node type up to `min_workers`.
//! 2. Terminate nodes above the maximum of their node type, then above that of the cluster.
//! 3. Place the cluster resource constraint (`request_resources`), then placement groups (gangs), then other requests.
//! 4. Terminate idle nodes.
//!
//! Amounts are `f64`. They are added, subtracted and compared in Ray's order, because rounding depends on it. In two
//! places Ray follows the order of a protobuf map, which differs between processes: the sum by which requests are
//! sorted, and means over a running node's resources. There, this module uses alphabetical order.
//!
//! Where Ray would raise an exception and decide nothing, this module excludes the offending item of the input (a node
//! type, an instance or a request), and lists it in [`Decision::faults`].

pub mod adapter;
mod catalog;
mod context;
mod decision;
mod demand;
mod idle;
mod input;
mod intern;
mod labels;
mod limits;
mod node_fit;
mod node_state;
mod order;
mod scheduler;
mod score;
mod score_class;
mod validate;

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

pub use decision::{
    Decision, Demand, Fault, FaultCode, InputItem, Launch, Memory, NodeRef, Placed, Termination,
    TerminationCause, Unplaced,
};
pub use input::{
    Amounts, Gang, Input, Instance, InstanceStatus, LabelConstraint, Node, NodeKind, NodeType, Operator,
    PendingIdle, PlacementConstraint, Request, Selector,
};

use catalog::Catalog;
use context::{NodeStatus, ScheduleContext};
use validate::ExcludedItems;

/// Until this many faults are known, each failed pass excludes only its first offending item, because Ray stops at
/// the first exception. After that, a pass excludes all of its offending items, to bound the number of passes.
const SINGLE_EXCLUSIONS_MAX: usize = 32;

/// Decides which nodes to launch and which to terminate.
///
/// Also returns the [`Memory`] (the timers of unneeded starting nodes) for the next decision, which matters only if
/// [`Input::pending_idle`] is set.
pub fn decide(input: &Input<'_>, memory: &Memory) -> (Decision, Memory) {
    let mut faults = validate::find_faults(input);
    let mut excluded = ExcludedItems::default();
    excluded.add_all(&faults);

    // Some faults show only during scheduling. Each of those starts the decision again without the item.
    loop {
        let mut next_memory = memory.clone();
        match try_decide(input, &excluded, &mut next_memory) {
            Ok(decision) => return (Decision { faults, ..decision }, next_memory),
            Err(mut new_faults) => {
                if faults.len() < SINGLE_EXCLUSIONS_MAX {
                    new_faults.truncate(1);
                }
                excluded.add_all(&new_faults);
                faults.extend(new_faults);
            }
        }
    }
}

/// Runs Ray's steps without the excluded items. Fails with the items on which Ray would raise an exception.
fn try_decide(
    input: &Input<'_>,
    excluded: &ExcludedItems,
    memory: &mut Memory,
) -> Result<Decision, Vec<Fault>> {
    let (catalog, sorted_demand) = Catalog::build(input, excluded);
    let mut ctx = ScheduleContext::new(input, catalog, excluded);
    let mut decision = Decision::default();

    limits::terminate_outdated(&mut ctx);
    limits::enforce_min_workers(&mut ctx);
    limits::enforce_max_per_type(&mut ctx);
    limits::enforce_max_nodes(&mut ctx);

    demand::place_all(&mut ctx, &sorted_demand, &mut decision)?;

    idle::update_pending_timers(&mut ctx, memory);
    idle::terminate_idle(&mut ctx);
    idle::drop_timers_of_terminated(&ctx, memory);

    collect_results(ctx, &mut decision);
    Ok(decision)
}

/// Copies the launches, terminations and placements from the final node list into `decision`.
fn collect_results(ctx: ScheduleContext<'_, '_>, decision: &mut Decision) {
    // For each node type, the position of its entry in `decision.launches`.
    let mut launch_positions = alloc::vec![None; ctx.type_count];
    for &entry in &ctx.entries {
        let node = ctx.node(entry);
        match node.status {
            NodeStatus::Schedulable => {}
            NodeStatus::ToLaunch => {
                let node_type = node.node_type as usize;
                let position = *launch_positions[node_type].get_or_insert(decision.launches.len());
                if position == decision.launches.len() {
                    decision.launches.push(Launch { node_type, count: 0 });
                }
                decision.launches[position].count += 1;
            }
            NodeStatus::ToTerminate(cause) => {
                let instance = node.instance.map(|index| index as usize);
                decision.terminations.push(Termination { instance, cause, status: node.instance_status });
            }
        }
    }
    decision.placed = ctx.placed;
}
