//! Decides which nodes a Kubernetes cluster should have: as few as possible on which every pod passes the filters of
//! kube-scheduler.
//!
//! [`fit`] is the one judge of "does this pod fit on that node?", for growth, shrinking and explanation alike; it
//! looks at a [`Ledger`](ledger::Ledger), the working copy of who is where. `docs/internals/kubernetes-filters.md` says which
//! versions of the scheduler it is measured against, and what it does not cover.

pub(crate) mod binpack;
mod bound;
mod decide;
pub mod fit;
mod headroom;
mod keep;
pub mod ledger;
mod max_share;
mod mix;
pub mod overspend;
pub mod predict;
mod preferences;
pub mod problem;
mod purchase;
mod reasons;
mod scale_down;
mod scale_up;
mod simulation;
pub mod tuning;
mod worth;

pub use binpack::floor;
pub use decide::{decide, decide_and_count};
