//! Replays recordings around the real engine, for `ostler savings --from`, `ostler replay --with` and `ostler sim --from`.
//!
//! 1. A [`HistoryBuilder`] turns the frames of a recording into a [`History`]: which nodes existed, and what the workload
//!    needed, without the effects of the autoscaler that ran at the time.
//! 2. A [`ReplayCase`] adds the configuration to try, and an offering for each recorded node.
//! 3. [`replay`] gives the recorded demand to a simulated cluster that Ostler scales. The recorded and the simulated
//!    side are both billed as an [`Outcome`], so that they can be compared.
//!
//! [`export_scenario`] writes the same demand as a scenario file. `docs/internals/savings.md` lists the assumptions.

mod activity;
mod actual;
mod boots;
mod bounds;
mod case;
mod controllers;
mod daemons;
mod events;
mod history;
mod meter;
mod nodes;
mod notes;
mod outcome;
mod pace;
mod pins;
mod player;
mod pods;
mod prepaid;
mod script;
mod sources;
mod tasks;
mod text;

pub(crate) use boots::hours;
pub use case::{PriceList, Trial, default_policy};
pub use history::{Gap, History, Reading, time_after};
pub use meter::TiedUp;
pub use outcome::{Outcome, PoolOutcome};
pub use player::{Detail, Played, play};
pub use sources::Sources;
pub use text::scenario;
