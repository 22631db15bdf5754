//! One host of the SSH inventory: its cached state, and the operations that poll, claim and release it by running
//! `host.sh` there.
//!
//! A *machine* is one use of a host, from its launch until its termination. It holds the host through a *claim*: a file
//! there that only one Ostler can create. That file is the source of truth. A local copy, the *record*, is used while
//! the host is unreachable.
//!
//! A *site* is one installation of Ostler. A *foreign worker* is a Ray node or another worker process on the host that
//! does not belong to the machine. In a *takeover*, Ostler claims a host whose worker is already running.

use crate::claim::{Claim, ClaimRecord, HostReport};
use crate::preemption::Preemption;
use ostler_install::{BOOT_ID_EXPRESSION, Host, Ssh, Workers};
use ostler_model::{Access, CloudId, CloudInstance, CloudPhase, FailureClass, NodeId, WorkloadId};
use ostler_provider::{ProviderError, tags};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

const SCRIPT: &str = include_str!("host.sh");
/// The operations of `host.sh` that leave a host unchanged.
const READ_ONLY_OPERATIONS: [&str; 2] = ["check", "peek"];
/// The timeout of one operation on a host.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(9);
/// The poll interval of a host with a machine or other workers. The workload notices a lost worker sooner anyway.
const BUSY_POLL_INTERVAL: Duration = Duration::from_secs(10);
const FREE_POLL_INTERVAL: Duration = Duration::from_secs(60);
const UNREACHABLE_POLL_INTERVAL: Duration = Duration::from_secs(30);
/// The error codes which mean that the host is gone: nothing responds at its address, or its host key has changed.
const HOST_GONE_CODES: [&str; 2] = ["OSTLER-P720", "OSTLER-P722"];

/// What is known about a host, mostly from its latest poll.
#[derive(Debug, Default)]
pub(crate) struct HostState {
    /// This site's claim on the host, if it has one.
    pub(crate) record: Option<ClaimRecord>,
    /// Whether the host is stopping the processes of its machine.
    is_terminating: bool,
    /// Whether the host is claimed by someone else, such as an Ostler of another site.
    pub(crate) has_foreign_claim: bool,
    /// Whether a launch is currently trying to claim the host.
    pub(crate) reserved: bool,
    /// Set if a pool with a higher priority has requested the host.
    pub(crate) preemption: Option<Preemption>,
    /// All worker processes on the host, including foreign ones.
    pub(crate) workers: Workers,
    /// The head node of each of this Ostler's Ray clusters, whether or not it runs on this host.
    pub(crate) heads: BTreeMap<WorkloadId, NodeId>,
    /// The host's own IP address, which is what a Ray node there reports.
    pub(crate) address: Option<String>,
    /// When the last operation on the host finished, successfully or not.
    polled_at: Option<Instant>,
    /// The error of the last operation, if it failed.
    pub(crate) last_error: Option<ProviderError>,
}

/// Finds the hosts that are no longer `configured`, but still have the record of a machine in `dir`.
pub(crate) fn unconfigured_hosts(dir: &Path, configured: &[Arc<str>]) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for file in std::fs::read_dir(dir).into_iter().flatten().flatten() {
        let Some(record) = load_record(&file.path()) else { continue };

        // Records of earlier releases name the host only in the id. That is `TOKEN@HOST`, or just `HOST` for a worker
        // that was taken over from Ray's autoscaler.
        let id = record.claim.id.as_str();
        let name = record.host.unwrap_or_else(|| id.split_once('@').map_or(id, |(_, host)| host).to_owned());
        if !configured.iter().any(|other| **other == *name) {
            names.insert(name);
        }
    }
    names
}

/// Reads a saved record. Returns `None` if the file is missing or invalid.
fn load_record(file: &Path) -> Option<ClaimRecord> {
    serde_json::from_slice(&std::fs::read(file).ok()?).ok()
}

/// One host of the inventory.
#[derive(Debug)]
pub(crate) struct InventoryHost {
    /// The host as it is written in the configuration.
    pub(crate) name: String,
    pub(crate) address: Host,
    /// The local file with the record of the host's claim.
    file: PathBuf,
    access: Access,
    state: Mutex<HostState>,
    /// Serializes polls, claims and terminations, each of which takes several steps.
    operation_lock: tokio::sync::Mutex<()>,
}

impl InventoryHost {
    /// Parses the host's name and loads its record from `dir`, without connecting to the host.
    pub(crate) fn open(name: &str, dir: &Path, access: Access) -> Result<Self, ProviderError> {
        let address = name.parse().map_err(|()| {
            let message = format!("`{name}` is not a valid host; write `HOST`, `USER@HOST` or `HOST:PORT`");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P729", message)
        })?;

        let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
        let file = dir.join(format!("{}.json", name.chars().map(safe).collect::<String>()));
        // Two names can map to one file, such as `gpu:22` and `gpu_22`, so ignore a record that names another host.
        // Without a record, the first poll restores it from the claim on the host.
        let record = load_record(&file).filter(|record| record.host.as_ref().is_none_or(|host| host == name));
        let state = Mutex::new(HostState { record, ..HostState::default() });
        Ok(Self {
            name: name.to_owned(),
            address,
            file,
            access,
            state,
            operation_lock: tokio::sync::Mutex::default(),
        })
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, HostState> {
        self.state.lock()
    }

    pub(crate) fn was_polled(&self) -> bool {
        self.state().polled_at.is_some()
    }

    /// Whether the cached state is old enough for the host to be polled again.
    pub(crate) fn is_poll_due(&self) -> bool {
        let state = self.state();
        let interval = if state.is_terminating {
            Duration::ZERO
        } else if state.last_error.is_some() {
            UNREACHABLE_POLL_INTERVAL
        } else if state.record.is_some() || state.workers != Workers::default() {
            BUSY_POLL_INTERVAL
        } else {
            FREE_POLL_INTERVAL
        };
        state.polled_at.is_none_or(|at| at.elapsed() >= interval)
    }

    /// This site's machine on the host, for a listing. Returns `None` if there is none, and an error for invalid tags.
    pub(crate) fn machine(&self, site: &str) -> Option<Result<CloudInstance, String>> {
        let state = self.state();
        let record = state.record.as_ref().filter(|record| !record.terminated)?;
        let phase = if state.is_terminating { CloudPhase::Stopping } else { CloudPhase::Running };

        // A Ray node is matched by the host's own IP address, which it reports. Ostler connects to other workers to
        // check their health, and may be able to reach them only under the configured name.
        let is_ray = state.owner().is_some_and(|owner| state.heads.contains_key(&owner.workload));
        let address = match &state.address {
            Some(own_address) if is_ray => own_address,
            Some(_) => self.address.name(),
            None => &self.name,
        };
        record.claim.to_instance(site, &self.name, address, phase, state.termination_notice())
    }

    /// Refreshes the cached state, and completes a termination that was deferred while the host was unreachable.
    pub(crate) async fn poll(&self, ssh: &Ssh, site: &str) -> Result<(), ProviderError> {
        let _guard = self.operation_lock.lock().await;
        self.sync_record(ssh, site).await?;

        let deferred = {
            let state = self.state();
            state.record.clone().filter(|record| record.terminated && !state.is_terminating)
        };
        match deferred {
            Some(record) => self.start_termination(ssh, &record, Duration::ZERO).await,
            None => Ok(()),
        }
    }

    /// Queries the host, and caches its workers and its address. The record is left unchanged.
    pub(crate) async fn fetch_report(&self, ssh: &Ssh) -> Result<HostReport, ProviderError> {
        let id = self.state().record.as_ref().map(|record| record.claim.id.to_string()).unwrap_or_default();
        // Both operations print the same report. `look` also touches the claim's files, so that they are not cleaned up
        // as old temporary files.
        let operation = if self.access.may_write() { "look" } else { "peek" };
        let report = HostReport::parse(&self.run(ssh, &[operation, &id]).await?);

        let mut state = self.state();
        state.workers.clone_from(&report.workers);
        state.address.clone_from(&report.address);
        Ok(report)
    }

    /// Queries the host, and updates the local record to match its claim. The caller must hold `operation_lock`.
    async fn sync_record(&self, ssh: &Ssh, site: &str) -> Result<(), ProviderError> {
        let mut report = self.fetch_report(ssh).await?;

        // A cleaner of temporary files may have deleted the claim of a machine that is still running.
        let lost = {
            let state = self.state();
            let is_running = |record: &ClaimRecord| {
                !state.is_terminating && (report.started || state.has_processes_of(record))
            };
            state.record.clone().filter(|record| report.claim.is_none() && is_running(record))
        };
        if let Some(record) = lost {
            tracing::warn!(host = %self.name, "the claim was removed while its machine runs; writing it again");
            report.claim = self.write_claim(ssh, &record.claim).await?;
        }

        let mut state = self.state();
        let own_claim = report.claim.clone().filter(|claim| tags::read(site, &claim.tags).is_some());
        state.has_foreign_claim = report.claim.is_some() && own_claim.is_none();
        state.is_terminating = report.is_terminating;

        // The record of the same machine is kept, because it has more information than the claim.
        let record = own_claim.map(|claim| match &state.record {
            Some(known) if known.claim.id == claim.id => known.clone(),
            _ => ClaimRecord::new(claim, &self.name),
        });
        if record != state.record {
            state.record = record;
            self.save(&state);
        }
        Ok(())
    }

    /// Checks that the host has the required programs and that a claim could be created, without creating one.
    pub(crate) async fn check(&self, ssh: &Ssh, needs_rsync: bool) -> Result<(), ProviderError> {
        self.run(ssh, &["check", if needs_rsync { "rsync" } else { "" }]).await.map(drop)
    }

    /// Tries to claim the host for the machine of `record`. Returns `false` if the host is already claimed, runs a
    /// foreign worker, or cannot be reached. `stops_ray` means that the machine's setup would stop all Ray nodes on the
    /// host. The head of one of this Ostler's clusters then counts as a foreign worker too.
    pub(crate) async fn try_claim(
        &self,
        ssh: &Ssh,
        site: &str,
        record: ClaimRecord,
        stops_ray: bool,
    ) -> bool {
        let _guard = self.operation_lock.lock().await;
        if self.sync_record(ssh, site).await.is_err() {
            return false;
        }
        let is_free = {
            let state = self.state();
            state.record.is_none()
                && !state.has_foreign_claim
                && state.foreign_worker(Some(&record), stops_ray).is_none()
        };
        if !is_free {
            return false;
        }

        // If the response is lost, the claim may exist anyway. Saving the record as terminated first makes a later poll
        // release it. A takeover, whose record has nodes, skips this so that its running worker is not stopped.
        if record.nodes.is_empty() {
            self.set_record(Some(ClaimRecord { terminated: true, ..record.clone() }));
        }

        let Ok(winner) = self.write_claim(ssh, &record.claim).await else { return false };
        if winner.is_none_or(|winner| winner.id != record.claim.id) {
            self.set_record(None);
            self.state().has_foreign_claim = true;
            return false;
        }

        self.set_record(Some(record));
        let mut state = self.state();
        state.has_foreign_claim = false;
        state.preemption = None;
        true
    }

    /// Atomically creates the claim unless the host has one, and returns the claim that the host has afterwards.
    async fn write_claim(&self, ssh: &Ssh, claim: &Claim) -> Result<Option<Claim>, ProviderError> {
        let text = serde_json::to_string(claim).unwrap_or_default();
        Ok(serde_json::from_str(&self.run(ssh, &["claim", &text]).await?).ok())
    }

    /// Terminates machine `id` if it is on this host, giving its processes `grace` between SIGTERM and SIGKILL.
    ///
    /// If the host is gone, the machine counts as terminated, and a later poll cleans up. Any other error is returned,
    /// because the worker is still running.
    pub(crate) async fn terminate(
        &self,
        ssh: &Ssh,
        site: &str,
        id: &CloudId,
        grace: Duration,
    ) -> Result<(), ProviderError> {
        let _guard = self.operation_lock.lock().await;
        let synced = self.sync_record(ssh, site).await;
        let Some(record) = self.state().record.clone().filter(|record| record.claim.id == *id) else {
            return Ok(());
        };

        let result = match synced {
            Ok(()) => self.start_termination(ssh, &record, grace).await,
            Err(error) => Err(error),
        };
        match result {
            Err(error) if HOST_GONE_CODES.contains(&error.code) => {
                self.set_record(Some(ClaimRecord { terminated: true, ..record }));
                Ok(())
            }
            result => result,
        }
    }

    /// Makes the host stop the machine's processes in the background, and then remove the claim. The caller must have
    /// just queried the host, so that the cached workers are current.
    async fn start_termination(
        &self,
        ssh: &Ssh,
        record: &ClaimRecord,
        grace: Duration,
    ) -> Result<(), ProviderError> {
        let ClaimRecord { claim, nodes, .. } = record;
        let token = claim.token().unwrap_or_else(|| "".into());
        let grace_secs = grace.as_secs().to_string();
        let nodes = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(" ");
        let mut arguments = vec!["end", claim.id.as_str(), token.as_str(), &grace_secs, &nodes];

        // With the argument `alone`, `host.sh` also stops the container and matches processes by machine id. That could
        // hit other workers, so pass it only if the host runs none, not even the head of one of this Ostler's clusters.
        let stops_ray = true;
        let foreign_worker = self.state().foreign_worker(Some(record), stops_ray);
        match foreign_worker {
            None => arguments.extend(["alone", claim.stop.as_deref().unwrap_or_default()]),
            Some(worker) => tracing::info!(host = %self.name, "leaving {worker} running"),
        }

        self.run(ssh, &arguments).await?;
        self.state().is_terminating = true;
        Ok(())
    }

    /// Runs the operation of `host.sh` that the first argument names, and records whether it succeeded.
    async fn run(&self, ssh: &Ssh, arguments: &[&str]) -> Result<String, ProviderError> {
        let operation = arguments.first().copied().unwrap_or_default();
        if !self.access.may_write() && !READ_ONLY_OPERATIONS.contains(&operation) {
            return Err(ProviderError::read_only(operation));
        }

        // `host.sh` names the claim file after `LIFE`, the id of the current boot, so that a reboot releases the claim.
        let script = format!("LIFE={BOOT_ID_EXPRESSION}\n{}{SCRIPT}", Workers::SCRIPT);
        let result = ssh.run(&self.address, &script, arguments, OPERATION_TIMEOUT).await;

        // Log only the transitions between failing and working.
        let mut state = self.state();
        state.polled_at = Some(Instant::now());
        match (&state.last_error, &result) {
            (None, Err(error)) => tracing::warn!(%error, "a host cannot be used"),
            (Some(_), Ok(_)) => tracing::info!(host = %self.name, "a host can be used again"),
            _ => {}
        }
        state.last_error = result.as_ref().err().cloned();
        result
    }

    /// Applies `change` to the record if there is one, and saves it if it has changed.
    pub(crate) fn update_record(&self, change: impl FnOnce(&mut ClaimRecord)) {
        let mut state = self.state();
        let before = state.record.clone();
        if let Some(record) = &mut state.record {
            change(record);
        }
        if state.record != before {
            self.save(&state);
        }
    }

    fn set_record(&self, record: Option<ClaimRecord>) {
        let mut state = self.state();
        state.record = record;
        self.save(&state);
    }

    /// Writes or removes the local record file. A failure is only logged, since the host still has the claim.
    fn save(&self, state: &HostState) {
        if !self.access.may_write() {
            return;
        }

        let saved = match &state.record {
            Some(record) => {
                let temporary = self.file.with_extension("new");
                let text = serde_json::to_vec(record).unwrap_or_default();
                std::fs::write(&temporary, text).and_then(|()| std::fs::rename(&temporary, &self.file))
            }
            None if self.file.exists() => std::fs::remove_file(&self.file),
            None => Ok(()),
        };
        if let Err(error) = saved {
            tracing::warn!(file = %self.file.display(), %error, "cannot save who uses a host");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_does_not_load_the_record_of_a_host_with_a_similar_name() {
        let dir = tempfile::tempdir().expect("a directory");
        let open = |name| InventoryHost::open(name, dir.path(), Access::ReadWrite).expect("a valid name");
        let claim =
            Claim { id: CloudId::new("token@gpu:22"), tags: BTreeMap::new(), stop: None, address: None };
        let record = ClaimRecord::new(claim, "gpu:22");
        open("gpu:22").set_record(Some(record.clone()));

        assert_eq!(open("gpu_22").state().record, None);
        assert_eq!(open("gpu:22").state().record, Some(record));
    }
}
