//! Migration from Karpenter. The user's guide is `docs/providers/karpenter.md`.
//!
//! [`convert`] turns NodePools into a configuration, [`follow`] repeats that whenever they change, and [`handover`]
//! moves their nodes to Ostler or back.

pub mod convert;
pub mod differences;
pub mod follow;
pub mod handover;
mod installation;
mod service;
