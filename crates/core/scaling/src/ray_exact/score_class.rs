//! Precomputes the parts of a node's score that do not change during a decision of the `ray-exact` policy, which
//! reproduces Ray's own autoscaler. The node with the best score is the next to receive requests.
//!
//! Ray's utilization score is the minimum and the mean of one *term* for each resource of a node, which is
//! `total * utilization³`. For example, 4 of 8 CPUs in use give 8 * 0.5³ = 1. For a resource that no request names, the
//! term is constant. Nodes with the same constant parts share a [`ScoreClass`].
//!
//! Only the resources that some request names have a *resource id*, which the [`Catalog`] assigns.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::catalog::Catalog;
use super::input::Amounts;
use super::score::cubed;

/// Nodes of one class have equal scores if they have equal free amounts, labels and requests.
#[derive(Debug)]
pub(super) struct ScoreClass {
    /// The rank of the node type by how recently its launches timed out, and by its `priority`. Higher is better.
    pub(super) type_rank: u32,
    pub(super) has_gpu: bool,
    /// By resource id, whether the node lists the resource among its totals, even with an amount of zero.
    pub(super) has_resource: Box<[bool]>,
    /// The terms for each [`RequestSource`](super::context::RequestSource): first for tasks, actors and placement
    /// groups, then for `request_resources`, for which all of the node's resources count as free.
    pub(super) terms: [UtilizationTerms; 2],
}

impl ScoreClass {
    /// The class of a node with these resources, which must be in the order in which Ray sums them up.
    pub(super) fn new(catalog: &Catalog<'_>, resources: &[NodeResource<'_>], type_rank: u32) -> Self {
        let mut has_resource = alloc::vec![false; catalog.resource_count()];
        for id in resources.iter().filter_map(|resource| resource.id) {
            has_resource[id as usize] = true;
        }
        let all_free =
            resources.iter().map(|resource| NodeResource { free: Some(resource.total), ..*resource });
        Self {
            type_rank,
            has_gpu: resources.iter().any(NodeResource::is_gpu),
            has_resource: has_resource.into_boxed_slice(),
            terms: [
                UtilizationTerms::new(catalog, resources.iter().copied()),
                UtilizationTerms::new(catalog, all_free),
            ],
        }
    }
}

/// The terms of a node's utilization score.
#[derive(Debug, Default)]
pub(super) struct UtilizationTerms {
    /// The terms in the order in which Ray sums them up, without the constant ones that are 0.
    pub(super) terms: Vec<Term>,
    /// The number of terms that always count toward the mean, including the constant ones that are 0.
    pub(super) count: u32,
    /// The smallest constant term, or infinity if there is none.
    pub(super) min_constant: f64,
    /// Whether the utilization behind a constant term is below 0 or above 1. Ray raises an exception on such a node.
    pub(super) is_out_of_range: bool,
}

/// The contribution of one resource to the utilization score.
#[derive(Debug, Clone, Copy)]
pub(super) enum Term {
    /// The value for a resource that no request names.
    Constant(f64),
    /// A resource that requests may use.
    Variable {
        resource: u32,
        total: f64,
        /// Whether the term counts only once the resource is requested on the node. That applies to an implicit
        /// resource that is missing from the node's available resources. Ray gives every node one unit of each implicit
        /// resource, without listing it.
        only_if_requested: bool,
    },
}

impl UtilizationTerms {
    /// Builds the terms of a node's resources, in order. A resource with a total of 0 has no term.
    fn new<'a>(catalog: &Catalog<'_>, resources: impl Iterator<Item = NodeResource<'a>>) -> Self {
        let mut terms = Self { min_constant: f64::INFINITY, ..Self::default() };
        for resource in resources.filter(|resource| resource.total != 0.0) {
            if let Some(id) = resource.id {
                // Ray skips a resource that is missing from the available ones. Only an implicit one can appear later.
                let is_missing = resource.free.is_none();
                if !is_missing || catalog.is_implicit(id) {
                    terms.terms.push(Term::Variable {
                        resource: id,
                        total: resource.total,
                        only_if_requested: is_missing,
                    });
                    terms.count += u32::from(!is_missing);
                }
            } else if let Some(constant) = resource.constant_term() {
                terms.add_constant(constant);
            }
        }
        terms
    }

    fn add_constant(&mut self, constant: ConstantTerm) {
        self.is_out_of_range |= !(0.0..=1.0).contains(&constant.utilization);
        self.min_constant = self.min_constant.min(constant.value);
        self.count += 1;
        if constant.value != 0.0 {
            self.terms.push(Term::Constant(constant.value));
        }
    }
}

/// One of a node's total resources.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeResource<'a> {
    pub(super) name: &'a str,
    /// The resource id. `None` if no request names the resource.
    id: Option<u32>,
    total: f64,
    /// `None` if the resource is missing from the node's available resources.
    free: Option<f64>,
}

/// The term of a resource that no request names.
#[derive(Clone, Copy)]
struct ConstantTerm {
    utilization: f64,
    /// `total * utilization³`.
    value: f64,
}

impl NodeResource<'_> {
    fn is_gpu(&self) -> bool {
        self.total > 0.0 && self.name == "GPU"
    }

    /// `None` if a request names the resource, or if it is missing from the available resources.
    fn constant_term(&self) -> Option<ConstantTerm> {
        if self.id.is_some() {
            return None;
        }
        let free = self.free?;
        let utilization = if free == self.total { 0.0 } else { (self.total - free) / self.total };
        Some(ConstantTerm { utilization, value: self.total * cubed(utilization) })
    }
}

/// Overwrites `resources` with one entry for each resource of `totals`, in the same order.
pub(super) fn list_resources<'a>(
    catalog: &Catalog<'_>,
    totals: &Amounts<'a>,
    available: &Amounts<'a>,
    resources: &mut Vec<NodeResource<'a>>,
) {
    resources.clear();
    for (index, &(name, total)) in totals.iter().enumerate() {
        // Both lists usually have the same order, so try the same index before searching.
        let free = match available.get(index) {
            Some(&(other, amount)) if other == name => Some(amount),
            _ => available.iter().find(|&&(other, _)| other == name).map(|&(_, amount)| amount),
        };
        resources.push(NodeResource { name, id: catalog.resource_id(name), total, free });
    }
}

/// Overwrites `key` with an encoding of a running node. Nodes with equal keys have equal score classes. The key is only
/// compared, and never decoded. It consists of these words:
///
/// - for each requested resource, two: its id with a flag bit for being available, and its total;
/// - for each other resource whose term is not 0, three: a tag, its utilization, and the term;
/// - at the end, three: the type's rank with a flag bit for having GPUs, the number of unrequested resources, and how
///   many of those have a term of 0.
///
/// The key omits the names of unrequested resources. So nodes that differ only in a resource such as `node:10.0.0.1`
/// share a class.
pub(super) fn write_class_key(resources: &[NodeResource<'_>], type_rank: u32, key: &mut Vec<u64>) {
    /// Begins the entry of a constant term. The first word of a requested resource's entry is always smaller.
    const CONSTANT_TERM_TAG: u64 = u64::MAX;

    let mut has_gpu = false;
    let mut unrequested_count = 0;
    let mut zero_term_count = 0;

    key.clear();
    for resource in resources {
        has_gpu |= resource.is_gpu();
        if let Some(id) = resource.id {
            let id_and_is_available = (u64::from(id) << 1) | u64::from(resource.free.is_some());
            key.extend([id_and_is_available, resource.total.to_bits()]);
        } else if resource.total != 0.0 {
            // Of an unrequested resource, only the term matters. A term of 0 does not change the sum, so just count it.
            unrequested_count += 1;
            match resource.constant_term() {
                Some(constant) if constant.value == 0.0 => zero_term_count += 1,
                Some(constant) => {
                    key.extend([CONSTANT_TERM_TAG, constant.utilization.to_bits(), constant.value.to_bits()])
                }
                None => {}
            }
        }
    }
    let rank_and_has_gpu = (u64::from(type_rank) << 1) | u64::from(has_gpu);
    key.extend([rank_and_has_gpu, unrequested_count, zero_term_count]);
}
