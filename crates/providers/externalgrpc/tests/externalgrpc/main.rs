//! The provider against a scripted server of Cluster Autoscaler's protocol.

mod common;
mod contract;
mod crash;
mod group;
mod server;
mod wrapped;
