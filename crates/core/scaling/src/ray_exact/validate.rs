//! Finds the items of the input (node types, instances, requests and placement groups) on which Ray's scheduler would
//! raise an exception. The `ray-exact` policy excludes them and decides about the rest. Faults that show only during
//! placement are found by [`super::scheduler`].

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::decision::{Demand, Fault, FaultCode, InputItem};
use super::input::{Gang, Input, Instance, InstanceStatus, NodeKind, NodeType, Request};

/// The items of the input that a decision ignores because they have a fault.
#[derive(Debug, Default)]
pub(super) struct ExcludedItems {
    items: BTreeSet<InputItem>,
}

impl ExcludedItems {
    pub(super) fn add_all(&mut self, faults: &[Fault]) {
        self.items.extend(faults.iter().map(|fault| fault.item));
    }

    pub(super) fn contains(&self, record: InputItem) -> bool {
        self.items.contains(&record)
    }
}

/// The faults that can be found without placing anything.
pub(super) fn find_faults(input: &Input<'_>) -> Vec<Fault> {
    let mut faults = Vec::new();

    let mut valid_types: BTreeSet<&str> = BTreeSet::new();
    for (index, node_type) in input.node_types.iter().enumerate() {
        if let Some(code) = node_type_fault(input, node_type) {
            faults.push(Fault { item: InputItem::NodeType(index), code });
        } else {
            valid_types.insert(node_type.name);
        }
    }
    for (index, instance) in input.instances.iter().enumerate() {
        if let Some(code) = instance_fault(input, &valid_types, instance) {
            faults.push(Fault { item: InputItem::Instance(index), code });
        }
    }

    for (index, request) in input.requests.iter().enumerate() {
        if let Some(code) = request_fault(request) {
            faults.push(Fault { item: InputItem::Demand(Demand::Request(index)), code });
        }
    }
    for (index, request) in input.constraint.iter().enumerate() {
        if let Some(code) = request_fault(request) {
            faults.push(Fault { item: InputItem::Demand(Demand::Constraint(index)), code });
        }
    }
    for (index, gang) in input.gangs.iter().enumerate() {
        if let Some(code) = gang_fault(gang) {
            faults.push(Fault { item: InputItem::Demand(Demand::Gang(index)), code });
        }
    }
    faults
}

fn node_type_fault(input: &Input<'_>, node_type: &NodeType<'_>) -> Option<FaultCode> {
    if node_type.min_workers > input.max_nodes_of(node_type) {
        return Some(FaultCode::MinAboveMax);
    }
    node_type.resources.iter().any(|(_, amount)| !amount.is_finite()).then_some(FaultCode::AmountInvalid)
}

fn instance_fault(
    input: &Input<'_>,
    valid_types: &BTreeSet<&str>,
    instance: &Instance<'_>,
) -> Option<FaultCode> {
    if instance.status != InstanceStatus::Running {
        return None;
    }
    let node = instance.node.as_ref()?;
    if node.total.iter().chain(&node.available).any(|(_, amount)| !amount.is_finite()) {
        return Some(FaultCode::AmountInvalid);
    }

    // Ray looks up the maximum of each running node's type, and fails if the type is unknown. It does not get that far
    // for a worker that it has already terminated as outdated.
    let is_terminated_if_unknown = !input.disable_launch_config_check && instance.kind == NodeKind::Worker;
    if is_terminated_if_unknown || valid_types.contains(instance.node_type) {
        return None;
    }
    Some(FaultCode::NodeTypeUnknown)
}

fn request_fault(request: &Request<'_>) -> Option<FaultCode> {
    let has_invalid_amount = request.resources.iter().any(|&(_, amount)| !amount.is_finite() || amount < 0.0);
    has_invalid_amount.then_some(FaultCode::AmountInvalid)
}

fn gang_fault(gang: &Gang<'_>) -> Option<FaultCode> {
    if gang.bundles.iter().any(|bundle| bundle.count > 0 && bundle.placement.len() > 1) {
        return Some(FaultCode::ConstraintsTooMany);
    }
    gang.bundles.iter().find_map(request_fault)
}
