//! Consolidation that did not work out. The scheduler may place evicted pods worse than planned, so that one of them
//! needs a new node. That node looks just as unneeded as the old one did, and would be drained next, over and over.

use crate::draft::{Draft, Serial};
use crate::steps::KEEP_FOR;
use alloc::collections::BTreeSet;
use core::cell::LazyCell;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::Cluster;
use ostler_model::{EndCause, LaunchCause, NodeId, Timestamp};

/// For each recent consolidation, the first node that was launched for pending pods during it, if it still has pods.
pub(super) fn nodes<'c>(draft: &Draft<'_>, cluster: &'c Cluster) -> BTreeSet<&'c NodeId> {
    let launch = |i: &Instance| {
        let at = i.history().first()?.at;
        let is_recent = draft.snapshot.now.since(at) < KEEP_FOR;
        (is_recent && i.launched_for() == Some(LaunchCause::Demand)).then_some((at, i.serial()))
    };
    let launches: LazyCell<BTreeSet<(Timestamp, Serial)>, _> =
        LazyCell::new(|| draft.instances.values().filter_map(launch).collect());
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
    if successors.is_empty() {
        return BTreeSet::new();
    }
    let hosts = cluster.pods.iter().filter(|pod| pod.is_movable()).filter_map(|pod| pod.node.as_ref());
    hosts.filter(|node| successors.contains(node)).collect()
}
