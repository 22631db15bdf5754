//! A deterministic in-memory cloud with a simulated clock and fault injection, for simulations and tests.
//!
//! [`FakeCloud`] is a plain value with synchronous methods. Its clock only advances through [`FakeCloud::set_now`], and
//! each call returns the time at which its response arrives. [`FakeProvider`] wraps it in the
//! [`Provider`](crate::Provider) trait.

mod cloud;
mod fault;
mod provider;

pub use cloud::{CallCounts, FakeCloud, Latencies, Response};
pub use fault::{Call, CallFaultKind, Fault};
pub use provider::FakeProvider;
