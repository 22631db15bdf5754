//! Inspects and stops processes on this host through `/proc`, to find Ray's autoscaler, or the Ostler that uses a given
//! store (its SQLite database).

use crate::exit::CliError;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// How often to check whether a process has started or exited.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a process may take to exit after SIGTERM.
const EXIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The positions of the state and of the parent's id in `/proc/PID/stat`, counted from after the program's name.
const STAT_STATE: usize = 0;
const STAT_PARENT: usize = 1;

/// A process, identified by its id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Process(pub(crate) i32);

impl Process {
    /// All processes that are visible in `/proc`.
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Self))
    }

    /// The path `/proc/PID/NAME`.
    pub(crate) fn path(self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.0).into()
    }

    /// The contents of a file such as `cmdline`, in which a zero byte ends each word.
    fn raw_words(self, name: &str) -> Option<Vec<OsString>> {
        let bytes = fs::read(self.path(name)).ok()?;
        let words =
            bytes.split_inclusive(|byte| *byte == 0).map(|word| word.strip_suffix(b"\0").unwrap_or(word));
        Some(words.map(|word| OsStr::from_bytes(word).to_owned()).collect())
    }

    /// Like [`Self::raw_words`], with invalid UTF-8 replaced.
    fn words(self, name: &str) -> Option<Vec<String>> {
        Some(self.raw_words(name)?.iter().map(|word| word.to_string_lossy().into_owned()).collect())
    }

    /// The command line as strings. Empty if the process has exited.
    pub(crate) fn command(self) -> Vec<String> {
        self.words("cmdline").unwrap_or_default()
    }

    /// The command line, including arguments that are not valid UTF-8.
    pub(crate) fn arguments(self) -> Vec<OsString> {
        self.raw_words("cmdline").unwrap_or_default()
    }

    /// The environment variables, or `None` if they cannot be read, as for a process of another user.
    pub(crate) fn environment(self) -> Option<BTreeMap<String, String>> {
        let pair =
            |word: &String| word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
        Some(self.words("environ")?.iter().filter_map(pair).collect())
    }

    /// A field of `stat` after the program's name, which may itself contain spaces.
    fn stat(self, index: usize) -> Option<String> {
        let stat = fs::read_to_string(self.path("stat")).ok()?;
        Some(stat.rsplit_once(") ")?.1.split(' ').nth(index)?.to_owned())
    }

    pub(crate) fn children(self) -> Vec<Self> {
        Self::all().filter(|other| other.stat(STAT_PARENT) == Some(self.0.to_string())).collect()
    }

    /// Whether the process is gone, or is a zombie with no other threads. It keeps its files and ports until its last
    /// thread has exited.
    fn has_exited(self) -> bool {
        let threads = || fs::read_dir(self.path("task")).map_or(0, Iterator::count);
        self.stat(STAT_STATE).is_none_or(|state| state == "Z" && threads() <= 1)
    }

    /// Waits until the process has exited or `deadline` has passed, and returns whether it has exited.
    pub(crate) fn wait_for_exit(self, deadline: Instant) -> bool {
        while !self.has_exited() && Instant::now() < deadline {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.has_exited()
    }

    /// Fails if the process is a systemd service or a container's PID 1, because it would be restarted at once.
    pub(crate) fn check_not_a_service(self) -> Result<(), CliError> {
        let systemd_pid = self.environment().and_then(|mut variables| variables.remove("SYSTEMD_EXEC_PID"));
        if self.0 == 1 || systemd_pid == Some(self.0.to_string()) {
            return Err(CliError::StillRunning { holder: format!("process {}, as a service", self.0) });
        }
        Ok(())
    }

    /// Sends SIGTERM, and waits for the process to exit. `what` names the process in the error.
    pub(crate) fn stop(self, what: &str) -> Result<(), CliError> {
        let failed =
            |reason: String| CliError::NotStopped { what: format!("{what} (process {})", self.0), reason };
        if let Some(pid) = Pid::from_raw(self.0)
            && let Err(error) = kill_process(pid, Signal::TERM)
            && !self.has_exited()
        {
            return Err(failed(error.to_string()));
        }
        if !self.wait_for_exit(Instant::now() + EXIT_TIMEOUT) {
            return Err(failed(format!("it still runs {} s after SIGTERM", EXIT_TIMEOUT.as_secs())));
        }
        Ok(())
    }
}

/// Finds the `ostler run` process that has the lock file of the SQLite store `store` open.
pub(crate) fn lock_holder(store: &Path) -> Option<Process> {
    let mut lock = store.as_os_str().to_owned();
    lock.push("-lock");
    let lock = fs::canonicalize(lock).ok()?;
    let has_lock = |process: &Process| {
        let mut files = fs::read_dir(process.path("fd")).into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|path| path == lock))
    };
    Process::all().filter(|process| process.command().iter().any(|word| word == "run")).find(has_lock)
}

/// A command that runs `program` in a new session, so that it survives the closing of this terminal.
pub(crate) fn detached(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setsid");
    command.arg(program).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}
