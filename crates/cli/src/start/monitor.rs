//! Ray's own autoscaler, the monitor: a process of the head that can be stopped and started again without the rest of Ray.

use crate::exit::Trouble;
use crate::processes::{POLL, Process, detached};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long a command that the monitor has begun on a new worker may go on, before Ostler sets that worker up itself.
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);
/// A monitor that cannot start usually ends within this time.
const STARTS_WITHIN: Duration = Duration::from_secs(3);

/// How a monitor was started.
#[derive(Serialize, Deserialize)]
pub(super) struct Monitor {
    command: Vec<String>,
    /// May hold the cloud's credentials.
    pub(super) environment: BTreeMap<String, String>,
    directory: PathBuf,
    /// `None` once it has been stopped.
    #[serde(skip)]
    pub(super) process: Option<Process>,
}

impl Monitor {
    /// This user's monitors on this host.
    pub(super) fn running() -> impl Iterator<Item = Self> {
        Process::all().filter_map(|process| {
            let command = process.command();
            command
                .iter()
                .take(3)
                .find(|word| word.contains("/ray/autoscaler/") && word.ends_with("/monitor.py"))?;
            let (environment, directory) = (process.environment()?, fs::read_link(process.path("cwd")).ok()?);
            Some(Self { command, environment, directory, process: Some(process) })
        })
    }

    /// The one that was saved in this file, unless its head has stopped since.
    pub(super) fn saved(file: &Path) -> Option<Self> {
        let monitor: Self = serde_json::from_slice(&fs::read(file).ok()?).ok()?;
        let logs = monitor.option("--logs-dir")?;
        let is_its_gcs = |command: Vec<String>| {
            command.first().is_some_and(|program| program.ends_with("/gcs_server"))
                && command.iter().any(|word| word.contains(logs))
        };
        Process::all().map(Process::command).any(is_its_gcs).then_some(monitor)
    }

    pub(super) fn save(&self, file: &Path) -> io::Result<()> {
        let mut file = fs::File::options().write(true).create(true).truncate(true).mode(0o600).open(file)?;
        file.write_all(&serde_json::to_vec(self)?)
    }

    fn option(&self, name: &str) -> Option<&str> {
        self.command.iter().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }

    pub(super) fn gcs(&self) -> &str {
        self.option("--gcs-address").unwrap_or_default()
    }

    /// Whether its GCS is the one at this address.
    pub(super) fn serves(&self, address: &str) -> bool {
        let Some(((host, port), (own_host, own_port))) =
            address.rsplit_once(':').zip(self.gcs().rsplit_once(':'))
        else {
            return false;
        };
        let is_here = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        port == own_port && (is_here || host == own_host)
    }

    /// Its cluster file. Without one it launches nothing.
    pub(super) fn cluster_file(&self) -> Option<PathBuf> {
        let file = self.option("--autoscaling-config")?;
        let in_home = file.strip_prefix("~/").zip(self.environment.get("HOME"));
        Some(in_home.map_or_else(|| self.directory.join(file), |(rest, home)| Path::new(home).join(rest)))
    }

    /// The directory of the `ray` command that belongs to its Python.
    pub(super) fn programs(&self) -> Option<&Path> {
        Path::new(self.command.first()?).parent().filter(|dir| dir.join("ray").exists())
    }

    fn is_v2(&self) -> bool {
        self.command.iter().any(|word| word.ends_with("/v2/monitor.py"))
    }

    /// Autoscaler v1 replaces workers that it did not launch, and v2 waits for a head that names its machine.
    pub(super) fn keeps_workers(&self) -> bool {
        self.is_v2() && self.environment.contains_key("RAY_CLOUD_INSTANCE_ID")
    }

    /// With this variable, autoscaler v1 terminates all workers when it gets a signal.
    pub(super) fn check_stoppable(&self) -> Result<(), Trouble> {
        const VARIABLE: &str = "RAY_AUTOSCALER_FATESHARE_WORKERS";
        if self.is_v2() || self.environment.get(VARIABLE).is_none_or(|value| value != "1") {
            return Ok(());
        }
        let reason = format!(
            "it runs with {VARIABLE}=1, and would terminate all workers. Restart the head without that variable"
        );
        Err(Trouble::NotStopped { what: "Ray's autoscaler".to_owned(), reason })
    }

    /// SIGTERM is the only signal after which `ray start --block` keeps the rest of the head running.
    pub(super) fn stop(&self) -> Result<(), Trouble> {
        let Some(process) = self.process else { return Ok(()) };
        let setups = process.children();
        process.stop("Ray's autoscaler")?;
        let deadline = Instant::now() + SETUP_TIMEOUT;
        for setup in setups {
            setup.ends_before(deadline);
        }
        Ok(())
    }

    /// Starts it as it was started before, and returns the id of its process.
    pub(super) fn start(&self) -> Result<u32, Trouble> {
        let failed = |reason: String| Trouble::NotStarted { what: "Ray's autoscaler", reason };
        let (python, arguments) =
            self.command.split_first().ok_or_else(|| failed("its command is empty".into()))?;
        let mut command = detached(python);
        command.args(arguments).env_clear().envs(&self.environment);
        if self.directory.is_dir() {
            command.current_dir(&self.directory);
        }
        let mut child = command.spawn().map_err(|error| failed(error.to_string()))?;
        let begun = Instant::now();
        while begun.elapsed() < STARTS_WITHIN {
            if let Some(status) = child.try_wait()? {
                let logs = self.option("--logs-dir").unwrap_or_default();
                return Err(failed(format!("it ended ({status}); see {logs}/monitor.log")));
            }
            std::thread::sleep(POLL);
        }
        Ok(child.id())
    }
}
