//! Leader election with a Kubernetes Lease.
//!
//! The Lease's `leaseTransitions` rises with each takeover, and serves as the leader's term. Ostler's state store uses
//! the term as a fencing token, and so rejects all earlier leaders, even one that was suspended and has not noticed its
//! loss. Writes that cannot be fenced are guarded by the leader's own clock instead: see [`LeaseValidity`].
//!
//! Clocks of different hosts are never compared. Another holder's Lease has expired once it has stayed unchanged for
//! its whole duration, as measured locally.

use crate::config::Config;
use crate::error::{request_error, to_workload_error};
use k8s_openapi::api::coordination::v1::{Lease as LeaseObject, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff;
use kube::ResourceExt;
use kube::api::{Api, PostParams};
use ostler_kube_client::{BackgroundRuntime, error_message, retry_after, status_code};
use ostler_model::FailureClass;
use ostler_workload::WorkloadError;
use rustix::time::{ClockId, clock_gettime};
use std::net::SocketAddr;
use std::panic::resume_unwind;
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// How many times the Lease is renewed within its duration. With the default duration, that is every two seconds, as
/// for Kubernetes' own components.
const RENEWALS_PER_DURATION: u32 = 5;
/// The delay before a failed renewal is retried.
const RENEW_RETRY_DELAY: Duration = Duration::from_millis(500);
/// How often a Lease that another process holds is read. It is also read when it expires.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The annotation that names the Helm release to which a Lease belongs.
pub(crate) const RELEASE_ANNOTATION: &str = "ostler.dev/release";

/// The annotation with the holder's name and the address of its API. It includes the name because older versions of
/// Ostler leave the annotation unchanged when they take over.
const API_ANNOTATION: &str = "ostler.dev/api";

/// A Lease to acquire, and the identity under which to hold it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lease {
    /// The name of the Lease in the configured namespace.
    pub name: String,
    /// The holder identity. It must be unique among running processes, such as a pod name with a process id.
    pub holder: String,
    /// How long the Lease is valid without a renewal, in whole seconds.
    pub duration: Duration,
    /// The Helm release of which the holder is a replica, if known. A Lease never passes to another Helm release, which
    /// would have other pools and would not know the machines that this one has launched.
    pub helm_release: Option<String>,
    /// Where the other replicas reach the holder's API.
    pub api: Option<SocketAddr>,
}

/// The time since boot until which the Lease is safely held without another renewal, or how it was lost.
type ValidUntil = Result<Duration, LeaseLoss>;

/// Reads `CLOCK_BOOTTIME`. Unlike the monotonic clock, it advances while the host is suspended, as the Lease does.
fn since_boot() -> Duration {
    let time = clock_gettime(ClockId::Boottime);
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

/// When a request to acquire or renew the Lease was sent, on both clocks.
#[derive(Clone, Copy)]
struct SentAt {
    /// The monotonic clock, which Tokio's timers use.
    instant: Instant,
    /// The boot clock, which [`ValidUntil`] uses.
    since_boot: Duration,
}

impl SentAt {
    fn now() -> Self {
        Self { instant: Instant::now(), since_boot: since_boot() }
    }
}

/// How a Lease was lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseLoss {
    /// Another process has taken over or deleted the Lease.
    Taken,
    /// The Lease could not be renewed in time. It may have no holder now.
    NotRenewed,
}

/// Why a Lease has not been acquired yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WaitReason {
    /// Another process holds the Lease. `api` is the address of its API, if it has published one.
    Holder { name: String, api: Option<SocketAddr> },
    /// A request to the API server has failed with this message.
    Failure(String),
}

/// A handle for checking, by the local clock, that this process still holds the Lease.
#[derive(Debug, Clone)]
pub struct LeaseValidity(watch::Receiver<ValidUntil>);

impl LeaseValidity {
    /// Returns false as soon as another process may have taken over. That includes the first moment after a long
    /// suspension, before any renewal has failed.
    pub fn is_held(&self) -> bool {
        self.0.borrow().is_ok_and(|until| since_boot() < until)
    }
}

/// A Lease that this process holds. Dropping it stops the renewals, and [`HeldLease::release`] frees it at once.
#[derive(Debug)]
pub struct HeldLease {
    term: u64,
    validity: LeaseValidity,
    stop: oneshot::Sender<()>,
    renewal_task: JoinHandle<()>,
    /// Renewals have their own thread, because on a busy runtime they could miss their deadline.
    _thread: BackgroundRuntime,
}

impl HeldLease {
    /// The fencing token. It is higher than that of every earlier leader, unless the Lease was deleted in between.
    pub fn term(&self) -> u64 {
        self.term
    }

    /// Waits until another process takes the Lease over, or until it has not been renewed for two thirds of its
    /// duration. The last third lets this leader stop before the next one may start.
    pub async fn lost(&self) -> LeaseLoss {
        let mut valid_until = self.validity.0.clone();
        let loss = valid_until.wait_for(Result::is_err).await.ok().and_then(|until| until.err());
        // The channel closes without a loss if the renewal task has been aborted or has panicked.
        loss.unwrap_or(LeaseLoss::NotRenewed)
    }

    /// Returns a handle to check before each action that only the leader may take.
    pub fn validity(&self) -> LeaseValidity {
        self.validity.clone()
    }

    /// Releases the Lease, so that the next leader need not wait for it to expire.
    pub async fn release(self) {
        // Both calls fail only if the renewal task has already ended, and then the Lease is lost anyway.
        let _ = self.stop.send(());
        let _ = self.renewal_task.await;
    }
}

/// The last observed state of a Lease that another process holds.
struct ObservedLease {
    resource_version: Option<String>,
    holder: String,
    api: Option<SocketAddr>,
    /// When the Lease expires unless its resource version changes.
    expires_at: Instant,
}

impl Lease {
    /// Waits until the Lease is acquired, and then renews it in the background. Renewals are skipped while `is_alive`
    /// returns false, so that a hung leader loses the Lease. `on_wait` is called whenever the reason for waiting
    /// changes.
    ///
    /// Transient errors are retried. Permanent ones are returned, as is a Lease that belongs to another Helm release.
    pub async fn acquire(
        &self,
        config: &Config,
        on_wait: impl Fn(WaitReason) + Send + 'static,
        is_alive: impl Fn() -> bool + Send + 'static,
    ) -> Result<HeldLease, WorkloadError> {
        let (thread, client) =
            BackgroundRuntime::connect("lease", &config.connection).map_err(to_workload_error)?;
        let leases = Api::namespaced(client, &config.namespace);

        let acquiring =
            thread.spawn(self.clone().wait_and_acquire(leases.clone(), config.namespace.clone(), on_wait));
        let (object, sent_at) = acquiring.await.unwrap_or_else(|error| resume_unwind(error.into_panic()))?;
        Ok(self.start_renewing(thread, leases, object, sent_at, is_alive))
    }

    /// Polls until the Lease is acquired. Returns the Lease object, and when the successful attempt started.
    async fn wait_and_acquire(
        self,
        leases: Api<LeaseObject>,
        namespace: String,
        on_wait: impl Fn(WaitReason),
    ) -> Result<(LeaseObject, SentAt), WorkloadError> {
        let action = format!("use Lease {} in namespace {namespace}", self.name);
        let mut observed: Option<ObservedLease> = None;
        let mut last_reported = None;

        loop {
            let sent_at = SentAt::now();
            let result = match leases.get_opt(&self.name).await {
                Ok(existing) => {
                    if let Some(object) = &existing {
                        self.check_helm_release(object)?;
                    }
                    self.try_acquire(&leases, existing, &mut observed).await
                }
                Err(error) => Err(error),
            };

            match result {
                Ok(Some(object)) => return Ok((object, sent_at)),
                Ok(None) => {
                    if let Some(lease) = &observed {
                        let wait = WaitReason::Holder { name: lease.holder.clone(), api: lease.api };
                        report_if_changed(wait, &mut last_reported, &on_wait);
                    }
                }
                // Retrying does not fix bad credentials, a missing permission or namespace, or an invalid object.
                Err(error) if matches!(status_code(&error), Some(401 | 403 | 404 | 422)) => {
                    return Err(request_error(&action, &error));
                }
                Err(error) => {
                    report_if_changed(
                        WaitReason::Failure(request_error(&action, &error).message),
                        &mut last_reported,
                        &on_wait,
                    );
                    tokio::time::sleep(retry_after(&error).unwrap_or(POLL_INTERVAL)).await;
                    continue;
                }
            }

            // Poll earlier if the Lease is about to expire.
            let until_expiry = match &observed {
                Some(lease) => lease.expires_at.saturating_duration_since(Instant::now()),
                None => POLL_INTERVAL,
            };
            let shortest_pause = POLL_INTERVAL / 10;
            let longest_pause = POLL_INTERVAL.min(self.duration / 4);
            tokio::time::sleep(until_expiry.clamp(shortest_pause, longest_pause)).await;
        }
    }

    /// Fails if the Lease belongs to another Helm release.
    fn check_helm_release(&self, object: &LeaseObject) -> Result<(), WorkloadError> {
        let Some(own) = &self.helm_release else { return Ok(()) };
        let Some(other) = object.annotations().get(RELEASE_ANNOTATION) else { return Ok(()) };
        if own == other {
            return Ok(());
        }

        let name = &self.name;
        let namespace = object.namespace().unwrap_or_default();
        let message = format!(
            "release {other} already scales this cluster, so release {own} does nothing. If {other} was uninstalled, \
             run `kubectl delete lease {name} --namespace {namespace}`"
        );
        Err(WorkloadError::new(FailureClass::Permanent, "kubernetes.second_release", message))
    }

    /// Adds this holder's Helm release and API address to the Lease object.
    fn annotate(&self, object: &mut LeaseObject) {
        let annotations = object.annotations_mut();
        if let Some(release) = &self.helm_release {
            annotations.insert(RELEASE_ANNOTATION.to_owned(), release.clone());
        }
        if let Some(api) = self.api {
            annotations.insert(API_ANNOTATION.to_owned(), format!("{} {api}", self.holder));
        }
    }

    /// Creates the Lease, or takes it over if it is free. Returns `None` if another process holds it or was faster.
    /// `observed` carries the Lease's state from one attempt to the next.
    async fn try_acquire(
        &self,
        leases: &Api<LeaseObject>,
        existing: Option<LeaseObject>,
        observed: &mut Option<ObservedLease>,
    ) -> Result<Option<LeaseObject>, kube::Error> {
        let Some(mut object) = existing else {
            let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
            let mut new = LeaseObject { metadata, spec: Some(self.spec(1)) };
            self.annotate(&mut new);
            return none_on_conflict(leases.create(&PostParams::default(), &new).await);
        };

        // Any change of the Lease counts as a renewal, and restarts its duration.
        let api = holder_api_address(&object);
        let spec = object.spec.unwrap_or_default();
        let resource_version = object.metadata.resource_version.clone();
        let holder = spec.holder_identity.as_deref().unwrap_or_default();
        let duration_secs = u64::try_from(spec.lease_duration_seconds.unwrap_or(0)).unwrap_or(0);
        let expires_at = match observed {
            Some(lease) if lease.resource_version == resource_version => lease.expires_at,
            _ => {
                let expires_at = Instant::now() + Duration::from_secs(duration_secs);
                *observed =
                    Some(ObservedLease { resource_version, holder: holder.to_owned(), api, expires_at });
                expires_at
            }
        };

        let is_free = holder.is_empty() || holder == self.holder || Instant::now() >= expires_at;
        if !is_free {
            return Ok(None);
        }
        object.spec = Some(self.spec(spec.lease_transitions.unwrap_or(0).saturating_add(1)));
        self.annotate(&mut object);
        none_on_conflict(leases.replace(&self.name, &PostParams::default(), &object).await)
    }

    /// The spec of a Lease that this holder acquires now.
    fn spec(&self, term: i32) -> LeaseSpec {
        let now = MicroTime(jiff::Timestamp::now());
        LeaseSpec {
            holder_identity: Some(self.holder.clone()),
            lease_duration_seconds: Some(i32::try_from(self.duration.as_secs().max(1)).unwrap_or(i32::MAX)),
            acquire_time: Some(now.clone()),
            renew_time: Some(now),
            lease_transitions: Some(term),
            ..LeaseSpec::default()
        }
    }

    /// Spawns the task that renews the Lease `object`, which a request sent at `sent_at` has just acquired.
    fn start_renewing(
        &self,
        thread: BackgroundRuntime,
        leases: Api<LeaseObject>,
        object: LeaseObject,
        sent_at: SentAt,
        is_alive: impl Fn() -> bool + Send + 'static,
    ) -> HeldLease {
        let term = object.spec.as_ref().and_then(|spec| spec.lease_transitions).unwrap_or(0);
        let term = u64::try_from(term).unwrap_or(0);
        tracing::info!(lease = self.name, holder = self.holder, term, "acquired the Lease");

        let renewer = Renewer { lease: self.clone(), leases, object, renewed_at: sent_at };
        let (valid_until, validity) = watch::channel(renewer.valid_until());
        let (stop, stopped) = oneshot::channel();
        let renewal_task = thread.spawn(async move {
            let loss = renewer.run(stopped, &valid_until, is_alive).await;
            valid_until.send_modify(|until| *until = Err(loss));
        });
        HeldLease { term, validity: LeaseValidity(validity), stop, renewal_task, _thread: thread }
    }
}

fn report_if_changed(
    wait: WaitReason,
    last_reported: &mut Option<WaitReason>,
    on_wait: &impl Fn(WaitReason),
) {
    if last_reported.as_ref() != Some(&wait) {
        *last_reported = Some(wait.clone());
        on_wait(wait);
    }
}

/// The API address in the Lease's annotation, unless that is left over from an earlier holder.
fn holder_api_address(lease: &LeaseObject) -> Option<SocketAddr> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref()?;
    let (name, address) = lease.annotations().get(API_ANNOTATION)?.rsplit_once(' ')?;
    if name == holder { address.parse().ok() } else { None }
}

/// Converts a conflict to `Ok(None)`, because it only means that another process has written the Lease first.
fn none_on_conflict(result: Result<LeaseObject, kube::Error>) -> Result<Option<LeaseObject>, kube::Error> {
    match result {
        Err(error) if status_code(&error) == Some(409) => Ok(None),
        result => result.map(Some),
    }
}

/// The state of the task that renews a held Lease.
struct Renewer {
    lease: Lease,
    leases: Api<LeaseObject>,
    /// The Lease as it was last read or written.
    object: LeaseObject,
    /// When the last successful renewal was sent.
    renewed_at: SentAt,
}

impl Renewer {
    /// When the Lease counts as lost unless it has been renewed: after two thirds of its duration. The last third lets
    /// this leader stop before another may take over.
    fn renew_deadline(&self) -> Instant {
        self.renewed_at.instant + self.lease.duration * 2 / 3
    }

    /// When the next renewal is due. The interval counts from when the last one was sent, so that a slow response does
    /// not shorten the time for the next one.
    fn next_renewal(&self) -> Instant {
        self.renewed_at.instant + self.lease.duration / RENEWALS_PER_DURATION
    }

    /// [`Self::renew_deadline`] as a time since boot.
    fn valid_until(&self) -> ValidUntil {
        Ok(self.renewed_at.since_boot + self.lease.duration * 2 / 3)
    }

    /// Renews the Lease until it is lost or released, and publishes each new deadline to `valid_until`.
    async fn run(
        mut self,
        mut stopped: oneshot::Receiver<()>,
        valid_until: &watch::Sender<ValidUntil>,
        is_alive: impl Fn() -> bool,
    ) -> LeaseLoss {
        let mut next_try = self.next_renewal();
        loop {
            tokio::select! {
                signal = &mut stopped => {
                    // An error means that the `HeldLease` was dropped, and then the Lease is left to expire.
                    if signal.is_ok() {
                        self.release().await;
                    }
                    return LeaseLoss::NotRenewed;
                }
                () = tokio::time::sleep_until(next_try) => {}
            }
            let deadline = self.renew_deadline();

            // Skip the renewal while the leader hangs, so that another replica can take over.
            if !is_alive() {
                if Instant::now() >= deadline {
                    tracing::error!(
                        lease = self.lease.name,
                        "the task that renews the Lease hangs; giving up the Lease"
                    );
                    return LeaseLoss::NotRenewed;
                }
                next_try = deadline.min(Instant::now() + RENEW_RETRY_DELAY);
                continue;
            }

            let Ok(result) = tokio::time::timeout_at(deadline, self.renew()).await else {
                tracing::error!(
                    lease = self.lease.name,
                    "the Lease could not be renewed in time; it is lost"
                );
                return LeaseLoss::NotRenewed;
            };
            match result {
                Ok(true) => {
                    next_try = self.next_renewal();
                    valid_until.send_modify(|until| *until = self.valid_until());
                }
                Ok(false) => {
                    tracing::error!(lease = self.lease.name, "lost the Lease to another holder");
                    return LeaseLoss::Taken;
                }
                Err(error) => {
                    tracing::warn!(
                        lease = self.lease.name,
                        error = error_message(&error),
                        "cannot renew the Lease, trying again"
                    );
                    next_try = deadline.min(Instant::now() + RENEW_RETRY_DELAY);
                }
            }
        }
    }

    /// Renews the Lease once. Returns false if it has been taken over or deleted.
    async fn renew(&mut self) -> Result<bool, kube::Error> {
        let sent_at = SentAt::now();
        if let Some(spec) = &mut self.object.spec {
            spec.renew_time = Some(MicroTime(jiff::Timestamp::now()));
        }
        match self.leases.replace(&self.lease.name, &PostParams::default(), &self.object).await {
            Ok(object) => {
                self.object = object;
                self.renewed_at = sent_at;
                Ok(true)
            }
            // A conflict can also mean that the response to an earlier renewal was lost. If holder and term are
            // unchanged, the caller retries with the current resource version.
            Err(error) if status_code(&error) == Some(409) => {
                let Some(current) = self.leases.get_opt(&self.lease.name).await? else { return Ok(false) };
                let holder_and_term = |object: &LeaseObject| {
                    object.spec.as_ref().map(|spec| (spec.holder_identity.clone(), spec.lease_transitions))
                };
                if holder_and_term(&current) != holder_and_term(&self.object) {
                    return Ok(false);
                }
                self.object = current;
                Err(error)
            }
            Err(error) if status_code(&error) == Some(404) => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Clears the holder, so that another process can acquire the Lease at once.
    async fn release(&mut self) {
        if let Some(spec) = &mut self.object.spec {
            spec.holder_identity = Some(String::new());
            spec.lease_duration_seconds = Some(1);
        }
        let params = PostParams::default();
        let replace = self.leases.replace(&self.lease.name, &params, &self.object);
        // If this write fails, the Lease simply expires.
        let _ = tokio::time::timeout(self.lease.duration, replace).await;
    }
}
