//! The transport that reaches the leader of an Ostler in a Kubernetes cluster, through the API server's pod proxy.
//!
//! The kubeconfig's credentials only authenticate the user to the API server. Ostler itself needs one of its own
//! tokens, which is read from its Secret, so the user must have permission to read that Secret.
//!
//! A *release* is one installation of Ostler, such as a Helm release. One of its replicas is the leader, and the others
//! are standbys.

use super::discovery::{self, Release, Replica};
use super::{ApiCall, ApiResponse, POLL_INTERVAL, READ_TIMEOUT};
use crate::args::ClusterArgs;
use crate::exit::CliError;
use http::{HeaderValue, Method, Request, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use ostler_http::{TOKEN_HEADER, Token};
use ostler_kube_client::{Connection, address, error_message, status_code};
use ostler_model::Access;
use serde_json::Value;
use std::cell::RefCell;
use std::fmt;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

/// How long to wait for a standby to become the leader. With the default Lease, a failover takes up to 10 s.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout of the `/healthz` request that asks a replica whether it is the leader.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the client only reads or submits actions. Determines the token and the access to the API server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Read,
    Act,
}

/// A client for one Ostler release in a cluster.
#[derive(Debug)]
pub(super) struct ClusterClient {
    cluster: Cluster,
    release: Release,
    purpose: Purpose,
    /// The token of `--token-file`, which is used instead of the tokens in the Secrets.
    explicit_token: Option<Token>,
    /// The cached leader. It is dropped when a request fails, so that the next request looks for the leader again.
    leader: RefCell<Option<Leader>>,
}

/// The leading replica, and the token to send to it.
#[derive(Debug, Clone)]
struct Leader {
    replica: Replica,
    token: Option<Token>,
}

/// A blocking connection to a Kubernetes API server.
struct Cluster {
    client: Client,
    /// The context and the API server's address, for messages.
    name: String,
    runtime: Runtime,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Display for ClusterClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in cluster {}", self.release, self.cluster.name)
    }
}

impl Cluster {
    fn connect(args: &ClusterArgs, purpose: Purpose) -> Result<Self, CliError> {
        let access = if purpose == Purpose::Act { Access::ReadWrite } else { Access::ReadOnly };
        let connection =
            Connection { kubeconfig: args.kubeconfig.clone(), context: args.context.clone(), access };
        let runtime = crate::runtime::build_runtime()?;

        let connected = runtime
            .block_on(async { connection.config().and_then(|config| Ok((config, connection.client()?))) });
        let (config, client) = connected.map_err(|error| CliError::NoLeader(error.message))?;
        let server = address(&config.cluster_url);
        let name =
            connection.context_name().map_or_else(|| server.clone(), |name| format!("{name} at {server}"));
        Ok(Self { client, name, runtime })
    }

    fn releases(&self, namespace: Option<&str>) -> Result<discovery::Releases, CliError> {
        let permission = match namespace {
            Some(namespace) => format!("list pods in namespace {namespace}"),
            None => "list pods in all namespaces (name Ostler's with -n)".to_owned(),
        };
        self.block_on_request(&permission, discovery::releases(&self.client, namespace))
    }

    /// Finds the release that `args` selects. Returns `None` if none matches, and an error if several do.
    fn find_release(&self, args: &ClusterArgs) -> Result<Option<Release>, CliError> {
        let mut found: Vec<Release> = self.releases(args.namespace.as_deref())?.into_keys().collect();
        found.retain(|release| args.release.as_ref().is_none_or(|name| *name == release.name));
        if found.len() <= 1 {
            return Ok(found.pop());
        }

        let options = |release: &Release| format!("\n  -n {} --release {}", release.namespace, release.name);
        let options: String = found.iter().map(options).collect();
        Err(CliError::Usage(format!("cluster {} has several Ostlers. Choose one:{options}", self.name)))
    }

    /// Runs a request to the API server with a timeout. `permission` describes the request in error messages.
    fn block_on_request<T>(
        &self,
        permission: &str,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, CliError> {
        let failed =
            |why: String| CliError::NoLeader(format!("cannot {permission} of cluster {}: {why}", self.name));
        match self.runtime.block_on(async { tokio::time::timeout(READ_TIMEOUT, call).await }) {
            Ok(Err(error)) if status_code(&error) == Some(403) => Err(self.forbidden(permission)),
            Ok(result) => result.map_err(|error| failed(error_message(&error))),
            Err(_) => Err(failed(format!("no answer within {} s", READ_TIMEOUT.as_secs()))),
        }
    }

    fn forbidden(&self, permission: &str) -> CliError {
        CliError::Forbidden { permission: permission.to_owned(), cluster: self.name.clone() }
    }
}

impl ClusterClient {
    /// Connects to the cluster and finds the release that `args` selects. The leader is found on the first request.
    pub(super) fn open(
        args: &ClusterArgs,
        purpose: Purpose,
        explicit_token: Option<Token>,
    ) -> Result<Self, CliError> {
        let cluster = Cluster::connect(args, purpose)?;
        let Some(release) = cluster.find_release(args)? else { return Err(no_release_error(args, &cluster)) };
        Ok(Self { cluster, release, purpose, explicit_token, leader: RefCell::default() })
    }

    /// Finds the Ostler in the kubeconfig's current context. `None` if there is no current context, the cluster cannot
    /// be reached, or no Ostler runs in it.
    pub(super) fn in_current_context(args: &ClusterArgs) -> Result<Option<Self>, CliError> {
        if Connection::default().context_name().is_none() {
            return Ok(None);
        }
        let Ok(cluster) = Cluster::connect(args, Purpose::Read) else { return Ok(None) };
        let release = match cluster.find_release(args) {
            Ok(Some(release)) => release,
            Ok(None) | Err(CliError::NoLeader(_)) => return Ok(None),
            Err(error) => return Err(error),
        };
        Ok(Some(Self {
            cluster,
            release,
            purpose: Purpose::Read,
            explicit_token: None,
            leader: RefCell::default(),
        }))
    }

    /// Sends a request to the leader.
    pub(super) fn send(&self, call: ApiCall<'_>) -> Result<ApiResponse, CliError> {
        let mut leader = match self.leader.take() {
            Some(cached) => cached,
            None => self.find_leader()?,
        };
        let mut response = self.send_to(&leader, call)?;

        // After an Argo CD sync, the Secret has a new read token about a minute before the pods have it. Try the admin
        // token in the meantime.
        if response.status() == StatusCode::UNAUTHORIZED
            && self.explicit_token.is_none()
            && let Ok(token @ Some(_)) = self.read_token(leader.replica.admin_secret.as_deref())
        {
            leader.token = token;
            response = self.send_to(&leader, call)?;
        }

        if response.status() != StatusCode::UNAUTHORIZED {
            self.leader.replace(Some(leader));
        } else if self.explicit_token.is_none() {
            let why =
                "does not accept the token in its Secret. If that has just changed, try again in a minute";
            return Err(CliError::NoLeader(format!("Ostler {self} {why}")));
        }
        Ok(response)
    }

    fn send_to(&self, leader: &Leader, call: ApiCall<'_>) -> Result<ApiResponse, CliError> {
        let sent = self.proxy(&leader.replica, call, leader.token.as_ref(), call.timeout());
        self.cluster.runtime.block_on(sent).map_err(|failure| match failure {
            ProxyError::Forbidden => self.proxy_forbidden_error(call),
            ProxyError::Unreachable(why) => {
                CliError::NoLeader(format!("the leader of Ostler {self} did not answer: {why}"))
            }
        })
    }

    /// Finds the leading replica, and chooses the token for it.
    fn find_leader(&self) -> Result<Leader, CliError> {
        let replica = self.leading_replica()?;
        let token = match (&self.explicit_token, self.purpose, &replica.admin_secret) {
            (Some(token), ..) => Some(token.clone()),
            (None, Purpose::Act, Some(secret)) => self.read_token(Some(secret))?,
            (None, ..) => self.read_token(replica.read_secret.as_deref())?,
        };
        Ok(Leader { replica, token })
    }

    /// Probes all replicas and ports concurrently, because a dead node or a firewall never responds. While there are
    /// standbys but no leader, a failover is in progress, and the probes are repeated for up to [`FAILOVER_TIMEOUT`].
    fn leading_replica(&self) -> Result<Replica, CliError> {
        const PROBE: ApiCall<'_> = ApiCall { path: "/healthz", body: None };
        let started = Instant::now();
        loop {
            let mut releases = self.cluster.releases(Some(&self.release.namespace))?;
            let replicas = releases.remove(&self.release).unwrap_or_default();
            let mut probes = JoinSet::new();
            for replica in replicas.into_iter().filter(|replica| replica.is_running) {
                let probe = self.proxy(&replica, PROBE, None, PROBE_TIMEOUT);
                probes.spawn_on(async move { (replica, probe.await) }, self.cluster.runtime.handle());
            }

            // `findings` says for each pod why it is not the leader, for the error message.
            let mut findings = Vec::new();
            let mut has_standby = false;
            while let Some(Ok((replica, response))) = self.cluster.runtime.block_on(probes.join_next()) {
                let Replica { pod, port, .. } = &replica;
                // `/healthz` reports a `problem` if the replica holds the Lease, but has been starting for too long.
                if let Ok(response) = &response
                    && let Some(problem) = json_body(response)["problem"].as_str()
                {
                    return Err(CliError::NoLeader(format!(
                        "pod {pod} holds the Lease of Ostler {self}: {problem}"
                    )));
                }

                // Match on whether the pod is healthy, and on its `leads` field, which older releases do not send.
                match response
                    .map(|response| (response.status().is_success(), json_body(&response)["leads"].as_bool()))
                {
                    Ok((_, Some(true))) => return Ok(replica),
                    Ok((_, Some(false))) => {
                        has_standby = true;
                        findings.push(format!("pod {pod} stands by"));
                    }
                    Ok((true, None)) => findings.push(format!("pod {pod} is older than this command")),
                    Ok((false, None)) => findings.push(format!("pod {pod} is unhealthy")),
                    Err(ProxyError::Forbidden) => return Err(self.proxy_forbidden_error(PROBE)),
                    Err(ProxyError::Unreachable(why)) => {
                        findings
                            .push(format!("the API server cannot reach port {port} of pod {pod} ({why})"));
                    }
                }
            }

            if !has_standby || started.elapsed() > FAILOVER_TIMEOUT {
                return Err(self.no_leader_error(findings));
            }
            std::thread::sleep(POLL_INTERVAL * 4);
        }
    }

    /// The error for a release without a leader, with what was found about each of its pods.
    fn no_leader_error(&self, mut findings: Vec<String>) -> CliError {
        if findings.is_empty() {
            return CliError::NoLeader(format!("no pod of Ostler {self} is running"));
        }
        findings.sort();
        let Release { namespace, name } = &self.release;
        CliError::NoLeader(format!(
            "found no leader of Ostler {self}: {}. If a firewall is in the way, let the control plane reach one of these ports. \
             Commands other than `handover` also work in a pod: \
             `kubectl -n {namespace} exec deploy/{name} -- ostler …`",
            findings.join("; ")
        ))
    }

    /// Reads the token from a Secret in the release's namespace. `None` if no Secret is named.
    fn read_token(&self, secret: Option<&str>) -> Result<Option<Token>, CliError> {
        let Some(name) = secret else { return Ok(None) };
        let namespace = &self.release.namespace;
        let secrets: Api<Secret> = Api::namespaced(self.cluster.client.clone(), namespace);
        let secret = self
            .cluster
            .block_on_request(&format!("get secrets/{name} in namespace {namespace}"), secrets.get(name))?;

        let token = secret.data.and_then(|mut data| data.remove("token"));
        let empty = || {
            CliError::NoLeader(format!("Secret {name} of Ostler {self} has no token. Ostler's log says why"))
        };
        token.and_then(|token| Token::new(&String::from_utf8_lossy(&token.0))).map(Some).ok_or_else(empty)
    }

    /// The error for a user who lacks the RBAC permission on `pods/proxy` that the request needs.
    fn proxy_forbidden_error(&self, call: ApiCall<'_>) -> CliError {
        let verb = if call.body.is_some() { "create" } else { "get" };
        self.cluster.forbidden(&format!("{verb} pods/proxy in namespace {}", self.release.namespace))
    }

    /// Builds a request to a replica through the pod proxy. The future borrows nothing, so it can be spawned.
    fn proxy(
        &self,
        replica: &Replica,
        call: ApiCall<'_>,
        token: Option<&Token>,
        timeout: Duration,
    ) -> impl Future<Output = Result<ApiResponse, ProxyError>> + use<> {
        let namespace = &self.release.namespace;
        let Replica { pod, port, .. } = replica;
        let mut request = Request::builder()
            .method(if call.body.is_some() { Method::POST } else { Method::GET })
            .uri(format!("/api/v1/namespaces/{namespace}/pods/{pod}:{port}/proxy{}", call.path));
        if let Some(mut token) =
            token.and_then(|token| HeaderValue::from_bytes(token.expose().as_bytes()).ok())
        {
            token.set_sensitive(true);
            request = request.header(TOKEN_HEADER, token);
        }
        let request = request.body(call.body.unwrap_or_default().as_bytes().to_vec().into());

        let client = self.cluster.client.clone();
        let exchange = async move {
            let (head, body) = client.send(request.map_err(kube::Error::HttpError)?).await?.into_parts();
            Ok::<_, kube::Error>(ApiResponse::from_parts(head, body.collect_bytes().await?.into()))
        };
        async move {
            match tokio::time::timeout(timeout, exchange).await {
                Ok(Ok(response)) => check_proxy_response(response),
                Ok(Err(error)) => Err(ProxyError::Unreachable(error_message(&error))),
                Err(_) => Err(ProxyError::Unreachable(format!("no answer within {} s", timeout.as_secs()))),
            }
        }
    }
}

/// Why a request has not reached Ostler.
enum ProxyError {
    /// The API server denied the use of the pod proxy.
    Forbidden,
    /// The API server or the pod could not be reached, for the given reason.
    Unreachable(String),
}

/// Separates the API server's own errors, whose body has `kind: Status`, from the responses of Ostler.
fn check_proxy_response(response: ApiResponse) -> Result<ApiResponse, ProxyError> {
    if response.status().is_success() {
        return Ok(response);
    }
    let error = json_body(&response);
    if error["kind"] != "Status" {
        return Ok(response);
    }
    if response.status() == StatusCode::FORBIDDEN {
        return Err(ProxyError::Forbidden);
    }
    Err(ProxyError::Unreachable(error["message"].as_str().unwrap_or_default().to_owned()))
}

/// Parses a response body as JSON. Anything else becomes `null`.
fn json_body(response: &ApiResponse) -> Value {
    serde_json::from_slice(response.body()).unwrap_or_default()
}

fn no_release_error(args: &ClusterArgs, cluster: &Cluster) -> CliError {
    let release = args.release.as_ref().map(|name| format!(" of release {name}")).unwrap_or_default();
    let message = match &args.namespace {
        Some(namespace) => format!(
            "found no Ostler{release} in namespace {namespace} of cluster {}. `-n` names Ostler's own namespace; a pod's \
             goes into its name, as in `pod/{namespace}/NAME`",
            cluster.name
        ),
        None => format!("found no Ostler{release} in cluster {}", cluster.name),
    };
    CliError::NoLeader(format!(
        "{message}. If Ostler is scaled to zero, nobody launches nodes for it: scale it up, or return its NodePools with \
         `ostler handover --to-karpenter --in-place`"
    ))
}
