//! Migration from Cluster Autoscaler on EKS, and back. The user's guide is `docs/guides/cluster-autoscaler.md`.
//!
//! `installation.rs` finds Cluster Autoscaler's Deployment and its Auto Scaling groups. [`convert`] turns them into a
//! configuration, and [`handover`] stops or starts the Deployment.

pub mod convert;
mod flags;
pub mod handover;
mod installation;
