//! Carries out the steps of a recipe, with tries, limits and a log.

use crate::recipe::{Recipe, Step, Work, environment};
use crate::ssh::{Host, Ssh, explain, last_line, no_program};
use backon::{BackoffBuilder, ExponentialBuilder};
use ostler_model::{CloudId, FailureClass};
use ostler_provider::{ProviderError, quote};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};
use tokio::process::Command;

/// A step that fails is tried again after these waits: a package mirror may be busy, or the machine still occupied with its start.
const AGAIN: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(10)];
/// A machine may refuse the login for this long, until its start has put the key in place.
const KEY_ARRIVES: Duration = Duration::from_secs(120);
/// How long a short script may take.
const SCRIPT: Duration = Duration::from_secs(20);
/// Bytes of a log.
const LOG_MAX: u64 = 64 << 20;
/// How long logs are kept.
const LOG_KEPT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Prepares machines. Each has a log in one directory.
#[derive(Debug)]
pub struct Installer {
    ssh: Ssh,
    dir: PathBuf,
    boot: Duration,
    /// What is being done on each machine.
    progress: Mutex<BTreeMap<CloudId, String>>,
}

/// One machine to prepare.
pub struct Job<'a> {
    /// Its id at the provider.
    pub id: &'a CloudId,
    /// Its address.
    pub host: &'a Host,
    /// The name of the cluster that it will join.
    pub cluster: &'a str,
    /// What to do.
    pub recipe: &'a Recipe,
    /// What its commands get to know. May hold secrets.
    pub variables: &'a BTreeMap<String, String>,
}

impl fmt::Debug for Job<'_> {
    /// Without the variables.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Job").field("id", self.id).field("host", self.host).finish_non_exhaustive()
    }
}

impl Installer {
    /// `dir` is for logs; a machine may take `boot` until it answers.
    ///
    /// # Errors
    /// `OSTLER-P727`: the directory cannot be used.
    pub fn open(ssh: Ssh, dir: PathBuf, boot: Duration) -> Result<Self, ProviderError> {
        // Commands may print secrets.
        let made = std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir);
        made.map_err(|error| unusable(&dir, &error))?;
        Ok(Self { ssh, dir, boot, progress: Mutex::default() })
    }

    /// Connects to hosts in the same way.
    pub fn ssh(&self) -> &Ssh {
        &self.ssh
    }

    /// Does everything on a machine that makes it a worker. It can be repeated at any time, and does nothing once the worker has been
    /// started. Dropping the future stops it.
    ///
    /// # Errors
    /// Those of [`Ssh::run`]; `OSTLER-P725`: a command failed three times.
    pub async fn install(&self, job: &Job<'_>) -> Result<(), ProviderError> {
        self.install_if(job, || std::future::ready(Ok(()))).await
    }

    /// The same on a host that others may use too: each step runs only if `may_go_on` succeeds right before it.
    ///
    /// # Errors
    /// As [`install`](Self::install).
    pub async fn install_if<F: Future<Output = Result<(), ProviderError>>>(
        &self,
        job: &Job<'_>,
        may_go_on: impl Fn() -> F,
    ) -> Result<(), ProviderError> {
        let _end = Progress(self, job.id);
        self.say(job.id, "waiting for an installation that began before Ostler's restart");
        let log = self.log(job.id).await?;
        self.say(job.id, "waiting for SSH");
        let name = file_name(job.id);
        if self.reach(job, &environment(&name, job.variables)).await? {
            return Ok(());
        }
        for step in job.recipe.steps(&name, job.cluster, job.variables) {
            self.say(job.id, &step.title);
            self.take(job, &step, &log, &may_go_on).await?;
        }
        Ok(())
    }

    /// Checks that this host has what an installation needs.
    ///
    /// # Errors
    /// `OSTLER-P724`: a program is missing. `OSTLER-P721`: the key is. `OSTLER-P725`: a file to copy is.
    pub async fn check(&self, pool: &str, recipe: &Recipe) -> Result<(), ProviderError> {
        let programs = [Some(("ssh", "-V")), recipe.copies_files().then_some(("rsync", "--version"))];
        for (program, version) in programs.into_iter().flatten() {
            Command::new(program).arg(version).output().await.map_err(|error| no_program(program, &error))?;
        }
        if let Some(key) = self.ssh.key_file()
            && let Err(error) = File::open(expand(&key.to_string_lossy()))
        {
            let message = format!("cannot read the private key {}: {error}", key.display());
            return Err(ProviderError::new(FailureClass::Denied, "OSTLER-P721", message));
        }
        match recipe.sources().find(|source| !Path::new(&expand(source)).exists()) {
            Some(source) => {
                let message = format!("pool {pool}: `file_mounts`: {source} does not exist on this host");
                Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P725", message))
            }
            None => Ok(()),
        }
    }

    /// What is being done on a machine, or was, and where its log is.
    pub fn details(&self, id: &CloudId) -> Option<String> {
        let log = self.path(id);
        let progress = self.lock().get(id).cloned();
        match progress {
            Some(step) => Some(format!("installing: {step}; log: {}", log.display())),
            None => log.exists().then(|| format!("log of the installation: {}", log.display())),
        }
    }

    /// Waits until the machine answers. True: its worker has been started already.
    async fn reach(&self, job: &Job<'_>, script: &str) -> Result<bool, ProviderError> {
        let pauses = ExponentialBuilder::new()
            .with_min_delay(Duration::from_millis(500))
            .with_max_delay(Duration::from_secs(5));
        let (began, mut pauses) = (Instant::now(), pauses.without_max_times().build());
        loop {
            let error = match self.ssh.run(job.host, script, &[], SCRIPT).await {
                Ok(output) => return Ok(output.trim() == "started"),
                Err(error) => error,
            };
            let patience = match error.class {
                FailureClass::Transient => self.boot,
                FailureClass::Denied => self.boot.min(KEY_ARRIVES),
                _ => Duration::ZERO,
            };
            let pause = pauses.next().filter(|_| began.elapsed() <= patience);
            tokio::time::sleep(pause.ok_or(error)?).await;
        }
    }

    async fn take<F: Future<Output = Result<(), ProviderError>>>(
        &self,
        job: &Job<'_>,
        step: &Step,
        log: &File,
        may_go_on: &impl Fn() -> F,
    ) -> Result<(), ProviderError> {
        let mut again = AGAIN.iter();
        loop {
            let tried = async {
                may_go_on().await?;
                self.try_once(job, step, log).await
            };
            let failure = match tried.await {
                Ok(()) => return Ok(()),
                Err(failure) => failure,
            };
            match again.next() {
                Some(wait) if failure.class == FailureClass::Transient => tokio::time::sleep(*wait).await,
                _ => {
                    let (what, log) = (failure.message, self.path(job.id));
                    let message =
                        format!("{}: {} failed: {what}; log: {}", job.host, step.title, log.display());
                    return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P725", message));
                }
            }
        }
    }

    async fn try_once(&self, job: &Job<'_>, step: &Step, log: &File) -> Result<(), ProviderError> {
        let _ = writeln!(&mut &*log, "\n==> {}", step.title); // what matters comes from the command
        match &step.work {
            Work::Run(command) => self.run(self.ssh.terminal(job.host, command), job, log).await,
            Work::LogOut => {
                self.ssh.log_out(job.host).await;
                Ok(())
            }
            Work::Copy { from, to, options, optional } => {
                let from = expand(from);
                if *optional && !Path::new(&from).exists() {
                    return Ok(());
                }
                // The contents of a directory, not the directory itself.
                let slash = if Path::new(&from).is_dir() && !from.ends_with('/') { "/" } else { "" };
                let (from, to) = (format!("{from}{slash}"), format!("{to}{slash}"));
                let parent = to.rsplit_once('/').map_or("", |(parent, _)| parent);
                if !matches!(parent, "" | "~") {
                    let mkdir = format!("mkdir -p {}", quote_path(parent));
                    self.ssh.run(job.host, &mkdir, &[], SCRIPT).await?;
                }
                self.run(self.ssh.copy(job.host, &from, &to, options), job, log).await
            }
        }
    }

    /// The log is the command's output. So it holds the log's lock as well, also when Ostler is killed.
    async fn run(&self, mut command: Command, job: &Job<'_>, log: &File) -> Result<(), ProviderError> {
        let unusable = |error| unusable(&self.path(job.id), &error);
        let from = log.metadata().map_err(unusable)?.len();
        command.stdout(log.try_clone().map_err(unusable)?).stderr(log.try_clone().map_err(unusable)?);
        let program = command.as_std().get_program().to_string_lossy().into_owned();
        let spawned = command.process_group(0).kill_on_drop(true).spawn();
        let mut child = spawned.map_err(|error| no_program(&program, &error))?;
        let status = loop {
            tokio::select! {
                status = child.wait() => break status.map_err(unusable)?,
                () = tokio::time::sleep(Duration::from_secs(2)) => {
                    if log.metadata().is_ok_and(|metadata| metadata.len() > LOG_MAX) {
                        let message = format!("it wrote more than {} MB", LOG_MAX >> 20);
                        return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P725", message));
                    }
                }
            }
        };
        if status.success() {
            return Ok(());
        }
        let said = said_since(log, from);
        Err(match status.code() {
            Some(255) => explain(job.host, Some(255), &said),
            code => {
                let code = code.map_or("killed".to_owned(), |code| format!("exit code {code}"));
                let message = format!("{} ({code})", last_line(&said));
                ProviderError::new(FailureClass::Transient, "OSTLER-P725", message)
            }
        })
    }

    /// Opens the log once nobody else works on this machine.
    async fn log(&self, id: &CloudId) -> Result<File, ProviderError> {
        self.forget_old_logs();
        let path = self.path(id);
        let opened = OpenOptions::new().create(true).read(true).append(true).mode(0o600).open(&path);
        let log = opened.map_err(|error| unusable(&path, &error))?;
        loop {
            match log.try_lock() {
                Ok(()) => return Ok(log),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(200)).await,
                Err(TryLockError::Error(error)) => return Err(unusable(&path, &error)),
            }
        }
    }

    fn forget_old_logs(&self) {
        let age = |entry: &std::fs::DirEntry| {
            SystemTime::now().duration_since(entry.metadata().ok()?.modified().ok()?).ok()
        };
        for entry in std::fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            if age(&entry).is_some_and(|age| age > LOG_KEPT) {
                let _ = std::fs::remove_file(entry.path()); // tried again with the next machine
            }
        }
    }

    /// Where the log of a machine's installation is.
    pub fn path(&self, id: &CloudId) -> PathBuf {
        self.dir.join(format!("{}.log", file_name(id)))
    }

    fn say(&self, id: &CloudId, step: &str) {
        self.lock().insert(id.clone(), step.to_owned());
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, BTreeMap<CloudId, String>> {
        self.progress.lock()
    }
}

/// Ends the progress of a machine, also when its installation is dropped.
struct Progress<'a>(&'a Installer, &'a CloudId);

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.0.lock().remove(self.1);
    }
}

/// What a command has written.
fn said_since(mut log: &File, from: u64) -> String {
    let mut text = Vec::new();
    let start = log.metadata().map_or(from, |metadata| from.max(metadata.len().saturating_sub(4096)));
    let _ = log.seek(SeekFrom::Start(start)).and_then(|_| log.read_to_end(&mut text)); // then there is nothing to quote
    String::from_utf8_lossy(&text).into_owned()
}

pub(crate) fn file_name(id: &CloudId) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
    id.as_str().chars().map(safe).collect()
}

fn expand(path: &str) -> String {
    match (path.strip_prefix("~/"), std::env::var("HOME")) {
        (Some(rest), Ok(home)) => format!("{home}/{rest}"),
        _ => path.to_owned(),
    }
}

/// One word for a shell, which still replaces `~`.
fn quote_path(path: &str) -> String {
    path.strip_prefix("~/").map_or_else(|| quote(path), |rest| format!("~/{}", quote(rest)))
}

fn unusable(path: &Path, error: &std::io::Error) -> ProviderError {
    let message = format!("cannot use {}: {error}", path.display());
    ProviderError::new(FailureClass::Transient, "OSTLER-P727", message)
}
