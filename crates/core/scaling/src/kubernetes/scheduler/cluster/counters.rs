//! Counts pods per topology domain, for the PodTopologySpread and InterPodAffinity filters.
//!
//! A domain is one value of a topology key, such as one zone or one host. Keys and domains are the integer ids of
//! [`Topology`], and a node is given by its index.

use super::spread_scope::SpreadScope;
use super::topology::{NO_DOMAIN, Topology};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// A count for each integer key. Counts of zero are not stored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SparseCounts(BTreeMap<u32, u32>);

impl SparseCounts {
    pub(crate) fn get(&self, key: u32) -> u32 {
        self.0.get(&key).copied().unwrap_or(0)
    }

    /// Adds `delta` to a count, saturating at both ends. Returns the old and the new count.
    fn add(&mut self, key: u32, delta: i64) -> (u32, u32) {
        let old = self.get(key);
        let new = u32::try_from((i64::from(old) + delta).max(0)).unwrap_or(u32::MAX);
        if new == 0 {
            self.0.remove(&key);
        } else {
            self.0.insert(key, new);
        }
        (old, new)
    }

    /// Whether all counts are zero.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The smallest key that has a count, and that count.
    fn first(&self) -> Option<(u32, u32)> {
        self.0.first_key_value().map(|(&key, &count)| (key, count))
    }

    /// The second smallest key that has a count.
    fn second_key(&self) -> Option<u32> {
        self.0.keys().nth(1).copied()
    }

    /// The number of keys that have a count.
    fn len(&self) -> usize {
        self.0.len()
    }
}

/// The state of all topology spread constraints.
#[derive(Debug, Default)]
pub(crate) struct Spreads {
    pub(crate) scopes: Vec<SpreadScope>,
    pub(crate) counters: Vec<SpreadCounter>,
}

impl Spreads {
    /// Adds `delta` pods on a node to a counter, if the node is in the counter's scope.
    pub(crate) fn add_pods(&mut self, counter: u32, node: usize, topology: &Topology, delta: i64) {
        let counter = &mut self.counters[counter as usize];
        if let Some(domain) = self.scopes[counter.scope as usize].domain_of(node, topology) {
            counter.add_pods(domain, delta);
        }
    }
}

/// Counts the pods that a topology spread constraint selects, in each domain.
#[derive(Debug)]
pub(crate) struct SpreadCounter {
    /// The index in [`Spreads::scopes`] of the nodes on which pods count.
    pub(crate) scope: u32,
    pods_by_domain: SparseCounts,
    /// For each number of pods above zero, how many domains have that number. The minimum is then the first entry.
    histogram: SparseCounts,
}

impl SpreadCounter {
    pub(crate) fn new(scope: u32) -> Self {
        Self { scope, pods_by_domain: SparseCounts::default(), histogram: SparseCounts::default() }
    }

    pub(crate) fn pods_in(&self, domain: u32) -> u32 {
        self.pods_by_domain.get(domain)
    }

    /// The number of domains with at least one pod.
    pub(crate) fn occupied_domains(&self) -> usize {
        self.pods_by_domain.len()
    }

    /// The smallest number of pods in any domain of the scope, assuming that `domain` had `extra` more pods.
    ///
    /// For example, zones with 1, 3 and 4 pods have a minimum of 1. With one extra pod in the first zone it is 2, and
    /// with five it is 3.
    pub(crate) fn global_minimum(&self, scope: &SpreadScope, domain: u32, extra: u32) -> u32 {
        let in_domain = self.pods_by_domain.get(domain);

        // Empty domains are not in the histogram. The minimum is zero unless the extra pods fill the only one.
        let mut empty_domains = (scope.domain_count() as usize).saturating_sub(self.pods_by_domain.len());
        if extra > 0 && in_domain == 0 && empty_domains > 0 {
            empty_domains -= 1;
        }
        if empty_domains > 0 {
            return 0;
        }

        let lowest = self.histogram.first();
        if extra == 0 {
            return lowest.map_or(0, |(pods, _)| pods);
        }

        // If `domain` alone has the fewest pods, the minimum of the other domains is the second entry of the histogram.
        let minimum_elsewhere = match lowest {
            Some((pods, 1)) if pods == in_domain => self.histogram.second_key(),
            Some((pods, _)) => Some(pods),
            None => None,
        };
        minimum_elsewhere.map_or(in_domain + extra, |pods| pods.min(in_domain + extra))
    }

    fn add_pods(&mut self, domain: u32, delta: i64) {
        let (old, new) = self.pods_by_domain.add(domain, delta);
        if old == new {
            return;
        }
        if old > 0 {
            self.histogram.add(old, -1);
        }
        if new > 0 {
            self.histogram.add(new, 1);
        }
    }
}

/// Counts the pods that match all terms of one required pod affinity.
#[derive(Debug)]
pub(crate) struct AffinityCounter {
    /// Each distinct topology key of the terms, with the number of matching pods in each of its domains.
    pods_by_key: Vec<(u32, SparseCounts)>,
    /// The matching pods on nodes that have at least one of the topology keys.
    total: u32,
}

impl AffinityCounter {
    /// `keys` are the topology keys of the terms.
    pub(crate) fn new(mut keys: Vec<u32>) -> Self {
        keys.sort_unstable();
        keys.dedup();
        Self { pods_by_key: keys.into_iter().map(|key| (key, SparseCounts::default())).collect(), total: 0 }
    }

    /// The matching pods in one domain of a topology key.
    pub(crate) fn pods_in(&self, key: u32, domain: u32) -> u32 {
        self.pods_by_key.iter().find(|(other, _)| *other == key).map_or(0, |(_, counts)| counts.get(domain))
    }

    /// Whether no domain has a matching pod.
    pub(crate) const fn is_empty(&self) -> bool {
        self.total == 0
    }

    pub(crate) fn add_pods(&mut self, node: usize, topology: &Topology, delta: i64) {
        let mut has_any_key = false;
        for (key, counts) in &mut self.pods_by_key {
            let domain = topology.domain(node, *key);
            if domain != NO_DOMAIN {
                counts.add(domain, delta);
                has_any_key = true;
            }
        }
        if has_any_key {
            self.total = u32::try_from((i64::from(self.total) + delta).max(0)).unwrap_or(u32::MAX);
        }
    }
}

/// Counts the pods on both sides of one anti-affinity term, since the scheduler enforces the term in both directions.
#[derive(Debug)]
pub(crate) struct AntiAffinityCounter {
    /// The term's topology key.
    pub(crate) key: u32,
    /// The pods that the term selects, by domain.
    pub(crate) matching: SparseCounts,
    /// The pods that have the term in their spec, by domain.
    pub(crate) owners: SparseCounts,
}

impl AntiAffinityCounter {
    pub(crate) fn new(key: u32) -> Self {
        Self { key, matching: SparseCounts::default(), owners: SparseCounts::default() }
    }

    pub(crate) fn add_matching(&mut self, node: usize, topology: &Topology, delta: i64) {
        let domain = topology.domain(node, self.key);
        if domain != NO_DOMAIN {
            self.matching.add(domain, delta);
        }
    }

    pub(crate) fn add_owners(&mut self, node: usize, topology: &Topology, delta: i64) {
        let domain = topology.domain(node, self.key);
        if domain != NO_DOMAIN {
            self.owners.add(domain, delta);
        }
    }
}
