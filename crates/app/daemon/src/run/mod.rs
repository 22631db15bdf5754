//! The main loop (`shell`), and the tasks that observe, plan, commit and act for it.

pub(crate) mod executor;
pub(crate) mod heartbeat;
pub(crate) mod idle_stop;
pub(crate) mod installs;
pub(crate) mod planning;
pub(crate) mod publisher;
pub(crate) mod request_broker;
pub(crate) mod shell;
pub(crate) mod sources;
pub(crate) mod store_writer;
pub(crate) mod watchdog;
