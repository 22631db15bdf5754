//! Processes of this host: the Ostler that uses a store, and what `ostler start` replaces.

use crate::exit::Trouble;
use ostler_config::StoreConfig;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

pub(crate) const POLL: Duration = Duration::from_millis(50);
/// How long a process may take to end after SIGTERM.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Process(pub(crate) i32);

impl Process {
    pub(crate) fn all() -> impl Iterator<Item = Self> {
        let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Self))
    }

    pub(crate) fn path(self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.0).into()
    }

    fn words(self, name: &str) -> Option<Vec<String>> {
        let bytes = fs::read(self.path(name)).ok()?;
        Some(String::from_utf8_lossy(&bytes).split_terminator('\0').map(str::to_owned).collect())
    }

    pub(crate) fn command(self) -> Vec<String> {
        self.words("cmdline").unwrap_or_default()
    }

    /// `None` for a process of another user.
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
        Self::all().filter(|other| other.stat(1) == Some(self.0.to_string())).collect()
    }

    /// A process keeps its files and ports until its last thread has ended.
    fn has_ended(self) -> bool {
        let threads = || fs::read_dir(self.path("task")).map_or(0, Iterator::count);
        self.stat(0).is_none_or(|state| state == "Z" && threads() <= 1)
    }

    /// Waits for its end, and returns whether that came in time.
    pub(crate) fn ends_before(self, deadline: Instant) -> bool {
        while !self.has_ended() && Instant::now() < deadline {
            std::thread::sleep(POLL);
        }
        self.has_ended()
    }

    /// Sends SIGTERM and waits. `what` names it in the error.
    pub(crate) fn stop(self, what: &str) -> Result<(), Trouble> {
        let failed =
            |reason: String| Trouble::NotStopped { what: format!("{what} (process {})", self.0), reason };
        let sent = Pid::from_raw(self.0).map_or(Ok(()), |pid| kill_process(pid, Signal::TERM));
        match sent {
            Err(error) if !self.has_ended() => Err(failed(error.to_string())),
            _ if self.ends_before(Instant::now() + PATIENCE) => Ok(()),
            _ => Err(failed(format!("it still runs {} s after SIGTERM", PATIENCE.as_secs()))),
        }
    }
}

/// The `ostler run` that has the lock of this store.
///
/// # Errors
/// It belongs to systemd or is a container's first process, so it would be started again at once.
pub(crate) fn running_ostler(store: &StoreConfig) -> Result<Option<Process>, Trouble> {
    let mut lock = store.path.clone().into_os_string();
    lock.push("-lock");
    let Some(lock) = fs::canonicalize(lock).ok().filter(|_| store.kubernetes.is_none()) else {
        return Ok(None);
    };
    let has_lock = |process: &Process| {
        let mut files = fs::read_dir(process.path("fd")).into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|path| path == lock))
    };
    let mut runs = Process::all().filter(|process| process.command().iter().any(|word| word == "run"));
    let Some(found) = runs.find(has_lock) else { return Ok(None) };
    let of_systemd = found.environment().and_then(|mut all| all.remove("SYSTEMD_EXEC_PID"));
    if found.0 == 1 || of_systemd == Some(found.0.to_string()) {
        return Err(Trouble::StillRunning { holder: format!("process {}, as a service", found.0) });
    }
    Ok(Some(found))
}

/// A program in a session of its own, which the end of this terminal does not affect.
pub(crate) fn detached(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new("setsid");
    command.arg(program).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}
