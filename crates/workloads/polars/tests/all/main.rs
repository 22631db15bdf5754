//! Tests of the Polars scaling service over real sockets.

mod common;
mod conformance;
mod host_names;
mod limits;
mod paused_clock;
mod service;
mod tls;
