//! Code that the migrations from Karpenter, Cluster Autoscaler and Cluster API share.
//!
//! `survey` reads what a cluster's pods need from the configuration, `convert` helps to write that configuration, and
//! `handover` transfers the nodes between the old autoscaler and Ostler.

pub mod convert;
pub mod handover;
pub mod survey;
