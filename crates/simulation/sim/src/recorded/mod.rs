//! Replays recordings of real clusters in the simulator, with Ostler's real scaling logic, for `ostler savings --from`,
//! `ostler replay --with` and `ostler sim --from`. A recording is a sequence of frames, each with the changes since the
//! previous observation. An offering is one kind of machine with a price.
//!
//! 1. A [`HistoryBuilder`] turns the frames of a recording into a [`History`]: which nodes existed, and what the
//!    workload needed, without the effects of the autoscaler that ran at the time.
//! 2. A [`ReplayCase`] adds the configuration to try, and an offering for each recorded node.
//! 3. [`replay`] gives the recorded demand to a simulated cluster that Ostler scales. The recorded and the simulated
//!    side are both billed as an [`Outcome`], so that they can be compared.
//!
//! [`export_scenario`] writes the same demand as a scenario file. `docs/internals/savings.md` lists the assumptions.

mod activity;
mod actual;
mod bounds;
mod case;
mod controllers;
mod daemon_sets;
mod demand_script;
mod events;
mod export;
mod history;
mod meter;
mod nodes;
mod omissions;
mod outcome;
mod pace;
mod pinned_nodes;
mod pods;
mod prepaid;
mod runner;
mod savings_sources;
mod tasks;
mod timing;

pub use case::{PriceList, ReplayCase, default_policy};
pub use export::export_scenario;
pub use history::{Gap, History, HistoryBuilder, wall_clock_time};
pub use meter::UnusedCapacity;
pub use outcome::{Outcome, PoolOutcome};
pub use runner::{Detail, ReplayResult, replay};
pub use savings_sources::SavingsSources;
pub(crate) use timing::hours;
