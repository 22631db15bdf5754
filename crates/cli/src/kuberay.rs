//! `ostler kuberay-autoscaler`: takes the place of `ray kuberay-autoscaler` in the head pod of a RayCluster.

use crate::args::{Format, PolicyName};
use crate::exit::{Exit, Trouble};
use crate::run::{Daemon, daemon, runtime, signalled, start_log, trouble};
use clap::Args;
use ostler_config::{
    Configuration, KubeConnection, KubeRayOptions, OrNever, Overrides, WorkloadKind, shadow_store,
};
use ostler_daemon::RayClusterSource;
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal};
use serde_json::json;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

/// Set for the process that does the work.
const CHILD: &str = "OSTLER_KUBERAY_CHILD";
const START_AGAIN: Duration = Duration::from_secs(1);
/// Between two attempts to reach the head, which starts at the same time as Ostler.
const HEAD_AGAIN: Duration = Duration::from_millis(200);

/// Arguments of `ostler kuberay-autoscaler`. KubeRay sets the first two.
#[derive(Debug, Args)]
pub(crate) struct KubeRayArgs {
    /// Name of the RayCluster
    #[arg(long, value_name = "NAME", env = "RAY_CLUSTER_NAME")]
    cluster_name: String,
    /// Namespace of the RayCluster
    #[arg(long, value_name = "NAMESPACE", env = "RAY_CLUSTER_NAMESPACE")]
    cluster_namespace: String,
    /// How long a pod may wait for a node before other worker groups are tried, or `never` [default: 5min if there are
    /// several worker groups, otherwise never]
    #[arg(long, value_name = "DURATION", env = "OSTLER_GIVE_UP_AFTER")]
    give_up_after: Option<OrNever>,
    /// Whether to annotate the head and busy workers, so that node autoscalers leave their nodes alone [default: true]
    #[arg(long, value_name = "BOOL", env = "OSTLER_MARK_BUSY")]
    mark_busy: Option<bool>,
    /// How long a worker must have been idle before its node may be removed, or `never` [default: 1min]
    #[arg(long, value_name = "DURATION", env = "OSTLER_UNMARK_AFTER")]
    unmark_after: Option<OrNever>,
    /// Scoring policy [default: ray]
    #[arg(long, value_name = "POLICY", env = "OSTLER_POLICY")]
    policy: Option<PolicyName>,
    /// Only report what Ostler would do, in a container beside Ray's own autoscaler
    #[arg(long, env = "OSTLER_SHADOW")]
    shadow: bool,
    /// Address of Ray's GCS [default: the head in the same pod]
    #[arg(long, value_name = "HOST:PORT")]
    address: Option<String>,
    /// Address for the API
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8270")]
    listen: SocketAddr,
    /// Port of the pod on which Prometheus can read the metrics without a token, or 0 for none
    #[arg(long, value_name = "PORT", env = "AUTOSCALER_METRIC_PORT", default_value_t = 44217)]
    metrics_port: u16,
    /// Path of the store. /tmp/ray outlives the container
    #[arg(long, value_name = "PATH", env = "OSTLER_STORE", default_value = "/tmp/ray/ostler/ostler.db")]
    store: PathBuf,
    /// Log format
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    log_format: Format,
}

pub(crate) fn run(args: KubeRayArgs) -> Result<Exit, Trouble> {
    start_log(args.log_format, "info");
    if std::env::var_os(CHILD).is_none() {
        return runtime()?.block_on(supervise());
    }
    // If the parent is killed, nobody would start this process again.
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(trouble)?;
    crate::run::block_on_daemon(runtime()?, async {
        let stopped = signalled()?;
        let _hangups = ignore_hangups()?;
        let prepared = tokio::select! {
            prepared = prepare(args) => prepared?,
            () = stopped => return Ok(Exit::Done),
        };
        daemon(prepared).await
    })
}

/// The RayCluster is read again all the time, so SIGHUP has nothing to reload.
fn ignore_hangups() -> Result<tokio::signal::unix::Signal, Trouble> {
    signal(SignalKind::hangup()).map_err(trouble)
}

/// Kubernetes does not restart the containers of a head pod, so Ostler runs in a child process, and is started again if it ends
/// unexpectedly.
async fn supervise() -> Result<Exit, Trouble> {
    let stopped = signalled()?;
    let _hangups = ignore_hangups()?;
    let mut stopped = std::pin::pin!(stopped);
    let program = std::env::current_exe().map_err(trouble)?;
    loop {
        let mut command = Command::new(&program);
        let mut child = command.args(std::env::args_os().skip(1)).env(CHILD, "1").spawn().map_err(trouble)?;
        let pid = child.id().and_then(|pid| Pid::from_raw(pid.cast_signed()));
        tokio::select! {
            status = child.wait() => {
                let status = status.map_err(trouble)?;
                if status.success() {
                    return Ok(Exit::Done);
                }
                tracing::error!("Ostler exited unexpectedly ({status}); restarting it");
            }
            () = &mut stopped => {
                let _ = pid.map(|pid| kill_process(pid, Signal::TERM)); // it may have ended just now
                child.wait().await.map_err(trouble)?;
                return Ok(Exit::Done);
            }
        }
        tokio::select! {
            () = tokio::time::sleep(START_AGAIN) => {}
            () = &mut stopped => return Ok(Exit::Done),
        }
    }
}

/// Waits until there is a RayCluster to read and a head to talk to.
async fn prepare(args: KubeRayArgs) -> Result<Daemon, Trouble> {
    let store = if args.shadow { shadow_store(&args.store) } else { args.store.clone() };
    let kubeconfig = certificates(&store).map_err(trouble)?;
    let connection = KubeConnection { kubeconfig, context: None };
    let KubeRayArgs { give_up_after, mark_busy, unmark_after, .. } = args;
    let options = KubeRayOptions { give_up_after, mark_busy, unmark_after, connection };
    let overrides = Overrides {
        address: args.address,
        store_path: Some(args.store),
        listen: Some(args.listen),
        // Beside a shadow, Ray's own autoscaler needs the port.
        metrics_port: Some(args.metrics_port).filter(|&port| port != 0 && !args.shadow),
        shadow: args.shadow,
        scoring: args.policy.map(Into::into),
        ..Overrides::default()
    };
    let source = RayClusterSource::open(&args.cluster_namespace, &args.cluster_name, options, overrides);
    let source = source.map_err(trouble)?;
    let configuration = source.first().await;
    wait_for_head(&configuration).await;
    let reloads = source.watch(configuration.clone());
    Ok(Daemon {
        configuration,
        claimant: None,
        reloads,
        record: None,
        down: None,
        adopt_options: String::new(),
        take_over: false,
    })
}

/// Listens on all addresses of the pod, as Ray's autoscaler does. Ostler also scales if that fails.
pub(crate) async fn metrics_listener(configuration: &Configuration) -> Option<TcpListener> {
    let WorkloadKind::Ray(ray) = &configuration.workloads.first()?.kind else { return None };
    let port = ray.metrics_port?;

    // The first also takes IPv4, and fails in a pod without IPv6.
    let addresses: [SocketAddr; 2] =
        [(Ipv6Addr::UNSPECIFIED, port).into(), (Ipv4Addr::UNSPECIFIED, port).into()];
    let listener = TcpListener::bind(&addresses[..]).await;
    listener.inspect_err(|error| tracing::warn!("cannot serve the metrics on port {port}: {error}")).ok()
}

/// Until the head listens, there is nothing to scale, and nothing to warn about.
async fn wait_for_head(configuration: &Configuration) {
    let Some(WorkloadKind::Ray(ray)) = configuration.workloads.first().map(|workload| &workload.kind) else {
        return;
    };
    tracing::info!(address = ray.address, "waiting for the Ray head");
    while TcpStream::connect(&ray.address).await.is_err() {
        tokio::time::sleep(HEAD_AGAIN).await;
    }
}

/// Ray's variables for clusters whose API server wants a client certificate, as a kubeconfig beside the store. It contains paths, no keys.
fn certificates(store: &Path) -> std::io::Result<Option<PathBuf>> {
    const ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let (certificate, key) =
        (variable("RAY_KUBERAY_CLIENT_CERT_PATH"), variable("RAY_KUBERAY_CLIENT_KEY_PATH"));
    let authority = variable("RAY_KUBERAY_CA_CERT_PATH");
    if certificate.is_none() && key.is_none() && authority.is_none() {
        return Ok(None);
    }
    let host = variable("KUBERNETES_SERVICE_HOST").unwrap_or_else(|| "kubernetes.default".to_owned());
    let port = variable("KUBERNETES_SERVICE_PORT_HTTPS").unwrap_or_else(|| "443".to_owned());
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let token = Some(format!("{ACCOUNT}/token")).filter(|path| Path::new(path).exists());
    let cluster = json!({
        "server": format!("https://{host}:{port}"),
        "certificate-authority": authority.unwrap_or_else(|| format!("{ACCOUNT}/ca.crt")),
    });
    let kubeconfig = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "head", "cluster": cluster}],
        "users": [{"name": "head", "user": {"client-certificate": certificate, "client-key": key, "tokenFile": token}}],
        "contexts": [{"name": "head", "context": {"cluster": "head", "user": "head"}}],
        "current-context": "head",
    });
    let path = store.with_extension("kubeconfig");
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    std::fs::write(&path, kubeconfig.to_string())?;
    Ok(Some(path))
}
