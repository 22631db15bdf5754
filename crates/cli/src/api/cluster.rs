//! Requests to the leader of an Ostler in a Kubernetes cluster, through the API server's proxy for pods.
//!
//! The kubeconfig's credentials end at the API server. Ostler gets one of its own tokens, which the user must be permitted to
//! read from its Secret.

use super::discovery::{self, Release, Replica};
use super::{Answer, Call, DEADLINE, POLL};
use crate::args::ClusterArgs;
use crate::exit::Trouble;
use http::{HeaderValue, Method, Request, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use ostler_http::{TOKEN_HEADER, Token};
use ostler_kube_client::{Connection, address, reason, status};
use ostler_model::Access;
use serde_json::Value;
use std::cell::RefCell;
use std::fmt;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

/// A standby takes over within the 10 s of the usual Lease.
const FAILOVER_WITHIN: Duration = Duration::from_secs(30);
const PROBE_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Read,
    Act,
}

/// One Ostler in a cluster.
#[derive(Debug)]
pub(super) struct InCluster {
    cluster: Cluster,
    release: Release,
    purpose: Purpose,
    /// Takes the place of the tokens in the Secrets.
    own_token: Option<Token>,
    /// Forgotten when it stops answering, so that the next request finds its successor.
    leader: RefCell<Option<Leader>>,
}

#[derive(Debug, Clone)]
struct Leader {
    replica: Replica,
    token: Option<Token>,
}

struct Cluster {
    client: Client,
    /// The context and the API server, for people.
    name: String,
    runtime: Runtime,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Display for InCluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in cluster {}", self.release, self.cluster.name)
    }
}

impl Cluster {
    fn connect(args: &ClusterArgs, purpose: Purpose) -> Result<Self, Trouble> {
        let access = if purpose == Purpose::Act { Access::ReadWrite } else { Access::ReadOnly };
        let connection =
            Connection { kubeconfig: args.kubeconfig.clone(), context: args.context.clone(), access };
        let runtime = crate::run::runtime()?;

        let connected = runtime
            .block_on(async { connection.config().and_then(|config| Ok((config, connection.client()?))) });
        let (config, client) = connected.map_err(|error| Trouble::NoLeader(error.message))?;
        let server = address(&config.cluster_url);
        let name =
            connection.context_name().map_or_else(|| server.clone(), |name| format!("{name} at {server}"));
        Ok(Self { client, name, runtime })
    }

    fn releases(&self, namespace: Option<&str>) -> Result<discovery::Releases, Trouble> {
        let permission = match namespace {
            Some(namespace) => format!("list pods in namespace {namespace}"),
            None => "list pods in all namespaces (name Ostler's with -n)".to_owned(),
        };
        self.wait(&permission, discovery::releases(&self.client, namespace))
    }

    /// Returns `None` if the cluster has no such Ostler.
    fn only_release(&self, args: &ClusterArgs) -> Result<Option<Release>, Trouble> {
        let mut found: Vec<Release> = self.releases(args.namespace.as_deref())?.into_keys().collect();
        found.retain(|release| args.release.as_ref().is_none_or(|name| *name == release.name));
        if found.len() <= 1 {
            return Ok(found.pop());
        }

        let options = |release: &Release| format!("\n  -n {} --release {}", release.namespace, release.name);
        let options: String = found.iter().map(options).collect();
        Err(Trouble::Usage(format!("cluster {} has several Ostlers. Choose one:{options}", self.name)))
    }

    /// Runs a call to the API server that needs this permission.
    fn wait<T>(&self, permission: &str, call: impl Future<Output = kube::Result<T>>) -> Result<T, Trouble> {
        let failed =
            |why: String| Trouble::NoLeader(format!("cannot {permission} of cluster {}: {why}", self.name));
        match self.runtime.block_on(async { tokio::time::timeout(DEADLINE, call).await }) {
            Ok(Err(error)) if status(&error) == Some(403) => Err(self.forbidden(permission)),
            Ok(result) => result.map_err(|error| failed(reason(&error))),
            Err(_) => Err(failed(format!("no answer within {} s", DEADLINE.as_secs()))),
        }
    }

    fn forbidden(&self, permission: &str) -> Trouble {
        Trouble::Forbidden { permission: permission.to_owned(), cluster: self.name.clone() }
    }
}

impl InCluster {
    pub(super) fn open(
        args: &ClusterArgs,
        purpose: Purpose,
        own_token: Option<Token>,
    ) -> Result<Self, Trouble> {
        let cluster = Cluster::connect(args, purpose)?;
        let Some(release) = cluster.only_release(args)? else { return Err(none_found(args, &cluster)) };
        Ok(Self { cluster, release, purpose, own_token, leader: RefCell::default() })
    }

    /// The Ostler of the kubeconfig's current context, if there is such a context and it leads to one.
    pub(super) fn in_current_context(args: &ClusterArgs) -> Result<Option<Self>, Trouble> {
        if Connection::default().context_name().is_none() {
            return Ok(None);
        }
        let Ok(cluster) = Cluster::connect(args, Purpose::Read) else { return Ok(None) };
        let release = match cluster.only_release(args) {
            Ok(Some(release)) => release,
            Ok(None) | Err(Trouble::NoLeader(_)) => return Ok(None),
            Err(trouble) => return Err(trouble),
        };
        Ok(Some(Self {
            cluster,
            release,
            purpose: Purpose::Read,
            own_token: None,
            leader: RefCell::default(),
        }))
    }

    pub(super) fn send(&self, call: Call<'_>) -> Result<Answer, Trouble> {
        let mut leader = self.leader.take().map_or_else(|| self.find_leader(), Ok)?;
        let mut answer = self.send_to(&leader, call)?;

        // After a sync of Argo CD, the Secret has a new token for reading a minute before the pods have it.
        if answer.status() == StatusCode::UNAUTHORIZED
            && self.own_token.is_none()
            && let Ok(token @ Some(_)) = self.token_in(leader.replica.admin_secret.as_deref())
        {
            leader.token = token;
            answer = self.send_to(&leader, call)?;
        }
        if answer.status() != StatusCode::UNAUTHORIZED {
            self.leader.replace(Some(leader));
        } else if self.own_token.is_none() {
            let why =
                "does not accept the token in its Secret. If that has just changed, try again in a minute";
            return Err(Trouble::NoLeader(format!("Ostler {self} {why}")));
        }
        Ok(answer)
    }

    fn send_to(&self, leader: &Leader, call: Call<'_>) -> Result<Answer, Trouble> {
        let sent = self.proxy(&leader.replica, call, leader.token.as_ref(), call.deadline());
        self.cluster.runtime.block_on(sent).map_err(|failure| match failure {
            Failure::Forbidden => self.may_not_proxy(call),
            Failure::Silent(why) => {
                Trouble::NoLeader(format!("the leader of Ostler {self} did not answer: {why}"))
            }
        })
    }

    fn find_leader(&self) -> Result<Leader, Trouble> {
        let replica = self.leading_replica()?;
        let token = match (&self.own_token, self.purpose, &replica.admin_secret) {
            (Some(token), ..) => Some(token.clone()),
            (None, Purpose::Act, Some(secret)) => self.token_in(Some(secret))?,
            (None, ..) => self.token_in(replica.read_secret.as_deref())?,
        };
        Ok(Leader { replica, token })
    }

    /// Asks all replicas at once, because one on a dead node never answers. It waits for a failover to finish.
    fn leading_replica(&self) -> Result<Replica, Trouble> {
        const PROBE: Call<'_> = Call { path: "/healthz", body: None };
        let begun = Instant::now();
        loop {
            let mut releases = self.cluster.releases(Some(&self.release.namespace))?;
            let replicas = releases.remove(&self.release).unwrap_or_default();
            let mut probes = JoinSet::new();
            for replica in replicas.into_iter().filter(|replica| replica.is_running) {
                let probe = self.proxy(&replica, PROBE, None, PROBE_WITHIN);
                probes.spawn_on(async move { (replica, probe.await) }, self.cluster.runtime.handle());
            }

            let (mut findings, mut has_standby) = (Vec::new(), false);
            while let Some(Ok((replica, answer))) = self.cluster.runtime.block_on(probes.join_next()) {
                let Replica { pod, port, .. } = &replica;
                if let Ok(answer) = &answer
                    && let Some(problem) = json(answer)["problem"].as_str()
                {
                    return Err(Trouble::NoLeader(format!(
                        "pod {pod} holds the Lease of Ostler {self}: {problem}"
                    )));
                }
                match answer.map(|answer| (answer.status().is_success(), json(&answer)["leads"].as_bool())) {
                    Ok((_, Some(true))) => return Ok(replica),
                    Ok((_, Some(false))) => {
                        has_standby = true;
                        findings.push(format!("pod {pod} stands by"));
                    }
                    Ok((true, None)) => findings.push(format!("pod {pod} is older than this command")),
                    Ok((false, None)) => findings.push(format!("pod {pod} is unhealthy")),
                    Err(Failure::Forbidden) => return Err(self.may_not_proxy(PROBE)),
                    Err(Failure::Silent(why)) => {
                        findings
                            .push(format!("the API server cannot reach port {port} of pod {pod} ({why})"));
                    }
                }
            }

            if !has_standby || begun.elapsed() > FAILOVER_WITHIN {
                return Err(self.no_leader(findings));
            }
            std::thread::sleep(POLL * 4);
        }
    }

    fn no_leader(&self, mut findings: Vec<String>) -> Trouble {
        if findings.is_empty() {
            return Trouble::NoLeader(format!("no pod of Ostler {self} is running"));
        }
        findings.sort();
        let Release { namespace, name } = &self.release;
        Trouble::NoLeader(format!(
            "found no leader of Ostler {self}: {}. If a firewall is in the way, run the command in a pod: \
             `kubectl -n {namespace} exec deploy/{name} -- ostler …`",
            findings.join("; ")
        ))
    }

    fn token_in(&self, secret: Option<&str>) -> Result<Option<Token>, Trouble> {
        let Some(name) = secret else { return Ok(None) };
        let namespace = &self.release.namespace;
        let secrets: Api<Secret> = Api::namespaced(self.cluster.client.clone(), namespace);
        let secret =
            self.cluster.wait(&format!("get secrets/{name} in namespace {namespace}"), secrets.get(name))?;

        let token = secret.data.and_then(|mut data| data.remove("token"));
        let empty = || {
            Trouble::NoLeader(format!("Secret {name} of Ostler {self} has no token. Ostler's log says why"))
        };
        token.and_then(|token| Token::new(&String::from_utf8_lossy(&token.0))).map(Some).ok_or_else(empty)
    }

    fn may_not_proxy(&self, call: Call<'_>) -> Trouble {
        let verb = if call.body.is_some() { "create" } else { "get" };
        self.cluster.forbidden(&format!("{verb} pods/proxy in namespace {}", self.release.namespace))
    }

    fn proxy(
        &self,
        replica: &Replica,
        call: Call<'_>,
        token: Option<&Token>,
        patience: Duration,
    ) -> impl Future<Output = Result<Answer, Failure>> + use<> {
        let (namespace, Replica { pod, port, .. }) = (&self.release.namespace, replica);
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
            Ok::<_, kube::Error>(Answer::from_parts(head, body.collect_bytes().await?.into()))
        };
        async move {
            match tokio::time::timeout(patience, exchange).await {
                Ok(Ok(answer)) => from_ostler(answer),
                Ok(Err(error)) => Err(Failure::Silent(reason(&error))),
                Err(_) => Err(Failure::Silent(format!("no answer within {} s", patience.as_secs()))),
            }
        }
    }
}

/// Why a request has not reached Ostler.
enum Failure {
    Forbidden,
    Silent(String),
}

/// The API server's own errors are of the kind `Status`, and Ostler's are not.
fn from_ostler(answer: Answer) -> Result<Answer, Failure> {
    if answer.status().is_success() {
        return Ok(answer);
    }
    let error = json(&answer);
    if error["kind"] != "Status" {
        return Ok(answer);
    }
    if answer.status() == StatusCode::FORBIDDEN {
        return Err(Failure::Forbidden);
    }
    Err(Failure::Silent(error["message"].as_str().unwrap_or_default().to_owned()))
}

fn json(answer: &Answer) -> Value {
    serde_json::from_slice(answer.body()).unwrap_or_default()
}

fn none_found(args: &ClusterArgs, cluster: &Cluster) -> Trouble {
    let release = args.release.as_ref().map(|name| format!(" of release {name}")).unwrap_or_default();
    Trouble::NoLeader(match &args.namespace {
        Some(namespace) => format!(
            "found no Ostler{release} in namespace {namespace} of cluster {}. `-n` names Ostler's own namespace; a pod's \
             goes into its name, as in `pod/{namespace}/NAME`",
            cluster.name
        ),
        None => format!("found no Ostler{release} in cluster {}", cluster.name),
    })
}
