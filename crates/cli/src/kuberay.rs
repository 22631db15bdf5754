//! `ostler kuberay-autoscaler`: replaces `ray kuberay-autoscaler` in the head pod of a RayCluster.
//!
//! The process that KubeRay starts is only a supervisor. It runs the same command in a child process, which builds its
//! configuration from the RayCluster and runs the daemon.

use crate::args::{Format, PolicyName};
use crate::exit::{CliError, Exit};
use crate::logging::init_logging;
use crate::run::{DaemonInputs, run_daemon};
use crate::runtime::{block_on_daemon, build_runtime, shutdown_signal};
use clap::Args;
use ostler_config::{
    Configuration, KubeConnection, KubeRayOptions, OrNever, Overrides, WorkloadKind, shadow_store_path,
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

/// The environment variable that tells the child process from the supervisor.
const CHILD_VARIABLE: &str = "OSTLER_KUBERAY_CHILD";
/// The pause before the supervisor restarts a child that has failed.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The pause between attempts to reach the Ray head, which starts at the same time as Ostler.
const HEAD_RETRY_INTERVAL: Duration = Duration::from_millis(200);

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

/// Runs the supervisor, or the daemon if this process is the child.
pub(crate) fn run(args: KubeRayArgs) -> Result<Exit, CliError> {
    init_logging(args.log_format, "info");
    if std::env::var_os(CHILD_VARIABLE).is_none() {
        return build_runtime()?.block_on(supervise());
    }

    // Exit together with the supervisor, so that the daemon never runs unsupervised.
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(CliError::daemon)?;
    block_on_daemon(build_runtime()?, async {
        let shutdown = shutdown_signal()?;
        let _hangups = ignore_hangups()?;
        let prepared = tokio::select! {
            prepared = prepare(args) => prepared?,
            () = shutdown => return Ok(Exit::Success),
        };
        run_daemon(prepared).await
    })
}

/// Keeps SIGHUP from terminating the process. The RayCluster is watched continuously, so there is nothing to reload.
fn ignore_hangups() -> Result<tokio::signal::unix::Signal, CliError> {
    signal(SignalKind::hangup()).map_err(CliError::daemon)
}

/// Runs the daemon in a child process, restarts it if it fails, and stops it on SIGTERM or SIGINT. This is needed
/// because Kubernetes does not restart the containers of a head pod.
async fn supervise() -> Result<Exit, CliError> {
    let shutdown = shutdown_signal()?;
    let _hangups = ignore_hangups()?;
    let mut shutdown = std::pin::pin!(shutdown);
    let program = std::env::current_exe().map_err(CliError::daemon)?;
    loop {
        let mut command = Command::new(&program);
        let mut child = command
            .args(std::env::args_os().skip(1))
            .env(CHILD_VARIABLE, "1")
            .spawn()
            .map_err(CliError::daemon)?;
        let pid = child.id().and_then(|pid| Pid::from_raw(pid.cast_signed()));
        tokio::select! {
            status = child.wait() => {
                let status = status.map_err(CliError::daemon)?;
                if status.success() {
                    return Ok(Exit::Success);
                }
                tracing::error!("Ostler exited unexpectedly ({status}); restarting it");
            }
            () = &mut shutdown => {
                if let Some(pid) = pid {
                    let _ = kill_process(pid, Signal::TERM); // The child may have exited just now.
                }
                child.wait().await.map_err(CliError::daemon)?;
                return Ok(Exit::Success);
            }
        }
        tokio::select! {
            () = tokio::time::sleep(RESTART_DELAY) => {}
            () = &mut shutdown => return Ok(Exit::Success),
        }
    }
}

/// Builds the daemon's inputs. Waits until the RayCluster can be read and the head's GCS accepts connections.
async fn prepare(args: KubeRayArgs) -> Result<DaemonInputs, CliError> {
    let store = if args.shadow { shadow_store_path(&args.store) } else { args.store.clone() };
    let kubeconfig = write_certificate_kubeconfig(&store).map_err(CliError::daemon)?;
    let connection = KubeConnection { kubeconfig, context: None };
    let KubeRayArgs { give_up_after, mark_busy, unmark_after, .. } = args;
    let options = KubeRayOptions { give_up_after, mark_busy, unmark_after, connection };
    let overrides = Overrides {
        address: args.address,
        store_path: Some(args.store),
        listen: Some(args.listen),
        // With `--shadow`, Ostler only reports, and Ray's own autoscaler keeps running and needs the metrics port.
        metrics_port: if args.metrics_port == 0 || args.shadow { None } else { Some(args.metrics_port) },
        shadow: args.shadow,
        scoring: args.policy.map(Into::into),
        ..Overrides::default()
    };

    let source = RayClusterSource::open(&args.cluster_namespace, &args.cluster_name, options, overrides);
    let source = source.map_err(CliError::daemon)?;
    let configuration = source.wait_for_configuration().await;
    wait_for_head(&configuration).await;
    let reloads = source.watch(configuration.clone());
    Ok(DaemonInputs {
        configuration,
        claimant: None,
        reloads,
        record_dir: None,
        down_command: None,
        adopt_options: String::new(),
        take_over: false,
        further_addresses: Vec::new(),
    })
}

/// Binds the metrics port on all addresses of the pod, as Ray's autoscaler does. Returns `None` if no port is
/// configured, or if binding fails, which is only a warning.
pub(crate) async fn metrics_listener(configuration: &Configuration) -> Option<TcpListener> {
    let WorkloadKind::Ray(ray) = &configuration.workloads.first()?.kind else { return None };
    let port = ray.metrics_port?;

    // The IPv6 wildcard also accepts IPv4. In a pod without IPv6 it cannot be bound, and the second address is used.
    let addresses: [SocketAddr; 2] =
        [(Ipv6Addr::UNSPECIFIED, port).into(), (Ipv4Addr::UNSPECIFIED, port).into()];
    let listener = TcpListener::bind(&addresses[..]).await;
    listener.inspect_err(|error| tracing::warn!("cannot serve the metrics on port {port}: {error}")).ok()
}

/// Waits until the GCS accepts connections. Before that there is nothing to scale, and warnings would only be noise.
async fn wait_for_head(configuration: &Configuration) {
    let Some(WorkloadKind::Ray(ray)) = configuration.workloads.first().map(|workload| &workload.kind) else {
        return;
    };
    tracing::info!(address = ray.address, "waiting for the Ray head");
    while TcpStream::connect(&ray.address).await.is_err() {
        tokio::time::sleep(HEAD_RETRY_INTERVAL).await;
    }
}

/// Translates Ray's `RAY_KUBERAY_*_PATH` variables, for API servers that require a client certificate, into a
/// kubeconfig beside the store. The file holds only paths, not keys. Returns its path, or `None` if no such variable is
/// set.
fn write_certificate_kubeconfig(store: &Path) -> std::io::Result<Option<PathBuf>> {
    const SERVICE_ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
    let variable = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty());
    let certificate = variable("RAY_KUBERAY_CLIENT_CERT_PATH");
    let key = variable("RAY_KUBERAY_CLIENT_KEY_PATH");
    let authority = variable("RAY_KUBERAY_CA_CERT_PATH");
    if certificate.is_none() && key.is_none() && authority.is_none() {
        return Ok(None);
    }

    let host = variable("KUBERNETES_SERVICE_HOST").unwrap_or_else(|| "kubernetes.default".to_owned());
    let port = variable("KUBERNETES_SERVICE_PORT_HTTPS").unwrap_or_else(|| "443".to_owned());
    let host = if host.contains(':') { format!("[{host}]") } else { host };
    let token = Some(format!("{SERVICE_ACCOUNT_DIR}/token")).filter(|path| Path::new(path).exists());
    let cluster = json!({
        "server": format!("https://{host}:{port}"),
        "certificate-authority": authority.unwrap_or_else(|| format!("{SERVICE_ACCOUNT_DIR}/ca.crt")),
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
    if let Some(directory) = path.parent() {
        std::fs::create_dir_all(directory)?;
    }
    std::fs::write(&path, kubeconfig.to_string())?;
    Ok(Some(path))
}
