//! Creates the clients of the configured providers and workloads, and limits the calls to them.

pub(crate) mod calls;
pub(crate) mod connect;
pub(crate) mod connections;
pub(crate) mod kuberay;
pub(crate) mod kubernetes;
pub(crate) mod providers;
pub(crate) mod sites;
