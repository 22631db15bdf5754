//! Code that the migrations from Karpenter, Cluster Autoscaler and Cluster API share.

pub mod convert;
pub mod handover;
pub mod survey;
