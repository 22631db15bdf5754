//! Processes of this host: the Ostler that uses a store, and what `ostler start` replaces.

use crate::exit::Trouble;
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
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

    /// The contents of a file such as `cmdline`, in which a zero byte ends each word.
    fn raw_words(self, name: &str) -> Option<Vec<OsString>> {
        let bytes = fs::read(self.path(name)).ok()?;
        let words =
            bytes.split_inclusive(|byte| *byte == 0).map(|word| word.strip_suffix(b"\0").unwrap_or(word));
        Some(words.map(|word| OsStr::from_bytes(word).to_owned()).collect())
    }

    fn words(self, name: &str) -> Option<Vec<String>> {
        Some(self.raw_words(name)?.iter().map(|word| word.to_string_lossy().into_owned()).collect())
    }

    pub(crate) fn command(self) -> Vec<String> {
        self.words("cmdline").unwrap_or_default()
    }

    /// The words of its command line, also those that are not UTF-8.
    pub(crate) fn arguments(self) -> Vec<OsString> {
        self.raw_words("cmdline").unwrap_or_default()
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

    /// Refuses an Ostler that belongs to systemd or is a container's first process. It would be started again at once.
    pub(crate) fn check_not_a_service(self) -> Result<(), Trouble> {
        let of_systemd = self.environment().and_then(|mut all| all.remove("SYSTEMD_EXEC_PID"));
        if self.0 == 1 || of_systemd == Some(self.0.to_string()) {
            return Err(Trouble::StillRunning { holder: format!("process {}, as a service", self.0) });
        }
        Ok(())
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

/// The `ostler run` that has the lock of the store in this file.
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

/// A program in a session of its own, which the end of this terminal does not affect.
pub(crate) fn detached(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("setsid");
    command.arg(program).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}
