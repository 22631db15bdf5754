//! Ostler in front of real Rays. Needs `make ray-env`; `OSTLER_BIN` names the binary, else it is built.
//!
//! Clusters run one after the other, and each serves a whole story, since a head takes its seconds to start.

mod bad_input;
mod check;
mod consolidation;
mod drain;
mod failed_launches;
mod faults;
mod idle_stop;
mod kill;
mod libraries;
mod placement;
mod quick_start;
mod scaling;
mod status_and_reload;
mod tls;
