//! Assigns integer ids to topology keys and to their domains, so that the filters compare no strings.
//!
//! A topology key is a node label such as `topology.kubernetes.io/zone`, and a domain is one value of that label.

use super::Node;
use crate::kubernetes::scheduler::fit::node_affinity::SelectableNode;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use ostler_model::kube::{HOSTNAME, PodSpec};

/// The domain id of a node that lacks the topology label.
pub(crate) const NO_DOMAIN: u32 = u32::MAX;

/// The domain of every node under every topology key that a pod spec uses.
#[derive(Debug, Default)]
pub(crate) struct Topology {
    /// The topology keys, sorted. The index of a key is its id.
    pub(crate) keys: Vec<Arc<str>>,
    /// For each key, the domain id of each label value.
    domain_ids: Vec<BTreeMap<Arc<str>, u32>>,
    /// For each key, the id that its next new domain gets.
    next_id: Vec<u32>,
    /// One row for each node, with its domain under each key.
    node_domains: Vec<u32>,
}

impl Topology {
    /// Collects the topology keys of all topology spread constraints and pod affinity terms.
    pub(crate) fn new(specs: &[&PodSpec]) -> Self {
        let mut keys = BTreeSet::new();
        for spec in specs {
            keys.extend(spec.spread.iter().chain(&spec.soft_spread).map(|spread| &spread.topology));
            let terms = spec.affinity.iter().chain(&spec.anti_affinity).chain(&spec.one_way_anti_affinity);
            keys.extend(terms.map(|term| &term.topology));
        }
        let keys: Vec<Arc<str>> = keys.into_iter().cloned().collect();
        Self {
            domain_ids: vec![BTreeMap::new(); keys.len()],
            next_id: vec![0; keys.len()],
            node_domains: Vec::new(),
            keys,
        }
    }

    /// The id of a topology key, or `u32::MAX` if no spec uses the key.
    pub(crate) fn key_id(&self, name: &str) -> u32 {
        self.keys.binary_search_by(|key| (**key).cmp(name)).map_or(u32::MAX, |index| index as u32)
    }

    /// The domain of the node with this index, or [`NO_DOMAIN`].
    pub(crate) fn domain(&self, node: usize, key: u32) -> u32 {
        self.node_domains[node * self.keys.len() + key as usize]
    }

    /// The domain with this label value, or [`NO_DOMAIN`] if no node has ever had the value.
    pub(crate) fn domain_by_name(&self, key: u32, value: &str) -> u32 {
        self.domain_ids[key as usize].get(value).copied().unwrap_or(NO_DOMAIN)
    }

    /// Appends the row of a node, and assigns ids to its new domains.
    pub(crate) fn push_node(&mut self, node: &Node<'_>) {
        for key in 0..self.keys.len() {
            let name = &self.keys[key];
            let domain = match node.label(name) {
                None => NO_DOMAIN,
                // A generated hostname is unique, so it needs no entry in the map.
                Some(_) if &**name == HOSTNAME && node.has_generated_hostname() => self.allocate_id(key),
                Some(value) => self.intern_domain(key, value),
            };
            self.node_domains.push(domain);
        }
    }

    /// Undoes the last [`Self::push_node`]. The id of a generated hostname is reused, but other domains keep theirs.
    pub(crate) fn pop_node(&mut self, node: &Node<'_>) {
        let row_start = self.node_domains.len() - self.keys.len();
        for key in 0..self.keys.len() {
            let is_generated = &*self.keys[key] == HOSTNAME && node.has_generated_hostname();
            let domain = self.node_domains[row_start + key];
            // Only the newest id can be given back, since ids are handed out by counting up.
            if is_generated && domain != NO_DOMAIN && domain + 1 == self.next_id[key] {
                self.next_id[key] -= 1;
            }
        }
        self.node_domains.truncate(row_start);
    }

    /// Returns the id of a label value, and assigns one if the value is new.
    fn intern_domain(&mut self, key: usize, value: &str) -> u32 {
        if let Some(&domain) = self.domain_ids[key].get(value) {
            return domain;
        }
        let domain = self.allocate_id(key);
        self.domain_ids[key].insert(value.into(), domain);
        domain
    }

    fn allocate_id(&mut self, key: usize) -> u32 {
        let id = self.next_id[key];
        self.next_id[key] += 1;
        id
    }
}
