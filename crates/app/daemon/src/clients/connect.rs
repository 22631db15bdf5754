//! Creates the real clients of workloads and providers from the configuration. This is the one place that decides which
//! clients may write; all others are wrapped so that they cannot.
//!
//! A workload is a cluster that Ostler scales, and a provider is a service that launches its machines. In shadow mode,
//! Ostler runs beside another autoscaler and only reports what it would do.

use crate::clients::connections::{Connect, ConnectedWorkload, Providers};
use crate::clients::{kubernetes, providers};
use crate::clock::duration;
use crate::error::DaemonError;
use crate::process::host_name;
use ostler_config::{
    Command, Configuration, PolarsConfig, Probe, ProbeKind, RayAuth, RayConfig, RayTls, WorkloadConfig,
    WorkloadKind,
};
use ostler_http::{Reloadable, TlsFiles};
use ostler_model::{Access, ProviderId, WorkloadId};
use ostler_provider::{Provider, ReadOnlyProvider};
use ostler_provider_nodeclaims::KarpenterCaches;
use ostler_workload::ReadOnlyWorkload;
use ostler_workload_polars::{self as polars, PolarsWorkload};
use ostler_workload_ray::{Config as RayClientConfig, RayWorkload, Token, TokenSource};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The production implementation of [`Connect`]. Every client gets its [`Access`] here.
#[derive(Debug, Clone, Default)]
pub struct ClientFactory {
    /// The listening sockets of the Polars scaling services, shared by all the services that this factory starts.
    polars_sockets: ostler_workload_polars::Sockets,
    /// The watches of NodeClaims and NodePools, shared by the providers and the follower of NodePools.
    pub(crate) karpenter_caches: KarpenterCaches,
    purpose: Purpose,
}

/// The command for which clients are created, which decides their access.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Purpose {
    /// Normal operation. Clients are read-only in shadow mode, and may write otherwise.
    #[default]
    Scale,
    /// `ostler check --live`. All clients are read-only.
    Check,
    /// `ostler check --live --launch`, which launches and terminates a test machine. Providers may write, and workloads
    /// are read-only.
    TryLaunches,
}

impl ClientFactory {
    pub(crate) fn new(purpose: Purpose) -> Self {
        Self { purpose, ..Self::default() }
    }
}

impl Connect for ClientFactory {
    fn provider(
        &self,
        config: &Configuration,
        id: &ProviderId,
        running: &Providers,
    ) -> Result<Arc<dyn Provider>, DaemonError> {
        let Some(settings) = config.providers.get(id) else {
            return Err(DaemonError::Unusable(format!("provider {id} is not configured [OSTLER-D009]")));
        };
        let access = match self.purpose {
            Purpose::Scale => config.access_to(id),
            Purpose::Check => Access::ReadOnly,
            Purpose::TryLaunches => Access::ReadWrite,
        };

        let provider = providers::open(config, id, settings, running, access, &self.karpenter_caches)
            .map_err(|error| DaemonError::Unusable(format!("provider {id}: {error}")))?;
        Ok(if access.may_write() { provider } else { Arc::new(ReadOnlyProvider::new(provider)) })
    }

    fn workload(&self, config: &Configuration, id: &WorkloadId) -> Result<ConnectedWorkload, DaemonError> {
        let Some(workload) = config.workloads.iter().find(|workload| workload.id == *id) else {
            return Err(DaemonError::Unusable(format!("workload {id} is not configured [OSTLER-D009]")));
        };
        let access = match self.purpose {
            Purpose::Scale => workload.access(),
            Purpose::Check | Purpose::TryLaunches => Access::ReadOnly,
        };

        let (mut client, warning) = match &workload.kind {
            WorkloadKind::Ray(ray) => (connect_ray(id, ray, config, access)?, None),
            WorkloadKind::Polars(polars, probe) => self.start_polars_service(workload, polars, probe)?,
            WorkloadKind::Kubernetes(kind) => (kubernetes::connect_workload(workload, kind, access)?, None),
        };
        if !access.may_write() {
            client.workload = Arc::new(ReadOnlyWorkload::new(client.workload, warning));
        }
        Ok(client)
    }
}

/// Converts the settings of a Polars workload to those of its scaling service. The service reads the token and the
/// secret path again when their files change.
fn polars_service_config(
    config: &PolarsConfig,
    probe: &Probe,
) -> Result<polars::Config, polars::PolarsError> {
    // The path of the REST endpoint is either a secret from a file, or a plain setting.
    let rest = config.rest.as_ref().map(|rest| match &rest.secret_path_file {
        Some(file) => polars::Rest::secret(rest.listen, file.clone()),
        None => {
            let path = rest.path.as_ref().map(|path| path.0.clone()).unwrap_or_default();
            Ok(polars::Rest { listen: rest.listen, path: Reloadable::fixed(path), secret: false })
        }
    });

    // The probe tells the service when a machine's worker is ready.
    let port = probe.port.unwrap_or_default();
    let kind = match probe.probe {
        ProbeKind::Running => polars::ProbeKind::Running,
        ProbeKind::Tcp => polars::ProbeKind::Tcp(port),
        ProbeKind::Http => polars::ProbeKind::Http(port, probe.path.clone()),
        ProbeKind::Command => polars::ProbeKind::Command(match probe.command.clone() {
            Some(Command::Words(argv)) => argv,
            Some(Command::Shell(text)) => vec!["/bin/sh".to_owned(), "-c".to_owned(), text],
            None => Vec::new(),
        }),
    };

    Ok(polars::Config {
        rest: rest.transpose()?,
        grpc: config.grpc.as_ref().map(|grpc| grpc.listen),
        tls: config.tls.as_ref().map(|tls| TlsFiles {
            certificate: tls.certificate_file.clone(),
            key: tls.key_file.clone(),
            client_ca: tls.client_ca_file.clone(),
        }),
        token: config.access.token_file.clone().map(ostler_http::Token::from_file).transpose()?,
        networks: config.access.networks.clone(),
        host_names: config.access.host_names.iter().flatten().map(|name| name.0.clone()).collect(),
        insecure: config.access.insecure,
        max_body_bytes: config.max_body_bytes as usize,
        probe: polars::Probe { kind, interval: duration(probe.interval), timeout: duration(probe.timeout) },
    })
}

impl ClientFactory {
    /// Starts the scaling service that a Polars scheduler calls. Also returns a warning if the service cannot listen
    /// and runs without its endpoints, which only shadow mode allows.
    fn start_polars_service(
        &self,
        workload: &WorkloadConfig,
        config: &PolarsConfig,
        probe: &Probe,
    ) -> Result<(ConnectedWorkload, Option<String>), DaemonError> {
        let id = &workload.id;
        let unusable = |error| DaemonError::Unusable(format!("workload {id}: {error}"));
        let start = |config| {
            let providers = workload
                .offerings
                .iter()
                .map(|configured| configured.offering.pool.provider.clone())
                .collect();
            PolarsWorkload::start(config, providers, &self.polars_sockets)
        };
        let config = polars_service_config(config, probe).map_err(unusable)?;

        let is_shadow = self.purpose == Purpose::Scale && workload.policy.is_shadow();
        let (service, warning) = match start(config.clone()) {
            // In shadow mode, the address probably belongs to the autoscaler that the scheduler really uses.
            Err(polars::PolarsError::Listen { address, reason }) if is_shadow => {
                let warning = format!(
                    "Workload {id} gets no requests for workers, because the shadow cannot listen on {address}: {reason}. \
                     To send it requests, give it another `listen` [OSTLER-L001]"
                );
                tracing::warn!("{warning}");
                (start(polars::Config { rest: None, grpc: None, ..config }), Some(warning))
            }
            result => (result, None),
        };
        let connected = ConnectedWorkload {
            workload: Arc::new(service.map_err(unusable)?),
            kind: "polars",
            environment: BTreeMap::new(),
            name_variable: Some(ostler_workload_polars::NAME_VARIABLE),
        };
        Ok((connected, warning))
    }
}

/// Creates the client for a Ray cluster's GCS.
fn connect_ray(
    id: &WorkloadId,
    ray: &RayConfig,
    config: &Configuration,
    access: Access,
) -> Result<ConnectedWorkload, DaemonError> {
    let RayConnection { client_config, mut environment } = ray_connection(id, ray, config, access)?;
    environment.insert("RAY_ADDRESS".to_owned(), ray.address.clone());

    // The owner identifies this Ostler to the cluster. It stays the same after a restart, and is unique because two
    // Ostlers never share a store (the database with Ostler's state).
    let owner = format!("{} (store {})", host_name(), config.store.path.display());
    Ok(ConnectedWorkload {
        workload: Arc::new(RayWorkload::new(RayClientConfig { owner: Some(owner), ..client_config })),
        kind: "ray",
        environment,
        name_variable: None,
    })
}

/// How Ostler and new machines connect to a Ray cluster.
pub(crate) struct RayConnection {
    pub(crate) client_config: RayClientConfig,
    /// The environment variables with which a new machine authenticates: its token and its certificates.
    environment: BTreeMap<String, String>,
}

/// Resolves the address, the token and the TLS settings of a Ray workload.
pub(crate) fn ray_connection(
    id: &WorkloadId,
    ray: &RayConfig,
    config: &Configuration,
    access: Access,
) -> Result<RayConnection, DaemonError> {
    let token =
        token_source(&ray.auth).map_err(|error| DaemonError::Unusable(format!("workload {id}: {error}")))?;
    let mut environment = token.variables();
    if let Some(tls) = &ray.tls {
        environment.extend(tls_variables(tls));
    }

    let client_config = RayClientConfig {
        token,
        tls: ray.tls.clone(),
        access,
        call_timeout: Duration::from_millis(config.deadlines.observe.0),
        metrics_address: Some(
            ray.metrics_port.map_or_else(|| config.api.listen.to_string(), |port| format!(":{port}")),
        ),
        ..RayClientConfig::new(ray.address.clone())
    };
    Ok(RayConnection { client_config, environment })
}

/// The environment variables that make Ray on a new machine use TLS, and say where its certificates are.
fn tls_variables(tls: &RayTls) -> [(String, String); 4] {
    let path = |path: &Path| path.to_string_lossy().into_owned();
    let variables = [
        ("RAY_USE_TLS", "1".to_owned()),
        ("RAY_TLS_CA_CERT", path(&tls.ca_file)),
        ("RAY_TLS_SERVER_CERT", path(&tls.cert_file)),
        ("RAY_TLS_SERVER_KEY", path(&tls.key_file)),
    ];
    variables.map(|(name, value)| (name.to_owned(), value))
}

/// Where the client gets Ray's authentication token. An environment variable is read here, once.
fn token_source(auth: &RayAuth) -> Result<TokenSource, ostler_workload::WorkloadError> {
    Ok(match auth {
        RayAuth::None => TokenSource::Disabled,
        RayAuth::File(path) => TokenSource::File(path.clone()),
        RayAuth::FileIfThere(path) => TokenSource::OptionalFile(path.clone()),
        RayAuth::Variable(name) => TokenSource::Given(Token::new(&std::env::var(name).unwrap_or_default())?),
    })
}
