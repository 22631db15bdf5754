//! The stores against their contract, also when the writer is killed.

mod conformance;
mod crash;
