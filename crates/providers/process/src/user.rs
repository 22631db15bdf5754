//! Runs machines as another Unix user, so that their workloads cannot read or change Ostler's files and processes.

use nix::unistd::{Gid, User as PasswdEntry, getgrouplist};
use rustix::thread::{clear_ambient_capability_set, set_thread_gid, set_thread_groups, set_thread_uid};
use std::ffi::CString;
use std::io;

/// A Unix user and the groups that the user belongs to.
#[derive(Debug)]
pub(crate) struct User {
    entry: PasswdEntry,
    groups: Vec<Gid>,
}

impl User {
    /// Looks up a user and the user's groups in the system's user database.
    pub(crate) fn find(name: &str) -> io::Result<Self> {
        let unknown = || io::Error::new(io::ErrorKind::NotFound, "there is no such user on this host");
        let entry = PasswdEntry::from_name(name)?.ok_or_else(unknown)?;
        let groups = getgrouplist(&CString::new(name)?, entry.gid)?;
        Ok(Self { entry, groups })
    }

    /// Returns the environment variables that a login would set for this user.
    pub(crate) fn login_variables(&self) -> [(&'static str, String); 4] {
        let PasswdEntry { name, dir, shell, .. } = &self.entry;
        [
            ("HOME", dir.display().to_string()),
            ("LOGNAME", name.clone()),
            ("SHELL", shell.display().to_string()),
            ("USER", name.clone()),
        ]
    }

    /// Runs `work` on a temporary thread that has this user's credentials.
    ///
    /// On Linux, credentials belong to a thread, and a child process inherits those of the thread that spawns it. The
    /// other threads of Ostler are not affected.
    pub(crate) fn run_as<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        let work_as_user = || {
            self.set_thread_credentials()?;
            work()
        };
        let joined = std::thread::scope(|scope| scope.spawn(work_as_user).join());
        joined.unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
    }

    /// Switches the current thread to this user. The UID is set last, since that gives up the privilege to set the
    /// rest.
    fn set_thread_credentials(&self) -> io::Result<()> {
        let groups: Vec<_> =
            self.groups.iter().map(|group| rustix::fs::Gid::from_raw(group.as_raw())).collect();
        clear_ambient_capability_set()?;
        set_thread_groups(&groups)?;
        set_thread_gid(rustix::fs::Gid::from_raw(self.entry.gid.as_raw()))?;
        Ok(set_thread_uid(rustix::fs::Uid::from_raw(self.entry.uid.as_raw()))?)
    }
}
