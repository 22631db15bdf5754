//! Where the money for a Kubernetes cluster goes.

use super::nodes::Member;
use super::{PodState, VirtualKube};
use ostler_model::kube::{NEURON_CORE, POD_ENI, PODS, WINDOWS_ADDRESS};
use ostler_model::{NodeId, Resources, SpecIx, Timestamp};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// A bill in parts. A node's price is divided by the resource of which it has the least left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Spending<T> {
    /// What pods request.
    pub pods: T,
    /// What is left of the other resources beside those requests.
    pub stranded: T,
    /// What the pods of DaemonSets request.
    pub daemon_sets: T,
    /// Free room on nodes that have pods.
    pub free: T,
    /// Free room on nodes with a pod that may not be evicted, such as one of a Job.
    pub held: T,
    /// Nodes without pods.
    pub empty: T,
    /// Machines whose node is not ready yet, or is gone.
    pub booting: T,
}

impl<T: Copy> Spending<T> {
    /// Each part with the same part of another bill.
    pub(crate) fn with<U: Copy, V>(self, other: Spending<U>, each: impl Fn(T, U) -> V) -> Spending<V> {
        Spending {
            pods: each(self.pods, other.pods),
            stranded: each(self.stranded, other.stranded),
            daemon_sets: each(self.daemon_sets, other.daemon_sets),
            free: each(self.free, other.free),
            held: each(self.held, other.held),
            empty: each(self.empty, other.empty),
            booting: each(self.booting, other.booting),
        }
    }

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
        let whole: f64 = self.parts().iter().map(|(_, price)| price.0 as f64).sum();
        let percent =
            |(name, price): (&'static str, ostler_model::Price)| (name, 100.0 * price.0 as f64 / whole);
        let parts = self.parts().map(percent).into_iter().filter(|&(_, percent)| percent >= 0.05);
        let parts: Vec<String> = parts.map(|(name, percent)| format!("{name} {percent:.1} %")).collect();
        f.write_str(&parts.join(", "))
    }
}

impl VirtualKube {
    /// The hourly prices of the ready nodes, in millionths.
    pub(super) fn divide_prices(
        &self,
        now: Timestamp,
        requested: &BTreeMap<&NodeId, Resources>,
    ) -> Spending<u64> {
        let blocked = self.pods.iter().filter(|(name, pod)| self.must_stay(now, name, pod));
        let held: BTreeSet<&NodeId> = blocked.filter_map(|(_, pod)| pod.node.as_ref()).collect();
        let mut all = Spending::default();
        for member in self.members.values().filter(|member| member.is_ready(now)) {
            let price = member.made_of.price.0;
            let Some(requests) = requested.get(&member.node) else {
                all.empty += price;
                continue;
            };
            let [pods, stranded, daemon_sets] =
                self.shares(member, requests).map(|share| (price as f64 * share) as u64);
            all.pods += pods;
            all.stranded += stranded;
            all.daemon_sets += daemon_sets;
            let room = if held.contains(&member.node) { &mut all.held } else { &mut all.free };
            *room += price.saturating_sub(pods + stranded + daemon_sets);
        }
        all
    }

    /// The shares of a node that go to its pods, are stranded, and go to DaemonSets.
    fn shares(&self, member: &Member, requests: &Resources) -> [f64; 3] {
        let mut daemons = Resources::default();
        member.daemons.iter().for_each(|&n| daemons.add(&self.daemons[n].requests));
        // Nobody pays for network addresses, and the cores of a Neuron device are that device a second time.
        let is_free = |name: &str| {
            [PODS, POD_ENI, WINDOWS_ADDRESS].contains(&name)
                || name == NEURON_CORE && requests.get(name).is_zero()
        };
        let resources = member.allocatable.iter().filter(|(name, _)| !is_free(name));
        let shares = resources
            .filter(|(name, _)| name.contains('/') || ["cpu", "memory"].contains(&&***name))
            .map(|(name, has)| {
                [requests, &daemons].map(|of| {
                    of.get(name).as_ten_thousandths() as f64 / has.as_ten_thousandths().max(1) as f64
                })
            });
        let shares: Vec<[f64; 2]> = shares.collect();
        let [most, daemons] =
            shares.iter().copied().max_by(|a, b| (a[0] + a[1]).total_cmp(&(b[0] + b[1]))).unwrap_or_default();
        let mean = (shares.iter().map(|[pods, _]| pods).sum::<f64>() / shares.len().max(1) as f64).min(most);
        [mean, most - mean, daemons]
    }

    fn must_stay(&self, now: Timestamp, name: &Arc<str>, pod: &PodState) -> bool {
        let rules = self.policy.drain.for_priority(self.spec_of(pod).priority, self.policy.expendable_below);
        self.pod(name, pod, SpecIx::default()).eviction_blocker(&rules, now).is_some()
    }
}
