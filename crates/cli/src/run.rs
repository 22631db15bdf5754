//! `ostler run`: starts the daemon in the foreground, and stops it on a signal or when it loses its Lease.
//!
//! [`run_daemon`] has the startup sequence, which `ostler kuberay-autoscaler` shares. The main loop itself is in the
//! crate `ostler-daemon`.
//!
//! The *store* is the database with Ostler's state, which admits one writer. A *shadow* is an Ostler that only reports
//! what it would do. It has a store of its own, and can run beside a live one.

use crate::args::RunArgs;
use crate::configuration::FileLoader;
use crate::exit::{CliError, Exit};
use crate::leadership::validate_or_release;
use crate::logging::init_logging;
use crate::owner::Claimant;
use crate::runtime::{block_on_daemon, build_runtime, shutdown_signal};
use ostler_config::{Configuration, Overrides};
use ostler_console::ReadModel;
use ostler_console::Tokens;
use ostler_daemon::{
    ClientFactory, Connections, Heartbeat, HeldLeases, LeaseLoss, Options, Reloads, ReplicaStatus,
    StatusStore,
};
use ostler_http::Token;
use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::watch;

/// How long to retry if the API's address is in use. If an earlier Ostler was killed while it spawned a process, that
/// child keeps the listening socket until its `exec`.
const BIND_TIMEOUT: Duration = Duration::from_secs(2);

/// Loads the configuration, and runs the daemon until it stops.
pub(crate) fn run(args: RunArgs) -> Result<Exit, CliError> {
    init_logging(args.log_format, "info");
    // Only the first address is checked for whether it needs a token.
    if args.listen.iter().any(|address| address.ip() != args.listen[0].ip()) {
        return Err(CliError::Usage("all values of --listen must have the same IP address".to_owned()));
    }
    let overrides = Overrides {
        listen: args.listen.first().copied(),
        scoring: args.policy.map(Into::into),
        shadow: args.shadow,
        ..Overrides::default()
    };
    let down_command = format!("ostler down {}", args.configuration.to_shell());
    let listen = args.listen.first().map(|address| format!(" --listen {address}")).unwrap_or_default();
    let adopt_options = format!("{}{listen}", args.configuration.to_shell());

    let loader = Arc::new(FileLoader::new(args.configuration.clone(), overrides));
    let configuration = loader.read().map_err(CliError::Configuration)?;
    let claimant = Claimant::new(&args.configuration, &configuration);
    claimant.check(&configuration.store_to_run())?;

    block_on_daemon(build_runtime()?, async {
        if let Some(secret) = args.admin_token_secret {
            let needs_file =
                || CliError::Usage("--admin-token-secret needs `api.admin_token_file`".to_owned());
            let file = configuration.api.admin_token_file.clone().ok_or_else(needs_file)?;
            secret.copy_to(file).await.map_err(CliError::daemon)?;
        }
        let reloads = ostler_daemon::watch_configuration(loader);
        run_daemon(DaemonInputs {
            configuration,
            claimant: Some(claimant),
            reloads,
            record_dir: args.record,
            down_command: Some(down_command),
            adopt_options,
            take_over: args.take_over,
            further_addresses: args.listen.into_iter().skip(1).collect(),
        })
        .await
    })
}

/// The inputs of [`run_daemon`].
pub(crate) struct DaemonInputs {
    pub(crate) configuration: Configuration,
    /// The configuration file, which must be the one that the store belongs to, and then becomes the store's owner.
    /// `None` if the configuration does not come from a file.
    pub(crate) claimant: Option<Claimant>,
    /// Receives the configuration whenever it changes.
    pub(crate) reloads: Reloads,
    /// The directory of `--record`, in which every plan is saved.
    pub(crate) record_dir: Option<PathBuf>,
    /// The `ostler down` command that terminates all machines, which is suggested in the last log line.
    pub(crate) down_command: Option<String>,
    /// The options with which `ostler adopt` finds this Ostler, for the notices that suggest that command.
    pub(crate) adopt_options: String,
    /// Whether to take over the workers that Ray's own autoscaler launched.
    pub(crate) take_over: bool,
    /// Other ports on which the API is served too.
    pub(crate) further_addresses: Vec<SocketAddr>,
}

/// Returns true, and logs a warning, if a shadow's admin token file does not exist. That is no error, because a shadow
/// may be given the configuration of a live Ostler, as when a Helm upgrade ends shadow mode.
fn is_shadow_without_token_file(configuration: &Configuration, admin_token_file: &Path) -> bool {
    let is_missing = configuration.is_shadow() && !admin_token_file.exists();
    if is_missing {
        tracing::warn!(
            "this shadow has no admin token, because {} does not exist",
            admin_token_file.display()
        );
    }
    is_missing
}

/// Starts the API, becomes the leader, acquires the store, and runs the main loop until a signal or the loss of a
/// Lease.
pub(crate) async fn run_daemon(inputs: DaemonInputs) -> Result<Exit, CliError> {
    let DaemonInputs {
        configuration,
        claimant,
        reloads,
        record_dir,
        down_command,
        adopt_options,
        take_over,
        further_addresses,
    } = inputs;
    let shutdown = shutdown_signal()?;
    let mut shutdown = std::pin::pin!(shutdown);
    let heartbeat = Heartbeat::default();

    // Serve the API first, so that a standby answers health checks while it waits for the Leases.
    let api = configuration.api.clone();
    let watch_token = |file: Option<PathBuf>| {
        file.map(Token::from_file)
            .transpose()
            .map_err(|error| CliError::daemon(format!("{error} [OSTLER-D011]")))
    };
    let admin_token_file =
        api.admin_token_file.clone().filter(|file| !is_shadow_without_token_file(&configuration, file));
    let tokens = || -> Result<Tokens, CliError> {
        Ok(Tokens {
            read: watch_token(api.token_file.clone())?,
            admin: watch_token(admin_token_file.clone())?,
        })
    };
    let first_tokens = tokens()?;
    let listener = bind_with_retry(api.listen).await.map_err(|error| {
        let mut reason = error.to_string();
        if configuration.is_shadow() {
            reason.push_str(". A shadow beside another Ostler needs an address of its own");
        }
        CliError::daemon(ostler_daemon::DaemonError::Listen { address: api.listen, reason })
    })?;
    let address = listener.local_addr().unwrap_or(api.listen);
    let (stop_servers, servers_stopped) = watch::channel(false);
    let is_shadow = configuration.is_shadow();
    let store_config = configuration.store_to_run();
    let store_file = if store_config.kubernetes.is_none() { Some(store_config.path.clone()) } else { None };
    let configuration_file = claimant.as_ref().map(|claimant| claimant.file.to_string());
    let replica_status = Arc::new(ReplicaStatus::new(address, store_file, configuration_file));
    if let Some(metrics_listener) = crate::kuberay::metrics_listener(&configuration).await {
        tokio::spawn(ostler_console::serve_metrics(
            metrics_listener,
            replica_status.clone(),
            wait_until_set(servers_stopped.clone()),
        ));
    }
    for address in further_addresses {
        let listener = bind_with_retry(address).await.map_err(|error| {
            CliError::daemon(ostler_daemon::DaemonError::Listen { address, reason: error.to_string() })
        })?;
        let stopped = wait_until_set(servers_stopped.clone());
        tokio::spawn(ostler_console::serve(listener, replica_status.clone(), tokens()?, stopped));
    }
    let console = tokio::spawn(ostler_console::serve(
        listener,
        replica_status.clone(),
        first_tokens,
        wait_until_set(servers_stopped),
    ));

    // Wait until this process holds all Leases, and then until it is the store's only writer.
    let leases = tokio::select! {
        leases = ostler_daemon::acquire_leases(&configuration, &heartbeat, &replica_status) => {
            leases.map_err(CliError::daemon)?
        }
        () = &mut shutdown => return Ok(Exit::Success),
    };
    let store_path = store_config.path.clone();
    let lease_duration = ostler_daemon::store_lease_duration(&store_config, &leases);
    let clients = Arc::new(ClientFactory::default());
    let acquire_store = async {
        let mut store = ostler_daemon::open_store(&store_config).await.map_err(CliError::daemon)?;
        let acquired = ostler_daemon::acquire_store(&mut *store, lease_duration).await;
        // If an Ostler with another file has started at the same moment and won, the error should name that file.
        if acquired.is_err()
            && let Some(claimant) = &claimant
        {
            claimant.check(&store_config)?;
        }
        let term = acquired.map_err(CliError::daemon)?;
        let (store, term) =
            validate_or_release(store, term, &store_config, &configuration, claimant.as_ref())?;
        // Read Karpenter's NodePools only now, because a standby may have waited for weeks.
        let (configuration, reloads) = ostler_daemon::follow_node_pools(configuration, reloads, &clients)
            .await
            .map_err(CliError::daemon)?;
        Ok::<_, CliError>((store, term, configuration, reloads))
    };
    let (store, term, configuration, reloads) = tokio::select! {
        store = acquire_store => store?,
        () = &mut shutdown => return Ok(Exit::Success),
    };

    let connections = Arc::new(Connections::new(clients, configuration).map_err(CliError::daemon)?);
    // Tag the existing Ray workers that Ostler is to manage, before the first plan.
    let takeover = ostler_daemon::Takeover::begin(connections.clone(), &*store, take_over)
        .await
        .map_err(CliError::daemon)?;
    // Only a start that has passed every check makes its configuration file the store's owner.
    if let Some(claimant) = &claimant {
        claimant.record_ownership(&store_config);
    }

    // Run the main loop until a signal arrives or a Lease is lost.
    let options = Options {
        connections,
        store,
        term,
        lease_duration,
        leases: HeldLeases::new(&leases),
        heartbeat,
        record_dir,
        // The input of a plan that fails is saved here, for a bug report.
        rescue_dir: store_path.with_extension("rescue"),
        reloads,
    };
    let mut last_status = None;
    let mut loss = None;
    let stop_condition = async {
        tokio::select! {
            () = shutdown => {}
            lost = ostler_daemon::wait_for_lease_loss(&leases) => loss = Some(lost),
        }
    };
    let loop_result = ostler_daemon::run(
        options,
        |status: Arc<StatusStore>| {
            tracing::info!(api = %format!("http://{address}"), store = %store_path.display(), "Ostler is running");
            status.set_adopt_options(adopt_options);
            last_status = Some(status.clone());
            tokio::spawn(takeover.run(status.clone()));
            replica_status.set_leader_status(status);
            notify_ready();
        },
        stop_condition,
    )
    .await;

    // Release the Leases even after an error, so that a standby need not wait for them to expire.
    for lease in leases {
        lease.release().await;
    }
    let _ = stop_servers.send(true);
    let _ = console.await;
    loop_result.map_err(CliError::daemon)?;
    match loss {
        // There may be no leader now. Exit with an error, so that the supervisor restarts this process.
        Some(LeaseLoss::NotRenewed) => {
            return Err(CliError::daemon(
                "the Lease could not be renewed in time, so this Ostler stopped before another one takes over. Check the \
                 connection to the API server and start Ostler again [OSTLER-D014]",
            ));
        }
        Some(LeaseLoss::Taken) => tracing::warn!("another Ostler is the leader now; stopping"),
        // The machines that a shadow reports belong to another autoscaler.
        None if is_shadow => tracing::info!("stopped"),
        None => log_remaining_machines(last_status.as_deref(), down_command.as_deref()),
    }
    Ok(Exit::Success)
}

/// Binds the API's address, and retries for up to [`BIND_TIMEOUT`] while it is in use.
async fn bind_with_retry(address: SocketAddr) -> io::Result<TcpListener> {
    let deadline = Instant::now() + BIND_TIMEOUT;
    loop {
        match TcpListener::bind(address).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            bound => return bound,
        }
    }
}

/// Sends systemd's readiness notification, for which `ostler start` and units of `Type=notify` wait.
fn notify_ready() {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return };
    if let Err(error) = UnixDatagram::unbound().and_then(|socket| socket.send_to(b"READY=1", path)) {
        tracing::debug!(%error, "cannot notify the program that started Ostler");
    }
}

/// Logs how many machines keep running. They outlive Ostler so that it can be restarted, which may surprise a user who
/// was only trying it, so the message also names the command that terminates them.
fn log_remaining_machines(status: Option<&StatusStore>, down_command: Option<&str>) {
    let workloads = status.map(ReadModel::status).into_iter().flat_map(|status| status.workloads);
    let records = workloads.filter_map(|workload| workload.report).flat_map(|report| report.instances);
    // `cloud` is the provider's id of a machine, so a record without one has no machine.
    match records.filter(|record| record.cloud.is_some()).count() {
        0 => tracing::info!("stopped"),
        count => tracing::info!(
            "stopped; {count} {} running, and Ostler takes over again when it restarts{}",
            if count == 1 { "machine keeps" } else { "machines keep" },
            down_command.map(|down_command| format!(". To clean up: {down_command}")).unwrap_or_default()
        ),
    }
}

/// Completes when the flag is set, or when its sender is dropped.
async fn wait_until_set(mut flag: watch::Receiver<bool>) {
    let _ = flag.wait_for(|stop| *stop).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_that_is_about_to_be_free_is_waited_for() {
        let child_listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = child_listener.local_addr().expect("an address");
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(100)).await;
            drop(child_listener);
        });
        bind_with_retry(address).await.expect("it is free after a moment");
    }
}
