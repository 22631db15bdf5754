//! The nodes on which the `ray-exact` policy places requests. That policy reproduces the decisions of Ray's autoscaler
//! v2, and this file corresponds to Ray's `ScheduleContext`.
//!
//! The nodes form a list whose order breaks ties. Each [`ListEntry`] points to a [`SchedulingNode`], and entries may
//! share one. That reproduces a quirk of Ray, which creates the nodes for `min_workers` by repeating one Python object.
//! A change to one of them affects all, until the node receives demand and is copied.
//!
//! The scheduler fills the node with the best [`Score`](super::score::Score) first. To avoid scoring equal nodes one by
//! one, a node does not store its resources. It stores the id of an interned [`NodeState`], which has four parts:
//!
//! - the *score class*: the inputs of the score that never change, such as the node's total resources;
//! - the node's labels;
//! - its free amounts of the resources that some request names;
//! - the *placed shapes*: the distinct requests (resources and selectors) that this decision has put on the node.
//!
//! For example, 1,000 empty nodes of one type have the same [`StateId`], and are scored once. A node that receives a
//! request gets another id, and the other 999 keep theirs.
//!
//! Ray calls a node that is still starting *pending*. A node type or an instance is *excluded* from the decision if Ray
//! would raise an exception on it.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::catalog::Catalog;
use super::decision::{InputItem, NodeRef, Placed, TerminationCause};
use super::input::{Amounts, Input, Instance, InstanceStatus, Node, NodeKind, NodeType};
use super::node_state::{NO_PLACED_SHAPES, NodeState, NodeStateTable, StateId};
use super::score::OrderedFloat;
use super::score_class::{self, NodeResource, ScoreClass};
use super::validate::ExcludedItems;

/// The index of a node type. The configured types come first, followed by those that only instances still name.
pub(super) type TypeIndex = u32;

/// Identifies a node within one decision, and stays the same when the node is copied. The input's instances come first,
/// then the new nodes: with 3 instances, ids 0 to 2 are those instances, and 3 is the first new node.
pub(super) type StableNodeId = u32;

/// Where requests come from. A node has one state for each source, so the sources do not compete for its resources.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestSource {
    /// Tasks, actors and placement groups, which use a node's available resources.
    Demand,
    /// The cluster resource constraint (`request_resources`), which uses a node's total resources.
    Constraint,
}

/// An entry of the node list.
#[derive(Debug, Clone, Copy)]
pub(super) struct ListEntry {
    pub(super) id: StableNodeId,
    /// An index into [`ScheduleContext::nodes`].
    pub(super) node: u32,
}

/// An existing or planned node during scheduling.
#[derive(Debug, Clone)]
pub(super) struct SchedulingNode {
    pub(super) node_type: TypeIndex,
    /// An index into [`Input::instances`]. `None` for a node that the decision launches.
    pub(super) instance: Option<u32>,
    /// The status of the node's instance. `None` for a node that the decision launches.
    pub(super) instance_status: Option<InstanceStatus>,
    pub(super) is_head: bool,
    pub(super) idle_ms: i64,
    pub(super) status: NodeStatus,
    /// The node's current state for each [`RequestSource`], in the order of that enum.
    state_ids: [StateId; 2],
}

impl SchedulingNode {
    pub(super) fn is_to_terminate(&self) -> bool {
        matches!(self.status, NodeStatus::ToTerminate(_))
    }

    /// The id of the [`NodeState`] on which requests from this source are placed.
    pub(super) fn state_id(&self, source: RequestSource) -> StateId {
        self.state_ids[source as usize]
    }
}

/// What the decision does with a node. This is Ray's `SchedulingNodeStatus`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum NodeStatus {
    ToLaunch,
    /// The node exists or is pending, and is kept.
    Schedulable,
    ToTerminate(TerminationCause),
}

/// The state of one scheduling pass. If a pass reaches an item of the input on which Ray would raise an exception, the
/// pass starts again with a new context that excludes the item.
#[derive(Debug)]
pub(super) struct ScheduleContext<'i, 'a> {
    pub(super) input: &'i Input<'a>,
    /// The ids of the resource names, labels and shapes that occur in requests.
    pub(super) catalog: Catalog<'a>,
    /// The node list, in Ray's order.
    pub(super) entries: Vec<ListEntry>,
    /// Every node that was created, including those that no entry points to any more.
    pub(super) nodes: Vec<SchedulingNode>,
    /// Resolves each [`StateId`], and interns new states.
    pub(super) state_table: NodeStateTable,
    /// The placements that have been accepted so far.
    pub(super) placed: Vec<Placed>,

    /// The number of node types, including those that only instances name.
    pub(super) type_count: usize,
    /// For each configured node type, whether it is usable, that is, not excluded.
    is_type_usable: Vec<bool>,
    /// For each node type, its [rank](type_ranks), which decides between nodes whose scores are otherwise equal.
    type_ranks: Vec<u32>,
    /// The node type of each new node that has been given an id.
    new_node_types: Vec<TypeIndex>,
    /// The state of an empty node, cached by node type and by whether the node is the head.
    empty_states: BTreeMap<(TypeIndex, bool), StateId>,

    /// The resources of the node that [`Self::running_states`] is reading. Reused to avoid an allocation per node.
    resources_buffer: Vec<NodeResource<'a>>,
    /// The key by which that node's score class is looked up. Also reused.
    class_key_buffer: Vec<u64>,
}

impl<'i, 'a> ScheduleContext<'i, 'a> {
    pub(super) fn new(input: &'i Input<'a>, catalog: Catalog<'a>, excluded: &ExcludedItems) -> Self {
        // Number the configured node types first, then those that only instances name.
        let mut types_by_name: BTreeMap<&'a str, u32> = BTreeMap::new();
        for (index, node_type) in input.node_types.iter().enumerate() {
            types_by_name.insert(node_type.name, index as u32);
        }
        let mut type_count = input.node_types.len() as u32;
        let mut instance_types = Vec::with_capacity(input.instances.len());
        for instance in &input.instances {
            let node_type = *types_by_name.entry(instance.node_type).or_insert(type_count);
            if node_type == type_count {
                type_count += 1;
            }
            instance_types.push(node_type);
        }

        let mut ctx = Self {
            input,
            catalog,
            entries: Vec::new(),
            nodes: Vec::new(),
            state_table: NodeStateTable::new(),
            placed: Vec::new(),
            type_count: type_count as usize,
            is_type_usable: (0..input.node_types.len())
                .map(|index| !excluded.contains(InputItem::NodeType(index)))
                .collect(),
            type_ranks: Vec::new(),
            new_node_types: Vec::new(),
            empty_states: BTreeMap::new(),
            resources_buffer: Vec::new(),
            class_key_buffer: Vec::new(),
        };
        ctx.type_ranks = type_ranks(&ctx, &types_by_name);
        for (index, instance) in input.instances.iter().enumerate() {
            if !excluded.contains(InputItem::Instance(index)) {
                ctx.add_instance(index as u32, instance, instance_types[index]);
            }
        }
        ctx
    }

    pub(super) fn node(&self, entry: ListEntry) -> &SchedulingNode {
        &self.nodes[entry.node as usize]
    }

    /// The configuration of a node type. `None` if the type is not configured, or is excluded.
    pub(super) fn type_config(&self, node_type: TypeIndex) -> Option<&'i NodeType<'a>> {
        let index = node_type as usize;
        (self.is_type_usable.get(index) == Some(&true)).then(|| &self.input.node_types[index])
    }

    /// The configured node types that are not excluded.
    pub(super) fn usable_types(&self) -> Vec<TypeIndex> {
        (0..self.is_type_usable.len() as u32).filter(|&index| self.is_type_usable[index as usize]).collect()
    }

    /// Appends an instance to the node list. Like Ray's scheduler, this skips an instance whose status is `Other`, a
    /// running one that the GCS does not report, and a pending one of an unknown type that is not to be terminated.
    fn add_instance(&mut self, index: u32, instance: &'i Instance<'a>, node_type: TypeIndex) {
        if instance.status == InstanceStatus::Other {
            return;
        }

        let mut is_head = instance.kind == NodeKind::Head;
        let mut idle_ms = 0;
        let mut status = NodeStatus::Schedulable;
        let state_ids = if instance.status == InstanceStatus::Running {
            let Some(node) = &instance.node else { return };
            idle_ms = node.idle_ms;
            self.running_states(node_type, node)
        } else {
            // A pending instance whose type is no longer configured is terminated as outdated. If the check for
            // outdated nodes is disabled, it is ignored instead.
            if self.type_config(node_type).is_none() {
                if self.input.disable_launch_config_check {
                    return;
                }
                is_head = false;
                status = NodeStatus::ToTerminate(TerminationCause::Outdated);
            }
            // A pending instance counts as an empty node of its type, for both request sources.
            [self.empty_state(node_type, is_head); 2]
        };

        self.entries.push(ListEntry { id: index, node: self.nodes.len() as u32 });
        self.nodes.push(SchedulingNode {
            node_type,
            instance: Some(index),
            instance_status: Some(instance.status),
            is_head,
            idle_ms,
            status,
            state_ids,
        });
    }

    /// Creates an empty node to launch, without adding it to the context.
    pub(super) fn node_to_launch(&mut self, node_type: TypeIndex) -> SchedulingNode {
        let is_head = false;
        SchedulingNode {
            node_type,
            instance: None,
            instance_status: None,
            is_head,
            idle_ms: 0,
            status: NodeStatus::ToLaunch,
            state_ids: [self.empty_state(node_type, is_head); 2],
        }
    }

    /// Allocates the id of a new node.
    pub(super) fn next_new_node_id(&mut self, node_type: TypeIndex) -> StableNodeId {
        self.new_node_types.push(node_type);
        (self.input.instances.len() + self.new_node_types.len() - 1) as StableNodeId
    }

    /// Converts a node's id to the form that a decision reports.
    pub(super) fn node_ref(&self, id: StableNodeId) -> NodeRef {
        match (id as usize).checked_sub(self.input.instances.len()) {
            None => NodeRef::Instance(id as usize),
            Some(number) => NodeRef::New(number, self.new_node_types[number] as usize),
        }
    }

    /// The state of a pending or new node of a type. A type that is not configured has no resources or labels.
    fn empty_state(&mut self, node_type: TypeIndex, is_head: bool) -> StateId {
        if let Some(&state_id) = self.empty_states.get(&(node_type, is_head)) {
            return state_id;
        }
        let no_config = NodeType::default();
        let config = self.type_config(node_type).unwrap_or(&no_config);
        let total = &config.resources;
        // Nothing runs on the node yet.
        let available = total;

        // Unlike running nodes, empty nodes of different types never share a score class, even with equal resources:
        // Ray never treats them as equal. The resources stay in the order of the configuration, in which Ray sums
        // them up.
        let mut resources = Vec::new();
        score_class::list_resources(&self.catalog, total, available, &mut resources);
        let class = ScoreClass::new(&self.catalog, &resources, self.type_ranks[node_type as usize]);
        let is_running = false;
        let class = self.state_table.add_class(class, is_running);

        let labels = self.catalog.labels.intern_node_labels(config.labels.iter());
        let free = self.intern_free(available);
        let state_id =
            self.state_table.intern(NodeState { class, labels, free, placed_shapes: NO_PLACED_SHAPES });
        self.empty_states.insert((node_type, is_head), state_id);
        state_id
    }

    /// The states of a running node before anything is placed on it, one for each [`RequestSource`].
    fn running_states(&mut self, node_type: TypeIndex, node: &Node<'a>) -> [StateId; 2] {
        // Pair each total amount with its available amount. The score is a floating-point sum over these resources, so
        // their order affects its rounding. Ray's order differs between processes, so use the alphabetical one.
        let resources = &mut self.resources_buffer;
        score_class::list_resources(&self.catalog, &node.total, &node.available, resources);
        resources.sort_unstable_by_key(|resource| resource.name);

        // Running nodes share a score class if it makes no difference to their scores. The key encodes all that the
        // class depends on: the type's rank, the totals of requested resources, and the utilization of the others. So a
        // class is built only for the first node with each key.
        let type_rank = self.type_ranks[node_type as usize];
        score_class::write_class_key(resources, type_rank, &mut self.class_key_buffer);
        let build_class = || ScoreClass::new(&self.catalog, resources, type_rank);
        let class = self.state_table.intern_running_class(&self.class_key_buffer, build_class);

        // The dynamic labels, which mark the placement groups on the node, come last so that they take precedence.
        let labels = self.catalog.labels.intern_node_labels(node.labels.iter().chain(&node.dynamic_labels));

        // The two states differ only in what is free. `request_resources` ignores the work that runs on the node.
        let placed_shapes = NO_PLACED_SHAPES;
        let free = self.intern_free(&node.available);
        let for_demand = self.state_table.intern(NodeState { class, labels, free, placed_shapes });
        let free = self.intern_free(&node.total);
        let for_constraint = self.state_table.intern(NodeState { class, labels, free, placed_shapes });
        [for_demand, for_constraint]
    }

    /// Interns free amounts, and returns the id for [`NodeState::free`]. Resources that no request names are dropped,
    /// so that nodes which differ only in those get the same id.
    fn intern_free(&mut self, amounts: &Amounts<'_>) -> u32 {
        // A resource that the node does not list is 0, except for Ray's implicit resources, of which every node has 1.
        let mut free = self.catalog.amounts_if_unlisted.clone();
        for &(name, amount) in amounts {
            if let Some(resource) = self.catalog.resource_id(name) {
                free[resource as usize] = amount;
            }
        }
        self.state_table.intern_free(&free)
    }

    /// Replaces the node's state for one source. Placing a STRICT_SPREAD bundle adds a label, and a node has only one
    /// set of labels, so the state for the other source gets the new labels too.
    pub(super) fn set_state(&mut self, node: &mut SchedulingNode, source: RequestSource, new_state: StateId) {
        let labels = self.state_table.get(new_state).labels;
        for (index, state_id) in node.state_ids.iter_mut().enumerate() {
            if index == source as usize {
                *state_id = new_state;
            } else if self.state_table.get(*state_id).labels != labels {
                *state_id = self.state_table.intern(NodeState { labels, ..self.state_table.get(*state_id) });
            }
        }
    }

    /// For each node type, how many more nodes it may have. As in Ray, nodes that are to be terminated still count.
    pub(super) fn launches_allowed_by_type(&self) -> Vec<u64> {
        let mut allowed = alloc::vec![0; self.type_count];
        for node_type in self.usable_types() {
            allowed[node_type as usize] = self.input.max_nodes_of(&self.input.node_types[node_type as usize]);
        }
        for &entry in &self.entries {
            let count = &mut allowed[self.node(entry).node_type as usize];
            *count = count.saturating_sub(1);
        }
        allowed
    }

    /// For each node type, the number of nodes that are not to be terminated.
    pub(super) fn node_counts_by_type(&self) -> Vec<u64> {
        let mut counts = alloc::vec![0; self.type_count];
        for &entry in &self.entries {
            let node = self.node(entry);
            if !node.is_to_terminate() {
                counts[node.node_type as usize] += 1;
            }
        }
        counts
    }

    /// Whether this decision has placed any request on the node.
    pub(super) fn has_placed_requests(&self, node: &SchedulingNode) -> bool {
        node.state_ids
            .iter()
            .any(|&state_id| self.state_table.get(state_id).placed_shapes != NO_PLACED_SHAPES)
    }
}

/// Ranks the node types by recoverable availability, then priority, then availability. The worst has rank 0, and equal
/// types have equal ranks.
///
/// Both availabilities are Ray's scores from 0 to 1 for how likely a launch is to succeed, and drop when one times out.
/// The recoverable one returns to 1 after a while, so that `priority` decides again. The other stays below 1.
fn type_ranks(ctx: &ScheduleContext<'_, '_>, types_by_name: &BTreeMap<&str, TypeIndex>) -> Vec<u32> {
    // The last entry for a name wins, and the default is 1. Adding 0.0 turns -0.0 into 0.0: Python treats the two as
    // equal, but `OrderedFloat` would not.
    let availability = |scores: &[(&str, f64)], name: &str| {
        OrderedFloat(scores.iter().rfind(|&&(other, _)| other == name).map_or(1.0, |&(_, score)| score + 0.0))
    };

    let mut keys = alloc::vec![(OrderedFloat(1.0), 0, OrderedFloat(1.0)); ctx.type_count];
    for (&name, &node_type) in types_by_name {
        keys[node_type as usize] = (
            availability(&ctx.input.recoverable_availabilities, name),
            ctx.type_config(node_type).map_or(0, |config| config.priority),
            availability(&ctx.input.availabilities, name),
        );
    }

    // A type's rank is the number of distinct keys below its own.
    let mut distinct = keys.clone();
    distinct.sort_unstable();
    distinct.dedup();
    keys.iter().map(|key| distinct.partition_point(|other| other < key) as u32).collect()
}
