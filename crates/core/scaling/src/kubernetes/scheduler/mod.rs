//! A model of kube-scheduler, which scale-up and scale-down share.
//!
//! [`ledger`] is a working copy of the cluster, on which placements are tried and undone. [`fit`] has the scheduler's
//! filters, and [`predict`] says on which of the remaining nodes the scheduler will place a pod.
//! `docs/internals/kubernetes-filters.md` lists the versions of kube-scheduler that the model is compared with.

pub mod fit;
pub mod ledger;
pub mod predict;
