//! The types that are generated from `proto/`. Only this crate and mock servers in tests use them.
#![allow(unreachable_pub, clippy::all, clippy::pedantic, reason = "generated")]

tonic::include_proto!("clusterautoscaler.cloudprovider.v1.externalgrpc");
