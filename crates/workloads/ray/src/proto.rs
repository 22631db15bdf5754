//! Ray's gRPC types, generated from `proto/`. Only this crate and mock servers in tests use them.
#![allow(unreachable_pub, clippy::all, clippy::pedantic, reason = "generated")]

/// Package `ray.rpc`.
pub mod gcs {
    tonic::include_proto!("ray.rpc");
}
/// Package `ray.rpc.autoscaler`.
pub mod autoscaler {
    tonic::include_proto!("ray.rpc.autoscaler");
}
