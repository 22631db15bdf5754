//! Lets a drain that an operator has requested with `ostler drain` wait until the new nodes for its pods are up.
//!
//! The scaling policy sees the node as draining from the request on, and so launches what its pods need. If nothing can
//! be launched, the drain begins at once, and the pods stay pending.

use super::input::PreparedInput;
use super::offerings_suiting_pods_on;
use crate::draft::Draft;
use crate::fleet;
use crate::reason::Reason;
use ostler_lifecycle::{Instance, StateName};
use ostler_scaling::kubernetes::types::{Decision, KeepReason};

/// Adds the machines whose requested drain has to wait to [`Draft::awaiting_launches`]. The decision's launches must
/// already have their instance records.
pub(super) fn wait_for_launches(draft: &mut Draft<'_>, prepared: &PreparedInput<'_>, decision: &Decision) {
    let input = &prepared.input;
    for &machine in &decision.drains_needing_new_nodes {
        let Some(serial) = prepared.serials[machine] else { continue };
        let record = &draft.instances[&serial];
        let is_requested = record.state().name() == StateName::Running
            && draft.memory.overrides.to_drain.contains(record.id());
        // The pods of a node that is not ready gain nothing from staying.
        let is_ready = input.machines[machine].unready_since.is_none();
        let Some(node) = record.state().node() else { continue };
        if !is_requested || !is_ready {
            continue;
        }

        // Do not wait for a launch of an offering that the provider refuses, or for one that waits for this very node
        // to free a limit.
        let mut suitable = offerings_suiting_pods_on(draft, input.policy, input.cluster, node);
        for offering in input.offerings.iter().filter(|offering| offering.is_refused) {
            suitable.remove(&offering.id);
        }
        let is_worth_waiting_for = |other: &Instance| {
            fleet::stage(other.state().name()).is_starting()
                && suitable.contains(other.offering())
                && !draft.waits_for_room(other.serial())
        };
        if draft.instances.values().any(is_worth_waiting_for) {
            draft.awaiting_launches.insert(serial);
            draft.explain(serial, Reason::NodeKept { why: KeepReason::AwaitsReplacement });
        }
    }
}
