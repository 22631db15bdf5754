//! Creates the real clients of workloads and providers, and decides which of them may write.

use crate::clients::connections::{Connect, Connected, Providers};
use crate::clients::{kubernetes, providers};
use crate::clock::duration;
use crate::error::DaemonError;
use crate::run::store_writer::host_name;
use ostler_config::{
    Command, Configuration, PolarsConfig, Probe, ProbeKind, RayAuth, RayConfig, RayTls, WorkloadConfig,
    WorkloadKind,
};
use ostler_http::{Followed, TlsFiles};
use ostler_model::{Access, ProviderId, WorkloadId};
use ostler_provider::{Provider, ReadOnlyProvider};
use ostler_workload::ReadOnlyWorkload;
use ostler_workload_polars::{self as polars, PolarsWorkload};
use ostler_workload_ray::{Config as RayClient, RayWorkload, Token, TokenSource};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Connects to what the configuration names. Every client gets its [`Access`] here.
#[derive(Debug, Clone, Default)]
pub struct RealOutside {
    polars: ostler_workload_polars::Sockets,
    purpose: Purpose,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Purpose {
    /// The clients of shadows are read-only, and all others may write.
    #[default]
    Scale,
    /// All clients are read-only.
    Check,
    /// Only the providers may write.
    TryLaunches,
}

impl RealOutside {
    pub(crate) fn to(purpose: Purpose) -> Self {
        Self { purpose, ..Self::default() }
    }
}

impl Connect for RealOutside {
    fn provider(
        &self,
        all: &Configuration,
        id: &ProviderId,
        running: &Providers,
    ) -> Result<Arc<dyn Provider>, DaemonError> {
        let config = all
            .providers
            .get(id)
            .ok_or_else(|| DaemonError::Unusable(format!("provider {id} is not configured [OSTLER-D009]")))?;
        let access = match self.purpose {
            Purpose::Scale => all.access_to(id),
            Purpose::Check => Access::ReadOnly,
            Purpose::TryLaunches => Access::ReadWrite,
        };

        let provider = providers::open(all, id, config, running, access)
            .map_err(|error| DaemonError::Unusable(format!("provider {id}: {error}")))?;
        Ok(if access.may_write() { provider } else { Arc::new(ReadOnlyProvider::new(provider)) })
    }

    fn workload(&self, all: &Configuration, id: &WorkloadId) -> Result<Connected, DaemonError> {
        let Some(workload) = all.workloads.iter().find(|workload| workload.id == *id) else {
            return Err(DaemonError::Unusable(format!("workload {id} is not configured [OSTLER-D009]")));
        };
        let access = match self.purpose {
            Purpose::Scale => workload.access(),
            Purpose::Check | Purpose::TryLaunches => Access::ReadOnly,
        };

        let (mut connected, warning) = match &workload.kind {
            WorkloadKind::Ray(ray) => (ray_workload(id, ray, all, access)?, None),
            WorkloadKind::Polars(polars, probe) => self.polars_workload(workload, polars, probe)?,
            WorkloadKind::Kubernetes(kind) => (kubernetes::workload(workload, kind, access)?, None),
        };
        if !access.may_write() {
            connected.workload = Arc::new(ReadOnlyWorkload::new(connected.workload, warning));
        }
        Ok(connected)
    }
}

/// What the service is told. Tokens and secret paths follow their files.
fn polars_config(config: &PolarsConfig, probe: &Probe) -> Result<polars::Config, polars::PolarsError> {
    let rest = config.rest.as_ref().map(|rest| match &rest.secret_path_file {
        Some(file) => polars::Rest::secret(rest.listen, file.clone()),
        None => {
            let path = rest.path.as_ref().map(|path| path.0.clone()).unwrap_or_default();
            Ok(polars::Rest { listen: rest.listen, path: Followed::fixed(path), secret: false })
        }
    });
    let port = probe.port.unwrap_or_default();
    let kind = match probe.probe {
        ProbeKind::Running => polars::ProbeKind::Running,
        ProbeKind::Tcp => polars::ProbeKind::Tcp(port),
        ProbeKind::Http => polars::ProbeKind::Http(port, probe.path.clone()),
        ProbeKind::Command => polars::ProbeKind::Command(match probe.command.clone() {
            Some(Command::Words(words)) => words,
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
        token: config.access.token_file.clone().map(ostler_http::Token::follow).transpose()?,
        networks: config.access.networks.clone(),
        host_names: config.access.host_names.iter().flatten().map(|name| name.0.clone()).collect(),
        insecure: config.access.insecure,
        max_body_bytes: config.max_body_bytes as usize,
        probe: polars::Probe { kind, interval: duration(probe.interval), timeout: duration(probe.timeout) },
    })
}

impl RealOutside {
    /// The workload, and a warning if it does without its scaling service.
    fn polars_workload(
        &self,
        workload: &WorkloadConfig,
        config: &PolarsConfig,
        probe: &Probe,
    ) -> Result<(Connected, Option<String>), DaemonError> {
        let id = &workload.id;
        let unusable = |error| DaemonError::Unusable(format!("workload {id}: {error}"));
        let start = |config| {
            let providers = workload.offerings.iter().map(|one| one.offering.pool.provider.clone()).collect();
            PolarsWorkload::start(config, providers, &self.polars)
        };
        let config = polars_config(config, probe).map_err(unusable)?;

        let is_shadow = self.purpose == Purpose::Scale && workload.policy.is_shadow();
        let (service, warning) = match start(config.clone()) {
            // The autoscaler that the scheduler talks to has this address.
            Err(polars::PolarsError::Listen { address, reason }) if is_shadow => {
                let warning = format!(
                    "Workload {id} gets no requests for workers, because the shadow cannot listen on {address}: {reason}. \
                     To send it requests, give it another `listen` [OSTLER-L001]"
                );
                tracing::warn!("{warning}");
                (start(polars::Config { rest: None, grpc: None, ..config }), Some(warning))
            }
            started => (started, None),
        };
        let connected = Connected {
            workload: Arc::new(service.map_err(unusable)?),
            kind: "polars",
            environment: BTreeMap::new(),
            name_variable: Some(ostler_workload_polars::NAME_VARIABLE),
        };
        Ok((connected, warning))
    }
}

fn ray_workload(
    id: &WorkloadId,
    ray: &RayConfig,
    config: &Configuration,
    access: Access,
) -> Result<Connected, DaemonError> {
    let (client, mut environment) = ray_client(id, ray, config, access)?;
    environment.insert("RAY_ADDRESS".to_owned(), ray.address.clone());
    // The same after a restart. Two Ostlers never share a store.
    let owner = format!("{} (store {})", host_name(), config.store.path.display());
    Ok(Connected {
        workload: Arc::new(RayWorkload::new(RayClient { owner: Some(owner), ..client })),
        kind: "ray",
        environment,
        name_variable: None,
    })
}

/// How the cluster is reached, and what a machine needs to prove who it is.
pub(crate) fn ray_client(
    id: &WorkloadId,
    ray: &RayConfig,
    config: &Configuration,
    access: Access,
) -> Result<(RayClient, BTreeMap<String, String>), DaemonError> {
    let token =
        token_source(&ray.auth).map_err(|error| DaemonError::Unusable(format!("workload {id}: {error}")))?;
    let mut environment = token.variables();
    environment.extend(ray.tls.iter().flat_map(tls_variables));
    let client = RayClient {
        token,
        tls: ray.tls.clone(),
        access,
        call_timeout: Duration::from_millis(config.deadlines.observe.0),
        metrics_address: Some(
            ray.metrics_port.map_or_else(|| config.api.listen.to_string(), |port| format!(":{port}")),
        ),
        ..RayClient::new(ray.address.clone())
    };
    Ok((client, environment))
}

/// What tells a machine of a cluster with encrypted connections where its certificates are.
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

fn token_source(auth: &RayAuth) -> Result<TokenSource, ostler_workload::WorkloadError> {
    Ok(match auth {
        RayAuth::None => TokenSource::Nowhere,
        RayAuth::File(path) => TokenSource::File(path.clone()),
        RayAuth::FileIfThere(path) => TokenSource::FileIfThere(path.clone()),
        RayAuth::Variable(name) => TokenSource::Given(Token::new(&std::env::var(name).unwrap_or_default())?),
    })
}
