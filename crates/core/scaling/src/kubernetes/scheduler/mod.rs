//! A model of kube-scheduler, which scale-up and scale-down share.
//!
//! [`cluster`] is a working copy of the cluster, on which placements are tried and undone. [`fit`] has the scheduler's
//! filters, and [`predict`] predicts which of the nodes that pass them the scheduler will choose.
//! `docs/internals/kubernetes-filters.md` lists the versions of kube-scheduler that the model is compared with.

pub mod cluster;
pub mod fit;
pub mod predict;
