//! Creates the clients of the configured providers and workloads, and limits the calls to them.

pub(crate) mod connect;
pub(crate) mod connections;
pub(crate) mod kuberay;
pub(crate) mod kubernetes;
pub(crate) mod ownership;
pub(crate) mod provider_client;
pub(crate) mod providers;
