//! Tests of the KubeRay provider against an in-memory fake of the API server and the operator.

mod conformance;
mod fake_cluster;
mod faults;
mod marks;
mod node_autoscaler;
mod scale;
