//! One of several Ostlers leads: the one that holds the Lease. Each time it changes hands its count of
//! transitions rises, and that count is the leader's term: whoever fences what he writes by the term shuts
//! out every leader of before, also one that was asleep and does not know. Who does not write where the next leader
//! writes is shut out by his own clock: see [`Claim`].
//!
//! Clocks of different hosts are never compared: a Lease has run out if it was not renewed for its whole
//! length by our own clock.

use crate::config::Config;
use crate::error::{explain, translate};
use k8s_openapi::api::coordination::v1::{Lease as Object, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff;
use kube::ResourceExt;
use kube::api::{Api, PostParams};
use ostler_kube_client::{Background, reason, retry_after, status};
use ostler_model::FailureClass;
use ostler_workload::WorkloadError;
use rustix::time::{ClockId, clock_gettime};
use std::net::SocketAddr;
use std::panic::resume_unwind;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// With the default length, that is every two seconds, as for the components of Kubernetes.
const RENEWALS_PER_LENGTH: u32 = 5;
/// A try to renew that fails is repeated after this.
const AGAIN: Duration = Duration::from_millis(500);
/// Another's Lease is looked at this often, and when it runs out.
const LOOK: Duration = Duration::from_secs(1);

/// The annotation that says which release a Lease belongs to.
pub(crate) const RELEASE: &str = "ostler.dev/release";

/// The annotation with the holder's name and the address of its API. Older versions leave it as it is when they take over.
const API: &str = "ostler.dev/api";

/// Which Lease, and for whom.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// Its name, in the namespace of the configuration.
    pub name: String,
    /// Who asks; no two that run at the same time may have the same name (pod name and process, say).
    pub holder: String,
    /// For how long it holds without being renewed; whole seconds.
    pub lasts: Duration,
    /// The installation that the holder is a replica of, if that is known. A Lease never passes to another one, which would
    /// have other records and other pools.
    pub release: Option<String>,
    /// Where the other replicas reach the holder's API.
    pub api: Option<SocketAddr>,
}

/// Ours until then unless it is renewed before, or lost. A time since boot: other clocks stop while the host sleeps, and
/// the Lease does not.
type Until = Result<Duration, Loss>;

fn since_boot() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// How a Lease was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Loss {
    /// Somebody else has it.
    Taken,
    /// It could not be renewed in time. Maybe nobody has it.
    NotRenewed,
}

/// Why a Lease is not ours yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// This other holder renews it.
    Holder { name: String, api: Option<SocketAddr> },
    /// The API server cannot be asked, for this reason.
    Failure(String),
}

/// Whether a Lease is ours still, by our own clock.
#[derive(Debug, Clone)]
pub struct Claim(watch::Receiver<Until>);

impl Claim {
    /// `false` as soon as somebody else may have taken it over: also at the first moment after a long sleep, when
    /// nobody has told us yet.
    pub fn holds(&self) -> bool {
        self.0.borrow().is_ok_and(|until| since_boot() < until)
    }
}

/// The Lease is ours. Dropping this stops renewing it; [`Held::release`] gives it up at once.
#[derive(Debug)]
pub struct Held {
    term: u64,
    claim: Claim,
    stop: oneshot::Sender<()>,
    renewing: JoinHandle<()>,
    /// A renewal that waited for busy workers could miss its deadline.
    _thread: Background,
}

impl Held {
    /// The term: higher than that of every leader before, as long as nobody removes the Lease.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Waits until it is not ours any more: somebody has taken it over, or it could not be renewed for two
    /// thirds of its length, so that we stop before anybody else may begin.
    pub async fn lost(&self) -> Loss {
        let mut until = self.claim.0.clone();
        let loss = until.wait_for(Result::is_err).await.ok().and_then(|until| until.err());
        loss.unwrap_or(Loss::NotRenewed) // the task has ended
    }

    /// For whoever writes or acts by it.
    pub fn claim(&self) -> Claim {
        self.claim.clone()
    }

    /// Gives it up, so that the next one need not wait.
    pub async fn release(self) {
        let _ = self.stop.send(()); // it may be lost already
        let _ = self.renewing.await; // a panic in there loses it as well
    }
}

/// Another holder's Lease. It has run out once it has been the same for its whole length.
struct Seen {
    version: Option<String>,
    holder: String,
    api: Option<SocketAddr>,
    ends: Instant,
}

impl Lease {
    /// Waits until the Lease is ours, and renews it for as long as its holder is `alive`. Each new reason
    /// to wait is reported to `waits_for` once. Trouble with the API server is waited out; what waiting does
    /// not help is an error.
    pub async fn hold(
        &self,
        config: &Config,
        waits_for: impl Fn(Wait) + Send + 'static,
        alive: impl Fn() -> bool + Send + 'static,
    ) -> Result<Held, WorkloadError> {
        let (thread, client) = Background::connect("lease", &config.connection).map_err(translate)?;
        let leases = Api::namespaced(client, &config.namespace);

        let acquiring =
            thread.spawn(self.clone().acquire(leases.clone(), config.namespace.clone(), waits_for));
        let (object, asked) = acquiring.await.unwrap_or_else(|error| resume_unwind(error.into_panic()))?;
        Ok(self.keep(thread, leases, object, asked, alive))
    }

    /// Returns the Lease, and when the request that got it was sent.
    async fn acquire(
        self,
        leases: Api<Object>,
        namespace: String,
        waits_for: impl Fn(Wait),
    ) -> Result<(Object, (Instant, Duration)), WorkloadError> {
        let mut seen: Option<Seen> = None;
        let mut reported = None;
        let mut report = move |wait: Wait| {
            if reported.replace(wait.clone()).as_ref() != Some(&wait) {
                waits_for(wait);
            }
        };
        let what = format!("use Lease {} in namespace {namespace}", self.name);

        loop {
            let asked = (Instant::now(), since_boot());
            let tried = match leases.get_opt(&self.name).await {
                Ok(found) => {
                    found.iter().try_for_each(|object| self.check_release(object))?;
                    self.try_to_take(&leases, found, &mut seen).await
                }
                Err(error) => Err(error),
            };
            match tried {
                Ok(Some(object)) => return Ok((object, asked)),
                Ok(None) => {
                    if let Some(seen) = &seen {
                        report(Wait::Holder { name: seen.holder.clone(), api: seen.api });
                    }
                }
                Err(error) if matches!(status(&error), Some(401 | 403 | 404 | 422)) => {
                    return Err(explain(&what, &error));
                }
                Err(error) => {
                    report(Wait::Failure(explain(&what, &error).message));
                    tokio::time::sleep(retry_after(&error).unwrap_or(LOOK)).await;
                    continue;
                }
            }
            let left = seen.as_ref().map_or(LOOK, |seen| seen.ends.saturating_duration_since(Instant::now()));
            tokio::time::sleep(left.clamp(LOOK / 10, LOOK.min(self.lasts / 4))).await;
        }
    }

    fn check_release(&self, object: &Object) -> Result<(), WorkloadError> {
        let releases = self.release.as_ref().zip(object.annotations().get(RELEASE));
        let Some((ours, other)) = releases.filter(|(ours, other)| ours != other) else { return Ok(()) };
        let (name, namespace) = (&self.name, object.namespace().unwrap_or_default());
        let message = format!(
            "release {other} already scales this cluster, so release {ours} does nothing. If {other} was uninstalled, \
             run `kubectl delete lease {name} --namespace {namespace}`"
        );
        Err(WorkloadError::new(FailureClass::Permanent, "kubernetes.second_release", message))
    }

    fn sign(&self, object: &mut Object) {
        object.annotations_mut().extend(self.release.clone().map(|release| (RELEASE.to_owned(), release)));
        object
            .annotations_mut()
            .extend(self.api.map(|api| (API.to_owned(), format!("{} {api}", self.holder))));
    }

    /// One try. `seen` is the Lease as it was at the last one.
    async fn try_to_take(
        &self,
        leases: &Api<Object>,
        found: Option<Object>,
        seen: &mut Option<Seen>,
    ) -> Result<Option<Object>, kube::Error> {
        let Some(mut object) = found else {
            let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
            let mut new = Object { metadata, spec: Some(self.spec(1)) };
            self.sign(&mut new);
            return taken(leases.create(&PostParams::default(), &new).await);
        };
        let api = api_of_holder(&object);
        let spec = object.spec.unwrap_or_default();
        let version = object.metadata.resource_version.clone();
        let holder = spec.holder_identity.as_deref().unwrap_or_default();
        let lasts = u64::try_from(spec.lease_duration_seconds.unwrap_or(0)).unwrap_or(0);
        let ends = match seen {
            Some(known) if known.version == version => known.ends,
            _ => {
                let ends = Instant::now() + Duration::from_secs(lasts);
                seen.insert(Seen { version, holder: holder.to_owned(), api, ends }).ends
            }
        };
        let free = holder.is_empty() || holder == self.holder || Instant::now() >= ends;
        if !free {
            return Ok(None);
        }
        object.spec = Some(self.spec(spec.lease_transitions.unwrap_or(0).saturating_add(1)));
        self.sign(&mut object);
        taken(leases.replace(&self.name, &PostParams::default(), &object).await)
    }

    fn spec(&self, term: i32) -> LeaseSpec {
        let now = MicroTime(jiff::Timestamp::now());
        LeaseSpec {
            holder_identity: Some(self.holder.clone()),
            lease_duration_seconds: Some(i32::try_from(self.lasts.as_secs().max(1)).unwrap_or(i32::MAX)),
            acquire_time: Some(now.clone()),
            renew_time: Some(now),
            lease_transitions: Some(term),
            ..LeaseSpec::default()
        }
    }

    fn keep(
        &self,
        thread: Background,
        leases: Api<Object>,
        object: Object,
        asked: (Instant, Duration),
        alive: impl Fn() -> bool + Send + 'static,
    ) -> Held {
        let term = object.spec.as_ref().and_then(|spec| spec.lease_transitions).unwrap_or(0);
        let term = u64::try_from(term).unwrap_or(0);
        tracing::info!(lease = self.name, holder = self.holder, term, "acquired the Lease");
        let renewing = Renewing { lease: self.clone(), leases, object, renewed: asked };
        let (until, claim) = watch::channel(renewing.until());
        let (stop, stopped) = oneshot::channel();
        let renewing = thread.spawn(async move {
            let loss = renewing.run(stopped, &until, alive).await;
            until.send_modify(|until| *until = Err(loss));
        });
        Held { term, claim: Claim(claim), stop, renewing, _thread: thread }
    }
}

fn api_of_holder(lease: &Object) -> Option<SocketAddr> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref()?;
    let (name, address) = lease.annotations().get(API)?.rsplit_once(' ')?;
    address.parse().ok().filter(|_| name == holder)
}

/// Somebody else was quicker: no error.
fn taken(result: Result<Object, kube::Error>) -> Result<Option<Object>, kube::Error> {
    match result {
        Err(error) if status(&error) == Some(409) => Ok(None),
        result => result.map(Some),
    }
}

struct Renewing {
    lease: Lease,
    leases: Api<Object>,
    object: Object,
    /// When, by the clock of timers and since boot.
    renewed: (Instant, Duration),
}

impl Renewing {
    /// From then on we do not count on it.
    fn end(&self) -> Instant {
        self.renewed.0 + self.lease.lasts * 2 / 3
    }

    /// This counts from when the last renewal was sent, so that a slow answer does not shorten the time for the next.
    fn due(&self) -> Instant {
        self.renewed.0 + self.lease.lasts / RENEWALS_PER_LENGTH
    }

    fn until(&self) -> Until {
        Ok(self.renewed.1 + self.lease.lasts * 2 / 3)
    }

    /// Until it is lost or given up.
    async fn run(
        mut self,
        mut stopped: oneshot::Receiver<()>,
        until: &watch::Sender<Until>,
        alive: impl Fn() -> bool,
    ) -> Loss {
        let mut next_try = self.due();
        loop {
            tokio::select! {
                told = &mut stopped => {
                    if told.is_ok() {
                        self.give_up().await;
                    }
                    return Loss::NotRenewed;
                }
                () = tokio::time::sleep_until(next_try) => {}
            }
            let end = self.end();
            if !alive() {
                if Instant::now() >= end {
                    tracing::error!(
                        lease = self.lease.name,
                        "the task that renews the Lease hangs; giving up the Lease"
                    );
                    return Loss::NotRenewed;
                }
                next_try = end.min(Instant::now() + AGAIN);
                continue;
            }
            let Ok(result) = tokio::time::timeout_at(end, self.renew()).await else {
                tracing::error!(
                    lease = self.lease.name,
                    "the Lease could not be renewed in time; it is lost"
                );
                return Loss::NotRenewed;
            };
            match result {
                Ok(true) => {
                    next_try = self.due();
                    until.send_modify(|until| *until = self.until());
                }
                Ok(false) => {
                    tracing::error!(lease = self.lease.name, "lost the Lease to another holder");
                    return Loss::Taken;
                }
                Err(error) => {
                    tracing::warn!(
                        lease = self.lease.name,
                        error = reason(&error),
                        "cannot renew the Lease, trying again"
                    );
                    next_try = end.min(Instant::now() + AGAIN);
                }
            }
        }
    }

    /// `false`: it is somebody else's.
    async fn renew(&mut self) -> Result<bool, kube::Error> {
        let begun = (Instant::now(), since_boot());
        if let Some(spec) = &mut self.object.spec {
            spec.renew_time = Some(MicroTime(jiff::Timestamp::now()));
        }
        match self.leases.replace(&self.lease.name, &PostParams::default(), &self.object).await {
            Ok(object) => {
                self.object = object;
                self.renewed = begun;
                Ok(true)
            }
            // An answer that was lost leaves us with an old version of what is still ours.
            Err(error) if status(&error) == Some(409) => {
                let Some(now) = self.leases.get_opt(&self.lease.name).await? else { return Ok(false) };
                let same = |object: &Object| {
                    object.spec.as_ref().map(|spec| (spec.holder_identity.clone(), spec.lease_transitions))
                };
                if same(&now) != same(&self.object) {
                    return Ok(false);
                }
                self.object = now;
                Err(error)
            }
            Err(error) if status(&error) == Some(404) => Ok(false),
            Err(error) => Err(error),
        }
    }

    async fn give_up(&mut self) {
        if let Some(spec) = &mut self.object.spec {
            spec.holder_identity = Some(String::new());
            spec.lease_duration_seconds = Some(1);
        }
        let how = PostParams::default();
        let replace = self.leases.replace(&self.lease.name, &how, &self.object);
        // If it cannot be told, the Lease runs out.
        let _ = tokio::time::timeout(self.lease.lasts, replace).await;
    }
}
