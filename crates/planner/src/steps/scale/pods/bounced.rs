//! Consolidation that did not work out. The scheduler may place evicted pods worse than planned, so that one of them
//! needs a new node. That node looks just as unneeded as the old one did, and would be drained next, over and over.

use crate::draft::{Draft, Serial};
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::Cluster;
use ostler_model::{EndCause, LaunchCause, Millis, NodeId, Timestamp};

/// As long as the record of the drained node is kept.
const LEFT_ALONE: Millis = Millis::secs(30 * 60);

/// For each recent consolidation, the first node that was launched for pending pods during it, if it still has pods.
pub(super) fn nodes<'c>(draft: &Draft<'_>, cluster: &'c Cluster) -> BTreeSet<&'c NodeId> {
    let launch = |i: &Instance| {
        let at = i.history().first()?.at;
        let is_recent = draft.snapshot.now.since(at) < LEFT_ALONE;
        (is_recent && i.launched_for() == Some(LaunchCause::Demand)).then_some((at, i.serial()))
    };
    let launches: BTreeSet<(Timestamp, Serial)> = draft.instances.values().filter_map(launch).collect();
    let successor = |old: &Instance| {
        old.state()
            .end_cause()
            .filter(|cause| matches!(cause, EndCause::Consolidated | EndCause::Underused))?;
        let drain = old.history().iter().rfind(|entered| entered.state == StateName::DrainRequested)?;
        let (at, serial) = launches.range((drain.at, Serial::MAX)..).next()?;
        let is_during = !old.state().name().is_final() || *at <= old.since();
        draft.instances[serial].state().node().filter(|_| is_during)
    };
    let successors: BTreeSet<&NodeId> = draft.instances.values().filter_map(successor).collect();
    let hosts = cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| pod.node.as_ref());
    hosts.filter(|node| successors.contains(node)).collect()
}
