//! The switch from Cluster Autoscaler on EKS, and back. `docs/guides/cluster-autoscaler.md` is for users.
//!
//! `installation.rs` finds its Deployment and its groups. [`convert`] converts them, and [`handover`] stops or starts it.

pub mod convert;
mod flags;
pub mod handover;
mod installation;
