//! The synchronous core of the process provider: launches, lists and terminates the machines of one state directory.
//!
//! The machines are kept in memory under one lock, which the provider and the terminator thread share. Every change is
//! also written to the machine's record on disk, and `/proc` is the source of truth for whether a machine is running.
//!
//! A *machine* is one run of a configured command, with all processes that it starts. They are recognised by the
//! *launch token* (the idempotency key of the launch) in their environment. The *leader* is the machine's first
//! process, which leads its process group. The *start lock* is a file that Ostler locks before it forks the leader, and
//! that the leader inherits; see [`crate::spawn`].

#[cfg(test)]
mod tests;

use crate::environment::MachineCommand;
use crate::machine::Machine;
use crate::processes::{self, Process, ProcessTable};
use crate::record::{Leader, Record, Stage, machine_id};
use crate::spawn;
use crate::state_dir::{StateDir, StoredRecords};
use crate::user::User;
use ostler_config::ProcessConfig;
use ostler_model::{CloudId, FailureClass, LaunchToken, Timestamp};
use ostler_provider::{LaunchSpec, Listing, ProviderError, tags};
use parking_lot::Mutex;
use rustix::process::Signal;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// How many records of exited machines are kept, so that a retried launch starts no second process. Retries come within
/// minutes, while this covers days on a busy host and takes about a megabyte.
const EXITED_RECORDS_MAX: usize = 1_000;
/// How many logs of exited machines are kept. Logs are larger than records, and are read only soon after the exit.
const EXITED_LOGS_MAX: usize = 50;
/// The interval at which stopping machines are checked. Each check scans `/proc`, which takes a few milliseconds.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait for the lock of the state directory. A child of a killed Ostler may hold it between `fork` and
/// `exec`.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// The exclusive owner of a state directory and its machines.
#[derive(Debug)]
pub(crate) struct Host {
    dir: StateDir,
    /// The id of the state directory, which its processes carry in `OSTLER_STATE_ID`.
    site: String,
    /// The kernel's id of the current boot. PIDs that were recorded in another boot are meaningless.
    boot_id: String,
    machines: Mutex<Machines>,
    /// An error message for each record that could not be read at startup. Every listing reports them.
    unreadable_records: Vec<String>,
    /// The lock of the state directory. The kernel releases it when the file is closed or Ostler dies.
    _lock: File,
}

type Machines = BTreeMap<CloudId, Machine>;

/// A machine whose leader is not known to be running, so that its processes have to be searched for in `/proc`.
struct UnconfirmedMachine {
    id: CloudId,
    /// Whether its start lock was held, which can mean that its process is between `fork` and `exec`.
    is_start_locked: bool,
}

impl Host {
    /// Locks the state directory, and recovers its machines from their records and from `/proc`.
    pub(crate) fn open(config: &ProcessConfig) -> Result<Self, ProviderError> {
        let dir_error = |error| state_dir_error(&config.state_dir, &error);
        let dir = StateDir::create(&config.state_dir).map_err(dir_error)?;
        let lock = lock_state_dir(&dir)?;
        let site = dir.read_or_create_site(|| processes::recover_site(dir.path())).map_err(dir_error)?;
        let boot_id = read_boot_id().map_err(dir_error)?;

        let StoredRecords { records, .. } = dir.load_records().map_err(dir_error)?;
        let mut machines = Machines::new();
        for record in records {
            let mut machine = Machine::new(record);
            // A machine that was already stopping gets the rest of its grace period.
            if let Stage::Stopping { since } = machine.record.stage {
                let remaining = config.stop_grace.0.saturating_sub(now().since(since).0);
                machine.kill_at = Some(Instant::now() + Duration::from_millis(remaining));
            }
            machines.insert(machine.record.id.clone(), machine);
        }

        let machines = Mutex::new(machines);
        let mut host = Self { dir, site, boot_id, machines, unreadable_records: Vec::new(), _lock: lock };
        host.recover_lost_records()?;
        // Recovery has rewritten the damaged records of running machines, so those that remain have no process.
        host.unreadable_records = host.dir.load_records().map_err(dir_error)?.unreadable;
        Ok(host)
    }

    /// Lists the machines, and rotates those of their logs that exceed `max_log_bytes`.
    pub(crate) fn list(&self, max_log_bytes: u64) -> Result<Listing, ProviderError> {
        let mut machines = self.machines.lock();
        self.refresh(&mut machines)?;

        let mut listing = Listing { skipped: self.unreadable_records.clone(), ..Listing::default() };
        for (id, machine) in machines.iter_mut() {
            // A machine that exits at once is still listed one time, or the caller would keep waiting for it to appear.
            if machine.record.has_exited() && machine.was_listed {
                continue;
            }
            machine.was_listed = true;
            if let Err(error) = spawn::rotate_log(&self.dir, id, max_log_bytes) {
                tracing::debug!(machine = %id, %error, "cannot bound a log");
            }
            match tags::read(&self.site, &machine.record.tags) {
                Some(Ok(tagged)) => listing.instances.push(machine.describe(tagged)),
                Some(Err(reason)) => listing.skipped.push(format!("{id}: {reason}")),
                None => listing.skipped.push(format!("{id}: its record is of another state directory")),
            }
        }
        Ok(listing)
    }

    /// Starts the machine of a launch, unless it was started already, and returns its id.
    pub(crate) fn launch(
        &self,
        config: &ProcessConfig,
        spec: &LaunchSpec,
        token: &LaunchToken,
    ) -> Result<CloudId, ProviderError> {
        let id = machine_id(token)?;
        let tags = tags::write(&self.site, spec, token)?;

        // A record in the stage `Starting` is left from a crash. The refresh drops it if no process was started.
        let mut machines = self.machines.lock();
        if machines.get(&id).is_some_and(|machine| machine.record.stage == Stage::Starting) {
            self.refresh(&mut machines)?;
        }
        if machines.contains_key(&id) {
            return Ok(id);
        }

        let slot = lowest_free_slot(&machines);
        let command = MachineCommand::new(config, &self.site, &id, slot, spec, token)?;
        let user = match config.user.as_deref() {
            Some(name) => Some(User::find(name).map_err(|error| user_error(name, &error))?),
            None => None,
        };
        self.check_machine_limit(&mut machines, config.max_machines)?;

        // Write the record first, so that a crash never leaves a process without one.
        let record = Record {
            id: id.clone(),
            token: token.clone(),
            tags,
            launched_at: now(),
            slot: Some(slot),
            leader: None,
            stage: Stage::Starting,
        };
        self.dir.save_record(&record).map_err(|error| record_write_error(&id, &error))?;
        match self.start_machine(record, &command, user.as_ref()) {
            Ok(machine) => {
                machines.insert(id.clone(), machine);
                Ok(id)
            }
            Err(error) => {
                self.dir.remove_machine(&id);
                Err(error)
            }
        }
    }

    /// Marks a machine as stopping. The signals are sent by [`Self::advance_terminations`].
    pub(crate) fn terminate(&self, config: &ProcessConfig, id: &CloudId) -> Result<(), ProviderError> {
        let mut machines = self.machines.lock();
        let Some(machine) = machines.get_mut(id) else { return Ok(()) };
        if matches!(machine.record.stage, Stage::Starting | Stage::Running) {
            // Stop the machine even if the disk is full. After a restart, the caller repeats the request.
            machine.record.stage = Stage::Stopping { since: now() };
            self.save_or_warn(&machine.record);
            machine.kill_at = Some(Instant::now() + Duration::from_millis(config.stop_grace.0));
            // A new machine is normally listed once even after its exit, so that the caller learns of it. A caller that
            // terminates the machine already knows it.
            machine.was_listed = true;
        }
        Ok(())
    }

    /// Describes a machine for users: its exit status or its leader's PID, and the path of its log.
    pub(crate) fn details(&self, id: &CloudId) -> Option<String> {
        let machines = self.machines.lock();
        let machine = machines.get(id)?;
        let process = if let Some(status) = machine.exit_status {
            match status.code() {
                Some(code) => format!("exit code {code}, "),
                None => format!("killed by signal {}, ", status.signal().unwrap_or_default()),
            }
        } else if let Some(leader) = &machine.record.leader
            && matches!(machine.record.stage, Stage::Running | Stage::Stopping { .. })
        {
            format!("process {}, ", leader.pid)
        } else {
            String::new()
        };
        Some(format!("{process}log {}", self.dir.log_path(id).display()))
    }

    pub(crate) fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        self.machines.lock().contains_key(id).then(|| self.dir.log_path(id))
    }

    /// Signals the stopping machines, and records those that have exited. Returns the delay until the next call, or
    /// `None` if no machine is stopping any more.
    pub(crate) fn advance_terminations(&self) -> Option<Duration> {
        let mut machines = self.machines.lock();
        if !machines.values().any(Machine::is_stopping) {
            return None;
        }
        // Keep retrying after an error. A failure to read `/proc` is either temporary or also reported by `list`.
        if let Err(error) = self.refresh(&mut machines).and_then(|()| self.signal_stopping(&mut machines)) {
            tracing::warn!(%error, "cannot terminate machines");
        }
        machines.values().any(Machine::is_stopping).then_some(STOP_POLL_INTERVAL)
    }

    /// Sends SIGTERM to the processes of stopping machines, or SIGKILL once their grace period has passed.
    fn signal_stopping(&self, machines: &mut Machines) -> Result<(), ProviderError> {
        let table = self.scan_processes()?;
        for (id, machine) in machines.iter_mut().filter(|(_, machine)| machine.is_stopping()) {
            let members = table.machine_processes(&machine.record.token, self.leader_in_this_boot(machine));
            let result = if machine.kill_at.is_none_or(|at| Instant::now() >= at) {
                send_sigkill(&members)
            } else {
                machine.send_sigterm(&members)
            };
            if let Err(error) = result {
                tracing::warn!(machine = %id, %error, "cannot signal a process of a machine that is being terminated");
            }
        }
        Ok(())
    }

    /// Updates the stage of each machine from its processes. All of `/proc` is scanned only if some leader is missing.
    fn refresh(&self, machines: &mut Machines) -> Result<(), ProviderError> {
        let mut unconfirmed = Vec::new();
        for (id, machine) in machines.iter_mut().filter(|(_, machine)| !machine.record.has_exited()) {
            machine.reap();
            if !self.is_leader_running(machine) {
                let is_start_locked =
                    spawn::is_start_locked(&self.dir, id).map_err(|error| scan_error(&error))?;
                unconfirmed.push(UnconfirmedMachine { id: id.clone(), is_start_locked });
            }
        }
        if unconfirmed.is_empty() {
            return Ok(());
        }

        let exited_before = machines.values().filter(|machine| machine.record.has_exited()).count();
        self.resolve_unconfirmed(machines, unconfirmed)?;
        self.prune_exited(machines, exited_before);
        Ok(())
    }

    /// Scans `/proc` to decide whether each unconfirmed machine is running, still starting, or has exited.
    fn resolve_unconfirmed(
        &self,
        machines: &mut Machines,
        unconfirmed: Vec<UnconfirmedMachine>,
    ) -> Result<(), ProviderError> {
        // The scan must come after the check of the start locks: a process that has released its lock has passed
        // `exec`, and so shows its launch token.
        let table = self.scan_processes()?;
        let mut missing = Vec::new();
        for UnconfirmedMachine { id, is_start_locked } in unconfirmed {
            let Some(machine) = machines.get_mut(&id) else { continue };
            // The leader may be running after all, if reading it failed temporarily.
            let members = table.machine_processes(&machine.record.token, self.leader_in_this_boot(machine));
            let is_starting = is_start_locked && machine.record.leader.is_none();
            if !members.is_empty() {
                self.record_running(machine, &members);
            } else if !is_starting {
                missing.push((id, machine.record.token.clone()));
            }
        }
        if missing.is_empty() {
            return Ok(());
        }

        // Confirm with a second scan. One scan misses a machine if a process forks a child with a lower PID, which the
        // scan has already passed, and then exits.
        let second_table = self.scan_processes()?;
        for (id, token) in &missing {
            if second_table.machine_processes(token, None).is_empty() {
                self.record_exit(machines, id);
            }
        }
        Ok(())
    }

    /// Records that a machine has no processes.
    fn record_exit(&self, machines: &mut Machines, id: &CloudId) {
        let Some(machine) = machines.get_mut(id) else { return };
        if machine.record.stage == Stage::Starting {
            // The process was never seen, so drop the record and let a retry of the launch start it.
            machines.remove(id);
            self.dir.remove_machine(id);
        } else {
            machine.record.stage = Stage::Exited { at: now() };
            self.save_or_warn(&machine.record);
        }
    }

    /// Records that a machine has the live processes `members`.
    fn record_running(&self, machine: &mut Machine, members: &[&Process]) {
        let previous = machine.record.clone();
        if machine.record.stage == Stage::Starting {
            machine.record.stage = Stage::Running;
        }
        if machine.record.leader.is_none() {
            machine.record.leader = oldest_group_leader(members).map(|process| self.to_leader(process));
        }
        if machine.record != previous {
            self.save_or_warn(&machine.record);
        }
    }

    /// Spawns the machine's first process, and records it as the leader.
    fn start_machine(
        &self,
        record: Record,
        command: &MachineCommand,
        user: Option<&User>,
    ) -> Result<Machine, ProviderError> {
        let child = spawn::spawn(&self.dir, &record.id, command, user)
            .map_err(|error| spawn_error(command, &error))?;

        // If the process cannot be read now, a later scan finds it by its launch token.
        let process = processes::read_process(child.id() as i32, &self.site).ok().flatten();
        let mut machine = Machine::new(record);
        machine.record.leader = process.map(|process| self.to_leader(&process));
        machine.record.stage = Stage::Running;
        machine.child = Some(child);
        machine.was_listed = false;

        // If this write fails, the stored stage stays `Starting`, and a scan finds the process after a restart.
        self.save_or_warn(&machine.record);
        Ok(machine)
    }

    /// Rebuilds missing or damaged records from the environment variables of running processes.
    fn recover_lost_records(&self) -> Result<(), ProviderError> {
        let table = self.scan_processes()?;
        let mut machines = self.machines.lock();
        for (token, pid) in table.pids_by_token() {
            if let Ok(id) = machine_id(&token)
                && machines.get(&id).is_some_and(|machine| !machine.record.has_exited())
            {
                continue;
            }
            let variables = processes::read_variables(pid).map_err(|error| scan_error(&error))?;
            if let Some(record) = Record::from_environment(&self.site, &variables, now()) {
                tracing::warn!(machine = %record.id, "found a running machine without a record");
                self.save_or_warn(&record);
                machines.insert(record.id.clone(), Machine::new(record));
            }
        }
        Ok(())
    }

    /// Removes the logs and records of the oldest exited machines. `exited_before` is the number of exited machines
    /// before this refresh.
    fn prune_exited(&self, machines: &mut Machines, exited_before: usize) {
        let mut newest_first = Vec::new();
        for (id, machine) in machines.iter() {
            if let Stage::Exited { at } = machine.record.stage {
                newest_first.push((at, id.clone()));
            }
        }
        newest_first.sort_by(|a, b| b.cmp(a));

        // Each new exit pushes one more log over the limit. Older logs were removed by earlier calls.
        let new_exits = newest_first.len().saturating_sub(exited_before);
        for (_, id) in newest_first.iter().skip(EXITED_LOGS_MAX).take(new_exits) {
            self.dir.remove_logs(id);
        }
        for (_, id) in newest_first.iter().skip(EXITED_RECORDS_MAX) {
            machines.remove(id);
            self.dir.remove_machine(id);
        }
    }

    /// Fails if `max` machines are running already.
    fn check_machine_limit(&self, machines: &mut Machines, max: u32) -> Result<(), ProviderError> {
        let is_full = |machines: &Machines| {
            machines.values().filter(|machine| !machine.record.has_exited()).count() >= max as usize
        };
        // Some machines may have exited since the last refresh.
        if is_full(machines) {
            self.refresh(machines)?;
        }
        if !is_full(machines) {
            return Ok(());
        }
        let message =
            format!("the maximum of {max} local machines is running. Raise max_machines, or stop some");
        Err(ProviderError::new(FailureClass::Quota, "OSTLER-P107", message))
    }

    /// Returns the machine's recorded leader, unless the host has rebooted since it was recorded.
    fn leader_in_this_boot<'a>(&self, machine: &'a Machine) -> Option<&'a Leader> {
        machine.record.leader.as_ref().filter(|leader| leader.boot_id == self.boot_id)
    }

    /// Whether the machine's leader is certainly running. Call [`Machine::reap`] first: an unreaped child counts as
    /// running.
    fn is_leader_running(&self, machine: &Machine) -> bool {
        if machine.child.is_some() {
            return true;
        }
        let Some(leader) = self.leader_in_this_boot(machine) else { return false };
        matches!(processes::read_process(leader.pid, &self.site), Ok(Some(process)) if process.is_live_leader(leader))
    }

    fn to_leader(&self, process: &Process) -> Leader {
        Leader { pid: process.pid, start_time: process.start_time, boot_id: self.boot_id.clone() }
    }

    fn scan_processes(&self) -> Result<ProcessTable, ProviderError> {
        ProcessTable::scan(&self.site).map_err(|error| scan_error(&error))
    }

    /// Writes a record, and only logs a failure, since the machine can be recovered from its processes.
    fn save_or_warn(&self, record: &Record) {
        if let Err(error) = self.dir.save_record(record) {
            tracing::warn!(machine = %record.id, %error, "cannot write the record of a machine; it will be found by its processes");
        }
    }
}

/// Returns the lowest value of `OSTLER_SLOT` that no live machine has.
fn lowest_free_slot(machines: &Machines) -> u32 {
    let live = machines.values().filter(|machine| !machine.record.has_exited());
    let taken: BTreeSet<u32> = live.filter_map(|machine| machine.record.slot).collect();
    (0..u32::MAX).find(|slot| !taken.contains(slot)).unwrap_or_default()
}

/// Sends SIGKILL to each process, and returns the last error. A process that cannot be signalled, such as a setuid
/// program, does not keep the others alive.
fn send_sigkill(members: &[&Process]) -> io::Result<()> {
    let mut result = Ok(());
    for process in members {
        if let Err(error) = processes::send_signal(process, Signal::KILL) {
            result = Err(error);
        }
    }
    result
}

/// Returns the kernel's id of the current boot.
pub(crate) fn read_boot_id() -> io::Result<String> {
    Ok(std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// Takes the exclusive lock of the state directory, which lasts as long as the returned file is open.
fn lock_state_dir(dir: &StateDir) -> Result<File, ProviderError> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        let file = File::create(dir.lock_path()).map_err(|error| state_dir_error(dir.path(), &error))?;
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                drop(file);
                sleep(Duration::from_millis(10));
            }
            Err(TryLockError::WouldBlock) => {
                let path = dir.path().display();
                let message = format!(
                    "another Ostler is using the state directory {path}. Stop it, or choose another directory"
                );
                return Err(ProviderError::new(FailureClass::Permanent, "OSTLER-P103", message));
            }
            Err(TryLockError::Error(error)) => return Err(state_dir_error(dir.path(), &error)),
        }
    }
}

/// Chooses the leader of a recovered machine: its oldest process that leads a process group.
fn oldest_group_leader<'a>(members: &[&'a Process]) -> Option<&'a Process> {
    let group_leaders = members.iter().copied().filter(|process| process.pid == process.group);
    group_leaders.min_by_key(|process| (process.start_time, process.pid))
}

fn now() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(since_epoch.as_millis() as u64)
}

pub(crate) fn state_dir_error(state_dir: &Path, error: &io::Error) -> ProviderError {
    let message =
        format!("cannot use the state directory {}: {error}. Choose a writable one", state_dir.display());
    ProviderError::new(FailureClass::Permanent, "OSTLER-P102", message)
}

/// Returns the error for a failed check of processes. It must never be taken to mean that a machine has exited.
pub(crate) fn scan_error(error: &io::Error) -> ProviderError {
    let message =
        format!("cannot check which machines are running: {error}. Check the limit on open files, and /proc");
    ProviderError::new(FailureClass::Transient, "OSTLER-P109", message)
}

fn record_write_error(id: &CloudId, error: &io::Error) -> ProviderError {
    let message = format!("{id}: its record cannot be written: {error}; make room in the state directory");
    ProviderError::new(FailureClass::Transient, "OSTLER-P108", message)
}

fn user_error(name: &str, error: &io::Error) -> ProviderError {
    let message = format!("machines cannot run as user {name:?}: {error}; correct `user`");
    ProviderError::new(FailureClass::Permanent, "OSTLER-P113", message)
}

fn spawn_error(command: &MachineCommand, error: &io::Error) -> ProviderError {
    use io::ErrorKind as Kind;
    let class = match error.kind() {
        Kind::PermissionDenied => FailureClass::Denied,
        // `fork` reports the limit on processes as `EAGAIN`, which is `WouldBlock`.
        Kind::WouldBlock | Kind::OutOfMemory | Kind::StorageFull => FailureClass::OutOfCapacity,
        _ => FailureClass::Permanent,
    };
    let message = format!("{:?} cannot be started: {error}; check `command` and `user`", command.argv[0]);
    ProviderError::new(class, "OSTLER-P110", message)
}
