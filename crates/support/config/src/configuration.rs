//! The validated configuration that the rest of Ostler uses, whichever kind of file it was read from. All validation
//! happens in this crate; other crates do not repeat it.
//!
//! A *workload* is a cluster that Ostler scales, and a *provider* launches and terminates its machines. A workload has
//! pools of machines, and each kind of machine in a pool is an *offering*.

pub use crate::kubernetes::{DeploymentName, KubeConnection, KubernetesConfig, LeaseConfig};
pub use crate::polars::{PolarsConfig, Probe, ProbeKind};
pub use crate::providers::*;
pub use crate::ray::RayTls;
pub use crate::ray::idle_stop::{Hook, IdleStopConfig};
pub use crate::requirements::{ExpandedPool, Expansion, PriceConfig};
pub use crate::service::{ApiConfig, ClusterStore, Deadlines, StoreConfig};
use ostler_model::{Millis, Offering, Policy, ProviderId, Scoring, WorkloadId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The complete configuration of one Ostler process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Configuration {
    /// The clusters to scale.
    pub workloads: Vec<WorkloadConfig>,
    /// The providers that launch and terminate machines.
    pub providers: BTreeMap<ProviderId, ProviderConfig>,
    /// The rate limits of calls to each provider. A provider without an entry has the defaults.
    pub call_limits: BTreeMap<ProviderId, CallLimits>,
    /// The providers whose `site` (the tag that marks this installation's machines) differs from the default, which is
    /// the provider's name. A default site is no proof of ownership, because other clusters may use it too.
    pub providers_with_custom_site: BTreeSet<ProviderId>,
    /// Where Ostler keeps its state.
    pub store: StoreConfig,
    /// The address and the tokens of Ostler's own HTTP API.
    pub api: ApiConfig,
    /// The timeouts of calls to workloads and providers.
    pub deadlines: Deadlines,
    /// Problems with a RayCluster or a NodePool. `ostler status` shows them, because users would not see them
    /// otherwise.
    pub warnings: Vec<String>,
    /// Set if a workload has `follow_node_pools`, and so takes its pools from Karpenter's NodePools.
    pub following: Option<crate::Following>,
}

/// A Ray, Polars or Kubernetes cluster that Ostler scales.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadConfig {
    /// The name of the workload. In a Ray cluster file, it is `cluster_name`.
    pub id: WorkloadId,
    pub kind: WorkloadKind,
    /// The settings that the planner follows when it scales the cluster, such as limits and timeouts.
    pub policy: Policy,
    /// The offerings of all pools, in the order of the file. Ray's scaling decisions depend on this order.
    ///
    /// A pool with `requirements` has thousands, so only one of them is here, to represent the pool. Use
    /// [`Self::offering`] to look one up by its id, and [`Self::all_offerings`] to get them all.
    pub offerings: Vec<OfferingConfig>,
    /// How the pools with `requirements` were expanded into offerings, and the inputs for expanding them again.
    pub expansion: Expansion,
}

/// The kind of a workload, with its connection settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkloadKind {
    /// A Ray cluster.
    Ray(RayConfig),
    /// A Polars cluster: the settings of the service that its scheduler calls, and the readiness probe of its workers.
    Polars(Box<PolarsConfig>, Box<Probe>),
    /// The nodes of a Kubernetes cluster.
    Kubernetes(Box<KubernetesConfig>),
}

/// How to reach a Ray cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RayConfig {
    /// `HOST:PORT` of the GCS, Ray's control plane.
    pub address: String,
    pub auth: RayAuth,
    /// Certificates, if the cluster encrypts its connections.
    pub tls: Option<RayTls>,
    /// Time between two observations when nothing changes.
    pub poll_interval: Millis,
    /// An additional port on the head on which Ostler serves its metrics.
    pub metrics_port: Option<u16>,
    /// What to do when the whole cluster is idle.
    pub idle_stop: Option<Box<IdleStopConfig>>,
}

/// Where to find the token for authenticating with Ray. The configuration never contains the token itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RayAuth {
    /// No token is sent.
    None,
    /// The token is in the environment variable with this name.
    Variable(String),
    /// The token is in this file.
    File(PathBuf),
    /// The token is in this file if it exists. Otherwise no token is sent. This is Ray's own default.
    FileIfThere(PathBuf),
}

/// An offering (one kind of machine of a pool), with the settings that its provider needs to launch it.
#[derive(Clone, PartialEq, Eq)]
pub struct OfferingConfig {
    pub offering: Offering,
    /// The provider-specific launch settings, or `null` if there are none.
    pub template: serde_json::Value,
    /// The user's tags for each machine.
    pub tags: BTreeMap<String, String>,
}

impl fmt::Debug for OfferingConfig {
    /// Omits the template, which may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OfferingConfig").field("offering", &self.offering).finish_non_exhaustive()
    }
}

/// Command-line options that take precedence over the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overrides {
    /// `--address`: the GCS of the Ray cluster. It is an error if the file has several workloads.
    pub address: Option<String>,
    /// `--store`: the SQLite file in which Ostler keeps its state.
    pub store_path: Option<PathBuf>,
    /// `--listen`: the address of the API.
    pub listen: Option<SocketAddr>,
    /// `--metrics-port`: an additional port on which the metrics are served.
    pub metrics_port: Option<u16>,
    /// `--policy`: how Ray node types are scored, for every Ray workload.
    pub scoring: Option<Scoring>,
    /// The command only observes the cluster, so the `provider` of a Ray cluster file is ignored and may have any type.
    pub observe_only: bool,
    /// The command only validates the file, possibly on a different host from the one where it will be used.
    pub check_only: bool,
    /// `--shadow`: only report what would be done, for every workload.
    pub shadow: bool,
}
