//! Executes the steps of a [`Recipe`] on a machine over SSH, with retries and a log file for each machine.
//!
//! The steps make the machine a worker of its cluster, and one run of them is an *installation*.

use crate::recipe::{Action, Recipe, Step, environment_script};
use crate::ssh::{Host, Ssh, classify_failure, last_line, missing_program_error};
use backon::{BackoffBuilder, ExponentialBuilder};
use ostler_model::{CloudId, FailureClass};
use ostler_provider::{ProviderError, shell_quote};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};
use tokio::process::Command;

/// The delays before the retries of a failed step. A package mirror may be busy, or the machine may still be booting.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(10)];
/// How long a refused login is retried, since a booting machine may not have installed the SSH key yet.
const KEY_INSTALL_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout of Ostler's own short scripts. The user's commands have none here.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(20);
/// A command is aborted once the machine's log is larger than this.
const LOG_BYTES_MAX: u64 = 64 << 20;
const LOG_RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);

/// Sets up machines over SSH, and tracks the progress of each installation.
#[derive(Debug)]
pub struct Installer {
    ssh: Ssh,
    /// The directory with one log file per machine.
    log_dir: PathBuf,
    /// How long a new machine may take to accept SSH connections.
    boot_timeout: Duration,
    /// The title of the current step of each running installation.
    progress: Mutex<BTreeMap<CloudId, String>>,
}

/// The inputs for setting up one machine.
pub struct Job<'a> {
    /// The provider's id of the machine.
    pub id: &'a CloudId,
    /// The machine's SSH address.
    pub host: &'a Host,
    /// The name of the cluster that the machine will join.
    pub cluster: &'a str,
    /// The files to copy and the commands to run.
    pub recipe: &'a Recipe,
    /// The environment variables of the commands. They may contain secrets.
    pub variables: &'a BTreeMap<String, String>,
}

impl fmt::Debug for Job<'_> {
    /// Omits the variables, which may contain secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").field("id", self.id).field("host", self.host).finish_non_exhaustive()
    }
}

impl Installer {
    /// Creates `log_dir` if it is missing. `boot_timeout` is how long a new machine may take to accept connections.
    ///
    /// # Errors
    /// `OSTLER-P727`: the directory cannot be used.
    pub fn open(ssh: Ssh, log_dir: PathBuf, boot_timeout: Duration) -> Result<Self, ProviderError> {
        // The directory is private, because commands may print secrets.
        let created = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&log_dir);
        created.map_err(|error| file_error(&log_dir, &error))?;
        Ok(Self { ssh, log_dir, boot_timeout, progress: Mutex::default() })
    }

    /// The SSH client, for running other commands with the same login and connections.
    pub fn ssh(&self) -> &Ssh {
        &self.ssh
    }

    /// Runs all steps that turn a machine into a worker. It is safe to repeat, and does nothing once the worker has
    /// been started. Dropping the future aborts the installation.
    ///
    /// # Errors
    /// Those of [`Ssh::run`]; `OSTLER-P725`: a command failed three times.
    pub async fn install(&self, job: &Job<'_>) -> Result<(), ProviderError> {
        self.install_if(job, || std::future::ready(Ok(()))).await
    }

    /// Like [`install`](Self::install), for a host that may be shared. `precondition` must succeed right before each
    /// attempt of each step.
    ///
    /// # Errors
    /// As [`install`](Self::install).
    pub async fn install_if<F: Future<Output = Result<(), ProviderError>>>(
        &self,
        job: &Job<'_>,
        precondition: impl Fn() -> F,
    ) -> Result<(), ProviderError> {
        let _progress = ProgressGuard { installer: self, id: job.id };
        self.set_progress(job.id, "waiting for an installation that began before Ostler's restart");
        let log = self.lock_log(job.id).await?;

        self.set_progress(job.id, "waiting for SSH");
        let name = file_name(job.id);
        let output = self.run_when_reachable(job, &environment_script(&name, job.variables)).await?;
        // The script prints this if an earlier installation has already started the worker since the machine's last
        // boot.
        if output.trim() == "started" {
            return Ok(());
        }

        for step in job.recipe.steps(&name, job.cluster, job.variables) {
            self.set_progress(job.id, &step.title);
            self.run_step_with_retries(job, &step, &log, &precondition).await?;
        }
        Ok(())
    }

    /// Checks that the host where Ostler runs has the programs, the key and the files that an installation needs.
    ///
    /// # Errors
    /// `OSTLER-P724`: a program is missing. `OSTLER-P721`: the private key cannot be read. `OSTLER-P725`: a file to
    /// copy is missing.
    pub async fn check(&self, pool: &str, recipe: &Recipe) -> Result<(), ProviderError> {
        check_program("ssh", "-V").await?;
        if recipe.copies_files() {
            check_program("rsync", "--version").await?;
        }

        if let Some(key) = self.ssh.key_file()
            && let Err(error) = File::open(expand_home(&key.to_string_lossy()))
        {
            let message = format!("cannot read the private key {}: {error}", key.display());
            return Err(ProviderError::new(FailureClass::Denied, "OSTLER-P721", message));
        }

        match recipe.sources().find(|source| !Path::new(&expand_home(source)).exists()) {
            Some(source) => {
                let message = format!("pool {pool}: `file_mounts`: {source} does not exist on this host");
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P725", message))
            }
            None => Ok(()),
        }
    }

    /// Describes the current step of a machine's installation, and the path of its log. Returns `None` if no
    /// installation is running and there is no log.
    pub fn details(&self, id: &CloudId) -> Option<String> {
        let log = self.log_path(id);
        let progress = self.progress.lock().get(id).cloned();
        match progress {
            Some(step) => Some(format!("installing: {step}; log: {}", log.display())),
            None => log.exists().then(|| format!("log of the installation: {}", log.display())),
        }
    }

    /// Runs `script` on the machine and returns its output, retrying with a backoff while the machine boots.
    async fn run_when_reachable(&self, job: &Job<'_>, script: &str) -> Result<String, ProviderError> {
        let started_at = Instant::now();
        let mut delays = ExponentialBuilder::new()
            .with_min_delay(Duration::from_millis(500))
            .with_max_delay(Duration::from_secs(5))
            .without_max_times()
            .build();
        loop {
            let error = match self.ssh.run(job.host, script, &[], SCRIPT_TIMEOUT).await {
                Ok(output) => return Ok(output),
                Err(error) => error,
            };
            let retry_for = match error.class {
                FailureClass::Transient => self.boot_timeout,
                FailureClass::Denied => self.boot_timeout.min(KEY_INSTALL_TIMEOUT),
                _ => Duration::ZERO,
            };
            match delays.next() {
                Some(delay) if started_at.elapsed() <= retry_for => tokio::time::sleep(delay).await,
                _ => return Err(error),
            }
        }
    }

    /// Runs one step, and retries transient failures after [`RETRY_DELAYS`]. The final error is permanent.
    async fn run_step_with_retries<F: Future<Output = Result<(), ProviderError>>>(
        &self,
        job: &Job<'_>,
        step: &Step,
        log: &File,
        precondition: &impl Fn() -> F,
    ) -> Result<(), ProviderError> {
        let mut delays = RETRY_DELAYS.iter();
        loop {
            let attempt = async {
                precondition().await?;
                self.run_step(job, step, log).await
            };
            let Err(failure) = attempt.await else { return Ok(()) };

            match delays.next() {
                Some(delay) if failure.class == FailureClass::Transient => tokio::time::sleep(*delay).await,
                _ => {
                    let reason = failure.message;
                    let log = self.log_path(job.id);
                    let message =
                        format!("{}: {} failed: {reason}; log: {}", job.host, step.title, log.display());
                    return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P725", message));
                }
            }
        }
    }

    async fn run_step(&self, job: &Job<'_>, step: &Step, log: &File) -> Result<(), ProviderError> {
        // The heading is only a convenience, so a failure to write it is ignored.
        let _ = writeln!(&mut &*log, "\n==> {}", step.title);
        match &step.action {
            Action::Run(command) => self.run(self.ssh.terminal_command(job.host, command), job, log).await,
            Action::LogOut => {
                self.ssh.log_out(job.host).await;
                Ok(())
            }
            Action::Copy { from, to, options, optional } => {
                let from = expand_home(from);
                if *optional && !Path::new(&from).exists() {
                    return Ok(());
                }

                // With a trailing slash, rsync copies the contents of a directory rather than the directory itself.
                let slash = if Path::new(&from).is_dir() && !from.ends_with('/') { "/" } else { "" };
                let from = format!("{from}{slash}");
                let to = format!("{to}{slash}");

                // rsync does not create missing parent directories.
                let parent = to.rsplit_once('/').map_or("", |(parent, _)| parent);
                if !matches!(parent, "" | "~") {
                    let mkdir = format!("mkdir -p {}", quote_path(parent));
                    self.ssh.run(job.host, &mkdir, &[], SCRIPT_TIMEOUT).await?;
                }
                self.run(self.ssh.copy_command(job.host, &from, &to, options), job, log).await
            }
        }
    }

    /// Runs a local `ssh` or `rsync` command with its output appended to `log`. The child process inherits the log's
    /// lock, so the lock lasts as long as the command, even if Ostler is killed.
    async fn run(&self, mut command: Command, job: &Job<'_>, log: &File) -> Result<(), ProviderError> {
        let file_error = |error| file_error(&self.log_path(job.id), &error);
        let output_start = log.metadata().map_err(file_error)?.len();
        command.stdout(log.try_clone().map_err(file_error)?).stderr(log.try_clone().map_err(file_error)?);
        let program = command.as_std().get_program().to_string_lossy().into_owned();
        let spawned = command.process_group(0).kill_on_drop(true).spawn();
        let mut child = spawned.map_err(|error| missing_program_error(&program, &error))?;

        // While waiting, check that the command does not fill the disk.
        let status = loop {
            tokio::select! {
                status = child.wait() => break status.map_err(file_error)?,
                () = tokio::time::sleep(Duration::from_secs(2)) => {
                    if log.metadata().is_ok_and(|metadata| metadata.len() > LOG_BYTES_MAX) {
                        let message = format!("it wrote more than {} MB", LOG_BYTES_MAX >> 20);
                        return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P725", message));
                    }
                }
            }
        };
        if status.success() {
            return Ok(());
        }

        // ssh exits with 255 for its own errors, and otherwise with the code of the remote command.
        let output = read_log_tail(log, output_start);
        Err(match status.code() {
            Some(255) => classify_failure(job.host, Some(255), &output),
            code => {
                let code = code.map_or("killed".to_owned(), |code| format!("exit code {code}"));
                let message = format!("{} ({code})", last_line(&output));
                ProviderError::new(FailureClass::Transient, "OSTLER-P725", message)
            }
        })
    }

    /// Opens a machine's log and waits for its lock, which keeps two installations from running at the same time.
    async fn lock_log(&self, id: &CloudId) -> Result<File, ProviderError> {
        self.remove_old_logs();
        let path = self.log_path(id);
        let opened = OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(&path);
        let log = opened.map_err(|error| file_error(&path, &error))?;
        loop {
            match log.try_lock() {
                Ok(()) => return Ok(log),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(200)).await,
                Err(TryLockError::Error(error)) => return Err(file_error(&path, &error)),
            }
        }
    }

    fn remove_old_logs(&self) {
        let age = |entry: &std::fs::DirEntry| {
            SystemTime::now().duration_since(entry.metadata().ok()?.modified().ok()?).ok()
        };
        for entry in std::fs::read_dir(&self.log_dir).into_iter().flatten().flatten() {
            if age(&entry).is_some_and(|age| age > LOG_RETENTION) {
                // If this fails, the next installation tries again.
                let _ = std::fs::remove_file(entry.path());
            }
        }
    }

    /// The path of the log of a machine's installation.
    pub fn log_path(&self, id: &CloudId) -> PathBuf {
        self.log_dir.join(format!("{}.log", file_name(id)))
    }

    fn set_progress(&self, id: &CloudId, step: &str) {
        self.progress.lock().insert(id.clone(), step.to_owned());
    }
}

/// Removes a machine's progress entry when its installation ends or is cancelled.
struct ProgressGuard<'a> {
    installer: &'a Installer,
    id: &'a CloudId,
}

impl Drop for ProgressGuard<'_> {
    fn drop(&mut self) {
        self.installer.progress.lock().remove(self.id);
    }
}

/// Checks that a local program can be started.
async fn check_program(program: &str, version_flag: &str) -> Result<(), ProviderError> {
    Command::new(program)
        .arg(version_flag)
        .output()
        .await
        .map_err(|error| missing_program_error(program, &error))?;
    Ok(())
}

/// Reads at most the last 4 KiB of the log after `offset`, for an error message. The result is empty if reading fails.
fn read_log_tail(mut log: &File, offset: u64) -> String {
    let mut text = Vec::new();
    let start = log.metadata().map_or(offset, |metadata| offset.max(metadata.len().saturating_sub(4096)));
    if log.seek(SeekFrom::Start(start)).is_ok() {
        let _ = log.read_to_end(&mut text);
    }
    String::from_utf8_lossy(&text).into_owned()
}

/// Converts a machine's id to the base name of its files, both locally and in `~/.ostler` on the machine.
pub(crate) fn file_name(id: &CloudId) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
    id.as_str().chars().map(safe).collect()
}

/// Expands a leading `~/` to the local home directory.
fn expand_home(path: &str) -> String {
    match (path.strip_prefix("~/"), std::env::var("HOME")) {
        (Some(rest), Ok(home)) => format!("{home}/{rest}"),
        _ => path.to_owned(),
    }
}

/// Quotes a remote path for the shell, leaving a leading `~/` unquoted so that the shell expands it.
fn quote_path(path: &str) -> String {
    path.strip_prefix("~/").map_or_else(|| shell_quote(path), |rest| format!("~/{}", shell_quote(rest)))
}

fn file_error(path: &Path, error: &std::io::Error) -> ProviderError {
    let message = format!("cannot use {}: {error}", path.display());
    ProviderError::new(FailureClass::Transient, "OSTLER-P727", message)
}
