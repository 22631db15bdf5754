//! The in-memory state of one machine of the process provider.
//!
//! A *machine* is one run of a configured command, with all processes that it starts. Its *leader* is the first of
//! them, and leads the process group.

use crate::processes::{self, Process};
use crate::record::{Record, Stage};
use ostler_model::{CloudInstance, CloudPhase};
use ostler_provider::tags;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::io;
use std::process::{Child, ExitStatus};
use std::time::Instant;

/// A machine's stored record, together with state that is lost when Ostler restarts.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) record: Record,
    /// The machine's first process, if this Ostler process spawned it and has not reaped it yet.
    pub(crate) child: Option<Child>,
    /// The exit status of `child`, once it has been reaped.
    pub(crate) exit_status: Option<ExitStatus>,
    /// The PID and start time of each process that has received SIGTERM.
    sigterm_sent: BTreeSet<(i32, u64)>,
    /// When a stopping machine gets SIGKILL. The clock is monotonic, so changing the system time has no effect.
    pub(crate) kill_at: Option<Instant>,
    /// `false` from a launch until the next listing. A new machine is listed once even if it has already exited, since
    /// the caller would otherwise keep waiting for it to appear.
    pub(crate) was_listed: bool,
}

impl Machine {
    pub(crate) fn new(record: Record) -> Self {
        Self {
            record,
            child: None,
            exit_status: None,
            sigterm_sent: BTreeSet::new(),
            kill_at: None,
            was_listed: true,
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        matches!(self.record.stage, Stage::Stopping { .. })
    }

    /// Collects the exit status of the child if it has exited, so that it does not remain a zombie.
    pub(crate) fn reap(&mut self) {
        let Some(child) = &mut self.child else { return };
        self.exit_status = match child.try_wait() {
            Ok(None) => return,
            Ok(Some(status)) => Some(status),
            Err(_) => None,
        };
        self.child = None;
    }

    /// Sends SIGTERM to the machine's processes, at most once to each. Tries all of them, and returns the last error.
    ///
    /// The leader's process group is signalled first, so that it can stop the other processes in its own order. Those
    /// get the signal in a later call, once the group is gone.
    pub(crate) fn send_sigterm(&mut self, members: &[&Process]) -> io::Result<()> {
        let leader_group = self.record.leader.as_ref().map(|leader| leader.pid);
        let is_group_alive = members.iter().any(|process| Some(process.group) == leader_group);

        let mut result = Ok(());
        for process in members {
            let must_wait = is_group_alive && Some(process.group) != leader_group;
            let identity = (process.pid, process.start_time);
            if must_wait || self.sigterm_sent.contains(&identity) {
                continue;
            }
            match processes::send_signal(process, Signal::TERM) {
                Ok(()) => {
                    self.sigterm_sent.insert(identity);
                }
                Err(error) => result = Err(error),
            }
        }
        result
    }

    /// Returns the machine's entry for a listing. `tagged` holds the parsed tags of its record.
    pub(crate) fn describe(&self, tagged: tags::MachineTags) -> CloudInstance {
        CloudInstance {
            id: self.record.id.clone(),
            workload: tagged.workload,
            offering: tagged.offering,
            launched_for: Some(tagged.launched_for),
            kind: tagged.kind,
            phase: match self.record.stage {
                Stage::Starting => CloudPhase::Pending,
                // An exited machine is listed only if it exited before its first listing, and then with its last live
                // phase.
                Stage::Running | Stage::Exited { .. } => CloudPhase::Running,
                Stage::Stopping { .. } => CloudPhase::Stopping,
            },
            notice: None,
            slice: None,
            in_named_group: false,
            joined_as: None,
            outdated: None,
            termination_blocker: None,
            created_at: Some(self.record.launched_at),
            address: "127.0.0.1".into(),
        }
    }
}
