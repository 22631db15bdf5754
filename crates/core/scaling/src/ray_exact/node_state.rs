//! Interns the scheduling state of nodes for the `ray-exact` policy, which reproduces Ray's own autoscaler. Nodes in
//! equal states get the same [`StateId`], so that the scheduler can score one of them in place of all.
//!
//! Interning has two levels. Each part of a state, such as its free amounts, is interned and becomes a number. The four
//! numbers form a [`NodeState`], which is interned in turn. States never change: placing a request gives a new id.
//!
//! A *shape* is what one request needs from a node: resources and label selectors. A *score class* holds the inputs of
//! a node's score that never change, such as its total resources.

use alloc::vec::Vec;

use super::intern::{KeyInterner, SliceInterner};
use super::score_class::ScoreClass;

/// Identifies a [`NodeState`] in the [`NodeStateTable`]. Ids count up from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StateId(u32);

impl StateId {
    /// The position of this state in a list with one entry for each state.
    pub(super) const fn index(self) -> usize {
        self.0 as usize
    }
}

/// Everything that decides which requests a node can receive, and how it scores. Each field is the id of an interned
/// value, which [`NodeStateTable::resolve`] looks up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct NodeState {
    /// The node's [`ScoreClass`].
    pub(super) class: u32,
    /// The node's label set in the [`LabelTable`](super::labels::LabelTable).
    pub(super) labels: u32,
    /// The node's free amounts.
    pub(super) free: u32,
    /// The list of the distinct shapes that this decision has placed on the node, in order. The score depends on which
    /// resources and selectors they name.
    pub(super) placed_shapes: u32,
}

/// The id of the empty list of placed shapes.
pub(super) const NO_PLACED_SHAPES: u32 = 0;

/// Replaces the id of the placed shapes in an equivalence key that ignores them. No real list has this id.
const ANY_SHAPES: u32 = u32::MAX;

/// A [`NodeState`] with its ids resolved, apart from that of the labels.
#[derive(Debug, Clone, Copy)]
pub(super) struct ResolvedState<'t> {
    pub(super) class: &'t ScoreClass,
    pub(super) labels: u32,
    /// The free amounts by resource id, as the bits of `f64` values.
    pub(super) free: &'t [u64],
    pub(super) placed_shapes: &'t [u32],
}

/// All node states of a decision, and the values that they refer to.
#[derive(Debug)]
pub(super) struct NodeStateTable {
    /// The score classes, by class id.
    classes: Vec<ScoreClass>,
    /// By class id, whether the class is one of running nodes.
    is_running_class: Vec<bool>,
    /// The keys that [`write_class_key`](super::score_class::write_class_key) has made for running nodes. Nodes with
    /// equal keys share a score class.
    running_class_keys: SliceInterner<u64>,
    /// The class id for each id of `running_class_keys`.
    running_class_by_key: Vec<u32>,

    /// The values behind [`NodeState::free`], as the bits of `f64` amounts by resource id.
    free_amounts: SliceInterner<u64>,
    /// The values behind [`NodeState::placed_shapes`].
    shape_lists: SliceInterner<u32>,

    /// The states, by state id.
    states: Vec<NodeState>,
    /// The reverse of `states`.
    state_ids: KeyInterner<NodeState>,
    /// The [equivalence id](Self::equivalence_id) of each state.
    equivalence_by_state: Vec<u32>,
    /// Assigns the equivalence ids. Its keys are states, with [`ANY_SHAPES`] for nodes that are not running.
    equivalence_ids: KeyInterner<NodeState>,
}

impl NodeStateTable {
    pub(super) fn new() -> Self {
        // The empty list is interned first, so that its id is `NO_PLACED_SHAPES`.
        let mut shape_lists = SliceInterner::new();
        shape_lists.intern(&[]);
        Self {
            classes: Vec::new(),
            is_running_class: Vec::new(),
            running_class_keys: SliceInterner::new(),
            running_class_by_key: Vec::new(),
            free_amounts: SliceInterner::new(),
            shape_lists,
            states: Vec::new(),
            state_ids: KeyInterner::new(),
            equivalence_by_state: Vec::new(),
            equivalence_ids: KeyInterner::new(),
        }
    }

    /// Adds a score class without looking for an equal one, and returns its id.
    pub(super) fn add_class(&mut self, class: ScoreClass, is_running: bool) -> u32 {
        self.classes.push(class);
        self.is_running_class.push(is_running);
        self.classes.len() as u32 - 1
    }

    /// Returns the class id of running nodes with this key. `build_class` is called only if the key is new.
    pub(super) fn intern_running_class(
        &mut self,
        key: &[u64],
        build_class: impl FnOnce() -> ScoreClass,
    ) -> u32 {
        let key_id = self.running_class_keys.intern(key) as usize;
        // Ids count up, so a new key has the first id that has no class yet.
        let is_new_key = key_id == self.running_class_by_key.len();
        if is_new_key {
            let is_running = true;
            let class = self.add_class(build_class(), is_running);
            self.running_class_by_key.push(class);
        }
        self.running_class_by_key[key_id]
    }

    /// Interns free amounts by resource id, and returns the id for [`NodeState::free`].
    pub(super) fn intern_free(&mut self, free: &[f64]) -> u32 {
        // `f64` is not `Ord`, so the amounts are stored as bits. Adding 0.0 turns -0.0 into 0.0, so that equal amounts
        // have equal bits.
        let bits: Vec<u64> = free.iter().map(|amount| (amount + 0.0).to_bits()).collect();
        self.free_amounts.intern(&bits)
    }

    /// Interns a list of shape ids, and returns the id for [`NodeState::placed_shapes`].
    pub(super) fn intern_shapes(&mut self, shapes: &[u32]) -> u32 {
        self.shape_lists.intern(shapes)
    }

    /// Returns the id of a state, and adds the state if it is new.
    pub(super) fn intern(&mut self, state: NodeState) -> StateId {
        let id = StateId(self.state_ids.intern(state));
        let is_new = id.index() == self.states.len();
        if is_new {
            // Nodes that are not running are equivalent whatever their placed shapes, so those are masked out.
            let placed_shapes =
                if self.is_running_class[state.class as usize] { state.placed_shapes } else { ANY_SHAPES };
            self.states.push(state);
            self.equivalence_by_state.push(self.equivalence_ids.intern(NodeState { placed_shapes, ..state }));
        }
        id
    }

    pub(super) fn get(&self, id: StateId) -> NodeState {
        self.states[id.index()]
    }

    /// Looks up the values behind the ids of a state.
    pub(super) fn resolve(&self, id: StateId) -> ResolvedState<'_> {
        let state = self.get(id);
        ResolvedState {
            class: &self.classes[state.class as usize],
            labels: state.labels,
            free: self.free_amounts.resolve(state.free),
            placed_shapes: self.shape_lists.resolve(state.placed_shapes),
        }
    }

    /// Whether the state is that of a running node, and not of a pending or new one.
    pub(super) fn is_running(&self, id: StateId) -> bool {
        self.is_running_class[self.get(id).class as usize]
    }

    /// A number that is equal for the states that Ray treats as equivalent. Of the nodes with the same number, the
    /// scheduler scores only the first in the node list.
    ///
    /// Running nodes are equivalent only if their states are equal. For other nodes, Ray ignores which shapes were
    /// placed on them. For example, a pending node with one request for 2 CPUs is equivalent to another of its type
    /// with two requests for 1 CPU.
    pub(super) fn equivalence_id(&self, id: StateId) -> usize {
        self.equivalence_by_state[id.index()] as usize
    }

    pub(super) fn state_count(&self) -> usize {
        self.states.len()
    }

    /// The number of distinct equivalence ids.
    pub(super) fn equivalence_count(&self) -> usize {
        self.equivalence_ids.len()
    }
}
