//! The daemon's main loop ([`main_loop`]), and the background tasks that do its IO.
//!
//! [`sources`] polls workloads and providers, [`planning`] runs the planner, [`store_writer`] commits each plan,
//! [`executor`] launches, drains and terminates machines, and [`publisher`] reports the result to the workloads.

pub(crate) mod executor;
pub(crate) mod heartbeat;
pub(crate) mod idle_stop;
pub(crate) mod installs;
pub(crate) mod main_loop;
pub(crate) mod planning;
pub(crate) mod publisher;
pub(crate) mod request_broker;
pub(crate) mod sources;
pub(crate) mod store_writer;
pub(crate) mod watchdog;
