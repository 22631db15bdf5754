//! Conformance and crash tests of the stores.

mod conformance;
mod crash;
