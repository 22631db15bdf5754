//! Creates the clients of the configured providers and workloads, and limits the calls to them.
//!
//! - `connect` creates the clients from the configuration, and decides which of them may write.
//! - `providers` and `kubernetes` create the client of each type of provider, and of a Kubernetes workload.
//! - `connections` holds the current clients, which a reload may replace.
//! - `provider_client` wraps one provider with rate limits and timeouts.
//! - `kuberay` derives the configuration from a RayCluster.
//! - `ownership` collects the facts that tell a workload's machines from those of other clusters.

pub(crate) mod connect;
pub(crate) mod connections;
pub(crate) mod kuberay;
pub(crate) mod kubernetes;
pub(crate) mod ownership;
pub(crate) mod provider_client;
pub(crate) mod providers;
