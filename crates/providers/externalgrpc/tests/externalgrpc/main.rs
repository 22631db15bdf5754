//! Tests the provider against a mock server for Cluster Autoscaler's external gRPC protocol.

mod common;
mod contract;
mod crash;
mod group;
mod server;
mod wrapped;
