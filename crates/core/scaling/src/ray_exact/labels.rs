//! Interns node labels and label selectors, and caches how well they match. This is part of the `ray-exact` policy,
//! which reproduces the decisions of Ray's own autoscaler.
//!
//! Keys and values become ids, and so do a request's whole list of selectors and a node's whole set of labels. So a
//! match has to be computed only once for each pair of a list id and a set id.
//!
//! A node's label set keeps only the keys that some selector or placement constraint names. Nodes that differ in other
//! labels get the same set.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::input::{Operator, PlacementConstraint, Request, Selector};
use super::intern::{NameInterner, SliceInterner};

/// The id of a label's key, and the id of its value.
pub(super) type Label = (u32, u32);

/// Marks an entry of [`LabelTable::score_cache`] that has not been computed.
const NOT_CACHED: i32 = -1;

/// The selectors of all requests, and the label sets of all nodes.
#[derive(Debug)]
pub(super) struct LabelTable<'a> {
    keys: NameInterner<'a>,
    values: NameInterner<'a>,
    selector_lists: SliceInterner<InternedSelector>,
    /// The label sets, each sorted by key.
    sets: SliceInterner<Label>,
    /// The results of [`Self::selector_score`], by label set and then by selector list.
    score_cache: Vec<Vec<i32>>,
}

/// Constraints that must all hold for a node.
type InternedSelector = Box<[InternedConstraint]>;

/// A constraint on one label, with ids in place of strings.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct InternedConstraint {
    key: u32,
    comparison: Comparison,
    values: Box<[u32]>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Comparison {
    In,
    NotIn,
    /// The constraint has an operator that Ray does not know, and matches no node.
    Never,
}

impl InternedConstraint {
    fn matches(&self, labels: &[Label]) -> bool {
        let value = labels.iter().find(|&&(key, _)| key == self.key).map(|&(_, value)| value);
        let is_listed = value.is_some_and(|value| self.values.contains(&value));
        match self.comparison {
            Comparison::In => is_listed,
            Comparison::NotIn => !is_listed,
            Comparison::Never => false,
        }
    }
}

impl<'a> LabelTable<'a> {
    pub(super) fn new() -> Self {
        Self {
            keys: NameInterner::default(),
            values: NameInterner::default(),
            selector_lists: SliceInterner::new(),
            sets: SliceInterner::new(),
            score_cache: Vec::new(),
        }
    }

    /// Returns the id of the request's list of selectors, or `None` if the list is empty.
    pub(super) fn intern_selectors(&mut self, request: &Request<'a>) -> Option<u32> {
        if request.selectors.is_empty() {
            return None;
        }
        let mut list = Vec::with_capacity(request.selectors.len());
        for selector in &request.selectors {
            list.push(self.intern_selector(selector));
        }
        Some(self.selector_lists.intern(&list))
    }

    fn intern_selector(&mut self, selector: &Selector<'a>) -> InternedSelector {
        let mut constraints = Vec::with_capacity(selector.len());
        for constraint in selector {
            constraints.push(InternedConstraint {
                key: self.keys.intern(constraint.key),
                comparison: match constraint.operator {
                    Operator::In => Comparison::In,
                    Operator::NotIn => Comparison::NotIn,
                    Operator::Unknown => Comparison::Never,
                },
                values: constraint.values.iter().map(|value| self.values.intern(value)).collect(),
            });
        }
        constraints.into_boxed_slice()
    }

    /// Returns the labels of the request's anti-affinity constraints.
    pub(super) fn intern_anti_affinity(&mut self, request: &Request<'a>) -> Box<[Label]> {
        let mut labels = Vec::new();
        for constraint in &request.placement {
            if let PlacementConstraint::AntiAffinity(key, value) = *constraint {
                labels.push((self.keys.intern(key), self.values.intern(value)));
            }
        }
        labels.into_boxed_slice()
    }

    /// Returns the id of a node's label set. Later labels override earlier ones with the same key.
    ///
    /// All requests must have been interned before, because keys that are not known yet are dropped.
    pub(super) fn intern_node_labels<'l>(
        &mut self,
        labels: impl Iterator<Item = &'l (&'a str, &'a str)>,
    ) -> u32
    where
        'a: 'l,
    {
        // No request depends on labels, so all nodes get the empty set.
        if self.keys.len() == 0 {
            return self.intern_set(&[]);
        }
        let mut set = BTreeMap::new();
        for &(key, value) in labels {
            if let Some(key) = self.keys.get(key) {
                set.insert(key, self.values.intern(value));
            }
        }
        self.intern_set(&set.into_iter().collect::<Vec<_>>())
    }

    /// Returns the id of a label set that is sorted by key. A new set also gets its row in `score_cache`.
    fn intern_set(&mut self, labels: &[Label]) -> u32 {
        let id = self.sets.intern(labels);
        if id as usize == self.score_cache.len() {
            self.score_cache.push(Vec::new());
        }
        id
    }

    /// Whether the label set with this id has any of `labels`.
    pub(super) fn contains_any(&self, set_id: u32, labels: &[Label]) -> bool {
        let set = self.sets.resolve(set_id);
        labels.iter().any(|label| set.contains(label))
    }

    /// Returns the id of the label set with `labels` added. `None` if the set has one of the keys with another value.
    pub(super) fn extend_set(&mut self, set_id: u32, labels: &[Label]) -> Option<u32> {
        let mut extended: BTreeMap<u32, u32> = self.sets.resolve(set_id).iter().copied().collect();
        for &(key, value) in labels {
            if *extended.entry(key).or_insert(value) != value {
                return None;
            }
        }
        Some(self.intern_set(&extended.into_iter().collect::<Vec<_>>()))
    }

    /// How well a label set matches a list of selectors, which are fallbacks with the most preferred first. With three
    /// selectors, matching the first gives 3, matching only the last gives 1, and matching none gives 0.
    pub(super) fn selector_score(&mut self, selector_list_id: u32, set_id: u32) -> i32 {
        let cache = &mut self.score_cache[set_id as usize];
        let index = selector_list_id as usize;
        if cache.len() <= index {
            cache.resize(index + 1, NOT_CACHED);
        }

        if cache[index] == NOT_CACHED {
            let selectors = self.selector_lists.resolve(selector_list_id);
            let labels = self.sets.resolve(set_id);
            let first_match = selectors
                .iter()
                .position(|selector| selector.iter().all(|constraint| constraint.matches(labels)));
            cache[index] = first_match.map_or(0, |position| (selectors.len() - position) as i32);
        }
        cache[index]
    }
}
