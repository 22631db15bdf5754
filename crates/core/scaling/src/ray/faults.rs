//! Lists the invalid machines, minimums and requests in the input of the Ray policy, so that the planner can report
//! them. The other steps correct or ignore these entries, so none of them prevents a decision.

use super::context::Context;
use super::retained_fleet::RetainedFleet;
use super::types::{Fault, FaultKind, Machine};
use crate::fleet::Stage;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{DemandRequest, Quantity, Resources};

/// The faults of machines, then that of the minimums, then those of demand.
pub(super) fn find_faults(ctx: &Context<'_>, fleet: &RetainedFleet) -> Vec<Fault> {
    let mut faults = Vec::new();
    for (index, machine) in ctx.input.machines.iter().enumerate() {
        check_machine(machine, ctx.is_configured(index), &mut faults);
    }

    if fleet.minimums_exceed_total {
        // Minimums are filled in the order of the configuration, so the last offering (kind of machine) with one is
        // affected most.
        let last = ctx.input.offerings.iter().rfind(|state| state.offering.min > 0);
        let record = last.map(|state| state.offering.id.to_string()).unwrap_or_default();
        faults.push(Fault { item_name: record, kind: FaultKind::MinAboveMax });
    }

    for demand in ctx.input.demands() {
        check_demand(demand, &mut faults);
    }
    faults
}

/// Checks one machine. `is_configured` is whether its kind of machine is still in the configuration.
fn check_machine(machine: &Machine, is_configured: bool, faults: &mut Vec<Fault>) {
    // A machine that is being removed has no effect on the decision.
    if matches!(machine.stage, Stage::DrainRequested | Stage::Draining | Stage::Terminating) {
        return;
    }
    let fault = |kind| Fault { item_name: machine.instance.to_string(), kind };

    if !is_configured {
        faults.push(fault(FaultKind::UnknownPool));
    }
    let Some(node) = &machine.node else {
        if machine.stage == Stage::Running {
            faults.push(fault(FaultKind::NoNode));
        }
        return;
    };
    if node.available.iter().any(|(name, amount)| amount > node.total.get(name)) {
        faults.push(fault(FaultKind::AvailableAboveTotal));
    }
    if has_negative_amount(&node.total) || has_negative_amount(&node.available) {
        faults.push(fault(FaultKind::NegativeAmount));
    }
}

/// Checks a task, a placement group or a `request_resources` call.
fn check_demand(demand: DemandRequest<'_>, faults: &mut Vec<Fault>) {
    for bundle in demand.bundles {
        // Only placement groups have an id, so other demand is named by its shape.
        let fault = |kind| match demand.gang {
            Some(gang) => Fault { item_name: gang.id.to_string(), kind },
            None => Fault { item_name: bundle.shape.to_string(), kind },
        };
        if has_negative_amount(&bundle.shape.resources) {
            faults.push(fault(FaultKind::NegativeAmount));
        }
        if bundle.count == 0 {
            faults.push(fault(FaultKind::Empty));
        }
    }

    if let Some(gang) = demand.gang
        && gang.bundles.is_empty()
    {
        faults.push(Fault { item_name: gang.id.to_string(), kind: FaultKind::Empty });
    }
}

fn has_negative_amount(resources: &Resources) -> bool {
    resources.iter().any(|(_, amount)| amount < Quantity::ZERO)
}
