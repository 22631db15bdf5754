//! The `ostler` binary in front of real Rays, as its users run it: a cluster, a configuration, a program of Ray.
//!
//! What Ostler does is seen from outside: its API, its commands, its log, the
//! processes of the host, and what Ray's own programs say.

mod binary;
mod cost;
mod hosts;
mod ostler;
mod picture;
mod queries;
mod random;
mod stream;
mod world;

pub use binary::ostler_binary;
pub use cost::{Spans, cpu_seconds, cpu_seconds_of_threads, load_average, megabytes};
pub use hosts::{Host, Hosts};
pub use ostler::{Entry, Finished, Ostler};
pub use picture::Picture;
pub use queries::{Scheduler, WORKER, WORKERS_MAX};
pub use random::{Random, seeded};
pub use world::{Gate, Machine, World, alone, pools, step};
