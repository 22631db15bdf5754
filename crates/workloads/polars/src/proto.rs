//! The gRPC types of the Polars scaling service, generated from `proto/`.
#![allow(unreachable_pub, clippy::all, reason = "generated")]

tonic::include_proto!("compute_scaling.client.v1");

/// The encoded protobuf `FileDescriptorSet`, for gRPC server reflection.
pub(crate) const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
