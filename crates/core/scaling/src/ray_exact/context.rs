//! The nodes that the `ray-exact` policy schedules on, in a list whose order breaks ties. This corresponds to Ray's
//! `ScheduleContext`.
//!
//! Each entry of the list points to a [`SchedulingNode`], and entries may share one. That reproduces a quirk of Ray,
//! which creates the nodes for `min_workers` by repeating one Python object. A change to one of them affects all, until
//! the node receives demand and is copied.
//!
//! Ray calls a node that is still starting *pending*. A node type or an instance is *excluded* if Ray would raise an
//! exception on it (a fault).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::catalog::Catalog;
use super::decision::{NodeRef, Placed, Record, TerminationCause};
use super::input::{Amounts, Input, Instance, InstanceStatus, Node, NodeKind, NodeType};
use super::node_state::{NO_SHAPES, NodeState, NodeStateTable};
use super::score::OrderedFloat;
use super::score_class::{self, NodeResource, ScoreClass};
use super::validate::ExcludedRecords;

/// Where requests come from. Each source has its own account of what is free on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RequestSource {
    /// Tasks, actors and placement groups, which use a node's available resources.
    Demand,
    /// The cluster resource constraint (`request_resources`), which uses a node's total resources.
    Constraint,
}

/// An entry of the node list.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry {
    /// An id that stays the same when the node is copied. It is the index of the instance, or for a new node a number
    /// beyond those indices.
    pub(super) id: u32,
    /// An index into [`ScheduleContext::nodes`].
    pub(super) node: u32,
}

/// An existing or planned node during scheduling.
#[derive(Debug, Clone)]
pub(super) struct SchedulingNode {
    /// The index of the node's type. Types that are no longer configured are numbered after the configured ones.
    pub(super) node_type: u32,
    /// The index of the node's instance. `None` for a node that the decision launches.
    pub(super) instance: Option<u32>,
    /// The status of the node's instance. `None` for a node that the decision launches.
    pub(super) instance_status: Option<InstanceStatus>,
    pub(super) is_head: bool,
    pub(super) idle_ms: i64,
    pub(super) status: NodeStatus,
    /// For each [`RequestSource`], the id of the node's [`NodeState`].
    states: [u32; 2],
}

impl SchedulingNode {
    pub(super) fn is_to_terminate(&self) -> bool {
        matches!(self.status, NodeStatus::ToTerminate(_))
    }

    /// The id of the [`NodeState`] on which requests from this source are placed.
    pub(super) fn state(&self, source: RequestSource) -> u32 {
        self.states[source as usize]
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

/// The state of one attempt to decide. A new attempt begins after each fault that is found during scheduling.
#[derive(Debug)]
pub(super) struct ScheduleContext<'i, 'a> {
    pub(super) input: &'i Input<'a>,
    pub(super) catalog: Catalog<'a>,
    /// The node list, in Ray's order.
    pub(super) entries: Vec<Entry>,
    /// Every node that was created, including those that no entry points to any more.
    pub(super) nodes: Vec<SchedulingNode>,
    pub(super) states: NodeStateTable,
    /// The placements that have been accepted so far.
    pub(super) placed: Vec<Placed>,

    /// The number of node types, including those that only instances name.
    pub(super) type_count: usize,
    /// For each configured node type, whether it is usable, that is, not excluded because of a fault.
    is_type_usable: Vec<bool>,
    /// For each node type, its [rank](type_ranks).
    type_ranks: Vec<u32>,
    /// The node type of each new node that has been given an id.
    new_node_types: Vec<u32>,
    /// The id of the state of an empty node, cached by node type and by whether the node is the head.
    empty_states: BTreeMap<(u32, bool), u32>,

    /// Buffers that [`Self::running_states`] reuses for every node.
    resources_buffer: Vec<NodeResource<'a>>,
    key_buffer: Vec<u64>,
}

impl<'i, 'a> ScheduleContext<'i, 'a> {
    pub(super) fn new(input: &'i Input<'a>, catalog: Catalog<'a>, excluded: &ExcludedRecords) -> Self {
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
            states: NodeStateTable::new(),
            placed: Vec::new(),
            type_count: type_count as usize,
            is_type_usable: (0..input.node_types.len())
                .map(|index| !excluded.contains(Record::NodeType(index)))
                .collect(),
            type_ranks: Vec::new(),
            new_node_types: Vec::new(),
            empty_states: BTreeMap::new(),
            resources_buffer: Vec::new(),
            key_buffer: Vec::new(),
        };
        ctx.type_ranks = type_ranks(&ctx, &types_by_name);
        for (index, instance) in input.instances.iter().enumerate() {
            if !excluded.contains(Record::Instance(index)) {
                ctx.add_instance(index as u32, instance, instance_types[index]);
            }
        }
        ctx
    }

    pub(super) fn node(&self, entry: Entry) -> &SchedulingNode {
        &self.nodes[entry.node as usize]
    }

    /// The configuration of a node type. `None` if the type is not configured, or is excluded.
    pub(super) fn type_config(&self, node_type: u32) -> Option<&'i NodeType<'a>> {
        let index = node_type as usize;
        (self.is_type_usable.get(index) == Some(&true)).then(|| &self.input.node_types[index])
    }

    /// The configured node types that are not excluded.
    pub(super) fn usable_types(&self) -> Vec<u32> {
        (0..self.is_type_usable.len() as u32).filter(|&index| self.is_type_usable[index as usize]).collect()
    }

    /// Appends an instance to the node list, unless Ray's scheduler ignores it.
    fn add_instance(&mut self, index: u32, instance: &'i Instance<'a>, node_type: u32) {
        let mut is_head = instance.kind == NodeKind::Head;
        let mut idle_ms = 0;
        let mut status = NodeStatus::Schedulable;
        let states = match (instance.status, &instance.node) {
            (InstanceStatus::Other, _) | (InstanceStatus::Running, None) => return,
            (InstanceStatus::Running, Some(node)) => {
                idle_ms = node.idle_ms;
                self.running_states(node_type, node)
            }
            // A pending instance counts as an empty node of its type.
            _ if self.type_config(node_type).is_some() => [self.empty_state(node_type, is_head); 2],
            // If its type is no longer configured, the instance is ignored, or terminated if the check for outdated
            // launch configurations is enabled.
            _ if self.input.disable_launch_config_check => return,
            _ => {
                is_head = false;
                status = NodeStatus::ToTerminate(TerminationCause::Outdated);
                [self.empty_state(node_type, is_head); 2]
            }
        };

        self.entries.push(Entry { id: index, node: self.nodes.len() as u32 });
        self.nodes.push(SchedulingNode {
            node_type,
            instance: Some(index),
            instance_status: Some(instance.status),
            is_head,
            idle_ms,
            status,
            states,
        });
    }

    /// Creates an empty node to launch, without adding it to the context.
    pub(super) fn node_to_launch(&mut self, node_type: u32) -> SchedulingNode {
        let is_head = false;
        SchedulingNode {
            node_type,
            instance: None,
            instance_status: None,
            is_head,
            idle_ms: 0,
            status: NodeStatus::ToLaunch,
            states: [self.empty_state(node_type, is_head); 2],
        }
    }

    /// Allocates the [`Entry::id`] of a new node.
    pub(super) fn next_new_node_id(&mut self, node_type: u32) -> u32 {
        self.new_node_types.push(node_type);
        (self.input.instances.len() + self.new_node_types.len() - 1) as u32
    }

    /// Converts an [`Entry::id`] to the form that a decision reports.
    pub(super) fn node_ref(&self, id: u32) -> NodeRef {
        match (id as usize).checked_sub(self.input.instances.len()) {
            None => NodeRef::Instance(id as usize),
            Some(number) => NodeRef::New(number, self.new_node_types[number] as usize),
        }
    }

    /// The state id of an empty node of a type. A type that is not configured has no resources or labels.
    fn empty_state(&mut self, node_type: u32, is_head: bool) -> u32 {
        if let Some(&state) = self.empty_states.get(&(node_type, is_head)) {
            return state;
        }
        let no_config = NodeType::default();
        let config = self.type_config(node_type).unwrap_or(&no_config);

        // A score class holds the parts of a node's score that never change. Each type gets one of its own, because Ray
        // never treats nodes of two types as equal.
        let mut resources = Vec::new();
        score_class::list_resources(&self.catalog, &config.resources, &config.resources, &mut resources);
        let class = ScoreClass::new(&self.catalog, &resources, self.type_ranks[node_type as usize]);
        let is_running = false;
        let class = self.states.add_class(class, is_running);

        let labels = self.catalog.labels.intern_node_labels(config.labels.iter());
        let free = self.intern_free(&config.resources);
        let state = self.states.intern(NodeState { class, labels, free, placed_shapes: NO_SHAPES });
        self.empty_states.insert((node_type, is_head), state);
        state
    }

    /// The state ids of a running node, for each [`RequestSource`].
    fn running_states(&mut self, node_type: u32, node: &Node<'a>) -> [u32; 2] {
        let rank = self.type_ranks[node_type as usize];
        let resources = &mut self.resources_buffer;
        score_class::list_resources(&self.catalog, &node.total, &node.available, resources);
        resources.sort_unstable_by_key(|resource| resource.name);
        score_class::write_class_key(resources, rank, &mut self.key_buffer);
        let class = self
            .states
            .intern_running_class(&self.key_buffer, || ScoreClass::new(&self.catalog, resources, rank));
        let labels = self.catalog.labels.intern_node_labels(node.labels.iter().chain(&node.dynamic_labels));

        let free = self.intern_free(&node.available);
        let for_demand = self.states.intern(NodeState { class, labels, free, placed_shapes: NO_SHAPES });
        let free = self.intern_free(&node.total);
        let for_constraint = self.states.intern(NodeState { class, labels, free, placed_shapes: NO_SHAPES });
        [for_demand, for_constraint]
    }

    /// Returns the id of these free amounts, reduced to the resources that some request names.
    fn intern_free(&mut self, amounts: &Amounts<'_>) -> u32 {
        let mut free = self.catalog.default_amounts.clone();
        for &(name, amount) in amounts {
            if let Some(resource) = self.catalog.resource_id(name) {
                free[resource as usize] = amount;
            }
        }
        self.states.intern_free(&free)
    }

    /// Replaces the node's state for one source. The other source gets the new labels too, because both share them.
    pub(super) fn set_state(&mut self, node: &mut SchedulingNode, source: RequestSource, new_state: u32) {
        let labels = self.states.get(new_state).labels;
        for (index, state) in node.states.iter_mut().enumerate() {
            if index == source as usize {
                *state = new_state;
            } else if self.states.get(*state).labels != labels {
                *state = self.states.intern(NodeState { labels, ..self.states.get(*state) });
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
        node.states.iter().any(|&state| self.states.get(state).placed_shapes != NO_SHAPES)
    }
}

/// Ranks the node types by recoverable availability, then priority, then availability. The worst has rank 0, and equal
/// types have equal ranks. Both availabilities are Ray's scores for how likely a launch is to succeed.
fn type_ranks(ctx: &ScheduleContext<'_, '_>, types_by_name: &BTreeMap<&str, u32>) -> Vec<u32> {
    // The last entry for a name wins. Adding 0.0 turns -0.0 into 0.0.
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

    let mut distinct = keys.clone();
    distinct.sort_unstable();
    distinct.dedup();
    keys.iter().map(|key| distinct.partition_point(|other| other < key) as u32).collect()
}
