//! `ostler run`: the daemon.

use crate::args::{Format, RunArgs};
use crate::configuration::Files;
use crate::exit::{Exit, Trouble};
use crate::leadership::keep_if_usable;
use crate::owner::Claimant;
use ostler_config::{Configuration, Overrides};
use ostler_console::ReadModel;
use ostler_console::Tokens;
use ostler_daemon::{
    Claims, Connections, Heartbeat, Loss, Options, RealOutside, Reloads, Standby, StatusStore,
};
use ostler_http::Token;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

/// A child that a killed Ostler was starting keeps its sockets until its `exec`.
const ADDRESS_PATIENCE: Duration = Duration::from_secs(2);

/// How long a process that has stopped waits for its other threads, such as one that writes a recording.
const THREADS_PATIENCE: Duration = Duration::from_secs(5);

/// Runs until it is stopped.
pub(crate) fn run(args: RunArgs) -> Result<Exit, Trouble> {
    start_log(args.log_format, "info");
    let overrides = Overrides {
        listen: args.listen,
        scoring: args.policy.map(Into::into),
        shadow: args.shadow,
        ..Overrides::default()
    };
    let down = format!("ostler down {}", args.configuration.to_shell());
    let listen = args.listen.map(|address| format!(" --listen {address}")).unwrap_or_default();
    let adopt_options = format!("{}{listen}", args.configuration.to_shell());
    let files = Arc::new(Files::new(args.configuration.clone(), overrides));
    let configuration = files.read().map_err(Trouble::Configuration)?;
    let claimant = Claimant::new(&args.configuration, &configuration);
    claimant.check(&configuration.store_to_run())?;
    block_on_daemon(runtime()?, async {
        if let Some(secret) = args.admin_token_secret {
            let needs_file =
                || Trouble::Usage("--admin-token-secret needs `api.admin_token_file`".to_owned());
            let file = configuration.api.admin_token_file.clone().ok_or_else(needs_file)?;
            secret.copy_to(file).await.map_err(trouble)?;
        }
        let reloads = ostler_daemon::watch(files);
        daemon(Daemon {
            configuration,
            claimant: Some(claimant),
            reloads,
            record: args.record,
            down: Some(down),
            adopt_options,
            take_over: args.take_over,
        })
        .await
    })
}

/// What the daemon needs to know, wherever its configuration comes from.
pub(crate) struct Daemon {
    pub(crate) configuration: Configuration,
    /// `None` if the configuration does not come from a file.
    pub(crate) claimant: Option<Claimant>,
    pub(crate) reloads: Reloads,
    /// Directory for a record of every plan.
    pub(crate) record: Option<PathBuf>,
    /// The command that terminates all machines.
    pub(crate) down: Option<String>,
    /// The options with which `ostler adopt` finds this Ostler.
    pub(crate) adopt_options: String,
    /// Take over the workers of Ray's own autoscaler first.
    pub(crate) take_over: bool,
}

pub(crate) fn runtime() -> Result<Runtime, Trouble> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| trouble(format!("the runtime cannot start: {error} [OSTLER-D010]")))
}

/// Runs a future that plans. Dropping the runtime instead would wait forever for a plan that hangs.
pub(crate) fn block_on_daemon<T>(runtime: Runtime, daemon: impl Future<Output = T>) -> T {
    let result = runtime.block_on(daemon);
    runtime.shutdown_timeout(THREADS_PATIENCE);
    result
}

/// A shadow may be given the file of a live Ostler, as when an upgrade of the chart ends shadow mode.
fn is_missing_in_shadow(configuration: &Configuration, admin_token_file: &Path) -> bool {
    let is_missing = configuration.is_shadow() && !admin_token_file.exists();
    if is_missing {
        tracing::warn!(
            "this shadow has no admin token, because {} does not exist",
            admin_token_file.display()
        );
    }
    is_missing
}

pub(crate) async fn daemon(this: Daemon) -> Result<Exit, Trouble> {
    let Daemon { configuration, claimant, reloads, record, down, adopt_options, take_over } = this;
    let shutdown = signalled()?;
    let mut shutdown = std::pin::pin!(shutdown);
    let heartbeat = Heartbeat::default();
    let api = configuration.api.clone();
    let follow = |file: Option<PathBuf>| {
        file.map(Token::follow).transpose().map_err(|error| trouble(format!("{error} [OSTLER-D011]")))
    };
    let admin_token_file = api.admin_token_file.filter(|file| !is_missing_in_shadow(&configuration, file));
    let tokens = Tokens { read: follow(api.token_file)?, admin: follow(admin_token_file)? };
    let listener = listen(api.listen).await.map_err(|error| {
        let mut reason = error.to_string();
        if configuration.is_shadow() {
            reason.push_str(". A shadow beside another Ostler needs an address of its own");
        }
        trouble(ostler_daemon::DaemonError::Listen { address: api.listen, reason })
    })?;
    let address = listener.local_addr().unwrap_or(api.listen);
    let (stop, stopped) = watch::channel(false);
    let is_shadow = configuration.is_shadow();
    let store_config = configuration.store_to_run();
    let store_file = store_config.kubernetes.is_none().then(|| store_config.path.clone());
    let configuration_file = claimant.as_ref().map(|claimant| claimant.file.to_string());
    let standby = Arc::new(Standby::new(address, store_file, configuration_file));
    if let Some(scraped) = crate::kuberay::metrics_listener(&configuration).await {
        tokio::spawn(ostler_console::serve_metrics(scraped, standby.clone(), until_true(stopped.clone())));
    }
    let console = tokio::spawn(ostler_console::serve(listener, standby.clone(), tokens, until_true(stopped)));
    let held = tokio::select! {
        held = ostler_daemon::lead(&configuration, &heartbeat, &standby) => held.map_err(trouble)?,
        () = &mut shutdown => return Ok(Exit::Done),
    };
    let store_path = store_config.path.clone();
    let lease = ostler_daemon::lease(&store_config, &held);
    let take_store = async {
        let mut store = ostler_daemon::open_store(&store_config).await.map_err(trouble)?;
        let acquired = ostler_daemon::acquire(&mut *store, lease).await;
        // If an Ostler with another file has started at the same moment and won, the error should name that file.
        if acquired.is_err()
            && let Some(claimant) = &claimant
        {
            claimant.check(&store_config)?;
        }
        let term = acquired.map_err(trouble)?;
        let (store, term) = keep_if_usable(store, term, &store_config, &configuration, claimant.as_ref())?;
        // Only now, because a standby may have waited for weeks.
        let followed = ostler_daemon::follow_node_pools(configuration, reloads).await.map_err(trouble)?;
        Ok::<_, Trouble>((store, term, followed))
    };
    let (store, term, (configuration, reloads)) = tokio::select! {
        store = take_store => store?,
        () = &mut shutdown => return Ok(Exit::Done),
    };
    let connections =
        Arc::new(Connections::new(Arc::new(RealOutside::default()), configuration).map_err(trouble)?);
    let takeover =
        ostler_daemon::Takeover::begin(connections.clone(), &*store, take_over).await.map_err(trouble)?;
    // Only a start that has passed every check makes its file the owner.
    if let Some(claimant) = &claimant {
        claimant.record(&store_config);
    }
    let options = Options {
        connections,
        store,
        term,
        lease,
        claims: Claims::of(&held),
        heartbeat,
        record,
        rescue: store_path.with_extension("rescue"),
        reloads,
    };
    let mut last_status = None;
    let mut loss = None;
    let ending = async {
        tokio::select! {
            () = shutdown => {}
            lost = ostler_daemon::lost(&held) => loss = Some(lost),
        }
    };
    let ended = ostler_daemon::run(
        options,
        |status: Arc<StatusStore>| {
            tracing::info!(api = %format!("http://{address}"), store = %store_path.display(), "Ostler is running");
            status.set_adopt_options(adopt_options);
            last_status = Some(status.clone());
            tokio::spawn(takeover.follow(status.clone()));
            standby.lead(status);
            notify_ready();
        },
        ending,
    )
    .await;
    for lease in held {
        lease.release().await;
    }
    let _ = stop.send(true);
    let _ = console.await;
    ended.map_err(trouble)?;
    match loss {
        // Nobody may lead now: whoever supervises this one is to start it again.
        Some(Loss::NotRenewed) => {
            return Err(trouble(
                "the Lease could not be renewed in time, so this Ostler stopped before another one takes over. Check the \
                 connection to the API server and start Ostler again [OSTLER-D014]",
            ));
        }
        Some(Loss::Taken) => tracing::warn!("another Ostler is the leader now; stopping"),
        // The machines that a shadow reports are somebody else's.
        None if is_shadow => tracing::info!("stopped"),
        None => say_what_stays(last_status.as_deref(), down.as_deref()),
    }
    Ok(Exit::Done)
}

async fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let until = Instant::now() + ADDRESS_PATIENCE;
    loop {
        match TcpListener::bind(address).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && Instant::now() < until => {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            bound => return bound,
        }
    }
}

/// Tells `ostler start`, or systemd for a unit of `Type=notify`, that Ostler runs.
fn notify_ready() {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return };
    if let Err(error) = UnixDatagram::unbound().and_then(|socket| socket.send_to(b"READY=1", path)) {
        tracing::debug!(%error, "cannot notify the program that started Ostler");
    }
}

/// Machines outlive Ostler, so that it can be restarted. Somebody who only tried it wants to end them.
fn say_what_stays(status: Option<&StatusStore>, down: Option<&str>) {
    let workloads = status.map(ReadModel::status).into_iter().flat_map(|status| status.workloads);
    let records = workloads.filter_map(|workload| workload.report).flat_map(|report| report.instances);
    match records.filter(|record| record.cloud.is_some()).count() {
        0 => tracing::info!("stopped"),
        count => tracing::info!(
            "stopped; {count} {} running, and Ostler takes over again when it restarts{}",
            if count == 1 { "machine keeps" } else { "machines keep" },
            down.map(|down| format!(". To clean up: {down}")).unwrap_or_default()
        ),
    }
}

pub(crate) fn trouble(error: impl std::fmt::Display) -> Trouble {
    Trouble::Daemon(error.to_string())
}

async fn until_true(mut flag: watch::Receiver<bool>) {
    let _ = flag.wait_for(|stop| *stop).await;
}

/// Ends with the first signal that asks us to stop.
pub(crate) fn signalled() -> Result<impl Future<Output = ()>, Trouble> {
    let listen = |kind| {
        signal(kind)
            .map_err(|error| trouble(format!("cannot install signal handlers: {error} [OSTLER-D010]")))
    };
    let (mut terminate, mut interrupt) = (listen(SignalKind::terminate())?, listen(SignalKind::interrupt())?);
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

static LOG_IS_JSON: AtomicBool = AtomicBool::new(false);

/// Logs a warning of several lines: as one JSON record, or line by line in text, which escapes line breaks.
pub(crate) fn warn_in_lines(warning: &str) {
    if LOG_IS_JSON.load(Ordering::Relaxed) {
        return tracing::warn!("{warning}");
    }
    for line in warning.lines() {
        tracing::warn!("{line}");
    }
}

/// The log goes to stderr; `OSTLER_LOG` sets its filter. Names and messages come from outside: escaped, they cannot
/// forge a line or steer a terminal.
pub(crate) fn start_log(format: Format, filter: &str) {
    use tracing_subscriber::field::MakeExt;
    use tracing_subscriber::{EnvFilter, fmt};
    // The Kubernetes client logs every failed request. Ostler reports what that means, once.
    let filter = format!("{filter},kube_client::client=off,kube_runtime=off");
    let filter = EnvFilter::try_from_env("OSTLER_LOG").unwrap_or_else(|_| EnvFilter::new(filter));
    let builder = fmt().with_env_filter(filter).with_writer(std::io::stderr).with_target(false);
    // Ostler outlives its terminal, and reporting a failed write to the same stderr would panic.
    let builder = builder.log_internal_errors(false);
    LOG_IS_JSON.store(matches!(format, Format::Json), Ordering::Relaxed);
    match format {
        Format::Text => {
            let fields = fmt::format::debug_fn(|out, field, value| {
                let name = if field.name() == "message" { String::new() } else { format!("{field}=") };
                write!(out, "{name}{}", escaped(&format!("{value:?}")))
            });
            let ansi = crate::terminal::has_colour(&std::io::stderr());
            builder.with_ansi(ansi).fmt_fields(fields.delimited(" ")).init();
        }
        Format::Json => builder.json().flatten_event(true).init(),
    }
}

/// Control characters as Rust writes them: `\n`, `\u{1b}`.
fn escaped(text: &str) -> String {
    let each =
        |c: char| if crate::terminal::is_unsafe(c) { c.escape_default().to_string() } else { c.to_string() };
    text.chars().map(each).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_address_that_is_about_to_be_free_is_waited_for() {
        let of_the_child = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = of_the_child.local_addr().expect("an address");
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(100)).await;
            drop(of_the_child);
        });
        listen(address).await.expect("it is free after a moment");
    }

    #[test]
    fn a_name_cannot_forge_a_line_of_the_log() {
        assert_eq!(escaped("a\nERROR b\u{1b}[2J"), r"a\nERROR b\u{1b}[2J");
    }
}
