//! Manages the gRPC connection to Ray's GCS. It connects lazily, reconnects with a backoff after a failure, and repeats
//! the handshake when the GCS has been restarted or replaced.
//!
//! A [`Session`] here is one established connection, and is unrelated to Ray's session name.

use crate::auth::Credentials;
use crate::config::Config;
use crate::error::{
    denied, error_from_status, is_connection_error, is_wrong_cluster, permanent, timed_out, transient,
};
use crate::handshake::{self, GcsInfo};
use crate::proto::autoscaler::ClusterConfig;
use crate::transport::Transport;
use ostler_config::RayTls;
use ostler_model::{Backoff, Millis};
use ostler_workload::WorkloadError;
use std::path::Path;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout};
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint, Identity};
use tonic::{Request, Response, Status};

/// The delay between attempts to connect to an unreachable GCS.
const BACKOFF: Backoff = Backoff { initial: Millis(250), max: Millis::secs(5) };

/// A gRPC channel, together with the headers that every request carries.
#[derive(Debug, Clone)]
pub(crate) struct GcsClient {
    pub(crate) channel: Transport,
    /// The `authorization` header. `None` if authentication is disabled.
    pub(crate) token: Option<MetadataValue<Ascii>>,
    /// The `ray_cluster_id` header. `None` until the handshake has fetched it.
    pub(crate) cluster_id: Option<MetadataValue<Ascii>>,
}

impl GcsClient {
    /// Wraps a message in a request with the headers. As in Ray's own client, the cluster id makes a GCS reject the
    /// request if it now belongs to a different cluster.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("authorization", token.clone());
        }
        if let Some(cluster_id) = &self.cluster_id {
            request.metadata_mut().insert("ray_cluster_id", cluster_id.clone());
        }
        request
    }
}

/// An established connection to the GCS, after the handshake.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) gcs_client: GcsClient,
    pub(crate) gcs: GcsInfo,
    /// The authentication variables for new workers, read when this session's token was accepted.
    pub(crate) credentials: Credentials,
    /// The `ClusterConfig` that was last reported in this session, kept to avoid sending it again.
    pub(crate) reported_config: Mutex<Option<ClusterConfig>>,
}

/// A connection to the GCS that opens a new [`Session`] whenever there is no usable one.
#[derive(Debug)]
pub(crate) struct GcsConnection {
    config: Config,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    session: Option<Arc<Session>>,
    outage: Option<Outage>,
}

/// A series of consecutive connection failures.
#[derive(Debug)]
struct Outage {
    /// The latest error, which calls return without connecting until `retry_at`.
    error: WorkloadError,
    retry_at: Instant,
    failures: u32,
}

impl GcsConnection {
    pub(crate) fn new(config: Config) -> Self {
        Self { config, state: Mutex::default() }
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// Makes the gRPC call that `send` builds, connecting first if necessary. `name` is the method's name for errors.
    /// If the GCS rejects the cluster id or the token, the call is retried once in a new session.
    pub(crate) async fn call<T, F>(
        &self,
        name: &'static str,
        send: impl Fn(Arc<Session>) -> F,
    ) -> Result<T, WorkloadError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut session = self.session().await?;
        let mut outcome = self.attempt(name, send(Arc::clone(&session))).await;
        let is_replaced = matches!(&outcome, Err(CallError::WrongCluster(_)));
        if is_replaced {
            tracing::info!(address = self.config.address, "Ray's GCS was restarted or replaced");
        }

        // Kubernetes service account tokens expire, and a new session rereads the token file.
        if is_replaced || matches!(&outcome, Err(CallError::Rejected(error)) if error.code == "ray.auth") {
            self.discard_session(&session).await;
            session = self.session().await?;
            outcome = self.attempt(name, send(Arc::clone(&session))).await;
        }

        match outcome {
            Ok(reply) => Ok(reply),
            Err(CallError::Connection(error)) => {
                self.handle_connection_loss(&session, error.clone()).await;
                Err(error)
            }
            Err(CallError::WrongCluster(error) | CallError::Rejected(error)) => Err(error),
        }
    }

    /// Awaits one call with the configured timeout, and classifies its failure.
    async fn attempt<T>(
        &self,
        name: &'static str,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, CallError> {
        let limit = self.config.call_timeout;
        match timeout(limit, call).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => Err(CallError::from_status(&self.config, name, &status)),
            // The connection may be half-open, so a timeout makes the next call reconnect.
            Err(_) => Err(CallError::Connection(timed_out(&self.config.address, name, limit))),
        }
    }

    /// Returns the current session, or opens a new one. During a backoff, it returns the previous error instead.
    pub(crate) async fn session(&self) -> Result<Arc<Session>, WorkloadError> {
        let mut state = self.state.lock().await;
        if let Some(session) = &state.session {
            return Ok(Arc::clone(session));
        }
        if let Some(outage) = state.outage.as_ref().filter(|outage| Instant::now() < outage.retry_at) {
            return Err(outage.error.clone());
        }

        match self.open_session().await {
            Ok(session) => {
                let session = Arc::new(session);
                if state.outage.take().is_some() {
                    tracing::info!(address = self.config.address, "Ray's GCS is back");
                }
                state.session = Some(Arc::clone(&session));
                Ok(session)
            }
            Err(error) => {
                state.record_failure(&self.config.address, error.clone());
                Err(error)
            }
        }
    }

    async fn open_session(&self) -> Result<Session, WorkloadError> {
        let limit = self.config.call_timeout;
        let token = self.config.token.find()?.map(|token| token.header()).transpose()?;
        let channel = Transport::new(channel(&self.config)?, self.config.access);
        let gcs_client = GcsClient { channel, token, cluster_id: None };

        let result = timeout(limit, handshake::run(&self.config, gcs_client)).await;
        let (gcs_client, gcs) =
            result.map_err(|_| timed_out(&self.config.address, "GetClusterId", limit))??;
        let credentials = Credentials(self.config.token.variables());
        Ok(Session { gcs_client, gcs, credentials, reported_config: Mutex::default() })
    }

    /// Drops the session `old`, unless a concurrent call has already replaced it.
    async fn discard_session(&self, old: &Arc<Session>) {
        let mut state = self.state.lock().await;
        if state.session.as_ref().is_some_and(|current| Arc::ptr_eq(current, old)) {
            state.session = None;
        }
    }

    /// Drops the session `old` and starts a backoff, unless a concurrent call has already reconnected.
    async fn handle_connection_loss(&self, old: &Arc<Session>, error: WorkloadError) {
        self.discard_session(old).await;
        let mut state = self.state.lock().await;
        if state.session.is_none() {
            state.record_failure(&self.config.address, error);
        }
    }
}

impl State {
    /// Records a connection failure and schedules the next attempt. Only the first failure of an outage is logged.
    fn record_failure(&mut self, address: &str, error: WorkloadError) {
        let failures = match &self.outage {
            Some(outage) => outage.failures.saturating_add(1),
            None => {
                tracing::warn!(address, %error, "Ray's GCS does not answer, trying again");
                1
            }
        };
        self.outage =
            Some(Outage { error, retry_at: Instant::now() + BACKOFF.duration_after(failures), failures });
    }
}

/// A failed call, classified by what it means for the session.
enum CallError {
    /// The GCS rejected the session's cluster id.
    WrongCluster(WorkloadError),
    /// The connection failed or timed out.
    Connection(WorkloadError),
    /// The GCS responded with any other error.
    Rejected(WorkloadError),
}

impl CallError {
    fn from_status(config: &Config, call: &str, status: &Status) -> Self {
        let error = error_from_status(config, call, status);
        if is_wrong_cluster(status) {
            Self::WrongCluster(error)
        } else if is_connection_error(status) {
            Self::Connection(error)
        } else {
            Self::Rejected(error)
        }
    }
}

/// Creates a channel to `config.address` that connects on its first call.
pub(crate) fn channel(config: &Config) -> Result<Channel, WorkloadError> {
    let invalid_address = |reason: String| {
        permanent("ray.address", format!("{:?} is not HOST:PORT of a GCS: {reason}", config.address))
    };
    let (host, port) =
        config.address.rsplit_once(':').ok_or_else(|| invalid_address("it has no port".into()))?;
    if host.is_empty() || port.parse::<u16>().is_err() {
        return Err(invalid_address("write e.g. 10.0.0.1:6379".into()));
    }

    let scheme = if config.tls.is_some() { "https" } else { "http" };
    let mut endpoint = Endpoint::from_shared(format!("{scheme}://{}", config.address))
        .map_err(|error| invalid_address(error.to_string()))?;
    if let Some(tls) = &config.tls {
        let unusable = |error: tonic::transport::Error| {
            permanent("ray.tls", format!("Ray's certificates cannot be used: {}", format_with_cause(&error)))
        };
        endpoint = endpoint.tls_config(load_tls_config(tls)?).map_err(unusable)?;
    }
    Ok(endpoint.connect_timeout(config.call_timeout).tcp_nodelay(true).connect_lazy())
}

fn load_tls_config(tls: &RayTls) -> Result<ClientTlsConfig, WorkloadError> {
    let read = |path: &Path| {
        std::fs::read(path)
            .map_err(|error| denied("ray.tls", format!("cannot read {}: {error}", path.display())))
    };
    let identity = Identity::from_pem(read(&tls.cert_file)?, read(&tls.key_file)?);
    Ok(ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read(&tls.ca_file)?)).identity(identity))
}

/// Formats an error together with its direct cause.
fn format_with_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// Returns a converter for `map_err`, for calls that bypass [`GcsConnection::call`], such as those of the handshake.
pub(crate) fn status_converter(config: &Config, call: &'static str) -> impl Fn(Status) -> WorkloadError {
    move |status| error_from_status(config, call, &status)
}

/// The error for a reply that does not contain the required field `what`.
pub(crate) fn missing_field_error(config: &Config, what: &str) -> WorkloadError {
    transient("ray.protocol", format!("Ray's GCS at {} answered without {what}", config.address))
}
