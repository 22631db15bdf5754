//! Makes a configuration of the NodePools again and again, as they change.
//!
//! A [`Reader`] takes a [`Look`] at the cluster. A [`Follower`] converts each NodePool by itself, so that a bad one keeps its
//! last good settings while the others go on changing. Only the reader does IO.

mod follower;
mod memory;
mod reader;
#[cfg(test)]
mod tests;

pub use follower::Follower;
pub use memory::Memory;
pub use reader::{Look, Reader};

use ostler_config::Configuration;
use ostler_model::Timestamp;
use serde_json::Value;

/// A file that says nothing but to follow the NodePools.
pub const FILE: &str = "workloads: {cluster: {kind: kubernetes, follow_node_pools: true}}\n";

/// What an Ostler with this file would run with, in a cluster that has these NodePools, node classes and nodes. A file
/// that does not follow NodePools is returned as it is.
///
/// # Errors
/// The NodePools together contradict the file.
pub fn configuration(file: &Configuration, objects: &[Value]) -> Result<Configuration, String> {
    let mut follower = Follower::new(file.clone(), Memory::default());
    follower.take(&Look::of(objects), Timestamp::default());
    follower.configuration()
}
