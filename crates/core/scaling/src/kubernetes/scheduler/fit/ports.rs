//! kube-scheduler's NodePorts filter: no other pod on the node may use a host port that the pod needs.

use super::{FilterContext, FilterResult, Rejection};
use ostler_model::kube::HostPort;

/// A port that is bound to this address conflicts with the same port on every address.
const ANY_ADDRESS: &str = "0.0.0.0";

/// Checks the pod's host ports against those of the pods that are placed on the node or nominated to it.
pub(super) fn check(context: &FilterContext<'_, '_>) -> FilterResult {
    if context.spec_info.ports.is_empty() {
        return Ok(());
    }
    // Pods and nodes store each host port as an id, which is an index into the cluster's list of distinct ports.
    let ports_by_id = &context.cluster.ports;
    let placed = context.node.ports.iter().map(|port| port.id);
    let nominated = context.nominated().flat_map(|(_, spec_info)| spec_info.ports.iter().copied());
    for used in placed.chain(nominated) {
        for &wanted in &context.spec_info.ports {
            let wanted = &ports_by_id[wanted as usize];
            if conflicts(wanted, &ports_by_id[used as usize]) {
                return Err(Rejection::Port(wanted.port));
            }
        }
    }
    Ok(())
}

fn conflicts(wanted: &HostPort, used: &HostPort) -> bool {
    wanted.port == used.port
        && wanted.protocol == used.protocol
        && (wanted.address == used.address
            || &*wanted.address == ANY_ADDRESS
            || &*used.address == ANY_ADDRESS)
}
