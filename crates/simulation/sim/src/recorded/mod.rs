//! Recordings, played again around the real engine.
//!
//! A [`Reading`] turns the frames of a recording into a [`History`]: which nodes existed, and what was asked for, without
//! the marks that the autoscaler of the time left on that. A [`Trial`] adds the settings to try, and [`play`] plays it.
//! [`scenario`] writes the same demand as a scenario file.

mod activity;
mod actual;
mod boots;
mod bounds;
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
mod trial;

pub(crate) use boots::hours;
pub use history::{Gap, History, Reading, time_after};
pub use meter::TiedUp;
pub use outcome::{Outcome, PoolOutcome};
pub use player::{Detail, Played, play};
pub use sources::Sources;
pub use text::scenario;
pub use trial::{PriceList, Trial, default_policy};
