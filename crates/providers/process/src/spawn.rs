//! Starting a machine's first process so that a crash at any instant leaves no doubt.
//!
//! Between `fork` and `exec` a process carries no mark yet. If Ostler dies just then, a later life could look for
//! the mark, find nothing, and start a second process. So the machine has a lock file, locked by Ostler and handed
//! to the process as its standard input: the lock belongs to the open file, which the process shares from its
//! first instant. A record that says `starting` means, in this order: the lock is held → a start is under way;
//! a process carries the mark → started; otherwise → nothing was started.

use crate::environment::Start;
use crate::record::Dir;
use crate::user::User;
use ostler_model::CloudId;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};

/// The variables of Ostler's own environment that machines get. All others may be secrets: cloud credentials, tokens.
pub const INHERITED: &[&str] = &[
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

/// Starts the process in a group of its own, with its output in the machine's log.
pub(crate) fn spawn(dir: &Dir, id: &CloudId, start: &Start, user: Option<&User>) -> io::Result<Child> {
    let lock = File::create(dir.start_lock(id)).and_then(|_| File::open(dir.start_lock(id)))?;
    lock.lock()?;
    let log = new_log(dir, id)?;
    let mut command = Command::new(&start.argv[0]);
    command.args(&start.argv[1..]);
    let inherited = INHERITED.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    command.env_clear().envs(inherited);
    command.envs(user.into_iter().flat_map(User::variables));
    command.envs(&start.environment);
    command.stdin(lock).stdout(log.try_clone()?).stderr(log);
    // A signal for Ostler's own group (Ctrl-C) is not for its machines.
    command.process_group(0);
    match user {
        Some(user) => user.run(|| command.spawn()),
        None => command.spawn(),
    }
}

/// Is a start of this machine under way that an earlier Ostler process began?
pub(crate) fn is_under_way(dir: &Dir, id: &CloudId) -> io::Result<bool> {
    let lock = match File::open(dir.start_lock(id)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
        opened => opened?,
    };
    match lock.try_lock() {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}

/// Written at its end always, so that it can be cut while the machine writes.
fn new_log(dir: &Dir, id: &CloudId) -> io::Result<File> {
    File::create(dir.log(id))?;
    OpenOptions::new().append(true).open(dir.log(id))
}

/// Keeps a log within bounds: its newest part becomes the old log, and the machine goes on in an empty one. What
/// it writes between the two steps is lost. If there is no room for the old log, there is none.
pub(crate) fn bound_log(dir: &Dir, id: &CloudId, max_bytes: u64) -> io::Result<()> {
    let mut log = OpenOptions::new().read(true).write(true).open(dir.log(id))?;
    let bytes = log.metadata()?.len();
    if bytes <= max_bytes {
        return Ok(());
    }
    let old = dir.old_log(id);
    log.seek(SeekFrom::Start(bytes - max_bytes))?;
    let kept = File::create(&old).and_then(|mut old| io::copy(&mut (&log).take(max_bytes), &mut old));
    log.set_len(0)?;
    if kept.is_err() {
        std::fs::remove_file(&old)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_log_is_emptied_even_if_nothing_of_it_can_be_kept() {
        let place = tempfile::tempdir().expect("a directory");
        let (dir, id) = (Dir::make(place.path()).expect("a state directory"), CloudId::new("m"));
        let full = b"0123456789 the newest";
        std::fs::write(dir.log(&id), full).expect("written");
        bound_log(&dir, &id, 10).expect("bounded");
        assert_eq!(std::fs::read(dir.old_log(&id)).expect("an old log"), b"the newest");
        assert_eq!(std::fs::read(dir.log(&id)).expect("a log"), b"");

        std::fs::write(dir.log(&id), full).expect("written");
        std::fs::remove_file(dir.old_log(&id)).expect("removed");
        std::fs::create_dir(dir.old_log(&id)).expect("nothing can be written there");
        let _ = bound_log(&dir, &id, 10);
        assert_eq!(std::fs::read(dir.log(&id)).expect("a log"), b"");
    }
}
