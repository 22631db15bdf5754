//! Computes which of the pending requests one node would receive, and the node's score with them. This reproduces Ray's
//! `SchedulingNode.try_schedule`, including its floating-point rounding.
//!
//! A request's *shape* is what it needs from a node. A *run* ([`RequestRun`]) is a number of requests with the same
//! shape that are consecutive in Ray's order. A node's *load* is the requests that it would receive.
//!
//! Resources, shapes and label sets are referred to by the ids that the [`Catalog`] has assigned. A [`ResolvedState`]
//! describes the node: its free amounts, its labels, and the shapes that were placed on it before.

use alloc::vec::Vec;
use core::ops::Range;

use super::catalog::{Catalog, RequestRun};
use super::context::RequestSource;
use super::node_state::ResolvedState;
use super::score::{Score, utilization_score};

/// The requests that one node receives: pairs of a run index and a count, in the order of the runs.
pub(super) type Load = Vec<(u32, u64)>;

/// Why Ray would raise an exception while it evaluates a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FitError {
    /// The utilization of a resource is below 0 or above 1.
    UtilizationOutOfRange,
    /// A request of this run would give the node a second value for a label.
    LabelConflict { run: u32 },
}

/// A run that has pending requests, with the data that the inner loop reads.
#[derive(Debug)]
struct ActiveRun {
    run: u32,
    shape: u32,
    /// The run's part of [`NodeFitter::amounts`].
    amounts: Range<usize>,
    /// Whether resources alone decide where the run's requests fit.
    ignores_labels: bool,
}

/// The pending requests, and buffers for fitting them onto one node at a time.
#[derive(Debug)]
pub(super) struct NodeFitter<'r> {
    pub(super) runs: &'r [RequestRun],
    /// For each run, how many requests are not placed yet.
    pub(super) pending: Vec<u64>,
    /// Whether the requests use a node's available resources or, for `request_resources`, its total resources.
    source: RequestSource,
    /// Whether a node with GPUs scores lower if none of its requests names a GPU.
    conserve_gpu: bool,

    /// The runs that had pending requests when this list was last rebuilt, in order.
    active: Vec<ActiveRun>,
    /// How many of the active runs have been placed completely since then.
    finished_count: usize,
    /// The resource ids and amounts of all active runs, concatenated.
    amounts: Vec<(u32, f64)>,
    /// A matrix with a row for each active run and a column for each resource, stored row by row. A cell has the
    /// smallest amount that this run or any later one needs. For example, runs that need 4, 1 and 2 CPUs have 1, 1 and
    /// 2 in the CPU column. A node with less than a cell fits no run from that row on.
    min_amounts: Vec<f64>,

    /// By resource id, what the last evaluated node has free after receiving its load.
    pub(super) free: Vec<f64>,
    /// The id of the last evaluated node's label set after receiving its load.
    pub(super) labels: u32,
    /// By resource id, the value of `evaluation` when the resource was last requested. A resource is requested on the
    /// current node if the two are equal, so incrementing `evaluation` clears this set without touching it.
    last_requested_in_evaluation: Vec<u32>,
    /// Counts the nodes that have been scored.
    evaluation: u32,
}

impl<'r> NodeFitter<'r> {
    pub(super) fn new(
        runs: &'r [RequestRun],
        catalog: &Catalog<'_>,
        source: RequestSource,
        conserve_gpu: bool,
    ) -> Self {
        let mut fitter = Self {
            runs,
            pending: runs.iter().map(|run| run.count).collect(),
            source,
            conserve_gpu,
            active: Vec::new(),
            finished_count: 0,
            amounts: Vec::new(),
            min_amounts: Vec::new(),
            free: alloc::vec![0.0; catalog.resource_count()],
            labels: 0,
            last_requested_in_evaluation: alloc::vec![0; catalog.resource_count()],
            evaluation: 0,
        };
        fitter.rebuild_active(catalog);
        fitter
    }

    /// Counts requests of a run as placed.
    pub(super) fn mark_placed(&mut self, run: u32, count: u64) {
        let pending = &mut self.pending[run as usize];
        *pending -= count;
        if *pending == 0 {
            self.finished_count += 1;
        }
    }

    /// Drops the completely placed runs from the active ones, once there are enough to be worth the time.
    pub(super) fn drop_finished_runs(&mut self, catalog: &Catalog<'_>) {
        /// The list is rebuilt when one in this many active runs is finished.
        const REBUILD_RATIO: usize = 64;
        if self.finished_count > 0 && self.finished_count * REBUILD_RATIO >= self.active.len() {
            self.rebuild_active(catalog);
        }
    }

    /// Rebuilds `active`, `amounts` and `min_amounts` from the runs that still have pending requests.
    fn rebuild_active(&mut self, catalog: &Catalog<'_>) {
        self.finished_count = 0;
        self.active.clear();
        self.amounts.clear();
        for (index, run) in self.runs.iter().enumerate() {
            if self.pending[index] == 0 {
                continue;
            }
            let shape = &catalog.shapes[run.shape as usize];
            let start = self.amounts.len();
            self.amounts.extend(shape.amounts.iter());
            self.active.push(ActiveRun {
                run: index as u32,
                shape: run.shape,
                amounts: start..self.amounts.len(),
                ignores_labels: shape.ignores_labels(),
            });
        }

        // Fill `min_amounts` from the last row to the first. A resource that a run does not name stays at 0.
        let width = self.free.len();
        self.min_amounts.clear();
        self.min_amounts.resize(self.active.len() * width, 0.0);
        for (row, active) in self.active.iter().enumerate().rev() {
            for &(resource, amount) in &self.amounts[active.amounts.clone()] {
                let later =
                    self.min_amounts.get((row + 1) * width + resource as usize).copied().unwrap_or(amount);
                self.min_amounts[row * width + resource as usize] = amount.min(later);
            }
        }
    }

    /// Whether the resources of any active run fit into `free`, which has the bits of `f64` values. Labels are ignored.
    pub(super) fn any_request_fits(&self, free: &[u64]) -> bool {
        self.active.iter().any(|active| {
            self.amounts[active.amounts.clone()]
                .iter()
                .all(|&(resource, amount)| amount <= 0.0 || f64::from_bits(free[resource as usize]) >= amount)
        })
    }

    /// Overwrites `load` with the requests that the node would receive, and returns its score, or `None` if the load is
    /// empty. Afterwards, [`Self::free`] and [`Self::labels`] describe the node with that load.
    pub(super) fn evaluate(
        &mut self,
        catalog: &mut Catalog<'_>,
        node: ResolvedState<'_>,
        load: &mut Load,
    ) -> Result<Option<Score>, FitError> {
        load.clear();
        self.labels = node.labels;
        for (free, &bits) in self.free.iter_mut().zip(node.free) {
            *free = f64::from_bits(bits);
        }
        self.fill_node(catalog, load)?;

        // Ray also scores a node that receives nothing, and can fail on it.
        let score = self.score(catalog, node, load)?;
        if load.is_empty() { Ok(None) } else { Ok(Some(score)) }
    }

    /// Places as many requests of each run as fit, in order.
    fn fill_node(&mut self, catalog: &mut Catalog<'_>, load: &mut Load) -> Result<(), FitError> {
        if self.nothing_fits_from(0) {
            return Ok(());
        }
        for (row, active) in self.active.iter().enumerate() {
            let amounts = &self.amounts[active.amounts.clone()];
            if !fits(&self.free, amounts) {
                continue;
            }
            let pending = self.pending[active.run as usize];
            let allowed = if active.ignores_labels {
                pending
            } else {
                self.allowed_by_labels(catalog, active, pending)
            };
            let count = subtract_up_to(&mut self.free, amounts, allowed);
            if count == 0 {
                continue;
            }

            self.labels = self.labels_after_placing(catalog, active)?;
            load.push((active.run, count));
            if self.nothing_fits_from(row + 1) {
                break;
            }
        }
        Ok(())
    }

    /// How many of the run's `pending` requests its selectors and its anti-affinity allow on the node.
    fn allowed_by_labels(&self, catalog: &mut Catalog<'_>, active: &ActiveRun, pending: u64) -> u64 {
        let shape = &catalog.shapes[active.shape as usize];
        if let Some(selectors) = shape.selectors
            && catalog.labels.selector_score(selectors, self.labels) == 0
        {
            return 0;
        }

        // With an anti-affinity (STRICT_SPREAD), a node holds one bundle of the group, which marks it with a label.
        if shape.anti_affinity.is_empty() {
            pending
        } else if catalog.labels.contains_any(self.labels, &shape.anti_affinity) {
            0
        } else {
            pending.min(1)
        }
    }

    /// The id of the node's label set after it has received a request of the run.
    fn labels_after_placing(&self, catalog: &mut Catalog<'_>, active: &ActiveRun) -> Result<u32, FitError> {
        let anti_affinity = &catalog.shapes[active.shape as usize].anti_affinity;
        if active.ignores_labels || anti_affinity.is_empty() {
            return Ok(self.labels);
        }
        catalog
            .labels
            .extend_set(self.labels, anti_affinity)
            .ok_or(FitError::LabelConflict { run: active.run })
    }

    /// Whether there is a resource of which every active run from `row` on needs more than is free.
    fn nothing_fits_from(&self, row: usize) -> bool {
        let width = self.free.len();
        let Some(min_amounts) = self.min_amounts.get(row * width..(row + 1) * width) else { return false };
        min_amounts.iter().zip(&self.free).any(|(&amount, &free)| amount > free.max(0.0))
    }

    /// Scores the node by the requests that it already has, together with `load`. `self.free` and `self.labels` must
    /// already include the load.
    fn score(
        &mut self,
        catalog: &mut Catalog<'_>,
        node: ResolvedState<'_>,
        load: &Load,
    ) -> Result<Score, FitError> {
        self.evaluation += 1;
        let mut selector_score = 0;
        let mut names_gpu = false;
        let mut requested_resource_types = 0;

        let new_shapes = load.iter().map(|&(run, _)| self.runs[run as usize].shape);
        for shape_id in node.placed_shapes.iter().copied().chain(new_shapes) {
            let shape = &catalog.shapes[shape_id as usize];
            names_gpu |= shape.names_gpu;

            // Count each resource of the node once, however many shapes request it.
            for &(resource, amount) in &shape.amounts {
                let last_evaluation = &mut self.last_requested_in_evaluation[resource as usize];
                if amount > 0.0 && *last_evaluation != self.evaluation {
                    *last_evaluation = self.evaluation;
                    requested_resource_types += u32::from(node.class.has_resource[resource as usize]);
                }
            }

            // As in Ray, the first request with a matching selector decides.
            if selector_score == 0
                && let Some(selectors) = shape.selectors
            {
                selector_score = catalog.labels.selector_score(selectors, self.labels);
            }
        }

        let terms = &node.class.terms[self.source as usize];
        let is_requested = |resource| self.last_requested_in_evaluation[resource as usize] == self.evaluation;
        let wastes_gpu = self.conserve_gpu && node.class.has_gpu && !names_gpu;
        Ok(Score {
            selector_score,
            gpu_ok: !wastes_gpu,
            requested_resource_types,
            utilization: utilization_score(terms, &self.free, is_requested)
                .ok_or(FitError::UtilizationOutOfRange)?,
            type_rank: node.class.type_rank,
        })
    }
}

/// Whether one request fits. As in Ray, the comparison has no tolerance for rounding errors.
fn fits(free: &[f64], amounts: &[(u32, f64)]) -> bool {
    amounts.iter().all(|&(resource, amount)| amount <= free[resource as usize])
}

/// Subtracts a request from `free` as often as it fits, up to `max_count` times, and returns how often.
///
/// As in Ray, rounding errors add up with each subtraction. For example, twenty requests of 0.1 do not fit into 2.
fn subtract_up_to(free: &mut [f64], amounts: &[(u32, f64)], max_count: u64) -> u64 {
    /// Most nodes receive only a few requests of one shape, and for those the loop is faster than the shortcut.
    const SHORTCUT_AFTER: u64 = 4;

    let mut count = 0;
    while count < max_count && fits(free, amounts) {
        if count == SHORTCUT_AFTER
            && let Some(more) = subtract_in_one_step(free, amounts, max_count - count)
        {
            return count + more;
        }
        for &(resource, amount) in amounts {
            free[resource as usize] -= amount;
        }
        count += 1;
    }
    count
}

/// A shortcut for [`subtract_up_to`] that divides instead of looping, and gives the same result. Returns `None`, and
/// changes nothing, if the loop could round: that is, unless all amounts are [`ExactAmounts`].
fn subtract_in_one_step(free: &mut [f64], amounts: &[(u32, f64)], max_count: u64) -> Option<u64> {
    let positive_amounts = amounts.iter().filter(|&&(_, amount)| amount > 0.0);

    let mut count = max_count;
    for &(resource, amount) in positive_amounts.clone() {
        let exact = ExactAmounts::new(free[resource as usize], amount)?;
        count = count.min(exact.free / exact.requested);
    }
    for &(resource, amount) in positive_amounts {
        let exact = ExactAmounts::new(free[resource as usize], amount)?;
        free[resource as usize] = (exact.free - count * exact.requested) as f64 * exact.unit;
    }
    Some(count)
}

/// A free and a requested amount as whole multiples of `unit`, which is 1 or 1/1024. Subtracting such amounts as `f64`
/// has no rounding error.
struct ExactAmounts {
    free: u64,
    requested: u64,
    unit: f64,
}

impl ExactAmounts {
    /// Returns `None` if an amount is not such a multiple or is too large, or if `requested` is more than `free`.
    fn new(free: f64, requested: f64) -> Option<Self> {
        /// 2⁵³. An `f64` represents every integer up to this one exactly.
        const EXACT_INTEGER_MAX: f64 = 9_007_199_254_740_992.0;

        for unit in [1.0, 1.0 / 1024.0] {
            let free_units = free / unit;
            let requested_units = requested / unit;
            let exact = Self { free: free_units as u64, requested: requested_units as u64, unit };
            // The casts to `u64` truncate, so converting back tests whether both are whole numbers of units.
            if free_units < EXACT_INTEGER_MAX
                && requested_units <= free_units
                && exact.free as f64 == free_units
                && exact.requested as f64 == requested_units
            {
                return Some(exact);
            }
        }
        None
    }
}
