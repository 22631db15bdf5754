//! Reproduces Ray's `_try_schedule`: the node with the best score receives all requests that fit on it and is set
//! aside, then the next best, until nothing more can be placed. Existing nodes come first, then new ones.
//!
//! Ray evaluates every node again after each choice. This module gets the same result with far fewer evaluations.
//! Equivalent nodes form a [`NodeGroup`], of which only the first is evaluated, and identical requests form a
//! [`RequestRun`]. A group's *load* is the requests that it would receive. Its score stays valid as long as each run
//! still has as many pending requests as the load contains, so the group is evaluated again only after that. For
//! example, a load with 4 requests of a run is valid until fewer than 4 are pending.
//!
//! A node's free amounts, labels and placed requests are interned in the context, and a [`StateId`] stands for them.
//! Placing a load on a node gives the node another state id.

use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::catalog::RequestRun;
use super::context::{ListEntry, RequestSource, ScheduleContext, SchedulingNode, StableNodeId, TypeIndex};
use super::decision::{Demand, Fault, FaultCode, InputItem, NodeRef};
use super::node_fit::{FitError, Load, NodeFitter};
use super::node_state::StateId;
use super::score::Score;

/// Marks the absence of a position in the node list.
const NO_POSITION: u32 = u32::MAX;

/// The result of [`try_schedule`]. It has no effect until the caller copies it into the context.
#[derive(Debug)]
pub(super) struct Schedule {
    /// The new node list: the existing nodes that were chosen, in that order, then the others, then the new nodes.
    pub(super) entries: Vec<ListEntry>,
    /// For each run, how many requests were not placed.
    pub(super) unplaced: Vec<u64>,
    pub(super) assignments: Vec<Assignment>,
}

/// A number of requests of one demand that are placed on one node. A demand is one entry of the input, such as a
/// placement group.
#[derive(Debug)]
pub(super) struct Assignment {
    pub(super) node_id: StableNodeId,
    pub(super) demand: Demand,
    pub(super) count: u64,
}

/// Places the runs on existing nodes, and the rest on new nodes. The context gains nodes and states, but its node list
/// does not change.
///
/// # Errors
///
/// Returns the entries of the input on which Ray would raise an exception in its first failing round, in the order of
/// the node list.
pub(super) fn try_schedule(
    ctx: &mut ScheduleContext<'_, '_>,
    runs: &[RequestRun],
    source: RequestSource,
) -> Result<Schedule, Vec<Fault>> {
    let mut scheduler = Scheduler::new(ctx, runs, source);
    scheduler.schedule_on_existing_nodes()?;
    scheduler.schedule_on_new_nodes()?;
    Ok(Schedule {
        entries: scheduler.entries,
        unplaced: scheduler.fitter.pending,
        assignments: scheduler.assignments,
    })
}

/// The state of one call of [`try_schedule`].
struct Scheduler<'c, 'i, 'a, 'r> {
    ctx: &'c mut ScheduleContext<'i, 'a>,
    source: RequestSource,
    /// Counts the pending requests of each run, and computes the load and the score of one node.
    fitter: NodeFitter<'r>,
    /// The number of pending requests over all runs.
    total_pending: u64,

    groups: Vec<NodeGroup>,
    /// The groups with a load, the best on top. Entries that are out of date stay until they are popped.
    queue: BinaryHeap<QueueEntry>,
    /// For each run, the groups whose load has requests of it, with the largest count on top.
    claims_by_run: Vec<BinaryHeap<Claim>>,
    /// The groups that must be evaluated before the next choice.
    stale_groups: Vec<u32>,

    /// The new node list, as far as it is known.
    entries: Vec<ListEntry>,
    assignments: Vec<Assignment>,
    /// For each run, how far its requests have been assigned to their demands.
    cursors: Vec<RunCursor>,
}

/// Equivalent nodes, represented by the first of them that has not been chosen yet.
struct NodeGroup {
    /// The position of the representative in the node list, which breaks ties.
    position: u32,
    /// The state of the representative.
    state: StateId,
    /// The requests that the representative would receive.
    load: Load,
    /// `None` if the load is empty.
    score: Option<Score>,
    /// The representative's state id after receiving the load. It is computed when it is first needed.
    state_after_load: Option<StateId>,
    /// Incremented on every evaluation. Queue entries and claims with another version are out of date.
    version: u32,
    /// Whether `load` and `score` must be computed again. If so, the group is listed in `stale_groups`.
    is_stale: bool,
}

/// An entry of the priority queue. The best score wins, and among equal scores the first in the node list.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct QueueEntry {
    score: Score,
    position: Reverse<u32>,
    group: u32,
    version: u32,
}

/// The number of requests of one run in the load of a group. When fewer than that are pending, the group's load is no
/// longer available, and the group must be evaluated again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    count: u64,
    group: u32,
    version: u32,
}

/// A position within [`RequestRun::demands`].
#[derive(Clone, Copy, Default)]
struct RunCursor {
    /// The index of the demand that receives the next node.
    demand: usize,
    /// How many requests of that demand are placed already.
    placed: u64,
}

/// What the groups stand for in the current phase. It is needed to name the instance or node type on which Ray would
/// raise an exception.
#[derive(Clone, Copy)]
enum Phase<'p> {
    /// A group's position is an index into these entries.
    ExistingNodes(&'p [ListEntry]),
    /// A group's index is also one into these node types.
    NewNodes(&'p [TypeIndex]),
}

impl<'c, 'i, 'a, 'r> Scheduler<'c, 'i, 'a, 'r> {
    fn new(ctx: &'c mut ScheduleContext<'i, 'a>, runs: &'r [RequestRun], source: RequestSource) -> Self {
        let fitter = NodeFitter::new(runs, &ctx.catalog, source, ctx.input.conserve_gpu_nodes);
        Self {
            ctx,
            source,
            fitter,
            total_pending: runs.iter().map(|run| run.count).sum(),
            groups: Vec::new(),
            queue: BinaryHeap::new(),
            claims_by_run: Vec::new(),
            stale_groups: Vec::new(),
            entries: Vec::new(),
            assignments: Vec::new(),
            cursors: alloc::vec![RunCursor::default(); runs.len()],
        }
    }

    /// Fills the nodes of the context's list, the best score first, and builds the new node list from them.
    fn schedule_on_existing_nodes(&mut self) -> Result<(), Vec<Fault>> {
        let (candidates, exhausted) = self.split_off_exhausted();
        let next_in_group = self.group_equivalent_nodes(&candidates);

        let mut is_chosen = alloc::vec![false; candidates.len()];
        while let Some(best) = self.pop_best(Phase::ExistingNodes(&candidates))? {
            let position = best.position.0 as usize;
            let entry = candidates[position];
            is_chosen[position] = true;
            let new_state = self.commit_load(best.group, entry.id);
            let node = self.ctx.node(entry).clone();
            self.push_node(entry.id, node, new_state);

            // The next equivalent node, if there is one, now represents the group.
            match next_in_group[position] {
                NO_POSITION => self.remove_group(best.group),
                next => {
                    let state = self.ctx.node(candidates[next as usize]).state_id(self.source);
                    self.advance_group(best.group, next, state);
                }
            }
        }

        for (&entry, is_chosen) in candidates.iter().zip(is_chosen) {
            if !is_chosen {
                self.entries.push(entry);
            }
        }
        self.entries.extend(exhausted);
        Ok(())
    }

    /// Splits the node list into the candidates, and the *exhausted* nodes: running nodes on which no request fits.
    /// These end up behind the candidates in the new list. If no request is pending, all nodes are candidates.
    fn split_off_exhausted(&self) -> (Vec<ListEntry>, Vec<ListEntry>) {
        if self.total_pending == 0 {
            return (self.ctx.entries.clone(), Vec::new());
        }

        // Equal nodes share a state, so test each state only once.
        let states = &self.ctx.state_table;
        let mut is_exhausted_by_state = alloc::vec![None; states.state_count()];
        let mut candidates = Vec::new();
        let mut exhausted = Vec::new();
        for &entry in &self.ctx.entries {
            let state = self.ctx.node(entry).state_id(self.source);
            let is_exhausted = *is_exhausted_by_state[state.index()].get_or_insert_with(|| {
                states.is_running(state) && !self.fitter.any_request_fits(states.resolve(state).free)
            });
            if is_exhausted {
                exhausted.push(entry);
            } else {
                candidates.push(entry);
            }
        }
        (candidates, exhausted)
    }

    /// Creates one group for each set of equivalent candidates. Returns, for each position, the next position in the
    /// same group, or [`NO_POSITION`]. For example, the candidates A, B, A give `[2, NO_POSITION, NO_POSITION]`.
    fn group_equivalent_nodes(&mut self, candidates: &[ListEntry]) -> Vec<u32> {
        self.reset_groups();
        let mut next_in_group = alloc::vec![NO_POSITION; candidates.len()];
        let mut last_by_equivalence = alloc::vec![NO_POSITION; self.ctx.state_table.equivalence_count()];
        for (position, &entry) in candidates.iter().enumerate() {
            let state = self.ctx.node(entry).state_id(self.source);
            let last = &mut last_by_equivalence[self.ctx.state_table.equivalence_id(state)];
            match *last {
                NO_POSITION => self.add_group(position as u32, state),
                previous => next_in_group[previous as usize] = position as u32,
            }
            *last = position as u32;
        }
        next_in_group
    }

    /// Adds nodes for the remaining requests, the type with the best score first, as far as the maximums allow.
    fn schedule_on_new_nodes(&mut self) -> Result<(), Vec<Fault>> {
        let max_nodes = self.ctx.input.max_nodes;
        let mut allowed = self.ctx.launches_allowed_by_type();
        let mut node_types = self.ctx.usable_types();
        node_types.retain(|&node_type| allowed[node_type as usize] > 0);

        // Each node type is one group.
        self.reset_groups();
        for (position, &node_type) in node_types.iter().enumerate() {
            let state = self.ctx.node_to_launch(node_type).state_id(self.source);
            self.add_group(position as u32, state);
        }

        let mut next_position = node_types.len() as u32;
        while max_nodes.is_none_or(|max| (self.entries.len() as u64) < max) {
            let Some(best) = self.pop_best(Phase::NewNodes(&node_types))? else { break };
            let node_type = node_types[best.group as usize];
            let node_id = self.ctx.next_new_node_id(node_type);
            let new_state = self.commit_load(best.group, node_id);
            let node = self.ctx.node_to_launch(node_type);
            let empty_state = node.state_id(self.source);
            self.push_node(node_id, node, new_state);

            // Ray appends the type's next node to its list, so types with equal scores are launched in turns.
            allowed[node_type as usize] -= 1;
            if allowed[node_type as usize] == 0 {
                self.remove_group(best.group);
            } else {
                self.advance_group(best.group, next_position, empty_state);
            }
            next_position += 1;
        }
        Ok(())
    }

    fn reset_groups(&mut self) {
        self.groups.clear();
        self.queue.clear();
        self.stale_groups.clear();
        self.claims_by_run.clear();
        self.claims_by_run.resize_with(self.fitter.runs.len(), BinaryHeap::new);
    }

    /// Adds a group that has not been evaluated yet.
    fn add_group(&mut self, position: u32, state: StateId) {
        self.stale_groups.push(self.groups.len() as u32);
        self.groups.push(NodeGroup {
            position,
            state,
            load: Vec::new(),
            score: None,
            state_after_load: None,
            version: 0,
            is_stale: true,
        });
    }

    /// Evaluates the stale groups, and takes the group with the best score from the queue. `None` if nothing more can
    /// be placed.
    fn pop_best(&mut self, phase: Phase<'_>) -> Result<Option<QueueEntry>, Vec<Fault>> {
        if self.total_pending == 0 {
            return Ok(None);
        }
        self.evaluate_stale_groups(phase)?;
        while let Some(entry) = self.queue.pop() {
            if self.groups[entry.group as usize].version == entry.version {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Computes the load and the score of every stale group, and queues the group again.
    fn evaluate_stale_groups(&mut self, phase: Phase<'_>) -> Result<(), Vec<Fault>> {
        let mut errors = Vec::new();
        for index in core::mem::take(&mut self.stale_groups) {
            let group = &mut self.groups[index as usize];
            // The group may have been removed after it became stale.
            if !group.is_stale {
                continue;
            }
            group.is_stale = false;
            group.version += 1;
            group.state_after_load = None;

            let state = self.ctx.state_table.resolve(group.state);
            match self.fitter.evaluate(&mut self.ctx.catalog, state, &mut group.load) {
                Ok(score) => {
                    group.score = score;
                    for &(run, count) in &group.load {
                        self.claims_by_run[run as usize].push(Claim {
                            count,
                            group: index,
                            version: group.version,
                        });
                    }
                    self.enqueue(index);
                }
                Err(error) => errors.push((index, error)),
            }
        }

        if errors.is_empty() {
            return Ok(());
        }
        errors.sort_unstable_by_key(|&(group, _)| self.groups[group as usize].position);
        Err(errors.into_iter().map(|(group, error)| self.to_fault(phase, group, error)).collect())
    }

    /// Places the group's load on the node with this id, and returns the node's new state id.
    fn commit_load(&mut self, group: u32, node_id: StableNodeId) -> StateId {
        let new_state = self.state_after_load(group);
        // Move the load out for the loop, which borrows all of `self`. The group's next node may reuse it.
        let load = core::mem::take(&mut self.groups[group as usize].load);
        for &(run, count) in &load {
            self.fitter.mark_placed(run, count);
            self.total_pending -= count;
            self.record_assignments(node_id, run, count);
            self.invalidate_excess_claims(run);
        }
        self.groups[group as usize].load = load;
        self.fitter.drop_finished_runs(&self.ctx.catalog);
        new_state
    }

    /// The state id of the group's representative after it has received its load.
    fn state_after_load(&mut self, index: u32) -> StateId {
        let group = &mut self.groups[index as usize];
        if let Some(state) = group.state_after_load {
            return state;
        }

        // The fitter has evaluated other groups since, so evaluate this one again to get its free amounts and labels.
        let resolved = self.ctx.state_table.resolve(group.state);
        let mut placed_shapes = resolved.placed_shapes.to_vec();
        let result = self.fitter.evaluate(&mut self.ctx.catalog, resolved, &mut group.load);
        assert!(result.is_ok(), "the same state and requests were evaluated without an error before");
        for &(run, _) in &group.load {
            let shape = self.fitter.runs[run as usize].shape;
            if !placed_shapes.contains(&shape) {
                placed_shapes.push(shape);
            }
        }

        // Intern the new state. Only the score class stays the same.
        let mut state = self.ctx.state_table.get(group.state);
        state.labels = self.fitter.labels;
        state.free = self.ctx.state_table.intern_free(&self.fitter.free);
        state.placed_shapes = self.ctx.state_table.intern_shapes(&placed_shapes);
        let id = self.ctx.state_table.intern(state);
        group.state_after_load = Some(id);
        id
    }

    /// Marks the groups as stale whose load has more requests of the run than are still pending.
    fn invalidate_excess_claims(&mut self, run: u32) {
        let pending = self.fitter.pending[run as usize];
        let claims = &mut self.claims_by_run[run as usize];
        while let Some(&claim) = claims.peek()
            && claim.count > pending
        {
            claims.pop();
            let group = &mut self.groups[claim.group as usize];
            if group.version == claim.version && !group.is_stale {
                group.is_stale = true;
                self.stale_groups.push(claim.group);
            }
        }
    }

    /// Records that a node receives the run's next `count` requests, which may belong to several demands.
    fn record_assignments(&mut self, node_id: StableNodeId, run: u32, mut count: u64) {
        let demands = &self.fitter.runs[run as usize].demands;
        let cursor = &mut self.cursors[run as usize];
        while count > 0 && cursor.demand < demands.len() {
            let (demand, demand_count) = demands[cursor.demand];
            let share = count.min(demand_count - cursor.placed);
            self.assignments.push(Assignment { node_id, demand, count: share });
            count -= share;
            cursor.placed += share;
            if cursor.placed == demand_count {
                *cursor = RunCursor { demand: cursor.demand + 1, placed: 0 };
            }
        }
    }

    /// Appends a copy of a node, with a new state, to the new node list. The original is unchanged, because other
    /// entries may share it, and because the caller may discard the schedule.
    fn push_node(&mut self, id: StableNodeId, mut node: SchedulingNode, new_state: StateId) {
        self.ctx.set_state(&mut node, self.source, new_state);
        self.entries.push(ListEntry { id, node: self.ctx.nodes.len() as u32 });
        self.ctx.nodes.push(node);
    }

    /// Removes a group that has no nodes left, by making its queue entries and claims out of date.
    fn remove_group(&mut self, index: u32) {
        let group = &mut self.groups[index as usize];
        group.version += 1;
        group.is_stale = false;
    }

    /// Makes the node at `position` the group's representative. If its state is the same, the score is reused.
    fn advance_group(&mut self, index: u32, position: u32, state: StateId) {
        let group = &mut self.groups[index as usize];
        group.position = position;
        if group.state != state && !group.is_stale {
            group.is_stale = true;
            self.stale_groups.push(index);
        }
        group.state = state;
        if !group.is_stale {
            self.enqueue(index);
        }
    }

    /// Queues a group, unless its load is empty.
    fn enqueue(&mut self, index: u32) {
        let group = &self.groups[index as usize];
        if let Some(score) = group.score {
            self.queue.push(QueueEntry {
                score,
                position: Reverse(group.position),
                group: index,
                version: group.version,
            });
        }
    }

    /// Names the item of the input that is to blame for an error in the evaluation of a group: the demand for a label
    /// conflict, and otherwise the group's instance or node type.
    fn to_fault(&self, phase: Phase<'_>, group: u32, error: FitError) -> Fault {
        if let FitError::LabelConflict { run } = error {
            let (demand, _) = self.fitter.runs[run as usize].demands[self.cursors[run as usize].demand];
            return Fault { item: InputItem::Demand(demand), code: FaultCode::LabelConflict };
        }

        let record = match phase {
            Phase::NewNodes(node_types) => InputItem::NodeType(node_types[group as usize] as usize),
            Phase::ExistingNodes(entries) => {
                let entry = entries[self.groups[group as usize].position as usize];
                match self.ctx.node_ref(entry.id) {
                    NodeRef::Instance(instance) => InputItem::Instance(instance),
                    NodeRef::New(_, node_type) => InputItem::NodeType(node_type),
                }
            }
        };
        Fault { item: record, code: FaultCode::UtilizationOutOfRange }
    }
}
