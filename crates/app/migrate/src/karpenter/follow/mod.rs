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
