//! Spawns a machine's first process in a crash-safe way, and manages its log file.
//!
//! Between `fork` and `exec`, the new process does not yet show its launch token, the environment variable by which
//! Ostler finds a machine's processes in `/proc`. If Ostler crashed at that moment, its successor would find no process
//! and start a second one. Ostler therefore locks a file, the *start lock*, before it forks, and passes the file to the
//! child as standard input. The lock belongs to the open file, so the child shares it from `fork`.
//!
//! If a crash has left a machine's stored record in the stage `Starting`, Ostler checks the lock and then scans
//! `/proc`. A process with the token means that the machine is running. Otherwise a held lock means that it is
//! starting, and a free lock that it never started.

use crate::environment::MachineCommand;
use crate::state_dir::StateDir;
use crate::user::User;
use ostler_model::CloudId;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

/// The variables that machines inherit from Ostler's environment. Others are withheld, since they may contain secrets
/// such as cloud credentials.
pub const INHERITED_VARIABLES: &[&str] = &[
    "HOME",
    "LANG",
    "LC_ALL",
    "LC_CTYPE",
    "LD_LIBRARY_PATH",
    "LOGNAME",
    "PATH",
    "SHELL",
    "TMPDIR",
    "TZ",
    "USER",
];

/// Spawns the machine's first process in a new process group, with its output going to the machine's log.
pub(crate) fn spawn(
    dir: &StateDir,
    id: &CloudId,
    machine_command: &MachineCommand,
    user: Option<&User>,
) -> io::Result<Child> {
    // Reopen the empty lock file for reading, since it becomes the child's standard input.
    let lock_path = dir.start_lock_path(id);
    let lock = File::create(&lock_path).and_then(|_| File::open(&lock_path))?;
    lock.lock()?;
    let log = create_log(dir, id)?;

    let mut command = Command::new(&machine_command.argv[0]);
    command.args(&machine_command.argv[1..]);
    command.env_clear();
    for name in INHERITED_VARIABLES {
        if let Some(value) = std::env::var_os(name) {
            command.env(name, value);
        }
    }
    if let Some(user) = user {
        command.envs(user.login_variables());
    }
    command.envs(&machine_command.environment);
    command.stdin(lock).stdout(log.try_clone()?).stderr(log);

    // In its own process group, the machine does not receive signals for Ostler's group, such as Ctrl-C.
    command.process_group(0);
    match user {
        Some(user) => user.run_as(|| command.spawn()),
        None => command.spawn(),
    }
}

/// Whether some process holds the machine's start lock, such as a child that a crashed Ostler has just forked.
pub(crate) fn is_start_locked(dir: &StateDir, id: &CloudId) -> io::Result<bool> {
    let lock = match File::open(dir.start_lock_path(id)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    match lock.try_lock() {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Creates an empty log and opens it in append mode, so that it can be truncated while the machine writes to it.
fn create_log(dir: &StateDir, id: &CloudId) -> io::Result<File> {
    File::create(dir.log_path(id))?;
    OpenOptions::new().append(true).open(dir.log_path(id))
}

/// Rotates a log that exceeds `max_bytes`, like logrotate's `copytruncate`: copies its last `max_bytes` to the old log,
/// and truncates it. Output that is written between the two steps is lost.
pub(crate) fn rotate_log(dir: &StateDir, id: &CloudId, max_bytes: u64) -> io::Result<()> {
    let mut log = OpenOptions::new().read(true).write(true).open(dir.log_path(id))?;
    let size = log.metadata()?.len();
    if size <= max_bytes {
        return Ok(());
    }

    // Truncate even if the copy fails, for example on a full disk, and then remove the partial copy.
    let old_path = dir.old_log_path(id);
    log.seek(SeekFrom::Start(size - max_bytes))?;
    let copied =
        File::create(&old_path).and_then(|mut old_log| io::copy(&mut (&log).take(max_bytes), &mut old_log));
    log.set_len(0)?;
    if copied.is_err() {
        std::fs::remove_file(&old_path)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_log_is_emptied_even_if_nothing_of_it_can_be_kept() {
        let temp_dir = tempfile::tempdir().expect("a directory");
        let dir = StateDir::create(temp_dir.path()).expect("a state directory");
        let id = CloudId::new("m");
        let full = b"0123456789 the newest";
        std::fs::write(dir.log_path(&id), full).expect("written");
        rotate_log(&dir, &id, 10).expect("bounded");
        assert_eq!(std::fs::read(dir.old_log_path(&id)).expect("an old log"), b"the newest");
        assert_eq!(std::fs::read(dir.log_path(&id)).expect("a log"), b"");

        std::fs::write(dir.log_path(&id), full).expect("written");
        std::fs::remove_file(dir.old_log_path(&id)).expect("removed");
        std::fs::create_dir(dir.old_log_path(&id)).expect("nothing can be written there");
        let _ = rotate_log(&dir, &id, 10);
        assert_eq!(std::fs::read(dir.log_path(&id)).expect("a log"), b"");
    }
}
