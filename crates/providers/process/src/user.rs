//! Machines as another user of this host, so that what runs on them cannot read or change what is Ostler's.

use nix::unistd::{Gid, User as Entry, getgrouplist};
use rustix::thread::{clear_ambient_capability_set, set_thread_gid, set_thread_groups, set_thread_uid};
use std::ffi::CString;
use std::io;

/// A user of this host with all groups.
#[derive(Debug)]
pub(crate) struct User {
    entry: Entry,
    groups: Vec<Gid>,
}

impl User {
    /// Looks a name up where the system does.
    pub(crate) fn find(name: &str) -> io::Result<Self> {
        let unknown = || io::Error::new(io::ErrorKind::NotFound, "there is no such user on this host");
        let entry = Entry::from_name(name)?.ok_or_else(unknown)?;
        let groups = getgrouplist(&CString::new(name)?, entry.gid)?;
        Ok(Self { entry, groups })
    }

    /// What a login would set.
    pub(crate) fn variables(&self) -> [(&'static str, String); 4] {
        let Entry { name, dir, shell, .. } = &self.entry;
        [
            ("HOME", dir.display().to_string()),
            ("LOGNAME", name.clone()),
            ("SHELL", shell.display().to_string()),
            ("USER", name.clone()),
        ]
    }

    /// Runs `work` with the rights of this user. On Linux they belong to a thread, and a process gets those of the
    /// thread that starts it; this thread ends afterwards.
    pub(crate) fn run<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        let work = || {
            self.take_rights()?;
            work()
        };
        let done = std::thread::scope(|scope| scope.spawn(work).join());
        done.unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
    }

    fn take_rights(&self) -> io::Result<()> {
        let groups: Vec<_> =
            self.groups.iter().map(|group| rustix::fs::Gid::from_raw(group.as_raw())).collect();
        clear_ambient_capability_set()?;
        set_thread_groups(&groups)?;
        set_thread_gid(rustix::fs::Gid::from_raw(self.entry.gid.as_raw()))?;
        Ok(set_thread_uid(rustix::fs::Uid::from_raw(self.entry.uid.as_raw()))?)
    }
}
