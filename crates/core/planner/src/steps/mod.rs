//! The steps of a plan. Each step is a function that reads the snapshot (the planner's input) and changes the
//! [`Draft`](crate::draft::Draft), which is the plan being built. `plan.rs` calls them, and so defines their order.
//!
//! [`start_timeout`] and [`stragglers`] are not steps themselves, but rules that [`timeouts`] applies. A
//! *straggler* is a machine that starts far more slowly than earlier ones. An *effect* is a call that a plan requests,
//! such as a launch. A *hold* keeps Ostler from terminating a machine that may belong to another cluster.

mod effect_outcomes;
mod holds;
mod idle_stop;
mod install;
mod launch;
mod monthly_spend;
pub(crate) mod overrides;
mod prune_records;
mod reclaim;
mod report_problems;
pub(crate) mod scale;
mod shadow;
mod shutdown;
mod start_timeout;
mod stragglers;
mod sync_machines;
pub(crate) mod sync_nodes;
mod sync_session;
mod terminate;
mod timeouts;

pub(crate) use effect_outcomes::apply_effect_outcomes;
pub(crate) use holds::{confirm_membership, hold_disputed_workload, report_holds};
pub(crate) use idle_stop::report_idle_cluster;
pub(crate) use install::start_installs;
pub(crate) use launch::{launch_at_once, request_launches};
pub(crate) use monthly_spend::update_monthly_spend;
pub(crate) use overrides::{prune_and_report_overrides, start_requested_drains};
pub(crate) use prune_records::prune_records;
pub(crate) use reclaim::drain_reclaimed_machines;
pub(crate) use report_problems::report_problems;
pub(crate) use scale::{execute::start_removal, scale};
pub(crate) use shadow::{discard_changes, report_shadow_decisions};
pub(crate) use shutdown::remove_all_machines;
pub(crate) use sync_machines::sync_machines;
pub(crate) use sync_nodes::sync_nodes;
pub(crate) use sync_session::sync_session;
pub(crate) use terminate::{cancel_failed_terminations, terminate_machines};
pub(crate) use timeouts::handle_timeouts;
