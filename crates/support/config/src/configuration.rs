//! The configuration as the rest of Ostler sees it. It is checked here and nowhere else.

pub use crate::kubernetes::{DeploymentName, KubeConnection, KubernetesConfig, LeaseConfig};
pub use crate::polars::{PolarsConfig, Probe, ProbeKind};
pub use crate::providers::*;
pub use crate::ray::RayTls;
pub use crate::ray::idle_stop::{Hook, IdleStopConfig};
pub use crate::requirements::{Expansion, PriceConfig};
pub use crate::service::{ApiConfig, ClusterStore, Deadlines, StoreConfig};
use ostler_model::{Millis, Offering, Policy, ProviderId, Scoring, WorkloadId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Everything that Ostler is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Configuration {
    /// What is scaled.
    pub workloads: Vec<WorkloadConfig>,
    /// Where machines come from.
    pub providers: BTreeMap<ProviderId, ProviderConfig>,
    /// How often they may be called. One that is missing has the default limits.
    pub call_limits: BTreeMap<ProviderId, CallLimits>,
    /// Providers whose `site` the user chose. A default one proves nothing, because other clusters may have it too.
    pub chosen_sites: BTreeSet<ProviderId>,
    /// Where state is kept.
    pub store: StoreConfig,
    /// The HTTP API.
    pub api: ApiConfig,
    /// Time limits of calls to workloads and providers.
    pub deadlines: Deadlines,
    /// For `ostler status`, where nobody would see them otherwise: what is wrong with a RayCluster or a NodePool.
    pub warnings: Vec<String>,
    /// The workload whose pools are Karpenter's NodePools.
    pub following: Option<crate::Following>,
}

/// Something that is scaled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkloadConfig {
    /// Its name (Ray: `cluster_name`).
    pub id: WorkloadId,
    /// What it is, and how to reach it.
    pub kind: WorkloadKind,
    /// How to scale it.
    pub policy: Policy,
    /// The offerings of its pools, in the order of the file (Ray decides by this order).
    pub offerings: Vec<OfferingConfig>,
    /// Which of them are offerings of a pool with `requirements`.
    pub expansion: Expansion,
}

/// The kinds of workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkloadKind {
    /// A Ray cluster.
    Ray(RayConfig),
    /// A Polars cluster, and how to check that its workers are ready.
    Polars(Box<PolarsConfig>, Box<Probe>),
    /// The nodes of a Kubernetes cluster.
    Kubernetes(Box<KubernetesConfig>),
}

/// How to reach a Ray cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RayConfig {
    /// `HOST:PORT` of the GCS.
    pub address: String,
    /// How to authenticate.
    pub auth: RayAuth,
    /// Certificates, if the cluster encrypts its connections.
    pub tls: Option<RayTls>,
    /// Time between two observations when nothing changes.
    pub poll_interval: Millis,
    /// The port of the head on which the metrics are served beside the API.
    pub metrics_port: Option<u16>,
    /// What to do when the whole cluster is idle.
    pub idle_stop: Option<Box<IdleStopConfig>>,
}

/// Where the token for Ray is. The configuration never contains the token itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RayAuth {
    /// No token is sent.
    None,
    /// In the environment variable with this name.
    Variable(String),
    /// In this file.
    File(PathBuf),
    /// In this file if it exists, otherwise no token is sent. This is Ray's own default.
    FileIfThere(PathBuf),
}

/// An offering, and how its provider makes a machine.
#[derive(Clone, PartialEq, Eq)]
pub struct OfferingConfig {
    pub offering: Offering,
    /// The provider's own settings; `null` if there are none.
    pub template: serde_json::Value,
    /// The user's tags for each machine.
    pub tags: BTreeMap<String, String>,
}

impl fmt::Debug for OfferingConfig {
    /// Without the template, which may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OfferingConfig").field("offering", &self.offering).finish_non_exhaustive()
    }
}

/// Command-line options that take precedence over the file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overrides {
    /// `--address`: the GCS of the only Ray cluster.
    pub address: Option<String>,
    /// `--store`: the file of the store.
    pub store_path: Option<PathBuf>,
    /// `--listen`: the address of the API.
    pub listen: Option<SocketAddr>,
    /// `--metrics-port`: where the metrics are served beside the API.
    pub metrics_port: Option<u16>,
    /// `--policy`: how options are compared, for every workload.
    pub scoring: Option<Scoring>,
    /// The cluster is only observed, so any provider will do.
    pub look_only: bool,
    /// The file is only checked, perhaps on another host than the one that it is for.
    pub check_only: bool,
    /// `--shadow`: only report what would be done, for every workload.
    pub shadow: bool,
}
