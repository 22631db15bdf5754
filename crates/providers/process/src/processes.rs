//! Reads processes from `/proc`, determines which of them belong to a machine, and signals them safely despite PID
//! reuse.
//!
//! Reading a process can fail, for example when Ostler has no file descriptors left. Such a failure is always returned
//! as an error, and is never taken to mean that the process has exited.
//!
//! The *site* is the id of Ostler's state directory, which the processes of its machines carry in `OSTLER_STATE_ID`.
//!
//! A *machine* is one run of a configured command, with all processes that it starts. They inherit its *launch token*,
//! a unique key of the launch, in `OSTLER_LAUNCH_TOKEN`. Its *leader* is its first process, which leads the process
//! group.

use crate::environment::{STATE_DIR, STATE_ID};
use crate::record::Leader;
use ostler_model::LaunchToken;
use ostler_provider::variables::TOKEN;
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::time::{Duration, Instant};

/// The limit on a read from `/proc/PID`. It exceeds the size of any environment that the kernel lets `exec` pass.
const MAX_ENVIRONMENT_BYTES: u64 = 8 << 20;

/// How long to wait for a process to complete `exec`, during which its environment cannot be read.
const EXEC_TIMEOUT: Duration = Duration::from_secs(1);

/// A snapshot of one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Process {
    pub(crate) pid: i32,
    /// The parent's PID.
    pub(crate) parent: i32,
    /// The id of the process group.
    pub(crate) group: i32,
    /// When the process started, in clock ticks since boot.
    pub(crate) start_time: u64,
    /// Whether the process has exited, but has not been reaped by its parent.
    pub(crate) is_zombie: bool,
    pub(crate) owner: Owner,
}

/// Which machine a process belongs to, according to its environment variables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The machine with this launch token in this state directory.
    ThisSite(LaunchToken),
    /// A machine of another state directory, or one without a valid launch token.
    OtherSite,
    /// The process has environment variables, but no `OSTLER_STATE_ID`.
    None,
    /// The environment is inaccessible or has no variables. Some programs overwrite it with their process title.
    Unreadable,
}

/// All processes of the host by PID, from one scan of `/proc`. The scan is not atomic.
#[derive(Debug)]
pub(crate) struct ProcessTable(BTreeMap<i32, Process>);

impl Process {
    /// Whether this process is the recorded `leader` and is alive. The caller must compare the boot id.
    ///
    /// A process whose environment is readable and lacks this site's variables never matches, whatever its PID and
    /// start time.
    pub(crate) fn is_live_leader(&self, leader: &Leader) -> bool {
        self.pid == leader.pid
            && self.start_time == leader.start_time
            && !self.is_zombie
            && matches!(self.owner, Owner::ThisSite(_) | Owner::Unreadable)
    }

    /// Whether the process could belong to the machine with this token: it is alive, is not Ostler itself, and has no
    /// variables that name another machine.
    fn may_belong_to(&self, token: &LaunchToken) -> bool {
        if self.is_zombie {
            return false;
        }
        match &self.owner {
            Owner::ThisSite(own_token) => own_token == token,
            Owner::OtherSite => false,
            Owner::None | Owner::Unreadable => self.pid != std::process::id() as i32,
        }
    }
}

impl ProcessTable {
    /// Reads all processes. Any failure fails the whole scan, so a process that is missing from the table has exited.
    pub(crate) fn scan(site: &str) -> io::Result<Self> {
        let mut table = BTreeMap::new();
        for entry in fs::read_dir("/proc")? {
            let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
            if let Some(process) = read_process(pid, site)? {
                table.insert(pid, process);
            }
        }
        Ok(Self(table))
    }

    /// Returns the live processes of a machine: those that carry its launch token, those in the process group of its
    /// `leader`, and the descendants of both.
    pub(crate) fn machine_processes(&self, token: &LaunchToken, leader: Option<&Leader>) -> Vec<&Process> {
        // Once the leader has exited, its PID may be reused for an unrelated process group.
        let group = leader.filter(|leader| self.has_live_leader(leader)).map(|leader| leader.pid);
        let candidates: Vec<&Process> =
            self.0.values().filter(|process| process.may_belong_to(token)).collect();
        let mut member_pids: BTreeSet<i32> = candidates
            .iter()
            .filter(|process| matches!(process.owner, Owner::ThisSite(_)) || Some(process.group) == group)
            .map(|process| process.pid)
            .collect();

        // Add the children of members until no more are found.
        let mut previous_count = 0;
        while member_pids.len() > previous_count {
            previous_count = member_pids.len();
            for process in &candidates {
                if member_pids.contains(&process.parent) {
                    member_pids.insert(process.pid);
                }
            }
        }
        candidates.into_iter().filter(|process| member_pids.contains(&process.pid)).collect()
    }

    /// Returns each launch token of this site that a live process carries, with the PID of one such process.
    pub(crate) fn pids_by_token(&self) -> BTreeMap<LaunchToken, i32> {
        let mut pids = BTreeMap::new();
        for process in self.0.values().filter(|process| !process.is_zombie) {
            if let Owner::ThisSite(token) = &process.owner {
                pids.insert(token.clone(), process.pid);
            }
        }
        pids
    }

    fn has_live_leader(&self, leader: &Leader) -> bool {
        self.0.get(&leader.pid).is_some_and(|process| process.is_live_leader(leader))
    }
}

/// Reads one process. Returns `None` if it has exited, or if the system hides it because it belongs to another user.
pub(crate) fn read_process(pid: i32, site: &str) -> io::Result<Option<Process>> {
    let Some(stat) = read_proc_file(pid, "stat")? else { return Ok(None) };
    let stat = String::from_utf8_lossy(&stat);
    let mut process = parse_stat(pid, &stat)
        .ok_or_else(|| io::Error::other(format!("/proc/{pid}/stat is not as expected")))?;
    process.owner = parse_owner(&read_environ(pid)?, site);
    Ok(Some(process))
}

/// Reads the environment variables with which a process was started. Empty if it has exited or is inaccessible.
pub(crate) fn read_variables(pid: i32) -> io::Result<BTreeMap<String, String>> {
    let environ = read_environ(pid)?;
    let text = String::from_utf8_lossy(&environ);
    let pairs = text.split('\0').filter_map(|entry| entry.split_once('='));
    Ok(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect())
}

/// Recovers the id of a state directory that was deleted while its machines were running. Their environment has both
/// the directory's path and its id.
pub(crate) fn recover_site(dir: &Path) -> io::Result<Option<String>> {
    for entry in fs::read_dir("/proc")? {
        let Some(pid) = entry?.file_name().to_str().and_then(|name| name.parse().ok()) else { continue };
        let mut variables = read_variables(pid)?;
        if variables.get(STATE_DIR).is_none_or(|path| Path::new(path) != dir) {
            continue;
        }

        // The directory keeps its id in a file named `site`. If the process still sees that file under its own root, it
        // belongs to another Ostler in another container.
        let dir_in_its_root =
            Path::new("/proc").join(format!("{pid}/root")).join(dir.strip_prefix("/").unwrap_or(dir));
        if matches!(dir_in_its_root.join("site").try_exists(), Ok(false)) {
            return Ok(variables.remove(STATE_ID));
        }
    }
    Ok(None)
}

/// Reads `/proc/PID/environ`. During `exec` the file is empty or truncated, which would hide the machine's variables,
/// so the read is retried for up to [`EXEC_TIMEOUT`].
fn read_environ(pid: i32) -> io::Result<Vec<u8>> {
    let deadline = Instant::now() + EXEC_TIMEOUT;
    loop {
        let Some(environ) = read_proc_file(pid, "environ")? else { return Ok(Vec::new()) };
        let stat = read_proc_file(pid, "stat")?.unwrap_or_default();
        let is_partial = is_environ_partial(&String::from_utf8_lossy(&stat), environ.len()) == Some(true);
        if !is_partial || Instant::now() > deadline {
            return Ok(environ);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Whether `/proc/PID/stat` shows that the process is in `exec`, or that its environment is longer than `bytes_read`.
/// Returns `None` if `stat` cannot be parsed.
fn is_environ_partial(stat: &str, bytes_read: usize) -> Option<bool> {
    let fields = stat_fields(stat)?;
    let number = |index: usize| fields.get(index)?.parse::<u64>().ok();
    let virtual_size = number(20)?;
    let code_start = number(23)?;
    let env_start = number(47)?;
    let env_end = number(48)?;

    // During `exec`, a running process already has its new address space, but no code is mapped in it yet.
    let is_in_exec = virtual_size > 0 && code_start == 0 && matches!(fields[0], "R" | "D");
    let environ_bytes = env_end.saturating_sub(env_start).min(MAX_ENVIRONMENT_BYTES);
    Some(is_in_exec || (bytes_read as u64) < environ_bytes)
}

/// Reads `/proc/PID/NAME`. Returns `None` if the process has exited, or if permission is denied.
fn read_proc_file(pid: i32, name: &str) -> io::Result<Option<Vec<u8>>> {
    let mut bytes = Vec::new();
    let file = fs::File::open(format!("/proc/{pid}/{name}"));
    match file.and_then(|file| file.take(MAX_ENVIRONMENT_BYTES).read_to_end(&mut bytes)) {
        Ok(_) => Ok(Some(bytes)),
        Err(error) if is_no_such_process(&error) || error.kind() == io::ErrorKind::PermissionDenied => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

fn is_no_such_process(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound || error.raw_os_error() == Some(Errno::SRCH.raw_os_error())
}

/// Returns the fields of `/proc/PID/stat` after the program name. Index 0 is the state, which `proc(5)` calls field 3.
fn stat_fields(stat: &str) -> Option<Vec<&str>> {
    // The program name is in parentheses, and may itself contain spaces and parentheses.
    let (_, rest) = stat.rsplit_once(')')?;
    Some(rest.split_ascii_whitespace().collect())
}

/// Parses `/proc/PID/stat`. The file does not tell the owner, which is set to [`Owner::Unreadable`].
fn parse_stat(pid: i32, stat: &str) -> Option<Process> {
    let fields = stat_fields(stat)?;
    Some(Process {
        pid,
        parent: fields.get(1)?.parse().ok()?,
        group: fields.get(2)?.parse().ok()?,
        start_time: fields.get(19)?.parse().ok()?,
        is_zombie: matches!(*fields.first()?, "Z" | "X"),
        owner: Owner::Unreadable,
    })
}

/// Determines the owner from a raw environment. This runs for every process in every scan, so it avoids copying.
fn parse_owner(environ: &[u8], site: &str) -> Owner {
    let mut state_id = None;
    let mut token = None;
    let mut has_variables = false;
    for entry in environ.split(|byte| *byte == 0) {
        let Some(equals) = entry.iter().position(|byte| *byte == b'=') else { continue };
        let name = &entry[..equals];
        let value = &entry[equals + 1..];
        has_variables = true;
        if name == STATE_ID.as_bytes() {
            state_id = Some(value);
        } else if name == TOKEN.as_bytes() {
            token = Some(value);
        }
    }
    match (state_id, token.and_then(|token| std::str::from_utf8(token).ok())) {
        (Some(id), Some(token)) if id == site.as_bytes() => Owner::ThisSite(token.into()),
        (Some(_), _) => Owner::OtherSite,
        _ if has_variables => Owner::None,
        _ => Owner::Unreadable,
    }
}

/// Sends a signal to `process`. Does nothing if it has exited, even if its PID has been reused since.
pub(crate) fn send_signal(process: &Process, signal: Signal) -> io::Result<()> {
    let Some(pid) = Pid::from_raw(process.pid) else { return Ok(()) };
    let pidfd = match pidfd_open(pid, PidfdFlags::empty()) {
        Ok(pidfd) => pidfd,
        Err(Errno::SRCH) => return Ok(()),
        Err(error) => return Err(error.into()),
    };

    // A pidfd always refers to the same process, so checking the start time after opening it leaves no race.
    let stat = read_proc_file(process.pid, "stat")?.unwrap_or_default();
    let current = parse_stat(process.pid, &String::from_utf8_lossy(&stat));
    if current.is_none_or(|current| current.start_time != process.start_time) {
        return Ok(());
    }
    match pidfd_send_signal(pidfd, signal) {
        Ok(()) | Err(Errno::SRCH) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use expect_test::{Expect, expect};

    /// Checks which PIDs belong to the machine with the token `t`, whose leader has PID 100 and start time 5. Each line
    /// of `table` is a process: `pid parent group owner`, optionally followed by `zombie` or `reused`.
    fn check(table: &str, expected: Expect) {
        let process = |line: &str| {
            let words: Vec<_> = line.split_whitespace().collect();
            let number = |n: usize| words[n].parse().expect("a number");
            let owner = match words[3] {
                "none" => Owner::None,
                "unreadable" => Owner::Unreadable,
                "theirs" => Owner::OtherSite,
                token => Owner::ThisSite(token.into()),
            };
            let start_time = if words.contains(&"reused") { 6 } else { 5 };
            let is_zombie = words.contains(&"zombie");
            (
                number(0),
                Process { pid: number(0), parent: number(1), group: number(2), start_time, is_zombie, owner },
            )
        };
        let table = ProcessTable(table.lines().filter(|line| !line.trim().is_empty()).map(process).collect());
        let leader = Leader { pid: 100, start_time: 5, boot_id: String::new() };
        let members = table.machine_processes(&"t".into(), Some(&leader));
        expected.assert_eq(&format!("{:?}", members.iter().map(|process| process.pid).collect::<Vec<_>>()));
    }

    #[test]
    fn a_machine_includes_its_token_group_and_descendants() {
        check(
            "1   0   1   unreadable
             100 1   100 t
             101 100 100 t
             102 1   102 t
             103 101 100 none
             104 103 104 none
             105 1   100 unreadable
             200 1   200 none",
            expect!["[100, 101, 102, 103, 104, 105]"],
        );
    }

    #[test]
    fn zombies_and_other_machines_are_excluded() {
        check(
            "100 1   100 t zombie
             101 1   100 none
             102 1   102 other
             103 1   103 theirs",
            expect!["[]"],
        );
        check(
            "100 1   100 t
             101 100 101 theirs
             102 101 102 none
             103 100 103 other",
            expect!["[100]"],
        );
    }

    #[test]
    fn a_reused_pid_is_not_the_leader() {
        check("100 1 100 none reused\n101 100 100 none", expect!["[]"]);
        check("100 1 100 none\n101 100 100 none", expect!["[]"]);
        check("100 1 100 unreadable\n101 100 100 none", expect!["[100, 101]"]);
    }

    #[test]
    fn the_owner_is_read_from_the_environment() {
        let read = |text: &str| parse_owner(text.as_bytes(), "site");
        assert_eq!(read("A=1\0OSTLER_STATE_ID=site\0OSTLER_LAUNCH_TOKEN=t\0"), Owner::ThisSite("t".into()));
        assert_eq!(read("OSTLER_STATE_ID=other\0OSTLER_LAUNCH_TOKEN=t"), Owner::OtherSite);
        assert_eq!(read("OSTLER_STATE_ID=site\0"), Owner::OtherSite);
        assert_eq!(read("OSTLER_LAUNCH_TOKEN=t\0"), Owner::None);
        assert_eq!(read("A=OSTLER_STATE_ID=site\0A=\0"), Owner::None);
        assert_eq!(read(""), Owner::Unreadable);
        assert_eq!(read("a title\0\0\0\0"), Owner::Unreadable);
    }

    #[test]
    fn a_stat_line_is_read_whatever_the_program_is_called() {
        let stat = "7 (a) b) S 1 2 3 0 -1 4194304 0 0 0 0 0 0 0 0 20 0 1 0 987 0 0";
        let found = parse_stat(7, stat).expect("a good line");
        assert_eq!((found.parent, found.group, found.start_time, found.is_zombie), (1, 2, 987, false));
        assert_eq!(parse_stat(7, "7 (a"), None);
        assert_eq!(parse_stat(7, "7 (a) S 1"), None);
    }

    #[test]
    fn a_process_in_exec_keeps_its_variables() {
        let again = r#"exec sh -c "$AGAIN""#;
        let mut command = std::process::Command::new("sh");
        let mut child = command.args(["-c", again]).env("AGAIN", again).spawn().expect("sh runs");
        let pid = child.id() as i32;
        let missed =
            (0..500).filter(|_| !read_variables(pid).is_ok_and(|all| all.contains_key("AGAIN"))).count();
        child.kill().and_then(|()| child.wait()).expect("it ran");
        assert_eq!(missed, 0);
    }

    #[test]
    fn the_current_process_can_be_read() {
        let current = read_process(std::process::id() as i32, "site").expect("a look").expect("we run");
        assert!(!current.is_zombie && current.start_time > 0);
    }
}
