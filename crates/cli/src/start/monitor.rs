//! Finds, stops and restarts the monitor, which is Ray's own autoscaler.
//!
//! The monitor is a Python process on the head node that can be stopped without affecting the rest of Ray.

use crate::exit::CliError;
use crate::processes::{POLL_INTERVAL, Process, detached};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long to wait for the setup commands that a stopped monitor was running on new workers. After that, Ostler sets
/// those workers up itself.
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);
/// A monitor that cannot start usually exits within this time.
const STARTUP_CHECK: Duration = Duration::from_secs(3);

/// The command line, environment and working directory of a monitor: all that is needed to start it again.
#[derive(Serialize, Deserialize)]
pub(super) struct Monitor {
    command: Vec<String>,
    /// The environment variables, which may include the cloud's credentials.
    pub(super) environment: BTreeMap<String, String>,
    directory: PathBuf,
    /// The running process. `None` for a monitor that was loaded from a file.
    #[serde(skip)]
    pub(super) process: Option<Process>,
}

impl Monitor {
    /// The monitors that run on this host as this user.
    pub(super) fn running() -> impl Iterator<Item = Self> {
        Process::all().filter_map(Self::from_process)
    }

    /// `None` if the process is not a monitor, or belongs to another user.
    fn from_process(process: Process) -> Option<Self> {
        let command = process.command();
        let is_monitor_script =
            |word: &String| word.contains("/ray/autoscaler/") && word.ends_with("/monitor.py");
        if !command.iter().take(3).any(is_monitor_script) {
            return None;
        }
        let environment = process.environment()?;
        let directory = fs::read_link(process.path("cwd")).ok()?;
        Some(Self { command, environment, directory, process: Some(process) })
    }

    /// Loads the monitor that [`Self::save`] wrote. `None` if there is no such file, or if the GCS of the monitor's Ray
    /// session, which is recognized by its log directory, no longer runs.
    pub(super) fn load(file: &Path) -> Option<Self> {
        let monitor: Self = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
        let logs = monitor.option("--logs-dir")?;
        let is_gcs_of_session = |command: Vec<String>| {
            command.first().is_some_and(|program| program.ends_with("/gcs_server"))
                && command.iter().any(|word| word.contains(logs))
        };
        Process::all().map(Process::command).any(is_gcs_of_session).then_some(monitor)
    }

    /// Writes the monitor to a file that only this user may read.
    pub(super) fn save(&self, file: &Path) -> io::Result<()> {
        let mut file = fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(file)?;
        file.write_all(&serde_json::to_vec(self)?)
    }

    /// The value of `NAME=VALUE` on the monitor's command line.
    fn option(&self, name: &str) -> Option<&str> {
        self.command.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }

    pub(super) fn gcs_address(&self) -> &str {
        self.option("--gcs-address").unwrap_or_default()
    }

    /// Whether the monitor uses the GCS at `address`. A loopback host matches any host with the same port.
    pub(super) fn uses_gcs(&self, address: &str) -> bool {
        let Some((host, port)) = address.rsplit_once(':') else { return false };
        let Some((own_host, own_port)) = self.gcs_address().rsplit_once(':') else { return false };
        let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        port == own_port && (is_local || host == own_host)
    }

    /// The path of the monitor's Ray cluster file. A monitor without one launches nothing.
    pub(super) fn cluster_file(&self) -> Option<PathBuf> {
        let file = self.option("--autoscaling-config")?;
        if let Some(rest) = file.strip_prefix("~/")
            && let Some(home) = self.environment.get("HOME")
        {
            return Some(Path::new(home).join(rest));
        }
        Some(self.directory.join(file))
    }

    /// The directory of the monitor's Python interpreter, if the `ray` command is in it too.
    pub(super) fn bin_dir(&self) -> Option<&Path> {
        Path::new(self.command.first()?).parent().filter(|dir| dir.join("ray").exists())
    }

    fn is_v2(&self) -> bool {
        self.command.iter().any(|word| word.ends_with("/v2/monitor.py"))
    }

    /// Whether the monitor would keep the workers that Ostler launched. Autoscaler v1 replaces workers that it did not
    /// launch itself, and v2 works only if the head has reported its cloud instance id.
    pub(super) fn keeps_workers(&self) -> bool {
        self.is_v2() && self.environment.contains_key("RAY_CLOUD_INSTANCE_ID")
    }

    /// Fails if stopping the monitor would terminate all workers, as autoscaler v1 does on a signal if
    /// `RAY_AUTOSCALER_FATESHARE_WORKERS=1` is set.
    pub(super) fn check_stoppable(&self) -> Result<(), CliError> {
        const VARIABLE: &str = "RAY_AUTOSCALER_FATESHARE_WORKERS";
        if self.is_v2() || self.environment.get(VARIABLE).is_none_or(|value| value != "1") {
            return Ok(());
        }
        let reason = format!(
            "it runs with {VARIABLE}=1, and would terminate all workers. Restart the head without that variable"
        );
        Err(CliError::NotStopped { what: "Ray's autoscaler".to_owned(), reason })
    }

    /// Stops the monitor, and waits for the setup commands that it was running. It uses SIGTERM, the only signal after
    /// which `ray start --block` keeps the rest of the head running.
    pub(super) fn stop(&self) -> Result<(), CliError> {
        let Some(process) = self.process else { return Ok(()) };
        let setups = process.children();
        process.stop("Ray's autoscaler")?;
        let deadline = Instant::now() + SETUP_TIMEOUT;
        for setup in setups {
            setup.wait_for_exit(deadline);
        }
        Ok(())
    }

    /// Starts the monitor with its saved command line and environment, and returns its process id.
    pub(super) fn start(&self) -> Result<u32, CliError> {
        let failed = |reason: String| CliError::NotStarted { what: "Ray's autoscaler", reason };
        let (python, arguments) =
            self.command.split_first().ok_or_else(|| failed("its command is empty".into()))?;
        let mut command = detached(python);
        command.args(arguments).env_clear().envs(&self.environment);
        if self.directory.is_dir() {
            command.current_dir(&self.directory);
        }
        let mut child = command.spawn().map_err(|error| failed(error.to_string()))?;

        let started = Instant::now();
        while started.elapsed() < STARTUP_CHECK {
            if let Some(status) = child.try_wait()? {
                let logs = self.option("--logs-dir").unwrap_or_default();
                return Err(failed(format!("it ended ({status}); see {logs}/monitor.log")));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(child.id())
    }
}
