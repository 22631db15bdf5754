//! The scaling service over real sockets.

mod common;
mod conformance;
mod frozen;
mod hostile;
mod names;
mod service;
mod tls;
