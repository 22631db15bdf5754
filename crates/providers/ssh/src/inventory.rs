//! The hosts, and what each of them does as far as we know.

use crate::map::{Answer, Claim, Record};
use crate::sharing::Wanted;
use ostler_install::{Host, LIFE, Ssh, Workers};
use ostler_model::{Access, CloudId, CloudInstance, CloudPhase, FailureClass, NodeId, WorkloadId};
use ostler_provider::{ProviderError, tags};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::DirEntry;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

const SCRIPT: &str = include_str!("host.sh");
/// The operations of the script that leave a host as it was.
const READS: [&str; 2] = ["check", "peek"];
/// How long a host may take for one operation.
const LIMIT: Duration = Duration::from_secs(9);
/// How old what we know of a host may be. The workload notices first when a worker is lost.
const USED: Duration = Duration::from_secs(10);
const FREE: Duration = Duration::from_secs(60);
const UNREACHABLE: Duration = Duration::from_secs(30);
/// Errors which say that a host is gone: nothing answers at its address, or another host does.
const GONE: [&str; 2] = ["OSTLER-P720", "OSTLER-P722"];

#[derive(Debug, Default)]
pub(crate) struct State {
    pub(crate) record: Option<Record>,
    /// The host is ending its machine.
    ending: bool,
    /// Somebody else uses it.
    pub(crate) taken: bool,
    /// A launch is claiming it.
    pub(crate) reserved: bool,
    pub(crate) wanted: Option<Wanted>,
    pub(crate) workers: Workers,
    /// The heads of our own clusters, wherever they run.
    pub(crate) heads: BTreeMap<WorkloadId, NodeId>,
    /// The host's own address, which is what a Ray node there reports.
    pub(crate) address: Option<String>,
    looked_at: Option<Instant>,
    pub(crate) trouble: Option<ProviderError>,
}

/// Hosts that are no longer `configured` but have a machine, by the records in `dir`.
pub(crate) fn left_out(dir: &Path, configured: &[Arc<str>]) -> BTreeSet<String> {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let record = |file: DirEntry| serde_json::from_slice::<Record>(&std::fs::read(file.path()).ok()?).ok();
    // In records of earlier releases, the id is `TOKEN@HOST`, or only `HOST` for a worker that was taken over from Ray's autoscaler.
    let host = |record: Record| {
        let id = record.claim.id.as_str();
        record.host.unwrap_or_else(|| id.split_once('@').map_or(id, |(_, host)| host).to_owned())
    };
    files
        .filter_map(record)
        .map(host)
        .filter(|name| !configured.iter().any(|other| **other == **name))
        .collect()
}

/// One host.
#[derive(Debug)]
pub(crate) struct Spot {
    pub(crate) name: String,
    pub(crate) host: Host,
    file: PathBuf,
    access: Access,
    state: Mutex<State>,
    /// One operation at a time.
    turn: tokio::sync::Mutex<()>,
}

impl Spot {
    pub(crate) fn open(name: &str, dir: &Path, access: Access) -> Result<Self, ProviderError> {
        let host = name.parse().map_err(|()| {
            let message = format!("`{name}` is not a valid host; write `HOST`, `USER@HOST` or `HOST:PORT`");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P729", message)
        })?;
        let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
        let file = dir.join(format!("{}.json", name.chars().map(safe).collect::<String>()));
        // Without the file, the host says itself who uses it.
        let record = std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let state = Mutex::new(State { record, ..State::default() });
        Ok(Self { name: name.to_owned(), host, file, access, state, turn: tokio::sync::Mutex::default() })
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(crate) fn was_looked_at(&self) -> bool {
        self.state().looked_at.is_some()
    }

    /// Is what we know of it too old?
    pub(crate) fn is_due(&self) -> bool {
        let state = self.state();
        let fresh = match &*state {
            State { ending: true, .. } => Duration::ZERO,
            State { trouble: Some(_), .. } => UNREACHABLE,
            State { record: Some(_), .. } => USED,
            _ if state.workers != Workers::default() => USED,
            _ => FREE,
        };
        state.looked_at.is_none_or(|at| at.elapsed() >= fresh)
    }

    /// Our machine on it.
    pub(crate) fn machine(&self, site: &str) -> Option<Result<CloudInstance, String>> {
        let state = self.state();
        let record = state.record.as_ref().filter(|record| !record.ended)?;
        let phase = if state.ending { CloudPhase::Stopping } else { CloudPhase::Running };
        // A Ray node reports the host's own address. Other workers are probed from here, where that address may lead nowhere.
        let is_ray = state.owner().is_some_and(|(workload, _)| state.heads.contains_key(&workload));
        let address = match &state.address {
            Some(own) if is_ray => own,
            Some(_) => self.host.name(),
            None => &self.name,
        };
        record.claim.machine(site, &self.name, address, phase, state.notice())
    }

    /// Asks the host who uses it. It may have been restarted, or may not have heard of the end of its machine.
    pub(crate) async fn look(&self, ssh: &Ssh, site: &str) -> Result<(), ProviderError> {
        let _turn = self.turn.lock().await;
        self.observe(ssh, site).await?;
        let unheard = {
            let state = self.state();
            state.record.clone().filter(|record| record.ended && !state.ending)
        };
        match unheard {
            Some(record) => self.tell_end(ssh, &record, Duration::ZERO).await,
            None => Ok(()),
        }
    }

    /// Asks the host for its claim and its workers, and leaves the record as it is.
    pub(crate) async fn ask(&self, ssh: &Ssh) -> Result<Answer, ProviderError> {
        let id = self.state().record.as_ref().map(|record| record.claim.id.to_string()).unwrap_or_default();
        let operation = if self.access.may_write() { "look" } else { "peek" };
        let answer = Answer::read(&self.run(ssh, &[operation, &id]).await?);
        let mut state = self.state();
        (state.workers, state.address) = (answer.workers.clone(), answer.address.clone());
        Ok(answer)
    }

    /// Brings the record up to date with the host. The caller has the turn.
    async fn observe(&self, ssh: &Ssh, site: &str) -> Result<(), ProviderError> {
        let mut answer = self.ask(ssh).await?;
        let lost = {
            let state = self.state();
            let is_lost = |record: &Record| !state.ending && (answer.started || state.runs(record));
            state.record.clone().filter(|record| answer.claim.is_none() && is_lost(record))
        };
        if let Some(record) = lost {
            tracing::warn!(host = %self.name, "the claim was removed while its machine runs; writing it again");
            answer.claim = self.write_claim(ssh, &record.claim).await?;
        }
        let mut state = self.state();
        let ours = answer.claim.clone().filter(|claim| tags::read(site, &claim.tags).is_some());
        state.taken = answer.claim.is_some() && ours.is_none();
        state.ending = answer.ending;
        let now = ours.map(|claim| match &state.record {
            Some(known) if known.claim.id == claim.id => known.clone(),
            _ => Record::new(claim, &self.name),
        });
        if now != state.record {
            state.record = now;
            self.save(&state);
        }
        Ok(())
    }

    /// Tries what a machine needs on the host, without claiming it.
    pub(crate) async fn check(&self, ssh: &Ssh, needs_rsync: bool) -> Result<(), ProviderError> {
        self.run(ssh, &["check", if needs_rsync { "rsync" } else { "" }]).await.map(drop)
    }

    /// Tries to get the host for a machine. False: somebody else has it or works there, or it cannot be reached.
    pub(crate) async fn claim(&self, ssh: &Ssh, site: &str, record: Record, stops_ray: bool) -> bool {
        let _turn = self.turn.lock().await;
        let is_free = self.observe(ssh, site).await.is_ok() && {
            let state = self.state();
            state.record.is_none() && !state.taken && state.stranger(Some(&record), stops_ray).is_none()
        };
        if !is_free {
            return false;
        }
        if record.nodes.is_empty() {
            // If the answer is lost, the host may be claimed: until it says otherwise, it has a machine that is to end. That must not
            // happen to a worker that is being taken over.
            self.set(Some(Record { ended: true, ..record.clone() }));
        }
        let Ok(holder) = self.write_claim(ssh, &record.claim).await else { return false };
        let is_ours = holder.is_some_and(|holder| holder.id == record.claim.id);
        self.set(is_ours.then_some(record));
        let mut state = self.state();
        state.taken = !is_ours;
        state.wanted.take_if(|_| is_ours);
        is_ours
    }

    /// Returns the claim that holds afterwards.
    async fn write_claim(&self, ssh: &Ssh, claim: &Claim) -> Result<Option<Claim>, ProviderError> {
        let text = serde_json::to_string(claim).unwrap_or_default();
        Ok(serde_json::from_str(&self.run(ssh, &["claim", &text]).await?).ok())
    }

    /// Ends the machine on it. If the host cannot be reached, it is told later. If it answers and refuses, the worker still runs.
    pub(crate) async fn end(
        &self,
        ssh: &Ssh,
        site: &str,
        id: &CloudId,
        grace: Duration,
    ) -> Result<(), ProviderError> {
        let _turn = self.turn.lock().await;
        let observed = self.observe(ssh, site).await;
        let Some(record) = self.state().record.clone().filter(|record| record.claim.id == *id) else {
            return Ok(());
        };
        let told = match observed {
            Ok(()) => self.tell_end(ssh, &record, grace).await,
            failed => failed,
        };
        match told {
            Err(error) if GONE.contains(&error.code) => {
                self.set(Some(Record { ended: true, ..record }));
                Ok(())
            }
            told => told,
        }
    }

    /// The caller has just observed the host, so that its workers are known.
    async fn tell_end(&self, ssh: &Ssh, record: &Record, grace: Duration) -> Result<(), ProviderError> {
        let Record { claim, nodes, .. } = record;
        let (token, grace) = (claim.token().unwrap_or_else(|| "".into()), grace.as_secs().to_string());
        let nodes = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(" ");
        let mut arguments = vec!["end", claim.id.as_str(), token.as_str(), &grace, &nodes];
        let stranger = self.state().stranger(Some(record), true);
        match stranger {
            None => arguments.extend(["alone", claim.stop.as_deref().unwrap_or_default()]),
            Some(worker) => tracing::info!(host = %self.name, "leaving {worker} running"),
        }
        self.run(ssh, &arguments).await?;
        self.state().ending = true;
        Ok(())
    }

    async fn run(&self, ssh: &Ssh, arguments: &[&str]) -> Result<String, ProviderError> {
        let operation = arguments.first().copied().unwrap_or_default();
        if !self.access.may_write() && !READS.contains(&operation) {
            return Err(ProviderError::read_only(operation));
        }

        let script = format!("LIFE={LIFE}\n{}{SCRIPT}", Workers::SCRIPT);
        let answer = ssh.run(&self.host, &script, arguments, LIMIT).await;
        let mut state = self.state();
        state.looked_at = Some(Instant::now());
        let trouble = answer.as_ref().err().cloned();
        match (&state.trouble, &trouble) {
            (None, Some(error)) => tracing::warn!(%error, "a host cannot be used"),
            (Some(_), None) => tracing::info!(host = %self.name, "a host can be used again"),
            _ => {}
        }
        state.trouble = trouble;
        answer
    }

    /// Changes the record, if there is one.
    pub(crate) fn amend(&self, change: impl FnOnce(&mut Record)) {
        let mut state = self.state();
        let before = state.record.clone();
        if let Some(record) = &mut state.record {
            change(record);
        }
        if state.record != before {
            self.save(&state);
        }
    }

    fn set(&self, record: Option<Record>) {
        let mut state = self.state();
        state.record = record;
        self.save(&state);
    }

    /// Keeps the record on disk. If that fails, the host still knows who uses it.
    fn save(&self, state: &State) {
        if !self.access.may_write() {
            return;
        }

        let saved = match &state.record {
            Some(record) => {
                let new = self.file.with_extension("new");
                let text = serde_json::to_vec(record).unwrap_or_default();
                std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, &self.file))
            }
            None if self.file.exists() => std::fs::remove_file(&self.file),
            None => Ok(()),
        };
        if let Err(error) = saved {
            tracing::warn!(file = %self.file.display(), %error, "cannot save who uses a host");
        }
    }
}
