//! Indexes all demand for the `ray-exact` policy. Resource names, labels and request shapes become ids. Requests are
//! sorted in Ray's order, and consecutive identical ones are merged into a [`RequestRun`] with a count. A *gang* is a
//! placement group, and the cluster resource constraint is what `request_resources` asks for.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::decision::{Demand, InputItem};
use super::input::{Amounts, Input, Request};
use super::intern::NameInterner;
use super::labels::{Label, LabelTable};
use super::order::{self, SortKey};
use super::validate::ExcludedItems;

/// Every node has one unit of each resource whose name has this prefix. Ray calls it `IMPLICIT_RESOURCE_PREFIX`.
const IMPLICIT_PREFIX: &str = "node:__internal_implicit_resource_";

/// The resources, labels and shapes that occur in requests. Resources that no request names have no id.
#[derive(Debug)]
pub(super) struct Catalog<'a> {
    resources: NameInterner<'a>,
    /// By resource id, the amount that a node has if it does not list the resource: 1.0 if the resource is
    /// [implicit](IMPLICIT_PREFIX), and otherwise 0.0.
    pub(super) amounts_if_unlisted: Vec<f64>,
    /// The ids of label selectors, and of the label sets of nodes.
    pub(super) labels: LabelTable<'a>,
    /// The shapes, by shape id. Each run has its own, so two ids may have equal shapes.
    pub(super) shapes: Vec<Shape>,
}

/// What one request needs from a node.
#[derive(Debug, PartialEq)]
pub(super) struct Shape {
    /// Pairs of a resource id and an amount, sorted by id. Amounts of zero are kept.
    pub(super) amounts: Box<[(u32, f64)]>,
    /// Whether the request names the resource `GPU`, even with an amount of zero.
    pub(super) names_gpu: bool,
    /// The id of the request's list of label selectors. `None` if it has no selectors.
    pub(super) selectors: Option<u32>,
    /// Whether the selectors match every node.
    matches_any_node: bool,
    /// The request avoids nodes that have one of these labels, and adds them to the node that it is placed on.
    pub(super) anti_affinity: Box<[Label]>,
}

impl Shape {
    /// Whether resources alone decide where the request fits.
    pub(super) fn ignores_labels(&self) -> bool {
        self.matches_any_node && self.anti_affinity.is_empty()
    }
}

/// Identical requests that are consecutive in Ray's order.
#[derive(Debug)]
pub(super) struct RequestRun {
    /// An index into [`Catalog::shapes`].
    pub(super) shape: u32,
    pub(super) count: u64,
    /// The demands (entries of the input, such as one placement group) that the requests belong to, in order, each with
    /// its number of requests.
    pub(super) demands: Vec<(Demand, u64)>,
}

impl RequestRun {
    /// The demands that the last `count` requests of the run belong to, each with its share, the last one first. For
    /// example, in a run with 5 requests of demand A and then 2 of B, the last 3 are `[(B, 2), (A, 1)]`.
    pub(super) fn demands_of_last(&self, count: u64) -> Vec<(Demand, u64)> {
        let mut remaining = count;
        let mut shares = Vec::new();
        for &(demand, demand_count) in self.demands.iter().rev() {
            let share = demand_count.min(remaining);
            remaining -= share;
            if share > 0 {
                shares.push((demand, share));
            }
        }
        shares
    }
}

/// All demand, in the order in which Ray tries to place it.
#[derive(Debug)]
pub(super) struct SortedDemand {
    /// The requests of the cluster resource constraint.
    pub(super) constraint: Vec<RequestRun>,
    /// The index and the bundles of each gang.
    pub(super) gangs: Vec<(usize, Vec<RequestRun>)>,
    /// The requests of tasks and actors.
    pub(super) requests: Vec<RequestRun>,
}

impl<'a> Catalog<'a> {
    /// Indexes and sorts all demand that is not excluded. Demand is excluded if Ray would raise an exception on it.
    pub(super) fn build(input: &Input<'a>, excluded: &ExcludedItems) -> (Self, SortedDemand) {
        let mut catalog = Self {
            resources: NameInterner::default(),
            amounts_if_unlisted: Vec::new(),
            labels: LabelTable::new(),
            shapes: Vec::new(),
        };

        let constraint =
            catalog.sort_into_runs(included_requests(&input.constraint, Demand::Constraint, excluded));
        let mut gangs = Vec::new();
        for gang in order::sort_gangs(&input.gangs) {
            if excluded.contains(InputItem::Demand(Demand::Gang(gang))) {
                continue;
            }
            let bundles = order::merge_affine_bundles(&input.gangs[gang]);
            let runs = catalog.sort_into_runs(bundles.iter().map(|bundle| (Demand::Gang(gang), bundle)));
            gangs.push((gang, runs));
        }
        let requests = catalog.sort_into_runs(included_requests(&input.requests, Demand::Request, excluded));
        (catalog, SortedDemand { constraint, gangs, requests })
    }

    pub(super) fn resource_count(&self) -> usize {
        self.resources.len()
    }

    /// The id of a resource. `None` if no request names it.
    pub(super) fn resource_id(&self, name: &str) -> Option<u32> {
        self.resources.get(name)
    }

    /// Whether every node has one unit of the resource, even if it does not list it.
    pub(super) fn is_implicit(&self, resource_id: u32) -> bool {
        self.amounts_if_unlisted[resource_id as usize] > 0.0
    }

    /// Sorts requests in Ray's order, and merges consecutive ones that have the same shape.
    fn sort_into_runs<'r>(
        &mut self,
        requests: impl Iterator<Item = (Demand, &'r Request<'a>)>,
    ) -> Vec<RequestRun>
    where
        'a: 'r,
    {
        let mut sorted: Vec<_> = requests
            .filter(|(_, request)| request.count > 0)
            .map(|(demand, request)| (SortKey::new(request), demand, request))
            .collect();
        sorted.sort_by(|(first_key, ..), (second_key, ..)| first_key.cmp(second_key));

        let mut runs: Vec<RequestRun> = Vec::new();
        for (_, demand, request) in sorted {
            let shape = self.build_shape(request);
            if let Some(last) = runs.last_mut()
                && self.shapes[last.shape as usize] == shape
            {
                last.count += request.count;
                last.demands.push((demand, request.count));
                continue;
            }
            let demands = Vec::from([(demand, request.count)]);
            runs.push(RequestRun { shape: self.shapes.len() as u32, count: request.count, demands });
            self.shapes.push(shape);
        }
        runs
    }

    /// Converts a request to its shape, and gives ids to its resources and labels.
    fn build_shape(&mut self, request: &Request<'a>) -> Shape {
        Shape {
            amounts: self.intern_amounts(&request.resources),
            names_gpu: request.resources.iter().any(|&(name, _)| name == "GPU"),
            selectors: self.labels.intern_selectors(request),
            matches_any_node: request.selectors.is_empty() || request.selectors.iter().any(Vec::is_empty),
            anti_affinity: self.labels.intern_anti_affinity(request),
        }
    }

    /// Replaces resource names with ids, assigning new ones as needed, and sorts the amounts by id.
    fn intern_amounts(&mut self, amounts: &Amounts<'a>) -> Box<[(u32, f64)]> {
        let mut interned = Vec::new();
        for &(name, amount) in amounts {
            let resource = self.resources.intern(name);
            let is_new_resource = resource as usize == self.amounts_if_unlisted.len();
            if is_new_resource {
                self.amounts_if_unlisted.push(if name.starts_with(IMPLICIT_PREFIX) { 1.0 } else { 0.0 });
            }
            interned.push((resource, amount));
        }
        interned.sort_unstable_by_key(|&(resource, _)| resource);
        interned.into_boxed_slice()
    }
}

/// The requests that are not excluded, each with the [`Demand`] that `to_demand` makes of its index.
fn included_requests<'r, 'a>(
    requests: &'r [Request<'a>],
    to_demand: fn(usize) -> Demand,
    excluded: &ExcludedItems,
) -> impl Iterator<Item = (Demand, &'r Request<'a>)> {
    requests
        .iter()
        .enumerate()
        .map(move |(index, request)| (to_demand(index), request))
        .filter(|&(demand, _)| !excluded.contains(InputItem::Demand(demand)))
}
