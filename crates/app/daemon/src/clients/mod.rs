//! Creates the clients of the configured providers and workloads, and limits the calls to them.

pub(crate) mod aws;
pub(crate) mod calls;
pub(crate) mod connect;
pub(crate) mod connections;
pub(crate) mod custom;
pub(crate) mod kube_machines;
pub(crate) mod kuberay;
pub(crate) mod kubernetes;
pub(crate) mod logins;
pub(crate) mod sites;
pub(crate) mod slurm;
