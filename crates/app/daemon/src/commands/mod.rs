//! The parts of the CLI's commands that talk to providers and workloads outside the main loop, such as
//! `ostler check --live`, `ostler down`, `ostler adopt` and `ostler savings`.

pub(crate) mod inventory;
pub(crate) mod live_check;
pub(crate) mod pricing;
pub(crate) mod reopen;
pub(crate) mod savings;
pub(crate) mod snapshot;
pub(crate) mod takeover;
pub(crate) mod teardown;
pub(crate) mod trial_launch;
pub(crate) mod wrong_cluster;
