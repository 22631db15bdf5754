//! Splits the cost of a simulated Kubernetes cluster into categories, such as pod requests and free capacity.

use super::nodes::ManagedNode;
use super::{PodState, SimKube};
use ostler_model::kube::{NEURON_CORE, POD_ENI, PODS, WINDOWS_ADDRESS};
use ostler_model::{NodeId, Resources, SpecIx, Timestamp};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A cost, split by what it pays for. The used part of a node is the requested share of its most requested resource.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Spending<T> {
    /// Capacity that pods request, as the mean over a node's resources.
    pub pods: T,
    /// Capacity that is left over because pods request more of one resource than of the others.
    pub stranded: T,
    /// Capacity that DaemonSet pods request.
    pub daemon_sets: T,
    /// Free capacity on nodes whose pods can all be evicted.
    pub free: T,
    /// Free capacity on nodes with a pod that may not be evicted, such as that of a Job.
    pub held: T,
    /// Nodes without pods.
    pub empty: T,
    /// Machines whose node is not ready yet, or is gone.
    pub booting: T,
}

/// The fractions of one node, from 0 to 1, that fall into the [`Spending`] categories of the same names.
struct NodeShares {
    pods: f64,
    stranded: f64,
    daemon_sets: f64,
}

/// The requested fractions of one resource of a node.
#[derive(Clone, Copy, Default)]
struct ResourceShares {
    pods: f64,
    daemon_sets: f64,
}

impl<T: Copy> Spending<T> {
    /// Combines each category with the same category of `other`.
    pub(crate) fn zip_with<U: Copy, V>(self, other: Spending<U>, combine: impl Fn(T, U) -> V) -> Spending<V> {
        Spending {
            pods: combine(self.pods, other.pods),
            stranded: combine(self.stranded, other.stranded),
            daemon_sets: combine(self.daemon_sets, other.daemon_sets),
            free: combine(self.free, other.free),
            held: combine(self.held, other.held),
            empty: combine(self.empty, other.empty),
            booting: combine(self.booting, other.booting),
        }
    }

    /// The categories, each with its display name.
    pub(crate) const fn parts(self) -> [(&'static str, T); 7] {
        [
            ("pods", self.pods),
            ("stranded", self.stranded),
            ("DaemonSets", self.daemon_sets),
            ("free", self.free),
            ("pinned", self.held),
            ("empty", self.empty),
            ("booting", self.booting),
        ]
    }
}

impl fmt::Display for Spending<ostler_model::Price> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total: f64 = self.parts().iter().map(|(_, price)| price.0 as f64).sum();
        let mut parts = Vec::new();
        for (name, price) in self.parts() {
            let percent = 100.0 * price.0 as f64 / total;
            if percent >= 0.05 {
                parts.push(format!("{name} {percent:.1} %"));
            }
        }
        f.write_str(&parts.join(", "))
    }
}

impl SimKube {
    /// Splits the hourly prices of the ready nodes, in millionths. `requested` has the summed requests on each node.
    pub(super) fn split_node_prices(
        &self,
        now: Timestamp,
        requested: &BTreeMap<&NodeId, Resources>,
    ) -> Spending<u64> {
        let unevictable = self.pods.iter().filter(|(name, pod)| self.is_unevictable(now, name, pod));
        let pinned_nodes: BTreeSet<&NodeId> = unevictable.filter_map(|(_, pod)| pod.node.as_ref()).collect();

        let mut spending = Spending::default();
        for node in self.managed_nodes.values().filter(|node| node.is_ready(now)) {
            let price = node.offering.price.0;
            let Some(requests) = requested.get(&node.id) else {
                spending.empty += price;
                continue;
            };

            let shares = self.node_shares(node, requests);
            let pods = (price as f64 * shares.pods) as u64;
            let stranded = (price as f64 * shares.stranded) as u64;
            let daemon_sets = (price as f64 * shares.daemon_sets) as u64;
            spending.pods += pods;
            spending.stranded += stranded;
            spending.daemon_sets += daemon_sets;

            let remainder = price.saturating_sub(pods + stranded + daemon_sets);
            if pinned_nodes.contains(&node.id) {
                spending.held += remainder;
            } else {
                spending.free += remainder;
            }
        }
        spending
    }

    /// Splits a node into the fractions that its pods request, that are stranded, and that its DaemonSet pods request.
    ///
    /// For example, if pods request 80 % of the CPU and 40 % of the memory, 60 % of the node goes to pods and 20 % is
    /// stranded.
    fn node_shares(&self, node: &ManagedNode, requests: &Resources) -> NodeShares {
        let mut daemon_requests = Resources::default();
        for &index in &node.daemon_sets {
            daemon_requests.add(&self.daemon_sets[index].requests);
        }

        let mut shares = Vec::new();
        for (name, allocatable) in node.allocatable.iter().filter(|(name, _)| is_priced(name, requests)) {
            let allocatable = allocatable.as_ten_thousandths().max(1) as f64;
            shares.push(ResourceShares {
                pods: requests.get(name).as_ten_thousandths() as f64 / allocatable,
                daemon_sets: daemon_requests.get(name).as_ten_thousandths() as f64 / allocatable,
            });
        }

        let dominant = shares
            .iter()
            .copied()
            .max_by(|a, b| (a.pods + a.daemon_sets).total_cmp(&(b.pods + b.daemon_sets)))
            .unwrap_or_default();
        let mean = shares.iter().map(|share| share.pods).sum::<f64>() / shares.len().max(1) as f64;
        let pods = mean.min(dominant.pods);
        NodeShares { pods, stranded: dominant.pods - pods, daemon_sets: dominant.daemon_sets }
    }

    fn is_unevictable(&self, now: Timestamp, name: &Arc<str>, pod: &PodState) -> bool {
        let rules = self.policy.drain.for_priority(self.spec_of(pod).priority, self.policy.expendable_below);
        self.observe_pod(name, pod, SpecIx::default()).eviction_blocker(&rules, now).is_some()
    }
}

/// Whether a resource counts toward the price of a node with these requests: CPU, memory and extended resources.
fn is_priced(name: &str, requests: &Resources) -> bool {
    // Pod slots and network addresses cost nothing. AWS Neuron hardware is advertised both as devices and as cores, so
    // cores that no pod requests would count their device a second time.
    if [PODS, POD_ENI, WINDOWS_ADDRESS].contains(&name)
        || (name == NEURON_CORE && requests.get(name).is_zero())
    {
        return false;
    }
    name.contains('/') || ["cpu", "memory"].contains(&name)
}
