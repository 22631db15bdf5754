//! The connection to one life of a GCS: made when it is needed, thrown away when it breaks or when the cluster
//! behind it is another one.

use crate::auth::Credentials;
use crate::config::Config;
use crate::error::{
    denied, explain, is_connection_trouble, is_wrong_cluster, permanent, timed_out, transient,
};
use crate::greeting::{self, Greeting};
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

/// Between two attempts to reach a GCS that is away.
const BACKOFF: Backoff = Backoff { first: Millis(250), most: Millis::secs(5) };

/// What every call carries.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    pub(crate) channel: Transport,
    pub(crate) token: Option<MetadataValue<Ascii>>,
    pub(crate) cluster: Option<MetadataValue<Ascii>>,
}

impl Caller {
    /// A request with its headers. Ray's own client names the cluster in each call, so that a GCS that has
    /// come back as another cluster refuses it instead of mixing the two up.
    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let headers = request.metadata_mut();
        self.token.iter().for_each(|token| drop(headers.insert("authorization", token.clone())));
        self.cluster.iter().for_each(|id| drop(headers.insert("ray_cluster_id", id.clone())));
        request
    }
}

/// One life of the GCS.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) caller: Caller,
    pub(crate) greeting: Greeting,
    /// What a worker needs to be let in, as of the moment when Ostler was.
    pub(crate) credentials: Credentials,
    /// What this GCS was last told that the cluster can become.
    pub(crate) cluster_config: Mutex<Option<ClusterConfig>>,
}

/// The way to the GCS.
#[derive(Debug)]
pub(crate) struct Link {
    config: Config,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    session: Option<Arc<Session>>,
    away: Option<Away>,
}

#[derive(Debug)]
struct Away {
    error: WorkloadError,
    retry_at: Instant,
    failures: u32,
}

impl Link {
    pub(crate) fn new(config: Config) -> Self {
        Self { config, state: Mutex::default() }
    }

    pub(crate) fn config(&self) -> &Config {
        &self.config
    }

    /// One call, in the session that is there or a new one. If the cluster behind the address was replaced, the
    /// call is made once more, in a session with the new one.
    pub(crate) async fn call<T, F>(
        &self,
        name: &'static str,
        make: impl Fn(Arc<Session>) -> F,
    ) -> Result<T, WorkloadError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut session = self.session().await?;
        let mut outcome = self.attempt(name, make(Arc::clone(&session))).await;
        let is_replaced = matches!(&outcome, Err(Trouble::WrongCluster(_)));
        if is_replaced {
            tracing::info!(address = self.config.address, "Ray's GCS was restarted or replaced");
        }
        // A token of a Kubernetes service account expires, and a new session reads its file again.
        if is_replaced || matches!(&outcome, Err(Trouble::Answer(error)) if error.code == "ray.auth") {
            self.forget(&session).await;
            session = self.session().await?;
            outcome = self.attempt(name, make(Arc::clone(&session))).await;
        }
        match outcome {
            Ok(reply) => Ok(reply),
            Err(Trouble::Connection(error)) => {
                self.lost(&session, error.clone()).await;
                Err(error)
            }
            Err(Trouble::WrongCluster(error) | Trouble::Answer(error)) => Err(error),
        }
    }

    async fn attempt<T>(
        &self,
        name: &'static str,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, Trouble> {
        let (address, limit) = (&self.config.address, self.config.call_timeout);
        match timeout(limit, call).await {
            Ok(Ok(reply)) => Ok(reply.into_inner()),
            Ok(Err(status)) => Err(Trouble::of(&self.config, name, &status)),
            // A connection that swallows calls may be dead without knowing it: the next call gets a new one.
            Err(_) => Err(Trouble::Connection(timed_out(address, name, limit))),
        }
    }

    /// The session that is there, or a new one.
    pub(crate) async fn session(&self) -> Result<Arc<Session>, WorkloadError> {
        let mut state = self.state.lock().await;
        if let Some(session) = &state.session {
            return Ok(Arc::clone(session));
        }
        if let Some(away) = state.away.as_ref().filter(|away| Instant::now() < away.retry_at) {
            return Err(away.error.clone());
        }
        match self.open().await {
            Ok(session) => {
                let session = Arc::new(session);
                if state.away.take().is_some() {
                    tracing::info!(address = self.config.address, "Ray's GCS is back");
                }
                state.session = Some(Arc::clone(&session));
                Ok(session)
            }
            Err(error) => {
                state.fail(&self.config.address, error.clone());
                Err(error)
            }
        }
    }

    async fn open(&self) -> Result<Session, WorkloadError> {
        let limit = self.config.call_timeout;
        let token = self.config.token.find()?.map(|token| token.header()).transpose()?;
        let channel = Transport::new(channel(&self.config)?, self.config.access);
        let caller = Caller { channel, token, cluster: None };
        let greeted = timeout(limit, greeting::greet(&self.config, caller)).await;
        let (caller, greeting) =
            greeted.map_err(|_| timed_out(&self.config.address, "GetClusterId", limit))??;
        let credentials = Credentials(self.config.token.variables());
        Ok(Session { caller, greeting, credentials, cluster_config: Mutex::default() })
    }

    async fn forget(&self, old: &Arc<Session>) {
        let mut state = self.state.lock().await;
        if state.session.as_ref().is_some_and(|current| Arc::ptr_eq(current, old)) {
            state.session = None;
        }
    }

    async fn lost(&self, old: &Arc<Session>, error: WorkloadError) {
        self.forget(old).await;
        let mut state = self.state.lock().await;
        if state.session.is_none() {
            state.fail(&self.config.address, error);
        }
    }
}

impl State {
    /// Remembers that the GCS is away, and says so once.
    fn fail(&mut self, address: &str, error: WorkloadError) {
        let failures = match &self.away {
            Some(away) => away.failures.saturating_add(1),
            None => {
                tracing::warn!(address, %error, "Ray's GCS does not answer, trying again");
                1
            }
        };
        self.away = Some(Away { error, retry_at: Instant::now() + BACKOFF.pause(failures), failures });
    }
}

enum Trouble {
    WrongCluster(WorkloadError),
    Connection(WorkloadError),
    Answer(WorkloadError),
}

impl Trouble {
    fn of(config: &Config, call: &str, status: &Status) -> Self {
        let error = explain(config, call, status);
        if is_wrong_cluster(status) {
            Self::WrongCluster(error)
        } else if is_connection_trouble(status) {
            Self::Connection(error)
        } else {
            Self::Answer(error)
        }
    }
}

/// A channel that connects with its first call.
pub(crate) fn channel(config: &Config) -> Result<Channel, WorkloadError> {
    let bad = |why: String| {
        permanent("ray.address", format!("{:?} is not HOST:PORT of a GCS: {why}", config.address))
    };
    let (host, port) = config.address.rsplit_once(':').ok_or_else(|| bad("it has no port".into()))?;
    if host.is_empty() || port.parse::<u16>().is_err() {
        return Err(bad("write e.g. 10.0.0.1:6379".into()));
    }
    let scheme = if config.tls.is_some() { "https" } else { "http" };
    let mut endpoint =
        Endpoint::from_shared(format!("{scheme}://{}", config.address)).map_err(|e| bad(e.to_string()))?;
    if let Some(tls) = &config.tls {
        let unusable = |e: tonic::transport::Error| {
            permanent("ray.tls", format!("Ray's certificates cannot be used: {}", chain(&e)))
        };
        endpoint = endpoint.tls_config(certificates(tls)?).map_err(unusable)?;
    }
    Ok(endpoint.connect_timeout(config.call_timeout).tcp_nodelay(true).connect_lazy())
}

fn certificates(tls: &RayTls) -> Result<ClientTlsConfig, WorkloadError> {
    let read = |path: &Path| {
        std::fs::read(path)
            .map_err(|error| denied("ray.tls", format!("cannot read {}: {error}", path.display())))
    };
    let identity = Identity::from_pem(read(&tls.cert_file)?, read(&tls.key_file)?);
    Ok(ClientTlsConfig::new().ca_certificate(Certificate::from_pem(read(&tls.ca_file)?)).identity(identity))
}

/// An error with its cause.
fn chain(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), |cause| format!("{error}: {cause}"))
}

/// For the greeting, where no session is there yet.
pub(crate) fn refused(config: &Config, call: &'static str) -> impl Fn(Status) -> WorkloadError {
    move |status| explain(config, call, &status)
}

/// A reply that lacks what it must have.
pub(crate) fn odd(config: &Config, what: &str) -> WorkloadError {
    transient("ray.protocol", format!("Ray's GCS at {} answered without {what}", config.address))
}
