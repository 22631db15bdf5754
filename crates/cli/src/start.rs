//! `ostler start` and `ostler stop`: run Ostler as a background process on this host, and stop it again.
//!
//! On a Ray head, `ostler start` first stops Ray's own autoscaler, the monitor, and saves its command line.
//! `ostler stop` uses that to start the monitor again.
//!
//! A *shadow* is an Ostler that only reports what it would do, and can run beside a live one. Each Ostler has a
//! *store*, the database with its state, through whose lock its process is found. A store belongs to one configuration
//! file, and a [`Claimant`] checks that the command's file is that one.

mod monitor;
mod notices;

use crate::args::RunArgs;
use crate::configuration::{ConfigurationArgs, FileLoader};
use crate::exit::{CliError, Exit, print_stderr};
use crate::output::Output;
use crate::owner::{self, Claimant};
use crate::processes::{POLL_INTERVAL, Process, detached, lock_holder};
use crate::runtime::build_runtime;
use clap::Args;
use monitor::Monitor;
use ostler_config::{Configuration, Overrides, ProviderConfig, WorkloadConfig, WorkloadKind};
use std::fs::{self, DirBuilder, File, TryLockError};
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

/// How long a new Ostler may take to become ready. Taking over workers lists the provider, which may take two minutes.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(180);
/// How long to wait for a concurrent `ostler start`, which may stop three processes before it starts Ostler.
const START_LOCK_TIMEOUT: Duration = Duration::from_secs(360);
/// How much of the end of the log is shown if Ostler does not start.
const LOG_TAIL_BYTES: u64 = 8192;
/// Variables that are not copied from the monitor's environment, because the user's other commands must find the same
/// file, store and cluster as the new Ostler.
const NOT_INHERITED: [&str; 4] = ["HOME", "PWD", "XDG_STATE_HOME", "RAY_ADDRESS"];

/// Arguments of `ostler stop`.
#[derive(Debug, Args)]
pub(crate) struct StopArgs {
    #[command(flatten)]
    configuration: ConfigurationArgs,
    /// Stop only the shadow, and leave whatever scales the cluster as it is
    #[arg(long)]
    shadow: bool,
}

/// Runs `ostler start`: stops the current autoscaler, and returns once the new Ostler is ready. A shadow replaces only
/// an earlier shadow.
pub(crate) fn start(args: &RunArgs, out: &mut Output) -> Result<Exit, CliError> {
    let overrides =
        Overrides { listen: args.listen.first().copied(), shadow: args.shadow, ..Overrides::default() };
    let configuration = read_configuration(&args.configuration, overrides)?;
    let claimant = Claimant::new(&args.configuration, &configuration);
    let store = configuration.store_to_run();
    claimant.check(&store)?;
    if let Some(dir) = store.path.parent() {
        DirBuilder::new().recursive(true).mode(0o750).create(dir)?;
    }

    // Serialize the starts that use one store, so that the second one sees which file has become its owner.
    let log = store.path.with_extension("log");
    let start_lock = lock_log(&log)?;
    let earlier_ostler = claimant.running_ostler(&store)?;

    // Ray's monitor is replaced only if Ostler is going to scale the Ray cluster itself.
    let saved_path = monitor_file(&configuration);
    let running = running_monitor(&args.configuration, &configuration);
    let scales_ray = ray_workload(&configuration).is_some_and(|workload| workload.access().may_write());
    let replaced = if scales_ray { running.as_ref() } else { None };
    if let Some(monitor) = replaced {
        monitor.check_stoppable()?;
    }

    // Ostler needs the monitor's environment, also if an earlier `ostler start` has already stopped the monitor.
    let earlier = if running.is_none() { Monitor::load(&saved_path) } else { None };
    let mut command = run_command(&configuration, running.as_ref().or(earlier.as_ref()))?;
    let may_take_over = !args.take_over && args.configuration.ray_cluster_file().is_some();
    if may_take_over
        && replaced.is_some_and(|monitor| has_same_cluster_name(monitor, &configuration) == Some(true))
    {
        command.arg("--take-over");
    }

    // Stop whatever the new process replaces.
    if let Some(shadow) = find_shadow(&configuration, &claimant, out)? {
        stop_shadow(shadow, &configuration, out)?;
    }
    if !configuration.is_shadow()
        && let Some(ostler) = earlier_ostler
    {
        stop_ostler(ostler, &configuration, out)?;
    }
    if let Some(monitor) = replaced {
        monitor.save(&saved_path)?;
        monitor.stop()?;
        out.line("stopped Ray's autoscaler")?;
        out.flush()?;
    }

    // If Ostler does not start, restart the monitor, so that the cluster is not left without an autoscaler.
    let pid = spawn_and_await_ready(command, &log);
    if pid.is_err()
        && let Some(monitor) = replaced
    {
        match monitor.start() {
            Ok(_) => print_stderr("Ray's autoscaler runs again"),
            Err(error) => print_stderr(&error.to_string()),
        }
    }
    drop(start_lock);

    out.line(&format!("Ostler is running (process {}), with its log in {}", pid?, log.display()))?;
    if configuration.is_shadow() {
        let options = args.configuration.to_shell();
        out.line(&format!(
            "It is in shadow mode, and changes nothing. To end it: ostler stop --shadow {options}"
        ))?;
    }
    out.lines(notices::wait_for_notices(&configuration))?;
    Ok(Exit::Success)
}

/// Runs `ostler stop`: stops Ostler, and starts Ray's autoscaler again if `ostler start` stopped it.
pub(crate) fn stop(args: &StopArgs, out: &mut Output) -> Result<Exit, CliError> {
    let configuration = read_configuration(&args.configuration, Overrides::default())?;
    let claimant = Claimant::new(&args.configuration, &configuration);
    if args.shadow {
        claimant.check(&configuration.store.for_shadow_mode())?;
    }
    let shadow = find_shadow(&configuration, &claimant, out)?;

    // If the file has `shadow: true` but no shadow runs, a live Ostler has reloaded that file, and is the one to stop.
    let is_only_for_shadow = args.shadow || shadow.is_some() && configuration.is_shadow();
    if !is_only_for_shadow {
        claimant.check(&configuration.store)?;
    }
    match shadow {
        Some(shadow) => stop_shadow(shadow, &configuration, out)?,
        None if args.shadow => out.line("no shadow is running on this host")?,
        None => {}
    }
    if is_only_for_shadow {
        return Ok(Exit::Success);
    }

    match claimant.running_ostler(&configuration.store)? {
        Some(ostler) => stop_ostler(ostler, &configuration, out)?,
        None if shadow.is_none() => out.line("Ostler is not running on this host")?,
        None => {}
    }

    // The owner check exempts a file with a store in Kubernetes. Still, such a file must not restart a monitor that was
    // saved for another configuration.
    if configuration.store.kubernetes.is_some() && claimant.conflicting_owner(&configuration.store).is_some()
    {
        return Ok(Exit::Success);
    }

    // Ostler reopens its closed Ray nodes as it exits, unless it has crashed. Ray's autoscaler should find them open,
    // but must start even if that fails.
    let reopening = build_runtime()?.block_on(ostler_daemon::reopen_ray_nodes(&configuration));
    restart_saved_monitor(args, &configuration, out)?;
    let reopening = reopening.map_err(CliError::daemon)?;
    if reopening.nodes > 0 {
        out.line(&format!("reopened closed Ray nodes: {}", reopening.nodes))?;
    }
    out.lines(reopening.warnings.iter().map(|warning| format!("warning: {warning}")))?;
    Ok(Exit::Success)
}

/// Starts the monitor that `ostler start` stopped, unless it is running again or would not keep the current workers.
fn restart_saved_monitor(
    args: &StopArgs,
    configuration: &Configuration,
    out: &mut Output,
) -> Result<(), CliError> {
    let saved_path = monitor_file(configuration);
    if let Some(monitor) = Monitor::load(&saved_path)
        && Monitor::running().all(|other| other.gcs_address() != monitor.gcs_address())
        && monitor.cluster_file().is_some()
    {
        // Ray finds the machines of its own node providers by their tags, but cannot see on which hosts of a fixed list
        // Ostler has started workers.
        let is_tagged = |provider: &ProviderConfig| matches!(provider, ProviderConfig::Ray(_));
        if !monitor.keeps_workers() || !configuration.providers.values().all(is_tagged) {
            out.line(&format!(
                "Ray's autoscaler stays off, because it would restart this cluster's workers. To go back to it, run `ostler \
                 down {}`, and then `ray up` with a file that does not start Ostler",
                args.configuration.to_shell()
            ))?;
            return Ok(());
        }
        out.line(&format!("started Ray's autoscaler (process {})", monitor.start()?))?;
    }
    let _ = fs::remove_file(saved_path); // The file may not exist.
    Ok(())
}

fn read_configuration(args: &ConfigurationArgs, overrides: Overrides) -> Result<Configuration, CliError> {
    FileLoader::new(args.clone(), overrides).read().map_err(CliError::Configuration)
}

/// The file beside the store in which the stopped monitor's command line and environment are saved.
fn monitor_file(configuration: &Configuration) -> PathBuf {
    configuration.store.path.with_extension("monitor")
}

fn stop_ostler(ostler: Process, configuration: &Configuration, out: &mut Output) -> Result<(), CliError> {
    owner::stop_ostler(ostler, &configuration.store)?;
    Ok(out.line(&format!("stopped Ostler (process {}); its machines keep running", ostler.0))?)
}

/// Finds the running shadow of this configuration. The shadow of another file is only mentioned, because it must not
/// keep a live Ostler from starting or stopping.
fn find_shadow(
    configuration: &Configuration,
    claimant: &Claimant,
    out: &mut Output,
) -> Result<Option<Process>, CliError> {
    let store = configuration.store.for_shadow_mode();
    let Some(owner) = claimant.conflicting_owner(&store) else { return claimant.running_ostler(&store) };
    if lock_holder(&store.path).is_some() {
        out.line(&format!("the shadow of {owner} keeps running"))?;
    }
    Ok(None)
}

fn stop_shadow(shadow: Process, configuration: &Configuration, out: &mut Output) -> Result<(), CliError> {
    owner::stop_ostler(shadow, &configuration.store.for_shadow_mode())?;
    Ok(out.line(&format!("stopped Ostler in shadow mode (process {})", shadow.0))?)
}

fn ray_workload(configuration: &Configuration) -> Option<&WorkloadConfig> {
    configuration.workloads.iter().find(|workload| matches!(workload.kind, WorkloadKind::Ray(_)))
}

/// The address of the Ray workload's GCS, or `None` without a Ray workload.
fn gcs_address(configuration: &Configuration) -> Option<&str> {
    match &ray_workload(configuration)?.kind {
        WorkloadKind::Ray(ray) => Some(&ray.address),
        _ => None,
    }
}

/// Finds the monitor of the configured Ray cluster: one that uses the configured GCS or, unless the user has given an
/// address, one with the same cluster file. A match of the file is preferred.
fn running_monitor(args: &ConfigurationArgs, configuration: &Configuration) -> Option<Monitor> {
    let address = gcs_address(configuration)?;
    let has_explicit_address =
        args.has_address_flag() || std::env::var("RAY_ADDRESS").is_ok_and(|address| address.contains(':'));
    let file = args.ray_cluster_file().and_then(|file| fs::canonicalize(file).ok());
    let has_same_file = |monitor: &Monitor| {
        file.is_some() && monitor.cluster_file().and_then(|file| fs::canonicalize(file).ok()) == file
    };
    let found = Monitor::running()
        .filter(|monitor| monitor.uses_gcs(address) || !has_explicit_address && has_same_file(monitor));
    found.max_by_key(|monitor| (has_same_file(monitor), monitor.uses_gcs(address)))
}

/// Whether the monitor's cluster file has the same cluster name as the configuration, so that Ostler can find the
/// monitor's workers. `None` if that file cannot be loaded.
fn has_same_cluster_name(monitor: &Monitor, configuration: &Configuration) -> Option<bool> {
    let file = monitor.cluster_file()?;
    let overrides = Overrides { observe_only: true, ..Overrides::default() };
    let loaded =
        ostler_config::load_ray(&crate::files::read_config(&file).ok()?, &file, &|_| None, &overrides)
            .ok()?;
    Some(loaded.configuration.workloads.first()?.id == configuration.workloads.first()?.id)
}

/// Builds the `ostler run` command with this process's options. It inherits the monitor's environment, which selects
/// the Python installation and holds the cloud's credentials.
fn run_command(configuration: &Configuration, monitor: Option<&Monitor>) -> Result<Command, CliError> {
    let mut command = detached(std::env::current_exe()?);
    let mut arguments: Vec<_> = std::env::args_os().skip(1).collect();
    if let Some(argument) = arguments.iter_mut().find(|argument| *argument == "start") {
        *argument = "run".into();
    }
    command.args(arguments);

    let Some(monitor) = monitor else { return Ok(command) };
    command.envs(monitor.environment.iter().filter(|(name, _)| !NOT_INHERITED.contains(&name.as_str())));
    if let Some(bin_dir) = monitor.bin_dir()
        && let Some(path) = monitor.environment.get("PATH")
    {
        command.env("PATH", format!("{}:{path}", bin_dir.display()));
    }
    if !gcs_address(configuration).is_some_and(|address| monitor.uses_gcs(address)) {
        command.env("RAY_ADDRESS", monitor.gcs_address());
    }
    Ok(command)
}

fn open_log(log: &Path) -> Result<File, CliError> {
    let file = File::options().append(true).create(true).mode(0o640).open(log);
    file.map_err(|error| CliError::NotStarted {
        what: "Ostler",
        reason: format!("{}: {error}", log.display()),
    })
}

/// Takes the lock on the log file, waiting while another `ostler start` holds it. Dropping the file releases the lock.
fn lock_log(log: &Path) -> Result<File, CliError> {
    let file = open_log(log)?;
    let started = Instant::now();
    // If locking fails with an error other than `WouldBlock`, continue without the lock. The store's own lock still
    // admits only one Ostler.
    while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        if started.elapsed() > START_LOCK_TIMEOUT {
            let reason = format!("another `ostler start` still holds a lock on {}", log.display());
            return Err(CliError::NotStarted { what: "Ostler", reason });
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(file)
}

/// Spawns Ostler, waits for its readiness notification, and returns its process id. If it exits instead, this prints
/// the end of its log.
fn spawn_and_await_ready(mut command: Command, log: &Path) -> Result<u32, CliError> {
    let failed = |reason: String| CliError::NotStarted { what: "Ostler", reason };
    let output = open_log(log)?;
    let log_start = output.metadata()?.len();
    let notify = NotifySocket::new()?;
    command.env("NOTIFY_SOCKET", &notify.path).stderr(output);
    let mut child = command.spawn().map_err(|error| failed(format!("cannot run `setsid`: {error}")))?;

    // The socket's read timeout paces this loop.
    let started = Instant::now();
    while notify.socket.recv(&mut [0; 64]).is_err() {
        if started.elapsed() > STARTUP_TIMEOUT {
            child.kill()?;
        }
        if let Some(status) = child.try_wait()? {
            print_log_tail(log, log_start)?;
            return Err(failed(format!("it ended ({status}); its log is {}", log.display())));
        }
    }
    Ok(child.id())
}

/// Prints the last [`LOG_TAIL_BYTES`] of the log, but nothing before the byte offset `start`.
fn print_log_tail(log: &Path, start: u64) -> std::io::Result<()> {
    let mut file = File::open(log)?;
    let tail_start = file.metadata()?.len().saturating_sub(LOG_TAIL_BYTES);
    file.seek(SeekFrom::Start(start.max(tail_start)))?;
    let mut tail = Vec::new();
    file.take(LOG_TAIL_BYTES).read_to_end(&mut tail)?;
    print_stderr(String::from_utf8_lossy(&tail).trim_end());
    Ok(())
}

/// The socket on which `ostler run` reports its readiness, in systemd's `sd_notify` protocol. Removed on drop.
struct NotifySocket {
    path: PathBuf,
    socket: UnixDatagram,
}

impl NotifySocket {
    fn new() -> std::io::Result<Self> {
        // Not in `$TMPDIR`, because the path of a socket must be short.
        let time = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let path = PathBuf::from(format!("/tmp/ostler-start-{}-{time}", std::process::id()));
        let notify = Self { socket: UnixDatagram::bind(&path)?, path };
        notify.socket.set_read_timeout(Some(POLL_INTERVAL))?;
        Ok(notify)
    }
}

impl Drop for NotifySocket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path); // A leftover file in `/tmp` is harmless.
    }
}
