//! `ostler start` and `ostler stop`: Ostler in the background, in the place of Ray's own autoscaler, and the way back.

mod monitor;
mod notices;

use crate::args::RunArgs;
use crate::configuration::{ConfigurationArgs, Files};
use crate::exit::{Exit, Trouble, say};
use crate::out::Out;
use crate::owner::{self, Claimant};
use crate::processes::{POLL, Process, detached, lock_holder};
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

/// How long Ostler may take until it runs. Taking over lists the provider, which may take two minutes.
const PATIENCE: Duration = Duration::from_secs(180);
/// How long to wait for another `ostler start`, which may stop three processes before it starts Ostler.
const TURN_PATIENCE: Duration = Duration::from_secs(360);
/// Of the log of an Ostler that did not start.
const LOG_SHOWN: u64 = 8192;
/// Ostler keeps these of its own, because the other commands must find the same file, store and cluster.
const OWN_VARIABLES: [&str; 4] = ["HOME", "PWD", "XDG_STATE_HOME", "RAY_ADDRESS"];

/// Arguments of `ostler stop`.
#[derive(Debug, Args)]
pub(crate) struct StopArgs {
    #[command(flatten)]
    configuration: ConfigurationArgs,
    /// Stop only the shadow, and leave whatever scales the cluster as it is
    #[arg(long)]
    shadow: bool,
}

/// Stops what scales the cluster now, and returns once the new Ostler runs. A shadow replaces only an earlier shadow.
pub(crate) fn start(args: &RunArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let overrides = Overrides { listen: args.listen, shadow: args.shadow, ..Overrides::default() };
    let configuration = read(&args.configuration, overrides)?;
    let claimant = Claimant::new(&args.configuration, &configuration);
    let store = configuration.store_to_run();
    claimant.check(&store)?;
    if let Some(dir) = store.path.parent() {
        DirBuilder::new().recursive(true).mode(0o750).create(dir)?;
    }

    // Starts with one store take turns, so that the second one sees who has become the owner.
    let log = store.path.with_extension("log");
    let turn = wait_for_turn(&log)?;
    let earlier_ostler = claimant.running_ostler(&store)?;

    let saved = monitor_file(&configuration);
    let running = running_monitor(&args.configuration, &configuration);
    let scales_ray = ray_workload(&configuration).is_some_and(|workload| workload.access().may_write());
    let replaced = running.as_ref().filter(|_| scales_ray);
    replaced.into_iter().try_for_each(Monitor::check_stoppable)?;

    let earlier = running.is_none().then(|| Monitor::saved(&saved)).flatten();
    let mut command = command(&configuration, running.as_ref().or(earlier.as_ref()))?;
    let may_take_over = !args.take_over && args.configuration.ray().is_some();
    if may_take_over && replaced.is_some_and(|monitor| has_same_name(monitor, &configuration) == Some(true)) {
        command.arg("--take-over");
    }

    if let Some(shadow) = own_shadow(&configuration, &claimant, out)? {
        stop_shadow(shadow, &configuration, out)?;
    }
    if !configuration.is_shadow()
        && let Some(ostler) = earlier_ostler
    {
        stop_ostler(ostler, &configuration, out)?;
    }
    if let Some(monitor) = replaced {
        monitor.save(&saved)?;
        monitor.stop()?;
        out.line("stopped Ray's autoscaler")?;
    }

    let started = launch(command, &log);
    if started.is_err()
        && let Some(monitor) = replaced
    {
        say(&monitor
            .start()
            .map_or_else(|error| error.to_string(), |_| "Ray's autoscaler runs again".to_owned()));
    }

    drop(turn);

    out.line(&format!("Ostler is running (process {}), with its log in {}", started?, log.display()))?;
    if configuration.is_shadow() {
        let options = args.configuration.to_shell();
        out.line(&format!(
            "It is in shadow mode, and changes nothing. To end it: ostler stop --shadow {options}"
        ))?;
    }
    out.lines(notices::first(&configuration))?;
    Ok(Exit::Done)
}

/// Stops Ostler, and starts Ray's autoscaler again if `ostler start` stopped it.
pub(crate) fn stop(args: &StopArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let configuration = read(&args.configuration, Overrides::default())?;
    let claimant = Claimant::new(&args.configuration, &configuration);
    if args.shadow {
        claimant.check(&configuration.store.of_shadow())?;
    }
    let shadow = own_shadow(&configuration, &claimant, out)?;

    // Without a shadow of its own, a file with `shadow: true` belongs to a live Ostler that has reloaded it.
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
        return Ok(Exit::Done);
    }

    match claimant.running_ostler(&configuration.store)? {
        Some(ostler) => stop_ostler(ostler, &configuration, out)?,
        None if shadow.is_none() => out.line("Ostler is not running on this host")?,
        None => {}
    }

    // A file with a store in Kubernetes gets this far even if the saved monitor is that of another configuration.
    if configuration.store.kubernetes.is_some() && claimant.conflicting_owner(&configuration.store).is_some()
    {
        return Ok(Exit::Done);
    }
    let saved = monitor_file(&configuration);
    let is_stopped = |monitor: &Monitor| Monitor::running().all(|other| other.gcs() != monitor.gcs());
    let monitor = Monitor::saved(&saved).filter(is_stopped);
    if let Some(monitor) = monitor.filter(|monitor| monitor.cluster_file().is_some()) {
        // Ray finds the machines of its own node providers by their tags. It knows nothing of Ostler's claims on hosts.
        let is_tagged = |provider: &ProviderConfig| matches!(provider, ProviderConfig::Ray(_));
        if !monitor.keeps_workers() || !configuration.providers.values().all(is_tagged) {
            out.line(&format!(
                "Ray's autoscaler stays off, because it would restart this cluster's workers. To go back to it, run `ostler \
                 down {}`, and then `ray up` with a file that does not start Ostler",
                args.configuration.to_shell()
            ))?;
            return Ok(Exit::Done);
        }
        out.line(&format!("started Ray's autoscaler (process {})", monitor.start()?))?;
    }
    let _ = fs::remove_file(saved); // there may be none
    Ok(Exit::Done)
}

fn read(args: &ConfigurationArgs, overrides: Overrides) -> Result<Configuration, Trouble> {
    Files::new(args.clone(), overrides).read().map_err(Trouble::Configuration)
}

fn monitor_file(configuration: &Configuration) -> PathBuf {
    configuration.store.path.with_extension("monitor")
}

fn stop_ostler(ostler: Process, configuration: &Configuration, out: &mut Out) -> Result<(), Trouble> {
    owner::stop_ostler(ostler, &configuration.store)?;
    Ok(out.line(&format!("stopped Ostler (process {}); its machines keep running", ostler.0))?)
}

/// The running shadow of this configuration. That of another file must not keep a live Ostler from starting or stopping.
fn own_shadow(
    configuration: &Configuration,
    claimant: &Claimant,
    out: &mut Out,
) -> Result<Option<Process>, Trouble> {
    let store = configuration.store.of_shadow();
    let Some(owner) = claimant.conflicting_owner(&store) else { return claimant.running_ostler(&store) };
    if lock_holder(&store.path).is_some() {
        out.line(&format!("the shadow of {owner} keeps running"))?;
    }
    Ok(None)
}

fn stop_shadow(shadow: Process, configuration: &Configuration, out: &mut Out) -> Result<(), Trouble> {
    owner::stop_ostler(shadow, &configuration.store.of_shadow())?;
    Ok(out.line(&format!("stopped Ostler in shadow mode (process {})", shadow.0))?)
}

fn ray_workload(configuration: &Configuration) -> Option<&WorkloadConfig> {
    configuration.workloads.iter().find(|workload| matches!(workload.kind, WorkloadKind::Ray(_)))
}

fn gcs(configuration: &Configuration) -> Option<&str> {
    match &ray_workload(configuration)?.kind {
        WorkloadKind::Ray(ray) => Some(&ray.address),
        _ => None,
    }
}

/// The monitor with the same cluster file, unless an address says otherwise; or else the one of the configured GCS.
fn running_monitor(args: &ConfigurationArgs, configuration: &Configuration) -> Option<Monitor> {
    let address = gcs(configuration)?;
    let is_chosen =
        args.has_address() || std::env::var("RAY_ADDRESS").is_ok_and(|address| address.contains(':'));
    let file = args.ray().and_then(|file| fs::canonicalize(file).ok());
    let has_file = |monitor: &Monitor| {
        file.is_some() && monitor.cluster_file().and_then(|file| fs::canonicalize(file).ok()) == file
    };
    let found =
        Monitor::running().filter(|monitor| monitor.serves(address) || !is_chosen && has_file(monitor));
    found.max_by_key(|monitor| (has_file(monitor), monitor.serves(address)))
}

/// Whether the monitor launches its workers under the name of the configured cluster.
fn has_same_name(monitor: &Monitor, configuration: &Configuration) -> Option<bool> {
    let file = monitor.cluster_file()?;
    let overrides = Overrides { look_only: true, ..Overrides::default() };
    let theirs =
        ostler_config::load_ray(&crate::files::config(&file).ok()?, &file, &|_| None, &overrides).ok()?;
    Some(theirs.configuration.workloads.first()?.id == configuration.workloads.first()?.id)
}

/// `ostler run` with the same options. It gets the monitor's environment, which has the Python and the credentials for the cloud.
fn command(configuration: &Configuration, monitor: Option<&Monitor>) -> Result<Command, Trouble> {
    let mut command = detached(std::env::current_exe()?);
    let mut words: Vec<_> = std::env::args_os().skip(1).collect();
    if let Some(word) = words.iter_mut().find(|word| *word == "start") {
        *word = "run".into();
    }
    command.args(words);
    let Some(monitor) = monitor else { return Ok(command) };
    command.envs(monitor.environment.iter().filter(|(name, _)| !OWN_VARIABLES.contains(&name.as_str())));
    if let Some((programs, path)) = monitor.programs().zip(monitor.environment.get("PATH")) {
        command.env("PATH", format!("{}:{path}", programs.display()));
    }
    if !gcs(configuration).is_some_and(|address| monitor.serves(address)) {
        command.env("RAY_ADDRESS", monitor.gcs());
    }
    Ok(command)
}

fn open_log(log: &Path) -> Result<File, Trouble> {
    let file = File::options().append(true).create(true).mode(0o640).open(log);
    file.map_err(|error| Trouble::NotStarted {
        what: "Ostler",
        reason: format!("{}: {error}", log.display()),
    })
}

/// Waits until no other `ostler start` has a lock on the log, and takes it. Closing the returned file releases it.
fn wait_for_turn(log: &Path) -> Result<File, Trouble> {
    let file = open_log(log)?;
    let begun = Instant::now();
    // Any other error means that the log cannot be locked. The store's own lock still admits only one Ostler.
    while matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        if begun.elapsed() > TURN_PATIENCE {
            let reason = format!("another `ostler start` still holds a lock on {}", log.display());
            return Err(Trouble::NotStarted { what: "Ostler", reason });
        }
        std::thread::sleep(POLL);
    }
    Ok(file)
}

/// Starts Ostler, waits until it reports that it runs, and returns the id of its process.
fn launch(mut command: Command, log: &Path) -> Result<u32, Trouble> {
    let failed = |reason: String| Trouble::NotStarted { what: "Ostler", reason };
    let output = open_log(log)?;
    let earlier = output.metadata()?.len();
    let notifications = Notifications::new()?;
    command.env("NOTIFY_SOCKET", &notifications.path).stderr(output);
    let mut child = command.spawn().map_err(|error| failed(format!("cannot run `setsid`: {error}")))?;
    let begun = Instant::now();
    while notifications.socket.recv(&mut [0; 64]).is_err() {
        if begun.elapsed() > PATIENCE {
            child.kill()?;
        }
        if let Some(status) = child.try_wait()? {
            let (mut file, mut last) = (File::open(log)?, Vec::new());
            file.seek(SeekFrom::Start(earlier.max(file.metadata()?.len().saturating_sub(LOG_SHOWN))))?;
            file.take(LOG_SHOWN).read_to_end(&mut last)?;
            say(String::from_utf8_lossy(&last).trim_end());
            return Err(failed(format!("it ended ({status}); its log is {}", log.display())));
        }
    }
    Ok(child.id())
}

/// A socket for the readiness protocol of systemd, which `ostler run` speaks.
struct Notifications {
    path: PathBuf,
    socket: UnixDatagram,
}

impl Notifications {
    fn new() -> std::io::Result<Self> {
        // Not in `$TMPDIR`, because the path of a socket must be short.
        let time = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let path = PathBuf::from(format!("/tmp/ostler-start-{}-{time}", std::process::id()));
        let this = Self { socket: UnixDatagram::bind(&path)?, path };
        this.socket.set_read_timeout(Some(POLL))?;
        Ok(this)
    }
}

impl Drop for Notifications {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path); // the system cleans its temporary directory
    }
}
