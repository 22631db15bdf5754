//! The scaling policy for Kubernetes. It decides which nodes a cluster should have: as few as possible on which every
//! pod passes the filters of kube-scheduler.
//!
//! [`decide()`] runs `scale_up` for the pending pods, and then `scale_down` for the nodes that nothing needs. Both try
//! out their pod placements in a model of kube-scheduler, which is in [`scheduler`].

mod app_budgets;
mod bound_pods;
mod decide;
mod drain_time;
pub mod findings;
mod headroom;
mod launch_quote;
mod max_share;
mod mix;
pub mod overspend;
mod pod_costs;
mod preferences;
mod reasons;
mod scale_down;
mod scale_up;
pub mod scheduler;
mod simulation;
pub mod tuning;
pub mod types;

pub use crate::binpack::price_floor;
pub use decide::{decide, decide_and_count};
