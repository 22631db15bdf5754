//! Evaluates label selectors once for each machine, before placement begins.
//!
//! Machines that no request can tell apart by their labels get the same [`LabelClass`]. They can then be placed on as
//! one group, even if they differ in labels that nothing selects, such as the node id.

use super::request::{Request, RequestTable, SelectorList};
use super::types::ScalingInput;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_model::{Labels, Strategy};

/// Everything apart from free capacity that decides which requests may run on a machine.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LabelClass {
    /// For each selector list, the position of the first selector that the labels match, if any. A selector list is a
    /// request's alternative label selectors, in order of preference.
    first_match: Vec<Option<u32>>,
    /// The indices of the STRICT_SPREAD placement groups (gangs) that already have a bundle on the machine.
    pub(super) spread_gangs: Vec<usize>,
    /// If this mask is not 0, the machine is reserved for requests that need one of these resources. Each bit stands
    /// for one resource.
    reserved_mask: u128,
}

impl LabelClass {
    /// Whether the machine is reserved for resources of which `requested_mask` has none.
    pub(super) const fn is_reserved_against(&self, requested_mask: u128) -> bool {
        self.reserved_mask != 0 && self.reserved_mask & requested_mask == 0
    }

    /// The position of the first of the request's selectors that the machine matches, so 0 is best. If the request
    /// has several selector lists, the worst position counts. `None` if the request may not run on the machine.
    pub(super) fn selector_rank(&self, request: &Request) -> Option<u32> {
        if self.is_reserved_against(request.resource_mask) {
            return None;
        }
        let mut worst = 0;
        for &list in &request.selector_lists {
            worst = worst.max(self.first_match[list]?);
        }
        Some(worst)
    }
}

/// Assigns a [`LabelClass`] to each set of labels.
pub(super) struct LabelClassifier {
    /// The distinct classes so far, by class index.
    pub(super) classes: Vec<LabelClass>,
    index_by_class: BTreeMap<LabelClass, usize>,
    /// For each STRICT_SPREAD gang, the label that Ray puts on the nodes of its bundles, and the gang's index.
    spread_labels: Vec<(String, usize)>,
    /// The cached class of unreserved machines that have no labels, or whose labels nothing depends on.
    unlabelled_class: Option<usize>,
}

impl LabelClassifier {
    pub(super) fn new(input: &ScalingInput) -> Self {
        let spread_labels = input
            .gangs
            .iter()
            .enumerate()
            .filter(|(_, gang)| gang.strategy == Strategy::StrictSpread)
            .map(|(index, gang)| (alloc::format!("_PG_{}", gang.id), index))
            .collect();
        Self { classes: Vec::new(), index_by_class: BTreeMap::new(), spread_labels, unlabelled_class: None }
    }

    /// Returns the class index of a machine, and adds the class if it is new. `requests` must be complete.
    pub(super) fn classify(
        &mut self,
        labels: &Labels,
        reserved_mask: u128,
        requests: &RequestTable<'_>,
    ) -> usize {
        // Without selectors or STRICT_SPREAD groups, which is the usual case, all unreserved machines share one class.
        let labels_are_ignored = requests.selector_lists.is_empty() && self.spread_labels.is_empty();
        let is_unlabelled = reserved_mask == 0 && (labels.is_empty() || labels_are_ignored);
        if is_unlabelled && let Some(index) = self.unlabelled_class {
            return index;
        }

        let class = LabelClass {
            first_match: requests.selector_lists.iter().map(|list| first_match(list, labels)).collect(),
            spread_gangs: self
                .spread_labels
                .iter()
                .filter(|(label, _)| labels.contains_key(label.as_str()))
                .map(|&(_, gang)| gang)
                .collect(),
            reserved_mask,
        };
        let next_index = self.classes.len();
        let index = *self.index_by_class.entry(class.clone()).or_insert(next_index);
        if index == next_index {
            self.classes.push(class);
        }
        if is_unlabelled {
            self.unlabelled_class = Some(index);
        }
        index
    }
}

/// The position of the first selector in the list that matches the labels.
fn first_match(list: &SelectorList, labels: &Labels) -> Option<u32> {
    let position = list.selectors.iter().position(|selector| selector.matches(labels))?;
    u32::try_from(position).ok()
}
