//! The provider in front of an API server and an operator in memory.

mod cluster;
mod contract;
mod faults;
mod marks;
mod node_layer;
mod rules;
