//! What a Ray cluster requests. Equal requests are one entry with a count, so only distinct ones cost time.

use crate::cause::LaunchCause;
use crate::id::GangId;
use crate::label::Selector;
use crate::quantity::Resources;
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};

/// Ray's names of accelerators.
pub const ACCELERATORS: [&str; 5] = ["GPU", "HPU", "NPU", "TPU", "neuron_cores"];

/// Part of the name of a resource that Ostler adds to count fractions of an accelerator: `GPU shares above 1/2`.
pub const SHARES: &str = " shares above 1/";

/// Did the user make this resource up? Ray sets `accelerator_type:A100` and `node:10.0.0.1` itself.
pub fn is_custom(name: &str) -> bool {
    let by_ray = ["accelerator_type:", "node:"].iter().any(|prefix| name.starts_with(prefix));
    let is_standard =
        ["CPU", "memory", "object_store_memory"].contains(&name) || ACCELERATORS.contains(&name);
    !by_ray && !is_standard && !name.contains(SHARES)
}

/// Can a pool be reserved for work that asks for this resource?
pub fn is_special(name: &str) -> bool {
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
    pub floors: Vec<Floor>,
}

/// What one request needs of its node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Shape {
    /// Amounts that must be free.
    pub resources: Resources,
    /// Acceptable labels in order of preference. Without any, every node will do.
    pub selectors: Vec<Selector>,
}

/// `count` equal, independent requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// What each of them needs.
    pub shape: Shape,
    /// How many there are.
    pub count: u64,
}

/// A placement group: all of its bundles are placed, or none.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gang {
    /// The workload's name for it.
    pub id: GangId,
    /// How its bundles are distributed over nodes.
    pub strategy: Strategy,
    pub bundles: Vec<Bundle>,
    /// Alternatives to `bundles`, in order of preference.
    pub fallbacks: Vec<Vec<Bundle>>,
    /// The workload's own text about it, for people.
    pub details: alloc::string::String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub topology: Option<Topology>,
}

/// Ray's `topology_strategy`: all nodes of a placement group have the same value of a label, such as a rack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Topology {
    pub label: alloc::sync::Arc<str>,
    /// If a part of the group is placed already, this selects the value that it has.
    pub selector: Selector,
}

/// `count` equal parts of any request.
pub type Bundle = Task;

/// How the bundles of a placement group are distributed over nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Strategy {
    /// All on one node.
    StrictPack,
    /// Each on a node of its own.
    StrictSpread,
    /// On as few nodes as possible.
    Pack,
    /// On different nodes if possible.
    Spread,
}

/// Capacity that must exist, free or in use.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Floor {
    /// Each must fit into the total capacity of a node.
    pub tasks: Vec<Task>,
}

/// Tasks, a placement group or a `request_resources`, in the form that all of them have.
#[derive(Debug, Clone, Copy)]
pub struct Want<'a> {
    /// Which of the three it is.
    pub cause: LaunchCause,
    /// Its place among the requests of that kind.
    pub index: usize,
    pub bundles: &'a [Bundle],
    /// The placement group, if the bundles are of use only together.
    pub gang: Option<&'a Gang>,
}

impl<'a> Want<'a> {
    /// Every request of the three lists.
    pub fn all(tasks: &'a [Task], gangs: &'a [Gang], floors: &'a [Floor]) -> impl Iterator<Item = Self> {
        let of = |cause| move |(index, (bundles, gang))| Self { cause, index, bundles, gang };
        let tasks = tasks.iter().map(|task| (core::slice::from_ref(task), None));
        let gangs = gangs.iter().map(|gang| (&gang.bundles[..], Some(gang)));
        let floors = floors.iter().map(|floor| (&floor.tasks[..], None));
        (tasks.enumerate().map(of(LaunchCause::Demand)))
            .chain(gangs.enumerate().map(of(LaunchCause::Gang)))
            .chain(floors.enumerate().map(of(LaunchCause::Floor)))
    }

    /// Its bundles, and then their alternatives in order of preference.
    pub fn versions(self) -> impl Iterator<Item = &'a [Bundle]> {
        let fallbacks = self.gang.into_iter().flat_map(|gang| &gang.fallbacks);
        core::iter::once(self.bundles).chain(fallbacks.map(Vec::as_slice))
    }

    /// The strategy of a placement group.
    pub fn strategy(self) -> Option<Strategy> {
        self.gang.map(|gang| gang.strategy)
    }
}

impl Demand {
    /// The bundles that wait to be started, with those of the placement groups for which `counts` holds.
    pub fn pending(&self, counts: impl Fn(&Gang) -> bool) -> Vec<&Bundle> {
        let wants = Want::all(&self.tasks, &self.gangs, &[]).filter(|want| want.gang.is_none_or(&counts));
        wants.flat_map(Want::versions).flatten().collect()
    }
}

impl Gang {
    /// Number of bundles.
    pub fn size(&self) -> u64 {
        self.bundles.iter().map(|b| b.count).sum()
    }
}

impl fmt::Display for Shape {
    /// `CPU 4, GPU 1 where zone in (a) or anywhere`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.resources)?;
        let named = self.selectors.iter().filter(|s| !s.0.is_empty());
        for (n, selector) in named.enumerate() {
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
