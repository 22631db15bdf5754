//! The hosts, and what each of them does as far as we know.

use crate::map::{Claim, Record};
use crate::sharing::Wanted;
use ostler_install::{Host, LIFE, Ssh};
use ostler_model::{CloudId, CloudInstance, CloudPhase, FailureClass};
use ostler_provider::{ProviderError, tags};
use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeSet;
use std::fs::DirEntry;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const SCRIPT: &str = include_str!("host.sh");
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
    looked_at: Option<Instant>,
    pub(crate) trouble: Option<ProviderError>,
}

/// Hosts that are no longer `configured` but have a machine, by the records in `dir`.
pub(crate) fn left_out(dir: &Path, configured: &[String]) -> BTreeSet<String> {
    let files = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let record = |file: DirEntry| serde_json::from_slice::<Record>(&std::fs::read(file.path()).ok()?).ok();
    // The id is `TOKEN@HOST`, or only `HOST` for a worker that was taken over from Ray's autoscaler.
    let host = |record: Record| {
        let id = record.claim.id.as_str();
        id.split_once('@').map_or(id, |(_, host)| host).to_owned()
    };
    files.filter_map(record).map(host).filter(|name| !configured.contains(name)).collect()
}

/// One host.
#[derive(Debug)]
pub(crate) struct Spot {
    pub(crate) name: String,
    pub(crate) host: Host,
    file: PathBuf,
    state: Mutex<State>,
    /// One operation at a time.
    turn: tokio::sync::Mutex<()>,
}

impl Spot {
    pub(crate) fn open(name: &str, dir: &Path) -> Result<Self, ProviderError> {
        let host = name.parse().map_err(|()| {
            let message = format!("`{name}` is not a valid host; write `HOST`, `USER@HOST` or `HOST:PORT`");
            ProviderError::new(FailureClass::Permanent, "OSTLER-P729", message)
        })?;
        let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
        let file = dir.join(format!("{}.json", name.chars().map(safe).collect::<String>()));
        // Without the file, the host says itself who uses it.
        let record = std::fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let state = Mutex::new(State { record, ..State::default() });
        Ok(Self { name: name.to_owned(), host, file, state, turn: tokio::sync::Mutex::default() })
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
            _ => FREE,
        };
        state.looked_at.is_none_or(|at| at.elapsed() >= fresh)
    }

    /// Our machine on it.
    pub(crate) fn machine(&self, site: &str) -> Option<Result<CloudInstance, String>> {
        let state = self.state();
        let record = state.record.as_ref().filter(|record| !record.ended)?;
        let phase = if state.ending { CloudPhase::Stopping } else { CloudPhase::Running };
        record.claim.machine(site, &self.name, phase, state.notice())
    }

    /// Asks the host who uses it. It may have been restarted, or may not have heard of the end of its machine.
    pub(crate) async fn look(&self, ssh: &Ssh, site: &str) {
        let _turn = self.turn.lock().await;
        let answer = self.run(ssh, &["look"]).await;
        let Ok(output) = answer else { return };
        let mut lines = output.lines();
        let claim = lines.next().and_then(|line| serde_json::from_str::<Claim>(line).ok());
        let ending = lines.next() == Some("ending");
        let unheard = {
            let mut state = self.state();
            let ours = claim.clone().filter(|claim| tags::read(site, &claim.tags).is_some());
            state.taken = claim.is_some() && ours.is_none();
            state.ending = ending;
            let known = state.record.clone();
            let now = ours.map(|claim| match &known {
                Some(known) if known.claim.id == claim.id => known.clone(),
                _ => Record { claim, ended: false },
            });
            if now != known {
                state.record = now;
                self.save(&state);
            }
            state.record.clone().filter(|record| record.ended && !ending)
        };
        if let Some(record) = unheard {
            let _ = self.tell_end(ssh, &record.claim, Duration::ZERO).await; // it is tried again next time
        }
    }

    /// Tries what a machine needs on the host, without claiming it.
    pub(crate) async fn check(&self, ssh: &Ssh, needs_rsync: bool) -> Result<(), ProviderError> {
        self.run(ssh, &["check", if needs_rsync { "rsync" } else { "" }]).await.map(drop)
    }

    /// Tries to get the host for a machine. False: somebody else has it, or it cannot be reached.
    pub(crate) async fn claim(&self, ssh: &Ssh, claim: &Claim) -> bool {
        let _turn = self.turn.lock().await;
        // If the answer is lost, the host may be claimed: until it says otherwise, it has a machine that is to end.
        self.set(Some(Record { claim: claim.clone(), ended: true }));
        let text = serde_json::to_string(claim).unwrap_or_default();
        let Ok(output) = self.run(ssh, &["claim", &text]).await else { return false };
        let is_ours = serde_json::from_str::<Claim>(&output).is_ok_and(|holder| holder.id == claim.id);
        self.set(is_ours.then(|| Record { claim: claim.clone(), ended: false }));
        let mut state = self.state();
        state.taken = !is_ours;
        state.wanted.take_if(|_| is_ours);
        is_ours
    }

    /// Ends the machine on it. If the host cannot be reached, it is told later. If it answers and refuses, the worker still runs.
    pub(crate) async fn end(&self, ssh: &Ssh, id: &CloudId, grace: Duration) -> Result<(), ProviderError> {
        let _turn = self.turn.lock().await;
        let Some(record) = self.state().record.clone().filter(|record| record.claim.id == *id) else {
            return Ok(());
        };
        match self.tell_end(ssh, &record.claim, grace).await {
            Err(error) if GONE.contains(&error.code) => {
                self.set(Some(Record { ended: true, ..record }));
                Ok(())
            }
            told => told,
        }
    }

    async fn tell_end(&self, ssh: &Ssh, claim: &Claim, grace: Duration) -> Result<(), ProviderError> {
        let (token, grace) = (claim.token().unwrap_or_else(|| "".into()), grace.as_secs().to_string());
        let stop = claim.stop.as_deref().unwrap_or_default();
        self.run(ssh, &["end", claim.id.as_str(), token.as_str(), &grace, stop]).await?;
        self.state().ending = true;
        Ok(())
    }

    async fn run(&self, ssh: &Ssh, arguments: &[&str]) -> Result<String, ProviderError> {
        let script = format!("LIFE={LIFE}\n{SCRIPT}");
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

    fn set(&self, record: Option<Record>) {
        let mut state = self.state();
        state.record = record;
        self.save(&state);
    }

    /// Keeps the record on disk. If that fails, the host still knows who uses it.
    fn save(&self, state: &State) {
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
