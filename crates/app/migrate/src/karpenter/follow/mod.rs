//! Implements `follow_node_pools`: keeps Ostler's configuration in sync with Karpenter's NodePools as they change.
//!
//! A [`Reader`] polls the cluster and returns an [`Observation`]. A [`Follower`] converts each NodePool separately, so
//! that an invalid one keeps its last valid settings while the others are still updated. Only the reader does IO.

mod follower;
#[cfg(test)]
mod meaning_tests;
mod reader;
mod saved_settings;
#[cfg(test)]
mod tests;

pub use follower::Follower;
pub use reader::{Observation, Reader};
pub use saved_settings::SavedSettings;
