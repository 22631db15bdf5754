//! The resource demand of a Ray cluster: pending tasks and actors, placement groups and `request_resources`.
//! Identical requests are stored once with a count, so planning time grows only with the number of distinct ones.

use crate::cause::LaunchCause;
use crate::id::GangId;
use crate::label::Selector;
use crate::quantity::Resources;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// Ray's resource names for accelerators.
pub const ACCELERATORS: [&str; 5] = ["GPU", "HPU", "NPU", "TPU", "neuron_cores"];

/// The middle part of the name of a synthetic resource that Ostler adds to count fractional accelerator requests, as
/// in `GPU shares above 1/2`.
pub const ACCELERATOR_SHARES: &str = " shares above 1/";

/// Whether a resource is user-defined. Ray itself sets resources such as `accelerator_type:A100` and `node:10.0.0.1`.
pub fn is_custom(name: &str) -> bool {
    let is_set_by_ray = ["accelerator_type:", "node:"].iter().any(|prefix| name.starts_with(prefix));
    let is_standard =
        ["CPU", "memory", "object_store_memory"].contains(&name) || ACCELERATORS.contains(&name);
    !is_set_by_ray && !is_standard && !name.contains(ACCELERATOR_SHARES)
}

/// Whether a pool can be reserved for work that requests this resource: an accelerator or a custom resource. A reserved
/// pool launches machines for no other work.
pub fn is_reservable(name: &str) -> bool {
    is_custom(name) || ACCELERATORS.contains(&name)
}

/// Everything that a Ray cluster requests.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Demand {
    /// Pending tasks and actors.
    pub tasks: Vec<Task>,
    /// Pending placement groups.
    pub gangs: Vec<Gang>,
    /// Capacity that must exist even if it is not used (`request_resources`).
    #[serde(rename = "floors")]
    pub explicit_requests: Vec<ExplicitRequest>,
}

/// The resources and labels that one request needs on its node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Shape {
    /// Amounts that must be free.
    pub resources: Resources,
    /// Label selectors in order of preference. If there are none, any node matches.
    pub selectors: Vec<Selector>,
}

/// `count` identical requests that are scheduled independently.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub shape: Shape,
    pub count: u64,
}

/// A Ray placement group. Either all of its bundles are placed, or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gang {
    pub id: GangId,
    pub strategy: Strategy,
    pub bundles: Vec<Bundle>,
    /// Alternatives to `bundles`, in order of preference.
    pub fallbacks: Vec<Vec<Bundle>>,
    /// Ray's description of the placement group, for display.
    pub details: alloc::string::String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology: Option<Topology>,
}

/// Ray's `topology_strategy`: all nodes of a placement group have the same value of a label, such as a rack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topology {
    /// The key of the label whose value all nodes share.
    pub label: alloc::sync::Arc<str>,
    /// Selects the label value that is already in use, if part of the group has been placed.
    pub selector: Selector,
}

/// `count` identical bundles of a placement group, or identical items of another request.
pub type Bundle = Task;

/// How the bundles of a placement group are distributed over nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strategy {
    /// All bundles must be on one node.
    StrictPack,
    /// Each bundle must be on a different node.
    StrictSpread,
    /// The bundles are placed on as few nodes as possible.
    Pack,
    /// The bundles are placed on different nodes if possible.
    Spread,
}

/// A `request_resources` call: capacity that must exist, whether it is free or in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExplicitRequest {
    /// The requested bundles. Each must fit into the total capacity of a node.
    pub tasks: Vec<Task>,
}

/// A common view of a [`Task`], a [`Gang`] or an [`ExplicitRequest`].
#[derive(Debug, Clone, Copy)]
pub struct DemandRequest<'a> {
    /// The kind of request: [`LaunchCause::Demand`], [`LaunchCause::Gang`] or [`LaunchCause::ExplicitRequest`].
    pub cause: LaunchCause,
    /// The index of the request in the list of its kind.
    pub index: usize,
    pub bundles: &'a [Bundle],
    /// Set if the request is a placement group, whose bundles are useful only together.
    pub gang: Option<&'a Gang>,
}

impl<'a> DemandRequest<'a> {
    /// Iterates over all requests: first the tasks, then the placement groups, then the `request_resources` calls.
    pub fn all(
        tasks: &'a [Task],
        gangs: &'a [Gang],
        explicit_requests: &'a [ExplicitRequest],
    ) -> impl Iterator<Item = Self> {
        let tasks = tasks.iter().enumerate().map(|(index, task)| Self {
            cause: LaunchCause::Demand,
            index,
            bundles: core::slice::from_ref(task),
            gang: None,
        });
        let gangs = gangs.iter().enumerate().map(|(index, gang)| Self {
            cause: LaunchCause::Gang,
            index,
            bundles: &gang.bundles,
            gang: Some(gang),
        });
        let explicit_requests = explicit_requests.iter().enumerate().map(|(index, request)| Self {
            cause: LaunchCause::ExplicitRequest,
            index,
            bundles: &request.tasks,
            gang: None,
        });
        tasks.chain(gangs).chain(explicit_requests)
    }

    /// The request's bundles, followed by its fallback bundles in order of preference.
    pub fn alternatives(self) -> impl Iterator<Item = &'a [Bundle]> {
        let fallbacks = self.gang.into_iter().flat_map(|gang| &gang.fallbacks);
        core::iter::once(self.bundles).chain(fallbacks.map(Vec::as_slice))
    }

    /// The placement strategy, or `None` if the request is not a placement group.
    pub fn strategy(self) -> Option<Strategy> {
        self.gang.map(|gang| gang.strategy)
    }
}

impl Demand {
    /// The bundles of all pending tasks, and of the placement groups that `include_gang` accepts, with their fallbacks.
    pub fn pending(&self, include_gang: impl Fn(&Gang) -> bool) -> Vec<&Bundle> {
        let requests = DemandRequest::all(&self.tasks, &self.gangs, &[])
            .filter(|request| request.gang.is_none_or(&include_gang));
        requests.flat_map(DemandRequest::alternatives).flatten().collect()
    }
}

impl Gang {
    /// The number of bundles.
    pub fn size(&self) -> u64 {
        self.bundles.iter().map(|bundle| bundle.count).sum()
    }
}

impl fmt::Display for Shape {
    /// Formats as `CPU 4, GPU 1 where zone in (a) or zone in (b)`. Empty selectors are omitted.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.resources)?;
        let selectors = self.selectors.iter().filter(|selector| !selector.0.is_empty());
        for (n, selector) in selectors.enumerate() {
            write!(f, " {} {selector}", if n == 0 { "where" } else { "or" })?;
        }
        Ok(())
    }
}

impl fmt::Display for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::StrictPack => "STRICT_PACK",
            Self::StrictSpread => "STRICT_SPREAD",
            Self::Pack => "PACK",
            Self::Spread => "SPREAD",
        })
    }
}
