//! Places pending pods as kube-scheduler does by default: on the emptiest and best balanced of the nodes that it examines.

use ostler_model::kube::{Cluster, KubePolicy};
use ostler_packing::pods::ledger::{Ledger, NodeIx};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// Binds every pending pod that fits somewhere, and returns how many are left.
pub(crate) fn schedule(cluster: &mut Cluster, policy: &KubePolicy) -> usize {
    let mut pending: Vec<usize> = (0..cluster.pods.len()).filter(|&pod| cluster.pods[pod].waits()).collect();
    if pending.is_empty() {
        return 0;
    }
    // They were created in the order in which Ostler evicts.
    pending.sort_by_cached_key(|&pod| {
        let (priority, order) = cluster.specs[cluster.pods[pod].spec as usize].eviction_order();
        (Reverse(priority), order)
    });
    let mut ledger = Ledger::new(cluster, policy);
    let open: Vec<NodeIx> = ledger
        .nodes()
        .zip(&cluster.nodes)
        .filter(|(_, node)| node.ready && !node.draining)
        .map(|(ix, _)| ix)
        .collect();
    let (mut bound, mut next) = (Vec::new(), 0);
    // A pod with an affinity or a spread may fit once others have been placed.
    loop {
        let (before, mut full) = (pending.len(), BTreeSet::new());
        pending.retain(|&pod| {
            let spec = cluster.pods[pod].spec;
            let node = if full.contains(&spec) { None } else { choose(&ledger, &open, &mut next, spec) };
            match node {
                Some(node) => {
                    ledger.place(spec, node);
                    bound.push((pod, node));
                }
                None => drop(full.insert(spec)),
            }
            node.is_none()
        });
        if pending.len() == before {
            break;
        }
    }
    for (pod, node) in bound {
        cluster.pods[pod].node = Some(cluster.nodes[node.0 as usize].id.clone());
    }
    pending.len()
}

/// In a large cluster the scheduler stops when it has found enough suitable nodes, and continues there for the next pod.
fn choose(ledger: &Ledger<'_>, open: &[NodeIx], next: &mut usize, spec: u32) -> Option<NodeIx> {
    let enough = (open.len() * 50_usize.saturating_sub(open.len() / 125).max(5) / 100).max(100);
    let start = *next;
    let in_turn = (0..open.len()).map(|step| (start + step) % open.len()).inspect(|at| *next = at + 1);
    in_turn
        .map(|at| open[at])
        .filter(|&node| ledger.fits(spec, node))
        .take(enough)
        .max_by_key(|&node| score(ledger, spec, node))
}

/// The sum of the plug-ins `NodeResourcesFit` and `NodeResourcesBalancedAllocation`, in thousandths.
fn score(ledger: &Ledger<'_>, spec: u32, node: NodeIx) -> i64 {
    let (free, has, asks) = (ledger.free(node), ledger.capacity(node), ledger.request(spec));
    let [cpu, memory] =
        [0, 1].map(|column| (free[column] - asks[column]).max(0).saturating_mul(1000) / has[column].max(1));
    (cpu + memory) / 2 + 1000 - (cpu - memory).abs() / 2
}
